/* Proposals that this voter keeps for writers, and that nobody has minted yet: their records in the log, and
 * the records that say which contents each of them needs.
 *
 *   kept ──▶ minted       its id has a dot here: now the delta needs the contents
 *     └────▶ releasing    given up: its records go, a bounded piece in each step
 *
 * A proposal is released when its writer gives the id up, or when its lease ends (quorum_lease.c). Each writer has a
 * bounded share of the table. */
#include "volume/quorum/voter/quorum_proposals.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "volume/quorum/admission/quorum_admission.h"
#include "volume/quorum/group/quorum_group.h"
#include "volume/replication/activity.h"

#include <assert.h>
#include <stdlib.h>

#define PROPOSALS_MAX           4096                  /* of one volume, by all writers */
#define PROPOSALS_OF_WRITER_MAX COMMITS_MAX           /* as many views as a node commits at once */
#define PROPOSAL_BYTES_MAX      ((uint64_t)512 << 20) /* records and op lists, of one volume */
/* Two of the largest op lists: one goes while the next comes */
#define PROPOSAL_BYTES_OF_WRITER_MAX ((uint64_t)128 << 20)

/* A proposal that was given up, being taken out in bounded pieces. */
struct release {
    struct replica_closure closure; /* walked again */
    struct replica_closure wanted;  /* of the prepare that went on: what of it is being fetched */
    bool has_lapsed;
    bool keeps_list; /* The commit's delta may be in the log, and needs the op list until it is truncated. */
    struct replica_link link;
};

/* Bookkeeping */

struct kept *quorum_proposals_find(const struct attached_voting *voting, const struct replica_id *commit)
{
    for (size_t i = 0; i < voting->kept_n; i++)
        if (replica_id_equal(&voting->kept[i].commit, commit))
            return &voting->kept[i];
    return NULL;
}

static int add_kept(struct attached_voting *voting, const struct replica_delta *delta, uint64_t bytes)
{
    int rv = replica_grow(&voting->kept, voting->kept_n, &voting->kept_capacity, sizeof voting->kept[0]);
    if (rv == 0)
        voting->kept[voting->kept_n++] = (struct kept){.commit = delta->commit,
                                                       .writer = delta->node,
                                                       .bytes = bytes,
                                                       .tag = delta->tag,
                                                       .has_conditions = delta->conditions_size > 0};
    return rv;
}

bool quorum_proposals_is_kept(const struct attached_voting *voting, const struct replica_id *commit)
{
    return quorum_proposals_find(voting, commit) != NULL;
}

static uint64_t bytes_of(const struct replica_delta *delta, size_t n)
{
    return n + (delta->ops == NULL ? delta->ops_content.length : 0);
}

int quorum_proposals_keep(struct attached_volume *attached, const struct replica_delta *delta,
                          const uint8_t *record, size_t n, enum commit_role role,
                          struct gossip_update *update)
{
    struct attached_voting *voting = attached->voting;
    struct kept *kept = quorum_proposals_find(voting, &delta->commit);
    uint64_t bytes = bytes_of(delta, n), all_bytes = bytes, its_bytes = bytes;
    size_t its = 0;
    int rv;
    if (kept == NULL) {
        for (size_t i = 0; i < voting->kept_n; i++) {
            bool same = replica_id_equal(&voting->kept[i].writer, &delta->node);
            all_bytes += voting->kept[i].bytes;
            its_bytes += same ? voting->kept[i].bytes : 0;
            its += same;
        }
        /* There may be more: those that a change of voters discarded are kept again in any case. */
        if (voting->kept_n >= PROPOSALS_MAX || its >= PROPOSALS_OF_WRITER_MAX ||
            all_bytes > PROPOSAL_BYTES_MAX || its_bytes > PROPOSAL_BYTES_OF_WRITER_MAX)
            return REPLICA_E_BUSY;
    } else if (kept->releasing) {
        return REPLICA_E_STALE; /* A live writer repeats its request. */
    }
    rv = replica_volume_proposal_add(attached->volume, record, n, &update->log);
    if (rv == 0 && kept == NULL)
        rv = add_kept(voting, delta, bytes);
    if (rv != 0)
        return rv;
    if (kept == NULL)
        kept = &voting->kept[voting->kept_n - 1];
    kept->writer = delta->node; /* it may have become another store */
    kept->has_role = true;
    kept->role = role;
    return 0;
}

int quorum_proposals_keep_again(struct attached_voting *voting, const uint8_t *proposal, size_t n)
{
    struct replica_delta delta;
    if (replica_delta_decode(proposal, n, &delta) != 0)
        return REPLICA_E_CORRUPT;
    return quorum_proposals_find(voting, &delta.commit) != NULL
               ? 0
               : add_kept(voting, &delta, bytes_of(&delta, n));
}

static void drop_kept(struct attached_voting *voting, const struct replica_id *commit)
{
    struct kept *kept = quorum_proposals_find(voting, commit);
    if (kept != NULL)
        *kept = voting->kept[--voting->kept_n];
}

static void free_release(struct attached_voting *voting, struct release *release)
{
    replica_list_remove(&voting->releases, &release->link);
    replica_closure_close(&release->closure);
    replica_closure_close(&release->wanted);
    free(release);
}

void quorum_proposals_minted(struct attached_voting *voting, const struct replica_id *commit)
{
    REPLICA_LIST_EACH (struct release, release, &voting->releases, link)
        if (replica_id_equal(&release->closure.delta.commit, commit)) {
            free_release(voting, release); /* the delta needs its contents now */
            break;
        }
    drop_kept(voting, commit);
}

/* Loading */

static int load_one(void *context, const uint8_t *record, size_t n)
{
    const struct attached_volume *attached = context;
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    struct attached_voting *voting = attached->voting;
    struct replica_delta delta;
    struct replica_dot dot;
    if (replica_delta_decode(record, n, &delta) != 0)
        return REPLICA_E_CORRUPT;
    if (quorum_proposals_find(voting, &delta.commit) != NULL ||
        (replica_volume_find(attached->volume, &delta.commit, &state->stored, &dot) == 0 &&
         !replica_vector_covers_dot(&state->applied, &dot)))
        return 0;
    return add_kept(voting, &delta, bytes_of(&delta, n));
}

int quorum_proposals_load(struct attached_volume *attached)
{
    return replica_volume_proposal_each(attached->volume, load_one, attached);
}

void quorum_proposals_close(struct attached_voting *voting)
{
    REPLICA_LIST_EACH (struct release, release, &voting->releases, link)
        free_release(voting, release);
    free(voting->kept);
}

/* Giving up */

/* Begins to take a proposal out of the log, with the records of what it needs. */
static int start_release(struct attached_volume *attached, struct kept *kept, bool keeps_list,
                         struct gossip_update *update)
{
    struct attached_voting *voting = attached->voting;
    struct release *release = calloc(1, sizeof *release);
    struct replica_buffer record;
    int rv;
    assert(!kept->releasing);
    if (release == NULL)
        return REPLICA_E_NOMEM;
    replica_buffer_init(&record);
    rv = replica_volume_proposal_read(attached->volume, &kept->commit, &record);
    if (rv == 0)
        rv = replica_closure_init(&release->closure, record.data, record.size);
    replica_buffer_close(&record);
    if (rv != 0)
        free(release);
    if (rv == REPLICA_E_NOTFOUND) { /* applied since */
        quorum_prepare_forget(voting, &kept->commit);
        drop_kept(voting, &kept->commit);
        return 0;
    }
    if (rv != 0)
        return rv == REPLICA_E_MALFORMED ? REPLICA_E_CORRUPT : rv;
    kept->releasing = true;
    release->keeps_list = keeps_list;
    release->has_lapsed = kept->has_lapsed;
    quorum_prepare_take(voting, &kept->commit, &release->wanted);
    replica_list_prepend(&voting->releases, &release->link);
    voting->busy = update->again = true;
    activity_mark(attached);
    return 0;
}

int quorum_proposals_release(struct attached_volume *attached, const struct replica_id *commit,
                             struct gossip_update *update)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    struct kept *kept = quorum_proposals_find(attached->voting, commit);
    struct replica_dot dot;
    int rv;
    if (kept == NULL || kept->releasing)
        return 0;
    rv = replica_volume_find(attached->volume, commit, &state->stored, &dot);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? start_release(attached, kept, false, update) : rv;
    /* Applying a delta removes its proposal, unless the commit arrived in an image or the proposal arrived later. */
    if (replica_vector_covers_dot(&state->applied, &dot))
        return start_release(attached, kept,
                             !replica_vector_covers_dot(&state->base, &dot) ||
                                 !replica_vector_covers(&state->applied, &state->stored),
                             update);
    drop_kept(attached->voting, commit);
    return 0;
}

int quorum_proposals_receive_abandon(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                     struct replica_pack_reader *reader, struct attached_volume *attached,
                                     struct gossip_update *update)
{
    struct replica_id commit;
    struct kept *kept;
    if (REPLICA_READ(reader, replica_codec_id, &commit) != 0)
        return REPLICA_E_MALFORMED;
    quorum_admission_abandon(quorum, &event->message.from->store, &commit, update);
    kept = quorum_proposals_find(attached->voting, &commit);
    if (kept == NULL || kept->releasing || quorum_group_attempt_adopt(quorum, attached, &commit, update))
        return 0;
    if (!replica_id_equal(&kept->writer, &event->message.from->store))
        return REPLICA_E_DENIED;
    /* A gatherer that has restarted does not remember that it had proposed to commit this, and that verdict may still come. */
    if (quorum_lease_may_be_merged(gossip_control_volume(quorum->control, &attached->id), kept) &&
        !REPLICA_MUTANT(GROUP_ABANDON_DECIDED)) {
        kept->has_lapsed = true;
        return 0;
    }
    return quorum_proposals_release(attached, &commit, update);
}

struct forget_context {
    const struct gossip_quorum *quorum;
    struct attached_volume *attached;
    struct release *release;
    struct gossip_update *update;
};

static void forget_need(void *context, const struct replica_content_id *content, bool missing)
{
    struct forget_context *c = context;
    (void)missing;
    if (!c->release->keeps_list || !replica_content_id_equal(content, &c->release->closure.delta.ops_content))
        replica_volume_need_remove(c->attached->volume, &c->release->closure.delta.commit, content,
                                   &c->update->log);
    if (replica_closure_arrived(&c->release->wanted, content))
        gossip_update_note(c->update, GOSSIP_NOTE_UNWANT, &c->attached->id, NULL, content);
    if (c->release->has_lapsed)
        c->quorum->note_lapsed(c->quorum->make_space_context, &c->attached->id, content, c->update);
}

/* A bounded piece of one release. */
static int continue_release(const struct gossip_quorum *quorum, struct attached_volume *attached,
                            struct release *release, struct gossip_update *update)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    const struct replica_id commit = release->closure.delta.commit;
    const uint64_t ops = release->closure.delta.op_count;
    struct forget_context context = {
        .quorum = quorum, .attached = attached, .release = release, .update = update};
    struct replica_dot dot;
    int rv = replica_volume_find(attached->volume, &commit, &state->stored, &dot);
    update->reads += SCAN_OPS_MAX / 16 + (size_t)(ops < SCAN_OPS_MAX ? ops : SCAN_OPS_MAX);
    if (rv == 0 && !replica_vector_covers_dot(&state->applied, &dot)) { /* Its delta has arrived meanwhile. */
        quorum_proposals_minted(attached->voting, &commit);
        return 0;
    }
    if (rv == 0 || rv == REPLICA_E_NOTFOUND)
        rv = replica_closure_scan(&release->closure, quorum->table->contents, SCAN_OPS_MAX, forget_need,
                                  &context);
    if (rv == REPLICA_E_IO || rv == REPLICA_E_NOMEM || rv == REPLICA_E_CORRUPT)
        return rv;
    if (rv != REPLICA_E_AGAIN) {
        /* Nothing is needed for it any more. Where the op list is missing or malformed, nothing beyond this
         * point ever was. */
        replica_volume_proposal_remove(attached->volume, &commit, &update->log);
        drop_kept(attached->voting, &commit);
        free_release(attached->voting, release);
    }
    return 0;
}

int quorum_proposals_release_some(struct gossip_quorum *quorum, struct attached_volume *attached,
                                  struct gossip_update *update)
{
    struct attached_voting *voting = attached->voting;
    int rv = 0;
    while (rv == 0 && voting->releases.n > 0 && update->reads < GOSSIP_STEP_READS_MAX / 2)
        rv = continue_release(quorum, attached, REPLICA_ITEM(voting->releases.first, struct release, link),
                              update);
    if (voting->releases.n > 0)
        voting->busy = update->again = true;
    return rv;
}

int quorum_proposals_resign(struct gossip_quorum *quorum, struct attached_volume *attached,
                            struct gossip_update *update, bool *ret_done)
{
    struct attached_voting *voting = attached->voting;
    int rv = 0;
    for (size_t i = voting->kept_n; i > 0 && rv == 0 && update->reads < GOSSIP_STEP_READS_MAX; i--)
        if (i <= voting->kept_n && !voting->kept[i - 1].releasing) {
            rv = start_release(attached, &voting->kept[i - 1], false, update);
            update->reads++;
        }
    if (rv == 0)
        rv = quorum_proposals_release_some(quorum, attached, update);
    *ret_done = voting->kept_n == 0 && voting->releases.n == 0;
    if (!*ret_done)
        update->again = true;
    return rv;
}

struct gossip_proposals quorum_proposals_count(const struct gossip_quorum *quorum,
                                               const struct replica_id *volume)
{
    const struct attached_volume *attached = attached_volume_find(quorum->table, volume);
    const struct attached_voting *voting = attached == NULL ? NULL : attached->voting;
    struct gossip_proposals proposals = {.n = voting == NULL ? 0 : voting->kept_n};
    for (size_t i = 0; i < proposals.n; i++)
        proposals.orphans_n += !gossip_member_is_alive(quorum->member, &voting->kept[i].writer);
    return proposals;
}
