// The tags of a volume. Each links to the files of that version.
import { each, h, say, sayMarked, table } from "./dom.js";
import { statusOf } from "./health.js";
import { call } from "./node.js";
import { bytes, count, shown, time } from "./text.js";
import { head, place } from "./volume.js";

const AGAIN_MS = 2000; // between two listings while the volume keeps changing

/** @param {HTMLElement} element @param {any} tag */
function updateRow(element, tag) {
  say(element.children[1], count(tag.files));
  say(element.children[2], bytes(tag.size));
  say(element.children[3], time(tag.time_ms));
  say(element.children[4], shown(tag.node));
}

/** @param {import("./main.js").Store} store @param {string} name @returns {import("./main.js").View} */
export function tags(store, name) {
  const top = head(store, name, "tags");
  const { element, body } = table("Tags", [["Name"], ["Files", "number"], ["Size", "number"], ["Tagged", "number"], ["From"]]);
  const message = h("p.quiet", { role: "status" });
  let seen = -1; // the commits that were applied at the last listing
  let loadedAt = 0;
  let loading = false;
  element.hidden = true;

  /** @param {any} tag */
  function row(tag) {
    return h("tr", null, h("th", { scope: "row" }, h("a", { href: place(`${name}@${tag.tag}`, "") }, shown(tag.tag))), h("td.number"), h("td.number"), h("td.number"), h("td"));
  }

  async function load() {
    loading = true;
    seen = statusOf(store, name)?.last_commit_seq ?? -1;
    try {
      /** @type {any[]} */
      const all = [];
      for (let more = true; more; ) {
        const answer = await call("tag.list", { name, local: true, after: all.at(-1)?.tag });
        all.push(...answer.tags);
        more = answer.more && answer.tags.length > 0;
      }
      each(body, all, (tag) => tag.tag, row, updateRow);
      element.hidden = all.length === 0;
      sayMarked(message, all.length === 0 ? `This volume has no tags. \`remora tag ${name} NAME\` creates one.` : "");
    } catch (problem) {
      sayMarked(message, /** @type {Error} */ (problem).message);
    }
    loadedAt = Date.now();
    loading = false;
  }

  load();
  return {
    title: `Tags of ${name}`,
    element: h("section", null, top.element, h("div.wide", null, element), message),
    update() {
      top.update();
      if ((statusOf(store, name)?.last_commit_seq ?? seen) !== seen && !loading && Date.now() - loadedAt > AGAIN_MS) load();
    },
  };
}
