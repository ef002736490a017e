// The views of a tab's latest history entries. Back and Forward show a view as the user left it, with its pages, its scroll
// position and its focus.

const KEPT_MAX = 20; // entries

/** @typedef {{view: import("./main.js").View, scroll: number, focus: HTMLElement | null}} Visit */

export class Trail {
  /** By the key in history.state, the most recent last. @type {Map<string, Visit>} */
  #visits = new Map();
  #current = "";

  constructor() {
    history.scrollRestoration = "manual"; // The browser would scroll before the view is back.
  }

  /** Moves to the tab's present history entry. @param {() => import("./main.js").View} make a view for it, if none is kept */
  step(make) {
    const left = this.#visits.get(this.#current);
    if (left !== undefined) {
      left.scroll = window.scrollY;
      left.focus = /** @type {HTMLElement | null} */ (document.activeElement);
      if (left.view.close !== undefined) this.#visits.delete(this.#current);
    }

    if (history.state === null) history.replaceState(String(Math.random()), "");
    this.#current = history.state;
    const visit = this.#visits.get(this.#current) ?? { view: make(), scroll: 0, focus: null };

    this.#visits.delete(this.#current);
    this.#visits.set(this.#current, visit);
    for (const key of [...this.#visits.keys()].slice(0, -KEPT_MAX)) this.#visits.delete(key);
    return visit;
  }

  /** Another link may not see the same things. */
  forget() {
    this.#visits.clear();
  }
}
