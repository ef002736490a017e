#include "tools/cli/background/service_move.h"

#include "tools/cli/background/service_host.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define STAGE_SUFFIX ".moving"
#define STAGED_NAME  "/store" /* the only store, which must never be removed */
#define COPY_NAME    "/copy"

struct move {
    const struct cli *cli;
    const struct background_account *account;
    const char *source;
    char target[PATH_MAX]; /* without a slash at its end */
    char stage[PATH_MAX + sizeof STAGE_SUFFIX];
    char staged[PATH_MAX + sizeof STAGE_SUFFIX + sizeof STAGED_NAME];
    bool is_copy;
};

static void name_paths(struct move *move, const char *target)
{
    snprintf(move->target, sizeof move->target, "%s", target);
    for (size_t n = strlen(move->target); n > 1 && move->target[n - 1] == '/'; n--)
        move->target[n - 1] = '\0';
    snprintf(move->stage, sizeof move->stage, "%s" STAGE_SUFFIX, move->target);
    snprintf(move->staged, sizeof move->staged, "%s" STAGED_NAME, move->stage);
}

int background_service_move_check_finished(const char *target)
{
    struct move move;
    struct stat status;

    name_paths(&move, target);
    if (lstat(move.staged, &status) != 0)
        return 0;
    return cli_fail(
        CLI_REFUSED,
        "an interrupted --from-user has left a node's data in %s; move that directory back to where "
        "the user's node had it, and repeat the command",
        move.staged);
}

int background_service_move_check(const char *target)
{
    const int code = background_service_move_check_finished(target);
    if (code != 0)
        return code;

    /* rename(2) replaces exactly the directories that rmdir(2) removes. */
    if (rmdir(target) == 0 || errno == ENOENT)
        return 0;
    return cli_fail(CLI_REFUSED, "the node's data cannot move to %s: %s; name a new directory with --data",
                    target, strerror(errno));
}

/* As the user */

static int stage_store(void *context)
{
    struct move *move = context;
    char contents[PATH_MAX + sizeof "/."];

    if (access(move->stage, W_OK) != 0)
        return cli_fail(CLI_DENIED, "%s cannot enter %s: %s", move->account->name, move->stage,
                        strerror(errno));
    if (rename(move->source, move->staged) == 0)
        return 0;

    /* The store is on another file system, is a mount point, or is in a directory that the user cannot change. */
    move->is_copy = true;
    snprintf(move->staged, sizeof move->staged, "%s" COPY_NAME, move->stage);
    cli_say(move->cli, "copying %s to %s", move->source, move->target);
    snprintf(contents, sizeof contents, "%s/.", move->source);
    return background_service_host_run(COMMAND("cp", "-a", "--reflink=auto", contents, move->staged));
}

/* A store is a node's identity, so no second one may stay behind. */
static int remove_original(void *context)
{
    const struct move *move = context;

    const int code =
        background_service_host_run(COMMAND("find", move->source, "-xdev", "-mindepth", "1", "-delete"));
    (void)rmdir(move->source); /* It may be a mount point. */
    return code;
}

/* As root */

static int remove_stage(const struct move *move)
{
    return background_service_host_run(COMMAND("rm", "-rf", "--one-file-system", move->stage));
}

static int open_stage(const struct move *move)
{
    /* The target has been checked, so whatever an earlier attempt has left is only a copy. */
    int code = remove_stage(move);
    if (code != 0)
        return code;

    code = background_service_host_make_directory(move->stage);
    if (code != 0)
        return code;

    if (chmod(move->stage, 0700) != 0 || lchown(move->stage, move->account->uid, move->account->gid) != 0)
        return cli_fail(cli_exit_of_errno(errno), "cannot prepare %s: %s", move->stage, strerror(errno));
    return 0;
}

static int sync_disk_of(const char *path)
{
    return background_service_host_run(COMMAND("sync", "--file-system", path));
}

static int complete_move(const struct move *move)
{
    struct stat status;

    /* From here on, the user cannot replace the store with a link, which root would follow to change owners. */
    if (lchown(move->stage, 0, 0) != 0 || chmod(move->stage, 0700) != 0 || lstat(move->staged, &status) != 0)
        return cli_fail(cli_exit_of_errno(errno), "cannot take over %s: %s", move->staged, strerror(errno));
    if (!S_ISDIR(status.st_mode))
        return cli_fail(CLI_FAILED, "%s is not a directory", move->staged);

    const int code = sync_disk_of(move->stage);
    if (code != 0)
        return code;

    if (rename(move->staged, move->target) != 0)
        return cli_fail(cli_exit_of_errno(errno), "cannot move %s to %s: %s", move->staged, move->target,
                        strerror(errno));
    (void)rmdir(move->stage);
    return sync_disk_of(move->target);
}

int background_service_move(const struct cli *cli, const struct background_account *account,
                            const char *source, const char *target)
{
    struct move move = {.cli = cli, .account = account, .source = source};

    assert(source[0] == '/');
    assert(target[0] == '/');

    name_paths(&move, target);
    int code = open_stage(&move);
    if (code != 0)
        return code;

    code = background_account_act(account, stage_store, &move);
    if (code != 0) {
        (void)remove_stage(&move);
        return cli_fail(
            code, "the node stays in %s; --data chooses another directory or disk for the service", source);
    }

    code = complete_move(&move);
    if (code != 0) {
        (void)background_service_move_check_finished(target); /* It says where the store is. */
        return code;
    }
    if (!move.is_copy)
        return 0;

    if (background_account_act(account, remove_original, &move) != 0)
        cli_warn("delete %s, because no node may run with that copy of the store", source);
    return 0;
}
