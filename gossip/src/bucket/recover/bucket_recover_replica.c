/* Builds the replica of a recovered volume: downloads the parts of a point, a few at a time, and imports them in order. The
 * module replication applies the imported commits.
 *
 *   READING ──▶ RETIRING ──▶ SEALING ──▶ CHECKPOINTING ──▶ SYNCING
 *
 * CHECKPOINTING also seeds the backlog. Later, seeding would take data that readers have downloaded for data to upload. */
#include "bucket/recover/bucket_recover.h"

#include "bucket/backlog/bucket_backlog.h"
#include "replica/archive_import.h"
#include "replica/mutant.h"
#include "volume/quorum/quorum.h"
#include "volume/replication/activity.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define DOWNLOADS     8   /* parts that are requested or waiting to be imported */
#define UNAPPLIED_MAX 512 /* Commits by which the import may run ahead, so that its progress is true. */
#define RETIRED_MAX   100 /* announced objects that are looked up in one step */
#define POLL_MS       5   /* while the store applies or syncs */

enum stage { READING, RETIRING, SEALING, CHECKPOINTING, SYNCING };

struct download {
    struct bucket_recover_replica *replica;
    const struct bucket_point_part *part;
    bool has_arrived;
    struct replica_buffer bytes;
};

struct bucket_recover_replica {
    enum stage stage;
    struct gossip_volume entry;
    struct bucket_point point;
    struct attached_volume *attached;
    struct replica_archive_import *import;
    uint64_t batch; /* has to be durable before the next step */
    /* Parts, by their position in the order of the import */
    uint64_t requested_n, imported_n, imported_bytes;
    struct download downloads[DOWNLOADS];
    int code; /* of the first download that failed */
    char reason[BUCKET_REASON_MAX];
    /* The last commit */
    struct replica_id commit;
    struct replica_op_list list;
    size_t announced_offset;
    uint64_t missing_versions;
    struct replica_buffer seed_position;
};

int bucket_recover_replica_new(struct gossip_bucket *bucket, const struct gossip_volume *entry,
                               const struct bucket_point *point, uint64_t until_ms,
                               struct bucket_recover_replica **ret_replica)
{
    const struct replica_archive_import_options options = {
        .archive = point->archive,
        .until_ms = until_ms,
        .actor = {.store = bucket->self, .epoch = 1},
        .times_ms = bucket->replication->options.history_min_ms / 4};
    struct bucket_recover_replica *replica = calloc(1, sizeof *replica);
    int rv = replica == NULL ? REPLICA_E_NOMEM : bucket_record_copy_point(point, &replica->point);
    if (rv == 0)
        rv = replica_archive_import_new(&options, &replica->import);
    if (rv == 0)
        rv = attached_volume_open(bucket->table, &entry->id, &bucket->update->log, &replica->attached);
    if (rv != 0) {
        bucket_recover_replica_destroy(bucket, &replica);
        return rv;
    }
    replica->entry = *entry;
    gossip_random_id(&bucket->random, &replica->commit);
    /* Without its record in the log, a crash would leave records in the map that nothing erases. */
    replica->batch = bucket->running->batch;
    bucket->update->sync = bucket->update->again = true;
    *ret_replica = replica;
    return 0;
}

void bucket_recover_replica_destroy(struct gossip_bucket *bucket, struct bucket_recover_replica **replica)
{
    if (*replica == NULL)
        return;
    for (size_t i = 0; i < DOWNLOADS; i++) {
        bucket_call_forget(bucket, &(*replica)->downloads[i]);
        replica_buffer_close(&(*replica)->downloads[i].bytes);
    }
    replica_archive_import_destroy(&(*replica)->import);
    replica_op_list_close(&(*replica)->list);
    replica_buffer_close(&(*replica)->seed_position);
    bucket_record_close_point(&(*replica)->point);
    free(*replica);
    *replica = NULL;
}

void bucket_recover_replica_keep(struct bucket_recover_replica *replica)
{
    replica->attached->gone_ms = 0;
}

const struct bucket_point *bucket_recover_replica_point(const struct bucket_recover_replica *replica)
{
    return &replica->point;
}

int bucket_recover_replica_extend(struct bucket_recover_replica *replica, const struct bucket_point *point)
{
    const struct replica_archive *old = &replica->point.archive;
    struct bucket_point copy = {.epoch = 0};
    assert(replica->stage == READING);
    assert(replica->imported_n == old->parts_n);
    if (point->archive.parts_n < old->parts_n || point->archive.snapshot_first != old->snapshot_first ||
        point->archive.snapshot_n != old->snapshot_n)
        return REPLICA_E_STALE;
    for (size_t i = 0; i < old->parts_n; i++)
        if (!replica_id_equal(&point->parts[i].id, &replica->point.parts[i].id))
            return REPLICA_E_STALE;
    if (bucket_record_copy_point(point, &copy) != 0)
        return REPLICA_E_NOMEM;
    bucket_record_close_point(&replica->point);
    replica->point = copy;
    replica_archive_import_extend(replica->import, &copy.archive);
    return 0;
}

static uint64_t count_commits(const struct bucket_recover_replica *replica)
{
    return replica_vector_count(&replica_volume_state(replica->attached->volume)->stored);
}

static uint64_t count_unapplied(const struct bucket_recover_replica *replica)
{
    return count_commits(replica) - replica_volume_state(replica->attached->volume)->applied_seq;
}

struct gossip_progress bucket_recover_replica_progress(const struct bucket_recover_replica *replica)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < replica->point.archive.parts_n; i++)
        bytes += replica->point.parts[i].size;
    return (struct gossip_progress){.bytes = replica->imported_bytes, .total = bytes};
}

static int wait_for_store(struct gossip_bucket *bucket)
{
    gossip_update_wake(bucket->update, bucket->time.now_ms + POLL_MS);
    return REPLICA_E_AGAIN;
}

static int go_on(struct gossip_bucket *bucket)
{
    bucket->update->again = true;
    return REPLICA_E_AGAIN;
}

/* Downloads */

static void fail_part(struct download *download, int code, const char *problem, const char *detail)
{
    struct bucket_recover_replica *replica = download->replica;
    if (replica->code != 0)
        return;
    replica->code = code;
    snprintf(replica->reason, sizeof replica->reason, "the metadata object %s/%s %s%s",
             replica->entry.bucket.address, bucket_record_part_key(&replica->point, download->part).text,
             problem, detail);
}

static int take_part(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    static const char ADVICE[] = "; run `remora volume verify` if the volume is alive, or else restore it "
                                 "from a backup or an older version in the bucket. To try an earlier "
                                 "recovery point, move the last object out of points/";
    struct download *download = context;
    bucket->update->again = true;
    if (answer->code == REPLICA_E_NOTFOUND)
        fail_part(download, REPLICA_E_MISMATCH, "is missing", ADVICE);
    else if (answer->code == REPLICA_E_MISMATCH)
        fail_part(download, answer->code, "was changed, and fails authentication", ADVICE);
    else if (answer->code != 0)
        fail_part(download, answer->code, "cannot be read: ", answer->reason);
    else if (answer->size < download->part->size)
        fail_part(download, REPLICA_E_MISMATCH, "is truncated", ADVICE);
    else if (!bucket_record_part_is_intact(download->part, answer->data, answer->size))
        fail_part(download, REPLICA_E_MISMATCH, "was changed, and does not match its checksum", ADVICE);
    else
        download->has_arrived = true;
    return download->has_arrived ? replica_buffer_append(&download->bytes, answer->data, answer->size) : 0;
}

static int request_parts(struct gossip_bucket *bucket, struct bucket_recover_replica *replica)
{
    const struct bucket_point *point = &replica->point;
    int rv = 0;
    for (; rv == 0 && replica->requested_n < point->archive.parts_n &&
           replica->requested_n < replica->imported_n + DOWNLOADS;
         replica->requested_n++) {
        struct download *download = &replica->downloads[replica->requested_n % DOWNLOADS];
        struct gossip_bucket_order *order;
        download->replica = replica;
        download->part = &point->parts[replica_archive_import_part_at(&point->archive, replica->requested_n)];
        order = bucket_call_new_order(GOSSIP_BUCKET_GET, &replica->entry,
                                      bucket_record_part_key(point, download->part).text);
        rv = bucket_call_shell(bucket, order, take_part, download);
    }
    return rv;
}

/* The import */

/* Turns the result of a step of the import into that of a step of the replica. */
static int explain(struct gossip_bucket *bucket, struct bucket_recover_replica *replica, int rv,
                   char ret_reason[BUCKET_REASON_MAX])
{
    replica->attached->applying = true;
    activity_mark(replica->attached);
    if (rv == REPLICA_E_VERSION)
        snprintf(ret_reason, BUCKET_REASON_MAX,
                 "the metadata in %s has a newer format than this node can read; upgrade Remora",
                 replica->entry.bucket.address);
    else if (rv == REPLICA_E_MALFORMED)
        snprintf(ret_reason, BUCKET_REASON_MAX, "the metadata in %s matches its checksums, but is malformed",
                 replica->entry.bucket.address);
    else if (rv == REPLICA_E_NOSPACE)
        snprintf(ret_reason, BUCKET_REASON_MAX,
                 "this node has no space for the volume's metadata; free some, or raise its --capacity");
    return rv == 0 || rv == REPLICA_E_AGAIN ? go_on(bucket) : rv;
}

static int check_time(const struct bucket_recover_replica *replica, char ret_reason[BUCKET_REASON_MAX])
{
    if (!replica_archive_import_is_too_early(replica->import))
        return 0;
    snprintf(ret_reason, BUCKET_REASON_MAX, "that time is before the first commit in %s; choose a later time",
             replica->entry.bucket.address);
    return REPLICA_E_INVALID;
}

int bucket_recover_replica_read(struct gossip_bucket *bucket, struct bucket_recover_replica *replica,
                                char ret_reason[BUCKET_REASON_MAX])
{
    struct download *next = &replica->downloads[replica->imported_n % DOWNLOADS];
    struct gossip_update *update = bucket->update;
    int rv;
    if (replica->code != 0) {
        memcpy(ret_reason, replica->reason, sizeof replica->reason);
        return replica->code;
    }
    rv = request_parts(bucket, replica);
    if (rv != 0)
        return rv;
    if (bucket->running->synced < replica->batch || count_unapplied(replica) > UNAPPLIED_MAX)
        return wait_for_store(bucket);
    if (replica->imported_n == replica->point.archive.parts_n)
        return count_unapplied(replica) > 0 ? wait_for_store(bucket) : check_time(replica, ret_reason);
    if (!next->has_arrived)
        return REPLICA_E_AGAIN;
    rv = replica_archive_import_part(replica->import, replica->attached->volume, next->bytes.data,
                                     next->bytes.size, &update->reads, &update->log, &update->map);
    if (rv == 0) {
        replica->imported_n++;
        replica->imported_bytes += next->bytes.size;
        next->has_arrived = false;
        replica_buffer_clear(&next->bytes);
    }
    return explain(bucket, replica, rv, ret_reason);
}

/* The end */

static int retire_if_usable(struct bucket_recover_replica *replica, const struct replica_id *id)
{
    const struct replica_map *map = replica_volume_map(replica->attached->volume);
    const uint64_t seq = replica_volume_state(replica->attached->volume)->applied_seq;
    struct replica_stamp retirement;
    struct replica_object object;
    int rv = replica_catalog_object(map, seq, id, &object);
    if (rv == 0)
        rv = replica_catalog_retirement(map, seq, id, &retirement);
    if (rv == 0 && replica_stamp_is_zero(&retirement) && !REPLICA_MUTANT(RECOVER_ANNOUNCED_OBJECTS))
        rv = replica_catalog_edit_retire(&replica->list, id);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int retire_announced(struct gossip_bucket *bucket, struct bucket_recover_replica *replica,
                            const struct replica_buffer *announced)
{
    int rv = 0;
    for (size_t i = 0; rv == 0 && i < RETIRED_MAX && replica->announced_offset < announced->size;
         i++, replica->announced_offset += REPLICA_ID_SIZE, bucket->update->reads += 2) {
        const uint8_t *bytes = announced->data + replica->announced_offset;
        struct replica_id id;
        memcpy(id.bytes, bytes, sizeof id.bytes);
        if (replica->announced_offset == 0 || memcmp(bytes - REPLICA_ID_SIZE, bytes, REPLICA_ID_SIZE) != 0)
            rv = retire_if_usable(replica, &id);
    }
    if (rv != 0 || replica->announced_offset < announced->size)
        return rv != 0 ? rv : go_on(bucket);
    rv = replica_catalog_edit_mark(&replica->list);
    if (rv == 0)
        rv = replica_op_list_finish(&replica->list);
    replica->stage = SEALING;
    return rv != 0 ? rv : go_on(bucket);
}

struct gaps {
    struct bucket_recover_replica *replica;
    size_t *reads;
};

static bool is_any_location(void *context, const struct replica_location *location)
{
    (void)context;
    (void)location;
    return true;
}

/* Expired versions are not swept yet, and rightly lack their data. A retired location is still readable. */
static int count_gap(void *context, const struct replica_content_id *content)
{
    const struct gaps *gaps = context;
    const struct replica_volume *volume = gaps->replica->attached->volume;
    const struct replica_map *map = replica_volume_map(volume);
    bool is_covered = false, is_missing = false;
    int rv = replica_catalog_covers(map, replica_volume_state(volume)->applied_seq, content, gaps->reads,
                                    is_any_location, NULL, &is_covered);
    if (rv == 0 && !is_covered && !REPLICA_MUTANT(RECOVER_HIDES_GAPS))
        rv = replica_archive_import_refers(gaps->replica->import, volume, content, gaps->reads, &is_missing);
    gaps->replica->missing_versions += is_missing;
    return rv;
}

uint64_t bucket_recover_replica_missing_versions(const struct bucket_recover_replica *replica)
{
    return replica->missing_versions;
}

static int checkpoint(struct gossip_bucket *bucket, struct bucket_recover_replica *replica)
{
    struct attached_volume *attached = replica->attached;
    int rv;
    if (count_unapplied(replica) > 0 || attached->checkpointing)
        return wait_for_store(bucket);
    if (replica_volume_state(attached->volume)->checkpoint_seq < count_commits(replica)) {
        rv = apply_checkpoint(bucket->replication, attached, bucket->update);
        return rv != 0 ? rv : wait_for_store(bucket);
    }
    rv = bucket_backlog_seed(bucket, attached->volume, &replica->seed_position, count_gap,
                             &(struct gaps){replica, &bucket->update->reads});
    if (rv != 0)
        return rv == REPLICA_E_AGAIN ? go_on(bucket) : rv;
    rv = replica_archive_import_finish(replica->import, attached->volume, &bucket->update->log);
    replica->batch = bucket->running->batch;
    attached_volume_mark(attached, replica->batch, bucket->update);
    replica->stage = SYNCING;
    return rv != 0 ? rv : wait_for_store(bucket);
}

int bucket_recover_replica_seal(struct gossip_bucket *bucket, struct bucket_recover_replica *replica,
                                const struct replica_buffer *announced, char ret_reason[BUCKET_REASON_MAX])
{
    struct gossip_update *update = bucket->update;
    int rv;
    if (replica->stage == CHECKPOINTING && REPLICA_MUTANT(RECOVER_BEFORE_SYNC))
        return 0;
    if (replica->stage == CHECKPOINTING)
        return checkpoint(bucket, replica);
    if (replica->stage == SYNCING)
        return bucket->running->synced < replica->batch ? wait_for_store(bucket) : 0;
    if (replica->stage == RETIRING)
        return retire_announced(bucket, replica, announced);
    rv = replica->stage == READING
             ? replica_archive_import_end_parts(replica->import, replica->attached->volume, &update->log,
                                                &update->map)
             : replica_archive_import_seal(replica->import, replica->attached->volume, &replica->commit,
                                           &replica->list, &update->log);
    if (rv == 0)
        replica->stage = replica->stage == READING ? RETIRING : CHECKPOINTING;
    return explain(bucket, replica, rv, ret_reason);
}
