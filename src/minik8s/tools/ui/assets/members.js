// The roles of the store's members at a moment, and what they mean for writes. No DOM here.

import {lastBefore} from "./timeline.js";

/**
 * @typedef {import("./timeline.js").Timeline} Timeline
 * @typedef {import("./timeline.js").Member} Member
 */

/** Even an idle cluster renews a Lease within this time. */
const RECENT_WRITE_MS = 15_000;
const NOT_SERVING = ["stopped", "paused"];

/** @param {Timeline} timeline @param {string} name @param {number} atMs @returns {string} */
export function componentStateAt(timeline, name, atMs) {
  const samples = timeline.components.get(name) ?? [];
  return samples[lastBefore(samples, atMs)]?.state ?? "running";
}

/**
 * The members by name. A member that is dead, frozen or deposed cannot report that, so its last report is corrected.
 * @param {Timeline} timeline @param {number} atMs @returns {Member[]}
 */
export function membersAt(timeline, atMs) {
  const reports = [...timeline.members.keys()].sort().flatMap((name) => {
    const samples = timeline.members.get(name) ?? [];
    return samples[lastBefore(samples, atMs)] ?? [];
  });
  const lastTerm = Math.max(...reports.filter(({role}) => role === "leader").map(({term}) => term));
  return reports.map((member) => {
    if (member.role === "stopped") return member;
    if (NOT_SERVING.includes(componentStateAt(timeline, member.name, atMs))) return {...member, role: "down"};
    if (member.role !== "leader") return member;
    return member.term < lastTerm ? {...member, role: "deposed"} : withProgressOfFollowers(member, reports);
  });
}

/**
 * Members are polled at different moments. But what a follower has from the leader of its term, that leader has, too.
 * @param {Member} leader @param {Member[]} reports @returns {Member}
 */
function withProgressOfFollowers(leader, reports) {
  if (!leader.logIndex) return leader;
  const followers = reports.filter(({role, term}) => role === "follower" && term === leader.term);
  const commitIndex = Math.max(leader.commitIndex, ...followers.map((follower) => follower.commitIndex));
  const inSync = followers.filter(({termStarts}) => termStarts?.at(-1)?.term === leader.term);
  return {...leader, commitIndex, logIndex: Math.max(leader.logIndex, commitIndex, ...inSync.map((follower) => follower.logIndex))};
}

/**
 * Says who leads a live cluster's store, and whether writes work. Null if the leader may be on another machine.
 * @param {Timeline} timeline @returns {{text: string, level: string} | null}
 */
export function leadership(timeline) {
  const {endMs, hasAllMembers, lastWriteMs} = timeline.document;
  const members = membersAt(timeline, endMs).filter(({role}) => role !== "stopped");
  const leader = members.find(({role}) => role === "leader");
  const up = members.filter(({role}) => role !== "down");
  if (!members.length || (!leader && !hasAllMembers)) return null;
  if (hasAllMembers && 2 * up.length <= members.length) return {text: "No member can lead, so writes fail.", level: "bad"};
  if (!leader) return {text: "No member leads, so writes wait.", level: "bad"};
  const leads = `${leader.name} leads the store`;
  for (const [kind, title] of [["apiserver", "API server"], ["loadbalancer", "load balancer"]]) {
    const names = [...timeline.components.keys()].filter((name) => name.startsWith(kind));
    if (names.length && names.every((name) => NOT_SERVING.includes(componentStateAt(timeline, name, endMs)))) {
      return {text: `${leads}, but writes fail: no ${title} runs.`, level: "bad"};
    }
  }
  if (endMs - (lastWriteMs ?? 0) < RECENT_WRITE_MS) return {text: `${leads}, and writes work.`, level: "ok"};
  return {text: `${leads}. The page waits for the next write.`, level: "wait"};
}
