/* The first pass of a check reads nothing, and takes every op for a new entry. Only if that does not fit, a second pass
 * reads what each op replaces. */
#include "replica/quota.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/number.h"
#include "replica/tag.h"

#include <assert.h>

/* A '#' stands for a hexadecimal digit. The match is strict, so that a directory of a user is not taken for one. */
static const char ASIDE_PATTERN[] = "lost+found-########T######Z-########";
#define ASIDE_SIZE (sizeof ASIDE_PATTERN - 1)

static bool is_aside_name(const char *text)
{
    for (size_t i = 0; i < ASIDE_SIZE; i++) {
        const bool is_digit = (text[i] >= '0' && text[i] <= '9') || (text[i] >= 'a' && text[i] <= 'f');
        if (ASIDE_PATTERN[i] == '#' ? !is_digit : text[i] != ASIDE_PATTERN[i])
            return false;
    }
    return true;
}

bool replica_quota_is_set_aside(const struct replica_target_name *name)
{
    const struct replica_path path = name->path;
    size_t start = 0;

    if (name->target != REPLICA_TARGET_PATH || REPLICA_MUTANT(QUOTA_COUNTS_ASIDE))
        return false;

    for (size_t end = 0; end <= path.size; end++) {
        if (end < path.size && path.text[end] != '/')
            continue;
        if (end - start == ASIDE_SIZE && is_aside_name(path.text + start))
            return true;
        start = end + 1;
    }
    return false;
}

uint64_t replica_quota_of_entry(const struct replica_target_name *name, const struct replica_entry *entry)
{
    const bool is_root = name->target == REPLICA_TARGET_PATH && name->path.size == 0;
    if (is_root || replica_tag_is_target(name))
        return 0;

    /* Otherwise the remains of a killed job would take the space that its retry needs. */
    if (replica_quota_is_set_aside(name))
        return 0;

    const uint64_t usage = replica_quota_of_size(entry->kind == REPLICA_KIND_FILE ? entry->size : 0);

    /* With its first name, an object uses as much as a file that has never had another name. */
    if (name->target == REPLICA_TARGET_OBJECT)
        return usage - REPLICA_QUOTA_ENTRY_MIN;
    return usage;
}

uint64_t replica_quota_usage(const struct replica_volume *volume)
{
    const uint64_t usage = replica_volume_state(volume)->totals.usage;

    /* Removals can take an estimate below zero. */
    if (usage > INT64_MAX && replica_volume_state(volume)->totals.is_uncounted)
        return 0;
    return replica_min(usage, REPLICA_QUOTA_MAX);
}

static int add_op(struct replica_quota_check *check, const struct replica_volume *volume,
                  const struct replica_op *op, size_t *reads)
{
    const struct replica_target_name name = {.target = op->target, .path = op->path, .object = op->object};
    const uint64_t written = op->tombstone ? 0 : replica_quota_of_entry(&name, &op->entry);
    uint64_t replaced = 0;

    if (check->is_exact) {
        const int rv =
            replica_quota_of_target(replica_volume_map(volume), &name, check->seq, reads, &replaced);
        if (rv != 0)
            return rv;
    }

    /* The list comes from a peer, and its sizes may add up to anything. */
    if (written > REPLICA_QUOTA_MAX || replaced > REPLICA_QUOTA_MAX ||
        __builtin_add_overflow(check->growth, (int64_t)written - (int64_t)replaced, &check->growth))
        return REPLICA_E_MALFORMED;
    return 0;
}

/* Returns AGAIN until it has reached the end of the list. */
static int add_ops(struct replica_quota_check *check, const struct replica_volume *volume,
                   const uint8_t *list, size_t n, size_t max, size_t *reads)
{
    struct replica_pack_reader reader;
    assert(check->offset <= n); /* It is the list of the earlier calls. */

    replica_pack_reader_init(&reader, list, n);
    reader.offset = check->offset;
    for (size_t i = 0; i < max && reader.offset < n; i++) {
        struct replica_op op;
        int rv = replica_op_read(&reader, &op);
        if (rv == 0)
            rv = add_op(check, volume, &op, reads);
        if (rv != 0)
            return rv;
    }

    check->offset = reader.offset;
    return check->offset < n ? REPLICA_E_AGAIN : 0;
}

static bool fits(uint64_t usage, int64_t growth, uint64_t quota)
{
    /* A quota can be lowered, and concurrent commits can overshoot it. Users must still be able to get back under it. */
    if (growth <= 0)
        return !REPLICA_MUTANT(QUOTA_REFUSES_SHRINKING) || usage <= quota;
    return usage <= quota && (uint64_t)growth <= quota - usage;
}

int replica_quota_check(struct replica_quota_check *check, const struct replica_volume *volume,
                        uint64_t quota, bool is_current, const uint8_t *list, size_t n, size_t max,
                        size_t *reads)
{
    assert(quota > 0);

    const int rv = add_ops(check, volume, list, n, max, reads);
    if (rv != 0)
        return rv;
    if (check->is_exact)
        return fits(check->usage, check->growth, quota) ? 0 : REPLICA_E_QUOTA;

    /* A list that only removes passes in any state, so it need not wait for earlier commits. */
    if (check->growth > 0 && !is_current)
        return REPLICA_E_BUSY;

    const uint64_t usage = replica_quota_usage(volume);
    if (fits(usage, check->growth, quota))
        return 0;

    *check = (struct replica_quota_check){
        .is_exact = true, .seq = replica_volume_state(volume)->applied_seq, .usage = usage};
    return REPLICA_E_AGAIN;
}
