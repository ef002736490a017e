#include "tools/cli/background/start.h"

#include "client/client.h"
#include "client/clock.h"
#include "client/socket_path.h"
#include "tools/cli/background/environment.h"
#include "tools/cli/background/own_endpoints.h"
#include "tools/cli/background/process.h"
#include "tools/cli/background/ready.h"
#include "tools/cli/background/release.h"
#include "tools/cli/background/service_start.h"
#include "tools/cli/background/stop.h"
#include "tools/cli/background/store.h"
#include "tools/cli/background/streams.h"
#include "tools/cli/background/system_node.h"

#include <assert.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>

struct start {
    struct cli *cli;
    struct background_state *state;
    struct background_options *options;
    unsigned flags;
    struct background_wait wait;
    uint64_t stop_ms;
    struct cli_value *settings; /* that the options result in */

    pid_t previous;                    /* the node that was running, or 0 */
    struct replica_buffer environment; /* of that node; it is never written to a file */
    struct background_place place;     /* of that node */
    bool keeps_store;                  /* The next node has the data directory of that node. */
};

static bool is_changed(const struct start *start, const char *name)
{
    const char *before = background_options_get(&start->state->remembered, name);
    const char *after = background_options_get(start->options, name);

    if (before == NULL || after == NULL)
        return before != after;
    return strcmp(before, after) != 0;
}

static bool has_same_store(const struct start *start)
{
    const char *before = background_options_get(&start->state->remembered, "data");
    const char *after = background_options_get(start->options, "data");
    struct stat first, second;

    if (!is_changed(start, "data"))
        return true;
    return before != NULL && after != NULL && stat(before, &first) == 0 && stat(after, &second) == 0 &&
           first.st_dev == second.st_dev && first.st_ino == second.st_ino;
}

/* Later commands must find the store and the socket, whatever their environment is. */
static int pin_paths(struct start *start, const struct cli_value *settings)
{
    const char *data = cli_value_text(settings, "data");
    const char *socket = cli_value_text(settings, "socket");

    if (data[0] != '/' || (socket[0] != '/' && socket[0] != '\0'))
        return cli_fail(CLI_REFUSED, "config: a background node needs absolute paths in this file");

    if (socket[0] != '\0') {
        const int code = background_options_set(start->options, "socket", socket);
        if (code != 0)
            return code;
    }

    if (background_options_get(start->options, "data") != NULL)
        return 0;
    if (cli_value_bool(settings, "default_data"))
        return background_store_choose(start->cli, start->state, data, start->options);
    return background_options_set(start->options, "data", data);
}

static int complete_options(struct start *start)
{
    int code = background_process_check(start->options, &start->settings);
    if (code != 0)
        return code;

    const struct cli_value *settings = start->settings;
    code = pin_paths(start, settings);
    start->keeps_store = has_same_store(start);
    start->wait = (struct background_wait){
        .socket = background_options_get(start->options, "socket"),
        .needs_peers = cli_value_bool(settings, "has_key"),
        .must_join = cli_value_bool(settings, "joins") && (is_changed(start, "join") || !start->keeps_store),
    };
    if ((start->flags & BACKGROUND_INVITED) && is_changed(start, "key")) {
        start->wait.has_new_token = true;
        start->wait.must_join = true;
    }
    return code;
}

int background_start_pin_paths(struct cli *cli, struct background_state *state,
                               struct background_options *options)
{
    struct start start = {.cli = cli, .state = state, .options = options};

    const int code = complete_options(&start);
    cli_value_destroy(&start.settings);
    return code;
}

/* If the previous node hangs, *ret_pid stays untouched, and no other node is left waiting for it. */
static int launch_node(struct start *start, const struct background_launch *launch, pid_t *ret_pid)
{
    pid_t child;

    cli_disconnect(start->cli);
    const int code = background_process_spawn(start->state, launch, &child);
    if (code != 0)
        return code;

    if (launch->previous != 0 && !background_process_await_exit(launch->previous, launch->stop_ms)) {
        kill(child, SIGKILL);
        waitpid(child, NULL, 0);
        return cli_fail(CLI_UNAVAILABLE,
                        "the node (process %d) has not stopped yet; run `remora up` again, "
                        "or `remora down --force` if it hangs",
                        (int)launch->previous);
    }

    *ret_pid = child;
    return 0;
}

/* Mounts are left in place only if a node will take them over. */
static void end_failed_node(const struct start *start)
{
    const pid_t failed = start->wait.pid;

    if (background_process_await_exit(failed, 0))
        return;

    if (start->keeps_store)
        background_process_hand_over(failed);
    else
        kill(failed, SIGINT);
    if (background_process_await_exit(failed, start->stop_ms))
        return;

    kill(failed, SIGKILL);
    (void)background_process_await_exit(failed, start->stop_ms);
}

/* Programs are waiting in the mounts, so a mistaken option must not leave the machine without its node. */
static void roll_back(struct start *start)
{
    const struct background_options *remembered = &start->state->remembered;
    const struct background_launch launch = {
        .options = remembered, .environment = &start->environment, .place = &start->place};
    struct background_wait wait = {.socket = background_options_get(remembered, "socket"),
                                   .needs_peers = true};

    /* With the same options, a node that still runs may only be slow. */
    if (background_options_equal(remembered, start->options) &&
        !background_process_await_exit(start->wait.pid, 0))
        return;

    end_failed_node(start);
    if (start->previous == 0 || remembered->n == 0)
        return;

    if (launch_node(start, &launch, &wait.pid) != 0 || cli_interrupted())
        return;
    if (background_ready_await(start->cli, start->state, &wait) == 0)
        cli_warn("the node is running with its previous options and environment again");
}

static int prepare_restart(struct start *start, struct background_launch *launch)
{
    assert(start->previous > 0);

    /* The kernel refuses this to another user namespace, in which the next node would be trapped. */
    if (!background_process_read(start->previous, "environ", &start->environment))
        return cli_fail(CLI_DENIED,
                        "cannot restart the node (process %d) from here; run this command "
                        "outside of containers and sandboxes",
                        (int)start->previous);

    /* The shell that adds an option rarely has the credentials that the node was started with. */
    if (!(start->flags & BACKGROUND_RESTART))
        launch->environment = &start->environment;
    start->place = background_session_find_place(start->previous);

    if (start->keeps_store) {
        launch->previous = start->previous;
        return 0;
    }

    const char *socket = background_options_get(&start->state->remembered, "socket");
    return background_stop(start->cli, start->previous, socket, false);
}

static int await_and_remember(struct start *start)
{
    const int code = background_ready_await(start->cli, start->state, &start->wait);
    if (code != 0)
        return code;

    background_system_node_mark(start->options);
    return background_state_remember_start(start->state, start->options);
}

static int launch_or_roll_back(struct start *start, const struct background_launch *launch)
{
    int code = launch_node(start, launch, &start->wait.pid);
    if (code != 0)
        return code;

    code = await_and_remember(start);
    if (code != 0) {
        roll_back(start);
        return code;
    }

    if (launch->environment == NULL)
        background_environment_warn_of_dropped(&start->environment);
    background_session_warn_of_move(&start->place, start->wait.pid);
    return 0;
}

static int start_next_node(struct start *start)
{
    struct background_launch launch = {
        .options = start->options, .place = &start->place, .stop_ms = start->stop_ms};

    if (background_process_is_under_run())
        return cli_fail(CLI_DENIED, "a node that starts here would be confined to the namespace of `remora "
                                    "run`; run this command outside of it");
    if (cli_interrupted())
        return cli_fail(CLI_INTERRUPTED, "interrupted; nothing was changed");

    cli_catch_interrupts();
    int code = start->previous != 0 ? prepare_restart(start, &launch) : 0;
    if (code != 0)
        return code;

    /* Only a rollback depends on this, so a failure does not prevent the restart. */
    const int parked = launch.previous != 0 ? background_streams_park() : -1;
    code = launch_or_roll_back(start, &launch);
    if (parked >= 0)
        background_streams_restore(parked);
    return code;
}

/* A node without a socket is starting or stopping, and a short wait tells which. */
static pid_t find_previous_node(struct cli *cli, const struct background_state *state)
{
    const char *socket = background_options_get(&state->remembered, "socket");
    const int64_t until_ms = client_clock_now_ms() + (int64_t)cli_number(cli, "timeout", CLI_CONNECT_MS);

    const pid_t pid = background_state_find_node(state);
    if (pid == 0)
        return 0;

    while (background_process_probe(cli, socket) != pid && client_clock_now_ms() < until_ms)
        if (background_process_await_exit(pid, BACKGROUND_POLL_MS))
            return 0;
    return pid;
}

static int refuse_other_node(struct start *start)
{
    const pid_t pid = background_process_probe(start->cli, start->wait.socket);

    if (start->cli->remora == NULL || (pid != 0 && pid == start->previous))
        return 0;

    /* A user's first node gets its own socket, and clients then prefer it to the machine's. */
    if (start->wait.socket == NULL && socket_path_is_shared(start->cli->remora->path))
        return 0;
    return cli_fail(CLI_BUSY,
                    "the node at %s was not started by `remora up`; stop it first, with `remora "
                    "down` or its service manager",
                    start->cli->remora->path);
}

/* Such a node answers as usual, but is about to stop. */
static bool is_in_grace_period(struct cli *cli)
{
    struct cli_value *info = NULL;

    if (cli->remora == NULL || cli_call_try(cli, "node.info", NULL, &info) != 0)
        return false;

    const bool has_begun = cli_value_bool(info, "grace_period");
    cli_value_destroy(&info);
    return has_begun;
}

static bool needs_restart(const struct start *start)
{
    assert(start->previous > 0);

    if (start->flags & BACKGROUND_RESTART)
        return true;
    return !background_process_is_current(start->previous, start->options) || is_in_grace_period(start->cli);
}

/* Only the service may change *action. */
static int carry_out(struct start *start, enum background_action *action)
{
    if (start->state->is_service) {
        const struct background_service_start service = {.cli = start->cli,
                                                         .state = start->state,
                                                         .options = start->options,
                                                         .wait = start->wait,
                                                         .keeps_store = start->keeps_store};
        return background_service_start(&service, action);
    }
    return *action == BACKGROUND_UNCHANGED ? await_and_remember(start) : start_next_node(start);
}

/* A script that only needs a node must also work in an environment with an older command. */
static int keep_newer_node(const struct start *start, const struct background_release *release)
{
    const bool is_as_wanted =
        start->previous != 0 && start->cli->remora != NULL && !(start->flags & BACKGROUND_RESTART) &&
        background_process_has_options(start->previous, start->options) && !is_in_grace_period(start->cli);
    if (!is_as_wanted)
        return background_release_refuse(release);

    cli_warn("the node keeps its release %s, because this command has the older " REMORA_VERSION
             "; --downgrade goes back",
             release->number);
    return 0;
}

/* Whether the next node gets the environment of this command. */
static bool passes_environment(const struct start *start)
{
    if (start->state->is_service)
        return false;
    return start->previous == 0 || (start->flags & BACKGROUND_RESTART);
}

static int apply_options(struct start *start, enum background_action *action)
{
    int code = complete_options(start);
    if (code != 0)
        return code;

    start->stop_ms = BACKGROUND_STOP_MS + cli_number(start->cli, "timeout", 0);
    start->previous = find_previous_node(start->cli, start->state);
    code = refuse_other_node(start);
    if (code != 0)
        return code;

    code = background_own_endpoints_hide(start->settings, start->previous, passes_environment(start));
    if (code != 0)
        return code;

    const struct background_release release =
        background_release_find(start->cli, start->state, start->previous != 0);
    if (background_release_forbids_start(start->cli, &release))
        return keep_newer_node(start, &release);

    if (start->previous == 0)
        *action = BACKGROUND_STARTED;
    else if (needs_restart(start))
        *action = BACKGROUND_RESTARTED;

    start->wait.pid = start->previous;
    code = carry_out(start, action);
    if (code == 0)
        background_release_tell_change(start->cli, &release);
    return code;
}

int background_start(struct cli *cli, struct background_state *state, struct background_options *options,
                     unsigned flags, enum background_action *ret_action)
{
    struct start start = {.cli = cli, .state = state, .options = options, .flags = flags};
    enum background_action action = BACKGROUND_UNCHANGED;

    assert(state->lock >= 0);
    assert(options != &state->remembered);

    const int code = apply_options(&start, &action);
    cli_value_destroy(&start.settings);
    replica_buffer_close(&start.environment);
    if (code == 0)
        *ret_action = action;
    return code;
}
