// All at one glance: what moves, the volumes, the nodes.
import { chart } from "./chart.js";
import { each, h, mark, say, sayMarked, table } from "./dom.js";
import { place } from "./head.js";
import { alive as aliveOf, lack } from "./health.js";
import { call } from "./node.js";
import { field } from "./nodes.js";
import { ago, bytes, count, quotaPercent, quotaText, shown } from "./text.js";
import { arrivals } from "./transfers.js";

const ASKED_AGAIN_MS = 60000; // of volumes that this node does not follow
const ASKED_AT_ONCE = 3; // of the six connections that a browser opens to the node
const NEARLY_FULL_PERCENT = 90;

/** @param {import("./main.js").Store} store @returns {import("./main.js").View} */
export function overview(store) {
  const flow = chart(store);
  const volumes = volumeTable(store);
  const nodes = field(store);
  const moving = arrivals(store, 6);
  const alive = h("span.quiet");
  const cache = h("p.quiet");
  const element = h(
    "div.overview",
    null,
    flow.element,
    h("section.volumes", null, h("h1", null, "Volumes"), volumes.element),
    h("section.moving", null, h("h2", null, h("a", { href: "#/transfers" }, "Transfers")), moving.element, h("h2", null, "Cache of this node"), cache),
    h("section.nodes", null, h("h2", null, h("a", { href: "#/nodes" }, "Nodes"), " ", alive), nodes.element),
  );
  return {
    title: "Overview",
    element,
    update() {
      if (store.status === null) return;
      flow.update();
      volumes.update();
      nodes.update();
      moving.update();
      say(cache, cacheText(store.status.cache));
      say(alive, `${count(store.members.filter((member) => member.state === "alive").length)} alive`);
    },
  };
}

/** @param {any} cache */
function cacheText(cache) {
  const part = (/** @type {string} */ name, /** @type {number} */ n, /** @type {number} */ size) => `${name} ${count(n)} (${bytes(size)})`;
  return [part("Hits", cache.hits, cache.hit_bytes), part("misses", cache.misses, cache.miss_bytes), part("evictions", cache.evictions, cache.evicted_bytes)].join(", ");
}

/** @param {any} volume */
function votersText(volume) {
  const here = aliveOf(volume.voters);
  const gone = volume.voters.filter((/** @type {any} */ voter) => voter.state !== "alive").map((/** @type {any} */ voter) => voter.name);
  if (volume.phase !== "final") return `${here} of ${volume.voters.length}, changing`;
  return gone.length === 0 ? `${here}` : `${here} of ${volume.voters.length}, without ${gone.map(shown).join(", ")}`;
}

/** @param {any} volume */
function lagText(volume) {
  const behind = volume.committed - volume.applied;
  if (behind > 0) return `${count(behind)} behind`;
  return volume.pending > 0 ? `${count(volume.pending)} pending` : "none";
}

/** Returns the figures of a volume. For one that this node does not follow, it asks the voters. */
function volumeFigures() {
  /** By the volume's ID. @type {Map<string, {at: number, info: any}>} */
  const told = new Map();
  /** @type {any[]} */
  const waiting = [];
  let asking = 0;

  async function askAll() {
    asking++;
    while (waiting.length > 0) {
      const volume = waiting.shift();
      const info = await call("volume.info", { name: volume.name }).catch(() => null); // The row names the voters that are offline.
      told.set(volume.id, { at: Date.now(), info });
    }
    asking--;
  }

  return (/** @type {any} */ volume) => {
    if (volume.files !== null) return volume;
    const { at, info } = told.get(volume.id) ?? { at: 0, info: null };
    if (at + ASKED_AGAIN_MS < Date.now()) {
      told.set(volume.id, { at: Infinity, info });
      waiting.push(volume);
      if (asking < ASKED_AT_ONCE) askAll();
    }
    return info ?? volume;
  };
}

/** @param {Element} cell @param {any} figures */
function updateQuota(cell, figures) {
  const isKnown = Boolean(figures.quota) && figures.quota_used !== null;
  const percent = isKnown ? quotaPercent(figures) : 0;
  let level = null;
  if (percent >= 100) level = "bad";
  else if (percent >= NEARLY_FULL_PERCENT) level = "warn";

  mark(cell, "data-level", level);
  mark(cell, "title", isKnown ? quotaText(figures) : null);
  say(cell.children[0], isKnown ? `${percent} %${level === "bad" ? ", full" : ""}` : "");
  say(cell.children[1], isKnown ? `${bytes(figures.quota_used)} of ${bytes(figures.quota)}` : "");
}

/** @param {any} volume */
function makeRow(volume) {
  const name = h("th", { scope: "row" }, h("a", { href: place(volume.name, ""), title: volume.name }, volume.name));
  const quota = h("td.number.quota", null, h("div"), h("small"));
  return h("tr", null, name, h("td.number"), h("td.number"), quota, h("td.number"), h("td.number"), h("td"));
}

/** @param {import("./main.js").Store} store */
function volumeTable(store) {
  const columns = ["Files", "Size", "Quota used", "Last commit", "Lag"].map((title) => /** @type {[string, string]} */ ([title, "number"]));
  const { element, body } = table("Volumes", [["Name"], ...columns, ["Storage nodes"]]);
  const empty = h("p.quiet");
  const figuresOf = volumeFigures();

  /** @param {HTMLElement} row @param {any} volume */
  function updateRow(row, volume) {
    const figures = figuresOf(volume);
    const cells = row.children;
    if (figures.files !== null) {
      say(cells[1], count(figures.files));
      say(cells[2], bytes(figures.size));
      say(cells[4], figures.last_commit_ms ? ago(figures.last_commit_ms, store.now()) : "never");
    }
    updateQuota(cells[3], figures);
    say(cells[5], lagText(volume));
    say(cells[6], votersText(volume));
    mark(row, "data-lack", lack(volume) || null);
  }

  return {
    element: h("div.wide", null, element, empty),
    update() {
      const volumes = store.status.volumes;
      element.hidden = volumes.length === 0;
      empty.hidden = volumes.length > 0;
      sayMarked(empty, store.status.waiting === "" ? "There are no volumes yet. Create one with `remora volume create NAME`." : "You can create volumes once this node is in a cluster.");
      each(body, volumes, (volume) => `${volume.id} ${volume.name}`, makeRow, updateRow);
    },
  };
}
