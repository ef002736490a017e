#include "tools/cli/overview/model.h"

#include <stdlib.h>
#include <string.h>

/* Steps into the array's next item. */
static struct replica_pack_reader take_item(struct replica_pack_reader *items)
{
    struct replica_pack_reader item = *items;
    replica_pack_skip(items);
    return item;
}

/* Room for n more items of an array that has `had`; zeroed. Errors: NOMEM. */
static int grow(void *items_at, size_t had, size_t n, size_t item_size)
{
    void **items = items_at;
    char *grown = reallocarray(*items, had + n + 1, item_size);
    if (grown == NULL)
        return REPLICA_E_NOMEM;
    memset(grown + had * item_size, 0, (n + 1) * item_size);
    *items = grown;
    return 0;
}

/* Transfers */

static int read_transfer(const struct replica_pack_reader *map, struct model_transfer *transfer)
{
    char path[REPLICA_PATH_MAX + 1];
    struct replica_pack_reader feeds;
    size_t n;
    cli_result_text(map, "content", transfer->content, sizeof transfer->content);
    cli_result_label(map, "volume", transfer->volume, sizeof transfer->volume);
    cli_result_label(map, "to", transfer->to, sizeof transfer->to);
    cli_result_label(map, "stall", transfer->stall, sizeof transfer->stall);
    cli_result_text(map, "path", path, sizeof path);
    transfer->size = cli_result_number(map, "size");
    transfer->present = cli_result_number(map, "present");
    transfer->rate = cli_result_number(map, "rate");
    transfer->duplicate_bytes = cli_result_number(map, "duplicate_bytes");
    n = cli_result_array(map, "from", &feeds);
    for (size_t i = 0; i < n && i < MODEL_FEEDS; i++) {
        struct replica_pack_reader item = take_item(&feeds);
        struct model_feed *feed = &transfer->from[transfer->from_n++];
        cli_result_label(&item, "node", feed->node, sizeof feed->node);
        feed->rate = cli_result_number(&item, "rate");
        feed->bytes = cli_result_number(&item, "bytes");
    }
    transfer->path = strdup(path);
    return transfer->path == NULL ? REPLICA_E_NOMEM : 0;
}

static void read_copies(struct model *model, const struct replica_pack_reader *map)
{
    struct replica_pack_reader contents;
    size_t n = cli_result_array(map, "contents", &contents);
    for (size_t i = 0; i < n; i++) {
        struct replica_pack_reader item = take_item(&contents);
        char content[2 * REPLICA_HASH_SIZE + 1];
        cli_result_text(&item, "content", content, sizeof content);
        for (size_t j = 0; j < model->transfers_n; j++)
            if (strcmp(model->transfers[j].content, content) == 0) {
                model->transfers[j].copies = cli_result_number(&item, "copies");
                model->transfers[j].copies_known = true;
            }
    }
}

static void read_node(const struct replica_pack_reader *map, struct model_node *node)
{
    cli_result_label(map, "name", node->name, sizeof node->name);
    cli_result_label(map, "zone", node->zone, sizeof node->zone);
    cli_result_label(map, "state", node->state, sizeof node->state);
    cli_result_label(map, "version", node->version, sizeof node->version);
    node->receive_rate = cli_result_number(map, "receive_rate");
    node->send_rate = cli_result_number(map, "send_rate");
    node->fetching = cli_result_number(map, "fetching");
    node->age_ms = cli_result_number(map, "age_ms");
    node->answered = cli_result_bool(map, "answered");
}

int model_read_transfers(struct model *model, const struct cli_result *result)
{
    struct replica_pack_reader map, items;
    size_t n;
    int rv;
    cli_result_reader(result, &map);
    n = cli_result_array(&map, "nodes", &items);
    rv = grow(&model->nodes, model->nodes_n, n, sizeof *model->nodes);
    for (size_t i = 0; rv == 0 && i < n; i++) {
        struct replica_pack_reader item = take_item(&items);
        read_node(&item, &model->nodes[model->nodes_n++]);
    }
    n = cli_result_array(&map, "transfers", &items);
    if (rv == 0)
        rv = grow(&model->transfers, model->transfers_n, n, sizeof *model->transfers);
    for (size_t i = 0; rv == 0 && i < n; i++) {
        struct replica_pack_reader item = take_item(&items);
        rv = read_transfer(&item, &model->transfers[model->transfers_n++]);
    }
    read_copies(model, &map);
    model->sampled = cli_result_number(&map, "sampled");
    model->more_transfers = cli_result_bool(&map, "more");
    return rv;
}

/* Volumes */

static void read_voters(const struct replica_pack_reader *map, struct model_volume *volume)
{
    struct replica_pack_reader voters;
    size_t used = 0;
    volume->voters = cli_result_array(map, "voters", &voters);
    for (size_t i = 0; i < volume->voters; i++) {
        struct replica_pack_reader item = take_item(&voters);
        char name[MODEL_NAME], state[MODEL_NAME];
        cli_result_label(&item, "name", name, sizeof name);
        cli_result_label(&item, "state", state, sizeof state);
        if (strcmp(state, "alive") == 0)
            continue;
        volume->missing++;
        if (used < sizeof volume->missing_names)
            used += (size_t)snprintf(volume->missing_names + used, sizeof volume->missing_names - used,
                                     "%s%s (%s)", used > 0 ? ", " : "", name, state);
    }
}

static void read_volume(const struct replica_pack_reader *map, struct model_volume *volume)
{
    struct replica_pack_reader value;
    uint64_t committed = cli_result_number(map, "committed"), applied = cli_result_number(map, "applied");
    cli_result_label(map, "name", volume->name, sizeof volume->name);
    volume->known = cli_result_find(map, "files", &value);
    volume->files = cli_result_number(map, "files");
    volume->size = cli_result_number(map, "size");
    volume->last_commit_ms = cli_result_number(map, "last_commit_ms");
    volume->behind = committed > applied ? committed - applied : 0;
    volume->pending = cli_result_number(map, "pending");
    read_voters(map, volume);
}

int model_read_status(struct model *model, const struct cli_result *result)
{
    struct replica_pack_reader map, items;
    size_t n;
    int rv;
    cli_result_reader(result, &map);
    n = cli_result_array(&map, "volumes", &items);
    rv = grow(&model->volumes, model->volumes_n, n, sizeof *model->volumes);
    for (size_t i = 0; rv == 0 && i < n; i++) {
        struct replica_pack_reader item = take_item(&items);
        read_volume(&item, &model->volumes[model->volumes_n++]);
    }
    model->more_volumes = cli_result_bool(&map, "more");
    cli_result_text(&map, "waiting", model->waiting, sizeof model->waiting);
    return rv;
}

void model_close(struct model *model)
{
    for (size_t i = 0; i < model->transfers_n; i++)
        free(model->transfers[i].path);
    free(model->nodes);
    free(model->transfers);
    free(model->volumes);
    *model = (struct model){0};
}

/* Stalls */

static const struct {
    const char *stall, *text, *remedy;
} STALLS[] = {
    {"credit", "the request window is full of requests to peers that send no data",
     "check the sources of the other transfers; this transfer resumes when they respond or time out"},
    {"disk", "the receiver's disk is full or failing",
     "free disk space, or raise --capacity or --cache-size; run `remora doctor` on that node for details"},
    {"hash", "the sources sent damaged data",
     "run `remora volume verify` on each node that has the volume, or upload the file again with `remora "
     "put`"},
    {"no holder", "no online node has the data",
     "after an interrupted put, repeat the put, or the transfer expires within ten minutes; otherwise start "
     "the offline nodes (`remora cluster members`)"},
    {"unreachable", "no source responds",
     "check that the source node is running, and that its three ports are reachable"},
};

const char *model_stall_text(const char *stall)
{
    for (size_t i = 0; i < sizeof STALLS / sizeof STALLS[0]; i++)
        if (strcmp(STALLS[i].stall, stall) == 0)
            return STALLS[i].text;
    return "";
}

const char *model_stall_remedy(const char *stall)
{
    for (size_t i = 0; i < sizeof STALLS / sizeof STALLS[0]; i++)
        if (strcmp(STALLS[i].stall, stall) == 0)
            return STALLS[i].remedy;
    return "";
}
