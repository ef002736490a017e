/* The large files that this node writes, from their sketches to the explanation in their commit's result. */
#include "peer/written.h"

#include "bucket/write/bucket_stage.h"
#include "replica/view_written.h"
#include "transfer/swarm_recent.h"

#define ROUTED_MIN                                                                                           \
    (4 * REPLICA_CHUNK_SIZE) /* A smaller file goes to the bucket, and gets no search for a namesake. */
/* Searches for namesakes in one commit. Those in vain take the longest. */
#define SEARCHES_MAX     256
#define VAIN_SEARCH_COST 64

/* Whether half of the first page is unchanged. Such chunks do not travel at all. */
static bool shares_chunks(const struct gossip_peer *peer, const struct recent_file *file)
{
    struct replica_buffer own = {0}, base = {0};
    size_t equal = 0;
    if (replica_contents_read_ids(peer->contents, &file->content, 0, &own) == 0 &&
        replica_contents_read_ids(peer->contents, &file->base, 0, &base) == 0)
        for (size_t at = 0; at < own.size && at < base.size; at += REPLICA_HASH_SIZE)
            equal += memcmp(own.data + at, base.data + at, REPLICA_HASH_SIZE) == 0 ? REPLICA_HASH_SIZE : 0;
    const bool shares = 2 * equal >= own.size;
    replica_buffer_close(&own);
    replica_buffer_close(&base);
    return shares;
}

static struct replica_sketch read_sketch(const struct gossip_peer *peer,
                                         const struct replica_content_id *content)
{
    const struct replica_sketch_key key = replica_sketch_key(content);
    struct replica_sketch_record record = {0};
    struct replica_buffer value = {0};
    if (replica_kv_get(peer->log, &key, sizeof key, &value) != 0 ||
        REPLICA_DECODE(value.data, value.size, replica_sketch_code_record, &record) != 0)
        record.sketch.n = 0;
    replica_buffer_close(&value);
    return record.sketch;
}

/* Returns whether most of the file will travel as small differences. */
static bool match_written(struct gossip_peer *peer, struct recent_file *file)
{
    const struct replica_sketch sketch = read_sketch(peer, &file->content);
    const struct recent_match match = swarm_recent_match(
        peer->swarm, (struct recent_query){&file->volume->id, &sketch, file, .supersedes = true});
    swarm_recent_set_sketch(peer->swarm, file, &sketch);
    file->is_saved = false; /* The store may have replaced the record. */
    swarm_recent_save(peer->swarm, file);
    file->base = match.likely;
    if (file->base.length > 0)
        retention_usage_rank_base(&peer->retention, &file->content, true);
    return 2 * match.covered > sketch.n && file->content.length >= ROUTED_MIN && !shares_chunks(peer, file);
}

int peer_written_note(struct gossip_peer *peer, const struct replica_id *volume,
                      const struct replica_content_id *content, bool has_base)
{
    struct bucket_volume *bucket = bucket_find(peer->bucket, volume);
    const bool is_new = swarm_recent_find(peer->swarm, volume, content) == NULL;
    struct recent_file *file = swarm_recent_add(peer->swarm, volume, content);
    retention_usage_write(&peer->retention, volume, content);
    if (file != NULL) {
        has_base = match_written(peer, file) || has_base;
        file->is_for_bucket = bucket != NULL && !has_base;
        if (is_new)
            replica_list_append(&peer->swarm->differences.recent->uncommitted, &file->uncommitted);
    }
    return bucket != NULL && has_base ? bucket_stage_written_note_base(bucket, content) : 0;
}

/* Explaining */

static enum replica_whole_reason greatest(const uint64_t counts[REPLICA_WHOLE_REASONS])
{
    enum replica_whole_reason most = 0;
    for (enum replica_whole_reason reason = 0; reason < REPLICA_WHOLE_REASONS; reason++)
        most = counts[reason] > counts[most] ? reason : most;
    return most;
}

/* No upload could be attributed to a base: the file has left early or for the bucket, or no sketch matches because all of it
 * has changed. Returns REPLICA_WHOLE_REASONS if there is nothing to explain. */
static enum replica_whole_reason infer_reason(struct gossip_peer *peer, struct recent_file *file,
                                              struct replica_path path, size_t *searches)
{
    const bool is_matched = file->base.length > 0;
    struct replica_id voter;
    if (file->values_n == 0 ||
        (!file->is_for_bucket && peer->swarm->directory.holders(peer, &file->volume->id, &voter, 1) == 0))
        return REPLICA_WHOLE_REASONS;
    if (!is_matched && file->content.length >= ROUTED_MIN && *searches < SEARCHES_MAX) {
        file->base = peer_bases_namesake(peer, &file->volume->id, &file->content, path);
        *searches += file->base.length > 0 ? 1 : VAIN_SEARCH_COST;
    }
    if (file->base.length == 0 || shares_chunks(peer, file))
        return REPLICA_WHOLE_REASONS;
    if (replica_contents_state(peer->contents, &file->base) < REPLICA_CONTENTS_FILLED)
        return REPLICA_WHOLE_SENDER_LACKS_BASE;
    return is_matched && bucket_find(peer->bucket, &file->volume->id) != NULL ? REPLICA_WHOLE_BUCKET
                                                                              : REPLICA_WHOLE_TOO_DIFFERENT;
}

static enum replica_whole_reason explain_file(struct gossip_peer *peer, struct recent_file *file,
                                              struct replica_path path, size_t *searches)
{
    enum replica_whole_reason reason = greatest(file->whole_bytes);
    const uint64_t counted = file->whole_bytes[reason];
    if (2 * counted > file->content.length)
        return reason;
    reason = file->saved_bytes > 0 ? REPLICA_WHOLE_REASONS : infer_reason(peer, file, path, searches);
    if (reason != REPLICA_WHOLE_REASONS)
        peer->swarm->differences.whole_bytes[reason] += file->content.length - counted;
    return reason;
}

void peer_written_explain(void *context, const struct replica_id *view, struct gossip_committed *committed)
{
    struct gossip_peer *peer = context;
    struct replica_list *uncommitted = &peer->swarm->differences.recent->uncommitted;
    uint64_t counts[REPLICA_WHOLE_REASONS + 1] = {0};
    size_t searches = 0;
    REPLICA_LIST_EACH (struct recent_file, file, uncommitted, uncommitted) {
        char text[REPLICA_PATH_MAX + 1];
        struct replica_path path;
        bool is_later = false;
        if (!replica_id_equal(&file->view, view) && replica_view_find(peer->views, &file->view) != NULL)
            continue;
        const struct replica_view *writer =
            replica_view_written_find(peer->views, &file->volume->id, &file->content, text, &path);
        if (writer != NULL) {
            file->view = replica_view_info(writer)->options.id;
            if (!replica_id_equal(&file->view, view) ||
                replica_view_table_needs(peer->views, &file->content, &is_later) != 0 || is_later)
                continue;
            counts[explain_file(peer, file, path, &searches)]++;
        }
        replica_list_remove(uncommitted, &file->uncommitted);
    }
    committed->whole_reason = greatest(counts);
    for (size_t i = 0; i < REPLICA_WHOLE_REASONS; i++)
        committed->whole_files += (uint32_t)counts[i];
}
