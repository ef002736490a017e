#include "services/api/view_killed.h"

#include "replica/view_confirm.h"
#include "replica/view_overwritten.h"

#include "replica/view_refused.h"

#include <string.h>

static void pack_paths(struct api_pack *out, const char *key, const struct replica_path_set *paths)
{
    if (paths->n == 0)
        return;

    api_pack_list(out, key);
    for (size_t i = 0; i < paths->n && i < REPLICA_VIEW_UNFINISHED_NAMED_MAX; i++) {
        const struct replica_path path = replica_path_set_at(paths, i);
        api_pack_str(out, NULL, path.text, path.size);
    }
    api_pack_end(out);
}

static void pack_overwritten(struct api_pack *out, const struct replica_view *view)
{
    if (replica_view_overwritten_at(view, 0) == NULL)
        return;

    api_pack_list(out, "overwritten");
    for (size_t i = 0; replica_view_overwritten_at(view, i) != NULL; i++)
        api_pack_cstr(out, NULL, replica_view_overwritten_at(view, i));
    api_pack_end(out);
}

static void pack_restore_point(struct api_pack *out, const struct replica_view *view)
{
    struct replica_id commit;
    uint64_t time_ms;

    if (replica_view_confirm_find_restore_point(view, &commit, &time_ms) != 0)
        return;

    api_pack_map(out, "restore_point");
    api_pack_hex(out, "commit", commit.bytes, sizeof commit.bytes);
    api_pack_uint(out, "time_ms", time_ms);
    api_pack_end(out);
}

void api_view_killed_pack_removals(struct api_pack *out, struct replica_view *view)
{
    struct replica_path_set waiting = {0};

    (void)replica_view_refused_list_removals(view, &waiting);
    pack_paths(out, "waiting_removals", &waiting);
    replica_path_set_close(&waiting);
}

/* After an error of the store, the lists are shorter. */
void api_view_killed_pack(struct api_pack *out, struct replica_view *view)
{
    struct replica_path_set abandoned = {0}, torn = {0}, refused = {0};

    /* Nothing of a scratch view is ever published. */
    if (replica_view_info(view)->options.mount.is_scratch)
        return;

    (void)replica_view_unfinished_list_abandoned(view, &abandoned);
    (void)replica_view_unfinished_list_torn(view, &torn);
    (void)replica_view_refused_list(view, &refused);

    /* Clients treat a refused name like a refused file, for which the same removals would wait. */
    (void)replica_view_refused_list_name(view, &abandoned);
    (void)replica_view_refused_list_name(view, &torn);
    (void)replica_view_refused_list_name(view, &refused);

    pack_paths(out, "abandoned", &abandoned);
    pack_paths(out, "torn", &torn);
    pack_paths(out, "refused", &refused);
    pack_paths(out, "unfinished_paths", replica_view_unfinished_moved(view));
    pack_overwritten(out, view);
    pack_restore_point(out, view);
    api_view_killed_pack_removals(out, view);

    replica_path_set_close(&abandoned);
    replica_path_set_close(&torn);
    replica_path_set_close(&refused);
}

static bool is_in_directory(struct replica_view *view, const char *directory, struct replica_path path)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_version version = {0};
    struct replica_path copy;

    if (directory[0] == '\0' ||
        replica_path_join((struct replica_path){directory, strlen(directory)}, path, text, &copy) != 0)
        return false;

    const int rv = replica_view_lookup(view, copy, &version);
    replica_version_close(&version);
    return rv == 0;
}

/* A commit may have left the file out, or have set it aside because another node has saved its path since. */
static bool was_taken(struct replica_view *view, struct replica_path path, const char *aside)
{
    enum replica_view_file_state state;

    if (replica_view_unfinished_state(view, path, &state) == 0 && state == REPLICA_VIEW_FILE_ABANDONED)
        return false;
    return !is_in_directory(view, aside, path);
}

void api_view_killed_pack_commit(struct api_pack *out, struct replica_view *view,
                                 const struct replica_path_set *abandoned, bool may_take, const char *aside)
{
    struct replica_path_set partial = {0}, omitted = {0};

    for (size_t i = 0; i < abandoned->n; i++) {
        const struct replica_path path = replica_path_set_at(abandoned, i);
        (void)replica_path_set_add(may_take && was_taken(view, path, aside) ? &partial : &omitted, path);
    }
    pack_paths(out, "partial", &partial);
    pack_paths(out, "omitted", &omitted);

    replica_path_set_close(&partial);
    replica_path_set_close(&omitted);
}
