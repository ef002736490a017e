// What all views of a volume share: their addresses, and the head with its tabs and figures.
import { bucketLine } from "./bucket.js";
import { h, say } from "./dom.js";
import { alive, lack, statusOf } from "./health.js";
import { ago, bytes, encode, plural, quotaText, shown } from "./text.js";

/** The address of a path. @param {string} volume @param {string} path @param {string} [at] the commit that wrote a version of it */
export function place(volume, path, at) {
  const parts = path === "" ? [volume] : [volume, ...path.split("/")];
  return `#/volume/${parts.map(encode).join("/")}${at === undefined ? "" : `?at=${at}`}`;
}

/** The address of a comparison. @param {string} version @param {string} [source] what it is compared with */
export function comparison(version, source) {
  return `#/compare/${encode(version)}${source === undefined ? "" : `/${encode(source)}`}`;
}

/** The path, with a link for each part. @param {string} volume @param {string} path */
export function crumbs(volume, path) {
  const parts = path.split("/");
  const items = [volume, ...parts].map((name, i) => {
    const link = { href: place(volume, parts.slice(0, i).join("/")), "aria-current": i === parts.length ? "page" : null };
    return h("li", null, h("a", link, h("bdi", null, shown(name))));
  });
  return h("nav.crumbs", { "aria-label": "Path" }, h("ol", null, ...items));
}

/** @param {any} volume of cluster.status @param {number} now */
function describe(volume, now) {
  const facts = [];
  if (volume.files !== null) {
    facts.push(plural(volume.files, "file"), volume.quota ? `${bytes(volume.size)} (${quotaText(volume)})` : bytes(volume.size));
    if (volume.last_commit_ms) facts.push(`last commit ${ago(volume.last_commit_ms, now)}`);
  }
  facts.push(`${alive(volume.voters)} of ${plural(volume.voters.length, "storage node")} alive`);
  return facts.join(", ") + (lack(volume) === "stopped" ? ": showing this node's local state" : "");
}

/** @param {import("./main.js").Store} store @param {string} name of a volume or a version @param {string} current the title of a tab */
export function head(store, name, current) {
  const [base, version] = name.split("@");
  const facts = h("p.quiet");
  const bucket = bucketLine(store, base);
  const tabs = [
    ["Files", place(base, "")],
    ["Commits", `#/commits/${encode(base)}`],
    ["Tags", `#/tags/${encode(base)}`],
    ["Compare", comparison(name)],
    ["Space", `#/space/${encode(base)}`],
  ].map(([title, href]) => h("a", { href, "aria-current": title === current ? "page" : null }, title));

  return {
    element: h("div.head", null, h("h1", null, name), h("nav.tabs", { "aria-label": "Volume sections" }, ...tabs), facts, bucket.element),
    update() {
      const volume = statusOf(store, name);
      bucket.update(volume?.bucket ?? null);
      if (version !== undefined) say(facts, `A read-only version of ${base}`);
      else say(facts, volume === null ? "" : describe(volume, store.now()));
    },
  };
}
