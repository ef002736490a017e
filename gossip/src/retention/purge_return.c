#include "retention/purge_return.h"

#include "replica/mutant.h"
#include "replica/purge.h"
#include "retention/purge.h"
#include "retention/survey.h"
#include "volume/quorum/partial/quorum_partial.h"

#include <stdlib.h>

#define URGENT_MS 20   /* between rounds while reads wait for a first answer */
#define BEHIND_MS 100  /* while they wait for the purge */
#define IDLE_MS   1000 /* while no voter answers */

struct return_check {
    struct replica_link link;
    struct gossip_rpc_call call;
    uint64_t wait_ms; /* Reads wait until then for an answer. */
    uint64_t next_ms;
    bool is_behind;
};

static struct return_check *find_check(const struct purge_returns *returns, const struct replica_id *volume)
{
    REPLICA_LIST_EACH (struct return_check, check, &returns->checks, link)
        if (replica_id_equal(&check->call.volume, volume))
            return check;
    return NULL;
}

static bool is_cached(const struct gossip_retention *retention, const struct replica_id *volume)
{
    return attached_volume_find(retention->table, volume) != NULL &&
           gossip_control_volume(retention->control, volume) != NULL &&
           !gossip_control_has_seat(retention->control, volume, &retention->self);
}

static void add_check(struct purge_returns *returns, const struct replica_id *volume, uint64_t wait_ms)
{
    struct gossip_update *update = returns->retention->running->update;
    if (!is_cached(returns->retention, volume) || find_check(returns, volume) != NULL)
        return;
    struct return_check *check = malloc(sizeof *check);
    update->failed |= check == NULL;
    if (check == NULL)
        return;
    *check = (struct return_check){.call.volume = *volume, .wait_ms = wait_ms};
    replica_list_append(&returns->checks, &check->link);
    update->again = true;
}

static void remove_check(struct purge_returns *returns, struct return_check *check)
{
    replica_list_remove(&returns->checks, &check->link);
    gossip_rpc_close(&check->call);
    free(check);
}

static void check_all(struct purge_returns *returns, uint64_t wait_ms)
{
    for (size_t i = 0; i < returns->retention->table->n; i++)
        add_check(returns, &returns->retention->table->items[i]->id, wait_ms);
}

void purge_return_start(struct purge_returns *returns)
{
    returns->rounds = returns->retention->running->time.wall_ms << 16; /* unlike those of an earlier life */
    check_all(returns, returns->retention->running->time.now_ms + PURGE_RETURN_WAIT_MS);
}

void purge_return_follow(struct purge_returns *returns, const struct replica_id *volume)
{
    const struct attached_volume *attached = attached_volume_find(returns->retention->table, volume);
    if (attached != NULL && attached->voting != NULL)
        add_check(returns, volume, 0);
}

/* Returns true if the check is done. A confirmed purge is on all voters, so one voter that agrees is enough. */
static bool judge_answers(const struct gossip_retention *retention, struct return_check *check)
{
    const struct replica_volume *replica = attached_volume_replica(retention->table, &check->call.volume);
    size_t answered = 0;
    bool agrees = false;
    for (size_t i = 0; i < check->call.n; i++) {
        const struct gossip_survey_report *report = check->call.targets[i].answer;
        if (report == NULL || report->progress == GOSSIP_PURGE_NO_REPLICA)
            continue;
        answered++;
        agrees |= replica_id_is_zero(&report->digest) ||
                  replica_id_equal(&report->digest, &replica_purge_state(replica)->digest);
    }
    if (answered > 0 || (check->call.n > 0 && !gossip_rpc_is_running(&check->call)))
        check->is_behind = answered > 0;
    return agrees && retention_purge_has_hidden(retention, &check->call.volume);
}

static void continue_check(struct purge_returns *returns, struct return_check *check, uint64_t now_ms)
{
    const struct gossip_retention *retention = returns->retention;
    if (!is_cached(retention, &check->call.volume) || judge_answers(retention, check)) {
        remove_check(returns, check);
        return;
    }
    if (check->is_behind)
        quorum_partial_wake(attached_volume_find(retention->table, &check->call.volume),
                            retention->running->update);
    if (!gossip_rpc_is_running(&check->call) && now_ms >= check->next_ms) {
        check->next_ms = now_ms + (check->is_behind          ? BEHIND_MS
                                   : now_ms < check->wait_ms ? URGENT_MS
                                                             : IDLE_MS);
        gossip_rpc_close(&check->call);
        check->call.id = gossip_rpc_id(++returns->rounds);
        retention->running->update->failed |= survey_ask_voters(retention->rpc, &check->call) != 0;
    }
    gossip_update_wake(retention->running->update,
                       check->next_ms > now_ms ? check->next_ms : now_ms + BEHIND_MS);
}

/* A node raises its incarnation when it hears that it was suspected, or declared dead. */
void purge_return_tick(struct purge_returns *returns)
{
    struct gossip_member_record self;
    gossip_member_self(returns->retention->member, &self);
    if (self.incarnation != returns->incarnation)
        check_all(returns, 0);
    returns->incarnation = self.incarnation;
    REPLICA_LIST_EACH (struct return_check, check, &returns->checks, link)
        continue_check(returns, check, returns->retention->running->time.now_ms);
}

/* A store that has failed cannot purge. */
bool purge_return_defers(const struct purge_returns *returns, const struct replica_id *volume)
{
    const struct gossip_running *running = returns->retention->running;
    const struct return_check *check = find_check(returns, volume);
    return check != NULL && running->failed == 0 && !REPLICA_MUTANT(RETURN_WITHOUT_PURGE) &&
           (check->is_behind || running->time.now_ms < check->wait_ms);
}

void purge_return_close(struct purge_returns *returns)
{
    REPLICA_LIST_EACH (struct return_check, check, &returns->checks, link)
        remove_check(returns, check);
}
