/* Messages: one shape for all types, checked whole before anything is taken from it. */
#include "cluster/member/member.h"

#include "replica/error.h"

#include <assert.h>

#define RECORD_ITEMS  6 /* of ours; a newer version may append more */
#define MESSAGE_ITEMS 6
#define ITEMS_MAX     32
#define SUMS_SIZE     (MEMBER_SUMS * 8)

/* Reading */

static void read_suspectors(struct replica_pack_reader *reader, struct member_claim *claim)
{
    replica_pack_read_array(reader, MEMBER_SUSPECTORS_MAX, &claim->suspectors_n);
    for (size_t i = 0; i < claim->suspectors_n; i++)
        replica_pack_read_id(reader, &claim->suspectors[i]);
}

static int read_claim(struct replica_pack_reader *reader, struct member_claim *ret_claim)
{
    struct member_claim *claim = ret_claim;
    uint64_t incarnation, state;
    size_t n;
    replica_pack_read_array(reader, ITEMS_MAX, &n);
    replica_pack_read_id(reader, &claim->store);
    replica_pack_read_bin(reader, DESCRIPTION_SIZE_MAX, &claim->description, &claim->description_size);
    replica_pack_read_uint(reader, UINT32_MAX, &incarnation);
    replica_pack_read_uint(reader, GOSSIP_MEMBER_LEFT, &state);
    replica_pack_read_uint(reader, UINT64_MAX, &claim->capacity_free);
    read_suspectors(reader, claim);
    claim->incarnation = (uint32_t)incarnation;
    claim->state = (enum gossip_member_state)state;
    for (size_t i = RECORD_ITEMS; i < n; i++)
        replica_pack_skip(reader);
    return reader->failed || n < RECORD_ITEMS ? REPLICA_E_MALFORMED : 0;
}

int member_wire_each(const struct member_message_read *read,
                     int (*visit)(void *context, struct member_claim *claim), void *context)
{
    struct replica_pack_reader reader;
    int rv = 0;
    replica_pack_reader_init(&reader, read->records, read->records_size);
    for (size_t i = 0; rv == 0 && i < read->records_n; i++) {
        struct member_claim claim;
        rv = read_claim(&reader, &claim);
        if (rv == 0)
            rv = visit(context, &claim);
    }
    return rv;
}

static void read_sums(struct replica_pack_reader *reader, uint64_t ret_sums[MEMBER_SUMS])
{
    const uint8_t *bytes;
    size_t n;
    replica_pack_read_bin(reader, SUMS_SIZE, &bytes, &n);
    if (n != 0 && n != SUMS_SIZE)
        reader->failed = true;
    for (size_t i = 0; i < MEMBER_SUMS; i++)
        ret_sums[i] = n == SUMS_SIZE ? replica_u64_decode(bytes + 8 * i) : 0;
}

static int check_claim(void *context, struct member_claim *claim)
{
    const struct gossip_member *member = context;
    return directory_check(member->directory, &claim->store, claim->description, claim->description_size);
}

int member_wire_read(const struct gossip_member *member, const struct gossip_message *message,
                     struct member_message_read *ret_read)
{
    struct member_message_read *read = ret_read;
    struct replica_pack_reader reader;
    size_t n;
    if (message->type < MEMBER_PING || message->type > MEMBER_TWIN)
        return REPLICA_E_MALFORMED;
    if (message->from->role != GOSSIP_ROLE_VOTER && message->from->role != GOSSIP_ROLE_CACHE)
        return REPLICA_E_DENIED;
    replica_pack_reader_init(&reader, message->payload, message->size);
    replica_pack_read_array(&reader, ITEMS_MAX, &n);
    if (read_claim(&reader, &read->self) != 0)
        return REPLICA_E_MALFORMED;
    replica_pack_read_uint(&reader, UINT64_MAX, &read->number);
    replica_pack_read_id(&reader, &read->subject);
    replica_pack_read_bool(&reader, &read->flag);
    read_sums(&reader, read->sums);
    replica_pack_read_array(&reader, MEMBER_PAGE_MAX, &read->records_n);
    if (reader.failed || n < MESSAGE_ITEMS)
        return REPLICA_E_MALFORMED;
    /* Of itself a sender says only that it is here or that it goes, and only under its authenticated name. */
    if (!replica_id_equal(&read->self.store, &message->from->store) ||
        read->self.state == GOSSIP_MEMBER_SUSPECT || read->self.state == GOSSIP_MEMBER_DEAD)
        return REPLICA_E_MALFORMED;
    read->records = reader.data + reader.offset;
    read->records_size = reader.size - reader.offset;
    return check_claim((void *)member, &read->self) == 0 &&
                   member_wire_each(read, check_claim, (void *)member) == 0
               ? 0
               : REPLICA_E_MALFORMED;
}

/* Sending */

static void pack_entry(const struct gossip_member *member, const struct member_entry *entry,
                       struct replica_buffer *out)
{
    const struct member_suspicion *suspicion =
        entry->state == GOSSIP_MEMBER_SUSPECT ? &member->suspicions[entry->suspicion] : NULL;
    replica_pack_array(out, RECORD_ITEMS);
    replica_pack_id(out, &entry->about->store);
    replica_pack_bin(out, entry->about->bytes, entry->about->size);
    replica_pack_uint(out, entry->incarnation);
    replica_pack_uint(out, entry->state);
    replica_pack_uint(out, entry->capacity_free);
    replica_pack_array(out, suspicion == NULL ? 0 : suspicion->suspectors_n);
    for (uint32_t i = 0; suspicion != NULL && i < suspicion->suspectors_n; i++)
        replica_pack_id(out, &suspicion->suspectors[i]);
}

/* Whoever is thought to be gone is told first, so that it can say otherwise. */
static bool is_told_first(const struct gossip_member *member, const struct member_entry *to)
{
    return to != NULL && (to->state == GOSSIP_MEMBER_SUSPECT ? member->options.buddy : !member_is_up(to));
}

static size_t pack_news(struct gossip_member *member, const struct member_wire_send *send,
                        struct replica_buffer *out)
{
    bool elsewhere = send->type == MEMBER_TWIN;
    const struct member_entry *to = member_table_find(member, elsewhere ? &send->subject : &send->to);
    bool first = elsewhere ? to != NULL : is_told_first(member, to);
    uint32_t slots[MEMBER_NEWS_MAX];
    size_t found = member_news_next(member, first ? to : NULL, MEMBER_NEWS_MAX - first, slots), n = first;
    if (first)
        pack_entry(member, to, out);
    for (size_t i = 0; i < found; i++)
        if (slots[i] != member->self) { /* its own record heads every message anyway */
            pack_entry(member, &member->entries[slots[i]], out);
            n++;
        }
    return n;
}

/* Records from entry *next on, of those parts whose sums differ. */
static size_t pack_page(const struct gossip_member *member, const uint64_t theirs[MEMBER_SUMS],
                        uint64_t *next, bool *last, struct replica_buffer *out)
{
    uint64_t at = *next;
    size_t n = 0;
    for (; at < member->entries_n && n < MEMBER_PAGE_MAX; at++) {
        const struct member_entry *entry = &member->entries[at];
        size_t part = entry->about == NULL ? 0 : member_sum_of(&entry->about->store);
        if (entry->about == NULL || at == member->self || member->sums[part] == theirs[part])
            continue;
        pack_entry(member, entry, out);
        n++;
    }
    *next = at;
    *last = at >= member->entries_n;
    return n;
}

static void pack_sums(const uint64_t *sums, struct replica_buffer *out)
{
    uint8_t bytes[SUMS_SIZE];
    for (size_t i = 0; sums != NULL && i < MEMBER_SUMS; i++)
        replica_u64_encode(sums[i], bytes + 8 * i);
    replica_pack_bin(out, bytes, sums == NULL ? 0 : sizeof bytes);
}

void member_wire_send(struct gossip_member *member, const struct member_wire_send *send,
                      struct gossip_update *update)
{
    struct replica_buffer payload, records;
    uint64_t number = send->number;
    bool flag = send->flag, page = send->type == MEMBER_PAGE;
    size_t n;
    replica_buffer_init(&payload);
    replica_buffer_init(&records);
    assert(replica_id_is_zero(&send->to) == (send->endpoint != NULL));
    n = page ? pack_page(member, send->sums, &number, &flag, &records) : pack_news(member, send, &records);
    assert(n <= MEMBER_PAGE_MAX); /* others read no more */
    replica_pack_array(&payload, MESSAGE_ITEMS);
    pack_entry(member, &member->entries[member->self], &payload);
    replica_pack_uint(&payload, number);
    replica_pack_id(&payload, &send->subject);
    replica_pack_bool(&payload, flag);
    pack_sums(page ? NULL : send->sums, &payload);
    replica_pack_array(&payload, n);
    replica_buffer_append(&payload, records.data, records.size);
    if (records.failed)
        update->failed = true;
    if (replica_id_is_zero(&send->to))
        gossip_update_send_endpoint(update, send->endpoint, GOSSIP_MODULE_MEMBER, (uint8_t)send->type,
                                    &payload);
    else
        gossip_update_send(update, &send->to, GOSSIP_MODULE_MEMBER, (uint8_t)send->type, &payload, false);
    replica_buffer_close(&payload);
    replica_buffer_close(&records);
}
