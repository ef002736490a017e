/* The journal of a mount, as the next process finds it. */
/* Labels: threaded */
#include "replica_support.h"

#include "fs/mount/resume/journal.h"
#include "replica/error.h"

#include <signal.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#define GROUP 3 /* records per commit */

static const uint8_t PADDING[10000];

/* Record i has the kind i and the body i, followed by padding of a size that varies. */
static void append_number(struct mount_journal *journal, uint32_t i)
{
    mount_journal_append(journal, i, &i, sizeof i, PADDING, i * 7919 % sizeof PADDING);
}

static int check_number(void *context, struct mount_record *record)
{
    uint32_t *count = context, i;
    assert_true(mount_journal_shift(record, &i, sizeof i));
    assert_int_equal(i, *count);
    assert_int_equal(record->kind, i);
    assert_int_equal(record->size, i * 7919 % sizeof PADDING);
    (*count)++;
    return 0;
}

static void append_group(void *journal)
{
    for (uint32_t i = 0; i < GROUP; i++)
        append_number(journal, i);
}

/* Returns the number of records that another process would find, or an error. */
static int count_records(const struct mount_journal *journal)
{
    struct mount_journal next;
    uint32_t count = 0;
    int rv = mount_journal_open(&next, (int[]){dup(journal->fds[0]), dup(journal->fds[1])});
    if (rv == 0)
        rv = mount_journal_each(&next, check_number, &count);
    mount_journal_close(&next);
    return rv == 0 ? (int)count : rv;
}

static void start_journal(struct mount_journal *journal)
{
    assert_int_equal(mount_journal_create(journal), 0);
    assert_int_equal(count_records(journal), REPLICA_E_CORRUPT);
    assert_int_equal(mount_journal_rewrite(journal, append_group, journal), 0);
}

static void a_record_counts_from_its_commit(void **state)
{
    struct mount_journal journal;
    (void)state;
    start_journal(&journal);
    for (uint32_t i = GROUP; i < 1000 /* The file grows twice. */; i++)
        append_number(&journal, i);
    assert_int_equal(count_records(&journal), GROUP);
    mount_journal_commit(&journal);
    assert_int_equal(count_records(&journal), 1000);
    mount_journal_close(&journal);
}

static _Noreturn void write_until_killed(struct mount_journal *journal, unsigned after_us)
{
    ualarm(after_us, 0);
    for (;;) {
        for (uint32_t i = GROUP; i < 3 * GROUP; i++) {
            append_number(journal, i);
            if ((i + 1) % GROUP == 0)
                mount_journal_commit(journal);
        }
        (void)mount_journal_rewrite(journal, append_group, journal);
    }
}

static void a_writer_that_dies_at_any_moment_leaves_whole_commits(void **state)
{
    (void)state;
    for (unsigned after_us = 1; after_us < 1000; after_us += 10) {
        struct mount_journal journal;
        pid_t child;
        start_journal(&journal);
        child = fork();
        if (child == 0)
            write_until_killed(&journal, after_us);
        assert_int_equal(waitpid(child, NULL, 0), child);
        assert_in_range(count_records(&journal), GROUP, 3 * GROUP);
        assert_int_equal(count_records(&journal) % GROUP, 0);
        mount_journal_close(&journal);
    }
}

static void a_journal_that_has_lost_a_record_is_invalid_until_it_is_rewritten(void **state)
{
    struct mount_journal journal;
    struct rlimit before;
    (void)state;
    start_journal(&journal);
    signal(SIGXFSZ, SIG_IGN);
    getrlimit(RLIMIT_FSIZE, &before);
    setrlimit(RLIMIT_FSIZE, &(struct rlimit){journal.mapped, before.rlim_max});
    for (uint32_t i = GROUP; i < 1000; i++)
        append_number(&journal, i);
    setrlimit(RLIMIT_FSIZE, &before);
    mount_journal_commit(&journal);
    assert_int_equal(count_records(&journal), REPLICA_E_CORRUPT);
    assert_int_equal(mount_journal_rewrite(&journal, append_group, &journal), 0);
    assert_int_equal(count_records(&journal), GROUP);
    mount_journal_close(&journal);
}

static void the_inbox_outlasts_rewrites_and_its_process(void **state)
{
    struct mount_journal journal, next;
    (void)state;
    start_journal(&journal);
    assert_memory_equal(journal.inbox, (uint8_t[MOUNT_JOURNAL_INBOX_SIZE]){0}, MOUNT_JOURNAL_INBOX_SIZE);
    for (int mark = 1; mark <= 2 * MOUNT_JOURNAL_FILES; mark++) {
        memset(journal.inbox, mark, MOUNT_JOURNAL_INBOX_SIZE);
        assert_int_equal(mount_journal_rewrite(&journal, append_group, &journal), 0);
        assert_int_equal(mount_journal_open(&next, (int[]){dup(journal.fds[0]), dup(journal.fds[1])}), 0);
        assert_int_equal(next.inbox[0], mark);
        assert_int_equal(next.inbox[MOUNT_JOURNAL_INBOX_SIZE - 1], mark);
        assert_int_equal(count_records(&next), GROUP);
        mount_journal_close(&next);
    }
    mount_journal_close(&journal);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_record_counts_from_its_commit),
        cmocka_unit_test(a_writer_that_dies_at_any_moment_leaves_whole_commits),
        cmocka_unit_test(a_journal_that_has_lost_a_record_is_invalid_until_it_is_rewritten),
        cmocka_unit_test(the_inbox_outlasts_rewrites_and_its_process),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
