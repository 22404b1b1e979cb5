// The connection of a served page: follows the cluster by server-sent events, injects faults, and reads logs.

import {containerOf} from "./values.js";

/**
 * @typedef {import("./main.js").View} View
 * @typedef {{view: View, set: (changes: Partial<View>) => void, replace: (data: any) => void, add: (part: any) => void}} LivePage
 */

const RETRY_MS = 500;
const LOGS_EVERY_MS = 2000;
const MESSAGE_MS = 8000;

/**
 * The URL of a part of this server, with the token of the page.
 * @param {string} name @param {Record<string, string>} [query]
 */
function address(name, query = {}) {
  return `${name}?${new URLSearchParams({token: tokenOfPage(), ...query})}`;
}

function tokenOfPage() {
  return new URLSearchParams(location.search).get("token") ?? "";
}

/** Lets the bookmarks of earlier runs work (`bookmark.js`). Unlike a cookie, it reaches no server at another port. */
function rememberToken() {
  try {
    localStorage.setItem("token", tokenOfPage());
  } catch {
    // The browser forbids storage, so only this URL works.
  }
}

/** Keeps a page up to date. */
export class Live {
  /** @param {LivePage} page */
  constructor(page) {
    this.page = page;
    this.status = /** @type {HTMLElement} */ (document.getElementById("connection"));
    this.message = /** @type {HTMLElement} */ (document.getElementById("message"));
    this.messageTimer = 0;
    rememberToken();
    this.#start();
    setInterval(() => this.readLogs(), LOGS_EVERY_MS);
  }

  /** Reads the whole timeline, and then follows its changes. */
  async #start() {
    try {
      const response = await fetch(address("timeline"));
      if (!response.ok) throw new Error(await response.text());
      this.page.replace(await response.json());
      this.page.set({faults: (response.headers.get("Minik8s-Fault-Actions") ?? "").split(",").filter(Boolean)});
      this.#follow(response.headers.get("Minik8s-Position") ?? "0");
    } catch (error) {
      this.#say(`not connected: ${error instanceof Error ? error.message : error}`);
      setTimeout(() => this.#start(), RETRY_MS);
    }
  }

  /** @param {string} position */
  #follow(position) {
    const events = new EventSource(address("timeline/changes", {after: position}));
    events.onopen = () => this.#say("live");
    events.onmessage = (event) => this.page.add(JSON.parse(event.data));
    const restart = () => {
      events.close();
      this.#start();
    };
    events.addEventListener("reset", restart);
    events.onerror = () => {
      this.#say("not connected: minik8s ui does not respond");
      // The browser connects again by itself, unless the server has refused.
      if (events.readyState === EventSource.CLOSED) setTimeout(restart, RETRY_MS);
    };
  }

  /** @param {string} text */
  #say(text) {
    if (this.status.textContent === text) return;
    this.page.set({isConnected: text === "live"});
    this.status.textContent = text;
    this.status.className = text === "live" ? "live" : "lost";
  }

  /** @param {string} action @param {string} target */
  async fault(action, target) {
    this.#show(`${action} ${target} …`);
    try {
      const response = await fetch(address("faults"), {method: "POST", body: JSON.stringify({action, target})});
      this.#show(await response.text());
    } catch (error) {
      this.#show(`${action} ${target} failed: ${error instanceof Error ? error.message : error}`);
    }
  }

  /** @param {string} text */
  #show(text) {
    this.message.textContent = text;
    clearTimeout(this.messageTimer);
    this.messageTimer = setTimeout(() => this.message.textContent = "", MESSAGE_MS);
  }

  /** Reads the log of the selected pod, if it is visible. */
  async readLogs() {
    const {view} = this.page;
    const {selected, tab, timeline, container} = view;
    if (selected === null || tab !== "logs") return;
    const {namespace, name, kind} = timeline.document.objects[selected];
    if (kind !== "Pod") return;
    const pod = timeline.versions[selected].at(-1)?.value ?? {};
    const url = address("logs", {namespace, name, container: containerOf(pod, container)});
    const logs = await fetch(url).then((response) => response.text()).catch(() => null);
    if (logs !== null && view.selected === selected && view.container === container) this.page.set({logs});
  }
}
