/* The voter's side of leases on open files. A lease ends only when its holder releases it, its term runs out, or an operator
 * breaks it. Membership plays no part, because a node that is restarting or cut off looks dead.
 *
 * Terms run on a clock that stops while this node does, so that holders can renew after the voter's own outage. A renewal
 * that changes nothing is not written. A released lease stays in memory for a while, so that a delayed list cannot revive it. */
#include "retention/retention.h"

#include "replica/array.h"
#include "replica/mutant.h"
#include "replica/origin.h"
#include "replica/scan.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define TICK_MS     1000
#define PAUSE_MS    10000 /* Of a longer time between two ticks, only this much counts. */
#define RELEASED_MS 10000
#define NOTICES_MAX                                                                                          \
    10 /* of a broken lease, one in each tick. Afterwards the holder learns it when it renews. */

#define KEY_PREFIX "Ol"
#define KEY_SIZE   (2 + 2 * REPLICA_ID_SIZE + 8)

/* The table */

int retention_leased_compare(const struct lease_key *one, const struct lease_key *two)
{
    int order = replica_id_compare(&one->volume, &two->volume);
    if (order == 0)
        order = replica_id_compare(&one->holder, &two->holder);
    return order != 0 ? order : (one->id > two->id) - (one->id < two->id);
}

static int compare_keys(const void *key, const void *item)
{
    return retention_leased_compare(key, &(*(struct lease *const *)item)->key);
}

static bool find_index(const struct retention_leased *leased, const struct lease_key *key, size_t *ret_at)
{
    return replica_array_find(leased->leases, leased->n, sizeof(struct lease *), key, compare_keys, ret_at);
}

static bool has_room(const struct retention_leased *leased, const struct lease_owner *owner)
{
    size_t of_holder = 0, of_tenant = 0;
    for (size_t i = 0; i < leased->n; i++) {
        of_holder += replica_id_equal(&leased->leases[i]->owner.store, &owner->store);
        of_tenant += replica_id_equal(&leased->leases[i]->owner.tenant, &owner->tenant);
    }
    return leased->n < LEASES_MAX && of_holder < HOLDER_LEASES_MAX &&
           (of_tenant < TENANT_LEASES_MAX || replica_id_is_zero(&owner->tenant));
}

/* Errors: NOSPACE (only if is_limited), NOMEM. */
static int find_or_add(struct retention_leased *leased, const struct lease_owner *owner,
                       const struct lease_list *list, bool is_limited, struct lease **ret_lease)
{
    const struct lease_key key = {list->volume, owner->store, list->id};
    size_t at;
    if (!find_index(leased, &key, &at)) {
        if (is_limited && !has_room(leased, owner))
            return REPLICA_E_NOSPACE;
        struct lease *lease = calloc(1, sizeof *lease);
        if (lease == NULL || replica_array_insert(&leased->leases, &leased->n, &leased->capacity,
                                                  sizeof(struct lease *), at, &lease) != 0) {
            free(lease);
            return REPLICA_E_NOMEM;
        }
        *lease = (struct lease){.key = key, .owner = *owner, .yields = list->yields};
    }
    *ret_lease = leased->leases[at];
    return 0;
}

static void describe_lease(const struct lease *lease, struct lease_record *record)
{
    *record = (struct lease_record){.owner = lease->owner,
                                    .list = {.volume = lease->key.volume,
                                             .id = lease->key.id,
                                             .version = lease->version,
                                             .term_ms = lease->term_ms,
                                             .n = lease->n,
                                             .yields = lease->yields},
                                    .is_broken = lease->is_broken};
    for (size_t i = 0; i < lease->n; i++)
        record->list.contents[i] = lease->files[i]->content;
}

static void write_lease(const struct lease *lease, struct gossip_update *update)
{
    uint8_t key[KEY_SIZE] = KEY_PREFIX;
    struct lease_record record;
    memcpy(key + 2, lease->key.volume.bytes, REPLICA_ID_SIZE);
    memcpy(key + 2 + REPLICA_ID_SIZE, lease->key.holder.bytes, REPLICA_ID_SIZE);
    replica_u64_encode(lease->key.id, key + 2 + 2 * REPLICA_ID_SIZE);
    describe_lease(lease, &record);
    if ((lease->n > 0 || lease->is_broken) && !REPLICA_MUTANT(LEASE_IN_MEMORY_ONLY))
        RECORD_PUT(update, key, sizeof key, leased_wire_record, &record);
    else
        replica_kv_batch_delete(&update->log, key, sizeof key);
}

static void release_file(struct gossip_retention *retention, const struct lease *lease,
                         struct leased_file *file, struct gossip_update *update)
{
    if (!lease->yields) {
        assert(file->firm_n > 0);
        file->firm_n--;
    }
    retention_leased_files_release(retention, file, update);
}

static void release_files(struct gossip_retention *retention, const struct lease *lease,
                          struct gossip_update *update)
{
    for (size_t i = 0; i < lease->n; i++)
        release_file(retention, lease, lease->files[i], update);
}

static void empty_lease(struct gossip_retention *retention, struct lease *lease, bool is_broken,
                        struct gossip_update *update)
{
    const bool is_changed = lease->n > 0 || lease->is_broken != is_broken;
    release_files(retention, lease, update);
    lease->n = 0;
    lease->is_broken = is_broken;
    if (is_changed)
        write_lease(lease, update);
}

/* Errors: NOSPACE (the lease or the table of files is full), NOMEM. */
static int add_file(struct gossip_retention *retention, struct lease *lease,
                    const struct replica_content_id *content)
{
    if (lease->n == LEASE_FILES_MAX)
        return REPLICA_E_NOSPACE;
    struct leased_file **files = realloc(lease->files, (lease->n + 1) * sizeof(struct leased_file *));
    if (files == NULL)
        return REPLICA_E_NOMEM;
    lease->files = files;
    const int rv = retention_leased_files_take(retention, &lease->key.volume, content, &files[lease->n]);
    if (rv != 0)
        return rv;
    if (!lease->yields)
        files[lease->n]->firm_n++;
    lease->n++;
    return 0;
}

static int load_lease(struct gossip_retention *retention, const uint8_t *value, size_t n)
{
    struct lease_record record;
    struct lease *lease;
    if (REPLICA_DECODE(value, n, leased_wire_record, &record) != 0)
        return REPLICA_E_CORRUPT;
    int rv = find_or_add(&retention->leased, &record.owner, &record.list, false, &lease);
    if (rv != 0)
        return rv;
    lease->version = record.list.version;
    lease->end_ms = lease->term_ms = record.list.term_ms;
    lease->is_broken = record.is_broken;
    for (size_t i = 0; rv == 0 && i < record.list.n; i++)
        rv = add_file(retention, lease, &record.list.contents[i]);
    return rv == REPLICA_E_NOSPACE ? 0 : rv;
}

int retention_leased_load(struct gossip_retention *retention, uint64_t seed)
{
    struct replica_scan scan = REPLICA_SCAN(retention->log, KEY_PREFIX, 2);
    retention->leased.seed = seed;
    while (replica_scan_next(&scan))
        scan.rv = load_lease(retention, scan.value, scan.value_n);
    const int rv = replica_scan_end(&scan);
    return rv != 0 ? rv : retention_leased_files_load_paths(retention);
}

void retention_leased_close(struct retention_leased *leased)
{
    for (size_t i = 0; i < leased->n; i++) {
        free(leased->leases[i]->files);
        free(leased->leases[i]);
    }
    free(leased->leases);
    retention_leased_files_close(leased);
    retention_handover_close(leased);
}

/* Terms */

static void notify_holder(const struct gossip_retention *retention, struct lease *lease,
                          struct gossip_update *update)
{
    const struct lease_answer notice = {.id = lease->key.id, .version = lease->version, .is_broken = true};
    if (lease->notices == 0 || !gossip_member_is_alive(retention->member, &lease->key.holder) ||
        REPLICA_MUTANT(LEASE_BROKEN_IN_SILENCE))
        return;
    lease->notices--;
    GOSSIP_RPC_SEND(update, &lease->key.holder, GOSSIP_MODULE_REPLICATION, MESSAGE_LEASED, leased_wire_answer,
                    &notice, true);
}

static void end_overdue(struct gossip_retention *retention, struct gossip_update *update)
{
    struct retention_leased *leased = &retention->leased;
    size_t kept = 0;
    for (size_t i = 0; i < leased->n; i++) {
        struct lease *lease = leased->leases[i];
        if ((leased->clock_ms < lease->end_ms || REPLICA_MUTANT(LEASE_WITHOUT_END)) &&
            attached_volume_find(retention->table, &lease->key.volume) != NULL) {
            leased->leases[kept++] = lease;
            notify_holder(retention, lease, update);
            continue;
        }
        empty_lease(retention, lease, false, update);
        free(lease->files);
        free(lease);
    }
    leased->n = kept;
}

int retention_leased_continue(struct gossip_retention *retention, uint64_t now_ms,
                              struct gossip_update *update)
{
    struct retention_leased *leased = &retention->leased;
    if (now_ms >= leased->ticked_ms + TICK_MS) {
        const uint64_t elapsed_ms = leased->ticked_ms == 0 ? 0 : now_ms - leased->ticked_ms;
        leased->clock_ms +=
            elapsed_ms < PAUSE_MS || REPLICA_MUTANT(LEASE_ENDS_IN_A_PAUSE) ? elapsed_ms : PAUSE_MS;
        leased->ticked_ms = now_ms;
        end_overdue(retention, update);
    }
    if (leased->n > 0)
        gossip_update_wake(update, leased->ticked_ms + TICK_MS);
    return retention_leased_files_tend(retention, now_ms, update);
}

/* Granting */

static bool accepts(const struct gossip_retention *retention, const struct gossip_principal *from,
                    const struct replica_id *volume)
{
    return gossip_control_has_seat(retention->control, volume, &retention->self) &&
           attached_volume_find(retention->table, volume) != NULL &&
           gossip_rpc_permits(retention->rpc, from, volume, GOSSIP_RPC_MAY_READ);
}

/* A file that was opened just before its version expired still has its data here. No record tells whether that data belongs
 * to another volume, or to a purged file. */
static bool may_rescue(const struct gossip_retention *retention, const struct gossip_principal *from,
                       const struct replica_id *volume, const struct replica_content_id *content)
{
    const struct replica_purge_state *purges =
        replica_purge_state(attached_volume_replica(retention->table, volume));
    return (from->every_volume || REPLICA_MUTANT(LEASE_OF_FOREIGN_DATA)) && purges->records_n == 0 &&
           !replica_contents_origin_is(content) && !purges->is_due &&
           replica_contents_state(retention->contents, content) >= REPLICA_CONTENTS_FILLED;
}

/* Errors: DENIED, and those of add_file. */
static int grant_file(struct gossip_retention *retention, const struct gossip_principal *from,
                      struct lease *lease, const struct replica_content_id *content,
                      struct gossip_update *update)
{
    const struct replica_id *volume = &lease->key.volume;
    const struct leased_file *known = retention_leased_files_find(retention, volume, content);
    bool refers = known != NULL;
    if (known == NULL) {
        const int rv = retention_reasons_refer(retention, volume, content, &refers);
        update->reads += 4;
        if (rv != 0)
            return rv;
    }
    return (known != NULL ? !known->is_purged : refers || may_rescue(retention, from, volume, content))
               ? add_file(retention, lease, content)
               : REPLICA_E_DENIED;
}

/* Answers for the content at position i of the list, which has joined the lease.
 *
 * A grant lets the holder evict its copy. That copy may be the last one, if the voters have lost the data or know it only
 * from a proposal. A refusal tells the holder that the file may have been purged, so it fetches no more of it. A voter that
 * is still looking for the data can say neither. Errors: CORRUPT, IO, NOMEM. */
static int answer_file(const struct gossip_retention *retention, const struct leased_file *file, size_t i,
                       struct lease_answer *answer, struct gossip_update *update)
{
    const uint8_t bit = (uint8_t)(1 << i % 8);
    bool may_confirm;

    const int rv = retention_leased_files_may_confirm(retention, file, update, &may_confirm);
    if (rv != 0)
        return rv;

    if (may_confirm || REPLICA_MUTANT(LEASE_OF_LOST_DATA))
        answer->granted[i / 8] |= bit;
    else if (!file->is_lacking && !REPLICA_MUTANT(LEASE_REFUSED_EARLY))
        answer->pending[i / 8] |= bit;
    return 0;
}

/* The former files are released last, because their lease may be all that still references them. */
static int replace_files(struct gossip_retention *retention, const struct gossip_principal *from,
                         struct lease *lease, const struct lease_list *list, struct lease_answer *answer,
                         struct gossip_update *update)
{
    const struct lease before = *lease;
    int rv = 0;
    lease->files = NULL;
    lease->n = 0;
    lease->yields = list->yields; /* A voter of 0.5 hands every lease over as a firm one. */
    for (size_t i = 0; rv == 0 && i < list->n; i++) {
        rv = grant_file(retention, from, lease, &list->contents[i], update);
        if (rv == 0)
            rv = answer_file(retention, lease->files[lease->n - 1], i, answer, update);
        rv = rv == REPLICA_E_DENIED || rv == REPLICA_E_NOSPACE ? 0 : rv;
    }
    lease->term_ms = list->term_ms;
    if (lease->n != before.n ||
        (lease->n > 0 && (lease->term_ms != before.term_ms || lease->yields != before.yields ||
                          memcmp(lease->files, before.files, lease->n * sizeof(struct leased_file *)) != 0)))
        write_lease(lease, update);
    release_files(retention, &before, update);
    free(before.files);
    return rv;
}

int retention_leased_receive(void *context, const struct gossip_message *message,
                             struct gossip_update *update)
{
    struct gossip_retention *retention = context;
    const struct gossip_principal *from = message->from;
    struct lease_owner owner = {.store = from->store, .tenant = from->tenant};
    struct lease_list list;
    struct lease *lease;
    if (REPLICA_DECODE(message->payload, message->size, leased_wire_list, &list) != 0)
        return REPLICA_E_MALFORMED;
    if (!accepts(retention, from, &list.volume))
        return 0;
    gossip_member_name(retention->member, &from->store, owner.name);
    int rv = find_or_add(&retention->leased, &owner, &list, true, &lease);
    if (rv != 0 || list.version < lease->version)
        return rv == REPLICA_E_NOSPACE ? 0 : rv;
    struct lease_answer answer = {.id = list.id, .version = list.version, .is_broken = lease->is_broken};
    lease->version = list.version;
    lease->notices = list.n > 0 ? lease->notices : 0;
    lease->end_ms = retention->leased.clock_ms + (list.n > 0 ? list.term_ms : RELEASED_MS);
    if (!lease->is_broken)
        rv = replace_files(retention, from, lease, &list, &answer, update);
    if (rv == 0)
        GOSSIP_RPC_SEND(update, &from->store, GOSSIP_MODULE_REPLICATION, MESSAGE_LEASED, leased_wire_answer,
                        &answer, true);
    return rv;
}

bool retention_leased_has_list(const struct gossip_retention *retention, const struct gossip_principal *from,
                               const struct lease_mention *mention)
{
    const struct lease_key key = {mention->volume, from->store, mention->id};
    size_t at;
    return find_index(&retention->leased, &key, &at)
               ? retention->leased.leases[at]->version >= mention->version
               : !accepts(retention, from, &mention->volume);
}

/* Handing over */

static uint64_t left_ms(const struct retention_leased *leased, const struct lease *lease)
{
    return lease->end_ms > leased->clock_ms ? lease->end_ms - leased->clock_ms : 0;
}

void retention_leased_export(const struct gossip_retention *retention, const struct lease_key *after,
                             struct handover_answer *answer)
{
    const struct retention_leased *leased = &retention->leased;
    size_t at;
    if (find_index(leased, after, &at))
        at++;
    answer->has_lease = at < leased->n && replica_id_equal(&leased->leases[at]->key.volume, &after->volume);
    if (!answer->has_lease)
        return;
    const struct lease *lease = leased->leases[at];
    describe_lease(lease, &answer->lease);
    answer->lease.list.term_ms = left_ms(leased, lease);
    for (size_t i = 0; i < lease->n; i++) {
        const char *path = lease->files[i]->path != NULL ? lease->files[i]->path : "";
        answer->paths[i] = (struct lease_path){path, strlen(path), lease->files[i]->is_ambiguous};
    }
}

static bool lists_file(const struct lease *lease, const struct leased_file *file)
{
    for (size_t i = 0; i < lease->n; i++)
        if (lease->files[i] == file)
            return true;
    return false;
}

/* The holder's next list replaces the union, and may name files that this voter could not verify before. */
int retention_leased_import(struct gossip_retention *retention, const struct handover_answer *answer,
                            struct gossip_update *update)
{
    const struct lease_list *list = &answer->lease.list;
    struct lease *lease;
    int rv = find_or_add(&retention->leased, &answer->lease.owner, list, true, &lease);
    if (rv != 0 || lease->is_broken)
        return rv == REPLICA_E_NOSPACE ? 0 : rv;
    if (list->version > lease->version) {
        lease->version = list->version;
        lease->term_ms = list->term_ms;
        lease->end_ms = retention->leased.clock_ms + list->term_ms;
    }
    for (size_t i = 0; rv == 0 && i < list->n; i++) {
        struct leased_file *file = retention_leased_files_find(retention, &list->volume, &list->contents[i]);
        if (!lists_file(lease, file) && (rv = add_file(retention, lease, &list->contents[i])) == 0)
            file = lease->files[lease->n - 1];
        if (rv == 0 && (answer->paths[i].n > 0 || answer->paths[i].is_ambiguous))
            retention_leased_files_note_path(retention, file, answer->paths[i], update);
    }
    if (answer->lease.is_broken)
        empty_lease(retention, lease, true, update);
    write_lease(lease, update);
    return rv == REPLICA_E_NOSPACE ? 0 : rv;
}

/* Early ends */

uint64_t retention_leased_break(struct gossip_retention *retention, const struct replica_id *volume,
                                const char *holder, struct gossip_update *update)
{
    uint64_t broken = 0;
    for (size_t i = 0; i < retention->leased.n; i++) {
        struct lease *lease = retention->leased.leases[i];
        char id[GOSSIP_NAME_MAX + 1];
        replica_id_format(&lease->key.holder, id);
        if (!replica_id_equal(&lease->key.volume, volume) || (lease->n == 0 && !lease->is_broken) ||
            (strcmp(holder, lease->owner.name) != 0 && strcmp(holder, id) != 0))
            continue;
        lease->notices = lease->is_broken ? lease->notices : NOTICES_MAX;
        empty_lease(retention, lease, true, update);
        notify_holder(retention, lease, update);
        broken++;
    }
    return broken;
}

static void remove_yielded(struct gossip_retention *retention, struct gossip_update *update)
{
    for (size_t i = 0; i < retention->leased.n; i++) {
        struct lease *lease = retention->leased.leases[i];
        const size_t n = lease->n;

        if (!lease->yields)
            continue;

        lease->n = 0;
        for (size_t k = 0; k < n; k++) {
            struct leased_file *file = lease->files[k];
            if (file->is_yielded)
                release_file(retention, lease, file, update);
            else
                lease->files[lease->n++] = file;
        }
        if (lease->n != n)
            write_lease(lease, update);
    }
}

/* Whether ending the file's leases would free space on this voter. */
static bool may_yield(const struct gossip_retention *retention, const struct leased_file *file)
{
    if (!file->is_expired ||
        replica_contents_state(retention->contents, &file->content) == REPLICA_CONTENTS_ABSENT)
        return false;
    return !retention_leased_files_is_firm(retention, &file->content);
}

bool retention_leased_yield(struct gossip_retention *retention, uint64_t bytes, uint64_t other_bytes,
                            struct gossip_update *update)
{
    uint64_t available = 0, taken = 0;

    /* A snapshot is not given up for a commit that would be refused anyway. */
    REPLICA_TABLE_EACH (struct leased_file, file, &retention->leased.files, slot)
        if (may_yield(retention, file))
            available += file->content.length;
    if (available == 0 || available + other_bytes < bytes || REPLICA_MUTANT(MOUNT_LEASES_NEVER_YIELD))
        return false;

    REPLICA_TABLE_EACH (struct leased_file, file, &retention->leased.files, slot) {
        if (taken > 0 && taken + other_bytes >= bytes)
            break;
        if (may_yield(retention, file)) {
            file->is_yielded = true;
            taken += file->content.length;
        }
    }
    remove_yielded(retention, update);
    return true;
}

void retention_leased_yield_content(struct gossip_retention *retention, const struct replica_id *volume,
                                    const struct replica_content_id *content, struct gossip_update *update)
{
    struct leased_file *file = retention_leased_files_find(retention, volume, content);

    if (file == NULL || file->firm_n > 0)
        return;
    file->is_yielded = true;
    remove_yielded(retention, update);
}

static int purge_lease(struct gossip_retention *retention, const struct replica_id *volume,
                       const struct replica_purge_pass *pass, struct lease *lease,
                       struct gossip_update *update)
{
    const size_t n = lease->n;
    int rv = 0;
    lease->n = 0;
    for (size_t i = 0; i < n; i++) {
        struct leased_file *file = lease->files[i];
        if (rv == 0)
            rv = retention_leased_files_judge(retention, volume, pass, file, update);
        if (file->is_purged)
            release_file(retention, lease, file, update);
        else
            lease->files[lease->n++] = file;
    }
    if (lease->n != n)
        write_lease(lease, update);
    return rv;
}

/* A renewal between two steps can copy a file that has not been judged into a lease that has. The walk ends only when no
 * purged file is left, and such a file stays marked. */
int retention_leased_purge(struct gossip_retention *retention, const struct replica_id *volume,
                           const struct replica_purge_pass *pass, struct lease_key *position,
                           struct gossip_update *update)
{
    struct retention_leased *leased = &retention->leased;
    size_t at;
    if (REPLICA_MUTANT(PURGE_SPARES_LEASES))
        return 0;
    for ((void)find_index(leased, position, &at); at < leased->n; at++) {
        *position = leased->leases[at]->key;
        if (update->reads >= GOSSIP_STEP_READS_MAX / 2)
            return REPLICA_E_AGAIN;
        const int rv = purge_lease(retention, volume, pass, leased->leases[at], update);
        if (rv != 0)
            return rv;
    }
    *position = (struct lease_key){.id = 0};
    REPLICA_TABLE_EACH (struct leased_file, file, &leased->files, slot)
        if (file->is_purged)
            return REPLICA_E_AGAIN;
    return 0;
}

/* Reports */

static void name_file(const struct gossip_retention *retention, const struct leased_file *file,
                      char ret_path[GOSSIP_SPACE_PATH_SIZE])
{
    const struct replica_volume *volume = attached_volume_replica(retention->table, &file->volume);
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path = {"", 0}, below;
    struct replica_id tree;
    if (file->path != NULL)
        path = (struct replica_path){file->path, strlen(file->path)};
    else if (volume != NULL &&
             replica_map_reference_any_name(replica_volume_map(volume), &file->content, text) == 0)
        path = (struct replica_path){text, strlen(text)};
    if (replica_tag_of_tree(path, &tree, &below))
        path = below;
    const size_t n = path.size < GOSSIP_SPACE_PATH_SIZE - 4 ? path.size : GOSSIP_SPACE_PATH_SIZE - 4;
    snprintf(ret_path, GOSSIP_SPACE_PATH_SIZE, "%s%.*s",
             n == 0          ? ""
             : n < path.size ? "..."
                             : "/",
             (int)n, n == 0 ? "" : path.text + (path.size - n));
}

void retention_leased_blame(const struct gossip_retention *retention, const struct replica_id *only,
                            const struct replica_content_id *versioned, struct gossip_space_holders *holders)
{
    const struct retention_leased *leased = &retention->leased;
    const struct leased_file *largest =
        versioned == NULL ? NULL : retention_leased_files_find(retention, only, versioned);
    if (largest != NULL && holders->leased.bytes < largest->content.length) /* Only a deleted tag had it. */
        holders->leased.bytes = largest->content.length;
    REPLICA_TABLE_EACH (struct leased_file, file, &leased->files, slot) {
        if (!file->is_expired || file->firm_n == 0 ||
            (only != NULL && !replica_id_equal(only, &file->volume)) ||
            replica_contents_state(retention->contents, &file->content) == REPLICA_CONTENTS_ABSENT)
            continue;
        holders->leased.bytes += file->content.length;
        if (largest == NULL || file->content.length > largest->content.length)
            largest = file;
    }
    if (largest == NULL)
        holders->leased.bytes = 0;
    for (size_t i = 0; largest != NULL && i < leased->n; i++) {
        if (leased->leases[i]->yields || !lists_file(leased->leases[i], largest))
            continue;
        const struct gossip_volume *volume = gossip_control_volume(retention->control, &largest->volume);
        holders->leased.volume = largest->volume;
        snprintf(holders->leased.volume_name, sizeof holders->leased.volume_name, "%s",
                 volume == NULL ? "" : volume->name);
        memcpy(holders->leased.node, leased->leases[i]->owner.name, sizeof holders->leased.node);
        name_file(retention, largest, holders->leased.path);
        return;
    }
}
