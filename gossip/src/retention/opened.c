/* The holder's side of leases on open files. A *scan* lists the open files, and a file joins a lease when the second scan in a
 * row finds it. Files that are open for less than a second so cause no messages. That delay is safe: expired data is deleted
 * only after two passes of collection, and a voter that frees history early makes this node flush first.
 *
 * A file stays in its lease until it is closed, so a change sends one list and not all of them. */
#include "retention/retention.h"

#include "replica/array.h"
#include "replica/fair_share.h"
#include "replica/mutant.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define SCAN_MS           1000
#define SCAN_FILES_PER_MS 8 /* Scans are rarer if many files are open. */
#define OPENED_FILES_MAX  (OPENED_LEASES_MAX * LEASE_FILES_MAX)
#define REPEAT_MS         500
#define SILENT_MS         3000
#define RETRY_MS          2000 /* until all voters have granted all files; it doubles up to LEASE_RENEW_MS */

struct opened_file {
    struct replica_slot slot;
    struct gossip_open_file open;
    uint64_t first_scan, last_scan;
    struct opened_lease *lease;
    enum gossip_open_state state;
};

struct opened_lease {
    struct gossip_rpc_call
        call; /* Its id and volume are the lease's, and it has the answers to this version. */
    struct replica_link link;
    uint64_t version, epoch, sent_ms, retry_ms;
    bool yields;                         /* as all its files do */
    bool is_changed;                     /* since it was sent */
    bool is_broken, is_announced;        /* The shell has been told that it is broken. */
    uint64_t owners[GOSSIP_OPEN_OWNERS]; /* of its first file */
    size_t n;
    struct opened_file *files[LEASE_FILES_MAX];
};

/* Shares. Files in many volumes use up the leases long before the table of files, so both are counted. */

enum opened_table { OPENED_FILES, OPENED_LEASES, OPENED_TABLES };

struct opened_owner {
    uint64_t id;
    size_t held[OPENED_TABLES];
};

static bool find_owner(const struct gossip_open_files *opened, uint64_t id, size_t *ret_at)
{
    return replica_array_find(opened->owners, opened->owners_n, sizeof *opened->owners, &id,
                              replica_array_by_u64, ret_at);
}

static bool has_share(const struct gossip_open_files *opened, const uint64_t *owners, enum opened_table table)
{
    const size_t left =
        table == OPENED_FILES ? OPENED_FILES_MAX - opened->files.n : OPENED_LEASES_MAX - opened->leases.n;
    for (size_t i = 0, at; i < GOSSIP_OPEN_OWNERS; i++)
        if (find_owner(opened, owners[i], &at) &&
            !replica_fair_share_allows(i == GOSSIP_OPEN_PROGRAM ? REPLICA_PROGRAM_FACTOR
                                                                : REPLICA_MOUNT_FACTOR,
                                       opened->owners[at].held[table], left) &&
            !REPLICA_MUTANT(LEASE_WITHOUT_SHARES))
            return false;
    return left > 0;
}

/* Without memory, an owner is not counted until the next scan. */
static void charge_owners(struct gossip_open_files *opened, const uint64_t *owners, enum opened_table table)
{
    for (size_t i = 0, at; i < GOSSIP_OPEN_OWNERS; i++)
        if (owners[i] != 0 &&
            (find_owner(opened, owners[i], &at) ||
             replica_array_insert(&opened->owners, &opened->owners_n, &opened->owners_capacity,
                                  sizeof *opened->owners, at, &(struct opened_owner){.id = owners[i]}) == 0))
            opened->owners[at].held[table]++;
}

static void count_shares(struct gossip_open_files *opened)
{
    opened->owners_n = 0;
    REPLICA_TABLE_EACH (struct opened_file, file, &opened->files, slot)
        charge_owners(opened, file->open.owners, OPENED_FILES);
    REPLICA_LIST_EACH (struct opened_lease, lease, &opened->leases, link)
        charge_owners(opened, lease->owners, OPENED_LEASES);
}

/* Files */

static uint64_t hash_of(const struct gossip_retention *retention, const struct replica_content_id *content)
{
    return replica_table_hash(retention->leased.seed, content->root, sizeof content->root);
}

static struct opened_file *find_opened(const struct gossip_retention *retention,
                                       const struct replica_id *volume,
                                       const struct replica_content_id *content, bool yields)
{
    REPLICA_TABLE_MATCHES (struct opened_file, file, &retention->opened.files, slot,
                           hash_of(retention, content))
        if (file->open.yields == yields && replica_content_id_equal(&file->open.content, content) &&
            replica_id_equal(&file->open.volume, volume))
            return file;
    return NULL;
}

static struct opened_file *add_opened(struct gossip_retention *retention, const struct gossip_open_file *open)
{
    struct gossip_open_files *opened = &retention->opened;
    struct opened_file *file = has_share(opened, open->owners, OPENED_FILES) ? malloc(sizeof *file) : NULL;
    if (file == NULL)
        return NULL;
    *file = (struct opened_file){.open = *open, .first_scan = opened->scans};
    charge_owners(opened, open->owners, OPENED_FILES);
    if (replica_table_add(&opened->files, &file->slot, hash_of(retention, &open->content)) == 0)
        return file;
    free(file);
    return NULL;
}

static void note_open(void *context, const struct gossip_open_file *open)
{
    struct gossip_retention *retention = context;
    struct opened_file *file = find_opened(retention, &open->volume, &open->content, open->yields);
    if (file == NULL && (file = add_opened(retention, open)) == NULL) {
        retention->opened.excess++;
        return;
    }
    file->last_scan = retention->opened.scans;
    if (open->patience_s <= file->open.patience_s)
        return;
    file->open.patience_s = open->patience_s;
    if (file->lease != NULL)
        file->lease->is_changed = true;
}

static void remove_opened(struct gossip_open_files *opened, struct opened_file *file)
{
    struct opened_lease *lease = file->lease;
    if (lease != NULL) {
        size_t at = 0;
        while (lease->files[at] != file)
            at++;
        assert(at < lease->n);
        lease->files[at] = lease->files[--lease->n];
        lease->is_changed = true;
    }
    replica_table_remove(&opened->files, &file->slot);
    free(file);
}

/* Leases */

static bool encode_list(const struct gossip_rpc_call *call, const struct replica_id *to,
                        struct replica_buffer *out)
{
    const struct opened_lease *lease = (const struct opened_lease *)call;
    struct lease_list list = {.volume = call->volume,
                              .id = gossip_rpc_number(call),
                              .version = lease->version,
                              .n = lease->n,
                              .yields = lease->yields};
    uint32_t patience_s = 0;
    (void)to;
    for (size_t i = 0; i < lease->n; i++) {
        list.contents[i] = lease->files[i]->open.content;
        if (lease->files[i]->open.patience_s > patience_s)
            patience_s = lease->files[i]->open.patience_s;
    }
    list.term_ms = LEASE_MARGIN_MS;
    if (!REPLICA_MUTANT(LEASE_WITHOUT_PATIENCE))
        list.term_ms += 1000ull * (patience_s < LEASE_PATIENCE_S_MAX ? patience_s : LEASE_PATIENCE_S_MAX);
    REPLICA_ENCODE(out, leased_wire_list, &list);
    return true;
}

static const struct gossip_rpc_kind LEASE = {.module = GOSSIP_MODULE_REPLICATION,
                                             .type = MESSAGE_LEASE,
                                             .audience = GOSSIP_RPC_SEATS,
                                             .skips_offline = true,
                                             .repeat_ms = REPEAT_MS,
                                             .encode = encode_list};

/* NULL: there are too many leases, or there is no memory. */
static struct opened_lease *lease_with_room(struct gossip_retention *retention,
                                            const struct gossip_open_file *open)
{
    const struct replica_id *volume = &open->volume;
    struct replica_list *leases = &retention->opened.leases;
    REPLICA_LIST_EACH (struct opened_lease, lease, leases, link)
        if (lease->n < LEASE_FILES_MAX && !lease->is_broken && lease->yields == open->yields &&
            replica_id_equal(&lease->call.volume, volume))
            return lease;
    struct opened_lease *lease =
        has_share(&retention->opened, open->owners, OPENED_LEASES) ? calloc(1, sizeof *lease) : NULL;
    if (lease == NULL)
        return NULL;
    lease->call = (struct gossip_rpc_call){.kind = &LEASE,
                                           .id = gossip_rpc_id(gossip_random_next(retention->random)),
                                           .volume = *volume,
                                           .silence_ms = SILENT_MS};
    lease->yields = open->yields;
    memcpy(lease->owners, open->owners, sizeof lease->owners);
    charge_owners(&retention->opened, lease->owners, OPENED_LEASES);
    replica_list_prepend(leases, &lease->link);
    return lease;
}

static void join_lease(struct gossip_retention *retention, struct opened_file *file)
{
    struct opened_lease *lease = lease_with_room(retention, &file->open);
    if (lease == NULL) {
        retention->opened.excess++;
        return;
    }
    file->lease = lease;
    lease->files[lease->n++] = file;
    lease->is_changed = true;
}

static uint64_t epoch_of(const struct gossip_retention *retention, const struct opened_lease *lease)
{
    const struct gossip_volume *volume = gossip_control_volume(retention->control, &lease->call.volume);
    return volume == NULL ? 0 : volume->configuration.epoch;
}

static int send_lease(struct gossip_retention *retention, struct opened_lease *lease)
{
    const uint64_t epoch = epoch_of(retention, lease);
    lease->retry_ms = lease->is_changed || epoch != lease->epoch ? RETRY_MS
                      : 2 * lease->retry_ms < LEASE_RENEW_MS     ? 2 * lease->retry_ms
                                                                 : LEASE_RENEW_MS;
    lease->is_changed = false;
    lease->epoch = epoch;
    lease->version++;
    lease->sent_ms = retention->running->time.now_ms;
    gossip_rpc_close(&lease->call);
    return gossip_rpc_start(retention->rpc, &lease->call);
}

static bool has_bit(const uint8_t bits[LEASE_FILES_MAX / 8], size_t i)
{
    return (bits[i / 8] >> i % 8 & 1) != 0;
}

static bool has_granted_all(const struct opened_lease *lease, const struct gossip_rpc_target *voter)
{
    if (voter == NULL || voter->answer == NULL)
        return false;
    const struct lease_answer *answer = voter->answer;
    for (size_t i = 0; i < lease->n; i++)
        if (!has_bit(answer->granted, i))
            return false;
    return true;
}

static bool is_complete(const struct opened_lease *lease)
{
    for (size_t i = 0; i < lease->call.n; i++)
        if (!has_granted_all(lease, &lease->call.targets[i]))
            return false;
    return true;
}

/* What the answers so far say of the file at position i. A grant overrides pending, and pending overrides a refusal. */
static enum gossip_open_state judge_file(const struct opened_lease *lease, size_t i)
{
    bool is_answered = false, is_pending = false;

    for (size_t k = 0; k < lease->call.n; k++) {
        const struct lease_answer *answer = lease->call.targets[k].answer;
        if (answer == NULL)
            continue;
        if (has_bit(answer->granted, i))
            return GOSSIP_OPEN_LEASED;
        is_answered = true;
        is_pending = is_pending || has_bit(answer->pending, i);
    }

    /* Another voter may yet grant the file, and a node that is cut off has learned nothing. */
    if (lease->call.awaited_n > 0 || !is_answered)
        return lease->files[i]->state;
    return is_pending ? GOSSIP_OPEN_UNLEASED : GOSSIP_OPEN_REFUSED;
}

static void review_files(struct opened_lease *lease)
{
    for (size_t i = 0; i < lease->n; i++)
        lease->files[i]->state = judge_file(lease, i);
}

static void free_lease(struct gossip_open_files *opened, struct opened_lease *lease)
{
    replica_list_remove(&opened->leases, &lease->link);
    gossip_rpc_close(&lease->call);
    free(lease);
}

/* A voter that misses a release ends the lease when its term is over. */
static int tend_lease(struct gossip_retention *retention, struct opened_lease *lease, uint64_t now_ms)
{
    if (lease->is_changed || lease->epoch != epoch_of(retention, lease))
        return send_lease(retention, lease);
    if (gossip_rpc_is_running(&lease->call))
        return 0;
    if (lease->n == 0) {
        if (!lease->is_broken || lease->is_announced || now_ms >= lease->sent_ms + LEASE_RENEW_MS)
            free_lease(&retention->opened, lease);
        return 0;
    }
    if (is_complete(lease))
        lease->retry_ms = RETRY_MS / 2;
    else if (!REPLICA_MUTANT(LEASE_AWAITS_SILENT_VOTER))
        review_files(lease); /* The call may have ended by a voter's silence, and not by its answer. */
    return now_ms >= lease->sent_ms + (is_complete(lease) ? LEASE_RENEW_MS : lease->retry_ms) &&
                   !REPLICA_MUTANT(LEASE_WITHOUT_RENEWAL)
               ? send_lease(retention, lease)
               : 0;
}

/* Scans */

static int scan_opened(struct gossip_retention *retention, bool takes_all)
{
    struct gossip_open_files *opened = &retention->opened;
    int rv = 0;
    if (opened->list == NULL)
        return 0;
    opened->scans++;
    opened->excess = 0;
    count_shares(opened);
    opened->list(opened->list_context, note_open, retention);
    const size_t unlisted = retention_mounted_list(&retention->mounted, note_open, retention);
    opened->excess += unlisted;
    REPLICA_TABLE_EACH (struct opened_file, file, &opened->files, slot)
        if (file->last_scan != opened->scans)
            remove_opened(opened, file);
    REPLICA_TABLE_EACH (struct opened_file, file, &opened->files, slot)
        if (file->lease == NULL && file->state != GOSSIP_OPEN_BROKEN &&
            (takes_all || file->first_scan != opened->scans))
            join_lease(retention, file);
    REPLICA_LIST_EACH (struct opened_lease, lease, &opened->leases, link)
        if (rv == 0)
            rv = tend_lease(retention, lease, retention->running->time.now_ms);
    return rv;
}

/* An idle node needs no timer of its own for this, because membership has one. */
int retention_opened_continue(struct gossip_retention *retention, uint64_t now_ms,
                              struct gossip_update *update)
{
    struct gossip_open_files *opened = &retention->opened;
    int rv = 0;
    if (now_ms >= opened->scan_ms) {
        rv = scan_opened(retention, false);
        opened->scan_ms = now_ms + SCAN_MS + opened->files.n / SCAN_FILES_PER_MS;
    }
    if (opened->files.n > 0 || opened->leases.n > 0)
        gossip_update_wake(update, opened->scan_ms);
    return rv;
}

int retention_opened_flush(struct gossip_retention *retention, const struct replica_id *voter,
                           struct replica_buffer *mentions, size_t *mentions_n)
{
    int rv = REPLICA_MUTANT(FREE_BEFORE_LEASES_FLUSHED) ? 0 : scan_opened(retention, true);
    REPLICA_LIST_EACH (struct opened_lease, lease, &retention->opened.leases, link) {
        const struct gossip_rpc_target *target = gossip_rpc_find(&lease->call, voter);
        if (rv != 0 || lease->yields || target == NULL || has_granted_all(lease, target))
            continue;
        if (lease->sent_ms != retention->running->time.now_ms)
            rv = send_lease(retention, lease);
        const struct lease_mention mention = {lease->call.volume, gossip_rpc_number(&lease->call),
                                              lease->version};
        REPLICA_ENCODE(mentions, leased_wire_mention, &mention);
        ++*mentions_n;
    }
    return mentions->failed ? REPLICA_E_NOMEM : rv;
}

int retention_opened_leave(struct gossip_retention *retention)
{
    return scan_opened(retention, true);
}

/* Answers */

/* The files stay without a lease until they are closed. */
static int give_up_lease(struct gossip_retention *retention, struct opened_lease *lease)
{
    for (; lease->n > 0; lease->n--) {
        lease->files[lease->n - 1]->state = GOSSIP_OPEN_BROKEN;
        lease->files[lease->n - 1]->lease = NULL;
    }
    lease->is_broken = lease->is_changed = true;
    return send_lease(retention, lease);
}

/* A voter also says this unasked, so it counts for any version, and after the call has ended. */
static int note_broken(struct gossip_retention *retention, const struct gossip_principal *from, uint64_t id)
{
    REPLICA_LIST_EACH (struct opened_lease, lease, &retention->opened.leases, link)
        if (gossip_rpc_number(&lease->call) == id && !lease->is_broken &&
            gossip_rpc_permits(retention->rpc, from, &lease->call.volume, GOSSIP_RPC_HAS_SEAT))
            return give_up_lease(retention, lease);
    return 0;
}

int retention_opened_receive(void *context, const struct gossip_message *message,
                             struct gossip_update *update)
{
    struct gossip_retention *retention = context;
    const struct replica_id *from = &message->from->store;
    struct lease_answer answer;
    (void)update;
    if (REPLICA_DECODE(message->payload, message->size, leased_wire_answer, &answer) != 0)
        return REPLICA_E_MALFORMED;
    int rv = answer.is_broken ? note_broken(retention, message->from, answer.id) : 0;
    struct opened_lease *lease =
        (struct opened_lease *)gossip_rpc_match(retention->rpc, &LEASE, gossip_rpc_id(answer.id), from);
    if (rv != 0 || lease == NULL || answer.version != lease->version)
        return rv;
    rv = gossip_rpc_accept_copy(&lease->call, from, &answer, sizeof answer);
    review_files(lease);
    return rv;
}

/* What others read */

bool retention_opened_is_copy(const struct gossip_retention *retention,
                              const struct replica_content_id *content)
{
    REPLICA_TABLE_MATCHES (struct opened_file, file, &retention->opened.files, slot,
                           hash_of(retention, content))
        if (file->state == GOSSIP_OPEN_LEASED && replica_content_id_equal(&file->open.content, content))
            return true;
    return false;
}

bool retention_opened_has(const struct gossip_retention *retention, const struct replica_content_id *content)
{
    REPLICA_TABLE_MATCHES (struct opened_file, file, &retention->opened.files, slot,
                           hash_of(retention, content))
        if (!file->open.yields && replica_content_id_equal(&file->open.content, content))
            return true;
    return false;
}

static bool may_be_leased(const struct opened_file *file)
{
    return file != NULL && (file->state == GOSSIP_OPEN_UNLEASED || file->state == GOSSIP_OPEN_LEASED);
}

/* A program reads a mount's file before the next scan has found it open. */
bool retention_opened_may_read(const struct gossip_retention *retention, const struct replica_id *volume,
                               const struct replica_content_id *content)
{
    return may_be_leased(find_opened(retention, volume, content, false)) ||
           may_be_leased(find_opened(retention, volume, content, true));
}

enum gossip_open_state retention_opened_state(const struct gossip_retention *retention,
                                              const struct replica_id *volume,
                                              const struct replica_content_id *content)
{
    const struct opened_file *file = find_opened(retention, volume, content, false);
    return file == NULL ? GOSSIP_OPEN_UNLEASED : file->state;
}

bool retention_opened_take_broken(struct gossip_open_files *opened, struct replica_id *ret_volume)
{
    bool is_found = false;
    REPLICA_LIST_EACH (struct opened_lease, lease, &opened->leases, link)
        if (lease->is_broken && !lease->is_announced &&
            (!is_found || replica_id_equal(&lease->call.volume, ret_volume))) {
            *ret_volume = lease->call.volume;
            lease->is_announced = is_found = true;
        }
    return is_found;
}

void retention_opened_close(struct gossip_open_files *opened)
{
    REPLICA_LIST_EACH (struct opened_lease, lease, &opened->leases, link)
        free_lease(opened, lease);
    REPLICA_TABLE_EACH (struct opened_file, file, &opened->files, slot) {
        replica_table_remove(&opened->files, &file->slot);
        free(file);
    }
    replica_table_close(&opened->files);
    free(opened->owners);
}
