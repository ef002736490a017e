/* Follows one object through the commits that write its path. For each of them, the first rule that applies decides:
 *
 *   1. The commit changes the object in place.
 *   2. It gives the object's id to exactly one path or link object.
 *   3. It moves an ancestor in that way, and puts an equal entry at the same place below it.
 *   4. The object is a directory, and the commit leaves something in it untouched.
 *   5. Otherwise the object is gone.
 *
 * A file with hard links is its link object from then on, and lives as long as that has a name. */
#include "view/identity.h"

#include "replica/mutant.h"
#include "replica/view_writes.h"

#include <stdlib.h>

/* Only so many of the newest commits are read to confirm a change in place, because a busy log has a version in each. */
#define CONFIRMED_MAX 1000

static int note_id(void *context, const char *name, size_t name_n, const uint8_t *value, size_t n)
{
    if (n == sizeof(uint64_t) &&
        identity_is_path(REPLICA_IDENTITY_XATTR, (struct replica_path){name, name_n}))
        *(const uint8_t **)context = value;
    return 0;
}

static const uint8_t *find_id(const struct replica_entry *entry)
{
    const uint8_t *id = NULL;
    if ((entry->kind == REPLICA_KIND_FILE || entry->kind == REPLICA_KIND_DIRECTORY) && entry->xattrs != NULL)
        (void)replica_entry_each_xattr(entry, note_id, (void *)&id);
    return id;
}

uint64_t replica_identity_of(const struct replica_entry *entry)
{
    const uint8_t *id = find_id(entry);
    return id == NULL ? 0 : replica_u64_decode(id);
}

int replica_identity_renew(struct replica_entry *entry, const struct replica_id *seed,
                           struct replica_path path, struct replica_buffer *xattrs)
{
    const uint8_t *id = find_id(entry);
    if (id == NULL || REPLICA_MUTANT(IDENTITY_COPY_KEEPS_ID))
        return 0;
    replica_buffer_clear(xattrs);
    if (replica_buffer_append(xattrs, entry->xattrs, entry->xattrs_size) != 0)
        return REPLICA_E_NOMEM;
    const uint64_t hash = replica_table_hash(replica_table_hash(0, seed, sizeof *seed), path.text, path.size);
    replica_u64_encode(hash | 2 /* 1 is the root's inode. */, xattrs->data + (id - entry->xattrs));
    entry->xattrs = xattrs->data;
    return 0;
}

static int hash_other(void *context, const char *name, size_t name_n, const uint8_t *value, size_t n)
{
    if (!identity_is_path(REPLICA_IDENTITY_XATTR, (struct replica_path){name, name_n}))
        *(uint64_t *)context ^= replica_table_hash(replica_table_hash(0, name, name_n), value, n);
    return 0;
}

uint64_t replica_identity_hash_others(const struct replica_entry *entry)
{
    uint64_t hash = 0;
    if (entry->xattrs != NULL)
        (void)replica_entry_each_xattr(entry, hash_other, &hash);
    return hash;
}

bool replica_identity_is_copy(const struct replica_entry *a, const struct replica_entry *b)
{
    struct replica_entry copy = *a;
    copy.xattrs = b->xattrs;
    copy.xattrs_size = b->xattrs_size;
    return replica_identity_of(a) != replica_identity_of(b) &&
           replica_identity_hash_others(a) == replica_identity_hash_others(b) &&
           replica_entry_equal(&copy, b);
}

void replica_identity_close(struct replica_identity_trace *trace)
{
    REPLICA_TABLE_EACH (struct identity_item, item, &trace->index, slot)
        free(item);
    replica_table_close(&trace->index);
    identity_writes_close(trace);
}

/* Paths and versions */

static void set_path(char *text, struct replica_path path)
{
    memmove(text, path.text, path.size);
    text[path.size] = '\0';
}

bool identity_copy_relative(const struct replica_view *view, struct replica_path full, char *ret_text)
{
    const struct replica_path sub = view->info.options.sub;
    const size_t skipped = sub.size + (sub.size > 0);
    if (!replica_path_is_below(full, sub) || replica_tag_is_reserved(full))
        return false;
    set_path(ret_text, (struct replica_path){full.text + skipped, full.size - skipped});
    return true;
}

int identity_read(const struct replica_identity_trace *trace, const char *path, const struct replica_id *link,
                  uint64_t seq, struct replica_version *ret_version)
{
    const struct replica_map map = view_volume_map(trace->view);
    struct replica_target_name name = {.target = REPLICA_TARGET_PATH};
    char text[REPLICA_PATH_MAX + 1];
    int rv = 0;
    if (link != NULL && !replica_id_is_zero(link))
        name = (struct replica_target_name){.target = REPLICA_TARGET_OBJECT, .object = *link};
    else
        rv = replica_path_join(trace->view->info.options.sub, identity_path(path), text, &name.path);
    if (rv == 0)
        rv = replica_map_get(&map, &name, seq, ret_version);
    if (rv != REPLICA_E_NOTFOUND && rv != REPLICA_E_TOOBIG)
        return rv;
    replica_version_close(ret_version);
    ret_version->tombstone = true;
    return 0;
}

int replica_identity_stamp(struct replica_view *view, struct replica_path path, uint64_t snapshot,
                           struct replica_stamp *ret_stamp)
{
    const struct replica_target_name name = view_name_of(path);
    const struct replica_map map = view_volume_map(view);
    struct replica_version version = {0};
    struct view_record record = {0};
    int rv = view->own_n == 0 ? REPLICA_E_NOTFOUND
                              : view_record_find_at(view, &name, view->frozen.low - 1, &record);
    version.tombstone = record.tombstone;
    if (rv == 0)
        rv = view_own_stamp(view, record.generation, &version.stamp);
    else if (rv == REPLICA_E_NOTFOUND)
        rv = replica_map_get(&map, &name, snapshot, &version);
    if (rv == 0 && (version.tombstone || replica_stamp_is_zero(&version.stamp)))
        rv = REPLICA_E_NOTFOUND;
    if (rv == 0)
        *ret_stamp = version.stamp;
    view_record_close(&record);
    replica_version_close(&version);
    return rv;
}

static bool is_live_link(const struct replica_version *version)
{
    return !version->tombstone && version->entry.kind == REPLICA_KIND_LINK;
}

static bool has_kind(const struct replica_version *version, enum replica_kind kind)
{
    return is_live_link(version) ? kind != REPLICA_KIND_DIRECTORY
                                 : !version->tombstone && version->entry.kind == kind;
}

/* Sets `ancestor` to the parent of the first *n bytes of the path, and *n to its size. Returns false at the root. */
static bool next_ancestor(const char *path, size_t *n, struct replica_identity_place *ancestor)
{
    struct replica_path parent, name;
    replica_path_split((struct replica_path){path, *n}, &parent, &name);
    *ancestor = (struct replica_identity_place){.kind = REPLICA_KIND_DIRECTORY};
    set_path(ancestor->path, parent);
    *n = parent.size;
    return parent.size > 0;
}

/* Replaces the first n bytes of the path. Errors: STALE (it becomes too long). */
static int replace_prefix(const struct replica_identity_trace *trace, char *path, size_t n,
                          const char *prefix)
{
    const size_t sub_n = trace->view->info.options.sub.size, prefix_n = strlen(prefix),
                 rest_n = strlen(path + n);
    if (sub_n + (sub_n > 0) + prefix_n + rest_n > REPLICA_PATH_MAX)
        return REPLICA_E_STALE;
    memmove(path + prefix_n, path + n, rest_n + 1);
    memcpy(path, prefix, prefix_n);
    return 0;
}

/* One commit. Each rule returns NOTFOUND if it does not apply. */

struct hop {
    struct replica_identity_trace *trace;
    struct replica_identity_place *place;
    uint64_t seq;
    struct replica_version before, after; /* at the object's path */
    struct replica_version other;         /* scratch */
};

static int begin_hop(struct hop *hop)
{
    const int rv = identity_read(hop->trace, hop->place->path, NULL, hop->seq - 1, &hop->before);
    return rv != 0 ? rv : identity_read(hop->trace, hop->place->path, NULL, hop->seq, &hop->after);
}

static int end_hop(struct hop *hop, int rv)
{
    replica_version_close(&hop->before);
    replica_version_close(&hop->after);
    replica_version_close(&hop->other);
    return rv;
}

/* Without an id, only a change of attributes can be told from a replacement. */
static bool may_be_same(const struct hop *hop, const struct replica_entry *after)
{
    const struct replica_entry *before = &hop->before.entry;
    const uint64_t id = replica_identity_of(before), next_id = replica_identity_of(after);
    if (hop->after.tombstone || before->kind != after->kind)
        return false;
    if (id != 0 || next_id != 0)
        return next_id == (id == 0 && after->kind == REPLICA_KIND_FILE ? hop->place->first_id : id);
    if (after->kind == REPLICA_KIND_FILE)
        return map_apply_keeps_bytes(before, after);
    return before->mtime_ns == after->mtime_ns || REPLICA_MUTANT(IDENTITY_ANY_DIRECTORY);
}

/* Rule 1. A version with another base is an overwrite, or is from an image. Only its id can vouch for it, after rule 2. */
static int stay_in_place(struct hop *hop, bool needs_base)
{
    const char *path = hop->place->path;
    const bool is_link = is_live_link(&hop->after);
    const struct replica_entry *entry = is_link ? &hop->other.entry : &hop->after.entry;
    int rv = is_link ? identity_read(hop->trace, "", &hop->after.entry.object, hop->seq, &hop->other) : 0;
    if (rv != 0)
        return rv;
    const bool has_id = replica_identity_of(entry) != 0;
    if (!may_be_same(hop, entry) || (is_link && hop->other.apply_seq != hop->seq) ||
        ((needs_base || !has_id) && replica_stamp_compare(&hop->after.base, &hop->before.stamp) != 0))
        return REPLICA_E_NOTFOUND;
    if (!has_id || hop->trace->to - hop->seq < CONFIRMED_MAX)
        rv = identity_index_load(hop->trace, hop->seq, !has_id);
    return rv == 0 && identity_index_has_source(hop->trace, hop->seq, entry, path, path) &&
                   !REPLICA_MUTANT(IDENTITY_IGNORE_SOURCE)
               ? REPLICA_E_NOTFOUND
               : rv;
}

/* An entry with the object's id is a copy if it comes from another path, or has only changed in place. */
static int check_arrival(struct hop *hop, const struct identity_item *item)
{
    int rv = identity_read(hop->trace, item->path, &item->link, hop->seq, &hop->other);
    if (rv != 0 || hop->trace->is_blind || REPLICA_MUTANT(IDENTITY_FOLLOW_COPY))
        return rv;
    if (hop->other.apply_seq != hop->seq || !has_kind(&hop->other, hop->place->kind) ||
        identity_index_has_source(hop->trace, hop->seq, &hop->other.entry, hop->place->path, item->path))
        return REPLICA_E_NOTFOUND;
    if (strcmp(item->path, hop->place->path) == 0 ||
        replica_entry_equal(&hop->other.entry, &hop->before.entry))
        return 0;
    rv = identity_read(hop->trace, item->path, &item->link, hop->seq - 1, &hop->other);
    return rv == 0 && !hop->other.tombstone &&
                   replica_identity_of(&hop->other.entry) == replica_identity_of(&hop->before.entry)
               ? REPLICA_E_NOTFOUND
               : rv;
}

/* Rule 2. Errors: also EXISTS (there are several). */
static int move_by_id(struct hop *hop, uint64_t id)
{
    const struct identity_item *found = NULL;
    int rv = id == 0 ? REPLICA_E_NOTFOUND : identity_index_load(hop->trace, hop->seq, true);
    if (rv != 0)
        return rv;
    REPLICA_TABLE_MATCHES (struct identity_item, item, identity_index_of(hop->trace, hop->seq), slot,
                           identity_index_key(hop->seq, id)) {
        if ((rv = check_arrival(hop, item)) == REPLICA_E_NOTFOUND)
            continue;
        if (rv != 0 || found != NULL)
            return rv != 0 ? rv : REPLICA_E_EXISTS;
        found = item;
    }
    if (found == NULL)
        return REPLICA_E_NOTFOUND;
    hop->place->link = found->link;
    if (replica_id_is_zero(&found->link))
        set_path(hop->place->path, identity_path(found->path));
    return 0;
}

/* Rule 3. Errors: also STALE (the ancestor has moved without the object). */
static int move_with_ancestor(struct hop *hop)
{
    struct replica_identity_place ancestor;
    struct hop above = {.trace = hop->trace, .place = &ancestor, .seq = hop->seq};
    char *path = hop->place->path;
    size_t n = strlen(path);
    int rv = REPLICA_E_NOTFOUND;
    while (rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_EXISTS) {
        if (!next_ancestor(path, &n, &ancestor) ||
            ((rv = begin_hop(&above)) == 0 && above.after.apply_seq != hop->seq))
            return end_hop(&above, REPLICA_E_NOTFOUND);
        if (rv == 0)
            rv = move_by_id(&above, replica_identity_of(&above.before.entry));
    }
    if (rv == 0)
        rv = identity_is_path(ancestor.path, (struct replica_path){path, n})
                 ? REPLICA_E_NOTFOUND
                 : replace_prefix(hop->trace, path, n, ancestor.path);
    if (rv == 0)
        rv = identity_read(hop->trace, path, NULL, hop->seq, &hop->other);
    if (rv == 0 && (hop->other.tombstone || !replica_entry_equal(&hop->other.entry, &hop->before.entry)))
        rv = REPLICA_E_STALE;
    return end_hop(&above, rv);
}

static int stop_at_untouched(void *context, const struct replica_target_name *name)
{
    struct hop *hop = context;
    const struct replica_map map = view_volume_map(hop->trace->view);
    const int rv = replica_map_get(&map, name, hop->seq, &hop->other);
    return rv != 0 ? rv : hop->other.apply_seq < hop->seq;
}

/* Rule 4. `remora put` rewrites the entries of directories, and the commit of an ordinary mount can remove one that is not empty. */
static int stay_with_contents(struct hop *hop)
{
    const struct replica_map map = view_volume_map(hop->trace->view);
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path full;
    if (hop->place->kind != REPLICA_KIND_DIRECTORY ||
        replica_path_join(hop->trace->view->info.options.sub, identity_path(hop->place->path), text, &full) !=
            0)
        return REPLICA_E_NOTFOUND;
    const int rv = map_below_each(&map, full, hop->seq, stop_at_untouched, hop);
    return rv < 0 ? rv : rv > 0 ? 0 : REPLICA_E_NOTFOUND;
}

/* Without an id, rule 3 is more certain than rule 1: exchanged directories may have equal files. */
static int apply_rules(struct hop *hop)
{
    const uint64_t id = replica_identity_of(&hop->before.entry);
    int rv = id == 0 ? REPLICA_E_NOTFOUND : stay_in_place(hop, true);
    if (rv == REPLICA_E_NOTFOUND)
        rv = move_by_id(hop, id);
    const bool is_ambiguous = rv == REPLICA_E_EXISTS;
    if (rv == REPLICA_E_NOTFOUND || is_ambiguous)
        rv = move_with_ancestor(hop);
    if (rv == REPLICA_E_NOTFOUND && !is_ambiguous)
        rv = stay_in_place(hop, false);
    if (rv == REPLICA_E_NOTFOUND)
        rv = stay_with_contents(hop);
    return rv == REPLICA_E_NOTFOUND ? REPLICA_E_STALE : rv;
}

/* All commits */

struct walk {
    struct replica_identity_trace *trace;
    struct replica_identity_place *place;
    struct replica_version version; /* that the walk has reached */
    uint64_t *seqs;                 /* of the later versions at its path, newest first */
    size_t n, capacity;
    bool is_taken; /* Another object has come to the path of a new one. */
};

static bool is_followed(const struct replica_identity_trace *trace, const struct replica_version *version)
{
    const struct replica_view *view = trace->view;
    const struct replica_id *commit = &version->stamp.commit;
    bool is_own =
        replica_id_equal(commit, &view->last.commit) ||
        (view->info.commit != REPLICA_COMMIT_NONE && replica_id_equal(commit, &view->frozen.commit));
    for (size_t i = 0; i < view->own_n; i++)
        is_own = is_own || replica_id_equal(commit, &view->own[i].commit);
    return is_own && !replica_id_equal(commit, &trace->unfollowed) && !REPLICA_MUTANT(IDENTITY_FOLLOW_OWN);
}

/* Goes back to the path's version at `from`, or to a later one that the view itself has committed. */
static int list_versions(struct walk *walk, uint64_t from)
{
    walk->n = 0;
    for (uint64_t seq = walk->trace->to;; seq = walk->version.apply_seq - 1) {
        const int rv = identity_read(walk->trace, walk->place->path, NULL, seq, &walk->version);
        if (rv != 0 || walk->version.apply_seq <= from ||
            (from == walk->trace->from && is_followed(walk->trace, &walk->version)))
            return rv;
        if (replica_grow(&walk->seqs, walk->n, &walk->capacity, sizeof *walk->seqs) != 0)
            return REPLICA_E_NOMEM;
        walk->seqs[walk->n++] = walk->version.apply_seq;
    }
}

/* Two nodes that create a file at one path share it, whereas a rename or a link to that path replaces the new file. */
static int find_start(struct walk *walk)
{
    struct replica_identity_place *place = walk->place;
    struct replica_version *version = &walk->version;
    int rv = list_versions(walk, walk->trace->from);
    uint64_t id = replica_identity_of(&version->entry);
    const uint64_t own_id = place->id != 0                                             ? place->id
                            : place->kind == REPLICA_KIND_FILE && place->first_id != 0 ? place->first_id
                                                                                       : id;
    place->is_new = !has_kind(version, place->kind) ||
                    (id != 0 && id != own_id && version->apply_seq <= walk->trace->from);
    if (rv != 0 || !place->is_new || walk->n == 0)
        return rv;
    const uint64_t seq = walk->seqs[--walk->n];
    const bool was_free = version->tombstone;
    if ((rv = identity_read(walk->trace, place->path, NULL, seq, version)) != 0 || version->tombstone)
        return rv;
    id = replica_identity_of(&version->entry);
    const bool is_directory = place->kind == REPLICA_KIND_DIRECTORY;
    place->is_new = version->entry.kind != place->kind || (id == 0 ? !is_directory : id != own_id);
    rv = identity_index_load(walk->trace, seq, false);
    walk->is_taken = place->is_new &&
                     (is_directory || (was_free && is_live_link(version)) ||
                      identity_index_has_source(walk->trace, seq, &version->entry, place->path, place->path));
    return rv;
}

static int follow_commit(struct walk *walk)
{
    struct replica_identity_place *place = walk->place;
    struct hop hop = {.trace = walk->trace, .place = place, .seq = walk->seqs[--walk->n]};
    char path[REPLICA_PATH_MAX + 1];
    set_path(path, identity_path(place->path));
    int rv = begin_hop(&hop);
    if (rv == 0)
        rv = apply_rules(&hop);
    if (rv == 0)
        rv = strcmp(path, place->path) != 0
                 ? list_versions(walk, hop.seq)
                 : identity_read(walk->trace, path, &place->link, hop.seq, &walk->version);
    if (rv == 0 && !is_live_link(&walk->version))
        place->id = replica_identity_of(&walk->version.entry);
    return end_hop(&hop, rv);
}

/* Leaves a new object where it is. */
static int follow_commits(struct walk *walk)
{
    struct replica_identity_place *place = walk->place;
    int rv = find_start(walk);
    while (rv == 0 && !place->is_new && replica_id_is_zero(&place->link)) {
        if (is_live_link(&walk->version))
            place->link = walk->version.entry.object;
        else if (walk->n > 0)
            rv = follow_commit(walk);
        else
            break;
    }
    return rv;
}

static int end_walk(struct walk *walk, int rv)
{
    replica_version_close(&walk->version);
    free(walk->seqs);
    return rv;
}

/* A new object goes with its nearest ancestor that a commit has. */
static int follow_new(struct walk *walk)
{
    struct replica_identity_place *place = walk->place, ancestor;
    size_t n = strlen(place->path);
    int rv = 0;
    while (rv == 0 && next_ancestor(place->path, &n, &ancestor)) {
        struct walk above = {.trace = walk->trace, .place = &ancestor};
        rv = end_walk(&above, follow_commits(&above));
        walk->is_taken = walk->is_taken || above.is_taken;
        if (!ancestor.is_new)
            break;
    }
    const bool has_moved = !identity_is_path(ancestor.path, (struct replica_path){place->path, n});
    if (rv == 0)
        rv = has_moved        ? replace_prefix(walk->trace, place->path, n, ancestor.path)
             : walk->is_taken ? REPLICA_E_STALE
                              : 0;
    if (rv == 0)
        rv = identity_read(walk->trace, place->path, NULL, walk->trace->to, &walk->version);
    if (rv != 0 || walk->version.tombstone || walk->version.apply_seq <= walk->trace->from ||
        is_followed(walk->trace, &walk->version))
        return rv;
    if (is_live_link(&walk->version))
        place->link = walk->version.entry.object;
    return has_kind(&walk->version, place->kind) ? 0 : REPLICA_E_STALE;
}

static int follow_blindly(struct walk *walk)
{
    struct replica_identity_place *place = walk->place;
    struct hop hop = {.trace = walk->trace, .place = place, .seq = walk->trace->to};
    const uint64_t id = place->id != 0 ? place->id : place->first_id;
    int rv = identity_read(walk->trace, place->path, NULL, hop.seq, &hop.after);
    if (rv == 0 && (id == 0 || hop.after.tombstone || replica_identity_of(&hop.after.entry) != id))
        rv = move_by_id(&hop, id);
    return end_hop(&hop, rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_EXISTS ? REPLICA_E_STALE : rv);
}

/* The map no longer has the directory in which the file was created, but the file's writer remembers its id. */
static int follow_new_blindly(struct walk *walk)
{
    struct replica_view *view = walk->trace->view;
    struct replica_view_writes_hook *hook = view->views->writes_hook;
    struct replica_identity_place *place = walk->place, ancestor;
    size_t n = strlen(place->path);

    if (hook == NULL || hook->find_directory_id == NULL)
        return 0;

    while (next_ancestor(place->path, &n, &ancestor)) {
        ancestor.id = hook->find_directory_id(hook, view, identity_path(ancestor.path));
        if (ancestor.id == 0)
            continue;

        struct walk above = {.trace = walk->trace, .place = &ancestor};
        const int rv = end_walk(&above, follow_blindly(&above));
        if (rv != 0)
            return rv;
        return replace_prefix(walk->trace, place->path, n, ancestor.path);
    }
    return 0;
}

static int take_link_name(void *context, const struct replica_target_name *name)
{
    const struct walk *walk = context;
    return identity_copy_relative(walk->trace->view, name->path, walk->place->path);
}

/* Keeps the path if it is still a name of the link object. */
static int find_link_name(struct walk *walk)
{
    const struct replica_map map = view_volume_map(walk->trace->view);
    const struct replica_id *link = &walk->place->link;
    int rv = identity_read(walk->trace, walk->place->path, NULL, walk->trace->to, &walk->version);
    if (rv != 0 || (is_live_link(&walk->version) && replica_id_equal(&walk->version.entry.object, link)))
        return rv;
    rv = map_show_each_link(&map, link, walk->trace->to, take_link_name, walk);
    return rv < 0 ? rv : rv > 0 ? 0 : REPLICA_E_STALE;
}

int replica_identity_follow(struct replica_identity_trace *trace, struct replica_identity_place *place)
{
    struct walk walk = {.trace = trace, .place = place};
    int rv = 0;
    place->is_new = false;
    if (place->path[0] == '\0')
        return 0;
    if (replica_id_is_zero(&place->link))
        rv = trace->is_blind ? follow_blindly(&walk) : follow_commits(&walk);
    if (rv == 0 && place->is_new) {
        rv = follow_new(&walk);
    } else if (rv == REPLICA_E_STALE && trace->is_blind && place->was_created) {
        place->is_new = true;
        rv = follow_new_blindly(&walk);
    }
    if (rv == 0 && !replica_id_is_zero(&place->link))
        rv = find_link_name(&walk);
    return end_walk(&walk, rv);
}
