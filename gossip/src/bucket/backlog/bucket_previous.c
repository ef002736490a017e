#include "bucket/backlog/bucket_previous.h"

#include "replica/append.h"
#include "replica/catalog.h"
#include "replica/error.h"

#define READS_MAX                                                                                            \
    400 /* After more than about 200 versions have waited in the backlog, the file is uploaded whole once. */

int bucket_previous_find(const struct replica_volume *replica, const struct replica_content_id *content,
                         size_t *reads, struct replica_content_id *ret_previous)
{
    const struct replica_map *map = replica_volume_map(replica);
    const uint64_t now = replica_volume_state(replica)->applied_seq;
    const size_t reads_max = *reads + READS_MAX;
    char path[REPLICA_PATH_MAX + 1] = "";
    struct replica_version version;
    bool is_covered = false;
    int rv = content->length <= REPLICA_APPEND_SHARED_MIN
                 ? REPLICA_E_NOTFOUND
                 : replica_map_reference_any_name(map, content, path);
    const struct replica_target_name name = {.target = REPLICA_TARGET_PATH, .path = {path, strlen(path)}};
    const struct replica_blob *blob = &version.entry.blob;
    replica_version_init(&version);
    for (uint64_t seq = now; rv == 0 && !is_covered && ++*reads < reads_max; seq = version.apply_seq - 1) {
        rv = replica_map_get(map, &name, seq, &version);
        if (rv == 0 && !version.tombstone && version.entry.kind == REPLICA_KIND_FILE &&
            blob->kind == REPLICA_BLOB_CONTENT && !replica_content_id_equal(&blob->content, content))
            rv = replica_catalog_covers(map, now, &blob->content, reads, replica_catalog_is_verified, NULL,
                                        &is_covered);
        if (rv == 0 && !is_covered && replica_stamp_is_zero(&version.base))
            break;
    }
    *ret_previous = is_covered ? blob->content : (struct replica_content_id){.length = 0};
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}
