/* The volumes are listed, confirmed, and then freed by their ids. So a volume that someone deletes during the question stays restorable. */
#include "tools/cli/volume/free_deleted.h"

#include "gossip/control.h"
#include "replica/array.h"
#include "replica/plural.h"
#include "tools/cli/output/format.h"
#include "tools/cli/volume/settings.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct deleted {
    char name[GOSSIP_VOLUME_NAME_MAX + 1];
    struct replica_id id;
    uint64_t deleted_ms;
};

struct selection {
    struct deleted *volumes; /* at most GOSSIP_VOLUMES_MAX, as in the registry */
    size_t n, capacity;
};

bool cli_free_deleted_holds_space(const struct cli_value *volume)
{
    return !cli_value_has(volume, "bucket") && !cli_value_has(volume, "origin");
}

static bool is_selected(const struct cli_value *volume, const char *name)
{
    const char *erasure = cli_value_text(cli_value_get(volume, "bucket"), "erasure");
    if (!cli_value_bool(volume, "deleted") || strcmp(erasure, "running") == 0)
        return false;

    /* The other volumes would lose their day for little gain, because their data is evicted anyway. */
    if (name == NULL)
        return cli_free_deleted_holds_space(volume);
    return strcmp(cli_value_text(volume, "name"), name) == 0;
}

/* Errors: NOMEM. */
static int add_volume(struct selection *selection, const struct cli_value *volume)
{
    const int error =
        replica_grow(&selection->volumes, selection->n, &selection->capacity, sizeof *selection->volumes);
    if (error != 0)
        return error;

    struct deleted *added = &selection->volumes[selection->n++];
    snprintf(added->name, sizeof added->name, "%s", cli_value_label(volume, "name"));
    added->id = cli_value_id(volume, "id");
    added->deleted_ms = cli_value_number(volume, "deleted_ms");
    return 0;
}

static int select_volumes(struct cli *cli, const char *name, struct selection *selection)
{
    struct cli_pages pages = {.method = "volume.list", .param = "after", .list = "volumes", .cursor = "name"};
    int error = 0;

    while (error == 0 && cli_call_page(cli, &pages, FIELDS(field_bool("deleted", true))))
        CLI_EACH (volume, pages.page, "volumes")
            if (error == 0 && is_selected(volume, name))
                error = add_volume(selection, volume);

    const int code = cli_call_pages_end(cli, &pages);
    return error != 0 ? cli_no_memory() : code;
}

static int confirm(const struct cli *cli, const struct selection *selection)
{
    assert(selection->n > 0);
    if (cli_flag(cli, "yes"))
        return 0;

    for (size_t i = 0; i < selection->n; i++)
        fprintf(stderr, "%s, deleted %s\n", selection->volumes[i].name,
                CLI_TIME(selection->volumes[i].deleted_ms));
    return cli_confirm(cli, "A freed volume cannot be restored. Free",
                       replica_plural(selection->n, "this volume", "these volumes"));
}

/* A volume that cannot be freed does not keep the others from it. Returns the first exit code that is not 0. */
static int free_volumes(struct cli *cli, const struct selection *selection)
{
    int first = 0;

    for (size_t i = 0; i < selection->n; i++) {
        const struct deleted *volume = &selection->volumes[i];
        const int code =
            cli_call_method(cli, "volume.free_deleted",
                            FIELDS(field_text("name", volume->name), field_id("id", volume->id.bytes)), NULL);

        if (code == 0)
            cli_say(cli, "volume %s is freed; its nodes are deleting its data", volume->name);
        else if (code != CLI_DENIED && code != CLI_FAILED) /* The next call would fail in the same way. */
            return code;
        else if (first == 0)
            first = code;
    }
    return first;
}

static int free_selection(struct cli *cli, const char *name, const struct selection *selection)
{
    if (selection->n == 0 && name != NULL)
        return cli_fail(
            CLI_FAILED,
            "there is no deleted volume \"%s\"; `remora volume list --deleted` marks the deleted ones", name);
    if (selection->n == 0) {
        cli_say(cli, "no deleted volume holds space");
        return 0;
    }

    const int code = confirm(cli, selection);
    return code != 0 ? code : free_volumes(cli, selection);
}

int cli_free_deleted(struct cli *cli, const char *name)
{
    struct selection selection = {0};

    if (cli_flag(cli, "dry-run") || cli_text(cli, "history") != NULL)
        return cli_fail(CLI_REFUSED, "--deleted takes neither --dry-run nor --history; `remora volume info "
                                     "--space` shows what deleted volumes hold");

    int code = cli_connect(cli);
    if (code == 0)
        code = select_volumes(cli, name, &selection);
    if (code == 0)
        code = free_selection(cli, name, &selection);
    if (code == 0)
        cli_print_json(cli, FIELDS(field_uint("freed", selection.n)));

    free(selection.volumes);
    return code;
}
