"""The limits in docs/reference/limits.md and docs/internals/limits.md are the values of the C constants."""
import re
import unittest

import guides
from c_constants import constant

UNITS = {"": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40, "s": 1000, "minutes": 60_000, "hours": 3_600_000}

# The key is a row's label up to its first semicolon. The value has an expression for each number in the row's second column, in bytes
# or milliseconds. FILE.NAME is a constant of FILE.c or FILE.h. A question mark skips a number that has no constant.
LIMITS = {
    # Files and volumes
    "scattered reads": "LEAVES_HELD_MAX * REPLICA_LEAF_SIZE; LEAVES_FILES_MAX; leaves_bucket.LISTS_BYTES_MAX; ?; "
                       "LEAVES_UPLOADS_MAX * LEAVES_RANGE_MAX * REPLICA_LEAF_SIZE",
    "file size": "REPLICA_CONTENT_SIZE_MAX",
    "path": "REPLICA_PATH_MAX; REPLICA_NAME_MAX; REPLICA_SYMLINK_MAX",
    "extended attributes per entry": "REPLICA_XATTRS_MAX; REPLICA_XATTRS_SIZE_MAX; REPLICA_XATTR_VALUE_MAX",
    "entries per directory (version 2)": "GOSSIP_VERSION2_CHILDREN_MAX",
    "files and directories per volume (version 1), including the entries of tags": "GOSSIP_VERSION1_INODES_MAX",
    "change list of one commit": "REPLICA_OPS_SIZE_MAX; ?",
    "conditions of one commit": "REPLICA_CONDITIONS_SIZE_MAX",
    "a file whose appended lines are merged": "REPLICA_LINES_JOIN_SIZE_MAX",
    "conditions on single files in a reconciled commit": "view_sides.REQUIRED_SIZE_MAX; ?",
    "commit message": "REPLICA_MESSAGE_MAX",
    "volumes": "GOSSIP_VOLUMES_MAX",
    "volume name": "GOSSIP_VOLUME_NAME_MAX",
    "metadata of a recovery point": "BUCKET_POINT_PARTS_MAX; REPLICA_ARCHIVE_PART_SIZE",
    "ranges of a bucket whose reader a voter remembers": "bucket_lease.SETS * bucket_lease.WAYS; REPLICA_CHUNK_SIZE",
    "an origin's URL": "GOSSIP_ORIGIN_URL_MAX; GOSSIP_ORIGIN_INCLUDE_MAX; GOSSIP_ORIGIN_TRUSTED_MAX",
    "URL of a bucket": "GOSSIP_BUCKET_ADDRESS_MAX",
    "storage nodes that probe a new bucket": "bucket_probe.TARGETS_MAX; bucket_probe.PROBES_MAX",
    "checks of one bucket at a time": "bucket_check.CHECKS_MAX; BUCKET_ID_SET_MAX",
    "concurrent recoveries per node": "RECOVERIES_MAX",
    "recorded readers on one voter: nodes": "READERS_NODES_MAX; READERS_RECORDS_MAX",
    "purged versions per volume": "REPLICA_PURGE_DIGESTS_MAX",
    "tags per volume": "REPLICA_TAGS_MAX; REPLICA_TAG_NAME_MAX",
    "path in a volume that is tagged": "REPLICA_PATH_MAX - REPLICA_TAG_ROOT_SIZE - 1",
    "voters per volume": "GOSSIP_VOTERS_MAX; GOSSIP_VOTERS_WANTED",
    "log of a volume": "replication.log_bytes; replication.log_bytes * ALONE_LONGER; replication.log_bytes * LOG_PART; "
                       "1 / LOG_PART; ALONE_LONGER / LOG_PART",
    # The cluster
    "members": "GOSSIP_MEMBERS_MAX",
    "neighbours of a node": "MEMBER_NEIGHBOURS_MAX",
    "members of the control log": "GOSSIP_CONTROL_MEMBERS_MAX",
    "`--join` addresses": "GOSSIP_JOIN_MAX; GOSSIP_ENDPOINT_MAX; GOSSIP_NAME_MAX; GOSSIP_ZONE_MAX; GOSSIP_GROUP_MAX",
    "volumes per credential": "GOSSIP_CREDENTIAL_VOLUMES_MAX; NODE_CHAIN_MAX; NODE_KEYS_MAX",
    "revocations per cluster key": "NODE_REVOKED_MAX",
    "request results that the control log remembers": "CONTROL_OUTCOMES_MAX",
    # Between nodes
    "file descriptors": "NODE_DESCRIPTORS_MAX; NODE_DESCRIPTORS_MIN",
    "inbound connections": "descriptors.NO_PEERS / 16",
    "handshake duration": "socket.HANDSHAKE_MS; descriptors.WAITING / 16",
    "links per channel": "NODE_LINKS_MAX",
    "bulk connections: in each direction": "?; ?; NODE_BULK_PEER_STREAMS_MAX",
    "uploads (a piece or a run of chunks): in total":
        "GOSSIP_UPLOADS_MAX; GOSSIP_UPLOADS_MAX * node_uploads.SHARE_FACTOR / (node_uploads.SHARE_FACTOR + 1); GOSSIP_SWARM_SLOT_PARTS",
    "duration of an upload": "node_uploads.LIFETIME_MS",
    "bulk connections that have not presented a ticket": "bulk.GREETINGS_MAX; bulk.GREETING_MS",
    "peers whose hello message is remembered": "NODE_SESSIONS_MAX",
    "commit record": "REPLICA_DELTA_SIZE_MAX; GOSSIP_MESSAGE_SIZE_MAX; NODE_PIECE_SIZE_MAX",
    "send queue per peer and channel": "NODE_SEND_QUEUE_MAX; NODE_SEND_TOTAL_MAX",
    "file data: bytes requested at once": "swarm.credit_bytes; swarm.upload_slots",
    "blobs being fetched": "GOSSIP_SWARM_FETCHES_MAX; GOSSIP_SWARM_SOURCES_MAX",
    # Programs on this machine
    "API connections": "NODE_API_CONNECTIONS_MAX; descriptors.NO_APPS / 16",
    "mounts per node": "NODE_MOUNTS_MAX; 1 / descriptors.MOUNTS_SHARE",
    "writable or uncommitted files that are open in mounts": "1 / descriptors.PLACES_SHARE; NODE_PLACES_MAX",
    "other open files that keep a descriptor in the node": "READER_HANDLES_MAX; 1 / KEPT_HANDLES_SHARE",
    "descriptors in unread responses, per connection": "1 / descriptors.UNREAD_SHARE",
    "descriptors that uncommitted files never take": "1 / disk_posix.RESERVED_SHARE",
    "concurrent calls per connection": "API_BUSY_MAX; API_BUSY_BYTES_MAX",
    "concurrent calls per program: changes": "CHANGING_CALLS * 3 / 4; READING_CALLS * 3 / 4",
    "message size": "FRAME_SIZE_MAX; API_FDS_MAX; API_DATA_MAX",
    "one listing": "API_ENTRIES_MAX; API_REPLY_MAX",
    "requests above 128 KiB, across all clients": "API_LARGE_MAX",
    "unread responses per client": "API_QUEUE_MAX; API_BUSY_MAX; API_QUEUED_MAX",
    "views that are kept, or have asked for it": "view_keep.KEPT_MAX; USER_FACTOR / (USER_FACTOR + 1)",
    "views per node": "REPLICA_VIEWS_MAX; REPLICA_VIEWS_MAX / 2; REPLICA_VIEW_LABEL_MAX",
    "snapshots of one volume that a node reports to a full voter": "VOLUME_SNAPSHOTS_MAX; shown.ENTRIES_SIZE_MAX; shown.SHOWN_MAX",
    "resolved versions that mounts keep, per volume": "REPLICA_RELEASES_MAX",
    "different open files with a lease, per node": "OPENED_FILES_MAX; OPENED_LEASES_MAX",
    "of those, replaced files that mounts still show": "mounted.FILES_MAX",
    "leases at a voter: per node": "HOLDER_LEASES_MAX; TENANT_LEASES_MAX; leased.LEASES_MAX; LEASED_FILES_MAX",
    "files of `fs.hold` per connection": "fs_hold.HELD_MAX",
    "cache time of a shared mount": "MOUNT_OPTIONS_CACHE_TIME_MS_MAX",
    "timeout of a mount's reads": "MOUNT_OPTIONS_TIMEOUT_MS_MAX",
    "concurrent commits": "quorum.COMMITS_MAX; quorum.RELOADS_MAX; VIEW_EDITS_MAX",
    "ranks of a group commit": "GOSSIP_GROUP_COMMIT_SIZE_MAX; GROUP_VIEWS_MAX; GOSSIP_GROUP_COMMIT_NAME_MAX",
    "commits in flight that a voter keeps per volume":
        "PROPOSALS_MAX; PROPOSAL_BYTES_MAX; PROPOSALS_OF_WRITER_MAX; PROPOSAL_BYTES_OF_WRITER_MAX",
    "files that are uploaded while they are written":
        "REPLICA_STREAM_SPAN_CHUNKS * REPLICA_CHUNK_SIZE; REPLICA_STREAMS_MAX; STREAM_CHUNKS_MAX * REPLICA_CHUNK_SIZE",
    "time that a voter keeps the uncommitted data of a silent writer": "GOSSIP_LEASE_MS; GOSSIP_LEASE_MS / quorum_lease.TAG_SHARE",
    "following mounts and waiting watches per node": "FOLLOW_REQUESTS_MAX; SUBSCRIBERS_MAX",
    "new files that `--follow=warm` fetches for one switch": "follow_warm.FILES_MAX",
    "changes in one reply of a watch": "watch_page.CHANGES_MAX; watch_page.RECORDS_SIZE_MAX; quorum_reader_end.CHANGED_MAX",
    "callers waiting for one view's commit": "quorum_writer.CALLERS_MAX",
    "requests to the control log": "CONTROL_PENDING_MAX; control.request_ms",
    "pins per node": "GOSSIP_PINS_MAX; GOSSIP_PINS_HELD_MAX",
    "targets of symbolic links outside the paths of one `warm` or `pin`, or of a volume's pins": "REPLICA_PATH_SET_BYTES_MAX; ?",
    "paths per warm, pin, unpin or evict": "API_SELECTION_PATHS",
    "missing files per warm": "volume_warm.MISSING_MAX",
    "files in flight for one `warm`, `pin` or `fs.fetch`":
        "fetch_queue.WINDOW_MAX / fetch_queue.WEIGHT_MIN; fetch_queue.WINDOW_MAX / fetch_queue.WEIGHT_MAX",
    "directories that are prefetched at once: trees of small files": "PLANNER_SCOPES_MAX; PLANNER_SCOPES_MAX",
    "change lists of restores, clones and copies in progress": "OP_LIST_BYTES_MAX",
    "background warms": "API_DETACHED_MAX; API_DETACHED_OF_USER_MAX",
    "dashboard links": "DASHBOARD_LINKS_MAX; DASHBOARD_LINKS_OF_USER_MAX",
    "file data that a cache group's member fetches for the others at once":
        "SWARM_RELAY_BYTES_MAX; SWARM_RELAYS_MAX; SWARM_PEER_RELAY_BYTES_MAX; SWARM_PEER_RELAYS_MAX",
    "time that a write waits for eviction": "call_wait.SPACE_WAIT_MS",
    "renames of large directories in a view, until it commits and reloads": "VIEW_GRAFTS_MAX / 2",
    "locks per mount": "MOUNT_LOCKS_MAX",
    "locks and waiting requests per shared mount": "GOSSIP_LOCK_HELD_MAX",
    "shared mounts of a volume that have used locks in the last 30 s":
        "lock_arbiter.SESSIONS_MAX; STORE_SESSIONS_MAX; LOCK_QUEUE_MAX; LOCK_QUEUE_STORE_MAX",
    "hashes of uncommitted files": "HASHES_MEMORY_MAX; ?",
    "files that are hashed early and not yet synced": "REPLICA_BACKLOG_DRAFTS_MAX; REPLICA_BACKLOG_DRAFTS_MAX / 2",
    "threads": "?; ?; resolve.LOOKUPS_MAX",
    "threads of a mount that was used in the last second":
        "MOUNT_THREADS_MIN; MOUNT_THREADS_MAX; threads.MEMORY_SHARE * 2 * MOUNT_DATA_MAX; threads.BUDGET_MIN; threads.BUDGET_MAX",
    # Memory
    "data channel: chunks that wait for a queue": "GOSSIP_UPLOADS_MAX; node_uploads.RESENDS_MAX",
}

UNCHECKED = [
    # These limits depend on the disk or on a setting.
    "volume size", "file data being read at once through a cache", "uncommitted data on a cache",
    "file that is needed whole: `warm`, `pin`, `fs.open`, `fs.fetch`",
    # These figures are measurements or estimates.
    "streaming 10 GiB through a 1 GiB cache", "eviction: each cached file, or each unit of a large file",
    "a busy node, as the buffers and caches of its two databases fill. Every two minutes, the node compacts small databases and returns "
    "free memory to the kernel",
    "a voter that prepares metadata for new nodes", "each inbound connection", "traces of starts",
    "250 local clients that request as much as they can and read no responses",
    # node_resources_budget computes these limits.
    "bulk connections: 1 MiB inbound, 1.5 MiB outbound", "data channel: send queues",
    "data channel: received chunks, until they are written", "**total**",
]


def evaluate(expression: str) -> float:
    return eval(re.sub(r"[A-Za-z][\w.]*", lambda reference: str(constant(reference[0])), expression))


def numbers(cell: str) -> list[float]:
    """The numbers and fractions in a cell, in bytes or milliseconds if they have a unit."""
    text = re.sub(r"`.*?`|UTF-8|(?<=\d),(?=\d)", "", cell).replace("half", "1/2")
    found = re.findall(rf"(\d+)(?:/(\d+))?(?: ({'|'.join(filter(None, UNITS))})\b)?", text)
    return [int(number) / int(divisor or 1) * UNITS[unit] for number, divisor, unit in found]


def rows() -> list[tuple[str, str]]:
    """The key and the second column of each row on the two pages."""
    pages = [guides.DOCS / part / "limits.md" for part in ("reference", "internals")]
    text = "".join(page.read_text(encoding="utf-8") for page in pages)
    page = re.sub(r"\[(.*?)\]\(.*?\)", r"\1", text)
    return [(label.split(";")[0], cell) for label, cell in re.findall(r"^\| (.*?) \|(.*?)\|.*\n(?!\|-)", page, re.M)]


class Limits(unittest.TestCase):
    def test_each_row_is_compared_or_listed_as_unchecked(self) -> None:
        self.assertCountEqual([label for label, _ in rows()], [*LIMITS, *UNCHECKED])

    def test_each_number_is_the_value_of_its_constant(self) -> None:
        cells = dict(rows())
        for label, expressions in LIMITS.items():
            with self.subTest(label, constants=expressions):
                stated, expected = numbers(cells[label]), expressions.split("; ")
                self.assertEqual(len(stated), len(expected), cells[label])
                self.assertEqual(stated, [number if text == "?" else evaluate(text) for number, text in zip(stated, expected)])


if __name__ == "__main__":
    unittest.main()
