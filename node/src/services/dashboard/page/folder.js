// The entries of a directory, in pages.
import { each, h, say, sayMarked, table } from "./dom.js";
import { place } from "./head.js";
import { statusOf } from "./health.js";
import { call, isOutage, messageOf, symbolOf } from "./node.js";
import { onChange, Turns } from "./reload.js";
import { bytes, count, shown, time } from "./text.js";

const PAGE = 500; // entries that are asked for at once: they come in an instant, and fill any screen

/** @param {any} entry */
function kindText(entry) {
  if (entry.kind === "file") return bytes(entry.size);
  if (entry.kind === "directory") return "";
  return entry.kind === "symlink" ? `→ ${shown(entry.target ?? "")}` : entry.kind;
}

/** @param {HTMLElement} element @param {any} entry */
function updateRow(element, entry) {
  say(element.children[1], kindText(entry));
  say(element.children[2], time(entry.mtime_ns / 1e6));
  say(element.children[3], entry.kind !== "file" || entry.complete ? "" : "not cached");
}

/**
 * @param {import("./main.js").Store} store
 * @param {string} volume
 * @param {string} path
 * @param {() => void} showFile is called if there is no directory at the path
 * @returns {import("./volume.js").Part}
 */
export function folder(store, volume, path, showFile) {
  const { element, body } = table("Files", [["Name"], ["Size", "number"], ["Changed", "number"], ["On this node"]]);
  const message = h("p.quiet", { role: "status" });
  const more = h("button", { type: "button", hidden: true, onclick: loadMore }, "Show more");
  const newer = h("button.newer", { type: "button", hidden: true, onclick: () => loadFirst(true) }, "This directory has changed. Refresh");
  const jump = h("input", { type: "search", placeholder: "Jump to name …", "aria-label": "List entries starting at this name", onchange: () => loadFirst(false) });
  const listing = h("div", null, h("div.tools", null, jump, newer), element, message, more);
  const turns = new Turns();
  /** @type {any[]} */
  let entries = [];
  let pages = 0;

  /** @param {string} name */
  function pathOf(name) {
    return path === "" ? name : `${path}/${name}`;
  }

  /** @param {any} entry */
  function makeRow(entry) {
    const link = h("a", { href: place(volume, pathOf(entry.name)) }, h("bdi", null, shown(entry.name)));
    return h("tr", { "data-kind": entry.kind }, h("th", { scope: "row" }, link), h("td.number"), h("td.number"), h("td"));
  }

  /** @param {boolean} goesOn */
  function draw(goesOn) {
    each(body, entries, (entry) => `${entry.kind} ${entry.name}`, makeRow, updateRow);
    element.hidden = entries.length === 0;
    more.hidden = !goesOn;
    jump.hidden = !goesOn && jump.value === "" && pages <= 1;
    if (entries.length === 0) say(message, "There are no entries to show.");
    else say(message, goesOn ? `${count(entries.length)} shown; there are more.` : "");
  }

  /** @param {unknown} problem */
  function fail(problem) {
    if (path !== "" && ["NOTDIR", "NOTFOUND"].includes(symbolOf(problem))) {
      showFile();
      return;
    }
    if (!isOutage(problem)) {
      entries = [];
      pages = 0;
      draw(false);
    }
    sayMarked(message, messageOf(problem));
  }

  /** A listing begins after a name, so the entry of that name is looked up by itself. @param {string} name */
  async function findEntry(name) {
    if (name === "" || name.includes("/")) return [];
    try {
      return [{ ...(await call("fs.stat", { volume, path: pathOf(name) })), name }];
    } catch {
      return []; // The user has typed the beginning of a name.
    }
  }

  /** @param {boolean} known whether the commits that this node has heard of will do */
  async function loadFirst(known) {
    const turn = turns.begin();
    const first = jump.value;
    more.disabled = true;
    try {
      const answer = await call("fs.list", { volume, path, limit: PAGE, after: first || null, known });
      const named = await findEntry(first);
      if (turn.aborted) return;
      entries = [...named, ...answer.entries];
      pages = 1;
      newer.hidden = true;
      draw(answer.more);
    } catch (problem) {
      if (turn.aborted) return;
      fail(problem);
    }
    more.disabled = false;
  }

  async function loadMore() {
    const turn = turns.begin();
    more.disabled = true;
    pages++; // at once, so that a commit does not take the reader back to the first page
    try {
      const answer = await call("fs.list", { volume, path, limit: PAGE, after: entries.at(-1).name });
      if (turn.aborted) return;
      entries = entries.concat(answer.entries);
      draw(answer.more);
    } catch (problem) {
      if (turn.aborted) return;
      fail(problem);
    }
    more.disabled = false;
  }

  /** The user keeps the place in a long listing, unless the volume is gone. */
  async function reload() {
    if (pages > 1 && statusOf(store, volume.split("@")[0]) !== null) newer.hidden = false;
    else await loadFirst(true);
  }

  element.hidden = jump.hidden = true; // until there is something to show
  new IntersectionObserver((seen) => seen.some((one) => one.isIntersecting) && more.click()).observe(more);
  loadFirst(false);
  return { element: listing, update: onChange(store, volume, reload) };
}
