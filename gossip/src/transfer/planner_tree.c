/* A *tree* is the small files below one directory, such as the images of a data set.
 *
 * The latest misses select it. Its root is the highest directory in which they are spread over several
 * entries, so a data set with a directory for each class counts as one tree.
 *
 * If the tree fits into the cache, a *pass* orders its files. It begins at the file that was missed last,
 * wraps around, and goes as far as the budget allows. A reader that keeps the order of the names uses these
 * files at once, and so earns a growing window. A reader in random order does not, so it gets an advance
 * once it is expected to read all files.
 *
 * Code is no data set. Imports jump about like a shuffled epoch, but read only a fifth of an environment. So a
 * tree of data leaves code out, and a missed module selects a tree of the modules in its own directory. No tree
 * has libraries.
 *
 * A tree's orders are *withdrawn* when its reader has gone or the tree is closed, and are cancelled before any
 * new order is made. So the windows of the open trees bound all orders.
 *
 * Invariant: a tree's ordered_cost is the cost of its orders that have no final answer yet. */
#include "transfer/planner.h"

#include "gossip/budget.h"
#include "replica/contents_origin.h"
#include "replica/number.h"
#include "runtime/own_token.h"

#include <assert.h>
#include <stdlib.h>

#define SPREAD_MIN 4   /* entries of a directory with a miss at or below them */
#define PAGE_FILES 128 /* that one step visits */
/* Files that the pass may skip after each miss. This bounds the CPU time in a tree that is mostly cached. */
#define SKIPS_MAX 8192
/* A miss waits at the peer behind the orders in flight. So their window adapts as in LEDBAT (RFC 6817): it
 * grows while they take at most QUEUEING_MS longer than the fastest one did, and shrinks otherwise. */
#define WINDOW_MIN  ((uint64_t)512 << 10)
#define WINDOW_MAX  ((uint64_t)64 << 20) /* at most 1,024 files, at the budget's lowest cost */
#define QUEUEING_MS 25
#define SCANS_MAX   64 /* More readers than this count as one in random order. */

/* Results of visits that interrupt a walk. */
enum { WALK_PAUSES = 1, WALK_ENDS, WALK_LEAVES_TREE };

struct tree {
    struct planner_scope scope;
    enum planner_kind kind;
    struct replica_content_id missed; /* the latest */
    bool is_due;                      /* A miss or an answer may let it go on. */

    struct replica_buffer measured_to;
    bool is_measured;
    uint64_t files, bytes; /* as far as they are measured */

    /* The fewest readers in order that could have made all misses: the latest path of each, descending. */
    struct replica_buffer scans[SCANS_MAX];
    size_t scans_n;
    uint64_t misses_n;

    struct replica_buffer first, position; /* of the pass */
    bool has_wrapped;
    uint64_t skips;
    uint64_t rests_until_ms; /* after the end of a pass */

    struct replica_list orders;
    /* The budget is charged only when a file arrives, so these count against its credit. */
    uint64_t ordered_cost;
    uint64_t failed_cost; /* since the last arrival */
    uint64_t window, fastest_ms;
};

struct order {
    struct replica_slot slot;
    struct replica_link link; /* in its tree, or among the withdrawn orders */
    uint64_t token;
    struct tree *tree; /* NULL: it was withdrawn, and has left the table */
    uint64_t cost, began_ms;
};

static struct replica_path root_of(const struct tree *tree)
{
    return planner_path_in(&tree->scope.directory.path);
}

static bool is_being_read(const struct planner *planner, const struct tree *tree)
{
    return planner->swarm->now_ms < tree->scope.used_ms + SWARM_READER_MS;
}

/* Trees that are read at the same time have to fit together. */
static bool may_pass(const struct planner *planner, const struct tree *tree)
{
    uint64_t bytes = 0;

    REPLICA_LIST_EACH (const struct tree, other, &planner->trees, scope.link)
        if (is_being_read(planner, other))
            bytes += other->bytes;
    return is_being_read(planner, tree) && planner->swarm->now_ms >= tree->rests_until_ms &&
           planner_fits(planner->swarm, bytes);
}

/* Workers that each read in order at a place of their own jump back as often as a shuffled epoch does. But
 * they need only a scan each, whereas n random misses need nearly 2 sqrt(n) scans (Aldous and Diaconis, "Longest
 * increasing subsequences", 1999). The limit lies safely below that. */
static bool is_scanned(const struct tree *tree)
{
    return tree->scans_n < SCANS_MAX && tree->scans_n * tree->scans_n < tree->misses_n * 3 / 2;
}

/* Until the tree is measured, only a denial is certain. */
static bool is_read_whole(const struct tree *tree)
{
    return !is_scanned(tree) &&
           planner_random_reads_all(&tree->scope.sample, PLANNER_SMALL_FILES, tree->files);
}

/* Walking */

static bool has_file(const struct tree *tree, struct replica_path path, const struct replica_entry *entry)
{
    return entry->kind == REPLICA_KIND_FILE && entry->blob.kind == REPLICA_BLOB_CONTENT &&
           entry->size <= GOSSIP_SWARM_SMALL_MAX && planner_kind_of(path) == tree->kind;
}

/* A walk visits the files of its directory before those further down. */
static bool has_left_tree(const struct tree *tree, struct replica_path path)
{
    struct replica_path directory, name;

    replica_path_split(path, &directory, &name);
    return tree->kind == PLANNER_MODULE && directory.size != root_of(tree).size;
}

/* Returns as a walk does: 0 at the end of the tree. */
static int walk_tree(const struct gossip_swarm *swarm, const struct gossip_planner_walk *walk, size_t *reads)
{
    const int rv = swarm->directory.walk(swarm->directory.context, walk, reads);

    return rv == WALK_LEAVES_TREE ? 0 : rv;
}

static int measure_file(void *context, struct replica_path path, const struct replica_entry *entry)
{
    struct tree *tree = context;

    if (has_left_tree(tree, path))
        return WALK_LEAVES_TREE;

    tree->files++;
    if (has_file(tree, path, entry))
        tree->bytes += entry->size;
    return 0;
}

/* Measuring a large tree takes seconds. If its whole volume fits, that can wait until the number of files
 * matters. */
static bool needs_measuring(const struct gossip_swarm *swarm, const struct tree *tree)
{
    const struct gossip_swarm_directory *directory = &swarm->directory;

    if (tree->is_measured)
        return false;
    return is_read_whole(tree) ||
           !planner_fits(swarm, directory->view_bytes(directory->context, &tree->scope.directory.view));
}

/* The files that one step orders. */
struct page {
    const struct gossip_swarm *swarm;
    struct tree *tree;
    uint64_t cost, cost_max;
    size_t n;
    struct replica_content_id contents[PAGE_FILES];
};

static int choose_file(void *context, struct replica_path path, const struct replica_entry *entry)
{
    struct page *page = context;
    struct tree *tree = page->tree;
    const struct replica_content_id *content = &entry->blob.content;

    if (has_left_tree(tree, path))
        return WALK_LEAVES_TREE;
    if (tree->has_wrapped && planner_path_equal(path, planner_path_in(&tree->first)))
        return WALK_ENDS;
    if (page->cost >= page->cost_max || tree->skips >= SKIPS_MAX)
        return WALK_PAUSES;

    /* A file that a reader has asked for is no guess, and must not earn credit as one. */
    if (!has_file(tree, path, entry) || gossip_swarm_is_fetching(page->swarm, content) ||
        replica_contents_state(page->swarm->contents, content) >= REPLICA_CONTENTS_FILLED) {
        tree->skips++;
        return 0;
    }

    assert(page->n < PAGE_FILES);
    page->contents[page->n++] = *content;
    page->cost += gossip_budget_cost(content->length);
    return 0;
}

/* Measures a page, or chooses its files. Returns as a walk does. */
static int walk_page(struct page *page, struct gossip_update *update)
{
    const struct gossip_swarm *swarm = page->swarm;
    struct tree *tree = page->tree;
    struct gossip_planner_walk walk = {
        .view = tree->scope.directory.view, .directory = root_of(tree), .max = PAGE_FILES};

    if (needs_measuring(swarm, tree)) {
        walk.position = &tree->measured_to;
        walk.visit = measure_file;
        walk.context = tree;
        const int rv = walk_tree(swarm, &walk, &update->reads);
        tree->is_measured = rv == 0;
        return tree->is_measured ? REPLICA_E_AGAIN : rv;
    }

    const uint64_t credit = gossip_budget_credit(swarm->budget, &tree->scope.directory.volume, &tree->missed);
    page->cost_max = replica_excess(replica_min(replica_excess(credit, tree->failed_cost), tree->window),
                                    tree->ordered_cost);

    if (!tree->has_wrapped)
        walk.first = planner_path_in(&tree->first);
    walk.position = &tree->position;
    walk.visit = choose_file;
    walk.context = page;
    const int rv = walk_tree(swarm, &walk, &update->reads);
    if (rv != 0 || tree->has_wrapped)
        return rv;

    tree->has_wrapped = true;
    replica_buffer_clear(&tree->position);
    return REPLICA_E_AGAIN;
}

/* Orders */

static int order_file(struct planner *planner, struct tree *tree, const struct replica_content_id *content)
{
    const struct gossip_swarm_directory *directory = &planner->swarm->directory;
    struct order *order = malloc(sizeof *order);
    if (order == NULL)
        return 0;

    *order = (struct order){.token = OWN_TOKEN(OWN_TOKEN_PLANNER, ++planner->orders_n),
                            .tree = tree,
                            .cost = gossip_budget_cost(content->length),
                            .began_ms = planner->swarm->now_ms};
    if (replica_table_add(&planner->orders, &order->slot, gossip_mix(order->token)) != 0) {
        free(order);
        return 0;
    }

    replica_list_append(&tree->orders, &order->link);
    tree->ordered_cost += order->cost;
    return directory->prefetch(directory->context, &tree->scope.directory.volume, content, order->token);
}

static void detach_order(struct planner *planner, struct order *order)
{
    struct tree *tree = order->tree;

    assert(tree->ordered_cost >= order->cost);

    tree->ordered_cost -= order->cost;
    replica_list_remove(&tree->orders, &order->link);
    replica_table_remove(&planner->orders, &order->slot);
    order->tree = NULL;
}

/* A cancellation steps the swarm, and this may be called within a step. So it is left to the next timer. */
static void withdraw_orders(struct planner *planner, struct tree *tree)
{
    REPLICA_LIST_EACH (struct order, order, &tree->orders, link) {
        detach_order(planner, order);
        replica_list_append(&planner->withdrawn, &order->link);
    }
    assert(tree->ordered_cost == 0);
}

/* On a slow link, the orders of a reader that has gone would delay the misses of other programs. */
static void withdraw_unread(struct planner *planner, struct gossip_update *update)
{
    REPLICA_LIST_EACH (struct tree, tree, &planner->trees, scope.link) {
        if (tree->orders.n == 0)
            continue;

        if (is_being_read(planner, tree)) {
            gossip_update_wake(update, tree->scope.used_ms + SWARM_READER_MS);
        } else {
            withdraw_orders(planner, tree);
            tree->rests_until_ms = 0; /* The pass has not fetched everything after all. */
        }
    }
}

/* The newest orders go first, or each cancellation would let a later order start its transfer. */
static int cancel_withdrawn(struct planner *planner, struct gossip_update *update)
{
    const struct gossip_swarm_directory *directory = &planner->swarm->directory;

    for (size_t n = 0; n < PAGE_FILES && planner->withdrawn.n > 0; n++) {
        struct order *order = REPLICA_ITEM(replica_list_last(&planner->withdrawn), struct order, link);
        const uint64_t token = order->token;

        replica_list_remove(&planner->withdrawn, &order->link);
        free(order);
        const int rv = directory->cancel(directory->context, token);
        if (rv != 0)
            return rv;
    }

    if (planner->withdrawn.n > 0)
        update->again = true;
    return 0;
}

static int advance_tree(struct planner *planner, struct tree *tree, struct gossip_update *update)
{
    struct page page = {.swarm = planner->swarm, .tree = tree};
    const int walked = walk_page(&page, update);

    if (walked == REPLICA_E_AGAIN) {
        update->again = true;
    } else if (walked == REPLICA_E_UNAVAILABLE) {
        /* The view has not received the next names yet. */
        gossip_update_wake(update, planner->swarm->now_ms + SWARM_DRY_MS);
    } else if (walked == WALK_PAUSES || walked == REPLICA_E_NOTFOUND) {
        /* If the view was closed, the next miss brings another one. */
        tree->is_due = false;
    } else {
        /* Files that are still missed have been evicted or refused, and would be again. */
        tree->rests_until_ms = planner->swarm->now_ms + PLANNER_KEPT_MS;
        tree->has_wrapped = false;
        replica_buffer_clear(&tree->position);
    }

    for (size_t i = 0; i < page.n; i++) {
        const int rv = order_file(planner, tree, &page.contents[i]);
        if (rv != 0)
            return rv;
    }
    return 0;
}

int planner_tree_advance(struct planner *planner, struct gossip_update *update)
{
    withdraw_unread(planner, update);
    const int cancelled = cancel_withdrawn(planner, update);
    if (cancelled != 0 || planner->withdrawn.n > 0)
        return cancelled;

    REPLICA_LIST_EACH (struct tree, tree, &planner->trees, scope.link) {
        tree->is_due = tree->is_due && may_pass(planner, tree);
        if (!tree->is_due)
            continue;
        if (update->reads >= GOSSIP_STEP_READS_MAX) {
            update->again = true;
            return 0;
        }

        const int rv = advance_tree(planner, tree, update);
        if (rv != 0)
            return rv;
    }
    return 0;
}

static void adapt_window(struct tree *tree, uint64_t cost, uint64_t took_ms)
{
    tree->fastest_ms = replica_min(tree->fastest_ms, took_ms);

    /* The latency of an origin varies by more without any queue, and a miss overtakes its downloads. */
    if (took_ms > tree->fastest_ms + QUEUEING_MS && !replica_contents_origin_is(&tree->missed))
        tree->window = replica_max(tree->window - replica_min(cost, tree->window) / 2, WINDOW_MIN);
    else if (tree->ordered_cost > tree->window / 2)
        tree->window = replica_min(tree->window + replica_min(cost, tree->window), WINDOW_MAX);
}

static void settle_order(void *context, struct gossip_answer answer, struct gossip_update *update)
{
    struct planner *planner = context;
    struct replica_slot *slot = replica_table_match(&planner->orders, NULL, gossip_mix(answer.token));
    struct order *order = REPLICA_ITEM(slot, struct order, slot);

    /* A withdrawn order may be answered before it is cancelled. */
    if (order == NULL || !answer.final)
        return;

    /* A failed file is left to its reader. Failures in a row probably share their cause, and end the pass by
     * using up its credit. An empty answer means that the file was here already. */
    struct tree *tree = order->tree;
    if (answer.code != 0) {
        tree->failed_cost += order->cost;
    } else if (answer.size > 0) {
        tree->failed_cost = 0;
        adapt_window(tree, order->cost, planner->swarm->now_ms - order->began_ms);
    }
    detach_order(planner, order);
    free(order);

    /* Orders that are made together share their messages, so a quarter of the window has to be free. */
    if (tree->ordered_cost <= tree->window / 4 * 3 && may_pass(planner, tree))
        tree->is_due = update->again = true;
}

void planner_tree_take_answers(struct planner *planner, struct gossip_update *update)
{
    if (planner->orders_n > 0)
        own_token_take_answers(update, 0, OWN_TOKEN_PLANNER, settle_order, planner);
}

/* The table of trees */

static void close_tree(struct planner *planner, struct tree *tree)
{
    withdraw_orders(planner, tree);
    replica_list_remove(&planner->trees, &tree->scope.link);
    replica_buffer_close(&tree->scope.directory.path);
    replica_buffer_close(&tree->measured_to);
    replica_buffer_close(&tree->first);
    replica_buffer_close(&tree->position);
    for (size_t i = 0; i < tree->scans_n; i++)
        replica_buffer_close(&tree->scans[i]);
    free(tree);
}

static bool may_serve(const struct tree *tree, const struct gossip_swarm_event *miss)
{
    return planner_location_is_visible(&tree->scope.directory, miss) &&
           tree->kind == planner_kind_of(miss->place->path);
}

/* A tree takes the place of those within it. NULL: there is no memory. */
static struct tree *open_tree(struct planner *planner, const struct gossip_swarm_event *miss,
                              struct replica_path root)
{
    REPLICA_LIST_EACH (struct tree, other, &planner->trees, scope.link)
        if (may_serve(other, miss) && other->kind == PLANNER_DATA &&
            replica_path_is_below(root_of(other), root))
            close_tree(planner, other);
    if (planner->trees.n == PLANNER_SCOPES_MAX)
        close_tree(planner, REPLICA_ITEM(planner->trees.first, struct tree, scope.link));

    struct tree *tree = malloc(sizeof *tree);
    if (tree == NULL)
        return NULL;

    *tree = (struct tree){
        .kind = planner_kind_of(miss->place->path), .window = WINDOW_MIN, .fastest_ms = UINT64_MAX};
    replica_list_append(&planner->trees, &tree->scope.link);
    if (planner_location_set(&tree->scope.directory, miss, root) != 0) {
        close_tree(planner, tree);
        return NULL;
    }
    return tree;
}

static bool is_passing_above(const struct planner *planner, const struct tree *tree, struct replica_path root)
{
    return tree->kind == PLANNER_DATA && replica_path_is_below(root, root_of(tree)) &&
           may_pass(planner, tree);
}

/* The tree at root, or one above it whose pass is under way. NULL: there is none. */
static struct tree *find_tree(struct planner *planner, const struct gossip_swarm_event *miss,
                              struct replica_path root)
{
    REPLICA_LIST_EACH (struct tree, tree, &planner->trees, scope.link) {
        if (planner->swarm->now_ms >= tree->scope.used_ms + PLANNER_KEPT_MS)
            close_tree(planner, tree);
        else if (may_serve(tree, miss) &&
                 (planner_path_equal(root, root_of(tree)) || is_passing_above(planner, tree, root)))
            return tree;
    }
    return NULL;
}

void planner_tree_close(struct planner *planner)
{
    REPLICA_LIST_EACH (struct tree, tree, &planner->trees, scope.link)
        close_tree(planner, tree);
    REPLICA_LIST_EACH (struct order, order, &planner->withdrawn, link)
        free(order);
    replica_table_close(&planner->orders);
    for (size_t i = 0; i < PLANNER_MISSES_MAX; i++)
        replica_buffer_close(&planner->misses[i].path);
}

void planner_tree_check_invariants(const struct planner *planner)
{
    size_t orders = 0;

    REPLICA_LIST_EACH (const struct tree, tree, &planner->trees, scope.link) {
        uint64_t cost = 0;
        REPLICA_LIST_EACH (const struct order, order, &tree->orders, link)
            cost += order->cost;
        orders += tree->orders.n;

        assert(cost == tree->ordered_cost);
        assert(cost < WINDOW_MAX + GOSSIP_SWARM_SMALL_MAX); /* The last file may exceed the window. */
        assert(tree->window >= WINDOW_MIN);
        assert(tree->scope.sample.jumps_back <= tree->scope.sample.jumps);
    }
    assert(orders == planner->orders.n);
}

/* Misses */

/* The path of the miss so many before the latest one. It is empty unless that miss was below `directory`, in
 * the same snapshot, and of the same kind. */
static struct replica_path recall_miss(const struct planner *planner, const struct gossip_swarm_event *miss,
                                       uint64_t age, struct replica_path directory)
{
    const struct planner_location *earlier =
        &planner->misses[(planner->misses_n + PLANNER_MISSES_MAX - 1 - age) % PLANNER_MISSES_MAX];
    const struct replica_path path = planner_path_in(&earlier->path);

    if (planner_location_is_visible(earlier, miss) && replica_path_is_below(path, directory) &&
        planner_kind_of(path) == planner_kind_of(miss->place->path))
        return path;
    return (struct replica_path){"", 0};
}

/* False: the file is among the remembered misses already, or there is no memory. */
static bool remember_miss(struct planner *planner, const struct gossip_swarm_event *miss)
{
    for (uint64_t age = 0; age < PLANNER_MISSES_MAX; age++)
        if (planner_path_equal(recall_miss(planner, miss, age, (struct replica_path){"", 0}),
                               miss->place->path))
            return false;

    struct planner_location *latest = &planner->misses[planner->misses_n++ % PLANNER_MISSES_MAX];
    return planner_location_set(latest, miss, miss->place->path) == 0;
}

/* Whether the remembered misses lie at or below at least SPREAD_MIN entries of the directory. */
static bool is_spread(const struct planner *planner, const struct gossip_swarm_event *miss,
                      struct replica_path directory)
{
    const size_t skipped = directory.size > 0 ? directory.size + 1 : 0;
    struct replica_path names[SPREAD_MIN];
    size_t n = 0;

    for (uint64_t age = 0; age < PLANNER_MISSES_MAX && n < SPREAD_MIN; age++) {
        const struct replica_path path = recall_miss(planner, miss, age, directory);
        if (path.size == 0)
            continue;

        struct replica_path below = {path.text + skipped, path.size - skipped};
        replica_path_shift(&below, &names[n]);
        size_t same = 0;
        while (!planner_path_equal(names[same], names[n]))
            same++;
        if (same == n)
            n++;
    }
    return n == SPREAD_MIN;
}

/* One module may be a script that somebody looks at, but several are the imports of a program. */
static bool is_importing(const struct planner *planner, const struct gossip_swarm_event *miss)
{
    size_t n = 0;

    for (uint64_t age = 0; age < PLANNER_MISSES_MAX; age++)
        n += recall_miss(planner, miss, age, (struct replica_path){"", 0}).size > 0;
    return n >= SPREAD_MIN;
}

static bool find_root(const struct planner *planner, const struct gossip_swarm_event *miss,
                      struct replica_path *ret_root)
{
    struct replica_path directory = miss->place->path, name;
    bool is_found = false;

    if (planner_kind_of(miss->place->path) == PLANNER_MODULE) {
        replica_path_split(miss->place->path, ret_root, &name);
        return is_importing(planner, miss);
    }

    while (directory.size > miss->place->root_size) {
        replica_path_split(directory, &directory, &name);
        if (is_spread(planner, miss, directory)) {
            *ret_root = directory;
            is_found = true;
        }
    }
    return is_found;
}

/* The threads of a reader overtake each other, so a miss is compared with one in the older half of the
 * remembered ones. Returns whether it lies before that one, and false if none can be compared. */
static bool count_file_jump(const struct planner *planner, struct tree *tree,
                            const struct gossip_swarm_event *miss)
{
    const struct replica_path path = miss->place->path;

    for (uint64_t age = PLANNER_MISSES_MAX / 2; age < PLANNER_MISSES_MAX; age++) {
        const struct replica_path earlier = recall_miss(planner, miss, age, root_of(tree));
        if (earlier.size == 0)
            continue;

        /* A sorted reader may take 10 before or after 9, so a jump has a direction only if byte order and
         * length agree. To count the others as forward would hide a random order of such names. */
        const bool goes_back = replica_bytes_compare(path.text, path.size, earlier.text, earlier.size) < 0;
        const bool orders_agree = path.size == earlier.size || goes_back == (path.size < earlier.size);
        if (!orders_agree)
            continue;

        planner_random_count(&tree->scope.sample, goes_back);
        return goes_back;
    }
    return false;
}

/* Patience sorting: the miss continues the nearest scan that is behind it, or else begins a new one. */
static void continue_scan(struct tree *tree, struct replica_path path)
{
    struct replica_buffer *scan = tree->scans;

    while (scan < tree->scans + tree->scans_n &&
           replica_bytes_compare(scan->data, scan->size, path.text, path.size) > 0)
        scan++;
    if (scan == tree->scans + SCANS_MAX)
        return;

    if (scan == tree->scans + tree->scans_n)
        tree->scans_n++;
    tree->misses_n++;
    replica_buffer_clear(scan);
    (void)replica_buffer_append(scan, path.text, path.size);
}

/* A tree walks what its reader's view shows now, so it continues after a reload, or in another view. */
static void follow_view(const struct planner *planner, struct tree *tree,
                        const struct gossip_planner_place *place)
{
    /* A finished pass says nothing about the files of another snapshot. One that is under way keeps its
     * measurement as an estimate, or frequent commits would never let it order anything. */
    if (place->snapshot != tree->scope.directory.snapshot && planner->swarm->now_ms < tree->rests_until_ms) {
        tree->rests_until_ms = 0;
        tree->is_measured = false;
        tree->files = tree->bytes = 0;
        replica_buffer_clear(&tree->measured_to);
    }

    tree->scope.directory.view = place->view;
    tree->scope.directory.snapshot = place->snapshot;
}

void planner_tree_note_miss(struct planner *planner, const struct gossip_swarm_event *miss)
{
    struct gossip_swarm *swarm = planner->swarm;
    struct replica_path root;

    assert(miss->place->path.size > 0);
    assert(swarm->directory.prefetch != NULL);

    if (planner_kind_of(miss->place->path) == PLANNER_LIBRARY)
        return;
    if (!remember_miss(planner, miss) || !find_root(planner, miss, &root))
        return;
    struct tree *tree = find_tree(planner, miss, root);
    if (tree == NULL)
        tree = open_tree(planner, miss, root);
    if (planner->withdrawn.n > 0) /* Other trees have made way. */
        swarm->update->again = true;
    if (tree == NULL)
        return;

    planner_scope_use(planner, &planner->trees, &tree->scope);
    follow_view(planner, tree, miss->place);
    tree->missed = miss->content;
    if (!may_pass(planner, tree))
        return;

    continue_scan(tree, miss->place->path);
    const bool goes_back = count_file_jump(planner, tree, miss);
    const bool is_epoch = tree->is_measured && is_read_whole(tree);
    gossip_budget_note_miss(swarm->budget, &miss->volume, &miss->content, is_epoch && goes_back);

    /* A pass that has stopped begins again where the reader is now. In an epoch, any place is as good. */
    if (!is_epoch && tree->ordered_cost == 0) {
        tree->has_wrapped = false;
        replica_buffer_clear(&tree->position);
        replica_buffer_clear(&tree->first);
        (void)replica_buffer_append(&tree->first, miss->place->path.text, miss->place->path.size);
    }

    /* After failures, each miss allows one more attempt. */
    tree->failed_cost = replica_excess(tree->failed_cost, gossip_budget_cost(miss->content.length));
    tree->skips = 0;
    tree->is_due = swarm->update->again = true;
}
