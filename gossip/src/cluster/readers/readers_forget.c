/* Each voter forgets on its own, and leaves no tombstone. A voter that has missed the request keeps its record, which can only make
 * a purge wait. A node that returns is recorded again at its first contact. */
#include "cluster/readers/readers_forget.h"

#include "cluster/control/control.h"
#include "cluster/member/member.h"
#include "replica/array.h"
#include "replica/mutant.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REPEAT_MS  500
#define SILENCE_MS 3000
/* The time offline is stored whenever it has grown by this fraction, and by this much. A restart loses the rest. */
#define OFFLINE_STEP_DIVISOR 32
#define OFFLINE_STEP_MS      10000

struct forget_question {
    struct replica_id id;
    struct gossip_readers_forget *forget;
};

struct forget_answer {
    struct replica_id id;
    struct record_items entries;
};

static void code_forget_question(struct replica_codec *c, struct forget_question *question)
{
    struct gossip_readers_forget *forget = question->forget;
    replica_codec_begin(c);
    replica_codec_id(c, &question->id);
    replica_codec_bool(c, &forget->has_dead_for);
    replica_codec_uint(c, &forget->dead_for_ms, INT64_MAX);
    REPLICA_CODEC_EACH (c, i, &forget->names_n, GOSSIP_READERS_NAMES_MAX)
        replica_codec_text(c, forget->names[i], sizeof forget->names[i]);
    replica_codec_end(c);
}

static void code_forget_answer(struct replica_codec *c, struct forget_answer *answer)
{
    replica_codec_begin(c);
    replica_codec_id(c, &answer->id);
    record_code_items(c, &answer->entries, GOSSIP_READERS_PAGE_MAX);
    replica_codec_end(c);
}

/* Following the membership */

/* Only the monotonic clock of a running voter counts, so a wrong wall clock cannot make it forget a node early. */
static uint64_t uncounted_ms(const struct gossip_readers *readers, const struct readers_node *node)
{
    return node->counted_ms == 0 ? 0 : readers->running->time.now_ms - node->counted_ms;
}

static bool is_offline_for(const struct gossip_readers *readers, const struct readers_node *node, uint64_t ms)
{
    return node->reader.offline_ms != 0 && node->reader.offline_ms + uncounted_ms(readers, node) > ms;
}

/* Returns the new value of offline_ms for a node that is offline. */
static uint64_t count_offline(const struct gossip_readers *readers, struct readers_node *node)
{
    const uint64_t counted = node->reader.offline_ms, more = uncounted_ms(readers, node);
    if (counted != 0 && node->counted_ms != 0 &&
        (more < OFFLINE_STEP_MS || more < counted / OFFLINE_STEP_DIVISOR))
        return counted;
    node->counted_ms = readers->running->time.now_ms;
    return counted == 0 ? 1 : counted + more < INT64_MAX ? counted + more : INT64_MAX;
}

/* Any member can invent a description of another. So only the node's own message makes it ephemeral. */
bool readers_forget_is_ephemeral(struct gossip_readers *readers, const struct gossip_reader *reader)
{
    const struct member_entry *entry = member_table_find(readers->rpc->member, &reader->store);
    if (entry == NULL)
        return reader->is_ephemeral;
    if ((entry->about->features & GOSSIP_MEMBER_EPHEMERAL) == 0)
        return false;
    if (reader->is_ephemeral || entry->is_confirmed || replica_id_equal(&reader->store, &readers->self))
        return true;
    if (member_is_up(entry))
        member_wire_send_bare_ping(readers->rpc->member, &reader->store, readers->running->update);
    return false;
}

static void review_node(struct gossip_readers *readers, struct readers_node *node)
{
    struct gossip_reader reader = node->reader;
    struct gossip_member_record member;
    const bool is_known = gossip_member_find(readers->rpc->member, &reader.store, &member);
    if (is_known && member.name[0] != '\0')
        snprintf(reader.name, sizeof reader.name, "%s", member.name);
    reader.is_ephemeral = readers_forget_is_ephemeral(readers, &reader);
    if (gossip_member_is_alive(readers->rpc->member, &reader.store)) {
        reader.offline_ms = 0;
        reader.is_forgotten = false;
    } else {
        reader.offline_ms = count_offline(readers, node);
    }
    if ((reader.is_ephemeral || REPLICA_MUTANT(READERS_ARE_LEASES)) &&
        ((is_known && member.state == GOSSIP_MEMBER_LEFT) ||
         (reader.offline_ms != 0 && is_offline_for(readers, node, GOSSIP_READERS_EPHEMERAL_MS))))
        reader.is_forgotten = true;
    node->is_news |= reader.is_ephemeral &&
                     (!node->reader.is_ephemeral || (reader.is_forgotten && !node->reader.is_forgotten));
    readers_table_update(readers, node, &reader);
}

void readers_forget_review(struct gossip_readers *readers)
{
    for (size_t i = 0; i < readers->nodes_n; i++)
        review_node(readers, &readers->nodes[i]);
}

/* Answering */

bool gossip_readers_forget_is_named(const struct gossip_reader *reader, const char *name)
{
    struct replica_id store;
    return strcmp(reader->name, name) == 0 ||
           (replica_id_parse(name, &store) == 0 && replica_id_equal(&store, &reader->store));
}

static bool matches_node(const struct gossip_readers *readers, const struct gossip_readers_forget *forget,
                         const struct readers_node *node)
{
    for (size_t i = 0; i < forget->names_n; i++)
        if (gossip_readers_forget_is_named(&node->reader, forget->names[i]))
            return true;
    return forget->has_dead_for && is_offline_for(readers, node, forget->dead_for_ms);
}

static int receive_forget_question(void *context, const struct gossip_message *message,
                                   struct gossip_update *update)
{
    struct gossip_readers *readers = context;
    struct gossip_readers_forget forget;
    struct forget_question question = {.forget = &forget};
    struct replica_buffer encoded = {0};
    size_t n = 0;
    if (REPLICA_DECODE(message->payload, message->size, code_forget_question, &question) != 0)
        return REPLICA_E_MALFORMED;
    readers_forget_review(readers);
    for (size_t i = 0; i < readers->nodes_n; i++) {
        struct readers_entry entry = {.reader = readers->nodes[i].reader};
        if (!matches_node(readers, &forget, &readers->nodes[i]))
            continue;
        entry.reader.is_forgotten = entry.reader.offline_ms != 0;
        readers_table_update(readers, &readers->nodes[i], &entry.reader);
        if (n < GOSSIP_READERS_PAGE_MAX) {
            REPLICA_ENCODE(&encoded, readers_code_entry, &entry);
            n++;
        }
    }
    const struct forget_answer answer = {question.id, record_items_of(&encoded, n)};
    GOSSIP_RPC_SEND(update, &message->from->store, GOSSIP_MODULE_SURVEY, GOSSIP_READERS_FORGOTTEN,
                    code_forget_answer, &answer, true);
    replica_buffer_close(&encoded);
    return 0;
}

/* Asking */

static bool encode_forget_question(const struct gossip_rpc_call *call, const struct replica_id *to,
                                   struct replica_buffer *out)
{
    const struct forget_question question = {call->id, call->context};
    (void)to;
    REPLICA_ENCODE(out, code_forget_question, &question);
    return true;
}

static const struct gossip_rpc_kind FORGET = {.module = GOSSIP_MODULE_SURVEY,
                                              .type = GOSSIP_READERS_FORGET,
                                              .skips_offline = true,
                                              .repeat_ms = REPEAT_MS,
                                              .encode = encode_forget_question};

static int add_voters(struct gossip_rpc_call *call, const struct gossip_configuration *configuration)
{
    struct gossip_seats seats;
    gossip_configuration_seats(configuration, &seats);
    for (size_t i = 0; i < seats.n; i++) {
        size_t at = 0;
        while (at < call->n && !replica_id_equal(&call->targets[at].store, &seats.stores[i]))
            at++;
        if (at == call->n && gossip_rpc_add(call, &seats.stores[i]) == NULL)
            return REPLICA_E_NOMEM;
    }
    return 0;
}

int gossip_readers_forget_start(struct gossip_rpc *rpc, const struct replica_id *id,
                                struct gossip_readers_forget *forget)
{
    int rv = 0;
    forget->call =
        (struct gossip_rpc_call){.kind = &FORGET, .context = forget, .id = *id, .silence_ms = SILENCE_MS};
    for (size_t i = 0; rv == 0 && i < gossip_control_volumes(rpc->control); i++)
        rv = add_voters(&forget->call, &gossip_control_volume_at(rpc->control, i)->configuration);
    return rv != 0 ? rv : gossip_rpc_start(rpc, &forget->call);
}

void gossip_readers_forget_close(struct gossip_readers_forget *forget)
{
    gossip_rpc_close(&forget->call);
    free(forget->matches);
    forget->matches = NULL;
    forget->matches_n = forget->matches_capacity = 0;
}

bool gossip_readers_forget_has_missed(const struct gossip_readers_forget *forget,
                                      const struct gossip_rpc_target *voter)
{
    size_t at;
    return voter->state != GOSSIP_RPC_ANSWERED &&
           !(replica_array_find(forget->matches, forget->matches_n, sizeof *forget->matches, &voter->store,
                                replica_array_by_id, &at) &&
             forget->matches[at].is_forgotten);
}

static int add_match(struct gossip_readers_forget *forget, const struct gossip_reader *reader)
{
    size_t at;
    if (!replica_array_find(forget->matches, forget->matches_n, sizeof *reader, &reader->store,
                            replica_array_by_id, &at))
        return replica_array_insert(&forget->matches, &forget->matches_n, &forget->matches_capacity,
                                    sizeof *reader, at, reader);
    forget->matches[at].is_forgotten &= reader->is_forgotten;
    return 0;
}

static int receive_forget_answer(void *context, const struct gossip_message *message,
                                 struct gossip_update *update)
{
    const struct gossip_readers *readers = context;
    struct forget_answer answer;
    struct readers_entry entry;
    (void)update;
    if (REPLICA_DECODE(message->payload, message->size, code_forget_answer, &answer) != 0 ||
        !readers_are_entries(answer.entries))
        return REPLICA_E_MALFORMED;
    struct gossip_rpc_call *call = gossip_rpc_match(readers->rpc, &FORGET, answer.id, &message->from->store);
    if (call == NULL)
        return 0;
    for (size_t i = 0; i < answer.entries.n; i++) {
        (void)REPLICA_READ(&answer.entries.reader, readers_code_entry, &entry);
        if (add_match(call->context, &entry.reader) != 0)
            return REPLICA_E_NOMEM;
    }
    gossip_rpc_accept(call, &message->from->store);
    return 0;
}

const struct gossip_rpc_handler readers_forget_handlers[] = {
    {GOSSIP_MODULE_SURVEY, GOSSIP_READERS_FORGET, .receive = receive_forget_question, .needs_voter = true},
    {GOSSIP_MODULE_SURVEY, GOSSIP_READERS_FORGOTTEN, .receive = receive_forget_answer, .needs_voter = true,
     .survives_failure = true},
    {0},
};
