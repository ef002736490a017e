#include "tools/cli/background/service.h"

#include "client/socket_path.h"
#include "tools/cli/background/continuity.h"
#include "tools/cli/background/service_account.h"
#include "tools/cli/background/service_host.h"
#include "tools/cli/background/service_programs.h"
#include "tools/cli/background/service_units.h"
#include "tools/cli/background/tokens.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PACKAGE_CONFIG BACKGROUND_SERVICE_CONFIG_DIRECTORY "/node.conf"
#define HELPER_SOCKET  "/run/remora-mountd/mountd.sock"

/* Which node a command means */

static bool names_other_socket(const struct cli *cli)
{
    const char *socket = cli_flag(cli, "socket") ? cli_text(cli, "socket") : getenv("REMORA_SOCKET");

    return socket != NULL && socket[0] != '\0' && strcmp(socket, SOCKET_PATH_SYSTEM) != 0;
}

enum background_owner background_service_choose_owner(const struct cli *cli)
{
    if (geteuid() != 0 || names_other_socket(cli))
        return BACKGROUND_OF_USER;
    return cli_flag(cli, "system") || socket_path_has_service() ? BACKGROUND_OF_SERVICE : BACKGROUND_OF_USER;
}

int background_service_check_flags(const struct cli *cli)
{
    if (cli_flag(cli, "from-user") && !cli_flag(cli, "system"))
        return cli_fail(CLI_REFUSED, "--from-user makes a user's node the service, so it needs --system");
    if (!cli_flag(cli, "system") && !cli_flag(cli, "uninstall"))
        return 0;

    if (geteuid() != 0)
        return cli_fail(CLI_DENIED,
                        "only root can install or remove the service; repeat this command with sudo");
    if (names_other_socket(cli))
        return cli_fail(CLI_REFUSED, "users find the service at " SOCKET_PATH_SYSTEM
                                     "; leave out --socket, and unset REMORA_SOCKET");

    if (cli_flag(cli, "uninstall") && !socket_path_has_service())
        return cli_fail(CLI_REFUSED,
                        "`remora up --system` has installed no service here; `remora down` stops "
                        "any other node");

    /* sd_booted(3) makes the same test. */
    if (access("/run/systemd/system", F_OK) != 0)
        return cli_fail(CLI_REFUSED,
                        "the service needs systemd, which has not booted this machine; run `remora "
                        "up` at each boot, or `remora node` under your supervisor");
    return 0;
}

pid_t background_service_find_node(void)
{
    struct replica_buffer output = {0};
    long pid = 0;

    if (background_service_host_ask(
            COMMAND("systemctl", "show", "--property=MainPID", "--value", BACKGROUND_SERVICE_UNIT), &output))
        pid = strtol((const char *)output.data, NULL, 10);

    replica_buffer_close(&output);
    return (pid_t)pid;
}

/* The options */

/* The service cannot see root's home directory. */
static int adopt_key(const struct background_state *state, const struct background_state *own,
                     struct background_options *options)
{
    const char *key = background_options_get(options, "key");
    const size_t common_n = strlen(own->directory) - strlen(own->machine);
    char copy[2 * PATH_MAX];
    bool is_changed = false;

    if (key == NULL || strncmp(key, own->directory, common_n) != 0)
        return 0;

    snprintf(copy, sizeof copy, "%s%s", state->directory, strrchr(key, '/'));
    const int code = background_service_host_copy(key, copy, 0600, &is_changed);
    if (code != 0)
        return code;
    return background_options_set(options, "key", copy);
}

static int adopt_tokens(const struct background_state *state, const struct background_state *own)
{
    const struct background_path list = background_state_path(own, BACKGROUND_TOKENS_FILE);
    const struct background_path copy = background_state_path(state, BACKGROUND_TOKENS_FILE);
    bool is_changed = false;

    if (access(list.text, F_OK) != 0)
        return 0;
    return background_service_host_copy(list.text, copy.text, 0600, &is_changed);
}

static int adopt_options(struct background_state *state, struct background_state *own)
{
    if (background_state_find_node(own) != 0)
        return cli_fail(CLI_BUSY, "root's background node is running; stop it with `remora down`, and the "
                                  "service then takes over its data and options");

    /* The service's state knows nothing of that machine, so a join would reuse its store. */
    if (own->remembered.n == 0 && background_continuity_find(own).kind != BACKGROUND_EARLIER_NONE)
        return cli_fail(CLI_REFUSED,
                        "this disk has root's background node of another machine; run this command "
                        "without --system first, and then `remora down && remora up --system`");
    if (own->remembered.n == 0)
        return 0;

    memcpy(state->release, own->release, sizeof state->release);
    background_options_unset(&own->remembered, "socket");
    int code = adopt_key(state, own, &own->remembered);
    if (code != 0)
        return code;

    code = adopt_tokens(state, own);
    if (code != 0)
        return code;
    return background_state_remember(state, &own->remembered);
}

int background_service_adopt(struct background_state *state)
{
    struct background_state own;

    assert(state->is_service);
    assert(state->lock >= 0);

    if (socket_path_has_service())
        return 0;

    int code = background_state_read(&own, BACKGROUND_OF_USER);
    if (code == 0)
        code = adopt_options(state, &own);

    background_state_close(&own);
    return code;
}

int background_service_add_defaults(struct background_options *options)
{
    /* The package has that file, and an operator may have configured its service there. */
    if (!background_options_has(options, "config") && access(PACKAGE_CONFIG, F_OK) == 0) {
        const int code = background_options_set(options, "config", PACKAGE_CONFIG);
        if (code != 0)
            return code;
    }
    return background_options_set(options, "mountd", HELPER_SOCKET);
}

/* The result */

void background_service_report(const struct cli *cli, const struct background_options *options)
{
    const char *rules = background_options_get(options, "allow");
    const char *config = background_options_get(options, "config");

    cli_say(cli, "it is this machine's service, and starts at each boot; `" BACKGROUND_SERVICE_LOG
                 "` has its log");

    if (rules != NULL && rules[0] != '\0') {
        cli_say(cli, "who may use it: root, the group " BACKGROUND_SERVICE_USER ", and %s", rules);
        return;
    }

    if (config != NULL && rules == NULL)
        cli_say(cli,
                "who may use it: root, the group " BACKGROUND_SERVICE_USER ", and any users that %s allows",
                config);
    else
        cli_say(cli, "who may use it: only root and the group " BACKGROUND_SERVICE_USER);
    cli_say(cli, "to admit a user to some volumes, run `remora up --allow uid:NUMBER=VOLUME,...`");
    cli_say(cli, "if all users here trust each other, `remora up --allow 'all=*'` gives them every file of "
                 "every volume");
}

/* The end */

int background_service_remove(void)
{
    int code = background_service_host_run(
        COMMAND("systemctl", "stop", BACKGROUND_SERVICE_UNIT, BACKGROUND_SERVICE_HELPER_UNIT));
    if (code != 0)
        return code;

    /* systemd preserves these directories, but root's own node refuses a directory of another user. */
    (void)rmdir("/run/remora");
    (void)unlink(HELPER_SOCKET);
    (void)rmdir("/run/remora-mountd");

    code = background_service_units_remove();
    if (code != 0)
        return code;
    return background_service_programs_remove();
}

static int uninstall_service(const struct cli *cli, const struct background_state *state)
{
    const char *data = background_options_get(&state->remembered, "data");

    int code =
        background_service_host_run(COMMAND("systemctl", "disable", "--quiet", BACKGROUND_SERVICE_UNIT));
    if (code != 0)
        return code;

    code = background_service_remove();
    if (code != 0)
        return code;

    /* This may be the only copy of some volumes, and of the cluster key. */
    cli_say(cli, "the service is removed; its keys and options stay in " BACKGROUND_SERVICE_STATES);
    if (data != NULL)
        cli_say(cli, "its data stays in %s", data);
    return 0;
}

int background_service_stop(const struct cli *cli, const struct background_state *state)
{
    assert(state->is_service);

    if (cli_flag(cli, "uninstall"))
        return uninstall_service(cli, state);

    /* systemd restarts a node that has failed its last commits, or was killed. */
    const int code = background_service_host_run(COMMAND("systemctl", "stop", BACKGROUND_SERVICE_UNIT));
    if (code == 0)
        cli_say(cli, "the service starts again at the next boot; `remora down --uninstall` removes it");
    return code;
}
