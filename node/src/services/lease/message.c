#include "services/lease/message.h"

#include "replica/error.h"
#include "replica/pack.h"

#include <string.h>

#define REQUEST_FIELDS 7
#define ANSWER_FIELDS  4
#define FIELDS_MAX     32 /* Newer versions may append fields. */

void node_lease_message_pack_request(struct replica_buffer *out, uint64_t number,
                                     const struct node_lease_request *request)
{
    replica_pack_array(out, REQUEST_FIELDS);
    replica_pack_uint(out, number);
    replica_pack_uint(out, request->action);
    replica_pack_id(out, &request->volume);
    replica_pack_id(out, &request->key);
    replica_pack_id(out, &request->owner);
    replica_pack_uint(out, request->ttl_ms);
    replica_pack_bin(out, request->note.bytes, request->note.size);
}

void node_lease_message_pack_answer(struct replica_buffer *out, uint64_t number,
                                    const struct node_lease_answer *answer)
{
    replica_pack_array(out, ANSWER_FIELDS);
    replica_pack_uint(out, number);
    replica_pack_uint(out, answer->state);
    replica_pack_id(out, &answer->store);
    replica_pack_bin(out, answer->note.bytes, answer->note.size);
}

/* Returns the number of fields. The reader remembers errors until read_tail. */
static size_t read_head(struct replica_pack_reader *reader, const uint8_t *payload, size_t n,
                        uint64_t *ret_number)
{
    size_t fields;
    replica_pack_reader_init(reader, payload, n);
    (void)replica_pack_read_array(reader, FIELDS_MAX, &fields);
    (void)replica_pack_read_uint(reader, UINT64_MAX, ret_number);
    return fields;
}

static int read_tail(struct replica_pack_reader *reader, size_t fields, size_t known,
                     struct node_lease_note *ret_note)
{
    const uint8_t *bytes;
    if (fields < known || replica_pack_read_bin(reader, NODE_LEASE_NOTE_MAX, &bytes, &ret_note->size) != 0)
        return REPLICA_E_MALFORMED;
    if (ret_note->size > 0)
        memcpy(ret_note->bytes, bytes, ret_note->size);
    for (size_t i = known; i < fields; i++)
        (void)replica_pack_skip(reader);
    return replica_pack_reader_finish(reader);
}

int node_lease_message_read_request(const uint8_t *payload, size_t n, uint64_t *ret_number,
                                    struct node_lease_request *ret_request)
{
    struct replica_pack_reader reader;
    size_t fields = read_head(&reader, payload, n, ret_number);
    uint64_t action, ttl_ms;
    (void)replica_pack_read_uint(&reader, NODE_LEASE_RELEASE, &action);
    (void)replica_pack_read_id(&reader, &ret_request->volume);
    (void)replica_pack_read_id(&reader, &ret_request->key);
    (void)replica_pack_read_id(&reader, &ret_request->owner);
    (void)replica_pack_read_uint(&reader, NODE_LEASE_TTL_MS_MAX, &ttl_ms);
    ret_request->action = (enum node_lease_action)action;
    ret_request->ttl_ms = (uint32_t)ttl_ms;
    return read_tail(&reader, fields, REQUEST_FIELDS, &ret_request->note);
}

int node_lease_message_read_answer(const uint8_t *payload, size_t n, uint64_t *ret_number,
                                   struct node_lease_answer *ret_answer)
{
    struct replica_pack_reader reader;
    size_t fields = read_head(&reader, payload, n, ret_number);
    uint64_t state;
    (void)replica_pack_read_uint(&reader, NODE_LEASE_FULL, &state);
    (void)replica_pack_read_id(&reader, &ret_answer->store);
    ret_answer->state = (enum node_lease_state)state;
    return read_tail(&reader, fields, ANSWER_FIELDS, &ret_answer->note);
}
