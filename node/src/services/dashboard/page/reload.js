// When a view asks the node again.
import { statusOf } from "./health.js";

const AGAIN_MS = 2000; // between two reloads while the volume keeps changing

/**
 * Returns a function for the view's update(). It starts `action`, unless that is running or has ended less than `ms` ago.
 * @param {number} ms
 * @param {() => Promise<unknown>} action
 */
export function every(ms, action) {
  let dueAt = 0;
  return async () => {
    if (Date.now() < dueAt) return;
    dueAt = Infinity;
    try {
      await action();
    } finally {
      dueAt = Date.now() + ms;
    }
  };
}

/**
 * Returns a function for the view's update(). It calls `reload` after a commit to the volume, and when the volume was deleted or
 * replaced. The first status also counts as a change, because a commit may lie between it and what the view has loaded.
 * @param {import("./main.js").Store} store
 * @param {string} name of a volume or a version
 * @param {() => Promise<unknown>} reload
 */
export function onChange(store, name, reload) {
  function state() {
    if (store.status === null) return "unknown";
    const volume = statusOf(store, name.split("@")[0]);
    return volume === null ? "absent" : `${volume.id} ${volume.last_commit_seq}`;
  }

  let seen = state();
  const reloadIfDue = every(AGAIN_MS, () => {
    seen = state();
    return reload();
  });
  return () => {
    // A volume can come and go between two statuses, so the view may show one that no status has.
    if (state() !== seen || seen === "absent") reloadIfDue();
  };
}

/** Of several requests for the same thing, only the newest counts, whichever is answered first. */
export class Turns {
  #controller = new AbortController();

  /** Returns a signal that is aborted when the next turn begins. */
  begin() {
    this.end();
    this.#controller = new AbortController();
    return this.#controller.signal;
  }

  end() {
    this.#controller.abort();
  }
}
