/* remora down */
#include "client/client.h"
#include "client/socket_path.h"
#include "tools/cli/background/commands.h"
#include "tools/cli/background/left.h"
#include "tools/cli/background/process.h"
#include "tools/cli/background/service.h"
#include "tools/cli/background/stop.h"
#include "tools/cli/background/stop_log.h"

#include <stdlib.h>
#include <string.h>

/* As in other commands, the socket selects the node, which need not be the background node. That node is also
 * found if it does not answer, unless the caller means another socket. Returns 0 if there is no node. */
static pid_t select_node(struct cli *cli, const struct background_state *state, const char *socket)
{
    const char *remembered = background_options_get(&state->remembered, "socket");

    const pid_t pid = background_process_connect(cli, socket, 0);
    if (cli->remora != NULL)
        return pid;

    if (socket == NULL || (remembered != NULL && strcmp(socket, remembered) == 0))
        return background_state_find_node(state);
    return 0;
}

/* A socket that refuses this user may belong to a running node, so the command must not report success. */
static int check_permission(const char *socket)
{
    struct remora *remora = NULL;
    char *message = NULL;
    int code = 0;

    const int error = remora_connect(socket, 0, &remora, &message);
    if (error == REPLICA_E_DENIED)
        code = cli_fail(cli_exit_of(error), "%s", message != NULL ? message : replica_error_text(error));

    remora_close(&remora);
    free(message);
    return code;
}

static int stop_and_check_buckets(struct cli *cli, const struct background_state *state, pid_t pid,
                                  bool force)
{
    FILE *log = background_stop_log_open(state, pid);

    int code = background_stop(cli, pid, background_state_socket(state, cli), force);
    if (log == NULL)
        return code;

    if (code == 0 && background_stop_log_warn(state, log) > 0)
        code = cli_fail(CLI_FAILED,
                        "the node has stopped, but a bucket may lack the latest commits, so keep this "
                        "node's disk; run `remora up`, and then `remora volume bucket NAME --wait`");
    fclose(log);
    return code;
}

static int bring_down(struct cli *cli, const struct background_state *state)
{
    const char *socket = background_state_socket(state, cli);
    const bool force = cli_flag(cli, "force");

    const pid_t pid = select_node(cli, state, socket);

    /* A script that ends with `down` also works where the machine has a node, which other users need. */
    if (socket == NULL && cli->remora != NULL && socket_path_is_shared(cli->remora->path)) {
        cli_say(cli,
                "you have no node of your own; this machine's keeps running until root runs `remora down`");
        cli_print_json(cli, FIELDS(field_bool("stopped", false)));
        return CLI_DONE;
    }

    if (pid == 0 && cli->remora != NULL)
        return cli_fail(CLI_REFUSED, "the node runs in another container; stop it there");
    if (pid == 0) {
        const int refusal = socket != NULL ? check_permission(socket) : 0;
        if (refusal != 0)
            return refusal;

        cli_say(cli, "no node is running at %s", socket != NULL ? socket : "this user's socket");
        cli_print_json(cli, FIELDS(field_bool("stopped", false)));
        return CLI_DONE;
    }

    const int code = stop_and_check_buckets(cli, state, pid, force);
    if (code != 0)
        return code;

    cli_say(cli, "the node has stopped");
    if (force)
        cli_say(cli, "any uncommitted changes of its mounts stay on this machine until its next start");
    cli_print_json(cli, FIELDS(field_bool("stopped", true)));
    return CLI_DONE;
}

int cli_verb_down(struct cli *cli)
{
    struct background_state state;

    int code = background_service_check_flags(cli);
    if (code != 0)
        return code;

    code = background_state_lock(&state, background_service_choose_owner(cli));
    if (code == 0)
        code = bring_down(cli, &state);
    if (code == 0 && state.is_service)
        code = background_service_stop(cli, &state);
    if (code == 0 && cli_flag(cli, "uninstall"))
        background_left_remove();

    background_state_close(&state);
    return code;
}
