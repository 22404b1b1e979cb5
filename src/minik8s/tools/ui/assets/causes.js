// Who made a change, and what led to it: from a pod back to the person, program or fault that began it.

import {ENDED_BY_CLIENT, isFailed} from "./timeline.js";
import {inOneLine, differences, qualifiedName} from "./values.js";

/**
 * @typedef {import("./timeline.js").Timeline} Timeline
 * @typedef {import("./timeline.js").Version} Version
 * @typedef {import("./timeline.js").Request} Request
 * @typedef {import("./timeline.js").Mark} Mark
 * @typedef {{version: Version, mark?: undefined} | {mark: Mark, version?: undefined}} Cause
 */

/** How long it may take until the state of a component shows its fault. */
const NOTICED_WITHIN_MS = 5000;

/** @param {Request} request @returns {boolean} Whether a component of the cluster made a request. */
export function isOfComponent({user, agent}) {
  // Without a log of requests, only the name of the program is known.
  if (!user) return /^(kube-|api-priority-|kubelet|cloud-controller|minik8s-(?!kubectl))/.test(agent);
  return user.startsWith("system:") && !/^system:(serviceaccount:(?!kube-system:)|admin$|anonymous$)/.test(user);
}

/** @param {Request} request @returns {boolean} Whether a request failed, apart from routine: objects that do not exist, and retries of components. */
export function isFailure(request) {
  return isFailed(request) && (request.code >= 500 || Boolean(request.fault) || (request.code !== 404 && !isOfComponent(request)));
}

/** @param {Request} request @returns {string} What the client got. */
export function responseTo({code, fault}) {
  if (code === ENDED_BY_CLIENT || fault === "lost" || (!code && fault)) return "no response";
  return code ? `answered with ${code}` : "done";
}

/** What an injected fault did to a request. */
const FAULTS = new Map([
  ["lost", "the response was lost"],
  ["cut-answer", "the response was lost"],
  ["slow-answer", "the response was delayed"],
  ["slow", "the request was delayed"],
  ["cut", "the connection was closed before the request was processed"],
  ["error", "the request failed with the status 500"],
  ["conflict", "the request failed with a conflict (409)"],
  ["throttled", "the request was throttled (429)"],
]);

/** @param {string} fault @returns {string} */
export function faultText(fault) {
  return FAULTS.get(fault) ?? `the request had the fault ${fault}`;
}

/** @param {Request | null} request @returns {string} The author of a request, in few words. */
export function authorOf(request) {
  if (!request) return "unknown";
  const {user, agent} = request;
  const program = agent.split(/[/ ]/)[0];
  if (user.startsWith("system:node:")) return `kubelet of ${user.slice("system:node:".length)}`;
  const account = /^system:serviceaccount:([^:]+):(.+)$/.exec(user);
  if (account) return account[1] === "kube-system" ? account[2] : `${account[2]} (service account in ${account[1]})`;
  if (user.startsWith("system:")) return user.slice("system:".length).replace(/^minik8s:/, "");
  if (!user) return program || "unknown";
  return program && program !== user ? `${user} (${program})` : user;
}

/** @param {Timeline} timeline @param {Version} version @returns {string} A change in one sentence, without its author. */
export function whatChanged(timeline, version) {
  const item = timeline.itemOf(version);
  const name = `${item.kind} ${qualifiedName(item)}`;
  if (version.isDeleted) return `deleted ${name}`;
  if (version.change.type === "create") return `created ${name}`;
  if (!version.previous) return `${name} existed`;
  return `changed ${name}: ${inOneLine(differences(version.previous.value, version.value))}`;
}

/**
 * What led to a change, as tools/timeline/causes.py has found it.
 * @param {Timeline} timeline @param {Version} version @returns {Cause | null}
 */
export function causeOf(timeline, {change}) {
  const link = timeline.links.get(`${change.object} ${change.revision}`);
  if (!link) return null;
  const version = timeline.versions[link.causeObject ?? -1]?.find((each) => each.change.revision === link.causeRevision);
  if (version) return {version};
  const mark = timeline.document.marks.find(({type, atMs, component}) => type === "fault" && atMs === link.faultAtMs && component === link.faultComponent);
  return mark ? {mark} : null;
}

/**
 * The fault that hit a component when it got its state, if there was one.
 * @param {Timeline} timeline @param {string} name @param {number} sinceMs @returns {Cause[]}
 */
export function causesOfComponent(timeline, name, sinceMs) {
  const mark = timeline.document.marks.findLast(({type, component, atMs, untilMs}) =>
    type === "fault" && component.split(",").includes(name) && Math.abs(sinceMs - atMs) < NOTICED_WITHIN_MS && sinceMs <= (untilMs ?? Infinity));
  return mark ? [{mark}] : [];
}

/**
 * The chain of causes, the nearest first. It ends with a person, a program or a fault, as far as that is known.
 * @param {Timeline} timeline @param {Version} version @returns {Cause[]}
 */
export function causesOf(timeline, version) {
  /** @type {Cause[]} */
  const chain = [];
  /** @type {Version | undefined} */
  let current = version;
  while (current && chain.length < 12) {
    const cause = causeOf(timeline, current);
    if (!cause) break;
    chain.push(cause);
    current = cause.version;
  }
  return chain;
}
