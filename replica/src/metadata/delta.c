/* Delta: array [volume, commit, deps, node, time_ms, op count, byte count, ops (bin) or content, carried
 * (array id, bin …), hlc, dot, proof, message, tag, user]. A record ends before the last items that it lacks, so that every version
 * packs it to the same bytes: a proposal then has no proof either, nor has a delta of earlier versions. */
#include "replica/delta.h"

#include "replica/error.h"
#include "replica/tag.h"

#include <assert.h>
#include <string.h>

#define DELTA_ITEMS 12 /* a dot is two items; without the proof */

#define TAG_ITEMS 3

static void pack_tag_change(struct replica_buffer *out, const struct replica_tag_change *tag)
{
    const bool is_catalog = tag->action == REPLICA_TAG_CATALOG;
    if (tag->action == REPLICA_TAG_NONE) {
        replica_pack_nil(out);
        return;
    }
    replica_pack_array(out, (size_t)TAG_ITEMS + is_catalog);
    replica_pack_uint(out, is_catalog ? REPLICA_TAG_PART : tag->action);
    replica_pack_cstr(out, tag->name);
    replica_pack_stamp(out, &tag->base);
    if (is_catalog)
        replica_pack_bool(out, true);
}

void replica_delta_pack(struct replica_buffer *out, const struct replica_delta *delta)
{
    static const struct replica_proof NO_PROOF; /* A delta without its dot must equal its proposal. */
    const bool has_user = delta->user.is_known, has_tag = has_user || delta->tag.action != REPLICA_TAG_NONE,
               has_message = has_tag || delta->message_size > 0,
               has_proof = has_message || delta->dot.seq > 0;
    assert(delta->carried_n <= REPLICA_CARRIED_MAX);
    assert(delta->message_size <= REPLICA_MESSAGE_MAX);

    replica_pack_array(out, (size_t)(DELTA_ITEMS + has_proof + has_message + has_tag + has_user));
    replica_pack_id(out, &delta->volume);
    replica_pack_id(out, &delta->commit);
    replica_vector_pack(out, &delta->deps);
    replica_pack_id(out, &delta->node);
    replica_pack_uint(out, delta->time_ms);
    replica_pack_uint(out, delta->op_count);
    replica_pack_uint(out, delta->byte_count);
    if (delta->ops != NULL)
        replica_pack_bin(out, delta->ops, delta->ops_size);
    else {
        replica_pack_array(out, 1);
        replica_pack_content_id(out, &delta->ops_content);
    }
    replica_pack_array(out, delta->carried_n * 2);
    for (size_t i = 0; i < delta->carried_n; i++) {
        replica_pack_content_id(out, &delta->carried[i].id);
        replica_pack_bin(out, delta->carried[i].data, (size_t)delta->carried[i].id.length);
    }
    replica_pack_uint(out, delta->stamp_hlc);
    replica_pack_dot(out, &delta->dot);
    if (has_proof)
        replica_proof_pack(out, delta->dot.seq > 0 ? &delta->proof : &NO_PROOF);
    if (has_message)
        replica_pack_str(out, delta->message, delta->message_size);
    if (has_tag)
        pack_tag_change(out, &delta->tag);
    if (has_user)
        replica_user_pack(out, &delta->user);
}

static void read_ops(struct replica_pack_reader *reader, struct replica_delta *delta)
{
    size_t n;
    if (replica_pack_peek(reader) == REPLICA_PACK_BIN) {
        replica_pack_read_bin(reader, REPLICA_DELTA_SIZE_MAX, &delta->ops, &delta->ops_size);
        return;
    }
    replica_pack_read_array(reader, 1, &n);
    if (n != 1)
        reader->failed = true;
    replica_pack_read_content_id(reader, &delta->ops_content);
    if (delta->ops_content.length == 0 || delta->ops_content.length > REPLICA_OPS_SIZE_MAX)
        reader->failed = true;
}

static void read_carried(struct replica_pack_reader *reader, struct replica_delta *delta)
{
    size_t n;

    replica_pack_read_array(reader, 2 * REPLICA_CARRIED_MAX, &n);
    if (n % 2 != 0)
        reader->failed = true;
    for (size_t i = 0; i < n / 2 && !reader->failed; i++) {
        size_t size;
        replica_pack_read_content_id(reader, &delta->carried[i].id);
        replica_pack_read_bin(reader, REPLICA_DELTA_SIZE_MAX, &delta->carried[i].data, &size);
        if (size != delta->carried[i].id.length || size == 0)
            reader->failed = true;
        delta->carried_n = i + 1;
    }
}

/* An invalid message is ignored. Older nodes skip this item, and all nodes must accept the same records. */
static void read_message(struct replica_pack_reader *reader, struct replica_delta *delta)
{
    struct replica_pack_reader item = *reader;
    const char *text;
    size_t n;
    replica_pack_skip(reader);
    if (replica_pack_read_str(&item, REPLICA_MESSAGE_MAX, &text, &n) != 0 || memchr(text, '\0', n) != NULL)
        return;
    delta->message = text;
    delta->message_size = n;
}

/* An invalid item is ignored, like an invalid message. */
static void read_tag_change(struct replica_pack_reader *reader, struct replica_tag_change *ret_tag)
{
    struct replica_pack_reader item = *reader;
    struct replica_stamp base;
    struct replica_path name;
    uint64_t action;
    bool is_catalog = false;
    size_t n;
    replica_pack_skip(reader);
    replica_pack_read_array(&item, SIZE_MAX, &n);
    replica_pack_read_uint(&item, REPLICA_TAG_PART, &action);
    replica_pack_read_str(&item, REPLICA_TAG_NAME_MAX, &name.text, &name.size);
    replica_pack_read_stamp(&item, &base);
    if (item.failed || n < TAG_ITEMS || action == REPLICA_TAG_NONE ||
        (!replica_tag_name_is_valid(name) && (action != REPLICA_TAG_PART || name.size > 0)))
        return;
    if (action == REPLICA_TAG_PART && n > TAG_ITEMS && replica_pack_read_bool(&item, &is_catalog) == 0 &&
        is_catalog)
        action = REPLICA_TAG_CATALOG;
    *ret_tag = (struct replica_tag_change){.action = (enum replica_tag_action)action, .base = base};
    memcpy(ret_tag->name, name.text, name.size);
}

int replica_delta_decode(const void *data, size_t n, struct replica_delta *ret_delta)
{
    struct replica_pack_reader reader;
    size_t items;
    if (n > REPLICA_DELTA_SIZE_MAX)
        return REPLICA_E_TOOBIG;
    memset(ret_delta, 0, offsetof(struct replica_delta, carried));
    replica_pack_reader_init(&reader, data, n);
    replica_pack_read_array(&reader, 64, &items);
    replica_pack_read_id(&reader, &ret_delta->volume);
    replica_pack_read_id(&reader, &ret_delta->commit);
    replica_vector_read(&reader, &ret_delta->deps);
    replica_pack_read_id(&reader, &ret_delta->node);
    replica_pack_read_uint(&reader, UINT64_MAX, &ret_delta->time_ms);
    replica_pack_read_uint(&reader, UINT64_MAX, &ret_delta->op_count);
    replica_pack_read_uint(&reader, UINT64_MAX, &ret_delta->byte_count);
    read_ops(&reader, ret_delta);
    read_carried(&reader, ret_delta);
    replica_pack_read_uint(&reader, UINT64_MAX, &ret_delta->stamp_hlc);
    replica_pack_read_dot(&reader, &ret_delta->dot);
    memset(&ret_delta->proof, 0, sizeof ret_delta->proof);
    if (items > DELTA_ITEMS)
        replica_proof_read(&reader, &ret_delta->proof);
    if (items > DELTA_ITEMS + 1)
        read_message(&reader, ret_delta);
    if (items > DELTA_ITEMS + 2)
        read_tag_change(&reader, &ret_delta->tag);
    if (items > DELTA_ITEMS + 3)
        ret_delta->user = replica_user_read(&reader);
    for (size_t i = DELTA_ITEMS + 4; i < items && !reader.failed; i++)
        replica_pack_skip(&reader);
    if (items < DELTA_ITEMS || replica_pack_reader_finish(&reader) != 0 ||
        replica_id_is_zero(&ret_delta->commit))
        return REPLICA_E_MALFORMED;
    return 0;
}

struct replica_stamp replica_delta_stamp(const struct replica_delta *delta)
{
    return (struct replica_stamp){.hlc = delta->stamp_hlc, .commit = delta->commit};
}

struct replica_message replica_delta_message(const struct replica_delta *delta)
{
    struct replica_message message = {.user = delta->user};
    if (delta->message_size > 0)
        memcpy(message.text, delta->message, delta->message_size);
    return message;
}

void replica_delta_merge_message(struct replica_message *message, const struct replica_message *added)
{
    if (added != NULL && message->text[0] == '\0' && (added->text[0] != '\0' || !message->user.is_known))
        *message = *added;
}

#define OPS_READ_MAX ((size_t)4 << 20) /* bytes of an op list read in one step: a few milliseconds */

int replica_delta_ops_some(const struct replica_delta *delta, struct replica_contents *contents,
                           struct replica_buffer *into, const uint8_t **ret_ops, size_t *ret_n)
{
    const struct replica_content_id *id = &delta->ops_content;
    size_t n = 0, left;
    uint8_t *target;
    int rv;
    if (delta->ops != NULL) {
        *ret_ops = delta->ops;
        *ret_n = delta->ops_size;
        return 0;
    }
    if (id->length > REPLICA_OPS_SIZE_MAX)
        return REPLICA_E_TOOBIG;
    if (replica_contents_state(contents, id) < REPLICA_CONTENTS_FILLED)
        return REPLICA_E_ABSENT;
    assert(into->size <= id->length); /* it has the beginning of this list, and of no other */
    left = (size_t)id->length - into->size;
    target = replica_buffer_reserve(into, left + 1);
    if (target == NULL)
        return REPLICA_E_NOMEM;
    left = left < OPS_READ_MAX ? left : OPS_READ_MAX;
    rv = replica_contents_read(contents, id, into->size, target, left, &n);
    if (rv == REPLICA_E_CORRUPT && replica_contents_state(contents, id) < REPLICA_CONTENTS_FILLED)
        /* It was damaged and set aside: it is missing now, and can be fetched. */
        return REPLICA_E_ABSENT;
    if (rv != 0)
        return rv;
    into->size += n;
    if (n != left)
        return REPLICA_E_CORRUPT;
    *ret_ops = into->data;
    *ret_n = into->size;
    return into->size < id->length ? REPLICA_E_AGAIN : 0;
}

int replica_delta_ops(const struct replica_delta *delta, struct replica_contents *contents,
                      struct replica_buffer *into, const uint8_t **ret_ops, size_t *ret_n)
{
    int rv;
    replica_buffer_clear(into);
    do
        rv = replica_delta_ops_some(delta, contents, into, ret_ops, ret_n);
    while (rv == REPLICA_E_AGAIN);
    return rv;
}
