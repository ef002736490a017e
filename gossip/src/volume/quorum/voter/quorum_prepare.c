/* Prepare: a proposal is kept, its closure brought here and counted against the limits; then the writer hears
 * that this voter is ready. From its first look on, a record says of each content that the commit needs
 * it. */
#include "volume/quorum/voter/quorum_proposals.h"

#include "cluster/control/control.h"
#include "gossip/access.h"
#include "gossip/scope.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/origin.h"
#include "volume/quorum/admission/quorum_admission.h"
#include "volume/quorum/quorum_limits.h"
#include "volume/quorum/quorum_purge.h"
#include "volume/quorum/voter/quorum_origin.h"
#include "volume/quorum/voter/quorum_quota.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define REPORT_MS     1000 /* between words to the writer about a closure that is not here yet */
#define OWNER_POLL_MS 10   /* while a proposal waits for the check of an idle volume's owner */

/* What a writer hears of its proposal. */
struct verdict {
    enum quorum_verdict verdict;
    int code;
    struct replica_dot dot;                   /* KNOWN */
    uint64_t missing, arrived;                /* PENDING: contents, bytes */
    const struct replica_content_id *lacking; /* PENDING, and nothing comes in any more */
    size_t lacking_n;
    struct gossip_space_status space; /* REFUSED for lack of space */
    /* READY: the answer need not wait for a sync, because the whole closure travels in the record. It is false for a merged
     * group commit and for the unconditional creation of a tag, whose proposals must survive a loss of power. */
    bool carried;
};

static void send_prepared(const struct attached_volume *attached,
                          const struct gossip_configuration *configuration, const struct replica_id *commit,
                          const struct replica_id *writer, struct verdict verdict, struct gossip_time time,
                          struct gossip_update *update)
{
    struct quorum_prepared prepared = {.commit = *commit,
                                       .epoch = configuration->epoch,
                                       .phase = configuration->phase,
                                       .verdict = verdict.verdict,
                                       .code = verdict.code,
                                       .hlc = replica_volume_state(attached->volume)->hlc_high,
                                       .clock_ms = time.wall_ms,
                                       .dot = verdict.dot,
                                       .missing = verdict.missing,
                                       .arrived = verdict.arrived,
                                       .history_bytes = verdict.space.history_bytes,
                                       .holders = verdict.space.holders};
    assert(verdict.verdict == QUORUM_VERDICT_REFUSED || !attached->voting->is_checking);
    assert(verdict.lacking_n <= QUORUM_LACKING_MAX);
    if (verdict.verdict == QUORUM_VERDICT_READY) {
        const struct kept *kept = quorum_proposals_find(attached->voting, commit);
        prepared.has_held = kept != NULL && kept->has_conditions;
        prepared.held = replica_volume_state(attached->volume)->held;
    }
    gossip_space_hide_others(&prepared.holders, &attached->id);
    for (size_t i = 0; i < verdict.lacking_n; i++)
        prepared.lacking[prepared.lacking_n++] = verdict.lacking[i];
    QUORUM_SEND(update, writer, QUORUM_PREPARED, &attached->id, quorum_wire_prepared, &prepared,
                (verdict.verdict == QUORUM_VERDICT_READY && !verdict.carried) ||
                    verdict.verdict == QUORUM_VERDICT_KNOWN);
}

void quorum_prepare_tell_held_back(const struct gossip_quorum *quorum, const struct replica_delta *proposal,
                                   uint64_t arrived, const struct replica_content_id *lacking,
                                   size_t lacking_n, struct gossip_update *update)
{
    const struct attached_volume *attached = attached_volume_find(quorum->table, &proposal->volume);
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &proposal->volume);
    const struct verdict verdict = {.verdict = QUORUM_VERDICT_PENDING,
                                    .arrived = arrived,
                                    .lacking = lacking,
                                    .lacking_n =
                                        lacking_n < QUORUM_LACKING_MAX ? lacking_n : QUORUM_LACKING_MAX};
    if (volume != NULL && attached != NULL && attached->voting != NULL && !attached->voting->is_checking &&
        !quorum->lost)
        send_prepared(attached, &volume->configuration, &proposal->commit, &proposal->node, verdict,
                      quorum->time, update);
}

/* Closures */

/* Of a scan: each content that the closure names is noted as needed, and fetched if it is missing. */
struct want_context {
    struct gossip_quorum *quorum;
    struct attached_volume *attached;
    struct replica_id commit, source, origin;
    const struct replica_delta *delta;
    bool is_applied; /* The map references its contents, and nothing would remove a need record. */
    struct gossip_update *update;
};

static void need_and_want(void *context, const struct replica_content_id *content, bool missing)
{
    struct want_context *c = context;
    const bool is_op_list = replica_content_id_equal(content, &c->delta->ops_content);
    if (content->length == 0)
        return;
    if (!c->is_applied && !REPLICA_MUTANT(KEEP_WITHOUT_NEEDS))
        replica_volume_need(c->attached->volume, &c->commit, content, &c->update->log);
    if (missing)
        gossip_update_note(c->update, GOSSIP_NOTE_WANT, is_op_list ? &c->attached->id : &c->origin,
                           &c->source, content);
}

static int count_covered(void *context, const struct replica_closure_item *item, bool is_here,
                         bool *ret_counts)
{
    const struct want_context *c = context;
    return quorum_cover_count(c->quorum, c->attached, c->delta, item, is_here, c->update, ret_counts);
}

int quorum_prepare_scan(struct gossip_quorum *quorum, struct attached_volume *attached,
                        struct replica_closure *closure, const struct replica_id *source,
                        const struct replica_id *origin, struct gossip_update *update)
{
    const struct replica_vector *applied = &replica_volume_state(attached->volume)->applied;
    struct want_context context = {.quorum = quorum,
                                   .attached = attached,
                                   .commit = closure->delta.commit,
                                   .source = *source,
                                   .origin = *origin,
                                   .delta = &closure->delta,
                                   .is_applied = closure->delta.dot.seq > 0 &&
                                                 replica_vector_covers_dot(applied, &closure->delta.dot),
                                   .update = update};
    uint64_t ops = closure->delta.op_count < SCAN_OPS_MAX ? closure->delta.op_count : SCAN_OPS_MAX;
    int rv;
    if (closure->scanned || replica_closure_is_waiting(closure))
        return 0; /* costs nothing: many may wait */
    closure->count = quorum_cover_applies(quorum, attached) ? count_covered : NULL;
    /* The scan of a proposal can wait for locations until its commit has been applied. */
    if (closure->count != NULL && closure->delta.dot.seq == 0) {
        struct replica_dot dot;
        context.is_applied = replica_volume_find(attached->volume, &context.commit, applied, &dot) == 0;
        update->reads++;
    }
    /* A lookup in the catalog takes several reads. */
    rv = replica_closure_scan(closure, quorum->table->contents,
                              closure->count != NULL ? SCAN_OPS_MAX / 4 : SCAN_OPS_MAX, need_and_want,
                              &context);
    update->reads += 1 + (size_t)ops / 4;
    return rv;
}

/* Returns prepared_n if the id is not there. */
static size_t find_prepared(const struct attached_voting *voting, const struct replica_id *commit)
{
    for (size_t i = voting->prepared_n; i > 0; i--) /* Most questions are about the newest. */
        if (replica_id_equal(&voting->prepared[i - 1], commit))
            return i - 1;
    return voting->prepared_n;
}

static void remove_prepared(struct attached_voting *voting, size_t at)
{
    voting->prepared_n--;
    memmove(&voting->prepared[at], &voting->prepared[at + 1],
            (voting->prepared_n - at) * sizeof *voting->prepared);
}

bool quorum_prepare_is_done(const struct attached_voting *voting, uint64_t epoch,
                            const struct replica_id *commit)
{
    return (voting->prepared_epoch == epoch || REPLICA_MUTANT(MINT_AS_PREPARED_BEFORE)) &&
           find_prepared(voting, commit) < voting->prepared_n;
}

static bool awaits_holding(const struct attached_voting *voting, const struct replica_id *commit)
{
    for (size_t i = 0; i < voting->aheads_n; i++)
        if (replica_id_equal(&voting->aheads[i].commit, commit))
            return true;
    return quorum_proposals_is_kept(voting, commit);
}

/* The id stays until its proposal is released or its delta is held. A commit whose id is missing is prepared again. */
static void remember_prepared(struct attached_voting *voting, uint64_t epoch, const struct replica_id *commit)
{
    if (voting->prepared_epoch != epoch)
        voting->prepared_n = 0;
    voting->prepared_epoch = epoch;
    if (!awaits_holding(voting, commit) || quorum_prepare_is_done(voting, epoch, commit))
        return;
    if (voting->prepared_n == PREPARED_MAX)
        remove_prepared(voting, 0);
    if (replica_grow(&voting->prepared, voting->prepared_n, &voting->prepared_capacity,
                     sizeof *voting->prepared) == 0)
        voting->prepared[voting->prepared_n++] = *commit;
}

void quorum_prepare_close(struct prepare *prepare)
{
    replica_closure_close(&prepare->closure);
    free(prepare->limit);
    free(prepare->quota);
}

static struct prepare *find_prepare(struct attached_voting *voting, const struct replica_id *commit)
{
    for (size_t i = 0; i < voting->prepares_n; i++)
        if (replica_id_equal(&voting->prepares[i].commit, commit))
            return &voting->prepares[i];
    return NULL;
}

bool quorum_prepare_is_running(struct attached_voting *voting, const struct replica_id *commit)
{
    return find_prepare(voting, commit) != NULL;
}

const struct prepare *quorum_prepare_find_unaccepted(struct attached_voting *voting,
                                                     const struct replica_delta *delta)
{
    if (delta->dot.seq != 0)
        return NULL;

    const struct prepare *prepare = find_prepare(voting, &delta->commit);
    if (prepare == NULL || prepare->has_stamp || prepare->role == COMMIT_MERGED)
        return NULL;
    return prepare;
}

bool quorum_prepare_is_scanning(struct attached_voting *voting, const struct replica_id *commit)
{
    const struct prepare *prepare = find_prepare(voting, commit);
    return prepare != NULL && !prepare->done && !voting->is_checking && prepare->quota == NULL &&
           (replica_closure_is_scanning(&prepare->closure) ||
            (prepare->limit != NULL && replica_closure_is_filled(&prepare->closure) &&
             prepare->closure.list != NULL));
}

void quorum_prepare_forget(struct attached_voting *voting, const struct replica_id *commit)
{
    const size_t at = find_prepared(voting, commit);
    if (at < voting->prepared_n)
        remove_prepared(voting, at);
}

struct lose_context {
    struct attached_voting *voting;
    const struct replica_content_id *content;
    struct gossip_update *update;
};

/* That commit needs a content that was found damaged: whatever counted on its closure looks at it again. */
static int lose_for(void *context, const struct replica_id *commit)
{
    struct lose_context *c = context;
    struct prepare *prepare = find_prepare(c->voting, commit);
    quorum_prepare_forget(c->voting, commit);
    if (prepare != NULL)
        replica_closure_went(&prepare->closure, c->content);
    for (size_t i = 0; i < c->voting->aheads_n; i++)
        if (replica_id_equal(&c->voting->aheads[i].commit, commit))
            replica_closure_went(&c->voting->aheads[i].closure, c->content);
    c->update->reads++;
    return 0;
}

int quorum_prepare_lose(struct attached_volume *attached, const struct replica_content_id *content,
                        struct gossip_update *update)
{
    struct lose_context context = {.voting = attached->voting, .content = content, .update = update};
    update->again = true; /* they are scanned again */
    return replica_volume_need_each(attached->volume, content, lose_for, &context);
}

void quorum_prepare_take(struct attached_voting *voting, const struct replica_id *commit,
                         struct replica_closure *ret_closure)
{
    struct prepare *prepare = find_prepare(voting, commit);
    quorum_prepare_forget(voting, commit);
    if (prepare == NULL)
        return;
    *ret_closure = prepare->closure;
    free(prepare->limit);
    free(prepare->quota);
    *prepare = voting->prepares[--voting->prepares_n];
}

void quorum_prepare_tell_writer(struct attached_volume *attached, const struct gossip_volume *volume,
                                const struct replica_id *commit, const struct replica_id *writer,
                                bool wants_renewal, struct gossip_time time, struct gossip_update *update)
{
    struct attached_voting *voting = attached->voting;
    bool prepared = !wants_renewal && quorum_prepare_is_done(voting, volume->configuration.epoch, commit);
    if (find_prepare(voting, commit) == NULL)
        send_prepared(attached, &volume->configuration, commit, writer,
                      (struct verdict){.verdict = prepared ? QUORUM_VERDICT_READY : QUORUM_VERDICT_STALE},
                      time, update);
}

static int add_prepare(struct attached_voting *voting, const struct replica_delta *delta,
                       const uint8_t *record, size_t n, struct prepare **ret_prepare)
{
    struct prepare *prepare;
    int rv;
    if (voting->prepares_n == PREPARES_MAX)
        return REPLICA_E_BUSY;
    rv = replica_grow(&voting->prepares, voting->prepares_n, &voting->prepares_capacity, sizeof *prepare);
    if (rv != 0)
        return rv;
    prepare = &voting->prepares[voting->prepares_n];
    memset(prepare, 0, sizeof *prepare);
    rv = replica_closure_init(&prepare->closure, record, n);
    if (rv != 0)
        return rv;
    prepare->commit = delta->commit;
    prepare->writer = delta->node;
    voting->prepares_n++;
    *ret_prepare = prepare;
    return 0;
}

static void drop_prepare(struct attached_voting *voting, size_t index)
{
    assert(index < voting->prepares_n);
    quorum_prepare_close(&voting->prepares[index]);
    voting->prepares[index] = voting->prepares[--voting->prepares_n];
}

/* What can be refused at once. Whether a commit has too many files is found out later, from its op list. */
static int refusal(const struct gossip_volume *volume, const struct replica_delta *delta, bool has_stamp)
{
    if (volume->deleted)
        return REPLICA_E_DELETED;
    /* Only the sequencer excludes rivals. A stamped creation from the journal of 0.2 may have a dot already, so it must
     * go on. Its stamp is below that of any later rival, which therefore keeps the name. */
    if (delta->tag.action == REPLICA_TAG_CREATE && delta->conditions_size == 0 && !has_stamp &&
        !REPLICA_MUTANT(PREPARE_UNCONDITIONAL_TAG))
        return REPLICA_E_REFUSED;
    if (delta->ops == NULL && delta->ops_content.length > REPLICA_OPS_SIZE_MAX)
        return REPLICA_E_TOOBIG;
    if (delta->ops == NULL && replica_contents_origin_is(&delta->ops_content))
        return REPLICA_E_MALFORMED;
    return delta->conditions_size > REPLICA_CONDITIONS_SIZE_MAX
               ? REPLICA_E_TOOBIG
               : replica_condition_each(delta->conditions, delta->conditions_size, NULL, NULL);
}

static int start_limit_check(const struct attached_volume *attached, const struct gossip_volume *volume,
                             struct prepare *prepare)
{
    struct replica_limits limits = quorum_limits_of(volume);
    if (prepare->closure.delta.tag.action == REPLICA_TAG_CATALOG ||
        !replica_limit_may_exceed(&limits, attached->volume, prepare->closure.delta.op_count))
        return 0;
    prepare->limit = calloc(1, sizeof *prepare->limit);
    return prepare->limit == NULL ? REPLICA_E_NOMEM : 0;
}

/* Of a closure that is filled, so that the op list is here. */
static int check_limit(struct gossip_quorum *quorum, const struct attached_volume *attached,
                       const struct gossip_volume *volume, struct prepare *prepare,
                       struct gossip_update *update)
{
    struct replica_limits limits = quorum_limits_of(volume);
    const uint8_t *list;
    size_t n;
    int rv;
    assert(replica_closure_is_filled(&prepare->closure));
    if (prepare->limit == NULL)
        return 0;
    rv = replica_closure_list(&prepare->closure, quorum->table->contents, &list, &n);
    if (rv == 0)
        rv = replica_limit_check(prepare->limit, &limits, attached->volume, list, n, SCAN_OPS_MAX,
                                 &update->reads);
    if (rv != REPLICA_E_AGAIN)
        replica_closure_let_go(&prepare->closure);
    if (rv == 0) {
        free(prepare->limit);
        prepare->limit = NULL;
    }
    return rv;
}

static void answer_prepare(const struct attached_volume *attached, const struct gossip_volume *volume,
                           const struct prepare *prepare, struct verdict verdict, struct gossip_time time,
                           struct gossip_update *update)
{
    send_prepared(attached, &volume->configuration, &prepare->commit, &prepare->writer, verdict, time,
                  update);
}

static bool touches_forbidden(const struct prepare *prepare)
{
    const struct replica_closure *closure = &prepare->closure;
    const enum replica_tag_action action = closure->delta.tag.action;
    if (action == REPLICA_TAG_CATALOG)
        return closure->touches_others;
    if (closure->touches_purges)
        return closure->touches_catalog || !prepare->may_purge;
    return closure->touches_catalog || (closure->touches_tags && action == REPLICA_TAG_NONE);
}

/* Scans on; answers the writer when the closure is here, or about once a second that it is not yet. */
static int advance_prepare(struct gossip_quorum *quorum, struct attached_volume *attached,
                           const struct gossip_volume *volume, struct prepare *prepare,
                           struct gossip_time time, struct gossip_update *update)
{
    int rv;
    assert(!prepare->done);
    rv = quorum_quota_continue(quorum, attached, volume, prepare, update);
    if (rv == REPLICA_E_BUSY) {
        prepare->report_at_ms =
            time.now_ms + REPORT_MS; /* It goes on sooner, when a commit has been applied. */
        return 0;
    }
    if (rv == REPLICA_E_QUOTA) {
        answer_prepare(attached, volume, prepare,
                       (struct verdict){.verdict = QUORUM_VERDICT_REFUSED, .code = rv}, time, update);
        prepare->done = true;
        return 0;
    }
    if (rv == 0)
        rv = quorum_prepare_scan(quorum, attached, &prepare->closure, &prepare->writer, &prepare->origin,
                                 update);
    if (rv == 0 && touches_forbidden(prepare))
        rv = REPLICA_E_READONLY;
    if (rv == 0)
        rv = quorum_origin_check(volume, &prepare->closure, prepare->may_list);
    if (rv == 0 && replica_closure_is_filled(&prepare->closure))
        rv = check_limit(quorum, attached, volume, prepare, update);
    if (rv == 0 && replica_closure_is_filled(&prepare->closure) && !prepare->has_stamp &&
        (rv = quorum->bucket_ops->admit(quorum->bucket, volume)) == REPLICA_E_BUSY) {
        prepare->report_at_ms = time.now_ms + OWNER_POLL_MS;
        gossip_update_wake(update, prepare->report_at_ms);
        return 0;
    }
    if (rv == REPLICA_E_AGAIN) {
        attached->voting->busy = true;
        update->again = true;
        return 0;
    }
    if (rv == REPLICA_E_ABSENT) /* the op list was just found damaged: it is fetched again, then scanned */
        return 0;
    if (rv == REPLICA_E_MALFORMED || rv == REPLICA_E_TOOBIG || rv == REPLICA_E_LIMIT ||
        rv == REPLICA_E_READONLY) {
        answer_prepare(attached, volume, prepare,
                       (struct verdict){.verdict = QUORUM_VERDICT_REFUSED, .code = rv}, time, update);
        prepare->done = true;
        return 0;
    }
    if (rv != 0)
        return rv;
    if (replica_closure_is_filled(&prepare->closure) || REPLICA_MUTANT(READY_WITHOUT_CLOSURE)) {
        /* A merged commit is in no writer's journal, so only the voters' logs keep it across a loss of power. */
        const bool is_only_copy =
            prepare->role == COMMIT_MERGED && !REPLICA_MUTANT(GROUP_PREPARED_BEFORE_SYNC);
        remember_prepared(attached->voting, volume->configuration.epoch, &prepare->commit);
        answer_prepare(attached, volume, prepare,
                       (struct verdict){.verdict = QUORUM_VERDICT_READY,
                                        .carried = !prepare->closure.outside && !is_only_copy &&
                                                   (prepare->closure.delta.tag.action != REPLICA_TAG_CREATE ||
                                                    prepare->closure.delta.conditions_size > 0)},
                       time, update);
        prepare->done = true;
    } else if (time.now_ms >= prepare->report_at_ms && prepare->no_space) {
        answer_prepare(attached, volume, prepare,
                       (struct verdict){.verdict = QUORUM_VERDICT_REFUSED,
                                        .code = REPLICA_E_NOSPACE,
                                        .space = quorum_space_status(quorum)},
                       time, update);
        prepare->report_at_ms = time.now_ms + REPORT_MS;
    } else if (time.now_ms >= prepare->report_at_ms) {
        struct replica_content_id lacking[QUORUM_LACKING_MAX];
        const size_t lacking_n = prepare->arrived == prepare->reported
                                     ? replica_closure_missing(&prepare->closure, QUORUM_LACKING_MAX, lacking)
                                     : 0;
        answer_prepare(attached, volume, prepare,
                       (struct verdict){.verdict = QUORUM_VERDICT_PENDING,
                                        .missing = prepare->closure.missing.n,
                                        .arrived = prepare->arrived,
                                        .lacking = lacking,
                                        .lacking_n = lacking_n},
                       time, update);
        prepare->reported = prepare->arrived;
        prepare->report_at_ms = time.now_ms + REPORT_MS;
    }
    return 0;
}

static void sweep_prepares(struct attached_voting *voting)
{
    for (size_t i = voting->prepares_n; i > 0; i--)
        if (voting->prepares[i - 1].done)
            drop_prepare(voting, i - 1);
}

/* Takes in the contents that travel in the record, also those that are here already: should their bytes be
 * damaged, these take their place. One for which space has to be made is fetched like any other. */
static int ingest_carried(struct gossip_quorum *quorum, const struct replica_delta *delta,
                          struct gossip_update *update)
{
    for (size_t i = 0; i < delta->carried_n; i++) {
        struct replica_content_id id;
        int rv = replica_contents_ingest(quorum->table->contents, delta->carried[i].data,
                                         (size_t)delta->carried[i].id.length, &id);
        if (rv == REPLICA_E_NOSPACE)
            rv = quorum->make_space(quorum->make_space_context, delta->carried[i].id.length, update);
        else if (rv == 0 && !replica_content_id_equal(&id, &delta->carried[i].id))
            rv = REPLICA_E_MISMATCH;
        if (rv != 0 && rv != REPLICA_E_BUSY)
            return rv;
    }
    return 0;
}

static int keep_proposal(struct gossip_quorum *quorum, struct attached_volume *attached,
                         const struct replica_delta *delta, const uint8_t *record, size_t n,
                         enum commit_role role, struct gossip_update *update)
{
    const int rv = quorum_proposals_keep(attached, delta, record, n, role, update);
    if (rv == 0)
        quorum_lease_renew(quorum, attached->voting, &delta->commit, &delta->node, update);
    else if (rv == REPLICA_E_BUSY)
        (void)quorum_lease_press(quorum, update);
    return rv;
}

static int start_prepare(struct gossip_quorum *quorum, struct attached_volume *attached,
                         const struct gossip_volume *volume, const struct replica_delta *delta,
                         const struct quorum_prepare *asked, const struct replica_id *origin,
                         const struct gossip_quorum_event *event, struct gossip_update *update)
{
    const struct gossip_time time = event->time;
    struct attached_voting *voting = attached->voting;
    const enum commit_role role = (enum commit_role)asked->role;
    struct prepare *prepare = find_prepare(voting, &delta->commit);
    int rv = 0;
    if (prepare == NULL) {
        rv = refusal(volume, delta, asked->has_stamp);
        if (rv == 0)
            rv = quorum_cover_refusal(volume, delta, event->message.from, asked->has_stamp, time);
        if (rv == 0 && quorum_admission_applies(quorum, &volume->id, event->message.from))
            rv = quorum_admission_check(quorum, event, delta, asked->record, asked->record_n, origin, update);
        if (rv == 0) {
            quorum_purge_note_proposal(attached, delta, asked, update);
            rv = keep_proposal(quorum, attached, delta, asked->record, asked->record_n, role, update);
        }
        if (rv == 0)
            rv = ingest_carried(quorum, delta, update);
        if (rv == 0 && delta->ops == NULL &&
            quorum_prepare_is_done(voting, volume->configuration.epoch, &delta->commit)) {
            /* The writer repeated its request while a long list was being scanned. */
            quorum_prepare_tell_writer(attached, volume, &delta->commit, &delta->node, false, time, update);
            return 0;
        }
        if (rv == 0)
            rv = add_prepare(voting, delta, asked->record, asked->record_n, &prepare);
        if (rv == 0)
            rv = start_limit_check(attached, volume, prepare);
        if (rv == 0)
            rv = quorum_quota_begin(attached, volume, asked, prepare);
    } else {
        prepare->writer = delta->node; /* it may have become another store */
        quorum_lease_renew(quorum, voting, &delta->commit, &delta->node, update);
    }
    if (rv == REPLICA_E_IO || rv == REPLICA_E_NOMEM || rv == REPLICA_E_CORRUPT)
        return rv;
    if (rv == REPLICA_E_STALE || rv == REPLICA_E_AGAIN)
        return 0;
    if (rv != 0) {
        struct verdict verdict = {
            .verdict = rv == REPLICA_E_BUSY ? QUORUM_VERDICT_PENDING : QUORUM_VERDICT_REFUSED, .code = rv};
        if (rv == REPLICA_E_NOSPACE)
            verdict.space = quorum_space_status(quorum);
        send_prepared(attached, &volume->configuration, &delta->commit, &delta->node, verdict, time, update);
        return 0;
    }
    prepare->role = role;
    prepare->has_stamp = asked->has_stamp;
    prepare->may_list = role == COMMIT_PLAIN && event->message.from->role == GOSSIP_ROLE_VOTER;
    prepare->may_purge = prepare->may_list && gossip_scope_is_full(event->message.from);
    prepare->origin = *origin;
    prepare->report_at_ms = 0;
    rv = advance_prepare(quorum, attached, volume, prepare, time, update);
    sweep_prepares(voting);
    return rv;
}

/* What its writer can be told at once. Errors: NOTFOUND (nothing: its closure is to be looked at), IO,
 * CORRUPT, NOMEM. */
static int answer_at_once(const struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                          const struct attached_volume *attached, const struct gossip_volume *volume,
                          const struct replica_delta *proposal, uint64_t epoch, uint64_t phase,
                          struct gossip_update *update, struct verdict *ret_verdict)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    bool allowed = gossip_scope_allows(event->message.from, volume, true);
    const struct gossip_access access = {.kind = GOSSIP_ACCESS_COMMIT,
                                         .volume = &volume->id,
                                         .peer = &proposal->node,
                                         .is_denied = !allowed,
                                         .proposal = proposal};
    const int refusal = gossip_access_check(quorum->control, &access);
    *ret_verdict =
        (struct verdict){.verdict = QUORUM_VERDICT_REFUSED, .code = refusal != 0 ? refusal : quorum->failed};
    if (ret_verdict->code == REPLICA_E_NOSPACE)
        ret_verdict->space = quorum_space_status(quorum);
    if (ret_verdict->code != 0)
        return 0;
    if (epoch != volume->configuration.epoch || phase != (uint64_t)volume->configuration.phase) {
        quorum_heard_of(volume, epoch, phase, &event->message.from->store, update);
        ret_verdict->verdict = QUORUM_VERDICT_STALE;
        return 0;
    }
    ret_verdict->verdict = QUORUM_VERDICT_KNOWN;
    return replica_volume_find(attached->volume, &proposal->commit,
                               REPLICA_MUTANT(KNOW_WHAT_IS_STORED) ? &state->stored : &state->held,
                               &ret_verdict->dot);
}

/* The volume from whose nodes missing file data is fetched. The writer may name another one than that of the commit
 * (quorum_writer_given.c). It must be allowed to read that volume, or it could obtain the data through this voter. */
static struct replica_id check_origin(const struct gossip_quorum *quorum,
                                      const struct gossip_quorum_event *event, const struct replica_id *id,
                                      const struct gossip_volume *volume)
{
    const struct gossip_volume *origin = gossip_control_volume(quorum->control, id);
    return origin != NULL && gossip_scope_allows(event->message.from, origin, false) &&
                   gossip_scope_allows(&quorum->self, origin, false) &&
                   gossip_access_check_copy(quorum->control, id, &event->message.from->store, &volume->id) ==
                       0
               ? origin->id
               : volume->id;
}

int quorum_prepare_receive(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                           struct replica_pack_reader *reader, struct attached_volume *attached,
                           const struct gossip_volume *volume, struct gossip_update *update)
{
    struct quorum_prepare asked = {.role = COMMIT_PLAIN};
    struct replica_delta delta;
    struct replica_id origin;
    struct verdict verdict;
    int rv = REPLICA_READ(reader, quorum_wire_prepare, &asked);
    origin = check_origin(quorum, event, &asked.origin, volume);
    if (rv != 0 || replica_delta_decode(asked.record, asked.record_n, &delta) != 0 ||
        !replica_id_equal(&delta.volume, &attached->id) ||
        !replica_id_equal(&delta.node, &event->message.from->store) || delta.dot.seq != 0)
        return REPLICA_E_MALFORMED;
    rv = answer_at_once(quorum, event, attached, volume, &delta, asked.epoch, asked.phase, update, &verdict);
    if (rv == REPLICA_E_NOTFOUND && quorum_purge_is_fenced(attached, &asked)) {
        verdict = (struct verdict){.verdict = QUORUM_VERDICT_PENDING};
        deltas_push_records(quorum->replication, attached, &delta.node, &(struct replica_buffer){.size = 0},
                            0, update); /* It then pulls. */
        rv = 0;
    }
    if (rv == 0)
        send_prepared(attached, &volume->configuration, &delta.commit, &delta.node, verdict, event->time,
                      update);
    return rv != REPLICA_E_NOTFOUND
               ? rv
               : start_prepare(quorum, attached, volume, &delta, &asked, &origin, event, update);
}

/* Each closure is scanned on, and writers hear how far theirs has come. */
int quorum_prepare_continue(struct gossip_quorum *quorum, struct attached_volume *attached,
                            const struct gossip_volume *volume, struct gossip_time time,
                            struct gossip_update *update)
{
    struct attached_voting *voting = attached->voting;
    for (size_t i = 0; i < voting->prepares_n; i++) {
        struct prepare *prepare = &voting->prepares[i];
        int rv;
        if (update->reads >= GOSSIP_STEP_READS_MAX) {
            voting->busy = true;
            update->again = true;
            break;
        }
        if (!prepare->done &&
            (!replica_closure_is_waiting(&prepare->closure) || time.now_ms >= prepare->report_at_ms)) {
            rv = advance_prepare(quorum, attached, volume, prepare, time, update);
            if (rv != 0)
                return rv;
        }
        if (!prepare->done)
            gossip_update_wake(update, prepare->report_at_ms);
    }
    sweep_prepares(voting);
    return 0;
}
