/* The checks of a volume: their callers, their pages, and the order of their stages. */
#include "bucket/check/bucket_check.h"

#include "bucket/backlog/bucket_backlog.h"
#include "bucket/check/bucket_inventory.h"
#include "bucket/format/bucket_wire.h"
#include "bucket/gc/bucket_collect.h"
#include "bucket/owner/bucket_owner.h"
#include "bucket/point/bucket_point.h"
#include "gossip/scope.h"
#include "replica/backlog.h"
#include "volume/quorum/quorum.h"

#include <stdio.h>
#include <stdlib.h>

#define CHECKS_MAX   4     /* of one volume at a time */
#define PAGE_MS      500   /* for which a caller waits for a page */
#define ABANDONED_MS 30000 /* after the last request */
#define CATCH_UP_MS  30000
#define POLL_MS      10
#define WALK_RECORDS 16
#define RETIRED_MAX  1000 /* in one commit, whose op list must fit into its record */
#define SUSPECTS_MAX 256  /* Further ones are dropped, and the next failed read reports them again. */
/* An automatic check lists the whole bucket. The pause after it has so many intervals between recovery points, and so many
 * times its duration. */
#define PAUSE_INTERVALS 4
#define PAUSE_FACTOR    2

struct bucket_checker {
    struct check *checks[CHECKS_MAX];
    struct check *automatic; /* NULL: none is running */
    uint64_t automatic_at_ms;
    struct replica_content_id suspects[SUSPECTS_MAX];
    size_t suspects_n;
};

static struct bucket_checker *open_checker(struct bucket_volume *volume)
{
    if (volume->checker == NULL)
        volume->checker = calloc(1, sizeof *volume->checker);
    return volume->checker;
}

static bool is_suspect(const struct bucket_checker *checker, size_t first, size_t end,
                       const struct replica_content_id *content)
{
    for (size_t i = first; i < end; i++)
        if (replica_content_id_equal(&checker->suspects[i], content))
            return true;
    return false;
}

/* For the stages */

void bucket_check_fail(struct gossip_bucket *bucket, struct check *check, int code, const char *reason)
{
    if (check->code == 0) {
        check->code = code;
        snprintf(check->reason, sizeof check->reason, "%s", reason);
    }
    bucket->update->again = true;
}

int bucket_check_on_done(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct check *check = context;
    check->calls_n--;
    if (answer->code != 0)
        bucket_check_fail(bucket, check, answer->code, answer->reason);
    bucket->update->again = true;
    return 0;
}

int bucket_check_note(struct gossip_bucket *bucket, struct check *check, struct bucket_id_set *set,
                      const struct replica_id *id)
{
    const int rv = bucket_id_set_add(set, id);
    if (rv == REPLICA_E_TOOBIG)
        bucket_check_fail(
            bucket, check, rv,
            "millions of objects or files in the bucket are missing or wrong; restore the bucket first");
    return rv == REPLICA_E_NOMEM ? rv : 0;
}

struct walking {
    struct gossip_bucket *bucket;
    struct check *check;
    replica_map_walk_fn visit;
    void *context;
};

static int visit_kept(void *context, const struct replica_content_id *content)
{
    const struct walking *walking = context;
    const struct replica_id key = bucket_id_set_key(content);
    bool is_in_version = false;
    int rv = 0;
    if (walking->check->is_second_run && !bucket_id_set_has(&walking->check->reread, &key))
        return 0;
    if (walking->check->is_automatic && walking->check->stage == CHECK_READING &&
        !is_suspect(walking->check->volume->checker, 0, walking->check->suspects_n, content))
        return 0;
    if (content->length > 0 && !bucket_id_set_has(&walking->check->seen, &key))
        rv = replica_map_refers(walking->bucket->map, &walking->check->volume->id, content, &is_in_version);
    walking->bucket->update->reads += 2;
    if (rv != 0 || !is_in_version)
        return rv;
    if (bucket_id_set_add(&walking->check->seen, &key) == REPLICA_E_NOMEM)
        return REPLICA_E_NOMEM;
    return walking->visit(walking->context, content);
}

static int visit_file(void *context, struct replica_path path, const struct replica_entry *entry)
{
    (void)path;
    return entry->kind == REPLICA_KIND_FILE && entry->blob.kind == REPLICA_BLOB_CONTENT
               ? visit_kept(context, &entry->blob.content)
               : 0;
}

int bucket_check_walk(struct gossip_bucket *bucket, struct check *check, const char *path,
                      replica_map_walk_fn visit, void *context)
{
    const struct replica_volume *replica = bucket_replica(bucket, check->volume);
    struct walking walking = {bucket, check, visit, context};
    if (path[0] == '\0')
        return replica_backlog_walk_kept(replica, &check->position, WALK_RECORDS, &bucket->update->reads,
                                         visit_kept, &walking);
    return replica_map_files(replica_volume_map(replica), (struct replica_path){path, strlen(path)},
                             &check->position, WALK_RECORDS, &bucket->update->reads, visit_file, &walking);
}

/* Stages */

static bool has_caught_up(struct gossip_bucket *bucket, struct check *check)
{
    const struct replica_volume_state *state = replica_volume_state(bucket_replica(bucket, check->volume));
    if (bucket_backlog_survey(bucket, check->volume).number > 0 &&
        replica_vector_covers(&state->applied, &check->target) &&
        replica_vector_covers(&state->held, &check->target))
        return true;
    if (bucket->time.now_ms >= check->began_ms + CATCH_UP_MS)
        bucket_check_fail(bucket, check, REPLICA_E_UNAVAILABLE,
                          "the storage node that checks the bucket is still catching up; try again later");
    gossip_update_wake(bucket->update, bucket->time.now_ms + POLL_MS);
    return false;
}

static int count_object(struct gossip_bucket *bucket, void *context, const struct replica_object *object,
                        bool is_present, bool is_retired)
{
    struct check *check = context;
    if (is_retired)
        return 0;
    check->totals.objects++;
    check->totals.object_bytes += object->size;
    check->totals.bad_objects += !is_present;
    return is_present ? 0 : bucket_check_note(bucket, check, &check->bad_objects, &object->id);
}

static int begin_inventory(struct gossip_bucket *bucket, void *context, const struct bucket_answer *ownership)
{
    struct check *check = context;
    if (ownership != NULL && ownership->code != 0)
        return bucket_check_on_done(bucket, check, ownership);
    return bucket_inventory_start(bucket, bucket_entry(bucket, check->volume), count_object,
                                  bucket_check_on_done, check);
}

/* A repair first checks the claim, because on the wrong server all objects would seem to be missing. */
static int list_objects(struct gossip_bucket *bucket, struct check *check)
{
    const int rv = check->totals.repairs ? bucket_owner_check(bucket, check->volume, begin_inventory, check)
                                         : begin_inventory(bucket, check, NULL);
    check->has_called = true;
    check->calls_n++;
    return rv != 0 ? rv : REPLICA_E_AGAIN;
}

/* To a replaced voter, the objects that a purge has deleted without it look like damage. */
static int reload_volume(struct gossip_bucket *bucket, struct check *check)
{
    check->has_called = true;
    check->calls_n++;

    const int rv = bucket_call_reload(bucket, &check->volume->id, bucket_check_on_done, check);
    return rv != 0 ? rv : REPLICA_E_AGAIN;
}

/* An object is retired even if some of its data is lost. Otherwise a writer that has the data would not upload it. */
static int retire_some(struct gossip_bucket *bucket, struct check *check)
{
    const struct replica_volume *replica = bucket_replica(bucket, check->volume);
    const uint64_t seq = replica_volume_state(replica)->applied_seq;
    struct replica_op_list list = {.op_count = 0};
    int rv = 0;
    while (rv == 0 && check->retired_slot < check->bad_objects.set.capacity && list.op_count < RETIRED_MAX &&
           bucket->update->reads < CHECK_STEP_READS) {
        const struct replica_id *id = replica_set_seek(&check->bad_objects.set, &check->retired_slot);
        struct replica_stamp retirement;
        if (id == NULL)
            break;
        check->retired_slot++;
        bucket->update->reads++;
        rv = replica_catalog_retirement(replica_volume_map(replica), seq, id, &retirement);
        if (rv == 0 && replica_stamp_is_zero(&retirement))
            rv = replica_catalog_edit_retire(&list, id);
    }
    if (rv == 0 && list.op_count > 0) {
        check->calls_n++;
        rv = bucket_call_commit(bucket, &check->volume->id, &list, bucket_check_on_done, check);
    }
    replica_op_list_close(&list);
    return rv == 0 && (check->calls_n > 0 || check->retired_slot < check->bad_objects.set.capacity)
               ? REPLICA_E_AGAIN
               : rv;
}

static int record_losses(struct gossip_bucket *bucket, struct check *check)
{
    struct replica_op_list list = {.op_count = 0};
    int rv = 0;
    while (rv == 0 && check->lost.size > 0 && list.op_count < RETIRED_MAX / 2) {
        struct replica_content_id content;
        check->lost.size -= sizeof content;
        memcpy(&content, check->lost.data + check->lost.size, sizeof content);
        const struct replica_id key = replica_catalog_content_id(&content);
        if (bucket_id_set_add(&check->seen, &key) == 0) /* The second run may have repeated it. */
            rv = replica_catalog_edit_set_lost(&list, &content, true);
    }
    if (rv == 0 && list.op_count > 0) {
        check->calls_n++;
        rv = bucket_call_commit(bucket, &check->volume->id, &list, bucket_check_on_done, check);
    }
    replica_op_list_close(&list);
    return rv == 0 && check->calls_n > 0 ? REPLICA_E_AGAIN : rv;
}

static int on_metadata(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    static const char NAME[] = "(the recovery point)";
    struct check *check = context;
    const struct gossip_bucket_finding finding = {.kind = answer->code == 0 ? GOSSIP_BUCKET_FINDING_REPAIRED
                                                                            : GOSSIP_BUCKET_FINDING_DAMAGED,
                                                  .path = {NAME, sizeof NAME - 1},
                                                  .tag = {"", 0},
                                                  .reason = {answer->reason, strlen(answer->reason)}};
    if (finding.reason.size == 0 || (answer->code != 0 && answer->code != REPLICA_E_MISMATCH))
        return bucket_check_on_done(bucket, check, answer);
    gossip_bucket_check_pack_finding(&check->findings, &finding);
    check->totals.findings_n++;
    check->totals.bad_objects++;
    return bucket_check_on_done(bucket, check, &(struct bucket_answer){.reason = ""});
}

/* A recovery finds repaired data only through a point that has its new locations. */
static int check_metadata(struct gossip_bucket *bucket, struct check *check)
{
    unsigned flags = check->is_automatic ? 0 : BUCKET_POINT_READ_ALL;
    if (check->totals.repairs)
        flags |= BUCKET_POINT_REPAIR;
    if (check->has_uploaded)
        flags |= BUCKET_POINT_FLUSH;
    check->has_called = true;
    check->calls_n++;
    const int rv = bucket_point_verify(bucket, check->volume, flags, on_metadata, check);
    return rv != 0 ? rv : REPLICA_E_AGAIN;
}

static int run_stage(struct gossip_bucket *bucket, struct check *check)
{
    switch (check->stage) {
    case CHECK_LISTING:
        return check->has_called ? 0 : list_objects(bucket, check);
    case CHECK_READING:
        return check->totals.repairs && (!check->is_automatic || check->suspects_n > 0)
                   ? bucket_check_read(bucket, check)
                   : 0;
    case CHECK_RELOADING:
        return check->totals.repairs && !check->has_called ? reload_volume(bucket, check) : 0;
    case CHECK_FILES:
        return bucket_check_files(bucket, check);
    case CHECK_RETIRING:
        return check->totals.repairs ? retire_some(bucket, check) : 0;
    case CHECK_RECORDING:
        return record_losses(bucket, check);
    case CHECK_METADATA:
        return check->has_called ? 0 : check_metadata(bucket, check);
    default:
        return 0;
    }
}

static void close_stages(struct gossip_bucket *bucket, struct check *check)
{
    bucket_call_forget(bucket, check);
    bucket_job_cancel(bucket, check);
    bucket_check_read_close(bucket, check);
    bucket_check_files_close(bucket, check);
    bucket_id_set_clear(&check->seen);
    replica_buffer_close(&check->position);
}

static void end_check(struct gossip_bucket *bucket, struct check *check)
{
    close_stages(bucket, check);
    bucket_id_set_clear(&check->bad_objects);
    bucket_id_set_clear(&check->damaged);
    bucket_id_set_clear(&check->unjudged);
    bucket_id_set_clear(&check->reread);
    replica_buffer_close(&check->lost);
    check->stage = CHECK_ENDED;
}

static void enter_next_stage(struct gossip_bucket *bucket, struct check *check)
{
    close_stages(bucket, check);
    check->stage++;
    check->has_called = false;
    if (check->stage == CHECK_RECORDING && check->reread.set.n > 0 && !check->is_second_run) {
        check->stage = CHECK_READING;
        check->is_second_run = true;
        check->retired_slot = 0;
    }
}

/* A check without repairs leaves the objects that it has missed to an automatic one, which repairs them or records the loss. */
static void hand_over_damage(struct gossip_bucket *bucket, const struct check *check)
{
    if (check->code == 0 && !check->totals.repairs && check->bad_objects.set.n > 0 &&
        !bucket_entry(bucket, check->volume)->deleted && !bucket_owner_is_fenced(bucket, check->volume))
        check->volume->needs_repair = true;
}

static int continue_check(struct gossip_bucket *bucket, struct check *check)
{
    int rv = 0;
    if (check->stage != CHECK_WAITING && bucket_backlog_survey(bucket, check->volume).number == 0)
        bucket_check_fail(
            bucket, check, REPLICA_E_UNAVAILABLE,
            "the storage node that checked the bucket has fallen behind or been replaced; try again");
    while (rv == 0 && check->code == 0 && check->stage != CHECK_ENDED && check->calls_n == 0 &&
           check->findings.size < CHECK_FINDINGS_BYTES) {
        if (check->stage == CHECK_WAITING && !has_caught_up(bucket, check))
            break;
        if (bucket->update->reads >= CHECK_STEP_READS) {
            bucket->update->again = true;
            break;
        }
        rv = run_stage(bucket, check);
        if (rv == 0)
            enter_next_stage(bucket, check);
        rv = rv == REPLICA_E_AGAIN ? 0 : rv;
    }
    if (check->code != 0 || check->stage == CHECK_ENDED) {
        hand_over_damage(bucket, check);
        end_check(bucket, check);
    }
    return rv;
}

/* Pages */

static void send_page(struct gossip_bucket *bucket, struct check *check)
{
    check->has_caller = false;
    if (check->code != 0 && check->totals.findings_n == 0) {
        bucket_remote_fail(bucket, &check->caller, check->code, check->reason);
        return;
    }
    check->totals.is_last = check->stage == CHECK_ENDED && check->code == 0;
    replica_buffer_clear(&check->last_page);
    gossip_bucket_check_pack_page(&check->last_page, &check->totals);
    replica_buffer_append(&check->last_page, check->findings.data, check->findings.size);
    check->last_page.failed = check->last_page.failed || check->findings.failed;
    replica_buffer_clear(&check->findings);
    check->totals.findings_n = 0;
    check->pages_n++;
    bucket_remote_answer(bucket, &check->caller, &check->last_page);
    bucket->update->again = true;
}

static void remove_check(struct gossip_bucket *bucket, struct check **slot)
{
    struct check *check = *slot;
    if (check == NULL)
        return;
    if (check->has_caller)
        bucket_remote_fail(bucket, &check->caller, REPLICA_E_UNAVAILABLE,
                           "the storage node has aborted the check");
    end_check(bucket, check);
    replica_buffer_close(&check->findings);
    replica_buffer_close(&check->last_page);
    free(check);
    *slot = NULL;
}

static int begin_automatic_if_due(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    struct bucket_checker *checker = open_checker(volume);
    if (checker == NULL)
        return REPLICA_E_NOMEM;
    if (bucket->time.now_ms >= checker->automatic_at_ms &&
        bucket_collect_may_repack(volume)) /* Both would upload the same data. */
        checker->automatic_at_ms = bucket->time.now_ms + PAGE_MS;
    if (bucket->time.now_ms < checker->automatic_at_ms) {
        gossip_update_wake(bucket->update, checker->automatic_at_ms);
        return 0;
    }
    if ((checker->automatic = malloc(sizeof *checker->automatic)) == NULL)
        return REPLICA_E_NOMEM;
    *checker->automatic = (struct check){.volume = volume,
                                         .is_automatic = true,
                                         .suspects_n = checker->suspects_n,
                                         .began_ms = bucket->time.now_ms,
                                         .totals.repairs = true};
    volume->needs_repair = false;
    bucket->update->again = true;
    return 0;
}

/* After a failure the suspects stay, and the next collection asks for another check. */
static void end_automatic(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    struct bucket_checker *checker = volume->checker;
    const struct check *check = checker->automatic;
    const size_t cleared_n = check->code == 0 ? check->suspects_n : 0;
    checker->suspects_n -= cleared_n;
    memmove(checker->suspects, checker->suspects + cleared_n,
            checker->suspects_n * sizeof *checker->suspects);
    checker->automatic_at_ms = bucket->time.now_ms + (uint64_t)PAUSE_INTERVALS * bucket->options.archive_ms +
                               PAUSE_FACTOR * (bucket->time.now_ms - check->began_ms);
    volume->has_failed_repair = check->code != 0;
    remove_check(bucket, &checker->automatic);
    bucket->update->again = true;
}

/* Nobody collects its findings. */
static int tick_automatic(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    struct check *check = volume->checker == NULL ? NULL : volume->checker->automatic;
    if (check == NULL)
        return volume->needs_repair && bucket_is_archiver(bucket, volume)
                   ? begin_automatic_if_due(bucket, volume)
                   : 0;
    const int rv = continue_check(bucket, check);
    bucket->update->again |= check->findings.size > 0;
    replica_buffer_clear(&check->findings);
    if (check->stage == CHECK_ENDED)
        end_automatic(bucket, volume);
    return rv;
}

static int tick_checks(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    const uint64_t now_ms = bucket->time.now_ms;
    for (size_t i = 0; volume->checker != NULL && i < CHECKS_MAX; i++) {
        struct check *check = volume->checker->checks[i];
        const int rv = check == NULL || check->stage == CHECK_ENDED ? 0 : continue_check(bucket, check);
        if (rv != 0)
            return rv;
        if (check == NULL)
            continue;
        if (check->has_caller &&
            (check->stage == CHECK_ENDED || check->findings.size >= CHECK_FINDINGS_BYTES ||
             now_ms >= check->asked_ms + PAGE_MS))
            send_page(bucket, check);
        if (now_ms >= check->asked_ms + ABANDONED_MS)
            remove_check(bucket, &volume->checker->checks[i]);
        else
            gossip_update_wake(bucket->update,
                               check->asked_ms + (check->has_caller ? PAGE_MS : ABANDONED_MS));
    }
    return tick_automatic(bucket, volume);
}

static void close_checks(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    for (size_t i = 0; volume->checker != NULL && i < CHECKS_MAX; i++)
        remove_check(bucket, &volume->checker->checks[i]);
    if (volume->checker != NULL)
        remove_check(bucket, &volume->checker->automatic);
    free(volume->checker);
    volume->checker = NULL;
}

const struct bucket_part bucket_check_part = {.tick = tick_checks, .close = close_checks};

size_t bucket_check_sources(struct gossip_bucket *bucket, const struct replica_id *volume,
                            struct replica_id *ret_stores, size_t max)
{
    const struct attached_volume *attached = attached_volume_find(bucket->table, volume);
    const struct bucket_volume *found = bucket_find(bucket, volume);
    bool is_repairing = found != NULL && found->checker != NULL && found->checker->automatic != NULL;
    size_t n = 0, first;
    for (size_t i = 0; found != NULL && found->checker != NULL && i < CHECKS_MAX; i++) {
        const struct check *check = found->checker->checks[i];
        if (check == NULL || check->stage != CHECK_FILES || !check->totals.repairs)
            continue;
        is_repairing = true;
        if (n < max && !replica_id_equal(&check->caller.store, &bucket->self))
            ret_stores[n++] = check->caller.store;
    }
    if (!is_repairing || attached->readers_n == 0)
        return n;
    first = (size_t)gossip_random_below(&bucket->random, attached->readers_n);
    for (size_t i = 0; i < attached->readers_n && n < max; i++) {
        const struct replica_id *reader = &attached->readers[(first + i) % attached->readers_n];
        if (!gossip_control_has_seat(bucket->control, volume, reader) &&
            gossip_member_is_alive(bucket->member, reader))
            ret_stores[n++] = *reader;
    }
    return n;
}

/* Requests */

struct page_request {
    struct gossip_bucket_check check;
    struct replica_vector applied; /* by the caller */
};

static void code_request(struct replica_codec *c, struct page_request *request)
{
    replica_codec_begin(c);
    replica_codec_id(c, &request->check.id);
    replica_codec_uint(c, &request->check.page, UINT64_MAX);
    replica_codec_bool(c, &request->check.repairs);
    replica_codec_str(c, &request->check.path.text, &request->check.path.size, REPLICA_PATH_MAX);
    replica_codec_vector(c, &request->applied);
    replica_codec_require(c, replica_path_is_canonical(request->check.path.text, request->check.path.size));
    replica_codec_end(c);
}

void bucket_check_pack_request(const struct gossip_bucket *bucket, const struct gossip_peer_request *request,
                               struct replica_buffer *out)
{
    struct page_request asked = {.check = *request->bucket->check};
    const struct replica_volume *replica = attached_volume_replica(bucket->table, &request->volume);
    if (asked.check.path.size == 0)
        asked.check.path.text = "";
    if (replica != NULL)
        asked.applied = replica_volume_state(replica)->applied;
    REPLICA_ENCODE(out, code_request, &asked);
}

/* The slot of that check. Otherwise a free one, or else that of the check that has been over for the longest time. */
static struct check **find_check_slot(struct bucket_checker *checker, const struct replica_id *id)
{
    struct check **best = NULL;
    for (size_t i = 0; i < CHECKS_MAX; i++) {
        const struct check *check = checker->checks[i];
        if (check != NULL && replica_id_equal(&check->id, id))
            return &checker->checks[i];
        if (check == NULL || (check->stage == CHECK_ENDED &&
                              (best == NULL || (*best != NULL && check->asked_ms < (*best)->asked_ms))))
            best = &checker->checks[i];
    }
    return best;
}

static void ask_for_page(struct gossip_bucket *bucket, struct check *check,
                         const struct bucket_caller *caller, uint64_t page)
{
    check->asked_ms = bucket->time.now_ms;
    bucket->update->again = true;
    if (check->pages_n > 0 && page == check->pages_n - 1) {
        bucket_remote_answer(bucket, caller, &check->last_page);
    } else if (page != check->pages_n || check->has_caller) {
        bucket_remote_fail(bucket, caller, REPLICA_E_INVALID,
                           "the pages of a check must be requested in order");
    } else {
        check->has_caller = true;
        check->caller = *caller;
    }
}

int bucket_check_method(struct gossip_bucket *bucket, struct bucket_volume *volume,
                        const struct bucket_caller *caller, const struct gossip_principal *from,
                        struct replica_pack_reader *payload)
{
    const struct gossip_volume *entry = bucket_entry(bucket, volume);
    struct page_request asked;
    struct check **slot;
    if (REPLICA_READ(payload, code_request, &asked) != 0)
        return REPLICA_E_MALFORMED;
    const struct gossip_bucket_check request = asked.check;
    if (open_checker(volume) == NULL)
        return REPLICA_E_NOMEM;
    slot = find_check_slot(volume->checker, &request.id);
    if (slot != NULL && *slot != NULL && replica_id_equal(&(*slot)->id, &request.id)) {
        ask_for_page(bucket, *slot, caller, request.page);
    } else if (request.page > 0) {
        bucket_remote_fail(
            bucket, caller, REPLICA_E_UNAVAILABLE,
            "the storage node that checked the bucket has restarted or been replaced; try again");
    } else if (slot == NULL) {
        bucket_remote_fail(bucket, caller, REPLICA_E_BUSY,
                           "too many checks of this bucket are running; try again later");
    } else {
        remove_check(bucket, slot);
        if ((*slot = calloc(1, sizeof **slot)) == NULL)
            return REPLICA_E_NOMEM;
        **slot = (struct check){.volume = volume,
                                .id = request.id,
                                .target = asked.applied,
                                .began_ms = bucket->time.now_ms,
                                .totals.repairs = request.repairs && gossip_scope_allows(from, entry, true) &&
                                                  !entry->deleted && !bucket_owner_is_fenced(bucket, volume)};
        memcpy((*slot)->path, request.path.text, request.path.size);
        ask_for_page(bucket, *slot, caller, 0);
    }
    return 0;
}

/* A reader with an old catalog misses the objects that the collector has replaced. */
static int is_news(struct gossip_bucket *bucket, const struct bucket_volume *volume,
                   const struct bucket_suspect *suspect, bool *ret_is)
{
    const struct replica_volume *replica = bucket_replica(bucket, volume);
    const struct replica_map *map = replica_volume_map(replica);
    const uint64_t seq = replica_volume_state(replica)->applied_seq;
    struct replica_stamp retirement;
    bool is_referenced = false, is_lost = false, is_replaced = false;
    int rv = replica_map_refers(bucket->map, &volume->id, &suspect->content, &is_referenced);
    bucket->update->reads += 3;
    if (rv == 0)
        rv = replica_catalog_is_lost(map, seq, &suspect->content, &is_lost);
    if (rv == 0)
        rv = replica_catalog_retirement(map, seq, &suspect->object, &retirement);
    if (rv == 0 && !replica_stamp_is_zero(&retirement))
        rv = replica_catalog_covers(map, seq, &suspect->content, &bucket->update->reads,
                                    replica_catalog_is_usable, NULL, &is_replaced);
    *ret_is = rv == 0 && is_referenced && !is_lost && !is_replaced;
    return rv;
}

int bucket_check_suspect_method(struct gossip_bucket *bucket, struct bucket_volume *volume,
                                const struct bucket_caller *caller, const struct gossip_principal *from,
                                struct replica_pack_reader *payload)
{
    struct bucket_checker *checker = open_checker(volume);
    struct bucket_suspect suspect;
    bool is_new;
    (void)from;
    if (REPLICA_READ(payload, bucket_wire_suspect, &suspect) != 0)
        return REPLICA_E_MALFORMED;
    const int rv = checker == NULL ? REPLICA_E_NOMEM : is_news(bucket, volume, &suspect, &is_new);
    if (rv != 0)
        return rv;
    if (is_new && suspect.has_wrong_bytes && checker->suspects_n < SUSPECTS_MAX &&
        !is_suspect(checker, checker->automatic == NULL ? 0 : checker->automatic->suspects_n,
                    checker->suspects_n, &suspect.content))
        checker->suspects[checker->suspects_n++] = suspect.content;
    volume->needs_repair |= is_new;
    bucket->update->again = true;
    bucket_remote_answer(bucket, caller, NULL);
    return 0;
}
