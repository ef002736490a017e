/* The voter's side of subscriptions.
 *
 * Pushes must not delay commits, which share the voter's loop and its link. They therefore start in a later step than the
 * commit, and are paced: subscribers take turns, a few in each millisecond. A subscriber gets all deltas since its last
 * turn in one message, so the cost of pushing does not grow with the rate of commits.
 *
 * A PUSH to a subscriber does not wait for a sync. It has only committed deltas, which a majority has on disk already. */
#include "volume/replication/subscription.h"

#include "gossip/access.h"
#include "replica/array.h"
#include "replica/error.h"
#include "volume/replication/replication.h"
#include "volume/replication/replication_wire.h"

#include <string.h>

/* The pace: 8,000 messages and 32 MB a second, a quarter of a gigabit link. */
#define MESSAGES_PER_MS 8
#define BYTES_PER_MS    32768

struct subscriber {
    struct replica_id volume, store;
    uint64_t expires_ms;
    uint64_t
        sent_seq; /* The deltas up to this place of the voter's order were sent, or are left to a pull. */
};

/* The deltas of a volume after a place. Subscribers that follow each other mostly need the same ones. */
struct backlog {
    const struct attached_volume *attached; /* NULL: nothing was read yet. */
    uint64_t after_seq;
    struct replica_buffer records;
    size_t count;
};

/* Pushing */

static int append_record(struct backlog *backlog, uint64_t seq, struct replica_buffer *record)
{
    struct replica_dot dot;
    int rv = replica_volume_at(backlog->attached->volume, seq, &dot);
    if (rv == 0)
        rv = replica_volume_read(backlog->attached->volume, &dot, record);
    if (rv != 0)
        return rv;
    if (backlog->count == DELTAS_MAX ||
        (backlog->count > 0 && backlog->records.size + record->size > DELTAS_SIZE_MAX))
        return REPLICA_E_TOOBIG;
    replica_pack_bin(&backlog->records, record->data, record->size);
    backlog->count++;
    return 0;
}

/* Stops at a delta that does not fit or has left the log. The subscriber learns of it from the committed vector, and
 * pulls it. */
static int read_backlog(struct backlog *backlog, const struct attached_volume *attached, uint64_t after_seq,
                        struct gossip_update *update)
{
    const uint64_t last_seq = replica_volume_state(attached->volume)->ordered_seq;
    struct replica_buffer record;
    int rv = 0;
    if (backlog->attached == attached && backlog->after_seq == after_seq)
        return 0;
    backlog->attached = attached;
    backlog->after_seq = after_seq;
    backlog->count = 0;
    replica_buffer_clear(&backlog->records);
    replica_buffer_init(&record);
    for (uint64_t seq = after_seq + 1; seq <= last_seq && rv == 0; seq++) {
        rv = append_record(backlog, seq, &record);
        update->reads += 2;
    }
    replica_buffer_close(&record);
    if (backlog->records.failed)
        return REPLICA_E_NOMEM;
    return rv == REPLICA_E_TOOBIG || rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int push(struct gossip_replication *replication, struct subscriber *subscriber,
                const struct attached_volume *attached, struct backlog *backlog, struct gossip_update *update)
{
    const int rv = read_backlog(backlog, attached, subscriber->sent_seq, update);
    if (rv != 0)
        return rv;
    deltas_push_records(replication, attached, &subscriber->store, &backlog->records, backlog->count, update);
    subscriber->sent_seq = replica_volume_state(attached->volume)->ordered_seq;
    return 0;
}

/* NULL: this node may not give out the volume's deltas. */
static const struct attached_volume *find_served(const struct gossip_replication *replication,
                                                 const struct replica_id *volume)
{
    const struct attached_volume *attached = attached_volume_find(replication->table, volume);
    return attached != NULL && !attached->audit.unchecked &&
                   gossip_control_has_seat(replication->control, volume, &replication->self)
               ? attached
               : NULL;
}

static int push_some(struct gossip_replication *replication, uint64_t now_ms, struct gossip_update *update)
{
    struct subscribers *all = &replication->subscribers;
    const size_t sends_before = update->sends_n, bytes_before = update->bytes.size;
    struct backlog backlog = {.attached = NULL};
    int rv = 0;
    replica_buffer_init(&backlog.records);
    while (rv == 0 && all->unvisited > 0 && update->sends_n - sends_before < MESSAGES_PER_MS &&
           update->bytes.size - bytes_before < BYTES_PER_MS && update->reads < GOSSIP_STEP_READS_MAX) {
        struct subscriber *subscriber = &all->items[all->turn++ % all->n];
        const struct attached_volume *attached = find_served(replication, &subscriber->volume);
        all->unvisited--;
        update->reads++;
        if (attached != NULL && subscriber->sent_seq != replica_volume_state(attached->volume)->ordered_seq &&
            replication_may_push(replication, &attached->id, &subscriber->store))
            rv = push(replication, subscriber, attached, &backlog, update);
    }
    replica_buffer_close(&backlog.records);
    all->turn %= all->n;
    all->push_at_ms = now_ms + 1 + (update->bytes.size - bytes_before) / BYTES_PER_MS;
    return rv;
}

void subscribers_wake(struct gossip_replication *replication, uint64_t now_ms, struct gossip_update *update)
{
    struct subscribers *all = &replication->subscribers;
    all->unvisited = all->n;
    if (all->n > 0)
        gossip_update_wake(update, all->push_at_ms > now_ms ? all->push_at_ms : now_ms);
}

/* Leases */

/* Indexes shift when a subscriber comes or goes, so a round that is under way could skip one. */
static void restart_round(struct subscribers *all)
{
    if (all->unvisited > 0)
        all->unvisited = all->n;
}

static void expire(struct subscribers *all, uint64_t now_ms)
{
    size_t kept = 0;
    for (size_t i = 0; i < all->n; i++)
        if (now_ms < all->items[i].expires_ms)
            all->items[kept++] = all->items[i];
    all->n = kept;
    all->expire_at_ms = now_ms + SUBSCRIPTION_RENEW_MS;
    restart_round(all);
}

int subscribers_tick(struct gossip_replication *replication, uint64_t now_ms, struct gossip_update *update)
{
    struct subscribers *all = &replication->subscribers;
    int rv = 0;
    if (now_ms >= all->expire_at_ms)
        expire(all, now_ms);
    if (all->unvisited > 0 && now_ms >= all->push_at_ms)
        rv = push_some(replication, now_ms, update);
    if (all->unvisited > 0)
        gossip_update_wake(update, all->push_at_ms);
    return rv;
}

static int compare(const void *key, const void *item)
{
    const struct subscriber *a = key, *b = item;
    const int order = replica_id_compare(&a->volume, &b->volume);
    return order != 0 ? order : replica_id_compare(&a->store, &b->store);
}

/* Returns the entry with the volume and store of `new`, and adds `new` if there is none. NULL: the table is full. */
static struct subscriber *find_or_add(struct subscribers *all, const struct subscriber *new)
{
    size_t at;
    if (replica_array_find(all->items, all->n, sizeof *new, new, compare, &at))
        return &all->items[at];
    if (all->n == SUBSCRIBERS_MAX ||
        replica_array_insert(&all->items, &all->n, &all->capacity, sizeof *new, at, new) != 0)
        return NULL;
    restart_round(all);
    return &all->items[at];
}

int subscribers_receive(struct gossip_replication *replication, const struct gossip_replication_event *event,
                        struct gossip_update *update)
{
    struct subscriber new = {.store = event->message.from->store}, *subscriber;
    struct backlog backlog = {.attached = NULL};
    const struct attached_volume *attached;
    int rv;
    if (VOLUME_DECODE(&event->message, &new.volume, replication_wire_subscribe, NULL) != 0)
        return REPLICA_E_MALFORMED;
    attached = find_served(replication, &new.volume);
    if (attached == NULL)
        return 0;
    if (!replication_admit(replication, &new.volume, event->message.from, &rv))
        return rv;
    new.sent_seq = replica_volume_state(attached->volume)->ordered_seq;
    subscriber = find_or_add(&replication->subscribers, &new);
    if (subscriber == NULL)
        return 0;
    subscriber->expires_ms = event->time.now_ms + SUBSCRIPTION_LEASE_MS;
    replica_buffer_init(&backlog.records);
    rv = push(replication, subscriber, attached, &backlog, update);
    replica_buffer_close(&backlog.records);
    return rv;
}
