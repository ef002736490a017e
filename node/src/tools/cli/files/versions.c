/* remora log VOL PATH, log --lost and restore: what files were before. */
#include "tools/cli/files/versions.h"

#include "client/client_message.h"
#include "replica/tag.h"
#include "tools/cli/files/copy.h"
#include "tools/cli/files/removals.h"
#include "tools/cli/mount/last_explicit.h"
#include "tools/cli/mount/pending.h"
#include "tools/cli/paths/entry.h"

#include <string.h>

#define TEXT           256
#define DIRECTORY_MODE 0755
#define COMMIT_TEXT    33
#define VERSIONS_MAX   1000  /* the node tells no more at once */
#define REWRITE_MS     60000 /* Two versions of one node within this time may be steps of one write. */

static int call_history(struct cli *cli, const char *volume, const struct cli_path *path, uint64_t limit,
                        struct cli_value **answer)
{
    const int code = cli_call_method(cli, "volume.history",
                                     FIELDS(CLI_VOLUME(cli, volume),
                                            field_if(limit < VERSIONS_MAX, field_uint("limit", limit)),
                                            field_text("path", path != NULL ? path->text : NULL)),
                                     answer);
    if (code == 0 && cli_value_bool(*answer, "partial"))
        cli_warn("this node has only a part of the history of volume %s, so it may miss versions; its "
                 "storage nodes, which `remora volume voters %s` lists, have more",
                 volume, volume);
    return code;
}

static void print_version(const struct cli_value *version, bool tell_lost)
{
    printf("%s  %-16s  %10s  %s  %s%s%s\n", CLI_TIME(cli_value_number(version, "time_ms")),
           cli_value_text(version, "node"),
           cli_value_bool(version, "deleted") ? "removed" : CLI_SIZE(cli_value_number(version, "size")),
           cli_value_text(version, "commit"), cli_value_text(version, "path"),
           tell_lost && cli_value_bool(version, "lost") ? "  (lost)" : "",
           tell_lost && cli_value_bool(version, "background") ? "  (background)" : "");
}

int cli_versions_list(struct cli *cli, const char *volume, const char *word)
{
    const uint64_t limit = cli_number(cli, "limit", UINT64_MAX);
    struct cli_value *history = NULL;
    struct cli_path path;
    int code = word != NULL ? cli_path(word, &path) : 0;
    if (code == 0)
        code = call_history(cli, volume, word != NULL ? &path : NULL, limit, &history);
    if (code == 0 && word != NULL && cli_value_count(history, "versions") == 0 && limit > 0) {
        code =
            cli_fail(CLI_FAILED, "%s: No such file or directory, and the history has no version of it", word);
    } else if (cli->json) {
        cli_print_answer(cli, history);
    } else {
        CLI_EACH (version, history, "versions")
            print_version(version, word != NULL);
        if (limit > VERSIONS_MAX)
            cli_print_warn_more(history, "versions");
    }
    cli_value_destroy(&history);
    return code;
}

/* restore */

/* Commits that a path's history names; "": none. */
struct past {
    /* The last commit that wrote something else than is there now; of a path that was removed: what it was. */
    char previous[COMMIT_TEXT];
    char removal[COMMIT_TEXT]; /* the last one */
    bool has_same,
        has_lost;    /* earlier ones with the bytes that are there now; ones that lost to another writer */
    bool is_unknown; /* The path has no history at all. */
    bool has_gap;    /* A version that is newer than `previous` has been freed. */
};

/* There is nothing to restore. `remora log VOL PATH` may list earlier versions all the same, so the reason says why none of them
 * will do. */
static int refuse_past(const struct past *past, const char *volume, const char *path)
{
    const char *reason = "the history has no earlier version";
    if (past->has_gap && past->previous[0] != '\0')
        reason = "its previous version has been freed; `remora log VOL PATH` lists older ones, and --at "
                 "restores one";
    else if (past->has_lost)
        reason = "the only earlier versions with different data lost a conflict; --at restores one of them";
    else if (past->has_same)
        reason = "all earlier versions in the history have the same data";
    else if (!past->is_unknown)
        reason = "the history has no earlier version at this path; after a rename, use the old path";
    if (past->is_unknown && replica_tag_name_is_valid((struct replica_path){path, strlen(path)}))
        return cli_fail(CLI_FAILED, "%s: %s; if it is a version and not a path, write %s@%s", path, reason,
                        volume, path);
    return cli_fail(CLI_FAILED, "%s: %s", cli_path_shown(path), reason);
}

static bool is_rewritten_soon(const struct cli_value *version, const struct cli_value *next)
{
    return next != NULL && !cli_value_bool(next, "deleted") &&
           strcmp(cli_value_text(version, "node"), cli_value_text(next, "node")) == 0 &&
           cli_value_number(next, "time_ms") < cli_value_number(version, "time_ms") + REWRITE_MS;
}

/* A program that overwrites a file truncates or recreates it first, and a mount can commit that by itself. next: the newer version. */
static bool is_truncation(const struct cli_value *version, const struct cli_value *next)
{
    const struct cli_value *older = version->next;
    if (cli_value_number(version, "size") > 0 || !is_rewritten_soon(version, next))
        return false;
    while (older != NULL && (cli_value_number(older, "size") == 0 || cli_value_bool(older, "lost")))
        older = older->next;
    return older != NULL;
}

/* The program may have been killed in more than one save, or this command may have been repeated. The versions of a path do not
 * show the last explicit commit, because that commit need not have written the path. */
static void suggest_explicit(struct cli *cli, const struct cli_value *previous)
{
    struct cli_last_explicit last = {.later_n = 0};

    if (cli_value_bool(previous, "background") && cli_last_explicit_find(cli, cli->args.words[0], &last) == 0)
        cli_last_explicit_suggest(cli, cli->args.words[0], &last);
}

static void choose_previous(struct cli *cli, const struct cli_value *version, const struct cli_value *next,
                            struct past *past)
{
    const char *path = cli_value_text(version, "path"), *commit = cli_value_text(version, "commit");
    if (is_truncation(version, next)) {
        cli_warn("%s: an empty version was skipped, because it was overwritten at once; --at %s restores it",
                 path, commit);
        return;
    }
    snprintf(past->previous, sizeof past->previous, "%s", commit);
    suggest_explicit(cli, version);
    if (is_rewritten_soon(version, next) &&
        cli_value_number(version, "size") < cli_value_number(next, "size"))
        cli_say(cli,
                "%s: the previous version has %s, and may be from the middle of a write; `remora log VOL "
                "PATH` lists older ones",
                path, CLI_SIZE(cli_value_number(version, "size")));
}

static int find_past(struct cli *cli, const struct cli_path *path, struct past *ret_past)
{
    struct cli_value *result = NULL;
    const struct cli_value *next = NULL; /* the last version that was visited and is not lost */
    bool now = false;                    /* it is still as it is now */
    int code = call_history(cli, cli->args.words[0], path, UINT64_MAX, &result);
    *ret_past = (struct past){.is_unknown = cli_value_count(result, "versions") == 0};
    CLI_EACH (version, result, "versions") {
        const bool deleted = cli_value_bool(version, "deleted"), first = next == NULL;
        if (ret_past->previous[0] == '\0' && cli_value_bool(version, "gap"))
            ret_past->has_gap = true;
        if (cli_value_bool(version, "lost")) {
            ret_past->has_lost = true;
            continue;
        }
        if (!deleted)
            now = first || (now && cli_value_bool(version, "same"));
        ret_past->has_same = ret_past->has_same || (now && !first);
        if (deleted && ret_past->removal[0] == '\0')
            snprintf(ret_past->removal, sizeof ret_past->removal, "%s", cli_value_text(version, "commit"));
        if (!deleted && !now && ret_past->previous[0] == '\0')
            choose_previous(cli, version, next, ret_past);
        next = version;
    }
    cli_value_destroy(&result);
    if (code == 0 && (ret_past->previous[0] == '\0' || ret_past->has_gap))
        code = refuse_past(ret_past, cli->args.words[0], path->text);
    return code;
}

static int make_parent(struct cli *cli, const char *path)
{
    const char *slash = strrchr(path, '/');
    char parent[REPLICA_PATH_MAX + 1];
    struct remora_entry entry;
    bool exists = true;
    int code, error;
    if (slash == NULL)
        return 0;
    snprintf(parent, sizeof parent, "%.*s", (int)(slash - path), path);
    code = cli_entry_exists(cli, parent, &exists, &entry);
    if (code == 0 && exists)
        remora_entry_free(&entry);
    if (code != 0 || exists)
        return code;
    error = remora_mkdir(cli->remora, &cli->view, parent, DIRECTORY_MODE, true);
    return error == 0 ? 0 : cli_call_fail(cli, error, parent);
}

/* The path names, or once named, a directory that nobody has removed: only a removal tells what was in it. */
static int refuse_tree(struct cli *cli, const char *path)
{
    struct remora_entry entry = {.kind = REMORA_DIRECTORY};
    bool exists;
    int code = cli_entry_exists(cli, path, &exists, &entry);
    bool is_replaced = code == 0 && exists && entry.kind != REMORA_DIRECTORY;
    if (code == 0 && exists)
        remora_entry_free(&entry);
    if (code != 0)
        return code;
    return cli_fail(CLI_FAILED,
                    is_replaced ? "%s: was a directory, but is not one now; move it away (`remora mv`), then "
                                  "specify the files that the directory contained"
                                : "%s: is a directory that was never removed; specify the files to restore",
                    cli_path_shown(path));
}

/* A directory, with all that was in it when it was removed. */
static int restore_tree(struct cli *cli, const char *path, const char *removal)
{
    return removal[0] == '\0' ? refuse_tree(cli, path) : cli_removals_undo(cli, path, removal);
}

/* given: by --at; "": what was there before. */
static int restore(struct cli *cli, const char *word, const char *given)
{
    struct past past = {.previous = ""};
    struct cli_path path;
    int code = cli_path(word, &path), error;
    bool tree;
    if (code == 0 && path.size == 0)
        return cli_fail(CLI_REFUSED,
                        "/: the root cannot be restored this way; specify its files or directories. `remora "
                        "log %s` lists commits",
                        cli->args.words[0]);
    if (code == 0 && given[0] == '\0')
        code = find_past(cli, &path, &past);
    if (code == 0)
        code = make_parent(cli, path.text);
    if (code != 0)
        return code;
    snprintf(cli->view.at, sizeof cli->view.at, "%s", given[0] != '\0' ? given : past.previous);
    error = remora_copy(cli->remora, &cli->view, path.text, path.text, false);
    tree = error == REPLICA_E_ISDIR && given[0] == '\0';
    if (error != 0 && !tree)
        code = cli_call_fail(cli, error, path.text);
    cli->view.at[0] = '\0';
    return tree ? restore_tree(cli, path.text, past.removal) : code;
}

static int commit_restored(struct cli *cli, const char *given)
{
    const char *path = cli->args.words[1];
    char message[2 * REPLICA_PATH_MAX], others[TEXT] = "";
    if (cli->args.words_n > 2)
        snprintf(others, sizeof others, " and %zu more", cli->args.words_n - 2);
    snprintf(message, sizeof message, "restore /%s%s%s%s", path + strspn(path, "/"), others,
             given[0] != '\0' ? " from @" : "", given);
    client_message_set_default(cli->remora, message);
    return cli_commit(cli, "restored", NULL);
}

int cli_verb_restore(struct cli *cli)
{
    char given[COMMIT_TEXT];
    int code;
    if (strchr(cli->args.words[0], '@') != NULL)
        return cli_copy_restore(cli);
    if (cli->args.words_n == 1)
        return cli_fail(CLI_REFUSED, "usage: remora restore VOL PATH..., or remora restore VOL@X [PATH]");

    code = cli_pending_publish_paths(cli, cli->args.words[0], cli->args.words_n - 1, CLI_COPY_RESTORED_STATE);
    if (code == 0)
        code = cli_connect_view(cli, cli->args.words[0], 0);
    memcpy(given, cli->view.at, sizeof given);
    /* --at only says what to copy; all else that is looked at is the present state */
    cli->view.at[0] = '\0';
    for (size_t i = 1; code == 0 && i < cli->args.words_n; i++)
        code = restore(cli, cli->args.words[i], given);
    return code == 0 ? commit_restored(cli, given) : code;
}
