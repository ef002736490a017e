#include "tools/cli/view.h"

#include "tools/cli/patience.h"

#include <string.h>

int cli_view_open(struct cli *cli, const char *volume, const char *sub, const char *label, unsigned flags,
                  struct remora_view *ret_view)
{
    int error;
    cli_patience_begin(cli);
    error = remora_view_open(cli->remora, volume, sub, label, flags, ret_view);
    cli_patience_end(cli);
    return error;
}

int cli_view_open_scratch(struct cli *cli, const char *volume, const char *sub, const char *label,
                          struct remora_view *ret_view)
{
    struct cli_value *opened = NULL;
    const struct field *params =
        FIELDS(field_text("volume", volume), field_text("sub", sub), field_text("label", label),
               field_bool("local", cli_flag(cli, "local")), field_bool("scratch", true),
               field_uint("timeout_ms", cli->timeout_ms));

    cli_patience_begin(cli);
    const int error = cli_call_bare(cli->remora, "view.open", params, -1, &opened);
    cli_patience_end(cli);
    if (error != 0)
        return error;

    const struct replica_id id = cli_value_id(opened, "view");
    *ret_view = (struct remora_view){.at = ""};
    memcpy(ret_view->id, id.bytes, sizeof ret_view->id);
    cli_value_destroy(&opened);
    return 0;
}

int cli_view_reload(struct cli *cli, struct remora_reload *ret_reload)
{
    int error;
    cli_patience_begin(cli);
    error = remora_reload(cli->remora, &cli->view, REMORA_RELOAD_QUORUM, NULL, ret_reload);
    cli_patience_end(cli);
    return error;
}

/* Listing */

int cli_view_each(struct cli *cli, const struct cli_view_query *query,
                  void (*visit)(void *context, const struct cli_value *view), void *context)
{
    struct cli_pages pages = {.method = "view.list", .param = "after", .list = "views", .cursor = "view"};
    while (cli_call_page(cli, &pages,
                         FIELDS(field_text("volume", query->volume), field_bool("sizes", query->sizes))))
        CLI_EACH (view, pages.page, "views")
            visit(context, view);
    cli_value_destroy(&pages.page);
    return pages.error;
}

/* Finding one */

struct search {
    struct replica_id id;
    struct cli_view_state state;
    bool is_found;
};

static void compare(void *context, const struct cli_value *view)
{
    struct search *search = context;
    const struct replica_id id = cli_value_id(view, "view");
    if (!replica_id_equal(&id, &search->id))
        return;
    snprintf(search->state.volume, sizeof search->state.volume, "%s", cli_value_label(view, "volume"));
    snprintf(search->state.label, sizeof search->state.label, "%s", cli_value_label(view, "label"));
    search->state.changes = cli_value_number(view, "dirty") + cli_value_bool(view, "pending");
    search->state.is_held = cli_value_bool(view, "held");
    search->state.is_rescued = cli_value_bool(view, "rescued");
    search->is_found = true;
}

int cli_view_find(struct cli *cli, const struct remora_view *view, struct cli_view_state *ret_state)
{
    const struct cli_view_query all = {0}; /* its volume may have another name by now */
    struct search search = {0};
    int error;
    memcpy(search.id.bytes, view->id, sizeof search.id.bytes);
    error = cli_view_each(cli, &all, compare, &search);
    if (error == 0 && !search.is_found)
        error = REPLICA_E_NOTFOUND;
    if (error == 0)
        *ret_state = search.state;
    return error;
}
