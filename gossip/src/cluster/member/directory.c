/* Descriptions by store, shared by all nodes of a process: each is kept once, and counted. */
#include "cluster/member/directory.h"

#include "gossip/endpoint.h"
#include "gossip/pool.h"
#include "replica/error.h"
#include "runtime/record.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define FIELDS_MAX 32 /* Descriptions are relayed as they are, so all releases must refuse the same ones. */

struct gossip_directory {
    struct replica_table descriptions; /* by store */
    uint32_t slots_n;                  /* ever used */
    uint32_t *free;                    /* It has room for all slots, so that a release cannot fail. */
    size_t free_n, free_capacity;
};

struct text {
    const char *bytes; /* borrowed */
    size_t n;
};

/* What a description says. */
struct parsed {
    uint64_t generation;
    uint32_t roles, weight_mib, features;
    uint16_t site;
    struct text name, zone, endpoint, version, group, pools;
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

uint32_t directory_find(const struct gossip_directory *directory, const struct replica_id *store)
{
    REPLICA_TABLE_MATCHES (struct description, found, &directory->descriptions, by_store, hash_of(store, 0))
        if (replica_id_equal(&found->store, store))
            return found->slot;
    return DIRECTORY_NONE;
}

static int add_description(struct gossip_directory *directory, struct description *description)
{
    description->slot = directory_find(directory, &description->store);
    if (replica_grow(&directory->free, directory->slots_n, &directory->free_capacity,
                     sizeof *directory->free) != 0 ||
        replica_table_add(&directory->descriptions, &description->by_store,
                          hash_of(&description->store, 0)) != 0)
        return REPLICA_E_NOMEM;
    if (description->slot == DIRECTORY_NONE)
        description->slot =
            directory->free_n > 0 ? directory->free[--directory->free_n] : directory->slots_n++;
    return 0;
}

/* Reading a description */

/* Those from U+0080 to U+009F have two bytes, and steer terminals like the others. */
static bool is_control(const char *text, size_t n)
{
    const unsigned char *bytes = (const unsigned char *)text;
    return bytes[0] < 0x20 || bytes[0] == 0x7f || (n > 1 && bytes[0] == 0xc2 && bytes[1] < 0xa0);
}

/* At most max bytes, without control characters: texts of peers end up on terminals and in logs. */
static void code_text(struct replica_codec *c, struct text *text, size_t max)
{
    replica_codec_str(c, &text->bytes, &text->n, max);
    for (size_t i = 0; i < text->n; i++)
        replica_codec_require(c, !is_control(text->bytes + i, text->n - i));
}

/* An invalid group means that the member is in none. */
static void code_group(struct replica_codec *c, struct parsed *parsed)
{
    code_text(c, &parsed->group, GOSSIP_GROUP_MAX);
    replica_codec_uint(c, &parsed->weight_mib, GOSSIP_WEIGHT_MIB_MAX);
    if (!replica_codec_require(c, parsed->weight_mib > 0))
        parsed->group.n = 0;
}

static void code_features(struct replica_codec *c, struct parsed *parsed)
{
    replica_codec_uint(c, &parsed->features, UINT32_MAX);
}

static void code_site(struct replica_codec *c, struct parsed *parsed)
{
    replica_codec_uint(c, &parsed->site, UINT16_MAX);
}

static void code_pools(struct replica_codec *c, struct parsed *parsed)
{
    code_text(c, &parsed->pools, GOSSIP_POOLS_MAX);
    if (replica_codec_is_decoding(c) && c->reader->failed)
        parsed->pools = (struct text){"", 0};
}

/* Members relay the later fields without checking them, and their messages must not be refused for that. So an error in
 * these n fields leaves them zero, and decoding goes on. */
static void code_leniently(struct replica_codec *c, struct parsed *parsed, size_t n,
                           void (*code)(struct replica_codec *c, struct parsed *parsed))
{
    if (!replica_codec_is_decoding(c)) {
        code(c, parsed);
        return;
    }
    struct replica_pack_reader fields = *c->reader;
    (void)REPLICA_READ(&fields, code, parsed);
    while (n-- > 0 && replica_codec_count(c, 1))
        replica_pack_skip(c->reader);
}

static void code_description(struct replica_codec *c, struct parsed *parsed)
{
    replica_codec_begin_up_to(c, FIELDS_MAX);
    replica_codec_uint(c, &parsed->generation, GENERATION_MAX);
    replica_codec_uint(c, &parsed->roles, UINT32_MAX);
    code_text(c, &parsed->name, GOSSIP_NAME_MAX);
    code_text(c, &parsed->zone, GOSSIP_ZONE_MAX);
    code_text(c, &parsed->endpoint, GOSSIP_ENDPOINT_MAX);
    code_text(c, &parsed->version, GOSSIP_VERSION_MAX);
    if (record_has_fields(c, 2, true)) {
        code_leniently(c, parsed, 2, code_group);
        if (replica_codec_has_more(c, true))
            code_leniently(c, parsed, 1, code_features);
        if (replica_codec_has_more(c, parsed->site != 0 || parsed->pools.n > 0))
            code_leniently(c, parsed, 1, code_site);
        if (replica_codec_has_more(c, parsed->pools.n > 0))
            code_leniently(c, parsed, 1, code_pools);
    }
    replica_codec_end(c);
}

static int parse(const struct replica_id *store, const uint8_t *bytes, size_t size, struct parsed *ret_parsed)
{
    const size_t scheme_n = strlen(GOSSIP_ENDPOINT_SCHEME);
    *ret_parsed = (struct parsed){.group.bytes = "", .pools.bytes = ""};
    if (REPLICA_DECODE(bytes, size, code_description, ret_parsed) != 0 || size > DESCRIPTION_SIZE_MAX ||
        replica_id_is_zero(store))
        return REPLICA_E_MALFORMED;
    /* Only what our transport speaks: an address makes others connect. That it is one (gossip_endpoint_parse)
     * is looked at by who connects: earlier versions pass on all that begins so, and their messages must not
     * be refused for it. */
    return ret_parsed->endpoint.n >= scheme_n &&
                   memcmp(ret_parsed->endpoint.bytes, GOSSIP_ENDPOINT_SCHEME, scheme_n) == 0
               ? 0
               : REPLICA_E_MALFORMED;
}

/* Descriptions */

static struct description *find_description(const struct gossip_directory *directory,
                                            const struct replica_id *store, const uint8_t *bytes, size_t size)
{
    REPLICA_TABLE_MATCHES (struct description, found, &directory->descriptions, by_store, hash_of(store, 0))
        if (replica_id_equal(&found->store, store) && found->size == size &&
            memcmp(found->bytes, bytes, size) == 0)
            return found;
    return NULL;
}

int directory_check(const struct gossip_directory *directory, const struct replica_id *store,
                    const uint8_t *bytes, size_t size)
{
    struct parsed parsed;
    if (find_description(directory, store, bytes, size) != NULL)
        return 0;
    return parse(store, bytes, size, &parsed);
}

static const char *copy_text(char **end, struct text text)
{
    char *copy = memcpy(*end, text.bytes, text.n);
    copy[text.n] = '\0';
    *end += text.n + 1;
    return copy;
}

static struct description *new_description(const struct replica_id *store, const uint8_t *bytes, size_t size,
                                           const struct parsed *parsed)
{
    struct description *made =
        malloc(sizeof *made + 2 * size); /* The texts are shorter than their encoding. */
    char *texts;
    if (made == NULL)
        return NULL;
    *made = (struct description){.store = *store,
                                 .generation = parsed->generation,
                                 .hash = hash_of(store, parsed->generation + 1),
                                 .roles = parsed->roles,
                                 .weight_mib = parsed->weight_mib,
                                 .features = parsed->features,
                                 .size = (uint32_t)size,
                                 .site = parsed->site};
    memcpy(made->bytes, bytes, size);
    texts = (char *)made->bytes + size;
    made->name = copy_text(&texts, parsed->name);
    made->zone = copy_text(&texts, parsed->zone);
    made->endpoint = copy_text(&texts, parsed->endpoint);
    made->version = copy_text(&texts, parsed->version);
    made->group = copy_text(&texts, parsed->group);
    made->pools = copy_text(&texts, parsed->pools);
    return made;
}

int directory_take(struct gossip_directory *directory, const struct replica_id *store, const uint8_t *bytes,
                   size_t size, const struct description **ret_description)
{
    struct description *description = find_description(directory, store, bytes, size);
    struct parsed parsed;
    int rv = 0;
    if (description == NULL) {
        rv = parse(store, bytes, size, &parsed);
        if (rv != 0)
            return rv;
        description = new_description(store, bytes, size, &parsed);
        if (description == NULL || add_description(directory, description) != 0) {
            free(description);
            return REPLICA_E_NOMEM;
        }
    }
    description->references++;
    *ret_description = description;
    return 0;
}

void directory_release(struct gossip_directory *directory, const struct description *description)
{
    struct description *found = (struct description *)description;
    assert(found->references > 0);
    if (--found->references > 0)
        return;
    replica_table_remove(&directory->descriptions, &found->by_store);
    if (directory_find(directory, &found->store) == DIRECTORY_NONE)
        directory->free[directory->free_n++] = found->slot;
    free(found);
}

static struct text text_of(const char *text)
{
    return text == NULL ? (struct text){"", 0} : (struct text){text, strlen(text)};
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
    const struct parsed parsed = {.generation = record->generation,
                                  .roles = record->roles,
                                  .weight_mib = (uint32_t)weight_mib_of(record),
                                  .features = record->features,
                                  .site = record->site,
                                  .name = text_of(record->name),
                                  .zone = text_of(record->zone),
                                  .endpoint = text_of(record->endpoint),
                                  .version = text_of(record->version),
                                  .group = text_of(record->group),
                                  .pools = text_of(record->pools)};
    struct replica_buffer bytes = {0};
    int rv;
    REPLICA_ENCODE(&bytes, code_description, &parsed);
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
    *ret_directory = directory;
    return 0;
}

void gossip_directory_destroy(struct gossip_directory **directory)
{
    if (*directory == NULL)
        return;
    assert((*directory)->descriptions.n == 0);
    replica_table_close(&(*directory)->descriptions);
    free((*directory)->free);
    free(*directory);
    *directory = NULL;
}

size_t gossip_directory_count(const struct gossip_directory *directory)
{
    return directory->descriptions.n;
}
