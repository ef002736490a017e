/* Once all is well: what was written is read. The oracles follow each file from whoever wrote it to what the
 * map shows; here its bytes are read, where they have to come from others, and compared with what they should
 * be (oracle_read). */
#include "oracle/oracle.h"
#include "peer/peer.h"
#include "plan/inside.h"

#include "replica/error.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FILES_AT_ONCE 1000 /* of one directory; more of them are all alike (`bulk`) */
/* A node may die of damage that is found only now: its map is made anew, and it asks others before it votes */
#define ANEW_MS 30000

struct reading {
    struct run *run;
    size_t node;
    const struct replica_id *view;
    char **names; /* of the directory in hand; owned */
    size_t n;
};

static int add_name(void *context, struct replica_path name, const struct replica_version *version)
{
    struct reading *reading = context;
    assert(reading->n < FILES_AT_ONCE);
    (void)version;
    reading->names[reading->n] = strndup(name.text, name.size);
    if (reading->names[reading->n++] == NULL)
        abort();
    return 0;
}

/* The node may start again while something of it is read, so names are copied first. */
static void list(struct reading *reading, const char *dir)
{
    struct replica_view *view = world_view_find(reading->run->world, reading->node, reading->view);
    struct replica_path path = {dir, strlen(dir)}, after = {"", 0};
    size_t reads = 0;
    bool more;
    reading->n = 0;
    reading->names = calloc(FILES_AT_ONCE, sizeof *reading->names);
    if (reading->names == NULL)
        abort();
    if (view != NULL)
        (void)replica_view_list(view, path, after, FILES_AT_ONCE, &reads, &more, add_name, reading);
}

/* While a wiped voter keeps its seat, a reader cannot learn this. */
static bool is_nowhere(const struct run *run, const struct replica_blob *blob)
{
    for (size_t i = 0; i < (size_t)run->plan->settings[SETTING_NODES]; i++)
        if (world_peer(run->world, i) != NULL &&
            replica_contents_state(world_peer(run->world, i)->contents, &blob->content) >=
                REPLICA_CONTENTS_FILLED)
            return false;
    return blob->kind == REPLICA_BLOB_CONTENT;
}

/* A view that has moved a file since it was overwritten, and not committed that, still shows it when history,
 * and with it the bytes, is gone elsewhere. What is committed has a stamp. */
static bool may_be_past(const struct reading *reading, const char *path, int code)
{
    const struct run *run = reading->run;
    struct replica_view *view = world_view_find(run->world, reading->node, reading->view);
    struct replica_version shown;
    bool drafted;
    replica_version_init(&shown);
    drafted =
        view != NULL && replica_view_lookup(view, (struct replica_path){path, strlen(path)}, &shown) == 0 &&
        replica_stamp_is_zero(&shown.stamp) &&
        (code == REPLICA_E_ABSENT || (code == REPLICA_E_UNAVAILABLE && is_nowhere(run, &shown.entry.blob)));
    replica_version_close(&shown);
    return (run->plan->settings[SETTING_HISTORY] != 0 || run->plan->settings[SETTING_FREES] != 0) && drafted;
}

static bool is_spoiled(const struct reading *reading, const char *path)
{
    const struct run *run = reading->run;
    struct replica_view *view = world_view_find(run->world, reading->node, reading->view);
    struct replica_version shown;
    replica_version_init(&shown);
    const bool spoiled = run->bucket != NULL && view != NULL &&
                         replica_view_lookup(view, (struct replica_path){path, strlen(path)}, &shown) == 0 &&
                         oracle_bucket_is_exempt(run->bucket, &shown.entry.blob.content);
    replica_version_close(&shown);
    return spoiled;
}

static void read_below(struct reading reading, const char *dir);

static void read_path(const struct reading *reading, const char *path)
{
    struct world *world = reading->run->world;
    uint64_t until_ms = world_now(world) + ANEW_MS;
    struct replica_buffer bytes;
    int code;
    replica_buffer_init(&bytes);
    code = world_view_read(world, reading->node, reading->view, path, &bytes);
    while (code == WORLD_GONE || (code == REPLICA_E_UNAVAILABLE && world_now(world) < until_ms)) {
        code = world_view_reload(world, reading->node, reading->view);
        if (code == 0)
            code = world_view_read(world, reading->node, reading->view, path, &bytes);
    }
    replica_buffer_close(&bytes);
    if (code == REPLICA_E_ISDIR)
        read_below(*reading, path);
    else if (code != 0 && !is_spoiled(reading, path) && !may_be_past(reading, path, code))
        world_fail(world, "node %zu cannot read %s: %s", reading->node, path, replica_error_text(code));
}

static void read_below(struct reading reading, const char *dir)
{
    list(&reading, dir);
    for (size_t i = 0; i < reading.n; i++) {
        char path[REPLICA_PATH_MAX + 1];
        snprintf(path, sizeof path, "%s%s%s", dir, dir[0] == '\0' ? "" : "/", reading.names[i]);
        if (world_failure(reading.run->world) == NULL)
            read_path(&reading, path);
        free(reading.names[i]);
    }
    free(reading.names);
}

/* Whoever votes has all bytes anyway. */
static bool votes(const struct run *run, size_t node, const struct gossip_volume *volume)
{
    struct replica_id store = world_store(run->world, node);
    return gossip_configuration_has_seat(&volume->configuration, &store);
}

static const struct gossip_volume *find_volume(const struct run *run, size_t node, size_t at)
{
    const struct replica_view *view = world_view_find(run->world, node, &run->views[node][at].id);
    return view == NULL ? NULL
                        : gossip_control_volume(gossip_peer_control(world_peer(run->world, node)),
                                                &replica_view_info(view)->options.volume);
}

/* The last node that has a view of the volume; one without a seat if there is any. */
static size_t choose_reader(const struct run *run, size_t at)
{
    size_t reader = WORLD_NODE_NONE;
    for (size_t node = 0; node < run->nodes; node++) {
        const struct gossip_volume *volume = find_volume(run, node, at);
        if (volume != NULL && !volume->deleted &&
            (reader == WORLD_NODE_NONE || !votes(run, node, volume) ||
             votes(run, reader, find_volume(run, reader, at))))
            reader = node;
    }
    return reader;
}

void read_back(struct run *run)
{
    for (size_t at = 0; at < PLAN_VOLUMES_MAX && world_failure(run->world) == NULL; at++) {
        struct reading reading = {.run = run, .node = choose_reader(run, at)};
        if (reading.node == WORLD_NODE_NONE)
            continue;
        reading.view = &run->views[reading.node][at].id;
        if (world_view_reload(run->world, reading.node, reading.view) == 0)
            read_below(reading, "");
    }
}
