#include "volume/quorum/admission/quorum_admission.h"

#include "cluster/control/control.h"
#include "replica/mutant.h"
#include "replica/origin_revision.h"
#include "volume/quorum/admission/quorum_possession.h"

#include <assert.h>
#include <stdlib.h>

#define ADMISSIONS_MAX           1024 /* of all writers; further ones are told to ask again */
#define ADMISSIONS_OF_WRITER_MAX 64
#define ADMISSIONS_OF_TENANT_MAX 256                   /* One credential can pose as any number of writers. */
#define BYTES_MAX                ((uint64_t)512 << 20) /* records and op lists, as for kept proposals */
#define BYTES_OF_WRITER_MAX      ((uint64_t)128 << 20)
#define BYTES_OF_TENANT_MAX      ((uint64_t)192 << 20)
#define WINDOW_BYTES             ((uint64_t)16 << 20) /* of file data that open challenges request */
#define TRICKLE_MS               5000  /* without further bytes, before a slow piece counts as lost */
#define TICK_MS                  500   /* between reports to the writer, and checks for lost challenges */
#define IDLE_MS                  60000 /* without a PREPARE or a piece: the writer has gone */

enum admission_phase { ADMISSION_LIST, ADMISSION_FETCHING, ADMISSION_OPS, ADMISSION_PASSED };

struct admission {
    struct replica_link link;
    enum admission_phase phase;
    struct gossip_principal writer;
    struct replica_id origin;
    struct replica_delta proposal; /* points into message */
    struct replica_buffer list;    /* if the ops lie in a content */
    struct replica_pack_reader ops;
    bool has_origin_answered; /* since the latest challenge was opened */
    bool wants_list;          /* The swarm is fetching it. */
    bool
        stores_pieces; /* The voter needs the file data anyway, so small files cross the network only once. */
    struct replica_content_id open[QUORUM_CHALLENGES_MAX];
    bool has_top_piece[QUORUM_CHALLENGES_MAX]; /* Only the chunks remain to be proven. */
    size_t open_n;
    struct possession possession; /* of one open content, or zeros */
    uint64_t open_bytes, arrived;
    uint64_t tick_ms, heard_ms;
    unsigned stalled_ticks;
    uint64_t trickle_until_ms; /* A piece of the writer is on its way, so no tick counts as stalled. */
    size_t message_size;
    uint8_t message[];
};

/* Challenges */

static uint64_t data_in_top_piece(const struct replica_content_id *content)
{
    return content->length <= REPLICA_CHUNK_SIZE ? content->length : 0;
}

static size_t find_challenge(const struct admission *admission, const struct replica_content_id *content)
{
    size_t at = 0;
    while (at < admission->open_n && !replica_content_id_equal(&admission->open[at], content))
        at++;
    return at;
}

static void close_challenge(const struct gossip_quorum *quorum, struct admission *admission, size_t at)
{
    const bool was_begun = !replica_contents_origin_is(&admission->open[at]);
    if (was_begun && admission->stores_pieces && data_in_top_piece(&admission->open[at]) > 0)
        replica_contents_end(quorum->table->contents, &admission->open[at]);
    if (was_begun && admission->open[at].length > REPLICA_CHUNK_SIZE)
        replica_contents_unproven_end(quorum->table->contents, &admission->open[at]);
    if (replica_content_id_equal(&admission->possession.content, &admission->open[at]))
        quorum_possession_close(&admission->possession, quorum->table->contents);
    admission->open_bytes -= data_in_top_piece(&admission->open[at]);
    admission->open[at] = admission->open[--admission->open_n];
    admission->has_top_piece[at] = admission->has_top_piece[admission->open_n];
    admission->stalled_ticks = 0;
}

/* The window is refilled when it is half empty, so that challenges share messages. */
static bool can_advance(const struct admission *admission)
{
    return admission->open_n == 0 ||
           (admission->ops.offset < admission->ops.size && admission->open_n <= QUORUM_CHALLENGES_MAX / 2 &&
            admission->open_bytes <= WINDOW_BYTES / 2);
}

static void accept_content(const struct gossip_quorum *quorum, struct admission *admission,
                           const struct replica_content_id *content, struct gossip_update *update)
{
    const size_t at = find_challenge(admission, content);
    if (at == admission->open_n)
        return;
    close_challenge(quorum, admission, at);
    update->again = update->again || can_advance(admission);
}

static bool has_other_origin(const struct admission *admission)
{
    return admission->phase == ADMISSION_OPS &&
           !replica_id_equal(&admission->origin, &admission->proposal.volume);
}

/* The writer concludes that data which is reported as lacking is gone. A silent origin is no evidence of that. */
static size_t count_lacking(const struct admission *admission)
{
    const bool awaits_origin = has_other_origin(admission) && !admission->has_origin_answered;
    return admission->stalled_ticks == 0 || awaits_origin ? 0 : admission->open_n;
}

/* The writer of a copy would have to download the data first, so it is asked only if the origin's voters do not vouch. */
static void send_challenges(const struct gossip_quorum *quorum, const struct admission *admission,
                            size_t first, struct gossip_update *update)
{
    const bool is_copy = has_other_origin(admission);
    struct replica_content_id asked[QUORUM_CHALLENGES_MAX];
    size_t n = 0;
    if (is_copy && first < admission->open_n)
        quorum_challenge_origin(quorum, &admission->origin, &admission->open[first],
                                admission->open_n - first, update);
    if (is_copy && admission->stalled_ticks < 2)
        return;
    for (size_t i = first; i < admission->open_n; i++) {
        /* No bytes prove an origin id. Its challenge stays open until this voter has applied a listing with it. */
        if (admission->has_top_piece[i] || replica_contents_origin_is(&admission->open[i]))
            continue;
        asked[n++] = admission->open[i];
        if (admission->open[i].length > REPLICA_PAGE_SIZE)
            continue; /* Its memory grows with the claimed size, so only quorum_possession.c begins it. */
        if (admission->open[i].length > REPLICA_CHUNK_SIZE)
            (void)replica_contents_unproven_begin(quorum->table->contents, &admission->open[i]);
        else if (admission->stores_pieces)
            (void)replica_contents_begin(quorum->table->contents, &admission->open[i]);
    }
    if (n > 0)
        quorum_challenge_writer(&admission->writer.store, &admission->proposal.volume, asked, n, update);
}

/* What needs no challenge */

struct reading {
    const struct gossip_quorum *quorum;
    const struct admission *admission;
};

static int is_readable_volume(void *context, const struct replica_id *volume)
{
    const struct reading *reading = context;
    return replication_may_read(reading->quorum->replication, volume, &reading->admission->writer);
}

static bool carries_content(const struct replica_delta *proposal, const struct replica_content_id *content)
{
    for (size_t i = 0; i < proposal->carried_n; i++)
        if (replica_content_id_equal(&proposal->carried[i].id, content)) {
            struct replica_content_id actual;
            replica_merkle_content(proposal->carried[i].data, (size_t)content->length, &actual);
            return replica_content_id_equal(&actual, content);
        }
    return content->length == 0;
}

static int is_entitled(const struct gossip_quorum *quorum, const struct admission *admission,
                       const struct replica_content_id *content, struct gossip_update *update, bool *ret_is)
{
    struct reading reading = {quorum, admission};
    int rv;
    *ret_is = true;
    update->reads += 2;
    if (REPLICA_MUTANT(ADMIT_WITHOUT_PROOF) ||
        (REPLICA_MUTANT(ORIGIN_TAG_OF_UNLISTED) && replica_contents_origin_is(content)) ||
        carries_content(&admission->proposal, content) ||
        quorum_offer_refers(quorum, &admission->proposal.volume, content))
        return 0;
    rv = replica_map_reference_volumes(quorum->table->map, content, is_readable_volume, &reading);
    if (rv != 0)
        return rv > 0 ? 0 : rv;
    return replica_volume_need_exists(quorum->table->log, &admission->proposal.volume, content, ret_is);
}

static int examine_content(const struct gossip_quorum *quorum, struct admission *admission,
                           const struct replica_content_id *content, struct gossip_update *update)
{
    bool is_accepted;
    const int rv = is_entitled(quorum, admission, content, update, &is_accepted);
    if (rv == 0 && !is_accepted && find_challenge(admission, content) == admission->open_n) {
        assert(admission->open_n < QUORUM_CHALLENGES_MAX);
        admission->has_top_piece[admission->open_n] = false;
        admission->open[admission->open_n++] = *content;
        admission->open_bytes += data_in_top_piece(content);
        admission->has_origin_answered = false;
    }
    return rv;
}

/* Phases */

static int may_read_content(const void *context, const struct replica_content_id *content,
                            struct gossip_update *update)
{
    const struct reading *reading = context;
    bool may;
    const int rv = is_entitled(reading->quorum, reading->admission, content, update, &may);
    return rv != 0 ? rv : may;
}

/* Takes the contents whose top piece has arrived one at a time. */
static int prove_chunks(const struct gossip_quorum *quorum, struct admission *admission,
                        struct gossip_update *update)
{
    const struct reading reading = {quorum, admission};
    const struct possession_claim claim = {.contents = quorum->table->contents,
                                           .writer = admission->writer.store,
                                           .volume = admission->proposal.volume,
                                           .may_read = may_read_content,
                                           .context = &reading};
    struct possession *possession = &admission->possession;
    for (;;) {
        int rv;
        for (size_t i = 0; i < admission->open_n && possession->content.length == 0; i++)
            if (admission->has_top_piece[i])
                possession->content = admission->open[i];
        if (possession->content.length == 0)
            return 0;
        rv = quorum_possession_advance(possession, &claim, update);
        if (rv != 0)
            return rv == REPLICA_E_AGAIN ? 0 : rv;
        close_challenge(quorum, admission, find_challenge(admission, &possession->content));
    }
}

static int load_op_list(const struct gossip_quorum *quorum, struct admission *admission,
                        struct gossip_update *update)
{
    const struct replica_delta *proposal = &admission->proposal;
    const uint8_t *list;
    size_t n;
    const int rv = replica_delta_ops_some(proposal, quorum->table->contents, &admission->list, &list, &n);
    admission->phase = rv == 0 ? ADMISSION_OPS : ADMISSION_FETCHING;
    if (rv == 0) {
        replica_pack_reader_init(&admission->ops, list, n);
    } else if (rv == REPLICA_E_AGAIN) {
        update->again = true;
    } else if (rv != REPLICA_E_ABSENT) {
        return rv;
    } else if (!admission->wants_list) {
        admission->wants_list = true;
        replica_buffer_clear(&admission->list);
        gossip_update_note(update, GOSSIP_NOTE_WANT, &proposal->volume, &proposal->node,
                           &proposal->ops_content);
    }
    return 0;
}

/* Returns 1 if the op would choose what nodes download from an origin, which only a voter's listing may do. The op then waits,
 * because this voter may not know of that listing or of the writer's seat yet. The prepare refuses the markers of caches. */
static int chooses_download(const struct gossip_quorum *quorum, const struct admission *admission,
                            const struct replica_op *op)
{
    const struct replica_id *id = &admission->proposal.volume;
    if (replica_origin_is_marker(op->path))
        return admission->writer.role == GOSSIP_ROLE_VOTER &&
               quorum_admission_applies(quorum, id, &admission->writer);
    if (!replica_origin_is_entry(&op->entry) || REPLICA_MUTANT(ORIGIN_TAG_OF_UNLISTED))
        return 0;
    const struct replica_volume *volume = attached_volume_replica(quorum->table, id);
    return volume == NULL ? 1 : replica_origin_revision_is_new(replica_volume_map(volume), &op->entry);
}

/* No reader of the list gets past a malformed op, and the prepare refuses it. */
static int examine_ops(const struct gossip_quorum *quorum, struct admission *admission,
                       struct gossip_update *update)
{
    struct replica_pack_reader *ops = &admission->ops;
    const size_t first = admission->open_n;
    int rv = 0;
    while (rv == 0 && ops->offset < ops->size && admission->open_n < QUORUM_CHALLENGES_MAX &&
           admission->open_bytes < WINDOW_BYTES) {
        const struct replica_pack_reader before = *ops;
        struct replica_op op;
        if (update->reads++ >= GOSSIP_STEP_READS_MAX) {
            update->again = true;
            break;
        }
        if (replica_op_read(ops, &op) != 0)
            ops->offset = ops->size;
        else if ((rv = chooses_download(quorum, admission, &op)) != 0)
            *ops = before;
        else if (op.entry.kind == REPLICA_KIND_FILE && op.entry.blob.kind == REPLICA_BLOB_CONTENT)
            rv = examine_content(quorum, admission, &op.entry.blob.content, update);
    }
    send_challenges(quorum, admission, first, update);
    if (rv == 0 && ops->offset == ops->size && admission->open_n == 0)
        admission->phase = ADMISSION_PASSED;
    return rv < 0 ? rv : 0;
}

static int advance_admission(const struct gossip_quorum *quorum, struct admission *admission,
                             struct gossip_update *update)
{
    int rv = prove_chunks(quorum, admission, update);
    if (rv != 0 || !can_advance(admission))
        return rv;
    if (admission->phase < ADMISSION_OPS)
        rv = load_op_list(quorum, admission, update);
    return rv == 0 && admission->phase == ADMISSION_OPS ? examine_ops(quorum, admission, update) : rv;
}

/* Repeats stalled challenges after 1, 2 and 4 ticks, and then every 8. Meanwhile this voter may have received the commit that
 * entitles the writer, which need not have the data of a file that it renames. */
static int tick_admission(const struct gossip_quorum *quorum, struct admission *admission,
                          struct gossip_update *update)
{
    const unsigned ticks = admission->stalled_ticks;
    admission->tick_ms = quorum->time.now_ms + TICK_MS;
    if (ticks == 1 || ticks == 2 || ticks % 8 == 4) {
        for (size_t i = admission->open_n; i > 0; i--) {
            bool is_accepted;
            const int rv = is_entitled(quorum, admission, &admission->open[i - 1], update, &is_accepted);
            if (rv != 0)
                return rv;
            if (is_accepted)
                close_challenge(quorum, admission, i - 1);
        }
        send_challenges(quorum, admission, 0, update);
    }
    if (ticks % 8 == 4) /* A chunk may take several ticks on a slow link. */
        quorum_possession_repeat(&admission->possession);
    quorum_prepare_tell_held_back(quorum, &admission->proposal, admission->arrived, admission->open,
                                  count_lacking(admission), update);
    if (quorum->time.now_ms >= admission->trickle_until_ms)
        admission->stalled_ticks++;
    return 0;
}

/* The table */

/* Returns the link to that admission, or the end of the list. */
static struct admission *find_admission(struct gossip_quorum *quorum, const struct replica_id *writer,
                                        const struct replica_id *commit)
{
    REPLICA_LIST_EACH (struct admission, admission, &quorum->admissions, link)
        if (replica_id_equal(&admission->writer.store, writer) &&
            replica_id_equal(&admission->proposal.commit, commit))
            return admission;
    return NULL;
}

static void free_admission(struct gossip_quorum *quorum, struct admission *admission)
{
    replica_list_remove(&quorum->admissions, &admission->link);
    replica_buffer_close(&admission->list);
    free(admission);
}

static void end_admission(struct gossip_quorum *quorum, struct admission *admission,
                          struct gossip_update *update)
{
    while (admission->open_n > 0)
        close_challenge(quorum, admission, 0);
    if (admission->wants_list)
        gossip_update_note(update, GOSSIP_NOTE_UNWANT, &admission->proposal.volume, NULL,
                           &admission->proposal.ops_content);
    free_admission(quorum, admission);
}

static bool exceeds_limits(const struct gossip_quorum *quorum, const struct admission *admission)
{
    uint64_t n = 0, bytes = 0, writer_n = 0, writer_bytes = 0, tenant_n = 0, tenant_bytes = 0;
    REPLICA_LIST_EACH (const struct admission, each, &quorum->admissions, link) {
        const uint64_t size =
            each->message_size + (each->proposal.ops == NULL ? each->proposal.ops_content.length : 0);
        n++;
        bytes += size;
        if (replica_id_equal(&each->writer.store, &admission->writer.store)) {
            writer_n++;
            writer_bytes += size;
        }
        if (replica_id_equal(&each->writer.tenant, &admission->writer.tenant)) {
            tenant_n++;
            tenant_bytes += size;
        }
    }
    return n > ADMISSIONS_MAX || bytes > BYTES_MAX || writer_n > ADMISSIONS_OF_WRITER_MAX ||
           writer_bytes > BYTES_OF_WRITER_MAX || tenant_n > ADMISSIONS_OF_TENANT_MAX ||
           tenant_bytes > BYTES_OF_TENANT_MAX;
}

static struct admission *new_admission(const struct gossip_quorum *quorum,
                                       const struct gossip_message *message, const uint8_t *record, size_t n)
{
    struct admission *admission = calloc(1, sizeof *admission + message->size);
    int rv;
    if (admission == NULL)
        return NULL;
    memcpy(admission->message, message->payload, message->size);
    admission->message_size = message->size;
    rv = replica_delta_decode(admission->message + (record - message->payload), n, &admission->proposal);
    assert(rv == 0);
    admission->writer = *message->from;
    admission->stores_pieces =
        gossip_control_volume(quorum->control, &admission->proposal.volume)->bucket.address[0] == '\0';
    admission->heard_ms = quorum->time.now_ms;
    admission->tick_ms = quorum->time.now_ms + TICK_MS;
    return admission;
}

/* The op list comes first. It may be that of another volume, whose content ids the challenges would reveal. */
static int begin_admission(const struct gossip_quorum *quorum, struct admission *admission,
                           struct gossip_update *update)
{
    int rv = exceeds_limits(quorum, admission) ? REPLICA_E_BUSY : 0;
    if (rv == 0 && admission->proposal.ops == NULL)
        rv = examine_content(quorum, admission, &admission->proposal.ops_content, update);
    send_challenges(quorum, admission, 0, update);
    if (rv == 0)
        rv = advance_admission(quorum, admission, update);
    gossip_update_wake(update, admission->tick_ms);
    return rv == 0 && admission->phase != ADMISSION_PASSED ? REPLICA_E_AGAIN : rv;
}

/* A proposal in the log was admitted before, and quorum_proposals_keep refuses another one with its id. Errors: NOTFOUND. */
static int find_in_log(const struct attached_volume *attached, const struct replica_id *commit,
                       struct gossip_update *update)
{
    struct replica_buffer record = {.size = 0};
    const int rv = replica_volume_proposal_read(attached->volume, commit, &record);
    replica_buffer_close(&record);
    update->reads++;
    return rv;
}

bool quorum_admission_applies(const struct gossip_quorum *quorum, const struct replica_id *volume,
                              const struct gossip_principal *writer)
{
    return !writer->every_volume && !gossip_control_from_seat(quorum->control, volume, writer);
}

int quorum_admission_check(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                           const struct replica_delta *proposal, const uint8_t *record, size_t n,
                           const struct replica_id *origin, struct gossip_update *update)
{
    struct admission *admission = find_admission(quorum, &event->message.from->store, &proposal->commit);
    int rv;
    if (admission != NULL) { /* Only the very message that was checked passes. */
        admission->heard_ms = quorum->time.now_ms;
        return event->message.payload == admission->message ? 0 : REPLICA_E_AGAIN;
    }
    rv = find_in_log(attached_volume_find(quorum->table, &proposal->volume), &proposal->commit, update);
    if (rv != REPLICA_E_NOTFOUND)
        return rv;
    admission = new_admission(quorum, &event->message, record, n);
    if (admission == NULL)
        return REPLICA_E_NOMEM;
    admission->origin = *origin;
    replica_list_append(&quorum->admissions, &admission->link);
    rv = begin_admission(quorum, admission, update);
    if (rv != REPLICA_E_AGAIN)
        end_admission(quorum, admission, update);
    return rv;
}

/* Events */

static int continue_admission(struct gossip_quorum *quorum, struct admission *admission,
                              const struct gossip_quorum_event *timer, struct gossip_update *update)
{
    struct gossip_quorum_event event = *timer;
    int rv = quorum->time.now_ms >= admission->tick_ms ? tick_admission(quorum, admission, update) : 0;
    if (rv == 0)
        rv = advance_admission(quorum, admission, update);
    gossip_update_wake(update, admission->tick_ms);
    if (rv != 0 || admission->phase != ADMISSION_PASSED)
        return rv;
    event.kind = GOSSIP_QUORUM_EVENT_MESSAGE;
    event.message = (struct gossip_message){&admission->writer, QUORUM_PREPARE, admission->message,
                                            admission->message_size};
    return quorum_voter_message(quorum, &event, update);
}

int quorum_admission_event(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                           struct gossip_update *update)
{
    int rv = 0;
    REPLICA_LIST_EACH (struct admission, admission, &quorum->admissions, link) {
        if (event->kind == GOSSIP_QUORUM_EVENT_HAVE &&
            replica_content_id_equal(&event->content, &admission->proposal.ops_content)) {
            admission->wants_list = false;
            update->again = true;
        } else if (event->kind == GOSSIP_QUORUM_EVENT_TIMER && update->reads >= GOSSIP_STEP_READS_MAX) {
            update->again = true;
        } else if (event->kind == GOSSIP_QUORUM_EVENT_TIMER) {
            rv = continue_admission(quorum, admission, event, update);
        }
        if (admission->phase == ADMISSION_PASSED || quorum->time.now_ms >= admission->heard_ms + IDLE_MS)
            end_admission(quorum, admission, update);
        if (rv != 0)
            break;
    }
    return rv;
}

/* Returns whether the writer's piece is progress. */
static bool take_proof(const struct gossip_quorum *quorum, struct admission *admission,
                       const struct gossip_swarm_event *event, struct gossip_update *update)
{
    const size_t at = find_challenge(admission, &event->content);

    if (quorum_possession_on_piece(&admission->possession, event)) {
        admission->stalled_ticks = 0;
        update->again = true;
        return true;
    }

    if (at == admission->open_n || admission->has_top_piece[at] ||
        replica_contents_origin_is(&event->content) || !quorum_challenge_is_met(event))
        return false;
    admission->stalled_ticks = 0;
    if (event->content.length <= REPLICA_CHUNK_SIZE)
        accept_content(quorum, admission, &event->content, update);
    else
        admission->has_top_piece[at] = update->again = true;
    return true;
}

void quorum_admission_on_piece(struct gossip_quorum *quorum, const struct gossip_swarm_event *event,
                               struct gossip_update *update)
{
    REPLICA_LIST_EACH (struct admission, each, &quorum->admissions, link) {
        if ((replica_id_equal(&each->writer.store, &event->source) &&
             take_proof(quorum, each, event, update)) ||
            (each->wants_list && replica_content_id_equal(&event->content, &each->proposal.ops_content))) {
            each->arrived += event->bytes;
            each->heard_ms = event->time.now_ms;
        }
    }
}

void quorum_admission_on_trickle(struct gossip_quorum *quorum, const struct replica_id *source,
                                 uint64_t now_ms)
{
    REPLICA_LIST_EACH (struct admission, each, &quorum->admissions, link) {
        if (!replica_id_equal(&each->writer.store, source) || has_other_origin(each))
            continue;

        each->arrived++;
        each->stalled_ticks = 0;
        each->trickle_until_ms = now_ms + TRICKLE_MS;
    }
}

int quorum_admission_receive_halves(struct gossip_quorum *quorum, const struct gossip_message *message,
                                    struct gossip_update *update)
{
    struct quorum_halves halves;
    struct replica_id volume;

    if (quorum_halves_read(message, &volume, &halves) != 0)
        return REPLICA_E_MALFORMED;

    REPLICA_LIST_EACH (struct admission, each, &quorum->admissions, link) {
        if (!replica_id_equal(&each->writer.store, &message->from->store) ||
            !replica_id_equal(&each->proposal.volume, &volume) ||
            !quorum_possession_on_halves(&each->possession, quorum->table->contents, &halves))
            continue;

        each->arrived += message->size; /* The writer's deadline needs progress. */
        each->heard_ms = quorum->time.now_ms;
        each->stalled_ticks = 0;
        update->again = true;
    }
    return 0;
}

void quorum_admission_on_vouched(struct gossip_quorum *quorum, const struct replica_id *origin,
                                 const struct replica_content_id *contents, size_t n,
                                 struct gossip_update *update)
{
    REPLICA_LIST_EACH (struct admission, each, &quorum->admissions, link)
        if (replica_id_equal(&each->origin, origin)) {
            const size_t open_n = each->open_n;
            for (size_t i = 0; i < n; i++)
                accept_content(quorum, each, &contents[i], update);
            each->arrived += open_n - each->open_n; /* The writer's deadline needs progress. */
            each->has_origin_answered = true;
        }
}

void quorum_admission_abandon(struct gossip_quorum *quorum, const struct replica_id *writer,
                              const struct replica_id *commit, struct gossip_update *update)
{
    struct admission *admission = find_admission(quorum, writer, commit);
    if (admission != NULL)
        end_admission(quorum, admission, update);
}

void quorum_admission_forget(struct gossip_quorum *quorum, const struct replica_id *volume,
                             struct gossip_update *update)
{
    REPLICA_LIST_EACH (struct admission, each, &quorum->admissions, link)
        if (replica_id_equal(&each->proposal.volume, volume))
            end_admission(quorum, each, update);
}

bool quorum_admission_refers(const struct gossip_quorum *quorum, const struct replica_id *volume,
                             const struct replica_content_id *content)
{
    REPLICA_LIST_EACH (const struct admission, each, &quorum->admissions, link)
        if (each->phase > ADMISSION_LIST && each->proposal.ops == NULL &&
            replica_content_id_equal(&each->proposal.ops_content, content) &&
            (volume == NULL || replica_id_equal(&each->proposal.volume, volume)))
            return true;
    return false;
}

void quorum_admission_close(struct gossip_quorum *quorum)
{
    REPLICA_LIST_EACH (struct admission, admission, &quorum->admissions, link)
        free_admission(quorum, admission);
    quorum_halves_close(quorum);
}
