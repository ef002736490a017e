/* The inode table in the journal: saving each change, and restoring the table from the records. */
#include "fs/mount/inodes/inodes_internal.h"
#include "fs/mount/resume/records.h"

#include "replica/error.h"
#include "replica/number.h"

#include <string.h>

#define WORDS (sizeof(struct record_inode) / sizeof(uint64_t))

/* The atomic fields are apart, because restoring them needs no barrier. */
#define INODE_FIELDS(X)                                                                                      \
    X(kind, inode->found.kind)                                                                               \
    X(links, inode->found.links)                                                                             \
    X(uid, inode->found.uid)                                                                                 \
    X(gid, inode->found.gid)                                                                                 \
    X(mode, inode->found.mode)                                                                               \
    X(size, inode->found.size)                                                                               \
    X(bytes, inode->found.bytes)                                                                             \
    X(mtime_ns, inode->found.mtime_ns)                                                                       \
    X(xattrs, inode->found.xattrs)                                                                           \
    X(object, inode->found.object)                                                                           \
    X(major, inode->found.major)                                                                             \
    X(minor, inode->found.minor)                                                                             \
    X(lock_key, inode->lock_key)                                                                             \
    X(bytes_before, inode->bytes_before)                                                                     \
    X(atime_ns, inode->atime_ns)                                                                             \
    X(reloaded_ns, inode->reloaded_ns)                                                                       \
    X(reloaded_from_ns, inode->reloaded_from_ns)

/* Saving */

static uint16_t saved_flags(const struct mount_inode *inode)
{
    const bool number_is_id =
        inode->found.kind == REPLICA_KIND_DIRECTORY && inode->found.identity == inode->number;
    return (uint16_t)((inode->found.has_acl ? RECORD_HAS_ACL : 0) |
                      (inode->found.gives_acl ? RECORD_GIVES_ACL : 0) |
                      (inode->found.draft ? RECORD_IS_DRAFT : 0) |
                      (inode->is_mtime_moving ? RECORD_IS_MTIME_MOVING : 0) |
                      (inode->pages != PAGES_CURRENT ? RECORD_HAS_OLD_PAGES : 0) |
                      (inode->is_set_aside ? RECORD_IS_SET_ASIDE : 0) |
                      (inode->has_switched ? RECORD_HAS_SWITCHED : 0) |
                      (inode->is_misplaced ? RECORD_IS_MISPLACED : 0) |
                      (number_is_id ? RECORD_NUMBER_IS_ID : 0) |
                      (inode->is_retained ? RECORD_IS_RETAINED : 0) |
                      (inode->save.outcome == REPLICA_SAVE_FINISHED ? RECORD_IS_FINISHED : 0) |
                      (inode->save.outcome == REPLICA_SAVE_LOG ? RECORD_IS_LOG : 0) |
                      (inode->newest_of != NULL ? RECORD_IS_NEWEST : 0));
}

static struct record_inode encode_inode(const struct mount_inode *inode)
{
    struct record_inode record = {.number = inode->number,
                                  .standing = (uint8_t)inode->standing,
                                  .flags = saved_flags(inode),
                                  .ctime_ns = inode->ctime_ns,
                                  .object_id = inode->found.object_id};
    INODE_FIELDS(RECORD_SAVE)
    return record;
}

/* Each step is a bijection, so two records that differ in one word never have the same hash. */
static uint64_t hash_record(const struct record_inode *record, size_t size)
{
    uint64_t hash = size, word;
    for (size_t at = 0; at < size; at += sizeof word) {
        memcpy(&word, (const char *)record + at, sizeof word);
        hash = (hash ^ word) * 0x9e3779b97f4a7c15u;
        hash ^= hash >> 32;
    }
    return hash;
}

void mount_inodes_saved_update(struct mount_inodes *inodes, struct mount_inode *inode)
{
    const union {
        struct record_inode record;
        uint64_t words[WORDS];
    } saved = {.record = encode_inode(inode)};
    size_t n = WORDS;
    uint64_t hash;
    while (n > 1 && saved.words[n - 1] == 0)
        n--;
    hash = hash_record(&saved.record, n * sizeof(uint64_t));
    if (hash != inode->saved_hash)
        mount_journal_append(&inodes->journal, RECORD_INODE, &saved, n * sizeof(uint64_t), NULL, 0);
    inode->saved_hash = hash;
}

void mount_inodes_saved_counts(struct mount_inodes *inodes, const struct mount_inode *inode)
{
    const struct record_lookups record = {.inode = inode->number, .lookups = inode->lookups};
    const struct record_save_order order = {.number = inode->save.number, .locked_at = inode->save.locked_at};
    const bool has_order = order.number != 0 || order.locked_at != 0;

    mount_journal_append(&inodes->journal, RECORD_LOOKUPS, &record, sizeof record, &order,
                         has_order ? sizeof order : 0);
}

void inodes_saved_name(struct mount_inodes *inodes, const struct mount_name *name, bool exists)
{
    const struct record_name record = {.parent = name->parent->number,
                                       .inode = exists ? name->inode->number : 0};
    mount_journal_append(&inodes->journal, RECORD_NAME, &record, sizeof record, name->text, name->size);
}

void inodes_saved_reload(struct mount_inodes *inodes, const struct mount_reloaded *reload)
{
    const struct record_reload record = {.apply_seq = reload->apply_seq, .at_ns = reload->at_ns};
    mount_journal_append(&inodes->journal, RECORD_RELOAD, &record, sizeof record, NULL, 0);
}

/* Saves the inode unless this rewrite has already done so. */
static void save_once(struct mount_inodes *inodes, struct mount_inode *inode)
{
    if (inode->saved_parity == inodes->saved_parity)
        return;
    inode->saved_parity = inodes->saved_parity;
    inode->saved_hash = 0;
    mount_inodes_saved_update(inodes, inode);
    mount_inodes_saved_counts(inodes, inode);
}

void mount_inodes_saved_write_all(struct mount_inodes *inodes)
{
    inodes->saved_parity = !inodes->saved_parity;
    for (size_t i = 0; i < inodes->reloads_n; i++)
        inodes_saved_reload(inodes, &inodes->reloads[i]);
    save_once(inodes, &inodes->root);
    for (size_t i = 0; i < inodes->buckets; i++)
        for (struct mount_inode *inode = inodes->numbers[i]; inode != NULL; inode = inode->next) {
            save_once(inodes, inode);
            for (const struct mount_name *name = inode->names; name != NULL; name = name->next_of_inode) {
                save_once(inodes, name->parent);
                inodes_saved_name(inodes, name, true);
            }
        }
    inodes_missing_write_all(inodes);
}

/* Restoring */

static enum replica_save_outcome decode_outcome(uint16_t flags)
{
    if (flags & RECORD_IS_LOG)
        return REPLICA_SAVE_LOG;
    return flags & RECORD_IS_FINISHED ? REPLICA_SAVE_FINISHED : REPLICA_SAVE_PENDING;
}

static void decode_inode(struct record_inode record, struct mount_inode *inode)
{
    inode->found = (struct mount_found){.data_bytes = record.size,
                                        .number = record.number,
                                        .object_id = record.object_id,
                                        .has_acl = record.flags & RECORD_HAS_ACL,
                                        .gives_acl = record.flags & RECORD_GIVES_ACL,
                                        .draft = record.flags & RECORD_IS_DRAFT};
    if (record.flags & RECORD_NUMBER_IS_ID)
        inode->found.identity = record.number;
    atomic_init(&inode->standing, record.standing);
    atomic_init(&inode->ctime_ns, record.ctime_ns);
    atomic_init(&inode->is_misplaced, record.flags & RECORD_IS_MISPLACED);
    inode->restored_flags = record.flags;
    inode->is_mtime_moving = record.flags & RECORD_IS_MTIME_MOVING;
    inode->is_set_aside = record.flags & RECORD_IS_SET_ASIDE;
    inode->has_switched = record.flags & RECORD_HAS_SWITCHED;
    inode->pages = record.flags & RECORD_HAS_OLD_PAGES ? PAGES_OLD : PAGES_CURRENT;
    inode->paged.evictions = UINT64_MAX;
    inode->save.outcome = (uint8_t)decode_outcome(record.flags);
    INODE_FIELDS(RECORD_RESTORE)
}

static struct mount_inode *add_restored(struct mount_inodes *inodes, uint64_t number,
                                        struct replica_buffer *held)
{
    struct mount_inode *inode = inodes_memory_take(&inodes->memory, sizeof *inode);
    if (inode == NULL)
        return NULL;
    *inode = (struct mount_inode){.number = number, .users = 1};
    inodes_tables_grow(inodes);
    inodes_tables_place(inodes, inode);
    inodes->n++;
    return replica_buffer_append(held, &inode, sizeof(struct mount_inode *)) == 0 ? inode : NULL;
}

static int restore_inode(struct mount_inodes *inodes, const struct mount_record *from,
                         struct replica_buffer *held)
{
    struct record_inode record = {0};
    struct mount_inode *inode;
    if (from->size > sizeof record || from->size % sizeof(uint64_t) != 0)
        return REPLICA_E_CORRUPT;
    memcpy(&record, from->body, from->size);
    if (record.number == 0 || record.kind < REPLICA_KIND_FILE || record.kind > REPLICA_KIND_BLOCK_DEVICE ||
        record.standing > MOUNT_STALE || record.mode > 07777)
        return REPLICA_E_CORRUPT;
    if (record.kind == REPLICA_KIND_DIRECTORY ? record.object != 0 || record.flags & RECORD_IS_DRAFT
                                              : record.number == MOUNT_ROOT)
        return REPLICA_E_CORRUPT;
    inode = inodes_tables_find_number(inodes, record.number);
    if (inode == NULL && (inode = add_restored(inodes, record.number, held)) == NULL)
        return REPLICA_E_NOMEM;
    inodes_tables_remove_draft(inodes, inode);
    inodes_tables_remove_object(inodes, inode);
    decode_inode(record, inode);
    inode->saved_hash = hash_record(&record, from->size);
    inodes_tables_add_draft(inodes, inode);
    inodes_tables_add_object(inodes, inode);
    if (inodes->lock_keys < inode->lock_key)
        inodes->lock_keys = inode->lock_key;
    return 0;
}

static int restore_lookups(struct mount_inodes *inodes, struct mount_record *from)
{
    struct record_lookups record;
    struct mount_inode *inode;
    if (!mount_journal_shift(from, &record, sizeof record) ||
        (inode = inodes_tables_find_number(inodes, record.inode)) == NULL)
        return REPLICA_E_CORRUPT;
    inode->lookups = record.lookups;

    struct record_save_order order = {0};
    (void)mount_journal_shift(from, &order, sizeof order);
    inode->save.number = order.number;
    inode->save.locked_at = order.locked_at;
    inodes->saves_begun = replica_max(inodes->saves_begun, replica_max(order.number, order.locked_at));
    return from->size == 0 ? 0 : inodes_missing_restore(inodes, inode, from);
}

static int restore_name(struct mount_inodes *inodes, struct mount_record *from)
{
    struct mount_inode *parent, *inode;
    struct record_name record;
    struct mount_name *name;
    if (!mount_journal_shift(from, &record, sizeof record) || from->size == 0 ||
        from->size > REPLICA_NAME_MAX || memchr(from->body, '/', from->size) != NULL ||
        memchr(from->body, '\0', from->size) != NULL ||
        (parent = inodes_tables_find_number(inodes, record.parent)) == NULL)
        return REPLICA_E_CORRUPT;
    if (record.inode == 0) { /* A name is always removed before it is added again. */
        name = inodes_tables_find_name(inodes, parent, (const char *)from->body, from->size);
        if (name != NULL)
            inodes_drop_name(inodes, name);
        return 0;
    }
    inode = inodes_tables_find_number(inodes, record.inode);
    if (inode == NULL || inode == &inodes->root)
        return REPLICA_E_CORRUPT;
    return inodes_add_name(inodes, parent, (const char *)from->body, from->size, inode);
}

static int restore_reload(struct mount_inodes *inodes, struct mount_record *from)
{
    struct record_reload record;
    if (!mount_journal_shift(from, &record, sizeof record))
        return REPLICA_E_CORRUPT;
    inodes_ctime_add_reload(inodes,
                            &(struct mount_reloaded){.apply_seq = record.apply_seq, .at_ns = record.at_ns});
    return 0;
}

void mount_inodes_saved_prefetch(struct mount_inodes *inodes, struct mount_record record)
{
    struct record_name name;
    uint64_t number;
    _Static_assert(offsetof(struct record_inode, number) == 0, "an inode's record begins with its number");
    if (record.kind == RECORD_INODE && mount_journal_shift(&record, &number, sizeof number))
        __builtin_prefetch(inodes_tables_number_bucket(inodes, number));
    else if (record.kind == RECORD_NAME && mount_journal_shift(&record, &name, sizeof name))
        __builtin_prefetch(
            inodes_tables_name_bucket(inodes, name.parent, (const char *)record.body, record.size));
}

int mount_inodes_saved_restore(struct mount_inodes *inodes, struct mount_record *record,
                               struct replica_buffer *held)
{
    switch (record->kind) {
    case RECORD_INODE:
        return restore_inode(inodes, record, held);
    case RECORD_LOOKUPS:
        return restore_lookups(inodes, record);
    case RECORD_NAME:
        return restore_name(inodes, record);
    default:
        return restore_reload(inodes, record);
    }
}

/* The elders of a lineage are the open inodes that share the lock key of its newest inode. */
static void restore_lineage(struct mount_inodes *inodes, struct mount_inode *newest,
                            struct mount_inode *const *open, size_t open_n)
{
    for (size_t i = 0; i < open_n; i++)
        if (open[i] != newest && open[i]->lock_key == newest->lock_key && open[i]->elder_of == NULL)
            inodes_lineage_join(inodes, newest->newest_of, open[i], newest);
}

void mount_inodes_saved_release(struct mount_inodes *inodes, struct replica_buffer *held)
{
    struct mount_inode **all = (void *)held->data;
    const size_t n = held->size / sizeof(struct mount_inode *);
    size_t open_n = 0;
    for (size_t i = 0; i < n; i++) { /* The open inodes move to the front. */
        struct mount_inode *inode = all[i];
        inode->has_switched &= inode->opens > 0;
        if (inode->opens == 0)
            continue;
        all[i] = all[open_n];
        all[open_n++] = inode;
    }
    for (size_t i = 0; i < n; i++) {
        if (all[i]->restored_flags & RECORD_IS_NEWEST)
            restore_lineage(inodes, all[i], all, open_n);
        if (all[i]->restored_flags & RECORD_IS_RETAINED)
            mount_inodes_ctime_retain(inodes, all[i]);
        if (--all[i]->users == 0 && all[i]->lookups == 0)
            inodes_free_if_unused(inodes, all[i]);
    }
    replica_buffer_clear(held);
}
