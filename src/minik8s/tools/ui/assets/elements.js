// Draws a view: a tree of descriptions becomes elements, and elements that are there already are kept. So a live page
// loses neither the focus nor a click. Text always becomes a text node: markup in it stays text.

/**
 * @typedef {{tag: string, key: string, properties: Record<string, any>, children: Child[]}} Description
 * @typedef {Description | string | number | null | undefined | false} Child
 */

/**
 * Describes an element. Properties are attributes, except for `key`, `style` (a map) and listeners (`onclick`).
 * @param {string} tag A tag, and classes after dots: `div.card.wide`.
 * @param {Record<string, any>} properties @param {(Child | Child[])[]} children @returns {Description}
 */
export function h(tag, properties = {}, ...children) {
  const [name, ...classes] = tag.split(".");
  const {key = "", ...rest} = properties;
  if (classes.length) rest.class = [...classes, rest.class].filter(Boolean).join(" ");
  return {tag: name, key: String(key), properties: rest, children: children.flat()};
}

/** @type {WeakMap<Element, {key: string, properties: Record<string, any>}>} */
const drawn = new WeakMap();

/**
 * Makes the children of an element those described.
 * @param {Element} parent @param {Child[]} children
 */
export function draw(parent, children) {
  /** @type {Map<string, Element>} */
  const keyed = new Map();
  for (const child of parent.children) {
    const key = drawn.get(child)?.key;
    if (key) keyed.set(key, child);
  }
  let next = parent.firstChild;
  for (const child of children) {
    if (child === null || child === undefined || child === false) continue;
    if (typeof child !== "object") {
      const text = String(child);
      if (next?.nodeType === Node.TEXT_NODE) {
        if (next.nodeValue !== text) next.nodeValue = text;
        next = next.nextSibling;
      } else parent.insertBefore(document.createTextNode(text), next);
      continue;
    }
    let element = child.key ? keyed.get(child.key) : next instanceof Element && !drawn.get(next)?.key ? next : undefined;
    if (element?.localName !== child.tag) element = document.createElement(child.tag);
    if (element === next) next = next.nextSibling;
    else parent.insertBefore(element, next);
    update(element, child);
  }
  while (next) {
    const rest = next.nextSibling;
    next.remove();
    next = rest;
  }
}

/** @param {Element} element @param {Description} description */
function update(element, {key, properties, children}) {
  const old = drawn.get(element)?.properties ?? {};
  drawn.set(element, {key, properties});
  for (const name of Object.keys(old)) {
    if (!(name in properties)) set(/** @type {HTMLElement} */ (element), name, null);
  }
  for (const [name, value] of Object.entries(properties)) {
    if (old[name] !== value) set(/** @type {HTMLElement} */ (element), name, value);
  }
  draw(element, children);
}

/** @param {HTMLElement} element @param {string} name @param {any} value */
function set(element, name, value) {
  if (name.startsWith("on")) /** @type {any} */ (element)[name] = value;
  else if (name === "style") for (const [property, each] of Object.entries(value ?? {})) element.style.setProperty(property, each);
  else if (value === null || value === undefined || value === false) element.removeAttribute(name);
  else element.setAttribute(name, value === true ? "" : String(value));
}

/** A long list of which only the visible rows are elements. */
export class LongList {
  /** @param {HTMLElement} element The element that scrolls. @param {number} rowHeight */
  constructor(element, rowHeight) {
    this.element = element;
    this.rowHeight = rowHeight;
    this.inner = document.createElement("div");
    this.inner.className = "rows";
    this.inner.setAttribute("role", "list");
    element.replaceChildren(this.inner);
    this.count = 0;
    /** @type {(index: number) => Description} */
    this.row = () => h("div");
    element.addEventListener("scroll", () => this.#draw(), {passive: true});
    new ResizeObserver(() => this.#draw()).observe(element);
  }

  /** @param {number} count @param {(index: number) => Description} row */
  update(count, row) {
    this.count = count;
    this.row = row;
    this.#draw();
  }

  /**
   * Scrolls so that a row is visible.
   * @param {number} index
   */
  reveal(index) {
    const top = index * this.rowHeight;
    const {scrollTop, clientHeight} = this.element;
    // The end of the list may be below the window.
    const room = window.innerHeight - this.element.getBoundingClientRect().top;
    const height = Math.max(2 * this.rowHeight, Math.min(clientHeight, room));
    if (top < scrollTop || top + this.rowHeight > scrollTop + height) this.element.scrollTop = Math.max(0, top - height / 2);
  }

  #draw() {
    const first = Math.max(0, Math.floor(this.element.scrollTop / this.rowHeight) - 4);
    const last = Math.min(this.count, first + Math.ceil(this.element.clientHeight / this.rowHeight) + 8);
    // Room below the last row, so that it can be moved up if the end of the list is below the window.
    this.inner.style.height = `${this.count * this.rowHeight + this.element.clientHeight / 2}px`;
    const rows = [];
    for (let index = first; index < last; index += 1) {
      const row = this.row(index);
      row.properties = {...row.properties, role: "listitem", "aria-setsize": this.count, "aria-posinset": index + 1};
      row.properties.style = {...row.properties.style, top: `${index * this.rowHeight}px`, height: `${this.rowHeight}px`};
      rows.push(row);
    }
    draw(this.inner, rows);
  }
}
