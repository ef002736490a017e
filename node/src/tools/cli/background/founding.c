#include "tools/cli/background/founding.h"

#include "backends/store/departure.h"
#include "platform/process/quote.h"
#include "tools/cli/background/continuity.h"
#include "tools/cli/background/neighbours.h"
#include "tools/cli/background/process.h"
#include "tools/cli/background/service.h"
#include "tools/cli/background/service_programs.h"
#include "tools/cli/background/store.h"
#include "tools/cli/background/system_node.h"

#include <assert.h>
#include <stdarg.h>
#include <string.h>
#include <unistd.h>

__attribute__((format(printf, 2, 3))) static void add_line(struct background_objection *objection,
                                                           const char *format, ...)
{
    va_list arguments;
    assert(objection->n < BACKGROUND_OBJECTION_LINES);

    va_start(arguments, format);
    vsnprintf(objection->lines[objection->n++], sizeof objection->lines[0], format, arguments);
    va_end(arguments);
}

int background_founding_fail(int code, const struct background_objection *objection)
{
    for (size_t i = 0; i < objection->n; i++)
        cli_fail(code, "%s", objection->lines[i]);
    return code;
}

static bool is_new(const struct background_state *state, const struct background_options *given,
                   const char *name)
{
    const char *value = background_options_get(given, name);
    const char *remembered = background_options_get(&state->remembered, name);

    return value != NULL && (remembered == NULL || strcmp(value, remembered) != 0);
}

bool background_founding_is_bare(const struct background_state *state, const struct background_options *given,
                                 const struct background_options *options)
{
    static const char *const CHOICES[] = {"config", "expect", "key", "socket"};

    if (background_options_has(given, "data") || background_options_has(given, "join"))
        return false;

    /* A profile may export REMORA_SOCKET to every command. What only repeats an option chooses nothing. */
    for (size_t i = 0; i < sizeof CHOICES / sizeof CHOICES[0]; i++)
        if (is_new(state, given, CHOICES[i]))
            return false;

    /* --unset is a choice too: it gives up the remembered store or cluster. */
    const bool drops_store =
        background_options_has(&state->remembered, "data") && !background_options_has(options, "data");
    const bool drops_key =
        background_options_has(&state->remembered, "key") && !background_options_has(options, "key");
    return !drops_store && !drops_key;
}

/* A machine that has run `up` before */

/* `remora invite` has created that key. After a renaming, it is in the directory of the earlier host name. */
static bool is_first_machine(const struct background_state *state, const struct background_options *options)
{
    const char *key = background_options_get(options, "key");
    const size_t common_n = strlen(state->directory) - strlen(state->machine);

    return key != NULL && strncmp(key, state->directory, common_n) == 0 &&
           !background_options_has(options, "join");
}

static bool find_missing_store(const struct background_state *state, const struct background_options *options,
                               struct background_objection *objection)
{
    const char *data = background_options_get(options, "data");

    /* A cache founds nothing, and its disk is often wiped when its machine stops. */
    if (data == NULL || background_store_exists(data) || background_options_are_of_cache(options))
        return false;

    add_line(objection,
             "this node's data is not in %s; is its disk mounted? Once it is, run `remora up` again", data);
    if (is_first_machine(state, options))
        add_line(objection,
                 "if the data is lost, join the other storage nodes with a new token, or begin a new "
                 "cluster with `remora up --unset key --unset listen --unset advertise`");
    else if (background_options_has(options, "join"))
        add_line(objection,
                 "if the data is lost, return to the cluster as a new node with `remora up --data %s`",
                 node_quote_path(data).text);
    else
        add_line(objection, "if the data is lost, begin a new cluster with `remora up --data %s`",
                 node_quote_path(data).text);
    return true;
}

static bool find_departure(const struct background_options *options, struct background_objection *objection)
{
    const char *data = background_options_get(options, "data");

    if (data == NULL || !store_departure_is_marked(data))
        return false;

    add_line(objection, "this node has left its cluster, and starting it would make it a member again");
    add_line(objection, "to return to that cluster, run `remora up --data %s`", node_quote_path(data).text);
    add_line(objection, "to join another one, run `remora invite` there, and the line that it prints here");
    add_line(objection,
             "for a separate, empty cluster, run `remora up --data %s-new --unset key --unset join "
             "--unset listen --unset advertise`",
             node_quote_path(data).text);
    return true;
}

/* A machine that has not */

static bool find_storage_image(const struct background_state *state, struct background_objection *objection)
{
    const struct background_earlier earlier = background_continuity_find(state);

    if (earlier.kind != BACKGROUND_EARLIER_STORAGE)
        return false;

    add_line(objection, "this disk has the storage node of %s, and a copy must not take that node's place",
             earlier.machine);
    add_line(
        objection,
        "if this machine is a copy, run `remora invite` in the cluster, and the line that it prints here");
    add_line(objection, "if it was only renamed, get its node back with: %s",
             background_continuity_way_back(state, &earlier).text);
    return true;
}

/* `standard` is the default data directory. */
static bool find_renamed_node(const struct background_state *state, const char *standard,
                              struct background_objection *objection)
{
    struct background_earlier earlier;

    /* Root's default store is the same under any host name. */
    if (background_store_has_default(state, standard) || !background_continuity_find_renamed(state, &earlier))
        return false;

    add_line(objection, "this machine has had a node under another host name, as %s", earlier.machine);
    add_line(objection, "if it was only renamed, get its node back with: %s",
             background_continuity_way_back(state, &earlier).text);
    return true;
}

static bool find_earlier_join(const struct background_state *state, const char *standard,
                              struct background_objection *objection)
{
    struct background_path path;

    if (background_state_find_newest(state, BACKGROUND_TOKEN_FILES, &path)) {
        add_line(objection, "this machine has tried to join a cluster, and has not succeeded yet");
        add_line(objection, "try again with `remora up --join %s`, or with a new token",
                 node_quote_path(path.text).text);
        return true;
    }

    if (!background_store_find_joined(state, standard, &path))
        return false;
    add_line(objection, "%s belongs to a cluster that this machine has joined, but its options are not in %s",
             path.text, state->directory);
    add_line(objection,
             "to return to that cluster, run `remora invite` there, and the line that it prints here");
    return true;
}

static bool find_system_node(const struct background_state *state, const char *standard,
                             struct background_objection *objection)
{
    struct background_path trace;
    char advice[CLI_MESSAGE_MAX];

    /* Root's own default store is the service's, so it must not be opened without the service's settings. */
    if (geteuid() == 0) {
        if (state->is_service || !background_system_node_find_unit(&trace))
            return false;
        add_line(objection, "this machine's node is a service (%s)", trace.text);
        add_line(objection, "start it with `systemctl start remora`");
        return true;
    }

    /* An existing store has its cluster already. */
    if (background_store_has_default(state, standard) || !background_system_node_find(&trace))
        return false;

    add_line(objection, "this machine has a node of the system (%s), which a node of your own would not join",
             trace.text);
    background_system_node_advise(advice);
    add_line(objection, "%s", advice);
    return true;
}

/* `remora down --uninstall` keeps the service's options. */
static bool find_removed_service(const struct background_state *state, const char *standard,
                                 struct background_objection *objection)
{
    struct background_state service;

    if (geteuid() != 0 || state->is_service || background_store_has_default(state, standard))
        return false;

    const bool is_found =
        background_state_read(&service, BACKGROUND_OF_SERVICE) == 0 && service.remembered.n > 0;
    if (is_found) {
        add_line(objection, "this machine has had a node as a service, whose options are in %s",
                 service.directory);
        add_line(objection, "get it back with `remora up --system`");
    }
    background_state_close(&service);
    return is_found;
}

/* `settings` are those of background_process_check. A node with a key founds no cluster by itself. */
static bool would_found_cluster(const struct background_state *state, const struct cli_value *settings)
{
    const char *data = cli_value_text(settings, "data");

    if (cli_value_bool(settings, "has_key"))
        return false;
    if (cli_value_bool(settings, "default_data"))
        return !background_store_has_default(state, data);
    return !background_store_exists(data);
}

static bool find_neighbour(const struct background_state *state, const struct cli_value *settings,
                           struct background_objection *objection)
{
    struct background_neighbour neighbour;

    if (!would_found_cluster(state, settings) || !background_neighbours_find(state, &neighbour))
        return false;

    /* The service admits only root by default, and the caller may not be the node's owner. */
    char rule[sizeof " --allow 'uid:4294967295=*'"] = "";
    if (geteuid() != 0)
        snprintf(rule, sizeof rule, " --allow 'uid:%u=*'", (unsigned)geteuid());

    add_line(objection, "the user %s has a node on this machine, and a new node would not have its volumes",
             neighbour.user);
    add_line(
        objection,
        "to make that node the machine's service, stop it as %s, and run `%s up --system --from-user %s%s`",
        neighbour.user, background_service_programs_name_command(true).text,
        node_quote_path(neighbour.user).text, rule);
    return true;
}

/* The settings that a bare `up` would start the first node with. Without the node's program, no node starts. */
static bool find_defaults(const struct background_state *state, struct cli_value **ret_settings)
{
    struct background_options options = {.n = 0};

    int code = state->is_service ? background_service_add_defaults(&options) : 0;
    if (code == 0)
        code = background_process_check(&options, ret_settings);

    background_options_close(&options);
    return code == 0;
}

static bool find_other_cluster(const struct background_state *state, struct background_objection *objection)
{
    struct cli_value *defaults = NULL;

    if (!find_defaults(state, &defaults))
        return false;
    const char *standard = cli_value_text(defaults, "data");

    const bool is_found =
        find_storage_image(state, objection) || find_earlier_join(state, standard, objection) ||
        find_renamed_node(state, standard, objection) || find_system_node(state, standard, objection) ||
        find_removed_service(state, standard, objection) || find_neighbour(state, defaults, objection);
    if (is_found)
        add_line(objection, "for a separate, empty cluster, run `%s up %s--data %s`",
                 state->is_service ? background_service_programs_name_command(true).text : "remora",
                 state->is_service ? "--system " : "",
                 node_quote_path(background_store_name_own(state, standard).text).text);

    cli_value_destroy(&defaults);
    return is_found;
}

/* The rule */

static bool find_objection(const struct background_state *state, struct background_objection *ret_objection)
{
    ret_objection->n = 0;

    if (state->remembered.n > 0)
        return find_missing_store(state, &state->remembered, ret_objection) ||
               find_departure(&state->remembered, ret_objection);

    /* The image of a cache joins that cache's cluster, and so founds none. */
    if (background_continuity_find(state).kind == BACKGROUND_EARLIER_CACHE)
        return false;
    return find_other_cluster(state, ret_objection);
}

bool background_founding_explain_absence(const struct background_state *state, const char *socket,
                                         struct background_objection *ret_objection)
{
    if (!background_state_is_meant(state, socket) || background_state_find_node(state) != 0)
        return false;
    return find_objection(state, ret_objection);
}

/* A boot script repeats its --data, also on the day when the disk is late. */
static void warn_of_vanished_store(const struct background_state *state,
                                   const struct background_options *options)
{
    const char *data = background_options_get(options, "data");
    const char *before = background_options_get(&state->remembered, "data");

    if (data == NULL || before == NULL || strcmp(data, before) != 0)
        return;
    if (!background_store_exists(data) && !background_options_are_of_cache(options))
        cli_warn("this node's earlier data is not in %s, so it starts with an empty store. If a disk is not "
                 "mounted yet, run `remora down`, mount it, and run `remora up`",
                 data);
}

/* An operator also gives the service a --data only to choose its disk. */
static void warn_of_neighbour(const struct background_state *state, const struct background_options *options)
{
    struct background_neighbour neighbour;
    const char *data = background_options_get(options, "data");

    if (!state->is_service || state->remembered.n > 0 || data == NULL || background_store_exists(data))
        return;
    if (background_options_has(options, "key") || !background_neighbours_find(state, &neighbour))
        return;

    cli_warn(
        "the service begins a new, empty cluster, without the volumes of the node of %s; --from-user takes "
        "over a user's node",
        neighbour.user);
}

int background_founding_check(const struct background_state *state, const struct background_options *options,
                              bool is_bare)
{
    struct background_objection objection = {.n = 0};

    /* Not even --data allows this: a new cluster with the old key would accept all revoked tokens. */
    if (is_first_machine(state, options) && find_missing_store(state, options, &objection))
        return background_founding_fail(CLI_REFUSED, &objection);

    if (is_bare && find_objection(state, &objection))
        return background_founding_fail(CLI_REFUSED, &objection);

    warn_of_vanished_store(state, options);
    warn_of_neighbour(state, options);
    return 0;
}
