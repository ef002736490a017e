/* remora up */
#include "client/client.h"
#include "client/socket_path.h"
#include "platform/config/config.h"
#include "platform/process/advice.h"
#include "platform/process/file_system.h"
#include "platform/process/quote.h"
#include "tools/cli/background/commands.h"
#include "tools/cli/background/continuity.h"
#include "tools/cli/background/environment.h"
#include "tools/cli/background/founding.h"
#include "tools/cli/background/given.h"
#include "tools/cli/background/join.h"
#include "tools/cli/background/left.h"
#include "tools/cli/background/network.h"
#include "tools/cli/background/process.h"
#include "tools/cli/background/service.h"
#include "tools/cli/background/service_boot.h"
#include "tools/cli/background/service_programs.h"
#include "tools/cli/background/service_takeover.h"
#include "tools/cli/background/session.h"
#include "tools/cli/background/start.h"
#include "tools/cli/background/summary.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const struct {
    const char *json, *text;
} ACTIONS[] = {
    [BACKGROUND_UNCHANGED] = {"none", "is already running"},
    [BACKGROUND_STARTED] = {"started", "is running"},
    [BACKGROUND_RESTARTED] = {"restarted", "has restarted"},
};

struct up {
    struct cli *cli;
    struct background_state state;
    struct background_options given;   /* by this call */
    struct background_options options; /* for the node */
};

/* The result */

/* The node logs this too, but nobody watches the log of a background node. */
static void warn_of_remote_store(const char *data)
{
    struct file_system_flaw flaw;

    if (file_system_find_flaw(data, &flaw) && flaw.is_remote)
        cli_warn("the data directory is on %s: %s; %s", flaw.name, flaw.why, flaw.advice);
}

static void warn_of_unmounted(const struct up *up, const char *log)
{
    struct background_topic topic = {0};
    struct cli_value *mounts = NULL;

    if (cli_call_try(up->cli, "mount.list", NULL, &mounts) == 0)
        background_summary_add_unmounted(&topic, &up->options, mounts);
    cli_value_destroy(&mounts);

    for (size_t i = 0; i < topic.n && i < BACKGROUND_SUMMARY_LINES; i++)
        cli_warn("%s; the node keeps trying, and logs the cause in %s", topic.lines[i], log);
}

static void warn_of_ignored_variables(const struct background_state *state)
{
    const char *remedy = state->is_service ? "the service gets variables from `systemctl edit remora`"
                                           : "`remora up --restart` applies it";
    struct replica_buffer running = {0};

    if (background_process_read(background_state_find_node(state), "environ", &running))
        background_environment_warn_of_ignored(&running, remedy);
    replica_buffer_close(&running);
}

static void tell_result(const struct up *up, enum background_action action, const struct cli_value *info,
                        const char *log)
{
    const struct cli *cli = up->cli;
    const char *socket = background_options_get(&up->options, "socket");
    const char *waiting = cli_value_text(info, "waiting");

    cli_say(cli, "the node %s, with its data in %s", ACTIONS[action].text, cli_value_label(info, "data"));
    if (up->state.is_service)
        background_service_report(cli, &up->options);
    else if (log == NULL && socket_path_is_shared(cli->remora->path))
        cli_say(cli, "it is this machine's node, which root manages");
    else if (log == NULL)
        cli_say(cli, "it was not started by `remora up`, and has release %s",
                cli_value_label(info, "version"));
    if (up->state.is_service && action == BACKGROUND_UNCHANGED && background_service_programs_are_own_copy())
        cli_say(cli, "this command is the service's own copy, of release " REMORA_VERSION
                     "; to upgrade, run the new one by its path, as in `sudo \"$(command -v remora)\" up`");
    if (socket != NULL && getenv("REMORA_SOCKET") == NULL)
        cli_say(cli, "other commands find it after `export REMORA_SOCKET=%s`", node_quote_path(socket).text);

    if (waiting[0] != '\0')
        cli_warn("the node is not ready yet: %s", waiting);

    /* The node keeps running, because its cluster may just be booting too. */
    if (!cli_value_has(info, "cluster") && background_options_are_of_cache(&up->options))
        cli_warn(NODE_ADVICE_UNJOINED_CACHE);
    if (log != NULL)
        warn_of_unmounted(up, log);
    if (log != NULL && (action != BACKGROUND_STARTED || up->state.is_service))
        warn_of_ignored_variables(&up->state);
    background_network_warn(&up->options, cli_value_text(info, "endpoint"));
    if (action == BACKGROUND_STARTED) {
        warn_of_remote_store(cli_value_text(info, "data"));
        background_session_warn_of_store(cli_value_text(info, "data"));
    }
}

/* `log` is NULL unless the node is the background node. */
static int report_result(const struct up *up, enum background_action action, const char *log)
{
    struct cli *cli = up->cli;
    struct cli_value *info = NULL;

    const int code = cli_call_method(cli, "node.info", NULL, &info);
    if (code != 0)
        return code;

    tell_result(up, action, info, log);
    cli_print_json(
        cli, FIELDS(field_text("action", ACTIONS[action].json), field_text("socket", cli->remora->path),
                    cli_value_pick(info, "pid"), cli_value_pick(info, "data"),
                    field_text("log", up->state.is_service ? NULL : log), cli_value_pick(info, "endpoint"),
                    cli_value_pick(info, "version"), cli_value_pick(info, "waiting")));
    cli_value_destroy(&info);
    return CLI_DONE;
}

/* The options */

static int forget_options(struct up *up)
{
    const struct cli_args *args = &up->cli->args;
    char meant[NODE_CONFIG_GUESS];

    for (size_t i = 0; i < args->given_n; i++) {
        if (strcmp(args->given[i].option->name, "unset") != 0)
            continue;

        /* Another release may have saved an option that this one does not know. */
        const char *name = args->given[i].text + strspn(args->given[i].text, "-");
        if (!node_config_is_known(name) && background_options_get(&up->options, name) == NULL) {
            node_config_guess(name, "", meant, sizeof meant);
            return cli_fail(CLI_REFUSED, "--unset: there is no setting %s; %s", name, meant);
        }
        background_options_unset(&up->options, name);
    }
    return 0;
}

/* A new service may continue a background node. */
static int adopt_node(struct up *up)
{
    if (!up->state.is_service)
        return 0;
    if (cli_flag(up->cli, "from-user"))
        return background_service_takeover(up->cli, &up->state);
    return background_service_adopt(&up->state);
}

/* The given options override the remembered ones. */
static int choose_options(struct up *up)
{
    int code = adopt_node(up);
    if (code != 0)
        return code;

    code = background_options_merge(&up->options, &up->state.remembered);
    if (code != 0)
        return code;

    code = forget_options(up);
    if (code != 0)
        return code;

    code = background_given_read(up->cli, &up->given);
    if (code != 0)
        return code;

    code = background_options_merge(&up->options, &up->given);
    if (code != 0 || !up->state.is_service)
        return code;
    return background_service_add_defaults(&up->options);
}

/* Completes the options with the cluster and the store that this machine is meant to have. */
static int choose_cluster(struct up *up, struct background_join *join)
{
    const bool is_bare = background_founding_is_bare(&up->state, &up->given, &up->options);

    int code = background_join_prepare(join);
    if (code != 0)
        return code;

    code = background_founding_check(&up->state, &up->options, is_bare);
    if (code != 0)
        return code;

    code = is_bare ? background_continuity_inherit(&up->state, &up->options) : 0;
    if (code != 0)
        return code;
    return background_continuity_avoid_store(&up->state, &up->given, &up->options);
}

/* The command */

static bool asks_for_change(const struct cli *cli)
{
    /* No node can have been started with a token, whereas a service may share the other variables. */
    const char *join = getenv("REMORA_JOIN");
    if (join != NULL && background_token_is_meant(join))
        return true;

    for (size_t i = 0; i < cli->args.given_n; i++) {
        const char *name = cli->args.given[i].option->name;
        if (node_config_is_known(name) && strcmp(name, "socket") != 0)
            return true;
    }
    return cli_flag(cli, "restart") || cli_flag(cli, "unset") || cli_flag(cli, "downgrade") ||
           cli_flag(cli, "system");
}

/* A script that only needs a node also works with the node of a service or of a container. */
static bool connect_to_other_node(struct up *up)
{
    const pid_t pid = background_process_probe(up->cli, background_state_socket(&up->state, up->cli));

    if (up->cli->remora == NULL)
        return false;
    return pid == 0 || pid != background_state_find_node(&up->state);
}

static int bring_up(struct up *up)
{
    struct background_join join = {
        .cli = up->cli, .state = &up->state, .given = &up->given, .options = &up->options};
    unsigned flags = cli_flag(up->cli, "restart") ? BACKGROUND_RESTART : 0;
    enum background_action action;

    if (!asks_for_change(up->cli) && connect_to_other_node(up))
        return report_result(up, BACKGROUND_UNCHANGED, NULL);

    int code = choose_options(up);
    if (code != 0)
        return code;

    code = choose_cluster(up, &join);
    if (code != 0)
        return code;
    if (join.is_joining)
        flags |= BACKGROUND_INVITED;

    code = background_start(up->cli, &up->state, &up->options, flags, &action);
    if (code != 0)
        return code;

    background_left_await_lines(up->cli);
    code = report_result(up, action, background_state_log(&up->state).text);
    background_join_report(&join);
    return code;
}

int cli_verb_up(struct cli *cli)
{
    struct up up = {.cli = cli};

    if (cli_flag(cli, "prepare"))
        return background_service_boot_prepare(cli);

    int code = background_service_check_flags(cli);
    if (code != 0)
        return code;

    code = background_environment_anchor();
    if (code != 0)
        return code;

    code = background_state_lock(&up.state, background_service_choose_owner(cli));
    if (code == 0)
        code = bring_up(&up);

    background_options_close(&up.given);
    background_options_close(&up.options);
    background_state_close(&up.state);
    return code;
}
