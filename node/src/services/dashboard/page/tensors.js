// The tensors of a safetensors file. The file begins with the length of its header, in 8 bytes, little-endian. The header is a JSON
// object that maps each tensor's name to {dtype, shape, data_offsets}, and "__metadata__" to texts. The offsets count from its end.
import { each, h, say, table } from "./dom.js";
import { byName, bytes, count, plural, shown } from "./text.js";

const LENGTH_SIZE = 8;
const HEADER_MAX = 16 * 1024 * 1024; // about 150,000 tensors. The format allows 100 MB.
const ROWS_MAX = 1000; // The filter reaches the others.
const METADATA_MAX = 20; // keys
const VALUE_MAX = 200; // characters of a key or a value

/** @typedef {{name: string, dtype: string, shape: number[], begin: number, end: number}} Tensor */

/** @param {unknown} list */
function areCounts(list) {
  return Array.isArray(list) && list.every((n) => Number.isSafeInteger(n) && n >= 0);
}

/** @param {unknown} value */
function isObject(value) {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/**
 * @param {Uint8Array} data the header, without its length. It is untrusted.
 * @returns {{tensors: Tensor[], metadata: [string, string][]} | string} or why it is invalid
 */
export function parseHeader(data) {
  let header;
  try {
    header = JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(data));
  } catch {
    return "the header is not JSON";
  }
  if (!isObject(header)) return "the header is not a JSON object";

  const { __metadata__: metadata, ...described } = header;
  const found = [];
  for (const [name, tensor] of Object.entries(described)) {
    const offsets = tensor?.data_offsets;
    const hasRange = areCounts(offsets) && offsets.length === 2 && offsets[0] <= offsets[1];
    if (!hasRange || typeof tensor.dtype !== "string" || !areCounts(tensor.shape)) return `the entry of ${cut(name)} is invalid`;
    found.push({ name, dtype: tensor.dtype, shape: tensor.shape, begin: offsets[0], end: offsets[1] });
  }

  found.sort((a, b) => byName(a.name, b.name));
  const texts = isObject(metadata) ? Object.entries(metadata).filter(([, value]) => typeof value === "string") : [];
  return { tensors: found, metadata: texts };
}

/** @param {string} text */
function cut(text) {
  return shown(text.length > VALUE_MAX ? `${text.slice(0, VALUE_MAX)}…` : text);
}

/** @param {Tensor[]} all */
function summary(all) {
  const parameters = all.reduce((sum, tensor) => sum + tensor.shape.reduce((product, n) => product * n, 1), 0);
  const types = [...new Set(all.map((tensor) => tensor.dtype))];
  return `${plural(all.length, "tensor")} with ${plural(parameters, "parameter")} (${cut(types.join(", "))})`;
}

/** @param {Tensor} tensor */
function makeRow(tensor) {
  const name = h("th", { scope: "row" }, h("bdi", null, cut(tensor.name)));
  const shape = cut(tensor.shape.join(" × ")) || "scalar";
  return h("tr", null, name, h("td", null, cut(tensor.dtype)), h("td", null, shape), h("td.number", null, bytes(tensor.end - tensor.begin)));
}

/** @param {Tensor[]} all */
function list(all) {
  const { element, body } = table("Tensors", [["Tensor"], ["Type"], ["Shape"], ["Size", "number"]]);
  const filter = h("input", { type: "search", placeholder: "Filter by name …", "aria-label": "Filter the tensors by name", oninput: draw });
  const omitted = h("p.quiet");

  function draw() {
    const matching = all.filter((tensor) => tensor.name.includes(filter.value));
    each(body, matching.slice(0, ROWS_MAX), (tensor) => tensor.name, makeRow, () => {});
    say(omitted, matching.length > ROWS_MAX ? `The first ${count(ROWS_MAX)} of ${count(matching.length)}; the filter finds the others.` : "");
  }

  draw();
  return [h("div.tools", null, filter), h("div.scrolls", { tabindex: "0" }, element), omitted];
}

/**
 * @param {(n: number) => Promise<Uint8Array>} first reads so many of the file's first bytes
 * @param {number} size of the file
 * @returns {Promise<HTMLElement | string>} or why the tensors cannot be shown
 */
export async function tensors(first, size) {
  if (size < LENGTH_SIZE) return "the file has no header";
  const start = await first(LENGTH_SIZE);
  const length = Number(new DataView(start.buffer, start.byteOffset).getBigUint64(0, true));
  if (length > size - LENGTH_SIZE) return "the header would be longer than the file";
  if (length > HEADER_MAX) return `the header is longer than ${bytes(HEADER_MAX)}`;

  const header = parseHeader((await first(LENGTH_SIZE + length)).subarray(LENGTH_SIZE));
  if (typeof header === "string") return header;

  // An interrupted save leaves a whole header.
  const missing = LENGTH_SIZE + length + header.tensors.reduce((end, tensor) => Math.max(end, tensor.end), 0) - size;
  const metadata = header.metadata.slice(0, METADATA_MAX).map(([key, value]) => `${cut(key)}: ${cut(value)}`);
  if (header.metadata.length > METADATA_MAX) metadata.push(`and ${count(header.metadata.length - METADATA_MAX)} more`);

  return h(
    "div.tensors",
    null,
    h("h3", null, header.tensors.length === 0 ? "No tensors" : summary(header.tensors)),
    missing > 0 && h("p.problem", null, `The file is truncated: its tensors need ${bytes(missing)} more.`),
    metadata.length > 0 && h("p.quiet", null, metadata.join(", ")),
    ...list(header.tensors),
  );
}
