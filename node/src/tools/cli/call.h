/* call: how a command calls a method of the node (docs/reference/api.md) and reads the pages of a listing.
 *
 * Parameters are a list of fields (client/field.h), and answers are trees (value.h). A call frees the tree in *answer, which must be
 * initialized, and stores the new one there, or NULL after a failure. `answer` may be NULL. Except for the bare call, each passes
 * --timeout to the node, unless the parameters have their own "timeout_ms". */
#ifndef CLI_CALL_H
#define CLI_CALL_H

#include "remora/remora.h"
#include "tools/cli/value.h"

struct cli;

/* The parameters of a method that reads a volume, and honors --local. */
#define CLI_VOLUME(cli, name)                                                                                \
    field_group(FIELDS(field_text("name", name), field_bool("local", cli_flag(cli, "local"))))

/* Connects if necessary, calls the method and reports a failure. Returns 0 or an exit code. */
int cli_call_method(struct cli *cli, const char *method, const struct field *params,
                    struct cli_value **answer);
/* The same, and prints the answer: as it is with --json, and otherwise through `print`, which may be NULL. */
int cli_call_print(struct cli *cli, const char *method, const struct field *params,
                   void (*print)(const struct cli *cli, const struct cli_value *answer));
/* For a connected command that handles failures itself. Returns an error of remora.h. */
int cli_call_try(struct cli *cli, const char *method, const struct field *params, struct cli_value **answer);
/* The bare call, for polls and cleanups: it is also made after an interrupt, and never tells the user what it waits for. fd is
 * passed to the node unless it is -1. Returns an error of remora.h. */
int cli_call_bare(struct remora *remora, const char *method, const struct field *params, int fd,
                  struct cli_value **answer);

/* Reports the last failure of a call, and returns the exit code of `error`. about: the thing, or NULL. */
int cli_call_fail(struct cli *cli, int error, const char *about);
/* Whether the node's message for the last failed call names a symbolic link as the cause. */
bool cli_call_blames_link(const struct cli *cli);

/* A listing that takes several calls, on a connected command:
 *
 *     struct cli_pages pages = {.method = "tag.list", .param = "after", .list = "tags", .cursor = "tag"};
 *     while (cli_call_page(cli, &pages, FIELDS(CLI_VOLUME(cli, name))))
 *         CLI_EACH (tag, pages.page, "tags")
 *             puts(cli_value_label(tag, "tag"));
 *     return cli_call_pages_end(cli, &pages);
 */
struct cli_pages {
    const char *method;
    const char *param; /* the parameter that takes the cursor */
    /* The cursor is this key of the last item of the array `list`, and the key "more" says whether a page follows. If list is NULL,
     * it is a key of the page itself, and is missing or empty in the last page. */
    const char *cursor, *list;
    struct cli_value *page; /* the last answer; NULL after a failure */
    size_t n;               /* pages so far */
    int error;              /* of remora.h */
};

/* Reads the next page. Returns false at the end, and after a failure. */
bool cli_call_page(struct cli *cli, struct cli_pages *pages, const struct field *params);
/* Frees the page and reports a failure. Returns 0 or an exit code. */
int cli_call_pages_end(struct cli *cli, struct cli_pages *pages);

#endif
