#include "tools/cli/files/merge.h"

#include "replica/entry.h"
#include "replica/merkle.h"
#include "tools/cli/paths/entry.h"
#include "tools/cli/paths/walk.h"

#include <string.h>

/* The hashes of a path, and of the data that it gets. */
struct claim {
    struct replica_content_id path, data;
    enum remora_kind kind; /* 0: the path is new */
};

struct merge {
    struct cli *cli;
    struct replica_set *targets;
    const char *from, *to;
};

static int hash_data(struct cli *cli, const char *path, const struct remora_entry *entry,
                     struct replica_content_id *ret_hash)
{
    char bytes[REPLICA_INLINE_MAX];
    const char *data = entry->kind == REMORA_SYMLINK ? entry->target : entry->content;
    size_t n = strlen(data);
    if (entry->kind == REMORA_FILE && n == 0) {
        const int error = remora_read(cli->remora, &cli->view, path, 0, bytes, sizeof bytes, &n);
        if (error != 0)
            return cli_call_fail(cli, error, NULL);
        data = bytes;
    }
    replica_merkle_content(data, n, ret_hash);
    return 0;
}

static int claim_target(void *context, enum cli_walk_when when, const char *path,
                        const struct remora_entry *entry)
{
    const struct merge *merge = context;
    const char *below = path + strlen(merge->from);
    struct claim claim = {.kind = entry->kind}, *first;
    char to[REPLICA_PATH_MAX + 1];
    int code;
    if (when == CLI_WALK_LEAVE || cli_path_join(merge->to, below + (below[0] == '/'), to, sizeof to) != 0)
        return 0; /* The copy reports a path that is too long. */
    if ((code = hash_data(merge->cli, path, entry, &claim.data)) != 0)
        return code;
    replica_merkle_content(to, strlen(to), &claim.path);
    if ((first = REPLICA_SET_ADD(merge->targets, struct claim, &claim.path)) == NULL)
        return cli_no_memory();
    if (first->kind != 0 &&
        (first->kind != claim.kind || !replica_content_id_equal(&first->data, &claim.data)))
        return cli_fail(
            CLI_REFUSED,
            "%s and another source would be copied to the same path %s, so nothing was committed; "
            "copy them separately",
            path, to);
    *first = claim;
    return 0;
}

int cli_merge_add(struct cli *cli, struct replica_set *targets, const char *from, const char *to)
{
    struct merge merge = {.cli = cli, .targets = targets, .from = from, .to = to};
    struct remora_entry entry;
    bool exists;
    int code = cli_entry_exists(cli, from, &exists, &entry);
    if (code != 0 || !exists) /* The copy reports a missing source. */
        return code;
    code = claim_target(&merge, CLI_WALK_ENTRY, from, &entry);
    if (code == 0 && entry.kind == REMORA_DIRECTORY && cli_flag(cli, "recursive"))
        code = cli_walk(cli, from, true, claim_target, &merge);
    remora_entry_free(&entry);
    return code;
}
