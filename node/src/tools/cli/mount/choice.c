#include "tools/cli/mount/choice.h"

#include "fs/mount/mount.h"
#include "replica/plural.h"
#include "tools/cli/mount/mount.h"
#include "tools/cli/patience.h"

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
    struct cli_result mounts;
    struct group used, unused;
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
    if (error != 0)
        return cli_call_fail(cli, error, path);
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

static bool read_view(const struct replica_pack_reader *map, struct replica_id *ret_view)
{
    struct replica_pack_reader value;
    return cli_result_find(map, "view", &value) && replica_pack_read_id(&value, ret_view) == 0;
}

/* Where a view is mounted, if it is. */
static bool find_mount(const struct choice *choice, const struct replica_id *view,
                       char ret_path[CLI_VIEW_TEXT])
{
    struct replica_pack_reader map, mounts;
    struct replica_id id;
    cli_result_reader(&choice->mounts, &map);
    for (size_t n = cli_result_array(&map, "mounts", &mounts); n > 0; n--) {
        const struct replica_pack_reader mount = mounts;
        replica_pack_skip(&mounts);
        if (!read_view(&mount, &id) || !replica_id_equal(&id, view))
            continue;
        cli_result_text(&mount, "path", ret_path, CLI_VIEW_TEXT);
        return true;
    }
    return false;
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
                 "%s`remora umount %s` and then `remora discard %s --label \"%s\"`", gap, path, volume,
                 label);
    else if (path != NULL)
        snprintf(group->commands + at, size, "%s`remora %s %s`", gap, verb, path);
    else
        snprintf(group->commands + at, size, "%s`remora %s %s --label \"%s\"`", gap, verb, volume, label);
    at = strlen(group->commands);
    if (changes > 0)
        snprintf(group->commands + at, sizeof group->commands - at, " (%llu %s changed)",
                 (unsigned long long)changes, replica_plural(changes, "path", "paths"));
}

static void consider(void *context, const struct replica_pack_reader *item)
{
    struct choice *choice = context;
    const uint64_t changes = cli_result_number(item, "dirty") + cli_result_bool(item, "pending");
    char label[CLI_VIEW_TEXT], path[CLI_VIEW_TEXT];
    struct replica_id id;
    struct group *group;
    bool is_shown;
    cli_result_text(item, "label", label, sizeof label);
    /* A view without a label belongs to the connection that opened it. */
    if (label[0] == '\0' || (choice->label != NULL && strcmp(label, choice->label) != 0) ||
        !read_view(item, &id))
        return;
    /* `remora commit VOL` must not publish half of an import. */
    if (choice->label == NULL && !is_discard(choice) &&
        strncmp(label, CLI_VIEW_IMPORT_LABEL, strlen(CLI_VIEW_IMPORT_LABEL)) == 0)
        return;
    /* Without --label, the name of a rescued copy means the copy itself, which is the only read-only view there. */
    if (choice->label == NULL && cli_result_bool(item, "rescued") && !cli_result_bool(item, "read_only"))
        return;
    if (choice->label == NULL && is_discard(choice) && changes == 0 && cli_result_bool(item, "read_only") &&
        !cli_result_bool(item, "rescued"))
        return;
    is_shown = find_mount(choice, &id, path);
    group = is_shown || changes > 0 ? &choice->used : &choice->unused;
    /* What `remora run` mounts is seen by its program only. */
    add_command(choice, group,
                is_shown && strncmp(label, NODE_MOUNT_LABEL, strlen(NODE_MOUNT_LABEL)) == 0 ? path : NULL,
                label, changes);
    memcpy(group->view.id, id.bytes, sizeof group->view.id);
    memcpy(group->label, label, sizeof label);
    group->n++;
}

/* A node of a version before mounts has none. An error of remora.h. */
static int list_mounts(struct cli *cli, struct cli_result *ret_mounts)
{
    struct replica_buffer params;
    int error;
    replica_buffer_init(&params);
    replica_pack_map(&params, 0);
    error = remora_call(cli->remora, "mount.list", params.data, params.size, NULL, 0, &ret_mounts->data,
                        &ret_mounts->size, NULL, NULL);
    replica_buffer_close(&params);
    return error == REPLICA_E_INVALID ? 0 : error;
}

static int take(struct cli *cli, const struct choice *choice, const char *volume,
                char ret_label[CLI_VIEW_TEXT])
{
    const struct group *group = choice->used.n > 0 ? &choice->used : &choice->unused;
    if (group->n == 0)
        return cli_fail(CLI_FAILED,
                        "volume %s has no mount or shared view%s%s on this node; put, mkdir, mv, rm and cp "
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
    cli_patience_begin(cli);
    error = list_mounts(cli, &choice.mounts);
    if (error == 0)
        error = cli_view_each(cli->remora, &query, consider, &choice);
    cli_patience_end(cli);
    cli_result_close(&choice.mounts);
    if (error == REMORA_E_NOTFOUND && is_mounted(cli, word))
        return choose_mounted(cli, word, ret_label);
    return error == 0 ? take(cli, &choice, word, ret_label) : cli_call_fail(cli, error, NULL);
}
