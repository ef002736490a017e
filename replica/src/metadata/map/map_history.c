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
#define NAMES_MAX    64 /* of a link object, that are searched for the one which a commit wrote */

/* What tells whether a version is lost. The rest is read when it is wanted: a file that is written every few
 * seconds has a hundred thousand versions */
struct outline {
    struct replica_stamp stamp, base;
    uint64_t apply_seq;
    uint64_t replaced_hlc;
    uint64_t likeness;        /* equal for versions that differ at most in their mtime; 0: like no other */
    struct replica_id object; /* not zero: the version is a name of that link object */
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
    versions->items[versions->n++] = (struct outline){
        .stamp = version->stamp,
        .base = version->base,
        .apply_seq = seq,
        .likeness = likeness_of(version),
        .object = !version->tombstone && version->entry.kind == REPLICA_KIND_LINK ? version->entry.object
                                                                                  : (struct replica_id){{0}},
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
                   size_t max, struct versions *versions)
{
    struct replica_version version = {0};
    struct map_key key;
    map_key_start(&key, prefix, &map->volume);
    map_key_append_target(&key, name);
    map_key_append(&key, "", 1);
    struct replica_scan scan = MAP_SCAN(map->kv, key, 8);
    for (size_t i = 0; i < max && replica_scan_next(&scan) && scan.rest_n == 8; i++) {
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
 * and those that another version names as its base. A directory is never lost while its name is a directory.
 * The removal of an object keeps the last write, and its base depends on the order of application. */
static void mark_lost(struct versions *versions, bool is_object)
{
    assert(versions->n > 0);
    for (size_t i = 1; i < versions->n; i++)
        versions->items[i].lost = !versions->items[i].tombstone &&
                                  !(is_object && versions->items[i - 1].tombstone) &&
                                  !preserves(&versions->items[i - 1], &versions->items[i]) &&
                                  !(versions->items[i].directory && versions->items[0].directory);
    for (size_t i = 0; i < versions->n; i++) {
        const struct outline base = {.stamp = versions->items[i].base};
        struct outline *found =
            bsearch(&base, versions->items, versions->n, sizeof versions->items[0], by_stamp);
        if (found != NULL && !(is_object && versions->items[i].tombstone))
            found->lost = false;
    }
}

/* Newest first; free the items whatever comes back. max: of those that won when they were applied, and of the others. */
static int gather_last(const struct replica_map *map, const struct replica_target_name *name, size_t max,
                       struct versions *versions)
{
    int rv = collect(map, 'e', name, max, versions);
    if (rv == 0)
        rv = collect(map, 'f', name, max, versions);
    if (rv != 0 || versions->n == 0)
        return rv;
    qsort(versions->items, versions->n, sizeof versions->items[0], newest_first);
    for (size_t i = 1; i < versions->n; i++)
        versions->items[i].replaced_hlc = versions->items[i - 1].stamp.hlc;
    mark_lost(versions, name->target == REPLICA_TARGET_OBJECT);
    return 0;
}

static int gather(const struct replica_map *map, const struct replica_target_name *name,
                  struct versions *versions)
{
    return gather_last(map, name, VERSIONS_MAX, versions);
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

/* The history of a file with hard links. A write changes the object and repeats only one of its names, so each name gets the
 * versions that its object had while the name was its link. */

struct file_walk {
    const struct replica_map *map;
    struct replica_target_name name, object;
    struct versions object_versions;
    size_t at; /* the newest of them that has not been passed */
    int (*visit)(void *context, const struct replica_version *version);
    void *context;
    const struct replica_id *commit; /* not NULL: instead of any visit, its version is moved to `found` */
    struct replica_version *found;
};

static bool is_wanted(const struct file_walk *walk, const struct outline *outline)
{
    return walk->commit == NULL || replica_id_equal(&outline->stamp.commit, walk->commit);
}

static int deliver(const struct file_walk *walk, struct replica_version *version)
{
    if (walk->commit == NULL)
        return walk->visit(walk->context, version);
    replica_version_close(walk->found);
    *walk->found = *version;
    replica_version_init(version);
    return 1;
}

/* link: the version of the name, or NULL if a commit has changed only the object. data: the version of the object, or NULL. */
static int visit_file(const struct file_walk *walk, const struct outline *link, const struct outline *data)
{
    struct replica_version name = {0}, file = {0};
    int rv = link != NULL ? read_version(walk->map, &walk->name, link, &name) : 0;
    if (rv == 0 && data != NULL) {
        rv = read_version(walk->map, &walk->object, data, &file);
        file.tombstone &= file.entry.kind == 0; /* Its remover may not have seen this name. */
        file.object = walk->object.object;
    }
    if (rv == 0 && data != NULL && link != NULL) {
        file.lost = name.lost || (file.lost && replica_id_equal(&file.stamp.commit, &name.stamp.commit));
        file.stamp = name.stamp;
        file.time_ms = name.time_ms;
        file.node = name.node;
    }
    if (rv == 0)
        rv = deliver(walk, data != NULL ? &file : &name);
    replica_version_close(&name);
    replica_version_close(&file);
    return rv;
}

/* The newest write from that index on. Whether a removal keeps its entry depends on the order in which a replica has applied
 * them, so a removal counts only if the writes have expired. NULL: there is neither. */
static const struct outline *find_data(const struct versions *versions, size_t first)
{
    for (size_t i = first; i < versions->n; i++)
        if (!versions->items[i].tombstone)
            return &versions->items[i];
    return first < versions->n ? &versions->items[first] : NULL;
}

/* Visits the object's versions between a link and the name's next version (NULL: none), and then the link. */
static int visit_link(struct file_walk *walk, const struct outline *link, const struct outline *next)
{
    struct versions *versions = &walk->object_versions;
    int rv = 0;
    if (!replica_id_equal(&link->object, &walk->object.object)) {
        walk->object.object = link->object;
        walk->at = versions->n = 0;
        rv = gather(walk->map, &walk->object, versions);
    }
    for (; rv == 0 && walk->at < versions->n && by_stamp(&versions->items[walk->at], link) < 0; walk->at++) {
        const struct outline *data = &versions->items[walk->at];
        if (!data->tombstone && (next == NULL || by_stamp(data, next) > 0) && is_wanted(walk, data))
            rv = visit_file(walk, NULL, data);
    }
    return rv != 0 || !is_wanted(walk, link) ? rv : visit_file(walk, link, find_data(versions, walk->at));
}

static int walk_file(struct file_walk *walk, struct replica_path path)
{
    struct versions versions = {.items = NULL};
    walk->name = (struct replica_target_name){.target = REPLICA_TARGET_PATH, .path = path};
    walk->object = (struct replica_target_name){.target = REPLICA_TARGET_OBJECT};
    int rv = gather(walk->map, &walk->name, &versions);
    for (size_t i = 0; i < versions.n && rv == 0; i++) {
        const struct outline *outline = &versions.items[i];
        if (!replica_id_is_zero(&outline->object))
            rv = visit_link(walk, outline, i > 0 ? outline - 1 : NULL);
        else if (is_wanted(walk, outline))
            rv = visit_file(walk, outline, NULL);
    }
    free(walk->object_versions.items);
    free(versions.items);
    return rv;
}

int replica_map_history(const struct replica_map *map, struct replica_path path,
                        int (*visit)(void *context, const struct replica_version *version), void *context)
{
    return walk_file(&(struct file_walk){.map = map, .visit = visit, .context = context}, path);
}

int replica_map_history_version_by(const struct replica_map *map, struct replica_path path,
                                   const struct replica_id *commit, struct replica_version *ret_version)
{
    const int rv = walk_file(&(struct file_walk){.map = map, .commit = commit, .found = ret_version}, path);
    if (rv <= 0)
        return rv == 0 ? REPLICA_E_NOTFOUND : rv;
    return !ret_version->tombstone && ret_version->entry.kind == REPLICA_KIND_LINK ? REPLICA_E_NOTFOUND : 0;
}

/* Lost versions */

typedef int (*lost_visit_fn)(void *context, struct replica_path path, const struct replica_version *version);

struct losses {
    const struct replica_map *map;
    /* Not NULL: only the targets at which it has a loss are visited, without a version. */
    const struct replica_id *commit;
    lost_visit_fn visit;
    void *context;
    /* The loss of a link object is visited, without a version, at each name that its commit has repeated. */
    bool has_all_names;
};

static size_t find_commit(const struct versions *versions, const struct replica_id *commit)
{
    size_t i = 0;
    while (i < versions->n && !replica_id_equal(&versions->items[i].stamp.commit, commit))
        i++;
    return i;
}

/* Whether the commit's own version is lost, or has replaced a lost version that its writer had not seen. */
static bool has_loss(const struct versions *versions, const struct replica_id *commit)
{
    const size_t own = find_commit(versions, commit);
    for (size_t i = own; i < versions->n; i++)
        if (versions->items[i].lost &&
            (i == own || replica_stamp_compare(&versions->items[i].stamp, &versions->items[own].base) > 0))
            return true;
    return false;
}

/* The search for the name under which the loss of a link object is reported. */
struct naming {
    const struct losses *losses;
    const struct replica_id *commit; /* that wrote the object */
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path; /* empty: the object has no name, or the loss is reported for the name itself */
    size_t examined_n;
    bool is_visited; /* under some name, for has_all_names */
};

/* The name that the commit has repeated is best, and any other will do. */
static int examine_name(void *context, const struct replica_target_name *name)
{
    struct naming *naming = context;
    struct versions versions = {.items = NULL};
    if (replica_tag_is_reserved(name->path))
        return 0;
    int rv = gather(naming->losses->map, name, &versions);
    const size_t own = find_commit(&versions, naming->commit);
    const bool is_repeated = own < versions.n;

    /* A mount repeats each name through which its program may have written, and the user knows the file by one of them. */
    if (rv == 0 && is_repeated && naming->losses->has_all_names) {
        naming->is_visited = true;
        if (!versions.items[own].lost)
            rv = naming->losses->visit(naming->losses->context, name->path, NULL);
        free(versions.items);
        return rv != 0 ? rv : ++naming->examined_n == NAMES_MAX;
    }

    if (is_repeated &&
        (naming->losses->commit != NULL ? has_loss(&versions, naming->commit) : versions.items[own].lost)) {
        naming->path.size = 0;
    } else if (is_repeated || naming->path.size == 0) {
        memcpy(naming->text, name->path.text, name->path.size);
        naming->path = (struct replica_path){naming->text, name->path.size};
    }
    free(versions.items);
    return rv != 0 ? rv : is_repeated || ++naming->examined_n == NAMES_MAX;
}

/* outline: the lost version, or the version of the commit whose losses are visited. */
static int visit_loss(const struct losses *losses, const struct replica_target_name *name,
                      const struct outline *outline)
{
    struct naming naming = {.losses = losses, .commit = &outline->stamp.commit, .path = name->path};
    struct replica_version version = {0};
    int rv = 0;
    if (name->target == REPLICA_TARGET_OBJECT) {
        naming.path.size = 0;
        rv = map_show_each_link(losses->map, &name->object, outline->apply_seq, examine_name, &naming);
        if (rv < 0 || naming.path.size == 0 || naming.is_visited)
            return rv < 0 ? rv : 0;
    }
    rv = losses->commit == NULL ? read_version(losses->map, name, outline, &version) : 0;
    if (rv == 0)
        rv = losses->visit(losses->context, naming.path, losses->commit == NULL ? &version : NULL);
    replica_version_close(&version);
    return rv;
}

static int visit_target(const struct losses *losses, const struct replica_target_name *name)
{
    struct versions versions = {.items = NULL};
    int rv = gather(losses->map, name, &versions);
    if (rv == 0 && losses->commit != NULL && has_loss(&versions, losses->commit))
        rv = visit_loss(losses, name, &versions.items[find_commit(&versions, losses->commit)]);
    for (size_t i = 0; losses->commit == NULL && i < versions.n && rv == 0; i++)
        if (versions.items[i].lost)
            rv = visit_loss(losses, name, &versions.items[i]);
    free(versions.items);
    return rv;
}

/* Visits the targets that are named behind a prefix. */
static int each_target(const struct losses *losses, const struct map_key *prefix)
{
    struct replica_scan scan = MAP_SCAN(losses->map->kv, *prefix, 1);
    while (replica_scan_next(&scan)) {
        char text[REPLICA_PATH_MAX + 1];
        struct replica_target_name name;
        scan.rv = map_key_parse_target(scan.rest, scan.rest_n, text, &name);
        if (scan.rv == 0 && (name.target == REPLICA_TARGET_OBJECT || !replica_tag_is_reserved(name.path)))
            scan.rv = visit_target(losses, &name);
    }
    return replica_scan_end(&scan);
}

int replica_map_history_lost(const struct replica_map *map, lost_visit_fn visit, void *context)
{
    struct map_key prefix;
    map_key_start(&prefix, 'x', &map->volume);
    return each_target(&(struct losses){.map = map, .visit = visit, .context = context}, &prefix);
}

int replica_map_history_lost_by(const struct replica_map *map, const struct replica_id *commit,
                                lost_visit_fn visit, void *context)
{
    struct map_key prefix;
    map_key_start(&prefix, 'j', &map->volume);
    map_key_append(&prefix, commit->bytes, sizeof commit->bytes);
    return each_target(&(struct losses){.map = map, .commit = commit, .visit = visit, .context = context},
                       &prefix);
}

/* The conflict of the version that was applied last */

/* That version, the one that it met, and enough earlier ones to find those that are based on either. */
#define CONFLICT_VERSIONS_MAX 4

struct conflict_report {
    struct replica_map_conflict conflict;
    replica_map_conflict_fn *visit;
    void *context;
};

static int report_conflict(void *context, struct replica_path path, const struct replica_version *version)
{
    struct conflict_report *report = context;
    (void)version;

    report->conflict.path = path;
    report->visit(report->context, &report->conflict);
    return 0;
}

/* Also raises *time_ms to the time of the version. */
static int read_writer(const struct replica_map *map, const struct replica_target_name *name,
                       const struct outline *outline, uint64_t *time_ms, struct replica_id *ret_writer)
{
    struct replica_version version = {0};

    const int rv = read_version(map, name, outline, &version);
    if (rv == 0)
        *ret_writer = version.node;
    if (rv == 0 && version.time_ms > *time_ms)
        *time_ms = version.time_ms;
    replica_version_close(&version);
    return rv;
}

/* Returns the version that the last apply has lost, or NULL. Its successor is the item before it. */
static const struct outline *find_newest_loss(const struct versions *versions, uint64_t *ret_apply_seq)
{
    size_t last = 0;

    for (size_t i = 1; i < versions->n; i++)
        if (versions->items[i].apply_seq > versions->items[last].apply_seq)
            last = i;

    /* The last version has either lost on arrival, or won against the one that is now second. */
    const size_t loser = last > 0 ? last : 1;
    if (loser >= versions->n || !versions->items[loser].lost)
        return NULL;

    *ret_apply_seq = versions->items[last].apply_seq;
    return &versions->items[loser];
}

static int report_newest_loss(const struct replica_map *map, const struct replica_target_name *name,
                              const struct versions *versions, const struct replica_id *writer,
                              struct conflict_report *report)
{
    struct replica_map_conflict *conflict = &report->conflict;

    const struct outline *lost = find_newest_loss(versions, &conflict->apply_seq);
    if (lost == NULL)
        return 0;
    conflict->lost_commit = lost->stamp.commit;

    int rv = read_writer(map, name, lost, &conflict->time_ms, &conflict->loser);
    if (rv != 0)
        return rv;
    rv = read_writer(map, name, lost - 1, &conflict->time_ms, &conflict->winner);
    if (rv != 0)
        return rv;

    if (!replica_id_equal(&conflict->loser, writer) && !replica_id_equal(&conflict->winner, writer))
        return 0;
    return visit_loss(&(struct losses){map, NULL, report_conflict, report, .has_all_names = true}, name,
                      lost);
}

int map_history_newest_conflict(const struct replica_map *map, const struct replica_target_name *name,
                                const struct replica_id *writer, replica_map_conflict_fn *visit,
                                void *context)
{
    struct conflict_report report = {.conflict.volume = map->volume, .visit = visit, .context = context};
    struct versions versions = {.items = NULL};

    if (name->target == REPLICA_TARGET_PATH && replica_tag_is_reserved(name->path))
        return 0;

    int rv = gather_last(map, name, CONFLICT_VERSIONS_MAX, &versions);
    if (rv == 0)
        rv = report_newest_loss(map, name, &versions, writer, &report);
    free(versions.items);
    return rv;
}
