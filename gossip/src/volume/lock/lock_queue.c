/* Waiting requests are granted in the order of their arrival. A request therefore yields to an earlier one that it conflicts
 * with, even if no lock is in its way; otherwise overlapping readers would starve a writer.
 *
 * Linux does not yield, and programs rely on that: the holder of a shared lock may wait for a child that takes another one. So
 * the yielding requests are let through whenever the earlier one has waited for 2 s, 4 s, 8 s and so on. That ends such a deadlock,
 * and the intervals grow until they outlast the readers. */
#include "volume/lock/lock_queue.h"

#include "replica/mutant.h"

#include <assert.h>
#include <stdlib.h>

#define YIELD_MS_MIN 2000
#define SILENT_MS    3500 /* Three renewals. A grant to a dead waiter would cost the others a whole lease. */
#define CYCLE_MAX    10   /* waiters in a deadlock that is still detected, as in Linux */
/* Comparisons of two claims, after which lock_queue_decide examines no further request. */
#define WORK_MAX (256 * 1024)

/* The claims on one path, or on one id. */
struct lock_file {
    struct replica_slot slot;
    uint64_t key;
    struct replica_list granted, undecided; /* of lock_place, oldest first */
    struct replica_link changed;
    /* An examination that runs out of work continues at `next` (NULL: the oldest request), and wraps around. */
    struct replica_link *next;
    size_t unexamined_n;
};

struct lock_place {
    struct replica_link link;
    struct lock_file *file;
    struct lock_entry *entry;
};

struct lock_entry {
    struct replica_link in_party;
    struct lock_party *party;
    struct lock_place places[2]; /* under its path, and under its id */
    size_t places_n;             /* 0 once it is refused, or only a test */
    uint64_t since;              /* the queue's clock at its request or grant; 0: it came as a lock */
    struct lock_claim claim;
    enum lock_verdict verdict;
    struct gossip_lock conflict;
    uint64_t came_ms;
    bool has_waited; /* It has been checked for a deadlock. */
};

/* Entries */

static void mark_changed(struct lock_queue *queue, struct lock_file *file)
{
    file->unexamined_n = file->undecided.n;
    if (!replica_list_is_linked(&file->changed))
        replica_list_append(&queue->changed, &file->changed);
}

static struct lock_file *ensure_file(struct lock_queue *queue, uint64_t key)
{
    const uint64_t hash = gossip_mix(queue->seed ^ key);
    REPLICA_TABLE_MATCHES (struct lock_file, known, &queue->files, slot, hash)
        if (known->key == key)
            return known;
    struct lock_file *file = calloc(1, sizeof *file);
    if (file == NULL || replica_table_add(&queue->files, &file->slot, hash) != 0) {
        free(file);
        return NULL;
    }
    file->key = key;
    return file;
}

static void free_if_unused(struct lock_queue *queue, struct lock_file *file)
{
    if (file->granted.n > 0 || file->undecided.n > 0)
        return;
    replica_list_remove(&queue->changed, &file->changed);
    replica_table_remove(&queue->files, &file->slot);
    free(file);
}

static struct replica_list *list_of(const struct lock_place *place)
{
    return place->entry->verdict == LOCK_GRANTED ? &place->file->granted : &place->file->undecided;
}

static int add_place(struct lock_queue *queue, struct lock_entry *entry, uint64_t key)
{
    struct lock_place *place = &entry->places[entry->places_n];
    *place = (struct lock_place){.file = ensure_file(queue, key), .entry = entry};
    if (place->file == NULL)
        return REPLICA_E_NOMEM;
    entry->places_n++;
    replica_list_append(list_of(place), &place->link);
    mark_changed(queue, place->file);
    return 0;
}

static void leave_place(struct lock_place *place)
{
    struct lock_file *file = place->file;
    if (file->next == &place->link)
        file->next = place->link.next;
    replica_list_remove(list_of(place), &place->link);
    if (file->unexamined_n > file->undecided.n)
        file->unexamined_n = file->undecided.n;
}

static void remove_entry(struct lock_queue *queue, struct lock_entry *entry)
{
    replica_list_remove(&entry->party->entries, &entry->in_party);
    for (size_t i = 0; i < entry->places_n; i++) {
        leave_place(&entry->places[i]);
        mark_changed(queue, entry->places[i].file);
        free_if_unused(queue, entry->places[i].file);
    }
    queue->n--;
    free(entry);
}

static int add_entry(struct lock_queue *queue, struct lock_party *party, struct replica_link *before,
                     const struct lock_claim *claim, uint64_t now_ms)
{
    const struct gossip_lock *lock = &claim->lock;
    struct lock_entry *entry = malloc(sizeof *entry);
    if (entry == NULL)
        return REPLICA_E_NOMEM;
    *entry = (struct lock_entry){.party = party,
                                 .since = claim->mode == LOCK_MODE_HELD ? 0 : ++queue->clock,
                                 .claim = *claim,
                                 .verdict = claim->mode == LOCK_MODE_HELD ? LOCK_GRANTED : LOCK_UNDECIDED,
                                 .came_ms = now_ms};
    replica_list_insert(&party->entries, before, &entry->in_party);
    queue->n++;
    int rv = add_place(queue, entry, lock->key);
    if (rv == 0 && lock->id != 0 && lock->id != lock->key && !REPLICA_MUTANT(LOCK_BY_PATH_ONLY))
        rv = add_place(queue, entry, lock->id);
    if (rv != 0)
        remove_entry(queue, entry);
    return rv;
}

int lock_queue_set(struct lock_queue *queue, struct lock_party *party, const struct lock_claim *claims,
                   size_t n, uint64_t now_ms)
{
    size_t i = 0;
    int rv = 0;
    if (queue->n - party->entries.n + n > LOCK_QUEUE_MAX)
        return REPLICA_E_LIMIT;
    REPLICA_LIST_EACH (struct lock_entry, entry, &party->entries, in_party) {
        while (rv == 0 && i < n && claims[i].number < entry->claim.number)
            rv = add_entry(queue, party, &entry->in_party, &claims[i++], now_ms);
        if (i < n && claims[i].number == entry->claim.number) {
            entry->claim.is_closed = claims[i].is_closed;
            entry->claim.mode = claims[i++].mode;
        } else {
            remove_entry(queue, entry);
        }
    }
    while (rv == 0 && i < n)
        rv = add_entry(queue, party, NULL, &claims[i++], now_ms);
    return rv;
}

void lock_queue_set_probed(struct lock_queue *queue, struct lock_party *party, uint64_t probed)
{
    if (party->probed == probed)
        return;
    party->probed = probed;
    REPLICA_LIST_EACH (struct lock_entry, entry, &party->entries, in_party)
        for (size_t i = 0; i < entry->places_n; i++)
            mark_changed(queue, entry->places[i].file);
}

void lock_queue_close(struct lock_queue *queue)
{
    assert(queue->n == 0);
    assert(queue->files.n == 0);
    replica_table_close(&queue->files);
}

/* Verdicts */

static bool is_same_owner(const struct lock_entry *a, const struct lock_entry *b)
{
    return a->party == b->party && a->claim.lock.owner == b->claim.lock.owner;
}

/* The entries have the same path or the same id. */
static bool entries_conflict(const struct lock_entry *a, const struct lock_entry *b, size_t *work)
{
    const struct gossip_lock *x = &a->claim.lock, *y = &b->claim.lock;
    ++*work;
    if (x->id != y->id && ((x->is_id_final && y->is_id_final) || REPLICA_MUTANT(LOCK_TRUST_ANY_ID)))
        return false;
    return x->is_flock == y->is_flock && (x->is_exclusive || y->is_exclusive) && x->first <= y->last &&
           y->first <= x->last && !is_same_owner(a, b);
}

static const struct lock_entry *find_blocker(const struct lock_entry *request, size_t *work)
{
    for (size_t i = 0; i < request->places_n; i++)
        REPLICA_LIST_EACH (struct lock_place, held, &request->places[i].file->granted, link)
            if (entries_conflict(held->entry, request, work))
                return held->entry;
    return NULL;
}

/* What the owner of that lock is waiting for, or NULL. */
static const struct lock_entry *find_next_blocker(const struct lock_entry *held, size_t *work)
{
    *work += held->party->entries.n;
    REPLICA_LIST_EACH (struct lock_entry, other, &held->party->entries, in_party)
        if (other->verdict == LOCK_UNDECIDED && other->has_waited && !other->claim.lock.is_flock &&
            is_same_owner(other, held))
            return find_blocker(other, work);
    return NULL;
}

static bool closes_cycle(const struct lock_entry *request, const struct lock_entry *blocker, size_t *work)
{
    for (int i = 0; i < CYCLE_MAX && blocker != NULL && !is_same_owner(blocker, request); i++)
        blocker = find_next_blocker(blocker, work);
    return blocker != NULL && is_same_owner(blocker, request);
}

static bool is_party_silent(const struct lock_entry *entry, uint64_t now_ms)
{
    return now_ms > entry->party->heard_ms + SILENT_MS;
}

/* Whether the process that makes the request has a lock for which `earlier` is waiting. */
static bool keeps_waiting(const struct lock_entry *request, const struct lock_entry *earlier, size_t *work)
{
    for (size_t i = 0; i < earlier->places_n; i++)
        REPLICA_LIST_EACH (struct lock_place, place, &earlier->places[i].file->granted, link) {
            const struct lock_entry *held = place->entry;
            if (entries_conflict(held, earlier, work) && held->party == request->party &&
                (is_same_owner(held, request) || held->claim.lock.pid == request->claim.lock.pid))
                return true;
        }
    return false;
}

/* The order is only a matter of fairness, so a request whose place is too costly to find does not yield. */
static bool must_yield(const struct lock_entry *request, uint64_t now_ms, size_t *work)
{
    const size_t work_max = *work + WORK_MAX;
    for (size_t i = 0; i < request->places_n; i++)
        REPLICA_LIST_EACH (struct lock_place, place, &request->places[i].file->undecided, link) {
            const struct lock_entry *earlier = place->entry;
            if (earlier == request || *work >= work_max)
                break;
            uint64_t age_ms = YIELD_MS_MIN;
            while (earlier->came_ms + age_ms <= request->came_ms)
                age_ms *= 2;
            if (entries_conflict(earlier, request, work) && !is_party_silent(earlier, now_ms) &&
                now_ms < earlier->came_ms + age_ms && !keeps_waiting(request, earlier, work))
                return true;
        }
    return false;
}

/* A close returns before the holder hears of it. So a conflict counts only if the lock was granted after the request came, or if
 * its holder has confirmed it since. This asks for such a confirmation. */
static bool may_be_closed(struct lock_queue *queue, const struct lock_entry *held,
                          const struct lock_entry *request, uint64_t now_ms)
{
    struct lock_party *party = held->party;
    if (party->probed == 0 || is_party_silent(held, now_ms) || held->since > request->since)
        return false;
    if (party->probed > request->since || REPLICA_MUTANT(LOCK_WITHOUT_PROBE))
        return held->claim.is_closed && !REPLICA_MUTANT(LOCK_BUSY_WHILE_CLOSED);
    if (party->probe < request->since) {
        party->probe = ++queue->clock;
        party->has_news = true;
    }
    return true;
}

static enum lock_verdict judge_request(struct lock_queue *queue, struct lock_entry *request, uint64_t now_ms,
                                       size_t *work)
{
    const enum gossip_lock_mode mode = request->claim.mode;
    if (request->party->is_read_only && request->claim.lock.is_exclusive && mode != GOSSIP_LOCK_TEST &&
        !REPLICA_MUTANT(LOCK_WITHOUT_PERMISSION))
        return LOCK_FORBIDDEN;
    const struct lock_entry *blocker =
        REPLICA_MUTANT(LOCK_GRANT_OVER_CONFLICT) ? NULL : find_blocker(request, work);
    if (blocker == NULL && mode != GOSSIP_LOCK_WAIT)
        return mode == GOSSIP_LOCK_TEST ? LOCK_FREE : LOCK_GRANTED;
    if (blocker == NULL)
        return is_party_silent(request, now_ms) ||
                       (must_yield(request, now_ms, work) && !REPLICA_MUTANT(LOCK_OVERTAKE))
                   ? LOCK_UNDECIDED
                   : LOCK_GRANTED;
    blocker->party->is_blocking = true;
    if (mode != GOSSIP_LOCK_WAIT) {
        request->conflict = blocker->claim.lock;
        request->conflict.owner = 0;
        request->conflict.pid = blocker->party == request->party ? request->conflict.pid : 0;
        return may_be_closed(queue, blocker, request, now_ms) ? LOCK_UNDECIDED : LOCK_BUSY;
    }
    if (!request->has_waited && !request->claim.lock.is_flock && closes_cycle(request, blocker, work))
        return LOCK_DEADLOCK;
    request->has_waited = true;
    return LOCK_UNDECIDED;
}

/* The file of `examined` stays, even if it has no claim left. */
static void set_verdict(struct lock_queue *queue, const struct lock_place *examined,
                        enum lock_verdict verdict)
{
    struct lock_entry *request = examined->entry;
    for (size_t i = 0; i < request->places_n; i++) {
        struct lock_place *place = &request->places[i];
        leave_place(place);
        if (verdict == LOCK_GRANTED)
            replica_list_append(&place->file->granted, &place->link);
        else if (place != examined)
            free_if_unused(queue, place->file);
    }
    if (verdict != LOCK_GRANTED)
        request->places_n = 0;
    request->verdict = verdict;
    request->since = ++queue->clock;
    request->party->has_news = true;
}

static void decide_file(struct lock_queue *queue, struct lock_file *file, uint64_t now_ms, size_t *work)
{
    while (file->unexamined_n > 0 && (*work < WORK_MAX || REPLICA_MUTANT(LOCK_UNBOUNDED_WORK))) {
        assert(file->unexamined_n <= file->undecided.n);
        const struct lock_place *place =
            REPLICA_ITEM(file->next != NULL ? file->next : file->undecided.first, struct lock_place, link);
        file->next = place->link.next;
        file->unexamined_n--;
        const enum lock_verdict verdict = judge_request(queue, place->entry, now_ms, work);
        if (verdict != LOCK_UNDECIDED)
            set_verdict(queue, place, verdict);
    }
}

void lock_queue_touch_all(struct lock_queue *queue)
{
    REPLICA_TABLE_EACH (struct lock_file, file, &queue->files, slot)
        if (file->undecided.n > 0)
            mark_changed(queue, file);
}

void lock_queue_decide(struct lock_queue *queue, uint64_t now_ms)
{
    size_t work = 0;
    while (queue->changed.n > 0 && work < WORK_MAX) {
        struct lock_file *file = REPLICA_ITEM(replica_list_pop(&queue->changed), struct lock_file, changed);
        decide_file(queue, file, now_ms, &work);
        if (file->unexamined_n > 0)
            replica_list_append(&queue->changed, &file->changed);
        else
            file->next = NULL;
        free_if_unused(queue, file);
    }
}

size_t lock_queue_decisions(const struct lock_party *party, struct lock_decision *ret_decisions)
{
    size_t n = 0;
    REPLICA_LIST_EACH (struct lock_entry, entry, &party->entries, in_party)
        if (entry->claim.mode != LOCK_MODE_HELD && entry->verdict != LOCK_UNDECIDED) {
            assert(n < GOSSIP_LOCK_HELD_MAX); /* The decoder admits no more requests. */
            ret_decisions[n++] = (struct lock_decision){entry->claim.number, entry->verdict, entry->conflict};
        }
    return n;
}

void lock_queue_check_invariants(const struct lock_queue *queue)
{
    size_t n = 0;
    REPLICA_TABLE_EACH (struct lock_file, file, &queue->files, slot) {
        assert(file->granted.n + file->undecided.n > 0);
        REPLICA_LIST_EACH (struct lock_place, held, &file->granted, link)
            assert(held->entry->verdict == LOCK_GRANTED && held->file == file);
        REPLICA_LIST_EACH (struct lock_place, request, &file->undecided, link)
            assert(request->entry->verdict == LOCK_UNDECIDED && request->file == file);
        n += file->granted.n + file->undecided.n;
    }
    assert(n <= 2 * queue->n);
    assert(queue->n <= LOCK_QUEUE_MAX);
}
