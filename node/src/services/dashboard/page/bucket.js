// The line about a volume's bucket.
import { h, say } from "./dom.js";
import { call } from "./node.js";
import { ago, bytes, count, plural, shown } from "./text.js";

const AGAIN_MS = 3000; // between requests, each of which goes to the volume's archiver

/** @param {any} status of volume.bucket @param {number} now */
function describe(status, now) {
  const lag = status.lag_commits > 0 || status.backlog > 0 ? `lags by ${count(Math.round(status.lag_ms / 1000))} s, ${bytes(status.backlog)} to upload` : "no lag";
  const point = status.recovery_point_ms === null ? "no recovery point yet" : `recovery point ${ago(status.recovery_point_ms, now)}`;
  const requests = `${plural(status.this_node.requests, "request")} from this node, ${count(status.this_node.errors)} failed`;
  const lost = status.lost_files > 0 ? `. The data of ${plural(status.lost_files, "file")} is lost` : "";
  const error = status.error ?? status.this_node.error;
  return `${bytes(status.size)} in ${plural(status.objects, status.encrypted ? "encrypted object" : "object")}, ${lag}, ${point}, ${requests}${lost}${error === null ? "" : `. Error: ${shown(error)}`}`;
}

/** @param {import("./main.js").Store} store @param {string} name */
export function bucketLine(store, name) {
  const element = h("p.quiet.bucket", { hidden: true });
  let askedAt = 0;
  let asking = false;
  return {
    element,
    /** @param {any} bucket of the volume in cluster.status, or null */
    async update(bucket) {
      element.hidden = bucket === null;
      if (bucket === null || asking || Date.now() - askedAt < AGAIN_MS) return;
      asking = true;
      try {
        say(element, `Bucket ${bucket.url}: ${describe(await call("volume.bucket", { name }), store.now())}`);
      } catch {
        say(element, `Bucket ${bucket.url}: the status is not available`);
      }
      askedAt = Date.now();
      asking = false;
    },
  };
}
