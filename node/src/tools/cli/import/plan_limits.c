/* The node would split a change list that is too large into several commits. An import must be atomic, so it is refused if the
 * upper bound of its changes exceeds one commit. */
#include "tools/cli/import/plan.h"

#include "replica/quota.h"
#include "tools/cli/import/report.h"
#include "tools/cli/import/stage.h"
#include "tools/cli/put/put_limits.h"

#include <inttypes.h>
#include <stdlib.h>

static int check_commit_size(const struct cli_put_limits *limits, const struct import_listing *listing,
                             const struct import_plan *plan)
{
    char path[REPLICA_PATH_MAX + 1], mark_name[] = DOWNLOAD_MARK_NAME;
    struct remora_xattr mark = {.name = mark_name, .size = DOWNLOAD_MARK_SIZE};
    struct remora_entry entry = {.path = path, .kind = REMORA_FILE, .xattrs = &mark, .xattrs_n = 1};
    uint64_t size = 0;
    for (size_t i = 0; i < listing->n; i++) {
        import_listing_locate(listing, &listing->items[i], path);
        entry.size = listing->items[i].size;
        size += listing->items[i].state != IMPORT_UNCHANGED ? cli_put_limits_cost(limits, &entry) : 0;
    }
    for (size_t i = 0; i < plan->removals_n; i++)
        size += cli_put_limits_cost(limits, &(struct remora_entry){.path = plan->removals[i].path});
    if (size <= limits->changes_size)
        return 0;
    return cli_fail(CLI_NO_SPACE,
                    "the import has up to %" PRIu64 " MiB of metadata changes, and one commit holds %" PRIu64
                    " MiB; import it in parts, with --include or a longer prefix",
                    (size >> 20) + 1, limits->changes_size >> 20);
}

static int check_directory_sizes(struct cli *cli, const struct cli_put_limits *limits,
                                 const struct import_listing *listing)
{
    uint32_t *children = calloc(listing->n + 1, sizeof *children); /* of each item, and last of the root */
    int code = 0;
    if (children == NULL)
        return cli_no_memory();
    for (size_t i = 0; code == 0 && i < listing->n; i++) {
        const char *path = listing->items[i].path, *slash = strrchr(path, '/');
        char parent[REPLICA_PATH_MAX + 1];
        snprintf(parent, sizeof parent, "%.*s", slash != NULL ? (int)(slash - path) : 0, path);
        if (++children[slash != NULL ? (size_t)(import_listing_find(listing, parent) - listing->items)
                                     : listing->n] > limits->names)
            code = import_report_fail(cli, CLI_NO_SPACE,
                                      "the source's directory /%s has more than the %" PRIu64
                                      " names that a directory of this volume holds",
                                      parent, limits->names);
    }
    free(children);
    return code;
}

static int check_volume_limits(struct cli *cli, const struct cli_put_limits *limits,
                               const struct import_listing *listing, const struct import_plan *plan)
{
    uint64_t added = 0;
    for (size_t i = 0; i < listing->n; i++) {
        added += listing->items[i].state == IMPORT_NEW;
        if (import_listing_size(&listing->items[i]) > limits->file_size)
            return import_report_fail(cli, CLI_NO_SPACE,
                                      "%s is larger than the %" PRIu64 " TiB that a file may have",
                                      listing->items[i].path, limits->file_size >> 40);
    }
    if (added > plan->removals_n && added - plan->removals_n > limits->inodes)
        return cli_fail(CLI_NO_SPACE,
                        "the import adds %" PRIu64
                        " files and directories, and the volume has room for %" PRIu64,
                        added, limits->inodes);
    if (plan->downloads.bytes > limits->bytes)
        cli_warn("the import may not fit: the storage nodes had room for %" PRIu64 " MiB",
                 limits->bytes >> 20);
    return listing->n > limits->names ? check_directory_sizes(cli, limits, listing) : 0;
}

/* The work view has the old files beside the new ones, so the node checks only the commit. That would be after the download. */
static int check_quota(const struct cli_put_limits *limits, const struct import_listing *listing,
                       const struct import_plan *plan)
{
    const char *volume = listing->words->volume;
    uint64_t usage = 0;

    for (size_t i = 0; i < listing->n; i++)
        if (listing->items[i].state != IMPORT_UNCHANGED)
            usage += replica_quota_of_size(import_listing_size(&listing->items[i]));

    if (usage <= plan->freed_usage || usage - plan->freed_usage <= limits->quota_free)
        return 0;
    return cli_fail(
        CLI_NO_SPACE,
        "the import adds %s, and the quota of \"%s\" has %s free; remove files, or raise the quota on a "
        "storage node with `remora volume set %s --quota SIZE`",
        CLI_SIZE(usage - plan->freed_usage), volume, CLI_SIZE(limits->quota_free), volume);
}

int import_plan_limits_check(struct cli *cli, const struct import_listing *listing,
                             const struct import_plan *plan)
{
    struct cli_put_limits limits;
    int code = cli_put_limits(cli, &limits);
    if (code == 0)
        code = check_commit_size(&limits, listing, plan);
    if (code == 0)
        code = check_volume_limits(cli, &limits, listing, plan);
    return code == 0 ? check_quota(&limits, listing, plan) : code;
}
