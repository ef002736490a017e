/* Records of the registry and of its log: on disk, in snapshots and in messages alike. */
#include "cluster/control/control_origin.h"
#include "cluster/control/control_registry.h"
#include "gossip/bucket_address.h"
#include "replica/mutant.h"
#include "replica/quota.h"

#include <assert.h>
#include <string.h>

/* Nodes pass these records on as they are, so all releases must refuse the same ones. */
#define FIELDS_MAX   32
#define NAME_LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_."

bool control_record_name_valid(const char *text, size_t n)
{
    for (size_t i = 0; i < n && n <= GOSSIP_VOLUME_NAME_MAX; i++)
        if (text[i] == '\0' || strchr(NAME_LETTERS, text[i]) == NULL)
            return false;
    return n >= 1 && n <= GOSSIP_VOLUME_NAME_MAX;
}

bool gossip_volume_name_valid(const char *text, size_t n)
{
    bool dots = text[0] == '.' && (n == 1 || (n == 2 && text[1] == '.'));
    return !dots && control_record_name_valid(text, n);
}

bool gossip_volume_is_pvc(const struct gossip_volume *volume)
{
    return strncmp(volume->name, GOSSIP_PVC_PREFIX, strlen(GOSSIP_PVC_PREFIX)) == 0;
}

bool control_record_code_valid(int code)
{
    switch (code) {
    case 0:
    case REPLICA_E_EXISTS:
    case REPLICA_E_NOTFOUND:
    case REPLICA_E_REFUSED:
    case REPLICA_E_NOSPACE:
    case REPLICA_E_INDETERMINATE:
        return true;
    default:
        return false;
    }
}

/* The last bytes of a marked id. A random id has them with a probability of 2^-32. */
static const uint8_t FREES_HISTORY_MARK[] = {0xf4, 0xee, 0x5b, 0x1d};
#define MARK_OFFSET (REPLICA_ID_SIZE - sizeof FREES_HISTORY_MARK)

void control_record_mark_frees_history(struct replica_id *volume)
{
    memcpy(volume->bytes + MARK_OFFSET, FREES_HISTORY_MARK, sizeof FREES_HISTORY_MARK);
}

bool control_record_frees_history(const struct replica_id *volume)
{
    return memcmp(volume->bytes + MARK_OFFSET, FREES_HISTORY_MARK, sizeof FREES_HISTORY_MARK) == 0;
}

static bool history_valid(uint64_t history_ms)
{
    return history_ms <= GOSSIP_HISTORY_MS_MAX || history_ms == GOSSIP_HISTORY_DEFAULT;
}

static bool is_encrypted(const struct gossip_volume_bucket *bucket)
{
    return !replica_id_is_zero(&bucket->encryption.key);
}

static bool bucket_valid(const struct gossip_volume_bucket *bucket)
{
    const size_t n = strnlen(bucket->address, sizeof bucket->address);
    return bucket->epoch <= CONTROL_NUMBER_MAX &&
           (n == 0 || gossip_bucket_address_is_valid(bucket->address, n));
}

bool control_record_settings_valid(const struct gossip_settings *settings)
{
    return (!settings->has_history || history_valid(settings->history_ms)) &&
           bucket_valid(&settings->bucket) && (settings->safeguards_on & settings->safeguards_off) == 0 &&
           settings->quota <= REPLICA_QUOTA_MAX;
}

uint32_t control_record_features_needed(const struct control_proposal *proposal)
{
    const struct gossip_settings *settings = &proposal->settings;
    uint32_t needed = proposal->features;
    if (settings->bucket.address[0] != '\0' || settings->bucket.is_fenced)
        needed |= GOSSIP_FEATURE_BUCKETS | gossip_bucket_address_features(settings->bucket.address);
    if ((settings->safeguards_on | settings->safeguards_off) != 0 || is_encrypted(&settings->bucket))
        needed |= GOSSIP_FEATURE_SAFEGUARDS;
    if (control_origin_is_named(settings))
        needed |=
            GOSSIP_FEATURE_ORIGINS | GOSSIP_FEATURE_VERSIONS | gossip_origin_features(&settings->origin);
    if (settings->has_quota)
        needed |= GOSSIP_FEATURE_VERSIONS | GOSSIP_FEATURE_QUOTAS;
    if (settings->pool_change.pins.size > 0)
        needed |= GOSSIP_FEATURE_POOL_PINS;
    if ((needed & GOSSIP_VOLUME_FEATURES) != 0 || settings->has_history ||
        (proposal->kind == CONTROL_SET && settings->has_frees_history))
        needed |= GOSSIP_FEATURE_VERSIONS;
    return needed;
}

bool control_record_is_verdict(const struct control_outcome *outcome)
{
    return outcome->code == 0 && replica_id_is_zero(&outcome->volume);
}

/* An absent name is empty. */
static void code_name(struct replica_codec *c, char name[GOSSIP_VOLUME_NAME_MAX + 1])
{
    replica_codec_text(c, name, GOSSIP_VOLUME_NAME_MAX + 1);
    replica_codec_require(c, name[0] == '\0' || control_record_name_valid(name, strlen(name)));
}

static void code_voters(struct replica_codec *c, struct replica_id *voters, size_t *n)
{
    REPLICA_CODEC_EACH (c, i, n, GOSSIP_VOTERS_MAX) {
        replica_codec_id(c, &voters[i]);
        replica_codec_require(c, !replica_id_is_zero(&voters[i]));
        for (size_t j = 0; j < i; j++)
            replica_codec_require(c, !replica_id_equal(&voters[i], &voters[j]));
    }
}

static void code_bucket(struct replica_codec *c, struct gossip_volume_bucket *bucket)
{
    replica_codec_begin_up_to(c, FIELDS_MAX);
    replica_codec_text(c, bucket->address, sizeof bucket->address);
    replica_codec_uint(c, &bucket->epoch, CONTROL_NUMBER_MAX);
    replica_codec_bool(c, &bucket->is_fenced);
    if (record_has_fields(c, 2, is_encrypted(bucket))) {
        replica_codec_id(c, &bucket->encryption.key);
        replica_codec_id(c, &bucket->encryption.salt);
    }
    replica_codec_end(c);
    replica_codec_require(c, bucket_valid(bucket));
}

/* Final or joint, and of at most five each. */
void control_record_code_members(struct replica_codec *c, struct gossip_configuration *members)
{
    if (replica_codec_is_decoding(c))
        *members = (struct gossip_configuration){.minting = 1};
    replica_codec_begin(c);
    replica_codec_uint(c, &members->epoch, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &members->phase, GOSSIP_PHASE_FINAL);
    code_voters(c, members->voters, &members->voters_n);
    code_voters(c, members->next, &members->next_n);
    replica_codec_end_exact(c);
    replica_codec_require(c, members->epoch > 0 && members->voters_n > 0 &&
                                 members->voters_n <= GOSSIP_CONTROL_MEMBERS_MAX &&
                                 members->next_n <= GOSSIP_CONTROL_MEMBERS_MAX);
    replica_codec_require(c,
                          members->phase == (members->next_n == 0 ? GOSSIP_PHASE_FINAL : GOSSIP_PHASE_JOINT));
}

/* Whether these could be: a change names its next members, the final phase none. */
static bool configuration_valid(const struct gossip_configuration *configuration)
{
    return configuration->epoch > 0 && configuration->phase >= GOSSIP_PHASE_LEARNING &&
           configuration->voters_n > 0 && configuration->minting > 0 &&
           configuration->minting <= configuration->epoch &&
           (configuration->phase == GOSSIP_PHASE_FINAL) == (configuration->next_n == 0);
}

static void code_configuration(struct replica_codec *c, struct gossip_configuration *configuration)
{
    assert(replica_codec_is_decoding(c) ||
           configuration_valid(configuration)); /* or it could not be loaded */
    replica_codec_uint(c, &configuration->epoch, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &configuration->phase, GOSSIP_PHASE_FINAL);
    code_voters(c, configuration->voters, &configuration->voters_n);
    replica_codec_uint(c, &configuration->minting, CONTROL_NUMBER_MAX);
    code_voters(c, configuration->next, &configuration->next_n);
    replica_codec_vector(c, &configuration->cut);
    replica_codec_uint(c, &configuration->floor, UINT64_MAX);
    replica_codec_require(c, configuration_valid(configuration));
}

void control_record_code_volume(struct replica_codec *c, struct gossip_volume *volume)
{
    if (replica_codec_is_decoding(c))
        *volume = (struct gossip_volume){.history_ms = GOSSIP_HISTORY_DEFAULT};
    replica_codec_begin_up_to(c, FIELDS_MAX);
    replica_codec_id(c, &volume->id);
    code_name(c, volume->name);
    replica_codec_uint(c, &volume->version, 2);
    replica_codec_uint(c, &volume->created_ms, UINT64_MAX);
    replica_codec_id(c, &volume->creator);
    replica_codec_bool(c, &volume->deleted);
    replica_codec_uint(c, &volume->deleted_ms, UINT64_MAX);
    replica_codec_uint(c, &volume->voters_wanted, GOSSIP_VOTERS_MAX);
    replica_codec_uint(c, &volume->index, CONTROL_NUMBER_MAX);
    code_configuration(c, &volume->configuration);
    /* Without a feature the settings have their defaults, and the record stays as every release writes it. */
    if (record_has_fields(c, 3, volume->features != 0)) {
        replica_codec_uint(c, &volume->features, UINT32_MAX);
        replica_codec_uint(c, &volume->history_ms, UINT64_MAX);
        replica_codec_bool(c, &volume->frees_history);
    } else if (replica_codec_is_decoding(c)) {
        volume->frees_history = control_record_frees_history(&volume->id);
    }
    /* A version without buckets keeps the feature bit in its copy, and drops the field. */
    if ((volume->features & GOSSIP_FEATURE_BUCKETS) != 0 && replica_codec_has_more(c, true))
        code_bucket(c, &volume->bucket);
    if ((volume->features & GOSSIP_FEATURE_SAFEGUARDS) != 0 && replica_codec_has_more(c, true))
        replica_codec_uint(c, &volume->safeguards, UINT32_MAX);
    if ((volume->features & GOSSIP_FEATURE_DISPOSAL) != 0 && replica_codec_has_more(c, true))
        replica_codec_uint(c, &volume->bucket.erasure, GOSSIP_ERASURE_RUNNING);
    if (gossip_origin_is(volume) && replica_codec_has_more(c, true))
        control_origin_code(c, &volume->origin);
    if ((volume->features & GOSSIP_FEATURE_QUOTAS) != 0 && replica_codec_has_more(c, true))
        replica_codec_uint(c, &volume->quota, REPLICA_QUOTA_MAX);
    if ((volume->features & GOSSIP_FEATURE_POOL_PINS) != 0 && replica_codec_has_more(c, true))
        gossip_pool_pins_code(c, &volume->pool_pins);
    replica_codec_require(c, volume->deleted || volume->bucket.erasure == GOSSIP_ERASURE_NONE);
    replica_codec_end(c);
    replica_codec_require(c, !replica_id_is_zero(&volume->id) && volume->name[0] != '\0' &&
                                 volume->version > 0 && volume->index > 0 &&
                                 history_valid(volume->history_ms));
}

bool control_record_is_freed(const struct gossip_volume *volume)
{
    return volume->deleted && (volume->features & GOSSIP_FEATURE_FREE_DELETED) != 0 &&
           volume->bucket.erasure == GOSSIP_ERASURE_NONE;
}

bool gossip_volume_is_restorable(const struct gossip_volume *volume)
{
    return volume->deleted && volume->bucket.erasure != GOSSIP_ERASURE_RUNNING &&
           !control_record_is_freed(volume);
}

/* A setting without its feature would bypass the upgrade rule. */
static bool settings_allowed(const struct control_proposal *proposal)
{
    /* A live volume with this feature could never be undeleted. */
    if (proposal->kind == CONTROL_FREE || (proposal->features & GOSSIP_FEATURE_FREE_DELETED) != 0)
        return proposal->kind == CONTROL_FREE && proposal->features == GOSSIP_FEATURE_FREE_DELETED;
    if (proposal->kind == CONTROL_DROP ||
        (proposal->features != 0 && (proposal->kind == CONTROL_DELETE || proposal->kind == CONTROL_EXPIRE)))
        return proposal->features == GOSSIP_FEATURE_DISPOSAL;
    if (proposal->kind != CONTROL_CREATE && proposal->kind != CONTROL_SET)
        return proposal->features == 0 ||
               (proposal->kind == CONTROL_CHANGE && proposal->features == GOSSIP_FEATURE_LIFETIMES);
    return control_record_settings_valid(&proposal->settings) && control_origin_is_valid(proposal) &&
           (control_record_features_needed(proposal) & ~proposal->features) == 0;
}

/* Whether a proposal names what its kind needs. */
static bool proposal_complete(const struct control_proposal *proposal)
{
    switch (proposal->kind) {
    case CONTROL_CREATE:
        return proposal->name[0] != '\0' && proposal->voters_wanted % 2 == 1;
    case CONTROL_RENAME:
        return proposal->name[0] != '\0' && proposal->new_name[0] != '\0';
    case CONTROL_DELETE:
    case CONTROL_UNDELETE:
    case CONTROL_LOOKUP:
        return proposal->name[0] != '\0';
    case CONTROL_CHANGE:
        return !replica_id_is_zero(&proposal->volume) && proposal->change >= CONTROL_CHANGE_LEARN &&
               proposal->voters_n % 2 == (proposal->change == CONTROL_CHANGE_LEARN) &&
               (proposal->voters_wanted == 0 || proposal->voters_wanted % 2 == 1);
    case CONTROL_MEMBERS:
        return proposal->voters_n <= GOSSIP_CONTROL_MEMBERS_MAX &&
               (proposal->voters_n > 0) == (proposal->change == CONTROL_CHANGE_JOIN);
    case CONTROL_SET:
    case CONTROL_DROP:
    case CONTROL_FREE:
        return proposal->name[0] != '\0' && !replica_id_is_zero(&proposal->volume) && proposal->features != 0;
    case CONTROL_DECIDE:
    case CONTROL_NOOP:
    case CONTROL_EXPIRE:
    case CONTROL_KINDS:
        break;
    }
    return true;
}

static void code_proposal_settings(struct replica_codec *c, struct control_proposal *proposal)
{
    const bool is_extended = proposal->features != 0 || proposal->settings.has_history ||
                             proposal->settings.has_frees_history || proposal->verdict != 0;
    if (!record_has_fields(c, 6, is_extended))
        return;
    replica_codec_uint(c, &proposal->features, UINT32_MAX);
    replica_codec_bool(c, &proposal->settings.has_history);
    replica_codec_uint(c, &proposal->settings.history_ms, UINT64_MAX);
    replica_codec_bool(c, &proposal->settings.has_frees_history);
    replica_codec_bool(c, &proposal->settings.frees_history);
    replica_codec_uint(c, &proposal->verdict, UINT64_MAX);
    if ((proposal->features & GOSSIP_FEATURE_BUCKETS) != 0 && replica_codec_has_more(c, true))
        code_bucket(c, &proposal->settings.bucket);
    if ((proposal->features & GOSSIP_FEATURE_SAFEGUARDS) != 0 && record_has_fields(c, 2, true)) {
        replica_codec_uint(c, &proposal->settings.safeguards_on, UINT32_MAX);
        replica_codec_uint(c, &proposal->settings.safeguards_off, UINT32_MAX);
    }
    if ((proposal->features & GOSSIP_FEATURE_ORIGINS) != 0 && record_has_fields(c, 2, true)) {
        control_origin_code(c, &proposal->settings.origin);
        control_origin_code_change(c, &proposal->settings.origin_change);
    }
    if ((proposal->features & GOSSIP_FEATURE_QUOTAS) != 0 && record_has_fields(c, 2, true)) {
        replica_codec_bool(c, &proposal->settings.has_quota);
        replica_codec_uint(c, &proposal->settings.quota, REPLICA_QUOTA_MAX);
    }
    if ((proposal->features & GOSSIP_FEATURE_POOL_PINS) != 0 && record_has_fields(c, 2, true)) {
        replica_codec_bool(c, &proposal->settings.pool_change.removes);
        gossip_pool_pins_code(c, &proposal->settings.pool_change.pins);
    }
}

void control_record_code_proposal(struct replica_codec *c, struct control_proposal *proposal)
{
    const size_t start = replica_codec_is_decoding(c) ? c->reader->offset : 0;
    if (replica_codec_is_decoding(c))
        *proposal = (struct control_proposal){.kind = CONTROL_NOOP};
    replica_codec_begin_up_to(c, FIELDS_MAX);
    replica_codec_uint(c, &proposal->kind, CONTROL_KINDS - 1);
    replica_codec_id(c, &proposal->id);
    replica_codec_uint(c, &proposal->base, CONTROL_NUMBER_MAX);
    code_name(c, proposal->name);
    code_name(c, proposal->new_name);
    replica_codec_uint(c, &proposal->version, 2);
    replica_codec_bool(c, &proposal->if_missing);
    replica_codec_uint(c, &proposal->voters_wanted, GOSSIP_VOTERS_MAX);
    replica_codec_id(c, &proposal->creator);
    replica_codec_uint(c, &proposal->time_ms, UINT64_MAX);
    replica_codec_id(c, &proposal->volume);
    code_voters(c, proposal->voters, &proposal->voters_n);
    replica_codec_uint(c, &proposal->change, CONTROL_CHANGE_GIVE_UP);
    replica_codec_uint(c, &proposal->epoch, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &proposal->phase, GOSSIP_PHASE_FINAL);
    replica_codec_vector(c, &proposal->cut);
    replica_codec_uint(c, &proposal->floor, UINT64_MAX);
    code_proposal_settings(c, proposal);
    replica_codec_end(c);
    if (replica_codec_is_decoding(c))
        replica_codec_require(c, c->reader->offset - start <= CONTROL_ENTRY_MAX &&
                                     !replica_id_is_zero(&proposal->id) && proposal_complete(proposal) &&
                                     settings_allowed(proposal));
}

int control_record_decode_proposal(const uint8_t *data, size_t n, struct control_proposal *ret_proposal)
{
    return REPLICA_DECODE(data, n, control_record_code_proposal, ret_proposal);
}

void control_record_code_outcome(struct replica_codec *c, struct control_outcome *outcome)
{
    if (replica_codec_is_decoding(c))
        *outcome = (struct control_outcome){.code = 0};
    int64_t code = outcome->code;
    replica_codec_begin_up_to(c, FIELDS_MAX);
    replica_codec_id(c, &outcome->id);
    replica_codec_uint(c, &outcome->index, CONTROL_NUMBER_MAX);
    replica_codec_int(c, &code);
    replica_codec_id(c, &outcome->volume);
    if (replica_codec_has_more(c, true))
        replica_codec_uint(c, &outcome->verdict, UINT64_MAX);
    replica_codec_end(c);
    if (replica_codec_is_decoding(c) && replica_codec_require(c, code >= INT32_MIN && code <= 0))
        outcome->code = (int)code;
}
