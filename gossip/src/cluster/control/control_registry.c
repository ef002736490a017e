/* The registry: volumes by id and by name, the outcomes of recent proposals, and both on disk.
 *
 * Keys: 'V' 's' → index, term, forgotten, the ring's two counters, and the log's members; 'V' 'v' id → a
 * volume; 'V' 'o' slot → an outcome; 'V' 'c' → the features of the version that wrote it, and `complete`. */
#include "cluster/control/control_registry.h"
#include "replica/array.h"
#include "replica/mutant.h"
#include "replica/scan.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

void control_registry_close(struct control_registry *registry)
{
    for (size_t i = 0; i < registry->n; i++)
        free(registry->by_id[i]);
    free(registry->by_id);
    free(registry->by_name);
    free(registry->outcomes);
    memset(registry, 0, sizeof *registry);
}

struct name_key {
    bool is_freed;
    const char *name;
    bool deleted;
    const struct replica_id *id; /* NULL: any */
};

/* Order in by_name. At most one of a name is live, so the live one is found by (name, live). */
static int compare_names(const struct gossip_volume *volume, const struct name_key *key)
{
    int rv = (int)control_record_is_freed(volume) - (int)key->is_freed;
    if (rv == 0)
        rv = strcmp(volume->name, key->name);
    if (rv == 0)
        rv = (int)volume->deleted - (int)key->deleted;
    return rv != 0 || key->id == NULL ? rv : replica_id_compare(&volume->id, key->id);
}

static struct name_key key_of(const struct gossip_volume *volume)
{
    return (struct name_key){control_record_is_freed(volume), volume->name, volume->deleted, &volume->id};
}

static int compare_id_key(const void *id, const void *item)
{
    return replica_id_compare(id, &(*(struct gossip_volume *const *)item)->id);
}

static int compare_name_key(const void *wanted, const void *item)
{
    return -compare_names(*(struct gossip_volume *const *)item, wanted);
}

static size_t place_of_id(const struct control_registry *registry, const struct replica_id *id)
{
    return replica_array_lower_bound(registry->by_id, registry->n, sizeof registry->by_id[0], id,
                                     compare_id_key);
}

/* Among the first n. */
static size_t place_of_name(const struct control_registry *registry, size_t n, struct name_key key)
{
    return replica_array_lower_bound(registry->by_name, n, sizeof registry->by_name[0], &key,
                                     compare_name_key);
}

struct gossip_volume *control_registry_find(const struct control_registry *registry,
                                            const struct replica_id *id)
{
    size_t at = place_of_id(registry, id);
    return at < registry->n && replica_id_equal(&registry->by_id[at]->id, id) ? registry->by_id[at] : NULL;
}

struct gossip_volume *control_registry_find_name(const struct control_registry *registry, const char *name)
{
    const struct name_key key = {.name = name};
    size_t at = place_of_name(registry, registry->n, key);
    return at < registry->n && compare_names(registry->by_name[at], &key) == 0 ? registry->by_name[at] : NULL;
}

struct gossip_volume *control_registry_find_deleted(const struct control_registry *registry, const char *name)
{
    const struct name_key key = {.name = name, .deleted = true};
    struct gossip_volume *found = NULL;
    for (size_t at = place_of_name(registry, registry->n, key);
         at < registry->n && compare_names(registry->by_name[at], &key) == 0; at++)
        if (found == NULL || registry->by_name[at]->index > found->index)
            found = registry->by_name[at];
    return found;
}

size_t control_registry_count_unfreed(const struct control_registry *registry)
{
    /* Loops over all volumes ask in each iteration, and most registries have no freed volume. */
    if (registry->n == 0 || !control_record_is_freed(registry->by_name[registry->n - 1]))
        return registry->n;

    return place_of_name(registry, registry->n, (struct name_key){.is_freed = true, .name = ""});
}

static void move_in(struct gossip_volume **list, size_t n, size_t at, struct gossip_volume *volume)
{
    assert(at <= n);
    memmove(&list[at + 1], &list[at], (n - at) * sizeof list[0]);
    list[at] = volume;
}

static void move_out(struct gossip_volume **list, size_t n, size_t at)
{
    replica_array_remove(list, &n, sizeof list[0], at);
}

static int grow(struct control_registry *registry)
{
    size_t capacity = registry->capacity == 0 ? 16 : registry->capacity * 2;
    struct gossip_volume **list;
    if (registry->n < registry->capacity)
        return 0;
    list = reallocarray(registry->by_id, capacity, sizeof list[0]);
    if (list == NULL)
        return REPLICA_E_NOMEM;
    registry->by_id = list;
    list = reallocarray(registry->by_name, capacity, sizeof list[0]);
    if (list == NULL)
        return REPLICA_E_NOMEM;
    registry->by_name = list;
    registry->capacity = capacity;
    return 0;
}

static size_t place_in_names(const struct control_registry *registry, const struct gossip_volume *volume)
{
    return place_of_name(registry, registry->n, key_of(volume));
}

int control_registry_put(struct control_registry *registry, const struct gossip_volume *volume)
{
    struct gossip_volume *known = control_registry_find(registry, &volume->id), copy = *volume;
    size_t at;
    if (known != NULL) { /* its place among the names may change */
        move_out(registry->by_name, registry->n, place_in_names(registry, known));
        *known = copy;
        registry->recent[registry->changes++ % CONTROL_RECENT_MAX] = known;
        at = place_of_name(registry, registry->n - 1, key_of(known));
        move_in(registry->by_name, registry->n - 1, at, known);
        return 0;
    }
    if (grow(registry) != 0 || (known = malloc(sizeof *known)) == NULL)
        return REPLICA_E_NOMEM;
    *known = copy;
    move_in(registry->by_name, registry->n, place_in_names(registry, known), known);
    move_in(registry->by_id, registry->n, place_of_id(registry, &known->id), known);
    registry->n++;
    registry->recent[registry->changes++ % CONTROL_RECENT_MAX] = known;
    return 0;
}

void control_registry_remove(struct control_registry *registry, const struct replica_id *id)
{
    struct gossip_volume *volume = control_registry_find(registry, id);
    if (volume == NULL)
        return;
    move_out(registry->by_name, registry->n, place_in_names(registry, volume));
    move_out(registry->by_id, registry->n, place_of_id(registry, id));
    registry->n--;
    free(volume);
    control_registry_change_all(registry);
}

void control_registry_change_all(struct control_registry *registry)
{
    registry->changes += CONTROL_RECENT_MAX + 1;
}

const struct control_outcome *control_registry_outcome(const struct control_registry *registry,
                                                       const struct replica_id *id)
{
    for (size_t i = 0; i < registry->outcomes_n && !REPLICA_MUTANT(APPLY_PROPOSAL_TWICE); i++)
        if (replica_id_equal(&registry->outcomes[i].id, id))
            return &registry->outcomes[i];
    return NULL;
}

const struct control_outcome *control_registry_outcome_at(const struct control_registry *registry,
                                                          size_t position)
{
    assert(position < registry->outcomes_n);
    return &registry->outcomes[(registry->outcomes_next + position) % registry->outcomes_n];
}

int control_registry_reserve(struct control_registry *registry, size_t n)
{
    int rv = 0;
    while (rv == 0 && registry->outcomes_capacity < n)
        rv = replica_grow(&registry->outcomes, registry->outcomes_capacity, &registry->outcomes_capacity,
                          sizeof *registry->outcomes);
    return rv;
}

int control_registry_remember(struct control_registry *registry, const struct control_outcome *outcome,
                              size_t *ret_slot)
{
    size_t at = registry->outcomes_next;
    struct control_outcome *slot;
    assert(at < CONTROL_OUTCOMES_MAX);
    if (control_registry_reserve(registry, at + 1) != 0)
        return REPLICA_E_NOMEM;
    slot = &registry->outcomes[at];
    if (registry->outcomes_n == CONTROL_OUTCOMES_MAX)
        registry->forgotten = slot->index > registry->forgotten ? slot->index : registry->forgotten;
    else
        registry->outcomes_n++;
    *slot = *outcome;
    registry->outcomes_next = (at + 1) % CONTROL_OUTCOMES_MAX;
    *ret_slot = at;
    return 0;
}

/* On disk */

static void volume_key(const struct replica_id *id, uint8_t ret_key[2 + REPLICA_ID_SIZE])
{
    memcpy(ret_key, CONTROL_REGISTRY_VOLUME_PREFIX, 2);
    memcpy(ret_key + 2, id->bytes, REPLICA_ID_SIZE);
}

static void code_counters(struct replica_codec *c, struct control_registry *registry)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &registry->index, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &registry->term, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &registry->forgotten, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &registry->outcomes_n, CONTROL_OUTCOMES_MAX);
    replica_codec_uint(c, &registry->outcomes_next, CONTROL_OUTCOMES_MAX - 1);
    control_record_code_members(c, &registry->members);
    replica_codec_end_exact(c);
}

#define FEATURES_WITH_FIELDS                                                                                 \
    (GOSSIP_VOLUME_FEATURES | GOSSIP_FEATURE_ORIGINS | GOSSIP_FEATURE_QUOTAS | GOSSIP_FEATURE_POOL_PINS)

/* This has a key of its own, because older versions refuse a longer state. */
struct completeness {
    uint32_t features;
    uint64_t index;
};

static void code_completeness(struct replica_codec *c, struct completeness *complete)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &complete->features, UINT32_MAX);
    replica_codec_uint(c, &complete->index, CONTROL_NUMBER_MAX);
    replica_codec_end_exact(c);
}

void control_registry_write_volume(const struct gossip_volume *volume, struct gossip_update *update)
{
    uint8_t key[2 + REPLICA_ID_SIZE];
    volume_key(&volume->id, key);
    RECORD_PUT(update, key, sizeof key, control_record_code_volume, volume);
}

void control_registry_erase_volume(const struct replica_id *id, struct gossip_update *update)
{
    uint8_t key[2 + REPLICA_ID_SIZE];
    volume_key(id, key);
    replica_kv_batch_delete(&update->log, key, sizeof key);
}

void control_registry_write_state(const struct control_registry *registry, struct gossip_update *update)
{
    const struct completeness complete = {FEATURES_WITH_FIELDS, registry->complete};
    RECORD_PUT(update, "Vs", 2, code_counters, registry);
    RECORD_PUT(update, "Vc", 2, code_completeness, &complete);
}

void control_registry_write_outcome(const struct control_registry *registry, size_t slot,
                                    struct gossip_update *update)
{
    uint8_t key[4] = {'V', 'o', (uint8_t)(slot >> 8), (uint8_t)slot};
    RECORD_PUT(update, key, sizeof key, control_record_code_outcome, &registry->outcomes[slot]);
}

/* A version with fewer features has dropped fields from what it copied, so nothing counts as complete. */
static int load_complete(struct control_registry *registry, struct replica_kv *log)
{
    struct replica_buffer value = {0};
    struct completeness complete;
    const int rv = replica_kv_get(log, "Vc", 2, &value);
    if (rv == 0 && REPLICA_DECODE(value.data, value.size, code_completeness, &complete) == 0 &&
        complete.index <= registry->index && (FEATURES_WITH_FIELDS & ~complete.features) == 0)
        registry->complete = complete.index;
    replica_buffer_close(&value);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int load_outcomes(struct control_registry *registry, struct replica_kv *log)
{
    int rv = control_registry_reserve(registry, registry->outcomes_n);
    for (size_t slot = 0; slot < registry->outcomes_n && rv == 0; slot++) {
        uint8_t key[4] = {'V', 'o', (uint8_t)(slot >> 8), (uint8_t)slot};
        rv = RECORD_GET(log, key, sizeof key, REPLICA_E_CORRUPT, control_record_code_outcome,
                        &registry->outcomes[slot]);
    }
    return rv;
}

static int load_volume(struct control_registry *registry, const uint8_t *value, size_t n)
{
    struct gossip_volume volume;
    if (REPLICA_DECODE(value, n, control_record_code_volume, &volume) != 0)
        return REPLICA_E_CORRUPT;
    return control_registry_put(registry, &volume);
}

int control_registry_load(struct control_registry *registry, struct replica_kv *log)
{
    struct replica_scan scan = REPLICA_SCAN(log, CONTROL_REGISTRY_VOLUME_PREFIX, 2);
    int rv = RECORD_GET(log, "Vs", 2, 0, code_counters, registry);
    if (rv == 0)
        rv = load_complete(registry, log);
    if (rv == 0)
        rv = load_outcomes(registry, log);
    if (rv != 0)
        return rv;
    while (replica_scan_next(&scan))
        scan.rv = load_volume(registry, scan.value, scan.value_n);
    return replica_scan_end(&scan);
}
