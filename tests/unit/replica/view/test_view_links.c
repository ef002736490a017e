/* Files with several names, and two writers who have not seen each other's changes. */
#include "trials.h"
#include "view_fixture.h"

#include "replica/view_reader.h"

/* d/a is a link object's: it has, or (once) had, a second name. Both views see it. */
static void make_linked(struct fixture *fixture, struct replica_view *const views[2], bool once)
{
    assert_int_equal(mkdir_at(fixture, views[0], "d"), 0);
    assert_int_equal(put(fixture, views[0], "d/a", "precious"), 0);
    assert_int_equal(link_at(fixture, views[0], "d/a", "d/b"), 0);
    commit(fixture, views[0]);
    if (once) {
        assert_int_equal(remove_at(fixture, views[0], "d/b"), 0);
        commit(fixture, views[0]);
    }
    reload(fixture, views[0]);
    reload(fixture, views[1]);
}

/* The name that one makes outlives that the other removed all that it saw, whoever is the last. */
static void a_new_name_outlives_the_removal_of_the_old_ones(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 16; i++) {
        bool once = i & 1, renames = i & 2, directory = i & 4, remover_is_last = i & 8;
        const char *name = directory ? "e/a" : "new",
                   *expected = directory && !once ? "precious*2" : "precious*1";
        struct replica_view *views[2]; /* of the remover, of who makes the name */
        struct fixture *fixture;
        void *opened;
        setup(&opened);
        fixture = opened;
        views[0] = open_view(fixture, 1, "", 0);
        views[1] = open_view(fixture, 2, "", 0);
        make_linked(fixture, views, once);
        assert_int_equal(remove_at(fixture, views[0], "d/a"), 0);
        assert_int_equal(remove_at(fixture, views[0], "d/b"), once ? REPLICA_E_NOTFOUND : 0);
        assert_int_equal(directory ? rename_at(fixture, views[1], "d", "e")
                         : renames ? rename_at(fixture, views[1], "d/a", "new")
                                   : link_at(fixture, views[1], "d/a", "new"),
                         0);
        commit(fixture, views[remover_is_last]);
        reload(fixture, views[!remover_is_last]); /* what it has not committed yet hides nothing */
        assert_string_equal(shown(views[!remover_is_last], name), expected);
        commit(fixture, views[!remover_is_last]);
        for (size_t v = 0; v < 2; v++) {
            reload(fixture, views[v]);
            assert_string_equal(shown(views[v], name), expected);
            assert_string_equal(shown(views[v], "d/a"), "-");
        }
        assert_int_equal(put(fixture, views[0], name, "more"), 0);
        commit(fixture, views[0]);
        assert_int_equal(replica_volume_state(fixture->volume)->totals.files, 1);
        teardown(&opened);
    }
}

/* Two writers at random, beside a plain model: of each name, and of what was written to each file with several,
 * the last commit counts. Whoever removes a file's names removes nothing else. */

#define NAMES 5
#define STEPS 300

struct name {
    uint64_t object; /* 0: a file of its own, or none */
    int text;        /* 0: none */
};

struct tree {
    struct name names[NAMES];
    int texts[STEPS]; /* of objects */
};

struct writer {
    struct replica_view *view;
    struct tree now, snapshot;       /* as its view shows it; without what it changed */
    bool committed;                  /* since its last reload */
    bool named[NAMES], wrote[STEPS]; /* since its last commit … */
    bool lived[NAMES];               /* … and what had that name before */
};

static const char *const names[NAMES] = {"a", "b", "c", "d", "e"};

static int count_names(const struct tree *tree, uint64_t object)
{
    int n = 0;
    for (size_t i = 0; i < NAMES; i++)
        n += tree->names[i].object == object;
    return n;
}

static bool exists(const struct tree *tree, size_t name)
{
    return tree->names[name].object != 0 || tree->names[name].text != 0;
}

static void set_name(struct writer *writer, size_t name, struct name what)
{
    uint64_t old = writer->now.names[name].object;
    if (old != 0 && count_names(&writer->now, old) == 1 && what.object != old)
        writer->wrote[old] = false; /* nobody can have seen it */
    if (!writer->named[name])
        writer->lived[name] = exists(&writer->now, name);
    writer->now.names[name] = what;
    writer->named[name] = true;
}

static void change(struct fixture *fixture, struct support_random *random, struct writer *writer, int step)
{
    size_t from = support_random_below(random, NAMES), to = support_random_below(random, NAMES);
    struct name *names_now = writer->now.names, source = names_now[from];
    bool same = from == to || (source.object != 0 && source.object == names_now[to].object);
    char text[16];
    snprintf(text, sizeof text, "%d", step);
    switch (support_random_below(random, 6)) {
    case 0:
        assert_int_equal(put(fixture, writer->view, names[from], text), 0);
        set_name(writer, from, (struct name){.text = step});
        break;
    case 1:
        assert_int_equal(write_at(fixture, writer->view, names[from], text), 0);
        if (source.object != 0) {
            writer->now.texts[source.object] = step;
            writer->wrote[source.object] = true;
        }
        set_name(writer, from, source.object != 0 ? source : (struct name){.text = step});
        break;
    case 2:
        assert_int_equal(remove_at(fixture, writer->view, names[from]),
                         exists(&writer->now, from) ? 0 : REPLICA_E_NOTFOUND);
        if (exists(&writer->now, from))
            set_name(writer, from, (struct name){0});
        break;
    case 3:
        assert_int_equal(rename_at(fixture, writer->view, names[from], names[to]),
                         exists(&writer->now, from) ? 0 : REPLICA_E_NOTFOUND);
        if (exists(&writer->now, from) && !same) {
            set_name(writer, to, source);
            set_name(writer, from, (struct name){0});
        }
        break;
    default:
        if (!exists(&writer->now, from) || exists(&writer->now, to))
            break;
        assert_int_equal(link_at(fixture, writer->view, names[from], names[to]), 0);
        if (source.object == 0) {
            writer->now.texts[fixture->objects] = source.text;
            writer->wrote[fixture->objects] = true;
            source = (struct name){.object = fixture->objects};
            set_name(writer, from, source);
        }
        set_name(writer, to, source);
    }
}

/* Lays what the writer changed over another tree. */
static void lay_over(const struct writer *writer, struct tree *tree)
{
    for (size_t i = 0; i < NAMES; i++)
        if (writer->named[i])
            tree->names[i] = writer->now.names[i];
    for (size_t i = 0; i < STEPS; i++)
        if (writer->wrote[i])
            tree->texts[i] = writer->now.texts[i];
}

/* What was made and removed again is nobody else's, and if there is nothing else, there is no commit. */
static void publish_tree(struct writer *writer, struct tree *published)
{
    bool any = false;
    for (size_t i = 0; i < NAMES; i++) {
        writer->named[i] &= writer->lived[i] || exists(&writer->now, i);
        any |= writer->named[i];
    }
    lay_over(writer, published);
    memset(writer->named, 0, sizeof writer->named);
    memset(writer->wrote, 0, sizeof writer->wrote);
    writer->committed |= any;
    if (!writer->committed)
        writer->now = writer->snapshot;
}

/* Nor does it hide the other writer's file after a reload. */
static void uncover(struct writer *writer, const struct tree *snapshot)
{
    for (size_t i = 0; i < NAMES; i++)
        if (!writer->lived[i] && !exists(&writer->now, i) && exists(snapshot, i))
            writer->named[i] = false;
}

static void compare(const struct writer *writer)
{
    for (size_t i = 0; i < NAMES; i++) {
        const struct name *name = &writer->now.names[i];
        char expected[32] = "-";
        if (name->object != 0)
            snprintf(expected, sizeof expected, "%d*%d", writer->now.texts[name->object],
                     count_names(&writer->now, name->object));
        else if (name->text != 0)
            snprintf(expected, sizeof expected, "%d*1", name->text);
        assert_string_equal(shown(writer->view, names[i]), expected);
    }
}

static void two_writers_lose_no_name(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= trials(200); seed++) {
        struct support_random random = {.state = seed * 7919};
        struct writer writers[2] = {0};
        struct tree published = {0};
        struct fixture *fixture;
        void *opened;
        setup(&opened);
        fixture = opened;
        for (size_t i = 0; i < 2; i++)
            writers[i].view = open_view(fixture, i + 1, "", 0);
        for (int step = 1; step < STEPS; step++) {
            struct writer *writer = &writers[support_random_below(&random, 2)];
            uint64_t choice = support_random_below(&random, 8);
            if (choice == 0 && replica_view_info(writer->view)->dirty > 0) {
                commit(fixture, writer->view);
                publish_tree(writer, &published);
            } else if (choice == 1) {
                struct tree tree = published;
                reload(fixture, writer->view);
                writer->snapshot = tree;
                writer->committed = false;
                uncover(writer, &tree);
                lay_over(writer, &tree);
                writer->now = tree;
            } else {
                change(fixture, &random, writer, step);
            }
            compare(writer);
        }
        teardown(&opened);
    }
}

/* A put replaces one name; the others keep their file, until the last of them is replaced. */
static void a_put_replaces_one_name(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    assert_int_equal(put(fixture, view, "a", "one"), 0);
    assert_int_equal(link_at(fixture, view, "a", "b"), 0);
    commit(fixture, view);
    reload(fixture, view);
    assert_int_equal(put(fixture, view, "a", "two"), 0);
    assert_string_equal(shown(view, "a"), "two*1");
    assert_string_equal(shown(view, "b"), "one*1");
    commit(fixture, view);
    assert_int_equal(put(fixture, view, "b", "three"), 0);
    commit(fixture, view);
    reload(fixture, view);
    assert_string_equal(shown(view, "a"), "two*1");
    assert_string_equal(shown(view, "b"), "three*1");
    assert_int_equal(replica_volume_state(fixture->volume)->totals.inodes, 2);
    assert_int_equal(lost_versions(fixture), 0);
}

/* Whoever saves a file by way of another name removes nothing that somebody else has under that name: not while
 * an earlier commit is in flight, nor after one that was given up. */
static void a_temporary_name_is_nobody_elses(void **state)
{
    (void)state;
    for (int way = 0; way < 4; way++) {
        struct replica_view *view, *other;
        struct fixture *fixture;
        void *opened;
        setup(&opened);
        fixture = opened;
        view = open_view(fixture, 1, "", 0);
        other = open_view(fixture, 2, "", 0);
        assert_int_equal(mkdir_at(fixture, view, "tmp"), 0);
        assert_int_equal(put(fixture, view, "tmp/save", "mine"), 0);
        if (way == 1)
            assert_int_equal(freeze(fixture, view), 0);
        assert_int_equal(rename_at(fixture, view, "tmp", "saved"), 0);
        if (way == 1)
            assert_int_equal(done(fixture, replica_view_commit_thaw(view, &fixture->log)), 0);
        if (way == 2) {
            assert_int_equal(freeze(fixture, view), 0);
            assert_int_equal(mkdir_at(fixture, view, "tmp"), 0);
            assert_int_equal(put(fixture, view, "tmp/save", "again"), 0);
            assert_int_equal(remove_at(fixture, view, "tmp/save"), 0);
            assert_int_equal(remove_at(fixture, view, "tmp"), 0);
            publish(fixture, view);
        }
        if (way == 3) {
            commit(fixture, view);
            assert_int_equal(put(fixture, view, "tmp", "a file"), 0);
            assert_int_equal(remove_at(fixture, view, "tmp"), 0);
        }
        assert_int_equal(mkdir_at(fixture, other, "tmp"), 0);
        assert_int_equal(put(fixture, other, "tmp/save", "theirs"), 0);
        commit(fixture, other);
        commit(fixture, view);
        reload(fixture, view);
        assert_string_equal(shown(view, "saved/save"), "mine*1");
        assert_string_equal(shown(view, "tmp/save"), "theirs*1");
        reload(fixture, other);
        assert_int_equal(lost_versions(fixture), 0);
        assert_int_equal(overlay_records(fixture), 0);
        assert_int_equal(freeze(fixture, view), REPLICA_E_NOTFOUND);
        teardown(&opened);
    }
}

/* Views remember how many names a file has (view_link_counts.h). */

#define NAMES_MAX 12 /* in each of two directories */

struct listed_links {
    struct replica_id objects[2 * NAMES_MAX];
    uint32_t links[2 * NAMES_MAX];
    size_t n;
};

static int note_links(void *context, struct replica_path name, const struct replica_version *version)
{
    struct listed_links *listed = context;
    (void)name;

    listed->objects[listed->n] = version->object;
    listed->links[listed->n++] = version->links;
    return 0;
}

static void expect_links_as_listed(struct replica_view *view)
{
    struct listed_links listed = {.n = 0};
    bool has_more;

    for (const char *dir = "def"; *dir != '\0'; dir++) {
        const int rv = replica_view_list(view, (struct replica_path){dir, 1}, support_path(""), 100,
                                         &(size_t){0}, &has_more, note_links, &listed);
        assert_true(rv == 0 || rv == REPLICA_E_NOTFOUND);
    }

    for (size_t i = 0; i < listed.n; i++) {
        uint32_t n = 0;
        for (size_t k = 0; k < listed.n; k++)
            n += replica_id_equal(&listed.objects[i], &listed.objects[k]);
        assert_int_equal(listed.links[i], replica_id_is_zero(&listed.objects[i]) ? 1 : n);
    }
}

/* Two of the directories d, e and f exist, so many changes fail. */
static void change_links(struct fixture *fixture, struct replica_view *view, struct support_random *random)
{
    char paths[2][16];
    for (size_t i = 0; i < 2; i++)
        snprintf(paths[i], sizeof paths[i], "%c/%d", "def"[support_random_below(random, 3)],
                 (int)support_random_below(random, NAMES_MAX));
    const char from[] = {paths[0][0], '\0'}, to[] = {paths[1][0], '\0'};
    const uint64_t draw = support_random_below(random, 40);

    if (draw < 24)
        (void)link_at(fixture, view, paths[0], paths[1]);
    else if (draw < 27)
        (void)put(fixture, view, paths[0], "new");
    else if (draw < 29)
        (void)write_at(fixture, view, paths[0], "changed");
    else if (draw < 32)
        (void)remove_at(fixture, view, paths[0]);
    else if (draw < 35)
        (void)rename_at(fixture, view, paths[0], paths[1]);
    else if (draw < 37 && strcmp(shown(view, to), "-") == 0)
        (void)rename_by(fixture, view, from, to, draw == 35 ? 0 /* whole */ : 2);
    else if (draw == 37)
        reload(fixture, view);
    else if (freeze(fixture, view) == 0)
        publish(fixture, view);
}

static void the_number_of_links_is_that_of_the_names_in_views_and_old_pictures(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    struct replica_view_picture *pictures[3] = {NULL};
    struct support_random random = {1};

    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    assert_int_equal(mkdir_at(fixture, view, "e"), 0);
    for (size_t step = 0; step < 1500; step++) {
        struct replica_view_picture **picture = &pictures[support_random_below(&random, 3)];
        struct replica_view *reader;

        change_links(fixture, view, &random);
        if (support_random_below(&random, 2) == 0)
            expect_links_as_listed(view);

        if (*picture == NULL || support_random_below(&random, 2) == 0) {
            replica_view_picture_destroy(picture);
            assert_int_equal(replica_view_picture_new(view, picture), 0);
        }
        assert_int_equal(replica_view_reader_new(*picture, &reader), 0);
        expect_links_as_listed(reader);
        replica_view_reader_destroy(&reader);
    }

    for (size_t i = 0; i < 3; i++)
        replica_view_picture_destroy(&pictures[i]);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_name_outlives_the_removal_of_the_old_ones),
        cmocka_unit_test(two_writers_lose_no_name),
        TEST(a_put_replaces_one_name),
        TEST(the_number_of_links_is_that_of_the_names_in_views_and_old_pictures),
        cmocka_unit_test(a_temporary_name_is_nobody_elses),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
