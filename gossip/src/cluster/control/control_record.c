/* Records of the registry and of its log: on disk, in snapshots and in messages alike. */
#include "cluster/control/control_registry.h"
#include "gossip/bucket_address.h"

#include <assert.h>
#include <string.h>

#define VOLUME_FIELDS   19
#define PROPOSAL_FIELDS 23
#define OUTCOME_FIELDS  5
#define BUCKET_FIELDS   1 /* They follow in volumes and proposals that have GOSSIP_FEATURE_BUCKETS. */
/* These come last, in records that have GOSSIP_FEATURE_SAFEGUARDS. */
#define VOLUME_SAFEGUARD_FIELDS   1
#define PROPOSAL_SAFEGUARD_FIELDS 2
#define BUCKET_ITEMS              3
#define ENCRYPTED_BUCKET_ITEMS    5
/* The records of versions without features end after so many fields. */
#define VOLUME_FIELDS_MIN   16
#define PROPOSAL_FIELDS_MIN 17
#define OUTCOME_FIELDS_MIN  4
#define FIELDS_MAX          32 /* that we step over in the records of a newer version */
#define NAME_LETTERS        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_."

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
           bucket_valid(&settings->bucket) && (settings->safeguards_on & settings->safeguards_off) == 0;
}

uint32_t control_record_features_needed(const struct control_proposal *proposal)
{
    const struct gossip_settings *settings = &proposal->settings;
    uint32_t needed = proposal->features;
    if (settings->bucket.address[0] != '\0' || settings->bucket.is_fenced)
        needed |= GOSSIP_FEATURE_BUCKETS;
    if ((settings->safeguards_on | settings->safeguards_off) != 0 || is_encrypted(&settings->bucket))
        needed |= GOSSIP_FEATURE_SAFEGUARDS;
    if ((needed & GOSSIP_FEATURES) != 0 || settings->has_history ||
        (proposal->kind == CONTROL_SET && settings->has_frees_history))
        needed |= GOSSIP_FEATURE_VERSIONS;
    return needed;
}

bool control_record_is_verdict(const struct control_outcome *outcome)
{
    return outcome->code == 0 && replica_id_is_zero(&outcome->volume);
}

void control_record_skip(struct replica_pack_reader *reader, size_t n, size_t known)
{
    for (size_t i = known; i < n && !reader->failed; i++)
        replica_pack_skip(reader);
}

/* An absent name is empty. */
static void read_name(struct replica_pack_reader *reader, char ret_name[GOSSIP_VOLUME_NAME_MAX + 1])
{
    const char *text;
    size_t n;
    memset(ret_name, 0, GOSSIP_VOLUME_NAME_MAX + 1);
    if (replica_pack_read_str(reader, GOSSIP_VOLUME_NAME_MAX, &text, &n) != 0 || n == 0)
        return;
    if (control_record_name_valid(text, n))
        memcpy(ret_name, text, n);
    else
        reader->failed = true;
}

static void read_voters(struct replica_pack_reader *reader, struct replica_id *ret_voters, size_t *ret_n)
{
    size_t n;
    replica_pack_read_array(reader, GOSSIP_VOTERS_MAX, &n);
    *ret_n = n;
    for (size_t i = 0; i < n; i++) {
        replica_pack_read_id(reader, &ret_voters[i]);
        if (replica_id_is_zero(&ret_voters[i]))
            reader->failed = true;
        for (size_t j = 0; j < i; j++)
            if (replica_id_equal(&ret_voters[i], &ret_voters[j]))
                reader->failed = true;
    }
}

static uint32_t read_u32(struct replica_pack_reader *reader, uint32_t max)
{
    uint64_t value;
    replica_pack_read_uint(reader, max, &value);
    return (uint32_t)value;
}

static void pack_voters(struct replica_buffer *out, const struct replica_id *voters, size_t n)
{
    replica_pack_array(out, n);
    for (size_t i = 0; i < n; i++)
        replica_pack_id(out, &voters[i]);
}

static size_t bucket_fields(uint32_t features)
{
    return (features & GOSSIP_FEATURE_BUCKETS) != 0 ? BUCKET_FIELDS : 0;
}

static bool has_safeguards(uint32_t features)
{
    return (features & GOSSIP_FEATURE_SAFEGUARDS) != 0;
}

static size_t optional_fields(uint32_t features, size_t safeguard_fields)
{
    return bucket_fields(features) + (has_safeguards(features) ? safeguard_fields : 0);
}

static void pack_bucket(struct replica_buffer *out, const struct gossip_volume_bucket *bucket)
{
    replica_pack_array(out, is_encrypted(bucket) ? ENCRYPTED_BUCKET_ITEMS : BUCKET_ITEMS);
    replica_pack_cstr(out, bucket->address);
    replica_pack_uint(out, bucket->epoch);
    replica_pack_bool(out, bucket->is_fenced);
    if (is_encrypted(bucket)) {
        replica_pack_id(out, &bucket->encryption.key);
        replica_pack_id(out, &bucket->encryption.salt);
    }
}

/* bucket is all zero before. */
static void read_bucket(struct replica_pack_reader *reader, struct gossip_volume_bucket *bucket)
{
    const char *text;
    size_t items, n, known = BUCKET_ITEMS;
    replica_pack_read_array(reader, FIELDS_MAX, &items);
    if (replica_pack_read_str(reader, GOSSIP_BUCKET_ADDRESS_MAX, &text, &n) == 0 && n > 0) {
        memcpy(bucket->address, text, n);
        if (!gossip_bucket_address_is_valid(text, n))
            reader->failed = true;
    }
    replica_pack_read_uint(reader, CONTROL_NUMBER_MAX, &bucket->epoch);
    replica_pack_read_bool(reader, &bucket->is_fenced);
    if (items >= ENCRYPTED_BUCKET_ITEMS) {
        replica_pack_read_id(reader, &bucket->encryption.key);
        replica_pack_read_id(reader, &bucket->encryption.salt);
        known = ENCRYPTED_BUCKET_ITEMS;
    }
    control_record_skip(reader, items, known);
    if (items < BUCKET_ITEMS)
        reader->failed = true;
}

void control_record_pack_members(struct replica_buffer *out, const struct gossip_configuration *members)
{
    replica_pack_array(out, 4);
    replica_pack_uint(out, members->epoch);
    replica_pack_uint(out, members->phase);
    pack_voters(out, members->voters, members->voters_n);
    pack_voters(out, members->next, members->next_n);
}

/* Final or joint, and of at most five each. */
void control_record_read_members(struct replica_pack_reader *reader, struct gossip_configuration *ret_members)
{
    struct gossip_configuration members = {.minting = 1};
    size_t n;
    replica_pack_read_array(reader, 4, &n);
    replica_pack_read_uint(reader, CONTROL_NUMBER_MAX, &members.epoch);
    members.phase = (enum gossip_phase)read_u32(reader, GOSSIP_PHASE_FINAL);
    read_voters(reader, members.voters, &members.voters_n);
    read_voters(reader, members.next, &members.next_n);
    if (n != 4 || members.epoch == 0 || members.voters_n == 0 ||
        members.voters_n > GOSSIP_CONTROL_MEMBERS_MAX || members.next_n > GOSSIP_CONTROL_MEMBERS_MAX ||
        members.phase != (members.next_n == 0 ? GOSSIP_PHASE_FINAL : GOSSIP_PHASE_JOINT))
        reader->failed = true;
    if (!reader->failed)
        *ret_members = members;
}

/* Whether these could be: a change names its next members, the final phase none. */
static bool configuration_valid(const struct gossip_configuration *configuration)
{
    return configuration->epoch > 0 && configuration->phase >= GOSSIP_PHASE_LEARNING &&
           configuration->voters_n > 0 && configuration->minting > 0 &&
           configuration->minting <= configuration->epoch &&
           (configuration->phase == GOSSIP_PHASE_FINAL) == (configuration->next_n == 0);
}

void control_record_pack_volume(struct replica_buffer *out, const struct gossip_volume *volume)
{
    assert(configuration_valid(&volume->configuration)); /* or this node would not start any more */
    /* Without a feature the settings have their defaults, and the record stays as every release writes it. */
    replica_pack_array(out, volume->features != 0
                                ? VOLUME_FIELDS + optional_fields(volume->features, VOLUME_SAFEGUARD_FIELDS)
                                : VOLUME_FIELDS_MIN);
    replica_pack_id(out, &volume->id);
    replica_pack_cstr(out, volume->name);
    replica_pack_uint(out, volume->version);
    replica_pack_uint(out, volume->created_ms);
    replica_pack_id(out, &volume->creator);
    replica_pack_bool(out, volume->deleted);
    replica_pack_uint(out, volume->deleted_ms);
    replica_pack_uint(out, volume->voters_wanted);
    replica_pack_uint(out, volume->index);
    replica_pack_uint(out, volume->configuration.epoch);
    replica_pack_uint(out, volume->configuration.phase);
    pack_voters(out, volume->configuration.voters, volume->configuration.voters_n);
    replica_pack_uint(out, volume->configuration.minting);
    pack_voters(out, volume->configuration.next, volume->configuration.next_n);
    replica_vector_pack(out, &volume->configuration.cut);
    replica_pack_uint(out, volume->configuration.floor);
    if (volume->features == 0)
        return;
    replica_pack_uint(out, volume->features);
    replica_pack_uint(out, volume->history_ms);
    replica_pack_bool(out, volume->frees_history);
    if (bucket_fields(volume->features) > 0)
        pack_bucket(out, &volume->bucket);
    if (has_safeguards(volume->features))
        replica_pack_uint(out, volume->safeguards);
}

/* Reads the rest of a volume record of n fields. */
static void read_volume_settings(struct replica_pack_reader *reader, size_t n, struct gossip_volume *volume)
{
    size_t known = n >= VOLUME_FIELDS ? VOLUME_FIELDS : VOLUME_FIELDS_MIN;
    volume->history_ms = GOSSIP_HISTORY_DEFAULT;
    volume->frees_history = control_record_frees_history(&volume->id);
    if (n >= VOLUME_FIELDS) {
        volume->features = read_u32(reader, UINT32_MAX);
        replica_pack_read_uint(reader, UINT64_MAX, &volume->history_ms);
        replica_pack_read_bool(reader, &volume->frees_history);
    }
    /* A version without buckets keeps the feature bit in its copy, and drops the field. */
    if (n > known && bucket_fields(volume->features) > 0) {
        read_bucket(reader, &volume->bucket);
        known += BUCKET_FIELDS;
    }
    if (n > known && has_safeguards(volume->features)) {
        volume->safeguards = read_u32(reader, UINT32_MAX);
        known += VOLUME_SAFEGUARD_FIELDS;
    }
    control_record_skip(reader, n, known);
    if (!history_valid(volume->history_ms))
        reader->failed = true;
}

int control_record_read_volume(struct replica_pack_reader *reader, struct gossip_volume *ret_volume)
{
    struct gossip_volume volume = {.version = 0};
    size_t n;
    replica_pack_read_array(reader, FIELDS_MAX, &n);
    replica_pack_read_id(reader, &volume.id);
    read_name(reader, volume.name);
    volume.version = read_u32(reader, 2);
    replica_pack_read_uint(reader, UINT64_MAX, &volume.created_ms);
    replica_pack_read_id(reader, &volume.creator);
    replica_pack_read_bool(reader, &volume.deleted);
    replica_pack_read_uint(reader, UINT64_MAX, &volume.deleted_ms);
    volume.voters_wanted = read_u32(reader, GOSSIP_VOTERS_MAX);
    replica_pack_read_uint(reader, CONTROL_NUMBER_MAX, &volume.index);
    replica_pack_read_uint(reader, CONTROL_NUMBER_MAX, &volume.configuration.epoch);
    volume.configuration.phase = (enum gossip_phase)read_u32(reader, GOSSIP_PHASE_FINAL);
    read_voters(reader, volume.configuration.voters, &volume.configuration.voters_n);
    replica_pack_read_uint(reader, CONTROL_NUMBER_MAX, &volume.configuration.minting);
    read_voters(reader, volume.configuration.next, &volume.configuration.next_n);
    replica_vector_read(reader, &volume.configuration.cut);
    replica_pack_read_uint(reader, UINT64_MAX, &volume.configuration.floor);
    if (reader->failed || n < VOLUME_FIELDS_MIN || replica_id_is_zero(&volume.id) || volume.name[0] == '\0' ||
        volume.version == 0 || volume.index == 0 || !configuration_valid(&volume.configuration))
        return REPLICA_E_MALFORMED;
    read_volume_settings(reader, n, &volume);
    *ret_volume = volume;
    return reader->failed ? REPLICA_E_MALFORMED : 0;
}

void control_record_pack_proposal(struct replica_buffer *out, const struct control_proposal *proposal)
{
    const bool is_extended = proposal->features != 0 || proposal->settings.has_history ||
                             proposal->settings.has_frees_history || proposal->verdict != 0;
    replica_pack_array(out, is_extended ? PROPOSAL_FIELDS +
                                              optional_fields(proposal->features, PROPOSAL_SAFEGUARD_FIELDS)
                                        : PROPOSAL_FIELDS_MIN);
    replica_pack_uint(out, proposal->kind);
    replica_pack_id(out, &proposal->id);
    replica_pack_uint(out, proposal->base);
    replica_pack_cstr(out, proposal->name);
    replica_pack_cstr(out, proposal->new_name);
    replica_pack_uint(out, proposal->version);
    replica_pack_bool(out, proposal->if_missing);
    replica_pack_uint(out, proposal->voters_wanted);
    replica_pack_id(out, &proposal->creator);
    replica_pack_uint(out, proposal->time_ms);
    replica_pack_id(out, &proposal->volume);
    pack_voters(out, proposal->voters, proposal->voters_n);
    replica_pack_uint(out, proposal->change);
    replica_pack_uint(out, proposal->epoch);
    replica_pack_uint(out, proposal->phase);
    replica_vector_pack(out, &proposal->cut);
    replica_pack_uint(out, proposal->floor);
    if (!is_extended)
        return;
    replica_pack_uint(out, proposal->features);
    replica_pack_bool(out, proposal->settings.has_history);
    replica_pack_uint(out, proposal->settings.history_ms);
    replica_pack_bool(out, proposal->settings.has_frees_history);
    replica_pack_bool(out, proposal->settings.frees_history);
    replica_pack_uint(out, proposal->verdict);
    if (bucket_fields(proposal->features) > 0)
        pack_bucket(out, &proposal->settings.bucket);
    if (has_safeguards(proposal->features)) {
        replica_pack_uint(out, proposal->settings.safeguards_on);
        replica_pack_uint(out, proposal->settings.safeguards_off);
    }
}

/* Reads the rest of a proposal of n fields. */
static void read_proposal_settings(struct replica_pack_reader *reader, size_t n,
                                   struct control_proposal *proposal)
{
    size_t known = n >= PROPOSAL_FIELDS ? PROPOSAL_FIELDS : PROPOSAL_FIELDS_MIN;
    if (n >= PROPOSAL_FIELDS) {
        proposal->features = read_u32(reader, UINT32_MAX);
        replica_pack_read_bool(reader, &proposal->settings.has_history);
        replica_pack_read_uint(reader, UINT64_MAX, &proposal->settings.history_ms);
        replica_pack_read_bool(reader, &proposal->settings.has_frees_history);
        replica_pack_read_bool(reader, &proposal->settings.frees_history);
        replica_pack_read_uint(reader, UINT64_MAX, &proposal->verdict);
    }
    if (n > known && bucket_fields(proposal->features) > 0) {
        read_bucket(reader, &proposal->settings.bucket);
        known += BUCKET_FIELDS;
    }
    if (n >= known + PROPOSAL_SAFEGUARD_FIELDS && has_safeguards(proposal->features)) {
        proposal->settings.safeguards_on = read_u32(reader, UINT32_MAX);
        proposal->settings.safeguards_off = read_u32(reader, UINT32_MAX);
        known += PROPOSAL_SAFEGUARD_FIELDS;
    }
    control_record_skip(reader, n, known);
}

/* A setting without its feature would bypass the upgrade rule. */
static bool settings_allowed(const struct control_proposal *proposal)
{
    if (proposal->kind != CONTROL_CREATE && proposal->kind != CONTROL_SET)
        return proposal->features == 0;
    return control_record_settings_valid(&proposal->settings) &&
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
        return proposal->name[0] != '\0' && !replica_id_is_zero(&proposal->volume) && proposal->features != 0;
    case CONTROL_DECIDE:
    case CONTROL_NOOP:
    case CONTROL_EXPIRE:
    case CONTROL_KINDS:
        break;
    }
    return true;
}

int control_record_decode_proposal(const uint8_t *data, size_t n, struct control_proposal *ret_proposal)
{
    struct control_proposal proposal = {.kind = CONTROL_NOOP};
    struct replica_pack_reader reader;
    size_t fields;
    if (n > CONTROL_ENTRY_MAX)
        return REPLICA_E_MALFORMED;
    replica_pack_reader_init(&reader, data, n);
    replica_pack_read_array(&reader, FIELDS_MAX, &fields);
    proposal.kind = (enum control_kind)read_u32(&reader, CONTROL_KINDS - 1);
    replica_pack_read_id(&reader, &proposal.id);
    replica_pack_read_uint(&reader, CONTROL_NUMBER_MAX, &proposal.base);
    read_name(&reader, proposal.name);
    read_name(&reader, proposal.new_name);
    proposal.version = read_u32(&reader, 2);
    replica_pack_read_bool(&reader, &proposal.if_missing);
    proposal.voters_wanted = read_u32(&reader, GOSSIP_VOTERS_MAX);
    replica_pack_read_id(&reader, &proposal.creator);
    replica_pack_read_uint(&reader, UINT64_MAX, &proposal.time_ms);
    replica_pack_read_id(&reader, &proposal.volume);
    read_voters(&reader, proposal.voters, &proposal.voters_n);
    proposal.change = (enum control_change)read_u32(&reader, CONTROL_CHANGE_GIVE_UP);
    replica_pack_read_uint(&reader, CONTROL_NUMBER_MAX, &proposal.epoch);
    proposal.phase = (enum gossip_phase)read_u32(&reader, GOSSIP_PHASE_FINAL);
    replica_vector_read(&reader, &proposal.cut);
    replica_pack_read_uint(&reader, UINT64_MAX, &proposal.floor);
    read_proposal_settings(&reader, fields, &proposal);
    if (replica_pack_reader_finish(&reader) != 0 || fields < PROPOSAL_FIELDS_MIN ||
        replica_id_is_zero(&proposal.id) || !proposal_complete(&proposal) || !settings_allowed(&proposal))
        return REPLICA_E_MALFORMED;
    *ret_proposal = proposal;
    return 0;
}

void control_record_pack_outcome(struct replica_buffer *out, const struct control_outcome *outcome)
{
    replica_pack_array(out, OUTCOME_FIELDS);
    replica_pack_id(out, &outcome->id);
    replica_pack_uint(out, outcome->index);
    replica_pack_int(out, outcome->code);
    replica_pack_id(out, &outcome->volume);
    replica_pack_uint(out, outcome->verdict);
}

int control_record_read_outcome(struct replica_pack_reader *reader, struct control_outcome *ret_outcome)
{
    struct control_outcome outcome = {.code = 0};
    int64_t code;
    size_t n;
    replica_pack_read_array(reader, FIELDS_MAX, &n);
    replica_pack_read_id(reader, &outcome.id);
    replica_pack_read_uint(reader, CONTROL_NUMBER_MAX, &outcome.index);
    replica_pack_read_int(reader, &code);
    replica_pack_read_id(reader, &outcome.volume);
    if (n >= OUTCOME_FIELDS)
        replica_pack_read_uint(reader, UINT64_MAX, &outcome.verdict);
    if (reader->failed || n < OUTCOME_FIELDS_MIN || code < INT32_MIN || code > 0)
        return REPLICA_E_MALFORMED;
    outcome.code = (int)code;
    control_record_skip(reader, n, OUTCOME_FIELDS);
    *ret_outcome = outcome;
    return reader->failed ? REPLICA_E_MALFORMED : 0;
}
