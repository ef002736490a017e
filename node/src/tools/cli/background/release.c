#include "tools/cli/background/release.h"

#include "client/client.h"
#include "client/socket_path.h"
#include "tools/cli/background/service_programs.h"

#include <assert.h>
#include <string.h>

static bool is_newer(const char *number)
{
    return strverscmp(number, REMORA_VERSION) > 0;
}

struct background_release background_release_find(struct cli *cli, const struct background_state *state,
                                                  bool is_running)
{
    struct background_release release;
    struct cli_value *info = NULL;
    const char *number = state->release;

    /* The node knows better than the record. */
    if (is_running && cli->remora != NULL && cli_call_try(cli, "node.info", NULL, &info) == 0)
        number = cli_value_label(info, "version");

    snprintf(release.number, sizeof release.number, "%s", number);
    cli_value_destroy(&info);
    return release;
}

bool background_release_forbids_start(const struct cli *cli, const struct background_release *release)
{
    return is_newer(release->number) && !cli_flag(cli, "downgrade");
}

int background_release_refuse(const struct background_release *release)
{
    assert(is_newer(release->number));

    cli_fail(CLI_REFUSED,
             "the node has release %s, and this command would start it with the older " REMORA_VERSION,
             release->number);
    return cli_fail(CLI_REFUSED,
                    "use the newer command; or read docs/guides/rollback.md, and add --downgrade, as in `%s "
                    "up --downgrade`",
                    background_service_programs_name_command(false).text);
}

void background_release_tell_change(const struct cli *cli, const struct background_release *before)
{
    if (before->number[0] == '\0' || strcmp(before->number, REMORA_VERSION) == 0)
        return;

    cli_say(cli, "the node is %s from release %s to " REMORA_VERSION,
            is_newer(before->number) ? "downgraded" : "upgraded", before->number);
}

static void advise_upgrade(const struct cli *cli, bool is_own, struct background_release_note *note)
{
    const size_t size = sizeof note->advice;

    if (strcmp(cli->remora->path, SOCKET_PATH_SYSTEM) == 0 && socket_path_has_service())
        snprintf(note->advice, size, "root upgrades the service with `%s up`",
                 background_service_programs_name_command(true).text);
    else if (is_own)
        snprintf(note->advice, size, "`remora up` restarts it");
    else
        snprintf(note->advice, size, "install this release for the node too, and restart it");
}

bool background_release_compare(const struct cli *cli, const struct cli_value *info, bool is_own,
                                struct background_release_note *ret_note)
{
    const char *number = cli_value_label(info, "version");

    assert(cli->remora != NULL);

    if (strcmp(number, REMORA_VERSION) == 0)
        return false;

    snprintf(ret_note->text, sizeof ret_note->text,
             "this command is release " REMORA_VERSION ", but the node %s %.*s",
             is_newer(number) ? "runs the newer" : "still runs", BACKGROUND_RELEASE_SIZE, number);
    if (is_newer(number))
        snprintf(ret_note->advice, sizeof ret_note->advice,
                 "upgrade the command, or put the newer one first in PATH");
    else
        advise_upgrade(cli, is_own, ret_note);
    return true;
}
