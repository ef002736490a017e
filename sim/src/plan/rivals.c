/* Programs on several nodes change the same two files in views of their own, which only timers commit (replica/view_reconcile.h).
 *
 * - A line that was appended to the log is there in the end, once a commit of its view has returned.
 * - No commit gives the model an earlier save than one whose commit had returned well before it began. */
#include "plan/atlas.h"

#include "gossip/answer.h"
#include "oracle/promises.h"
#include "replica/view_intent.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LOG       "rivals.log"
#define MODEL     "rivals.model"
#define LINE_SIZE 4 /* Each deed writes its number as one line, and all of them fit into an entry. */
#define DEEDS_MAX (REPLICA_INLINE_MAX / LINE_SIZE * 4)
/* A younger commit counts as in flight. This also covers the skew of clocks that are not wrong. */
#define FLIGHT_MS 3000

struct deed {
    enum plan_deed kind;
    unsigned number;
    struct world_call *call;
    uint64_t returned_ms; /* At the latest then, a commit had published it. 0: none is known to have. */
};

struct rivals {
    struct replica_id volume;
    struct world_call *openings[PLAN_NODES_MAX];
    struct deed deeds[DEEDS_MAX];
    size_t n;
};

static struct replica_path path_of(const struct deed *deed)
{
    const char *text = deed->kind == PLAN_DEED_APPEND ? LOG : MODEL;
    return (struct replica_path){text, strlen(text)};
}

static void write_line(const struct deed *deed, char ret_line[LINE_SIZE + 1])
{
    snprintf(ret_line, LINE_SIZE + 1, "%03u\n", deed->number % 1000);
}

/* Deeds */

static int edit_file(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct deed *deed = context;
    struct replica_version version = {0};
    struct replica_entry *entry = &version.entry;
    char bytes[REPLICA_INLINE_MAX + 1];

    int rv = replica_view_lookup(view, path_of(deed), &version);
    const bool is_new =
        deed->kind == PLAN_DEED_SAVE || (rv == REPLICA_E_NOTFOUND && deed->kind == PLAN_DEED_APPEND);
    if (is_new) {
        *entry = (struct replica_entry){.kind = REPLICA_KIND_FILE, .mode = 0644, .mtime_ns = deed->number};
        rv = 0;
    }
    if (rv == 0 && entry->size + LINE_SIZE > REPLICA_INLINE_MAX)
        rv = REPLICA_E_TOOBIG;

    if (rv == 0 && deed->kind == PLAN_DEED_CHMOD) {
        entry->mode ^= 0100;
    } else if (rv == 0) {
        if (entry->size > 0)
            memcpy(bytes, entry->blob.data, entry->size);
        write_line(deed, bytes + entry->size);
        entry->size += LINE_SIZE;
        entry->blob = (struct replica_blob){.data = (const uint8_t *)bytes, .size = entry->size};
    }

    if (rv == 0)
        rv = (is_new ? replica_view_put : replica_view_write)(view, path_of(deed), entry, log);
    if (rv == 0 && deed->kind == PLAN_DEED_APPEND)
        rv = replica_view_intent_note_append(view, path_of(deed), is_new, log);

    replica_version_close(&version);
    return rv;
}

static struct world_call *start_deed(struct run *run, size_t node, const struct replica_id *view,
                                     struct deed *deed)
{
    struct gossip_peer_request commit = {
        .kind = GOSSIP_PEER_COMMIT, .view = *view, .is_automatic = true, .cause = REPLICA_COMMIT_TIMER};

    if (deed->kind == PLAN_DEED_COMMIT)
        return world_view_ask(run->world, node, CALL_COMMIT, &commit);
    if (deed->kind == PLAN_DEED_RELOAD)
        return world_view_reload_start(run->world, node, view);
    return world_edit_start(run->world, node, view, edit_file, deed);
}

/* An edit of an earlier life may have been lost with the power. */
static bool has_published(const struct deed *commit, const struct deed *edit)
{
    return commit->kind == PLAN_DEED_COMMIT && commit->call->code == 0 && edit->call->code == 0 &&
           replica_id_equal(&commit->call->view, &edit->call->view) &&
           commit->call->life == edit->call->life &&
           edit->call->oracle.calls_at_answer <= commit->call->calls_before;
}

static void note_returns(struct run *run)
{
    struct rivals *rivals = run->rivals;

    for (size_t i = 0; i < rivals->n; i++)
        for (size_t k = i + 1; k < rivals->n && rivals->deeds[i].returned_ms == 0; k++)
            if (has_published(&rivals->deeds[k], &rivals->deeds[i]))
                rivals->deeds[i].returned_ms = world_now(run->world);
}

void plan_rivals_step(struct run *run, const struct plan_step *step, const struct replica_id *volume)
{
    const size_t node = (size_t)step->values[FIELD_NODE];

    if (run->rivals == NULL) {
        run->rivals = calloc(1, sizeof *run->rivals);
        if (run->rivals == NULL)
            abort();
        run->rivals->volume = *volume;
    }

    struct rivals *rivals = run->rivals;
    struct world_call **opening = &rivals->openings[node];
    note_returns(run);
    if (!replica_id_equal(&rivals->volume, volume) || rivals->n == DEEDS_MAX || !atlas_may_write(run, node) ||
        (*opening != NULL && world_call_code(*opening) == WORLD_PENDING))
        return;

    /* A view may be lost with its disk. */
    const struct replica_id view = *opening != NULL ? world_view_opened(*opening) : (struct replica_id){{0}};
    if (world_view_find(run->world, node, &view) == NULL) {
        *opening = world_view_open_start(run->world, node, volume);
        return;
    }

    struct deed *deed = &rivals->deeds[rivals->n];
    *deed = (struct deed){.kind = (enum plan_deed)step->values[FIELD_DEED], .number = (unsigned)rivals->n};
    rivals->n++;
    deed->call = start_deed(run, node, &view, deed);
}

/* Judging */

static bool has_line(const struct replica_entry *entry, const struct deed *deed)
{
    char line[LINE_SIZE + 1];

    write_line(deed, line);
    for (size_t at = 0; entry->blob.kind == REPLICA_BLOB_INLINE && at + LINE_SIZE <= entry->size;
         at += LINE_SIZE)
        if (memcmp(entry->blob.data + at, line, LINE_SIZE) == 0)
            return true;
    return false;
}

static void check_log(struct run *run, const struct replica_volume *replica)
{
    const struct rivals *rivals = run->rivals;
    struct replica_version log = {0};

    const int rv = replica_map_lookup(replica_volume_map(replica), (struct replica_path){LOG, strlen(LOG)},
                                      replica_volume_state(replica)->applied_seq, &log);

    /* A damaged map, or a log that has outgrown its entry, cannot be read here. */
    const bool is_readable =
        rv == REPLICA_E_NOTFOUND || (rv == 0 && log.entry.blob.kind == REPLICA_BLOB_INLINE);
    for (size_t i = 0; i < rivals->n && is_readable; i++) {
        const struct deed *deed = &rivals->deeds[i];
        if (deed->kind == PLAN_DEED_APPEND && deed->returned_ms != 0 && !has_line(&log.entry, deed))
            world_fail(run->world, "node %zu: the appended line %u is lost", deed->call->node, deed->number);
    }
    replica_version_close(&log);
}

struct judged {
    struct run *run;
    size_t volume;
    const struct deed *commit;
    struct replica_stamp stamp; /* of that commit */
    bool has_true_clocks;
};

static bool is_at(const struct replica_op *op, const char *path)
{
    return op->target == REPLICA_TARGET_PATH &&
           replica_bytes_compare(op->path.text, op->path.size, path, strlen(path)) == 0;
}

/* NULL: the deed is no commit that has returned with a delta. */
static const struct delta_seen *find_delta(const struct run *run, size_t volume, const struct deed *deed)
{
    if (deed->kind != PLAN_DEED_COMMIT || deed->call->code != 0)
        return NULL;

    const struct replica_buffer *answer = &deed->call->answer;
    const struct gossip_token token =
        GOSSIP_ANSWER(struct gossip_committed, answer->data, answer->size).token;
    return token.dot.seq > 0 ? ledger_find(run->world->oracle, volume, &token.dot) : NULL;
}

struct save_search {
    const struct deed *save;
    bool is_found;
};

static int note_save(void *context, const struct replica_op *op)
{
    struct save_search *search = context;

    search->is_found |= is_at(op, MODEL) && has_line(&op->entry, search->save);
    return 0;
}

/* The stamp of the last commit before the judged one that has given the model that save. Zero: none has. */
static struct replica_stamp find_last_stamp(const struct judged *judged, const struct deed *save)
{
    const struct rivals *rivals = judged->run->rivals;
    struct replica_stamp last = {0};

    for (size_t i = 0; i < rivals->n; i++) {
        const struct delta_seen *delta = find_delta(judged->run, judged->volume, &rivals->deeds[i]);
        struct save_search search = {.save = save};
        if (delta == NULL || replica_stamp_compare(&delta->stamp, &judged->stamp) >= 0)
            continue;

        ledger_each_op(delta, note_save, &search);
        if (search.is_found && replica_stamp_compare(&delta->stamp, &last) > 0)
            last = delta->stamp;
    }
    return last;
}

/* Whether another commit has replaced the later save by the earlier one already, as one in flight may. That commit is judged itself. */
static bool was_replaced(const struct judged *judged, const struct deed *later, const struct deed *earlier)
{
    const struct replica_stamp of_later = find_last_stamp(judged, later);
    const struct replica_stamp of_earlier = find_last_stamp(judged, earlier);

    return !replica_stamp_is_zero(&of_later) && replica_stamp_compare(&of_earlier, &of_later) > 0;
}

static void check_model(const struct judged *judged, const struct replica_entry *model)
{
    const struct rivals *rivals = judged->run->rivals;
    const struct deed *published = NULL;

    for (size_t i = 0; i < rivals->n; i++) {
        const struct deed *save = &rivals->deeds[i];
        if (save->kind != PLAN_DEED_SAVE)
            continue;

        if (has_line(model, save))
            published = save;
        else if (published != NULL && save->returned_ms != 0 &&
                 published->call->oracle.calls_at_answer <= save->call->calls_before &&
                 save->call->started_ms > published->call->started_ms + FLIGHT_MS &&
                 judged->commit->call->started_ms > save->returned_ms + FLIGHT_MS &&
                 !was_replaced(judged, save, published))
            world_fail(judged->run->world, "node %zu replaces the save %u by the earlier save %u",
                       judged->commit->call->node, save->number, published->number);
    }
}

static int judge_op(void *context, const struct replica_op *op)
{
    const struct judged *judged = context;
    const struct rivals *rivals = judged->run->rivals;

    if (oracle_leftover_is_aside(op->path) && op->entry.kind == REPLICA_KIND_FILE)
        oracle_mark(judged->run->world, WORLD_MARK_CONFLICT_COPIED);

    for (size_t i = 0; i < rivals->n && is_at(op, LOG); i++)
        if (rivals->deeds[i].call->node != judged->commit->call->node &&
            has_line(&op->entry, &rivals->deeds[i]))
            oracle_mark(judged->run->world, WORLD_MARK_CONFLICT_LOG_SHARED);

    if (is_at(op, MODEL) && judged->has_true_clocks)
        check_model(judged, &op->entry);
    return 0;
}

static bool has_true_clocks(const struct plan *plan)
{
    for (size_t i = 0; i < plan->n; i++)
        if (plan->steps[i].kind == STEP_CLOCK || plan->steps[i].kind == STEP_DRIFT)
            return false;
    return true;
}

static void check_commit(struct run *run, size_t volume, const struct deed *commit)
{
    const struct delta_seen *delta = find_delta(run, volume, commit);
    if (delta == NULL)
        return;

    struct judged judged = {.run = run,
                            .volume = volume,
                            .commit = commit,
                            .stamp = delta->stamp,
                            .has_true_clocks = has_true_clocks(run->plan)};
    ledger_each_op(delta, judge_op, &judged);
}

void plan_rivals_end(struct run *run)
{
    const size_t volume = run->rivals != NULL ? oracle_index(run->world, &run->rivals->volume) : SIZE_MAX;
    if (volume == SIZE_MAX)
        return;

    note_returns(run);
    for (size_t i = 0; i < run->rivals->n; i++)
        check_commit(run, volume, &run->rivals->deeds[i]);

    for (size_t node = 0; node < run->nodes; node++)
        if (world_node_is_up(run->world, node) && oracle_is_voter(run->world, node, volume) &&
            !oracle_is_deleted(run->world, node, &run->rivals->volume))
            check_log(run, oracle_replica(run->world, node, volume));
}
