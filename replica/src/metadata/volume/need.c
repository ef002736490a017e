#include "replica/need.h"

#include "metadata/volume/volume.h"
#include "replica/error.h"

#include <string.h>

#define KEY_SIZE (1 + REPLICA_CONTENT_ID_SIZE + 2 * REPLICA_ID_SIZE)

int replica_need_scan(struct replica_kv *log, const struct replica_need_range *range,
                      int (*visit)(void *context, const struct replica_need *need), void *context)
{
    uint8_t prefix[1 + REPLICA_CONTENT_ID_SIZE + REPLICA_ID_SIZE] = {'q'};
    const size_t n =
        range->content == NULL ? 1 : sizeof prefix - (range->volume == NULL ? REPLICA_ID_SIZE : 0u);
    if (range->content != NULL)
        replica_content_id_encode(range->content, prefix + 1);
    if (range->volume != NULL)
        memcpy(prefix + 1 + REPLICA_CONTENT_ID_SIZE, range->volume->bytes, REPLICA_ID_SIZE);
    struct replica_scan scan = REPLICA_SCAN(log, prefix, n, .position = range->position, .left = range->left);
    while (replica_scan_next(&scan)) {
        struct replica_need need;
        if (scan.key_n != KEY_SIZE) /* A wipe's marks are longer. */
            continue;
        replica_content_id_decode(scan.key + 1, &need.content);
        memcpy(need.volume.bytes, scan.key + 1 + REPLICA_CONTENT_ID_SIZE, REPLICA_ID_SIZE);
        memcpy(need.owner.bytes, scan.key + KEY_SIZE - REPLICA_ID_SIZE, REPLICA_ID_SIZE);
        scan.rv = visit(context, &need);
    }
    return replica_scan_end(&scan);
}

void replica_need_remove(const struct replica_need *need, struct replica_kv_batch *log)
{
    const struct replica_log_key key = replica_log_key_need(&need->content, &need->volume, &need->owner);
    replica_kv_batch_delete(log, key.bytes, key.size);
}

/* Takes a delta or a proposal, unless the read has failed with that code. */
static int take_record(int code, const struct replica_buffer *record, enum replica_need_kind kind,
                       struct replica_need_owner *owner)
{
    struct replica_delta delta;
    if (code != 0)
        return code == REPLICA_E_NOTFOUND ? 0 : code;
    if (replica_delta_decode(record->data, record->size, &delta) != 0)
        return REPLICA_E_CORRUPT;
    *owner = (struct replica_need_owner){.kind = kind, .writer = delta.node};
    if (delta.ops == NULL)
        owner->op_list = delta.ops_content;
    return 0;
}

int replica_need_find_owner(const struct replica_volume *volume, const struct replica_id *commit,
                            struct replica_need_owner *ret_owner)
{
    const struct replica_volume_state *state = &volume->state;
    struct replica_need_owner owner = {.kind = REPLICA_NEED_NONE};
    struct replica_buffer record = {0};
    struct volume_known known;
    int rv = volume_ids_read(volume, commit, &known);
    if (rv != 0)
        known.n = 0;
    rv = rv == REPLICA_E_NOTFOUND ? 0 : rv;
    for (size_t i = 0; rv == 0 && i < known.n && owner.kind != REPLICA_NEED_DELTA; i++)
        if (!replica_vector_covers_dot(&state->base, &known.dots[i]))
            rv = take_record(replica_volume_read(volume, &known.dots[i], &record), &record,
                             replica_vector_covers_dot(&state->applied, &known.dots[i]) ? REPLICA_NEED_APPLIED
                                                                                        : REPLICA_NEED_DELTA,
                             &owner);
    /* Once a commit has left the log, a proposal that was left behind has nothing to wait for. */
    if (rv == 0 && owner.kind != REPLICA_NEED_DELTA && (known.n == 0 || owner.kind == REPLICA_NEED_APPLIED))
        rv = take_record(replica_volume_proposal_read(volume, commit, &record), &record,
                         REPLICA_NEED_PROPOSAL, &owner);
    if (known.n == REPLICA_DOTS_PER_ID) /* Further dots are not recorded, so one may be waiting. */
        owner.kind = REPLICA_NEED_DELTA;
    if (owner.kind == REPLICA_NEED_NONE && volume->imported != NULL)
        owner.kind = REPLICA_NEED_IMPORT;
    replica_buffer_close(&record);
    if (rv == 0)
        *ret_owner = owner;
    return rv;
}

bool replica_need_is_live(const struct replica_need_owner *owner, const struct replica_content_id *content)
{
    return owner->kind == REPLICA_NEED_APPLIED ? replica_content_id_equal(content, &owner->op_list)
                                               : owner->kind != REPLICA_NEED_NONE;
}
