/* This poll is separate from that of shown.c, so a report cannot disturb a run that frees history. */
#include "retention/holdings.h"

#include "retention/shown.h"
#include "runtime/record.h"

#include <stdio.h>
#include <stdlib.h>

#define ASK_AGAIN_MS     250
#define SILENT_MS        2000
#define ENTRIES_SIZE_MAX (128 * 1024) /* Further views are left out of an answer. */

struct viewers_question {
    struct replica_id round, volume;
};

struct viewers_answer {
    struct replica_id round;
    struct record_items entries;
};

struct viewers_entry {
    struct replica_shown shown;
    struct viewer_label label;
};

static void code_question(struct replica_codec *c, struct viewers_question *question)
{
    replica_codec_begin(c);
    replica_codec_id(c, &question->round);
    replica_codec_id(c, &question->volume);
    replica_codec_end(c);
}

static void code_answer(struct replica_codec *c, struct viewers_answer *answer)
{
    replica_codec_begin(c);
    replica_codec_id(c, &answer->round);
    record_code_items(c, &answer->entries, ENTRIES_SIZE_MAX);
    replica_codec_end(c);
}

static void code_entry(struct replica_codec *c, struct viewers_entry *entry)
{
    replica_codec_begin(c);
    retention_shown_code(c, &entry->shown);
    replica_codec_require(c, entry->shown.kind != REPLICA_SHOWN_WITH_OWN); /* It would outlive its message. */
    replica_codec_text(c, entry->label.text, sizeof entry->label.text);
    replica_codec_end(c);
}

/* Answering */

struct entries {
    struct replica_buffer bytes;
    size_t n;
};

static void add_entry(struct entries *entries, const struct replica_view_options *options,
                      struct replica_shown shown)
{
    struct viewers_entry entry = {.shown = shown};
    if (entries->bytes.size >= ENTRIES_SIZE_MAX)
        return;
    snprintf(entry.label.text, sizeof entry.label.text, "%s", options->label);
    REPLICA_ENCODE(&entries->bytes, code_entry, &entry);
    entries->n++;
}

static void add_view(struct entries *entries, const struct replica_view *view)
{
    const struct replica_view_options *options = &replica_view_info(view)->options;
    struct replica_shown basis;
    add_entry(entries, options, retention_shown_snapshot(options));
    for (size_t i = 0; retention_shown_basis(view, i, &basis); i++)
        add_entry(entries, options, basis);
}

/* A rescued copy holds data only on its own node. */
static struct entries list_views(const struct gossip_retention *retention, const struct replica_id *volume,
                                 bool with_rescues)
{
    struct entries entries = {.n = 0};
    for (size_t i = 0; i < replica_view_table_count(retention->views); i++) {
        const struct replica_view *view = replica_view_table_at(retention->views, i);
        const struct replica_view_options *options = &replica_view_info(view)->options;
        if (replica_id_equal(&options->volume, volume) &&
            (with_rescues || !(options->flags & REPLICA_VIEW_RESCUE)))
            add_view(&entries, view);
    }
    return entries;
}

/* Labels name paths on this node, so only the volume's voters get them. */
static int receive_question(void *context, const struct gossip_message *message, struct gossip_update *update)
{
    const struct gossip_retention *retention = context;
    struct viewers_question question;
    if (REPLICA_DECODE(message->payload, message->size, code_question, &question) != 0)
        return REPLICA_E_MALFORMED;
    if (!gossip_rpc_permits(retention->rpc, message->from, &question.volume, GOSSIP_RPC_HAS_SEAT))
        question.volume = (struct replica_id){{0}};
    struct entries entries = list_views(retention, &question.volume, false);
    const struct viewers_answer answer = {question.round, record_items_of(&entries.bytes, entries.n)};
    GOSSIP_RPC_SEND(update, &message->from->store, GOSSIP_MODULE_REPLICATION, MESSAGE_VIEWERS, code_answer,
                    &answer, false);
    replica_buffer_close(&entries.bytes);
    return 0;
}

/* Asking */

static int take_entries(struct retention_viewers *viewers, const struct replica_id *node,
                        struct replica_pack_reader reader)
{
    while (reader.offset < reader.size && viewers->n < VIEWERS_MAX) {
        struct viewers_entry entry;
        if (REPLICA_READ(&reader, code_entry, &entry) != 0)
            return REPLICA_E_MALFORMED;
        entry.shown.node = *node;
        if (retention_shown_is_listed(viewers->shown, viewers->n, &entry.shown))
            continue;
        if (replica_grow(&viewers->shown, viewers->n, &viewers->shown_capacity, sizeof *viewers->shown) !=
                0 ||
            replica_grow(&viewers->labels, viewers->n, &viewers->labels_capacity, sizeof *viewers->labels) !=
                0)
            return REPLICA_E_NOMEM;
        viewers->shown[viewers->n] = entry.shown;
        viewers->labels[viewers->n++] = entry.label;
    }
    return 0;
}

static bool encode_question(const struct gossip_rpc_call *call, const struct replica_id *to,
                            struct replica_buffer *out)
{
    const struct retention_viewers *viewers = call->context;
    const struct viewers_question question = {call->id, call->volume};
    REPLICA_ENCODE(out, code_question, &question);
    return !replica_id_equal(to, &viewers->retention->self);
}

static const struct gossip_rpc_kind QUESTION = {.module = GOSSIP_MODULE_REPLICATION,
                                                .type = MESSAGE_VIEWERS_ASK,
                                                .audience = GOSSIP_RPC_MEMBERS,
                                                .skips_offline = true,
                                                .repeat_ms = ASK_AGAIN_MS,
                                                .encode = encode_question};

static int receive_answer(void *context, const struct gossip_message *message, struct gossip_update *update)
{
    const struct gossip_retention *retention = context;
    const struct replica_id *from = &message->from->store;
    struct viewers_answer answer;
    struct viewers_entry entry;
    (void)update;
    if (REPLICA_DECODE(message->payload, message->size, code_answer, &answer) != 0)
        return REPLICA_E_MALFORMED;
    for (struct replica_pack_reader reader = answer.entries.reader; reader.offset < reader.size;)
        if (REPLICA_READ(&reader, code_entry, &entry) != 0)
            return REPLICA_E_MALFORMED;
    struct gossip_rpc_call *call = gossip_rpc_match(retention->rpc, &QUESTION, answer.round, from);
    if (call == NULL || !gossip_rpc_accept(call, from) ||
        !gossip_rpc_permits(retention->rpc, message->from, &call->volume, GOSSIP_RPC_MAY_READ))
        return 0;
    return take_entries(call->context, from, answer.entries.reader);
}

const struct gossip_rpc_handler retention_viewers_handlers[] = {
    {GOSSIP_MODULE_REPLICATION, MESSAGE_VIEWERS_ASK, .receive = receive_question, .needs_voter = true,
     .survives_failure = true},
    {GOSSIP_MODULE_REPLICATION, MESSAGE_VIEWERS, .receive = receive_answer, .survives_failure = true},
    {0},
};

int retention_viewers_ask(struct retention_viewers *viewers, const struct gossip_retention *retention,
                          const struct replica_id *volume)
{
    struct entries own = list_views(retention, volume, true);
    const int rv = own.bytes.failed
                       ? REPLICA_E_NOMEM
                       : take_entries(viewers, &retention->self, record_items_of(&own.bytes, own.n).reader);
    replica_buffer_close(&own.bytes);
    viewers->retention = retention;
    viewers->call = (struct gossip_rpc_call){
        .kind = &QUESTION, .context = viewers, .volume = *volume, .silence_ms = SILENT_MS};
    gossip_random_id(retention->random, &viewers->call.id);
    return rv != 0 ? rv : gossip_rpc_start(retention->rpc, &viewers->call);
}

size_t retention_viewers_count_silent(const struct retention_viewers *viewers)
{
    size_t n = 0;
    for (size_t i = 0; i < viewers->call.n; i++)
        n += viewers->call.targets[i].state == GOSSIP_RPC_SILENT;
    return n;
}

void retention_viewers_close(struct retention_viewers *viewers)
{
    gossip_rpc_close(&viewers->call);
    free(viewers->shown);
    free(viewers->labels);
}
