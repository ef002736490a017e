/* A content is counted as covered in the same step that writes its need record, and only against a map that shows all
 * retirements which this voter has applied. So whoever later asks this voter whether it depends on a
 * retired object finds the content, either in a need record or in the map. */
#include "volume/quorum/voter/quorum_voter.h"

#include "cluster/control/control.h"
#include "gossip/rpc.h"
#include "replica/backlog.h"
#include "replica/catalog.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "volume/replication/image.h"

#define ASK_MS 500 /* between a new seat's questions to the voters */
/* A proposal without a stamp may never be minted, so the collector need not wait for older ones. */
#define CATALOG_AGE_MS_MAX   ((uint64_t)3600 * 1000)
#define PASS_CONTENTS_PER_MS 10        /* A pass over many missing contents is followed by a longer pause. */
#define DOUBTED_MAX          (1 << 19) /* more than one commit has; further objects are left to the census */

static const struct gossip_volume *entry_of(const struct gossip_quorum *quorum,
                                            const struct attached_volume *attached)
{
    return gossip_control_volume(quorum->control, &attached->id);
}

bool quorum_cover_applies(const struct gossip_quorum *quorum, const struct attached_volume *attached)
{
    const struct gossip_volume *volume = entry_of(quorum, attached);
    return volume != NULL && volume->bucket.address[0] != '\0';
}

/* Trust */

bool quorum_cover_is_trusted(const struct gossip_quorum *quorum, const struct attached_volume *attached)
{
    const struct gossip_configuration *configuration = &entry_of(quorum, attached)->configuration;
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    const struct attached_voting *voting = attached->voting;
    if (voting == NULL || state->applied_seq < attached->loaded_seq || state->map_lost ||
        image_is_coming(attached) ||
        !replica_vector_covers_causes(&state->applied, configuration->minting,
                                      &(struct replica_vector){.n = 0}, &configuration->cut))
        return false;
    return gossip_configuration_is_voter(configuration, &quorum->table->self) ||
           REPLICA_MUTANT(BUCKET_COUNT_BY_STALE_MAP) ||
           (voting->cover.has_target && replica_vector_covers(&state->applied, &voting->cover.target));
}

void quorum_cover_hear(struct attached_volume *attached, const struct gossip_configuration *configuration,
                       const struct replica_id *from, const struct replica_vector *committed)
{
    if (attached->voting == NULL || attached->voting->cover.has_target ||
        !gossip_configuration_is_voter(configuration, from))
        return;
    attached->voting->cover.has_target = true;
    attached->voting->cover.target = *committed;
}

/* Any one voter's answer is enough, because an object is deleted only after all voters have applied its retirement. */
static bool needs_target(const struct gossip_quorum *quorum, const struct attached_volume *attached,
                         const struct gossip_configuration *configuration)
{
    return attached->voting != NULL && !attached->voting->cover.has_target &&
           gossip_configuration_has_seat(configuration, &quorum->table->self) &&
           !gossip_configuration_is_voter(configuration, &quorum->table->self);
}

static bool encode_question(const struct gossip_rpc_call *call, const struct replica_id *to,
                            struct replica_buffer *out)
{
    const struct gossip_quorum *quorum = call->context;
    const struct attached_volume *attached = attached_volume_find(quorum->table, &call->volume);
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &call->volume);
    quorum_audit_encode_ask(&call->volume, 0, out);
    return attached != NULL && volume != NULL && quorum->failed == 0 &&
           volume->configuration.epoch == gossip_rpc_number(call) &&
           needs_target(quorum, attached, &volume->configuration) &&
           gossip_configuration_is_voter(&volume->configuration, to);
}

static const struct gossip_rpc_kind QUESTION = {.module = GOSSIP_MODULE_QUORUM,
                                                .type = QUORUM_ASK,
                                                .audience = GOSSIP_RPC_SEATS,
                                                .repeat_ms = ASK_MS,
                                                .encode = encode_question};

/* Counting */

struct judge {
    const struct replica_volume *volume;
    const struct replica_delta *delta; /* NULL: the voter is learning */
    const struct prepare *proposal;    /* NULL: a majority has accepted the delta */
    const struct replica_content_id *content;
    enum replica_supply supply;
    struct gossip_update *update;
    int error;
};

static struct judge make_judge(const struct attached_volume *attached, const struct replica_delta *delta,
                               const struct replica_closure_item *item, struct gossip_update *update)
{
    struct judge judge = {.volume = attached->volume,
                          .delta = delta,
                          .content = &item->content,
                          .supply = item->supply,
                          .update = update};

    if (delta != NULL)
        judge.proposal = quorum_prepare_find_unaccepted(attached->voting, delta);
    return judge;
}

static bool needs_bytes(const struct judge *judge)
{
    return judge->supply == REPLICA_SUPPLY_SENT && judge->proposal != NULL &&
           !REPLICA_MUTANT(BUCKET_COUNT_FOR_SENT_DATA);
}

/* A commit whose id has been forgotten is older than the volume's floor, and counts as seen. */
static int has_writer_seen(const struct judge *judge, const struct replica_vector *seen,
                           const struct replica_stamp *claim, bool *ret_has)
{
    struct replica_dot dot;
    uint64_t hlc;
    int rv = replica_volume_find(judge->volume, &claim->commit, seen, &dot);
    judge->update->reads++;
    *ret_has = true;
    if (rv == REPLICA_E_NOTFOUND && !REPLICA_MUTANT(BUCKET_COUNT_UNSEEN_CLAIM)) {
        rv = replica_volume_find_hlc(judge->volume, &claim->commit, &hlc);
        *ret_has = rv == REPLICA_E_NOTFOUND;
    }
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* The map does not keep the dependencies of commits, but a claim that a writer had seen has a lower stamp. */
static int precedes_first_use(const struct judge *judge, const struct replica_stamp *claim,
                              bool *ret_precedes)
{
    struct replica_stamp first;
    const int rv = replica_backlog_first_use(judge->volume, judge->content, &judge->update->reads, &first);
    *ret_precedes =
        rv == 0 && (replica_stamp_compare(claim, &first) < 0 || REPLICA_MUTANT(BUCKET_LEARN_LATER_CLAIM));
    return rv;
}

static bool may_rely_on_claim(const struct judge *judge, const struct replica_id *claimant)
{
    if (REPLICA_MUTANT(BUCKET_COUNT_FOREIGN_CLAIM))
        return true;
    if (judge->supply == REPLICA_SUPPLY_UPLOADED && judge->proposal != NULL)
        return replica_id_equal(claimant, &judge->delta->node);
    return judge->supply != REPLICA_SUPPLY_SENT;
}

static bool counts_location(void *context, const struct replica_location *location)
{
    struct judge *judge = context;
    bool counts = false;

    if ((location->is_retired && !REPLICA_MUTANT(BUCKET_COUNT_RETIRED)) || judge->error != 0)
        return false;
    if (replica_id_is_zero(&location->claimant))
        return true;
    if (!may_rely_on_claim(judge, &location->claimant))
        return false;

    if (judge->delta != NULL)
        judge->error = has_writer_seen(judge, &judge->delta->deps, &location->stamp, &counts);
    else
        judge->error = precedes_first_use(judge, &location->stamp, &counts);
    return counts;
}

static int doubt_objects(struct cover *cover, const struct replica_content_id *content)
{
    if (cover->doubted.n == DOUBTED_MAX || REPLICA_MUTANT(BUCKET_PRUNE_BY_UNSEEN_OBJECT))
        return 0;
    if (REPLICA_SET_ADD(&cover->doubted, struct replica_content_id, content) == NULL)
        return REPLICA_E_NOMEM;
    return 0;
}

static int is_covered(const struct gossip_quorum *quorum, const struct attached_volume *attached,
                      struct judge *judge, bool *ret_is_covered)
{
    *ret_is_covered = false;
    if (!quorum_cover_is_trusted(quorum, attached))
        return 0;

    const int rv = replica_catalog_covers(replica_volume_map(attached->volume),
                                          replica_volume_state(attached->volume)->applied_seq, judge->content,
                                          &judge->update->reads, counts_location, judge, ret_is_covered);
    if (rv != 0)
        return rv;
    if (judge->error != 0 || !*ret_is_covered || !needs_bytes(judge))
        return judge->error;

    *ret_is_covered = false;
    return doubt_objects(&attached->voting->cover, judge->content);
}

/* Whether the delta cannot bring the lost data back, or was made before the loss. */
static bool is_excused_from_loss(const struct judge *judge, const struct replica_stamp *loss)
{
    const struct replica_delta *delta = judge->delta;

    if (delta == NULL || delta->tag.action != REPLICA_TAG_NONE)
        return true;
    if (judge->supply == REPLICA_SUPPLY_NONE)
        return !REPLICA_MUTANT(BUCKET_RENAME_NEEDS_LOST_DATA);
    return delta->stamp_hlc != 0 && delta->stamp_hlc < loss->hlc &&
           replica_vector_covers_dot(&replica_volume_state(judge->volume)->applied, &delta->dot);
}

/* A lost content holds up neither a new voter, a tag, a rename, nor a commit that preceded the loss. Any other
 * commit may be writing it again. */
static int counts_as_lost(const struct judge *judge, bool *ret_counts)
{
    struct replica_stamp loss;

    *ret_counts = false;
    judge->update->reads++;
    const int rv =
        replica_catalog_loss(replica_volume_map(judge->volume),
                             replica_volume_state(judge->volume)->applied_seq, judge->content, &loss);
    if (rv != 0 || replica_stamp_is_zero(&loss))
        return rv;

    *ret_counts = is_excused_from_loss(judge, &loss);
    if (*ret_counts || judge->supply == REPLICA_SUPPLY_SENT)
        return 0;

    /* The deps of a proposal may cover a loss that its writer had not seen when it chose what to upload. */
    if (judge->proposal != NULL)
        return 0;
    return has_writer_seen(judge, &judge->delta->deps, &loss, ret_counts);
}

/* Whether the map shows all locations on which the writer may rely. */
static bool knows_locations(const struct gossip_quorum *quorum, const struct attached_volume *attached,
                            const struct replica_delta *delta)
{
    const struct gossip_configuration *configuration = &entry_of(quorum, attached)->configuration;
    return quorum_cover_is_trusted(quorum, attached) &&
           (delta == NULL ||
            replica_vector_covers_causes(&replica_volume_state(attached->volume)->applied,
                                         configuration->minting, &delta->deps, &configuration->cut));
}

void quorum_cover_arrived(const struct gossip_quorum *quorum, struct attached_volume *attached,
                          const struct replica_content_id *content, struct gossip_update *update)
{
    struct cover *cover = &attached->voting->cover;
    if (!quorum_cover_applies(quorum, attached))
        return;
    replica_backlog_add(attached->volume, content, &update->log);
    cover->added_n++;
    cover->added_bytes += content->length;
}

static bool is_carried(const struct replica_delta *delta, const struct replica_content_id *content)
{
    for (size_t i = 0; delta != NULL && i < delta->carried_n; i++)
        if (replica_content_id_equal(&delta->carried[i].id, content))
            return true;
    return false;
}

int quorum_cover_count(const struct gossip_quorum *quorum, struct attached_volume *attached,
                       const struct replica_delta *delta, const struct replica_closure_item *item,
                       bool is_here, struct gossip_update *update, bool *ret_counts)
{
    const struct replica_content_id *content = &item->content;
    struct judge judge = make_judge(attached, delta, item, update);
    bool covered;

    const int rv = is_covered(quorum, attached, &judge, &covered);
    if (rv != 0)
        return rv;

    /* A writer that carries a content does not rely on anybody's claim, so the bytes stay. */
    if (is_here && is_carried(delta, content))
        covered = false;
    if (is_here && !covered)
        quorum_cover_arrived(quorum, attached, content, update);

    /* The dependencies may add a location, or retire an object that the writer has found missing. */
    if ((covered ? delta != NULL : !is_here) && !knows_locations(quorum, attached, delta)) {
        if (delta != NULL)
            quorum_count_want(attached, &delta->deps, NULL, update);
        return REPLICA_E_BUSY;
    }

    *ret_counts = is_here || covered;
    return *ret_counts ? 0 : counts_as_lost(&judge, ret_counts);
}

/* Closures that wait */

static int continue_pass(const struct gossip_quorum *quorum, struct attached_volume *attached,
                         struct replica_closure *closure, struct cover_pass *pass,
                         struct gossip_update *update)
{
    struct replica_closure_item item;
    while (update->reads < GOSSIP_STEP_READS_MAX / 2) {
        bool covered = false;
        int rv = 0;
        if (!replica_closure_next_missing(closure, &pass->slot, &item)) {
            pass->is_running = false;
            pass->at_ms = quorum->time.now_ms + closure->missing.n / PASS_CONTENTS_PER_MS;
            return 0;
        }
        const bool is_op_list = replica_content_id_equal(&item.content, &closure->delta.ops_content);
        struct judge judge = make_judge(attached, &closure->delta, &item, update);
        if (!is_op_list)
            rv = is_covered(quorum, attached, &judge, &covered);
        if (rv == 0 && !covered && !is_op_list)
            rv = counts_as_lost(&judge, &covered);
        if (rv != 0)
            return rv;
        if (covered &&
            replica_closure_arrived(closure, &item.content)) /* Another content may take its slot. */
            gossip_update_note(update, GOSSIP_NOTE_UNWANT, &attached->id, NULL, &item.content);
        else
            pass->slot++;
    }
    update->again = true;
    return 0;
}

static int continue_closure(const struct gossip_quorum *quorum, struct attached_volume *attached,
                            struct replica_closure *closure, struct cover_pass *pass,
                            struct gossip_update *update)
{
    const uint64_t seq = replica_volume_state(attached->volume)->applied_seq;
    const bool is_due = closure->missing.n > 0 && (pass->is_running || pass->seq != seq);
    if ((!closure->is_paused && !is_due) || !knows_locations(quorum, attached, &closure->delta))
        return 0;
    closure->is_paused = false;
    if (!is_due)
        return 0;
    if (!pass->is_running && quorum->time.now_ms < pass->at_ms) {
        gossip_update_wake(update, pass->at_ms);
        return 0;
    }
    if (!pass->is_running)
        *pass = (struct cover_pass){.seq = seq, .is_running = true};
    return continue_pass(quorum, attached, closure, pass, update);
}

/* A seat that has not counted any content yet has nothing to seed its backlog with. */
static void start(struct attached_volume *attached, struct gossip_update *update)
{
    const struct replica_vector *held = &replica_volume_state(attached->volume)->held;
    struct attached_voting *voting = attached->voting;
    voting->cover.is_started = true;
    if (held->n == 0 && held->since == 0 && voting->kept_n == 0 && voting->aheads_n == 0 &&
        voting->learning == NULL)
        replica_backlog_set_seeded(attached->volume, &update->log);
}

int quorum_cover_continue(const struct gossip_quorum *quorum, struct attached_volume *attached,
                          const struct gossip_volume *volume, struct gossip_update *update)
{
    struct attached_voting *voting = attached->voting;
    int rv = 0;
    if (volume->bucket.address[0] == '\0')
        return 0;
    if (!voting->cover.is_started)
        start(attached, update);
    if (needs_target(quorum, attached, &volume->configuration))
        gossip_rpc_ensure(quorum->rpc,
                          &(struct gossip_rpc_call){.kind = &QUESTION,
                                                    .context = (void *)quorum,
                                                    .id = gossip_rpc_id(volume->configuration.epoch),
                                                    .volume = volume->id});
    for (size_t i = 0; rv == 0 && i < voting->prepares_n; i++)
        rv = continue_closure(quorum, attached, &voting->prepares[i].closure, &voting->prepares[i].pass,
                              update);
    for (size_t i = 0; rv == 0 && i < voting->aheads_n; i++)
        rv = continue_closure(quorum, attached, &voting->aheads[i].closure, &voting->aheads[i].pass, update);
    return rv;
}

/* Proposals */

int quorum_cover_refusal(const struct gossip_volume *volume, const struct replica_delta *proposal,
                         const struct gossip_principal *from, bool has_stamp, struct gossip_time time)
{
    const bool is_catalog = proposal->tag.action == REPLICA_TAG_CATALOG;
    if (is_catalog && !REPLICA_MUTANT(BUCKET_CATALOG_BY_ANYBODY) &&
        (from->role != GOSSIP_ROLE_VOTER ||
         !gossip_configuration_has_seat(&volume->configuration, &from->store)))
        return REPLICA_E_DENIED;
    if (has_stamp) /* It may have been minted already, so its writer cannot give it up. */
        return 0;
    if (volume->bucket.is_fenced)
        return REPLICA_E_READONLY;
    return is_catalog && proposal->time_ms < time.wall_ms &&
                   time.wall_ms - proposal->time_ms > CATALOG_AGE_MS_MAX
               ? REPLICA_E_EXPIRED
               : 0;
}
