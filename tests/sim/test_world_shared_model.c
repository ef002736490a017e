/* Commits of a part of a view, against a model. One view makes random writes, closes, changes and plain edits; some of its
 * commits are refused, and its node is killed. After each operation, it and an observer must show what the model says. */
#include "world_support.h"

#include "gossip/answer.h"
#include "peer/peer.h"
#include "sim/shared.h"

#include <stdio.h>

#define SEEDS      6
#define OPERATIONS 250
#define NAMES_MAX  (2 * OPERATIONS)
#define TEXT_MAX   128
#define PLAIN_MOVE 3 /* entries in one step of a plain rename */

enum { WRITER = 1, OBSERVER = 2 };

struct name {
    char path[TEXT_MAX];
    size_t inode;
};

struct tree {
    struct name names[NAMES_MAX];
    size_t n;
    struct inode {
        bool is_directory, is_linked;
        uint32_t mode;
        size_t size; /* Each write has a size of its own, which stands for its data. */
    } inodes[OPERATIONS];
};

/* The next commit takes the `forced` paths, whatever it has picked. */
static struct model {
    struct test_three three;
    struct gossip_random random;
    struct tree local, committed;
    size_t inodes_n;
    bool is_written[OPERATIONS];
    char forced[8 * NAMES_MAX][TEXT_MAX];
    size_t forced_n;
    size_t partial_commits, refusals;
} model;

static size_t draw(size_t n)
{
    return (size_t)gossip_random_below(&model.random, n);
}

/* The model */

static struct name *find(struct tree *tree, const char *path)
{
    for (size_t i = 0; i < tree->n; i++)
        if (strcmp(tree->names[i].path, path) == 0)
            return &tree->names[i];
    return NULL;
}

static struct inode *inode_at(const char *path)
{
    const struct name *name = find(&model.local, path);
    return name == NULL ? NULL : &model.local.inodes[name->inode];
}

static bool is_below(const char *path, const char *dir)
{
    return strncmp(path, dir, strlen(dir)) == 0 && path[strlen(dir)] == '/';
}

static bool is_empty(const char *dir)
{
    for (size_t i = 0; i < model.local.n; i++)
        if (is_below(model.local.names[i].path, dir))
            return false;
    return true;
}

static bool is_forced(const char *path)
{
    for (size_t i = 0; i < model.forced_n; i++)
        if (strcmp(model.forced[i], path) == 0)
            return true;
    return false;
}

static void force(const char *path)
{
    assert_true(model.forced_n < sizeof model.forced / sizeof model.forced[0]);
    if (!is_forced(path))
        strcpy(model.forced[model.forced_n++], path);
}

static void add_name(const char *path, size_t inode)
{
    model.local.names[model.local.n].inode = inode;
    strcpy(model.local.names[model.local.n++].path, path);
}

static void add_inode(const char *path, bool is_directory)
{
    model.local.inodes[model.inodes_n] =
        (struct inode){.is_directory = is_directory, .mode = WORLD_SHARED_MODE};
    add_name(path, model.inodes_n++);
}

static void remove_name(const char *path)
{
    struct name *name = find(&model.local, path);
    force(path);
    if (name != NULL)
        *name = model.local.names[--model.local.n];
}

/* What is at or below `from` goes to `to`, and the other way. */
static void swap_names(const char *from, const char *to)
{
    for (size_t i = 0; i < model.local.n; i++) {
        char *path = model.local.names[i].path, moved[2 * TEXT_MAX];
        const bool goes = strcmp(path, from) == 0 || is_below(path, from);
        if (!goes && strcmp(path, to) != 0 && !is_below(path, to))
            continue;
        snprintf(moved, sizeof moved, "%s%s", goes ? to : from, path + strlen(goes ? from : to));
        assert_true(strlen(moved) < TEXT_MAX);
        force(path);
        force(strcpy(path, moved));
    }
}

/* A file that stays out has its committed version: by path, or with hard links by inode. */
static void commit(void)
{
    struct tree *next = malloc(sizeof *next);
    bool is_partial = false;
    *next = model.local;
    for (size_t i = next->n; i > 0; i--) {
        struct name *name = &next->names[i - 1];
        const size_t inode = name->inode;
        if (!next->inodes[inode].is_linked && is_forced(name->path))
            model.is_written[inode] = false;
        if (!model.is_written[inode])
            continue;
        is_partial = true;
        next->inodes[inode] = model.committed.inodes[inode];
        if (!model.local.inodes[inode].is_linked && find(&model.committed, name->path) == NULL)
            *name = next->names[--next->n];
    }
    model.committed = *next;
    model.forced_n = 0;
    model.partial_commits += is_partial;
    free(next);
}

static bool may_rename(const char *from, const char *to)
{
    const struct inode *source = inode_at(from), *target = inode_at(to);
    return source != NULL && !is_below(to, from) &&
           (target == NULL || target == source ||
            (source->is_directory == target->is_directory && is_empty(to)));
}

static bool is_possible(enum world_change change, const char *path, const char *to)
{
    const struct inode *inode = inode_at(path);
    switch (change) {
    case WORLD_MKDIR:
    case WORLD_CREATE:
        return inode == NULL;
    case WORLD_CHMOD:
        return inode != NULL;
    case WORLD_REMOVE:
        return inode != NULL && is_empty(path);
    case WORLD_LINK:
        return inode != NULL && !inode->is_directory && inode_at(to) == NULL;
    case WORLD_EXCHANGE:
        return inode != NULL && inode_at(to) != NULL && !is_below(path, to) && !is_below(to, path);
    default:
        return may_rename(path, to) && (change != WORLD_RENAME_NOREPLACE || inode_at(to) == NULL);
    }
}

static void apply(enum world_change change, const char *path, const char *to)
{
    struct inode *inode = inode_at(path);
    if (change == WORLD_MKDIR || change == WORLD_CREATE) {
        add_inode(path, change == WORLD_MKDIR);
    } else if (change == WORLD_REMOVE) {
        remove_name(path);
    } else if (change == WORLD_CHMOD || change == WORLD_LINK) {
        const size_t number = (size_t)(inode - model.local.inodes);
        model.is_written[number] &= change == WORLD_LINK && inode->is_linked;
        inode->mode ^= change == WORLD_CHMOD ? 0100 : 0;
        inode->is_linked |= change == WORLD_LINK;
        if (change == WORLD_LINK)
            add_name(to, number);
    } else if (inode != inode_at(to)) {
        if (change != WORLD_EXCHANGE)
            remove_name(to);
        swap_names(path, to);
    }
}

/* The comparison */

struct walk {
    struct replica_view *view;
    struct tree *tree;
    const char *dir;
    size_t *n;
};

static void compare_below(struct walk walk);

static int compare_entry(void *context, struct replica_path text, const struct replica_version *version)
{
    struct walk walk = *(const struct walk *)context;
    char path[TEXT_MAX];
    snprintf(path, sizeof path, "%s%s%.*s", walk.dir, walk.dir[0] == '\0' ? "" : "/", (int)text.size,
             text.text);
    const struct name *name = find(walk.tree, path);
    if (name == NULL) {
        fail_msg("%s is shown, and the model lacks it", path);
        return 1;
    }
    const struct inode *inode = &walk.tree->inodes[name->inode];
    assert_int_equal(version->entry.kind == REPLICA_KIND_DIRECTORY, inode->is_directory);
    assert_int_equal(version->entry.mode, inode->mode);
    assert_int_equal(version->entry.size, inode->size);
    ++*walk.n;
    walk.dir = path;
    if (inode->is_directory)
        compare_below(walk);
    return 0;
}

static void compare_below(struct walk walk)
{
    const struct replica_path dir = {walk.dir, strlen(walk.dir)}, first = {"", 0};
    size_t reads = 0;
    bool more;
    assert_int_equal(replica_view_list(walk.view, dir, first, NAMES_MAX, &reads, &more, compare_entry, &walk),
                     0);
}

static int await(struct world_call *call)
{
    const int code = world_call_wait(model.three.world, call);
    test_sound(model.three.world);
    return code;
}

static void compare(size_t node, struct tree *tree)
{
    size_t n = 0;
    compare_below(
        (struct walk){world_view_find(model.three.world, node, &model.three.views[node]), tree, "", &n});
    assert_int_equal(n, tree->n);
}

/* Operations */

/* A name that exists, or one in a directory that does. */
static void draw_path(char ret_path[TEXT_MAX], bool exists)
{
    const struct name *name = model.local.n == 0 ? NULL : &model.local.names[draw(model.local.n)];
    const char letter = (char)('a' + draw(4));
    if (name != NULL && exists)
        strcpy(ret_path, name->path);
    else if (name != NULL && model.local.inodes[name->inode].is_directory && strlen(name->path) < 6)
        snprintf(ret_path, TEXT_MAX, "%.6s/%c", name->path, letter);
    else
        snprintf(ret_path, TEXT_MAX, "%c", letter);
}

static void write_file(const char *path, size_t size)
{
    static const uint8_t bytes[OPERATIONS * 2 + 2] = {1};
    const int code = await(world_shared_write_start(model.three.world, WRITER, &model.three.views[WRITER],
                                                    path, bytes, size, NULL));
    if (inode_at(path) == NULL)
        add_inode(path, false);
    struct inode *inode = inode_at(path);
    assert_int_equal(code, inode->is_directory ? REPLICA_E_ISDIR : 0);
    if (code == 0) {
        inode->size = size;
        model.is_written[inode - model.local.inodes] = true;
    }
}

/* Under a fence that does not hold, only a commit without ops succeeds. */
static bool is_refused(int code, bool is_fenced)
{
    assert_true(code == 0 || (is_fenced && code == REPLICA_E_EXPIRED));
    model.refusals += code != 0;
    return code != 0;
}

/* The name through which a file with hard links was written can be dirty after its object has been committed. */
static void close_file(const char *path, bool is_fenced)
{
    struct world_call *call =
        world_shared_publish_start(model.three.world, WRITER, &model.three.views[WRITER], path, false);
    const struct name *name = find(&model.local, path);
    if (is_refused(await(call), is_fenced))
        return;
    const uint64_t ops =
        GOSSIP_ANSWER(struct gossip_committed, world_call_answer(call)->data, world_call_answer(call)->size)
            .ops;
    if (is_forced(path) || (name != NULL && model.is_written[name->inode]) ||
        (name != NULL && inode_at(path)->is_linked && ops > 0)) {
        if (name != NULL)
            model.is_written[name->inode] = false;
        commit();
    }
}

static void change_tree(enum world_change change, const char *path, const char *to, bool is_fenced)
{
    const int code = await(world_shared_change_start(model.three.world, WRITER, &model.three.views[WRITER],
                                                     change, path, change >= WORLD_LINK ? to : NULL));
    if (!is_possible(change, path, to)) {
        assert_true(code < 0 && code != REPLICA_E_EXPIRED);
    } else if (!is_refused(code, is_fenced)) {
        apply(change, path, to);
        commit();
    }
}

static int edit_plainly(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const char **paths = context;
    const struct replica_path path = {paths[0], strlen(paths[0])};
    return paths[1] == NULL
               ? replica_view_remove(view, path, log)
               : replica_view_rename(view, path, (struct replica_path){paths[1], strlen(paths[1])},
                                     PLAIN_MOVE, log);
}

/* As a client of the API does it: the edit waits for the next commit. */
static void edit_tree(enum world_change change, const char *path, const char *to)
{
    const char *paths[] = {path, change == WORLD_RENAME ? to : NULL};
    const int code = world_edit(model.three.world, WRITER, &model.three.views[WRITER], edit_plainly, paths);
    assert_int_equal(code == 0, is_possible(change, path, to));
    if (code == 0)
        apply(change, path, to);
}

static void operate(size_t number)
{
    static const struct replica_condition fence = {
        .kind = REPLICA_CONDITION_VERSION, .name.path = {"missing", 7}, .stamp.hlc = 1};
    const enum world_change change = draw(5) == 0 ? WORLD_MKDIR : (enum world_change)draw(WORLD_EXCHANGE + 1);
    const size_t kind = draw(100);
    const bool is_fenced = draw(5) == 0;
    char path[TEXT_MAX], to[TEXT_MAX];
    draw_path(path, kind < 35 ? draw(2) == 0 : kind < 50 || kind >= 88 || change > WORLD_CREATE);
    draw_path(to, draw(change == WORLD_EXCHANGE ? 1 : 4) == 0);
    assert_int_equal(shared_set_fence(&world_peer(model.three.world, WRITER)->shared,
                                      &model.three.views[WRITER], is_fenced ? &fence : NULL),
                     0);
    if (kind < 35) {
        write_file(path, 2 * number + 1);
    } else if (kind < 50) {
        close_file(path, is_fenced);
    } else if (kind < 88) {
        change_tree(change, path, to, is_fenced);
    } else if (kind < 98) {
        edit_tree(kind < 95 ? WORLD_RENAME : WORLD_REMOVE, path, to);
    } else {
        world_node_crash(model.three.world, WRITER, true);
        world_node_boot(model.three.world, WRITER);
    }
}

static void run_seed(uint64_t seed)
{
    struct world_options options;
    world_options_default(&options);
    options.seed = seed;
    options.nodes = 3;
    options.founders = 1;
    memset(&model, 0, sizeof model);
    gossip_random_init(&model.random, seed, 0);
    struct world *world = model.three.world = test_world(&options);
    assert_true(world_cluster_begin(world, 30000));
    assert_int_equal(world_cluster_create(world, 0, "jobs", &model.three.volume), 0);
    for (size_t node = WRITER; node <= OBSERVER; node++) {
        struct world_call *call = world_shared_open_start(world, node, &model.three.volume);
        assert_int_equal(await(call), 0);
        model.three.views[node] = world_view_opened(call);
    }
    for (size_t i = 0; i < OPERATIONS; i++) {
        operate(i);
        compare(WRITER, &model.local);
        assert_int_equal(await(world_shared_refresh_start(world, OBSERVER, &model.three.views[OBSERVER])), 0);
        compare(OBSERVER, &model.committed);
    }
    assert_true(model.partial_commits > 10 && model.refusals > 5);
    test_three_end(&model.three);
}

static void partial_commits_agree_with_a_model(void **state)
{
    const char *seeds = getenv("REMORA_MODEL_SEEDS");
    (void)state;
    for (uint64_t seed = 1; seed <= (seeds == NULL ? SEEDS : strtoull(seeds, NULL, 10)); seed++)
        run_seed(seed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(partial_commits_agree_with_a_model)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
