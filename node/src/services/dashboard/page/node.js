// Requests to the node: calls, file data, the link of this tab, and the poll for what changes.
import { encode } from "./text.js";

const POLL_MS = 1000; // as often as the node renews its answers
const FIRST_POLL_MS = 100; // The node begins to gather its state only at the first poll.
const SILENT_MS = 16000; // A poll that takes longer has failed.
const READ_ONLY_KEY = "read-only link"; // in sessionStorage, which each tab has for itself

export class NodeError extends Error {
  /** @param {string} symbol as docs/reference/api.md has them; "GONE": the node does not answer @param {string} text */
  constructor(symbol, text) {
    super(text);
    this.symbol = symbol;
  }
}

/** @param {unknown} problem whatever was thrown */
export function symbolOf(problem) {
  return problem instanceof NodeError ? problem.symbol : "";
}

/** @param {unknown} problem whatever was thrown */
export function messageOf(problem) {
  return problem instanceof Error ? problem.message : String(problem);
}

/** Whether the problem says nothing about the data, so that what is shown may still be true. @param {unknown} problem */
export function isOutage(problem) {
  return ["GONE", "UNAVAILABLE"].includes(symbolOf(problem));
}

/** @param {string} path @param {Record<string, string | number | boolean | null | undefined>} given */
export function address(path, given = {}) {
  const all = { ...given, read_only: sessionStorage.getItem(READ_ONLY_KEY) === "true" };
  const pairs = Object.entries(all).filter(([, value]) => value !== undefined && value !== null && value !== false);
  return `${path}?${pairs.map(([key, value]) => `${key}=${value === true ? 1 : encode(String(value))}`).join("&")}`;
}

/** @param {string} url @param {RequestInit} [options] */
async function ask(url, options) {
  let answer;
  try {
    answer = await (await fetch(url, options)).json(); // A reverse proxy without a node answers with HTML.
  } catch {
    throw new NodeError("GONE", "The node is not responding.");
  }
  if (answer.error) throw new NodeError(answer.error[0], answer.error[1]);
  return answer.result;
}

/** A method that reads. @param {string} method @param {Record<string, any>} [given] */
export function call(method, given = {}) {
  return ask(address(`api/${method}`, given));
}

/** @param {{volume: string, path: string, at: string, directory?: boolean}} what */
export function restore(what) {
  return ask(address("restore", what), { method: "POST" });
}

/**
 * One version of a file.
 * @typedef {object} Source
 * @property {string} volume
 * @property {string} path
 * @property {string | null} at the commit that wrote it, if that is known
 * @property {string} stamp of its entry. The node refuses to send another version.
 */

/** The first bytes of a file. @param {Source} source @param {number} most @param {AbortSignal} signal */
export async function read(source, most, signal) {
  let answer;
  try {
    const response = await fetch(address("file", { ...source }), { headers: { Range: `bytes=0-${most - 1}` }, signal });
    if (response.ok) return new Uint8Array(await response.arrayBuffer());
    answer = await response.json();
  } catch {
    throw new NodeError("GONE", "The node is not responding, or has lost the source of the data.");
  }
  throw new NodeError(answer.error[0], answer.error[1]);
}

/** @typedef {{writes: boolean, uid: number, ends_ms: number} | null} Session */

/** Trades the secret of a link for a cookie. @param {string} secret @returns {Promise<Session>} */
export async function begin(secret) {
  const link = await ask("session", { method: "POST", headers: { Authorization: `Bearer ${secret}` } });
  if (link !== null) sessionStorage.setItem(READ_ONLY_KEY, String(!link.writes));
  return link;
}

/** @returns {Promise<Session>} */
export function session() {
  return ask(address("session"));
}

/**
 * Polls the node while the tab is visible.
 * @param {(event: string, answer: any, at: number) => void} heard each poll ends with a "beat". at: when the node gave the answer
 * @param {(state: "live" | "broken" | "over") => void} changed
 * @returns {() => void} ends it
 */
export function watch(heard, changed) {
  let since = 0;
  let pause = FIRST_POLL_MS;
  let stopped = false;

  async function poll() {
    let answer;
    try {
      answer = await ask(address("events", { since }), { signal: AbortSignal.timeout(SILENT_MS) });
    } catch (problem) {
      pause = POLL_MS;
      if (!stopped) changed(symbolOf(problem) === "DENIED" ? "over" : "broken");
      return;
    }
    if (stopped) return;

    since = answer.cursor;
    if (answer.events.length > 0) pause = POLL_MS;
    changed("live");
    for (const event of answer.events) heard(event.name, event.answer, Date.now() - event.age_ms);
    heard("beat", answer, Date.now());
  }

  async function repeat() {
    if (stopped) return;
    try {
      if (!document.hidden) await poll();
    } finally {
      setTimeout(repeat, document.hidden ? POLL_MS : pause);
    }
  }

  repeat();
  return () => {
    stopped = true;
  };
}
