// The line about a volume's bucket, and the problems of all buckets.
import { h, say } from "./dom.js";
import { call } from "./node.js";
import { ago, bytes, count, plural, shown } from "./text.js";

const AGAIN_MS = 3000; // between requests, each of which goes to the volume's archiver
const SURVEY_MS = 10000; // between two rounds over all buckets
const SURVEYED_MAX = 64; // volumes, as in `remora doctor`

/** @param {any} status of volume.bucket @param {number} now */
function describe(status, now) {
  const lag = status.lag_commits > 0 || status.backlog > 0 ? `lags by ${count(Math.round(status.lag_ms / 1000))} s, ${bytes(status.backlog)} to upload` : "no lag";
  const point = status.recovery_point_ms === null ? "no recovery point yet" : `recovery point ${ago(status.recovery_point_ms, now)}`;
  const requests = `${plural(status.this_node.requests, "request")} from this node, ${count(status.this_node.errors)} failed`;
  const lost = status.lost_files > 0 ? `. The data of ${plural(status.lost_files, "file")} is lost` : "";
  const error = status.error ?? status.this_node.error;
  return `${bytes(status.size)} in ${plural(status.objects, status.encrypted ? "encrypted object" : "object")}, ${lag}, ${point}, ${requests}${lost}${error === null ? "" : `. Error: ${shown(error)}`}`;
}

let surveyedAt = 0; // Infinity while a round is running

/** Refreshes store.bucketProblems when that is due. @param {import("./main.js").Store} store */
export async function surveyBuckets(store)
{
    if (Date.now() - surveyedAt < SURVEY_MS)
        return;
    surveyedAt = Infinity;
    const volumes = store.status.volumes.filter((/** @type {any} */ volume) =>
                                                    volume.bucket !== null && !volume.bucket.fenced);
    const found = [];
    for (const {name} of volumes.slice(0, SURVEYED_MAX)) {
        try {
            found.push(...(await call("volume.bucket", {name})).problems);
        } catch {
            // The status line names storage nodes that do not answer anyway.
        }
    }
    store.bucketProblems = found;
    surveyedAt = Date.now();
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
