// The history of a volume: the versions of one path, or all versions that lost a conflict.
import { each, h, mark, say, table } from "./dom.js";
import { call } from "./node.js";
import { bytes, shown, time } from "./text.js";

export const VERSIONS_PAGE = 100; // that "Show earlier versions" adds
const CALL_MAX = 1000; // versions that the node lists at once

/**
 * Reads the first versions of volume.history.
 * @param {string} name
 * @param {string | null} path
 * @param {number} wanted
 * @returns {Promise<{versions: any[], more: boolean, partial: boolean}>}
 */
export async function readHistory(name, path, wanted) {
  const versions = new Map(); // A commit between two calls moves a version on to the next page.
  for (let from = 0; ; from += CALL_MAX) {
    const answer = await call("volume.history", { name, path, local: true, from, limit: Math.min(CALL_MAX, wanted - from) });
    for (const version of answer.versions) versions.set(`${version.commit} ${version.path}`, version);
    if (!answer.more || from + CALL_MAX >= wanted) return { versions: [...versions.values()], more: answer.more, partial: answer.partial === true };
  }
}

/** The version that the path has now, or null. @param {any[]} versions newest first */
export function currentOf(versions) {
  const newest = versions.find((version) => !version.lost);
  return newest === undefined || newest.deleted ? null : newest;
}

/** Adds to each version what became of it. @param {any[]} versions newest first */
function withFates(versions) {
  const current = currentOf(versions);
  const written = versions.filter((version) => !version.lost && !version.deleted);

  // The node marks the older of two versions with the same data, but it is the newer one that changed nothing.
  const repeats = new Set(written.filter((_, i) => written[i + 1]?.same));

  return versions.map((version) => {
    let fate = "replaced";
    if (version.deleted) fate = "removed";
    else if (version.lost) fate = "lost a conflict";
    else if (version === current) fate = "current";
    else if (repeats.has(version)) fate = "same data as before";
    return { ...version, fate, isCurrent: version === current };
  });
}

/**
 * @typedef {object} Actions
 * @property {(commit: string) => void} preview
 * @property {((commit: string) => Promise<void>) | null} restore null: the link is read-only
 * @property {() => void} more
 */

/** A button that restores something. The second click of a double click does nothing, even if another row has moved under it.
 * @param {string} label @param {() => Promise<void>} action */
export function restoreButton(label, action) {
  const button = h("button", { type: "button", "aria-label": label }, "Restore");
  button.addEventListener("click", async (/** @type {MouseEvent} */ event) => {
    if (event.detail > 1) return;
    button.disabled = true;
    await action();
    button.disabled = false;
  });
  return button;
}

/** The table of a path's versions. @param {Actions} actions */
export function versionList({ preview, restore, more }) {
  const { element, body } = table("Versions", [["Time"], ["Size", "number"], ["From"], ["Status"], ["Actions", "number"]]);
  const partial = h("p.quiet", null, "This node has only a part of the history. A storage node may list more versions.");
  const earlier = h("button", { type: "button", onclick: more }, "Show earlier versions");
  const section = h("section.versions", { hidden: true }, h("h3", null, "Versions"), partial, h("div.wide", null, element), earlier);

  /** @param {any} version */
  function makeRow(version) {
    const when = time(version.time_ms);
    const actions = h("td.actions");
    if (!version.deleted) {
      actions.append(h("button", { type: "button", "aria-label": `Preview the version of ${when}`, onclick: () => preview(version.commit) }, "Preview"));
      if (restore !== null && !version.isCurrent) actions.append(restoreButton(`Restore the version of ${when}`, () => restore(version.commit)));
    }
    const size = version.deleted ? "" : bytes(version.size);
    return h("tr", null, h("th", { scope: "row" }, when), h("td.number", null, size), h("td", null, shown(version.node)), h("td"), actions);
  }

  return {
    element: section,
    /** @param {{versions: any[], more: boolean, partial: boolean}} history @param {string | null} at the version that is shown above */
    draw(history, at) {
      const key = (/** @type {any} */ version) => `${version.commit} ${version.isCurrent}`;
      each(body, withFates(history.versions), key, makeRow, (row, version) => {
        say(row.children[3], version.fate);
        mark(row, "aria-current", version.commit === at ? "true" : null);
      });
      partial.hidden = !history.partial;
      earlier.hidden = !history.more;
      section.hidden = history.versions.length === 0 && !history.partial;
    },
  };
}
