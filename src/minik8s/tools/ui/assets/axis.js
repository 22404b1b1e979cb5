// The timeline: lanes on a canvas, and the slider that selects a moment.

import {PodCounts, lanesOf, requestCounts} from "./lanes.js";
import {clock, duration, offset, roundStep} from "./time.js";

/**
 * @typedef {import("./lanes.js").Lane} Lane
 * @typedef {import("./lanes.js").Span} Span
 * @typedef {import("./timeline.js").Timeline} Timeline
 * @typedef {{left: number, right: number, top: number, bottom: number, text: string}} Hit
 */

const RULER = 26;
const ROW = 20;
const GAP = 12;
const HEIGHTS = {requests: 36, pods: 48};
const NARROW = 640;
const COLORS = ["ink", "quiet", "line", "paper", "card", "ok", "wait", "bad", "fault", "leader", "follower", "request", "on-color"];

/** Draws the lanes between two moments, and reports the moment that the reader selects. */
export class Axis {
  /**
   * @param {HTMLElement} element The slider, which contains the canvas. @param {Timeline} timeline
   * @param {(atMs: number) => void} select @param {boolean} hasClock Whether it shows times of day, or since the start.
   */
  constructor(element, timeline, select, hasClock) {
    this.hasClock = hasClock;
    this.element = element;
    this.canvas = /** @type {HTMLCanvasElement} */ (element.querySelector("canvas"));
    this.hint = /** @type {HTMLElement} */ (element.querySelector(".hint"));
    this.select = select;
    this.atMs = 0;
    this.isLive = false;
    /** @type {Hit[]} */
    this.hits = [];
    /** @type {Record<string, string>} */
    this.colors = {};
    /** @type {Lane[]} */
    this.lanes = [];
    this.timeline = timeline;
    this.pods = new PodCounts(timeline);
    this.generation = -1;
    this.fromMs = 0;
    this.toMs = 1;
    this.gutter = 0;
    this.width = 1;
    this.showAll();
    this.#listen();
  }

  /**
   * Shows another timeline, from its start to its end.
   * @param {Timeline} timeline
   */
  use(timeline) {
    this.timeline = timeline;
    this.pods = new PodCounts(timeline);
    this.generation = -1;
    this.showAll();
  }

  showAll() {
    const {startMs, endMs} = this.timeline.document;
    const margin = Math.max(endMs - startMs, 1000) * 0.01;
    this.fromMs = startMs - margin;
    this.toMs = Math.max(endMs, startMs + 1000) + margin;
  }

  /**
   * Moves the visible part so that it ends now.
   * @param {number} endMs @param {number} spanMs
   */
  follow(endMs, spanMs) {
    this.toMs = endMs + spanMs * 0.01;
    this.fromMs = Math.max(this.timeline.document.startMs - spanMs * 0.01, this.toMs - spanMs * 1.02);
  }

  /** @param {number} factor @param {number} [aroundMs] */
  zoom(factor, aroundMs = this.atMs) {
    const {startMs, endMs} = this.timeline.document;
    const whole = Math.max(endMs - startMs, 1000) * 1.02;
    const span = Math.min(whole, Math.max(50, (this.toMs - this.fromMs) * factor));
    const share = Math.min(1, Math.max(0, (aroundMs - this.fromMs) / (this.toMs - this.fromMs)));
    this.fromMs = Math.min(Math.max(aroundMs - span * share, startMs - whole * 0.01), startMs - whole * 0.01 + whole - span);
    this.toMs = this.fromMs + span;
  }

  /** Takes the colors of the present theme at the next drawing. */
  forgetColors() {
    this.colors = {};
  }

  #readColors() {
    for (const name of COLORS) {
      this.canvas.style.color = `var(--${name})`;
      this.colors[name] = getComputedStyle(this.canvas).color;
    }
    this.font = getComputedStyle(this.element).fontFamily;
  }

  /** @param {number} atMs @param {boolean} isLive */
  draw(atMs, isLive) {
    this.atMs = atMs;
    this.isLive = isLive;
    if (!this.colors.ink) this.#readColors();
    if (this.generation !== this.timeline.generation) {
      this.generation = this.timeline.generation;
      this.lanes = lanesOf(this.timeline);
      this.pods.update();
    }
    const width = this.element.clientWidth;
    this.gutter = width < NARROW ? 0 : 104;
    this.width = width - this.gutter;
    const labelHeight = this.gutter ? 0 : 16;
    const height = RULER + this.lanes.reduce((sum, lane) => sum + heightOf(lane) + labelHeight + GAP, 0);
    const scale = window.devicePixelRatio || 1;
    if (this.canvas.width !== Math.round(width * scale) || this.canvas.height !== Math.round(height * scale)) {
      this.canvas.width = Math.round(width * scale);
      this.canvas.height = Math.round(height * scale);
      this.canvas.style.width = `${width}px`;
      this.canvas.style.height = `${height}px`;
    }
    const context = /** @type {CanvasRenderingContext2D} */ (this.canvas.getContext("2d"));
    context.setTransform(scale, 0, 0, scale, 0, 0);
    context.clearRect(0, 0, width, height);
    context.textBaseline = "middle";
    this.hits = [];
    this.#ruler(context, height);
    let top = RULER;
    for (const lane of this.lanes) {
      this.#label(context, lane, top);
      top += labelHeight;
      context.save();
      context.beginPath();
      context.rect(this.gutter, top - 1, this.width, heightOf(lane) + 2);
      context.clip();
      if (lane.type === "spans") this.#spans(context, lane.spans, top);
      else if (lane.type === "requests") this.#requests(context, lane.outages, top);
      else this.#pods(context, top);
      context.restore();
      top += heightOf(lane) + GAP;
    }
    this.#handle(context, height);
    const {startMs, endMs} = this.timeline.document;
    this.element.setAttribute("aria-valuemin", "0");
    this.element.setAttribute("aria-valuemax", String(Math.round(endMs - startMs)));
    this.element.setAttribute("aria-valuenow", String(Math.round(atMs - startMs)));
    this.element.setAttribute("aria-valuetext", isLive ? "now" : this.hasClock ? clock(atMs) : `${offset(atMs - startMs)}, ${clock(atMs)}`);
  }

  /** @param {number} atMs */
  #x(atMs) {
    return this.gutter + ((atMs - this.fromMs) / (this.toMs - this.fromMs)) * this.width;
  }

  /** @param {number} x @returns {number} The moment at a place, within the timeline. */
  timeAt(x) {
    const {startMs, endMs} = this.timeline.document;
    const atMs = this.fromMs + ((x - this.gutter) / this.width) * (this.toMs - this.fromMs);
    return Math.min(endMs, Math.max(startMs, atMs));
  }

  /** @param {number} atMs @param {number} digits Of the fraction of a second. */
  #time(atMs, digits) {
    return this.hasClock ? clock(atMs).slice(0, digits ? 9 + digits : 8) : offset(atMs - this.timeline.document.startMs, digits);
  }

  /** @param {CanvasRenderingContext2D} context @param {number} height */
  #ruler(context, height) {
    const {startMs} = this.timeline.document;
    const step = roundStep(this.toMs - this.fromMs, Math.max(2, this.width / 110));
    context.font = `11px ${this.font}`;
    context.textAlign = "center";
    const zeroMs = this.hasClock ? 0 : startMs;
    for (let atMs = zeroMs + Math.ceil((this.fromMs - zeroMs) / step) * step; atMs <= this.toMs; atMs += step) {
      const x = Math.round(this.#x(atMs)) + 0.5;
      context.strokeStyle = this.colors.line;
      context.beginPath();
      context.moveTo(x, RULER - 6);
      context.lineTo(x, height - GAP);
      context.stroke();
      context.fillStyle = this.colors.quiet;
      const text = step >= 36e5 ? clock(atMs).slice(0, 8) : this.#time(atMs, step < 1000 ? (step < 100 ? 2 : 1) : 0);
      if (x > this.gutter + 14 && x < this.gutter + this.width - 14) context.fillText(text, x, 9);
    }
  }

  /** @param {CanvasRenderingContext2D} context @param {Lane} lane @param {number} top */
  #label(context, lane, top) {
    context.textAlign = "left";
    context.font = `600 11.5px ${this.font}`;
    context.fillStyle = this.colors.ink;
    if (lane.type === "spans" && lane.rows.some(Boolean) && this.gutter) {
      context.font = `11.5px ${this.font}`;
      lane.rows.forEach((name, row) => context.fillText(short(name, 16), 0, top + row * ROW + ROW / 2));
    } else context.fillText(lane.name, 0, top + (this.gutter ? Math.min(heightOf(lane), ROW) / 2 : 6));
  }

  /** @param {CanvasRenderingContext2D} context @param {Span[]} spans @param {number} top */
  #spans(context, spans, top) {
    const right = this.gutter + this.width;
    context.textAlign = "left";
    context.font = `11px ${this.font}`;
    spans.forEach((span, index) => {
      const end = span.untilMs ?? this.timeline.document.endMs;
      if (end < this.fromMs || span.atMs > this.toMs) return;
      const x = Math.max(this.gutter - 8, this.#x(span.atMs));
      const width = Math.max(4, Math.min(right + 8, this.#x(end)) - x);
      const y = top + span.row * ROW + 2;
      const height = ROW - 4;
      context.fillStyle = this.colors[span.color];
      context.beginPath();
      if (span.isQuiet) context.roundRect(x, y + height / 2 - 2, width, 4, 2);
      else context.roundRect(x, y, width, height, 4);
      context.fill();
      this.hits.push({left: x - 2, right: x + width + 2, top: y, bottom: y + height, text: `${span.text}${span.untilMs !== span.atMs ? ` (${duration(end - span.atMs)})` : ""}`});
      if (span.isQuiet) return;
      const textWidth = context.measureText(span.text).width;
      const next = spans.slice(index + 1).find((other) => other.row === span.row);
      const free = (next ? Math.min(right, this.#x(next.atMs)) : right) - x - width - 10;
      if (textWidth < width - 10) {
        context.fillStyle = this.colors["on-color"];
        context.fillText(span.text, Math.max(x, this.gutter) + 6, y + height / 2 + 0.5);
      } else if (free > 24) {
        context.fillStyle = this.colors.ink;
        context.fillText(fit(context, span.text, free), x + width + 5, y + height / 2 + 0.5);
      }
    });
  }

  /** @param {CanvasRenderingContext2D} context @param {Span[]} outages @param {number} top */
  #requests(context, outages, top) {
    const bar = 4;
    const parts = Math.max(1, Math.floor(this.width / bar));
    const {ok, failed, most} = requestCounts(this.timeline, this.fromMs, this.toMs, parts);
    const height = HEIGHTS.requests;
    const scaled = (/** @type {number} */ count) => (count ? Math.max(3, (Math.sqrt(count) / Math.sqrt(most)) * height) : 0);
    for (let part = 0; part < parts; part += 1) {
      const all = scaled(ok[part] + failed[part]);
      if (!all) continue;
      const bad = failed[part] ? Math.max(5, (all * failed[part]) / (ok[part] + failed[part])) : 0;
      const x = this.gutter + part * bar;
      context.fillStyle = this.colors.request;
      context.fillRect(x, top + height - all, bar - 1, all);
      context.fillStyle = this.colors.bad;
      context.fillRect(x, top + height - Math.max(all, bad), bar - 1, bad);
      const text = `${ok[part] + failed[part]} requests${failed[part] ? `, ${failed[part]} failed` : ""}`;
      this.hits.push({left: x, right: x + bar, top, bottom: top + height, text});
    }
    const bands = outages.map(({atMs, untilMs, text}) => {
      const left = this.#x(atMs);
      return {left, right: Math.max(left + 3, this.#x(untilMs ?? this.timeline.document.endMs)), top, bottom: top + height, text};
    });
    context.fillStyle = this.colors.bad;
    for (const {left, right} of bands) {
      context.globalAlpha = 0.22;
      context.fillRect(left, top, right - left, height);
      context.globalAlpha = 1;
      context.fillRect(left, top, 2, height);
    }
    this.hits.push(...bands);
    this.#outageLabels(context, bands);
  }

  /**
   * Labels the longest outages first, and leaves out a label that would cover another one.
   * @param {CanvasRenderingContext2D} context @param {{left: number, right: number, top: number, text: string}[]} bands
   */
  #outageLabels(context, bands) {
    context.font = `600 11px ${this.font}`;
    context.textAlign = "left";
    /** @type {{from: number, to: number}[]} */
    const labels = [];
    for (const {left, right, top, text} of bands.sort((one, other) => other.right - other.left - (one.right - one.left))) {
      if (right < this.gutter || left > this.gutter + this.width) continue;
      const textWidth = context.measureText(text).width;
      const inside = Math.max(left, this.gutter) + 6;
      const beside = this.gutter + this.width - right - 6 > textWidth ? right + 5 : left - textWidth - 5;
      const from = inside + textWidth < Math.min(right, this.gutter + this.width) ? inside : beside;
      const to = from + textWidth + 5;
      if (labels.some((label) => label.from < to && from < label.to)) continue;
      labels.push({from, to});
      context.strokeStyle = this.colors.card;
      context.lineWidth = 4;
      context.strokeText(text, from, top + 7);
      context.lineWidth = 1;
      context.fillText(text, from, top + 7);
    }
  }

  /** @param {CanvasRenderingContext2D} context @param {number} top */
  #pods(context, top) {
    const height = HEIGHTS.pods;
    const end = Math.min(this.#x(this.timeline.document.endMs), this.gutter + this.width);
    const bar = 2;
    for (let x = Math.max(this.gutter, Math.round(this.#x(this.timeline.document.startMs))); x < end; x += bar) {
      const count = this.pods.at(this.fromMs + ((x + bar - this.gutter) / this.width) * (this.toMs - this.fromMs));
      let y = top + height;
      for (const level of /** @type {const} */ (["ok", "wait", "bad"])) {
        const part = count[level] ? Math.max(2, (count[level] / this.pods.most) * (height - 4)) : 0;
        context.fillStyle = this.colors[level];
        context.fillRect(x, y - part, bar, part);
        y -= part;
      }
      const text = `pods: ${count.ok} ready, ${count.wait} not ready, ${count.bad} failing`;
      this.hits.push({left: x, right: x + bar, top, bottom: top + height, text});
    }
  }

  /** @param {CanvasRenderingContext2D} context @param {number} height */
  #handle(context, height) {
    const x = this.#x(this.atMs);
    if (x < this.gutter - 1 || x > this.gutter + this.width + 1) return;
    const text = this.isLive ? "now" : this.#time(this.atMs, this.toMs - this.fromMs < 20_000 ? 2 : 1);
    context.globalAlpha = 0.55;
    context.fillStyle = this.colors.card;
    context.fillRect(x, RULER - 4, this.gutter + this.width - x, height);
    context.globalAlpha = 1;
    context.fillStyle = this.colors.ink;
    context.fillRect(x - 1, 16, 2, height - 16 - GAP / 2);
    context.font = `600 11.5px ${this.font}`;
    context.textAlign = "center";
    const width = context.measureText(text).width + 14;
    const left = Math.min(Math.max(x - width / 2, this.gutter), this.gutter + this.width - width);
    context.beginPath();
    context.roundRect(left, 0, width, 19, 9.5);
    context.fill();
    context.fillStyle = this.colors.card;
    context.fillText(text, left + width / 2, 10);
  }

  #listen() {
    const place = (/** @type {MouseEvent} */ event) => event.clientX - this.canvas.getBoundingClientRect().left;
    this.element.addEventListener("pointerdown", (event) => {
      if (event.button) return;
      this.element.setPointerCapture(event.pointerId);
      this.select(this.timeAt(place(event)));
    });
    this.element.addEventListener("pointermove", (event) => {
      if (this.element.hasPointerCapture(event.pointerId)) this.select(this.timeAt(place(event)));
      this.#showHint(event);
    });
    this.element.addEventListener("pointerleave", () => this.hint.hidden = true);
    this.element.addEventListener("wheel", (event) => {
      if (!event.ctrlKey && !event.metaKey) return;
      event.preventDefault();
      this.zoom(event.deltaY > 0 ? 1.25 : 0.8, this.timeAt(place(event)));
      this.draw(this.atMs, this.isLive);
    }, {passive: false});
  }

  /** @param {PointerEvent} event */
  #showHint(event) {
    const box = this.canvas.getBoundingClientRect();
    const x = event.clientX - box.left;
    const y = event.clientY - box.top;
    const hit = this.hits.findLast((each) => each.left <= x && x <= each.right && each.top <= y && y <= each.bottom);
    this.hint.hidden = !hit;
    if (!hit) return;
    this.hint.textContent = `${hit.text} · ${clock(this.timeAt(x))}`;
    this.hint.style.left = `${Math.min(x + 12, Math.max(0, box.width - this.hint.offsetWidth - 4))}px`;
    this.hint.style.top = `${y + 18}px`;
  }
}

/** @param {Lane} lane */
function heightOf(lane) {
  return lane.type === "spans" ? lane.rows.length * ROW : HEIGHTS[lane.type];
}

/** @param {string} text @param {number} length */
function short(text, length) {
  return text.length > length ? `${text.slice(0, length - 1)}…` : text;
}

/** @param {CanvasRenderingContext2D} context @param {string} text @param {number} width */
function fit(context, text, width) {
  if (context.measureText(text).width <= width) return text;
  const length = Math.floor((text.length * width) / context.measureText(text).width) - 1;
  return length > 2 ? `${text.slice(0, length)}…` : "";
}
