// Why this node keeps its bytes. The scan visits all stored data, so it runs only on request.
import { h, sayMarked, table } from "./dom.js";
import { call } from "./node.js";
import { bytes, shown } from "./text.js";
import { head } from "./head.js";

const REASONS = [
  ["files", "Current files"],
  ["tags", "Tags"],
  ["views", "Open views"],
  ["pending", "Pending commits"],
  ["drafts", "Uncommitted"],
  ["history", "History"],
  ["pins", "Pins"],
  ["cache", "Cache"],
  ["other_volumes", "Other volumes"],
  ["unreferenced", "Unreferenced"],
  ["overhead", "Overhead"],
];

/** @param {any} holder */
function describe(holder) {
  if (holder.reason === "tags") return holder.tag === null ? "a tag that is being written or removed" : `tag ${holder.tag}`;
  if (holder.reason === "pending") return `written by ${holder.node}`;
  if (holder.file !== null) return `open ${holder.file === "" ? "files" : `file ${holder.file}`} on ${holder.node}`;
  if (holder.mount !== null) return `mount ${holder.mount} on ${holder.node}`;
  if (holder.view?.startsWith("version:")) return `the previous @current of a mounted tag on ${holder.node}`;
  return holder.view === null ? `a view on ${holder.node}` : `view ${holder.view} on ${holder.node}`;
}

/** @param {string} title @param {number} size @param {any[]} holders */
function row(title, size, holders) {
  const lines = holders.map((holder) => h("div", null, h("bdi", null, shown(describe(holder))), `: ${bytes(holder.bytes)}`));
  return h("tr", null, h("th", { scope: "row" }, title), h("td.number", null, bytes(size)), h("td", null, ...lines));
}

/** The bytes of the node or of the bucket. @param {any} place @param {string} total its title */
function rows(place, total)
{
    const reasons = REASONS.map(
        ([ key, title ]) => row(title, place.reasons[key],
                                place.holders.filter((/** @type {any} */ holder) => holder.reason === key)));
    return [...reasons, row(total, place.total, []) ];
}

/** @param {import("./main.js").Store} store @param {string} name @returns {import("./main.js").View} */
export function space(store, name) {
  const top = head(store, name, "Space");
  const { element, body } = table("Space", [["Reason"], ["Size", "number"], ["Held by"]]);
  const bucket = table("Space in the bucket", [ [ "In the bucket" ], [ "Size", "number" ], [ "Held by" ] ]);
  const message = h("p.quiet", { role: "status" });
  const again = h("button", { type: "button" }, "Scan again");
  element.hidden = true;

  async function load() {
    again.hidden = true;
    sayMarked(message, "Scanning this node's store…");
    try {
      const answer = await call("volume.space", { name });
      body.replaceChildren(...rows(answer, `Total on ${shown(answer.node)}`));
      if (answer.bucket !== null) {
          bucket.body.replaceChildren(...rows(answer.bucket, `Total in ${shown(answer.bucket.url)}`));
          element.after(bucket.element);
      }
      element.hidden = false;
      sayMarked(message, answer.warnings.map((/** @type {string} */ text) => `Warning: ${text}.`).join(" "));
    } catch (problem) {
      sayMarked(message, /** @type {Error} */ (problem).message);
    }
    again.hidden = false;
  }

  again.addEventListener("click", load);
  load();
  return { title: `Space of ${name}`, element: h("section", null, top.element, h("div.wide", null, element), message, again), update: top.update };
}
