#include "daemon/shell/node_wipe.h"

#include "backends/store/wipe.h"
#include "daemon/shell/node_internal.h"
#include "replica/contents_wipe.h"
#include "replica/error.h"
#include "replica/scan.h"

#include <stdlib.h>

#define LABEL_PREFIX   "Q"
#define LABEL_KEY_SIZE (1 + 8) /* Q draft → volume, path */

struct node_wipe {
    struct node_job job;
    struct node *node;
    struct node_wipe_request request;
    struct node_workers *worker;
    struct replica_kv_batch labels; /* deletes those of the purged drafts */
    atomic_bool is_cancelled;
    int code;
};

/* Lost drafts */

void node_wipe_label_draft(struct replica_kv_batch *log, uint64_t draft, const struct replica_id *volume,
                           struct replica_path path)
{
    uint8_t key[LABEL_KEY_SIZE] = LABEL_PREFIX;
    struct replica_buffer value = {.size = 0};
    replica_u64_encode(draft, key + 1);
    replica_buffer_append(&value, volume->bytes, REPLICA_ID_SIZE);
    replica_buffer_append(&value, path.text, path.size);
    if (value.failed)
        log->failed = true;
    else
        replica_kv_batch_put(log, key, sizeof key, value.data, value.size);
    replica_buffer_close(&value);
}

static bool is_label_purged(const struct node_wipe_request *request, const uint8_t *value, size_t n)
{
    struct replica_id volume;
    if (n < REPLICA_ID_SIZE || request->is_purged == NULL)
        return false;
    memcpy(volume.bytes, value, REPLICA_ID_SIZE);
    return request->is_purged(
        request->context, &volume,
        (struct replica_path){(const char *)value + REPLICA_ID_SIZE, n - REPLICA_ID_SIZE});
}

static int select_drafts(struct node_wipe *wipe)
{
    struct replica_scan scan = REPLICA_SCAN(wipe->node->store->log, LABEL_PREFIX, 1, .rest_min = 8);
    while (replica_scan_next(&scan))
        if (is_label_purged(&wipe->request, scan.value, scan.value_n))
            replica_kv_batch_delete(&wipe->labels, scan.key, scan.key_n);
    return replica_scan_end(&scan);
}

static int remove_draft(void *contents, const uint8_t *key, size_t key_n, const uint8_t *value, size_t n)
{
    (void)key_n;
    (void)value;
    (void)n;
    return replica_draft_files_remove_aside(contents, replica_u64_decode(key + 1));
}

/* The job */

static void run_wipe(struct node_job *job)
{
    struct node_wipe *wipe = (struct node_wipe *)job;
    struct node_store *store = wipe->node->store;
    wipe->code = replica_kv_batch_each(&wipe->labels, remove_draft, store->contents);
    if (wipe->code == 0)
        wipe->code = replica_kv_write(store->log, &wipe->labels);
    if (wipe->code == 0)
        wipe->code = store_wipe_run(store, &wipe->is_cancelled);
}

static void log_result(const struct node_wipe *wipe)
{
    if (wipe->code != 0)
        node_log(NODE_LOG_WARNING, "wipe_failed",
                 "error=%s text=\"purged data is still on this node's disk%s\"",
                 replica_error_symbol(wipe->code),
                 wipe->code == REPLICA_E_NOSPACE ? "; free some space, so that its files can be rewritten"
                                                 : ", and the node will try again");
    else if (store_wipe_has_quarantine(wipe->node->store))
        node_log(NODE_LOG_WARNING, "quarantine_kept",
                 "text=\"%s/contents/quarantine has files that may be the only copy of other data, so "
                 "the purge has kept them; inspect and delete them\"",
                 wipe->node->config->data);
}

static void end_wipe(struct node_job *job)
{
    struct node_wipe *wipe = (struct node_wipe *)job;
    node_wipe_stop(wipe->node);
    wipe->node->wipe = NULL;
    if (!wipe->node->ending) {
        log_result(wipe);
        wipe->request.done(wipe->request.context, wipe->code);
    }
    replica_kv_batch_close(&wipe->labels);
    free(wipe);
}

void node_wipe_start(struct node *node, const struct node_wipe_request *request)
{
    struct node_wipe *wipe = node->wipe != NULL ? NULL : malloc(sizeof *wipe);
    if (wipe == NULL) {
        request->done(request->context, node->wipe != NULL ? REPLICA_E_BUSY : REPLICA_E_NOMEM);
        return;
    }
    *wipe = (struct node_wipe){.job = {.run = run_wipe, .done = end_wipe}, .node = node, .request = *request};
    replica_kv_batch_init(&wipe->labels);
    node->wipe = wipe;
    wipe->code = node->ending ? REPLICA_E_CANCELLED : select_drafts(wipe);
    if (wipe->code == 0)
        wipe->code = node_workers_new(node->loop, "wipe", 1, &wipe->worker);
    if (wipe->code == 0)
        node_workers_submit(wipe->worker, &wipe->job);
    else
        end_wipe(&wipe->job);
}

void node_wipe_stop(struct node *node)
{
    if (node->wipe == NULL || node->wipe->worker == NULL)
        return;
    atomic_store(&node->wipe->is_cancelled, true);
    node_workers_destroy(&node->wipe->worker);
}
