/* Every version that is kept of a path, and which of them are lost. */
#include "metadata/map/map.h"

#include "replica/error.h"
#include "replica/merkle.h"
#include "replica/tag.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Of each kind: a file that is committed every five seconds has 121,000 in a week. */
#define VERSIONS_MAX 200000

/* What tells whether a version is lost. The rest is read when it is wanted: a file that is written every few
 * seconds has a hundred thousand versions */
struct outline {
    struct replica_stamp stamp, base;
    uint64_t apply_seq;
    uint64_t replaced_hlc;
    uint64_t likeness; /* equal for versions that differ at most in their mtime; 0: like no other */
    char prefix;
    bool tombstone, directory, lost;
};

struct versions {
    struct outline *items;
    size_t n, capacity;
};

/* The name of a hard link stands for a change of its object, which its entry does not show. */
static uint64_t likeness_of(const struct replica_version *version)
{
    struct replica_entry entry = version->entry;
    struct replica_buffer bytes;
    struct replica_hash hash = {{0}};
    if (version->tombstone || entry.kind == REPLICA_KIND_LINK)
        return 0;
    entry.mtime_ns = 0;
    replica_buffer_init(&bytes);
    replica_entry_pack(&bytes, &entry);
    if (!bytes.failed)
        replica_merkle_hash_bytes(bytes.data, bytes.size, &hash);
    replica_buffer_close(&bytes);
    return replica_u64_decode(hash.bytes);
}

static int add_version(struct versions *versions, char prefix, uint64_t seq,
                       const struct replica_version *version)
{
    if (replica_grow(&versions->items, versions->n, &versions->capacity, sizeof versions->items[0]) != 0)
        return REPLICA_E_NOMEM;
    versions->items[versions->n++] =
        (struct outline){.stamp = version->stamp,
                         .base = version->base,
                         .apply_seq = seq,
                         .likeness = likeness_of(version),
                         .prefix = prefix,
                         .tombstone = version->tombstone,
                         .directory = version->entry.kind == REPLICA_KIND_DIRECTORY};
    return 0;
}

/* The stamps of a path's winners rise with apply_seq, except at a rewind (replica/rewind.h). The versions
 * that it replaced are not part of the volume's history. Winners are collected newest first. */
static bool is_rewound(const struct versions *versions, char prefix, const struct replica_target_name *name,
                       const struct replica_version *version)
{
    return prefix == 'e' && name->target == REPLICA_TARGET_PATH && versions->n > 0 &&
           replica_stamp_compare(&version->stamp, &versions->items[versions->n - 1].stamp) >= 0;
}

static int collect(const struct replica_map *map, char prefix, const struct replica_target_name *name,
                   struct versions *versions)
{
    struct replica_version version = {0};
    struct map_key key;
    map_key_start(&key, prefix, &map->volume);
    map_key_append_target(&key, name);
    map_key_append(&key, "", 1);
    struct replica_scan scan = MAP_SCAN(map->kv, key, 8);
    for (size_t i = 0; i < VERSIONS_MAX && replica_scan_next(&scan) && scan.rest_n == 8; i++) {
        scan.rv = map_version_decode(scan.value, scan.value_n, &version);
        if (scan.rv == 0 && !is_rewound(versions, prefix, name, &version))
            scan.rv = add_version(versions, prefix, ~map_key_number(&scan), &version);
    }
    replica_version_close(&version);
    return replica_scan_end(&scan);
}

static int by_stamp(const void *a, const void *b)
{
    return -replica_stamp_compare(&((const struct outline *)a)->stamp, &((const struct outline *)b)->stamp);
}

/* An object's removal has several records, if it came to keep a newer entry: the last of them counts. */
static int newest_first(const void *a, const void *b)
{
    const struct outline *one = a, *two = b;
    int order = by_stamp(a, b);
    return order != 0 ? order : (one->apply_seq < two->apply_seq) - (one->apply_seq > two->apply_seq);
}

/* Whether nothing is lost when newer replaces older: both are directories, or they have the same data and
 * permissions. */
static bool preserves(const struct outline *newer, const struct outline *older)
{
    return (older->directory && newer->directory) ||
           (older->likeness != 0 && older->likeness == newer->likeness);
}

/* Marks the lost versions: all but the winner, which comes first, those that the next newer version preserves,
 * and those that another version names as its base. A directory is never lost while its name is a directory. */
static void mark_lost(struct versions *versions)
{
    assert(versions->n > 0);
    for (size_t i = 1; i < versions->n; i++)
        versions->items[i].lost = !versions->items[i].tombstone &&
                                  !preserves(&versions->items[i - 1], &versions->items[i]) &&
                                  !(versions->items[i].directory && versions->items[0].directory);
    for (size_t i = 0; i < versions->n; i++) {
        const struct outline base = {.stamp = versions->items[i].base};
        struct outline *found =
            bsearch(&base, versions->items, versions->n, sizeof versions->items[0], by_stamp);
        if (found != NULL)
            found->lost = false;
    }
}

/* Newest first; free the items whatever comes back. */
static int gather(const struct replica_map *map, const struct replica_target_name *name,
                  struct versions *versions)
{
    int rv = collect(map, 'e', name, versions);
    if (rv == 0)
        rv = collect(map, 'f', name, versions);
    if (rv != 0 || versions->n == 0)
        return rv;
    qsort(versions->items, versions->n, sizeof versions->items[0], newest_first);
    for (size_t i = 1; i < versions->n; i++)
        versions->items[i].replaced_hlc = versions->items[i - 1].stamp.hlc;
    mark_lost(versions);
    return 0;
}

static int read_version(const struct replica_map *map, const struct replica_target_name *name,
                        const struct outline *outline, struct replica_version *ret_version)
{
    struct replica_buffer value;
    struct map_key key;
    int rv;
    map_key_start(&key, outline->prefix, &map->volume);
    map_key_append_target(&key, name);
    map_key_append_inverted(&key, outline->apply_seq);
    replica_buffer_init(&value);
    rv = replica_kv_get(map->kv, key.bytes, key.size, &value);
    if (rv == 0)
        rv = map_version_decode(value.data, value.size, ret_version);
    replica_buffer_close(&value);
    ret_version->apply_seq = outline->apply_seq;
    ret_version->lost = outline->lost;
    ret_version->replaced_hlc = outline->replaced_hlc;
    return rv;
}

int replica_map_history(const struct replica_map *map, struct replica_path path,
                        int (*visit)(void *context, const struct replica_version *version), void *context)
{
    struct replica_target_name name = {.target = REPLICA_TARGET_PATH, .path = path};
    struct versions versions = {.items = NULL};
    struct replica_version version;
    int rv = gather(map, &name, &versions);
    replica_version_init(&version);
    for (size_t i = 0; i < versions.n && rv == 0; i++) {
        rv = read_version(map, &name, &versions.items[i], &version);
        if (rv == 0)
            rv = visit(context, &version);
    }
    replica_version_close(&version);
    free(versions.items);
    return rv;
}

/* What the commit wrote, or (object) the newest that is not newer than `upto`. */
static int find_version(const struct replica_map *map, const struct replica_target_name *name,
                        const struct replica_id *commit, const struct replica_stamp *upto,
                        struct replica_version *ret_version)
{
    struct versions versions = {.items = NULL};
    int rv = gather(map, name, &versions);
    size_t i = 0;
    while (i < versions.n && (upto != NULL ? replica_stamp_compare(&versions.items[i].stamp, upto) > 0
                                           : !replica_id_equal(&versions.items[i].stamp.commit, commit)))
        i++;
    if (rv == 0)
        rv = i == versions.n ? REPLICA_E_NOTFOUND : read_version(map, name, &versions.items[i], ret_version);
    free(versions.items);
    return rv;
}

int replica_map_history_version_by(const struct replica_map *map, struct replica_path path,
                                   const struct replica_id *commit, struct replica_version *ret_version)
{
    struct replica_target_name name = {.target = REPLICA_TARGET_PATH, .path = path},
                               object = {.target = REPLICA_TARGET_OBJECT};
    struct replica_stamp stamp;
    bool lost;
    int rv = find_version(map, &name, commit, NULL, ret_version);
    if (rv != 0 || ret_version->tombstone || ret_version->entry.kind != REPLICA_KIND_LINK)
        return rv;
    object.object = ret_version->entry.object;
    stamp = ret_version->stamp;
    lost = ret_version->lost;
    rv = find_version(map, &object, commit, NULL, ret_version);
    lost = lost || (rv == 0 && ret_version->lost);
    if (rv == REPLICA_E_NOTFOUND)
        rv = find_version(map, &object, commit, &stamp, ret_version);
    if (rv == 0 && ret_version->entry.kind != 0)
        ret_version->tombstone = false; /* removed by who had not seen this name */
    ret_version->stamp = stamp;
    ret_version->lost = lost;
    ret_version->object = object.object;
    return rv;
}

typedef int (*lost_visit_fn)(void *context, struct replica_path path, const struct replica_version *version);

static int visit_lost(const struct replica_map *map, const struct replica_target_name *name,
                      lost_visit_fn visit, void *context)
{
    struct versions versions = {.items = NULL};
    struct replica_version version;
    int rv = gather(map, name, &versions);
    replica_version_init(&version);
    for (size_t i = 0; i < versions.n && rv == 0; i++)
        if (versions.items[i].lost) {
            rv = read_version(map, name, &versions.items[i], &version);
            if (rv == 0)
                rv = visit(context, name->path, &version);
        }
    replica_version_close(&version);
    free(versions.items);
    return rv;
}

/* Whether the commit's own version is lost, or has replaced a lost version that its writer had not seen. */
static bool has_loss(const struct versions *versions, const struct replica_id *commit)
{
    size_t own = 0;
    while (own < versions->n && !replica_id_equal(&versions->items[own].stamp.commit, commit))
        own++;
    for (size_t i = own; i < versions->n; i++)
        if (versions->items[i].lost &&
            (i == own || replica_stamp_compare(&versions->items[i].stamp, &versions->items[own].base) > 0))
            return true;
    return false;
}

static int visit_loss(const struct replica_map *map, const struct replica_target_name *name,
                      const struct replica_id *commit, lost_visit_fn visit, void *context)
{
    struct versions versions = {.items = NULL};
    int rv = gather(map, name, &versions);
    if (rv == 0 && has_loss(&versions, commit))
        rv = visit(context, name->path, NULL);
    free(versions.items);
    return rv;
}

/* Visits the targets named behind a prefix that are paths: their lost versions, or (commit) the losses of one commit. */
static int each_target(const struct replica_map *map, const struct map_key *prefix,
                       const struct replica_id *commit, lost_visit_fn visit, void *context)
{
    struct replica_scan scan = MAP_SCAN(map->kv, *prefix, 1);
    while (replica_scan_next(&scan)) {
        char text[REPLICA_PATH_MAX + 1];
        struct replica_target_name name;
        scan.rv = map_key_parse_target(scan.rest, scan.rest_n, text, &name);
        if (scan.rv == 0 && name.target == REPLICA_TARGET_PATH && !replica_tag_is_reserved(name.path))
            scan.rv = commit == NULL ? visit_lost(map, &name, visit, context)
                                     : visit_loss(map, &name, commit, visit, context);
    }
    return replica_scan_end(&scan);
}

int replica_map_history_lost(const struct replica_map *map, lost_visit_fn visit, void *context)
{
    struct map_key prefix;
    map_key_start(&prefix, 'x', &map->volume);
    return each_target(map, &prefix, NULL, visit, context);
}

int replica_map_history_lost_by(const struct replica_map *map, const struct replica_id *commit,
                                lost_visit_fn visit, void *context)
{
    struct map_key prefix;
    map_key_start(&prefix, 'j', &map->volume);
    map_key_append(&prefix, commit->bytes, sizeof commit->bytes);
    return each_target(map, &prefix, commit, visit, context);
}
