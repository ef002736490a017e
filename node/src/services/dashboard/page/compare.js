// What has changed between a tag and another version, as `remora diff` lists it.
import { each, h, say, sayMarked, table } from "./dom.js";
import { comparison, head, place } from "./head.js";
import { call, messageOf } from "./node.js";
import { onChange, Turns } from "./reload.js";
import { noTags, readTags } from "./tags.js";
import { bytes, plural, shown } from "./text.js";

const PAGE = 500; // changes

/** @param {string} version @param {string} path @param {any} side of a change; null: the version lacks the path */
function sideCell(version, path, side) {
  if (side === null) return h("td.number");
  return h("td.number", null, h("a", { href: place(version, path) }, side.kind === "file" ? bytes(side.size) : side.kind));
}

/** The changes that lead from `source` to `version`. @param {import("./main.js").Store} store @param {string} version @param {string} source */
function changes(store, version, source) {
  const { element, body } = table("Changes", [["Path"], ["Change"], ["Before", "number"], ["After", "number"]]);
  const message = h("p.quiet", { role: "status" });
  const more = h("button", { type: "button", hidden: true, onclick: () => load(next) }, "Show more");
  const newer = h("button", { type: "button", hidden: true, onclick: () => load(null) }, "The volume has changed. Refresh");
  const turns = new Turns();
  /** @type {string | null} */
  let next = null;
  let isFirstPage = true;
  /** @type {any[]} */
  let listed = [];

  /** @param {any} change */
  function makeRow(change) {
    const path = h("th", { scope: "row" }, h("bdi", null, shown(change.path)));
    const sides = [sideCell(source, change.path, change.before), sideCell(version, change.path, change.after)];
    return h("tr", { "data-change": change.change }, path, h("td", null, change.change), ...sides);
  }

  /** @param {string | null} after */
  async function load(after) {
    const turn = turns.begin();
    isFirstPage = after === null;
    if (!isFirstPage) more.hidden = true;
    try {
      // The node ends a page after some work, also if it has found no change by then.
      const found = [];
      do {
        const answer = await call("fs.diff", { volume: version, source, after, limit: PAGE - found.length });
        if (turn.aborted) return;
        found.push(...answer.changes);
        after = answer.next;
      } while (after !== null && found.length < PAGE);

      next = after;
      listed = isFirstPage ? found : [...listed, ...found];

      // Each commit reloads the list. A row that is still right keeps its element, or else a click on it could get lost.
      each(body, listed, (change) => JSON.stringify(change), makeRow, () => {});
      more.hidden = next === null;
      if (body.children.length === 0) say(message, "The two versions are the same.");
      else say(message, `${plural(body.children.length, "change")}${next === null ? "." : " shown; there may be more."}`);
    } catch (problem) {
      if (turn.aborted) return;
      body.replaceChildren();
      more.hidden = true;
      sayMarked(message, messageOf(problem));
    }
    element.hidden = body.children.length === 0;
    if (isFirstPage) newer.hidden = true;
  }

  async function reload() {
    if (isFirstPage) await load(null);
    else newer.hidden = false;
  }

  element.hidden = true;
  say(message, "Comparing …");
  load(null);
  return { element: h("div", null, h("div.tools", null, newer), element, message, more), update: onChange(store, version, reload) };
}

/**
 * A list of the volume's versions to choose from.
 * @param {string} label
 * @param {string[]} versions
 * @param {string} chosen
 * @param {(version: string) => string} placeOf
 */
function versionChoice(label, versions, chosen, placeOf) {
  const options = [...new Set([...versions, chosen])].map((version) => {
    return h("option", { value: version, selected: version === chosen }, version.split("@")[1] ?? "the latest commit");
  });
  const select = h("select", { onchange: () => location.replace(placeOf(select.value)) }, ...options);
  return h("label", null, `${label} `, select);
}

/**
 * @param {import("./main.js").Store} store
 * @param {string} version
 * @param {string | undefined} wanted what it is compared with; by default the newest other tag
 * @returns {import("./main.js").View}
 */
export function compare(store, version, wanted) {
  const name = version.split("@")[0];
  const top = head(store, name, "Compare");
  const content = h("div.compare");
  /** @type {{element: HTMLElement, update: () => void} | null} */
  let result = null;

  async function load() {
    const tags = (await readTags(name)).sort((a, b) => b.time_ms - a.time_ms).map((tag) => `${name}@${tag.tag}`);
    const source = wanted ?? [...tags, name].find((other) => other !== version);
    if (source === undefined) throw new Error(noTags(name));

    result = changes(store, version, source);
    const from = versionChoice("From", [name, ...tags], source, (other) => comparison(version, other));
    const to = versionChoice("to", [name, ...tags], version, (other) => comparison(other, source));
    content.append(h("div.tools", null, from, to), result.element);
  }

  load().catch((problem) => sayMarked(content, messageOf(problem)));
  return {
    title: `Changes in ${version}`,
    element: h("section", null, top.element, content),
    update() {
      top.update();
      result?.update();
    },
  };
}
