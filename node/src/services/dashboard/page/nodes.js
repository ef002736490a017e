// Who is here.
import { each, h, mark, say, table } from "./dom.js";
import { fleetHealth, survey } from "./fleet.js";
import { mountList } from "./mounts.js";
import { bytes, rate, shown } from "./text.js";

const WORDS = /** @type {Record<string, string>} */ ({ alive: "alive", suspect: "not responding", dead: "dead", left: "has left" });
const ORDER = ["dead", "suspect", "alive", "left"]; // what needs somebody comes first

/** @param {any[]} members */
function sorted(members) {
  return [...members].sort((a, b) => ORDER.indexOf(a.state) - ORDER.indexOf(b.state) || a.zone.localeCompare(b.zone) || a.name.localeCompare(b.name, "en", { numeric: true }));
}

/** Small, one beside the other: hundreds fit. @param {import("./main.js").Store} store */
export function field(store) {
  const list = h("ul.field");
  return {
    element: list,
    update() {
      const members = sorted(store.members).filter((member) => member.state !== "left");
      mark(list, "data-many", members.length > 60 ? "" : null);
      each(
        list,
        members,
        (member) => member.store,
        () => h("li", null, h("span.name"), h("span.more")),
        (item, member) => {
          say(item.children[0], shown(member.name));
          say(item.children[1], member.state === "alive" ? (member.self ? "this node" : member.zone) : WORDS[member.state]);
          mark(item, "data-state", member.state);
          mark(item, "title", `${shown(member.name)}${member.zone ? ` in ${shown(member.zone)}` : ""}: ${WORDS[member.state]}`);
        },
      );
    },
  };
}

/** @param {any} member @param {any} figures its row of cluster.transfers, if it has one */
function cellsOf(member, figures) {
  return [
    shown(member.name) + (member.self ? " (this node)" : ""),
    WORDS[member.state] ?? member.state,
    shown(member.zone),
    member.roles.includes("vote") ? "storage" : "cache",
    shown(member.cache_group),
    member.version,
    figures?.answered ? rate(figures.receive_rate) : "",
    figures?.answered ? rate(figures.send_rate) : "",
    figures?.saved_bytes > 0 ? bytes(figures.saved_bytes) : "",
    member.endpoint.replace(/^tcp:\/\//, ""),
  ];
}

/** @param {import("./main.js").Store} store @returns {import("./main.js").View} */
export function nodes(store) {
  /** @type {[string, string?][]} */
  const columns = [["Name"], ["State"], ["Zone"], ["Role"], ["Cache group"], ["Version"], ["In", "number"], ["Out", "number"], ["Saved by differences", "number"], ["Address"]];
  const { element, body } = table("Nodes", columns);
  const makeRow = () => h("tr", null, h("th", { scope: "row" }), ...columns.slice(1).map(([, kind]) => h("td", { class: kind })));
  const health = fleetHealth();
  const mounts = mountList(store);
  const fleet = survey(async (answer) => {
    health.draw(answer);
    await mounts.draw(answer);
  });

  return {
    title: "Nodes",
    element: h("div.fleet", null, h("h1", null, "Nodes"), health.element, fleet.element, h("div.who.scrolls", { tabindex: "0" }, element), mounts.element),
    update() {
      if (store.status === null) return;
      fleet.update();

      const figures = new Map((store.transfers?.nodes ?? []).map((/** @type {any} */ node) => [node.store, node]));
      each(body, sorted(store.members), (member) => member.store, makeRow, (row, member) => {
        cellsOf(member, figures.get(member.store)).forEach((text, i) => say(row.children[i], text));
        mark(row, "data-state", member.state);
      });
    },
  };
}
