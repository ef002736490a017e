/* The times of directories in the map. */
#include "map_fixture.h"

#include "replica/map_time.h"

static struct replica_op timed(const char *path, struct replica_entry entry, struct replica_op_times times)
{
    struct replica_op op = op_on(path, &entry, 0, 0);
    op.times = times;
    op.times.are_given = true;
    return op;
}

static int64_t mtime_at(struct fixture *fixture, const char *dir, uint64_t seq)
{
    struct replica_directory_time time;
    assert_int_equal(replica_map_time_get(&fixture->map, support_path(dir), seq, &time), 0);
    return time.mtime_ns;
}

/* The latest change wins in each of the six orders, although its commit has the lowest stamp and its op loses. */
static void the_order_of_commits_does_not_matter(void **state)
{
    static const size_t ORDERS[][3] = {{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}};
    const struct replica_op ops[] = {
        timed("d/f", support_file("late"), (struct replica_op_times){.parent = {30, 30}}),
        timed("d/f", support_file("early"), (struct replica_op_times){.parent = {10, 10}}),
        timed("d", support_directory(0755), (struct replica_op_times){.own = {20, 999}}),
    };
    (void)state;

    for (size_t order = 0; order < 6; order++) {
        struct fixture fixture;
        fixture_open(&fixture);
        for (size_t i = 0; i < 3; i++) {
            const size_t commit = ORDERS[order][i];
            apply_ops(&fixture, 1 + commit /* hlc */, (uint8_t)(1 + commit), &ops[commit], 1);
        }
        assert_int_equal(mtime_at(&fixture, "d", fixture.seq), 30);
        check_totals(&fixture);
        fixture_close(&fixture);
    }
}

/* The ops of one commit cannot read each other's records. Earlier states keep their time. */
static void the_latest_time_of_one_commit_wins(void **state)
{
    struct fixture *fixture = *state;
    const struct replica_op names[] = {
        timed("d/a", support_file("a"), (struct replica_op_times){.parent = {20, 20}}),
        timed("d/b", support_file("b"), (struct replica_op_times){.parent = {10, 10}}),
    };
    const struct replica_op dated[] = {
        timed("d", support_directory(0755), (struct replica_op_times){.own = {40, 5}}),
        timed("d/c", support_file("c"), (struct replica_op_times){.parent = {30, 30}}),
    };

    apply_ops(fixture, 1, 1, names, 2);
    apply_ops(fixture, 2, 2, dated, 2);
    assert_int_equal(mtime_at(fixture, "d", 1), 20);
    assert_int_equal(mtime_at(fixture, "d", 2), 5);
}

/* Release 0.7 gives no times. A creation and a removal get that of their commit, and an overwrite changes nothing. */
static void missing_times_are_estimated(void **state)
{
    struct fixture *fixture = *state;
    const struct replica_entry file = support_file("new");
    const struct replica_op overwrite = op_on("f", &file, 1, 1);

    put(fixture, 1 /* hlc and ms */, 1, "f", support_file("old"));
    apply_ops(fixture, 2, 2, &overwrite, 1);
    assert_int_equal(mtime_at(fixture, "", fixture->seq), 1000000);
    delete (fixture, 3, 3, "f", false);
    assert_int_equal(mtime_at(fixture, "", fixture->seq), 3000000);
}

/* Release 0.7 accepts any array at the end of an op, and all replicas must apply the same ops. */
static void an_op_with_malformed_times_is_accepted(void **state)
{
    const struct replica_op op = timed("f", support_file("f"), (struct replica_op_times){.parent = {7, 7}});
    struct replica_buffer packed = {0};
    struct replica_op read;
    (void)state;

    replica_op_pack(&packed, &op);
    assert_int_equal(REPLICA_DECODE(packed.data, packed.size, replica_op_code, &read), 0);
    assert_true(read.times.are_given && read.times.parent.mtime_ns == 7);

    packed.data[packed.size - 1] = 0xc3; /* true, in place of the order */
    assert_int_equal(REPLICA_DECODE(packed.data, packed.size, replica_op_code, &read), 0);
    assert_false(read.times.are_given);
    replica_buffer_close(&packed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_order_of_commits_does_not_matter),
        cmocka_unit_test_setup_teardown(the_latest_time_of_one_commit_wins, setup, teardown),
        cmocka_unit_test_setup_teardown(missing_times_are_estimated, setup, teardown),
        cmocka_unit_test(an_op_with_malformed_times_is_accepted),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
