#include "tools/cli/run/conflicts.h"

#include "tools/cli/files/lost.h"
#include "tools/cli/view.h"

#include <string.h>

struct check {
    const char *volume;
    const struct remora_view *view;
    int code;
};

static void check_view(void *context, const struct cli_value *view)
{
    struct check *check = context;
    const struct replica_id id = cli_value_id(view, "view");
    if (memcmp(id.bytes, check->view->id, sizeof id.bytes) != 0)
        return;

    CLI_EACH (conflict, view, "conflicts") {
        const char *path = cli_value_label(conflict, "path"), *copy = cli_value_label(conflict, "copy");

        /* A local disk would have lost an earlier save too. But it would have both writers' changes in place. */
        if (cli_value_bool(conflict, "in_place"))
            check->code =
                cli_fail(CLI_BUSY,
                         "%s: another writer has changed /%s too, so the volume lacks this run's changes to "
                         "it; they are in /%s. Merge that copy by hand, and let jobs that share a database "
                         "use :shared",
                         check->volume, path, copy);
        else
            cli_warn("%s: another writer has saved /%s later; this run's version is /%s", check->volume, path,
                     copy);
    }
}

int conflicts_check(struct cli *cli, const char *volume, const struct remora_view *view)
{
    struct check check = {.volume = volume, .view = view};
    struct cli_value *report = NULL;

    /* A run may end without a commit, whose answer would have had the conflicts of the background commits. */
    (void)cli_call_bare(cli->remora, "view.report", FIELDS(field_id("view", view->id)), -1, &report);
    cli_lost_tell_answer(cli, volume, report);
    cli_value_destroy(&report);

    (void)cli_view_each(cli, &(struct cli_view_query){0}, check_view, &check);
    return check.code;
}
