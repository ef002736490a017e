// The tags of a volume. Each links to the files of that version.
import { each, h, say, sayMarked, table } from "./dom.js";
import { comparison, head, place } from "./head.js";
import { call, isOutage, messageOf } from "./node.js";
import { onChange, Turns } from "./reload.js";
import { bytes, count, shown, time } from "./text.js";

/** @param {string} name of a volume @returns {Promise<any[]>} */
export async function readTags(name) {
  const all = [];
  let answer;
  do {
    answer = await call("tag.list", { name, local: true, after: all.at(-1)?.tag });
    all.push(...answer.tags);
  } while (answer.more && answer.tags.length > 0);
  return all;
}

/** @param {string} name of a volume */
export function noTags(name) {
  return `This volume has no tags. \`remora tag ${name} NAME\` creates one.`;
}

/** @param {HTMLElement} element @param {any} tag */
function updateRow(element, tag) {
  say(element.children[1], count(tag.files));
  say(element.children[2], bytes(tag.size));
  say(element.children[3], time(tag.time_ms));
  say(element.children[4], shown(tag.node));
}

/** @param {import("./main.js").Store} store @param {string} name @returns {import("./main.js").View} */
export function tags(store, name) {
  const top = head(store, name, "Tags");
  const { element, body } = table("Tags", [["Name"], ["Files", "number"], ["Size", "number"], ["Tagged", "number"], ["From"], ["Actions", "number"]]);
  const message = h("p.quiet", { role: "status" });
  const turns = new Turns();

  /** @param {any} tag */
  function makeRow(tag) {
    const version = `${name}@${tag.tag}`;
    const title = h("th", { scope: "row" }, h("a", { href: place(version, "") }, shown(tag.tag)));
    const changes = h("a", { href: comparison(name, version), "aria-label": `Changes since ${shown(tag.tag)}` }, "Changes since");
    return h("tr", null, title, h("td.number"), h("td.number"), h("td.number"), h("td"), h("td.actions", null, changes));
  }

  async function load() {
    const turn = turns.begin();
    try {
      const all = await readTags(name);
      if (turn.aborted) return;
      each(body, all, (tag) => tag.tag, makeRow, updateRow);
      element.hidden = all.length === 0;
      sayMarked(message, all.length === 0 ? noTags(name) : "");
    } catch (problem) {
      if (turn.aborted) return;
      if (!isOutage(problem)) element.hidden = true;
      sayMarked(message, messageOf(problem));
    }
  }

  const follow = onChange(store, name, load);
  element.hidden = true;
  load();
  return {
    title: `Tags of ${name}`,
    element: h("section", null, top.element, h("div.wide", null, element), message),
    update() {
      top.update();
      follow();
    },
  };
}
