// What is wrong, in sentences: the worst first.
import { plural, shown } from "./text.js";

const BUCKET_PROBLEMS_MAX = 2; // Each is a long sentence, and `remora doctor` lists all.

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

/** @param {string[]} names */
function list(names) {
  const some = names.slice(0, 3).map(shown);
  return names.length > 3 ? `${some.join(", ")} and ${names.length - 3} more` : some.join(", ");
}

/** @param {import("./main.js").Store} store @returns {{bad: boolean, text: string}[]} */
export function problems(store) {
  const { status, members } = store;
  const found = [];
  if (status === null) return [];
  const others = members.filter((member) => !member.self && member.state !== "left");
  const gone = others.filter((member) => member.state !== "alive");
  const stopped = status.volumes.filter((/** @type {any} */ volume) => lack(volume) === "stopped");
  const fenced = status.volumes.filter((/** @type {any} */ volume) => volume.bucket?.fenced);
  if (status.waiting !== "") found.push({ bad: true, text: `This node is not in a cluster yet: ${status.waiting}` });
  if (others.length > 0 && gone.length === others.length) found.push({ bad: true, text: "This node is isolated: it cannot reach any peer" });
  if (stopped.length > 0)
    found.push({ bad: true, text: `Nothing can be committed to ${list(stopped.map((/** @type {any} */ volume) => volume.name))}: a majority of the storage nodes is offline` });
  if (status.waiting === "" && status.leader === null) found.push({ bad: true, text: "No volume can be created or deleted: a majority of the control log's members is offline" });
  for (const {text, remedy} of store.bucketProblems.slice(0, BUCKET_PROBLEMS_MAX))
      found.push({bad : true, text : shown(`${text[0].toUpperCase()}${text.slice(1)}; ${remedy}`)});
  if (gone.length > 0 && gone.length < others.length) found.push({ bad: false, text: `${list(gone.map((member) => member.name))} ${gone.length === 1 ? "is" : "are"} not responding` });
  if (fenced.length > 0) found.push({ bad: false, text: `Nothing can be committed to ${list(fenced.map((/** @type {any} */ volume) => volume.name))}: another volume has taken over the bucket` });
  if (status.fetches.stalled > 0) found.push({ bad: false, text: `This node has ${plural(status.fetches.stalled, "stalled transfer")}` });
  return found;
}
