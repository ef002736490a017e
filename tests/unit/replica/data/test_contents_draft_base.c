/* Drafts that rest on a content, or on other drafts, and have only the chunks that were written. */
/* Labels: threaded */
#include "draft_fixture.h"

#include <dirent.h>
#include <pthread.h>
#include <signal.h>
#include <sys/resource.h>

struct over {
    struct fixture *fixture;
    struct replica_content_id base;
    struct replica_draft *draft;
    uint8_t *expected; /* OVER_MAX */
    uint64_t size;
};
#define OVER_MAX (6 * MIB)

static void begin_over(struct over *over, struct fixture *fixture)
{
    struct replica_draft_base base = {.kind = REPLICA_DRAFT_CONTENT, .keep = 4 * MIB};
    *over = (struct over){.fixture = fixture, .expected = calloc(1, OVER_MAX), .size = 4 * MIB};
    base.content = over->base = ingest(fixture->contents, fixture->bytes, 4 * MIB);
    assert_int_equal(replica_contents_sync(fixture->contents), 0);
    over->draft = begin(fixture, &base);
    memcpy(over->expected, fixture->bytes, 4 * MIB);
}

static void write_over(struct over *over, const void *bytes, size_t n, uint64_t offset)
{
    assert_int_equal(replica_draft_write(over->draft, bytes, n, offset), 0);
    memcpy(over->expected + offset, bytes, n);
    if (offset + n > over->size)
        over->size = offset + n;
}

static uint64_t bytes_on_disk(const struct fixture *fixture, uint64_t number)
{
    struct stat status;
    char name[128];
    snprintf(name, sizeof name, "%s/draft/%llu", fixture->path, (unsigned long long)number);
    assert_int_equal(stat(name, &status), 0);
    return (uint64_t)status.st_blocks * 512;
}

/* As a commit does: the id is that of the bytes, and only so many chunks were hashed for it. */
static void adopt_over(struct over *over, uint64_t hashed, struct replica_content_id *ret_id)
{
    struct replica_contents *contents = over->fixture->contents;
    uint64_t before = replica_contents_files_hashed(contents);
    struct replica_content_id expected;
    assert_int_equal(replica_draft_adopt(contents, replica_draft_number(over->draft), NULL, NULL, ret_id), 0);
    replica_merkle_content(over->expected, over->size, &expected);
    assert_true(replica_content_id_equal(ret_id, &expected));
    assert_int_equal(replica_contents_files_hashed(contents) - before, hashed);
    assert_int_equal(replica_contents_sync(contents), 0);
    expect_bytes(contents, ret_id, over->expected);
    assert_int_equal(replica_contents_gather(contents, ret_id, NULL, NULL), 0);
    expect_checksum(over->fixture, ret_id, over->expected);
    expect_bytes(contents, ret_id, over->expected);
}

static void end_over(struct over *over)
{
    uint64_t number = replica_draft_number(over->draft);
    replica_draft_close(&over->draft);
    assert_int_equal(replica_draft_files_remove(over->fixture->contents, number), 0);
    free(over->expected);
}

/* Five bytes of a file cost a chunk: on the disk, and to be hashed. */
static void a_small_change_costs_a_chunk(void **state)
{
    struct replica_content_id id;
    struct over over;
    begin_over(&over, *state);
    assert_true(bytes_on_disk(*state, replica_draft_number(over.draft)) == 0);
    write_over(&over, "hello", 5, 2 * MIB + 77);
    assert_true(bytes_on_disk(*state, replica_draft_number(over.draft)) <= MIB + 64 * KIB);
    expect_draft(over.draft, over.expected, over.size);
    adopt_over(&over, 1, &id);
    end_over(&over);
}

/* The new content has no bytes of its own, like one that is all zeros. */
static void a_truncation_to_the_first_chunk_keeps_its_bytes(void **state)
{
    struct replica_content_id id;
    struct over over;

    begin_over(&over, *state);
    over.size = MIB;
    assert_int_equal(replica_draft_truncate(over.draft, over.size), 0);
    adopt_over(&over, 0, &id);
    end_over(&over);
}

static void change_at_random(struct over *over, struct support_random *random)
{
    uint64_t offset = support_random_below(random, over->size + 100000),
             n = support_random_below(random, 3 * MIB), at;
    if (support_random_below(random, 2) == 0)
        offset -= offset % MIB; /* edges of chunks */
    if (offset + n > OVER_MAX)
        n = offset < OVER_MAX ? OVER_MAX - offset : 0;
    switch (support_random_below(random, 5)) {
    case 0:
        if (offset + n <= OVER_MAX && n > 0)
            write_over(over, over->fixture->bytes, (size_t)n, offset);
        break;
    case 1:
        offset = offset < OVER_MAX ? offset : OVER_MAX;
        assert_int_equal(replica_draft_truncate(over->draft, offset), 0);
        memset(over->expected + offset, 0, OVER_MAX - offset);
        over->size = offset;
        break;
    case 2:
        assert_int_equal(replica_draft_punch(over->draft, offset, n), 0);
        if (offset < over->size)
            memset(over->expected + offset, 0, n < over->size - offset ? n : over->size - offset);
        break;
    case 3:
        if (over->size + 1000 <= OVER_MAX) /* at the end */
            write_over(over, over->fixture->bytes, 1000, over->size);
        break;
    default: /* the node is killed, and the draft is taken up; or a commit takes it, and fails */
        at = replica_draft_number(over->draft);
        if (support_random_below(random, 2) == 0) {
            replica_draft_close(&over->draft);
            reopen(over->fixture);
            over->draft = open_again(over->fixture, at);
        }
        replica_draft_freeze(over->draft);
        if (!replica_draft_resume(over->draft) || support_random_below(random, 2) == 0) {
            struct replica_draft_base base = {
                .kind = REPLICA_DRAFT_DRAFT, .draft = over->draft, .keep = over->size};
            struct replica_draft *below = over->draft;
            replica_draft_freeze(below);
            over->draft = begin(over->fixture, &base);
            replica_draft_close(&below);
        }
    }
}

/* Whatever is done to it, in whatever order, it reads as a file would. */
static void changes_over_a_base_are_as_of_a_file(void **state)
{
    struct fixture *fixture = *state;
    struct support_random random = {.state = 7};
    struct replica_content_id id, expected;
    for (int round = 0; round < 12; round++) {
        struct over over;
        begin_over(&over, fixture);
        for (int i = 0; i < 12; i++) {
            change_at_random(&over, &random);
            expect_draft(over.draft, over.expected, over.size);
        }
        assert_int_equal(
            replica_draft_adopt(fixture->contents, replica_draft_number(over.draft), NULL, NULL, &id), 0);
        replica_merkle_content(over.expected, over.size, &expected);
        assert_true(replica_content_id_equal(&id, &expected));
        if (over.size > 0)
            expect_bytes(fixture->contents, &id, over.expected);
        end_over(&over);
    }
}

static uint64_t begin_next(struct over *over)
{
    struct replica_draft_base base = {.kind = REPLICA_DRAFT_DRAFT, .draft = over->draft, .keep = over->size};
    struct replica_draft *below = over->draft;
    uint64_t number = replica_draft_number(below);
    replica_draft_freeze(below);
    over->draft = begin(over->fixture, &base);
    replica_draft_close(&below);
    return number;
}

/* A program goes on writing while commit after commit takes what it has written: each hashes what is new, and nothing is
 * left of the drafts before. */
static void drafts_rest_on_drafts(void **state)
{
    struct fixture *fixture = *state;
    struct replica_content_id id;
    struct over over;
    uint64_t last;
    begin_over(&over, fixture);
    for (unsigned i = 0; i < 5; i++) {
        struct replica_draft *next;
        uint64_t taken;
        write_over(&over, &i, sizeof i, 3 * MIB + i);
        taken = begin_next(&over);
        next = over.draft;
        over.draft = open_again(fixture, taken);
        adopt_over(&over, 1, &id);
        replica_draft_close(&over.draft);
        over.draft = next;
        assert_int_equal(replica_draft_files_remove(fixture->contents, taken), 0);
        assert_int_equal(draft_state(fixture->contents, taken), REPLICA_E_NOTFOUND);
        expect_draft(over.draft, over.expected, over.size);
    }
    last = replica_draft_number(over.draft);
    replica_draft_close(&over.draft);
    reopen(fixture);
    assert_int_equal(replica_draft_files_keep(fixture->contents, &last, 1, &last), 0);
    over.draft = open_again(fixture, last);
    expect_draft(over.draft, over.expected, over.size);
    end_over(&over);
}

/* A draft that was replaced before it became anything gives what it has to the one that rests on it, and goes. */
static void a_draft_takes_over_what_it_rests_on(void **state)
{
    struct fixture *fixture = *state;
    struct replica_content_id id;
    struct over over;
    begin_over(&over, fixture);
    for (unsigned i = 0; i < 5; i++) {
        uint64_t below;
        write_over(&over, &i, sizeof i, i % 2 * MIB + 3);
        below = begin_next(&over);
        assert_int_equal(replica_draft_files_remove(fixture->contents, below), 0);
        assert_int_equal(draft_state(fixture->contents, below), REPLICA_E_NOTFOUND);
        expect_draft(over.draft, over.expected, over.size);
        assert_true(bytes_on_disk(fixture, replica_draft_number(over.draft)) <= 2 * MIB + 64 * KIB);
    }
    adopt_over(&over, 2, &id);
    end_over(&over);
}

static size_t count_descriptors(void)
{
    DIR *listing = opendir("/proc/self/fd");
    size_t n = 0;
    assert_non_null(listing);
    while (readdir(listing) != NULL)
        n++;
    closedir(listing);
    return n;
}

/* There may be as many as files were changed since the last commit: those that nobody uses have no file open. */
static void unused_drafts_take_no_descriptors(void **state)
{
    struct fixture *fixture = *state;
    size_t before = count_descriptors();
    struct over overs[5];
    uint64_t numbers[5];
    for (int i = 0; i < 5; i++) {
        begin_over(&overs[i], fixture);
        write_over(&overs[i], "change", 6, (uint64_t)i * 1000);
        numbers[i] = replica_draft_number(overs[i].draft);
        expect_draft(overs[i].draft, overs[i].expected, overs[i].size);
        replica_draft_close(&overs[i].draft);
    }
    assert_int_equal(count_descriptors(), before);
    for (int i = 0; i < 5; i++) {
        overs[i].draft = open_again(fixture, numbers[i]);
        write_over(&overs[i], "more", 4, 3 * MIB);
        expect_draft(overs[i].draft, overs[i].expected, overs[i].size);
        end_over(&overs[i]);
    }
    assert_int_equal(count_descriptors(), before);
}

/* While a commit has one that rests on it, it stays, and goes with that; also if the node was killed in between. */
static void what_a_draft_rests_on_stays(void **state)
{
    struct fixture *fixture = *state;
    uint64_t below, number, last;
    struct over over;
    begin_over(&over, fixture);
    write_over(&over, "below", 5, MIB);
    below = begin_next(&over);
    number = replica_draft_number(over.draft);
    replica_draft_freeze(over.draft);
    assert_int_equal(replica_draft_files_remove(fixture->contents, below), 0);
    assert_int_equal(draft_state(fixture->contents, below), 0);
    assert_int_equal(replica_contents_remove(fixture->contents, &over.base), REPLICA_E_BUSY);
    replica_draft_close(&over.draft);
    assert_int_equal(replica_contents_remove(fixture->contents, &over.base), REPLICA_E_BUSY);
    reopen(fixture);
    assert_int_equal(replica_draft_files_keep(fixture->contents, &number, 1, &last), 0);
    assert_int_equal(replica_contents_remove(fixture->contents, &over.base), REPLICA_E_BUSY);
    over.draft = open_again(fixture, number);
    expect_draft(over.draft, over.expected, over.size);
    end_over(&over);
    assert_int_equal(draft_state(fixture->contents, below), REPLICA_E_NOTFOUND);
    assert_int_equal(replica_contents_remove(fixture->contents, &over.base), 0);
}

/* Bytes of the base that have rotted are noticed, and become part of nothing. */
static void damage_of_a_base_is_not_taken_along(void **state)
{
    struct fixture *fixture = *state;
    struct replica_content_id id;
    struct over over;
    begin_over(&over, fixture);
    write_over(&over, "change", 6, 5);
    damage_at(over.fixture, &over.base, 2 * MIB, true);
    assert_int_equal(replica_draft_make_whole(over.draft), REPLICA_E_ABSENT); /* it is read for that */
    assert_int_equal(
        replica_draft_adopt(fixture->contents, replica_draft_number(over.draft), NULL, NULL, &id),
        REPLICA_E_ABSENT);
    assert_true(replica_contents_is_damaged(fixture->contents, &over.base));
    assert_true(replica_draft_base_content(over.draft, &id) && replica_content_id_equal(&id, &over.base));
    ingest(fixture->contents, fixture->bytes, 4 * MIB); /* it comes again */
    adopt_over(&over, 1, &id);
    end_over(&over);
}

/* A chunk is verified when it is copied from the base, also if another draft lies in between. */
static void damage_is_found_through_a_lower_draft(void **state)
{
    struct over over;
    begin_over(&over, *state);
    begin_next(&over);
    damage_at(over.fixture, &over.base, 2 * MIB, true);
    assert_int_equal(replica_draft_write(over.draft, "x", 1, 2 * MIB + 100), REPLICA_E_ABSENT);
    assert_true(replica_contents_is_damaged(over.fixture->contents, &over.base));
    end_over(&over);
}

static void damage_is_found_when_a_short_draft_is_copied(void **state)
{
    struct replica_draft_base base = {.kind = REPLICA_DRAFT_DRAFT, .keep = 100};
    struct replica_draft *copy;
    struct over over;
    begin_over(&over, *state);
    replica_draft_freeze(over.draft);
    damage_at(over.fixture, &over.base, 0, true);
    base.draft = over.draft;
    assert_int_equal(replica_draft_new(over.fixture->contents, &base, &copy), REPLICA_E_ABSENT);
    end_over(&over);
}

/* The drafts below a lost one hold a part of its changes, and outlive the sweep in the quarantine. */
static void a_draft_is_set_aside_with_those_below(void **state)
{
    struct fixture *fixture = *state;
    uint64_t number, last;
    struct over over;
    begin_over(&over, fixture);
    begin_next(&over);
    begin_next(&over);
    number = replica_draft_number(over.draft);
    replica_draft_close(&over.draft);
    reopen(fixture);
    for (int i = 0; i < 2; i++) /* as for a file with two names */
        assert_int_equal(replica_draft_files_set_aside(fixture->contents, number), 0);
    assert_int_equal(replica_draft_files_keep(fixture->contents, NULL, 0, &last), 0);
    assert_int_equal(count_files(fixture, "draft"), 0);
    assert_int_equal(count_files(fixture, "quarantine"), 3 /* drafts */ * 2 /* with their records */);
    free(over.expected);
}

/* After a loss of power a chunk that was taken over since the last sync may have lost its bytes: it is the base's again. */
static void forge_record(const struct fixture *fixture, uint64_t number, const void *bytes, size_t n,
                         off_t at)
{
    char name[128];
    int fd;
    snprintf(name, sizeof name, "%s/draft/%llu.base", fixture->path, (unsigned long long)number);
    fd = open(name, O_WRONLY | O_CLOEXEC);
    assert_int_equal(pwrite(fd, bytes, n, at), n);
    close(fd);
}

/* What the disk says of a base is looked at before it is believed: how many chunks there are, and that a draft rests
 * on an older one. */
static void a_record_that_cannot_be_is_refused(void **state)
{
    static const uint8_t NO_CHUNKS[4] = {0}, FOUR_CHUNKS[4] = {0, 0, 0, 4}, ON_A_DRAFT = 2;
    struct fixture *fixture = *state;
    struct replica_draft *draft;
    uint8_t itself[8];
    struct over over;
    uint64_t number;
    begin_over(&over, fixture);
    number = replica_draft_number(over.draft);
    replica_draft_close(&over.draft);
    reopen(fixture);
    forge_record(fixture, number, NO_CHUNKS, sizeof NO_CHUNKS, 48);
    assert_int_equal(replica_draft_open(fixture->contents, number, &draft), REPLICA_E_CORRUPT);
    forge_record(fixture, number, FOUR_CHUNKS, sizeof FOUR_CHUNKS, 48);
    over.draft = open_again(fixture, number);
    expect_draft(over.draft, over.expected, over.size);
    replica_draft_close(&over.draft);
    reopen(fixture);
    replica_u64_encode(number, itself);
    forge_record(fixture, number, &ON_A_DRAFT, 1, 1);
    forge_record(fixture, number, itself, sizeof itself, 8);
    assert_int_equal(replica_draft_open(fixture->contents, number, &draft), REPLICA_E_CORRUPT);
    free(over.expected);
}

static void a_draft_goes_back_to_its_last_sync(void **state)
{
    struct fixture *fixture = *state;
    struct over over;
    uint64_t number;
    begin_over(&over, fixture);
    number = replica_draft_number(over.draft);
    write_over(&over, "synced", 6, MIB + 1);
    assert_int_equal(replica_draft_sync(over.draft), 0);
    assert_int_equal(replica_draft_write(over.draft, "lost", 4, 3 * MIB), 0);
    replica_draft_close(&over.draft);
    replica_contents_destroy(&fixture->contents);
    open_files(fixture);
    assert_int_equal(replica_draft_record_revert(fixture->contents, number), 0);
    over.draft = open_again(fixture, number);
    expect_draft(over.draft, over.expected, over.size);
    end_over(&over);
}

/* Files may grow no further than that; 0: as far as they like. */
static void limit_files(uint64_t size)
{
    struct rlimit limit;
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &limit), 0);
    limit.rlim_cur = size == 0 ? limit.rlim_max : size;
    signal(SIGXFSZ, SIG_IGN);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &limit), 0);
}

static void expect_mtime(struct replica_draft *draft, int64_t expected_ns)
{
    uint64_t size;
    int64_t mtime_ns;
    replica_draft_look(draft, &size, &mtime_ns);
    assert_true(mtime_ns == expected_ns);
}

/* Chunks that are only taken over, and not all of them, are no change: a file keeps the time that its program gave it. */
static void what_fails_half_way_leaves_the_time(void **state)
{
    struct fixture *fixture = *state;
    struct over over;
    uint64_t below;
    begin_over(&over, fixture);
    write_over(&over, "first", 5, 0);
    write_over(&over, "last", 4, 3 * MIB);
    below = begin_next(&over);
    assert_int_equal(replica_draft_set_mtime(over.draft, 1234567890), 0);
    limit_files(2 * MIB);
    assert_int_equal(replica_draft_files_remove(fixture->contents, below), 0);
    expect_mtime(over.draft, 1234567890);
    assert_int_not_equal(replica_draft_write(over.draft, fixture->bytes, 2 * MIB, MIB + 5), 0);
    expect_mtime(over.draft, 1234567890);
    limit_files(0);
    expect_draft(over.draft, over.expected, over.size);
    end_over(&over);
}

struct removal {
    struct replica_contents *contents;
    uint64_t number;
    int rv;
};

static void *remove_draft(void *context)
{
    struct removal *removal = context;
    removal->rv = replica_draft_files_remove(removal->contents, removal->number);
    return NULL;
}

/* The lower one has become a content, so that the upper one is to rest on that; at the same time the upper one goes, too. */
static void drafts_go_at_the_same_time(void **state)
{
    struct fixture *fixture = *state;
    for (unsigned i = 0; i < 40; i++) {
        struct removal removals[2] = {{.contents = fixture->contents}, {.contents = fixture->contents}};
        struct replica_content_id id;
        pthread_t threads[2];
        struct over over;
        begin_over(&over, fixture);
        write_over(&over, &i, sizeof i, MIB);
        removals[0].number = begin_next(&over);
        write_over(&over, "upper", 5, 2 * MIB);
        removals[1].number = begin_next(&over);
        assert_int_equal(replica_draft_adopt(fixture->contents, removals[0].number, NULL, NULL, &id), 0);
        assert_int_equal(replica_contents_sync(fixture->contents), 0);
        for (int j = 0; j < 2; j++)
            assert_int_equal(pthread_create(&threads[j], NULL, remove_draft, &removals[j]), 0);
        for (int j = 0; j < 2; j++) {
            pthread_join(threads[j], NULL);
            assert_int_equal(removals[j].rv, 0);
        }
        expect_draft(over.draft, over.expected, over.size);
        end_over(&over);
    }
}

#ifdef __SANITIZE_THREAD__
#define DEEP 50 /* drafts on one another; it follows no more than 64 locks at a time */
#else
#define DEEP 150
#endif

/* A program wrote on while commit after commit failed, and the node was killed. However many drafts that left, and though
 * somebody else's record is damaged, they are all there. */
static void a_deep_pile_of_drafts_survives(void **state)
{
    struct fixture *fixture = *state;
    uint64_t kept[2], last;
    struct over over, other;
    begin_over(&other, fixture);
    kept[0] = replica_draft_number(other.draft);
    replica_draft_close(&other.draft);
    begin_over(&over, fixture);
    write_over(&over, "deep", 4, 5);
    for (int i = 0; i < DEEP; i++)
        begin_next(&over);
    kept[1] = replica_draft_number(over.draft);
    replica_draft_close(&over.draft);
    reopen(fixture);
    forge_record(fixture, kept[0], "damage", 6, 0);
    assert_int_equal(replica_draft_files_keep(fixture->contents, kept, 2, &last), 0);
    assert_int_equal(count_files(fixture, "draft"), 2 * (DEEP + 2));
    assert_int_equal(replica_draft_open(fixture->contents, kept[0], &other.draft), REPLICA_E_CORRUPT);
    over.draft = open_again(fixture, kept[1]);
    expect_draft(over.draft, over.expected, over.size);
    replica_draft_close(&over.draft);
    free(over.expected);
    free(other.expected);
}

/* What survives the loss of power has bytes to rest on then. */
static void a_synced_draft_rests_on_what_is_durable(void **state)
{
    struct fixture *fixture = *state;
    struct replica_draft_base base = {.kind = REPLICA_DRAFT_CONTENT, .keep = 4 * MIB};
    struct replica_draft *draft;
    base.content = ingest(fixture->contents, fixture->bytes, 4 * MIB);
    draft = begin(fixture, &base);
    assert_int_equal(replica_contents_state(fixture->contents, &base.content), REPLICA_CONTENTS_FILLED);
    assert_int_equal(replica_draft_sync(draft), 0);
    assert_int_equal(replica_contents_state(fixture->contents, &base.content), REPLICA_CONTENTS_COMPLETE);
    replica_draft_close(&draft);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        FILES(a_small_change_costs_a_chunk),
        FILES(a_truncation_to_the_first_chunk_keeps_its_bytes),
        FILES(changes_over_a_base_are_as_of_a_file),
        FILES(drafts_rest_on_drafts),
        FILES(a_draft_takes_over_what_it_rests_on),
        FILES(unused_drafts_take_no_descriptors),
        FILES(what_a_draft_rests_on_stays),
        FILES(damage_of_a_base_is_not_taken_along),
        FILES(damage_is_found_through_a_lower_draft),
        FILES(damage_is_found_when_a_short_draft_is_copied),
        FILES(a_draft_is_set_aside_with_those_below),
        FILES(a_record_that_cannot_be_is_refused),
        FILES(a_draft_goes_back_to_its_last_sync),
        FILES(what_fails_half_way_leaves_the_time),
        FILES(drafts_go_at_the_same_time),
        FILES(a_deep_pile_of_drafts_survives),
        FILES(a_synced_draft_rests_on_what_is_durable),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
