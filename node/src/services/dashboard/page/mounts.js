// The mounts of all nodes, with the version that each shows.
import { each, h, mark, say, table } from "./dom.js";
import { merged, sayNodes } from "./fleet.js";
import { call } from "./node.js";
import { count, shown } from "./text.js";

/** As `remora mounts` shows it. @param {any} mount of mount.list */
function modeOf(mount) {
  const commits = mount.held ? "held" : mount.commit;
  const words = [
    mount.read_only ? "ro" : "rw",
    mount.shared ? "shared" : !mount.read_only && !mount.scratch && commits,
    mount.cache_time_ms && `cache-time=${mount.cache_time_ms / 1000}s`,
    mount.verify && "verify",
    mount.preload && "preload",
    mount.scratch && "scratch",
  ];
  return words.filter(Boolean).join(", ");
}

/** As `remora mounts` shows it. @param {any} mount @param {boolean} isCurrent */
function versionOf(mount, isCurrent) {
  if (mount.at !== "") return `@${mount.at}${isCurrent ? "" : " (moved)"}`;
  if (!isCurrent) return `${count(mount.behind)} behind`;
  return mount.voters > 0 && 2 * mount.voters_alive <= mount.voters ? "unknown" : "latest";
}

/** This node tells more of its mounts than the others do. @param {string} node @param {any} mount of mount.list */
function ownRow(node, mount) {
  const isCurrent = mount.at === "" ? mount.behind === 0 || mount.shared : !mount.tag_moved; // The next call in a shared mount catches up.
  const volume = mount.sub === "" ? mount.volume : `${mount.volume}:/${mount.sub}`;
  const cells = [volume, versionOf(mount, isCurrent), mount.path, mount.follow_state, modeOf(mount), count(mount.dirty + mount.committing)];
  return { node, isCurrent, cells };
}

/** @param {string} node @param {any} mount of cluster.health */
function otherRow(node, mount) {
  return { node, isCurrent: mount.current, cells: [mount.volume, versionOf(mount, mount.current), mount.path, mount.follow_state, "", ""] };
}

/** @param {import("./main.js").Store} store */
export function mountList(store) {
  const list = table("Mounts", [["Nodes"], ["Volume"], ["Version"], ["Directory"], ["Following"], ["Mode"], ["Uncommitted", "number"]]);
  const element = h("section.mounts", { hidden: true }, h("h2", null, "Mounts"), h("div.wide", null, list.element));
  const makeRow = () => h("tr", null, h("th", { scope: "row" }), h("td"), h("td"), h("td"), h("td"), h("td"), h("td.number"));

  return {
    element,
    /** @param {any} health of cluster.health, or null */
    async draw(health) {
      const own = await call("mount.list").catch(() => ({ mounts: [] })); // The status line says that the node is gone.
      const self = store.members.find((member) => member.self);
      /** @type {{node: string, isCurrent: boolean, cells: string[]}[]} */
      const rows = own.mounts.map((/** @type {any} */ mount) => ownRow(self?.name ?? "this node", mount));
      for (const node of health?.nodes ?? []) {
        if (node.store !== self?.store) rows.push(...node.mounts.map((/** @type {any} */ mount) => otherRow(node.name, mount)));
      }

      const staleFirst = merged(rows).sort((a, b) => Number(a.isCurrent) - Number(b.isCurrent));
      each(list.body, staleFirst, (group) => group.key, makeRow, (row, group) => {
        sayNodes(row.children[0], group.nodes);
        group.cells.forEach((/** @type {string} */ text, /** @type {number} */ i) => say(row.children[i + 1], shown(text)));
        mark(row.children[2], "data-level", group.isCurrent ? null : "warn");
      });
      element.hidden = rows.length === 0;
    },
  };
}
