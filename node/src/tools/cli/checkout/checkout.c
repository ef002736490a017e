/* remora checkout: a tree of ordinary files for any program that only reads, kept up to date by --follow. */
#include "tools/cli/checkout/generations.h"
#include "tools/cli/get/get.h"
#include "tools/cli/get/tree.h"
#include "tools/cli/mount/pending.h"
#include "tools/cli/output/format.h"
#include "tools/cli/paths/entry.h"
#include "tools/cli/paths/path.h"
#include "tools/cli/view.h"

#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define POLL_MS     1000  /* between two looks for a new commit: each is a round trip to a majority */
#define COLLECT_MS  10000 /* between two looks for old generations that nobody uses any more */
#define PAUSE       5     /* looks until a generation that could not be made is tried again … */
#define PAUSE_MAX   600   /* … twice as many each time, up to this: a try may fill the disk */
#define VOLUME_TEXT 256

struct checkout {
    struct cli *cli;
    char volume[VOLUME_TEXT];
    struct cli_path sub;
    char root[REPLICA_PATH_MAX + 1]; /* where sub led when it was last resolved */
    struct cli_generations generations;
    struct cli_count count; /* of the newest generation */
    unsigned left_out;      /* of it: things that the file system there cannot hold */
    bool troubled;          /* it was said already that following has failed */
    /* after a failure: how many looks to let pass between tries, and how many until the next one; 0: there
     * was none */
    unsigned pause, left;
};

/* One generation */

static bool reuse(void *context, int dir, const char *name, const char *path,
                  const struct remora_entry *entry)
{
    struct checkout *checkout = context;
    const char *below = checkout->root[0] == '\0' ? path : path + strlen(checkout->root) + 1;
    /* Path and stamp identify the bytes of a file without a content ID, but not if the path is a link that has moved. */
    const bool is_identified = entry->content[0] != '\0' || !cli_flag(checkout->cli, "follow-links");
    bool taken = is_identified && cli_generations_take(&checkout->generations, dir, name, below, path, entry);
    if (taken)
        cli_generations_note(&checkout->generations, path, entry);
    return taken;
}

/* One that lacks something is made anew, and complained of, in each generation. */
static void made(void *context, const char *path, const struct remora_entry *entry)
{
    struct checkout *checkout = context;
    cli_generations_note(&checkout->generations, path, entry);
}

static int write_tree(struct checkout *checkout, const struct remora_entry *entry)
{
    struct cli *cli = checkout->cli;
    struct cli_tree tree = {.cli = cli,
                            .from = checkout->root,
                            .shown = checkout->generations.dir,
                            .reuse = reuse,
                            .made = made,
                            .context = checkout,
                            .follows_links = cli_flag(cli, "follow-links"),
                            .updates = checkout->generations.keys_n > 0};
    bool shown = !cli->quiet && isatty(STDERR_FILENO) == 1;
    uint64_t bytes = 0;
    int dir, code = shown ? cli_tree_bytes(&tree, &bytes) : 0;
    cli_progress_begin(&cli->progress, "fetch", bytes, shown);
    if (code == 0)
        code = cli_get_fetch(cli, checkout->root, true);
    if (code == 0)
        code = cli_generations_begin(&checkout->generations, &dir);
    if (code != 0)
        return code;
    cli_restore_init(&tree.restore, cli);
    tree.restore.hardlink = cli_flag(cli, "hardlink");
    remora_set_linkable(cli->remora, tree.restore.hardlink);
    cli_progress_begin(&cli->progress, "checkout", bytes, shown);
    code = cli_tree_write(&tree, dir, entry);
    close(dir);
    cli_progress_hide(&cli->progress);
    checkout->count = tree.count;
    checkout->left_out = tree.restore.left_out;
    if (code == 0)
        code = cli_generations_switch(&checkout->generations);
    if (code != 0)
        cli_generations_abandon(&checkout->generations);
    return code;
}

static void tell(const struct checkout *checkout)
{
    const struct cli *cli = checkout->cli;
    char count[CLI_COUNT_TEXT];
    cli_format_count(&checkout->count, count);
    cli_say(cli, "%s is generation %llu: %s", checkout->generations.dir,
            (unsigned long long)checkout->generations.current, count);
    cli_print_json(cli,
                   FIELDS(field_text("dir", checkout->generations.dir),
                          field_uint("generation", checkout->generations.current),
                          CLI_COUNT_FIELDS(&checkout->count), field_uint("left_out", checkout->left_out)));
    fflush(stdout); /* --follow goes on */
}

/* The directory that is checked out. 0 or an exit code. */
static int find_root(struct checkout *checkout, struct remora_entry *ret_entry)
{
    int code = cli_entry_resolve(checkout->cli, checkout->sub.text, ret_entry);
    if (code != 0)
        return code;
    snprintf(checkout->root, sizeof checkout->root, "%s", ret_entry->path);
    if (ret_entry->kind == REMORA_DIRECTORY)
        return 0;
    remora_entry_free(ret_entry);
    return cli_fail(CLI_REFUSED, "%s is not a directory; use `remora get`", checkout->sub.text);
}

static int make_generation(struct checkout *checkout)
{
    struct remora_entry entry;
    int code = find_root(checkout, &entry);
    if (code != 0)
        return code;
    code = write_tree(checkout, &entry);
    remora_entry_free(&entry);
    if (code == 0) {
        tell(checkout);
        cli_generations_collect(&checkout->generations);
    }
    return code;
}

/* Following */

/* Whether a symbolic link on the way to the directory has changed. */
static bool has_moved(const struct checkout *checkout)
{
    struct remora_entry entry;
    bool moved;
    if (remora_resolve(checkout->cli->remora, &checkout->cli->view, checkout->sub.text, &entry) != 0)
        return strcmp(checkout->root, checkout->sub.text) != 0;
    moved = strcmp(entry.path, checkout->root) != 0;
    remora_entry_free(&entry);
    return moved;
}

static bool concerns(const struct checkout *checkout, const struct remora_reload *reload)
{
    /* With -L, the tree may include files from anywhere in the volume. */
    if (reload->more || cli_flag(checkout->cli, "follow-links") || has_moved(checkout))
        return true;
    for (size_t i = 0; i < reload->changed_n; i++) {
        struct cli_path path;
        if (replica_path_canonicalize(reload->changed[i], strlen(reload->changed[i]), path.text,
                                      &path.size) != 0 ||
            cli_path_is_within(path.text, checkout->root) || cli_path_is_within(checkout->root, path.text))
            return true;
    }
    return false;
}

/* Whether the directory is in the volume now. Somebody who replaces it may remove it in one commit and make
 * it anew in the next; then the tree here stays as it is. Says so. */
static bool is_there(struct checkout *checkout)
{
    struct remora_entry entry;
    const int error = remora_resolve(checkout->cli->remora, &checkout->cli->view, checkout->sub.text, &entry);
    if (error == 0)
        remora_entry_free(&entry);
    if (error != REPLICA_E_NOTFOUND && error != REPLICA_E_NOTDIR && error != REPLICA_E_INVALID)
        return true; /* the next step meets any other error again and reports it */
    if (cli_call_blames_link(checkout->cli))
        cli_warn("%s was not updated: %s", checkout->generations.dir, remora_error(checkout->cli->remora));
    else
        cli_warn("%s was not updated: /%s was removed from the volume", checkout->generations.dir,
                 checkout->sub.text);
    return false;
}

/* The view has moved to a new commit. If the generation cannot be made now, it must be tried again without
 * news: no later reload reports this commit again. */
static int follow_view(struct checkout *checkout)
{
    int code = is_there(checkout) ? make_generation(checkout) : 0;
    unsigned pause = checkout->pause == 0 ? PAUSE : 2 * checkout->pause;
    checkout->pause = code == 0 ? 0 : pause < PAUSE_MAX ? pause : PAUSE_MAX;
    checkout->left = checkout->pause;
    return code;
}

/* While the node or a majority is away the tree stays as it is; that is said once. */
static void trouble(struct checkout *checkout)
{
    if (!checkout->troubled)
        cli_warn("%s was not updated: %s", checkout->generations.dir, remora_error(checkout->cli->remora));
    checkout->troubled = true;
    cli_disconnect(checkout->cli);
}

/* A node that has been restarted knows nothing of our private view. 0, or an exit code that ends the
 * following. */
static int reconnect(struct checkout *checkout)
{
    struct cli *cli = checkout->cli;
    char *message = NULL;
    int error = remora_connect(cli_text(cli, "socket"), 0, &cli->remora, &message);
    if (error != 0 && !checkout->troubled)
        cli_warn("%s was not updated: %s", checkout->generations.dir,
                 message != NULL ? message : replica_error_text(error));
    if (error != 0)
        checkout->troubled = true;
    free(message);
    if (error != 0)
        return 0;
    cli_connect_prepare(cli);
    error = cli_view_open(cli, checkout->volume, NULL, NULL, REMORA_READ_ONLY, &cli->view);
    if (error == REPLICA_E_NOTFOUND || error == REPLICA_E_DENIED)
        return cli_call_fail(cli, error, NULL);
    if (error != 0) {
        trouble(checkout);
        return 0;
    }
    checkout->troubled = false;
    return follow_view(checkout);
}

static int follow_step(struct checkout *checkout)
{
    struct remora_reload reload;
    int code = 0, error;
    if (checkout->cli->remora == NULL)
        return reconnect(checkout);
    error = cli_view_reload(checkout->cli, &reload);
    if (error == REPLICA_E_CANCELLED)
        return 0;
    if (error == REPLICA_E_DELETED || error == REPLICA_E_DENIED)
        return cli_call_fail(checkout->cli, error, checkout->volume);
    if (error != 0) {
        trouble(checkout);
        return 0;
    }
    checkout->troubled = false;
    if ((reload.before != reload.after && concerns(checkout, &reload)) ||
        (checkout->pause > 0 && --checkout->left == 0))
        code = follow_view(checkout);
    remora_reload_free(&reload);
    return code;
}

/* Until a signal, or what no waiting mends. A generation that could not be made (a full disk, a holder that is
 * away) is tried again at the next commit, or after a pause. */
static int follow(struct checkout *checkout)
{
    unsigned since_collection_ms = 0;
    while (!cli_interrupted()) {
        int code = follow_step(checkout);
        if (code == CLI_DENIED || code == CLI_REFUSED || code == CLI_FAILED)
            return code;
        if (cli_interrupted())
            break;
        poll(NULL, 0, POLL_MS);
        since_collection_ms += POLL_MS;
        if (since_collection_ms >= COLLECT_MS) {
            cli_generations_collect(&checkout->generations);
            since_collection_ms = 0;
        }
    }
    return cli_terminated() ? CLI_DONE : CLI_INTERRUPTED;
}

int cli_verb_checkout(struct cli *cli)
{
    struct checkout checkout = {.cli = cli};
    struct remora_entry root;
    const char *sub;
    int code;
    if (cli_path_split(cli->args.words[0], checkout.volume, sizeof checkout.volume, &sub) != 0)
        return cli_fail(CLI_REFUSED, "%s: the volume name is too long", cli->args.words[0]);
    code = cli_path_check_target("checkout", cli->args.words[0], cli->args.words[1]);
    if (code == 0)
        code = cli_path(sub, &checkout.sub);
    if (code == 0)
        code = cli_connect_view(cli, checkout.volume, REMORA_READ_ONLY);
    if (code == 0)
        cli_pending_mention(cli, checkout.volume, checkout.sub.text, NULL);
    if (code == 0)
        code = find_root(&checkout, &root);
    if (code != 0) /* before anything is made beside DIR */
        return code;
    remora_entry_free(&root);
    code = cli_generations_open(cli->args.words[1], &checkout.generations);
    if (code == 0)
        code = make_generation(&checkout);
    if (code == 0 && cli_flag(cli, "follow"))
        code = follow(&checkout);
    else if (code == 0 && checkout.left_out > 0)
        code = CLI_FAILED;
    cli_generations_close(&checkout.generations);
    return code;
}
