/* view: the views of the node, as verbs open, reload and look for them. What may wait for a majority is patient
 * (cli/patience.h). Errors, where nothing else is said, are those of remora.h. */
#ifndef CLI_VIEW_H
#define CLI_VIEW_H

#include "tools/cli/cli.h"

/* As remora_view_open and remora_reload do it; the latter for cli->view. */
int cli_view_open(struct cli *cli, const char *volume, const char *sub, const char *label, unsigned flags,
                  struct remora_view *ret_view);
int cli_view_reload(struct cli *cli, struct remora_reload *ret_reload);
/* Opens a view for a scratch mount. It honors --local. */
int cli_view_open_scratch(struct cli *cli, const char *volume, const char *sub, const char *label,
                          struct remora_view *ret_view);

struct cli_view_query {
    const char *volume; /* NULL: the views of all volumes */
    bool sizes;         /* also how much was written in each, which takes the node longer */
};
/* Calls visit for each view that the node tells of (docs/reference/api.md, "view.list"), however many answers that takes. */
int cli_view_each(struct cli *cli, const struct cli_view_query *query,
                  void (*visit)(void *context, const struct cli_value *view), void *context);

/* How the labels of the views of `remora import` begin. */
#define CLI_VIEW_IMPORT_LABEL "import:"

#define CLI_VIEW_TEXT 256
struct cli_view_state {
    char volume[CLI_VIEW_TEXT]; /* its name by now */
    char label[CLI_VIEW_TEXT];  /* "": it is private */
    uint64_t changes;           /* that are not committed; a commit that is under way counts as one */
    bool is_held;
    bool is_rescued; /* The cluster has lost its volume, and `volume` names the rescued copy. */
};
/* Errors: also NOTFOUND: the node does not tell of that view. */
int cli_view_find(struct cli *cli, const struct remora_view *view, struct cli_view_state *ret_state);

#endif
