// What a file contains: text, a picture, tensors, or else its first bytes.
import { h } from "./dom.js";
import { read } from "./node.js";
import { tensors } from "./tensors.js";
import { bytes, shown } from "./text.js";

const TEXT_MAX = 64 * 1024;
const PICTURE_MAX = 16 * 1024 * 1024;
const HEX_MAX = 512;
const SIGNATURE_MAX = 12;

/** Pictures by their first bytes. The browser is told the type, and takes nothing else for a picture. @type {[string, RegExp][]} */
const PICTURES = [
  ["image/png", /^\x89PNG/],
  ["image/jpeg", /^\xff\xd8\xff/],
  ["image/gif", /^GIF8[79]a/],
  ["image/webp", /^RIFF[^]{4}WEBP/], // WAV and AVI are RIFF files too.
];

/** @param {Uint8Array} data */
function asText(data) {
  if (data.includes(0)) return null;
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(data, { stream: true }); // its last character may be cut off
  } catch {
    return null;
  }
}

/** @param {Uint8Array} data */
function asHex(data) {
  const lines = [];
  for (let i = 0; i < Math.min(data.length, HEX_MAX); i += 16) {
    const part = [...data.subarray(i, i + 16)];
    const codes = part.map((byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const letters = part.map((byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : ".")).join("");
    lines.push(`${i.toString(16).padStart(6, "0")}  ${codes.padEnd(47)}  ${letters}`);
  }
  return lines.join("\n");
}

/** @param {Uint8Array} data @param {number} size of the whole file */
function plain(data, size) {
  const text = asText(data);
  const most = text === null ? HEX_MAX : TEXT_MAX;
  const content = h("pre", { tabindex: "0", "aria-label": "Content" }, text ?? asHex(data));
  return h("div", null, content, size > most && h("p.quiet", null, `The first ${bytes(most)} of ${bytes(size)}.`));
}

/** @param {Blob} blob @param {string} name */
function picture(blob, name) {
  const url = URL.createObjectURL(blob);
  const release = () => URL.revokeObjectURL(url);
  return h("img", { src: url, alt: `Preview of ${shown(name)}`, onload: release, onerror: release });
}

/**
 * Reads as much of the file as it shows. Throws what `read` throws.
 * @param {import("./node.js").Source} source
 * @param {string} name by which the user knows the file. The source of a symbolic link has another one.
 * @param {number} size
 * @param {AbortSignal} signal
 * @returns {Promise<HTMLElement>}
 */
export async function preview(source, name, size, signal) {
  if (size === 0) return h("p.quiet", null, "The file is empty.");

  const data = await read(source, TEXT_MAX, signal);
  const first = async (/** @type {number} */ n) => (n <= data.length ? data.subarray(0, n) : read(source, n, signal));

  if (name.endsWith(".safetensors")) {
    const found = await tensors(first, size);
    return typeof found === "string" ? h("div", null, h("p.problem", null, `The tensors cannot be shown: ${found}.`), plain(data, size)) : found;
  }

  const signature = String.fromCharCode(...data.subarray(0, SIGNATURE_MAX));
  const [type] = PICTURES.find(([, pattern]) => pattern.test(signature)) ?? [];
  if (type !== undefined && size <= PICTURE_MAX) return picture(new Blob([await first(size)], { type }), name);
  return plain(data, size);
}
