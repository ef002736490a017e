/* Merges a dirty change of a shared view (*ours*) with the newer version in the snapshot (*theirs*). Afterwards the change
 * is based on their version, so that its conditional commit can succeed, or a clash has been reported. */
#include "view/view_select.h"

#include "replica/error.h"
#include "replica/identity.h"
#include "replica/mutant.h"

#include <assert.h>
#include <string.h>

/* Versions of one target that are searched. A base that is older counts as unknown, so both sides count as changed. */
#define VERSIONS_MAX 1000

static int report(const struct view_change *change, enum replica_view_clash_kind kind,
                  struct replica_stamp theirs)
{
    const struct replica_view_clash clash = {.kind = kind, .name = change->name, .theirs = theirs};
    return change->selection->clash(change->selection->context, &clash);
}

static int report_blocked(const struct view_change *change, enum replica_view_clash_kind kind,
                          struct replica_stamp theirs)
{
    const struct replica_view_clash clash = {kind, change->name, theirs, .is_blocked = true};
    return change->selection->clash(change->selection->context, &clash);
}

static bool is_tentative(const struct view_change *change)
{
    return change->view->tentative.low != 0 && change->newest.generation >= change->view->tentative.low;
}

/* Replaces the newest record. */
static int rewrite(struct view_change *change, const struct replica_entry *entry, bool kept,
                   struct replica_stamp base)
{
    struct view_record record = change->newest;
    struct map_key overlay;
    view_record_key(change->view, &change->name, &overlay);
    view_index(change->view, &overlay, record.generation, &record.entry, false, change->log);
    record.entry = *entry;
    record.kept = kept;
    record.base = base;
    record.base_generation = 0;
    return view_record_write(change->view, &change->name, &record, change->log);
}

static int rebase(struct view_change *change, struct replica_stamp base)
{
    return rewrite(change, &change->newest.entry, change->newest.kept, base);
}

/* Files */

static bool is_base(const struct view_change *change, const struct replica_version *version)
{
    return replica_stamp_compare(&version->stamp, &change->base) == 0;
}

/* A write that has followed its file has its base at its origin. Errors: NOTFOUND. */
static int find_base(const struct view_change *change, struct replica_version *ret_version)
{
    const struct replica_map map = view_map(change->view);
    const struct view_origin *origin = &change->newest.origin;
    const bool has_moved = change->is_write && origin->path.size > 0 && origin->hlc == change->base.hlc;
    const struct replica_target_name name = has_moved ? view_name_of(origin->path) : change->name;
    uint64_t seq = change->view->info.options.snapshot;
    for (size_t i = 0; i < VERSIONS_MAX && seq > 0; i++) {
        const int rv = replica_map_get(&map, &name, seq, ret_version);
        if (rv != 0 || is_base(change, ret_version))
            return rv;
        seq = ret_version->apply_seq - (ret_version->apply_seq > 0);
    }
    return REPLICA_E_NOTFOUND;
}

/* The common ancestor. A file that both sides have created counts as empty, with our attributes, so that theirs stay.
 * It has kind 0 if it is unknown. */
int view_merge_find_ancestor(const struct view_change *change, struct replica_version *ancestor)
{
    if (replica_stamp_is_zero(&change->base)) {
        ancestor->entry = change->newest.entry;
        ancestor->entry.blob = (struct replica_blob){.kind = REPLICA_BLOB_INLINE};
        ancestor->entry.size = 0;
        return 0;
    }
    const int rv = find_base(change, ancestor);
    if (rv != 0 || ancestor->entry.kind != REPLICA_KIND_FILE)
        ancestor->entry = (struct replica_entry){0};
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static bool has_equal_xattrs(const struct replica_entry *a, const struct replica_entry *b)
{
    return a->xattrs_size == b->xattrs_size &&
           (a->xattrs_size == 0 || memcmp(a->xattrs, b->xattrs, a->xattrs_size) == 0);
}

void view_merge_attributes(struct replica_entry *ours, const struct replica_entry *ancestor,
                           const struct replica_entry *theirs)
{
    if (ours->mode == ancestor->mode)
        ours->mode = theirs->mode;
    if (ours->uid == ancestor->uid)
        ours->uid = theirs->uid;
    if (ours->gid == ancestor->gid)
        ours->gid = theirs->gid;
    if (has_equal_xattrs(ours, ancestor)) {
        ours->xattrs = theirs->xattrs;
        ours->xattrs_size = theirs->xattrs_size;
    }
}

static int keep_their_data(struct view_change *change, struct replica_entry merged,
                           const struct replica_version *theirs)
{
    merged.blob = theirs->entry.blob;
    merged.size = theirs->entry.size;
    merged.mtime_ns = theirs->entry.mtime_ns;
    if (change->is_write && replica_entry_equal(&merged, &theirs->entry))
        return view_record_forget_dirty(change->view, &change->name, change->log);
    return rewrite(change, &merged, merged.blob.kind == REPLICA_BLOB_CONTENT, theirs->stamp);
}

/* Whether our data may be the ancestor's or theirs. A draft over a settled record that is neither has been written. */
static bool may_add_nothing(const struct view_change *change, const struct replica_entry *ancestor,
                            const struct replica_entry *theirs)
{
    const struct replica_entry *settled = &change->settled.entry;
    if (REPLICA_MUTANT(SHARED_WITHOUT_MERGE))
        return false;
    return change->settled.generation == 0 || map_apply_keeps_bytes(settled, ancestor) ||
           (!change->appends && map_apply_keeps_bytes(settled, theirs));
}

/* A write that leaves the bytes as they were still counts against another node's write or truncation. Only the mtime shows it. */
static bool is_written(const struct view_change *change, const struct replica_entry *entry,
                       const struct replica_entry *ancestor)
{
    return change->appends && entry->mtime_ns != ancestor->mtime_ns && !REPLICA_MUTANT(WRITES_COMPARE_BYTES);
}

static int merge_with(struct view_change *change, const struct replica_entry *ancestor,
                      const struct replica_version *theirs, bool *ret_stays)
{
    struct replica_entry merged = change->newest.entry;
    const bool is_draft = merged.blob.kind == REPLICA_BLOB_DRAFT;
    if (ancestor->kind != 0 && !(is_tentative(change) && replica_stamp_is_zero(&change->base)))
        view_merge_attributes(&merged, ancestor, &theirs->entry);
    if (!is_draft && !is_written(change, &merged, ancestor) &&
        may_add_nothing(change, ancestor, &theirs->entry))
        return keep_their_data(change, merged, theirs);
    if (map_apply_keeps_bytes(ancestor, &theirs->entry) &&
        (ancestor->size == 0 || !is_written(change, &theirs->entry, ancestor)))
        return rewrite(change, &merged, change->newest.kept, theirs->stamp);
    *ret_stays = change->appends;
    if (change->appends)
        return report(change, REPLICA_VIEW_DIVERGED, theirs->stamp);
    if (may_add_nothing(change, ancestor, &theirs->entry))
        return 0;
    const int rv = rewrite(change, &merged, change->newest.kept, change->base);
    return rv != 0 ? rv : report(change, REPLICA_VIEW_OVERWRITES, theirs->stamp);
}

static int merge_files(struct view_change *change, const struct replica_version *theirs, bool *ret_stays)
{
    struct replica_version ancestor = {0};
    int rv = view_merge_find_ancestor(change, &ancestor);
    if (rv == 0)
        rv = merge_with(change, &ancestor.entry, theirs, ret_stays);
    replica_version_close(&ancestor);
    return rv;
}

/* Hard links */

/* A write through a hard link repeats the name, which only matters if the object has no other name left. */
static int forget_name_if_linked(struct view_change *change)
{
    const struct replica_map map = view_map(change->view);
    bool is_linked;
    const int rv = map_show_has_link(&map, &change->newest.entry.object, change->view->info.options.snapshot,
                                     &is_linked);
    if (rv != 0 || !is_linked)
        return rv != 0 ? rv : REPLICA_E_NOTFOUND;
    return view_record_forget_dirty(change->view, &change->name, change->log);
}

/* Any target */

static int merge_with_removal(struct view_change *change)
{
    const struct replica_stamp none = {0};
    const int rv = rebase(change, none);
    return rv != 0 || change->newest.tombstone || change->newest.entry.kind == REPLICA_KIND_DIRECTORY
               ? rv
               : report(change, REPLICA_VIEW_RECREATES, none);
}

static int merge_versions(struct view_change *change, const struct replica_version *theirs, bool *ret_stays)
{
    const enum replica_kind kind = change->newest.tombstone ? 0 : change->newest.entry.kind;
    const int rv =
        change->is_write && kind == REPLICA_KIND_LINK ? forget_name_if_linked(change) : REPLICA_E_NOTFOUND;
    if (rv != REPLICA_E_NOTFOUND)
        return rv;
    if (theirs->tombstone)
        return merge_with_removal(change);
    if (kind == REPLICA_KIND_FILE && theirs->entry.kind == REPLICA_KIND_FILE)
        return merge_files(change, theirs, ret_stays);
    if (kind == REPLICA_KIND_DIRECTORY && theirs->entry.kind == REPLICA_KIND_DIRECTORY)
        return replica_stamp_is_zero(&change->base) && !is_tentative(change)
                   ? view_record_forget_dirty(change->view, &change->name, change->log)
                   : rebase(change, theirs->stamp);
    if (kind != 0 && replica_entry_equal(&change->newest.entry, &theirs->entry))
        return rebase(change, theirs->stamp);
    return theirs->entry.kind == REPLICA_KIND_DIRECTORY
               ? report_blocked(change, REPLICA_VIEW_OVERWRITES, theirs->stamp)
               : report(change, REPLICA_VIEW_OVERWRITES, theirs->stamp);
}

/* The view's own commit is newer than the snapshot until that covers it, so there is nothing to merge yet. */
static int merge_target(struct view_change *change, bool *ret_stays)
{
    const struct replica_map map = view_map(change->view);
    struct replica_version theirs = {0};
    bool has_own;
    int rv = view_shared_has_committed(change->view, &change->name, &has_own);
    if (rv != 0 || has_own || !change->has_base)
        return rv;
    rv = replica_map_get(&map, &change->name, change->view->info.options.snapshot, &theirs);
    theirs.tombstone = theirs.tombstone || rv == REPLICA_E_NOTFOUND;
    if (rv == 0 || rv == REPLICA_E_NOTFOUND)
        rv = (theirs.tombstone ? replica_stamp_is_zero(&change->base) : is_base(change, &theirs))
                 ? 0
                 : merge_versions(change, &theirs, ret_stays);
    replica_version_close(&theirs);
    return rv;
}

/* Directories */

/* Writes the entry of a directory that is missing. Errors: EXISTS (it is not, or a file has its name; the map then shows
 * both). */
static int revive(const struct view_change *change, struct replica_path dir, uint64_t high)
{
    const struct replica_target_name name = view_name_of(dir);
    struct replica_version version = {0};
    bool is_overlaid;
    int rv = view_record_merged(change->view, &name, &version, &is_overlaid);
    if (rv == REPLICA_E_NOTFOUND && !is_overlaid) {
        if (version.entry.kind != REPLICA_KIND_DIRECTORY)
            map_show_default_directory(&version);
        change->view->info.dirty++;
        rv =
            view_record_write(change->view, &name,
                              &(struct view_record){.generation = high, .entry = version.entry}, change->log);
    } else if (rv == 0 && !is_overlaid && version.entry.kind != REPLICA_KIND_DIRECTORY) {
        rv = report_blocked(change, REPLICA_VIEW_STRANDED, (struct replica_stamp){0});
        rv = rv != 0 ? rv : REPLICA_E_EXISTS;
    } else if (rv == 0 || rv == REPLICA_E_NOTFOUND) {
        rv = REPLICA_E_EXISTS;
    }
    replica_version_close(&version);
    return rv;
}

/* The history counts, and not only the newest version, because another stranded file may have revived the directory. An
 * image has no history, so a version that does not build on its predecessor counts as a removal too. Errors: NOTFOUND (it was
 * not removed). */
static int find_removal(const struct view_change *change, struct replica_path parent)
{
    const struct replica_map map = view_map(change->view);
    const struct replica_target_name name = view_name_of(parent);
    struct replica_version version = {0};
    struct replica_stamp base = {0};
    uint64_t seq = change->view->info.options.snapshot;
    int rv = 0;
    for (size_t i = 0; rv == 0; i++) {
        rv = i < VERSIONS_MAX ? replica_map_get(&map, &name, seq, &version) : REPLICA_E_NOTFOUND;
        const bool is_directory = !version.tombstone && version.entry.kind == REPLICA_KIND_DIRECTORY;
        const bool is_later = version.apply_seq >= change->write_since;
        if (rv != 0 || (is_directory ? i > 0 && replica_stamp_compare(&base, &version.stamp) != 0 : is_later))
            break;
        rv = is_later ? 0 : REPLICA_E_NOTFOUND;
        base = version.base;
        seq = version.apply_seq - 1;
    }
    replica_version_close(&version);
    return rv;
}

static int check_parents(const struct view_change *change, uint64_t high)
{
    struct replica_path dir, last;
    replica_path_split(change->name.path, &dir, &last);
    const bool is_by_path = change->write_since != 0 && change->newest.entry.kind == REPLICA_KIND_FILE &&
                            replica_identity_of(&change->newest.entry) == 0;
    int rv = dir.size > 0 && is_by_path ? find_removal(change, dir) : REPLICA_E_NOTFOUND;
    bool is_stranded = rv == 0;
    for (rv = rv == REPLICA_E_NOTFOUND ? 0 : rv; dir.size > 0 && rv == 0;
         replica_path_split(dir, &dir, &last)) {
        rv = revive(change, dir, high);
        is_stranded = is_stranded || rv == 0;
    }
    if (rv != 0 && rv != REPLICA_E_EXISTS)
        return rv;
    return is_stranded && !REPLICA_MUTANT(SHARED_STRAND_IN_SILENCE)
               ? report(change, REPLICA_VIEW_STRANDED, (struct replica_stamp){0})
               : 0;
}

int view_merge(struct view_change *change, uint64_t high, bool *ret_stays)
{
    struct view_record left = {0};
    assert(!*ret_stays);
    int rv = merge_target(change, ret_stays);
    if (rv != 0 || *ret_stays || change->name.target != REPLICA_TARGET_PATH)
        return rv;
    rv = view_record_find(change->view, &change->name, &left);
    if (rv == 0 && !left.tombstone && left.generation >= change->view->generations.dirty_low)
        rv = check_parents(change, high);
    view_record_close(&left);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}
