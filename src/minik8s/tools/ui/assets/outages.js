// When writes were stopped: as the probe of a fault has measured it, and as the states of members and components show it.

import {duration} from "./time.js";

/**
 * @typedef {import("./timeline.js").Timeline} Timeline
 * @typedef {{atMs: number, untilMs: number | null, text: string, mayBeLonger?: boolean}} Outage `untilMs` is null while it lasts.
 */

/** A live page polls the members, so their states may be this much later than a probe's result. */
const POLLING_MS = 1000;

/** @param {Timeline} timeline @returns {Outage[]} */
export function outagesOf(timeline) {
  const {marks, endMs} = timeline.document;
  const covers = (/** @type {Outage} */ one, /** @type {Outage} */ other) =>
    one.atMs - POLLING_MS <= other.atMs && (other.untilMs ?? endMs) <= (one.untilMs ?? endMs) + POLLING_MS;
  const measured = marks.filter((mark) => mark.type === "outage");
  const unmeasured = [...storeOutages(timeline), ...entranceOutages(timeline, "apiserver", "API server"), ...entranceOutages(timeline, "loadbalancer", "load balancer")]
    .filter((outage) => !measured.some((mark) => covers(mark, outage)));
  return [...measured.filter((mark) => !unmeasured.some((outage) => covers(outage, mark))), ...unmeasured];
}

/**
 * The times without a quorum or a leader, apart from the start of the store.
 * @param {Timeline} timeline @returns {Outage[]}
 */
export function storeOutages(timeline) {
  const {hasAllMembers, startMs, endMs} = timeline.document;
  /** @type {{atMs: number, untilMs: number | null, lacks: string}[]} */
  const outages = [];
  let hasStarted = false;
  for (const {atMs, members, up, hasLeader} of hasAllMembers ? storeStates(timeline) : []) {
    const hasQuorum = 2 * up > members;
    hasStarted = members > 0 && (hasStarted || hasLeader);
    const current = outages.at(-1)?.untilMs === null ? outages.at(-1) : null;
    if (!hasStarted || (hasQuorum && hasLeader)) {
      if (current) current.untilMs = atMs;
    } else if (!current) outages.push({atMs: Math.max(atMs, startMs), untilMs: null, lacks: hasQuorum ? "leader" : "quorum"});
    else if (!hasQuorum) current.lacks = "quorum";
  }
  return outages
    .filter(({atMs, untilMs}) => untilMs === null || untilMs > atMs)
    .map(({atMs, untilMs, lacks}) => ({atMs, untilMs, text: `no ${lacks} for ${duration((untilMs ?? endMs) - atMs)}`, mayBeLonger: untilMs === null || atMs === startMs}));
}

/**
 * The times in which all components of a kind were stopped or paused, after one of them had run.
 * @param {Timeline} timeline @param {string} kind @param {string} title @returns {Outage[]}
 */
function entranceOutages(timeline, kind, title) {
  const {hasAllMembers, startMs, endMs} = timeline.document;
  const samples = hasAllMembers ? [...timeline.components].flatMap(([name, own]) => (name.startsWith(kind) ? own : [])) : [];
  /** @type {{atMs: number, untilMs: number | null}[]} */
  const outages = [];
  /** @type {Set<string>} */
  const serving = new Set();
  for (const {name, state, atMs} of samples.sort((one, other) => one.atMs - other.atMs)) {
    const current = outages.at(-1);
    if (state !== "stopped" && state !== "paused") {
      serving.add(name);
      if (current?.untilMs === null) current.untilMs = atMs;
    } else if (serving.delete(name) && !serving.size) outages.push({atMs: Math.max(atMs, startMs), untilMs: null});
  }
  // If all members of the store stop, too, the cluster was shut down.
  const wasShutDown = (/** @type {{atMs: number, untilMs: number | null}} */ {atMs, untilMs}) => timeline.members.size > 0 && [...timeline.members.values()]
    .every((own) => own.some((sample) => sample.role === "stopped" && atMs - POLLING_MS <= sample.atMs && sample.atMs <= (untilMs ?? endMs)));
  return outages
    .filter((outage) => (outage.untilMs ?? endMs) > outage.atMs && !wasShutDown(outage))
    .map(({atMs, untilMs}) => ({atMs, untilMs, text: `no ${title} for ${duration((untilMs ?? endMs) - atMs)}`, mayBeLonger: untilMs === null}));
}

/** @param {Timeline} timeline Counts the members after each change of a member's role or process. */
function storeStates(timeline) {
  const changes = [...timeline.members].flatMap(([name, samples]) => [
    ...samples.filter(({role}, index) => role !== samples[index - 1]?.role),
    ...timeline.components.get(name) ?? [],
  ]);
  /** @type {Map<string, string>} */
  const roles = new Map();
  /** @type {Set<string>} A frozen member keeps its last role. */
  const paused = new Set();
  return changes.sort((one, other) => one.atMs - other.atMs).map((change) => {
    if ("role" in change) roles.set(change.name, change.role);
    else if (change.state === "paused") paused.add(change.name);
    else paused.delete(change.name);
    const members = [...roles].filter(([, role]) => role !== "stopped");
    const up = members.filter(([name, role]) => role !== "down" && !paused.has(name));
    return {atMs: change.atMs, members: members.length, up: up.length, hasLeader: up.some(([, role]) => role === "leader")};
  });
}
