#include "tools/cli/overview/model.h"

#include <stdlib.h>
#include <string.h>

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

static int read_transfer(const struct cli_value *map, struct model_transfer *transfer)
{
    snprintf(transfer->content, sizeof transfer->content, "%s", cli_value_text(map, "content"));
    snprintf(transfer->volume, sizeof transfer->volume, "%s", cli_value_label(map, "volume"));
    snprintf(transfer->to, sizeof transfer->to, "%s", cli_value_label(map, "to"));
    snprintf(transfer->stall, sizeof transfer->stall, "%s", cli_value_label(map, "stall"));
    transfer->size = cli_value_number(map, "size");
    transfer->present = cli_value_number(map, "present");
    transfer->rate = cli_value_number(map, "rate");
    transfer->duplicate_bytes = cli_value_number(map, "duplicate_bytes");
    transfer->is_in_bucket = cli_value_bool(map, "in_bucket");
    transfer->saved_bytes = cli_value_number(map, "saved_bytes");
    CLI_EACH (item, map, "from") {
        if (transfer->from_n == MODEL_FEEDS)
            break;
        struct model_feed *feed = &transfer->from[transfer->from_n++];
        snprintf(feed->node, sizeof feed->node, "%s", cli_value_label(item, "node"));
        feed->rate = cli_value_number(item, "rate");
        feed->bytes = cli_value_number(item, "bytes");
    }
    transfer->path = strdup(cli_value_text(map, "path"));
    return transfer->path == NULL ? REPLICA_E_NOMEM : 0;
}

static void read_copies(struct model *model, const struct cli_value *map)
{
    CLI_EACH (item, map, "contents") {
        const char *content = cli_value_text(item, "content");
        for (size_t j = 0; j < model->transfers_n; j++)
            if (strcmp(model->transfers[j].content, content) == 0) {
                model->transfers[j].copies = cli_value_number(item, "copies");
                model->transfers[j].copies_known = true;
            }
    }
}

static void read_node(const struct cli_value *map, struct model_node *node)
{
    snprintf(node->name, sizeof node->name, "%s", cli_value_label(map, "name"));
    snprintf(node->zone, sizeof node->zone, "%s", cli_value_label(map, "zone"));
    snprintf(node->state, sizeof node->state, "%s", cli_value_label(map, "state"));
    snprintf(node->version, sizeof node->version, "%s", cli_value_label(map, "version"));
    snprintf(node->limit, sizeof node->limit, "%s", cli_value_label(map, "limit"));
    node->receive_rate = cli_value_number(map, "receive_rate");
    node->send_rate = cli_value_number(map, "send_rate");
    node->saved_bytes = cli_value_number(map, "saved_bytes");
    node->fetching = cli_value_number(map, "fetching");
    node->age_ms = cli_value_number(map, "age_ms");
    node->answered = cli_value_bool(map, "answered");
}

int model_read_transfers(struct model *model, const struct cli_value *result)
{
    if (grow(&model->nodes, model->nodes_n, cli_value_count(result, "nodes"), sizeof *model->nodes) != 0 ||
        grow(&model->transfers, model->transfers_n, cli_value_count(result, "transfers"),
             sizeof *model->transfers) != 0)
        return REPLICA_E_NOMEM;
    CLI_EACH (node, result, "nodes")
        read_node(node, &model->nodes[model->nodes_n++]);
    CLI_EACH (transfer, result, "transfers")
        if (read_transfer(transfer, &model->transfers[model->transfers_n++]) != 0)
            return REPLICA_E_NOMEM;
    read_copies(model, result);
    model->sampled = cli_value_number(result, "sampled");
    model->more_transfers = cli_value_bool(result, "more");
    return 0;
}

/* Volumes */

static void read_voters(const struct cli_value *map, struct model_volume *volume)
{
    size_t used = 0;
    volume->voters = cli_value_count(map, "voters");
    CLI_EACH (item, map, "voters") {
        const char *state = cli_value_label(item, "state");
        if (strcmp(state, "alive") == 0)
            continue;
        volume->missing++;
        if (used < sizeof volume->missing_names)
            used += (size_t)snprintf(volume->missing_names + used, sizeof volume->missing_names - used,
                                     "%s%s (%s)", used > 0 ? ", " : "", cli_value_label(item, "name"), state);
    }
}

static void read_volume(const struct cli_value *map, struct model_volume *volume)
{
    uint64_t committed = cli_value_number(map, "committed"), applied = cli_value_number(map, "applied");
    snprintf(volume->name, sizeof volume->name, "%s", cli_value_label(map, "name"));
    volume->known = cli_value_has(map, "files");
    volume->files = cli_value_number(map, "files");
    volume->size = cli_value_number(map, "size");
    volume->last_commit_ms = cli_value_number(map, "last_commit_ms");
    volume->behind = committed > applied ? committed - applied : 0;
    volume->pending = cli_value_number(map, "pending");
    read_voters(map, volume);
}

int model_read_status(struct model *model, const struct cli_value *result)
{
    if (grow(&model->volumes, model->volumes_n, cli_value_count(result, "volumes"), sizeof *model->volumes) !=
        0)
        return REPLICA_E_NOMEM;
    CLI_EACH (volume, result, "volumes")
        read_volume(volume, &model->volumes[model->volumes_n++]);
    model->more_volumes = cli_value_bool(result, "more");

    const struct cli_value *prefetch = cli_value_get(result, "prefetch");
    model->prefetched_bytes = cli_value_number(prefetch, "bytes");
    model->unread_bytes = cli_value_number(prefetch, "unread_bytes");
    return 0;
}

void model_read_health(struct model *model, const struct cli_value *result)
{
    const struct cli_value *worst = cli_value_first(result, "problems");
    const size_t n = cli_value_count(result, "problems");
    char position[48] = "";

    if (worst == NULL)
        return;

    /* The screen cuts the line, so the number comes first. */
    if (n > 1)
        snprintf(position, sizeof position, "1 of %zu problems: ", n);
    snprintf(model->problem, sizeof model->problem, "%s%s; %s", position, cli_value_label(worst, "text"),
             cli_value_label(worst, "remedy"));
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
