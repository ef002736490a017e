/* What the kernel knows of a mount: which inode is which, where it is, and when it is forgotten. */
/* Labels: threaded */
#include "fs/mount/inodes/inodes.h"

#include "replica/error.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include <stdio.h>
#include <string.h>

static struct mount_found file(uint64_t number, uint64_t bytes)
{
    return (struct mount_found){.kind = REPLICA_KIND_FILE, .links = 1, .number = number, .bytes = bytes};
}

static struct mount_found directory(uint64_t number)
{
    return (struct mount_found){.kind = REPLICA_KIND_DIRECTORY, .links = 1, .number = number};
}

static struct mount_inode *bind(struct mount_inodes *inodes, struct mount_inode *parent, const char *name,
                                struct mount_found found)
{
    struct mount_inode *inode = NULL;
    assert_int_equal(mount_inodes_bind(inodes, parent, name, strlen(name), &found, &inode), 0);
    return inode;
}

static const char *path_of(struct mount_inodes *inodes, const struct mount_inode *inode)
{
    static char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    return mount_inodes_path(inodes, inode, NULL, text, &path) == 0 ? path.text : "none";
}

static void a_file_is_the_same_inode_while_its_bytes_are(void **state)
{
    struct mount_inodes inodes;
    struct mount_inode *first, *again, *other;
    (void)state;
    assert_int_equal(mount_inodes_init(&inodes), 0);
    first = bind(&inodes, &inodes.root, "f", file(100, 11));
    again = bind(&inodes, &inodes.root, "f", file(100, 11));
    assert_ptr_equal(first, again);
    other = bind(&inodes, &inodes.root, "f", file(200, 22)); /* a reload brought it */
    assert_ptr_not_equal(first, other);
    assert_string_equal(path_of(&inodes, other), "f");
    assert_string_equal(path_of(&inodes, first), "none");
    mount_inodes_close(&inodes);
}

static void an_inode_lives_while_the_kernel_or_anybody_here_needs_it(void **state)
{
    struct mount_inodes inodes;
    struct mount_inode *d, *f;
    (void)state;
    assert_int_equal(mount_inodes_init(&inodes), 0);
    d = bind(&inodes, &inodes.root, "d", directory(100));
    f = bind(&inodes, d, "f", file(200, 22));
    (void)bind(&inodes, d, "f", file(200, 22));
    assert_ptr_equal(mount_inodes_use(&inodes, 200), f);
    mount_inodes_forget(&inodes, 100, 1); /* f is in it */
    mount_inodes_forget(&inodes, 200, 2);
    assert_int_equal(inodes.n, 2);
    assert_string_equal(path_of(&inodes, f), "d/f");
    mount_inodes_leave(&inodes, f);
    assert_int_equal(inodes.n, 0);
    assert_int_equal(inodes.names_n, 0);
    assert_null(mount_inodes_use(&inodes, 200));
    mount_inodes_close(&inodes);
}

static void names_move_and_inodes_stay(void **state)
{
    struct mount_inodes inodes;
    struct mount_inode *d, *f, *g;
    (void)state;
    assert_int_equal(mount_inodes_init(&inodes), 0);
    d = bind(&inodes, &inodes.root, "d", directory(100));
    f = bind(&inodes, d, "f", file(200, 22));
    g = bind(&inodes, &inodes.root, "g", file(300, 33));
    assert_int_equal(
        mount_inodes_names_move(&inodes, &inodes.root, "d", &inodes.root, "e", MOUNT_TARGET_UNLINKED), 0);
    assert_string_equal(path_of(&inodes, f), "e/f");
    assert_int_equal(mount_inodes_names_move(&inodes, d, "f", &inodes.root, "g", MOUNT_TARGET_EXCHANGED), 0);
    assert_string_equal(path_of(&inodes, f), "g");
    assert_string_equal(path_of(&inodes, g), "e/f");
    assert_int_equal(mount_inodes_names_move(&inodes, &inodes.root, "g", d, "f", MOUNT_TARGET_UNLINKED), 0);
    assert_string_equal(path_of(&inodes, f), "e/f");
    assert_string_equal(path_of(&inodes, g), "none");
    /* What comes to the old name is another file, though it would have the same number. */
    assert_ptr_not_equal(bind(&inodes, &inodes.root, "f", file(200, 22)), f);
    mount_inodes_close(&inodes);
}

/* The kernel lets nobody make anything in a directory that it has removed, while somebody still has it open. */
static void a_removed_directory_never_comes_back(void **state)
{
    struct mount_inodes inodes;
    struct mount_inode *d, *e;
    (void)state;
    assert_int_equal(mount_inodes_init(&inodes), 0);
    d = bind(&inodes, &inodes.root, "d", directory(100));
    mount_inodes_names_remove(&inodes, &inodes.root, "d", true);
    e = bind(&inodes, &inodes.root, "d", directory(100));
    assert_ptr_not_equal(d, e);
    (void)bind(&inodes, &inodes.root, "other", directory(200));
    assert_int_equal(
        mount_inodes_names_move(&inodes, &inodes.root, "other", &inodes.root, "d", MOUNT_TARGET_UNLINKED), 0);
    assert_int_equal(
        mount_inodes_names_move(&inodes, &inodes.root, "d", &inodes.root, "other", MOUNT_TARGET_UNLINKED), 0);
    d = bind(&inodes, &inodes.root, "d", directory(100));
    assert_ptr_not_equal(d, e);
    mount_inodes_close(&inodes);
}

static void a_file_with_several_names_is_one_inode(void **state)
{
    struct mount_inodes inodes;
    struct mount_found found = file(100, 11);
    struct mount_inode *a;
    (void)state;
    found.object = 77;
    assert_int_equal(mount_inodes_init(&inodes), 0);
    a = bind(&inodes, &inodes.root, "a", found);
    assert_ptr_equal(bind(&inodes, &inodes.root, "b", found), a);
    mount_inodes_names_remove(&inodes, &inodes.root, "b", false);
    assert_string_equal(path_of(&inodes, a), "a");
    mount_inodes_names_remove(&inodes, &inodes.root, "a", true);
    assert_string_equal(path_of(&inodes, a), "none");
    mount_inodes_close(&inodes);
}

/* What a reload does to links: names come to a file that had one only, and names go. */
static void links_come_and_go_by_reloads(void **state)
{
    struct mount_inodes inodes;
    struct mount_found before = file(100, 11), linked = file(500, 11);
    struct mount_inode *a, *b;
    (void)state;
    linked.object = 77;
    assert_int_equal(mount_inodes_init(&inodes), 0);
    a = bind(&inodes, &inodes.root, "a", before);
    assert_ptr_equal(bind(&inodes, &inodes.root, "a", linked), a);
    assert_ptr_equal(bind(&inodes, &inodes.root, "b", linked), a);
    assert_string_equal(path_of(&inodes, a), "b");
    (void)bind(&inodes, &inodes.root, "a", linked);
    assert_string_equal(path_of(&inodes, a), "a"); /* the last that was there */
    assert_true(mount_inodes_names_next(&inodes, a, 1));
    assert_string_equal(path_of(&inodes, a), "b");
    assert_false(mount_inodes_names_next(&inodes, a, 2));
    assert_string_equal(path_of(&inodes, a), "a");

    /* The new name is looked up first */
    before = file(1000, 22);
    linked = file(2000, 22);
    linked.object = 99;
    a = bind(&inodes, &inodes.root, "c", before);
    b = bind(&inodes, &inodes.root, "d", linked);
    assert_ptr_not_equal(a, b);
    assert_ptr_equal(bind(&inodes, &inodes.root, "c", linked), b);
    mount_inodes_close(&inodes);
}

/* A commit gives the bytes that were written another name; an older picture still has the first one. */
static void a_commit_changes_no_inode(void **state)
{
    struct mount_inodes inodes;
    struct mount_found draft = file(100, 11), content = file(500, 55);
    struct mount_inode *f;
    (void)state;
    draft.draft = true;
    assert_int_equal(mount_inodes_init(&inodes), 0);
    f = bind(&inodes, &inodes.root, "f", draft);
    const int64_t ctime_ns = f->ctime_ns;

    content.size = 4;
    content.mtime_ns = 7;
    mount_inodes_settled(&inodes, 11, 55, content.size, &content.mtime_ns);
    assert_ptr_equal(bind(&inodes, &inodes.root, "f", draft), f);
    assert_int_equal(f->found.size, content.size);
    assert_int_equal(f->found.mtime_ns, content.mtime_ns);
    assert_false(f->is_mtime_moving);
    assert_ptr_equal(bind(&inodes, &inodes.root, "f", content), f);
    assert_int_equal(f->number, 100);
    assert_int_equal(f->ctime_ns, ctime_ns);
    assert_ptr_not_equal(bind(&inodes, &inodes.root, "f", file(600, 66)), f);
    mount_inodes_close(&inodes);
}

static struct mount_found seen(struct mount_found found, uint64_t picture)
{
    found.seen = picture;
    return found;
}

/* Somebody reads a picture, and is late: meanwhile the file got a draft, or lost its name. */
static void an_older_picture_replaces_nothing(void **state)
{
    struct mount_inodes inodes;
    struct mount_found old = seen(file(100, 11), 1), draft = seen(file(200, 22), 2);
    struct mount_inode *f, *inode;
    (void)state;
    draft.draft = true;
    assert_int_equal(mount_inodes_init(&inodes), 0);
    f = bind(&inodes, &inodes.root, "f", old);
    assert_int_equal(mount_inodes_bind_anew(&inodes, f, &draft), REPLICA_E_STALE);
    mount_inodes_published(&inodes, 2);
    mount_inodes_bind_draft(&inodes, f, draft.bytes);
    assert_int_equal(mount_inodes_bind_anew(&inodes, f, &draft), 0);
    assert_int_equal(mount_inodes_bind_anew(&inodes, f, &old), REPLICA_E_AGAIN);
    assert_ptr_equal(bind(&inodes, &inodes.root, "f", old), f);
    assert_int_equal(f->found.bytes, 22);
    assert_string_equal(path_of(&inodes, f), "f");
    mount_inodes_published(&inodes, 3);
    mount_inodes_names_remove(&inodes, &inodes.root, "f", true);
    assert_int_equal(mount_inodes_bind(&inodes, &inodes.root, "f", 1, &draft, &inode), REPLICA_E_AGAIN);
    assert_string_equal(path_of(&inodes, f), "none");
    (void)bind(&inodes, &inodes.root, "f", seen(file(300, 33), 3));
    mount_inodes_close(&inodes);
}

static void a_copy_over_a_hard_link_is_another_inode(void **state)
{
    struct mount_inodes inodes;
    struct mount_found linked = file(100, 11), copy = file(200, 11);
    struct mount_inode *inode;
    (void)state;
    linked.object = 77;
    assert_int_equal(mount_inodes_init(&inodes), 0);
    inode = bind(&inodes, &inodes.root, "f", linked);
    assert_int_equal(mount_inodes_bind_anew(&inodes, inode, &copy), REPLICA_E_STALE);
    assert_ptr_not_equal(bind(&inodes, &inodes.root, "f", copy), inode);
    mount_inodes_close(&inodes);
}

/* The kernel forgets each new version at once. Only the newest is kept for the open one, however many there are. */
static void versions_share_a_lock_key_while_an_old_one_is_open(void **state)
{
    struct mount_inodes inodes;
    struct mount_inode *open;
    (void)state;
    assert_int_equal(mount_inodes_init(&inodes), 0);
    open = bind(&inodes, &inodes.root, "lock", file(100, 11));
    open->opens = 1;
    for (uint64_t version = 1; version < 10; version++) {
        assert_int_equal(bind(&inodes, &inodes.root, "lock", file(100 + version, 11 + version))->lock_key,
                         open->lock_key);
        mount_inodes_forget(&inodes, 100 + version, 1);
        assert_int_equal(inodes.n, 2);
    }
    open->opens = 0;
    pthread_mutex_lock(&inodes.lock);
    mount_inodes_lineage_leave(&inodes, open);
    pthread_mutex_unlock(&inodes.lock);
    assert_int_equal(inodes.n, 1);
    mount_inodes_close(&inodes);
}

static void any_number_of_them_is_forgotten_again(void **state)
{
    struct mount_inodes inodes;
    char name[16];
    (void)state;
    assert_int_equal(mount_inodes_init(&inodes), 0);
    for (uint64_t i = 0; i < 10000; i++) {
        snprintf(name, sizeof name, "%u", (unsigned)i);
        (void)bind(&inodes, &inodes.root, name,
                   file(1000 + i / 2, i + 1)); /* two and two have the same hash */
    }
    assert_int_equal(inodes.n, 10000);
    for (uint64_t number = 0; number < 20000; number++)
        mount_inodes_forget(&inodes, number, 1);
    assert_int_equal(inodes.n, 0);
    assert_true(inodes.buckets > 1024);
    mount_inodes_tables_shrink(&inodes);
    assert_int_equal(inodes.buckets, 1024);
    assert_true(inodes.memory.runs <= 2); /* one for inodes, and one for names as long as these */
    (void)bind(&inodes, &inodes.root, "f", file(100, 11));
    assert_non_null(mount_inodes_use(&inodes, 100));
    mount_inodes_close(&inodes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_file_is_the_same_inode_while_its_bytes_are),
        cmocka_unit_test(an_inode_lives_while_the_kernel_or_anybody_here_needs_it),
        cmocka_unit_test(names_move_and_inodes_stay),
        cmocka_unit_test(a_removed_directory_never_comes_back),
        cmocka_unit_test(a_file_with_several_names_is_one_inode),
        cmocka_unit_test(links_come_and_go_by_reloads),
        cmocka_unit_test(a_commit_changes_no_inode),
        cmocka_unit_test(an_older_picture_replaces_nothing),
        cmocka_unit_test(a_copy_over_a_hard_link_is_another_inode),
        cmocka_unit_test(versions_share_a_lock_key_while_an_old_one_is_open),
        cmocka_unit_test(any_number_of_them_is_forgotten_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
