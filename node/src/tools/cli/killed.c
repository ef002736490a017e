#include "tools/cli/killed.h"

#include "tools/cli/view.h"

#include <string.h>

struct search {
    const struct remora_view *view;
    const char *key;
    struct replica_path_set *paths;
};

static void add_paths(void *context, const struct cli_value *view)
{
    const struct search *search = context;
    const struct replica_id id = cli_value_id(view, "view");
    if (memcmp(id.bytes, search->view->id, sizeof id.bytes) != 0)
        return;

    CLI_EACH (item, view, search->key) {
        const char *text = cli_value_text(item, NULL);
        if (text[0] != '\0')
            (void)replica_path_set_add(search->paths, (struct replica_path){text, strlen(text)});
    }
}

bool cli_killed_list(struct cli *cli, const struct remora_view *view, enum cli_killed_list list,
                     struct replica_path_set *paths)
{
    static const char *const KEYS[] = {[CLI_KILLED_ABANDONED] = "abandoned",
                                       [CLI_KILLED_TORN] = "torn",
                                       [CLI_KILLED_MOVED] = "unfinished_paths",
                                       [CLI_KILLED_REFUSED] = "refused",
                                       [CLI_KILLED_WAITING] = "waiting_removals"};
    struct search search = {.view = view, .key = KEYS[list], .paths = paths};

    return cli_view_each(cli, &(struct cli_view_query){0}, add_paths, &search) == 0;
}

void cli_killed_tell_omitted(const char *place, const struct replica_path_set *paths,
                             const struct replica_path_set *refused)
{
    for (size_t i = 0; i < paths->n; i++) {
        const struct replica_path path = replica_path_set_at(paths, i);
        const char *reason = "its writer was killed during the save";

        if (replica_path_set_covers(refused, refused->n, path))
            reason = "a write to it was refused for lack of space";
        cli_warn("%s: %.*s is not published, because %s", place, (int)path.size, path.text, reason);
    }
}

void cli_killed_tell_undone(struct cli *cli, const struct remora_view *view, const char *place,
                            const struct replica_path_set *waiting)
{
    struct replica_path_set left = {0};
    if (waiting->n == 0)
        return;

    /* The last commit of a mount never publishes such removals. They still wait if there was no such commit, as in a manual mount. */
    if (cli_killed_list(cli, view, CLI_KILLED_WAITING, &left) && left.n == 0) {
        const struct replica_path path = replica_path_set_at(waiting, 0);
        cli_warn(
            "%s: the removal of %.*s%s was undone, because the quota has refused a save; `remora rm` removes "
            "files at once",
            place, (int)path.size, path.text, waiting->n > 1 ? " and other files" : "");
    }
    replica_path_set_close(&left);
}

void cli_killed_tell_commit(const struct cli *cli, const struct remora_commit *commit)
{
    for (size_t i = 0; i < commit->partial_n; i++)
        cli_warn("%s is published as far as it was written, although its save was cut short",
                 commit->partial[i]);
    if (commit->partial_n > 0)
        cli_warn("`remora log VOL PATH` lists the versions of a changed or removed file, and `remora restore "
                 "VOL@COMMIT PATH` brings one back");

    /* A run names them at its end, together with those that earlier commits have set aside. */
    if (cli->args.verb->run == cli_verb_run)
        return;

    for (size_t i = 0; i < commit->omitted_n; i++)
        cli_warn("%s is not published, because its save was cut short", commit->omitted[i]);
}
