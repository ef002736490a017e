#include "fs/mount/inodes/inodes_missing.h"

#include "fs/mount/inodes/inodes_internal.h"
#include "fs/mount/resume/records.h"
#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define RECORDS_MAX 65536 /* some 6 MiB; further names are not cached until records expire */
/* The kernel's time starts only when the program wakes up after the reply, which a throttled program may do much later. */
#define KEPT_NS (10 * MOUNT_MISSING_VALID_S * 1000000000LL)

struct missing {
    struct replica_slot slot; /* Its hash is the record's number. */
    struct replica_link link;
    uint64_t parent;
    int64_t granted_ns;
    size_t size;
    char text[];
};

/* Like the kernel's timeouts, this clock stops while the machine is suspended. */
static int64_t read_clock_ns(void)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000000000LL + now.tv_nsec;
}

static uint64_t number_of(uint64_t parent, struct replica_path name)
{
    return replica_table_hash(parent, name.text, name.size);
}

static struct missing *find_number(const struct mount_inodes *inodes, uint64_t number)
{
    return REPLICA_ITEM(replica_table_match(&inodes->missing.table, NULL, number), struct missing, slot);
}

static struct missing *find_name(const struct mount_inodes *inodes, uint64_t parent, struct replica_path name)
{
    struct missing *missing = find_number(inodes, number_of(parent, name));

    if (missing == NULL || missing->parent != parent ||
        replica_bytes_compare(missing->text, missing->size, name.text, name.size) != 0)
        return NULL;
    return missing;
}

/* A directory that the kernel has forgotten has no cached names, so the next node need not know them. */
static void save_record(struct mount_inodes *inodes, const struct missing *missing, int64_t granted_ns)
{
    const struct mount_inode *parent = inodes_tables_find_number(inodes, missing->parent);
    if (parent == NULL)
        return;

    const struct record_missing record = {.directory = {parent->number, parent->lookups},
                                          .granted_ns = granted_ns};
    mount_journal_append(&inodes->journal, RECORD_LOOKUPS, &record, sizeof record, missing->text,
                         missing->size);
}

static void free_record(struct mount_inodes *inodes, struct missing *missing)
{
    replica_table_remove(&inodes->missing.table, &missing->slot);
    replica_list_remove(&inodes->missing.by_age, &missing->link);
    free(missing);
}

static void end_record(struct mount_inodes *inodes, struct missing *missing)
{
    save_record(inodes, missing, 0 /* it has ended */);
    free_record(inodes, missing);
}

static void free_expired(struct mount_inodes *inodes, int64_t now_ns)
{
    REPLICA_LIST_EACH (struct missing, missing, &inodes->missing.by_age, link) {
        if (missing->granted_ns > now_ns - KEPT_NS)
            return;
        free_record(inodes, missing);
    }
}

/* Returns NULL if there is no memory, or if another name has the same number. */
static struct missing *put_record(struct mount_inodes *inodes, uint64_t parent, struct replica_path name,
                                  int64_t granted_ns)
{
    const uint64_t number = number_of(parent, name);
    struct missing *missing = find_name(inodes, parent, name);
    assert(name.size <= REPLICA_NAME_MAX);

    if (missing == NULL) {
        if (find_number(inodes, number) != NULL || (missing = malloc(sizeof *missing + name.size)) == NULL)
            return NULL;
        *missing = (struct missing){.parent = parent, .size = name.size};
        memcpy(missing->text, name.text, name.size);
        if (replica_table_add(&inodes->missing.table, &missing->slot, number) != 0) {
            free(missing);
            return NULL;
        }
    }

    missing->granted_ns = granted_ns;
    replica_list_remove(&inodes->missing.by_age, &missing->link);
    replica_list_append(&inodes->missing.by_age, &missing->link);
    return missing;
}

bool mount_inodes_missing_add(struct mount_inodes *inodes, const struct mount_inode *parent, const char *text)
{
    const struct replica_path name = {text, strlen(text)};
    const int64_t now_ns = read_clock_ns();
    assert(node_lock_is_held(&inodes->lock));

    free_expired(inodes, now_ns);
    if (inodes->missing.table.n >= RECORDS_MAX && find_name(inodes, parent->number, name) == NULL)
        return false;

    const struct missing *missing = put_record(inodes, parent->number, name, now_ns);
    if (missing == NULL)
        return false;
    save_record(inodes, missing, now_ns);
    return true;
}

bool mount_inodes_missing_find(struct mount_inodes *inodes, uint64_t number,
                               struct mount_missing_entry *ret_name)
{
    pthread_mutex_lock(&inodes->lock);
    const struct missing *missing = find_number(inodes, number);
    if (missing != NULL) {
        *ret_name = (struct mount_missing_entry){
            .number = number, .granted_ns = missing->granted_ns, .name.parent = missing->parent};
        memcpy(ret_name->name.text, missing->text, missing->size);
    }
    pthread_mutex_unlock(&inodes->lock);
    return missing != NULL;
}

void mount_inodes_missing_note_drop(struct mount_inodes *inodes, const struct mount_missing_entry *name)
{
    pthread_mutex_lock(&inodes->lock);
    struct missing *missing = find_number(inodes, name->number);
    if (missing != NULL && missing->granted_ns == name->granted_ns)
        end_record(inodes, missing);
    pthread_mutex_unlock(&inodes->lock);
}

void mount_inodes_missing_note_creation(struct mount_inodes *inodes, const struct mount_inode *parent,
                                        const char *name)
{
    pthread_mutex_lock(&inodes->lock);
    struct missing *missing = find_name(inodes, parent->number, (struct replica_path){name, strlen(name)});
    if (missing != NULL)
        end_record(inodes, missing);
    pthread_mutex_unlock(&inodes->lock);
}

void inodes_missing_list_one(const struct mount_inodes *inodes, const struct mount_inode *parent,
                             struct replica_path name, struct replica_buffer *numbers)
{
    const struct missing *missing = find_name(inodes, parent->number, name);

    if (missing != NULL)
        (void)replica_buffer_append(numbers, &missing->slot.hash, sizeof missing->slot.hash);
}

void inodes_missing_list_all(const struct mount_inodes *inodes, struct replica_buffer *numbers)
{
    REPLICA_LIST_EACH (const struct missing, missing, &inodes->missing.by_age, link)
        (void)replica_buffer_append(numbers, &missing->slot.hash, sizeof missing->slot.hash);
}

void inodes_missing_write_all(struct mount_inodes *inodes)
{
    REPLICA_LIST_EACH (const struct missing, missing, &inodes->missing.by_age, link)
        save_record(inodes, missing, missing->granted_ns);
}

int inodes_missing_restore(struct mount_inodes *inodes, const struct mount_inode *parent,
                           struct mount_record *from)
{
    int64_t granted_ns;
    if (!mount_journal_shift(from, &granted_ns, sizeof granted_ns) || from->size == 0 ||
        from->size > REPLICA_NAME_MAX || memchr(from->body, '/', from->size) != NULL ||
        memchr(from->body, '\0', from->size) != NULL)
        return REPLICA_E_CORRUPT;
    const struct replica_path name = {(const char *)from->body, from->size};

    if (granted_ns != 0 && granted_ns > read_clock_ns() - KEPT_NS)
        return put_record(inodes, parent->number, name, granted_ns) == NULL ? REPLICA_E_NOMEM : 0;

    struct missing *missing = find_name(inodes, parent->number, name);
    if (missing != NULL)
        free_record(inodes, missing);
    return 0;
}

void inodes_missing_close(struct mount_inodes *inodes)
{
    REPLICA_LIST_EACH (struct missing, missing, &inodes->missing.by_age, link)
        free_record(inodes, missing);
    replica_table_close(&inodes->missing.table);
}
