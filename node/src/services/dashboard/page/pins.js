// What the fleet keeps in its caches: the pins of pools with their progress, and the pins that each node has.
import { each, gauge, h, mark, say, sayMarked, setGauge, table } from "./dom.js";
import { merged, sayNodes, survey } from "./fleet.js";
import { place } from "./head.js";
import { call, messageOf } from "./node.js";
import { every } from "./reload.js";
import { bytes, count, plural, shown } from "./text.js";

const PROGRESS_MS = 2000; // between two requests, each of which asks the nodes of one pool
const FETCHING_SHOWN = 12; // nodes that get a bar of their own, the slowest first

/** The states of pool.status in which a node is not ready, the worst first: their words and levels. @type {[string, string, string | null][]} */
const UNREADY = [
  ["full", "full", "bad"],
  ["refused", "refused", "bad"],
  ["stalled", "stalled", "bad"],
  ["silent", "silent", "warn"],
  ["offline", "offline", "warn"],
  ["too_old", "too old to answer", "warn"],
  ["behind", "behind", null],
  ["fetching", "fetching", null],
];

/** @param {{volume: string, at: string}} pin */
function versionOf(pin) {
  return pin.at === "" ? pin.volume : `${pin.volume}@${pin.at}`;
}

/** @param {any} status of pool.status */
function summary(status) {
  const others = UNREADY.filter(([state]) => status.counts[state] > 0).map(([state, words]) => `${count(status.counts[state])} ${words}`);
  const all = Object.values(status.counts).reduce((sum, n) => sum + n, 0);
  if (all === 0) return "No node is in this pool. Start nodes with `--pool`.";
  const data = status.present < status.bytes ? `. ${bytes(status.bytes - status.present)} left to fetch` : "";
  return `${[`${count(status.counts.ready)} of ${plural(all, "node")} ready`, ...others].join(", ")}${data}.`;
}

/** @param {any} node of pool.status */
function percentOf(node) {
  return node.bytes === 0 ? 0 : Math.floor((100 * node.present) / node.bytes);
}

/** A row for each state and problem, and for each of the slowest nodes that are fetching. @param {any[]} nodes of pool.status */
function rowsOf(nodes) {
  const slowest = nodes.filter((node) => node.state === "fetching").sort((a, b) => a.present - b.present).slice(0, FETCHING_SHOWN);
  return [...UNREADY, /** @type {const} */ (["ready", "ready", null])].flatMap(([state, words, level]) => {
    const rows = nodes.filter((node) => node.state === state).map((node) => {
      const hasBar = slowest.includes(node);
      return { node: node.name, level, percent: hasBar ? percentOf(node) : null, cells: [words, node.problem, hasBar ? node.name : ""] };
    });
    return merged(rows);
  });
}

/** @param {HTMLElement} row @param {ReturnType<typeof rowsOf>[number]} group */
function updateNodeRow(row, group) {
  const [nodes, state, progress, problem] = row.children;
  sayNodes(nodes, group.nodes);
  say(state, group.cells[0]);
  mark(state, "data-level", group.level);
  mark(progress, "data-unused", group.percent === null ? "" : null);
  setGauge(progress, group.percent ?? 0);
  sayMarked(problem, shown(group.cells[1]));
}

/** @typedef {{version: string, pool: string, paths: string[]}} Pinned what one pool keeps of one version */

/** @param {Pinned} pinned */
function makePool({ version, pool }) {
  const nodes = table(`Nodes of the pool ${pool}`, [["Nodes"], ["State"], ["Fetched"], ["Problem"]]);
  const title = h("h2", null, h("a", { href: place(version, "") }, version), ` on the pool ${shown(pool)}`);
  return h("section.pool", null, title, h("p.quiet.paths"), h("p.progress"), h("div.wide", null, nodes.element));
}

/** @param {Element} section @param {Pinned} pinned */
async function showProgress(section, { version, pool, paths }) {
  const [, about, progress] = section.children;
  let nodes = [];
  say(about, paths.includes("") ? "All files" : paths.map((path) => `/${shown(path)}`).join(", "));
  try {
    const status = await call("pool.status", { name: version, pool });
    sayMarked(progress, summary(status) + (status.more ? " Not all nodes are listed." : ""));
    nodes = status.nodes;
  } catch (problem) {
    sayMarked(progress, messageOf(problem));
  }

  const makeRow = () => h("tr", null, h("th", { scope: "row" }), h("td"), gauge(), h("td"));
  each(/** @type {Element} */ (section.querySelector("tbody")), rowsOf(nodes), (group) => group.key, makeRow, updateNodeRow);
  mark(section.children[3], "hidden", nodes.length === 0 ? "" : null);
}

/** @param {any[]} pins the `pool_pins` of volume.pins @returns {Pinned[]} */
function byPool(pins) {
  const groups = new Map();
  for (const pin of pins) {
    const key = `${versionOf(pin)} ${pin.pool}`;
    if (!groups.has(key)) groups.set(key, { version: versionOf(pin), pool: pin.pool, paths: [] });
    groups.get(key).paths.push(pin.path);
  }
  return [...groups.values()];
}

/** @returns {import("./main.js").View} */
export function pins() {
  const pools = h("div");
  const empty = h("p.quiet");
  const list = table("Pins by node", [["Nodes"], ["Version"], ["Path"]]);
  const byNode = h("section.pins", { hidden: true }, h("h2", null, "Pins by node"), h("div.wide", null, list.element));
  /** The last answer of volume.pins. @type {{pins: any[], pool_pins: any[]} | null} */
  let own = null;

  async function readOwn() {
    own = await call("volume.pins").catch(() => own); // The status line says that the node is gone.
  }

  const fleet = survey(async (health) => {
    await readOwn();
    const nodes = health?.nodes ?? [{ name: "this node", pins: own?.pins ?? [] }];
    const rows = nodes.flatMap((/** @type {any} */ node) => node.pins.map((/** @type {any} */ pin) => ({ node: node.name, cells: [versionOf(pin), `/${pin.path}`] })));
    const makeRow = (/** @type {{cells: string[]}} */ { cells }) => h("tr", null, h("th", { scope: "row" }), ...cells.map((text) => h("td", null, shown(text))));
    each(list.body, merged(rows), (group) => group.key, makeRow, (row, group) => sayNodes(row.children[0], group.nodes));
    byNode.hidden = rows.length === 0;
    sayMarked(empty, own?.pool_pins.length === 0 ? "No pool has a pin. `remora pin VOL@TAG --pool NAME` makes one." : "");
  });

  const updatePools = every(PROGRESS_MS, async () => {
    if (own === null) await readOwn();
    const all = byPool(own?.pool_pins ?? []);
    each(pools, all, (pinned) => `${pinned.version} ${pinned.pool}`, makePool, () => {});

    // One at a time, so that the other requests of the browser get a connection.
    for (const [i, pinned] of all.entries()) {
      if (pools.isConnected) await showProgress(pools.children[i], pinned);
    }
  });

  return {
    title: "Pins",
    element: h("div.fleet", null, h("h1", null, "Pins"), empty, pools, byNode, fleet.element),
    update() {
      updatePools();
      fleet.update();
    },
  };
}
