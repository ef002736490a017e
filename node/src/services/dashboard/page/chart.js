// What this node sends and receives, over the last minutes: a line of water that rises and falls.
import { h, say } from "./dom.js";
import { bytes, rate } from "./text.js";

const SPAN_MIN_MS = 60000;
const SPAN_MAX_MS = 300000;
const LEAST = 64 * 1024; // so that probes between nodes do not look like transfers

/** @param {import("./main.js").Store} store */
export function chart(store) {
  const canvas = h("canvas", { "aria-hidden": "true" });
  const received = h("dd");
  const sent = h("dd");
  const held = h("dd");
  const element = h(
    "div.flow",
    null,
    canvas,
    h("dl", null, h("div.in", null, h("dt", null, "In"), received), h("div.out", null, h("dt", null, "Out"), sent), h("div", null, h("dt", null, "Stored here"), held)),
  );

  /** Bytes a second between two looks. @param {"received" | "sent"} which */
  function points(which) {
    const traffic = store.traffic;
    return traffic.slice(1).map((now, i) => {
      const before = traffic[i];
      return { at: now.at, rate: Math.max(0, ((now[which] - before[which]) * 1000) / Math.max(1, now.at - before.at)) };
    });
  }

  /** @param {CanvasRenderingContext2D} context @param {{at: number, rate: number}[]} line @param {number} top @param {string} color */
  function draw(context, line, top, color, filled = false) {
    const { width, height } = canvas;
    const now = Date.now();
    const span = Math.min(SPAN_MAX_MS, Math.max(SPAN_MIN_MS, now - line[0].at));
    context.beginPath();
    line.forEach((point, i) => {
      const x = width - ((now - point.at) / span) * width;
      const y = height - 2 - (point.rate / top) * (height - 6);
      if (i === 0) context.moveTo(x, filled ? height : y);
      context.lineTo(x, y);
    });
    if (filled) {
      context.lineTo(width, height);
      context.fillStyle = color;
      context.fill();
    } else {
      context.strokeStyle = color;
      context.lineWidth = 1.5 * devicePixelRatio;
      context.stroke();
    }
  }

  return {
    element,
    update() {
      const inward = points("received");
      const outward = points("sent");
      const context = canvas.getContext("2d");
      const style = getComputedStyle(element);
      const top = Math.max(LEAST, ...inward.map((point) => point.rate), ...outward.map((point) => point.rate));
      say(received, rate(inward.at(-1)?.rate ?? 0) || "nothing");
      say(sent, rate(outward.at(-1)?.rate ?? 0) || "nothing");
      say(held, bytes(store.status.contents.bytes));
      canvas.width = canvas.clientWidth * devicePixelRatio;
      canvas.height = canvas.clientHeight * devicePixelRatio;
      if (context === null || inward.length < 2) return;
      draw(context, inward, top, style.getPropertyValue("--in"), true);
      draw(context, outward, top, style.getPropertyValue("--out"));
    },
  };
}
