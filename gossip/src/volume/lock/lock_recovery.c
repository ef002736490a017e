/* A holder's fence, and the orders that belong to no program's call: those after a loss, after a restart, and for a probe.
 *
 * Invariant: a resumed holder claims only locks that the arbiter still counts as its own, because the shell saves a release before
 * it reports it. The arbiter takes those claims only after the changes under an interrupted release are committed. */
#include "volume/lock/lock_holder.h"

#include "replica/mutant.h"
#include "replica/view_aside.h"

#include <stdlib.h>

/* Seqs and the numbers of claims have the count of restarts in their high bits, so they keep rising without being saved. */
#define RESTART_SHIFT 40

/* The fence */

int lock_recovery_shut(struct gossip_locks *locks, const struct replica_id *view)
{
    const struct replica_tag_path path = replica_catalog_lock_path(&(struct replica_id){{0}});
    const struct replica_condition never = lock_condition(&path, &(struct replica_stamp){.hlc = 1});
    return locks->set_fence(locks->context, view, &never);
}

static enum holder_fence choose_fence(const struct lock_holder *holder)
{
    if (holder->state == HOLDER_SOUND)
        return holder->owes_commit || lock_holder_has_exclusive(holder) ? FENCE_TOKEN : FENCE_NONE;
    return holder->state == HOLDER_PUBLISHING || holder->state == HOLDER_REPORTING_SHARED ? FENCE_NONE
                                                                                          : FENCE_SHUT;
}

static int set_holder_fence(const struct lock_holder *holder, enum holder_fence fence)
{
    struct gossip_locks *locks = holder->locks;
    if (fence == FENCE_SHUT)
        return lock_recovery_shut(locks, &holder->view);
    const struct replica_tag_path path = replica_catalog_lock_path(&holder->session.id);
    const struct replica_condition token = lock_condition(&path, &holder->session.token);
    return locks->set_fence(locks->context, &holder->view,
                            fence == FENCE_TOKEN && !REPLICA_MUTANT(LOCK_WITHOUT_FENCE) ? &token : NULL);
}

int lock_recovery_update_fence(struct lock_holder *holder)
{
    const struct gossip_running *running = holder->locks->running;
    struct replica_view *view = replica_view_find(holder->locks->views, &holder->view);
    const enum holder_fence wanted = choose_fence(holder);
    if (wanted == holder->fence || view == NULL)
        return 0;
    holder->fence = wanted;
    if (running->failed == 0)
        replica_view_aside_mark(view, wanted != FENCE_NONE, &running->update->log);
    return set_holder_fence(holder, wanted);
}

/* Losses and restarts */

void lock_recovery_lose(struct lock_holder *holder, int code)
{
    const bool is_fenced = choose_fence(holder) == FENCE_TOKEN;
    bool had_locks = is_fenced;
    lock_session_end(holder);
    holder->owes_commit = false;
    for (size_t i = 0; i < holder->claims_n; i++) {
        struct holder_claim *claim = &holder->claims[i];
        if (claim->state == CLAIM_GRANTED)
            claim->state = CLAIM_VOID;
        had_locks |= claim->state >= CLAIM_HELD && !claim->lock.is_lost;
        claim->lock.is_lost = claim->state >= CLAIM_HELD;
    }
    if (holder->state != HOLDER_SOUND || !had_locks)
        return;
    holder->state = is_fenced ? HOLDER_REPORTING : HOLDER_REPORTING_SHARED;
    holder->loss = code;
    holder->locks->totals.lost++;
}

struct gossip_lock_session gossip_lock_session(const struct gossip_locks *locks,
                                               const struct replica_id *view)
{
    const struct lock_holder *holder = lock_holder_find(locks, view);
    if (holder == NULL || replica_stamp_is_zero(&holder->session.token))
        return (struct gossip_lock_session){0};
    return (struct gossip_lock_session){.id = holder->session.id,
                                        .token = holder->session.token,
                                        .restarts = (uint32_t)(holder->seq >> RESTART_SHIFT),
                                        .is_releasing = holder->owes_commit};
}

static void restore_session(struct lock_holder *holder, const struct gossip_lock_session *saved)
{
    holder->session = (struct holder_session){.id = saved->id, .token = saved->token, .is_unconfirmed = true};
    holder->owes_commit &= saved->is_releasing && !REPLICA_MUTANT(LOCK_RESUME_WITHOUT_COMMIT);
    if (!REPLICA_MUTANT(LOCK_RESUME_OLD_NUMBERS))
        holder->seq = holder->last_number = ((uint64_t)saved->restarts + 1) << RESTART_SHIFT;
}

/* Release 0.3 also marks a view that has only shared locks. A marked view without changes has nothing to set aside. */
static void lose_former_locks(struct lock_holder *holder, const struct replica_view_info *view)
{
    if (holder->claims_n > 0 && view->dirty == 0 && view->commit == REPLICA_COMMIT_NONE)
        holder->owes_commit = false;
    lock_recovery_lose(holder, REPLICA_E_CANCELLED);
}

int gossip_lock_open(struct gossip_locks *locks, const struct replica_id *id,
                     const struct gossip_lock_session *saved, const struct gossip_lock *held, size_t n,
                     struct gossip_lock_call *recovery)
{
    const struct replica_view *view = replica_view_find(locks->views, id);
    struct lock_holder *holder;
    if (view == NULL || lock_holder_find(locks, id) != NULL)
        return view == NULL ? REPLICA_E_NOTFOUND : REPLICA_E_EXISTS;
    if (lock_ensure_scratch(locks) != 0 || (holder = malloc(sizeof *holder)) == NULL)
        return REPLICA_E_NOMEM;
    const struct replica_view_info *info = replica_view_info(view);
    const bool is_marked =
        info->options.flags & REPLICA_VIEW_LOCKED && !REPLICA_MUTANT(LOCK_FORGET_AT_RESTART);
    *holder = (struct lock_holder){.locks = locks,
                                   .view = *id,
                                   .volume = info->options.volume,
                                   .recovery = recovery,
                                   .owes_commit = is_marked};
    replica_list_append(&locks->holders, &holder->link);
    if (!replica_id_is_zero(&saved->id) && !replica_stamp_is_zero(&saved->token))
        restore_session(holder, saved);
    int rv = lock_holder_restore(holder, held, n);
    if (rv == 0 && !holder->session.is_unconfirmed)
        lose_former_locks(holder, info);
    if (rv == 0 && (is_marked || n > 0)) {
        holder->fence = FENCE_UNKNOWN; /* Only a step can update the view's mark. */
        rv = set_holder_fence(holder, choose_fence(holder));
    }
    if (rv != 0)
        lock_holder_free(holder);
    return rv;
}

/* The reload also shows a generation that is at least as high as any that the holder had accepted before its restart. */
static int confirm_session(struct lock_holder *holder)
{
    struct holder_session *session = &holder->session;
    struct replica_lock_record own, arbiter;
    int rv = lock_read_record(holder->locks, &holder->volume, &session->id, &own);
    if (rv != 0 || (rv = lock_read_record(holder->locks, &holder->volume, NULL, &arbiter)) != 0)
        return rv;
    if ((replica_stamp_compare(&own.stamp, &session->token) != 0 ||
         !replica_id_equal(&own.store, &holder->locks->self)) &&
        !REPLICA_MUTANT(LOCK_RESUME_UNCHECKED)) {
        lock_recovery_lose(holder, REPLICA_E_EXPIRED);
        return 0;
    }
    session->is_unconfirmed = false;
    session->generation = arbiter.generation;
    holder->wants_session = true;
    return 0;
}

/* Orders */

static void order_recovery(struct lock_holder *holder, enum gossip_lock_order order, int code)
{
    lock_holder_adopt(holder, holder->recovery);
    lock_holder_order(holder->recovery, order, code);
}

static void end_recovery(struct lock_holder *holder, int code)
{
    holder->state = HOLDER_SOUND;
    holder->wants_session = true;
    holder->locks->running->update->again = true;
    order_recovery(holder, GOSSIP_LOCK_DONE, code);
}

/* The session may have ended since the order was given. */
static int take_recovery_answer(struct lock_holder *holder, enum gossip_lock_order order, int code)
{
    const bool is_reload = order == GOSSIP_LOCK_REFRESH && holder->session.is_unconfirmed;
    const bool is_commit = order == GOSSIP_LOCK_PUBLISH_ALL && holder->owes_commit;
    if (is_reload && code == 0)
        return confirm_session(holder);
    if (code != 0)
        holder->retry_ms = holder->locks->running->time.now_ms + LOCK_RENEW_MS;
    if ((is_reload && code != REPLICA_E_UNAVAILABLE) || (is_commit && code != 0)) {
        lock_recovery_lose(holder, code);
    } else if (is_commit) {
        holder->owes_commit = false;
        holder->seq++;
    } else if (order == GOSSIP_LOCK_REPORT_CLOSES) {
        holder->session.probed = holder->session.probing;
        holder->seq++;
    } else if (order == GOSSIP_LOCK_REPORT_LOSS) {
        holder->state = HOLDER_DRAINING;
    } else if (order == GOSSIP_LOCK_SET_ASIDE) {
        holder->state = code == 0 ? HOLDER_PUBLISHING : HOLDER_DRAINING;
    } else if (order == GOSSIP_LOCK_REPORT_SHARED_LOSS || holder->state == HOLDER_PUBLISHING) {
        end_recovery(holder, code);
    }
    return 0;
}

/* A program that believes in a lost exclusive lock can write to any file, so the fence stays shut until it has released the lock. */
static void give_next_order(struct lock_holder *holder)
{
    struct holder_session *session = &holder->session;
    const bool may_retry = holder->locks->running->time.now_ms >= holder->retry_ms;
    if (holder->state == HOLDER_REPORTING) {
        order_recovery(holder, GOSSIP_LOCK_REPORT_LOSS, holder->loss);
    } else if (holder->state == HOLDER_REPORTING_SHARED) {
        order_recovery(holder, GOSSIP_LOCK_REPORT_SHARED_LOSS, holder->loss);
    } else if (holder->state == HOLDER_DRAINING && may_retry &&
               (!lock_holder_has_exclusive(holder) || REPLICA_MUTANT(LOCK_RECOVER_WHILE_HELD))) {
        holder->state = HOLDER_SETTING_ASIDE;
        order_recovery(holder, GOSSIP_LOCK_SET_ASIDE, 0);
    } else if (session->is_unconfirmed) {
        if (may_retry)
            order_recovery(holder, GOSSIP_LOCK_REFRESH, 0);
    } else if (holder->state == HOLDER_PUBLISHING || holder->owes_commit) {
        order_recovery(holder, GOSSIP_LOCK_PUBLISH_ALL, 0);
    } else if (session->probe > session->probed) {
        session->probing = session->probe;
        order_recovery(holder, GOSSIP_LOCK_REPORT_CLOSES, 0);
    }
}

int lock_recovery_tick(struct lock_holder *holder)
{
    struct gossip_lock_call *call = holder->recovery;
    int rv = 0;
    if (call->holder != NULL && call->phase == LOCK_CALL_ANSWERED) {
        lock_holder_forget(call);
        rv = take_recovery_answer(holder, call->order, call->code);
    }
    if (rv == 0 && call->holder == NULL)
        give_next_order(holder);
    return rv;
}
