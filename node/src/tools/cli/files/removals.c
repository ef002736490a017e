/* `rm -r` in a mount can take many commits, and the last one may remove only an empty directory. The history does not say which
 * commits belong together. A restore takes those of the same node as one removal, back to a pause or to a write in the directory,
 * and undoes the newest first, so that parents precede their entries. It only warns of other recent removals. */
#include "tools/cli/files/removals.h"

#include "gossip/member.h"
#include "platform/process/quote.h"
#include "replica/buffer.h"
#include "replica/plural.h"

#include <string.h>

#define PAGE_ITEMS 1000
#define PAUSE_MS   60000 /* the longest time between two commits of one removal */

/* What one commit did in the directory. */
struct step {
    const struct cli_value *commit;
    uint64_t removed_n;
    bool writes, creates_top, removes_top;
    bool writes_elsewhere;       /* Its removals may be moves. */
    struct replica_buffer trees; /* the subdirectories that were restored whole, each ending in NUL */
};

/* A walk through the log, from the newest commit. */
struct search {
    struct cli *cli;
    const char *path, *removal;
    char node[GOSSIP_NAME_MAX + 1]; /* that removed the directory; "": the walk has not reached that commit */
    uint64_t first_ms;              /* the time of the earliest removal so far */
    uint64_t restored_n, kept_n, omitted_n;
    bool follows_removal, is_interrupted, is_done;
    char before[2 * REPLICA_ID_SIZE + 1]; /* the commit before the earliest removal */
    struct step step;
};

static int restore_directory(struct search *search, const char *path, const char *removal)
{
    struct cli *cli = search->cli;
    struct cli_value *result = NULL;
    const int code = cli_call_method(
        cli, "fs.restore",
        FIELDS(field_id("view", cli->view.id), field_text("path", path), field_text("at", removal)), &result);
    search->restored_n += cli_value_number(result, "count");
    search->kept_n += cli_value_number(result, "kept");
    cli_value_destroy(&result);
    return code;
}

/* Returns the commit of the version that `removal` removed, or "" if that version has been freed. */
static const char *find_removed(const struct cli_value *history, const char *removal)
{
    bool is_older = false;
    CLI_EACH (version, history, "versions") {
        if (is_older && cli_value_bool(version, "gap"))
            break;
        if (is_older && !cli_value_bool(version, "lost") && !cli_value_bool(version, "deleted"))
            return cli_value_text(version, "commit");
        is_older = is_older || strcmp(cli_value_text(version, "commit"), removal) == 0;
    }
    return "";
}

static int restore_file(struct search *search, const char *path, const char *removal)
{
    struct cli *cli = search->cli;
    struct cli_value *history = NULL;
    const int code =
        cli_call_method(cli, "volume.history",
                        FIELDS(CLI_VOLUME(cli, cli->args.words[0]), field_text("path", path)), &history);
    snprintf(cli->view.at, sizeof cli->view.at, "%s", find_removed(history, removal));
    cli_value_destroy(&history);
    if (code != 0)
        return code;
    if (cli->view.at[0] == '\0') {
        cli_warn("%s: the file was not restored, because this node no longer retains it", path);
        return 0;
    }
    const int error = remora_copy(cli->remora, &cli->view, path, path, false);
    cli->view.at[0] = '\0';
    search->restored_n++;
    return error == 0 ? 0 : cli_call_fail(cli, error, path);
}

static bool is_in_restored_tree(const struct step *step, const char *path)
{
    const char *trees = (const char *)step->trees.data;
    for (size_t at = 0; at < step->trees.size; at += strlen(trees + at) + 1)
        if (cli_path_is_within(path, trees + at))
            return true;
    return false;
}

static int undo_change(struct search *search, const struct cli_value *change)
{
    struct step *step = &search->step;
    const char *path = cli_value_text(change, "path"), *removal = cli_value_text(step->commit, "commit");
    const bool was_directory = cli_value_text(change, "kind")[0] != '\0';
    struct remora_entry entry;
    if (!cli_value_bool(change, "deleted") || !cli_path_is_within(path, search->path) ||
        is_in_restored_tree(step, path))
        return 0;
    const int error = remora_stat(search->cli->remora, &search->cli->view, path, &entry);
    const bool merges = error == 0 && was_directory && entry.kind == REMORA_DIRECTORY;
    if (error == 0)
        remora_entry_free(&entry);
    if (error != REPLICA_E_NOTFOUND && !merges) {
        search->kept_n++;
        return error == 0 || error == REPLICA_E_NOTDIR ? 0 : cli_call_fail(search->cli, error, path);
    }
    if (!was_directory)
        return restore_file(search, path, removal);
    if (replica_buffer_append(&step->trees, path, strlen(path) + 1) != 0)
        return cli_no_memory();
    return restore_directory(search, path, removal);
}

/* An update of a directory is not a write, because a removal changes its parent's times. */
static int classify_change(struct search *search, const struct cli_value *change)
{
    struct step *step = &search->step;
    const char *path = cli_value_text(change, "path");
    const bool is_top = strcmp(path, search->path) == 0, is_inside = cli_path_is_within(path, search->path);
    if (cli_value_bool(change, "deleted")) {
        step->removed_n += is_inside;
        step->removes_top |= is_top;
    } else if (!cli_value_bool(change, "replaced") ||
               strcmp(cli_value_text(change, "kind"), "directory") != 0) {
        step->writes |= is_inside;
        step->writes_elsewhere |= !is_inside;
        step->creates_top |= is_top;
    }
    return 0;
}

/* Visits the step's changes. A commit that is pending or has left the log has none. */
static int visit_changes(struct search *search, int (*visit)(struct search *, const struct cli_value *))
{
    struct cli *cli = search->cli;
    bool has_more = true;
    int code = 0;
    for (uint64_t from = 0; code == 0 && has_more;) {
        struct cli_value *page = NULL;
        const int error = cli_call_try(cli, "volume.changes",
                                       FIELDS(CLI_VOLUME(cli, cli->args.words[0]),
                                              field_uint("seq", cli_value_number(search->step.commit, "seq")),
                                              field_uint("from", from), field_uint("limit", PAGE_ITEMS)),
                                       &page);
        if (error != 0 && error != REPLICA_E_NOTFOUND)
            cli_warn("%s: commit %s cannot be read, so entries that it removed may be missing", search->path,
                     cli_value_text(search->step.commit, "commit"));
        CLI_EACH (change, page, "changes")
            if (code == 0)
                code = visit(search, change);
        from += cli_value_count(page, "changes");
        has_more = cli_value_bool(page, "more");
        cli_value_destroy(&page);
    }
    return code;
}

static int visit_commit(struct search *search, const struct cli_value *commit)
{
    const char *id = cli_value_text(commit, "commit"), *node = cli_value_text(commit, "node");
    const uint64_t time_ms = cli_value_number(commit, "time_ms");
    const struct step *step = &search->step;
    if (strcmp(id, search->removal) == 0) {
        snprintf(search->node, sizeof search->node, "%s", node);
        search->first_ms = time_ms;
        return 0;
    }
    if (search->follows_removal)
        snprintf(search->before, sizeof search->before, "%s", id);
    search->is_done = time_ms + PAUSE_MS < search->first_ms;
    if (search->node[0] == '\0' || search->is_done)
        return 0;
    const bool is_same_node = strcmp(node, search->node) == 0;
    search->step = (struct step){.commit = commit};
    (void)visit_changes(search, classify_change);
    search->is_done = step->creates_top || (step->removes_top && is_same_node);
    search->is_interrupted |= step->writes;
    search->follows_removal = step->removed_n > 0 && !step->removes_top && !search->is_done;
    if (!search->follows_removal)
        return 0;
    search->first_ms = time_ms;
    search->is_interrupted |= !is_same_node || step->writes_elsewhere;
    search->omitted_n += search->is_interrupted ? step->removed_n : 0;
    const int code = search->is_interrupted ? 0 : visit_changes(search, undo_change);
    replica_buffer_close(&search->step.trees);
    return code;
}

static void report_restored(const struct search *search)
{
    const char *path = search->path;
    if (search->restored_n > 0)
        cli_say(search->cli,
                "%s: the restore includes %llu %s that node %s removed just before the directory", path,
                (unsigned long long)search->restored_n,
                replica_plural(search->restored_n, "entry", "entries"), search->node);
    if (search->kept_n > 0)
        cli_warn("%s: existing entries were kept (%llu); to replace a file, specify its path", path,
                 (unsigned long long)search->kept_n);
    if (search->follows_removal && !search->is_done)
        cli_warn("%s: this node's log begins during the removal; restore any missing files by name", path);
    else if (search->omitted_n > 0)
        cli_warn("%s: earlier commits had already removed %llu of its entries; `remora restore %s@%s /%s` "
                 "makes the directory equal to its state before them, which deletes any newer entries",
                 path, (unsigned long long)search->omitted_n, search->cli->args.words[0], search->before,
                 node_quote_path(path).text);
}

int cli_removals_undo(struct cli *cli, const char *path, const char *removal)
{
    struct search search = {.cli = cli, .path = path, .removal = removal};
    struct cli_pages pages = {.method = "volume.log", .param = "before", .list = "commits", .cursor = "seq"};
    int code = restore_directory(&search, path, removal);
    search.restored_n = 0; /* The report counts only the entries of earlier commits. */
    while (code == 0 && !search.is_done &&
           cli_call_page(cli, &pages,
                         FIELDS(CLI_VOLUME(cli, cli->args.words[0]), field_uint("limit", PAGE_ITEMS))))
        CLI_EACH (commit, pages.page, "commits")
            if (code == 0 && !search.is_done)
                code = visit_commit(&search, commit);
    const int log_code = cli_call_pages_end(cli, &pages);
    if (code == 0 && log_code == 0)
        report_restored(&search);
    return code != 0 ? code : log_code;
}
