// Explains in three steps what happens when the store's leader is cut off. No DOM here.
//
// Each step says only what a member has reported: a cut may be partial, and the successor may have all entries of the old leader.

import {firstDifference, isConflict, termAt} from "./raft_logs.js";
import {lastBefore} from "./timeline.js";

/**
 * @typedef {import("./timeline.js").Timeline} Timeline
 * @typedef {import("./timeline.js").Member} Member
 * @typedef {{name: string, term: number, atMs: number, untilMs: number | null}} Cut The cut of the leader of a term.
 * @typedef {{title: string, text: string, hasHappened: boolean}} Step
 */

const SHOWN_AFTER_END_MS = 120_000;

/** @param {Timeline} timeline @param {number} atMs @returns {Step[]} The steps of the present or recent cut of a leader, if there is one. */
export function partitionSteps(timeline, atMs) {
  const cuts = [...timeline.members.keys()].flatMap((name) => lastCutAsLeader(timeline, name, atMs) ?? []);
  const cut = cuts.sort((one, other) => one.atMs - other.atMs).at(-1);
  if (!cut || isOutdated(timeline, cut, atMs)) return [];
  const lastMs = cut.untilMs ?? atMs;
  const reports = timeline.document.members.filter((report) => report.atMs <= lastMs);
  const oldLeader = reports.findLast(({name, term}) => name === cut.name && term === cut.term);
  const successor = reports.findLast(({name, role, term}) => name !== cut.name && role === "leader" && term > cut.term);
  if (!oldLeader) return [];
  const healing = cut.untilMs === null ? pendingHealingStep(oldLeader, successor) : healingStep(timeline, cut, atMs);
  const text = `${healing.text}${successor ? survivorsNote(oldLeader, successor) : ""}`;
  return [oldLeaderStep(cut, oldLeader, Boolean(successor)), electionStep(successor), {...healing, text}];
}

/** @param {Timeline} timeline @param {string} name @param {number} atMs @returns {Cut | null} */
function lastCutAsLeader(timeline, name, atMs) {
  const states = (timeline.components.get(name) ?? []).filter((sample) => sample.atMs <= atMs);
  const index = states.findLastIndex(({state}) => state === "partitioned");
  if (index < 0) return null;
  // A cut that began before the page was opened is in the past states and in the live ones.
  const start = states[states.findLastIndex(({state}, other) => other < index && state !== "partitioned") + 1];
  const reports = timeline.members.get(name) ?? [];
  const term = reports[lastBefore(reports, start.atMs)]?.term;
  const hasLed = reports.some((report) => report.role === "leader" && report.term === term);
  const next = states.at(index + 1);
  const hasOtherFault = next !== undefined && next.state !== "running";
  if (!hasLed || hasOtherFault) return null;
  return {name, term, atMs: start.atMs, untilMs: next?.atMs ?? null};
}

/** @param {Timeline} timeline @param {Cut} cut @param {number} atMs */
function isOutdated(timeline, {untilMs}, atMs) {
  if (untilMs === null) return false;
  const hasLaterFault = timeline.document.marks.some((mark) => mark.type === "fault" && untilMs < mark.atMs && mark.atMs <= atMs);
  return hasLaterFault || atMs - untilMs > SHOWN_AFTER_END_MS;
}

/** @param {Cut} cut @param {Member} report @param {boolean} hasSuccessor @returns {Step} */
function oldLeaderStep({name, term, untilMs}, {logIndex, commitIndex}, hasSuccessor) {
  const title = `${name} was cut off as the leader of term ${term}`;
  const [has, cannot] = untilMs === null ? ["has", "cannot"] : ["had", "could not"];
  const entries = describeEntries(commitIndex + 1, logIndex);
  let text = `It ${has} ${entries}, which it ${cannot} commit without a majority.`;
  if (!logIndex) text = "The page has not seen its log during the cut.";
  else if (logIndex <= commitIndex) text = `It ${has} no uncommitted entries.`;
  else if (!hasSuccessor) text = `It ${has} not committed ${entries} yet.`;
  return {title, text: `${text} Only committed writes are acknowledged.`, hasHappened: true};
}

/** @param {Member | undefined} successor @returns {Step} */
function electionStep(successor) {
  if (!successor) return {title: "No other leader was elected", text: "That needs a majority that does not hear from the old leader.", hasHappened: false};
  const {name, term, commitIndex} = successor;
  const progress = commitIndex ? ` During the cut, they committed the log up to entry ${commitIndex}.` : "";
  return {title: `The others elected ${name} in term ${term}`, text: `Its voters are a majority.${progress}`, hasHappened: true};
}

/** @param {Member} oldLeader @param {Member | undefined} successor @returns {Step} */
function pendingHealingStep(oldLeader, successor) {
  const {name, logIndex} = oldLeader;
  const first = successor ? firstDifference(oldLeader, successor) : Infinity;
  let text = `${name} will drop any entries that conflict with those of a later leader.`;
  if (successor && isConflict(oldLeader, successor, first)) {
    const reason = `its entry ${first} is from term ${termAt(oldLeader, first)}, but the new leader's is from term ${termAt(successor, first)}`;
    text = `${name} will drop ${describeEntries(first, logIndex)}: ${reason}.`;
  }
  return {title: "When the cut ends", text, hasHappened: false};
}

/** @param {Member} oldLeader @param {Member} successor @returns {string} A sentence on the uncommitted entries that both have, if there are any. */
function survivorsNote(oldLeader, successor) {
  const first = oldLeader.commitIndex + 1;
  const last = Math.min(oldLeader.logIndex, firstDifference(oldLeader, successor) - 1);
  // Logs that have the same term at an index agree on all entries up to it.
  const isShared = termAt(oldLeader, last) > 0 && termAt(oldLeader, last) === termAt(successor, last);
  if (last < first || !isShared) return "";
  return ` It keeps ${describeEntries(first, last)}, which had already reached ${successor.name}.`;
}

/** @param {number} first @param {number} last */
function describeEntries(first, last) {
  return first === last ? `entry ${first}` : `entries ${first} to ${last}`;
}

/** @param {Timeline} timeline @param {Cut} cut @param {number} atMs @returns {Step} */
function healingStep(timeline, cut, atMs) {
  const repairs = timeline.document.marks.filter(({type, component}) => type === "log" && component === cut.name);
  const repair = repairs.find((mark) => cut.atMs <= mark.atMs && mark.atMs <= atMs);
  const text = repair ? `${repair.text}.` : `${cut.name} has not reported any dropped entries.`;
  return {title: "The cut has ended", text, hasHappened: true};
}
