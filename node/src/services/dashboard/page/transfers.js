// Contents on their way: who feeds whom, how far each node is, and why one gets nothing.
import { each, gauge, h, mark, marked, say, setGauge, table } from "./dom.js";
import { bytes, plural, rate, shown } from "./text.js";

/** Why one stands still, and what helps: in the words of `remora top` (cli/overview/model.c). @type {Record<string, [string, string]>} */
const STALLS = {
  credit: [
    "the request window is full of requests to peers that send no data",
    "check the sources of the other transfers; this transfer resumes when they respond or time out",
  ],
  disk: ["the receiver's disk is full or failing", "free disk space, or raise --capacity or --cache-size; run `remora doctor` on that node for details"],
  hash: ["the sources sent damaged data", "run `remora volume verify` on each node that has the volume, or upload the file again with `remora put`"],
  "no holder": [
    "no online node has the data",
    "after an interrupted put, repeat the put, or the transfer expires within ten minutes; otherwise start the offline nodes (`remora cluster members`)",
  ],
  unreachable: ["no source responds", "check that the source node is running, and that its three ports are reachable"],
};

/** @param {any} transfer */
function percent(transfer) {
  return transfer.size === 0 ? 100 : Math.floor((transfer.present * 100) / transfer.size);
}

const SOURCES = 4; // that are named; a node has up to ten

/** Who gives it, the quickest first. @param {any} transfer */
function sources(transfer) {
  const giving = transfer.from.filter((/** @type {any} */ source) => source.rate > 0).sort((/** @type {any} */ a, /** @type {any} */ b) => b.rate - a.rate);
  const names = giving.slice(0, SOURCES).map((/** @type {any} */ source) => `${shown(source.node)} ${rate(source.rate)}`);
  return names.join(", ") + (giving.length > SOURCES ? ` and ${giving.length - SOURCES} more` : "");
}

/** @param {any} transfer */
function title(transfer) {
  return transfer.path === "" ? transfer.content.slice(0, 12) : shown(transfer.path);
}

/** The same contents together, those that most wait for first. @param {any} answer */
function grouped(answer) {
  /** @type {Map<string, any>} */
  const groups = new Map();
  for (const transfer of answer?.transfers ?? []) {
    let group = groups.get(transfer.content);
    if (group === undefined) {
      const known = answer.contents.find((/** @type {any} */ content) => content.content === transfer.content);
      group = { ...transfer, copies: known?.copies, to: [] };
      groups.set(transfer.content, group);
    }
    group.to.push(transfer);
  }
  for (const group of groups.values()) group.to.sort((/** @type {any} */ a, /** @type {any} */ b) => a.present - b.present || a.to.localeCompare(b.to, "en", { numeric: true }));
  return [...groups.values()].sort((a, b) => b.to.length - a.to.length || a.content.localeCompare(b.content));
}

const FEW = 12; // nodes whose bars below each other show as much as a tide

/** How far all nodes are, side by side: a column each, which fills up. */
function tide() {
  return h("canvas.tide", { "aria-hidden": "true" });
}

/** @param {HTMLCanvasElement} canvas @param {any[]} transfers */
function drawTide(canvas, transfers) {
  const style = getComputedStyle(canvas);
  const scale = devicePixelRatio;
  const width = (canvas.width = canvas.clientWidth * scale);
  const height = (canvas.height = canvas.clientHeight * scale);
  const context = canvas.getContext("2d");
  const step = Math.min(20 * scale, width / transfers.length);
  const gap = step > 4 * scale ? 2 * scale : 0;
  if (context === null) return;
  transfers.forEach((transfer, i) => {
    const full = (height * Math.min(transfer.present, transfer.size)) / Math.max(1, transfer.size);
    context.fillStyle = style.getPropertyValue("--line");
    context.fillRect(i * step, 0, step - gap, height);
    context.fillStyle = style.getPropertyValue(transfer.stall === "" ? "--out" : "--warn");
    context.fillRect(i * step, height - full, step - gap, full);
  });
}

/** @param {any[]} transfers by how much they have */
function span(transfers) {
  const [least, most] = [percent(transfers[0]), percent(transfers[transfers.length - 1])];
  return least === most ? `${least} %` : `${least} to ${most} %`;
}

/** @param {any[]} transfers */
function stalled(transfers) {
  const n = transfers.filter((transfer) => transfer.stall !== "").length;
  return n === 0 ? "" : `${n} ${n === 1 ? "waits" : "wait"}`;
}

/** A short list for the overview. @param {import("./main.js").Store} store @param {number} most */
export function arrivals(store, most) {
  const { element, body } = table("Transfers", [["File"], ["To", "number"], ["Progress"], ["Received"], ["Rate", "number"], ["Stalled"]]);
  const quiet = h("p.quiet");
  return {
    element: h("div.wide", null, element, quiet),
    update() {
      const groups = grouped(store.transfers);
      element.hidden = groups.length === 0;
      quiet.hidden = groups.length > 0 && groups.length <= most;
      say(quiet, groups.length > most ? `and ${plural(groups.length - most, "other file")}` : store.transfers === undefined ? "" : "No active transfers.");
      each(
        body,
        groups.slice(0, most),
        (group) => group.content,
        () => h("tr", null, h("th", { scope: "row" }), h("td.number"), h("td.far", null, tide()), h("td"), h("td.number"), h("td")),
        (row, group) => {
          say(row.children[0], title(group));
          say(row.children[1], plural(group.to.length, "node"));
          drawTide(/** @type {HTMLCanvasElement} */ (row.children[2].firstElementChild), group.to);
          say(row.children[3], span(group.to));
          say(row.children[4], rate(group.to.reduce((/** @type {number} */ sum, /** @type {any} */ transfer) => sum + transfer.rate, 0)));
          say(row.children[5], stalled(group.to));
          mark(row, "data-stall", stalled(group.to) === "" ? null : "");
        },
      );
    },
  };
}

/** @param {any} group */
function makeGroup(group) {
  const rows = table(`Nodes that receive ${title(group)}`, [["Node"], ["Received"], ["Rate", "number"], ["From"], ["Stall cause"]]);
  return h("section.content", null, h("h2"), h("p.quiet"), tide(), h("div.wide", null, rows.element), h("ul.remedies"));
}

/** What helps, once for each cause. @param {Element} list @param {any[]} transfers */
function showRemedies(list, transfers) {
  each(
    list,
    Object.keys(STALLS).filter((stall) => transfers.some((transfer) => transfer.stall === stall)),
    (stall) => stall,
    (stall) => {
      const sentences = STALLS[stall].map((text) => `${text[0].toUpperCase()}${text.slice(1)}.`);
      return h("li", null, ...marked(sentences.join(" ")));
    },
    () => {},
  );
}

/** @param {HTMLElement} section @param {any} group */
function updateGroup(section, group) {
  const [heading, about, far] = section.children;
  const body = /** @type {Element} */ (section.querySelector("tbody"));
  const inBucket = group.to.some((/** @type {any} */ transfer) => transfer.in_bucket);
  const uncached = inBucket ? ". The bucket or origin has the chunks that are not cached yet"
                            : ". Some chunks are on none of the nodes that responded";
  const missing = group.copies === undefined ? ""
                  : group.copies === 0       ? uncached
                                             : `. Every chunk is on at least ${plural(group.copies, "node")}`;
  say(heading, title(group));
  say(about, `${bytes(group.size)} of ${group.volume === "" ? "a volume" : group.volume}, in transit to ${plural(group.to.length, "node")}${missing}`);
  /** @type {HTMLElement} */ (far).hidden = group.to.length <= FEW;
  if (group.to.length > FEW) drawTide(/** @type {HTMLCanvasElement} */ (far), group.to);
  each(
    body,
    group.to,
    (transfer) => transfer.to_store, // two may have one name
    () => h("tr", null, h("th", { scope: "row" }), gauge(), h("td.number"), h("td"), h("td")),
    (row, transfer) => {
      say(row.children[0], shown(transfer.to));
      setGauge(row.children[1], percent(transfer));
      say(row.children[2], rate(transfer.rate));
      say(row.children[3], sources(transfer));
      say(row.children[4], transfer.stall === "" ? "" : (STALLS[transfer.stall]?.[0] ?? transfer.stall));
      mark(row, "data-stall", transfer.stall === "" ? null : "");
    },
  );
  showRemedies(/** @type {Element} */ (section.lastElementChild), group.to);
}

/** @param {import("./main.js").Store} store @returns {import("./main.js").View} */
export function transfers(store) {
  const groups = h("div");
  const quiet = h("p.quiet");
  return {
    title: "Transfers",
    element: h("div", null, h("h1", null, "Transfers"), quiet, groups),
    update() {
      const found = grouped(store.transfers);
      const sampled = store.transfers?.more ? `Not all transfers are shown: ${plural(store.transfers.sampled, "node")} responded.` : "";
      if (store.transfers === undefined) return;
      say(quiet, store.transfers === null ? "This node does not report transfers." : found.length === 0 ? "No active transfers. When a node fetches a file, the file appears here with its sources." : sampled);
      quiet.hidden = quiet.textContent === "";
      each(groups, found, (group) => group.content, makeGroup, updateGroup);
    },
  };
}

