// One file. Its description, preview and download are always of one version, which stays when the file is overwritten.
import { h, mark, notice, say, sayMarked } from "./dom.js";
import { place } from "./head.js";
import { address, call, isOutage, messageOf, read, restore, symbolOf } from "./node.js";
import { preview } from "./preview.js";
import { onChange, Turns } from "./reload.js";
import { bytes, shown, time } from "./text.js";
import { currentOf, readHistory, versionList, VERSIONS_PAGE } from "./versions.js";

const COMMIT_SHOWN = 12; // digits of an ID
const NO_HISTORY = { versions: [], more: false, partial: false };

/** @param {any} entry of fs.stat */
function describe(entry) {
  if (entry.kind === "symlink") return `A symbolic link to ${shown(entry.target)}`;
  if (entry.kind !== "file") return `A ${entry.kind}, which has no data`;
  return `${bytes(entry.size)}, changed ${time(entry.mtime_ns / 1e6)}, mode ${entry.mode.toString(8).padStart(4, "0")}, owner ${entry.uid}:${entry.gid}`;
}

/**
 * @param {import("./main.js").Store} store
 * @param {string} volume
 * @param {string} path
 * @param {string | null} wantedAt the commit whose version is shown first; null: the current version
 * @param {() => void} showFolder is called if the path has become a directory
 * @returns {import("./volume.js").Part}
 */
export function file(store, volume, path, wantedAt, showFolder) {
  const name = path.split("/").at(-1) ?? "";
  const hasHistory = !volume.includes("@");
  const title = h("h2", null, h("bdi", null, shown(name)));
  const which = h("p.which", { role: "status" });
  const about = h("p.quiet.about");
  const get = h("a.button", { download: "", hidden: true, onclick: download }, "Download");
  const looked = h("div.looked");
  const outcome = notice();
  const list = versionList({ preview: choose, restore: store.writes ? bringBack : null, more: showEarlier });
  const reloads = new Turns();
  const previews = new Turns();
  const downloads = new Turns();

  /** @type {{versions: any[], more: boolean, partial: boolean}} */
  let history = NO_HISTORY;
  let versionsWanted = VERSIONS_PAGE;
  /** What is shown. isChosen: the user has asked for this version, and not just for the file. @type {{at: string | null, isChosen: boolean} | null} */
  let version = null;
  /** The data of that version, if it has any. @type {import("./node.js").Source | null} */
  let source = null;

  /** Names the version that is shown. */
  function drawVersions() {
    const at = version?.at ?? null;
    const current = currentOf(history.versions);
    list.draw(history, at);
    if (version === null) return;
    if (at === null) {
      say(which, "");
      return;
    }

    const named = `${at === current?.commit ? "The current version" : "An earlier version"}, from commit \`${at.slice(0, COMMIT_SHOWN)}\`.`;
    sayMarked(which, current === null && history.versions.length > 0 ? `${named} This path was deleted.` : named);
  }

  function clear() {
    previews.end();
    version = source = null;
    get.hidden = true;
    say(about, "");
    looked.replaceChildren();
  }

  /** @param {string | null} at @param {AbortSignal} turn */
  async function readVersion(at, turn) {
    let entry = await call("fs.stat", { volume, path, at });
    if (turn.aborted) return null;
    say(about, describe(entry));

    // The history does not say where an earlier link led.
    const follows = entry.kind === "symlink" && (at === null || at === currentOf(history.versions)?.commit);
    if (follows) entry = await call("fs.stat", { volume, path, follow: true });
    if (follows && entry.kind !== "file") return h("p", null, h("a", { href: place(volume, entry.path) }, `Open /${shown(entry.path)}`));
    if (turn.aborted || entry.kind !== "file") return null;

    source = { volume, path, at: follows ? null : at, stamp: entry.stamp };
    mark(get, "href", address("file", { ...source }));
    get.hidden = false;
    return preview(source, name, entry.size, turn);
  }

  /** @param {string | null} at null: whatever the path has in the view @param {boolean} isChosen */
  async function show(at, isChosen) {
    clear();
    const turn = previews.begin();
    version = { at, isChosen };
    drawVersions();
    looked.append(h("p.quiet", null, "Reading …"));

    const content = await readVersion(at, turn).catch((problem) => h("p.problem", null, messageOf(problem)));
    if (!turn.aborted) looked.replaceChildren(content ?? "");
  }

  /** @param {string} at */
  function choose(at) {
    show(at, true);
    window.scrollTo(0, 0);
  }

  function showAbsence() {
    clear();
    if (!hasHistory) say(which, "This path does not exist in this version.");
    else if (history.versions.length === 0) say(which, "This path does not exist, and has no earlier versions.");
    else say(which, "This path was deleted. The history has these versions:");
  }

  async function findEntry() {
    try {
      return await call("fs.stat", { volume, path, known: hasHistory });
    } catch (problem) {
      if (["NOTFOUND", "NOTDIR"].includes(symbolOf(problem))) return null;
      throw problem;
    }
  }

  /** Looks at what the path has now. */
  async function reload() {
    const turn = reloads.begin();
    try {
      const entry = await findEntry();
      const found = hasHistory ? await readHistory(volume, path, versionsWanted) : NO_HISTORY;
      if (turn.aborted) return;
      history = found;

      if (version?.isChosen) drawVersions();
      else if (entry === null) showAbsence();
      else if (entry.kind === "directory") showFolder();
      else if (version === null) show(currentOf(history.versions)?.commit ?? null, false);
    } catch (problem) {
      if (turn.aborted || (isOutage(problem) && version !== null)) return; // The status line tells of an outage.
      clear();
      history = NO_HISTORY;
      sayMarked(which, messageOf(problem));
    }
    drawVersions();
  }

  function showEarlier() {
    versionsWanted += VERSIONS_PAGE;
    reload();
  }

  /** A browser does not say why a download has failed, so the first byte is tried here. @param {Event} event */
  async function download(event) {
    event.preventDefault();
    const turn = downloads.begin();
    const wanted = source;
    try {
      if (hasHistory) await reload();
      if (wanted === null || version === null) throw new Error("it has been deleted");
      await read(wanted, 1, turn);
      h("a", { href: address("file", { ...wanted }), download: "" }).click();
    } catch (problem) {
      if (!turn.aborted) outcome.fail(`The file was not downloaded: ${messageOf(problem)}`);
    }
  }

  /** The node restores a directory by the commit that removed it. @param {string} at a version of the directory */
  function removalAfter(at) {
    const later = history.versions.slice(0, history.versions.findIndex((one) => one.commit === at));
    return later.filter((one) => one.deleted).at(-1)?.commit ?? at;
  }

  /** @param {string} at */
  async function bringBack(at) {
    outcome.tell("Restoring …");
    try {
      const directory = (await call("fs.stat", { volume, path, at })).kind === "directory";
      await restore({ volume, path, at: directory ? removalAfter(at) : at, directory });
    } catch (problem) {
      outcome.fail(`The version could not be restored: ${messageOf(problem)}`);
      return;
    }

    outcome.tell("The version was restored as a new commit.");
    clear();
    await reload();
  }

  if (wantedAt !== null) version = { at: wantedAt, isChosen: true };
  reload().then(() => {
    if (wantedAt !== null && version?.at === wantedAt) show(wantedAt, true);
  });

  return {
    element: h("article.file", null, title, which, about, get, looked, list.element, outcome.element),
    update: hasHistory ? onChange(store, volume, reload) : () => {},
    close() {
      reloads.end();
      previews.end();
      downloads.end();
    },
  };
}
