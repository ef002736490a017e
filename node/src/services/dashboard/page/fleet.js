// What all nodes report of themselves (cluster.health), and their problems. Each request goes to every node, so only a view that
// is shown makes one.
import { h, marked, say, sayMarked } from "./dom.js";
import { call, messageOf } from "./node.js";
import { every } from "./reload.js";
import { byName, bytes, count, shown } from "./text.js";

const AGAIN_MS = 10000;
const NAMES_SHOWN = 3;

/** Why a node has not answered. @type {Record<string, string>} */
const ABSENCES = { silent: "silent", unreachable: "unreachable", offline: "offline", too_old: "too old to answer", refused: "refused" };

/** "a, b, c and 7 more". @param {string[]} names @param {number} n of all, if `names` has only some */
function someNames(names, n = names.length) {
  const some = names.slice(0, NAMES_SHOWN).map(shown);
  return n > some.length ? `${some.join(", ")} and ${count(n - some.length)} more` : some.join(", ");
}

/**
 * A fleet has many nodes that do the same. Rows that differ only in their node become one, which names them all.
 * @template {{node: string, cells: string[]}} Row
 * @param {Row[]} rows
 * @returns {(Row & {key: string, nodes: string[]})[]}
 */
export function merged(rows) {
  const groups = new Map();
  for (const row of rows) {
    const key = JSON.stringify(row.cells);
    if (!groups.has(key)) groups.set(key, { ...row, key, nodes: [] });
    groups.get(key).nodes.push(row.node);
  }
  for (const group of groups.values()) group.nodes.sort(byName);
  return [...groups.values()].sort((a, b) => byName(a.key, b.key));
}

/** Names the nodes of a merged row. A long list opens on a click. @param {Element} cell @param {string[]} names */
export function sayNodes(cell, names) {
  if (names.length <= NAMES_SHOWN) {
    say(cell, someNames(names));
    return;
  }
  if (cell.childElementCount === 0) cell.replaceChildren(h("details", null, h("summary"), h("div.quiet")));
  const [summary, rest] = cell.children[0].children;
  say(summary, someNames(names));
  say(rest, names.slice(NAMES_SHOWN).map(shown).join(", "));
}

/** What the answer leaves out. @param {any} health */
function omissions(health) {
  const sentences = [];
  for (const [state, words] of Object.entries(ABSENCES)) {
    const names = health.nodes.filter((/** @type {any} */ node) => node.state === state).map((/** @type {any} */ node) => node.name);
    if (health.counts[state] > 0) sentences.push(`No answer from ${someNames(names, health.counts[state])} (${words}).`);
  }
  if (health.more || health.nodes.some((/** @type {any} */ node) => node.more)) sentences.push("Some mounts or pins are left out; `remora volume nodes` lists those of one volume.");
  return sentences.join(" ");
}

/**
 * Asks the fleet while a view is updated. Its element says what is missing from the answer.
 * @param {(health: any) => Promise<void> | void} draw health is null if the fleet cannot be asked, as with a link for some volumes
 */
export function survey(draw) {
  const element = h("p.quiet.survey", { role: "status" }, "Asking all nodes …");
  const update = every(AGAIN_MS, async () => {
    let health = null;
    try {
      health = await call("cluster.health");
      sayMarked(element, omissions(health));
    } catch (problem) {
      sayMarked(element, `Only this node's mounts and pins are shown: ${messageOf(problem)}.`);
    }
    await draw(health);
  });
  return { element, update };
}

/** @param {any} problem of cluster.health */
function problemItem(problem) {
  const sentence = marked(shown(`${problem.text}; ${problem.remedy}.`));
  return h("li", { "data-severity": problem.severity }, h("strong", null, someNames(problem.nodes, problem.count)), ": ", ...sentence);
}

/** The problems of all nodes, and how much they have read. */
export function fleetHealth() {
  const reads = h("p.quiet");
  const list = h("ul.problems");
  let drawn = "";
  return {
    element: h("div", null, list, reads),
    /** @param {any} health */
    draw(health) {
      const problems = health?.problems ?? [];
      if (JSON.stringify(problems) !== drawn) list.replaceChildren(...problems.map(problemItem)); // The user may be selecting a remedy.
      drawn = JSON.stringify(problems);

      if (health === null) say(reads, "");
      else say(reads, `${problems.length === 0 ? "No node reports a problem. " : ""}The nodes have read ${bytes(health.read_bytes)}, and fetched ${bytes(health.bucket_bytes)} from buckets and origins.`);
    },
  };
}
