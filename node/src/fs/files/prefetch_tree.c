/* Prefetches the small files of a directory tree, for a program that reads them in any order.
 *
 * The latest misses select the tree. Its root is the highest directory in which they are spread over several entries, so
 * a data set with a directory for each class counts as one tree.
 *
 *   MEASURING ──it fits the cache──▸ FETCHING ──one pass is complete, or the cache refuses──▸ RESTING
 *       └──────it does not──────────────────────────────────────────────────────────────────────▴
 *
 * The pass begins at the file that was missed last, and wraps around. Each miss earns credit, which the pass spends. So the
 * data that is fetched in vain is bounded by a multiple of the data that was read, and the pass stops soon after the reader
 * does. */
#include "fs/files/prefetch.h"

#include "daemon/shell/node.h"
#include "fs/files/fetch_queue.h"
#include "gossip/partial.h"
#include "replica/error.h"

#include <stdlib.h>
#include <string.h>

#define MISSES_MAX 32 /* that are remembered */
#define SPREAD_MIN 4  /* entries of a directory with a miss at or below them */
#define TREES_MAX  8  /* The tree with the oldest miss makes way for a new one. */
/* A miss costs a round trip, in which a fast link carries about this many files of 100 KB. */
#define CREDIT_FACTOR   128
#define MISS_CREDIT_MAX ((uint64_t)32 << 20)
/* Credit that is not spent yet. It bounds what is fetched after the reader has gone. */
#define CREDIT_MAX ((uint64_t)64 << 20)
/* Visiting an entry costs about as much CPU time as receiving this many bytes. */
#define VISIT_BYTES 2048
#define IDLE_MS     5000  /* without a miss; then the work pauses */
#define SLICE_MS    10    /* between attempts, while a partial layer lacks the next names */
#define REST_MS     60000 /* before a tree is tried again */
/* A larger tree does not count as fitting, because measuring it would take too long. */
#define MEASURED_FILES_MAX (1u << 24)
#define PAGE_ENTRIES       128 /* that are visited in one turn of the loop */
#define REFUSALS_MAX       64  /* by an origin in a row; then the other objects probably share the cause */

/* Results of visits that interrupt the walk. */
enum { WALK_PAUSES = 1, WALK_ENDS };

enum tree_state { TREE_UNUSED, TREE_MEASURING, TREE_FETCHING, TREE_RESTING };

struct place {
    struct replica_id volume;
    struct replica_buffer path;
};

struct tree {
    struct prefetch_trees *trees;
    enum tree_state state;
    struct place root;
    struct replica_content_id missed; /* the latest; it selects the map */
    struct replica_buffer first;      /* the path at which the pass begins */
    struct replica_buffer position;   /* of the walk */
    bool has_wrapped;
    uint64_t files, bytes; /* of its small files, as far as they are measured */
    int64_t credit;
    unsigned refusals;
    uint64_t miss_number, missed_ms; /* of its latest miss */
    uint64_t rests_until_ms;
    struct node_fetch_queue *queue;
};

struct prefetch_trees {
    struct node *node;
    struct node_timer *timer;
    struct place misses[MISSES_MAX]; /* a ring */
    uint64_t misses_n;
    struct tree trees[TREES_MAX];
};

static struct replica_path path_in(const struct replica_buffer *buffer)
{
    return (struct replica_path){buffer->size > 0 ? (const char *)buffer->data : "", buffer->size};
}

static bool is_same_path(struct replica_path a, struct replica_path b)
{
    return replica_bytes_compare(a.text, a.size, b.text, b.size) == 0;
}

static int set_path(struct replica_buffer *buffer, struct replica_path path)
{
    replica_buffer_clear(buffer);
    return replica_buffer_append(buffer, path.text, path.size);
}

static bool is_small_file(const struct replica_entry *entry)
{
    return entry->kind == REPLICA_KIND_FILE && entry->blob.kind == REPLICA_BLOB_CONTENT &&
           entry->size <= GOSSIP_SWARM_SMALL_MAX;
}

/* Walking */

static void wake(struct prefetch_trees *trees)
{
    node_loop_timer_set(trees->timer, 0);
}

static void rest(struct tree *tree)
{
    tree->state = TREE_RESTING;
    tree->rests_until_ms = node_now_ms() + REST_MS;
}

/* Trees that are read at the same time have to fit together. */
static bool fits(const struct tree *tree, uint64_t capacity)
{
    const struct prefetch_trees *trees = tree->trees;
    uint64_t bytes = 0;
    for (const struct tree *other = trees->trees; other < trees->trees + TREES_MAX; other++)
        if (other == tree ||
            (other->state != TREE_UNUSED && other->miss_number + MISSES_MAX > trees->misses_n))
            bytes += other->bytes;
    return bytes <= capacity && tree->files <= MEASURED_FILES_MAX;
}

static int measure_file(void *context, struct replica_path path, const struct replica_entry *entry)
{
    struct tree *tree = context;
    (void)path;
    tree->files++;
    tree->bytes += is_small_file(entry) ? entry->size : 0;
    return 0;
}

/* The pass of a volume that fits as a whole begins without measuring. A partial layer has no totals. */
static int measure_page(struct tree *tree, const struct replica_map *map)
{
    struct node *node = tree->trees->node;
    const uint64_t capacity = prefetch_capacity(node);
    const struct replica_volume *volume = gossip_peer_volume(node_get_peer(node), &tree->root.volume);
    size_t reads = 0;
    int rv = 0;
    if (volume == NULL || map->kv != replica_volume_map(volume)->kv ||
        replica_volume_state(volume)->totals.bytes > capacity)
        rv = replica_map_files(map, path_in(&tree->root.path), &tree->position, PAGE_ENTRIES, &reads,
                               measure_file, tree);
    if (!fits(tree, capacity))
        return REPLICA_E_NOSPACE;
    if (rv == 0)
        rv = replica_map_files_seek(map, path_in(&tree->first), &tree->position);
    if (rv != 0)
        return rv;
    tree->state = TREE_FETCHING;
    return REPLICA_E_AGAIN;
}

static bool may_fetch(const struct tree *tree)
{
    return tree->credit > 0 && node_fetch_queue_has_room(tree->queue);
}

static int fetch_file(void *context, struct replica_path path, const struct replica_entry *entry)
{
    struct tree *tree = context;
    const struct replica_content_id *content = &entry->blob.content;
    if (tree->has_wrapped && is_same_path(path, path_in(&tree->first)))
        return WALK_ENDS;
    if (!may_fetch(tree))
        return WALK_PAUSES;
    tree->credit -= VISIT_BYTES;
    if (!is_small_file(entry) ||
        replica_contents_state(node_get_contents(tree->trees->node), content) >= REPLICA_CONTENTS_FILLED)
        return 0;
    tree->credit -= (int64_t)content->length;
    return node_fetch_queue_add(tree->queue, content, (struct replica_path){"", 0});
}

static int fetch_page(struct tree *tree, const struct replica_map *map)
{
    size_t reads = 0;
    const int rv = !may_fetch(tree) ? WALK_PAUSES
                                    : replica_map_files(map, path_in(&tree->root.path), &tree->position,
                                                        PAGE_ENTRIES, &reads, fetch_file, tree);
    if (rv != 0 || tree->has_wrapped)
        return rv;
    tree->has_wrapped = true;
    replica_buffer_clear(&tree->position);
    return REPLICA_E_AGAIN;
}

static void walk_page(struct tree *tree)
{
    const struct replica_map map =
        gossip_partial_map_of(node_get_peer(tree->trees->node), &tree->root.volume, &tree->missed);
    int rv = REPLICA_E_NOTFOUND;
    if (map.kv != NULL)
        rv = tree->state == TREE_MEASURING ? measure_page(tree, &map) : fetch_page(tree, &map);
    if (rv == REPLICA_E_AGAIN)
        wake(tree->trees);
    else if (rv == REPLICA_E_UNAVAILABLE)
        node_loop_timer_set(tree->trees->timer, node_now_ms() + SLICE_MS);
    else if (rv != WALK_PAUSES)
        rest(tree);
}

static void walk_trees(void *context)
{
    struct prefetch_trees *trees = context;
    const uint64_t now_ms = node_now_ms();
    for (struct tree *tree = trees->trees; tree < trees->trees + TREES_MAX; tree++)
        if ((tree->state == TREE_MEASURING || tree->state == TREE_FETCHING) &&
            now_ms < tree->missed_ms + IDLE_MS)
            walk_page(tree);
}

/* A content that no peer has, or that its origin refuses, is left to its reader. Any other error would repeat itself. */
static void on_fetched(void *context, const struct node_fetch_result *result)
{
    struct tree *tree = context;
    const bool is_refused = result->code == REPLICA_E_CHANGED || result->code == REPLICA_E_ORIGIN;
    tree->refusals = is_refused ? tree->refusals + 1 : 0;
    if (is_refused ? tree->refusals > REFUSALS_MAX : result->code != 0 && result->code != REPLICA_E_ABSENT)
        rest(tree);
    else if (tree->state == TREE_FETCHING && may_fetch(tree))
        wake(tree->trees);
}

/* Trees */

static void close_tree(struct tree *tree)
{
    node_fetch_queue_destroy(&tree->queue);
    replica_buffer_close(&tree->root.path);
    replica_buffer_close(&tree->first);
    replica_buffer_close(&tree->position);
    *tree = (struct tree){.state = TREE_UNUSED};
}

static bool contains(const struct tree *tree, const struct replica_id *volume, struct replica_path path)
{
    const struct replica_path root = path_in(&tree->root.path);
    return tree->state != TREE_UNUSED && replica_id_equal(&tree->root.volume, volume) &&
           (is_same_path(path, root) || replica_path_is_below(path, root));
}

/* A tree takes the place of those within it. NULL: there is no memory. */
static struct tree *open_tree(struct prefetch_trees *trees, const struct replica_id *volume,
                              struct replica_path root)
{
    struct tree *tree = trees->trees, *const end = trees->trees + TREES_MAX;
    struct node_fetch_queue_options options = {.volume = *volume, .is_prefetch = true, .done = on_fetched};
    for (struct tree *other = trees->trees; other < end; other++)
        if (other->miss_number < tree->miss_number)
            tree = other;
    close_tree(tree);
    *tree = (struct tree){.trees = trees, .state = TREE_MEASURING, .root.volume = *volume};
    options.context = tree;
    if (set_path(&tree->root.path, root) != 0 ||
        node_fetch_queue_new(trees->node, &options, &tree->queue) != 0) {
        close_tree(tree);
        return NULL;
    }
    for (struct tree *other = trees->trees; other < end; other++)
        if (other != tree && contains(tree, &other->root.volume, path_in(&other->root.path)))
            close_tree(other);
    return tree;
}

/* The tree at root, or one above it whose pass is under way. NULL: there is none. */
static struct tree *find_tree(struct prefetch_trees *trees, const struct replica_id *volume,
                              struct replica_path root)
{
    const uint64_t now_ms = node_now_ms();
    for (struct tree *tree = trees->trees; tree < trees->trees + TREES_MAX; tree++) {
        if (tree->state == TREE_RESTING && now_ms >= tree->rests_until_ms)
            close_tree(tree);
        if (contains(tree, volume, root) &&
            (tree->root.path.size == root.size ||
             (tree->state == TREE_FETCHING && now_ms < tree->missed_ms + IDLE_MS)))
            return tree;
    }
    return NULL;
}

/* Misses */

/* Whether the remembered misses lie at or below at least SPREAD_MIN entries of the directory. */
static bool is_spread(const struct prefetch_trees *trees, const struct replica_id *volume,
                      struct replica_path directory)
{
    const size_t skipped = directory.size > 0 ? directory.size + 1 : 0;
    struct replica_path names[SPREAD_MIN];
    size_t n = 0;
    for (const struct place *miss = trees->misses; miss < trees->misses + MISSES_MAX && n < SPREAD_MIN;
         miss++) {
        struct replica_path path = path_in(&miss->path);
        size_t i = 0;
        if (!replica_id_equal(&miss->volume, volume) || !replica_path_is_below(path, directory))
            continue;
        path = (struct replica_path){path.text + skipped, path.size - skipped};
        replica_path_shift(&path, &names[n]);
        while (!is_same_path(names[i], names[n]))
            i++;
        n += i == n;
    }
    return n == SPREAD_MIN;
}

static bool find_root(const struct prefetch_trees *trees, const struct prefetch_miss *miss,
                      struct replica_path *ret_root)
{
    struct replica_path directory = miss->path, name;
    const size_t top =
        replica_tag_is_reserved(directory) ? REPLICA_TAG_ROOT_SIZE : 0; /* A pass stays in one tag. */
    bool is_found = false;
    while (directory.size > top) {
        replica_path_split(directory, &directory, &name);
        if (is_spread(trees, &miss->volume, directory)) {
            *ret_root = directory;
            is_found = true;
        }
    }
    return is_found;
}

/* False: the file is among the remembered misses already. */
static bool remember(struct prefetch_trees *trees, const struct prefetch_miss *miss)
{
    struct place *place = &trees->misses[trees->misses_n % MISSES_MAX];
    for (const struct place *other = trees->misses; other < trees->misses + MISSES_MAX; other++)
        if (replica_id_equal(&other->volume, &miss->volume) &&
            is_same_path(path_in(&other->path), miss->path))
            return false;
    trees->misses_n++;
    place->volume = miss->volume;
    return set_path(&place->path, miss->path) == 0;
}

static void earn_credit(struct tree *tree, uint64_t length)
{
    const uint64_t earned = (length + VISIT_BYTES) * CREDIT_FACTOR;
    tree->credit += (int64_t)(earned < MISS_CREDIT_MAX ? earned : MISS_CREDIT_MAX);
    if (tree->credit > (int64_t)CREDIT_MAX)
        tree->credit = (int64_t)CREDIT_MAX;
}

void prefetch_tree_note_miss(struct prefetch_trees *trees, const struct prefetch_miss *miss)
{
    struct replica_path root;
    struct tree *tree;
    if (!remember(trees, miss) || !find_root(trees, miss, &root))
        return;
    tree = find_tree(trees, &miss->volume, root);
    if (tree == NULL && (tree = open_tree(trees, &miss->volume, root)) == NULL)
        return;
    tree->miss_number = trees->misses_n;
    tree->missed = miss->content;
    tree->missed_ms = node_now_ms();
    if (tree->state == TREE_MEASURING && set_path(&tree->first, miss->path) != 0)
        rest(tree);
    if (tree->state == TREE_RESTING)
        return;
    earn_credit(tree, miss->content.length);
    wake(trees);
}

int prefetch_tree_new(struct node *node, struct prefetch_trees **ret_trees)
{
    struct prefetch_trees *trees = calloc(1, sizeof *trees);
    if (trees == NULL || node_loop_timer_new(node_get_loop(node), walk_trees, trees, &trees->timer) != 0) {
        free(trees);
        return REPLICA_E_NOMEM;
    }
    trees->node = node;
    *ret_trees = trees;
    return 0;
}

void prefetch_tree_destroy(struct prefetch_trees **trees)
{
    struct prefetch_trees *gone = *trees;
    if (gone == NULL)
        return;
    for (size_t i = 0; i < TREES_MAX; i++)
        close_tree(&gone->trees[i]);
    for (size_t i = 0; i < MISSES_MAX; i++)
        replica_buffer_close(&gone->misses[i].path);
    node_loop_timer_destroy(&gone->timer);
    free(gone);
    *trees = NULL;
}
