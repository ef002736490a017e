/* Descriptions by store, shared by all nodes of a process: each is kept once, and counted. */
#include "cluster/member/directory.h"

#include "gossip/endpoint.h"
#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define DESCRIPTION_ITEMS 6 /* of older versions */
#define GROUP_ITEMS       2 /* follow these */
#define FEATURE_ITEMS     1 /* follows the group; a newer version may append more */
#define ITEMS_MAX         32
#define TEXTS_MAX                                                                                            \
    (GOSSIP_NAME_MAX + GOSSIP_ZONE_MAX + GOSSIP_ENDPOINT_MAX + GOSSIP_VERSION_MAX + GOSSIP_GROUP_MAX + 5)
#define SLOTS_FIRST 16 /* a power of two: also the number of hash chains */

struct slot {
    struct replica_id store;
    struct description *descriptions; /* NULL: the slot is free */
    uint32_t next;                    /* in its hash chain, or among the free */
};

struct gossip_directory {
    struct slot *slots;
    uint32_t *chains; /* first slot of each */
    uint32_t capacity, free;
    size_t descriptions;
};

/* What a description says; the texts, ended by NUL, are in `texts`. */
struct parsed {
    uint64_t generation;
    uint32_t roles, weight_mib, features;
    size_t name, zone, endpoint, version, group, texts_n;
    char texts[TEXTS_MAX];
};

/* Slots */

/* Ids are hashes of keys. They are mixed all the same: somebody could try keys until their ids all fall into
 * one chain. */
static uint64_t hash_of(const struct replica_id *store, uint64_t more)
{
    return gossip_mix(replica_u64_decode(store->bytes) +
                      replica_u64_decode(store->bytes + 8) * 0x9e3779b97f4a7c15u +
                      more * 0xd1b54a32d192ed03u);
}

static uint32_t *chain_of(const struct gossip_directory *directory, const struct replica_id *store)
{
    return &directory->chains[hash_of(store, 0) & (directory->capacity - 1)];
}

uint32_t directory_find(const struct gossip_directory *directory, const struct replica_id *store)
{
    uint32_t at = *chain_of(directory, store);
    while (at != DIRECTORY_NONE && !replica_id_equal(&directory->slots[at].store, store))
        at = directory->slots[at].next;
    return at;
}

static void link_slot(struct gossip_directory *directory, uint32_t at)
{
    uint32_t *chain = chain_of(directory, &directory->slots[at].store);
    directory->slots[at].next = *chain;
    *chain = at;
}

static int grow(struct gossip_directory *directory)
{
    uint32_t before = directory->capacity, capacity = before == 0 ? SLOTS_FIRST : before * 2;
    struct slot *slots = realloc(directory->slots, capacity * sizeof *slots);
    uint32_t *chains;
    assert(directory->free == DIRECTORY_NONE); /* all of them are linked anew, as if each had a store */
    if (slots == NULL)
        return REPLICA_E_NOMEM;
    directory->slots = slots;
    chains = malloc(capacity * sizeof *chains);
    if (chains == NULL)
        return REPLICA_E_NOMEM;
    free(directory->chains);
    directory->chains = chains;
    directory->capacity = capacity;
    memset(chains, 0xff, capacity * sizeof *chains); /* DIRECTORY_NONE */
    for (uint32_t i = 0; i < before; i++)
        link_slot(directory, i);
    for (uint32_t i = capacity; i > before; i--) {
        slots[i - 1] = (struct slot){.next = directory->free};
        directory->free = i - 1;
    }
    return 0;
}

static int make_slot(struct gossip_directory *directory, const struct replica_id *store, uint32_t *ret_slot)
{
    uint32_t at;
    if (directory->free == DIRECTORY_NONE) {
        int rv = grow(directory);
        if (rv != 0)
            return rv;
    }
    at = directory->free;
    directory->free = directory->slots[at].next;
    directory->slots[at].store = *store;
    link_slot(directory, at);
    *ret_slot = at;
    return 0;
}

static void free_slot(struct gossip_directory *directory, uint32_t at)
{
    uint32_t *link = chain_of(directory, &directory->slots[at].store);
    assert(directory->slots[at].descriptions == NULL);
    while (*link != at)
        link = &directory->slots[*link].next;
    *link = directory->slots[at].next;
    directory->slots[at] = (struct slot){.next = directory->free};
    directory->free = at;
}

/* Reading a description */

/* Those from U+0080 to U+009F have two bytes, and steer terminals like the others. */
static bool is_control(const char *text, size_t n)
{
    const unsigned char *bytes = (const unsigned char *)text;
    return bytes[0] < 0x20 || bytes[0] == 0x7f || (n > 1 && bytes[0] == 0xc2 && bytes[1] < 0xa0);
}

/* At most max bytes, without control characters: texts of peers end up on terminals and in logs. */
static size_t read_text(struct replica_pack_reader *reader, size_t max, struct parsed *parsed)
{
    size_t at = parsed->texts_n, n;
    const char *text;
    if (replica_pack_read_str(reader, max, &text, &n) != 0)
        return at;
    for (size_t i = 0; i < n; i++)
        if (is_control(text + i, n - i))
            reader->failed = true;
    memcpy(parsed->texts + at, text, n);
    parsed->texts[at + n] = '\0';
    parsed->texts_n += n + 1;
    return at;
}

/* Older nodes relay these fields without checking them, and their messages must not be refused for that. So invalid fields
 * mean that the member is in no group. */
static void read_group(struct replica_pack_reader reader, struct parsed *parsed)
{
    uint64_t weight_mib = 0;
    const size_t group = read_text(&reader, GOSSIP_GROUP_MAX, parsed);
    replica_pack_read_uint(&reader, GOSSIP_WEIGHT_MIB_MAX, &weight_mib);
    if (reader.failed || weight_mib == 0)
        return;
    parsed->group = group;
    parsed->weight_mib = (uint32_t)weight_mib;
}

/* Older nodes relay this field unchecked, too. An invalid value means that the member supports no feature. */
static uint32_t read_features(struct replica_pack_reader reader)
{
    uint64_t features = 0;
    for (size_t i = 0; i < GROUP_ITEMS; i++)
        replica_pack_skip(&reader);
    replica_pack_read_uint(&reader, UINT32_MAX, &features);
    return reader.failed ? 0 : (uint32_t)features;
}

static int parse(const struct replica_id *store, const uint8_t *bytes, size_t size, struct parsed *ret_parsed)
{
    struct parsed *parsed = ret_parsed;
    struct replica_pack_reader reader;
    uint64_t roles;
    size_t n;
    parsed->texts_n = 0;
    replica_pack_reader_init(&reader, bytes, size);
    replica_pack_read_array(&reader, ITEMS_MAX, &n);
    replica_pack_read_uint(&reader, GENERATION_MAX, &parsed->generation);
    replica_pack_read_uint(&reader, UINT32_MAX, &roles);
    parsed->roles = (uint32_t)roles;
    parsed->name = read_text(&reader, GOSSIP_NAME_MAX, parsed);
    parsed->zone = read_text(&reader, GOSSIP_ZONE_MAX, parsed);
    parsed->endpoint = read_text(&reader, GOSSIP_ENDPOINT_MAX, parsed);
    parsed->version = read_text(&reader, GOSSIP_VERSION_MAX, parsed);
    parsed->group = parsed->texts_n - 1; /* the version's NUL */
    parsed->weight_mib = 0;
    if (n >= DESCRIPTION_ITEMS + GROUP_ITEMS)
        read_group(reader, parsed);
    parsed->features = n >= DESCRIPTION_ITEMS + GROUP_ITEMS + FEATURE_ITEMS ? read_features(reader) : 0;
    for (size_t i = DESCRIPTION_ITEMS; i < n; i++)
        replica_pack_skip(&reader);
    if (n < DESCRIPTION_ITEMS || replica_pack_reader_finish(&reader) != 0 || size > DESCRIPTION_SIZE_MAX ||
        replica_id_is_zero(store))
        return REPLICA_E_MALFORMED;
    /* Only what our transport speaks: an address makes others connect. That it is one (gossip_endpoint_parse)
     * is looked at by who connects: earlier versions pass on all that begins so, and their messages must not
     * be refused for it. */
    return strncmp(parsed->texts + parsed->endpoint, GOSSIP_ENDPOINT_SCHEME,
                   strlen(GOSSIP_ENDPOINT_SCHEME)) == 0
               ? 0
               : REPLICA_E_MALFORMED;
}

/* Descriptions */

static struct description *find_description(const struct gossip_directory *directory, uint32_t slot,
                                            const uint8_t *bytes, size_t size)
{
    struct description *found = slot == DIRECTORY_NONE ? NULL : directory->slots[slot].descriptions;
    while (found != NULL && (found->size != size || memcmp(found->bytes, bytes, size) != 0))
        found = found->next;
    return found;
}

int directory_check(const struct gossip_directory *directory, const struct replica_id *store,
                    const uint8_t *bytes, size_t size)
{
    struct parsed parsed;
    if (find_description(directory, directory_find(directory, store), bytes, size) != NULL)
        return 0;
    return parse(store, bytes, size, &parsed);
}

static struct description *new_description(const struct replica_id *store, const uint8_t *bytes, size_t size,
                                           const struct parsed *parsed)
{
    struct description *made = malloc(sizeof *made + size + parsed->texts_n);
    char *texts;
    if (made == NULL)
        return NULL;
    *made = (struct description){.store = *store,
                                 .generation = parsed->generation,
                                 .hash = hash_of(store, parsed->generation + 1),
                                 .roles = parsed->roles,
                                 .weight_mib = parsed->weight_mib,
                                 .features = parsed->features,
                                 .size = (uint32_t)size};
    memcpy(made->bytes, bytes, size);
    texts = (char *)made->bytes + size;
    memcpy(texts, parsed->texts, parsed->texts_n);
    made->name = texts + parsed->name;
    made->zone = texts + parsed->zone;
    made->endpoint = texts + parsed->endpoint;
    made->version = texts + parsed->version;
    made->group = texts + parsed->group;
    return made;
}

int directory_take(struct gossip_directory *directory, const struct replica_id *store, const uint8_t *bytes,
                   size_t size, const struct description **ret_description)
{
    uint32_t slot = directory_find(directory, store);
    struct description *description = find_description(directory, slot, bytes, size);
    struct parsed parsed;
    int rv = 0;
    if (description == NULL) {
        rv = parse(store, bytes, size, &parsed);
        if (rv != 0)
            return rv;
        description = new_description(store, bytes, size, &parsed);
        if (description == NULL)
            return REPLICA_E_NOMEM;
        if (slot == DIRECTORY_NONE)
            rv = make_slot(directory, store, &slot);
        if (rv != 0) {
            free(description);
            return rv;
        }
        description->slot = slot;
        description->next = directory->slots[slot].descriptions;
        directory->slots[slot].descriptions = description;
        directory->descriptions++;
    }
    description->references++;
    *ret_description = description;
    return 0;
}

void directory_release(struct gossip_directory *directory, const struct description *description)
{
    struct description **link = &directory->slots[description->slot].descriptions, *found;
    while (*link != description)
        link = &(*link)->next;
    found = *link;
    assert(found->references > 0);
    if (--found->references > 0)
        return;
    *link = found->next;
    directory->descriptions--;
    if (directory->slots[found->slot].descriptions == NULL)
        free_slot(directory, found->slot);
    free(found);
}

static void pack_text(struct replica_buffer *out, const char *text)
{
    replica_pack_cstr(out, text == NULL ? "" : text);
}

static uint64_t weight_mib_of(const struct gossip_member_record *record)
{
    const uint64_t mib = record->weight >> 20;
    if (record->group == NULL || record->group[0] == '\0')
        return 0;
    return mib == 0 ? 1 : mib < GOSSIP_WEIGHT_MIB_MAX ? mib : GOSSIP_WEIGHT_MIB_MAX;
}

int directory_describe(struct gossip_directory *directory, const struct gossip_member_record *record,
                       const struct description **ret_description)
{
    struct replica_buffer bytes;
    int rv;
    replica_buffer_init(&bytes);
    replica_pack_array(&bytes, DESCRIPTION_ITEMS + GROUP_ITEMS + FEATURE_ITEMS);
    replica_pack_uint(&bytes, record->generation);
    replica_pack_uint(&bytes, record->roles);
    pack_text(&bytes, record->name);
    pack_text(&bytes, record->zone);
    pack_text(&bytes, record->endpoint);
    pack_text(&bytes, record->version);
    pack_text(&bytes, record->group);
    replica_pack_uint(&bytes, weight_mib_of(record));
    replica_pack_uint(&bytes, record->features);
    rv = bytes.failed ? REPLICA_E_NOMEM
                      : directory_take(directory, &record->store, bytes.data, bytes.size, ret_description);
    replica_buffer_close(&bytes);
    return rv;
}

/* Making and unmaking */

int gossip_directory_new(struct gossip_directory **ret_directory)
{
    struct gossip_directory *directory = calloc(1, sizeof *directory);
    if (directory == NULL)
        return REPLICA_E_NOMEM;
    directory->free = DIRECTORY_NONE;
    if (grow(directory) != 0) {
        gossip_directory_destroy(&directory);
        return REPLICA_E_NOMEM;
    }
    *ret_directory = directory;
    return 0;
}

void gossip_directory_destroy(struct gossip_directory **directory)
{
    if (*directory == NULL)
        return;
    assert((*directory)->descriptions == 0);
    free((*directory)->slots);
    free((*directory)->chains);
    free(*directory);
    *directory = NULL;
}

size_t gossip_directory_count(const struct gossip_directory *directory)
{
    return directory->descriptions;
}
