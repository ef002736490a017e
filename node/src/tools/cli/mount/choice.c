#include "tools/cli/mount/choice.h"

#include "fs/mount/mount.h"
#include "platform/process/quote.h"
#include "replica/plural.h"
#include "tools/cli/mount/mount.h"

#include <string.h>
#include <unistd.h>

/* Views that fit */
struct group {
    size_t n;
    struct remora_view view; /* the last one of them, and … */
    char label[CLI_VIEW_TEXT];
    char commands[CLI_MESSAGE_MAX]; /* … how each is chosen */
};

struct choice {
    const struct cli *cli;
    const char *label; /* NULL: any */
    struct cli_value *mounts;
    struct group used, unused;
    size_t kept_n; /* views of killed programs, which need their label */
};

/* By its path, or by its view */

static int choose_mounted(struct cli *cli, const char *path, char ret_label[CLI_VIEW_TEXT])
{
    char text[CLI_MESSAGE_MAX];
    struct remora_entry root;
    struct replica_id id;
    const char *rest;
    size_t n = cli_path_after_volume(path, &rest);
    int code, error;
    if (n > 0 && path[n] == ':' && access(path, F_OK) != 0)
        return cli_fail(CLI_FAILED,
                        "%s: this command applies to the whole view, not to a path; run: remora %s %.*s",
                        path, cli->args.verb->name, (int)n, path);
    code = cli_mount_probe(path, cli->timeout_ms, &id, text, sizeof text);
    code = code == 0 ? cli_connect(cli) : cli_fail(code, "%s", text);
    if (code != 0)
        return code;
    memcpy(cli->view.id, id.bytes, sizeof cli->view.id);
    if (ret_label != NULL)
        ret_label[0] = '\0'; /* the path says it all */
    error = remora_stat(cli->remora, &cli->view, "/", &root);
    if (error == REMORA_E_NOTFOUND) /* every view has a root */
        return cli_fail(CLI_FAILED,
                        "%s: this node has nothing mounted there; if another node serves the mount, select "
                        "that node with --socket",
                        path);
    if (error != 0) /* A view that has lost its snapshot can still be reloaded and committed. */
        return error == REMORA_E_STALE ? 0 : cli_call_fail(cli, error, path);
    remora_entry_free(&root);
    return 0;
}

/* Whether a directory here is called so, and has a volume mounted. */
static bool is_mounted(const struct cli *cli, const char *name)
{
    char text[CLI_MESSAGE_MAX];
    struct replica_id view;
    return cli_mount_probe(name, cli->timeout_ms, &view, text, sizeof text) == 0;
}

/* By its volume */

/* Returns the path at which a view is mounted, or NULL. */
static const char *find_mount(const struct choice *choice, const struct cli_value *view)
{
    CLI_EACH (mount, choice->mounts, "mounts")
        if (strcmp(cli_value_label(mount, "view"), cli_value_label(view, "view")) == 0)
            return cli_value_text(mount, "path");
    return NULL;
}

static bool is_discard(const struct choice *choice)
{
    return strcmp(choice->cli->args.verb->name, "discard") == 0;
}

/* path: where it is mounted for all programs; NULL: nowhere. */
static void add_command(const struct choice *choice, struct group *group, const char *path, const char *label,
                        uint64_t changes)
{
    const char *verb = choice->cli->args.verb->name, *volume = choice->cli->args.words[0];
    size_t at = strlen(group->commands), size = sizeof group->commands - at;
    const char *gap = at > 0 ? ", " : "";
    if (path != NULL && is_discard(choice)) /* A mounted view cannot be discarded. */
        snprintf(group->commands + at, size,
                 "%s`remora umount %s` and then `remora discard %s --label \"%s\"`", gap,
                 node_quote_path(path).text, volume, label);
    else if (path != NULL)
        snprintf(group->commands + at, size, "%s`remora %s %s`", gap, verb, node_quote_path(path).text);
    else
        snprintf(group->commands + at, size, "%s`remora %s %s --label \"%s\"`", gap, verb, volume, label);
    at = strlen(group->commands);
    if (changes > 0)
        snprintf(group->commands + at, sizeof group->commands - at, " (%llu %s changed)",
                 (unsigned long long)changes, replica_plural(changes, "path", "paths"));
}

static void consider(void *context, const struct cli_value *item)
{
    struct choice *choice = context;
    const uint64_t changes = cli_value_number(item, "dirty") + cli_value_bool(item, "pending");
    const char *label = cli_value_text(item, "label"), *path = find_mount(choice, item);
    const struct replica_id id = cli_value_id(item, "view");
    struct group *group;
    /* A view without a label belongs to the connection that opened it. */
    if (label[0] == '\0' || (choice->label != NULL && strcmp(label, choice->label) != 0))
        return;
    /* `remora commit VOL` must not publish half of an import, or what a killed program has left. */
    if (choice->label == NULL && !is_discard(choice) &&
        (strncmp(label, CLI_VIEW_IMPORT_LABEL, strlen(CLI_VIEW_IMPORT_LABEL)) == 0 ||
         cli_value_bool(item, "kept"))) {
        choice->kept_n += cli_value_bool(item, "kept") && changes > 0;
        return;
    }
    /* Without --label, the name of a rescued copy means the copy itself, which is the only read-only view there. */
    if (choice->label == NULL && cli_value_bool(item, "rescued") && !cli_value_bool(item, "read_only"))
        return;
    if (choice->label == NULL && is_discard(choice) && changes == 0 && cli_value_bool(item, "read_only") &&
        !cli_value_bool(item, "rescued"))
        return;
    group = path != NULL || changes > 0 ? &choice->used : &choice->unused;
    /* What `remora run` mounts is seen by its program only. */
    add_command(choice, group, strncmp(label, NODE_MOUNT_LABEL, strlen(NODE_MOUNT_LABEL)) == 0 ? path : NULL,
                label, changes);
    memcpy(group->view.id, id.bytes, sizeof group->view.id);
    snprintf(group->label, sizeof group->label, "%s", label);
    group->n++;
}

/* The node finds no deleted volume by its name, but lists its views under that name. Once it has forgotten the volume, they have only
 * their labels. */
static void consider_if_named(void *context, const struct cli_value *item)
{
    const struct choice *choice = context;
    const char *volume = cli_value_text(item, "volume");
    if (strcmp(volume, choice->cli->args.words[0]) == 0 || (volume[0] == '\0' && choice->label != NULL))
        consider(context, item);
}

/* error: that of the search by name, which has found no view. */
static int look_for_deleted(struct cli *cli, struct choice *choice, int error)
{
    const struct cli_view_query all = {0}, named = {.volume = cli->args.words[0]};
    const int other = cli_view_each(cli, &all, consider_if_named, choice);
    if (other != 0 || error == 0 || choice->used.n + choice->unused.n > 0)
        return other;
    return cli_view_each(cli, &named, consider, choice); /* for the node's message */
}

static int take(struct cli *cli, const struct choice *choice, const char *volume,
                char ret_label[CLI_VIEW_TEXT])
{
    const struct group *group = choice->used.n > 0 ? &choice->used : &choice->unused;
    if (choice->kept_n > 0 && strcmp(cli->args.verb->name, "commit") == 0)
        cli_warn("the changes of %zu %s that ended without a commit stay unpublished; `remora discard` lists "
                 "them, and --label selects one",
                 choice->kept_n, replica_plural(choice->kept_n, "program", "programs"));
    if (group->n == 0)
        return cli_fail(CLI_FAILED,
                        "volume %s has no mount, and no view%s%s that other programs can use, on this node; "
                        "put, mkdir, mv, rm and cp "
                        "commit automatically",
                        volume, choice->label != NULL ? " with the label " : "",
                        choice->label != NULL ? choice->label : "");
    if (group->n > 1)
        return cli_fail(CLI_REFUSED, "several views of %s match; choose one: %s", volume, group->commands);
    cli->view = group->view;
    if (ret_label != NULL)
        memcpy(ret_label, group->label, sizeof group->label);
    return 0;
}

int cli_choice_view(struct cli *cli, const char *word, char ret_label[CLI_VIEW_TEXT])
{
    const struct cli_view_query query = {.volume = word};
    struct choice choice = {.cli = cli, .label = cli_text(cli, "label")};
    int code, error;
    if (cli_mount_is_path(word))
        return choose_mounted(cli, word, ret_label);
    code = cli_connect(cli);
    if (code != 0)
        return code;
    error = cli_call_try(cli, "mount.list", NULL, &choice.mounts);
    if (error == 0)
        error = cli_view_each(cli, &query, consider, &choice);
    if (is_discard(&choice) && (error == 0 || error == REMORA_E_NOTFOUND) &&
        choice.used.n + choice.unused.n == 0)
        error = look_for_deleted(cli, &choice, error);
    cli_value_destroy(&choice.mounts);
    if (error == REMORA_E_NOTFOUND && is_mounted(cli, word))
        return choose_mounted(cli, word, ret_label);
    return error == 0 ? take(cli, &choice, word, ret_label) : cli_call_fail(cli, error, NULL);
}
