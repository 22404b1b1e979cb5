// Which entries of the members' Raft logs the page shows, and where two logs begin to differ. No DOM here.

import {componentStateAt, membersAt} from "./members.js";

/**
 * @typedef {import("./timeline.js").Timeline} Timeline
 * @typedef {import("./timeline.js").Member} Member
 * @typedef {{index: number, term: number, state: "committed" | "uncommitted" | "missing", differs: boolean}} LogEntry
 *   `term` is 0 if it is unknown. `differs` says that the leader and a member that is cut off disagree on this entry.
 * @typedef {{entries: LogEntry[], laterIndex: number}} LogView `laterIndex` is that of the last entry, if it is not shown.
 */

const ENTRIES_SHOWN = 5;
const SHOWN_BEFORE_DIFFERENCE = 2;

/**
 * The shown entries of each member, by its name: the last ones. During a cut, all show the same part of their logs.
 * @param {Timeline} timeline @param {number} atMs @returns {Map<string, LogView>}
 */
export function logViews(timeline, atMs) {
  const members = membersAt(timeline, atMs);
  const leader = members.find(({role}) => role === "leader");
  const cutOff = members.filter((member) => member !== leader && member.logIndex && componentStateAt(timeline, member.name, atMs) === "partitioned");
  const firstDifferent = Math.min(...cutOff.map((member) => leader ? firstDifference(member, leader) : Infinity));
  const differsAt = (/** @type {number} */ index) => cutOff.some((member) => leader && isConflict(member, leader, index));
  return new Map(members.map((member) => {
    const isLinedUp = Number.isFinite(firstDifferent) && member.logIndex > 0;
    const first = Math.max(1, isLinedUp ? firstDifferent - SHOWN_BEFORE_DIFFERENCE : member.logIndex - ENTRIES_SHOWN + 1);
    const last = isLinedUp ? first + ENTRIES_SHOWN - 1 : member.logIndex;
    const entries = [];
    for (let index = first; index <= last; index += 1) {
      entries.push({index, term: termAt(member, index), state: stateAt(member, index), differs: differsAt(index)});
    }
    return [member.name, {entries, laterIndex: member.logIndex > last ? member.logIndex : 0}];
  }));
}

/** @param {Member} member @param {number} index @returns {number} The term of an entry; 0 if it is unknown or missing. */
export function termAt({termStarts = [], logIndex}, index) {
  return index > logIndex ? 0 : termStarts.findLast((start) => start.index <= index)?.term ?? 0;
}

/**
 * The first entry of the leader that a member lacks, or has from another term. Infinity if there is none.
 * @param {Member} member @param {Member} leader @returns {number}
 */
export function firstDifference(member, leader) {
  const starts = [...member.termStarts ?? [], ...leader.termStarts ?? []].map(({index}) => index);
  const firstMissing = member.logIndex < leader.logIndex ? member.logIndex + 1 : Infinity;
  return Math.min(firstMissing, ...starts.filter((index) => isConflict(member, leader, index)));
}

/** @param {Member} one @param {Member} other @param {number} index Whether both are known to have an entry there, from different terms. */
export function isConflict(one, other, index) {
  const terms = [termAt(one, index), termAt(other, index)];
  return !terms.includes(0) && terms[0] !== terms[1];
}

/** @param {Member} member @param {number} index @returns {LogEntry["state"]} */
function stateAt({logIndex, commitIndex}, index) {
  if (index > logIndex) return "missing";
  return index <= commitIndex ? "committed" : "uncommitted";
}
