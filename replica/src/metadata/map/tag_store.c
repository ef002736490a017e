/* The path of a record is STORE/=CODE/NUMBER. CODE is the "PARENT 00 NAME" of the path that it stands for, in a code that
 * keeps the order and has neither NUL nor slash: a byte below 03 becomes 01 and its successor, and any other byte up to
 * the slash becomes its predecessor. A long code continues in further components, which also begin with "=". All codes
 * are cut at the same offsets, so that keeps the order too. */
#include "metadata/map/tag_store.h"

#include "replica/number.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define SEED_SIZE      6 /* An id is a seed, the generation, and the mark. */
#define MARK_AT        (SEED_SIZE + 4)
#define ID_DIGITS      (2 * (size_t)REPLICA_ID_SIZE)
#define STORE_SIZE     (sizeof REPLICA_TAG_STORE - 1)
#define ESCAPE         1
#define ESCAPED_N      3
#define COMPONENT_SIZE (1 + REPLICA_NAME_MAX) /* with its slash */
/* A longer code is cut off. It then is no valid path, but still compares correctly with all valid ones. */
#define CODED_MAX (TAG_STORE_KEY_HEAD + REPLICA_PATH_MAX)

static const uint8_t MARK[] = {0x5f, 0x0c, 0x9a, 0xe1, 0xb7, 0xd3};
_Static_assert(MARK_AT + sizeof MARK == REPLICA_ID_SIZE, "the mark ends an id");
_Static_assert(STORE_SIZE == REPLICA_TAG_ROOT_SIZE, "the store has the path of a tree");

/* Generations */

struct replica_id replica_tag_store_tree(uint32_t generation, const struct replica_id *seed)
{
    struct replica_id tree = {{0}};
    for (size_t i = 0; i < REPLICA_ID_SIZE; i++)
        tree.bytes[i % SEED_SIZE] ^= seed->bytes[i];
    for (size_t i = MARK_AT; i > SEED_SIZE; generation >>= 8)
        tree.bytes[--i] = (uint8_t)generation;
    memcpy(tree.bytes + MARK_AT, MARK, sizeof MARK);
    return tree;
}

uint32_t replica_tag_store_generation(const struct replica_id *tree)
{
    return memcmp(tree->bytes + MARK_AT, MARK, sizeof MARK) == 0
               ? (uint32_t)replica_u64_decode(tree->bytes + MARK_AT - 8)
               : 0;
}

bool replica_tag_store_is_virtual(struct replica_path path)
{
    const size_t mark_n = 2 * sizeof MARK;
    struct replica_path below;
    struct replica_id tree;
    return path.size >= STORE_SIZE &&
           memcmp(path.text + STORE_SIZE - mark_n, REPLICA_TAG_STORE_MARK, mark_n) == 0 &&
           memcmp(path.text, REPLICA_TAG_STORE, STORE_SIZE) != 0 && replica_tag_of_tree(path, &tree, &below);
}

struct replica_tag_path replica_tag_store_path_in(const char *dir, const struct replica_id *tree)
{
    struct replica_tag_path path;
    char digits[ID_DIGITS + 1];
    replica_id_format(tree, digits);
    path.size = (size_t)snprintf(path.text, sizeof path.text, "%s/%08" PRIx32 "%s", dir,
                                 replica_tag_store_generation(tree), digits);
    assert(path.size < sizeof path.text);
    return path;
}

static bool read_tree(const char *dir, const uint8_t *name, size_t n, struct replica_id *ret_tree)
{
    char digits[ID_DIGITS + 1] = "";
    if (n != REPLICA_TAG_STORE_DIGITS + ID_DIGITS)
        return false;
    memcpy(digits, name + REPLICA_TAG_STORE_DIGITS, ID_DIGITS);
    if (replica_id_parse(digits, ret_tree) != 0)
        return false;
    const struct replica_tag_path path = replica_tag_store_path_in(dir, ret_tree);
    return memcmp(path.text + path.size - n, name, n) == 0;
}

int replica_tag_store_each_in(const struct replica_map *map, uint64_t apply_seq, const char *dir,
                              uint32_t first, uint32_t end, replica_tag_store_visit_fn *visit, void *context)
{
    struct map_newest newest = {.found = {.size = 0}};
    struct replica_version version = {0};
    struct replica_id tree;
    struct map_key key;
    tag_store_key_start(&key, &map->volume, (struct replica_path){dir, strlen(dir) + 1 /* its NUL */});
    tag_store_key_append_number(&key, first);
    struct replica_scan scan =
        MAP_SCAN_FROM(map->kv, key, key.size - REPLICA_TAG_STORE_DIGITS, MAP_VERSION_SIZE);
    while (map_newest_next(&newest, &scan, apply_seq)) {
        scan.rv = map_version_decode(scan.value, scan.value_n, &version);
        if (scan.rv != 0 || version.tombstone ||
            !read_tree(dir, scan.rest, scan.rest_n - MAP_VERSION_SIZE, &tree))
            continue;
        if (replica_tag_store_generation(&tree) >= end)
            break;
        scan.rv = visit(context, &tree, &version);
    }
    replica_version_close(&version);
    return replica_scan_end(&scan);
}

/* The code */

static void put_coded(struct map_key *key, size_t start, unsigned byte)
{
    if ((key->size - start) % COMPONENT_SIZE == 0)
        map_key_append(key, "/=", 2);
    key->bytes[key->size++] = (uint8_t)byte;
}

/* start: the offset in the key at which the code begins. */
static void append_code(struct map_key *key, size_t start, const void *bytes, size_t n)
{
    for (size_t i = 0; i < n && key->size <= CODED_MAX; i++) {
        const unsigned byte = ((const uint8_t *)bytes)[i];
        if (byte < ESCAPED_N)
            put_coded(key, start, ESCAPE);
        put_coded(key, start, byte < ESCAPED_N ? byte + 1 : byte - (byte <= '/'));
    }
}

static void append_path(struct map_key *key, struct replica_path path)
{
    const size_t start = key->size;
    struct replica_path parent, name;
    replica_path_split(path, &parent, &name);
    append_code(key, start, parent.text, parent.size);
    append_code(key, start, "", 1);
    append_code(key, start, name.text, name.size);
}

/* It accepts malformed codes too, so the caller encodes the result again. */
static struct replica_path decode_path(const char *code, size_t n, char *ret_text)
{
    bool is_escaped = false;
    size_t size = 0;
    for (size_t i = 0; i < n; i++) {
        const unsigned coded = (uint8_t)code[i], byte = is_escaped ? coded - 1 : coded + (coded < '/');
        if (i % COMPONENT_SIZE < 2)
            continue;
        is_escaped = !is_escaped && coded == ESCAPE;
        if (!is_escaped && (byte != 0 || size > 0))
            ret_text[size++] = (char)(byte == 0 ? '/' : byte);
    }
    ret_text[size] = '\0';
    return (struct replica_path){ret_text, size};
}

/* Keys */

void tag_store_key_start(struct map_key *key, const struct replica_id *volume, struct replica_path parent)
{
    map_key_start(key, 'e', volume);
    map_key_append(key, "\x01", 1);
    map_key_append(key, parent.text, parent.size);
}

void tag_store_key_group(struct map_key *key, const struct replica_id *volume, const void *name, size_t n)
{
    tag_store_key_start(key, volume, TAG_STORE_PATH(REPLICA_TAG_STORE));
    assert(n > 0);
    append_code(key, key->size, name, n);
    map_key_append(key, "", 1);
}

void tag_store_key_append_number(struct map_key *key, uint32_t number)
{
    char digits[REPLICA_TAG_STORE_DIGITS];
    for (size_t i = sizeof digits; i > 0; number >>= 4)
        digits[--i] = "0123456789abcdef"[number & 15];
    map_key_append(key, digits, sizeof digits);
}

/* Reads the inverted number in the name of a record. 0: it is malformed. */
static uint32_t read_generation(const uint8_t *digits)
{
    uint32_t number = 0;
    for (size_t i = 0; i < REPLICA_TAG_STORE_DIGITS; i++) {
        const bool is_letter = digits[i] >= 'a' && digits[i] <= 'f';
        if (!is_letter && (digits[i] < '0' || digits[i] > '9'))
            return 0;
        number = number << 4 | (uint32_t)(digits[i] - (is_letter ? 'a' - 10 : '0'));
    }
    return ~number;
}

uint32_t tag_store_key_generation(const struct map_key *group, const uint8_t *key, size_t n)
{
    return n == group->size + TAG_STORE_KEY_TAIL ? read_generation(key + group->size) : 0;
}

bool tag_store_key_parse(const uint8_t *key, size_t n, char *ret_text, struct replica_tag_record *ret_record)
{
    const size_t head = TAG_STORE_KEY_HEAD - 1;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    return n > head + MAP_VERSION_SIZE &&
           map_key_parse_target(key + head, n - head - MAP_VERSION_SIZE, text, &name) == 0 &&
           replica_tag_store_record_of(name.path, ret_text, ret_record);
}

/* Records */

static void spell_record(const struct replica_tag_record *record, struct map_key *ret_path)
{
    map_key_set(ret_path, REPLICA_TAG_STORE_INDEX, STORE_SIZE + (record->is_index ? 2 : 0));
    if (record->is_index)
        tag_store_key_append_number(ret_path, record->generation);
    append_path(ret_path, record->path);
    map_key_append(ret_path, "/", 1);
    tag_store_key_append_number(ret_path, ~record->generation);
}

int replica_tag_store_record_path(const struct replica_tag_record *record, char *ret_text,
                                  struct replica_path *ret_path)
{
    /* A record that exists can always be indexed. */
    const size_t spare = record->is_index ? 0 : 2 + REPLICA_TAG_STORE_DIGITS;
    struct map_key path;
    assert(record->path.size > 0);
    spell_record(record, &path);
    if (path.size + spare > REPLICA_PATH_MAX)
        return REPLICA_E_TOOBIG;
    memcpy(ret_text, path.bytes, path.size);
    ret_text[path.size] = '\0';
    *ret_path = (struct replica_path){ret_text, path.size};
    return 0;
}

bool replica_tag_store_has_path(struct replica_path path)
{
    return path.size > STORE_SIZE + 1 &&
           (path.text[STORE_SIZE + 1] == '=' || path.text[STORE_SIZE + 1] == '+') &&
           memcmp(path.text, REPLICA_TAG_STORE_RECORDS, STORE_SIZE + 1) == 0;
}

bool replica_tag_store_record_of(struct replica_path path, char *ret_text,
                                 struct replica_tag_record *ret_record)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path spelled;
    if (!replica_tag_store_has_path(path) || path.size > REPLICA_PATH_MAX)
        return false;
    struct replica_tag_record record = {.is_index = path.text[STORE_SIZE + 1] == '+'};
    const size_t start = STORE_SIZE + (record.is_index ? 2 + REPLICA_TAG_STORE_DIGITS : 0),
                 end = path.size - 1 - REPLICA_TAG_STORE_DIGITS;
    record.generation = read_generation((const uint8_t *)path.text + end + 1);
    if (end <= start || record.generation == 0)
        return false;
    record.path = decode_path(path.text + start, end - start, ret_text);
    if (record.path.size == 0 || !replica_path_is_canonical(record.path.text, record.path.size) ||
        replica_tag_store_record_path(&record, text, &spelled) != 0 ||
        replica_bytes_compare(spelled.text, spelled.size, path.text, path.size) != 0)
        return false;
    *ret_record = record;
    return true;
}

void replica_tag_store_name_in(const struct replica_id *tree, struct replica_path path, char *ret_text,
                               struct replica_path *ret_path)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_tag_record record;
    *ret_path = path;
    if (!replica_tag_store_record_of(path, text, &record))
        return;
    const struct replica_tag_path root = replica_tag_tree_path(tree);
    const int rv = replica_path_join(replica_tag_path_of(&root), record.path, ret_text, ret_path);
    assert(rv == 0); /* The record's own path is longer. */
}

bool replica_tag_store_shown_path(struct replica_path path, char *ret_text, struct replica_path *ret_path)
{
    struct replica_tag_record record;
    struct replica_id tree;
    *ret_path = path;
    if (!replica_path_is_below(path, TAG_STORE_PATH(REPLICA_TAG_STORE)))
        return !replica_tag_is_reserved(path) || replica_tag_of_tree(path, &tree, ret_path);
    if (!replica_tag_store_record_of(path, ret_text, &record) || record.is_index)
        return false;
    *ret_path = record.path;
    return true;
}

/* A link to an object that never exists is the one entry that no user can write, and that no release shows. */
struct replica_entry replica_tag_store_whiteout(void)
{
    struct replica_entry entry = {.kind = REPLICA_KIND_LINK};
    memcpy(entry.object.bytes, MARK, sizeof MARK);
    return entry;
}

bool replica_tag_store_is_whiteout(const struct replica_entry *entry)
{
    const struct replica_id object = replica_tag_store_whiteout().object;
    return entry->kind == REPLICA_KIND_LINK && replica_id_equal(&entry->object, &object);
}

/* Visits the records of a path from that generation down. */
static int visit_records(const struct replica_map *map, uint64_t apply_seq, struct replica_path path,
                         uint32_t highest, replica_tag_store_record_fn *visit, void *context)
{
    struct map_newest newest = {.found = {.size = 0}};
    struct replica_version version = {0};
    struct map_key group, from;
    tag_store_key_start(&group, &map->volume, TAG_STORE_PATH(REPLICA_TAG_STORE));
    append_path(&group, path);
    map_key_append(&group, "", 1);
    map_key_set(&from, group.bytes, group.size);
    tag_store_key_append_number(&from, ~highest);
    struct replica_scan scan = MAP_SCAN_FROM(map->kv, from, group.size, MAP_VERSION_SIZE);
    while (map_newest_next(&newest, &scan, apply_seq)) {
        const uint32_t generation = tag_store_key_generation(&group, scan.key, scan.key_n);
        scan.rv = map_version_decode(scan.value, scan.value_n, &version);
        if (scan.rv == 0 && generation != 0 && !version.tombstone)
            scan.rv = visit(context, generation, &version);
    }
    replica_version_close(&version);
    return replica_scan_end(&scan);
}

int replica_tag_store_each_record(const struct replica_map *map, uint64_t apply_seq, struct replica_path path,
                                  replica_tag_store_record_fn *visit, void *context)
{
    return visit_records(map, apply_seq, path, REPLICA_TAG_STORE_NEVER, visit, context);
}

/* The generations that show a record */

#define NEWER_MAX    8  /* records that are passed before the search begins nearer to its goal */
#define WINDOW_SCALE 16 /* by which that distance grows */

struct lifetime {
    uint32_t first, end;
    size_t newer_left;
    bool is_live; /* The record of the first generation was found. */
};

static int shorten_lifetime(void *context, uint32_t generation, const struct replica_version *version)
{
    struct lifetime *lifetime = context;
    (void)version;

    lifetime->is_live = generation == lifetime->first;
    if (generation <= lifetime->first)
        return 1;

    lifetime->end = generation;
    return --lifetime->newer_left == 0;
}

int replica_tag_store_find_end(const struct replica_map *map, uint64_t apply_seq,
                               const struct replica_tag_record *record, uint32_t *ret_end)
{
    const uint32_t first = record->generation;
    struct lifetime lifetime = {first, REPLICA_TAG_STORE_NEVER, NEWER_MAX, false};

    int rv = replica_tag_store_each_record(map, apply_seq, record->path, shorten_lifetime, &lifetime);

    /* The end is the record before this one, but a cursor cannot step back. A file that changes with each of many tags is
     * therefore searched in growing windows, of which one is certain to have a newer record. */
    if (rv > 0 && lifetime.newer_left == 0) {
        const uint64_t newer = lifetime.end;
        lifetime = (struct lifetime){first, REPLICA_TAG_STORE_NEVER, SIZE_MAX, false};

        for (uint64_t window = 1, highest = 0;
             rv >= 0 && lifetime.end == REPLICA_TAG_STORE_NEVER && highest < newer; window *= WINDOW_SCALE) {
            highest = replica_min(first + window, newer);
            rv = visit_records(map, apply_seq, record->path, (uint32_t)highest, shorten_lifetime, &lifetime);
        }
    }
    if (rv < 0)
        return rv;

    *ret_end = lifetime.is_live ? lifetime.end : first;
    return 0;
}

struct record_names {
    struct replica_path path;
    replica_map_name_fn visit;
    void *context;
    bool is_shown;
};

static int visit_in_tree(void *context, const struct replica_id *tree, const struct replica_version *root)
{
    struct record_names *names = context;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    (void)root;
    names->is_shown = true;
    replica_tag_store_name_in(tree, names->path, text, &path);
    return names->visit(names->context, path);
}

int replica_tag_store_each_name(const struct replica_map *map, uint64_t apply_seq, struct replica_path path,
                                replica_map_name_fn visit, void *context)
{
    struct record_names names = {.path = path, .visit = visit, .context = context};
    char text[REPLICA_PATH_MAX + 1];
    struct replica_tag_record record;
    uint32_t end;
    if (!replica_tag_store_record_of(path, text, &record))
        return visit(context, path);
    const struct replica_id unnamed = replica_tag_store_tree(record.generation, &(struct replica_id){{0}});
    int rv = replica_tag_store_find_end(map, apply_seq, &record, &end);
    if (rv == 0)
        rv = replica_tag_store_each_in(map, apply_seq, REPLICA_TAG_STORE_ROOTS, record.generation, end,
                                       visit_in_tree, &names);
    return rv != 0 || names.is_shown ? rv : visit_in_tree(&names, &unnamed, NULL);
}
