/* A node that follows a growing file has most of its last chunk already, in an earlier version. */
#include "bucket/read/bucket_read.h"

#include "replica/merkle.h"

#define VERSIONS_MAX   32   /* of the path that are examined */
#define BYTES_PER_READ 8192 /* Hashing so much takes as long as a read of the map. */

static bool may_be_prefix(const struct replica_version *version, uint64_t length)
{
    const struct replica_blob *blob = &version->entry.blob;
    return !version->tombstone && version->entry.kind == REPLICA_KIND_FILE &&
           blob->kind == REPLICA_BLOB_CONTENT && blob->content.length < length &&
           blob->content.length > length - length % REPLICA_CHUNK_SIZE;
}

static bool read_earlier_chunk(struct gossip_bucket *bucket, const struct replica_volume *replica,
                               const struct replica_content_id *content, struct replica_buffer *ret_chunk)
{
    const struct replica_piece last = {REPLICA_PIECE_CHUNK, replica_merkle_chunks(content->length) - 1};
    char path[REPLICA_PATH_MAX + 1] = "";
    struct replica_version version;
    uint64_t seq = replica_volume_state(replica)->applied_seq;
    bool is_found = false;
    int rv = replica_map_reference_any_name(replica_volume_map(replica), content, path);
    const struct replica_target_name name = {.target = REPLICA_TARGET_PATH, .path = {path, strlen(path)}};
    replica_version_init(&version);
    for (size_t i = 0; rv == 0 && !is_found && i < VERSIONS_MAX; i++, seq = version.apply_seq - 1) {
        bucket->update->reads += 2;
        rv = replica_map_get(replica_volume_map(replica), &name, seq, &version);
        is_found =
            rv == 0 && may_be_prefix(&version, content->length) &&
            replica_contents_has(bucket->contents, &version.entry.blob.content, last) &&
            replica_contents_read_piece(bucket->contents, &version.entry.blob.content, last, ret_chunk) == 0;
    }
    replica_version_close(&version);
    return is_found;
}

void bucket_read_prefix_guess(struct gossip_bucket *bucket, struct bucket_download *download)
{
    const struct bucket_volume *volume = bucket_find(bucket, &download->volume);
    const struct replica_prefix *prefix = &download->extents->prefix;
    size_t size = 0;
    if (volume == NULL || bucket->update->reads >= GOSSIP_STEP_READS_MAX ||
        !read_earlier_chunk(bucket, bucket_replica(bucket, volume), &download->extents->content,
                            &download->prefix))
        return;
    bucket->update->reads += download->prefix.size / BYTES_PER_READ;
    while (download->part < prefix->n && size + prefix->parts[download->part].size <= download->prefix.size)
        size += prefix->parts[download->part++].size;
    download->prefix.size = size;
    download->has_guessed = size > 0;
}
