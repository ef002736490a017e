/* Proposals that this voter keeps for writers, and that nobody has minted yet: their records in the log, and
 * the records that say which contents each of them needs.
 *
 *   kept ──▶ minted       its id has a dot here: now the delta needs the contents
 *     └────▶ releasing    given up: its records go, a bounded piece in each step
 *
 * A writer gives an id up only if it never asked anybody to mint it; nothing else lets go of a proposal,
 * however old, as a long upload or a writer that is down for a week needs it still. That the writer gave it
 * up may be lost on the way. So a writer whose proposal has lain here for a while is told again how it
 * stands, and answers that it gave the id up if it does not drive it any more. Each writer has a bounded
 * share.
 *
 * Proposals of group commits do not depend on their writers in this way. A merged commit follows its verdict, and a
 * part, which is never minted, goes when its writer is dead. */
#include "volume/quorum/quorum_voter.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "volume/quorum/quorum_admission.h"
#include "volume/quorum/quorum_group.h"

#include <assert.h>
#include <stdlib.h>

#define PROPOSALS_MAX           4096                  /* of one volume, by all writers */
#define PROPOSALS_OF_WRITER_MAX COMMITS_MAX           /* as many views as a node commits at once */
#define PROPOSAL_BYTES_MAX      ((uint64_t)512 << 20) /* records and op lists, of one volume */
/* Two of the largest op lists: one goes while the next comes */
#define PROPOSAL_BYTES_OF_WRITER_MAX ((uint64_t)128 << 20)
#define ASK_MS                       60000 /* from the last word with its writer to the next */
#define LOOK_MS                      5000  /* between looks whose turn it is */

struct kept {
    struct replica_id commit, writer;
    uint64_t bytes;
    uint64_t ask_at_ms; /* 0: not set yet */
    bool releasing;
    bool is_part; /* A restart forgets this. */
    struct replica_tag_change tag;
};

/* A proposal that was given up, being taken out in bounded pieces. */
struct release {
    struct replica_closure closure; /* walked again */
    struct replica_closure wanted;  /* of the prepare that went on: what of it is being fetched */
    bool keeps_list; /* The commit's delta may be in the log, and needs the op list until it is truncated. */
    struct replica_link link;
};

/* Bookkeeping */

static struct kept *find_kept(const struct attached_voting *voting, const struct replica_id *commit)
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
        voting->kept[voting->kept_n++] =
            (struct kept){.commit = delta->commit, .writer = delta->node, .bytes = bytes, .tag = delta->tag};
    return rv;
}

bool quorum_proposals_is_kept(const struct attached_voting *voting, const struct replica_id *commit)
{
    return find_kept(voting, commit) != NULL;
}

bool quorum_proposals_has_rival(const struct attached_voting *voting,
                                const struct replica_tag_change *creation)
{
    for (size_t i = 0; i < voting->kept_n; i++)
        if (!voting->kept[i].releasing && quorum_tag_is_rival(&voting->kept[i].tag, creation))
            return true;
    return false;
}

static uint64_t bytes_of(const struct replica_delta *delta, size_t n)
{
    return n + (delta->ops == NULL ? delta->ops_content.length : 0);
}

int quorum_proposals_keep(struct attached_volume *attached, const struct replica_delta *delta,
                          const uint8_t *record, size_t n, enum commit_role role, struct gossip_time time,
                          struct gossip_update *update)
{
    struct attached_voting *voting = attached->voting;
    struct kept *kept = find_kept(voting, &delta->commit);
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
        return REPLICA_E_STALE; /* a late copy of what its writer gave up */
    }
    rv = replica_volume_proposal_add(attached->volume, record, n, &update->log);
    if (rv == 0 && kept == NULL)
        rv = add_kept(voting, delta, bytes);
    if (rv != 0)
        return rv;
    if (kept == NULL)
        kept = &voting->kept[voting->kept_n - 1];
    kept->writer = delta->node; /* it may have become another store */
    kept->is_part = role == COMMIT_PART;
    kept->ask_at_ms = time.now_ms + ASK_MS;
    gossip_update_wake(update, kept->ask_at_ms);
    return 0;
}

int quorum_proposals_keep_again(struct attached_voting *voting, const uint8_t *proposal, size_t n)
{
    struct replica_delta delta;
    if (replica_delta_decode(proposal, n, &delta) != 0)
        return REPLICA_E_CORRUPT;
    return find_kept(voting, &delta.commit) != NULL ? 0 : add_kept(voting, &delta, bytes_of(&delta, n));
}

static void drop_kept(struct attached_voting *voting, const struct replica_id *commit)
{
    struct kept *kept = find_kept(voting, commit);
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
    if (voting->kept_n >= PROPOSALS_MAX || find_kept(voting, &delta.commit) != NULL ||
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
        drop_kept(voting, &kept->commit);
        return 0;
    }
    if (rv != 0)
        return rv == REPLICA_E_MALFORMED ? REPLICA_E_CORRUPT : rv;
    kept->releasing = true;
    release->keeps_list = keeps_list;
    quorum_prepare_take(voting, &kept->commit, &release->wanted);
    replica_list_prepend(&voting->releases, &release->link);
    voting->busy = update->again = true;
    return 0;
}

int quorum_proposals_release(struct attached_volume *attached, const struct replica_id *commit,
                             struct gossip_update *update)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    struct kept *kept = find_kept(attached->voting, commit);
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
    const struct kept *kept;
    struct replica_id commit;
    if (REPLICA_READ(reader, replica_codec_id, &commit) != 0)
        return REPLICA_E_MALFORMED;
    quorum_admission_abandon(quorum, &event->message.from->store, &commit, update);
    kept = find_kept(attached->voting, &commit);
    /* A gatherer that has restarted does not remember that it had proposed to commit this. */
    if (kept == NULL || kept->releasing || quorum_group_attempt_adopt(quorum, attached, &commit, update))
        return 0;
    if (!replica_id_equal(&kept->writer, &event->message.from->store))
        return REPLICA_E_DENIED;
    return quorum_proposals_release(attached, &commit, update);
}

struct forget_context {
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
}

int quorum_proposals_release_some(struct gossip_quorum *quorum, struct attached_volume *attached,
                                  struct gossip_update *update)
{
    struct attached_voting *voting = attached->voting;
    struct release *release = REPLICA_ITEM(voting->releases.first, struct release, link);
    struct forget_context context = {.attached = attached, .release = release, .update = update};
    int rv;
    if (release == NULL)
        return 0;
    rv =
        replica_closure_scan(&release->closure, quorum->table->contents, SCAN_OPS_MAX, forget_need, &context);
    update->reads += SCAN_OPS_MAX / 4;
    if (rv == REPLICA_E_IO || rv == REPLICA_E_NOMEM || rv == REPLICA_E_CORRUPT)
        return rv;
    if (rv != REPLICA_E_AGAIN) {
        /* Nothing is needed for it any more. Where the op list is missing or malformed, nothing beyond this
         * point ever was. */
        replica_volume_proposal_remove(attached->volume, &release->closure.delta.commit, &update->log);
        drop_kept(voting, &release->closure.delta.commit);
        free_release(voting, release);
    }
    if (voting->releases.n > 0)
        voting->busy = update->again = true;
    return 0;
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

/* Asking */

/* Tells the writer how its proposal stands, so that it says if it gave the id up. */
static int ask_one(struct gossip_quorum *quorum, struct attached_volume *attached,
                   const struct gossip_volume *volume, struct kept *kept, struct gossip_time time,
                   struct gossip_update *update)
{
    const struct replica_id commit = kept->commit;
    bool first = kept->ask_at_ms == 0; /* an earlier life's: its writer may be about to ask itself */
    struct replica_dot dot;
    int rv;
    kept->ask_at_ms = time.now_ms + ASK_MS;
    if (first || kept->releasing)
        return 0;
    rv = replica_volume_find(attached->volume, &kept->commit, &replica_volume_state(attached->volume)->stored,
                             &dot);
    update->reads++;
    if (rv != REPLICA_E_NOTFOUND)
        return rv == 0 ? quorum_proposals_release(attached, &commit, update) : rv;
    if (kept->is_part && !gossip_member_is_alive(quorum->member, &kept->writer) &&
        !REPLICA_MUTANT(GROUP_KEEP_PARTS))
        return start_release(attached, kept, false, update);
    if (!quorum_group_attempt_adopt(quorum, attached, &kept->commit, update))
        quorum_prepare_tell_writer(attached, volume, &kept->commit, &kept->writer, time, update);
    return 0;
}

int quorum_proposals_ask_writers(struct gossip_quorum *quorum, struct attached_volume *attached,
                                 const struct gossip_volume *volume, struct gossip_time time,
                                 struct gossip_update *update)
{
    struct attached_voting *voting = attached->voting;
    if (attached->took_image) {
        const int rv = quorum_proposals_load(attached);
        if (rv != 0)
            return rv;
        attached->took_image = false;
    }
    if (time.now_ms < voting->ask_at_ms) {
        gossip_update_wake(update, voting->ask_at_ms);
        return 0;
    }
    for (size_t i = voting->kept_n; i > 0 && update->reads < GOSSIP_STEP_READS_MAX; i--) {
        struct kept *kept = &voting->kept[i - 1];
        int rv = time.now_ms >= kept->ask_at_ms ? ask_one(quorum, attached, volume, kept, time, update) : 0;
        if (rv != 0)
            return rv;
    }
    voting->ask_at_ms = voting->kept_n == 0 ? 0 : time.now_ms + LOOK_MS;
    if (voting->kept_n > 0)
        gossip_update_wake(update, voting->ask_at_ms);
    return 0;
}
