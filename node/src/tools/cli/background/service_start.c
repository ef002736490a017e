#include "tools/cli/background/service_start.h"

#include "client/socket_path.h"
#include "tools/cli/background/process.h"
#include "tools/cli/background/service.h"
#include "tools/cli/background/service_account.h"
#include "tools/cli/background/service_host.h"
#include "tools/cli/background/service_programs.h"
#include "tools/cli/background/service_units.h"
#include "tools/cli/background/stop.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Starting */

/* The node prints the cause as its last line, and its exit codes have the same meanings as those of commands. */
static int explain_failed_start(void)
{
    struct replica_buffer status = {0}, line = {0};
    int code = CLI_FAILED;

    if (background_service_host_ask(
            COMMAND("systemctl", "show", "--property=ExecMainStatus", "--value", BACKGROUND_SERVICE_UNIT),
            &status))
        code = (int)strtol((const char *)status.data, NULL, 10);
    if (code <= CLI_DONE || code > CLI_DENIED)
        code = CLI_FAILED;

    /* The journal may not have written that line yet. */
    (void)background_service_host_ask(COMMAND("journalctl", "--sync"), &line);
    replica_buffer_clear(&line);
    if (background_service_host_ask(
            COMMAND("journalctl", "--quiet", "--boot", "--identifier=remora", "--lines=1", "--output=cat"),
            &line) &&
        line.size > 0)
        cli_fail(code, "%.*s", (int)line.size - 1, (const char *)line.data);

    replica_buffer_close(&status);
    replica_buffer_close(&line);
    return cli_fail(code, "the service did not start; see `" BACKGROUND_SERVICE_LOG "`");
}

/* The unit's restart keeps the mounts. It returns once the node's API answers. */
static int restart_unit(struct cli *cli, pid_t *ret_pid)
{
    struct replica_buffer output = {0};

    cli_disconnect(cli);
    const bool has_started =
        background_service_host_ask(COMMAND("systemctl", "restart", BACKGROUND_SERVICE_UNIT), &output);
    replica_buffer_close(&output);
    if (!has_started && cli_interrupted())
        return cli_fail(CLI_INTERRUPTED, "interrupted");

    const pid_t pid = has_started ? background_service_find_node() : 0;
    if (pid == 0)
        return explain_failed_start();

    *ret_pid = pid;
    return 0;
}

static int launch_service(const struct background_service_start *start, enum background_action action)
{
    struct background_wait wait = start->wait;

    int code = action == BACKGROUND_UNCHANGED ? 0 : restart_unit(start->cli, &wait.pid);
    if (code != 0)
        return code;

    if (!background_process_is_current(wait.pid, start->options))
        return cli_fail(CLI_FAILED,
                        "another drop-in replaces the service's ExecStart, so the node lacks these "
                        "options; `systemctl cat remora` shows it");

    code = background_ready_await(start->cli, start->state, &wait);
    if (code != 0)
        return code;
    return background_state_remember_start(start->state, start->options);
}

/* Failing */

static void stop_unit(struct cli *cli)
{
    cli_disconnect(cli);
    (void)background_service_host_run(COMMAND("systemctl", "stop", BACKGROUND_SERVICE_UNIT));
}

/* A machine that has not joined must not look as if it had a node. */
static void undo_installation(const struct background_service_start *start)
{
    pid_t pid;

    /* The operator has configured the package's service by hand. */
    if (start->wait.pid != 0) {
        if (background_service_units_remove() == 0)
            (void)restart_unit(start->cli, &pid);
        return;
    }

    cli_disconnect(start->cli);
    if (background_service_remove() == 0)
        cli_warn("the service was not installed");
}

/* Programs are waiting in the mounts, so a mistaken option must not leave the machine without its node. */
static void restore_options(const struct background_service_start *start)
{
    const struct background_options *remembered = &start->state->remembered;
    bool is_changed = false;
    pid_t pid;

    /* With the same options, the node may only be slow, and systemd keeps trying. */
    if (background_options_equal(remembered, start->options))
        return;

    /* Mounts are left in place only if a node will take them over. */
    if (start->wait.pid == 0 || !start->keeps_store)
        stop_unit(start->cli);

    /* The image of a storage node has no options of its own, and the next boot refuses it again. */
    if (remembered->n == 0 || background_service_units_install(start->state, remembered, &is_changed) != 0)
        return;
    if (start->wait.pid != 0 && restart_unit(start->cli, &pid) == 0)
        cli_warn("the node is running with its previous options again");
}

/* Succeeding */

/* Otherwise a later installation would take over options that are outdated by then. */
static void forget_adopted_options(void)
{
    struct background_state own;

    if (background_state_read(&own, BACKGROUND_OF_USER) == 0)
        (void)unlink(background_state_path(&own, BACKGROUND_OPTIONS_FILE).text);
    background_state_close(&own);
}

static int complete_installation(bool has_old_helper)
{
    int code =
        background_service_host_run(COMMAND("systemctl", "enable", "--quiet", BACKGROUND_SERVICE_UNIT));
    if (code != 0 || !has_old_helper)
        return code;

    /* Only now, because the node and the helper each hold the mounts while the other restarts. */
    return background_service_host_run(COMMAND("systemctl", "try-restart", BACKGROUND_SERVICE_HELPER_UNIT));
}

/* The whole */

static int prepare_machine(const struct background_service_start *start, bool *has_new_programs)
{
    int code = background_service_account_check(start->options);
    if (code != 0)
        return code;

    /* Since the service was removed, root's own node may have used the store. */
    code = background_service_account_prepare(start->options,
                                              !socket_path_has_service() && start->wait.pid == 0);
    if (code != 0)
        return code;

    code = background_service_programs_install(has_new_programs);
    if (code != 0 || start->wait.pid == 0 || start->keeps_store)
        return code;

    /* Mounts cannot move to another store. */
    return background_stop(start->cli, start->wait.pid, NULL, false);
}

int background_service_start(const struct background_service_start *start, enum background_action *action)
{
    const bool was_installed = socket_path_has_service();
    bool has_new_programs = false, has_new_units = false;

    assert(start->state->is_service);
    assert(start->state->lock >= 0);

    cli_catch_interrupts();
    int code = prepare_machine(start, &has_new_programs);
    if (code != 0)
        return code;

    code = background_service_units_install(start->state, start->options, &has_new_units);
    if (*action == BACKGROUND_UNCHANGED && (has_new_programs || has_new_units))
        *action = BACKGROUND_RESTARTED;
    if (code == 0)
        code = launch_service(start, *action);

    if (code != 0 && was_installed)
        restore_options(start);
    else if (code != 0)
        undo_installation(start);
    if (code != 0)
        return code;

    if (!was_installed)
        forget_adopted_options();
    return complete_installation(has_new_programs && (was_installed || start->wait.pid != 0));
}
