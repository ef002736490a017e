#include "tools/cli/run/offline.h"

#include "platform/config/mount_words.h"
#include "tools/cli/paths/path.h"

#include <assert.h>
#include <string.h>

/* A call waits only if the node lacks the metadata, and the user has already waited for the voters once. */
#define PROBE_MS 1000

/* The view is read-only, because a writable one also opens on a node that has never received the volume. */
static bool shows_files(struct cli *cli, const char *volume, const char *sub)
{
    const struct field timeout = field_uint("timeout_ms", PROBE_MS);
    struct cli_value *answer = NULL;

    const struct field *opening = FIELDS(field_text("volume", volume), field_text("sub", sub),
                                         field_bool("read_only", true), field_bool("local", true), timeout);
    if (cli_call_bare(cli->remora, "view.open", opening, -1, &answer) != 0)
        return false;
    const struct replica_id id = cli_value_id(answer, "view");
    const struct field view = field_id("view", id.bytes);

    const struct field *listing = FIELDS(view, field_text("path", ""), field_uint("limit", 1), timeout);
    (void)cli_call_bare(cli->remora, "fs.list", listing, -1, &answer);
    const bool has_entries = cli_value_count(answer, "entries") > 0;

    cli_value_destroy(&answer);
    (void)cli_call_bare(cli->remora, "view.close", FIELDS(view), -1, NULL);
    return has_entries;
}

static bool url_shows_files(struct cli *cli, const struct mount_words *words)
{
    const struct field *params = FIELDS(field_text("url", words->url), field_uint("timeout_ms", PROBE_MS));
    struct cli_value *volume = NULL;
    char sub[sizeof words->sub];

    if (cli_call_bare(cli->remora, "volume.resolve", params, -1, &volume) != 0)
        return false;

    const bool has_files = cli_path_join(cli_value_text(volume, "path"), words->sub, sub, sizeof sub) == 0 &&
                           shows_files(cli, cli_value_text(volume, "name"), sub);
    cli_value_destroy(&volume);
    return has_files;
}

/* The text of the -v option is parsed again, because the failed run has resolved only some of its URLs. */
static bool can_mount(struct cli *cli, const char *text)
{
    char message[MOUNT_WORDS_MESSAGE_MAX];
    struct mount_words words;

    if (mount_words_parse(text, &words, message) != 0)
        return false;

    /* Each call in a shared mount needs the voters. */
    if (words.options.shared)
        return false;

    if (words.url[0] != '\0')
        return url_shows_files(cli, &words);
    return shows_files(cli, words.volume, words.sub);
}

void offline_suggest_local(struct cli *cli)
{
    const struct cli_args *args = &cli->args;

    assert(cli->remora != NULL);

    if (cli->quiet || cli_flag(cli, "local"))
        return;

    for (size_t i = 0; i < args->given_n; i++)
        if (strcmp(args->given[i].option->name, "volume") == 0 && !can_mount(cli, args->given[i].text))
            return;

    cli_say(cli, "`remora run --local ...` starts the program with this node's state, which may be stale");
}
