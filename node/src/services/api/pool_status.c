/* pool.status: asks the nodes of a pool how far they are with its pins, in one survey (gossip/fleet.h). */
#include "services/api/fleet.h"
#include "services/api/pin_keeper.h"
#include "services/api/pool.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

_Static_assert(GOSSIP_POOL_PINS_MAX <= 32, "a question has a bit for each pin");

/* The states of nodes that have not answered follow those of enum gossip_pool_state. */
enum { STATE_SILENT = GOSSIP_POOL_STATES, STATE_OFFLINE, STATE_TOO_OLD, STATES_N, STATE_UNRELATED };

struct asking {
    struct gossip_pool_pins asked;
    struct fleet_survey survey;
};

static void free_asking(void *state)
{
    struct asking *asking = state;

    gossip_rpc_close(&asking->survey.call);
    free(asking);
}

/* Answering */

void api_pool_status_answer(const struct node_api *api, const struct gossip_volume *volume,
                            const struct fleet_question *question, struct gossip_pool_progress *ret_progress)
{
    struct gossip_pool_pin pin;
    uint32_t bit = 1;

    *ret_progress = (struct gossip_pool_progress){0};

    /* The bits would stand for other pins, and this node may not have checked them since `pin --pool`. */
    if (volume == NULL || volume->index != question->pool_index) {
        ret_progress->state = GOSSIP_POOL_BEHIND;
        return;
    }

    uint32_t unknown = question->pool_pins;
    for (size_t cursor = 0; gossip_pool_pins_next(&volume->pool_pins, &cursor, &pin); bit <<= 1) {
        if ((question->pool_pins & bit) != 0)
            api_pin_keeper_count_pool_pin(api, volume, &pin, ret_progress);
        unknown &= ~bit;
    }

    /* Its copy of the record is masked, or was written by a release that drops the pins. */
    if (unknown != 0)
        *ret_progress = (struct gossip_pool_progress){.state = GOSSIP_POOL_BEHIND};
}

/* Asking */

static bool is_asked(const struct gossip_pool_pins *asked, const struct gossip_pool_pin *pin)
{
    struct gossip_pool_pin outer;

    for (size_t cursor = 0; gossip_pool_pins_next(asked, &cursor, &outer);)
        if (gossip_pool_pin_is_within(pin, &outer))
            return true;
    return false;
}

/* Returns 0, or answers the call. */
static int prepare_survey(struct api_call *call, struct asking *asking)
{
    const struct gossip_volume *volume = api_call_volume(call);
    struct fleet_question *question = &asking->survey.question;
    struct gossip_pool_pin pin;
    uint32_t bit = 1;

    const int rv = api_pool_read_pins(call, &asking->asked);
    if (rv != 0)
        return rv;
    if (volume == NULL)
        return api_call_fail(call, REPLICA_E_DELETED, NULL);

    asking->survey.pool = api_pool_name(&asking->asked);
    question->volume = volume->id;
    question->pool_index = volume->index;
    for (size_t cursor = 0; gossip_pool_pins_next(&volume->pool_pins, &cursor, &pin); bit <<= 1)
        if (is_asked(&asking->asked, &pin))
            question->pool_pins |= bit;

    if (question->pool_pins != 0)
        return 0;
    api_pool_fail_not_pinned(call, asking->survey.pool);
    return REPLICA_E_NOTFOUND;
}

/* Returns the node's state. *ret_progress is zero unless the node has answered or was refused. */
static size_t judge_node(const struct api_call *call, const char *pool, const struct api_fleet_node *node,
                         struct gossip_pool_progress *ret_progress)
{
    struct gossip_member_record record;
    struct fleet_report report;

    *ret_progress = (struct gossip_pool_progress){0};

    /* Such a node cannot name a pool, so it may be a machine that the operator has forgotten to upgrade. */
    if (node->state == FLEET_TOO_OLD)
        return STATE_TOO_OLD;
    if (!gossip_member_find(gossip_peer_member(api_peer(call)), &node->target->store, &record) ||
        !gossip_pool_is_among(pool, record.pools))
        return STATE_UNRELATED;

    if (node->state == FLEET_OFFLINE || node->state == FLEET_LEFT)
        return STATE_OFFLINE;
    if (node->state == FLEET_REFUSED) {
        snprintf(ret_progress->problem, sizeof ret_progress->problem,
                 "its credential or its unencrypted storage does not let it read %s", call->volume_name);
        return GOSSIP_POOL_REFUSED;
    }
    if (!gossip_fleet_read(node->target, &report) || !report.has_pool)
        return STATE_SILENT;

    *ret_progress = report.pool;
    return report.pool.state;
}

static const char *name_state(size_t state)
{
    static const char *const NAMES[] = {"silent", "offline", "too_old"};

    assert(state < STATES_N);

    if (state < GOSSIP_POOL_STATES)
        return api_pin_keeper_state_name((enum gossip_pool_state)state);
    return NAMES[state - STATE_SILENT];
}

/* The counts and totals cover all nodes, even if their list is cut. */
static void reply_status(struct api_call *call, const struct fleet_survey *survey)
{
    size_t counts[STATES_N] = {0}, related_n = 0;
    uint64_t bytes = 0, present = 0;

    struct api_fleet_node *nodes = api_fleet_list(call, survey);
    if (nodes == NULL)
        return;

    for (size_t i = 0; i < survey->call.n; i++) {
        struct gossip_pool_progress progress;
        const size_t state = judge_node(call, survey->pool, &nodes[i], &progress);

        if (state == STATE_UNRELATED)
            continue;
        related_n++;
        counts[state]++;
        if (state <= GOSSIP_POOL_FETCHING) {
            bytes += progress.bytes;
            present += progress.present;
        }

        if (api_pack_is_full(&call->page, UINT64_MAX))
            continue;
        api_pack_map(&call->page, NULL);
        api_pack_cstr(&call->page, "name", nodes[i].name);
        api_pool_pack_progress(&call->page, name_state(state), &progress);
        api_pack_end(&call->page);
    }
    free(nodes);

    api_pack_map(&call->result, "counts");
    for (size_t state = 0; state < STATES_N; state++)
        api_pack_uint(&call->result, name_state(state), counts[state]);
    api_pack_end(&call->result);
    api_pack_uint(&call->result, "bytes", bytes);
    api_pack_uint(&call->result, "present", present);
    api_call_reply_page(call, "nodes", api_pack_count(&call->page) < related_n);
}

void api_pool_status(struct api_call *call)
{
    struct asking *asking = api_call_state(call, sizeof *asking, free_asking);

    API_TASK (call) {
        if (prepare_survey(call, asking) != 0 || api_fleet_ask(call, &asking->survey) != 0)
            return;

        while (gossip_rpc_is_running(&asking->survey.call))
            API_AWAIT(call, api_task_sleep(call, API_FLEET_CHECK_MS));
        reply_status(call, &asking->survey);
    }
}
