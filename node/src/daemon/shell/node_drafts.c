/* Drafts from one life of the node to the next, and their end.
 *
 * A draft's bytes are written without a sync, the record that names it is synced with the log: a killed
 * process loses neither, but after a loss of power the record may name bytes that never reached the disk. So
 * each life begins by making the drafts durable that it finds, and notes in the log (`B`) which machine start
 * it runs in and from which number on its own drafts count; a life that ends in order makes its own durable,
 * too, and says so. Where that was not said and the machine was started anew, the drafts of that last life
 * are not believed: they are set aside, and their names fall back to what lies beneath. All but those that
 * were synced one by one, of which the log has a note (`b`).
 *
 * A draft ends when nothing names it any more: it became a content, or was removed or replaced, or its view
 * was closed. Its file stays until that is durable, for after a loss of power the old names may be back.
 * It also stays while a program has it open in a mount, so that the next node can go on serving it. */
#include "daemon/shell/node_internal.h"

#include "daemon/shell/node_wipe.h"
#include "replica/array.h"
#include "replica/contents_draft.h"
#include "replica/contents_files.h"
#include "replica/error.h"
#include "replica/scan.h"

#include <assert.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define BOOT_KEY "B"
#define BOOT_ID  "/proc/sys/kernel/random/boot_id"
/* Bytes of a boot id; zeros where there is none to be had: then no loss of power is noticed */
#define BOOT_SIZE 36
#define SIZE      (BOOT_SIZE + 1 + 8) /* boot id, 1: ended in order, first draft u64 */
#define NOTE_SIZE (1 + 8)             /* b draft */

struct named {
    uint64_t draft;
    struct replica_view *view;
    char *path; /* "": of a file with several names */
};

struct drafts {
    struct node *node;
    struct replica_view *view; /* being listed */
    struct named *items;
    size_t n, capacity;
};

static void read_boot_id(uint8_t ret[BOOT_SIZE])
{
    int fd = open(BOOT_ID, O_RDONLY | O_CLOEXEC);
    memset(ret, 0, BOOT_SIZE);
    if (fd >= 0 && read(fd, ret, BOOT_SIZE) != BOOT_SIZE)
        memset(ret, 0, BOOT_SIZE);
    if (fd >= 0)
        close(fd);
}

static void note_key(uint64_t draft, uint8_t ret_key[NOTE_SIZE])
{
    ret_key[0] = 'b';
    replica_u64_encode(draft, ret_key + 1);
}

void node_drafts_synced(uint64_t draft, struct replica_kv_batch *log)
{
    uint8_t key[NOTE_SIZE];
    assert(draft != 0);
    note_key(draft, key);
    replica_kv_batch_put(log, key, sizeof key, "", 0);
}

static int was_synced(const struct node *node, uint64_t draft, bool *ret_synced)
{
    struct replica_buffer value;
    uint8_t key[NOTE_SIZE];
    int rv;
    note_key(draft, key);
    replica_buffer_init(&value);
    rv = replica_kv_get(node->store->log, key, sizeof key, &value);
    replica_buffer_close(&value);
    *ret_synced = rv == 0;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Once all drafts are durable, which they are at the start and at an orderly end, notes about single ones are
 * of no use. */
static int forget_notes(const struct node *node, struct replica_kv_batch *batch)
{
    struct replica_scan scan = REPLICA_SCAN(node->store->log, "b", 1, .rest_min = 8);
    return replica_scan_delete(&scan, batch);
}

static int write_boot(struct node *node, bool in_order, uint64_t first)
{
    struct replica_kv_batch batch;
    uint8_t value[SIZE];
    int rv;
    read_boot_id(value);
    value[BOOT_SIZE] = in_order;
    replica_u64_encode(first, value + BOOT_SIZE + 1);
    replica_kv_batch_init(&batch);
    replica_kv_batch_put(&batch, BOOT_KEY, 1, value, sizeof value);
    rv = forget_notes(node, &batch);
    if (rv == 0)
        rv = replica_kv_write(node->store->log, &batch);
    replica_kv_batch_close(&batch);
    return rv == 0 ? replica_kv_sync(node->store->log) : rv;
}

/* Drafts with numbers from *ret_first on may lack bytes; UINT64_MAX: none. */
static int first_doubtful(const struct node *node, uint64_t *ret_first)
{
    struct replica_buffer value;
    uint8_t boot[BOOT_SIZE];
    int rv;
    *ret_first = UINT64_MAX;
    replica_buffer_init(&value);
    rv = replica_kv_get(node->store->log, BOOT_KEY, 1, &value);
    if (rv == 0 && value.size != SIZE)
        rv = REPLICA_E_CORRUPT;
    read_boot_id(boot);
    if (rv == 0 && value.data[BOOT_SIZE] == 0 && memcmp(value.data, boot, BOOT_SIZE) != 0)
        *ret_first = replica_u64_decode(value.data + BOOT_SIZE + 1);
    replica_buffer_close(&value);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int add_draft(void *context, uint64_t draft, struct replica_path path)
{
    struct drafts *drafts = context;
    struct named *item;
    if (replica_grow(&drafts->items, drafts->n, &drafts->capacity, sizeof *drafts->items) != 0)
        return REPLICA_E_NOMEM;
    item = &drafts->items[drafts->n];
    *item = (struct named){.draft = draft, .view = drafts->view, .path = strndup(path.text, path.size)};
    if (item->path == NULL)
        return REPLICA_E_NOMEM;
    drafts->n++;
    return 0;
}

static int list(struct node *node, struct drafts *drafts)
{
    struct replica_views *views = gossip_peer_views(node->peer);
    int rv = 0;
    for (size_t i = 0; rv == 0 && i < replica_view_table_count(views); i++) {
        drafts->view = replica_view_table_at(views, i);
        rv = replica_view_each_draft(drafts->view, add_draft, drafts);
    }
    return rv;
}

/* Why a life cannot go on with a draft that a view names. */
enum loss { LOSS_NONE, LOSS_MISSING, LOSS_UNSYNCED, LOSS_DAMAGED };

static int find_loss(const struct node *node, uint64_t draft, uint64_t first_doubtful, enum loss *ret_loss)
{
    bool believed = draft < first_doubtful;
    struct replica_draft *opened;
    int rv = believed ? 0 : was_synced(node, draft, &believed);
    if (rv != 0)
        return rv;
    *ret_loss = LOSS_UNSYNCED;
    if (!believed)
        return 0;
    rv = replica_draft_open(node->store->contents, draft, &opened);
    if (rv == 0)
        replica_draft_close(&opened);
    *ret_loss = rv == REPLICA_E_NOTFOUND ? LOSS_MISSING : rv == REPLICA_E_CORRUPT ? LOSS_DAMAGED : LOSS_NONE;
    return *ret_loss != LOSS_NONE ? 0 : rv;
}

static bool is_gone(const struct node *node, uint64_t draft)
{
    uint64_t size;
    int64_t mtime_ns;
    return replica_draft_glance(node->store->contents, draft, &size, &mtime_ns) == REPLICA_E_NOTFOUND;
}

static int forget(struct node *node, const struct named *item, enum loss loss)
{
    const char *why = loss == LOSS_DAMAGED
                          ? "the record of this draft's base version is damaged"
                          : "the machine was rebooted before this draft was committed or synced";
    struct replica_kv_batch batch;
    size_t n;
    int rv;
    replica_kv_batch_init(&batch);
    if (loss != LOSS_MISSING && item->path[0] != '\0')
        node_wipe_label_draft(&batch, item->draft, &replica_view_info(item->view)->options.volume,
                              (struct replica_path){item->path, strlen(item->path)});
    rv = replica_view_lost_forget_draft(item->view, item->draft, &batch, &n);
    if (rv == 0)
        rv = replica_kv_write(node->store->log, &batch);
    replica_kv_batch_close(&batch);
    if (rv == 0 && loss == LOSS_MISSING)
        node_log(NODE_LOG_ERROR, "draft_lost", "path=\"%s\" text=\"%s/contents/draft/%llu is missing\"",
                 item->path, node->config->data, (unsigned long long)item->draft);
    else if (rv == 0 && is_gone(node, item->draft))
        node_log(NODE_LOG_ERROR, "draft_lost",
                 "path=\"%s\" text=\"%s; its bytes are missing, or the disk had no space to keep them\"",
                 item->path, why);
    else if (rv == 0)
        node_log(NODE_LOG_ERROR, "draft_lost",
                 "path=\"%s\" aside=\"%s/contents/quarantine/draft-%llu\" text=\"%s; what is left of its "
                 "bytes was set aside\"",
                 item->path, node->config->data, (unsigned long long)item->draft, why);
    return rv;
}

/* Goes from a draft that is believed to those that it is based on, which were synced with it. */
static int go_back(const struct node *node, uint64_t draft, struct replica_kv_batch *batch)
{
    int rv = 0;
    while (rv == 0 && draft != 0) {
        node_drafts_synced(draft, batch);
        rv = replica_draft_record_revert(node->store->contents, draft);
        if (rv == 0)
            rv = replica_draft_record_below(node->store->contents, draft, &draft);
    }
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_CORRUPT
               ? 0
               : rv; /* a damaged one is set aside by itself */
}

static int go_back_to_syncs(const struct node *node)
{
    struct replica_scan scan = REPLICA_SCAN(node->store->log, "b", 1, .rest_min = 8);
    struct replica_kv_batch batch;
    int rv;
    replica_kv_batch_init(&batch);
    while (replica_scan_next(&scan))
        scan.rv = go_back(node, replica_u64_decode(scan.rest), &batch);
    rv = replica_scan_end(&scan);
    if (rv == 0)
        rv = replica_kv_write(node->store->log, &batch);
    replica_kv_batch_close(&batch);
    return rv;
}

/* Drafts that are whole stay in the list; the others are set aside, and forgotten by their views. */
static int set_lost_aside(struct node *node, struct drafts *drafts)
{
    uint64_t first;
    size_t kept = 0;
    int rv = first_doubtful(node, &first);
    if (rv == 0 && first != UINT64_MAX)
        rv = go_back_to_syncs(node);
    for (size_t i = 0; rv == 0 && i < drafts->n; i++) {
        struct named item = drafts->items[i];
        enum loss loss;
        rv = find_loss(node, item.draft, first, &loss);
        if (rv != 0)
            break;
        if (loss == LOSS_NONE) {
            drafts->items[i] = drafts->items[kept];
            drafts->items[kept++] = item;
            continue;
        }
        rv = loss == LOSS_MISSING ? 0 : replica_draft_files_set_aside(node->store->contents, item.draft);
        if (rv == 0)
            rv = forget(node, &item, loss);
    }
    for (size_t i = kept; rv == 0 && i < drafts->n; i++)
        free(drafts->items[i].path);
    if (rv == 0)
        drafts->n = kept;
    return rv;
}

/* Lists of drafts are arrays of uint64_t in a buffer. */

static size_t count_numbers(const struct replica_buffer *list)
{
    return list->size / sizeof(uint64_t);
}

static const uint64_t *numbers_of(const struct replica_buffer *list)
{
    return (const void *)list->data;
}

static void sort_numbers(struct replica_buffer *list)
{
    if (list->size > 0)
        qsort(list->data, count_numbers(list), sizeof(uint64_t), replica_array_by_u64);
}

static bool has_number(const struct replica_buffer *sorted, uint64_t number)
{
    return sorted->size > 0 &&
           bsearch(&number, sorted->data, count_numbers(sorted), sizeof number, replica_array_by_u64) != NULL;
}

/* The drafts that views name, and those that are open in restored mounts. */
static int list_needed(struct node *node, const struct drafts *drafts, struct replica_buffer *needed)
{
    struct replica_buffer open = {0};
    bool has_failed;
    for (size_t i = 0; i < drafts->n; i++)
        (void)replica_buffer_append(needed, &drafts->items[i].draft, sizeof(uint64_t));
    sort_numbers(needed);
    NODE_SERVICES_EACH (node, list_open_drafts)
        service->hooks->list_open_drafts(self, &open);
    for (size_t i = 0; i < count_numbers(&open); i++)
        if (!has_number(needed, numbers_of(&open)[i]))
            (void)replica_buffer_append(&node->open_unnamed, &numbers_of(&open)[i], sizeof(uint64_t));
    if (node->open_unnamed.size > 0)
        (void)replica_buffer_append(needed, node->open_unnamed.data, node->open_unnamed.size);
    sort_numbers(needed);
    has_failed = needed->failed || open.failed || node->open_unnamed.failed;
    replica_buffer_close(&open);
    return has_failed ? REPLICA_E_NOMEM : 0;
}

static int keep(struct node *node, const struct drafts *drafts)
{
    struct replica_buffer needed = {0};
    uint64_t last = 0;
    int rv = list_needed(node, drafts, &needed);
    if (rv == 0)
        rv = replica_draft_files_keep(node->store->contents, numbers_of(&needed), count_numbers(&needed),
                                      &last);
    replica_buffer_close(&needed);
    node->first_draft = last + 1;
    return rv == 0 ? write_boot(node, false, node->first_draft) : rv;
}

static void log_lost_write(void *context, struct replica_path path)
{
    (void)context;
    node_log(
        NODE_LOG_ERROR, "write_lost",
        "path=\"%.*s\" text=\"the data of this uncommitted file is missing from the disk; write it again\"",
        (int)path.size, path.text);
}

/* The peer reverts these files when it starts. */
static int log_lost_writes(const struct node *node)
{
    struct replica_views *views = gossip_peer_views(node->peer);
    int rv = 0;
    for (size_t i = 0; rv == 0 && i < replica_view_table_count(views); i++)
        rv = replica_view_lost_each(replica_view_table_at(views, i), node->store->contents,
                                    (struct replica_view_lost_visitor){.visit = log_lost_write});
    return rv;
}

int node_drafts_start(struct node *node)
{
    struct drafts drafts = {.node = node};
    int rv = list(node, &drafts);
    assert(node->first_draft == 0); /* once in a life */
    if (rv == 0)
        rv = set_lost_aside(node, &drafts);
    if (rv == 0)
        rv = keep(node, &drafts);
    if (rv == 0)
        rv = log_lost_writes(node);
    for (size_t i = 0; i < drafts.n; i++)
        free(drafts.items[i].path);
    free(drafts.items);
    return rv;
}

int node_drafts_end(struct node *node)
{
    int rv = replica_draft_files_sync(node->store->contents);
    assert(node->first_draft > 0);
    return rv == 0 ? write_boot(node, true, node->first_draft) : rv;
}

/* The end of drafts */

struct unnamed {
    struct node_job job;
    struct node *node;
    struct replica_link link;
    uint64_t search; /* the number of the search that found them */
    uint64_t batch;  /* with which that is durable */
    uint64_t *drafts;
    size_t n, capacity;
};

static void free_unnamed(struct unnamed *unnamed)
{
    if (unnamed == NULL)
        return;
    replica_list_remove(&unnamed->node->draft_removals, &unnamed->link);
    free(unnamed->drafts);
    free(unnamed);
}

static int add_unnamed(void *context, uint64_t draft)
{
    struct unnamed *unnamed = context;
    int rv = replica_grow(&unnamed->drafts, unnamed->n, &unnamed->capacity, sizeof *unnamed->drafts);
    if (rv == 0)
        unnamed->drafts[unnamed->n++] = draft;
    return rv;
}

/* On a worker: a large file takes its time to go. */
static void run_remove(struct node_job *job)
{
    const struct unnamed *unnamed = (struct unnamed *)job;
    for (size_t i = 0; i < unnamed->n; i++)
        (void)replica_draft_files_remove(unnamed->node->store->contents, unnamed->drafts[i]);
}

static void removed(struct node_job *job)
{
    struct unnamed *unnamed = (struct unnamed *)job;
    unnamed->node->removing--;
    free_unnamed(unnamed);
}

/* Takes the open drafts out of `unnamed`, and puts in those that have been closed since. */
static void spare_open(struct node *node, struct unnamed *unnamed)
{
    struct replica_buffer open = {0};
    size_t n = 0;
    for (size_t i = 0; i < count_numbers(&node->open_unnamed); i++)
        (void)add_unnamed(unnamed, numbers_of(&node->open_unnamed)[i]);
    replica_buffer_clear(&node->open_unnamed);
    NODE_SERVICES_EACH (node, list_open_drafts)
        service->hooks->list_open_drafts(self, &open);
    sort_numbers(&open);
    for (size_t i = 0; i < unnamed->n; i++)
        if (open.failed || has_number(&open, unnamed->drafts[i]))
            (void)replica_buffer_append(&node->open_unnamed, &unnamed->drafts[i], sizeof(uint64_t));
        else
            unnamed->drafts[n++] = unnamed->drafts[i];
    unnamed->n = n;
    replica_buffer_close(&open);
}

/* After an error they are only found, and removed, at the next start. */
static void find_unnamed(struct node *node)
{
    struct unnamed *unnamed = calloc(1, sizeof *unnamed);
    assert(node->unnamed == NULL);
    if (unnamed == NULL)
        return; /* the next look tries again */
    unnamed->job = (struct node_job){.run = run_remove, .done = removed};
    unnamed->node = node;
    unnamed->batch = node->written;
    unnamed->search = ++node->draft_searches;
    replica_list_append(&node->draft_removals, &unnamed->link);
    (void)replica_view_draft_each_unnamed(gossip_peer_views(node->peer), &node->lost_names, add_unnamed,
                                          unnamed);
    spare_open(node, unnamed);
    if (unnamed->n > 0)
        node->unnamed = unnamed;
    else
        free_unnamed(unnamed);
}

void node_drafts_look(struct node *node)
{
    struct unnamed *unnamed = node->unnamed;
    if (node->failed != 0)
        return;
    if (unnamed != NULL && unnamed->batch <= node->synced) {
        node->unnamed = NULL;
        node->removing++;
        node_workers_submit(node->workers, &unnamed->job);
    }
    if (node->unnamed == NULL && (node->lost_names.size > 0 || node->open_unnamed.size > 0))
        find_unnamed(node);
}

uint64_t node_drafts_mark(const struct node *node)
{
    return node->draft_searches + (node->lost_names.size > 0);
}

bool node_drafts_are_removed(const struct node *node, uint64_t mark)
{
    const struct unnamed *oldest = REPLICA_ITEM(node->draft_removals.first, struct unnamed, link);
    if (oldest != NULL)
        return oldest->search > mark;
    return node->draft_searches >= mark || node->lost_names.size == 0;
}

void node_drafts_close(struct node *node)
{
    free_unnamed(node->unnamed);
    replica_buffer_close(&node->lost_names);
    replica_buffer_close(&node->open_unnamed);
}
