/* `rm -r` in a mount can take many commits, and the last one may remove only an empty directory. The history does not say which
 * commits belong together, so a restore points out the likely ones and leaves the choice to the user. */
#include "tools/cli/files/removals.h"

#include "gossip/member.h"
#include "platform/process/quote.h"

#include <string.h>

#define PAGE_ITEMS 1000
#define PAUSE_MS   60000 /* the longest time between two commits of one removal */

/* A walk through the log, from the newest commit. */
struct search {
    const char *path, *removal;
    char node[GOSSIP_NAME_MAX + 1]; /* that removed the directory; "": the walk has not reached that commit */
    uint64_t first_ms;              /* the time of the earliest removal so far */
    uint64_t removed_n;
    bool follows_removal;
    char before[2 * REPLICA_ID_SIZE + 1]; /* the commit before the earliest removal */
};

/* A commit that has left the log counts as having no removals. */
static uint64_t count_removals(struct cli *cli, uint64_t seq, const char *path)
{
    uint64_t n = 0;
    bool has_more = true;
    for (uint64_t from = 0; has_more;) {
        struct cli_value *page = NULL;
        (void)cli_call_try(cli, "volume.changes",
                           FIELDS(CLI_VOLUME(cli, cli->args.words[0]), field_uint("seq", seq),
                                  field_uint("from", from), field_uint("limit", PAGE_ITEMS)),
                           &page);
        CLI_EACH (change, page, "changes")
            n +=
                cli_value_bool(change, "deleted") && cli_path_is_within(cli_value_text(change, "path"), path);
        from += cli_value_count(page, "changes");
        has_more = cli_value_bool(page, "more");
        cli_value_destroy(&page);
    }
    return n;
}

/* Returns whether older commits can matter. */
static bool visit_commit(struct cli *cli, struct search *search, const struct cli_value *commit)
{
    const char *id = cli_value_text(commit, "commit"), *node = cli_value_text(commit, "node");
    const uint64_t time_ms = cli_value_number(commit, "time_ms");
    if (strcmp(id, search->removal) == 0) {
        snprintf(search->node, sizeof search->node, "%s", node);
        search->first_ms = time_ms;
        return true;
    }
    if (search->node[0] == '\0')
        return true;
    if (search->follows_removal)
        snprintf(search->before, sizeof search->before, "%s", id);
    if (time_ms + PAUSE_MS < search->first_ms)
        return false;
    const uint64_t n = strcmp(node, search->node) == 0
                           ? count_removals(cli, cli_value_number(commit, "seq"), search->path)
                           : 0;
    search->removed_n += n;
    search->follows_removal = n > 0;
    search->first_ms = n > 0 ? time_ms : search->first_ms;
    return true;
}

void cli_removals_warn_of_earlier(struct cli *cli, const char *path, const char *removal)
{
    const char *volume = cli->args.words[0];
    struct search search = {.path = path, .removal = removal};
    struct cli_pages pages = {.method = "volume.log", .param = "before", .list = "commits", .cursor = "seq"};
    bool goes_on = true;
    while (goes_on &&
           cli_call_page(cli, &pages, FIELDS(CLI_VOLUME(cli, volume), field_uint("limit", PAGE_ITEMS))))
        CLI_EACH (commit, pages.page, "commits")
            goes_on = goes_on && visit_commit(cli, &search, commit);
    cli_value_destroy(&pages.page);
    if (search.removed_n > 0 && search.before[0] != '\0')
        cli_warn("%s: earlier commits had already removed %llu of its entries; `remora restore %s@%s /%s` "
                 "makes the directory equal to its state before them, which deletes any newer entries",
                 path, (unsigned long long)search.removed_n, volume, search.before,
                 node_quote_path(path).text);
}
