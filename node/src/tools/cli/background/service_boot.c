#include "tools/cli/background/service_boot.h"

#include "tools/cli/background/continuity.h"
#include "tools/cli/background/founding.h"
#include "tools/cli/background/service.h"
#include "tools/cli/background/service_account.h"
#include "tools/cli/background/service_units.h"

#include <string.h>

static int choose_boot_options(const struct background_state *state, struct background_options *options)
{
    const struct background_options none = {.n = 0};

    int code = background_options_merge(options, &state->remembered);
    if (code != 0)
        return code;

    code = background_founding_check(state, options, true);
    if (code != 0)
        return code;

    code = background_continuity_inherit(state, options);
    if (code != 0)
        return code;

    /* As for the image of a node that was in no cluster. Only an operator may begin a new one. */
    if (!background_options_has(options, "data"))
        return cli_fail(
            CLI_REFUSED,
            "this machine has no options in %s; run `remora up --join -` with a token, or `remora up` for "
            "a cluster of its own",
            state->directory);
    return background_continuity_avoid_store(state, &none, options);
}

static int configure_service(struct background_state *state, struct background_options *options)
{
    bool is_changed = false;

    int code = choose_boot_options(state, options);
    if (code != 0)
        return code;

    /* A cache's disk may have been wiped. */
    code = background_service_account_prepare(options, false);
    if (code != 0)
        return code;

    /* systemd applies a reloaded unit to the commands that it has not yet started. */
    code = background_service_units_install(state, options, &is_changed);
    if (code != 0)
        return code;
    return background_state_remember_start(state, options);
}

/* The command that has the lock may be waiting for this very start, and has then applied the rule itself. But
 * it may also be about to do so, on the first boot of an image. */
static int leave_to_command(const struct background_state *state, const char *configured)
{
    if (strcmp(configured, state->machine) == 0)
        return 0;
    return cli_fail(CLI_BUSY, "the service has the options of %s, and another command is still running",
                    configured);
}

int background_service_boot_prepare(const struct cli *cli)
{
    struct background_state state;
    struct background_options options = {.n = 0};

    if (background_service_choose_owner(cli) != BACKGROUND_OF_SERVICE)
        return cli_fail(CLI_REFUSED,
                        "--prepare is for the service of `remora up --system`, which runs it as root");

    int code = background_state_try_lock(&state, BACKGROUND_OF_SERVICE);
    if (code == 0 && state.lock < 0)
        code = leave_to_command(&state, cli_text(cli, "prepare"));
    else if (code == 0)
        code = configure_service(&state, &options);

    background_options_close(&options);
    background_state_close(&state);
    return code;
}
