/* The inside of a volume, shared by the volume_*.c files. */
#ifndef REPLICA_SRC_VOLUME_H
#define REPLICA_SRC_VOLUME_H

#include "metadata/map/map.h"
#include "metadata/map/map_usage.h"
#include "metadata/volume/log_key.h"
#include "replica/history.h"
#include "replica/horizon.h"
#include "replica/purge.h"
#include "replica/set.h"
#include "replica/tag_kv.h"

/* A commit id may have several dots, as a writer that hears nothing asks another voter to mint. Whether all
 * that this delta does was done already, under another dot */
enum volume_done {
    VOLUME_NEW,
    VOLUME_MAYBE_DONE, /* under one whose delta has left the log */
    VOLUME_DONE
};

/* The large parts of a job. A node can have thousands of idle volumes. */
struct volume_work {
    struct replica_delta delta; /* points into the job's record */
    struct replica_map_run run;
    struct map_usage_review review;
    bool is_in_map; /* Only the review is left. */
};

/* The delta that is being applied, in pieces: one of 300,000 changes takes many steps. While it is active,
 * the map shows nothing of it, since nobody reads at its place yet; the totals are its own until it is
 * finished. Only an image could come in between, and none begins before it is. */
struct replica_volume_job {
    bool active;
    /* If it was done before, nothing is changed again; but the notes of what it needs go, as those of any
     * delta */
    enum volume_done done;
    struct replica_buffer record;
    struct volume_work *work;          /* from the start of a job until it finishes */
    struct replica_buffer ops;         /* of an op list that lies in a content … */
    struct replica_content_id reading; /* … which is this one, as far as it has been read */
    const uint8_t *list;
    size_t list_size, offset;
    struct replica_op last;       /* before offset; points into list */
    struct replica_totals totals; /* as of the ops applied so far */
    bool is_purge;                /* One of the ops so far wrote the record of a purge. */
};

struct replica_volume_mark {
    bool taken;
    uint64_t seq;
    struct replica_vector applied;
    struct replica_totals totals;
    uint64_t last_commit_ms;
};

/* Which place of its order the volume had reached at some time: history is kept by time. */
struct volume_time {
    uint64_t seq, wall_ms;
};

/* volume_places.c */
struct volume_places {
    uint64_t start_seq;               /* Of the places up to this one, … */
    struct replica_stamp start_stamp; /* … only the highest stamp is known. */
    uint64_t known_seq;               /* The later places have summaries up to this one. */
    struct volume_places_search {     /* For the highest stamp that the base covers. */
        uint64_t base_seq;
        struct replica_id next;
        struct replica_stamp highest;
        bool knows_floor;
    } search;
};

/* replica/bookkeeping.h: which of the newest places are commits of the catalog. It is not stored, and holds only while
 * known_seq is the volume's applied_seq. */
#define VOLUME_BOOKKEEPING_PLACES 1024
struct volume_bookkeeping {
    uint64_t known_seq;
    uint64_t last_commit_seq;
    uint8_t is_catalog[VOLUME_BOOKKEEPING_PLACES / 8]; /* a ring of bits, by apply_seq */
};
/* The live entries of the catalog and of purges at applied_seq. Errors: CORRUPT, IO, NOMEM. */
int bookkeeping_count_entries(const struct replica_volume *volume, size_t *reads, uint64_t *ret_n);
/* The delta has just been applied. */
void volume_bookkeeping_note(struct replica_volume *volume, const struct replica_delta *delta);

/* replica/horizon.h */
struct volume_horizon {
    uint64_t expired_hlc, freed_hlc, skipped_hlc;
    uint64_t freed_seq; /* States before this place may lack data that was freed early. */
    /* Not stored: the last report of the voters, and the place that corresponds to it. */
    struct replica_horizon voters;
    uint64_t voters_seq;
};

/* purge.c */
#define PURGE_RECORDS ((struct replica_path){REPLICA_PURGE_RECORDS, sizeof REPLICA_PURGE_RECORDS - 1})
struct volume_purge {
    struct replica_purge_state state;
    bool is_checked; /* state.is_due accounts for all records in the map. */
    uint64_t
        lowest_hlc; /* of the commits that were applied since the last pass began; 0: that pass is outdated */
    struct replica_set unrecorded; /* of struct purge_unrecorded; each is also stored in the log */
};
/* Purged data that no record lists, because it was written during its purge. */
struct purge_unrecorded {
    struct replica_id digest;
    uint64_t seq; /* state.loaded_seq when a pass found the data */
};
/* Errors: NOMEM. */
int purge_add_unrecorded(struct replica_volume *volume, const struct replica_id *digest,
                         struct replica_kv_batch *log);
void purge_clear_unrecorded(struct replica_volume *volume, struct replica_kv_batch *log);
void purge_save(const struct replica_volume *volume, struct replica_kv_batch *log);
int purge_load(struct replica_volume *volume, const struct replica_buffer *value);
/* A commit has been applied, or an image adopted. */
void purge_note_commit(struct replica_volume *volume, uint64_t hlc, bool is_purge,
                       struct replica_kv_batch *log);
/* skips_late: that was so before the image. */
void purge_note_image(struct replica_volume *volume, bool skips_late, struct replica_kv_batch *log);

/* lean.c */
int lean_load(struct replica_volume *volume, const struct replica_buffer *value);
/* The trees' share of the totals is stored beside each checkpoint. Errors: CORRUPT, IO, NOMEM. */
void lean_save_totals(const struct replica_volume *volume, struct replica_kv_batch *log);
int lean_load_totals(struct replica_volume *volume);
void lean_end(struct replica_volume *volume, bool has_missed_trees, struct replica_kv_batch *log);

/* quota.c. The usage is stored beside each checkpoint. Errors: CORRUPT, IO, NOMEM. */
void quota_save_usage(const struct replica_volume *volume, struct replica_kv_batch *log);
int quota_load_usage(struct replica_volume *volume);
/* As replica_quota_forget, if the usage may have changed without the state hash. It forgets the stored usage too. */
void quota_discard_usage(struct replica_volume *volume, struct replica_kv_batch *log);
/* Commits come from peers, so the sets of their targets need a hash that these cannot predict. */
uint64_t quota_hash_seed(const struct replica_volume *volume);

/* nameless.c */
struct volume_nameless {
    bool is_searched;               /* Nothing can have left a nameless object since the last search began. */
    struct nameless_search *search; /* NULL: none is running. */
    uint64_t paused_until_ms;
};
void nameless_end_search(struct replica_volume *volume);

/* The volume has got a state without applying its commits, as from an image. */
void volume_adopt_totals(struct replica_volume *volume, const struct replica_totals *totals);
/* Frees what only a running job needs. */
void volume_free_work(struct replica_volume *volume);

struct replica_volume {
    struct replica_volume_state state;
    struct replica_kv *log;
    struct replica_contents *contents;
    struct replica_map map;
    struct replica_tag_kv tags; /* map.kv */
    struct replica_id store;
    struct replica_secret secret;
    struct replica_vector durable; /* held, as of the last sync */
    struct replica_volume_ended ended;
    uint64_t order_synced;     /* places up to this are durable */
    struct quota_count *count; /* during replica_quota_count; else NULL */
    /* the log was cut, and records before its beginning are left to be removed */
    bool cleaning;
    /* not 0: an image has begun at that place and was not adopted, so the map may hold parts of it */
    uint64_t image_seq;
    /* how far such parts were taken out of the map; empty: that has not begun */
    struct replica_buffer clearing;
    struct replica_vector checkpoint;            /* applied as of the last one written */
    struct replica_totals checkpoint_totals;     /* likewise */
    uint64_t checkpoint_commit_ms;               /* likewise, last_commit_ms */
    struct volume_time times[REPLICA_TIMES_MAX]; /* oldest first */
    size_t times_n;
    uint64_t behind_since_ms;    /* the clock says less than the newest of them; 0: it does not */
    uint64_t swept_contents_seq; /* contents that only states before this place need are not kept */
    uint64_t forgotten_hlc;      /* commit ids up to it may be gone; it never falls, whatever the retention */
    uint64_t sweep_ids_hlc;      /* the running sweep takes the ids up to it */
    bool sweeping, sweep_unfinished;  /* … in an earlier life */
    struct map_sweep *sweep;          /* while it is sweeping */
    struct replica_log_key sweep_ids; /* how far the known ids were looked through; empty: not begun */
    uint64_t sweep_history_before;    /* history_bytes when it began */
    uint64_t *kept_seqs;              /* replica/release.h */
    size_t kept_n, kept_capacity;
    struct volume_horizon horizon;
    struct replica_volume_mark mark;
    struct replica_volume_job job;
    struct volume_places places;
    struct volume_bookkeeping bookkeeping;
    struct volume_purge purge;
    struct volume_nameless nameless;
    uint64_t fill_seq; /* The place at which a lean replica got the trees, and which is no commit; or 0. */
    bool has_missed_trees; /* Before that, trees were removed that it never had. */
    /* All targets of the map while an archive is imported, and otherwise NULL. The volume owns it. */
    struct map_filter *imported;
};

/* Writes into the map how far it has come. So a map that was lost, or is older than the log believes, is
 * noticed at the start */
void replica_volume_mark_map(const struct replica_volume *volume, uint64_t applied_seq,
                             struct replica_kv_batch *map);
void volume_history_write(const struct replica_volume *volume, struct replica_kv_batch *log);
/* As replica_volume_history_note_time, for a place that the volume had reached at that time. */
void volume_history_note_time_at(struct replica_volume *volume, uint64_t seq, uint64_t wall_ms,
                                 uint64_t every_ms, struct replica_kv_batch *log);
int volume_history_read(struct replica_volume *volume, const struct replica_buffer *value);
/* From this place on, no sweep has touched the states. Their data may have been freed early. */
uint64_t volume_sweep_reach(const struct replica_volume *volume);
void volume_horizon_write(const struct replica_volume *volume, struct replica_kv_batch *log);
int volume_horizon_read(struct replica_volume *volume, const struct replica_buffer *value);
int volume_checkpoint_read(struct replica_volume *volume, const struct replica_buffer *value);

/* What is known of a commit id. A retry elsewhere mints it again, so it may have several dots. */
struct volume_known {
    uint64_t hlc; /* of its stamp */
    size_t n;
    struct replica_dot dots[REPLICA_DOTS_PER_ID];
};
/* Errors: CORRUPT, IO, NOMEM. */
int volume_ids_look_up(const struct replica_volume *volume, const struct replica_delta *delta,
                       enum volume_done *ret_done);
int volume_ids_decode(const uint8_t *value, size_t n, struct volume_known *ret_known); /* Errors: CORRUPT */
/* Errors: NOTFOUND, CORRUPT. */
int volume_ids_read(const struct replica_volume *volume, const struct replica_id *commit,
                    struct volume_known *ret_known);
int volume_ids_add(const struct replica_volume *volume, const struct replica_id *commit, uint64_t hlc,
                   const struct replica_dot *dot, struct replica_kv_batch *log);
int volume_ids_remove(const struct replica_volume *volume, const struct replica_id *commit,
                      const struct replica_dot *dot, struct replica_kv_batch *log);
bool volume_ids_is_covered(const struct volume_known *known, const struct replica_vector *vector);
/* A scan over the known ids in their order, from `first` on. The caller ends `records`. */
struct volume_ids_scan {
    struct replica_scan records;
    struct replica_log_key first;
    struct replica_stamp stamp; /* Of the id that volume_ids_scan_next has found. */
    struct volume_known known;
};
void volume_ids_scan_open(const struct replica_volume *volume, const struct replica_id *first,
                          struct volume_ids_scan *ret_scan);
bool volume_ids_scan_next(struct volume_ids_scan *scan);

/* volume_places.c */
int volume_places_load(struct replica_volume *volume);
/* Moves the start after the sweep, a bounded piece per call: AGAIN until 0. The log may be cut only after 0. */
int volume_places_advance(struct replica_volume *volume, size_t *reads, struct replica_kv_batch *log);
/* Of an empty volume: its first place stands for all commits up to that stamp. */
void volume_places_begin_with(struct replica_volume *volume, const struct replica_stamp *stamp,
                              struct replica_kv_batch *log);
/* False until volume_places_advance has dealt with places that have no summary. */
bool volume_places_are_known(const struct replica_volume *volume);
/* The delta at seq is leaving the log. delta is stripped of its ops. */
void volume_places_keep_summary(struct replica_volume *volume, uint64_t seq, struct replica_delta *delta,
                                struct replica_kv_batch *log);
/* The delta at a place after the start, perhaps without its ops. It borrows from record. Errors: EXPIRED, CORRUPT, IO. */
int volume_places_read(const struct replica_volume *volume, uint64_t seq, struct replica_buffer *record,
                       struct replica_delta *ret_delta);
/* The highest stamp with that hlc. */
struct replica_stamp volume_places_last_stamp(uint64_t hlc);

/* volume_minted.c: marks a delta that this store mints (replica/proof.h); and keeps the newest mark of each
 * store, so that the store can be told what it once minted. */
void volume_minted_prove(const struct replica_volume *volume, struct replica_delta *delta);
void volume_minted_keep(const struct replica_volume *volume, const struct replica_delta *delta,
                        struct replica_kv_batch *log);
/* What a delta counts for in the log: its record, and an op list that is a content. */
uint64_t replica_volume_bytes_of(const struct replica_delta *delta, size_t n);
void volume_count_out(struct replica_volume *volume, uint64_t bytes);
/* Shortens vectors: one that has all that ended actors were left with says so by one number, and names them
 * no more. To be called after each rise of held, ordered or applied */
void replica_volume_settle(struct replica_volume *volume);
/* Writes the head record: what replica_volume_new reads first. */
void replica_volume_write_head(const struct replica_volume *volume, struct replica_kv_batch *log);

#endif
