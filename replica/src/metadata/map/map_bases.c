#include "replica/map_bases.h"

#include "metadata/map/map.h"
#include "replica/merkle.h"
#include "replica/number.h"

#define LEVELS_MAX   3
#define VERSIONS_MAX 64 /* of one path */
#define SIBLINGS_MAX 32 /* of one directory, which are examined in the order of their rank */
#define RULE_SHARE                                                                                           \
    3 /* One rule fills at most this part of the list, so that wrong guesses leave room for the others. */
/* A record takes about a microsecond, so the search costs a few percent of a transfer at most. */
#define READS_PER_CHUNK 32
#define READS_MIN       256
#define READS_MAX       4096
#define LISTING_SHARE   4 /* of the remaining reads, for one listing */
#define SEEK_READS      8
#define LENGTH_SHARE    64 /* Similar lengths differ by at most this part. */

struct search {
    struct replica_map_bases *bases;
    uint64_t seq;
    size_t reads;             /* that remain */
    size_t quota;             /* candidates that the current rule may still add */
    struct replica_id commit; /* that wrote the file, if it is in the map */
    struct replica_version version;
};

struct sibling {
    char name[REPLICA_NAME_MAX];
    size_t name_n, distance;
    uint64_t hlc;
    struct replica_content_id content; /* of a file */
};

struct siblings {
    struct replica_path dir, name; /* of the file or directory whose siblings they are */
    enum replica_kind kind;
    size_t n;
    struct sibling items[SIBLINGS_MAX + 1]; /* the best first */
};

static bool is_done(const struct search *search)
{
    return search->quota == 0 || search->reads == 0 || search->bases->n == search->bases->max;
}

static void add_if_stored(struct search *search, const struct replica_content_id *id)
{
    struct replica_map_bases *bases = search->bases;
    size_t at = 0;
    search->reads = replica_excess(search->reads, SEEK_READS);
    if (replica_content_id_equal(id, &bases->content) ||
        (bases->wants_namesakes ? id->length <= REPLICA_CHUNK_SIZE ||
                                      replica_id_equal(&search->version.stamp.commit, &search->commit)
                                : replica_contents_state(bases->contents, id) == REPLICA_CONTENTS_ABSENT))
        return;
    while (at < bases->n && !replica_content_id_equal(&bases->ids[at], id))
        at++;
    if (at == bases->n)
        bases->ids[bases->n++] = *id;
    search->quota--;
}

/* Decodes the scan's record into search->version. False: it is not a version of that kind. A file has to have a content. */
static bool read_version(struct search *search, const struct replica_scan *scan, enum replica_kind kind)
{
    const struct replica_version *version = &search->version;
    search->reads = replica_excess(search->reads, 1);
    return ~map_key_number(scan) <= search->seq &&
           map_version_decode(scan->value, scan->value_n, &search->version) == 0 && !version->tombstone &&
           version->entry.kind == kind &&
           (kind != REPLICA_KIND_FILE || version->entry.blob.kind == REPLICA_BLOB_CONTENT);
}

/* Returns whether the path has had any content. */
static bool add_versions(struct search *search, struct replica_path path)
{
    struct map_key key;
    size_t left = VERSIONS_MAX;
    bool has_any = false;
    map_key_start(&key, 'e', &search->bases->map->volume);
    map_key_append_target(&key, &(struct replica_target_name){.path = path});
    map_key_append_inverted(&key, search->seq);
    search->reads = replica_excess(search->reads, SEEK_READS);
    struct replica_scan scan = MAP_SCAN_FROM(search->bases->map->kv, key, key.size - 8, 8, .left = &left);
    while (!is_done(search) && replica_scan_next(&scan)) {
        if (!read_version(search, &scan, REPLICA_KIND_FILE))
            continue;
        has_any = true;
        if (replica_content_id_equal(&search->version.entry.blob.content, &search->bases->content))
            search->commit = search->version.stamp.commit;
        add_if_stored(search, &search->version.entry.blob.content);
    }
    (void)replica_scan_end(&scan);
    return has_any;
}

/* Siblings */

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

/* Takes a run of digits, or of other characters, off the front of a name. */
static struct replica_path shift_token(struct replica_path *name)
{
    struct replica_path token = {name->text, 0};
    while (token.size < name->size && is_digit(name->text[token.size]) == is_digit(name->text[0]))
        token.size++;
    *name = (struct replica_path){name->text + token.size, name->size - token.size};
    return token;
}

/* 0 for equal names, 1 if they differ in one token, and 2 otherwise. Among hashes and dates, only the age matters. */
static size_t distance_of(struct replica_path a, struct replica_path b)
{
    size_t distance = 0;
    while (a.size + b.size > 0 && distance < 2) {
        const struct replica_path x = shift_token(&a), y = shift_token(&b);
        distance += replica_bytes_compare(x.text, x.size, y.text, y.size) != 0;
    }
    return distance;
}

static bool has_similar_length(const struct search *search, uint64_t length)
{
    const uint64_t own = search->bases->content.length;
    return own == 0 ? length > REPLICA_CHUNK_SIZE
                    : replica_max(own, length) - replica_min(own, length) <= own / LENGTH_SHARE;
}

/* Names of the file's own commit come last, because they are usually other shards. */
static void rank(const struct search *search, struct siblings *siblings, struct replica_path name)
{
    const struct replica_version *version = &search->version;
    struct sibling sibling = {.name_n = name.size,
                              .distance = distance_of(name, siblings->name),
                              .hlc = version->stamp.hlc,
                              .content = version->entry.blob.content};
    struct sibling *at = &siblings->items[siblings->n];
    if (sibling.distance == 0 ||
        (siblings->kind == REPLICA_KIND_FILE && !has_similar_length(search, sibling.content.length)))
        return;
    sibling.distance += replica_id_equal(&version->stamp.commit, &search->commit) ? 2 : 0;
    memcpy(sibling.name, name.text, name.size);
    for (; at > siblings->items && (at[-1].distance != sibling.distance ? at[-1].distance > sibling.distance
                                                                        : at[-1].hlc < sibling.hlc);
         at--)
        at[0] = at[-1];
    *at = sibling;
    siblings->n += siblings->n < SIBLINGS_MAX;
}

/* Ranks the names that begin with `prefix`. False: they are too many to read. */
static bool list_prefix(struct search *search, struct siblings *siblings, struct replica_path prefix)
{
    struct map_key key, ranked = {.size = 0};
    size_t left = search->reads / LISTING_SHARE;
    map_key_start(&key, 'e', &search->bases->map->volume);
    map_key_append_path(&key, siblings->dir, prefix);
    struct replica_scan scan = MAP_SCAN(search->bases->map->kv, key, MAP_VERSION_SIZE, .left = &left);
    while (replica_scan_next(&scan)) {
        const struct replica_path name = {(const char *)scan.rest - prefix.size,
                                          prefix.size + scan.rest_n - MAP_VERSION_SIZE};
        if (replica_bytes_compare(scan.key, scan.key_n - MAP_VERSION_SIZE, ranked.bytes, ranked.size) == 0) {
            map_key_append(&ranked, "\x01", 1); /* past its older versions */
            replica_scan_seek(&scan, ranked.bytes, ranked.size);
        } else if (name.size <= REPLICA_NAME_MAX && read_version(search, &scan, siblings->kind)) {
            rank(search, siblings, name);
            map_key_set(&ranked, scan.key, scan.key_n - MAP_VERSION_SIZE);
        }
    }
    return replica_scan_end(&scan) != REPLICA_E_AGAIN;
}

/* In a large directory, the list is narrowed to the numbers near the name's last one: step-123… for step-12345 or step-1234500. */
static void list(struct search *search, struct replica_path path, enum replica_kind kind,
                 struct siblings *ret_siblings)
{
    struct replica_path prefix;
    ret_siblings->kind = kind;
    ret_siblings->n = 0;
    replica_path_split(path, &ret_siblings->dir, &ret_siblings->name);
    if (is_done(search) || list_prefix(search, ret_siblings, (struct replica_path){"", 0}))
        return;
    prefix = ret_siblings->name;
    while (prefix.size > 0 &&
           (!is_digit(prefix.text[prefix.size - 1]) || prefix.text[prefix.size - 1] == '0'))
        prefix.size--;
    if (prefix.size > 2) {
        ret_siblings->n = 0;
        (void)list_prefix(search, ret_siblings, (struct replica_path){prefix.text, prefix.size - 2});
    }
}

static void add_files_beside(struct search *search, struct replica_path path)
{
    struct siblings files;
    if (search->bases->wants_namesakes)
        return;
    list(search, path, REPLICA_KIND_FILE, &files);
    for (size_t i = 0; i < files.n && !is_done(search); i++)
        add_if_stored(search, &files.items[i].content);
}

/* `dir` is a directory above the file at `path`. */
static void add_from_siblings(struct search *search, struct replica_path dir, struct replica_path path)
{
    const struct replica_path below = {path.text + dir.size + 1, path.size - dir.size - 1};
    struct siblings dirs;
    list(search, dir, REPLICA_KIND_DIRECTORY, &dirs);
    for (size_t i = 0; i < dirs.n && !is_done(search); i++) {
        char texts[2][REPLICA_PATH_MAX + 1];
        struct replica_path other = {dirs.items[i].name, dirs.items[i].name_n};
        if (replica_path_join(dirs.dir, other, texts[0], &other) == 0 &&
            replica_path_join(other, below, texts[1], &other) == 0 && !add_versions(search, other))
            add_files_beside(search, other);
    }
}

void replica_map_bases_add(struct replica_map_bases *bases, struct replica_path path, uint64_t apply_seq)
{
    const uint64_t chunks =
        bases->content.length == 0 ? READS_MAX : replica_merkle_chunks(bases->content.length);
    const size_t quota = replica_max(1, bases->max / RULE_SHARE);
    struct search search = {bases, apply_seq, replica_clamp(chunks * READS_PER_CHUNK, READS_MIN, READS_MAX),
                            .quota = 2};
    struct replica_path dir, name;
    replica_version_init(&search.version);
    (void)add_versions(&search, path);
    replica_path_split(path, &dir, &name);
    for (size_t level = 0; chunks > 1 && level < LEVELS_MAX && dir.size > 0; level++) {
        search.quota = quota;
        add_from_siblings(&search, dir, path);
        replica_path_split(dir, &dir, &name);
    }
    search.quota = chunks > 1 ? quota : 0;
    search.reads = replica_max(search.reads, READS_MIN);
    add_files_beside(&search, path);
    replica_version_close(&search.version);
}
