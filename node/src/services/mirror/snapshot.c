#include "services/mirror/snapshot.h"

#include "platform/hub/manifest.h"
#include "platform/process/loop.h"
#include "services/mirror/fetch.h"
#include "services/mirror/listing.h"

#include <fnmatch.h>

#define DIGITS     "0123456789"
#define FILL_MAX   256 /* Filling a snapshot with more entries stops at the first file that is missing. */
#define SHRINK_MAX 16  /* Quantization shrinks weights by less, so a smaller file is an unlikely successor. */

/* A *group* is a file in LFS, or all shards NAME-1-of-N.EXT to NAME-N-of-N.EXT, which are adjacent in a listing. */
struct group {
    struct mirror_path name; /* NAME.EXT */
    const struct hub_entry *first, *end;
    uint64_t size;
};

struct comparison {
    const struct mirror_snapshot *next, *old;
    struct mirror_path replaced; /* the last group that has a successor */
};

struct mirror_snapshot mirror_snapshot_open(struct mirror_session *session, const struct hub_repo *repo,
                                            const char *commit)
{
    return (struct mirror_snapshot){session, repo, commit,
                                    mirror_listing_find(session->mirror, repo, commit)};
}

void mirror_snapshot_close(struct mirror_snapshot *snapshot)
{
    mirror_cache_release(&snapshot->listing);
}

static const struct hub_entry *find_file(const struct mirror_snapshot *snapshot, const char *path)
{
    const struct hub_entry *entry =
        snapshot->listing ? mirror_tree_find(&snapshot->listing->tree, path) : NULL;
    return entry != NULL && !entry->is_directory ? entry : NULL;
}

static struct mirror_path directory_of(const struct mirror_snapshot *snapshot)
{
    return mirror_layout_path("%s/snapshots/%s", snapshot->repo->folder, snapshot->commit);
}

static int stat_file(const struct mirror_snapshot *snapshot, const char *path)
{
    return mirror_session_stat(snapshot->session,
                               mirror_layout_path("%s/%s", directory_of(snapshot).text, path).text,
                               &(struct mirror_stat){0});
}

/* Returns whether the snapshot has the file now. */
static bool link_file(const struct mirror_snapshot *snapshot, const struct hub_entry *entry)
{
    struct mirror_file file = {.repo = *snapshot->repo, .size = entry->size};
    const int rv = entry->is_directory ? 0 : stat_file(snapshot, entry->path);
    if (rv != REPLICA_E_NOTFOUND)
        return rv == 0;
    strcpy(file.commit, snapshot->commit);
    strcpy(file.path, entry->path);
    strcpy(file.checksum, entry->checksum);
    return mirror_fetch_has_blob(snapshot->session, &file) &&
           mirror_session_put_link(snapshot->session, mirror_layout_link(&file).text,
                                   mirror_layout_link_target(&file).text) == 0;
}

/* Clients download in order, so a search from the end soon finds a missing file. */
static bool link_all(const struct mirror_snapshot *snapshot)
{
    const struct mirror_tree *tree = &snapshot->listing->tree;
    bool is_complete = true;
    for (size_t i = tree->n; i-- > 0 && (is_complete || tree->n <= FILL_MAX);)
        is_complete &= link_file(snapshot, &tree->entries[i]);
    return is_complete;
}

void mirror_snapshot_fill(const struct mirror_snapshot *snapshot)
{
    const struct mirror_path path =
        mirror_layout_path("%s/" HUB_MANIFESTS "/%s.json", snapshot->repo->folder, snapshot->commit);
    struct replica_buffer manifest = {0};
    if (snapshot->listing == NULL || mirror_session_has(snapshot->session, path.text) || !link_all(snapshot))
        return;
    for (size_t i = 0; i < snapshot->listing->tree.n; i++)
        hub_manifest_add(&manifest, &snapshot->listing->tree.entries[i]);
    if (manifest.size > 0 && !manifest.failed)
        mirror_session_put(snapshot->session, path.text, manifest.data, manifest.size, node_wall_ms());
    replica_buffer_close(&manifest);
}

/* Successors */

/* No program loads a model's documentation, so nobody might download it again. A data set's README.md defines its splits. */
static bool is_documentation(const struct hub_repo *repo, const char *path)
{
    static const char *const PATTERNS[] = {"*.md", "*.pdf", "*.png", "*.jpg", "*.gif", "*.mp4"};
    for (size_t i = 0; repo->type == HUB_MODEL && i < sizeof PATTERNS / sizeof *PATTERNS; i++)
        if (fnmatch(PATTERNS[i], path, 0) == 0)
            return true;
    return strcmp(path, ".gitattributes") == 0;
}

static size_t directory_length(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash != NULL ? (size_t)(slash + 1 - path) : 0;
}

static struct mirror_path group_name(const char *path)
{
    for (const char *dash = path + directory_length(path); (dash = strchr(dash, '-')) != NULL; dash++) {
        const char *of = dash + 1 + strspn(dash + 1, DIGITS);
        if (of > dash + 1 && strncmp(of, "-of-", strlen("-of-")) == 0)
            return mirror_layout_path("%.*s%s", (int)(dash - path), path, strchrnul(of, '.'));
    }
    return mirror_layout_path("%s", path);
}

/* Advances a group, which starts zeroed. False: it was the last. */
static bool next_group(const struct mirror_tree *tree, struct group *group)
{
    size_t i = group->end != NULL ? (size_t)(group->end - tree->entries) : 0;
    while (i < tree->n && !tree->entries[i].is_lfs)
        i++;
    if (i == tree->n)
        return false;
    *group = (struct group){.name = group_name(tree->entries[i].path), .first = &tree->entries[i]};
    for (; i < tree->n && strcmp(group_name(tree->entries[i].path).text, group->name.text) == 0; i++)
        group->size += tree->entries[i].size;
    group->end = &tree->entries[i];
    return true;
}

static bool link_group(const struct mirror_snapshot *snapshot, const struct group *group)
{
    const struct hub_entry *index =
        find_file(snapshot, mirror_layout_path("%s.index.json", group->name.text).text);
    for (const struct hub_entry *entry = group->end; entry > group->first;)
        if (!link_file(snapshot, --entry))
            return false;
    return index == NULL || link_file(snapshot, index);
}

/* How likely the group is to succeed `lost`. 0: it cannot. The size counts most, then being new, then the directory, and then the name before the dot. */
static int rank_group(const struct comparison *comparison, const struct group *group, const char *lost,
                      uint64_t size)
{
    const char *name = group->name.text;
    const size_t n = directory_length(lost), name_n = directory_length(name);
    const bool is_new = find_file(comparison->old, group->first->path) == NULL;
    const bool is_neighbor = n == name_n && strncmp(name, lost, n) == 0;
    const bool is_namesake = strncmp(name + name_n, lost + n, strcspn(lost + n, ".") + 1) == 0;
    const bool is_large = group->size >= size / SHRINK_MAX;
    if (!(is_large || is_new) || is_documentation(comparison->next->repo, name))
        return 0;
    return 8 * is_large + 4 * is_new + 2 * is_neighbor + is_namesake;
}

/* Whether one of the likeliest successors is cached. A model without any is probably between a deletion and an upload. */
static bool has_successor(struct comparison *comparison, const char *path, uint64_t size)
{
    const struct mirror_path lost = group_name(path);
    bool is_cached = comparison->next->repo->type != HUB_MODEL;
    int best = 0;
    if (strcmp(lost.text, comparison->replaced.text) == 0)
        return true;
    for (struct group group = {0}; next_group(&comparison->next->listing->tree, &group);) {
        const int rank = rank_group(comparison, &group, lost.text, size);
        if (rank > 0 && (rank > best || (rank == best && !is_cached))) {
            is_cached = link_group(comparison->next, &group);
            best = rank;
        }
    }
    if (is_cached)
        comparison->replaced = lost;
    return is_cached;
}

/* Loaders prefer NAME.safetensors to NAME.bin, so nobody might download the latter, its shards or their index again. */
static bool has_safetensors_instead(const struct mirror_snapshot *next, const char *path)
{
    const struct mirror_path name = group_name(path);
    const size_t n = directory_length(name.text);
    const char *stem = name.text + n, *extension = strstr(stem, ".bin");
    if (next->repo->type != HUB_MODEL || next->listing == NULL || extension == NULL ||
        (strcmp(extension, ".bin") != 0 && strcmp(extension, ".bin.index.json") != 0))
        return false;
    if (strncmp(stem, "pytorch_model", strlen("pytorch_model")) == 0)
        stem += strlen("pytorch_");
    const struct mirror_path preferred =
        mirror_layout_path("%.*s%.*s.safetensors", (int)n, name.text, (int)(extension - stem), stem);
    for (struct group group = {0}; next_group(&next->listing->tree, &group);)
        if (strcmp(group.name.text, preferred.text) == 0)
            return link_group(next, &group);
    return false;
}

static bool is_replaced(struct comparison *comparison, const char *path)
{
    const struct mirror_snapshot *next = comparison->next;
    const struct hub_entry *before = find_file(comparison->old, path), *after = find_file(next, path);
    if (is_documentation(next->repo, path))
        return true;
    if (after != NULL)
        return link_file(next, after) || has_safetensors_instead(next, path);
    if (next->listing == NULL)
        return stat_file(next, path) == 0;
    return (before != NULL && !before->is_lfs) || has_successor(comparison, path, before ? before->size : 0);
}

static int stop_unless_replaced(void *comparison, const struct remora_entry *entry)
{
    return !is_replaced(comparison, entry->path);
}

bool mirror_snapshot_can_replace(const struct mirror_snapshot *next, const struct mirror_snapshot *old)
{
    struct comparison comparison = {.next = next, .old = old};
    if (old->listing == NULL || next->listing == NULL)
        return mirror_session_walk(old->session, directory_of(old).text, stop_unless_replaced, &comparison) ==
               0;
    for (size_t i = old->listing->tree.n; i-- > 0;) { /* from the end, as in link_all */
        const struct hub_entry *entry = &old->listing->tree.entries[i];
        if (!entry->is_directory && stat_file(old, entry->path) != REPLICA_E_NOTFOUND &&
            !is_replaced(&comparison, entry->path))
            return false;
    }
    return true;
}
