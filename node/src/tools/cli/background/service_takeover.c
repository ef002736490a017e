#include "tools/cli/background/service_takeover.h"

#include "client/socket_path.h"
#include "platform/config/settings.h"
#include "platform/process/quote.h"
#include "tools/cli/background/account.h"
#include "tools/cli/background/given.h"
#include "tools/cli/background/process.h"
#include "tools/cli/background/release.h"
#include "tools/cli/background/service.h"
#include "tools/cli/background/service_account.h"
#include "tools/cli/background/service_host.h"
#include "tools/cli/background/service_move.h"
#include "tools/cli/background/store.h"
#include "tools/cli/background/tokens.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

struct takeover {
    struct cli *cli;
    struct background_state *state; /* of the service */
    struct background_options given, options;
    struct background_options earlier; /* of a service that was removed */

    /* The user's node. All of this is the user's input, and was read with the user's permissions. */
    struct background_account account;
    struct background_state theirs;
    char store[PATH_MAX];
    int store_lock; /* or -1 */
    struct replica_buffer key, tokens;
};

/* The user's node */

static int refuse_running_node(const struct takeover *takeover)
{
    return cli_fail(
        CLI_BUSY,
        "the node of %s is running; stop it with `remora down` as that user, and repeat this command",
        takeover->account.name);
}

/* The lock also keeps out a node that `up` has not started. */
static int lock_store(struct takeover *takeover, const char *data)
{
    char path[PATH_MAX + sizeof "/LOCK"];

    if (!background_store_exists(data) || realpath(data, takeover->store) == NULL)
        return cli_fail(CLI_REFUSED, "the node of %s has no data in %s; is its disk mounted?",
                        takeover->account.name, data);

    snprintf(path, sizeof path, "%s/LOCK", takeover->store);
    takeover->store_lock = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (takeover->store_lock >= 0 && flock(takeover->store_lock, LOCK_EX | LOCK_NB) == 0)
        return 0;
    if (errno == EWOULDBLOCK)
        return refuse_running_node(takeover);
    return cli_fail(cli_exit_of_errno(errno), "cannot lock %s: %s", path, strerror(errno));
}

static int read_secrets(struct takeover *takeover)
{
    const char *key = background_options_get(&takeover->theirs.remembered, "key");
    const struct background_path tokens = background_state_path(&takeover->theirs, BACKGROUND_TOKENS_FILE);

    if (key != NULL && !background_service_host_read(key, &takeover->key))
        return cli_fail(cli_exit_of_errno(errno), "cannot read %s: %s", key, strerror(errno));
    if (!background_service_host_read(tokens.text, &takeover->tokens) && errno != ENOENT)
        return cli_fail(cli_exit_of_errno(errno), "cannot read %s: %s", tokens.text, strerror(errno));
    return 0;
}

static int read_users_node(void *context)
{
    struct takeover *takeover = context;

    int code = background_state_lock(&takeover->theirs, BACKGROUND_OF_USER);
    const char *data = background_options_get(&takeover->theirs.remembered, "data");
    if (code != 0 || data == NULL)
        return code;

    if (background_state_has_node(&takeover->theirs))
        return refuse_running_node(takeover);

    code = lock_store(takeover, data);
    if (code != 0)
        return code;
    return read_secrets(takeover);
}

/* The user's programs then find the machine's node (client/socket_path.h). */
static int forget_users_node(void *context)
{
    const struct takeover *takeover = context;
    const struct background_path path = background_state_path(&takeover->theirs, BACKGROUND_OPTIONS_FILE);

    if (unlink(path.text) != 0)
        cli_warn("cannot remove %s, which keeps the programs of %s from finding the service: %s", path.text,
                 takeover->account.name, strerror(errno));
    return 0;
}

/* The machine */

static int check_no_other_node(const struct takeover *takeover)
{
    struct background_state own;

    if (socket_path_has_service())
        return cli_fail(
            CLI_REFUSED,
            "the service has a node already. To replace it, run `remora down --uninstall`, and repeat "
            "this command with --data and a new directory");

    (void)background_process_probe(takeover->cli, SOCKET_PATH_SYSTEM);
    if (takeover->cli->remora != NULL)
        return cli_fail(CLI_BUSY, "another node is running at " SOCKET_PATH_SYSTEM
                                  "; stop it first, with `remora down` or its service manager");

    /* A later `up --system` would take over that node. */
    int code = background_state_read(&own, BACKGROUND_OF_USER);
    if (code == 0 && own.remembered.n > 0)
        code = cli_fail(CLI_REFUSED,
                        "root has a background node too, and the service can be only one of them. To give up "
                        "root's, run `rm %s`; its data stays",
                        node_quote_path(background_state_path(&own, BACKGROUND_OPTIONS_FILE).text).text);
    background_state_close(&own);
    return code;
}

static int check_release(const struct takeover *takeover)
{
    const struct background_release release =
        background_release_find(takeover->cli, &takeover->theirs, false);

    if (background_release_forbids_start(takeover->cli, &release))
        return background_release_refuse(&release);
    return 0;
}

/* The options */

/* Root acts on the service's paths at each boot, so the user must not choose them. */
static int check_paths_are_given(const struct takeover *takeover)
{
    for (size_t i = 0; i < node_settings_count(); i++) {
        const struct node_setting setting = node_settings_at(i);
        const char *path = background_options_get(&takeover->options, setting.name);

        if (setting.is_path && path != NULL && !background_options_has(&takeover->given, setting.name))
            return cli_fail(CLI_REFUSED,
                            "the node of %s has --%s %s; put that where the user " BACKGROUND_SERVICE_USER
                            " can read it, as in " BACKGROUND_SERVICE_CONFIG_DIRECTORY
                            ", and add --%s with its new path to this command",
                            takeover->account.name, setting.name, path, setting.name);
    }
    return 0;
}

/* The service could read its own secrets for the user. */
static void drop_origin_options(struct takeover *takeover)
{
    const char *roots = background_options_get(&takeover->options, "origin-roots");

    if (roots != NULL && !background_options_has(&takeover->given, "origin-roots"))
        cli_warn("the service does not take over --origin-roots %s", roots);
    background_options_unset(&takeover->options, "origin-roots");
    background_options_unset(&takeover->options, "origin-private");
    background_options_unset(&takeover->options, "origin-prefixes");
}

static int admit_user(struct takeover *takeover)
{
    const char *rules = background_options_get(&takeover->options, "allow");
    char *all;

    if (asprintf(&all, "uid:%u=*%s%s", takeover->account.uid, rules != NULL ? " " : "",
                 rules != NULL ? rules : "") < 0)
        return cli_no_memory();

    const int code = background_options_set(&takeover->options, "allow", all);
    free(all);
    return code;
}

static int inherit_options(struct takeover *takeover)
{
    static const char *const REPLACED[] = {"data", "key", "mount", "mountd", "socket"};

    int code = background_options_merge(&takeover->options, &takeover->theirs.remembered);
    if (code != 0)
        return code;

    for (size_t i = 0; i < sizeof REPLACED / sizeof REPLACED[0]; i++)
        background_options_unset(&takeover->options, REPLACED[i]);
    drop_origin_options(takeover);

    code = check_paths_are_given(takeover);
    if (code != 0)
        return code;

    code = admit_user(takeover);
    if (code != 0)
        return code;
    return background_options_merge(&takeover->options, &takeover->given);
}

/* Has the node's program validate the options, so that a mistake shows before the store moves. */
static int choose_target(struct takeover *takeover)
{
    struct cli_value *settings = NULL;

    int code = background_process_check(&takeover->options, &settings);
    if (code != 0)
        return code;

    code = background_options_set(&takeover->options, "data", cli_value_text(settings, "data"));
    cli_value_destroy(&settings);
    if (code != 0)
        return code;

    code = background_service_account_check(&takeover->options);
    if (code != 0)
        return code;
    return background_service_move_check(background_options_get(&takeover->options, "data"));
}

/* The keys of `up` keep their names, by which later commands find them. */
static int save_key(struct takeover *takeover)
{
    const char *key = background_options_get(&takeover->theirs.remembered, "key");
    bool is_changed = false;

    if (key == NULL || background_options_has(&takeover->given, "key"))
        return 0;

    const char *name = basename(key);
    if (fnmatch("*.key", name, 0) != 0 || strlen(name) >= BACKGROUND_NAME_SIZE)
        name = "node.key";
    const struct background_path copy = background_state_path(takeover->state, name);

    const int code =
        background_service_host_write(copy.text, takeover->key.data, takeover->key.size, 0600, &is_changed);
    if (code != 0)
        return code;
    return background_options_set(&takeover->options, "key", copy.text);
}

static int save_tokens(const struct takeover *takeover)
{
    const struct background_path copy = background_state_path(takeover->state, BACKGROUND_TOKENS_FILE);
    bool is_changed = false;

    if (takeover->tokens.size == 0)
        return 0;
    return background_service_host_write(copy.text, takeover->tokens.data, takeover->tokens.size, 0600,
                                         &is_changed);
}

/* The whole */

static int prepare_takeover(struct takeover *takeover)
{
    int code = check_no_other_node(takeover);
    if (code != 0)
        return code;

    code = check_release(takeover);
    if (code != 0)
        return code;

    code = background_given_read(takeover->cli, &takeover->given);
    if (code != 0)
        return code;
    if (background_options_has(&takeover->given, "join"))
        return cli_fail(CLI_REFUSED,
                        "--from-user keeps the node's cluster; leave out --join, and unset REMORA_JOIN");

    code = inherit_options(takeover);
    if (code != 0)
        return code;

    code = save_key(takeover);
    if (code != 0)
        return code;
    return choose_target(takeover);
}

static void tell_changes(const struct takeover *takeover)
{
    const char *user = takeover->account.name;
    const char *mounts = background_options_get(&takeover->theirs.remembered, "mount");
    const char *data = background_options_get(&takeover->options, "data");
    const char *earlier = background_options_get(&takeover->earlier, "data");

    cli_say(takeover->cli, "the node of %s has moved from %s to %s, with its volumes", user, takeover->store,
            data);
    cli_say(takeover->cli,
            "%s repeats each `remora mount`, and needs the group " BACKGROUND_SERVICE_USER
            " to add URLs or to delete volumes",
            user);
    cli_say(takeover->cli,
            "the service does not have the cloud logins of %s; `systemctl edit remora` adds variables", user);
    if (mounts != NULL && !background_options_has(&takeover->given, "mount"))
        cli_warn("the service does not take over --mount %s", mounts);
    if (earlier != NULL && strcmp(earlier, data) != 0 && background_store_exists(earlier))
        cli_warn("the data of the service's earlier node stays in %s", earlier);
}

/* The options are saved first, because a store that has moved must never start without its key. */
static int move_node(struct takeover *takeover)
{
    const char *target = background_options_get(&takeover->options, "data");

    int code = background_state_remember(takeover->state, &takeover->options);
    if (code != 0)
        return code;

    cli_catch_interrupts();
    code = background_service_move(takeover->cli, &takeover->account, takeover->store, target);

    /* Without their store, the new options would only make `up --system` ask for a missing disk. */
    if (code != 0 && !background_store_exists(target) && background_store_exists(takeover->store))
        (void)background_state_remember(takeover->state, &takeover->earlier);
    return code;
}

static int take_over(struct takeover *takeover)
{
    int code = background_options_merge(&takeover->earlier, &takeover->state->remembered);
    if (code != 0)
        return code;

    code = prepare_takeover(takeover);
    if (code != 0)
        return code;

    code = move_node(takeover);
    if (code != 0)
        return code;

    memcpy(takeover->state->release, takeover->theirs.release, sizeof takeover->state->release);
    tell_changes(takeover);

    code = background_account_act(&takeover->account, forget_users_node, takeover);
    if (code != 0)
        return code;
    return save_tokens(takeover);
}

/* A script repeats its command, and so does an operator after a failed start. */
static int accept_repetition(const struct takeover *takeover)
{
    if (takeover->state->remembered.n == 0)
        return cli_fail(CLI_REFUSED, "`remora up` has started no node for %s on this machine",
                        takeover->account.name);

    cli_say(takeover->cli, "%s has no node of their own, so the service keeps its node",
            takeover->account.name);
    return 0;
}

int background_service_takeover(struct cli *cli, struct background_state *state)
{
    struct takeover takeover = {.cli = cli, .state = state, .theirs = {.lock = -1}, .store_lock = -1};

    assert(state->is_service);
    assert(state->lock >= 0);

    /* An interrupted move has saved its target with the options. */
    const char *last_target = background_options_get(&state->remembered, "data");
    int code = last_target != NULL ? background_service_move_check_finished(last_target) : 0;
    if (code == 0)
        code = background_account_find(cli_text(cli, "from-user"), &takeover.account);
    if (code == 0)
        code = background_account_act(&takeover.account, read_users_node, &takeover);
    if (code == 0)
        code = takeover.store[0] != '\0' ? take_over(&takeover) : accept_repetition(&takeover);

    if (takeover.store_lock >= 0)
        close(takeover.store_lock);
    replica_buffer_close(&takeover.key);
    replica_buffer_close(&takeover.tokens);
    background_options_close(&takeover.earlier);
    background_options_close(&takeover.given);
    background_options_close(&takeover.options);
    background_state_close(&takeover.theirs);
    return code;
}
