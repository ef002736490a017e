// A path in a volume or a version. It shows a folder or a file, whichever is there.
import { h } from "./dom.js";
import { file } from "./file.js";
import { folder } from "./folder.js";
import { crumbs, head } from "./head.js";
import { shown } from "./text.js";

/** @typedef {{element: HTMLElement, update: () => void, close?: () => void}} Part */

/**
 * @param {import("./main.js").Store} store
 * @param {string} name
 * @param {string} path
 * @param {string | null} at shows the version of the file that this commit wrote
 * @returns {import("./main.js").View}
 */
export function volume(store, name, path, at) {
  const top = head(store, name, name.includes("@") ? "" : "Files");
  const content = h("div");
  /** @type {Part | null} */
  let part = null;

  /** @param {Part} next */
  function show(next) {
    part?.close?.();
    part = next;
    content.replaceChildren(next.element);
  }

  // Each part hands over to the other when it finds that the path is not of its kind.
  const showFolder = () => show(folder(store, name, path, showFile));
  const showFile = () => show(file(store, name, path, at, showFolder));
  if (at === null) showFolder();
  else showFile();

  return {
    title: path === "" ? name : `${shown(path.split("/").at(-1) ?? "")} in ${name}`,
    element: h("section.in-volume", null, top.element, path !== "" && crumbs(name, path), content),
    update() {
      top.update();
      part?.update();
    },
    get close() {
      return part?.close;
    },
  };
}
