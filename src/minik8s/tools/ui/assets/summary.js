// The first thing a reader sees: what ran, what went wrong, and why.

import {causes} from "./object.js";
import {h} from "./elements.js";
import {electionsOf, leaderAt} from "./leases.js";
import {leadership} from "./members.js";
import {outagesOf} from "./outages.js";
import {warningsAt} from "./story.js";
import {duration} from "./time.js";

/**
 * @typedef {import("./main.js").View} View
 * @typedef {import("./elements.js").Child} Child
 * @typedef {import("./story.js").Moment} Moment
 * @typedef {import("./story.js").Problem} Problem
 */

const PROBLEMS_MAX = 4;

/** @param {View} view @param {Moment[]} moments @param {Problem[]} problems @param {number} failures The number of failed requests. @returns {Child[]} */
export function summarySections(view, moments, problems, failures) {
  const {title, summary, endMs, cluster} = view.timeline.document;
  const warnings = warningsAt(view.timeline, endMs);
  const [first, ...rest] = (summary || state(view, problems, warnings)).split("\n");
  const isBad = Boolean(summary) || problems.length > 0 || warnings.length > 0;
  const isPassing = !summary && problems[0]?.isPassing;
  const badLevel = isPassing ? "wait" : "bad";
  const listed = problems.filter((problem) => summary || !problem.isHeadline);
  const store = view.isServed ? leadership(view.timeline) : null;
  return [
    h("h1", {}, title || `Cluster ${cluster}`),
    h(`p.verdict.${isBad ? badLevel : "ok"}`, {}, ...first.split(/`([^`]+)`/).map((part, index) => (index % 2 ? h("code", {}, part) : part)),
      store && h(`span.state.${store.level}`, {key: "store"}, store.text)),
    // While writes fail, no instance can renew its Lease, so the last holders need not lead any more.
    view.isServed && store?.level !== "bad" && h("ul.leaders", {key: "leaders"}, ...leaderItems(view.timeline)),
    rest.length > 0 && h("pre.report", {key: "report", tabindex: "0"}, rest.join("\n").replace(/^\n+/, "")),
    listed.length > 0 && h("div.problems", {key: "problems"},
      summary && h("h2", {}, view.isServed ? "What does not work now" : "What did not work at the end"),
      h("ul", {}, ...listed.slice(0, PROBLEMS_MAX).map((problem) => problemItem(view, problem))),
      listed.length > PROBLEMS_MAX && h("p.more", {}, `${listed.length - PROBLEMS_MAX} more problems`)),
    h("dl.facts", {key: "facts"}, ...facts(view, moments, failures)),
  ];
}

/** @param {View} view @param {Problem[]} problems @param {string[]} warnings @returns {string} */
function state(view, problems, warnings) {
  const count = problems.length;
  if (problems[0]?.isHeadline) return problems[0].text.replace(/^./, (letter) => letter.toUpperCase());
  if (count) return `${count === 1 ? "One problem" : `${count} problems`}${view.isServed ? " now" : " at the end"}: ${problems[0].text}${count > 1 ? ", …" : ""}`;
  if (warnings.length) return `${warnings.length === 1 ? "A warning" : `${warnings.length} warnings, one`} about ${warnings[0]}`;
  if (view.isServed && !view.timeline.generation) return "Reading the cluster …";
  if (!view.timeline.kinds.has("Node")) return "No problems are visible";  // The reader may not see everything.
  return view.isServed ? "Everything works" : "Everything worked at the end";
}

/** @param {import("./timeline.js").Timeline} timeline */
function leaderItems(timeline) {
  return electionsOf(timeline).map((election) => {
    const {leader, text} = leaderAt(timeline, election, timeline.document.endMs);
    return h("li", {}, `${election.title}: `, h(leader ? "b" : "b.state.wait", {}, text));
  });
}

/** @param {View} view @param {Problem} problem */
function problemItem(view, {text, detail, sinceMs, object, causes: chain, count}) {
  const go = () => {
    if (object !== null) view.open(object);
    view.go(sinceMs);
  };
  return h("li", {},
    h("button.link.problem", {type: "button", onclick: go}, text), count > 1 && ` and ${count - 1} more like it`, h("time", {}, `since ${view.moment(sinceMs)}`),
    detail && h("p.detail", {}, detail), causes(view, chain.slice(-1)));
}

/** @param {View} view @param {Moment[]} moments @param {number} failures */
function facts({timeline, isServed}, moments, failures) {
  const {startMs, endMs, hasAllMembers} = timeline.document;
  const lengthMs = (/** @type {import("./outages.js").Outage} */ {atMs, untilMs}) => (untilMs ?? endMs) - atMs;
  const longest = outagesOf(timeline).sort((one, other) => lengthMs(other) - lengthMs(one)).at(0);
  const count = (/** @type {string[]} */ ...types) => moments.reduce((sum, each) => sum + (types.includes(each.type) ? each.count : 0), 0);
  /** @type {[string, string | number, boolean][]} */
  const listed = [
    [isServed ? "recorded" : "lasted", duration(endMs - startMs), false],
    [count("fault") === 1 ? "fault" : "faults", count("fault"), false],
    [count("election") === 1 ? "election" : "elections", count("election"), false],
    [count("restart") === 1 ? "restart" : "restarts", count("restart"), false],
    [failures === 1 ? "failed request" : "failed requests", failures, true],
    ["longest stop of writes", longest ? `${longest.mayBeLonger ? "≥ " : ""}${duration(lengthMs(longest))}` : 0, true],
  ];
  // A request that reaches no API server is in no log, and writes can stop unnoticed. So the page never claims 0 of these.
  const known = listed.filter(([, value, isBad]) => value || (hasAllMembers && !isBad));
  return known.map(([name, value, isBad]) => h("div", {class: isBad ? "bad" : ""}, h("dt", {}, name), h("dd", {}, value)));
}
