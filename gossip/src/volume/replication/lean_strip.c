/* A voter strips the deltas of tags for lean replicas. It remembers the result for op lists that are contents, because each
 * cache asks for the same ones. */
#include "volume/replication/lean.h"

#include <stdlib.h>

/* Beyond it, the oldest results go. A usual one has 500 bytes. */
#define REMEMBERED_BYTES_MAX ((size_t)1 << 20)
#define LIST_BYTES_PER_READ  4096 /* what an op list costs of a step's budget */

struct stripped_list {
    struct replica_link link;
    struct replica_content_id content;
    bool is_stripped;
    struct replica_buffer ops;
};

static void forget_beyond(struct replica_list *lists, size_t bytes_max)
{
    size_t bytes = 0;
    REPLICA_LIST_EACH (struct stripped_list, list, lists, link) {
        bytes += sizeof *list + list->ops.capacity;
        if (bytes <= bytes_max)
            continue;
        replica_list_remove(lists, &list->link);
        replica_buffer_close(&list->ops);
        free(list);
    }
}

void lean_strip_close(struct gossip_replication *replication)
{
    forget_beyond(&replication->stripped_lists, 0);
}

/* NULL: the op list cannot be read. */
static const struct stripped_list *strip_content(struct gossip_replication *replication,
                                                 const struct replica_delta *delta, size_t *reads)
{
    struct replica_buffer bytes = {0};
    struct stripped_list *added = NULL;
    const uint8_t *ops;
    size_t n;
    REPLICA_LIST_EACH (struct stripped_list, list, &replication->stripped_lists, link)
        if (replica_content_id_equal(&list->content, &delta->ops_content))
            return list;
    if (replica_delta_ops(delta, replication->table->contents, &bytes, &ops, &n) == 0 &&
        (added = calloc(1, sizeof *added)) != NULL) {
        *reads += n / LIST_BYTES_PER_READ;
        added->content = delta->ops_content;
        added->is_stripped = replica_lean_strip_ops(ops, n, &added->ops);
        if (!added->is_stripped)
            replica_buffer_close(&added->ops);
        forget_beyond(&replication->stripped_lists, REMEMBERED_BYTES_MAX);
        replica_list_prepend(&replication->stripped_lists, &added->link);
    }
    replica_buffer_close(&bytes);
    return added;
}

/* Leaves `out` empty if the record goes as it is. False: this voter is still fetching the op list. */
static bool strip_delta(struct gossip_replication *replication, const struct attached_volume *attached,
                        const struct replica_delta *delta, size_t *reads, struct replica_buffer *out)
{
    if (delta->ops != NULL) {
        struct replica_buffer ops = {0};
        if (replica_lean_strip_ops(delta->ops, delta->ops_size, &ops))
            replica_lean_pack_delta(out, delta, &ops);
        replica_buffer_close(&ops);
        return true;
    }
    const struct stripped_list *list = strip_content(replication, delta, reads);
    if (list != NULL && list->is_stripped)
        replica_lean_pack_delta(out, delta, &list->ops);
    return list != NULL ||
           replica_vector_covers_dot(&replica_volume_state(attached->volume)->applied, &delta->dot);
}

void lean_strip_records(struct gossip_replication *replication, const struct attached_volume *attached,
                        const struct replica_buffer *records, size_t count, struct gossip_update *update,
                        struct lean_records *out)
{
    struct replica_pack_reader reader = {.data = records->data, .size = records->size};
    struct replica_buffer stripped = {0};
    size_t reads = 0;
    for (; out->n < count && reads < GOSSIP_STEP_READS_MAX; out->n++) {
        struct replica_delta delta;
        const uint8_t *record;
        size_t n;
        replica_buffer_clear(&stripped);
        if (replica_pack_read_bin(&reader, REPLICA_DELTA_SIZE_MAX, &record, &n) != 0)
            break;
        const bool is_of_tag = replica_delta_decode(record, n, &delta) == 0 &&
                               delta.tag.action != REPLICA_TAG_NONE &&
                               delta.tag.action != REPLICA_TAG_CATALOG;
        if (is_of_tag && !strip_delta(replication, attached, &delta, &reads, &stripped))
            break;
        if (stripped.size > 0 && !stripped.failed) {
            record = stripped.data;
            n = stripped.size;
            out->is_stripped = true;
        }
        if (out->n > 0 && out->bytes.size + n > DELTAS_SIZE_MAX)
            break;
        replica_pack_bin(&out->bytes, record, n);
    }
    replica_buffer_close(&stripped);
    update->reads += reads < GOSSIP_STEP_READS_MAX ? reads : GOSSIP_STEP_READS_MAX;
    update->failed = update->failed || out->bytes.failed;
}
