/* remora watch: prints changes as they are committed, by a series of long polls (docs/api.md, "volume.watch"). */
#include "tools/cli/cli.h"
#include "tools/cli/output/json.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define CURSOR_TEXT  8192
#define WAIT_MS      10000 /* of one call */
#define RECONNECT_US 200000

struct watcher {
    struct cli *cli;
    const char *volume, *path;
    char cursor[CURSOR_TEXT]; /* "": there is none yet */
    bool has_begun;
};

/* The first call does not wait, so that its output tells a script that the watch has begun. An error of remora.h. */
static int poll_once(const struct watcher *watcher, struct cli_result *ret_result)
{
    const struct cli *cli = watcher->cli;
    struct replica_buffer params;
    int error;
    replica_buffer_init(&params);
    replica_pack_map(&params, 5u + (watcher->cursor[0] != '\0'));
    replica_pack_cstr(&params, "name");
    replica_pack_cstr(&params, watcher->volume);
    replica_pack_cstr(&params, "path");
    replica_pack_cstr(&params, watcher->path);
    replica_pack_cstr(&params, "local");
    replica_pack_bool(&params, cli_flag(cli, "local"));
    replica_pack_cstr(&params, "timeout_ms");
    replica_pack_uint(&params, cli->timeout_ms);
    replica_pack_cstr(&params, "wait_ms");
    replica_pack_uint(&params, !watcher->has_begun             ? 0
                               : cli->timeout_ms / 2 < WAIT_MS ? cli->timeout_ms / 2 + 1
                                                               : WAIT_MS);
    if (watcher->cursor[0] != '\0') {
        replica_pack_cstr(&params, "cursor");
        replica_pack_cstr(&params, watcher->cursor);
    }
    error = params.failed ? REPLICA_E_NOMEM
                          : remora_call(cli->remora, "volume.watch", params.data, params.size, NULL, 0,
                                        &ret_result->data, &ret_result->size, NULL, NULL);
    replica_buffer_close(&params);
    return error;
}

static void print_change(const struct replica_pack_reader *change)
{
    char path[REPLICA_PATH_MAX + 1], kind[16], what[16];
    cli_result_label(change, "path", path, sizeof path);
    cli_result_label(change, "kind", kind, sizeof kind);
    cli_result_label(change, "change", what, sizeof what);
    printf("%c %s%s\n", toupper((unsigned char)what[0]), path, strcmp(kind, "directory") == 0 ? "/" : "");
}

static void print_reply(struct watcher *watcher, const struct cli_result *result)
{
    struct replica_pack_reader map, changes;
    struct cli_json json;
    size_t n;
    bool is_gap;
    cli_result_reader(result, &map);
    cli_result_text(&map, "cursor", watcher->cursor, sizeof watcher->cursor);
    n = cli_result_array(&map, "changes", &changes);
    is_gap = cli_result_bool(&map, "gap");
    if (!watcher->has_begun)
        cli_say(watcher->cli, "watching %s", watcher->volume);
    if (watcher->cli->json && (n > 0 || is_gap || !watcher->has_begun)) {
        cli_json_init(&json, stdout);
        cli_json_item(&json, &map);
        cli_json_close(&json);
    } else if (!watcher->cli->json) {
        if (is_gap)
            printf("! %s\n", watcher->path[0] != '\0' ? watcher->path : "/");
        for (size_t i = 0; i < n; i++, replica_pack_skip(&changes))
            print_change(&changes);
    }
    watcher->has_begun = true;
}

/* Waits for a node without a limit, as `tail -F` waits for its file. */
static void reconnect(struct cli *cli)
{
    struct remora *next;
    while (!cli_interrupted()) {
        usleep(RECONNECT_US);
        if (remora_connect(cli_text(cli, "socket"), 0, &next, NULL) == 0) {
            remora_close(&cli->remora);
            cli->remora = next;
            cli_connect_prepare(cli);
            return;
        }
    }
}

int cli_verb_watch(struct cli *cli)
{
    struct watcher watcher = {
        .cli = cli, .volume = cli->args.words[0], .path = cli->args.words_n > 1 ? cli->args.words[1] : ""};
    bool is_lost = false;
    int code = cli_connect(cli);
    if (cli_text(cli, "cursor") != NULL)
        snprintf(watcher.cursor, sizeof watcher.cursor, "%s", cli_text(cli, "cursor"));
    while (code == 0 && !cli_interrupted()) {
        struct cli_result result = {0};
        const int error = poll_once(&watcher, &result);
        if (error == 0) {
            is_lost = false;
            print_reply(&watcher, &result);
            code = fflush(stdout) == 0 ? 0 : CLI_FAILED;
        } else if (watcher.has_begun && !cli_interrupted() &&
                   (error == REPLICA_E_UNAVAILABLE || remora_is_lost(cli->remora))) {
            if (!is_lost)
                cli_warn("the node does not answer; the watch continues when it is back");
            is_lost = true;
            reconnect(cli);
        } else if (watcher.has_begun && error == REPLICA_E_NOTFOUND) {
            code = cli_fail(
                CLI_FAILED,
                "the watch of %s has ended, because the volume was renamed or deleted; after a rename, "
                "watch the new name with --cursor %s",
                watcher.volume, watcher.cursor);
        } else if (!cli_interrupted()) {
            code = cli_call_fail(cli, error, NULL);
        }
        cli_result_close(&result);
    }
    return code != 0 ? code : CLI_INTERRUPTED;
}
