// Elements. Whatever comes from the node becomes text: nothing here, or elsewhere in the page, makes markup from a string.

/**
 * @param {string} tag "td.number" has a class
 * @param {Record<string, any> | null} [properties] functions become listeners ("onclick"), the rest attributes; what is null,
 *   undefined or false is left out
 * @param {...(Node | string | number | null | undefined | false)} children
 * @returns {any}
 */
export function h(tag, properties, ...children) {
  const [name, ...classes] = tag.split(".");
  const element = document.createElement(name);
  if (classes.length > 0) element.className = classes.join(" ");
  for (const [key, value] of Object.entries(properties ?? {})) {
    if (typeof value === "function") element.addEventListener(key.slice(2), value);
    else if (value !== null && value !== undefined && value !== false) element.setAttribute(key, value === true ? "" : String(value));
  }
  element.append(...children.filter((child) => child !== null && child !== undefined && child !== false).map((child) => (typeof child === "number" ? String(child) : child)));
  return element;
}

/** Sets a text only if it is another one, so that selections stay, and readers are told of changes only. @param {Node} node @param {string} text */
export function say(node, text) {
  if (node.textContent !== text) node.textContent = text;
}

/** Commands, which stand between backticks, as such. @param {string} text */
export function marked(text) {
  return text.split("`").map((part, i) => (i % 2 === 1 ? h("code", null, part) : part));
}

/** As say, for a sentence of the node. @param {Element} element @param {string} text */
export function sayMarked(element, text) {
  if (element.textContent !== text.replaceAll("`", "")) element.replaceChildren(...marked(text));
}

/** @param {Element} element @param {string} name @param {string | null} value */
export function mark(element, name, value) {
  if (value === null) element.removeAttribute(name);
  else if (element.getAttribute(name) !== value) element.setAttribute(name, value);
}

/**
 * Makes the children of parent those of the items, in their order. One that was there before keeps its element, and so the
 * focus and selection in it.
 * @template T
 * @param {Element} parent
 * @param {T[]} items
 * @param {(item: T) => string} key another one for each item
 * @param {(item: T) => HTMLElement} make
 * @param {(element: HTMLElement, item: T) => void} update
 */
export function each(parent, items, key, make, update) {
  /** @type {Map<string, HTMLElement>} */
  const there = new Map();
  for (const child of /** @type {HTMLElement[]} */ ([...parent.children])) there.set(child.dataset.key ?? "", child);
  let at = parent.firstElementChild;
  for (const item of items) {
    const name = key(item);
    let element = there.get(name);
    if (element === undefined) {
      element = make(item);
      element.dataset.key = name;
    }
    there.delete(name);
    if (element === at) at = at.nextElementSibling;
    else parent.insertBefore(element, at);
    update(element, item); // in its place, where it has a size
  }
  while (at !== null) {
    const next = at.nextElementSibling;
    at.remove();
    at = next;
  }
}

/** A table whose head stays when its rows change. @param {string} label @param {[string, string?][]} columns heads, and their classes */
export function table(label, columns) {
  const body = h("tbody");
  const head = h("tr", null, ...columns.map(([text, kind]) => h("th", { scope: "col", class: kind }, text)));
  return { element: h("table", { "aria-label": label }, h("thead", null, head), body), body };
}

/** The outcome of an action. It stays in view wherever the page is scrolled to, until the user dismisses it. */
export function notice() {
  const text = h("span", { role: "alert" });
  const dismiss = h("button", { type: "button", onclick: () => (element.hidden = true) }, "Dismiss");
  const element = h("div.notice", { hidden: true }, text, dismiss);

  /** @param {string} level @param {string} sentence */
  function show(level, sentence) {
    element.hidden = false;
    mark(element, "data-level", level);
    sayMarked(text, sentence);
  }

  return {
    element,
    tell: (/** @type {string} */ sentence) => show("well", sentence),
    fail: (/** @type {string} */ sentence) => show("bad", sentence),
  };
}

/** A cell with a bar and a figure. */
export function gauge() {
  return h("td.gauge", null, h("span.bar", { "aria-hidden": "true" }, h("span")), h("span.figure"));
}

/** @param {Element} cell of `gauge` @param {number} percent */
export function setGauge(cell, percent) {
  const fill = /** @type {HTMLElement} */ (cell.children[0].firstElementChild);
  fill.style.width = `${Math.min(percent, 100)}%`;
  say(cell.children[1], `${percent} %`);
}
