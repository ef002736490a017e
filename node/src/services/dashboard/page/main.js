// The page: which view is shown, and what all of them know of the cluster.
import { commits } from "./commits.js";
import { compare } from "./compare.js";
import { h, mark, say, sayMarked } from "./dom.js";
import { guest } from "./guest.js";
import { refreshProblems, statusLine } from "./health.js";
import { begin, NodeError, session, watch } from "./node.js";
import { nodes } from "./nodes.js";
import { overview } from "./overview.js";
import { pins } from "./pins.js";
import { space } from "./space.js";
import { tags } from "./tags.js";
import { decode, encode } from "./text.js";
import { Trail } from "./trail.js";
import { transfers } from "./transfers.js";
import { volume } from "./volume.js";

/**
 * What the node last said, in its own words (docs/reference/api.md).
 * @typedef {object} Store
 * @property {any} status of cluster.status
 * @property {any[]} members
 * @property {import("./health.js").Problem[] | null} problems of node.health; null: the node has not answered yet
 * @property {any} transfers of cluster.transfers; null: the node does not tell; undefined: it has not spoken yet
 * @property {() => number} now the node's clock
 * @property {boolean} writes whether this link may restore files
 * @property {{at: number, received: number, sent: number}[]} traffic one a second, the newest last
 */
/**
 * @typedef {object} View
 * @property {string} title
 * @property {HTMLElement} element
 * @property {() => void} update is called about once a second, while the view is shown
 * @property {() => void} [close] ends what the view has under way. A view without it is kept for the Back button.
 */

const TRAFFIC_KEPT = 300;
const AGAIN_MS = 2000; // between two tries to reach the node

/** @type {Store} */
const store = { status: null, members: [], problems: null, transfers: undefined, now: () => Date.now() + skew, writes: false, traffic: [] };
let skew = 0;
/** @type {"live" | "broken" | "over"} */
let stream = "broken";
let heardAt = 0;
let refusal = ""; // why the node does not say how things are, though it answers
let starts = 0; // the newest counts
let secret = ""; // of a link that the node has not answered to yet
/** Ends the watch that the present link allows; null: there is no such link. @type {(() => void) | null} */
let stop = null;
/** @type {View | null} */
let view = null;
const trail = new Trail();

const main = /** @type {HTMLElement} */ (document.getElementById("main"));
const state = /** @type {HTMLElement} */ (document.getElementById("state"));
const nav = /** @type {HTMLElement} */ (document.getElementById("nav"));

/** @param {View} next */
function show(next) {
  view?.close?.();
  view = next;
  document.title = `${next.title} · Remora`;
  main.replaceChildren(next.element);
  next.update();
}

/** @param {string} place @param {string[]} words the other parts of the address @param {URLSearchParams} options */
function makeView(place, words, options) {
  const [name, ...rest] = words;
  if (place === "nodes") return nodes(store);
  if (place === "pins") return pins();
  if (place === "transfers") return transfers(store);
  if (name === undefined) return overview(store);
  if (place === "volume") return volume(store, name, rest.join("/"), options.get("at"));
  if (place === "commits") return commits(store, name);
  if (place === "compare") return compare(store, name, rest[0]);
  if (place === "space") return space(store, name);
  if (place === "tags") return tags(store, name);
  return overview(store);
}

/** Shows the view of the address, such as "#/volume/NAME/path?at=COMMIT". */
function route() {
  const [path, options] = location.hash.slice(1).split("?");
  const [, place = "", ...words] = path.split("/");
  for (const link of nav.querySelectorAll("a")) mark(link, "aria-current", link.hash === `#/${place}` ? "page" : null);

  const visit = trail.step(() => makeView(place, words.map(decode), new URLSearchParams(options)));
  show(visit.view);
  visit.focus?.focus({ preventScroll: true });
  window.scrollTo(0, visit.scroll);
}

function tell() {
  const seconds = Math.round((Date.now() - heardAt) / 1000);
  let line = statusLine(store.problems);
  if (stream !== "live") line = { level: "bad", text: heardAt === 0 ? "The node is not responding" : "The node is not responding; this is its last known state" };
  else if (refusal !== "") line = { level: "bad", text: refusal };
  sayMarked(state, line.text);
  mark(state, "data-level", line.level);
  mark(document.body, "data-stale", stream !== "live" && heardAt > 0 ? String(seconds > 0) : null);
}

/** @param {string} event @param {any} answer @param {number} at */
function hear(event, answer, at) {
  heardAt = Date.now();
  if (event === "beat") {
    skew = answer.now_ms - Date.now();
    if (answer.writes !== store.writes) start(); // The tab has another of the browser's links now.
    refreshProblems(store).then(tell);
  } else if (event === "status" && answer.error) {
    refusal = answer.error[1];
  } else if (event === "status") {
    refusal = "";
    store.status = answer.result;
    store.traffic.push({ at, received: answer.result.received_bytes, sent: answer.result.sent_bytes });
    if (store.traffic.length > TRAFFIC_KEPT) store.traffic.shift();
  } else if (event === "members" && answer.result) {
    store.members = answer.result.members;
    const self = store.members.find((member) => member.self);
    say(/** @type {Node} */ (document.getElementById("where")), self ? self.name : "Remora");
  } else if (event === "transfers") {
    store.transfers = answer.result ?? null;
  }
  tell();
  if (event === "beat" && store.status !== null) view?.update();
}

/** For who has no link, or one that has ended. @param {boolean} ended */
function showGuest(ended) {
  stop?.();
  stop = null;
  mark(document.body, "data-stale", null);
  nav.hidden = true;
  show(guest(state, ended));
}

/** The part of the address behind "#" is never sent anywhere; the secret in it is not kept there either.
 * @param {string} before the place where the tab stays, unless the link names a volume */
function takeSecret(before) {
  const given = new URLSearchParams(location.hash.slice(1));
  const link = given.get("link");
  if (link === null) return false;
  const place = given.get("volume");
  history.replaceState(null, "", place === null ? before : `#/volume/${encode(place)}`);
  secret = link;
  return true;
}

/** With the link in the address, or the one that this browser came with before. */
async function start() {
  const mine = ++starts;
  const isNew = secret !== "";
  let link = null;
  try {
    if (isNew) link = await begin(secret);
    link ??= await session();
  } catch (problem) {
    if (mine !== starts) return;
    mark(state, "data-level", "bad");
    say(state, problem instanceof NodeError ? problem.message : "The node is not responding");
    setTimeout(() => mine === starts && start(), AGAIN_MS);
    return;
  }
  if (mine !== starts) return;
  secret = "";
  if (link === null) {
    showGuest(isNew);
    return;
  }
  stop?.();
  // Another link may see other things.
  Object.assign(store, { status: null, members: [], problems: null, transfers: undefined, writes: link.writes, traffic: [] });
  nav.hidden = false;
  trail.forget();
  stop = watch(hear, (now) => {
    stream = now;
    if (now === "over") showGuest(true);
    else tell();
  });
  route();
}

// A link that is pasted into a tab with this page changes nothing but the part behind "#".
window.addEventListener("hashchange", (event) => {
  if (takeSecret(new URL(event.oldURL).hash || "#/")) {
    start();
  } else if (stop !== null) {
    route();
    if (!main.contains(document.activeElement)) main.focus({ preventScroll: true });
  }
});

// Following this link would change the address, which selects the view.
document.querySelector(".skip")?.addEventListener("click", (event) => {
  event.preventDefault();
  main.focus();
});

// Arrows walk through the rows of a list, from link to link.
document.addEventListener("keydown", (event) => {
  if (event.key !== "ArrowDown" && event.key !== "ArrowUp") return;
  const row = /** @type {HTMLElement | null} */ (document.activeElement)?.closest("tbody tr");
  const next = event.key === "ArrowDown" ? row?.nextElementSibling : row?.previousElementSibling;
  const link = /** @type {HTMLElement | null | undefined} */ (next?.querySelector("a, button"));
  if (!link) return;
  event.preventDefault();
  link.focus();
});

main.append(h("p.quiet", null, "…"));
takeSecret("#/");
start();
