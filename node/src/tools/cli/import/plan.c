#include "tools/cli/import/plan.h"

#include "platform/hub/manifest.h"
#include "replica/array.h"
#include "replica/quota.h"
#include "tools/cli/import/report.h"
#include "tools/cli/paths/entry.h"
#include "tools/cli/paths/walk.h"

#include <stdlib.h>

/* An entry of the view is *surplus* if the listing has no item of its path and kind. */
struct comparison {
    struct cli *cli;
    struct import_listing *listing;
    struct import_plan *plan;
    bool is_resumed;
    struct cli_value *info;              /* the result of volume.info */
    struct import_item **by_id;          /* all items */
    char kept[REPLICA_PATH_MAX + 1];     /* the last surplus entry that stays, so its parents stay too */
    char obstacle[REPLICA_PATH_MAX + 1]; /* the last entry whose item is of the other kind */
};

static int compare_item_ids(const void *a, const void *b)
{
    return replica_id_compare(&(*(struct import_item *const *)a)->id, &(*(struct import_item *const *)b)->id);
}

static bool has_size_of(const struct remora_entry *entry, const struct import_item *item)
{
    return entry->size == item->size || item->size == IMPORT_SIZE_UNKNOWN;
}

/* Only a bucket's losses are known without asking the voters. */
static int ask_for_damage(struct comparison *comparison)
{
    const struct field name = field_text("name", comparison->listing->words->volume);
    const int code = cli_call_method(comparison->cli, "volume.info",
                                     FIELDS(name, field_bool("reload", false)), &comparison->info);
    if (code != 0 || cli_value_has(comparison->info, "bucket"))
        return code;
    cli_value_destroy(&comparison->info);
    return cli_call_method(comparison->cli, "volume.info", FIELDS(name), &comparison->info);
}

/* A failure counts as damage, which costs only a download. */
static bool is_damaged(const struct comparison *comparison, const char *path,
                       const struct remora_entry *entry)
{
    const struct cli_value *voters = cli_value_get(comparison->info, "voters_damage");
    struct cli *cli = comparison->cli;
    struct cli_value *answer = NULL;
    if (entry->complete || entry->content[0] == '\0')
        return false;
    CLI_EACH (content, voters, "contents")
        if (strcmp(cli_value_text(content, NULL), entry->content) == 0)
            return true;
    comparison->plan->has_unchecked |= cli_value_bool(voters, "more");
    if (!cli_value_bool(comparison->info, "damage"))
        return false;
    const bool has_damage =
        cli_call_try(cli, "fs.stat", FIELDS(field_id("view", cli->view.id), field_text("path", path)),
                     &answer) != 0 ||
        cli_value_bool(answer, "damaged");
    cli_value_destroy(&answer);
    return has_damage;
}

/* A file that the source has renamed, or that an earlier snapshot of a Hub cache holds, is copied instead of downloaded. */
static int offer_as_original(struct comparison *comparison, const char *path,
                             const struct remora_entry *entry, bool is_blob)
{
    struct import_item wanted, *key = &wanted, **first = comparison->by_id,
                               **end = first + comparison->listing->n, **at;
    if (is_blob)
        wanted.id = download_mark_id(comparison->listing->words->verifies, entry->size, cli_path_last(path),
                                     NULL, NULL);
    else if (!download_mark_read(entry, &wanted.id))
        return 0;
    at = first + replica_array_lower_bound(first, comparison->listing->n, sizeof(struct import_item *), &key,
                                           compare_item_ids);
    if (at == end || (*at)->kind == IMPORT_DIRECTORY || (*at)->copy_of != NULL || !has_size_of(entry, *at) ||
        is_damaged(comparison, path, entry))
        return 0;
    for (; at < end && compare_item_ids(at, &key) == 0; at++) {
        (*at)->is_copy_unchecked = is_blob;
        if (((*at)->copy_of = strdup(path)) == NULL)
            return cli_no_memory();
    }
    return 0;
}

static bool is_in_obstacle(const struct comparison *comparison, const char *path)
{
    return comparison->obstacle[0] != '\0' && cli_path_is_within(path, comparison->obstacle);
}

static bool is_ref_to_snapshot(const struct comparison *comparison, const char *path)
{
    struct cli *cli = comparison->cli;
    char commit[HUB_SHA1_HEX + 1];
    size_t n = 0;
    return remora_read(cli->remora, &cli->view, path, 0, commit, sizeof commit, &n) == 0 &&
           n == HUB_SHA1_HEX &&
           memcmp(commit, comparison->listing->prefix + strlen(IMPORT_SNAPSHOTS "/"), n) == 0;
}

/* --delete spares what the patterns do not select. In a Hub cache, it also removes the other snapshots and their refs, but not
 * blobs/, into which other tools link. */
static bool is_deleted(const struct comparison *comparison, const char *path, const char *relative,
                       bool is_directory)
{
    const struct import_listing *listing = comparison->listing;
    const size_t n = strlen(listing->prefix);
    if (!listing->words->deletes || cli_path_is_within(comparison->kept, path))
        return false;
    if (strncmp(relative, listing->prefix, n) == 0)
        return import_words_select(listing->words, relative + n, is_directory);
    if (cli_path_is_within(relative, IMPORT_REFS))
        return is_directory || !is_ref_to_snapshot(comparison, path);
    if (cli_path_is_within(relative, HUB_MANIFESTS))
        return strncmp(cli_path_last(path), listing->prefix + strlen(IMPORT_SNAPSHOTS "/"), HUB_SHA1_HEX) !=
               0;
    return cli_path_is_within(relative, IMPORT_SNAPSHOTS);
}

/* A new snapshot has only the files of this import, which surprises a user who adds files with a second --include. */
static void note_unselected(struct comparison *comparison, const char *relative)
{
    const struct import_listing *listing = comparison->listing;
    const size_t n = strlen(listing->prefix);
    if (listing->words->is_hub_cache && cli_path_is_within(relative, IMPORT_SNAPSHOTS) &&
        strlen(relative) > n && !import_words_select(listing->words, relative + n, false))
        strcpy(comparison->plan->unselected, relative + n);
}

static int remove_or_keep(struct comparison *comparison, const char *path, const char *relative,
                          const struct remora_entry *entry)
{
    const bool is_directory = entry->kind == REMORA_DIRECTORY;
    struct import_plan *plan = comparison->plan;
    struct import_removal removal = {.is_obstacle = is_in_obstacle(comparison, path)};
    if (!is_deleted(comparison, path, relative, is_directory)) {
        strcpy(comparison->kept, path);
        return !removal.is_obstacle
                   ? 0
                   : import_report_fail(
                         comparison->cli, CLI_REFUSED,
                         "/%s is in the way, but the patterns exclude it from --delete; remove it", path);
    }
    if (plan->removals_n == IMPORT_ITEMS_MAX)
        return cli_fail(CLI_NO_SPACE,
                        "--delete would remove more entries than one commit holds; use `remora rm -r` first");
    if (replica_grow(&plan->removals, plan->removals_n, &plan->removals_capacity, sizeof removal) != 0 ||
        (removal.path = strdup(path)) == NULL)
        return cli_no_memory();
    plan->removals[plan->removals_n++] = removal;
    plan->freed_usage += replica_quota_of_size(entry->size);
    return 0;
}

static int enter_surplus(struct comparison *comparison, const char *path, const char *relative,
                         const struct remora_entry *entry)
{
    const struct import_words *words = comparison->listing->words;
    const bool is_uncommitted = comparison->is_resumed && entry->stamp[strspn(entry->stamp, "0")] == '\0';
    struct import_plan *plan = comparison->plan;
    struct replica_id id;
    int code;
    if (entry->kind == REMORA_DIRECTORY && strcmp(relative, IMPORT_STAGE_NAME) == 0) {
        plan->has_stage = true;
        return CLI_WALK_PAST;
    }
    plan->has_strays |= is_uncommitted;
    if (entry->kind == REMORA_DIRECTORY)
        return words->deletes || words->is_hub_cache || comparison->is_resumed ? 0 : CLI_WALK_PAST;
    note_unselected(comparison, relative);
    if (!words->deletes && !words->is_hub_cache && !comparison->listing->is_single &&
        download_mark_read(entry, &id) && import_words_select(words, relative, false))
        strcpy(plan->outdated, path);
    code = is_in_obstacle(comparison, path) ? 0 : offer_as_original(comparison, path, entry, false);
    return code == 0 ? remove_or_keep(comparison, path, relative, entry) : code;
}

static bool is_unchanged(const struct remora_entry *entry, const struct import_item *item)
{
    struct replica_id id;
    return item->kind == IMPORT_DIRECTORY ||
           (download_mark_read(entry, &id) && replica_id_equal(&id, &item->id) && has_size_of(entry, item));
}

static int compare_entry(void *context, enum cli_walk_when when, const char *path,
                         const struct remora_entry *entry)
{
    struct comparison *comparison = context;
    const size_t root_n = strlen(comparison->listing->root);
    const char *relative = path + root_n + (root_n > 0);
    const bool is_directory = entry->kind == REMORA_DIRECTORY;
    struct import_item *item = import_listing_find(comparison->listing, relative);
    if (item != NULL && is_directory == (item->kind == IMPORT_DIRECTORY)) {
        item->state = is_unchanged(entry, item) && !is_damaged(comparison, path, entry) ? IMPORT_UNCHANGED
                                                                                        : IMPORT_REPLACED;
        if (item->state == IMPORT_REPLACED)
            comparison->plan->freed_usage += replica_quota_of_size(entry->size);
        return 0;
    }
    if (when == CLI_WALK_LEAVE)
        return remove_or_keep(comparison, path, relative, entry);
    if (item != NULL && comparison->listing->words->deletes)
        strcpy(comparison->obstacle, path);
    else if (item != NULL && comparison->is_resumed)
        comparison->plan->has_strays = true;
    else if (item != NULL)
        return import_report_fail(
            comparison->cli, CLI_REFUSED, "/%s is a directory in the %s, but not in the %s; %s", path,
            is_directory ? "volume" : "source", is_directory ? "source" : "volume",
            strcmp(path, comparison->listing->words->path.text) == 0 ? "end PATH with \"/\" to import into it"
                                                                     : "remove it, or use --delete");
    return enter_surplus(comparison, path, relative, entry);
}

static int compare_root(struct comparison *comparison)
{
    const char *root = comparison->listing->root;
    struct remora_entry entry;
    bool exists, is_directory;
    const int code = cli_entry_exists(comparison->cli, root, &exists, &entry);
    if (code != 0 || !exists)
        return code;
    is_directory = entry.kind == REMORA_DIRECTORY;
    remora_entry_free(&entry);
    if (!is_directory)
        return cli_fail(CLI_REFUSED, "/%s is not a directory; remove it, or choose another PATH", root);
    return cli_walk(comparison->cli, root, true, compare_entry, comparison);
}

static int offer_blob(void *comparison, enum cli_walk_when when, const char *path,
                      const struct remora_entry *entry)
{
    (void)when;
    return entry->kind == REMORA_FILE ? offer_as_original(comparison, path, entry, true) : 0;
}

static int compare_blobs(struct comparison *comparison)
{
    const char *blobs = comparison->listing->blobs;
    struct cli *cli = comparison->cli;
    struct remora_entry entry;
    int code;
    if (blobs[0] == '\0' || remora_stat(cli->remora, &cli->view, blobs, &entry) != 0)
        return 0;
    code = entry.kind == REMORA_DIRECTORY ? cli_walk(cli, blobs, false, offer_blob, comparison) : 0;
    remora_entry_free(&entry);
    return code;
}

static void count_item(struct cli_count *count, const struct import_item *item)
{
    if (item->kind == IMPORT_DIRECTORY)
        count->directories++;
    else
        cli_count_file(count, import_listing_size(item));
}

static void count_items(const struct import_listing *listing, struct import_plan *plan)
{
    plan->has_changes = plan->removals_n > 0;
    for (const struct import_item *item = listing->items; item < listing->items + listing->n; item++) {
        plan->has_changes |= item->state != IMPORT_UNCHANGED;
        if (item->kind == IMPORT_LITERAL) /* not a file of the source */
            continue;
        count_item(&plan->selected, item);
        if (item->state != IMPORT_UNCHANGED)
            count_item(&plan->changed, item);
        if (import_plan_downloads(item))
            count_item(&plan->downloads, item);
    }
}

int import_plan_make(struct cli *cli, struct import_listing *listing, bool is_resumed,
                     struct import_plan *plan)
{
    struct comparison comparison = {.cli = cli, .listing = listing, .plan = plan, .is_resumed = is_resumed};
    int code;
    import_plan_close(plan);
    comparison.by_id = calloc(listing->n, sizeof(struct import_item *));
    if (comparison.by_id == NULL)
        return cli_no_memory();
    for (size_t i = 0; i < listing->n; i++) {
        struct import_item *item = &listing->items[i];
        free(item->copy_of);
        item->copy_of = NULL;
        item->is_copy_unchecked = false;
        item->state = IMPORT_NEW;
        comparison.by_id[i] = item;
    }
    qsort(comparison.by_id, listing->n, sizeof(struct import_item *), compare_item_ids);
    code = ask_for_damage(&comparison);
    if (code == 0)
        code = compare_root(&comparison);
    if (code == 0)
        code = compare_blobs(&comparison);
    cli_value_destroy(&comparison.info);
    free(comparison.by_id);
    count_items(listing, plan);
    return code;
}

void import_plan_close(struct import_plan *plan)
{
    for (size_t i = 0; i < plan->removals_n; i++)
        free(plan->removals[i].path);
    free(plan->removals);
    *plan = (struct import_plan){0};
}

bool import_plan_downloads(const struct import_item *item)
{
    return (item->kind == IMPORT_RANGES || item->kind == IMPORT_STREAM) && item->state != IMPORT_UNCHANGED &&
           item->copy_of == NULL;
}
