// Tells the errors that a fault leaves behind for some seconds from those that last. No DOM here.

import {causesOfComponent} from "./causes.js";
import {storeOutages} from "./outages.js";

/** @typedef {import("./timeline.js").Timeline} Timeline */

/** After a fault, components get this time to connect again, and kubelets to report them. */
const RECOVERY_MS = 10_000;

/**
 * Whether an observation was made before the last fault ended, or so soon afterwards that it may still show that fault.
 * @param {Timeline} timeline @param {number} observedMs @returns {boolean}
 */
export function mayShowEndedFault(timeline, observedMs) {
  return faultEnds(timeline).some((endMs) => observedMs < endMs + RECOVERY_MS);
}

/** @param {Timeline} timeline @returns {number[]} */
function faultEnds(timeline) {
  const faults = timeline.document.marks.filter(({type, component}) => type === "fault" && component);
  const ends = [...faults, ...storeOutages(timeline)].flatMap(({untilMs}) => untilMs ?? []);
  // A fault's mark lasts until its target is healthy, so the target's state shows the end sooner.
  for (const [name, samples] of timeline.components) {
    for (const [index, sample] of samples.entries()) {
      const next = samples.at(index + 1);
      if (sample.state === "running" || next?.state !== "running") continue;
      const hasCrashed = sample.state === "stopped" && !causesOfComponent(timeline, name, sample.atMs).length;
      if (!hasCrashed) ends.push(next.atMs);
    }
  }
  return ends;
}
