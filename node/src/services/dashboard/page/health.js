// The status line: the node's problems, which it judges itself (node.health), the worst first.
import {call} from "./node.js";
import {shown} from "./text.js";

const AGAIN_MS = 3000;    // between requests, each of which goes to the buckets' archivers
const PROBLEMS_SHOWN = 3; // Each is a long sentence, and `remora doctor` lists all.

/** @typedef {{code: string, severity: "error" | "warning", text: string, remedy: string}} Problem */

/** @param {{state: string}[]} voters */
export function alive(voters) {
  return voters.filter((voter) => voter.state === "alive").length;
}

/** What cluster.status says of a volume, or null. @param {import("./main.js").Store} store @param {string} name */
export function statusOf(store, name) {
  return store.status?.volumes.find((/** @type {any} */ volume) => volume.name === name) ?? null;
}

/** What a volume lacks: "" is nothing. @param {any} volume of cluster.status */
export function lack(volume) {
  const here = alive(volume.voters);
  if (here * 2 <= volume.voters.length) return "stopped";
  return here < volume.voters.length ? "missing" : "";
}

let askedAt = 0; // Infinity while a request is running

/** Refreshes store.problems when that is due. @param {import("./main.js").Store} store */
export async function refreshProblems(store)
{
    if (store.problems !== null && Date.now() - askedAt < AGAIN_MS)
        return;
    if (askedAt === Infinity)
        return;
    askedAt = Infinity;
    try {
        store.problems = (await call("node.health", {})).problems;
    } catch (failure) {
        const text = `the node's health is unknown: ${/** @type {Error} */ (failure).message}`;
        store.problems =
            [ {code : "unknown", severity : "warning", text, remedy : "run `remora doctor` on it"} ];
    }
    askedAt = Date.now();
}

/** @param {Problem} problem */
function sentence({text, remedy})
{
    // A text may begin with a path or a name, whose case must stay.
    return shown(`${text}; ${remedy}.`);
}

/** @param {Problem[] | null} problems null: the node has not answered yet @returns {{level: string, text: string}} */
export function statusLine(problems)
{
    if (problems === null)
        return {level : "", text : "…"};
    if (problems.length === 0)
        return {level : "well", text : "Healthy"};

    const lines = problems.slice(0, PROBLEMS_SHOWN).map(sentence);
    if (problems.length > PROBLEMS_SHOWN)
        lines.push(`\`remora doctor\` lists ${problems.length - PROBLEMS_SHOWN} more.`);
    return {level : problems[0].severity === "error" ? "bad" : "warn", text : lines.join("\n")};
}
