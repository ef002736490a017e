/* A view is driven by random file operations beside a plain model of a POSIX tree, with commits, failed
 * commits, reloads and restarts in between. Directories move name by name, or whole. */
#include "replica/view_reader.h"
#include "view_fixture.h"

#define NODES         200
#define NODE_PATH_MAX 400

struct node {
    char path[NODE_PATH_MAX];
    bool used, directory;
    int inode; /* of a file */
};

struct model {
    struct node nodes[NODES];
    char texts[4000][16];
    int inodes;
};

static struct node *model_find(struct model *model, const char *path)
{
    for (size_t i = 0; i < NODES; i++)
        if (model->nodes[i].used && strcmp(model->nodes[i].path, path) == 0)
            return &model->nodes[i];
    return NULL;
}

static struct node *model_add(struct model *model, const char *path)
{
    size_t i = 0;
    while (model->nodes[i].used)
        i++;
    assert_true(i < NODES);
    model->nodes[i] = (struct node){.used = true};
    strcpy(model->nodes[i].path, path);
    return &model->nodes[i];
}

static bool model_is_below(const char *path, const char *dir)
{
    size_t n = strlen(dir);
    return strncmp(path, dir, n) == 0 && path[n] == '/';
}

static bool model_empty(struct model *model, const char *dir)
{
    for (size_t i = 0; i < NODES; i++)
        if (model->nodes[i].used && model_is_below(model->nodes[i].path, dir))
            return false;
    return true;
}

/* 0, NOTFOUND or NOTDIR for the directories above */
static int model_parent(struct model *model, const char *path)
{
    char above[NODE_PATH_MAX];
    for (size_t i = 0; path[i] != '\0'; i++) {
        struct node *node;
        if (path[i] != '/')
            continue;
        snprintf(above, sizeof above, "%.*s", (int)i, path);
        node = model_find(model, above);
        if (node == NULL || !node->directory)
            return node == NULL ? REPLICA_E_NOTFOUND : REPLICA_E_NOTDIR;
    }
    return 0;
}

/* through: a file that is there changes, with all its names; else this one names a new file. */
static int model_put(struct model *model, const char *path, const char *text, bool through)
{
    struct node *node = model_find(model, path);
    int rv = model_parent(model, path);
    if (rv != 0)
        return rv;
    if (node != NULL && node->directory != (text == NULL))
        return text == NULL ? REPLICA_E_EXISTS : REPLICA_E_ISDIR;
    if (node == NULL || (!node->directory && !through)) {
        node = node == NULL ? model_add(model, path) : node;
        node->directory = text == NULL;
        node->inode = ++model->inodes;
        assert_true(model->inodes < 4000);
    }
    if (text != NULL)
        strcpy(model->texts[node->inode], text);
    return 0;
}

static int model_remove(struct model *model, const char *path)
{
    struct node *node = model_find(model, path);
    int rv = model_parent(model, path);
    if (rv != 0 || node == NULL)
        return rv != 0 ? rv : REPLICA_E_NOTFOUND;
    if (node->directory && !model_empty(model, path))
        return REPLICA_E_NOTEMPTY;
    node->used = false;
    return 0;
}

static int model_links(const struct model *model, const struct node *node)
{
    int links = 0;
    for (size_t i = 0; i < NODES; i++)
        links += model->nodes[i].used && !model->nodes[i].directory && model->nodes[i].inode == node->inode;
    return links;
}

static int model_rename(struct model *model, const char *from, const char *to)
{
    struct node *source = model_find(model, from), *target = model_find(model, to);
    int rv = model_is_below(to, from) ? REPLICA_E_INVALID : model_parent(model, from);
    if (rv != 0 || source == NULL)
        return rv != 0 ? rv : REPLICA_E_NOTFOUND;
    rv = model_parent(model, to);
    if (rv != 0 || target == source)
        return rv;
    if (target != NULL && target->directory)
        rv = !source->directory ? REPLICA_E_ISDIR : model_empty(model, to) ? 0 : REPLICA_E_NOTEMPTY;
    else if (target != NULL && source->directory)
        rv = REPLICA_E_NOTDIR;
    if (rv != 0 || (target != NULL && !target->directory && target->inode == source->inode))
        return rv;
    if (target != NULL)
        target->used = false;
    for (size_t i = 0; i < NODES; i++) {
        char moved[2 * NODE_PATH_MAX];
        struct node *node = &model->nodes[i];
        if (!node->used || (node != source && !model_is_below(node->path, from)))
            continue;
        snprintf(moved, sizeof moved, "%s%s", to, node->path + strlen(from));
        assert_true(strlen(moved) < NODE_PATH_MAX);
        memcpy(node->path, moved, strlen(moved) + 1);
    }
    return 0;
}

static int model_exchange(struct model *model, const char *a, const char *b)
{
    int rv = model_is_below(a, b) || model_is_below(b, a) ? REPLICA_E_INVALID : model_parent(model, a);
    if (rv != 0 || model_find(model, a) == NULL)
        return rv != 0 ? rv : REPLICA_E_NOTFOUND;
    rv = model_parent(model, b);
    if (rv != 0 || model_find(model, b) == NULL)
        return rv != 0 ? rv : REPLICA_E_NOTFOUND;
    for (size_t i = 0; i < NODES; i++) {
        struct node *node = &model->nodes[i];
        const bool in_a = strcmp(node->path, a) == 0 || model_is_below(node->path, a),
                   in_b = strcmp(node->path, b) == 0 || model_is_below(node->path, b);
        char moved[2 * NODE_PATH_MAX];
        if (!node->used || in_a == in_b)
            continue;
        snprintf(moved, sizeof moved, "%s%s", in_a ? b : a, node->path + strlen(in_a ? a : b));
        assert_true(strlen(moved) < NODE_PATH_MAX);
        memcpy(node->path, moved, strlen(moved) + 1);
    }
    return 0;
}

static int model_link(struct model *model, const char *from, const char *to)
{
    struct node *source = model_find(model, from), *node;
    int rv = model_parent(model, from), inode;
    if (rv != 0 || source == NULL)
        return rv != 0 ? rv : REPLICA_E_NOTFOUND;
    if (source->directory)
        return REPLICA_E_PERM;
    rv = model_parent(model, to);
    if (rv != 0 || model_find(model, to) != NULL)
        return rv != 0 ? rv : REPLICA_E_EXISTS;
    inode = source->inode;
    node = model_add(model, to);
    node->inode = inode;
    return 0;
}

static int node_order(const void *a, const void *b)
{
    return strcmp(((const struct node *)a)->path, ((const struct node *)b)->path);
}

static void model_compare(struct model *model, struct replica_view *view, const char *dir, size_t *seen)
{
    char names[sizeof((struct names *)0)->text], expected[4000] = "", *name, *rest = names;
    qsort(model->nodes, NODES, sizeof model->nodes[0], node_order);
    for (size_t i = 0; i < NODES; i++) {
        const char *path = model->nodes[i].path, *slash = strrchr(path, '/');
        size_t n = slash == NULL ? 0 : (size_t)(slash - path);
        if (model->nodes[i].used && n == strlen(dir) && strncmp(path, dir, n) == 0)
            snprintf(expected + strlen(expected), sizeof expected - strlen(expected), "%s%s ",
                     slash == NULL ? path : slash + 1, model->nodes[i].directory ? "/" : "");
    }
    strcpy(names, list(view, dir));
    assert_string_equal(names, expected);
    while ((name = strtok_r(rest, " ", &rest)) != NULL) {
        char path[2 * NODE_PATH_MAX], text[64];
        struct node *node;
        name[strcspn(name, "/")] = '\0';
        snprintf(path, sizeof path, "%s%s%s", dir, *dir == '\0' ? "" : "/", name);
        node = model_find(model, path);
        (*seen)++;
        if (node->directory) {
            model_compare(model, view, path, seen);
            continue;
        }
        snprintf(text, sizeof text, "%s*%d", model->texts[node->inode], model_links(model, node));
        assert_string_equal(shown(view, path), text);
    }
}

static void random_path(struct support_random *random, char *path)
{
    static const char *const names[] = {"a", "b", "c", "a.", "ab"};
    size_t depth = 1 + support_random_below(random, 3);
    path[0] = '\0';
    for (size_t i = 0; i < depth; i++)
        snprintf(path + strlen(path), 64 - strlen(path), "%s%s", i == 0 ? "" : "/",
                 names[support_random_below(random, 5)]);
}

/* A directory and all that is in it; names of files that have others go first, one by one. */
static void remove_whole(struct fixture *fixture, struct model *model, struct replica_view *view,
                         const char *path)
{
    const struct node *node = model_find(model, path);
    int rv = model_parent(model, path);
    if (rv == 0 && (node == NULL || !node->directory))
        rv = node == NULL ? REPLICA_E_NOTFOUND : REPLICA_E_NOTDIR;
    for (size_t i = 0; i < NODES && rv == 0; i++)
        if (model->nodes[i].used && !model->nodes[i].directory &&
            model_is_below(model->nodes[i].path, path) && model_links(model, &model->nodes[i]) > 1) {
            assert_int_equal(remove_at(fixture, view, model->nodes[i].path), 0);
            model->nodes[i].used = false;
        }
    assert_int_equal(remove_whole_at(fixture, view, path), rv);
    for (size_t i = 0; i < NODES && rv == 0; i++)
        if (model_is_below(model->nodes[i].path, path) || strcmp(model->nodes[i].path, path) == 0)
            model->nodes[i].used = false;
}

/* What other threads read. */
static void compare_picture(struct model *model, struct replica_view *view, size_t *seen)
{
    struct replica_view_picture *picture;
    struct replica_view *reader;
    assert_int_equal(replica_view_picture_new(view, &picture), 0);
    assert_int_equal(replica_view_reader_new(picture, &reader), 0);
    model_compare(model, reader, "", seen);
    replica_view_reader_destroy(&reader);
    replica_view_picture_destroy(&picture);
}

static void step_file(struct fixture *fixture, struct support_random *random, struct model *model,
                      struct replica_view *view, int step)
{
    char path[64], to[64], text[16];
    random_path(random, path);
    random_path(random, to);
    snprintf(text, sizeof text, "t%d", step);
    switch (support_random_below(random, 12)) {
    case 0:
        assert_int_equal(put(fixture, view, path, text), model_put(model, path, text, false));
        break;
    case 1:
        assert_int_equal(write_at(fixture, view, path, text), model_put(model, path, text, true));
        break;
    case 2:
    case 3:
        assert_int_equal(mkdir_at(fixture, view, path), model_put(model, path, NULL, false));
        break;
    case 4:
        assert_int_equal(remove_at(fixture, view, path), model_remove(model, path));
        break;
    case 5:
        assert_int_equal(rename_at(fixture, view, path, to), model_rename(model, path, to));
        break;
    case 6:
    case 7:
        assert_int_equal(rename_by(fixture, view, path, to, 0), model_rename(model, path, to));
        break;
    case 8:
        remove_whole(fixture, model, view, path);
        break;
    case 9:
        assert_int_equal(exchange_by(fixture, view, path, to, 0), model_exchange(model, path, to));
        break;
    case 10:
        assert_int_equal(exchange_by(fixture, view, path, to, 2), model_exchange(model, path, to));
        break;
    default:
        assert_int_equal(link_at(fixture, view, path, to), model_link(model, path, to));
        break;
    }
}

static void a_view_behaves_as_a_tree_of_files(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 25; seed++) {
        static struct model model;
        struct support_random random = {.state = seed * 7919};
        struct replica_view *view, *fresh;
        struct fixture *fixture;
        void *opened;
        size_t seen = 0;
        int lost = 0;
        setup(&opened);
        fixture = opened;
        memset(&model, 0, sizeof model);
        view = open_view(fixture, 1, seed % 3 == 0 ? "some/where" : "", 0);
        for (int step = 0; step < 250; step++) {
            uint64_t choice = support_random_below(&random, 40);
            if (choice == 0 && replica_view_info(view)->commit == REPLICA_COMMIT_NONE)
                (void)freeze(fixture, view);
            else if (choice == 1 && replica_view_info(view)->commit == REPLICA_COMMIT_FROZEN)
                assert_int_equal(done(fixture, replica_view_commit_thaw(view, &fixture->log)), 0);
            else if (choice <= 4 && replica_view_info(view)->commit == REPLICA_COMMIT_FROZEN)
                publish(fixture, view);
            else if (choice == 5)
                reload(fixture, view);
            else if (choice == 6)
                view = restart(fixture, view);
            else
                step_file(fixture, &random, &model, view, step);
            if (step % 10 == 0)
                model_compare(&model, view, "", &seen);
            if (step % 50 == 0)
                compare_picture(&model, view, &seen);
        }
        model_compare(&model, view, "", &seen);
        if (replica_view_info(view)->commit == REPLICA_COMMIT_FROZEN)
            publish(fixture, view);
        while (freeze(fixture, view) == 0)
            publish(fixture, view);
        fresh = open_view(fixture, 2, seed % 3 == 0 ? "some/where" : "", 0); /* what others see in the end */
        model_compare(&model, fresh, "", &seen);
        reload(fixture, view);
        model_compare(&model, view, "", &seen);
        assert_true(seen > 0);
        assert_int_equal(overlay_records(fixture), 0);
        assert_int_equal(replica_map_history_lost(replica_volume_map(fixture->volume), count_lost, &lost), 0);
        assert_int_equal(lost, 0); /* one writer conflicts with nobody */
        teardown(&opened);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_view_behaves_as_a_tree_of_files),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
