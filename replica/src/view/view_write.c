/* Writing: each verb as records of the newest generation. Renaming: view_rename.c. */
#include "view/view_unfinished.h"

#include "replica/error.h"

#include <assert.h>

/* Whether a whole path, whose parents are, is shown as a directory; one that is only shown by rule (revived)
 * gets its entry written. */
static int check_directory(struct replica_view *view, struct replica_path full, struct replica_kv_batch *log)
{
    struct replica_version version, raw;
    struct replica_target_name target = view_name_of(full);
    bool overlaid, written;
    int rv;
    replica_version_init(&version);
    replica_version_init(&raw);
    rv = view_record_merged(view, &target, &raw, &overlaid);
    written = rv == 0;
    if (rv == REPLICA_E_NOTFOUND || (rv == 0 && raw.entry.kind != REPLICA_KIND_DIRECTORY)) {
        rv = view_lookup_child(view, full, &version);
        if (rv == 0 && version.entry.kind != REPLICA_KIND_DIRECTORY)
            rv = REPLICA_E_NOTDIR;
        if (rv == 0 && !written) {
            view_unseen_revive(view, full);
            rv = view_record_revive(view, &target, &version.entry, log);
        }
    }
    replica_version_close(&version);
    replica_version_close(&raw);
    return rv;
}

/* The directories of the view's own sub-path are made by the first write below it. */
static int check_sub(struct replica_view *view, struct replica_kv_batch *log)
{
    struct replica_entry entry = {
        .kind = REPLICA_KIND_DIRECTORY, .mode = 0755, .mtime_ns = (int64_t)view->views->wall_ms * 1000000};
    struct replica_path sub = view->info.options.sub;
    int rv = 0;
    for (size_t i = 1; i <= sub.size && rv == 0; i++) {
        struct replica_target_name target = view_name_of((struct replica_path){sub.text, i});
        struct replica_version raw;
        bool overlaid;
        if (i < sub.size && sub.text[i] != '/')
            continue;
        replica_version_init(&raw);
        rv = view_record_merged(view, &target, &raw, &overlaid);

        /* A removed directory may still be shown. Otherwise it comes back with its last attributes. */
        const bool was_directory = raw.entry.kind == REPLICA_KIND_DIRECTORY;
        if (rv == REPLICA_E_NOTFOUND && was_directory)
            rv = check_directory(view, target.path, log);
        if (rv == REPLICA_E_NOTFOUND)
            rv = view_record_put(view, &target, false, was_directory ? &raw.entry : &entry, log);
        replica_version_close(&raw);
    }
    return rv;
}

/* All directories above a whole path: the first commit that touches anything below a revived one writes its
 * entry. What was found last is remembered, so that a tree costs a look for each directory, not for all above
 * each. */
int view_write_check_parent(struct replica_view *view, struct replica_path full, struct replica_kv_batch *log)
{
    size_t known = view_lookup_known_prefix(&view->parent, full), sub = view->info.options.sub.size;
    struct replica_path parent, name;
    int rv;
    assert(full.size >= sub); /* a whole path */
    replica_path_split(full, &parent, &name);
    if (view->parent.any && known >= parent.size)
        return 0;
    rv = view->parent.any ? 0 : check_sub(view, log);
    for (size_t i = (known > sub ? known : sub) + 1; i <= parent.size && rv == 0; i++)
        if (i == parent.size || parent.text[i] == '/')
            rv = check_directory(view, (struct replica_path){parent.text, i}, log);
    if (rv != 0)
        return rv;
    view_lookup_remember(&view->parent, parent);
    return 0;
}

int view_write_refuse_alias(struct replica_view *view, struct replica_path full)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path target;
    int rv = view_lookup_alias_target(view, full, text, &target);
    return rv == 0 ? REPLICA_E_READONLY : rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int view_write_check(const struct replica_view *view)
{
    if (!replica_view_takes_changes(&view->info.options))
        return REPLICA_E_READONLY;
    return replica_view_snapshot_check(view);
}

int view_write_full_path(const struct replica_view *view, struct replica_path path,
                         char ret_text[REPLICA_PATH_MAX + 1], struct replica_path *ret_full)
{
    return replica_tag_has_reserved_name(path) ? REPLICA_E_INVALID
                                               : view_full_path(view, path, ret_text, ret_full);
}

/* Whether `entry` leaves the committed data of a file in place, as a change of its attributes does. */
static bool keeps_data(const struct replica_version *existing, const struct replica_entry *entry)
{
    return view_rename_is_kept(existing) && existing->entry.blob.kind == REPLICA_BLOB_CONTENT &&
           entry->blob.kind == REPLICA_BLOB_CONTENT &&
           replica_content_id_equal(&existing->entry.blob.content, &entry->blob.content);
}

/* The name becomes an entry of its own: a file that had it keeps its others. */
static int replace(struct replica_view *view, struct replica_path full,
                   const struct replica_version *existing, const struct replica_entry *entry, bool kept,
                   struct replica_kv_batch *log)
{
    struct replica_target_name name = view_name_of(full);
    int rv = view_write_end_object(view, existing, log);
    assert(entry->kind != REPLICA_KIND_LINK); /* links are the view's to make */
    return rv != 0 ? rv : view_record_move(view, &name, false, entry, kept, log);
}

/* The volume may have another writer's file at a name that the view shows as a link of the object. New data reaches that file, or
 * conflicts with it, only through an op for that name. The kernel does not say which name a program has opened, so each gets one. */
static int repeat_detachable_names(struct replica_view *view, const struct replica_entry *link,
                                   struct replica_kv_batch *log)
{
    struct replica_path_set names = {0};

    int rv = view_links_list_detachable(view, &link->object, &names);
    for (size_t i = 0; i < names.n && rv == 0; i++) {
        const struct replica_target_name name = view_name_of(replica_path_set_at(&names, i));
        rv = view_record_put(view, &name, false, link, log);
    }

    replica_path_set_close(&names);
    return rv;
}

/* The file changes, under all its names: the object is written, and the name re-asserted that it was opened
 * by. */
static int write_through(struct replica_view *view, struct replica_path full,
                         const struct replica_version *existing, const struct replica_entry *entry, bool kept,
                         struct replica_kv_batch *log)
{
    struct replica_target_name name = view_name_of(full),
                               object = {.target = REPLICA_TARGET_OBJECT, .object = existing->object};
    struct replica_entry link = {.kind = REPLICA_KIND_LINK, .object = existing->object};
    int rv;
    assert(entry->kind != REPLICA_KIND_LINK);
    kept = kept || keeps_data(existing, entry);
    if (replica_id_is_zero(&existing->object))
        return view_record_continue(view, &name, entry, kept, log);
    rv = view_record_continue(view, &object, entry, kept, log);
    if (rv == 0)
        rv = view_record_put(view, &name, false, &link, log);

    /* A shared view always writes to the volume's file. */
    const bool is_shared = (view->info.options.flags & REPLICA_VIEW_SHARED) != 0;
    if (rv == 0 && !is_shared && !map_apply_keeps_bytes(&existing->entry, entry))
        rv = repeat_detachable_names(view, &link, log);
    return rv;
}

/* replaced may be NULL. */
static int admit_entry(struct replica_view *view, const struct replica_entry *entry,
                       const struct replica_version *replaced)
{
    const struct replica_entry link = {.kind = REPLICA_KIND_LINK};

    if (replaced == NULL)
        return view_quota_admit(view, entry, NULL);

    /* A file with other names stays, so only its name is replaced. */
    if (replaced->links > 1)
        return view_quota_admit(view, entry, &link);
    return view_quota_admit(view, entry, &replaced->entry);
}

/* `code` is the answer to a call that creates the path. */
static void note_admission(struct replica_view *view, struct replica_path path, int code,
                           struct replica_kv_batch *log)
{
    if (code == REPLICA_E_QUOTA)
        view_refused_note_name(view, path, log);

    /* The name fits without a removal that waits, so the volume is no longer full. */
    if (code == 0 && !view->removals.are_trailing)
        view_refused_forget_names(view, log);
}

typedef int (*put_fn)(struct replica_view *view, struct replica_path full,
                      const struct replica_version *existing, const struct replica_entry *entry, bool kept,
                      struct replica_kv_batch *log);

static int put(struct replica_view *view, struct replica_path path, const struct replica_entry *entry,
               bool kept, put_fn put_records, struct replica_kv_batch *log)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_version existing;
    struct replica_path full;
    int rv = view_write_check(view);
    if (rv == 0)
        rv = entry->kind == REPLICA_KIND_LINK ? REPLICA_E_INVALID : replica_entry_check(entry);
    if (rv == 0 && path.size == 0 && entry->kind != REPLICA_KIND_DIRECTORY)
        rv = REPLICA_E_ISDIR;
    if (rv == 0)
        rv = view_write_full_path(view, path, text, &full);
    if (rv == 0)
        rv = view_write_refuse_alias(view, full);
    if (rv == 0 && path.size > 0)
        rv = view_write_check_parent(view, full, log);
    if (rv != 0)
        return rv;
    replica_version_init(&existing);
    rv = replica_view_lookup(view, path, &existing);
    const bool is_new = rv == REPLICA_E_NOTFOUND;
    if (is_new) {
        replica_version_close(&existing);
        rv = view_limit_check(view, full, true);
    } else if (rv == 0 &&
               (existing.entry.kind == REPLICA_KIND_DIRECTORY) != (entry->kind == REPLICA_KIND_DIRECTORY)) {
        rv = entry->kind == REPLICA_KIND_DIRECTORY ? REPLICA_E_EXISTS : REPLICA_E_ISDIR;
    } else if (rv == 0 && entry->kind == REPLICA_KIND_DIRECTORY && path.size > 0) {
        rv = check_directory(view, full, log);
    }

    /* The writes to a file that stays are admitted one by one. A restore may copy before it removes, so only its commit
     * is checked. */
    if (rv == 0 && !kept && path.size > 0 && (is_new || put_records == replace))
        rv = admit_entry(view, entry, is_new ? NULL : &existing);

    if (is_new)
        note_admission(view, path, rv, log);

    view->is_writing = view->info.options.flags & REPLICA_VIEW_SHARED && view->tentative.low == 0 &&
                       entry->kind == REPLICA_KIND_FILE &&
                       (put_records == write_through || replica_id_is_zero(&existing.object));
    if (rv == 0)
        rv = put_records(view, full, &existing, entry, kept, log);
    view->is_writing = false;
    replica_version_close(&existing);
    return rv;
}

int replica_view_put(struct replica_view *view, struct replica_path path, const struct replica_entry *entry,
                     struct replica_kv_batch *log)
{
    return put(view, path, entry, false, replace, log);
}

int replica_view_write(struct replica_view *view, struct replica_path path, const struct replica_entry *entry,
                       struct replica_kv_batch *log)
{
    return put(view, path, entry, false, write_through, log);
}

int replica_view_copy(struct replica_view *view, struct replica_path path,
                      const struct replica_version *source, struct replica_kv_batch *log)
{
    return put(view, path, &source->entry, view_rename_is_kept(source), replace, log);
}

int replica_view_put_back(struct replica_view *view, struct replica_path path,
                          const struct replica_version *version, struct replica_kv_batch *log)
{
    struct replica_target_name name, object = {.target = REPLICA_TARGET_OBJECT, .object = version->object};
    struct replica_entry link = {.kind = REPLICA_KIND_LINK, .object = version->object};
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path full;
    uint32_t links;
    int rv;
    if (replica_id_is_zero(&version->object))
        return replica_view_copy(view, path, version, log);
    rv = view_write_check(view);
    if (rv == 0)
        rv = view_write_full_path(view, path, text, &full);
    if (rv == 0)
        rv = view_write_check_parent(view, full, log);
    if (rv == 0)
        rv = view_limit_check(view, full, false);
    if (rv != 0)
        return rv;
    rv = view_links_count(view, &version->object, &links);
    if (rv == 0 && links == 0)
        rv = view_record_move(view, &object, false, &version->entry, view_rename_is_kept(version), log);
    name = view_name_of(full);
    return rv != 0 ? rv : view_record_put(view, &name, false, &link, log);
}

/* Below a directory that is made now, what the overlay or the snapshot still has is not shown: names that are
 * gone are made, too. One that is not gone comes to light with the directory, and is looked at in the next
 * call. */
static int make_directory(struct replica_view *view, struct replica_path full, bool first,
                          const struct replica_entry *entry, struct replica_kv_batch *log)
{
    struct replica_target_name target = view_name_of(full);
    struct replica_version raw;
    bool overlaid;
    int rv = 0;
    if (!first) {
        replica_version_init(&raw);
        rv = view_record_merged(view, &target, &raw, &overlaid);
        replica_version_close(&raw);
        rv = rv == 0 ? REPLICA_E_AGAIN : rv == REPLICA_E_NOTFOUND ? 0 : rv;
    } else {
        rv = view_write_refuse_alias(view, full);
        if (rv == 0)
            rv = view_write_check_parent(view, full, log);
    }
    if (rv == 0)
        rv = view_limit_check(view, full, true);
    if (rv == 0)
        rv = view_quota_admit(view, entry, NULL);
    return rv != 0 ? rv : view_record_put(view, &target, false, entry, log);
}

int replica_view_write_parents(struct replica_view *view, struct replica_path path, uint32_t uid,
                               uint32_t gid, int64_t mtime_ns, struct replica_kv_batch *log)
{
    struct replica_entry entry = {
        .kind = REPLICA_KIND_DIRECTORY, .mode = 0755, .uid = uid, .gid = gid, .mtime_ns = mtime_ns};
    size_t known, sub = view->info.options.sub.size;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_version version;
    struct replica_path full;
    bool made = false;
    int rv = view_write_check(view);
    if (rv == 0)
        rv = view_write_full_path(view, path, text, &full);
    if (rv != 0)
        return rv;
    known = view_lookup_known_prefix(&view->parent, full);
    replica_version_init(&version);
    for (size_t i = (known > sub ? known : sub) + 1; i < full.size && rv == 0; i++) {
        struct replica_path above = {full.text, i};
        if (full.text[i] != '/')
            continue;
        rv = made ? REPLICA_E_NOTFOUND : view_lookup_child(view, above, &version);
        if (rv == 0 && version.entry.kind != REPLICA_KIND_DIRECTORY)
            rv = REPLICA_E_NOTDIR;
        if (rv == REPLICA_E_NOTFOUND) {
            rv = make_directory(view, above, !made, &entry, log);
            made = true;
        }
    }
    replica_version_close(&version);
    return rv == 0 && made ? REPLICA_E_AGAIN : rv; /* the next call sees them in the applied overlay */
}

/* Ends an object whose last name goes. */
int view_write_end_object(struct replica_view *view, const struct replica_version *shown,
                          struct replica_kv_batch *log)
{
    struct replica_target_name object = {.target = REPLICA_TARGET_OBJECT, .object = shown->object};
    if (replica_id_is_zero(&shown->object) || shown->links > 1)
        return 0;
    return view_record_put(view, &object, true, NULL, log);
}

/* An alias goes as the name that it stands for. */
int view_write_remove_name(struct replica_view *view, struct replica_path full,
                           const struct replica_entry *last, bool kept, struct replica_kv_batch *log)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name = view_name_of(full);
    bool directory = last != NULL && last->kind == REPLICA_KIND_DIRECTORY;
    int rv = directory ? REPLICA_E_NOTFOUND : view_lookup_alias_target(view, full, text, &name.path);
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;
    return view_record_move(view, &name, true, last, kept, log);
}

/* The whole path of what may be removed. Errors: READONLY, INVALID for the root, TOOBIG. */
static int check_removal(const struct replica_view *view, struct replica_path path,
                         char ret_text[REPLICA_PATH_MAX + 1], struct replica_path *ret_full)
{
    int rv = view_write_check(view);
    if (rv == 0 && path.size == 0)
        rv = REPLICA_E_INVALID;
    return rv != 0 ? rv : view_full_path(view, path, ret_text, ret_full);
}

/* A removal waits for a save only among background commits, but for a refused one also at the end of a job. */
static bool may_withhold_removals(const struct replica_view *view)
{
    return replica_view_unfinished_keeps_finished(view) || view_refused_is_recent(view);
}

static int remove_shown(struct replica_view *view, struct replica_path full,
                        const struct replica_version *shown, struct replica_kv_batch *log)
{
    const struct replica_entry *directory =
        shown->entry.kind == REPLICA_KIND_DIRECTORY ? &shown->entry : NULL;
    struct replica_target_name name = view_name_of(full);
    char text[REPLICA_PATH_MAX + 1];

    /* The name of a linked file must go together with its object. */
    if (!replica_id_is_zero(&shown->object) || !may_withhold_removals(view))
        return view_write_remove_name(view, full, directory, false, log);

    const int rv =
        directory != NULL ? REPLICA_E_NOTFOUND : view_lookup_alias_target(view, full, text, &name.path);
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;

    view_removals_keep_beneath(view, &name, log);
    return view_record_remove(view, &name, directory, log);
}

int replica_view_remove(struct replica_view *view, struct replica_path path, struct replica_kv_batch *log)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_version version;
    struct replica_path full;
    bool empty = true, directory;
    int rv = check_removal(view, path, text, &full);
    if (rv != 0)
        return rv;
    replica_version_init(&version);
    rv = replica_view_lookup(view, path, &version);
    directory = rv == 0 && version.entry.kind == REPLICA_KIND_DIRECTORY;
    if (directory)
        rv = view_list_is_empty(view, full, &empty);
    if (rv == 0 && !empty)
        rv = REPLICA_E_NOTEMPTY;
    if (rv == 0)
        rv = view_write_check_parent(view, full, log);
    if (rv == 0)
        rv = remove_shown(view, full, &version, log);
    if (rv == 0)
        rv = view_write_end_object(view, &version, log);
    if (rv == 0 && directory)
        view_lookup_forget_directory(view, full);
    replica_version_close(&version);
    return rv;
}

int replica_view_remove_whole(struct replica_view *view, struct replica_path path,
                              struct replica_kv_batch *log)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_version version;
    struct replica_path full;
    int rv = check_removal(view, path, text, &full);
    if (rv != 0)
        return rv;
    replica_version_init(&version);
    rv = replica_view_lookup(view, path, &version);
    if (rv == 0 && version.entry.kind != REPLICA_KIND_DIRECTORY)
        rv = REPLICA_E_NOTDIR;
    if (rv == 0)
        rv = view_write_check_parent(view, full, log);
    if (rv == 0 && !view_graft_record_has_place(view, 1))
        rv = REPLICA_E_NOSPACE;
    if (rv == 0)
        rv = view_graft_record_remove(view, full, log);
    if (rv == 0)
        rv = view_write_remove_name(view, full, &version.entry, false, log);
    replica_version_close(&version);
    return rv;
}

int replica_view_holds_more(struct replica_view *view, struct replica_path path, uint64_t max, bool *ret_more)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_version version;
    struct replica_path full;
    int rv;
    replica_version_init(&version);
    rv = replica_view_lookup(view, path, &version);
    if (rv == 0 && version.entry.kind != REPLICA_KIND_DIRECTORY)
        rv = REPLICA_E_NOTDIR;
    replica_version_close(&version);
    if (rv == 0)
        rv = view_full_path(view, path, text, &full);
    return rv != 0 ? rv : view_graft_holds_more(view, full, max, ret_more);
}

int replica_view_link(struct replica_view *view, struct replica_path from, struct replica_path to,
                      const struct replica_id *object, struct replica_kv_batch *log)
{
    char from_text[REPLICA_PATH_MAX + 1], to_text[REPLICA_PATH_MAX + 1];
    struct replica_path from_full, to_full;
    struct replica_version version, existing;
    struct replica_entry link = {.kind = REPLICA_KIND_LINK, .object = *object};
    struct replica_target_name name;
    int rv = view_write_check(view);
    if (rv == 0 && view->info.options.flags & REPLICA_VIEW_NO_LINKS)
        rv = REPLICA_E_PERM;
    if (rv == 0)
        rv = view_full_path(view, from, from_text, &from_full);
    if (rv == 0)
        rv = view_write_full_path(view, to, to_text, &to_full);
    if (rv != 0)
        return rv;
    replica_version_init(&version);
    replica_version_init(&existing);
    rv = replica_view_lookup(view, from, &version);
    if (rv == 0 && version.entry.kind == REPLICA_KIND_DIRECTORY)
        rv = REPLICA_E_PERM;
    if (rv == 0)
        rv = view_write_refuse_alias(view, from_full);
    if (rv == 0)
        rv = view_write_check_parent(view, to_full, log);
    if (rv == 0) {
        rv = replica_view_lookup(view, to, &existing);
        rv = rv == 0                    ? REPLICA_E_EXISTS
             : rv == REPLICA_E_NOTFOUND ? view_limit_check(view, to_full, false)
                                        : rv;
    }
    if (rv == 0)
        rv = view_quota_admit(view, &link, NULL);
    note_admission(view, to, rv, log);
    if (rv == 0 && replica_id_is_zero(&version.object)) { /* its first second name */
        name = (struct replica_target_name){.target = REPLICA_TARGET_OBJECT, .object = *object};
        rv = view_record_arrive(view, &name, from_full, &version, log);
        name = view_name_of(from_full);
        if (rv == 0)
            rv = view_record_put(view, &name, false, &link, log);
    } else if (rv == 0) {
        link.object = version.object;
    }
    name = view_name_of(to_full);
    if (rv == 0)
        rv = view_record_put(view, &name, false, &link, log);
    replica_version_close(&version);
    replica_version_close(&existing);
    return view_previous_end_move(view, rv, log);
}
