#include "bucket/gc/bucket_erase.h"

#include "bucket/format/bucket_page.h"
#include "bucket/owner/bucket_owner.h"
#include "bucket/owner/bucket_witness.h"
#include "bucket/point/bucket_point.h"
#include "cluster/control/control.h"
#include "replica/erasure.h"
#include "replica/mutant.h"
#include "replica/number.h"

#include <assert.h>
#include <stdlib.h>

#define ERASURES_MAX  16 /* at once on a node; further ones wait */
#define PASSES_MAX    8  /* over one directory, in case the server keeps what it says that it has deleted */
#define RETRY_PERIODS 15 /* of owner_ms between attempts */
#define TRIAL_POLL_MS 50
#define SILENCE_MS    3000 /* of a voter that is asked to confirm, or told that the objects are gone */

/* In the order of their erasure. */
static const char *const DIRECTORIES[] = {
    "points/", "metadata/", REPLICA_CATALOG_DATA, "deletions/", "alive/", BUCKET_KEY_TRIAL, "owners/"};
#define DIRECTORIES_N    (sizeof DIRECTORIES / sizeof DIRECTORIES[0])
#define POINTS_DIRECTORY 0
#define OWNERS_DIRECTORY (DIRECTORIES_N - 1)

struct erasure {
    struct bucket_job job;
    struct bucket_volume *volume;
    size_t directory;
    unsigned passes;
    struct pass {
        struct bucket_key_text after;
        bool has_more, has_deleted;
        bool has_left_objects;  /* The bucket has refused to delete some. */
        struct bucket_key last; /* It is deleted only when it is alone. Epoch 0: there is none. */
    } pass;
    struct replica_buffer keys; /* the batch */
    size_t keys_n;
    int refusal; /* the code with which the bucket has kept an object during this attempt, or 0 */
    /* The highest epoch that this volume has won, and the lowest one that prevails over the claims of others. */
    uint64_t won_epoch, needed_epoch;
    struct gossip_seats seats;
    size_t stopped_n;   /* seats that had stopped writing before this attempt began to delete */
    bool lacks_mark;    /* The bucket is too full for it. */
    bool has_successor; /* The prefix has a point of a later epoch. */
    size_t told_n;      /* voters that have been sent ERASED */
};

/* Ownership */

/* After `cluster recover`, the registry can have a later epoch than the volume has claimed. */
static bool is_own(const struct erasure *erasure, const struct bucket_key *claim)
{
    return replica_id_equal(&claim->id, &erasure->job.entry.id) &&
           claim->epoch <= erasure->job.entry.bucket.epoch;
}

/* A rival's claim in this volume's epoch has lost, unless it has an `owner` object too. */
static void visit_claim(struct gossip_bucket *bucket, void *job, const struct bucket_listed *listed)
{
    struct erasure *erasure = job;
    const struct bucket_key *key = &listed->key;
    const bool has_won = key->kind == BUCKET_KEY_OWNER;
    (void)bucket;
    if (key->kind == BUCKET_KEY_ERASED)
        return;
    if (!is_own(erasure, key))
        erasure->needed_epoch =
            replica_max(erasure->needed_epoch, key->epoch + (has_won && key->epoch < UINT64_MAX));
    else if (has_won)
        erasure->won_epoch = key->epoch;
}

static int list_claims(struct gossip_bucket *bucket, struct erasure *erasure)
{
    erasure->won_epoch = 0;
    erasure->needed_epoch = 1;
    return bucket_job_list(bucket, &erasure->job, BUCKET_KEY_CLAIM, NULL, visit_claim, bucket_job_resume);
}

static bool is_owner(const struct erasure *erasure)
{
    return erasure->won_epoch >= erasure->needed_epoch;
}

static bool has_rival(const struct erasure *erasure)
{
    return !is_owner(erasure) && erasure->needed_epoch > 1;
}

/* Voters that missed the deletion */

/* Only the key matters. The body, which is for people, is the same on every voter. */
static int put_mark(struct gossip_bucket *bucket, struct erasure *erasure)
{
    static const char TEXT[] =
        "This Remora volume was deleted, and is being erased. It cannot be recovered.\n";
    const struct gossip_volume *entry = &erasure->job.entry;
    const struct bucket_key key = {.kind = BUCKET_KEY_ERASED, .epoch = entry->bucket.epoch, .id = entry->id};
    assert(entry->bucket.erasure == GOSSIP_ERASURE_RUNNING);
    assert(is_owner(erasure));

    struct gossip_bucket_order *order =
        bucket_call_new_order(GOSSIP_BUCKET_PUT, entry, bucket_key_format(&key).text);
    if (order != NULL)
        replica_buffer_append(&order->bytes, TEXT, sizeof TEXT - 1);
    return bucket_call_shell(bucket, order, bucket_job_resume, erasure);
}

static bool have_all_stopped(const struct erasure *erasure)
{
    assert(erasure->stopped_n <= erasure->seats.n);
    return erasure->stopped_n == erasure->seats.n;
}

/* Addresses the question to the next seat. Returns false if all have confirmed, or if that seat is offline. */
static bool choose_seat_to_ask(const struct gossip_bucket *bucket, const struct erasure *erasure,
                               struct bucket_question *question)
{
    if (have_all_stopped(erasure))
        return false;

    question->to = erasure->seats.stores[erasure->stopped_n];
    return gossip_member_is_alive(bucket->member, &question->to);
}

int bucket_erase_confirm_method(struct gossip_bucket *bucket, struct bucket_volume *volume,
                                const struct bucket_caller *caller, const struct gossip_principal *from,
                                struct replica_pack_reader *payload)
{
    (void)from;
    (void)payload;

    /* No later point can be written: each begins with a commit, which fails in a deleted volume. */
    if (bucket_entry(bucket, volume)->deleted && !bucket_point_is_running(volume))
        bucket_remote_answer(bucket, caller, &(struct replica_buffer){.size = 0});
    else
        bucket_remote_fail(bucket, caller, REPLICA_E_BUSY,
                           "the storage node may still write a recovery point");
    return 0;
}

/* Batches */

static void add_key(struct erasure *erasure, const char *key)
{
    replica_pack_cstr(&erasure->keys, key);
    erasure->keys_n++;
}

static void release_last(struct erasure *erasure)
{
    if (erasure->pass.last.epoch != 0)
        add_key(erasure, bucket_key_format(&erasure->pass.last).text);
}

/* A DELETE of several keys is not atomic. Without the newest point, a recovery would silently get an older state. Without
 * the `owner` object, the next attempt could not finish. */
static bool goes_last(const struct erasure *erasure, const struct bucket_key *key)
{
    return (key->kind == BUCKET_KEY_POINT || (key->kind == BUCKET_KEY_OWNER && is_own(erasure, key))) &&
           bucket_key_is_newer_point(key, &erasure->pass.last) && !REPLICA_MUTANT(ERASE_IN_ONE_BATCH);
}

static bool starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static int visit_key(void *job, const struct gossip_bucket_listed *listed)
{
    struct erasure *erasure = job;
    const char *text = listed->key;
    struct bucket_key key;
    struct replica_id id;
    const bool is_record = bucket_key_parse(text, strlen(text), &key);
    if (!starts_with(text, DIRECTORIES[erasure->directory]))
        return REPLICA_E_MALFORMED;

    /* A mark shows no successor: an earlier volume may have left it, and epochs begin again in an empty prefix. */
    if (is_record && key.kind != BUCKET_KEY_ERASED && key.epoch > erasure->job.entry.bucket.epoch)
        return REPLICA_E_EXISTS;
    if (is_record && goes_last(erasure, &key)) {
        release_last(erasure);
        erasure->pass.last = key;
    } else if (is_record || bucket_page_parse_object(text, &id) ||
               (starts_with(text, BUCKET_KEY_TRIAL) &&
                replica_id_parse(text + strlen(BUCKET_KEY_TRIAL), &id) == 0)) {
        add_key(erasure, text);
    }
    return 0;
}

static int list_page(struct gossip_bucket *bucket, struct erasure *erasure)
{
    struct gossip_bucket_order *order =
        bucket_call_new_order(GOSSIP_BUCKET_LIST, &erasure->job.entry, DIRECTORIES[erasure->directory]);
    if (order != NULL)
        memcpy(order->other_key, erasure->pass.after.text, sizeof order->other_key);
    return bucket_call_shell(bucket, order, bucket_job_resume, erasure);
}

/* Errors: EXISTS (a key has a later epoch), MALFORMED. */
static int read_batch(struct erasure *erasure, const struct bucket_answer *page)
{
    struct pass *pass = &erasure->pass;
    replica_buffer_clear(&erasure->keys);
    erasure->keys_n = 0;
    const int rv = bucket_page_read(page, pass->after.text, visit_key, erasure, &pass->has_more);
    if (!pass->has_more && !pass->has_deleted && erasure->keys_n == 0)
        release_last(erasure);
    return rv;
}

/* An object that cannot be deleted delays no other, except where the order matters: all points go before the data that they
 * reference, and the `owner` object goes last of all. */
static int on_deleted(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    struct erasure *erasure = job;
    const bool is_partial = answer->code != 0 && answer->size == erasure->keys_n;

    if (!is_partial || erasure->directory == POINTS_DIRECTORY || erasure->directory == OWNERS_DIRECTORY)
        return bucket_job_resume(bucket, job, answer);

    erasure->refusal = answer->code;
    erasure->pass.has_left_objects = true;
    return bucket_job_resume(bucket, job, &(struct bucket_answer){.reason = ""});
}

static int delete_batch(struct gossip_bucket *bucket, struct erasure *erasure)
{
    struct gossip_bucket_order *order =
        bucket_call_new_order(GOSSIP_BUCKET_DELETE, &erasure->job.entry, NULL);
    assert(erasure->job.entry.deleted);
    assert(erasure->keys_n <= GOSSIP_BUCKET_BATCH_MAX);
    erasure->pass.has_deleted = true;
    if (order != NULL) {
        replica_pack_array(&order->bytes, erasure->keys_n);
        replica_buffer_append(&order->bytes, erasure->keys.data, erasure->keys.size);
        order->bytes.failed |= erasure->keys.failed;
    }
    return bucket_call_shell(bucket, order, on_deleted, erasure);
}

/* Only a pass that has found nothing shows that a directory is empty. One with refused objects is left to the next attempt. */
static void end_pass(struct erasure *erasure)
{
    if (erasure->pass.has_deleted && !erasure->pass.has_left_objects) {
        erasure->passes++;
    } else {
        erasure->passes = 0;
        erasure->directory++;
    }
    erasure->pass = (struct pass){.has_more = false};
}

/* Attempts */

static int drop_volume(struct gossip_bucket *bucket, struct bucket_job *job)
{
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_CONTROL,
        .control = {.kind = GOSSIP_CONTROL_DROP, .name = job->entry.name, .erased = job->entry.id}};
    return bucket_call_peer(bucket, &request, bucket_job_finish, job);
}

static void visit_point(struct gossip_bucket *bucket, void *job, const struct bucket_listed *listed)
{
    struct erasure *erasure = job;
    (void)bucket;

    if (listed->key.epoch > erasure->job.entry.bucket.epoch)
        erasure->has_successor = true;
}

/* Even a point needs a commit. */
static bool was_ever_used(const struct replica_volume *replica)
{
    const struct replica_vector *stored = &replica_volume_state(replica)->stored;
    return stored->n > 0 || stored->since > 0;
}

/* Ends an attempt that has nothing more to delete, or may not delete it. */
static int conclude(struct gossip_bucket *bucket, struct erasure *erasure)
{
    const struct replica_volume *replica = bucket_replica(bucket, erasure->volume);
    bool is_erased;

    const int rv = replica_erasure_is_noted(replica, &is_erased);
    if (rv != 0)
        return rv;

    if (is_erased || erasure->has_successor || !was_ever_used(replica) ||
        REPLICA_MUTANT(ERASE_DROP_UNCONFIRMED))
        return drop_volume(bucket, &erasure->job);
    return bucket_job_fail(bucket, erasure, REPLICA_E_REFUSED,
                           "the volume does not own the prefix on this server");
}

/* The trial has to delete its object before the volume is dropped. */
static bool awaits_trial(struct gossip_bucket *bucket, const struct erasure *erasure)
{
    return bucket_witness_verdict(bucket, erasure->volume) == REPLICA_E_AGAIN ||
           bucket_job_is_running(bucket, erasure->volume->witness);
}

/* Chooses the next live voter, which may be this node. False: all have been told. */
static bool choose_voter_to_tell(const struct gossip_bucket *bucket, struct erasure *erasure,
                                 struct bucket_question *question)
{
    const struct gossip_configuration *configuration = &erasure->job.entry.configuration;

    while (erasure->told_n < configuration->voters_n) {
        question->to = configuration->voters[erasure->told_n++];
        if (gossip_member_is_alive(bucket->member, &question->to))
            return true;
    }
    return false;
}

static int run_erasure(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    struct erasure *erasure = job;
    struct bucket_question erasing = {
        .volume = erasure->job.entry.id, .method = BUCKET_METHOD_ERASING, .silence_ms = SILENCE_MS};
    struct bucket_question erased = {
        .volume = erasure->job.entry.id, .method = BUCKET_METHOD_ERASED, .silence_ms = SILENCE_MS};
    bool is_noted;
    int rv;

    BUCKET_TASK (job) {
        BUCKET_AWAIT(job, list_claims(bucket, erasure));

        /* Another server may have a copy of the claims. */
        while (!has_rival(erasure) && awaits_trial(bucket, erasure))
            BUCKET_AWAIT(job, bucket_job_sleep(bucket, job, TRIAL_POLL_MS));
        rv = has_rival(erasure) ? 0 : bucket_witness_verdict(bucket, erasure->volume);
        if (rv != 0)
            return bucket_job_fail(bucket, job, rv,
                                   "this storage node may use another server than the others");

        /* With the note, all seats have stopped, and another voter may be deleting the claims. A new mark would stay. */
        rv = replica_erasure_is_noted(bucket_replica(bucket, erasure->volume), &is_noted);
        if (rv != 0)
            return rv;

        /* A user may have deleted the volume in order to get space, so a full bucket does not end the attempt. */
        if (is_owner(erasure) && !is_noted) {
            BUCKET_TRY(job, put_mark(bucket, erasure));
            erasure->lacks_mark = answer->code == REPLICA_E_NOSPACE;
            if (answer->code != 0 && !erasure->lacks_mark)
                return bucket_job_finish(bucket, job, answer);
        }

        while (is_owner(erasure) && choose_seat_to_ask(bucket, erasure, &erasing)) {
            BUCKET_TRY(job, bucket_remote_ask(bucket, &erasing, bucket_job_resume, job));
            if (answer->code != 0)
                break;
            erasure->stopped_n++;
        }

        /* A late point would not be void, and a recovery would then miss its data. */
        if (erasure->lacks_mark && !have_all_stopped(erasure) && !REPLICA_MUTANT(ERASE_UNMARKED))
            return bucket_job_fail(bucket, job, REPLICA_E_NOSPACE,
                                   "the bucket is full, and a storage node may still write a recovery point");

        while (!has_rival(erasure) && erasure->directory < DIRECTORIES_N) {
            if (erasure->directory == OWNERS_DIRECTORY && erasure->refusal != 0)
                return bucket_job_fail(bucket, job, erasure->refusal, "some objects cannot be deleted");

            /* The data does not wait for a voter, but the next attempt needs the claims to sweep again. */
            if (erasure->directory == OWNERS_DIRECTORY && is_owner(erasure) && !have_all_stopped(erasure) &&
                !REPLICA_MUTANT(ERASE_WITHOUT_ALL_VOTERS))
                return bucket_job_fail(bucket, job, REPLICA_E_UNAVAILABLE,
                                       "a storage node may still write a recovery point");

            /* A live voter that does not answer may have been replaced. Its successor has to find the claims. */
            while (erasure->directory == OWNERS_DIRECTORY && is_owner(erasure) &&
                   choose_voter_to_tell(bucket, erasure, &erased))
                BUCKET_AWAIT(job, bucket_remote_ask(bucket, &erased, bucket_job_resume, job));

            BUCKET_AWAIT(job, list_page(bucket, erasure));
            rv = read_batch(erasure, answer);
            if (rv == REPLICA_E_EXISTS)
                break;
            if (rv != 0 || erasure->passes == PASSES_MAX)
                return bucket_job_fail(bucket, job, REPLICA_E_IO, BUCKET_PAGE_MALFORMED);

            if (erasure->keys_n > 0) {
                if (!REPLICA_MUTANT(ERASE_WITHOUT_CHECK))
                    BUCKET_AWAIT(job, list_claims(bucket, erasure));
                if (!is_owner(erasure))
                    break;
                if (bucket_entry(bucket, erasure->volume)->bucket.erasure != GOSSIP_ERASURE_RUNNING)
                    return bucket_job_fail(bucket, job, REPLICA_E_STALE,
                                           "the cluster was recovered meanwhile");
                BUCKET_AWAIT(job, delete_batch(bucket, erasure));
            }
            if (!erasure->pass.has_more)
                end_pass(erasure);
        }

        /* A claim alone makes no successor, because its recovery may have failed. */
        if (erasure->directory < DIRECTORIES_N)
            BUCKET_AWAIT(
                job, bucket_job_list(bucket, job, BUCKET_KEY_POINT, NULL, visit_point, bucket_job_resume));
    }
    return conclude(bucket, erasure);
}

int bucket_erase_method(struct gossip_bucket *bucket, struct bucket_volume *volume,
                        const struct bucket_caller *caller, const struct gossip_principal *from,
                        struct replica_pack_reader *payload)
{
    (void)from;
    (void)payload;

    /* If the note is lost all the same, the erasure is only reported for longer. */
    if (bucket_entry(bucket, volume)->deleted) {
        replica_erasure_note(bucket_replica(bucket, volume), &bucket->update->log);
        bucket->update->sync = true;
    }

    bucket_remote_answer(bucket, caller, &(struct replica_buffer){.size = 0});
    return 0;
}

static uint64_t retry_ms(const struct gossip_bucket *bucket)
{
    return (uint64_t)RETRY_PERIODS * bucket->options.owner_ms;
}

/* The live voters begin one after the other, because the first one may not reach the bucket. */
static uint64_t first_attempt_ms(const struct gossip_bucket *bucket,
                                 const struct gossip_configuration *configuration)
{
    uint64_t at_ms = bucket->time.now_ms;
    for (const struct replica_id *voter = configuration->voters; !replica_id_equal(voter, &bucket->self);
         voter++)
        at_ms += gossip_member_is_alive(bucket->member, voter) ? retry_ms(bucket) : 0;
    return at_ms;
}

static void forget_error(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    (void)bucket;
    free(volume->erase_error);
    volume->erase_error = NULL;
}

/* STATUS reports the reason, which is how `doctor` tells an erasure that is stuck from one that is under way. */
static int note_outcome(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct bucket_volume *volume = context;

    forget_error(bucket, volume);
    if (answer->code == 0)
        return 0;

    const char *reason = answer->reason[0] != '\0' ? answer->reason : replica_error_text(answer->code);
    const size_t size = strlen(reason) + 1;
    volume->erase_error = malloc(size);
    if (volume->erase_error == NULL)
        return REPLICA_E_NOMEM;

    memcpy(volume->erase_error, reason, size);
    return 0;
}

static void close_erasure(struct gossip_bucket *bucket, void *job)
{
    struct erasure *erasure = job;
    replica_buffer_close(&erasure->keys);
    erasure->volume->erase_at_ms = bucket->time.now_ms + retry_ms(bucket);
    bucket->erasures_n--;
    if (bucket->update != NULL)
        bucket->update->again = true;
}

/* A volume that has expired early may still be withdrawing its sign of life, so the erasure waits until it is silent. */
static int tick_erasure(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    const struct gossip_volume *entry = bucket_entry(bucket, volume);
    if (entry->bucket.erasure != GOSSIP_ERASURE_RUNNING || bucket->is_stopping ||
        bucket->erasures_n == ERASURES_MAX ||
        !gossip_configuration_is_voter(&entry->configuration, &bucket->self) ||
        !bucket_owner_is_silent(bucket, volume))
        return 0;
    if (volume->erase_at_ms == 0)
        volume->erase_at_ms = first_attempt_ms(bucket, &entry->configuration);
    if (bucket->time.now_ms < volume->erase_at_ms) {
        gossip_update_wake(bucket->update, volume->erase_at_ms);
        return 0;
    }
    struct erasure *erasure = bucket_job_new(bucket, sizeof *erasure, entry, note_outcome, volume);
    if (erasure == NULL)
        return REPLICA_E_NOMEM;
    erasure->job.close = close_erasure;
    erasure->volume = volume;
    gossip_configuration_seats(&entry->configuration, &erasure->seats);
    erasure->directory = REPLICA_MUTANT(ERASE_DATA_FIRST) ? 2 : 0;
    volume->erase_at_ms = UINT64_MAX;
    bucket->erasures_n++;
    return bucket_job_run(bucket, erasure, run_erasure);
}

const struct bucket_part bucket_erase_part = {.tick = tick_erasure, .close = forget_error};
