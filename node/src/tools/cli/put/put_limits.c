#include "tools/cli/put/put_limits.h"

#include <stdlib.h>
#include <string.h>

#define SMALL      256 /* bytes of a file that travels in its entry */
#define NAMED_SIZE 8   /* around a name or a value in a record */

static uint64_t get_limit(const struct cli_value *map, const char *key)
{
    return cli_value_has(map, key) ? cli_value_number(map, key) : UINT64_MAX;
}

int cli_put_limits(struct cli *cli, struct cli_put_limits *ret_limits)
{
    struct cli_value *limits = NULL;
    const int error = cli_call_try(cli, "view.limits", FIELDS(field_id("view", cli->view.id)), &limits);
    if (error != 0)
        return cli_call_fail(cli, error, NULL);
    *ret_limits = (struct cli_put_limits){
        .changes_size = get_limit(limits, "changes_size"),
        .change_size = cli_value_number(limits, "change_size"),
        .inodes = get_limit(limits, "inodes"),
        .names = get_limit(limits, "names"),
        .file_size = get_limit(limits, "file_size"),
        .bytes = get_limit(limits, "bytes"),
        .quota_free = get_limit(limits, "quota_free"),
    };
    cli_value_destroy(&limits);
    return 0;
}

uint64_t cli_put_limits_cost(const struct cli_put_limits *limits, const struct remora_entry *entry)
{
    uint64_t cost = limits->change_size + strlen(entry->path);
    if (entry->target != NULL)
        cost += strlen(entry->target);
    for (size_t i = 0; i < entry->xattrs_n; i++)
        cost += strlen(entry->xattrs[i].name) + entry->xattrs[i].size + 2 * NAMED_SIZE;
    return entry->kind == REMORA_FILE && entry->size <= SMALL ? cost + entry->size : cost;
}

uint64_t cli_put_limits_estimate(const struct cli_put_limits *limits, const struct cli_source_item *item,
                                 size_t target_size)
{
    uint64_t cost = limits->change_size + target_size + 1 + strlen(item->path);
    return S_ISLNK(item->mode) || (S_ISREG(item->mode) && item->size <= SMALL) ? cost + item->size : cost;
}
