/* remora log VOL PATH, log --lost and restore: what files were before. */
#include "tools/cli/files/versions.h"

#include "client/client_message.h"
#include "replica/tag.h"
#include "tools/cli/files/copy.h"
#include "tools/cli/output/json.h"
#include "tools/cli/paths/entry.h"

#include <string.h>

#define TEXT           256
#define DIRECTORY_MODE 0755
#define COMMIT_TEXT    33
#define VERSIONS_MAX   1000 /* the node tells no more at once */

void cli_versions_begin(const struct cli *cli, struct replica_buffer *params, const char *volume, size_t more)
{
    replica_buffer_init(params);
    replica_pack_map(params, 3 + more);
    replica_pack_cstr(params, "name");
    replica_pack_cstr(params, volume);
    replica_pack_cstr(params, "local");
    replica_pack_bool(params, cli_flag(cli, "local"));
    replica_pack_cstr(params, "timeout_ms");
    replica_pack_uint(params, cli->timeout_ms);
}

static int call_history(struct cli *cli, const char *volume, const struct cli_path *path, uint64_t limit,
                        struct cli_result *ret_result)
{
    struct replica_buffer params;
    cli_versions_begin(cli, &params, volume, 1 + (path != NULL));
    replica_pack_cstr(&params, "limit");
    if (limit < VERSIONS_MAX)
        replica_pack_uint(&params, limit);
    else
        replica_pack_nil(&params); /* as many as the node tells at once */
    if (path != NULL) {
        replica_pack_cstr(&params, "path");
        replica_pack_str(&params, path->text, path->size);
    }
    return cli_call(cli, "volume.history", &params, NULL, ret_result);
}

static void print_version(const struct replica_pack_reader *version, bool tell_lost)
{
    char path[REPLICA_PATH_MAX + 1], time[CLI_TIME_TEXT], node[TEXT], size[CLI_SIZE_TEXT], commit[TEXT];
    cli_result_text(version, "path", path, sizeof path);
    cli_result_text(version, "node", node, sizeof node);
    cli_result_text(version, "commit", commit, sizeof commit);
    cli_format_time((int64_t)(cli_result_number(version, "time_ms") / 1000), time);
    cli_format_size(cli_result_number(version, "size"), size);
    printf("%s  %-16s  %10s  %s  %s%s\n", time, node, cli_result_bool(version, "deleted") ? "removed" : size,
           commit, path, tell_lost && cli_result_bool(version, "lost") ? "  (lost)" : "");
}

int cli_versions_list(struct cli *cli, const char *volume, const char *word)
{
    struct replica_pack_reader map, versions;
    struct cli_result result;
    struct cli_json json;
    struct cli_path path;
    uint64_t limit;
    size_t n;
    int code = word != NULL ? cli_path(word, &path) : 0;
    if (code != 0)
        return code;
    limit = cli_number(cli, "limit", UINT64_MAX);
    code = call_history(cli, volume, word != NULL ? &path : NULL, limit, &result);
    cli_result_reader(&result, &map);
    n = code == 0 ? cli_result_array(&map, "versions", &versions) : 0;
    if (code == 0 && word != NULL && n == 0 && limit > 0)
        code =
            cli_fail(CLI_FAILED, "%s: No such file or directory, and the history has no version of it", word);
    else if (code == 0 && cli->json) {
        cli_json_init(&json, stdout);
        cli_json_item(&json, &map);
        cli_json_close(&json);
    }
    for (size_t i = 0; i < n && !cli->json; i++) {
        struct replica_pack_reader version = versions;
        replica_pack_skip(&versions);
        print_version(&version, word != NULL);
    }
    if (code == 0 && !cli->json && limit > VERSIONS_MAX)
        cli_result_warn_more(&map, "versions");
    cli_result_close(&result);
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
    if (past->is_unknown && replica_tag_name_is_valid((struct replica_path){path, strlen(path)}))
        return cli_fail(CLI_FAILED, "%s: %s; if it is a version and not a path, write %s@%s", path, reason,
                        volume, path);
    return cli_fail(CLI_FAILED, "%s: %s", cli_path_shown(path), reason);
}

static int find_past(struct cli *cli, const struct cli_path *path, struct past *ret_past)
{
    struct replica_pack_reader map, versions;
    struct cli_result result;
    size_t n;
    bool first = true, now = false; /* it is still as it is now */
    int code = call_history(cli, cli->args.words[0], path, UINT64_MAX, &result);
    *ret_past = (struct past){.previous = ""};
    cli_result_reader(&result, &map);
    n = code == 0 ? cli_result_array(&map, "versions", &versions) : 0;
    ret_past->is_unknown = n == 0;
    for (size_t i = 0; i < n; i++) {
        struct replica_pack_reader version = versions;
        bool deleted = cli_result_bool(&version, "deleted");
        char *commit = deleted ? ret_past->removal : ret_past->previous;
        replica_pack_skip(&versions);
        if (ret_past->previous[0] == '\0' && cli_result_bool(&version, "gap"))
            ret_past->has_gap = true;
        if (cli_result_bool(&version, "lost")) {
            ret_past->has_lost = true;
            continue;
        }
        if (!deleted)
            now = first || (now && cli_result_bool(&version, "same"));
        ret_past->has_same = ret_past->has_same || (now && !first);
        first = false;
        if (commit[0] == '\0' && (deleted || !now))
            cli_result_text(&version, "commit", commit, COMMIT_TEXT);
    }
    cli_result_close(&result);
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
    struct replica_pack_reader map;
    struct replica_buffer params;
    struct cli_result result;
    struct replica_id view;
    uint64_t kept;
    int code;
    if (removal[0] == '\0')
        return refuse_tree(cli, path);
    memcpy(view.bytes, cli->view.id, sizeof view.bytes);
    replica_buffer_init(&params);
    replica_pack_map(&params, 3);
    replica_pack_cstr(&params, "view");
    replica_pack_id(&params, &view);
    replica_pack_cstr(&params, "path");
    replica_pack_cstr(&params, path);
    replica_pack_cstr(&params, "at");
    replica_pack_cstr(&params, removal);
    code = cli_call(cli, "fs.restore", &params, NULL, &result);
    cli_result_reader(&result, &map);
    kept = code == 0 ? cli_result_number(&map, "kept") : 0;
    if (kept > 0)
        cli_warn("%s: existing entries were kept (%llu); to replace a file, specify its path", path,
                 (unsigned long long)kept);
    cli_result_close(&result);
    return code;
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
    code = cli_connect_view(cli, cli->args.words[0], 0);
    memcpy(given, cli->view.at, sizeof given);
    /* --at only says what to copy; all else that is looked at is the present state */
    cli->view.at[0] = '\0';
    for (size_t i = 1; code == 0 && i < cli->args.words_n; i++)
        code = restore(cli, cli->args.words[i], given);
    return code == 0 ? commit_restored(cli, given) : code;
}
