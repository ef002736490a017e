// What happened to a volume: each commit, and what it changed.
import { each, h, notice, say, sayMarked } from "./dom.js";
import { comparison, head, place } from "./head.js";
import { call, isOutage, messageOf, restore } from "./node.js";
import { onChange, Turns } from "./reload.js";
import { bytes, plural, shown, time } from "./text.js";
import { readHistory, restoreButton, VERSIONS_PAGE } from "./versions.js";

const PAGE = 100;
const CHANGES = 200;
/** @type {Record<string, string>} */
const TAG_ACTIONS = { create: "created", move: "moved", delete: "deleted", part: "part of" };

/** @param {any} change */
function changeText(change) {
  if (change.deleted) return "removed";
  return `${change.replaced ? "changed" : "new"}, ${change.kind === "file" ? bytes(change.size) : change.kind}`;
}

/** The address of what the commit wrote. That of a removed path lists its history. @param {string} name @param {any} commit @param {any} change */
function placeOfChange(name, commit, change) {
  if (change.deleted) return place(name, change.path);
  if (change.kind === "directory") return place(`${name}@${commit.commit}`, change.path);
  return place(name, change.path, commit.commit);
}

/** @param {any} commit */
function summaryOf(commit) {
  return h(
    "summary",
    null,
    h("time", null, time(commit.time_ms)),
    h("span", null, shown(commit.user ? `${commit.user}@${commit.node}` : commit.node)),
    h("span", null, commit.tag_action ? `${TAG_ACTIONS[commit.tag_action]} tag ${shown(commit.tag)}` : plural(commit.paths, "path")),
    h("span", null, commit.bytes > 0 ? bytes(commit.bytes) : ""),
    h("span.subject", null, commit.state === "pending" && h("em", null, "pending "), h("bdi", null, shown(commit.message.split("\n")[0]))),
  );
}

/** @param {string} name @param {any} commit */
function aboutOf(name, commit) {
  const version = `${name}@${commit.commit}`;
  const links = [h("a", { href: place(version, "") }, "Browse"), " · ", h("a", { href: comparison(version) }, "Compare with a tag")];
  const lines = commit.message.split("\n").slice(1);
  return h(
    "div.about",
    null,
    h("p.quiet", null, "Version ", h("code", null, version), " · ", ...links),
    ...lines.map((/** @type {string} */ line) => h("p", null, h("bdi", null, shown(line)))),
  );
}

/** Of two versions whose writers did not know of each other, the newer one is shown, and the other is kept. @param {string} name */
function lostVersions(name) {
  const list = h("ul");
  const more = h("button", { type: "button", onclick: load }, "Show more lost versions");
  const element = h("section.changes.lost", { hidden: true }, h("h2", null, "Versions that lost a conflict"), list, more);

  /** @param {any} version */
  function item(version) {
    const link = h("a", { href: place(name, version.path) }, h("bdi", null, shown(version.path)));
    return h("li", null, link, h("span.quiet", null, `${time(version.time_ms)} from ${shown(version.node)}, ${bytes(version.size)}`));
  }

  async function load() {
    try {
      const history = await readHistory(name, null, list.children.length + VERSIONS_PAGE);
      list.replaceChildren(...history.versions.map(item));
      element.hidden = history.versions.length === 0;
      more.hidden = !history.more;
    } catch {
      // The list of commits says why.
    }
  }

  load();
  return element;
}

/** @param {import("./main.js").Store} store @param {string} name @returns {import("./main.js").View} */
export function commits(store, name) {
  const top = head(store, name, "Commits");
  const list = h("ol.commits");
  const message = h("p.quiet", { role: "status" });
  const more = h("button", { type: "button", hidden: true, onclick: showEarlier }, "Show earlier commits");
  const outcome = notice();
  const turns = new Turns();
  let wanted = PAGE; // commits
  let restorableFrom = 0; // The state before this commit has lost data.

  /** A directory that was removed comes back with all that was in it. @param {any} commit @param {any} change */
  function wayBack(commit, change) {
    if (!store.writes || !change.deleted || change.kind !== "directory" || commit.seq <= restorableFrom) return null;
    const button = restoreButton(`Restore ${shown(change.path)}`, async () => {
      try {
        await restore({ volume: name, path: change.path, at: commit.commit, directory: true });
        button.remove();
        outcome.tell(`The directory ${shown(change.path)} was restored as a new commit.`);
      } catch (problem) {
        outcome.fail(`The directory could not be restored: ${messageOf(problem)}`);
      }
    });
    return button;
  }

  /** @param {any} commit @param {any} change */
  function changeItem(commit, change) {
    const link = h("a", { href: placeOfChange(name, commit, change) }, h("bdi", null, shown(change.path)));
    return h("li", { "data-deleted": change.deleted }, link, h("span.quiet", null, changeText(change)), wayBack(commit, change));
  }

  /** @param {any} commit @param {HTMLElement} into @param {number} from */
  function moreChanges(commit, into, from) {
    const button = h("button", { type: "button" }, "Show more changes");
    button.addEventListener("click", () => {
      button.remove();
      showChanges(commit, into, from);
    });
    return button;
  }

  /** @param {any} commit @param {HTMLElement} into @param {number} from */
  async function showChanges(commit, into, from) {
    try {
      const answer = await call("volume.changes", { name, seq: commit.seq, from, limit: CHANGES });
      if (from === 0) into.replaceChildren(h("ul"));
      into.firstElementChild?.append(...answer.changes.map((/** @type {any} */ change) => changeItem(commit, change)));
      if (answer.more) into.append(moreChanges(commit, into, from + CHANGES));
    } catch (problem) {
      into.replaceChildren(h("p.problem", null, messageOf(problem)));
    }
  }

  /** @param {any} commit */
  function item(commit) {
    const changes = h("div.changes", null, h("p.quiet", null, "Reading …"));
    const details = h("details", { ontoggle: () => details.open && showChanges(commit, changes, 0) }, summaryOf(commit), aboutOf(name, commit), changes);
    return h("li", null, details);
  }

  /** Commits that are listed already keep their elements, so that those which the user has opened stay open. @param {any[]} all */
  function draw(all) {
    each(list, all, (commit) => `${commit.commit} ${commit.seq}`, item, () => {});
  }

  async function load() {
    const turn = turns.begin();
    try {
      const all = [];
      let answer;
      do {
        answer = await call("volume.log", { name, local: true, limit: PAGE, before: all.at(-1)?.seq });
        if (turn.aborted) return;
        all.push(...answer.commits);
      } while (answer.more && all.length < wanted);

      restorableFrom = answer.restorable_from;
      draw(all);
      more.hidden = !answer.more;
      if (answer.cut) say(message, "Earlier commits were truncated from this node's log.");
      else say(message, all.length === 0 ? "There are no commits yet." : "");
    } catch (problem) {
      if (turn.aborted) return;
      if (!isOutage(problem)) draw([]);
      sayMarked(message, messageOf(problem));
    }
  }

  function showEarlier() {
    wanted += PAGE;
    load();
  }

  const follow = onChange(store, name, load);
  load();
  return {
    title: `Commits of ${name}`,
    element: h("section", null, top.element, lostVersions(name), list, more, message, outcome.element),
    update() {
      top.update();
      follow();
    },
  };
}
