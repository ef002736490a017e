/* The state machine: what an entry does to the registry. Depends on nothing but the registry and the entry,
 * so that every member comes to the same outcome. */
#include "cluster/control/control.h"
#include "cluster/control/control_origin.h"
#include "gossip/bucket_address.h"
#include "replica/mutant.h"

#include <assert.h>
#include <string.h>

struct effect {
    int code;
    struct replica_id volume; /* zero: none */
};

static void write_change(struct gossip_control *control, const struct gossip_volume *volume,
                         struct gossip_update *update)
{
    assert(volume->index == control->registry.index); /* copies ask for what changed after an index */
    if (control_registry_put(&control->registry, volume) != 0)
        update->failed = true;
    control_registry_write_volume(volume, update);
    gossip_update_note(update, GOSSIP_NOTE_VOLUME, &volume->id, NULL, NULL);
}

/* A member of 0.7 may join the log once the last pin is gone, and then takes each of these entries for a success. So a change
 * that cannot be applied counts as one too, and the members agree on the volume's index. */
static void apply_pool_change(const struct gossip_pool_change *change, struct gossip_volume *volume)
{
    (void)gossip_pool_change_apply(change, &volume->pool_pins);

    if (volume->pool_pins.size == 0)
        volume->features &= ~GOSSIP_FEATURE_POOL_PINS;
}

static void apply_settings(const struct control_proposal *proposal, struct gossip_volume *volume)
{
    const struct gossip_volume_bucket *bucket = &proposal->settings.bucket;
    volume->features |= proposal->features;
    volume->safeguards |= proposal->settings.safeguards_on;
    volume->safeguards &= ~proposal->settings.safeguards_off;
    if (bucket->address[0] != '\0' && volume->bucket.address[0] == '\0') {
        volume->bucket = *bucket;
        volume->bucket.epoch = bucket->epoch > 0 ? bucket->epoch : 1;
    }
    if (bucket->is_fenced && volume->bucket.address[0] != '\0' &&
        (bucket->epoch == 0 || bucket->epoch == volume->bucket.epoch))
        volume->bucket.is_fenced = true;
    if (proposal->settings.has_quota)
        volume->quota = proposal->settings.quota;
    if (proposal->settings.has_history)
        volume->history_ms = proposal->settings.history_ms;
    if (proposal->kind == CONTROL_SET && proposal->settings.has_frees_history)
        volume->frees_history = proposal->settings.frees_history;
    if ((proposal->features & GOSSIP_FEATURE_POOL_PINS) != 0)
        apply_pool_change(&proposal->settings.pool_change, volume);
}

/* A recovered volume is on its first voter alone. It starts in the middle of a change to all of them. */
static void let_voters_learn(struct gossip_configuration *configuration)
{
    configuration->epoch++;
    configuration->phase = GOSSIP_PHASE_LEARNING;
    configuration->next_n = configuration->voters_n;
    memcpy(configuration->next, configuration->voters, sizeof configuration->next);
    configuration->voters_n = 1;
}

static struct effect create(struct gossip_control *control, uint64_t index,
                            const struct control_proposal *proposal, struct gossip_update *update)
{
    const struct gossip_volume *existing = control_registry_find_name(&control->registry, proposal->name);
    const struct gossip_volume *owner =
        gossip_bucket_address_owner(control, proposal->settings.bucket.address);
    const struct gossip_volume *mirror = control_origin_find(&control->registry, &proposal->settings.origin);
    struct gossip_volume volume = {.version = proposal->version == 0 ? 2 : proposal->version,
                                   .id = proposal->volume,
                                   .created_ms = proposal->time_ms,
                                   .creator = proposal->creator,
                                   .voters_wanted = proposal->voters_wanted,
                                   .index = index,
                                   .history_ms = GOSSIP_HISTORY_DEFAULT,
                                   .origin = proposal->settings.origin,
                                   .frees_history = control_record_frees_history(&proposal->volume),
                                   .configuration = {.epoch = 1, .phase = GOSSIP_PHASE_FINAL, .minting = 1}};
    if (mirror != NULL)
        return (struct effect){proposal->if_missing ? 0 : REPLICA_E_EXISTS, mirror->id};
    if (existing != NULL && (!proposal->if_missing || volume.origin.kind != GOSSIP_ORIGIN_NONE))
        return (struct effect){REPLICA_E_EXISTS, existing->id};
    if (existing != NULL && proposal->version != 0 && existing->version != proposal->version)
        return (struct effect){REPLICA_E_REFUSED, existing->id};
    if (existing != NULL)
        return (struct effect){0, existing->id};
    if (owner != NULL)
        return (struct effect){REPLICA_E_REFUSED, owner->id};
    if (control->registry.n >= GOSSIP_VOLUMES_MAX || proposal->voters_n == 0 ||
        replica_id_is_zero(&proposal->volume) ||
        control_registry_find(&control->registry, &proposal->volume) != NULL)
        return (struct effect){.code = REPLICA_E_NOSPACE};
    memcpy(volume.name, proposal->name, sizeof volume.name);
    volume.configuration.voters_n = proposal->voters_n;
    memcpy(volume.configuration.voters, proposal->voters, sizeof volume.configuration.voters);
    if (proposal->settings.bucket.epoch > 1 && proposal->voters_n > 1)
        let_voters_learn(&volume.configuration);
    apply_settings(proposal, &volume);
    write_change(control, &volume, update);
    return (struct effect){0, volume.id};
}

static struct effect rename_volume(struct gossip_control *control, uint64_t index,
                                   const struct control_proposal *proposal, struct gossip_update *update)
{
    const struct gossip_volume *existing = control_registry_find_name(&control->registry, proposal->name);
    const struct gossip_volume *taken = control_registry_find_name(&control->registry, proposal->new_name);
    struct gossip_volume volume;
    if (existing == NULL)
        return (struct effect){.code = REPLICA_E_NOTFOUND};
    if (taken != NULL && taken != existing)
        return (struct effect){REPLICA_E_EXISTS, taken->id};
    volume = *existing;
    memcpy(volume.name, proposal->new_name, sizeof volume.name);
    volume.index = index;
    write_change(control, &volume, update);
    return (struct effect){0, volume.id};
}

static struct effect delete_volume(struct gossip_control *control, uint64_t index,
                                   const struct control_proposal *proposal, struct gossip_update *update)
{
    const struct gossip_volume *existing = control_registry_find_name(&control->registry, proposal->name);
    const bool erases = proposal->features != 0;
    struct gossip_volume volume;
    if (existing == NULL || (erases && !replica_id_equal(&existing->id, &proposal->volume)))
        return (struct effect){.code = REPLICA_E_NOTFOUND};
    volume = *existing;
    if (erases && volume.bucket.address[0] != '\0' && !volume.bucket.is_fenced) {
        volume.features |= GOSSIP_FEATURE_DISPOSAL;
        volume.bucket.erasure = GOSSIP_ERASURE_SCHEDULED;
    }
    volume.deleted = true;
    volume.deleted_ms = proposal->time_ms;
    volume.index = index;
    write_change(control, &volume, update);
    return (struct effect){0, volume.id};
}

static struct effect undelete_volume(struct gossip_control *control, uint64_t index,
                                     const struct control_proposal *proposal, struct gossip_update *update)
{
    const struct gossip_volume *taken = control_registry_find_name(&control->registry, proposal->name);
    const struct gossip_volume *existing = control_registry_find_deleted(&control->registry, proposal->name);
    const struct gossip_volume *owner;
    struct gossip_volume volume;
    if (existing == NULL) /* a live one needs no undeleting, and is named as what is in the way */
        return taken == NULL ? (struct effect){.code = REPLICA_E_NOTFOUND}
                             : (struct effect){REPLICA_E_EXISTS, taken->id};
    if (taken != NULL)
        return (struct effect){REPLICA_E_EXISTS, taken->id};
    if (existing->bucket.erasure == GOSSIP_ERASURE_RUNNING && !REPLICA_MUTANT(UNDELETE_WHILE_ERASING))
        return (struct effect){.code = REPLICA_E_NOTFOUND};
    owner = gossip_origin_is(existing) ? control_origin_find(&control->registry, &existing->origin)
                                       : gossip_bucket_address_owner(control, existing->bucket.address);
    if (owner != NULL && !existing->bucket.is_fenced)
        return (struct effect){REPLICA_E_REFUSED, owner->id};
    volume = *existing;
    volume.deleted = false;
    volume.deleted_ms = 0;
    volume.bucket.erasure = GOSSIP_ERASURE_NONE;
    volume.index = index;
    write_change(control, &volume, update);
    return (struct effect){0, volume.id};
}

/* Also of a deleted volume: it may come back, and its voters may not. */
static struct effect change_voters(struct gossip_control *control, uint64_t index,
                                   const struct control_proposal *proposal, struct gossip_update *update)
{
    const struct gossip_volume *existing = control_registry_find(&control->registry, &proposal->volume);
    struct gossip_configuration before;
    struct gossip_volume volume;
    if (existing == NULL || control_record_is_freed(existing) ||
        (proposal->name[0] != '\0' && strcmp(proposal->name, existing->name) != 0))
        return (struct effect){.code = REPLICA_E_NOTFOUND};
    volume = *existing;
    before = existing->configuration;
    if (!control_change_is_none(&before, proposal) &&
        !control_change_next(&before, proposal, &volume.configuration))
        return (struct effect){REPLICA_E_REFUSED, existing->id};
    if (proposal->voters_wanted != 0)
        volume.voters_wanted = proposal->voters_wanted;
    volume.features |= proposal->features;
    volume.index = index;
    write_change(control, &volume, update);
    control_copy_tell(control, before.next_n > 0 ? &before : &volume.configuration, update);
    return (struct effect){0, volume.id};
}

/* The volume because of which `volume` cannot get that bucket, or cannot be fenced. NULL: there is none. */
static const struct gossip_volume *find_obstacle(const struct gossip_control *control,
                                                 const struct gossip_volume *volume,
                                                 const struct gossip_volume_bucket *bucket)
{
    if (bucket->address[0] == '\0')
        return bucket->is_fenced && volume->bucket.address[0] == '\0' ? volume : NULL;
    if (volume->bucket.address[0] == '\0')
        return gossip_bucket_address_owner(control, bucket->address);
    return strcmp(volume->bucket.address, bucket->address) != 0 ? volume : NULL;
}

static struct effect set_volume(struct gossip_control *control, uint64_t index,
                                const struct control_proposal *proposal, struct gossip_update *update)
{
    const struct gossip_volume *existing = control_registry_find_name(&control->registry, proposal->name);
    const struct gossip_volume *obstacle;
    struct gossip_volume volume;
    if (existing == NULL || !replica_id_equal(&existing->id, &proposal->volume))
        return (struct effect){.code = REPLICA_E_NOTFOUND};
    obstacle = find_obstacle(control, existing, &proposal->settings.bucket);
    if (obstacle != NULL)
        return (struct effect){REPLICA_E_REFUSED, obstacle->id};
    volume = *existing;
    if (!control_origin_set(proposal, &volume))
        return (struct effect){REPLICA_E_REFUSED, existing->id};
    apply_settings(proposal, &volume);
    volume.index = index;
    write_change(control, &volume, update);
    control_copy_tell(control, &volume.configuration, update);
    return (struct effect){0, volume.id};
}

static struct effect look_up(const struct gossip_control *control, const struct control_proposal *proposal)
{
    const struct gossip_volume *existing = control_registry_find_name(&control->registry, proposal->name);
    return existing == NULL ? (struct effect){.code = REPLICA_E_NOTFOUND} : (struct effect){0, existing->id};
}

/* Copies pull volumes by their indexes, which must differ. An entry can therefore begin only one erasure. */
static void expire(struct gossip_control *control, uint64_t index, const struct control_proposal *proposal,
                   struct gossip_update *update)
{
    const struct gossip_volume *next = control_expiry_apply(control, proposal, update);
    if (next == NULL)
        return;
    struct gossip_volume volume = *next;
    volume.bucket.erasure = GOSSIP_ERASURE_RUNNING;
    volume.index = index;
    write_change(control, &volume, update);
}

/* Leaves only the record that the volume is gone. No seat reports on it any more, so a change of its voters could never end. */
static void write_freed(struct gossip_control *control, uint64_t index, struct gossip_volume volume,
                        struct gossip_update *update)
{
    volume.bucket.erasure = GOSSIP_ERASURE_NONE;
    volume.configuration.phase = GOSSIP_PHASE_FINAL;
    volume.configuration.next_n = 0;
    volume.index = index;
    assert(control_record_is_freed(&volume));

    write_change(control, &volume, update);
}

/* The permission was checked for the name, so the id alone must not select the volume. */
static struct effect free_volume(struct gossip_control *control, uint64_t index,
                                 const struct control_proposal *proposal, struct gossip_update *update)
{
    const struct gossip_volume *existing = control_registry_find(&control->registry, &proposal->volume);
    if (existing == NULL || !gossip_volume_is_restorable(existing) ||
        strcmp(existing->name, proposal->name) != 0)
        return (struct effect){.code = REPLICA_E_NOTFOUND};

    struct gossip_volume volume = *existing;
    volume.features |= GOSSIP_FEATURE_FREE_DELETED;
    control_copy_tell(control, &volume.configuration, update);

    /* The voters need their replicas to erase the objects. */
    if (volume.bucket.erasure == GOSSIP_ERASURE_SCHEDULED) {
        volume.bucket.erasure = GOSSIP_ERASURE_RUNNING;
        volume.index = index;
        write_change(control, &volume, update);
    } else {
        write_freed(control, index, volume, update);
    }
    return (struct effect){0, volume.id};
}

static struct effect drop_volume(struct gossip_control *control, uint64_t index,
                                 const struct control_proposal *proposal, struct gossip_update *update)
{
    const struct gossip_volume *existing = control_registry_find(&control->registry, &proposal->volume);
    if (existing == NULL || existing->bucket.erasure != GOSSIP_ERASURE_RUNNING ||
        strcmp(existing->name, proposal->name) != 0)
        return (struct effect){.code = REPLICA_E_NOTFOUND};
    if ((existing->features & GOSSIP_FEATURE_FREE_DELETED) != 0)
        write_freed(control, index, *existing, update);
    else
        control_expiry_remove(control, proposal->volume, update);
    return (struct effect){0, proposal->volume};
}

static struct effect change(struct gossip_control *control, uint64_t index,
                            const struct control_proposal *proposal, struct gossip_update *update)
{
    if (proposal->base < control->registry.forgotten &&
        !REPLICA_MUTANT(APPLY_FORGOTTEN_PROPOSAL)) /* it may have been applied before, and forgotten */
        return (struct effect){.code = REPLICA_E_INDETERMINATE};
    switch (proposal->kind) {
    case CONTROL_CREATE:
        return create(control, index, proposal, update);
    case CONTROL_RENAME:
        return rename_volume(control, index, proposal, update);
    case CONTROL_DELETE:
        return delete_volume(control, index, proposal, update);
    case CONTROL_UNDELETE:
        return undelete_volume(control, index, proposal, update);
    case CONTROL_LOOKUP:
        return look_up(control, proposal);
    case CONTROL_CHANGE:
        return change_voters(control, index, proposal, update);
    case CONTROL_SET:
        return set_volume(control, index, proposal, update);
    case CONTROL_DROP:
        return drop_volume(control, index, proposal, update);
    case CONTROL_FREE:
        return free_volume(control, index, proposal, update);
    case CONTROL_DECIDE:
    case CONTROL_NOOP:
    case CONTROL_EXPIRE:
    case CONTROL_MEMBERS:
    case CONTROL_KINDS:
        break;
    }
    return (struct effect){.code = 0};
}

static struct control_outcome apply_once(struct gossip_control *control, uint64_t index,
                                         const struct control_proposal *proposal,
                                         struct gossip_update *update)
{
    const struct control_outcome *known = control_registry_outcome(&control->registry, &proposal->id);
    struct control_outcome outcome = {.id = proposal->id, .index = index};
    struct effect effect;
    size_t slot;
    if (known != NULL)
        return *known; /* the same proposal came into the log twice: applied once, answered alike */
    effect = change(control, index, proposal, update);
    outcome.code = effect.code;
    outcome.volume = effect.volume;
    if (proposal->kind == CONTROL_DECIDE) {
        control_verdict_announce(update);
        if (outcome.code != 0)
            return outcome; /* not remembered: a proposer with a newer base may still decide the attempt */
        outcome.verdict = proposal->verdict;
    }
    if (control_registry_remember(&control->registry, &outcome, &slot) == 0)
        control_registry_write_outcome(&control->registry, slot, update);
    else
        update->failed = true;
    return outcome;
}

void control_apply(struct gossip_control *control, uint64_t index, uint64_t term,
                   const struct control_proposal *proposal, struct gossip_update *update)
{
    struct control_registry *registry = &control->registry;
    struct control_outcome outcome;
    /* The leader's own proposals: nobody waits for their outcomes. */
    bool leaders = proposal->kind == CONTROL_NOOP || proposal->kind == CONTROL_EXPIRE ||
                   proposal->kind == CONTROL_MEMBERS;
    assert(index == registry->index + 1);
    registry->index = registry->complete = index;
    registry->term = term;
    if (proposal->kind == CONTROL_EXPIRE)
        expire(control, index, proposal, update);
    if (proposal->kind == CONTROL_MEMBERS) {
        (void)control_members_next(&registry->members, proposal, &registry->members);
        control_members_refresh(control);
    }
    if (!leaders)
        outcome = apply_once(control, index, proposal, update);
    control_registry_write_state(registry, update);
    if (!leaders)
        control_request_outcome(control, &outcome, update);
}
