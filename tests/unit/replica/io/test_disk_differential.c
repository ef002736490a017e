/* The memory disk and the POSIX disk return the same results for the same random operations. */
#include "replica/disk_memory.h"
#include "replica_support.h"
#include "scratch_support.h"
#include "trials.h"

#include <stdio.h>

#define SEEDS      20
#define OPERATIONS 1000
#define HANDLES    6
#define SPAN       (10 * REPLICA_DISK_MEMORY_BLOCK) /* Small, so that ranges overlap. */

enum { MEMORY, POSIX, DISKS };

static const char *const PATHS[] = {"a", "b", "d", "d/a", "d/b", "d/e", "d/e/a"};
static const char *const DIRECTORIES[] = {"d", "d/e", "."};
static const char *const FILES[] = {"a", "b", "d/a", "d/b", "d/e/a"};
#define COUNT(array) (sizeof(array) / sizeof *(array))

/* One call, with all the arguments that any operation needs. */
struct call {
    unsigned operation;
    const char *path, *file_path, *other_path, *directory;
    enum replica_disk_mode mode;
    size_t handle, n;
    uint64_t offset;
    uint8_t data[SPAN];
};

struct outcome {
    int code;
    uint64_t number, links;
    uint8_t data[SPAN];
};

struct side {
    struct replica_disk *disk;
    int handles[HANDLES]; /* -1: closed */
};

/* Half of the positions are aligned to blocks. */
static uint64_t draw_position(struct support_random *random)
{
    uint64_t position = support_random_below(random, SPAN);
    return support_random_below(random, 2) ? position : position - position % REPLICA_DISK_MEMORY_BLOCK;
}

static void draw_call(struct support_random *random, struct call *call)
{
    call->operation = (unsigned)support_random_below(random, 20);
    call->path = PATHS[support_random_below(random, COUNT(PATHS))];
    call->file_path = FILES[support_random_below(random, COUNT(FILES))];
    call->other_path = FILES[support_random_below(random, COUNT(FILES))];
    call->directory = DIRECTORIES[support_random_below(random, COUNT(DIRECTORIES))];
    call->mode = (enum replica_disk_mode)support_random_below(random, REPLICA_DISK_CREATE + 1);
    call->handle = support_random_below(random, HANDLES);
    call->offset = draw_position(random);
    call->n = draw_position(random);
    call->n += call->n == 0;
    support_random_fill(random, call->data, call->n);
}

/* The order of a listing is unspecified, so the names are summed. */
static int add_name(void *context, const char *name)
{
    *(uint64_t *)context += UINT64_C(1) << (name[0] - 'a') * 8;
    return 0;
}

static int call_on_path(struct side *side, const struct call *call, struct outcome *outcome)
{
    struct replica_disk *disk = side->disk;
    int *handle = &side->handles[call->handle];
    switch (call->operation) {
    case 0:
        return disk->ops->link(disk, call->file_path, call->other_path);
    case 1:
        return disk->ops->remove(disk, call->path);
    case 2:
        return disk->ops->make_directory(disk, call->directory);
    case 3:
        return disk->ops->list(disk, call->directory, add_name, &outcome->number);
    default:
        if (*handle >= 0)
            disk->ops->close(disk, *handle);
        *handle = -1;
        return disk->ops->open(
            disk, call->operation == 4 && call->mode == REPLICA_DISK_READ ? call->directory : call->file_path,
            call->mode, handle);
    }
}

static int call_on_handle(struct side *side, const struct call *call, struct outcome *outcome)
{
    struct replica_disk *disk = side->disk;
    struct replica_disk_status status = {0};
    int file = side->handles[call->handle];
    int rv = disk->ops->status(disk, file, &status);
    outcome->number = status.size;
    outcome->links = status.links;
    if (rv != 0)
        return rv;
    switch (call->operation) {
    case 7:
        return disk->ops->resize(disk, file, call->offset);
    case 8:
    case 9:
        return disk->ops->punch(disk, file, call->offset, call->n);
    case 10:
    case 11:
    case 12:
        return disk->ops->write(disk, file, call->data, call->n, call->offset);
    case 13:
        disk->ops->write_back(disk, file, call->offset, call->n);
        disk->ops->drop_cache(disk, file);
        return 0;
    default:
        return disk->ops->read(disk, file, outcome->data, call->n, call->offset);
    }
}

/* File systems differ in what they call a hole, so only the promise of has_data is checked. */
static void check_has_data(const struct side *side, const struct call *call, const struct outcome *outcome)
{
    static const uint8_t zeros[SPAN];
    if (!side->disk->ops->has_data(side->disk, side->handles[call->handle], call->offset, call->n))
        assert_memory_equal(outcome->data, zeros, call->n);
}

static void run_call(struct side *side, const struct call *call, struct outcome *outcome)
{
    bool is_on_path = call->operation < 7 || side->handles[call->handle] < 0;
    memset(outcome, 0, sizeof *outcome);
    outcome->code = is_on_path ? call_on_path(side, call, outcome) : call_on_handle(side, call, outcome);
    if (!is_on_path && call->operation > 13 && outcome->code == 0)
        check_has_data(side, call, outcome);
}

static void run_seed(uint64_t seed)
{
    static struct call call;
    static struct outcome outcomes[DISKS];
    struct support_random random = {seed * 0x9e3779b97f4a7c15};
    struct side sides[DISKS];
    char root[SCRATCH_PATH_SIZE];
    scratch_make(root);
    memset(sides, -1, sizeof sides);
    assert_int_equal(replica_disk_memory_new(&sides[MEMORY].disk), 0);
    assert_int_equal(replica_disk_posix_open(root, &sides[POSIX].disk), 0);
    for (int i = 0; i < OPERATIONS; i++) {
        draw_call(&random, &call);
        run_call(&sides[POSIX], &call, &outcomes[POSIX]);
        if (outcomes[POSIX].code == REPLICA_E_REFUSED)
            continue; /* This file system cannot punch. */
        run_call(&sides[MEMORY], &call, &outcomes[MEMORY]);
        if (outcomes[MEMORY].code != outcomes[POSIX].code)
            fail_msg("seed %d, call %d, operation %u: %s in memory, %s on the file system", (int)seed, i,
                     call.operation, replica_error_symbol(outcomes[MEMORY].code),
                     replica_error_symbol(outcomes[POSIX].code));
        assert_int_equal(outcomes[MEMORY].number, outcomes[POSIX].number);
        assert_int_equal(outcomes[MEMORY].links, outcomes[POSIX].links);
        if (outcomes[POSIX].code == 0)
            assert_true(memcmp(outcomes[MEMORY].data, outcomes[POSIX].data, SPAN) == 0);
    }
    for (struct side *side = sides; side < sides + DISKS; side++) {
        for (size_t i = 0; i < HANDLES; i++)
            if (side->handles[i] >= 0)
                side->disk->ops->close(side->disk, side->handles[i]);
        side->disk->ops->destroy(side->disk);
    }
    scratch_remove(root);
}

static void random_operations_have_the_same_results(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= trials(SEEDS); seed++)
        run_seed(seed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(random_operations_have_the_same_results)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
