/* plan: one run of a simulated cluster, written out: its settings, and steps at their times, each a piece of
 * work or a fault.
 *
 * A seed draws a plan (plan_draw); a plan can be run (run.h), printed and read again (text.h), and cut down
 * to what matters (shrink.h). Whatever happens by chance while it runs comes from the seed among its
 * settings. A fault lasts for a time that its step names and is then over, so that any step can be taken out
 * and what is left is still a plan. What a step takes is in one table, which drives the printing, the reading
 * and the shrinking. */
#ifndef SIM_PLAN_PLAN_H
#define SIM_PLAN_PLAN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define PLAN_NODES_MAX    63      /* a set has a bit for each */
#define PLAN_FILL_SIMILAR 1000000 /* All greater fills resemble each other, so they travel as differences. */
#define PLAN_VOLUMES_MAX  4
#define PLAN_STEPS_MAX    100000   /* no use for more; a plan that is read is from anywhere */
#define PLAN_MS_MAX       86400000 /* a day */
#define PLAN_BYTES_MAX    (8 << 20)

#define PLAN_NEWCOMERS_MAX 3
#define PLAN_NEWCOMER_TAG  1 /* the name of the tag that they read */
enum { PLAN_PEEK_HEAD, PLAN_PEEK_TAG, PLAN_PEEK_RELOADED_TAG };

/* Few paths, so that writers meet: some are below others. */
#define PLAN_PATHS_N 10
extern const char *const PLAN_PATHS[PLAN_PATHS_N];

/* X(SYMBOL, name, min, max, usual, meaning). With slower links and disks, all the time, a control log may
 * find no leader within its time-outs; with less patience, commits end before a restart is noticed. */
#define PLAN_SETTINGS(X)                                                                                     \
    X(SEED, "seed", 0, INT64_MAX, 1, "of all that happens by chance")                                        \
    X(NODES, "nodes", 1, PLAN_NODES_MAX, 3, "in the cluster")                                                \
    X(FOUNDERS, "founders", 1, 5, 3, "of them, the first ones; all others are caches")                       \
    X(CANDIDATES, "candidates", 0, PLAN_NODES_MAX, 0,                                                        \
      "nodes that may vote: the first ones; 0: founders only")                                               \
    X(CHANGES, "changes", 0, 1, 0, "whether voters are added and replaced by themselves, after seconds")     \
    X(VOLUMES, "volumes", 1, PLAN_VOLUMES_MAX, 1,                                                            \
      "that are there from the beginning, with a view on each node")                                         \
    X(DELAY_MIN, "delay-min", 0, 100, 1, "ms that a message takes at least")                                 \
    X(DELAY_MAX, "delay-max", 1, 200, 10, "ms that it takes at most, unless it straggles")                   \
    X(SYNC_MIN, "sync-min", 0, 100, 1, "ms that a sync takes at least")                                      \
    X(SYNC_MAX, "sync-max", 1, 200, 15, "ms that it takes at most")                                          \
    X(PATIENCE, "patience", 500, 600000, 3000, "ms without progress after which a commit or a reload ends")  \
    X(SNAPSHOT, "snapshot", 0, 100000, 0, "entries of the control log before a snapshot; 0: as shipped")     \
    X(LOG, "log", 0, INT64_MAX, 0, "bytes of a volume's log before images take its place; 0: as shipped")    \
    X(BUNDLE, "bundle", 0, 1 << 20, 0, "bytes of metadata from which the swarm carries it; 0: as shipped")   \
    X(FLOOR, "floor", 0, PLAN_MS_MAX, 0, "ms after which a stamp is too old to be minted; 0: as shipped")    \
    X(HISTORY, "history", 0, PLAN_MS_MAX, 0, "ms that superseded versions are kept; 0: as shipped")          \
    X(LEASE, "lease", 0, PLAN_MS_MAX, 0,                                                                     \
      "ms that voters keep the proposal of a silent writer; 0: as shipped")                                  \
    X(GROUP, "group", 0, 1, 0, "all nodes form a cache group")                                               \
    X(FREES, "frees", 0, 1, 0, "full voters free history, and so does every reload step")                    \
    X(EARLY, "early", 0, 1, 0, "the data of large files leaves before their commits")                        \
    X(SCOPED, "scoped", 0, 1, 0, "caches have scoped credentials, so voters challenge their commits")        \
    X(NEWCOMERS, "newcomers", 0, PLAN_NEWCOMERS_MAX, 0,                                                      \
      "the last nodes begin without views, and read in small slices")                                        \
    X(HIDDEN, "hidden", 0, PLAN_NODES_MAX, 0, "the last so many caches are behind NAT")                      \
    X(NATS, "nats", 1, PLAN_NODES_MAX, 1, "among which these caches are spread")                             \
    X(LANS, "lans", 1, PLAN_NODES_MAX, 1, "separate networks behind each NAT")                               \
    X(LOCKS, "locks", 0, 100, 15, "per cent of the seeds whose plans have programs that take file locks")    \
    X(SCATTERED, "scattered", 0, 1, 0, "a seed's plan also has large files, which are read by leaves")       \
    X(SHARED_TAGS, "shared-tags", 0, 1, 0, "volumes have shared tags")                                       \
    X(TAG_TIMES, "tag-times", 0, 1, 0, "moves of tags keep the times of unchanged paths")                    \
    X(PURGE_ROUNDS, "purge-rounds", 0, 1, 0,                                                                 \
      "a purge goes on after its first commit, until nothing is left")                                       \
    X(FAULTS, "faults", 0, 1, 1, "a seed's plan keeps the faults that were drawn for it")                    \
    X(BUCKET, "bucket", 0, 1, 0, "there is an object store; the settings below need it")                     \
    X(ATTACHED, "attached", 0, 1, 1, "volumes have a bucket from the beginning")                             \
    X(DIRECT, "direct", 0, PLAN_BYTES_MAX, 32768, "bytes of new data from which a writer uploads")           \
    X(OBJECT, "object", 1, PLAN_BYTES_MAX, 2 << 20, "bytes of a usual object")                               \
    X(SLOW_DISK, "slow-disk", 0, 1000, 0,                                                                    \
      "ms that a disk takes at most for a chunk or a slice; 0: no write-behind")                             \
    X(ARCHIVE, "archive", 100, PLAN_MS_MAX, 2000, "ms between recovery points")                              \
    X(GRACE, "grace", 4000, PLAN_MS_MAX, 10000, "ms of the grace period, and between collections")           \
    X(UNDELETE, "undelete", 0, PLAN_MS_MAX, 0, "ms until a deleted volume expires; 0: as shipped")           \
    X(ORIGIN, "origin", 0, 100, 15, "per cent of the seeds whose plans have a volume with an origin")

enum plan_setting {
#define X(symbol, ...) SETTING_##symbol,
    PLAN_SETTINGS(X)
#undef X
        SETTINGS_N
};

/* What the ranks of a race in shared views contest (race.h). */
#define PLAN_RANKS_MAX 8
enum plan_race {
    PLAN_RACE_CREATE,
    PLAN_RACE_LINK,
    PLAN_RACE_NOREPLACE,
    PLAN_RACE_RENAME,
    PLAN_RACE_CHMOD,
    PLAN_RACE_MOVE,
    PLAN_RACE_APPEND,
    PLAN_RACE_OVERWRITE,
    PLAN_RACES
};

/* What a program does in the step `rival` (rivals.c). */
enum plan_deed { PLAN_DEED_APPEND, PLAN_DEED_SAVE, PLAN_DEED_CHMOD, PLAN_DEED_COMMIT, PLAN_DEED_RELOAD };

/* What a program does in the step `linked` (links.c). */
enum plan_act {
    PLAN_ACT_WRITE,
    PLAN_ACT_LINK,
    PLAN_ACT_REMOVE,
    PLAN_ACT_RENAME,
    PLAN_ACT_COMMIT,
    PLAN_ACT_RELOAD
};
#define PLAN_QUOTA_AMPLE INT32_MAX /* It refuses nothing that a plan writes. */

/* X(SYMBOL, name, min, max) of what steps take. */
#define PLAN_FIELDS(X)                                                                                       \
    X(NODE, "node", 0, PLAN_NODES_MAX - 1)                                                                   \
    X(OF, "of", 0, PLAN_NODES_MAX - 1)                                                                       \
    X(NODES, "nodes", 1, INT64_MAX)                                                                          \
    X(FROM, "from", 1, INT64_MAX)                                                                            \
    X(TO, "to", 1, INT64_MAX)                                                                                \
    X(VOLUME, "volume", 0, PLAN_VOLUMES_MAX - 1)                                                             \
    X(NAME, "name", 0, PLAN_VOLUMES_MAX - 1)                                                                 \
    X(PATH, "path", 0, PLAN_PATHS_N - 1)                                                                     \
    X(TARGET, "target", 0, PLAN_PATHS_N - 1)                                                                 \
    X(BYTES, "bytes", 0, PLAN_BYTES_MAX)                                                                     \
    X(FILL, "fill", 0, UINT32_MAX)                                                                           \
    X(CHUNK, "chunk", 0, 1000)                                                                               \
    X(CHUNKS, "chunks", 1, 8)                                                                                \
    X(OPERATION, "operation", 1, 1000)                                                                       \
    X(SIZE, "size", 1, INT32_MAX)                                                                            \
    X(FOR, "for", 1, PLAN_MS_MAX)                                                                            \
    X(WRITE, "write", 1, 1000)                                                                               \
    X(PLACE, "place", 0, UINT32_MAX)                                                                         \
    X(MORE, "more", 1, 60000)                                                                                \
    X(OFFSET, "offset", -PLAN_MS_MAX, PLAN_MS_MAX)                                                           \
    X(LOSS, "loss", 0, 100)                                                                                  \
    X(DOUBLE, "double", 0, 100)                                                                              \
    X(LATE, "late", 0, 100)                                                                                  \
    X(RATE, "rate", 1, 1000000)                                                                              \
    X(HOW, "how", 0, 2)                                                                                      \
    X(RACE, "kind", 0, PLAN_RACES - 1)                                                                       \
    X(DEED, "deed", 0, PLAN_DEED_RELOAD)                                                                     \
    X(ACT, "act", 0, PLAN_ACT_RELOAD)                                                                        \
    X(RANKS, "ranks", 1, 256)                                                                                \
    X(RANK, "rank", 0, 255)

enum plan_field {
#define X(symbol, ...) FIELD_##symbol,
    PLAN_FIELDS(X)
#undef X
        FIELDS_N
};

/* X(SYMBOL, name, meaning, its fields in order); faults from STOP on */
#define PLAN_KINDS(X)                                                                                        \
    X(PUT, "put", "a file is written in the node's view of the volume", FIELD_NODE, FIELD_VOLUME,            \
      FIELD_PATH, FIELD_BYTES, FIELD_FILL)                                                                   \
    X(BULK, "bulk", "a thousand small files are written at once", FIELD_NODE, FIELD_VOLUME, FIELD_FILL)      \
    X(REMOVE, "remove", "a file or an empty directory goes", FIELD_NODE, FIELD_VOLUME, FIELD_PATH)           \
    X(RENAME, "rename", "a path gets another name", FIELD_NODE, FIELD_VOLUME, FIELD_PATH, FIELD_TARGET)      \
    X(COMMIT, "commit", "what the view has written is published", FIELD_NODE, FIELD_VOLUME)                  \
    X(JOIN, "join", "a rank calls the group commit of that name", FIELD_NODE, FIELD_VOLUME, FIELD_NAME,      \
      FIELD_RANKS, FIELD_RANK)                                                                               \
    X(CANCEL, "cancel", "the rank that last joined on the view goes away", FIELD_NODE, FIELD_VOLUME)         \
    X(WITHDRAW, "withdraw", "the view's commit is not wanted any more", FIELD_NODE, FIELD_VOLUME)            \
    X(RELOAD, "reload", "the view shows what is newest", FIELD_NODE, FIELD_VOLUME)                           \
    X(READ, "read", "a file's bytes are wanted", FIELD_NODE, FIELD_VOLUME, FIELD_PATH)                       \
    X(RANGE, "range", "some chunks of a file are read; the first wraps around its end", FIELD_NODE,          \
      FIELD_VOLUME, FIELD_PATH, FIELD_CHUNK, FIELD_CHUNKS)                                                   \
    X(KEEP, "keep", "a program opens a file, and never closes it", FIELD_NODE, FIELD_VOLUME, FIELD_PATH)     \
    X(OPEN, "open", "the node opens its view of the volume", FIELD_NODE, FIELD_VOLUME)                       \
    X(CREATE, "create", "a volume is created, if it is missing", FIELD_NODE, FIELD_VOLUME)                   \
    X(RETITLE, "retitle", "a volume takes another's name, if it is free", FIELD_NODE, FIELD_VOLUME,          \
      FIELD_NAME)                                                                                            \
    X(DELETE, "delete", "a volume is deleted", FIELD_NODE, FIELD_VOLUME)                                     \
    X(UNDELETE, "undelete", "a deleted volume is back", FIELD_NODE, FIELD_VOLUME)                            \
    X(VOTERS, "voters", "a volume gets these voters", FIELD_NODE, FIELD_VOLUME, FIELD_NODES)                 \
    X(COMMIT_IF, "commit-if", "the view commits under a condition: 0 ordered, 1 unchanged, 2 tree",          \
      FIELD_NODE, FIELD_VOLUME, FIELD_HOW)                                                                   \
    X(CLAIM, "claim", "if a file is unchanged, it is written (0) or removed (1), or another is written (2)", \
      FIELD_NODE, FIELD_VOLUME, FIELD_NAME, FIELD_HOW)                                                       \
    X(ABANDON, "abandon", "the view's writer dies (0), ends gracefully (1), or dies and gets an heir (2)",   \
      FIELD_NODE, FIELD_VOLUME, FIELD_HOW)                                                                   \
    X(COMMIT_AUTO, "commit-auto", "the view commits although no user has asked", FIELD_NODE, FIELD_VOLUME)   \
    X(RIVAL, "rival",                                                                                        \
      "a view of its own appends (0), saves (1), sets a mode (2), commits (3) or reloads (4)", FIELD_NODE,   \
      FIELD_VOLUME, FIELD_DEED)                                                                              \
    X(LINKED, "linked",                                                                                      \
      "a view of its own writes (0), links (1), removes (2), renames (3), commits (4) or reloads (5)",       \
      FIELD_NODE, FIELD_ACT, FIELD_PATH, FIELD_TARGET, FIELD_BYTES)                                          \
    X(LIMIT, "limit", "the first volume gets a quota of so many bytes", FIELD_NODE, FIELD_SIZE)              \
    X(RACE, "race", "ranks on the node and on these others race in shared views", FIELD_NODE, FIELD_NODES,   \
      FIELD_VOLUME, FIELD_RACE, FIELD_BYTES)                                                                 \
    X(TAG, "tag", "a tag is set to what the view shows", FIELD_NODE, FIELD_VOLUME, FIELD_NAME)               \
    X(PEEK, "peek",                                                                                          \
      "a path is read without waiting for the map: 0 in the volume, 1 in a tag, 2 with a reload",            \
      FIELD_NODE, FIELD_PATH, FIELD_HOW)                                                                     \
    X(UNTAG, "untag", "a tag is deleted", FIELD_NODE, FIELD_VOLUME, FIELD_NAME)                              \
    X(ATTACH, "attach", "a volume gets its bucket", FIELD_NODE, FIELD_VOLUME)                                \
    X(FLUSH, "flush", "the node waits until the bucket has all commits", FIELD_NODE, FIELD_VOLUME)           \
    X(COLLECT, "collect", "the bucket's garbage is collected now", FIELD_NODE, FIELD_VOLUME)                 \
    X(ERASE, "erase", "a volume is deleted, and its objects are erased when it expires", FIELD_NODE,         \
      FIELD_VOLUME)                                                                                          \
    X(FREE_DELETED, "free-deleted", "a deleted volume is freed before its day ends", FIELD_NODE,             \
      FIELD_VOLUME)                                                                                          \
    X(OBJECT, "object", "an object of the origin is written (0) or deleted", FIELD_PLACE, FIELD_BYTES,       \
      FIELD_HOW)                                                                                             \
    X(LIST, "list", "the node refreshes the origin's volume, in one commit (0) or in many", FIELD_NODE,      \
      FIELD_HOW)                                                                                             \
    X(LOAD, "load", "the node reloads that volume, and reads an object from a chunk on", FIELD_NODE,         \
      FIELD_PLACE, FIELD_CHUNK)                                                                              \
    X(SECRET, "secret", "a file that purges erase is written", FIELD_NODE, FIELD_VOLUME, FIELD_BYTES)        \
    X(PURGE, "purge", "that file is purged with all its versions", FIELD_NODE, FIELD_VOLUME)                 \
    X(LOCK, "lock", "a program locks some bytes for so many ms; the bits of fill say how", FIELD_NODE,       \
      FIELD_CHUNK, FIELD_CHUNKS, FIELD_FILL, FIELD_MORE)                                                     \
    X(SCATTER, "scatter", "bytes at an offset are read by leaves, from a file (0) or from the first object", \
      FIELD_NODE, FIELD_PATH, FIELD_PLACE, FIELD_BYTES, FIELD_HOW)                                           \
    /* Faults: all from here on. */                                                                          \
    X(STOP, "stop", "processes end in order, telling the others", FIELD_NODES, FIELD_FOR)                    \
    X(KILL, "kill", "processes die; their disks lose nothing", FIELD_NODES, FIELD_FOR)                       \
    X(POWER, "power", "machines lose power, and what was not synced", FIELD_NODES, FIELD_FOR)                \
    X(DIE, "die", "power is lost at that write to the log", FIELD_NODE, FIELD_WRITE, FIELD_FOR)              \
    X(WIPE, "wipe", "a machine comes back with an empty disk", FIELD_NODE, FIELD_FOR)                        \
    X(BACK, "back", "afterwards a disk is as it was at the beginning", FIELD_NODE, FIELD_FOR)                \
    X(CLONE, "clone", "a node starts with a copy of another's disk, while that one runs", FIELD_NODE,        \
      FIELD_OF)                                                                                              \
    X(ROTTEN, "rotten", "a record of the log is damaged; the disk is replaced", FIELD_NODE, FIELD_PLACE,     \
      FIELD_FOR)                                                                                             \
    X(FULL, "full", "that write to the log fails for want of room", FIELD_NODE, FIELD_WRITE, FIELD_FOR)      \
    X(CROWDED, "crowded", "there is no room for contents", FIELD_NODES, FIELD_FOR)                           \
    X(CACHE, "cache", "the cache size is so many bytes", FIELD_NODES, FIELD_SIZE, FIELD_FOR)                 \
    X(TEAR, "tear", "power is lost at that file operation of the store", FIELD_NODE, FIELD_OPERATION,        \
      FIELD_FOR)                                                                                             \
    X(EIO, "eio", "that file operation of the store fails with EIO", FIELD_NODE, FIELD_OPERATION, FIELD_FOR) \
    X(ENOSPC, "enospc", "that file operation of the store fails with ENOSPC", FIELD_NODE, FIELD_OPERATION,   \
      FIELD_FOR)                                                                                             \
    X(NOSYNC, "nosync", "the next sync of the log fails", FIELD_NODE, FIELD_FOR)                             \
    X(SLOW, "slow", "syncs take so much longer", FIELD_NODES, FIELD_MORE, FIELD_FOR)                         \
    X(FLIP, "flip", "a bit of a data file is flipped, in silence", FIELD_NODE, FIELD_PLACE)                  \
    X(MISDIRECT, "misdirect", "a block of a data file is written over another one", FIELD_NODE, FIELD_PLACE) \
    X(MAP, "map", "a record of the map is damaged", FIELD_NODE, FIELD_PLACE)                                 \
    X(PAUSE, "pause", "processes stand still, then do everything late", FIELD_NODES, FIELD_FOR)              \
    X(BLOCK, "block", "only what is sent and received waits; timers go on", FIELD_NODES, FIELD_FOR)          \
    X(CLOCK, "clock", "a wall clock is wrong by so much", FIELD_NODE, FIELD_OFFSET, FIELD_FOR)               \
    X(DRIFT, "drift", "a clock is too fast, in parts per million (500000 at most)", FIELD_NODE,              \
      FIELD_OFFSET, FIELD_FOR)                                                                               \
    X(OUTAGE, "outage", "these nodes cannot reach the bucket", FIELD_NODES, FIELD_FOR)                       \
    X(QUOTA, "quota", "the bucket is full", FIELD_FOR)                                                       \
    X(FLAKY, "flaky", "per cent of requests fail, or take effect twice or late, by up to so many ms",        \
      FIELD_LOSS, FIELD_DOUBLE, FIELD_LATE, FIELD_MORE, FIELD_FOR)                                           \
    X(GARBLE, "garble", "per cent of the bucket's responses are cut or wrong", FIELD_LOSS, FIELD_FOR)        \
    X(LIE, "lie", "a node that may not vote uploads wrong bytes", FIELD_NODE, FIELD_FOR)                     \
    X(LOSE, "lose", "all nodes are lost for good, and another cluster recovers the volume", FIELD_VOLUME)    \
    X(TAKEOVER, "takeover", "another cluster recovers the volume by force", FIELD_VOLUME)                    \
    X(CUT, "cut", "nothing gets from these nodes to those", FIELD_FROM, FIELD_TO, FIELD_FOR)                 \
    X(CLOG, "clog", "what these send to those arrives only afterwards", FIELD_FROM, FIELD_TO, FIELD_FOR)     \
    X(FAR, "far", "what these send to those takes so much longer", FIELD_FROM, FIELD_TO, FIELD_MORE,         \
      FIELD_FOR)                                                                                             \
    X(NOISE, "noise", "per cent of messages are lost, doubled, late", FIELD_LOSS, FIELD_DOUBLE, FIELD_LATE,  \
      FIELD_FOR)                                                                                             \
    X(NARROW, "narrow", "of what these send to those, so many kB get through a second", FIELD_FROM,          \
      FIELD_TO, FIELD_RATE, FIELD_FOR)

enum plan_kind {
#define X(symbol, ...) STEP_##symbol,
    PLAN_KINDS(X)
#undef X
        STEPS_N
};

/* What a setting or a field may be. */
struct plan_range {
    const char *name;
    int64_t min, max;
};
extern const struct plan_range PLAN_SETTING_RANGES[SETTINGS_N], PLAN_FIELD_RANGES[FIELDS_N];
/* NODES, FROM and TO have a bit for each node, written "0,3,4". */
bool plan_field_is_set(enum plan_field field);
/* PATH and TARGET are indices, written as the path. */
bool plan_field_is_path(enum plan_field field);

#define PLAN_STEP_FIELDS_MAX 5
struct plan_kind_info {
    const char *name, *meaning;
    size_t n;
    enum plan_field fields[PLAN_STEP_FIELDS_MAX];
};
extern const struct plan_kind_info PLAN_KIND_INFOS[STEPS_N];

struct plan_step {
    int64_t at_ms; /* since the cluster stood */
    enum plan_kind kind;
    int64_t values[FIELDS_N]; /* those that its kind takes */
};

struct plan {
    int64_t settings[SETTINGS_N];
    struct plan_step *steps; /* owned; by time */
    size_t n, capacity;
};

/* The usual settings, no steps. */
void plan_init(struct plan *plan);
void plan_close(struct plan *plan);
/* Behind all steps that are no later. Aborts without memory. */
void plan_add(struct plan *plan, const struct plan_step *step);
/* A plan of its own with the steps that keep says (NULL: all). */
void plan_copy(const struct plan *plan, const bool *keep, struct plan *ret_copy);
bool plan_has_step(const struct plan *plan, enum plan_kind kind);
bool plan_is_fault(enum plan_kind kind);
/* Whether it is a fault of the bucket, or of a node's use of it. */
bool plan_is_bucket_fault(enum plan_kind kind);
/* Whether it is over after its FIELD_FOR. */
bool plan_lasts(enum plan_kind kind);
/* Whether a fault strikes that node, rather than the network. */
bool plan_strikes(const struct plan_step *step, size_t node);
/* Whether a fault strikes what some nodes send to others: FIELD_FROM, FIELD_TO. */
bool plan_is_between(enum plan_kind kind);

/* How many nodes there must be for the step to make sense. */
int64_t plan_step_nodes(const struct plan_step *step);

#define PLAN_OPS_MAX 10000

/* What somebody may want to fix; all else is drawn. */
struct plan_size {
    uint64_t nodes, ops; /* 0: drawn */
    uint64_t fixed;      /* a bit for each setting */
    int64_t settings[SETTINGS_N];
};
/* The plan of that seed; ret_plan is initialised here. */
void plan_draw(uint64_t seed, const struct plan_size *size, struct plan *ret_plan);

#endif
