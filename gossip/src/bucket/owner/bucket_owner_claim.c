/* Claims an epoch, or confirms an earlier claim.
 *
 *   LIST ──▶ PUT claim ──▶ LIST ──▶ PUT owner ──▶ won ──▶ sign of life ──▶ announcements (bucket_owner_claim only)
 *     └──────────────────────────────────────────▲
 *
 * After each LIST: a claim of a later epoch loses; otherwise this volume's `owner` object wins; otherwise a rival's claim
 * loses. Of two rivals at least one sees the other, so an epoch has at most one `owner` object. That object keeps the
 * winner from yielding to a loser's claim later. */
#include "bucket/format/bucket_record.h"
#include "bucket/owner/bucket_owner.h"
#include "gossip/bucket_status.h"
#include "replica/mutant.h"
#include "volume/replication/attached_volume.h"

#include <inttypes.h>
#include <stdlib.h>

/* An hour's announcements of 1000 objects each. A recovery needs none of them to be safe, since its point has every
 * retirement that was announced. */
#define ANNOUNCEMENTS_MAX 4096
#define STATUS_SILENCE_MS 2000

struct claim {
    struct bucket_job job;
    bucket_done_fn *on_won;
    bool has_claimed, has_won;
    bool has_trace;                                  /* A listing has shown a claim or a point. */
    enum { USE_UNKNOWN, USE_NONE, USE_EARLIER } use; /* of the prefix by this volume */
    size_t asked_n;                                  /* voters */
    struct bucket_key rival;                         /* of the highest epoch; epoch 0: none */
    struct bucket_key *announcements;
    size_t announcements_n, announcements_capacity;
    struct replica_buffer announced; /* ids */
};

static void close_claim(struct gossip_bucket *bucket, void *job)
{
    struct claim *claim = job;
    (void)bucket;
    free(claim->announcements);
    replica_buffer_close(&claim->announced);
}

static void visit_claim(struct gossip_bucket *bucket, void *job, const struct bucket_listed *listed)
{
    struct claim *claim = job;
    const struct gossip_volume *entry = &claim->job.entry;
    (void)bucket;
    claim->has_trace = true;
    if (listed->key.epoch == entry->bucket.epoch && replica_id_equal(&listed->key.id, &entry->id))
        claim->has_won |= listed->key.kind == BUCKET_KEY_OWNER;
    else if (listed->key.epoch >= entry->bucket.epoch && listed->key.epoch > claim->rival.epoch)
        claim->rival = listed->key;
}

/* Only the key matters. The body, which is for people, is the same on every voter. */
static int put_claim(struct gossip_bucket *bucket, struct claim *claim, enum bucket_key_kind kind,
                     bucket_done_fn *step)
{
    static const char TEXT[] = "A Remora volume has claimed this prefix. Do not delete this object.\n";
    const struct gossip_volume *entry = &claim->job.entry;
    struct replica_buffer body;
    replica_buffer_init(&body);
    replica_buffer_append(&body, TEXT, sizeof TEXT - 1);
    return bucket_job_put(bucket, &claim->job,
                          &(struct bucket_key){.kind = kind, .epoch = entry->bucket.epoch, .id = entry->id},
                          &body, step);
}

static int yield(struct gossip_bucket *bucket, struct claim *claim)
{
    const struct gossip_volume_bucket *own = &claim->job.entry.bucket;
    char rival[2 * REPLICA_ID_SIZE + 1];
    replica_id_format(&claim->rival.id, rival);
    if (claim->rival.epoch > own->epoch)
        return bucket_job_fail(bucket, claim, REPLICA_E_EXISTS,
                               "%s was taken over by a recovery (volume %s, epoch %" PRIu64 ")", own->address,
                               rival, claim->rival.epoch);
    return bucket_job_fail(bucket, claim, REPLICA_E_EXISTS,
                           "%s is in use: another volume (%s) has claimed it too", own->address, rival);
}

static bucket_done_fn list_claims;

static void visit_point(struct gossip_bucket *bucket, void *job, const struct bucket_listed *listed)
{
    (void)bucket;
    (void)listed;
    ((struct claim *)job)->has_trace = true;
}

/* Claiming an empty prefix again would split the volume's data between two servers. */
static int refuse_if_empty(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    const struct claim *claim = job;
    const struct gossip_volume *entry = &claim->job.entry;
    const struct bucket_key key = {.kind = BUCKET_KEY_CLAIM, .epoch = entry->bucket.epoch, .id = entry->id};
    if (claim->has_trace)
        return list_claims(bucket, job, answer);
    return bucket_job_fail(bucket, job, REPLICA_E_MISMATCH,
                           "%s has neither the volume's claim nor a recovery point; give all voters the same "
                           "endpoint. If the prefix was emptied, create the empty object %s in it",
                           entry->bucket.address, bucket_key_format(&key).text);
}

/* Asks the other voters in turn whether they know a point. answer is NULL at first. The claims are then listed again, because
 * the first use may have begun only after the last listing. */
static int ask_for_point(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    struct claim *claim = job;
    const struct gossip_configuration *configuration = &claim->job.entry.configuration;
    struct bucket_question question = {
        .volume = claim->job.entry.id, .method = BUCKET_METHOD_STATUS, .silence_ms = STATUS_SILENCE_MS};
    struct gossip_bucket_status status;
    if (answer != NULL &&
        gossip_bucket_status_read(&(struct replica_pack_reader){.data = answer->data, .size = answer->size},
                                  &status) == 0 &&
        status.point_ms != 0)
        claim->use = USE_EARLIER;
    while (claim->use == USE_NONE && claim->asked_n < configuration->voters_n) {
        question.to = configuration->voters[claim->asked_n++];
        if (!replica_id_equal(&question.to, &bucket->self) &&
            gossip_member_is_alive(bucket->member, &question.to))
            return bucket_remote_ask(bucket, &question, ask_for_point, job);
    }
    return list_claims(bucket, job, NULL);
}

/* No voter commits to the catalog before the volume has won its prefix. But the catalog may have become empty again. */
static int find_use(struct gossip_bucket *bucket, void *job, const struct bucket_answer *reloaded)
{
    struct claim *claim = job;
    const struct replica_volume *replica = attached_volume_replica(bucket->table, &claim->job.entry.id);
    const uint64_t seq = replica == NULL ? 0 : replica_volume_state(replica)->applied_seq;
    bool is_used = false;
    const int rv = seq == 0 ? 0 : replica_catalog_is_in_use(replica_volume_map(replica), seq, &is_used);
    if (rv != 0)
        return rv;
    claim->use = is_used ? USE_EARLIER : USE_NONE;
    return seq == 0 ? list_claims(bucket, job, reloaded) : ask_for_point(bucket, job, NULL);
}

static int judge_claims(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    struct claim *claim = job;
    if (claim->rival.epoch > claim->job.entry.bucket.epoch || (claim->rival.epoch != 0 && !claim->has_won))
        return yield(bucket, claim);
    if (claim->has_won)
        return claim->on_won(bucket, claim, answer);
    if (!claim->has_trace && claim->use == USE_UNKNOWN)
        return bucket_job_reload(bucket, job, bucket_job_then(job, find_use));
    if (!claim->has_trace && claim->use == USE_EARLIER)
        return bucket_job_list(bucket, job, BUCKET_KEY_POINT, NULL, visit_point, refuse_if_empty);
    if (claim->has_claimed)
        return put_claim(bucket, claim, BUCKET_KEY_OWNER, claim->on_won);
    claim->has_claimed = true;
    return put_claim(bucket, claim, BUCKET_KEY_CLAIM,
                     REPLICA_MUTANT(CLAIM_WITHOUT_LIST) ? judge_claims : list_claims);
}

static int list_claims(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    (void)answer;
    return bucket_job_list(bucket, job, BUCKET_KEY_CLAIM, NULL, visit_claim, judge_claims);
}

static int start_claim(struct gossip_bucket *bucket, const struct gossip_volume *entry,
                       bucket_done_fn *on_won, bucket_done_fn *done, void *context)
{
    struct claim *claim = bucket_job_new(bucket, sizeof *claim, entry, done, context);
    if (claim == NULL)
        return REPLICA_E_NOMEM;
    claim->job.close = close_claim;
    claim->on_won = on_won;
    if (entry->deleted || gossip_control_volume(bucket->control, &entry->id) == NULL)
        claim->use = USE_NONE; /* It cannot be reloaded. */
    return list_claims(bucket, claim, NULL);
}

int bucket_owner_claim_only(struct gossip_bucket *bucket, const struct gossip_volume *entry,
                            bucket_done_fn *done, void *context)
{
    return start_claim(bucket, entry, bucket_job_succeed, done, context);
}

/* Announcements */

static void visit_announcement(struct gossip_bucket *bucket, void *job, const struct bucket_listed *listed)
{
    struct claim *claim = job;
    if (claim->announcements_n == ANNOUNCEMENTS_MAX)
        return;
    if (replica_grow(&claim->announcements, claim->announcements_n, &claim->announcements_capacity,
                     sizeof *claim->announcements) != 0)
        bucket->update->failed = true;
    else
        claim->announcements[claim->announcements_n++] = listed->key;
}

static bucket_done_fn on_announcement;

static int get_announcement(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    struct claim *claim = job;
    (void)answer;
    if (claim->announcements_n > 0)
        return bucket_job_get(bucket, job, &claim->announcements[--claim->announcements_n], on_announcement);
    return bucket_job_finish(
        bucket, job,
        &(struct bucket_answer){.reason = "", .data = claim->announced.data, .size = claim->announced.size});
}

/* An announcement that is gone or damaged does not stop a recovery. */
static int on_announcement(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    struct claim *claim = job;
    if (answer->code != 0 && answer->code != REPLICA_E_NOTFOUND && answer->code != REPLICA_E_MISMATCH)
        return bucket_job_finish(bucket, job, answer);
    if (answer->code == 0 &&
        bucket_record_read_announcement(answer->data, answer->size, &claim->announced) == REPLICA_E_NOMEM)
        return REPLICA_E_NOMEM;
    return get_announcement(bucket, job, answer);
}

static int list_announcements(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    (void)answer;
    return bucket_job_list(bucket, job, BUCKET_KEY_DELETION, NULL, visit_announcement, get_announcement);
}

static int write_first_sign(struct gossip_bucket *bucket, void *job, const struct bucket_answer *answer)
{
    struct claim *claim = job;
    (void)answer;
    return bucket_owner_sign(bucket, &claim->job.entry, true, bucket_job_then(job, list_announcements), job);
}

int bucket_owner_claim(struct gossip_bucket *bucket, const struct gossip_volume *entry, bucket_done_fn *done,
                       void *context)
{
    return start_claim(bucket, entry, write_first_sign, done, context);
}
