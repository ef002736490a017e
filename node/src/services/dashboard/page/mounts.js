// The mounts that this node serves.
import { each, h, mark, say, table } from "./dom.js";
import { call } from "./node.js";
import { count, shown } from "./text.js";

const AGAIN_MS = 10000; // between requests, each of which an audit log records

/** As `remora mounts` shows it. @param {any} mount of mount.list */
function modeOf(mount) {
  const commits = mount.held ? "held" : mount.commit;
  const words = [
    mount.read_only ? "ro" : "rw",
    mount.shared ? "shared" : !mount.read_only && !mount.scratch && commits,
    mount.cache_time_ms && `cache-time=${mount.cache_time_ms / 1000}s`,
    mount.follow !== "off" && "follow",
    mount.verify && "verify",
    mount.preload && "preload",
    mount.scratch && "scratch",
  ];
  return words.filter(Boolean).join(", ");
}

/** As `remora mounts` shows it. @param {any} mount of mount.list @returns {{text: string, isStale: boolean}} */
function versionOf(mount) {
  if (mount.at !== "") return { text: `@${mount.at}${mount.tag_moved ? " (moved)" : ""}`, isStale: mount.tag_moved };

  // The next call in a shared mount catches up.
  if (mount.behind > 0 && !mount.shared) return { text: `${count(mount.behind)} behind`, isStale: true };
  return { text: mount.voters > 0 && 2 * mount.voters_alive <= mount.voters ? "unknown" : "latest", isStale: false };
}

/** @param {HTMLElement} row @param {any} mount */
function updateRow(row, mount) {
  const volume = mount.sub === "" ? mount.volume : `${mount.volume}:/${mount.sub}`;
  const version = versionOf(mount);
  const texts = [shown(mount.path), shown(volume), shown(version.text), modeOf(mount), count(mount.dirty + mount.committing)];
  texts.forEach((text, i) => say(row.children[i], text));
  mark(row.children[2], "data-level", version.isStale ? "warn" : null);
}

export function mountList() {
  const list = table("Mounts on this node", [["Directory"], ["Volume"], ["Version"], ["Mode"], ["Uncommitted", "number"]]);
  const element = h("div.mounts", { hidden: true }, h("h2", null, "Mounts on this node"), h("div.wide", null, list.element));
  let askedAt = 0;
  let asking = false;
  return {
    element,
    async update() {
      if (asking || Date.now() - askedAt < AGAIN_MS) return;
      asking = true;
      try {
        const { mounts } = await call("mount.list");
        each(list.body, mounts, (/** @type {any} */ mount) => mount.view, () => h("tr", null, h("th", { scope: "row" }), h("td"), h("td"), h("td"), h("td.number")), updateRow);
        element.hidden = mounts.length === 0;
      } catch {
        element.hidden = true;
      }
      askedAt = Date.now();
      asking = false;
    },
  };
}
