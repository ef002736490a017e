/* Messages: one shape for all types, checked whole before anything is taken from it. */
#include "cluster/member/member.h"

#include "replica/error.h"

#include <assert.h>

#define SUMS_SIZE (MEMBER_SUMS * 8)

static void code_claim(struct replica_codec *c, struct member_claim *claim)
{
    replica_codec_begin(c);
    replica_codec_id(c, &claim->store);
    replica_codec_bin(c, &claim->description, &claim->description_size, DESCRIPTION_SIZE_MAX);
    replica_codec_uint(c, &claim->incarnation, UINT32_MAX);
    replica_codec_uint(c, &claim->state, GOSSIP_MEMBER_LEFT);
    replica_codec_uint(c, &claim->capacity_free, UINT64_MAX);
    REPLICA_CODEC_EACH (c, i, &claim->suspectors_n, MEMBER_SUSPECTORS_MAX)
        replica_codec_id(c, &claim->suspectors[i]);
    replica_codec_end(c);
}

static void code_sums(struct replica_codec *c, struct member_payload *message)
{
    uint8_t encoded[SUMS_SIZE];
    const uint8_t *bytes = encoded;
    size_t n = !replica_codec_is_decoding(c) && message->has_sums ? SUMS_SIZE : 0;
    for (size_t i = 0; 8 * i < n; i++)
        replica_u64_encode(message->sums[i], encoded + 8 * i);
    replica_codec_bin(c, &bytes, &n, SUMS_SIZE);
    replica_codec_require(c, n == 0 || n == SUMS_SIZE);
    for (size_t i = 0; replica_codec_is_decoding(c) && i < MEMBER_SUMS; i++)
        message->sums[i] = n == SUMS_SIZE ? replica_u64_decode(bytes + 8 * i) : 0;
}

static void code_message(struct replica_codec *c, struct member_payload *message)
{
    replica_codec_begin(c);
    code_claim(c, &message->self);
    replica_codec_uint(c, &message->number, UINT64_MAX);
    replica_codec_id(c, &message->subject);
    replica_codec_bool(c, &message->flag);
    code_sums(c, message);
    record_code_items(c, &message->records, MEMBER_PAGE_MAX);
    if (record_has_fields(c, 3, message->life != 0 || message->finding.dial != MEMBER_DIAL_UNKNOWN)) {
        replica_codec_uint(c, &message->life, UINT64_MAX);
        replica_codec_uint(c, &message->finding.dial, MEMBER_DIAL_FAILED);
        replica_codec_uint(c, &message->finding.site, UINT16_MAX);
        replica_codec_require(c, message->finding.dial != MEMBER_DIAL_FAILED || message->finding.site != 0);
    }
    replica_codec_end(c);
}

/* Reading */

int member_wire_each(const struct member_payload *read,
                     int (*visit)(void *context, struct member_claim *claim), void *context)
{
    struct replica_pack_reader reader = read->records.reader;
    int rv = 0;
    for (size_t i = 0; rv == 0 && i < read->records.n; i++) {
        struct member_claim claim;
        rv = REPLICA_READ(&reader, code_claim, &claim);
        if (rv == 0)
            rv = visit(context, &claim);
    }
    return rv;
}

static int check_claim(void *context, struct member_claim *claim)
{
    const struct gossip_member *member = context;
    return directory_check(member->directory, &claim->store, claim->description, claim->description_size);
}

int member_wire_read(const struct gossip_member *member, const struct gossip_message *message,
                     struct member_payload *ret_read)
{
    struct member_payload *read = ret_read;
    struct replica_pack_reader reader = {.data = message->payload, .size = message->size};
    if (message->type < MEMBER_PING || message->type > MEMBER_COPIED)
        return REPLICA_E_MALFORMED;
    if (message->from->role != GOSSIP_ROLE_VOTER && message->from->role != GOSSIP_ROLE_CACHE)
        return REPLICA_E_DENIED;
    read->life = 0;
    read->finding = (struct member_finding){.dial = MEMBER_DIAL_UNKNOWN};
    if (REPLICA_READ(&reader, code_message, read) != 0)
        return REPLICA_E_MALFORMED;
    /* Of itself a sender says only that it is here or that it goes, and only under its authenticated name. */
    if (!replica_id_equal(&read->self.store, &message->from->store) ||
        read->self.state == GOSSIP_MEMBER_SUSPECT || read->self.state == GOSSIP_MEMBER_DEAD)
        return REPLICA_E_MALFORMED;
    return check_claim((void *)member, &read->self) == 0 &&
                   member_wire_each(read, check_claim, (void *)member) == 0
               ? 0
               : REPLICA_E_MALFORMED;
}

/* Sending */

static struct member_claim claim_of(const struct gossip_member *member, const struct member_entry *entry)
{
    struct member_claim claim = {.store = entry->about->store,
                                 .description = entry->about->bytes,
                                 .description_size = entry->about->size,
                                 .incarnation = entry->incarnation,
                                 .state = entry->state,
                                 .capacity_free = entry->capacity_free};
    if (entry->state == GOSSIP_MEMBER_SUSPECT) {
        claim.suspectors_n = member->suspicions[entry->suspicion].suspectors_n;
        memcpy(claim.suspectors, member->suspicions[entry->suspicion].suspectors, sizeof claim.suspectors);
    }
    return claim;
}

static void pack_entry(const struct gossip_member *member, const struct member_entry *entry,
                       struct replica_buffer *out)
{
    struct member_claim claim = claim_of(member, entry);
    REPLICA_ENCODE(out, code_claim, &claim);
}

/* Whoever is thought to be gone is told first, so that it can say otherwise. */
static bool is_told_first(const struct gossip_member *member, const struct member_entry *to)
{
    return to != NULL && (to->state == GOSSIP_MEMBER_SUSPECT ? member->options.buddy : !member_is_up(to));
}

/* The record that the receiver needs in order to act on the message, or NULL. */
static const struct member_entry *first_record(const struct gossip_member *member,
                                               const struct member_wire_send *send,
                                               const struct member_entry *to)
{
    if (send->type == MEMBER_TWIN || (send->type == MEMBER_CALL && send->flag))
        return member_table_find(member, &send->subject);
    return is_told_first(member, to) ? to : NULL;
}

static size_t pack_news(struct gossip_member *member, const struct member_wire_send *send,
                        const struct member_entry *to, struct replica_buffer *out)
{
    const struct member_entry *first = first_record(member, send, to);
    struct member_contact *contact = member_contact_find(member, &send->to);
    uint32_t slots[MEMBER_NEWS_MAX];
    size_t n = 0, found;

    if (first != NULL) {
        pack_entry(member, first, out);
        n++;
    }

    if (to != NULL && to->about->site != 0 && contact != NULL)
        found = member_news_next_recent(member, contact, MEMBER_NEWS_MAX - n, slots);
    else
        found = member_news_next(member, first, MEMBER_NEWS_MAX - n, slots);
    for (size_t i = 0; i < found; i++) {
        const struct member_entry *entry = &member->entries[slots[i]];
        /* Its own record heads every message anyway. */
        if (slots[i] == member->self)
            continue;
        pack_entry(member, entry, out);
        n++;
    }
    return n;
}

/* Records from entry *next on, of those parts whose sums differ. */
static size_t pack_page(const struct gossip_member *member, const struct member_wire_send *send,
                        uint64_t *next, bool *last, struct replica_buffer *out)
{
    const uint64_t *theirs = send->sums;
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

void member_wire_send(struct gossip_member *member, const struct member_wire_send *send,
                      struct gossip_update *update)
{
    const bool page = send->type == MEMBER_PAGE;
    const struct member_entry *to = member_table_find(member, &send->to);
    struct member_payload message = {.self = claim_of(member, &member->entries[member->self]),
                                     .number = send->number,
                                     .subject = send->subject,
                                     .flag = send->flag,
                                     .has_sums = !page && send->sums != NULL,
                                     .life = member->life,
                                     .finding = member_contact_finding(member, to)};
    struct replica_buffer payload = {0}, records = {0};
    size_t n;
    assert(!replica_id_is_zero(&send->to) || send->endpoint != NULL);
    n = page ? pack_page(member, send, &message.number, &message.flag, &records)
             : pack_news(member, send, to, &records);
    assert(n <= MEMBER_PAGE_MAX); /* others read no more */
    message.records = record_items_of(&records, n);
    if (message.has_sums)
        memcpy(message.sums, send->sums, sizeof message.sums);
    REPLICA_ENCODE(&payload, code_message, &message);
    if (replica_id_is_zero(&send->to))
        gossip_update_send_endpoint(update, send->endpoint, GOSSIP_MODULE_MEMBER, (uint8_t)send->type,
                                    &payload);
    else if (send->endpoint != NULL)
        gossip_update_send_twin(update, &send->to, send->endpoint, (uint8_t)send->type, &payload);
    else
        gossip_update_send(update, &send->to, GOSSIP_MODULE_MEMBER, (uint8_t)send->type, &payload, false);
    replica_buffer_close(&payload);
    replica_buffer_close(&records);
}

void member_wire_send_bare_ping(const struct gossip_member *member, const struct replica_id *to,
                                struct gossip_update *update)
{
    struct replica_buffer payload = {0}, records = {0};
    const struct member_payload message = {.self = claim_of(member, &member->entries[member->self]),
                                           .subject = *to,
                                           .records = record_items_of(&records, 0),
                                           .life = member->life};
    REPLICA_ENCODE(&payload, code_message, &message);
    gossip_update_send(update, to, GOSSIP_MODULE_MEMBER, MEMBER_PING, &payload, false);
    replica_buffer_close(&payload);
}
