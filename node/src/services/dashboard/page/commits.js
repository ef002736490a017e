// What happened to a volume: each commit, and what it changed.
import { h, say, sayMarked } from "./dom.js";
import { statusOf } from "./health.js";
import { call, restore } from "./node.js";
import { bytes, plural, shown, time } from "./text.js";
import { head, place } from "./volume.js";

const PAGE = 100;
const CHANGES = 200;
/** @type {Record<string, string>} */
const TAG_ACTIONS = { create: "created", move: "moved", delete: "deleted", part: "part of" };

/** @param {any} change */
function changeText(change) {
  if (change.deleted) return "removed";
  return `${change.replaced ? "changed" : "new"}${change.kind === "file" ? `, ${bytes(change.size)}` : `, ${change.kind}`}`;
}

/** @param {import("./main.js").Store} store @param {string} name @returns {import("./main.js").View} */
export function commits(store, name) {
  const top = head(store, name, "commits");
  const list = h("ol.commits");
  const message = h("p.quiet", { role: "status" });
  const more = h("button", { type: "button", hidden: true, onclick: () => load(last) }, "Show earlier commits");
  const lost = h("section.changes.lost", { hidden: true });
  let last = 0;
  let restorableFrom = 0; // The state before this commit has lost data.
  let seen = -1;
  let loads = 0; // the newest counts, whichever is answered first
  let loading = -1; // what is being asked for, as load has it; -1: nothing

  /** A directory that was removed comes back with all that was in it. @param {any} commit @param {any} change */
  function wayBack(commit, change) {
    if (!store.writes || !change.deleted || change.kind !== "directory" || commit.seq <= restorableFrom) return null;
    const button = h("button", { type: "button", "aria-label": `Restore ${shown(change.path)}` }, "Restore");
    button.addEventListener("click", async () => {
      button.disabled = true;
      try {
        await restore({ volume: name, path: change.path, at: commit.commit, directory: true });
        button.replaceWith(h("span", { role: "status" }, "restored"));
      } catch (problem) {
        button.replaceWith(h("span.problem", { role: "status" }, /** @type {Error} */ (problem).message));
      }
    });
    return button;
  }

  /** @param {any} commit @param {HTMLElement} into @param {number} from */
  function moreChanges(commit, into, from) {
    const button = h("button", { type: "button" }, "Show more changes");
    button.addEventListener("click", () => {
      button.disabled = true; // twice would show them twice
      showChanges(commit, into, from);
    });
    return button;
  }

  /** @param {any} commit @param {HTMLElement} into @param {number} from */
  async function showChanges(commit, into, from) {
    try {
      const answer = await call("volume.changes", { name, seq: commit.seq, from, limit: CHANGES });
      if (from === 0) into.replaceChildren(h("ul"));
      into.querySelector("button")?.remove();
      into.firstElementChild?.append(
        ...answer.changes.map((/** @type {any} */ change) => h("li", { "data-deleted": change.deleted }, h("a", { href: place(name, change.path) }, h("bdi", null, shown(change.path))), h("span.quiet", null, changeText(change)), wayBack(commit, change))),
      );
      if (answer.more) into.append(moreChanges(commit, into, from + CHANGES));
    } catch (problem) {
      into.replaceChildren(h("p.problem", null, /** @type {Error} */ (problem).message));
    }
  }

  /** @param {any} commit */
  function item(commit) {
    const changes = h("div.changes", null, h("p.quiet", null, "Reading …"));
    const summary = h("summary", null, h("time", null, time(commit.time_ms)), h("span", null, shown(commit.user ? `${commit.user}@${commit.node}` : commit.node)), h("span", null, commit.tag_action ? `${TAG_ACTIONS[commit.tag_action]} tag ${shown(commit.tag)}` : plural(commit.paths, "path")), h("span", null, commit.bytes > 0 ? bytes(commit.bytes) : ""), h("span.subject", null, commit.state === "pending" && h("em", null, "pending "), h("bdi", null, shown(commit.message.split("\n")[0]))));
    const about = h("div.about", null, h("p.quiet", null, "Version ", h("code", null, `${name}@${commit.commit}`)), ...commit.message.split("\n").slice(1).map((/** @type {string} */ line) => h("p", null, h("bdi", null, shown(line)))));
    return h("li", null, h("details", { ontoggle: (/** @type {Event} */ event) => /** @type {HTMLDetailsElement} */ (event.target).open && showChanges(commit, changes, 0) }, summary, about, changes));
  }

  /** @param {number} before 0: the newest */
  async function load(before) {
    if (loading === before || (before === 0 && loading !== -1)) return;
    const mine = ++loads;
    loading = before;
    const applied = statusOf(store, name)?.last_commit_seq ?? -1;
    try {
      const answer = await call("volume.log", { name, local: true, limit: PAGE, before: before || null });
      restorableFrom = answer.restorable_from;
      if (mine !== loads) return;
      const items = answer.commits.map(item);
      if (before === 0) list.replaceChildren(...items);
      else list.append(...items);
      last = answer.commits.at(-1)?.seq ?? 0;
      more.hidden = !answer.more;
      if (before === 0) seen = applied;
      say(message, answer.cut ? "Earlier commits were truncated from this node's log." : list.children.length === 0 ? "There are no commits yet." : "");
    } catch (problem) {
      if (mine !== loads) return;
      sayMarked(message, /** @type {Error} */ (problem).message);
    }
    loading = -1;
  }

  /** Of two versions that were written without their writers knowing of each other, the newer one is shown; the other is kept. */
  async function showLost() {
    try {
      const answer = await call("volume.history", { name, local: true, limit: PAGE });
      lost.hidden = answer.versions.length === 0;
      lost.append(
        h("h2", null, "Versions that lost a conflict"),
        h(
          "ul",
          null,
          ...answer.versions.map((/** @type {any} */ version) =>
            h("li", null, h("a", { href: place(name, version.path) }, h("bdi", null, shown(version.path))), h("span.quiet", null, `${time(version.time_ms)} from ${shown(version.node)}, ${bytes(version.size)}`)),
          ),
        ),
      );
    } catch {
      // the list of commits says why
    }
  }

  load(0);
  showLost();
  return {
    title: `Commits of ${name}`,
    element: h("section", null, top.element, lost, list, more, message),
    update() {
      const applied = statusOf(store, name)?.last_commit_seq ?? seen;
      top.update();
      // What somebody reads is not taken away from him.
      if (seen !== -1 && applied !== seen && list.querySelector("details[open]") === null && list.children.length <= PAGE) load(0);
    },
  };
}

