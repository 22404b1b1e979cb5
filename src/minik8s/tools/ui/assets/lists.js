// The lists beside the cluster: key moments, all changes, all requests, and all objects.

import {authorOf, faultText, responseTo, whatChanged} from "./causes.js";
import {LongList, draw, h} from "./elements.js";
import {tabList} from "./object.js";
import {isFailed, lastBefore} from "./timeline.js";
import {stateOf} from "./values.js";

/**
 * @typedef {import("./main.js").View} View
 * @typedef {import("./elements.js").Description} Description
 * @typedef {import("./timeline.js").Item} Item
 * @typedef {import("./timeline.js").Version} Version
 * @typedef {import("./timeline.js").Request} Request
 * @typedef {import("./story.js").Moment} Moment
 * @typedef {{atMs: number, draw: () => Description}} Row
 */

const TABS = {moments: "Moments", changes: "Changes", requests: "Requests", objects: "Objects"};
const ROUTINE = new Set(["Lease", "Event"]);
/** The words for the types of moments. */
const NAMES = /** @type {Record<string, string>} */ ({
  fault: "fault", election: "election", restart: "restart", exit: "exit", outage: "outage", note: "note", event: "event",
  failed: "request failed", warning: "warning", broken: "problem", well: "recovered", deleted: "deletion", change: "change",
});

/** Lists of which one is visible, with a filter. */
export class Lists {
  /** @param {HTMLElement} head @param {HTMLElement} list @param {() => void} refresh */
  constructor(head, list, refresh) {
    this.head = head;
    this.long = new LongList(list, 68);
    this.refresh = refresh;
    this.tab = "moments";
    this.filter = "";
    this.hasRoutine = false;
    this.revealed = "";
    /** @type {{key: string, rows: Row[]}} */
    this.kept = {key: "", rows: []};
  }

  /** Reads the rows again, as the timeline is another one. */
  forget() {
    this.kept = {key: "", rows: []};
  }

  /** @param {View} view @param {Moment[]} moments */
  draw(view, moments) {
    draw(this.head, [
      tabList(TABS, this.tab, "Lists", (name) => {
        this.tab = name;
        this.refresh();
      }),
      h("div.filter", {key: "filter"},
        h("input", {type: "search", placeholder: "Name, kind, namespace or author", "aria-label": "Filter", oninput: (/** @type {any} */ event) => {
          this.filter = event.target.value.toLowerCase();
          this.refresh();
        }}),
        (this.tab === "changes" || this.tab === "objects") && h("label", {key: "routine"}, h("input", {type: "checkbox", checked: this.hasRoutine, onchange: (/** @type {any} */ event) => {
          this.hasRoutine = event.target.checked;
          this.refresh();
        }}), "Leases, Events")),
    ]);
    const key = [this.tab, this.filter, this.hasRoutine, view.timeline.generation, this.tab === "objects" ? view.atMs : ""].join(" ");
    if (this.kept.key !== key) this.kept = {key, rows: this.#rows(view, moments)};
    const {rows} = this.kept;
    const current = this.tab === "objects" ? -1 : lastBefore(rows, view.atMs);
    this.long.update(rows.length, (index) => {
      const row = rows[index].draw();
      row.properties.class = `row ${row.properties.class ?? ""}${index === current ? " current" : ""}${this.tab !== "objects" && index > current ? " later" : ""}`;
      return row;
    });
    const revealed = `${this.tab} ${current} ${rows.length} ${this.long.element.clientHeight}`;
    if (current >= 0 && revealed !== this.revealed) this.long.reveal(current);
    this.revealed = revealed;
  }

  /** @param {View} view @param {Moment[]} moments @returns {Row[]} */
  #rows(view, moments) {
    const {timeline} = view;
    const words = this.filter.split(" ").filter(Boolean);
    const isMeant = (/** @type {string[]} */ ...texts) => words.every((word) => texts.some((text) => text.toLowerCase().includes(word)));
    if (this.tab === "moments") {
      return moments.filter((each) => isMeant(each.text, each.detail, each.type)).map((each) => ({atMs: each.atMs, draw: () => momentRow(view, each)}));
    }
    if (this.tab === "requests") {
      return timeline.document.requests
        .filter((each) => isMeant(each.user, each.agent, each.verb, each.path, String(each.code), each.fault))
        .map((each) => ({atMs: each.atMs, draw: () => requestRow(view, each)}));
    }
    if (this.tab === "changes") {
      return timeline.log.flatMap((version) => {
        const item = timeline.itemOf(version);
        if (!version.previous && version.change.type === "update") return [];
        if (ROUTINE.has(item.kind) && !this.hasRoutine) return [];
        const request = timeline.requestOf(version.change);
        return isMeant(item.kind, item.namespace, item.name, request?.user ?? "", request?.agent ?? "") ? [{atMs: version.atMs, draw: () => changeRow(view, version)}] : [];
      });
    }
    return timeline.document.objects
      .filter((item) => (this.hasRoutine || !ROUTINE.has(item.kind)) && isMeant(item.kind, item.namespace, item.name))
      .sort((one, other) => one.kind.localeCompare(other.kind) || one.namespace.localeCompare(other.namespace) || one.name.localeCompare(other.name))
      .map((item) => ({atMs: 0, draw: () => objectRow(view, item)}));
  }
}

/** @param {View} view @param {number} atMs @param {number | null} object @param {string} type @param {(Description | string | false)[]} children */
function row(view, atMs, object, type, ...children) {
  const go = () => {
    if (object !== null) view.open(object);
    view.go(atMs);
  };
  return h("div", {class: type}, h("button", {type: "button", onclick: go}, ...children));
}

/** @param {View} view @param {Moment} moment */
function momentRow(view, {atMs, type, text, detail, object, count, untilMs}) {
  return row(view, atMs, object, type,
    h("span.meta", {}, h("time", {}, view.moment(atMs)), h(`span.tag.${type}`, {}, NAMES[type] ?? type), count > 1 && h("span.times", {}, `×${count} until ${view.moment(untilMs ?? atMs)}`)),
    h("span.text", {title: detail ? `${text}: ${detail}` : text}, text, detail && h("span.detail", {}, ` ${detail}`)));
}

/** @param {View} view @param {Request} request */
function requestRow(view, request) {
  const {atMs, verb, path, durationMs, object, fault} = request;
  return row(view, atMs, object, "",
    h("span.meta", {}, h("time", {}, view.moment(atMs)), h(`span.tag.${isFailed(request) ? "failed" : "well"}`, {}, responseTo(request).replace("answered with ", "")), fault && h("span.tag.fault", {title: faultText(fault)}, "fault"), h("span.times", {}, `${Math.round(durationMs)} ms, ${authorOf(request)}`)),
    h("span.text", {title: path}, `${verb} ${path}`));
}

/** @param {View} view @param {Version} version */
function changeRow(view, version) {
  return row(view, version.atMs, version.change.object, "",
    h("span.meta", {}, h("time", {}, view.moment(version.atMs)), h("span.times", {}, authorOf(view.timeline.requestOf(version.change)))),
    h("span.text", {}, whatChanged(view.timeline, version)));
}

/** @param {View} view @param {Item} item */
function objectRow(view, item) {
  const value = view.timeline.valueAt(item, view.atMs);
  const state = value ? stateOf(value) : {level: "idle", text: "does not exist at this moment"};
  return h("div", {class: value ? "" : "gone"}, h("button", {type: "button", onclick: () => view.open(item.id)},
    h("span.meta", {}, h("span.times", {}, item.kind, item.namespace && ` in ${item.namespace}`), h(`span.state.${state.level}`, {}, state.text)), h("span.text", {}, item.name)));
}
