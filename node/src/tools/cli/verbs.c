#include "tools/cli/verbs.h"

#include "tools/cli/audit/audit.h"
#include "tools/cli/background/commands.h"
#include "tools/cli/cluster/store.h"
#include "tools/cli/mount/modes.h"
#include "tools/cli/volume/refresh.h"

#define END                                                                                                  \
    {                                                                                                        \
        0, NULL, CLI_FLAG, NULL, NULL                                                                        \
    }
#define LOCAL                                                                                                \
    {                                                                                                        \
        0, "local", CLI_FLAG, NULL, "use this node's state, which may be stale, without a quorum"            \
    }

#define AT                                                                                                   \
    {                                                                                                        \
        0, "at", CLI_TEXT, "COMMIT", "use the version that this commit wrote, if the history still has it"   \
    }

#define MESSAGE                                                                                              \
    {                                                                                                        \
        'm', "message", CLI_TEXT, "TEXT", "record this message with the commit"                              \
    }

/* For verbs whose standard output is not theirs to write. */
#define NO_JSON(why)                                                                                         \
    {                                                                                                        \
        0, "json", CLI_NEVER, NULL, why                                                                      \
    }

/* A second letter for it, as `ls` has it. */
#define RECURSIVE_TOO                                                                                        \
    {                                                                                                        \
        'R', "recursive", CLI_FLAG, NULL, "alias for the previous option"                                    \
    }

#define EXCLUDE                                                                                              \
    {                                                                                                        \
        0, "exclude", CLI_TEXT, "PATTERN", "skip paths that match this gitignore pattern (repeatable)"       \
    }
#define EXCLUDE_FROM                                                                                         \
    {                                                                                                        \
        0, "exclude-from", CLI_FILE, "FILE", "read exclude patterns from FILE, one per line"                 \
    }

static const struct cli_option UP[] = {
    {0, "restart", CLI_FLAG, NULL, "restart the node even if nothing has changed, as for new credentials"},
    {0, "unset", CLI_TEXT, "NAME", "forget a remembered option (repeatable)"},
    {0, "system", CLI_FLAG, NULL,
     "as root: install it as the machine's systemd service; --allow admits users"},
    {0, "from-user", CLI_TEXT, "USER", "with --system: make that user's stopped node the service"},
    {0, "downgrade", CLI_FLAG, NULL, "allow this release to replace a newer one"},
    {0, "prepare", CLI_TEXT, "MACHINE", "for that service: check before each start whether this is an image"},
    END,
};

static const struct cli_option UMOUNT[] = {
    {'f', "force", CLI_FLAG, NULL, "if the node does not answer, fail the calls that wait for it"},
    END,
};

static const struct cli_option DOWN[] = {
    {'f', "force", CLI_FLAG, NULL, "stop even if mounts are in use, or changes cannot be committed"},
    {0, "uninstall", CLI_FLAG, NULL, "also remove the service of `up --system`; its data and keys stay"},
    END,
};

static const struct cli_option NODE_STATUS[] = {
    {0, "cluster", CLI_FLAG, NULL, "ask all nodes for their problems, releases and reads"},
    {0, "metrics", CLI_FLAG, NULL, "with --cluster, print Prometheus metrics"},
    END,
};

static const struct cli_option INVITE[] = {
    {0, "storage", CLI_FLAG, NULL, "admit storage nodes, which keep the volumes, instead of caches"},
    {0, "volume", CLI_TEXT, "V[:ro]",
     "limit the caches to this volume or URL, read-only with :ro (repeatable)"},
    {0, "name", CLI_TEXT, "NAME", "the token's name in `key list` (default: its role and the time)"},
    {0, "expires", CLI_TEXT, "T", "end the token and its machines' access: 90d, 12h, or 2027-01-31"},
    {0, "advertise", CLI_TEXT, "HOST", "the address at which others reach this machine (default: detected)"},
    {0, "from", CLI_FILE, "FILE", "derive the token from this key instead of the node's"},
    {0, "renew", CLI_TEXT, "TOKEN", "print this token (or its id or file) again, with the current addresses"},
    END,
};

static const struct cli_option MEMBERS[] = {
    {0, "all", CLI_FLAG, NULL, "also list the offline caches, which a terminal only counts"},
    END,
};

static const struct cli_option KEYGEN[] = {
    {0, "from", CLI_FILE, "FILE", "derive a scoped credential from this key"},
    {0, "name", CLI_TEXT, "NAME", "the credential's name in `key list` (default: the file's name)"},
    {0, "role", CLI_TEXT, "ROLE", "the credential's role: `voter` (a storage node), `cache` or `client`"},
    {0, "volume", CLI_TEXT, "V[:ro]", "allow access to this volume or URL, read-only with :ro (repeatable)"},
    {0, "expires", CLI_TEXT, "T", "expiry: 90d, 12h, 30m, or 2027-01-31[T12:00:00Z]"},
    {0, "encryption", CLI_FLAG, NULL, "create a key that encrypts data directories or buckets"},
    END,
};

static const struct cli_option STORE_UNLOCK[] = {
    {0, "create", CLI_FLAG, NULL, "if DIR is missing or empty, create an encrypted data directory there"},
    END,
};

static const struct cli_option PURGE[] = {
    {'r', "recursive", CLI_FLAG, NULL, "purge a directory and everything that it ever contained"},
    {'f', "force", CLI_FLAG, NULL, "also purge the tags, clones and other paths that share the data"},
    {0, "missing", CLI_FLAG, NULL, "accept a path whose history has expired, and erase its remains"},
    {0, "equal", CLI_FLAG, NULL, "count every file with the same bytes as a copy, in all volumes"},
    {'n', "dry-run", CLI_FLAG, NULL, "only list what would be purged"},
    {0, "no-wait", CLI_FLAG, NULL, "do not wait for the nodes to confirm"},
    {0, "status", CLI_FLAG, NULL, "show which nodes have confirmed the volume's purges"},
    END,
};

static const struct cli_option KEY_REVOKE[] = {
    {0, "from", CLI_FILE, "FILE", "sign with this cluster key, if the node has only a credential"},
    {'f', "force", CLI_FLAG, NULL, "revoke even if a majority of storage nodes may depend on it"},
    {'n', "dry-run", CLI_FLAG, NULL, "only name the nodes that depend on it"},
    END,
};

static const struct cli_option WAIT[] = {
    {0, "volume", CLI_TEXT, "V", "also wait until this volume is readable"},
    {0, "mount", CLI_FILE, "DIR", "also wait until a volume is mounted at DIR"},
    {0, "pins", CLI_FLAG, NULL,
     "also wait until all pinned data is local, including that of this node's pools"},
    {0, "redundant", CLI_FLAG, NULL,
     "also wait until this node is current and any other storage node may be stopped"},
    END};

static const struct cli_option DOCTOR[] = {
    {0, "report", CLI_FILE, "FILE",
     "also write a new file for a bug report, without secrets, names and paths"},
    {0, "with-names", CLI_FLAG, NULL, "keep names, addresses and paths in that file"},
    END};

static const struct cli_option BENCH[] = {
    {0, "seconds", CLI_SECONDS, "S", "duration of each part, from 0.1 to 30 (default 2)"},
    {0, "bucket-requests", CLI_NUMBER, "N",
     "with a URL: the most concurrent requests (default 32 to 512, by memory)"},
    {0, "bucket-object-size", CLI_SIZE, "SIZE",
     "with a URL: the size of the uploads, from 1M to 64M (default 16M)"},
    END};

static const struct cli_option BUCKET_CHECK[] = {
    {0, "bucket-object-size", CLI_SIZE, "SIZE", "that of the nodes, from 1M to 64M (default 16M)"}, END};

static const struct cli_option VOLUME_SET[] = {
    {0, "quota", CLI_TEXT, "SIZE|none", "limit the size of the current files, such as 500G"},
    {0, "history", CLI_TEXT, "TIME",
     "keep earlier versions for this long, such as 12h or 30d; \"default\": each node's setting"},
    {0, "free-history", CLI_TEXT, "on|off", "free the oldest history when the storage nodes are full"},
    {0, "require-encryption", CLI_OPTIONAL, NULL,
     "allow only nodes with encrypted storage to use the volume; append =off to allow all"},
    {0, "audit", CLI_OPTIONAL, NULL,
     "record every access to the volume in the audit log; append =off to stop"},
    {0, "shared-tags", CLI_OPTIONAL, NULL, "store only what changed since the previous tag"},
    {0, "refresh", CLI_TEXT, "TIME|off", "list the origin again at this interval, such as 5m"},
    {0, "trust", CLI_TEXT, "ID|FILE", "accept the origin's data from nodes with this scoped credential"},
    {0, "distrust", CLI_TEXT, "ID|FILE", "stop accepting data from those nodes"},
    END,
};
static const struct cli_option VOLUME_CREATE[] = {
    {0, "version", CLI_NUMBER, "1|2",
     "2 (default): no file limit, hard links; 1: at most 500,000 inodes, no hard links"},
    {0, "if-missing", CLI_FLAG, NULL, "succeed if the volume already exists"},
    {0, "voters", CLI_NUMBER, "N", "how many storage nodes keep the volume; must be odd (default 3)"},
    {0, "quota", CLI_TEXT, "SIZE", "limit the size of the current files, such as 500G"},
    {0, "history", CLI_TEXT, "TIME",
     "keep earlier versions for this long, such as 12h or 30d; \"default\": each node's setting"},
    {0, "free-history", CLI_TEXT, "on|off",
     "free the oldest history when the storage nodes are full (default on)"},
    {0, "require-encryption", CLI_OPTIONAL, NULL,
     "allow only nodes with encrypted storage to use the volume"},
    {0, "audit", CLI_OPTIONAL, NULL, "record every access to the volume in the audit log"},
    {0, "shared-tags", CLI_OPTIONAL, NULL, "store only what changed since the previous tag"},
    {0, "bucket", CLI_TEXT, "URL", "keep the volume's data under an empty s3://, gs:// or az:// prefix"},
    {0, "no-bucket", CLI_FLAG, NULL,
     "keep the data on the storage nodes, even if the node has a default bucket"},
    {0, "encrypt", CLI_FLAG, NULL, "encrypt the bucket with the storage nodes' --bucket-key"},
    {0, "origin", CLI_TEXT, "URL", "show an s3://, gs://, az://, hf:// or file:// URL in place, read-only"},
    {0, "profile", CLI_TEXT, "NAME", "read the origin with this AWS profile of each node"},
    {0, "anonymous", CLI_FLAG, NULL, "read the origin without credentials"},
    {0, "include", CLI_TEXT, "PATTERN", "show only paths that match a gitignore pattern (repeatable)"},
    {0, "refresh", CLI_TEXT, "TIME|off", "list the origin again at this interval, such as 5m"},
    {0, "no-list", CLI_FLAG, NULL, "leave the origin's first listing to `remora refresh`"},
    END,
};
static const struct cli_option VOLUME_CLONE[] = {
    {0, "bucket", CLI_TEXT, "URL", "keep the clone's data under an empty s3://, gs:// or az:// prefix"},
    {0, "no-bucket", CLI_FLAG, NULL, "keep the clone's data on its storage nodes"},
    {0, "encrypt", CLI_FLAG, NULL, "encrypt the clone's bucket, even if that of the source is not encrypted"},
    END,
};
static const struct cli_option VOLUME_BUCKET[] = {
    {0, "encrypt", CLI_FLAG, NULL, "encrypt the bucket with the storage nodes' --bucket-key"},
    {0, "wait", CLI_FLAG, NULL, "wait until the bucket has every commit that has returned"},
    END};
static const struct cli_option VOLUME_RECOVER[] = {
    {0, "from", CLI_TEXT, "URL", "the volume's s3://, gs:// or az:// prefix (required)"},
    {0, "at", CLI_TEXT, "TIME",
     "recover the state at this time, such as 20270131T120000Z, and discard later commits"},
    {0, "dry-run", CLI_FLAG, NULL, "only read the bucket, and report what would be recovered"},
    {0, "allow-unencrypted", CLI_FLAG, NULL,
     "accept an unencrypted bucket on a node that has a --bucket-key"},
    {0, "force", CLI_FLAG, NULL,
     "take the prefix over although its owner is alive, which may fork the volume"},
    END,
};
static const struct cli_option VOLUME_LIST[] = {
    {0, "deleted", CLI_FLAG, NULL, "include deleted volumes that can still be undeleted"}, END};
static const struct cli_option VOLUME_INFO[] = {
    {0, "space", CLI_FLAG, NULL, "show why this node keeps its bytes, and who holds them"}, END};
static const struct cli_option VOLUME_NODES[] = {
    {0, "all", CLI_FLAG, NULL, "list each node, even if there are more than 20"},
    {0, "metrics", CLI_FLAG, NULL, "print Prometheus metrics"},
    LOCAL,
    END,
};
static const struct cli_option VOLUME_VOTERS[] = {
    {0, "set", CLI_TEXT, "NODE,...", "move the volume to these storage nodes; their number must be odd"},
    END};
static const struct cli_option CLUSTER_RECOVER[] = {
    {'n', "dry-run", CLI_FLAG, NULL, "only show what may be lost"},
    {'y', "yes", CLI_FLAG, NULL, "do not ask for confirmation"},
    END,
};
static const struct cli_option CLUSTER_FORGET[] = {
    {0, "dead-for", CLI_TEXT, "DURATION", "forget all nodes that have been offline for this long, e.g. 30d"},
    END,
};
static const struct cli_option GC[] = {
    {0, "dry-run", CLI_FLAG, NULL, "only report how much space would be freed"},
    {0, "history", CLI_TEXT, "NAME", "instead, free the history of this volume on all its storage nodes"},
    {0, "deleted", CLI_FLAG, NULL, "instead, free deleted volumes now, so that they cannot be undeleted"},
    {'y', "yes", CLI_FLAG, NULL, "with --deleted, do not ask for confirmation"},
    END};
static const struct cli_option VERIFY[] = {LOCAL, END};
static const struct cli_option VOLUME_RENAME[] = {{'y', "yes", CLI_FLAG, NULL, "do not ask for confirmation"},
                                                  END};
static const struct cli_option VOLUME_DELETE[] = {
    {'y', "yes", CLI_FLAG, NULL, "do not ask for confirmation"},
    {0, "allow-missing", CLI_FLAG, NULL, "succeed if the volume does not exist"},
    {0, "erase", CLI_FLAG, NULL, "erase its objects from the bucket when it can no longer be undeleted"},
    END,
};
static const struct cli_option STATUS[] = {
    {0, "wait", CLI_FLAG, NULL,
     "wait, up to --timeout, until all storage nodes are alive and no commit is pending"},
    END,
};

static const struct cli_option DASHBOARD[] = {
    {0, "write", CLI_FLAG, NULL, "allow the link to restore earlier versions"},
    {0, "hours", CLI_NUMBER, "N", "how long the link is valid (default 12)"},
    {0, "print", CLI_FLAG, NULL, "print the link instead of opening a browser"},
    END,
};

#define NULLS                                                                                                \
    {                                                                                                        \
        '0', "null", CLI_FLAG, NULL, "end each name with a NUL, because names can contain newlines"          \
    }
#define HUMAN                                                                                                \
    {                                                                                                        \
        'h', "human-readable", CLI_FLAG, NULL, "print sizes like 1.5K, 234M and 2.0G, also into a pipe"      \
    }
static const struct cli_option LS[] = {
    {'l', "long", CLI_FLAG, NULL, "also show mode, link count, owner, size and time"},
    HUMAN,
    {'r', "recursive", CLI_FLAG, NULL, "list subdirectories recursively"},
    RECURSIVE_TOO,
    NULLS,
    LOCAL,
    END,
};
static const struct cli_option IMPORT[] = {
    {0, "hub-cache", CLI_FLAG, NULL, "use the layout of HF_HUB_CACHE, for from_pretrained(\"OWNER/NAME\")"},
    {0, "include", CLI_TEXT, "PATTERN", "import only paths that match a gitignore pattern (repeatable)"},
    EXCLUDE,
    {0, "delete", CLI_FLAG, NULL, "delete entries in PATH that the source does not have"},
    {'n', "dry-run", CLI_FLAG, NULL, "only print what would be added, replaced and removed"},
    {0, "sha256", CLI_TEXT, "HEX", "the checksum that the file at an https:// URL must have"},
    {0, "no-checksum", CLI_FLAG, NULL, "do not verify the source's checksums"},
    {0, "anonymous", CLI_FLAG, NULL, "read a public bucket without credentials"},
    MESSAGE,
    END,
};
static const struct cli_option EXPORT[] = {
    EXCLUDE, EXCLUDE_FROM, {'n', "dry-run", CLI_FLAG, NULL, "only print the objects that would be written"},
    LOCAL,   END,
};
static const struct cli_option STAT[] = {AT, LOCAL, END};
static const struct cli_option DIFF[] = {NULLS, LOCAL, END};
static const struct cli_option RESTORE[] = {AT, MESSAGE, END};
static const struct cli_option MV[] = {MESSAGE, END};
static const struct cli_option CAT[] = {
    {0, "offset", CLI_SIZE, "N", "start at this byte offset"},
    {0, "length", CLI_SIZE, "N", "write at most N bytes"},
    AT,
    LOCAL,
    NO_JSON("--json cannot be used when file data is written to standard output"),
    END,
};
static const struct cli_option DU[] = {
    {'s', "summary", CLI_FLAG, NULL, "print only the total"}, HUMAN, NULLS, LOCAL, END,
};
static const struct cli_option MKDIR[] = {
    {'p', "parents", CLI_FLAG, NULL, "create missing parents; succeed if the directory exists"},
    MESSAGE,
    END};
static const struct cli_option CP[] = {
    {'r', "recursive", CLI_FLAG, NULL, "include directories and everything in them"},
    RECURSIVE_TOO,
    {0, "delete", CLI_FLAG, NULL, "make DST equal to SRC, and delete entries that SRC does not have"},
    MESSAGE,
    END};
static const struct cli_option RECURSIVE[] = {
    {'r', "recursive", CLI_FLAG, NULL, "include directories and everything in them"},
    RECURSIVE_TOO,
    MESSAGE,
    END};
static const struct cli_option PUT[] = {
    MESSAGE,
    {'f', "force", CLI_FLAG, NULL, "overwrite existing files"},
    {'L', "follow-links", CLI_FLAG, NULL, "upload the targets of symbolic links instead of the links"},
    EXCLUDE,
    EXCLUDE_FROM,
    {0, "delete", CLI_FLAG, NULL,
     "mirror LOCAL: overwrite files, and delete entries that LOCAL does not have"},
    {'n', "dry-run", CLI_FLAG, NULL, "only print what would be added, replaced and removed"},
    {0, "in-parts", CLI_FLAG, NULL,
     "use several commits if one is too small; readers may see a partial upload"},
    {0, "from-command", CLI_FLAG, NULL,
     "upload a command's output: put VOL --from-command REMOTE -- COMMAND..."},
    END,
};
#define FOLLOW_LINKS                                                                                         \
    {                                                                                                        \
        'L', "follow-links", CLI_FLAG, NULL, "copy the targets of symbolic links instead of the links"       \
    }
static const struct cli_option GET[] = {
    {'f', "force", CLI_FLAG, NULL, "overwrite existing files; nothing else is deleted"},
    FOLLOW_LINKS,
    EXCLUDE,
    EXCLUDE_FROM,
    AT,
    LOCAL,
    {0, "label", CLI_TEXT, "LABEL",
     "read this view, with its uncommitted changes; `remora discard` lists views"},
    END,
};
static const struct cli_option CHECKOUT[] = {
    {0, "follow", CLI_FLAG, NULL, "keep running, and switch to each new commit"},
    FOLLOW_LINKS,
    {0, "hardlink", CLI_FLAG, NULL,
     "hard-link the node's files instead of copying; mount DIR read-only for readers"},
    LOCAL,
    END,
};

/* clang-format off */
#define RUN_MODES \
    "These options can follow VOL:DIR, as in -v runs:/runs:create:\n" \
    "  :ro              " CLI_MODE_READ_ONLY "\n" \
    "  :commit=auto     " CLI_MODE_AUTO " (the default)\n" \
    "  :commit=success  " CLI_MODE_SUCCESS "\n" \
    "  :commit=manual   the same as success, unlike in `remora mount`\n" \
    "  :shared          " CLI_MODE_SHARED "\n" \
    "  :cache-time=S    " CLI_MODE_CACHE_TIME "\n" \
    "  :follow          " CLI_MODE_FOLLOW "\n" \
    "  :follow=warm     the same, but " CLI_MODE_WARM "\n" \
    "  :scratch         " CLI_MODE_SCRATCH "\n" \
    "  :preload         " CLI_MODE_PRELOAD "\n" \
    "  :verify          " CLI_MODE_VERIFY "\n" \
    "  :timeout=S       wait this long for data that is unreachable, instead of --timeout\n" \
    "  :sub=PATH        mount only this subdirectory\n" \
    "  :create          create the volume if it does not exist\n"

#define MOUNTS_MODES \
    "The column MODE has the words of `remora mount` and `remora run`. These apply to writes:\n" \
    "  ro       " CLI_MODE_READ_ONLY "\n" \
    "  auto     " CLI_MODE_AUTO "\n" \
    "  manual   " CLI_MODE_MANUAL "\n" \
    "  success  " CLI_MODE_SUCCESS "\n" \
    "  shared   " CLI_MODE_SHARED "\n" \
    "  scratch  " CLI_MODE_SCRATCH "\n" \
    "  held     `remora hold` has paused the commits of an auto mount"
/* clang-format on */

static const struct cli_option MOUNT[] = {
    {0, "read-only", CLI_FLAG, NULL, CLI_MODE_READ_ONLY},
    {0, "ro", CLI_FLAG, NULL, "alias for the previous option"},
    {0, "scratch", CLI_FLAG, NULL, CLI_MODE_SCRATCH},
    {0, "uid", CLI_NUMBER, "U", "show all files as owned by this user"},
    {0, "gid", CLI_NUMBER, "G", "show all files as owned by this group"},
    {0, "all-users", CLI_FLAG, NULL,
     "admit all users of this machine, each of whom owns the files that they create"},
    {0, "shared", CLI_FLAG, NULL, CLI_MODE_SHARED},
    {0, "cache-time", CLI_TEXT, "DURATION", CLI_MODE_CACHE_TIME ", such as 1s"},
    {0, "commit", CLI_TEXT, "auto|manual", "auto (the default): " CLI_MODE_AUTO "; manual: " CLI_MODE_MANUAL},
    {0, "follow", CLI_OPTIONAL, NULL, CLI_MODE_FOLLOW "; with --follow=warm, " CLI_MODE_WARM},
    {0, "preload", CLI_FLAG, NULL, CLI_MODE_PRELOAD},
    {0, "verify", CLI_FLAG, NULL, CLI_MODE_VERIFY ", which is slower"},
    {0, "fuse-fd", CLI_NUMBER, "N", "serve this /dev/fuse descriptor, which is already mounted at DIR"},
    END,
};
static const struct cli_option WATCH[] = {
    {0, "cursor", CLI_TEXT, "CURSOR", "continue after this cursor, which --json has printed on this node"},
    LOCAL,
    END};
static const struct cli_option WARM[] = {
    {0, "wait", CLI_FLAG, NULL, "wait until all data is local, instead of fetching in the background"},
    LOCAL,
    END};
static const struct cli_option PIN[] = {
    {0, "wait", CLI_FLAG, NULL, "wait until all data is local, instead of fetching in the background"},
    {0, "pool", CLI_TEXT, "NAME", "pin on all nodes that were started with --pool NAME, now or later"},
    {0, "min-nodes", CLI_NUMBER, "N", "like --wait, but succeed if at least N nodes of the pool are ready"},
    LOCAL,
    END};
static const struct cli_option UNPIN[] = {{0, "pool", CLI_TEXT, "NAME", "remove the pins of this pool"}, END};
static const struct cli_option COMMIT[] = {
    MESSAGE,
    {0, "label", CLI_TEXT, "LABEL", "select a view, if the volume has several on this node"},
    {0, "if-unchanged", CLI_FLAG, NULL, "exit with 6 if another commit has changed the same paths"},
    {0, "group", CLI_TEXT, "NAME", "publish the views of all ranks of this group as one commit"},
    {0, "size", CLI_TEXT, "N", "the number of ranks in the group (default: WORLD_SIZE)"},
    {0, "rank", CLI_TEXT, "R", "this rank, from 0 to N - 1 (default: RANK)"},
    {0, "wait", CLI_FLAG, NULL, "wait until all mounts that follow the volume have switched"},
    {0, "min-mounts", CLI_NUMBER, "N", "like --wait, but exit with 3 unless at least N mounts switch"},
    END,
};
static const struct cli_option VIEW[] = {
    {0, "label", CLI_TEXT, "LABEL", "select a view, if the volume has several on this node"},
    END,
};
static const struct cli_option HOLD[] = {
    {0, "label", CLI_TEXT, "LABEL", "select a view, if the volume has several on this node"},
    {0, "release", CLI_FLAG, NULL, "resume background commits"},
    END,
};
static const struct cli_option DISCARD[] = {
    {0, "label", CLI_TEXT, "LABEL", "select a view, if the volume has several on this node"},
    {'y', "yes", CLI_FLAG, NULL, "do not ask for confirmation"},
    END,
};
static const struct cli_option RUN[] = {
    {'v', "volume", CLI_TEXT, "VOL:DIR[:...]", "mount this volume at DIR (repeatable)"},
    {0, "s3", CLI_TEXT, "SOURCE",
     "let the program's S3 clients read this source, without a mount (repeatable)"},
    {0, "label", CLI_TEXT, "LABEL",
     "resume with the changes that a run with :commit=success left under this label"},
    LOCAL,
    NO_JSON("--json is not supported, because standard output belongs to the program"),
    {0, "commit", CLI_NEVER, NULL,
     "each volume has its own commit mode: write -v VOL:DIR:commit=MODE, not --commit"},
    {0, "shared", CLI_NEVER, NULL, "each volume has its own mode: write -v VOL:DIR:shared, not --shared"},
    END,
};
static const struct cli_option AUDIT[] = {
    {'n', "limit", CLI_NUMBER, "N", "print only the last N records"},
    {0, "verify", CLI_FLAG, NULL,
     "check the hash chain against the heads that the storage nodes have recorded"},
    {0, "nodes", CLI_FLAG, NULL, "list the nodes whose audit logs the storage nodes know"},
    {0, "dir", CLI_FILE, "DIR", "use a copy of any node's log instead of this node's log"},
    END,
};

static const struct cli_option LOG[] = {
    {'n', "limit", CLI_NUMBER, "N", "list at most N commits (default: all) or versions (default 1000)"},
    {0, "lost", CLI_FLAG, NULL, "list the versions that lost a conflict, instead of commits"},
    LOCAL,
    END,
};

static const struct cli_option TAG[] = {
    {'l', "list", CLI_FLAG, NULL, "list the tags (the default without NAME)"},
    {'d', "delete", CLI_FLAG, NULL, "delete the tag"},
    {'f', "force", CLI_FLAG, NULL, "move the tag if it already exists"},
    {0, "if-at", CLI_TEXT, "X", "with --force: exit with 6 unless the tag's source or log_entry is still X"},
    {0, "wait", CLI_FLAG, NULL, "wait until all mounts that follow the tag have switched"},
    {0, "min-mounts", CLI_NUMBER, "N", "like --wait, but exit with 3 unless at least N mounts switch"},
    LOCAL,
    END,
};
static const struct cli_option SHOW[] = {LOCAL, END};

static const struct cli_option TOP[] = {
    {0, "interval", CLI_SECONDS, "S", "seconds between refreshes (default 1)"},
    {0, "once", CLI_FLAG, NULL, "print one screen and exit"},
    {0, "sort", CLI_TEXT, "KEY", "sort by rate (default), size or name"},
    END,
};

const struct cli_verb CLI_VERBS[] = {
    {"up", "", "start this machine's node in the background",
     "Returns when the node is ready. The node's options and REMORA_ variables are remembered, so\n"
     "`remora up` alone restores the node after a reboot. With new options or a new release, the node\n"
     "restarts, and keeps its environment and its mounts. If that fails, the previous options are\n"
     "restored. Only --restart passes on the caller's cloud credentials, and they are never saved.\n\n"
     "--join also takes a token of `remora invite`, a file that has one, or - for standard input.",
     UP, CLI_SETTINGS, 0, cli_verb_up},
    {"down", "", "commit, unmount and stop the node",
     "Refuses while programs use mounts, or if changes would stay uncommitted. The node keeps its data and\n"
     "its options, and `remora up` mounts its volumes again.",
     DOWN, 0, 0, cli_verb_down},
    {"status", "", "show whether the node works, its mounts, and how safe the data is",
     "Also lists what exists only on this machine. Exits with 1 if the node has problems, and with 3 if no\n"
     "node answers.",
     NODE_STATUS, 0, 0, cli_verb_status},
    {"invite", "", "print a command that adds other machines",
     "The command has a token, which admits any number of machines until `remora key revoke` ends it.\n"
     "The first invitation creates the cluster key, and restarts the node on the network under its mounts.\n"
     "With three storage nodes, the volumes survive the loss of any one machine.",
     INVITE, 0, 0, cli_verb_invite},
    {"node", "[OPTION...]", "run a node in the foreground, as in a container or under systemd", NULL, NULL, 0,
     -1, NULL},
    {"keygen", "FILE", "create a cluster key, or derive a credential from one",
     "FILE is created with mode 0600 and is never overwritten. Without --from, it is a new cluster key\n"
     "with full authority. With --from, it is a credential that is scoped to a role and, if --volume is\n"
     "given, to those volumes.",
     KEYGEN, 1, 1, cli_verb_keygen},
    {"wait", "", "wait until the node responds, or a volume is readable or mounted", NULL, WAIT, 0, 0,
     cli_verb_wait},
    {"doctor", "[-- NODE-OPTION...]", "diagnose a node and suggest fixes",
     "Checks keys, store, disk, limits, clocks and storage nodes, and changes nothing. It also tests the\n"
     "ports of up to 16 peers, and exchanges about 2 MiB with each. Exits with 1 if a check fails, with 0\n"
     "if there are only warnings, and with 3 if the node hangs; -q hides the checks that pass. If no node\n"
     "is running, doctor runs the local checks itself: pass the options of `remora node` after \"--\".",
     DOCTOR, 0, -1, cli_verb_doctor},
    {"bench", "[PEER|URL]",
     "measure disk, CPU and network, or a bucket, and name the bottleneck of transfers",
     "The node measures the link to PEER in both directions, hashing, encryption, and writes and uncached\n"
     "reads on its store's disk. It then says what limits a transfer, at what rate, and what to do.\n\n"
     "PEER is a name or store ID from `remora cluster members`. Without PEER, the node picks an online\n"
     "member, or skips the link if there is none.\n\n"
     "The test loads the link, all CPUs and the disk in turn, so run it while both nodes are idle. It obeys\n"
     "rate limits, uses at most a quarter of the free disk space, and leaves no files behind. Exits with 1\n"
     "if a part could not be measured.\n\n"
     "With a URL such as s3://BUCKET/PREFIX, the command instead measures the latency and the throughput\n"
     "of that bucket. It uses this shell's credentials and needs no node. On a fast link it transfers\n"
     "several GiB, which the provider may charge for. It deletes the objects that it writes.",
     BENCH, 0, 1, cli_verb_bench},
    {"bucket check", "URL", "test access to an S3 bucket, and name what is missing",
     "URL is s3://BUCKET, gs://BUCKET or az://ACCOUNT/CONTAINER, with an optional /PREFIX.\n"
     "The command makes every kind of request that a volume makes, with four objects under the\n"
     "prefix, which it deletes again. It prints the result of each probe, the endpoint, the region\n"
     "and the source of the credentials, which come from the cloud's variables and files. It needs\n"
     "no node. Exits with 7 if credentials or permissions are missing or wrong, with 3 if the server is\n"
     "unavailable, and with 5 if the bucket is full.",
     BUCKET_CHECK, 1, 1, cli_verb_bucket_check},
    {"cluster init", "", "bootstrap a cluster with this node (run once)",
     "Fails if a cluster already exists.", NULL, 0, 0, cli_verb_cluster_init},
    {"cluster members", "", "list the nodes of the cluster", NULL, MEMBERS, 0, 0, cli_verb_cluster_members},
    {"cluster status", "", "show volumes, storage nodes, lag and transfers", NULL, STATUS, 0, 0,
     cli_verb_cluster_status},
    {"cluster transfers", "[VOL]", "show active transfers and explain stalls",
     "Lists the file data in transit to each node, with its sources, its throughput and the minimum number\n"
     "of copies. For each stalled transfer, it gives the cause and what to do.",
     NULL, 0, 1, cli_verb_cluster_transfers},
    {"cluster leave", "", "move this node's volumes to other nodes, then stop it",
     "Use this command to remove a node permanently; a node that is merely stopped keeps its volumes. The\n"
     "command reports what it is waiting for.",
     NULL, 0, 0, cli_verb_cluster_leave},
    {"cluster forget", "[NODE...]", "record that the disks of offline nodes are gone for good",
     "A purge waits for every node that may have the volume's data, however long it is offline. Run this\n"
     "command on a storage node after you have wiped or destroyed such a node's disk. NODE is a name or a\n"
     "store id. A forgotten node that returns erases the purged data, and is recorded again.",
     CLUSTER_FORGET, 0, -1, cli_verb_cluster_forget},
    {"cluster recover", "", "make this node the only storage node, after the others were lost permanently",
     "Run this command on one surviving storage node, the one with the newest commits. It shows what may\n"
     "be lost and asks for confirmation. Former storage nodes that return join as new ones, and lose the\n"
     "commits that only they had.",
     CLUSTER_RECOVER, 0, 0, cli_verb_cluster_recover},
    {"dashboard", "[VOLUME]", "open the dashboard in a browser, or print a link to it",
     "The node must have been started with --http. Anyone who has the link can see what you can see. The\n"
     "link is valid until it expires or the node stops.",
     DASHBOARD, 0, 1, cli_verb_dashboard},
    {"top", "", "watch volumes, nodes and transfers",
     "Keys: q quits; r, s and n sort by rate, size and name; Tab shows a single table, which the arrow\n"
     "keys and the space bar scroll. With --json, top prints one line per refresh until it is interrupted,\n"
     "or a single line with --once.",
     TOP, 0, 0, cli_verb_top},
    {"volume create", "NAME", "create a volume",
     "NAME consists of 1 to 64 letters, digits, \"-\", \"_\" or \".\", and cannot be \".\" or \"..\".",
     VOLUME_CREATE, 1, 1, cli_verb_volume_create},
    {"volume list", "", "list the volumes", NULL, VOLUME_LIST, 0, 0, cli_verb_volume_list},
    {"volume info", "[NAME]", "show a volume's size, files, storage nodes and last commit",
     "With --space, it scans this node's store instead, and shows its bytes by reason: current files,\n"
     "tags, open views, pending commits, uncommitted changes, history, pins and cache. Each byte counts\n"
     "for the first of these. Without NAME, --space shows which volumes, tags and histories hold this\n"
     "node's disk, and what frees them.",
     VOLUME_INFO, 0, 1, cli_verb_volume_info},
    {"volume set", "NAME", "change a volume's settings",
     "The settings are stored in the volume and apply on all nodes. `volume info` shows them. All storage\n"
     "nodes of the volume and all members of the control log must run a version of Remora that supports\n"
     "them.",
     VOLUME_SET, 1, 1, cli_verb_volume_set},
    {"volume bucket", "NAME [URL]", "give a volume a bucket, or show how far its bucket lags",
     "URL is s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://ACCOUNT/CONTAINER/PREFIX. The prefix must be\n"
     "empty, and the storage nodes need the bucket's credentials. The storage nodes upload the volume's\n"
     "data in the background, while reads and writes continue. A volume keeps its bucket permanently.\n"
     "After --wait, the volume can be recovered from the bucket alone.",
     VOLUME_BUCKET, 1, 2, cli_verb_volume_bucket},
    {"volume nodes", "VOL [PATH...]", "show which nodes have a version cached, pinned or mounted",
     "Asks all nodes how much they have of these paths, or of the whole version, and names the nodes that\n"
     "did not answer. VOL may be VOL@TAG. With more than 512 files, the shares are estimates.",
     VOLUME_NODES, 1, -1, cli_verb_volume_nodes},
    {"volume voters", "NAME", "show or change the storage nodes of a volume",
     "Identify nodes by name or store ID, as shown by `remora cluster members`. With --set, the command\n"
     "waits until the new storage nodes have copied the volume and taken over. Reads and writes continue\n"
     "meanwhile.",
     VOLUME_VOTERS, 1, 1, cli_verb_volume_voters},
    {"volume verify", "NAME [PATH]", "verify file data and repair corruption",
     "Verifies the data on this node: all files on a storage node of the volume, or the cached files on\n"
     "any other node. Prints each damaged path and whether it was repaired from a peer. Exits with 1 if a\n"
     "file could not be repaired. If the volume has a bucket, a storage node also reads the data in the\n"
     "bucket back, and uploads missing or wrong objects again from nodes that have the data.",
     VERIFY, 1, 2, cli_verb_volume_verify},
    {"volume fsck", "NAME", "check a volume's metadata and file data on this node",
     "Compares the volume's metadata with its log, reads the log commit by commit, and then verifies all\n"
     "files as `volume verify` does. A bucket is listed and compared with the volume, but not read back.",
     VERIFY, 1, 1, cli_verb_volume_fsck},
    {"volume gc", "[NAME]", "delete unreferenced data on this node, or in a volume's bucket",
     "Deletes file data that no volume references, and evicts the data of volumes for which this node is\n"
     "only a cache. Evicted data is fetched again when it is next read. With --history, the storage nodes\n"
     "of a volume free its overwritten and deleted versions now, except for tagged data, lost versions,\n"
     "open files and what open views show. Freed versions cannot be restored. With NAME, the command\n"
     "instead collects the garbage in that volume's bucket now, as the storage nodes do periodically.\n\n"
     "A deleted volume keeps its data for a day. With --deleted, all nodes free the deleted volumes called\n"
     "NAME now, or else all that have no bucket. The command lists them, and asks for confirmation.",
     GC, 0, 1, cli_verb_volume_gc},
    {"volume break-lease", "NAME NODE", "stop keeping old versions for the files that a node has open",
     "The storage nodes keep the data of every file that a node has open, even after the file was\n"
     "replaced. If that blocks a commit, the error names the node. This command ends that node's leases\n"
     "in the volume. Its programs may then fail to read the files that they have open now, which for a\n"
     "mapped file is a SIGBUS. Files that they open later get new leases. NODE is a name or a store ID.",
     NULL, 2, 2, cli_verb_volume_break_lease},
    {"volume clone", "VOL[@X] NEW", "create a volume as a copy of a volume or version, without copying data",
     "The clone has the files of VOL, but neither its history nor its tags, and is independent of it\n"
     "afterwards. It gets the storage nodes of VOL if they are online, so that no file data is\n"
     "transferred. If the command fails, the new volume is deleted. If VOL has a bucket, the clone gets a\n"
     "new prefix beside that of VOL, and the server copies the objects, unless either bucket is\n"
     "encrypted.",
     VOLUME_CLONE, 2, 2, cli_verb_volume_clone},
    {"volume rename", "NAME NEW", "rename a volume",
     "The volume keeps its ID. Asks for confirmation unless -y is given.", VOLUME_RENAME, 2, 2,
     cli_verb_volume_rename},
    {"volume delete", "NAME", "delete a volume",
     "The volume can be undeleted for one day, and keeps its disk space until then, or until `volume gc\n"
     "--deleted`. Asks for confirmation unless -y is given.",
     VOLUME_DELETE, 1, 1, cli_verb_volume_delete},
    {"volume undelete", "NAME", "restore a deleted volume", NULL, NULL, 1, 1, cli_verb_volume_undelete},
    {"volume recover", "NAME", "recover a volume from its bucket",
     "Creates the volume, with its tags and history, from the newest recovery point. File data is fetched\n"
     "when it is read. Run it on a storage node that has the bucket's credentials. A former owner of the\n"
     "prefix becomes read-only.",
     VOLUME_RECOVER, 1, 1, cli_verb_volume_recover},
    {"ls", "VOL [PATH]", "list a directory",
     "Prints only paths, one per line, if standard output is not a terminal.", LS, 1, 2, cli_verb_ls},
    {"put", "VOL LOCAL [REMOTE]", "upload a file or directory to a volume, as one commit",
     "REMOTE defaults to \"/\". If it ends in \"/\", the name of LOCAL is appended; otherwise it is the new\n"
     "name. LOCAL can be \"-\" for standard input. Directories are uploaded recursively, preserving "
     "symbolic\n"
     "and hard links, special files, modes, owners, times, extended attributes and holes. If LOCAL itself\n"
     "is a symbolic link, it is followed. If any file already exists, nothing is uploaded unless -f is\n"
     "given. A file replaces a directory only with --delete.\n\n"
     "Paths that match --exclude, or a .remoraignore file in a parent directory, are neither uploaded nor\n"
     "deleted.\n\n"
     "With --from-command, the output of COMMAND becomes the file REMOTE, but only if COMMAND succeeds. A\n"
     "pipe into `put VOL - REMOTE` cannot tell a producer that failed from one that finished.",
     PUT, 2, -1, cli_verb_put},
    {"get", "VOL REMOTE [LOCAL]", "download a file or directory from a volume",
     "LOCAL defaults to \".\", and can be \"-\" for standard output. If LOCAL is an existing directory, the\n"
     "download is placed inside it under its own name (the volume's name, for the root); otherwise LOCAL\n"
     "is the new name. Files are written under a temporary name, verified and renamed. Data that was\n"
     "fetched before an interruption stays on the node and is not fetched again.",
     GET, 2, 3, cli_verb_get},
    {"cat", "VOL PATH...", "write files to standard output", NULL, CAT, 2, -1, cli_verb_cat},
    {"stat", "VOL PATH...", "show the metadata of paths", NULL, STAT, 2, -1, cli_verb_stat},
    {"du", "VOL [PATH]", "show the size of each directory", "A file with several hard links counts once.", DU,
     1, 2, cli_verb_du},
    {"mkdir", "VOL PATH...", "create directories, as one commit", NULL, MKDIR, 2, -1, cli_verb_mkdir},
    {"mv", "VOL SRC... DST", "rename, or move into a directory, as one commit", NULL, MV, 3, -1, cli_verb_mv},
    {"rm", "VOL PATH...", "delete files or directories, as one commit",
     "If any path is missing, nothing is deleted.", RECURSIVE, 1, -1, cli_verb_rm},
    {"cp", "VOL SRC... DST", "copy within or between volumes, as one commit",
     "Symbolic links are copied as links. An existing file is replaced; its other hard links keep the old\n"
     "data. No file data is copied within a volume.\n\n"
     "If DST is a directory, SRC is copied into it; SRC/. means all entries of SRC. With --delete, DST\n"
     "itself becomes the copy, unless it ends in \"/\".\n\n"
     "`cp SRC[@X]:PATH... DST:PATH` copies from another volume or from a version. The storage nodes of\n"
     "DST fetch only the file data that they do not have.",
     CP, 3, -1, cli_verb_cp},
    {"checkout", "VOL[:SUB] DIR", "copy a volume to a plain read-only tree; needs no privileges",
     "DIR becomes a symbolic link to a complete generation of the tree, which is stored in .NAME.remora\n"
     "next to it and is read at disk speed. An atomic rename switches to a new generation, and an old one\n"
     "is deleted once no program has it open. Share the parent of DIR with other containers, not DIR\n"
     "itself. Treat the tree as read-only: anything written to it is lost with its generation.",
     CHECKOUT, 2, 2, cli_verb_checkout},
    {"import", "VOL SOURCE [PATH]", "download from Hugging Face, S3 or a URL, as one commit",
     "SOURCE is hf://[datasets/]OWNER/NAME[@REVISION], s3://BUCKET/PREFIX, gs://BUCKET/PREFIX,\n"
     "az://ACCOUNT/CONTAINER/PREFIX, file:///PATH or an https:// URL. Its files go into the directory\n"
     "PATH (default \"/\"), and replace files of the same name. A single file becomes PATH, unless that\n"
     "ends in \"/\". The command uses your own credentials: HF_TOKEN or the token file, HF_ENDPOINT, and\n"
     "those of AWS, Google Cloud or Azure (docs/guides/models.md).\n\n"
     "Only files that have changed are downloaded, and an interrupted import resumes. If several processes\n"
     "in the cluster run the same import, one downloads and the others wait for it.\n\n"
     "With --hub-cache, --delete removes only the other revisions of this repository.",
     IMPORT, 2, -1, cli_verb_import},
    {"refresh", "VOL", "list the origin of a volume again",
     "A storage node lists the bucket or the Hub repository with its own credentials, and commits what has\n"
     "changed. A failed listing commits nothing. Keys that cannot be files are skipped and reported.\n"
     "Mounts show the result after `remora reload`, or at once with --follow.",
     NULL, 1, 1, cli_verb_refresh},
    {"export", "VOL[:SUB] URL", "write files to an S3 bucket as plain objects",
     "URL is s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://ACCOUNT/CONTAINER/PREFIX.\n"
     "A directory's files are written under PREFIX. A single file becomes the\n"
     "object PREFIX, or keeps its name if URL ends with a slash. VOL@TAG exports an earlier version.\n"
     "Objects that an earlier export wrote with the same data are skipped, and no object is deleted.\n"
     "Symbolic links within the volume are followed, and others are skipped with a warning.\n"
     "The command uses your own credentials (docs/guides/export.md).",
     EXPORT, 2, 3, cli_verb_export},
    {"warm", "VOL [PATH...]", "prefetch files to this node",
     "Prefetches the given paths, or the whole volume, as of the latest commit. If the files do not all\n"
     "fit on this node, the command fails before it fetches anything. Warmed files can be evicted later;\n"
     "use `remora pin` to keep them. Symbolic links within the volume are followed.",
     WARM, 1, -1, cli_verb_warm},
    {"pin", "[VOL [PATH...]]", "keep files cached on this node or on a pool, or list pins",
     "Prefetches the files at these paths and never evicts them. The same applies to data that later\n"
     "commits write there. Pins persist across restarts. Without arguments, lists this node's pins and\n"
     "those of all pools. Symbolic links are followed, also after a commit has changed them.\n\n"
     "With --pool, the cluster stores the pin, which needs a full credential. The pin of a pool yields to\n"
     "writes and to open files. --wait then waits for all live nodes of the pool, and names those that are\n"
     "not ready. It exits with 1 if a node is full, refused or stalled, and with 3 if too few are ready.",
     PIN, 0, -1, cli_verb_pin},
    {"unpin", "VOL [PATH...]", "remove pins",
     "Removes the pins at and under the given paths, or all pins of the volume if no path is given.", UNPIN,
     1, -1, cli_verb_unpin},
    {"evict", "VOL [PATH...]", "evict cached data from this node",
     "Evicts the cached data of a volume or of some of its paths. Data that this node keeps as a storage\n"
     "node, and data that is pinned, in use or uncommitted, is kept. While a majority of the storage\n"
     "nodes is offline, nothing is evicted, because this node may have the only copy. Evicted data is\n"
     "fetched again when it is next read.",
     NULL, 1, -1, cli_verb_evict},
    {"run", "-v VOL:DIR[:...]... [--] COMMAND...", "run a program with volumes mounted for it",
     RUN_MODES
     "\n"
     "After a failure in the mode success, the changes stay on this machine, under a label that the last\n"
     "line of output names.\n\n"
     "VOL can be s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://ACCOUNT/CONTAINER/PREFIX, hf://OWNER/NAME or\n"
     "file:///PATH, which the node reads in place with its credentials. On a terminal, the last row shows\n"
     "the progress of a slow download; --quiet omits it.\n\n"
     "URLs and tags are read-only. If a program writes temporary files beside its data, add :scratch.\n\n"
     "The volumes are mounted in a private namespace that other programs cannot see, which needs no\n"
     "privileges. If you have no permission to mount, setuid programs such as sudo gain no privileges\n"
     "there.\n\n"
     "Processes that outlive the program, as after `ray start`, keep the volumes until they end. With\n"
     ":commit=success, their later files are not published.\n\n"
     "With --s3, which needs neither -v nor FUSE, the program's S3 clients read one snapshot of each SOURCE\n"
     "through the node. s3://BUCKET/PREFIX keeps its bucket and keys, VOL or VOL@TAG is the bucket VOL, and\n"
     "NAME=URL is the bucket NAME. The program's AWS variables are replaced, so it can neither write to S3\n"
     "nor read other buckets.\n\n"
     "The exit code is the program's: 128 plus the signal number if a signal killed it, or 127 if it was\n"
     "not found.",
     RUN, 1, CLI_COMMAND, cli_verb_run},
    {"discard", "[VOL]", "discard or list the uncommitted changes of views",
     "Discards uncommitted changes, such as those left by a failed `remora run`. Asks for confirmation\n"
     "unless -y is given. Without VOL, lists the uncommitted changes on this node, with their size and the\n"
     "time of the last write.",
     DISCARD, 0, 1, cli_views_discard},
    {"mount", "VOL[:SUB] DIR", "mount a volume, or one of its subdirectories",
     "Any program can use the mount. DIR is created if it does not exist. Other nodes see local changes\n"
     "after a commit (`remora commit DIR`), and the mount shows their commits after a reload\n"
     "(`remora reload DIR`), or at once with --follow.\n\n"
     "VOL can be s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://ACCOUNT/CONTAINER/PREFIX, hf://OWNER/NAME or\n"
     "file:///PATH, which the node reads in place with its credentials.\n\n"
     "--timeout also applies to the programs that use the mount: a read whose data is unreachable waits\n"
     "that long, and then fails. For a mapped file, a failed read is a SIGBUS. By default, reads wait\n"
     "10 minutes in read-only and scratch mounts, and 30 s in others.",
     MOUNT, 2, 2, cli_verb_mount},
    {"mounts", "", "list the mounts that the node serves", MOUNTS_MODES, NULL, 0, 0, cli_verb_mounts},
    {"umount", "DIR", "unmount a volume",
     "Commits the mount's changes, unless it was mounted with --commit manual. The command also works if\n"
     "the node that served the mount has exited, or does not respond within --timeout.",
     UMOUNT, 1, 1, cli_verb_umount},
    {"commit", "VOL|DIR", "publish the changes in a mount or other view",
     "VOL selects the volume's view that is mounted on this node or has uncommitted changes. If there are\n"
     "several, the command fails and shows how to select each one.\n"
     "\n"
     "With --group, the command waits for the other ranks, publishes all their changes or none, and reloads\n"
     "the view. --timeout then limits that wait, and its default is 10 minutes.",
     COMMIT, 1, 1, cli_views_commit},
    {"reload", "VOL|DIR", "move a view to the latest commit, and print what changed", NULL, VIEW, 1, 1,
     cli_views_reload},
    {"watch", "VOL [PATH]", "print changes as they are committed",
     "Prints a line for each path that is added (A), modified (M) or deleted (D), until it is interrupted.\n"
     "For VOL@TAG it prints the differences whenever the tag moves. A line with ! means that changes at or\n"
     "below its path can no longer be listed. The command continues after a restart of the node.",
     WATCH, 1, 2, cli_verb_watch},
    {"hold", "VOL|DIR", "pause a view's background commits while you prepare a set of files",
     "A mount with --follow does not reload while it is held.", HOLD, 1, 1, cli_views_hold},
    {"log", "VOL [PATH]", "list the commits, or the versions of a file, newest first",
     "Fails without a quorum, because newer commits might be missing. --local lists the commits that this\n"
     "node knows, including pending ones. To read a version, pass `--at COMMIT` to `cat`, `get` or `stat`.\n"
     "A commit is listed with its time, its node, the paths and bytes that it changed, its ID (COMMIT), its\n"
     "user, and the first line of its message. VOL@COMMIT is the whole volume as of that commit.",
     LOG, 1, 2, cli_verb_log},
    {"show", "VOL [COMMIT]", "show a commit's message and the paths that it changed",
     "The commit can also be given as VOL@COMMIT, or as VOL@TIME for the last commit up to that time. An ID\n"
     "can be abbreviated to 4 or more digits. For the target of @current, it shows the tag and its source.",
     SHOW, 1, 2, cli_verb_show_commit},
    {"diff", "VOL[@A] VOL[@B] [PATH]", "list the paths that differ between two versions or volumes",
     "Each line has a letter and a path: A (added in the second), D (deleted), M (data or type modified),\n"
     "or U (only mode, owner, time or extended attributes updated). Directories end in \"/\". No file data\n"
     "is read. The exit code is 0 whether or not there are differences.",
     DIFF, 2, 3, cli_verb_diff},
    {"restore", "VOL [PATH...]", "restore a version, or deleted or overwritten files, as one commit",
     "`restore VOL@X [PATH]` makes the volume, or PATH, equal to version X. This deletes the files that X\n"
     "does not have. The state before the restore stays in the history.\n\n"
     "`restore VOL PATH...` restores single paths.\n"
     "Without --at, restores the previous state: the last version of a deleted file, the previous version\n"
     "of an overwritten file, or what a deleted directory contained at its removal, except entries that\n"
     "exist again. `rm -r` in a mount counts as one removal. It warns if it skips an empty version.\n"
     "No file data is copied. `remora log VOL PATH` lists the retained versions of a file.",
     RESTORE, 1, -1, cli_verb_restore},
    {"purge", "VOL [PATH]", "erase a file and all its versions from all nodes and the bucket",
     "A purge cannot be undone. If tags, other volumes or other paths have the same data, the command lists\n"
     "them and needs --force. It waits up to ten minutes, or for --timeout, and exits with 4 unless all\n"
     "nodes have confirmed and the bucket is clean. Offline nodes purge when they return.",
     PURGE, 1, 2, cli_verb_purge},
    {"tag", "VOL[@X] [NAME]", "save a version of a volume under a name, or list or delete tags",
     "A tag is an immutable copy of the volume's latest committed tree, or of the version X. It copies no\n"
     "file data, and keeps its data whatever the retention. Read it as VOL@NAME, wherever a volume is "
     "read.\n\n"
     "NAME consists of 1 to 128 letters, digits, \".\", \"_\", \"+\" or \"-\", starts with a letter or a "
     "digit,\n"
     "and cannot look like a commit ID or a time. The list has only names if standard output is not a\n"
     "terminal.",
     TAG, 1, 2, cli_verb_tag},
    {"key list", "[FILE]", "list the credentials in use, or those in a key file",
     "The list has the credentials of all nodes, their issuers, and the revoked credentials. With FILE,\n"
     "the command needs no node.",
     NULL, 0, 1, cli_verb_key_list},
    {"key revoke", "ID|FILE", "revoke a credential and all that derive from it",
     "ID is from `key list`; its first 8 digits are enough for a credential in use. A revocation cannot be\n"
     "undone. Exits with 1 if a running node is too old to enforce it, and with 4 if a running node has\n"
     "not confirmed it within ten seconds. Offline nodes get it when they return. FILE is a key file with\n"
     "one credential. A token of `remora invite` can stand in its place.",
     KEY_REVOKE, 1, 1, cli_verb_key_revoke},
    {"audit", "[VOL [PATH]]", "print or verify this node's audit log",
     "`remora volume set VOL --audit` enables auditing. Each node records the accesses that it serves.\n"
     "Records are printed oldest first, and with --json as one object per line. --verify exits with 1 if\n"
     "records were edited or removed, and with 3 if no majority of the storage nodes answers.",
     AUDIT, 0, 2, cli_verb_audit},
    {"store rekey", "DIR OLD NEW", "rotate the key of an encrypted data directory",
     "DIR is the node's --data. OLD and NEW are key files from `remora keygen --encryption`. The data is\n"
     "not rewritten, and the node may keep running. Keep both files until the command has succeeded.",
     NULL, 3, 3, cli_verb_store_rekey},
    {"store unlock", "DIR FILE", "make the encrypted data directory of a stopped node readable",
     "FILE is the node's --encrypt-key. The store is then readable in DIR/encrypted.", STORE_UNLOCK, 2, 2,
     cli_verb_store_unlock},
    {"store lock", "DIR", "remove the key of an encrypted data directory from the kernel",
     "A node does this when it stops gracefully. Use this command after a crash or `store unlock`.", NULL, 1,
     1, cli_verb_store_lock},
    {"version", "", "print the version", NULL, NULL, 0, 0, cli_verb_version},
    {"help", "[COMMAND...]", "show this overview, or the help for a command", NULL, NULL, 0, 2,
     cli_verb_help},
};
const size_t CLI_VERBS_N = sizeof CLI_VERBS / sizeof CLI_VERBS[0];
