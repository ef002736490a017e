/* remora watch: prints changes as they are committed, by a series of long polls (docs/reference/api.md, "volume.watch"). */
#include "tools/cli/cli.h"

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
static int poll_once(const struct watcher *watcher, struct cli_value **answer)
{
    const struct cli *cli = watcher->cli;
    const uint32_t wait_ms = cli->timeout_ms / 2 < WAIT_MS ? cli->timeout_ms / 2 + 1 : WAIT_MS;
    const struct field *params =
        FIELDS(field_text("name", watcher->volume), field_text("path", watcher->path),
               field_bool("local", cli_flag(cli, "local")), field_uint("timeout_ms", cli->timeout_ms),
               field_uint("wait_ms", watcher->has_begun ? wait_ms : 0),
               field_if(watcher->cursor[0] != '\0', field_text("cursor", watcher->cursor)));
    return cli_call_bare(cli->remora, "volume.watch", params, -1, answer);
}

static void print_change(const struct cli_value *change)
{
    printf("%c %s%s\n", toupper((unsigned char)cli_value_label(change, "change")[0]),
           cli_value_label(change, "path"),
           strcmp(cli_value_label(change, "kind"), "directory") == 0 ? "/" : "");
}

static void print_reply(struct watcher *watcher, const struct cli_value *result)
{
    const bool is_gap = cli_value_bool(result, "gap");
    snprintf(watcher->cursor, sizeof watcher->cursor, "%s", cli_value_text(result, "cursor"));
    if (!watcher->has_begun)
        cli_say(watcher->cli, "watching %s", watcher->volume);
    if (watcher->cli->json && (cli_value_count(result, "changes") > 0 || is_gap || !watcher->has_begun)) {
        cli_print_answer(watcher->cli, result);
    } else if (!watcher->cli->json) {
        if (is_gap)
            printf("! %s\n", watcher->path[0] != '\0' ? watcher->path : "/");
        CLI_EACH (change, result, "changes")
            print_change(change);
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
        struct cli_value *result = NULL;
        const int error = poll_once(&watcher, &result);
        if (error == 0) {
            is_lost = false;
            print_reply(&watcher, result);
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
        cli_value_destroy(&result);
    }
    return code != 0 ? code : CLI_INTERRUPTED;
}
