// Figures, times and names as people read them.

const UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];

/** @param {number} n */
export function bytes(n) {
  let unit = 0;
  while (n >= 1024 && unit < UNITS.length - 1) {
    n /= 1024;
    unit++;
  }
  return `${unit === 0 || n >= 100 ? Math.round(n) : n.toFixed(n >= 10 ? 1 : 2)} ${UNITS[unit]}`;
}

/** @param {any} volume of cluster.status or volume.info, with a quota */
export function quotaPercent(volume) {
  return Math.floor((100 * volume.quota_used) / volume.quota);
}

/** The quota counts more than the size of the files, so the text has its own figure. @param {any} volume as for quotaPercent */
export function quotaText(volume) {
  return `${bytes(volume.quota_used)} used, ${quotaPercent(volume)}% of its quota of ${bytes(volume.quota)}`;
}

/** Bytes a second; nothing for none. @param {number} n */
export function rate(n) {
  return n > 0 ? `${bytes(n)}/s` : "";
}

/** @param {number} n */
export function count(n) {
  return n.toLocaleString("en");
}

/** "3 files", "1 file". @param {number} n @param {string} thing */
export function plural(n, thing) {
  return `${count(n)} ${thing}${n === 1 ? "" : "s"}`;
}

/** Orders names as people do: "gpu-2" before "gpu-10". */
export const byName = new Intl.Collator("en", { numeric: true }).compare;

/** How long ago, by the node's clock. @param {number} ms @param {number} now */
export function ago(ms, now) {
  const seconds = Math.max(0, Math.round((now - ms) / 1000));
  if (seconds < 5) return "just now";
  if (seconds < 90) return `${seconds} s ago`;
  if (seconds < 90 * 60) return `${Math.round(seconds / 60)} min ago`;
  if (seconds < 36 * 3600) return `${Math.round(seconds / 3600)} h ago`;
  return `${Math.round(seconds / 86400)} days ago`;
}

const DAY = new Intl.DateTimeFormat("sv", { dateStyle: "short", timeStyle: "medium" }); // 2027-01-31 12:00:00

/** @param {number} ms */
export function time(ms) {
  return DAY.format(ms);
}

/**
 * A name as it may be shown: what would be invisible, end a line or turn the direction of text is written out, and bytes that
 * are no UTF-8 (lone surrogates, as the node sends them) too. It is for eyes only; requests use the name itself.
 * @param {string} name
 */
export function shown(name) {
  return name.replace(/[\u0000-\u001f\u007f-\u009f\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff]|[\ud800-\udbff](?![\udc00-\udfff])|(?<![\ud800-\udbff])[\udc00-\udfff]/g, (character) => {
    const code = character.charCodeAt(0);
    return code >= 0xdc80 && code <= 0xdcff ? `\\x${(code - 0xdc00).toString(16)}` : `\\u${code.toString(16).padStart(4, "0")}`;
  });
}

/**
 * For an address: each byte of the name, those that are no UTF-8 as they were.
 * @param {string} text
 */
export function encode(text) {
  let out = "";
  for (const character of text) {
    const code = character.charCodeAt(0);
    if (character.length === 1 && code >= 0xdc80 && code <= 0xdcff) out += `%${(code - 0xdc00).toString(16)}`;
    else if (character.length === 1 && code >= 0xd800 && code <= 0xdfff) out += "%ef%bf%bd";
    else out += encodeURIComponent(character);
  }
  return out;
}

/** The opposite. @param {string} text */
export function decode(text) {
  return text.replace(/(?:%[0-9a-f]{2})+/gi, (run) => {
    const codes = Uint8Array.from(run.slice(1).split("%"), (code) => parseInt(code, 16));
    let out = "";
    for (let i = 0; i < codes.length; ) {
      const n = codes[i] < 0x80 ? 1 : codes[i] < 0xe0 ? 2 : codes[i] < 0xf0 ? 3 : 4;
      try {
        out += new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(codes.subarray(i, i + n));
        i += n;
      } catch {
        out += String.fromCharCode(0xdc00 + codes[i]);
        i++;
      }
    }
    return out;
  });
}
