#include "tools/cli/paths/held.h"

#include "tools/cli/cli.h"

uint64_t cli_held_open(struct cli *cli, const char *path)
{
    struct cli_value *answer = NULL;
    uint64_t handle = 0;
    if (cli->view.at[0] == '\0' &&
        cli_call_try(cli, "fs.hold", FIELDS(field_id("view", cli->view.id), field_text("path", path)),
                     &answer) == 0)
        handle = cli_value_number(answer, "handle");
    cli_value_destroy(&answer);
    return handle;
}

/* After an interrupt, the handle ends with the connection. */
void cli_held_close(struct cli *cli, uint64_t handle)
{
    if (handle != 0)
        (void)cli_call_try(cli, "fs.release", FIELDS(field_uint("handle", handle)), NULL);
}
