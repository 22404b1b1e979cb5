// What the lanes of the timeline show. No canvas here: each lane is a list of spans, ticks, or counts.

import {faultText, isFailure} from "./causes.js";
import {ROLLED_OUT, isRelapse, isRollingOut, qualifiedName, stateOf} from "./values.js";
import {electionsOf, leaderAt} from "./leases.js";
import {componentStateAt, membersAt} from "./members.js";
import {outagesOf} from "./outages.js";
import {lastBefore} from "./timeline.js";

/**
 * @typedef {import("./timeline.js").Timeline} Timeline
 * @typedef {{atMs: number, untilMs: number | null, color: string, text: string, row: number, isQuiet?: boolean}} Span
 *   `untilMs` is null while it lasts, and `atMs` itself for a moment.
 * @typedef {{name: string, type: "spans", rows: string[], spans: Span[]}} SpanLane
 * @typedef {{name: string, type: "requests", outages: Span[]}} RequestLane
 * @typedef {{name: string, type: "pods"}} PodLane
 * @typedef {SpanLane | RequestLane | PodLane} Lane
 */

const ROWS_MAX = 4;

/** @param {Timeline} timeline @returns {Lane[]} */
export function lanesOf(timeline) {
  const {marks, requests} = timeline.document;
  /** @type {Span[]} */
  const faults = marks
    .filter((mark) => mark.type === "fault" || mark.type === "note")
    .map(({atMs, untilMs, text, type, mayBeLonger}) => ({atMs, untilMs: mayBeLonger ? null : untilMs ?? atMs, color: type === "fault" ? "fault" : "quiet", text, row: 0}));
  for (const request of requests) {
    const {atMs, fault, verb, path} = request;
    if (fault) faults.push({atMs, untilMs: timeline.endOf(request), color: "fault", text: `${faultText(fault)}: ${verb} ${path}`, row: 0});
  }
  const outages = outagesOf(timeline).map(({atMs, untilMs, text}) => ({atMs, untilMs, color: "bad", text, row: 0}));
  /** @type {Lane[]} */
  const lanes = [
    spanLane("Faults", faults.sort((one, other) => one.atMs - other.atMs)),
    memberLane(timeline),
    spanLane("Raft logs", logRepairSpans(timeline)),
    leaseLane(timeline),
    {name: "Requests", type: "requests", outages},
    spanLane("Components", [...componentSpans(timeline), ...programSpans(timeline)].sort((one, other) => one.atMs - other.atMs)),
    spanLane("Rollouts", rolloutSpans(timeline)),
    ...(timeline.kinds.has("Pod") ? [/** @type {PodLane} */ ({name: "Pods", type: "pods"})] : []),
  ];
  return lanes.filter((lane) => lane.type !== "spans" || lane.spans.length);
}

/**
 * Puts spans that overlap into rows. If all rows are taken, the last row's span stands for further ones, and counts them.
 * @param {string} name @param {Span[]} spans @returns {SpanLane}
 */
function spanLane(name, spans) {
  /** @type {number[]} */
  const ends = [];
  /** @type {Span[]} */
  const shown = [];
  /** @type {{span: Span, text: string, more: number} | null} */
  let inLastRow = null;
  for (const span of spans) {
    const free = ends.findIndex((end) => end < span.atMs);
    span.row = free >= 0 ? free : Math.min(ends.length, ROWS_MAX - 1);
    const isFull = free < 0 && ends.length === ROWS_MAX;
    ends[span.row] = Math.max(ends[span.row] ?? 0, span.untilMs ?? Infinity);
    if (isFull && inLastRow) {
      inLastRow.more += 1;
      inLastRow.span.text = `${inLastRow.text} and ${inLastRow.more} more`;
      inLastRow.span.untilMs = Number.isFinite(ends[span.row]) ? ends[span.row] : null;
      if (inLastRow.span.color === "ok" || span.color === "bad") inLastRow.span.color = span.color;
    } else {
      shown.push(span);
      if (span.row === ROWS_MAX - 1) inLastRow = {span, text: span.text, more: 0};
    }
  }
  return {name, type: "spans", rows: ends.map(() => ""), spans: shown};
}

/** @param {Timeline} timeline @returns {SpanLane} One row for each store member; the leader is filled, and a member that is down, paused or cut off is red. */
function memberLane(timeline) {
  const rows = [...timeline.members.keys()].sort();
  /** @type {Span[]} */
  const spans = [];
  const changes = [...timeline.members].flatMap(([name, samples]) => [
    ...samples.filter(({role, term}, index) => role !== samples[index - 1]?.role || term !== samples[index - 1].term),
    ...timeline.components.get(name) ?? [],
  ]);
  const moments = changes.sort((one, other) => one.atMs - other.atMs).map(({atMs}) => ({atMs, members: membersAt(timeline, atMs)}));
  for (const [row, name] of rows.entries()) {
    /** @type {Span | null} */
    let last = null;
    let state = "";
    for (const {atMs, members} of moments) {
      const sample = members.find((member) => member.name === name);
      if (!sample) continue;
      const process = componentStateAt(timeline, name, atMs);
      const role = process === "paused" || (process === "partitioned" && sample.role !== "down") ? process : sample.role;
      const now = role === "leader" ? `leader, term ${sample.term}` : role;
      if (now === state) continue;
      state = now;
      if (last) last.untilMs = atMs;
      last = {atMs, untilMs: null, color: role === "leader" ? "leader" : role === "follower" ? "follower" : "bad", text: now, row, isQuiet: role === "follower"};
      if (role !== "stopped") spans.push(last);
    }
  }
  return {name: "Store", type: "spans", rows, spans};
}

/** @param {Timeline} timeline @returns {Span[]} When store members replaced entries of their logs. */
function logRepairSpans(timeline) {
  const repairs = timeline.document.marks.filter(({type}) => type === "log");
  return repairs.map(({atMs, text}) => ({atMs, untilMs: atMs, color: "wait", text, row: 0}));
}

/** @param {Timeline} timeline @returns {SpanLane} One row for each Lease of the control plane whose holder has changed. */
function leaseLane(timeline) {
  const elections = electionsOf(timeline).filter(({tenures}) => tenures.length > 1);
  const spans = elections.flatMap((election, row) => leaderSpans(timeline, election, row));
  return {name: "Leases", type: "spans", rows: elections.map(() => ""), spans};
}

/** @param {Timeline} timeline @param {import("./leases.js").Election} election @param {number} row @returns {Span[]} */
function leaderSpans(timeline, election, row) {
  const holders = new Set(election.tenures.map(({holder}) => holder));
  const states = [...holders].flatMap((holder) => timeline.components.get(holder) ?? []);
  const changes = [...election.tenures, ...states].filter(({atMs}) => atMs >= election.tenures[0].atMs);
  /** @type {Span[]} */
  const spans = [];
  for (const {atMs} of changes.sort((one, other) => one.atMs - other.atMs)) {
    const {leader, text} = leaderAt(timeline, election, atMs);
    const last = spans.at(-1);
    if (last?.text === text) continue;
    if (last) last.untilMs = atMs;
    spans.push({atMs, untilMs: null, color: leader ? "leader" : "bad", text, row});
  }
  return spans;
}

/** @param {Timeline} timeline @returns {Span[]} When components did not run, and when they were restarted. */
function componentSpans(timeline) {
  /** @type {Span[]} */
  const spans = [];
  for (const [name, states] of timeline.components) {
    if (timeline.members.has(name)) continue;
    states.forEach(({atMs, state, restarts}, index) => {
      const next = states[index + 1];
      if (state !== "running") spans.push({atMs, untilMs: next?.atMs ?? null, color: ["paused", "delayed", "slow disk"].includes(state) ? "wait" : "bad", text: `${name} ${state}`, row: 0});
      else if (index && restarts > states[index - 1].restarts && states[index - 1].state === "running") {
        spans.push({atMs, untilMs: atMs, color: "wait", text: `${name} restarted`, row: 0});
      }
    });
  }
  return spans.sort((one, other) => one.atMs - other.atMs);
}

/** @param {Timeline} timeline @returns {Span[]} When programs that are no components of the cluster ended and were started. */
function programSpans(timeline) {
  return timeline.document.marks
    .filter(({type, component}) => (type === "restart" || type === "exit") && component === "program")
    .map(({atMs, type, text}) => ({atMs, untilMs: atMs, color: type === "exit" ? "bad" : "wait", text, row: 0}));
}

/** @param {Timeline} timeline @returns {Span[]} */
function rolloutSpans(timeline) {
  /** @type {Span[]} */
  const spans = [];
  for (const kind of ROLLED_OUT) {
    for (const item of timeline.kinds.get(kind) ?? []) {
      /** @type {Span | null} */
      let span = null;
      /** @type {import("./timeline.js").Version | null} The version with which the span has ended. */
      let end = null;
      for (const version of timeline.versions[item.id]) {
        const {atMs, value, isDeleted} = version;
        if (!isDeleted && isRollingOut(value)) {
          if (!span || (end && !isRelapse(end, version))) spans.push(span = {atMs, untilMs: null, color: "wait", text: qualifiedName(item), row: 0});
          Object.assign(span, {untilMs: null, color: "wait"});
          end = null;
        } else if (span && !end) {
          Object.assign(span, {untilMs: atMs, color: isDeleted ? "wait" : "ok"});
          end = version;
        }
      }
    }
  }
  return spans.sort((one, other) => one.atMs - other.atMs);
}

/** How many pods are in each state, at each change of one. */
export class PodCounts {
  /** @param {Timeline} timeline */
  constructor(timeline) {
    this.timeline = timeline;
    /** @type {{atMs: number, ok: number, wait: number, bad: number, idle: number}[]} */
    this.counts = [];
    /** @type {Map<number, "ok" | "wait" | "bad" | "idle">} */
    this.levels = new Map();
    this.seen = 0;
    this.most = 1;
  }

  update() {
    const {log} = this.timeline;
    let now = this.counts.at(-1) ?? {atMs: 0, ok: 0, wait: 0, bad: 0, idle: 0};
    for (; this.seen < log.length; this.seen += 1) {
      const {value, isDeleted, atMs, change} = log[this.seen];
      if (this.timeline.document.objects[change.object].kind !== "Pod") continue;
      const old = this.levels.get(change.object);
      const level = isDeleted ? undefined : stateOf(value).level;
      if (level === old) continue;
      now = {...now, atMs};
      if (old) now[old] -= 1;
      if (level) now[level] += 1;
      if (level) this.levels.set(change.object, level);
      else this.levels.delete(change.object);
      this.counts.push(now);
      this.most = Math.max(this.most, now.ok + now.wait + now.bad);
    }
  }

  /** @param {number} atMs */
  at(atMs) {
    return this.counts[lastBefore(this.counts, atMs)] ?? {atMs, ok: 0, wait: 0, bad: 0, idle: 0};
  }
}

/**
 * Counts requests in equal parts of a time span.
 * @param {Timeline} timeline @param {number} fromMs @param {number} toMs @param {number} parts
 * @returns {{ok: Uint32Array, failed: Uint32Array, most: number}}
 */
export function requestCounts(timeline, fromMs, toMs, parts) {
  const {requests} = timeline.document;
  const ok = new Uint32Array(parts);
  const failed = new Uint32Array(parts);
  const partMs = (toMs - fromMs) / parts;
  let most = 1;
  for (let index = lastBefore(requests, fromMs) + 1; index < requests.length && requests[index].atMs < toMs; index += 1) {
    const {atMs} = requests[index];
    const part = Math.floor((atMs - fromMs) / partMs);
    (isFailure(requests[index]) ? failed : ok)[part] += 1;
    most = Math.max(most, ok[part] + failed[part]);
  }
  return {ok, failed, most};
}
