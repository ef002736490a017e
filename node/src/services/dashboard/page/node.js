// What the node says: calls, and the stream of what changes.
import { encode } from "./text.js";

/** @typedef {{symbol: string, text: string}} Refusal */

export class NodeError extends Error {
  /** @param {string} symbol as docs/reference/api.md has them; "GONE": the node does not answer @param {string} text */
  constructor(symbol, text) {
    super(text);
    this.symbol = symbol;
  }
}

/** @param {string} path @param {Record<string, string | number | boolean | null | undefined>} given */
export function address(path, given) {
  const pairs = Object.entries(given).filter(([, value]) => value !== undefined && value !== null && value !== false);
  return `${path}?${pairs.map(([key, value]) => `${key}=${value === true ? 1 : encode(String(value))}`).join("&")}`;
}

/** @param {string} url @param {RequestInit} [options] */
async function ask(url, options) {
  let response;
  try {
    response = await fetch(url, { credentials: "same-origin", ...options });
  } catch {
    throw new NodeError("GONE", "The node is not responding.");
  }
  const answer = await response.json();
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
 * Bytes of a file: text, or anything else.
 * @param {Record<string, any>} file
 * @param {number} most
 */
export async function read(file, most) {
  const response = await fetch(address("file", file), { headers: { Range: `bytes=0-${most - 1}` } });
  if (response.headers.get("Content-Type") === "application/json") {
    const answer = await response.json();
    throw new NodeError(answer.error[0], answer.error[1]);
  }
  return new Uint8Array(await response.arrayBuffer());
}

/** @typedef {{writes: boolean, uid: number, ends_ms: number} | null} Session */

/** Trades the secret of a link for a cookie. @param {string} secret @returns {Promise<Session>} */
export function begin(secret) {
  return ask("session", { method: "POST", headers: { Authorization: `Bearer ${secret}` } });
}

/** @returns {Promise<Session>} */
export function session() {
  return ask("session");
}

/** @returns {Promise<Session>} */
export function leave() {
  return ask("session", { method: "DELETE" });
}

const SILENT_MS = 16000; // three beats of the node

/**
 * Hears what changes while the page is to be seen.
 * @param {(event: string, answer: any) => void} heard
 * @param {(state: "live" | "broken" | "over") => void} changed
 * @returns {() => void} ends it
 */
export function watch(heard, changed) {
  /** @type {EventSource | null} */
  let source = null;
  let last = 0;
  let stopped = false;

  function open() {
    if (source !== null || stopped) return;
    last = Date.now();
    source = new EventSource("events");
    for (const event of ["status", "members", "transfers", "beat"])
      source.addEventListener(event, (message) => {
        last = Date.now();
        changed("live");
        heard(event, JSON.parse(message.data));
      });
    source.onerror = async () => {
      close();
      changed("broken");
      try {
        if ((await session()) === null && !stopped) changed("over");
      } catch {
        // it does not answer; the next look tries again
      }
    };
  }

  function close() {
    source?.close();
    source = null;
  }

  const look = () => (document.hidden ? close() : open());
  document.addEventListener("visibilitychange", look);
  const timer = setInterval(() => {
    if (document.hidden) return;
    if (source !== null && Date.now() - last > SILENT_MS) {
      close();
      changed("broken");
    }
    open();
  }, 2000);
  if (!document.hidden) open();
  return () => {
    stopped = true;
    clearInterval(timer);
    document.removeEventListener("visibilitychange", look);
    close();
  };
}
