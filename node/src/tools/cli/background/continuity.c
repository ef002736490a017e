#include "tools/cli/background/continuity.h"

#include "platform/process/file_system.h"
#include "platform/process/quote.h"
#include "tools/cli/background/network.h"
#include "tools/cli/background/store.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Finding the earlier machine */

struct search {
    const char *data; /* Only machines with this store count. NULL: all. */
    struct background_earlier found;
    struct timespec changed; /* when `found` has saved its options */
    bool has_running_node;
};

/* A configuration file may have a key, and cannot be examined without starting a process. */
static bool is_in_cluster(const struct background_options *options)
{
    return background_options_has(options, "key") || background_options_has(options, "join") ||
           background_options_has(options, "config");
}

static bool is_later(const struct timespec *a, const struct timespec *b)
{
    if (a->tv_sec != b->tv_sec)
        return a->tv_sec > b->tv_sec;
    return a->tv_nsec > b->tv_nsec;
}

static void consider_machine(void *context, const struct background_state *other)
{
    struct search *search = context;
    const char *data = background_options_get(&other->remembered, "data");
    struct stat status;

    search->has_running_node |= background_state_has_node(other);
    if (!is_in_cluster(&other->remembered) || data == NULL)
        return;
    if (search->data != NULL && strcmp(data, search->data) != 0)
        return;
    if (stat(background_state_path(other, BACKGROUND_OPTIONS_FILE).text, &status) != 0)
        return;
    if (search->found.kind != BACKGROUND_EARLIER_NONE && !is_later(&status.st_mtim, &search->changed))
        return;

    const bool is_cache = background_options_are_of_cache(&other->remembered);
    search->changed = status.st_mtim;
    search->found.kind = is_cache ? BACKGROUND_EARLIER_CACHE : BACKGROUND_EARLIER_STORAGE;
    snprintf(search->found.machine, sizeof search->found.machine, "%s", other->machine);
    snprintf(search->found.directory.text, sizeof search->found.directory.text, "%s", other->directory);
    snprintf(search->found.data.text, sizeof search->found.data.text, "%s", data);
}

struct background_earlier background_continuity_find(const struct background_state *state)
{
    struct search search = {.data = NULL};
    struct file_system_flaw flaw;

    background_state_visit_others(state, consider_machine, &search);
    if (search.found.kind == BACKGROUND_EARLIER_NONE)
        return search.found;

    /* An image has no network file system in it, and a copy of a file has none of the original's locks. */
    const bool is_remote = file_system_find_flaw(search.found.directory.text, &flaw) && flaw.is_remote;
    if (is_remote || search.has_running_node)
        search.found.kind = BACKGROUND_EARLIER_NEIGHBOUR;
    return search.found;
}

struct renaming {
    const char *id; /* the end of this machine's name */
    struct background_earlier found;
    bool is_found, has_running_node;
};

static void consider_renaming(void *context, const struct background_state *other)
{
    struct renaming *renaming = context;
    const char *id = strrchr(other->machine, '-');
    const char *data = background_options_get(&other->remembered, "data");

    renaming->has_running_node |= background_state_has_node(other);
    if (id == NULL || strcmp(id, renaming->id) != 0 || data == NULL || !background_store_exists(data))
        return;

    renaming->is_found = true;
    snprintf(renaming->found.machine, sizeof renaming->found.machine, "%s", other->machine);
    snprintf(renaming->found.directory.text, sizeof renaming->found.directory.text, "%s", other->directory);
}

bool background_continuity_find_renamed(const struct background_state *state,
                                        struct background_earlier *ret_earlier)
{
    struct renaming renaming = {.id = strrchr(state->machine, '-')};
    struct file_system_flaw flaw;

    if (!background_state_has_machine_id())
        return false;

    /* Clones that share a home directory may share their machine id too. */
    background_state_visit_others(state, consider_renaming, &renaming);
    if (!renaming.is_found || renaming.has_running_node)
        return false;
    if (file_system_find_flaw(renaming.found.directory.text, &flaw) && flaw.is_remote)
        return false;

    *ret_earlier = renaming.found;
    return true;
}

struct background_way_back background_continuity_way_back(const struct background_state *state,
                                                          const struct background_earlier *earlier)
{
    struct background_way_back way;

    const int n =
        snprintf(way.text, sizeof way.text, "remora down && cp -a %s/. %s && remora up",
                 node_quote_path(earlier->directory.text).text, node_quote_path(state->directory).text);
    if (n >= (int)sizeof way.text)
        snprintf(way.text, sizeof way.text,
                 "see docs/reference/background.md, \"Images and renamed machines\"");
    return way;
}

/* A bare `up` */

/* This is for the cases in which a renaming is too uncertain for a refusal: a shared home, or no machine id. */
static void warn_of_renaming(const struct background_state *state)
{
    const char *id = strrchr(state->machine, '-');
    struct background_earlier earlier;
    assert(id != NULL);

    if (!background_state_find_any(state, id, BACKGROUND_OPTIONS_FILE, &earlier.directory))
        return;

    *strrchr(earlier.directory.text, '/') = '\0';
    cli_warn(
        "a host with another name but this machine's id has a node. If this machine was only renamed, get "
        "that node back with: %s",
        background_continuity_way_back(state, &earlier).text);
}

/* The name and the addresses of the earlier machine would be wrong here. */
static int drop_identity(struct background_options *options)
{
    background_options_unset(options, "name");
    background_options_unset(options, "advertise");

    if (!background_network_is_chosen(options))
        return background_network_advertise(options);

    const int code = background_network_listen(options, NULL, background_options_get(options, "listen"));
    if (code != 0)
        return code;
    return background_network_advertise(options);
}

static int inherit_options(const struct background_earlier *earlier, struct background_options *options)
{
    struct background_options inherited = {.n = 0};
    char path[PATH_MAX + BACKGROUND_NAME_SIZE];

    snprintf(path, sizeof path, "%s/" BACKGROUND_OPTIONS_FILE, earlier->directory.text);
    int code = background_options_read(&inherited, path);
    if (code == 0)
        code = drop_identity(&inherited);

    /* The options of this call override the inherited ones. */
    if (code == 0)
        code = background_options_merge(&inherited, options);
    if (code == 0)
        code = background_options_merge(options, &inherited);

    background_options_close(&inherited);
    return code;
}

int background_continuity_inherit(const struct background_state *state, struct background_options *options)
{
    if (state->remembered.n > 0)
        return 0;

    const struct background_earlier earlier = background_continuity_find(state);
    switch (earlier.kind) {
    case BACKGROUND_EARLIER_CACHE:
        return inherit_options(&earlier, options);
    case BACKGROUND_EARLIER_NEIGHBOUR:
        cli_warn(
            "%s shares this home directory and is in a cluster, but this node is separate from it. To join, "
            "run `remora invite` there, and the line that it prints here",
            earlier.machine);
        return 0;
    case BACKGROUND_EARLIER_NONE:
        warn_of_renaming(state);
        return 0;
    case BACKGROUND_EARLIER_STORAGE:
        return 0;
    }
    return 0;
}

/* The store */

/* The image of a copy must not get an ever longer name. */
static struct background_path name_successor(const struct background_state *state, const char *data,
                                             const struct background_earlier *earlier)
{
    struct background_path base;
    const size_t machine_n = strlen(earlier->machine);

    if (realpath(data, base.text) == NULL)
        snprintf(base.text, sizeof base.text, "%s", data);

    const size_t n = strlen(base.text);
    if (n > machine_n + 1 && strcmp(base.text + n - machine_n, earlier->machine) == 0)
        base.text[n - machine_n - 1] = '\0';
    return background_store_name_own(state, base.text);
}

int background_continuity_avoid_store(const struct background_state *state,
                                      const struct background_options *given,
                                      struct background_options *options)
{
    struct search search = {.data = background_options_get(options, "data")};

    /* Without a store at that path, the directory is on a disk that was not part of the image. */
    if (state->remembered.n > 0 || search.data == NULL || !background_store_exists(search.data))
        return 0;

    background_state_visit_others(state, consider_machine, &search);
    if (search.found.kind == BACKGROUND_EARLIER_NONE)
        return 0;

    /* A new store costs a cache little. Otherwise, a caller who names the store is believed. */
    const bool joins_as_cache =
        background_options_has(given, "join") && background_options_are_of_cache(options);
    if (background_options_has(given, "data") && !joins_as_cache) {
        cli_warn(
            "%s is the store of %s; if that machine still exists, stop this node at once with `remora down`",
            search.data, search.found.machine);
        return 0;
    }

    if (!background_store_has_room_beside(search.data))
        return cli_fail(
            CLI_REFUSED,
            "%s is the store of %s, and a new data directory cannot be created beside it. If this "
            "machine is a copy, empty that directory, and repeat this command. If it was only "
            "renamed, get its node back with: %s",
            search.data, search.found.machine, background_continuity_way_back(state, &search.found).text);

    cli_warn(
        "%s is the store of %s, so this machine joins as a new node. If it was only renamed, get its node "
        "and its uncommitted changes back with: %s",
        search.data, search.found.machine, background_continuity_way_back(state, &search.found).text);
    return background_options_set(options, "data", name_successor(state, search.data, &search.found).text);
}

/* Status */

static void note_renaming(const struct background_state *state, struct background_topic *notes)
{
    struct background_earlier present = {.kind = BACKGROUND_EARLIER_NONE};
    struct background_state next;

    if (!background_state_find_next_name(state, &next))
        return;

    snprintf(present.directory.text, sizeof present.directory.text, "%s", state->directory);
    background_summary_add(
        notes,
        "the host name has changed, so after its next boot this machine counts as a copy, and "
        "leaves this store. To keep it, run: %s",
        background_continuity_way_back(&next, &present).text);
}

static void note_earlier_store(const struct background_state *state, struct background_topic *notes)
{
    const struct background_earlier earlier = background_continuity_find(state);
    const char *data = background_options_get(&state->remembered, "data");

    if (earlier.kind != BACKGROUND_EARLIER_CACHE || data == NULL)
        return;
    if (strcmp(earlier.data.text, data) == 0 || !background_store_exists(earlier.data.text))
        return;

    background_summary_add(
        notes,
        "%s is the earlier store of %s; delete it if this machine is a copy. If it was only "
        "renamed, get its uncommitted changes back with: %s",
        earlier.data.text, earlier.machine, background_continuity_way_back(state, &earlier).text);
}

void background_continuity_add_notes(const struct background_state *state, struct background_topic *notes)
{
    note_renaming(state, notes);
    note_earlier_store(state, notes);
}
