/* The first pass takes every op for a new entry, and reads only the counts of directories. If that is too
 * many, a second one reads each target, to learn what was there before. */
#include "replica/limit.h"

#include "metadata/catalog/catalog.h"
#include "metadata/map/map.h"
#include "metadata/volume/volume.h"
#include "replica/error.h"

#include <assert.h>

bool replica_limit_may_exceed(const struct replica_limits *limits, const struct replica_volume *volume,
                              uint64_t op_count)
{
    uint64_t inodes = replica_volume_state(volume)->totals.inodes;
    /* A directory can have more names than the volume has inodes, if files have several names. So this bound
     * for directories is a rough one: it doubles the number of inodes and ops. */
    return (limits->inodes_max > 0 && inodes + op_count > limits->inodes_max) ||
           (limits->children_max > 0 && 2 * (inodes + op_count) > limits->children_max);
}

struct checking {
    struct replica_limit_check *check;
    const struct replica_limits *limits;
    const struct replica_volume *volume;
    size_t *reads;
};

/* Whether a directory can hold what one proposal adds to it. */
static int check_children(void *context, struct replica_path dir, int64_t change)
{
    const struct checking *checking = context;
    uint64_t n;
    int rv;
    if (change <= 0 || checking->limits->children_max == 0)
        return 0;
    rv = replica_map_children(replica_volume_map(checking->volume), dir,
                              replica_volume_state(checking->volume)->applied_seq, &n);
    *checking->reads += 1;
    if (rv != 0)
        return rv;
    return n + (uint64_t)change > checking->limits->children_max ? REPLICA_E_LIMIT : 0;
}

static int check_op(struct checking *checking, const struct replica_op *op)
{
    const struct replica_volume *volume = checking->volume;
    struct replica_target_name name = {.target = op->target, .path = op->path, .object = op->object};
    struct replica_version before;
    bool was, is = !op->tombstone;
    int rv;
    replica_version_init(&before);
    rv = REPLICA_E_NOTFOUND;
    if (checking->check->exact) {
        rv = replica_map_get(replica_volume_map(volume), &name, replica_volume_state(volume)->applied_seq,
                             &before);
        *checking->reads += 1;
    }
    was = rv == 0 && !before.tombstone;
    if (rv == REPLICA_E_NOTFOUND)
        rv = 0;
    if (rv == 0) {
        checking->check->inodes +=
            (is && op->entry.kind != REPLICA_KIND_LINK) - (was && before.entry.kind != REPLICA_KIND_LINK);
        if (op->target == REPLICA_TARGET_PATH && op->path.size > 0)
            rv = map_apply_run_add(&checking->check->run, op->path, is - was, check_children, checking);
    }
    replica_version_close(&before);
    return rv;
}

/* The entries of the catalog do not count towards the limit. */
static int check_inodes(const struct replica_volume *volume, uint64_t added, uint64_t inodes_max,
                        size_t *reads)
{
    const uint64_t inodes = replica_volume_state(volume)->totals.inodes + added;
    uint64_t of_catalog = 0;
    const int rv = inodes > inodes_max ? bookkeeping_count_entries(volume, reads, &of_catalog) : 0;
    return rv == 0 && inodes > inodes_max + of_catalog ? REPLICA_E_LIMIT : rv;
}

static int check_some(struct replica_limit_check *check, const struct replica_limits *limits,
                      const struct replica_volume *volume, const uint8_t *list, size_t n, size_t max,
                      size_t *reads)
{
    struct checking checking = {check, limits, volume, reads};
    struct replica_pack_reader reader;
    int rv = 0;
    assert(check->offset <= n); /* it is the list of the calls before */
    replica_pack_reader_init(&reader, list, n);
    reader.offset = check->offset;
    for (size_t i = 0; i < max && reader.offset < reader.size && rv == 0; i++) {
        struct replica_op op;
        rv = replica_op_read(&reader, &op);
        if (rv == 0)
            rv = check_op(&checking, &op);
    }
    if (rv != 0)
        return rv;
    check->offset = reader.offset;
    if (reader.offset < reader.size)
        return REPLICA_E_AGAIN;
    rv = map_apply_run_end(&check->run, check_children, &checking);
    if (rv == 0 && limits->inodes_max > 0 && check->inodes > 0)
        rv = check_inodes(volume, (uint64_t)check->inodes, limits->inodes_max, reads);
    return rv;
}

int replica_limit_check(struct replica_limit_check *check, const struct replica_limits *limits,
                        const struct replica_volume *volume, const uint8_t *list, size_t n, size_t max,
                        size_t *reads)
{
    int rv = check_some(check, limits, volume, list, n, max, reads);
    if (rv != REPLICA_E_LIMIT || check->exact)
        return rv;
    *check = (struct replica_limit_check){.exact = true}; /* from the beginning, name by name */
    return REPLICA_E_AGAIN;
}
