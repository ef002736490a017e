/* view.limits: what one commit may hold, for whoever wants to know before he uploads. The voters check it
 * again. */
#include "services/api/methods.h"

#include "replica/bookkeeping.h"
#include "replica/delta.h"
#include "replica/merkle.h"
#include "replica/number.h"
#include "replica/quota.h"

#include <stdlib.h>

/* What the encoding of a change grows by once its path, attributes or target are long: the headers of
 * these. */
#define HEADERS_GROW 8

/* The most that one change takes in the list of a commit, apart from what the caller knows the length of. */
static uint64_t measure_change(void)
{
    const struct replica_entry entry = {
        .kind = REPLICA_KIND_FILE,
        .mode = 07777,
        .uid = UINT32_MAX,
        .gid = UINT32_MAX,
        .mtime_ns = INT64_MIN,
        .size = REPLICA_CONTENT_SIZE_MAX,
        .blob = {.kind = REPLICA_BLOB_CONTENT, .content = {.length = REPLICA_CONTENT_SIZE_MAX}}};
    const struct replica_op op = {.target = REPLICA_TARGET_PATH,
                                  .path = {"", 0},
                                  .base = {.hlc = UINT64_MAX},
                                  .extends = true,
                                  .supply = REPLICA_SUPPLY_UPLOADED,
                                  .times = {.are_given = true, .parent = {UINT64_MAX, INT64_MIN}},
                                  .entry = entry};
    struct replica_buffer out;
    uint64_t size;
    replica_buffer_init(&out);
    replica_op_pack(&out, &op);
    size = out.size + HEADERS_GROW;
    replica_buffer_close(&out);
    return size;
}

static int compare_falling(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x < y) - (x > y);
}

/* False: too few voters have said how much free space they have. */
static bool find_space(const struct api_call *call, const struct gossip_configuration *configuration,
                       uint64_t *ret_bytes)
{
    uint64_t space[GOSSIP_VOTERS_MAX];
    struct gossip_member_record record;
    size_t n = 0, majority = configuration->voters_n / 2 + 1;
    for (size_t i = 0; i < configuration->voters_n; i++)
        if (gossip_member_find(gossip_peer_member(api_peer(call)), &configuration->voters[i], &record))
            space[n++] = record.capacity_free;
    if (n < majority)
        return false;
    qsort(space, n, sizeof space[0], compare_falling);
    *ret_bytes = space[majority - 1];
    return true;
}

void api_view_limits(struct api_call *call)
{
    const struct gossip_volume *volume = api_call_volume(call);
    const struct replica_volume *replica = api_call_replica(call);
    const uint64_t usage = replica == NULL ? 0 : replica_quota_usage(replica);
    uint64_t inodes = 0, bytes = 0;
    bool knows_space;
    if (volume == NULL || volume->deleted) {
        api_call_fail(call, REPLICA_E_DELETED,
                      "the volume of this view was deleted: nothing can be committed to it");
        return;
    }
    if (replica != NULL && volume->version == 1)
        inodes = replica_bookkeeping_inodes_without(replica);
    knows_space = volume->bucket.address[0] == '\0' && find_space(call, &volume->configuration, &bytes);
    api_pack_uint(&call->result, "changes_size", REPLICA_OPS_SIZE_MAX);
    api_pack_uint(&call->result, "change_size", measure_change());
    api_pack_uint_or_nil(&call->result, "inodes", volume->version == 1,
                         inodes < GOSSIP_VERSION1_INODES_MAX ? GOSSIP_VERSION1_INODES_MAX - inodes : 0);
    api_pack_uint_or_nil(&call->result, "names", volume->version != 1, GOSSIP_VERSION2_CHILDREN_MAX);
    api_pack_uint(&call->result, "file_size", REPLICA_CONTENT_SIZE_MAX);
    api_pack_uint_or_nil(&call->result, "bytes", knows_space, bytes);
    api_pack_uint_or_nil(&call->result, "quota_free", volume->quota != 0,
                         volume->quota - replica_min(usage, volume->quota));
    api_call_reply(call);
}
