// Which scheduler, controller manager and cloud controller lead at a moment, according to their Leases. No DOM here.

import {componentStateAt} from "./members.js";
import {lastBefore} from "./timeline.js";

/**
 * @typedef {import("./timeline.js").Timeline} Timeline
 * @typedef {import("./timeline.js").Item} Item
 * @typedef {import("./timeline.js").Version} Version
 * @typedef {{atMs: number, version: Version, holder: string, predecessor: string}} Tenure
 *   The time in which one process holds a Lease. `holder` is "" while it is free, and `predecessor` is "" for the first known holder.
 * @typedef {{title: string, tenures: Tenure[]}} Election
 */

const TITLES = new Map([["kube-scheduler", "Scheduler"], ["kube-controller-manager", "Controller manager"], ["cloud-controller-manager", "Cloud controller"]]);
/** The identity of a holder is HOST_UUID_INSTANCE_DIGEST. */
const IDENTITY = /^(.*)_[0-9a-f-]{36}_(.+)_[0-9a-f]{14}$/;
const OUT_OF_SERVICE = ["stopped", "paused", "partitioned"];

/** @param {Timeline} timeline @returns {Election[]} The elections whose Leases the reader may see. */
export function electionsOf(timeline) {
  const leases = timeline.kinds.get("Lease") ?? [];
  return [...TITLES].flatMap(([name, title]) => {
    const lease = leases.find((item) => item.name === name && item.namespace === "kube-system");
    return lease ? [{title, tenures: tenuresOf(timeline, lease)}] : [];
  });
}

/**
 * Says who leads. An instance keeps its Lease for a while after a fault, but does not count as the leader then.
 * @param {Timeline} timeline @param {Election} election @param {number} atMs @returns {{leader: string, text: string}}
 */
export function leaderAt(timeline, {tenures}, atMs) {
  const holder = tenures[lastBefore(tenures, atMs)]?.holder;
  if (!holder) return {leader: "", text: "no instance holds the Lease"};
  const state = componentStateAt(timeline, holder, atMs);
  if (OUT_OF_SERVICE.includes(state)) return {leader: "", text: `${holder} holds the Lease, but is ${state}`};
  return {leader: holder, text: `${holder} leads`};
}

/** @param {Timeline} timeline @param {Version} version @returns {string} The takeover that a version of a Lease shows, or "". */
export function takeoverIn(timeline, version) {
  const lease = timeline.itemOf(version);
  if (lease.kind !== "Lease" || lease.namespace !== "kube-system" || !TITLES.has(lease.name)) return "";
  const tenure = tenuresOf(timeline, lease).find((candidate) => candidate.version === version);
  if (!tenure?.holder || !tenure.predecessor) return "";
  const predecessor = tenure.predecessor === tenure.holder ? "its previous process" : tenure.predecessor;
  return `${tenure.holder} took over the Lease ${lease.name} from ${predecessor}`;
}

/**
 * The end of a sentence about an instance that is out of service, which says who does its work; "" if that is not known.
 * @param {Timeline} timeline @param {string} name @param {number} atMs @returns {string}
 */
export function successionOf(timeline, name, atMs) {
  for (const election of electionsOf(timeline)) {
    const tenure = election.tenures[lastBefore(election.tenures, atMs)];
    const {leader} = leaderAt(timeline, election, atMs);
    if (tenure?.holder === name) return ", and no other instance has taken over yet";
    if (leader && tenure.predecessor === name) return `, but ${leader} took over`;
    if (leader && leader.split("-")[0] === name.split("-")[0]) return `, but ${leader} leads`;
  }
  return "";
}

/** @param {Timeline} timeline @param {Item} lease @returns {Tenure[]} */
function tenuresOf(timeline, lease) {
  /** @type {Tenure[]} */
  const tenures = [];
  let lastIdentity = "";
  let predecessor = "";
  for (const version of timeline.history(lease)) {
    const identity = version.isDeleted ? "" : version.value.spec?.holderIdentity ?? "";
    if (identity === lastIdentity) continue;
    const holder = instanceIn(timeline, identity);
    tenures.push({atMs: version.atMs, version, holder, predecessor});
    lastIdentity = identity;
    if (holder) predecessor = holder;
  }
  return tenures;
}

/** @param {Timeline} timeline @param {string} identity @returns {string} */
function instanceIn(timeline, identity) {
  const match = IDENTITY.exec(identity);
  if (!match) return identity;
  const [, host, instance] = match;
  // The instances on other machines have the same names as those on this one.
  return timeline.document.hasAllMembers ? instance : `${instance} on ${host}`;
}
