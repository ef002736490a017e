/* The tables by which inodes and names are found. */
#include "fs/mount/inodes/inodes_internal.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define BUCKETS_FIRST 1024
#define HUGE_BUCKETS  (1 << 19) /* 4 MiB, which contain an aligned huge page */
#define AHEAD_BUCKETS 32        /* about as many objects as a core can fetch at once */
#define LOAD_MAX      2         /* inodes or names a bucket, before there are twice as many */

int mount_inodes_init(struct mount_inodes *inodes)
{
    memset(inodes, 0, sizeof *inodes);
    pthread_mutex_init(&inodes->lock, NULL);
    replica_buffer_init(&inodes->outdated);
    inodes->buckets = BUCKETS_FIRST;
    inodes->numbers = calloc(inodes->buckets, sizeof(struct mount_inode *));
    inodes->names = calloc(inodes->buckets, sizeof(struct mount_name *));
    inodes->drafts = calloc(inodes->buckets, sizeof(struct mount_inode *));
    inodes->objects = calloc(inodes->buckets, sizeof(struct mount_inode *));
    inodes->root = (struct mount_inode){.number = MOUNT_ROOT, .users = 1};
    inodes->root.found.kind = REPLICA_KIND_DIRECTORY;
    mount_inodes_ctime_touch(inodes, &inodes->root);
    return inodes->numbers == NULL || inodes->names == NULL || inodes->drafts == NULL ||
                   inodes->objects == NULL
               ? REPLICA_E_NOMEM
               : 0;
}

struct mount_inode **inodes_tables_number_bucket(struct mount_inodes *inodes, uint64_t number)
{
    return &inodes->numbers[number & (inodes->buckets - 1)];
}

struct mount_inode *inodes_tables_find_number(struct mount_inodes *inodes, uint64_t number)
{
    struct mount_inode *inode = *inodes_tables_number_bucket(inodes, number);
    if (number == MOUNT_ROOT)
        return &inodes->root;
    while (inode != NULL && inode->number != number)
        inode = inode->next;
    return inode;
}

struct mount_name **inodes_tables_name_bucket(struct mount_inodes *inodes, uint64_t parent, const char *name,
                                              size_t n)
{
    uint64_t hash = 0xcbf29ce484222325u ^ parent; /* FNV-1a; numbers are hashes already */
    for (size_t i = 0; i < n; i++)
        hash = (hash ^ (uint8_t)name[i]) * 0x100000001b3u;
    return &inodes->names[(hash ^ hash >> 32) & (inodes->buckets - 1)];
}

struct mount_name *inodes_tables_find_name(struct mount_inodes *inodes, const struct mount_inode *parent,
                                           const char *text, size_t n)
{
    struct mount_name *name = *inodes_tables_name_bucket(inodes, parent->number, text, n);
    while (name != NULL && (name->parent != parent || name->size != n || memcmp(name->text, text, n) != 0))
        name = name->next;
    return name;
}

struct mount_inode **inodes_tables_draft_bucket(struct mount_inodes *inodes, uint64_t bytes)
{
    return &inodes->drafts[bytes >> 1 & (inodes->buckets - 1)]; /* the last bit is always set */
}

void inodes_tables_add_draft(struct mount_inodes *inodes, struct mount_inode *inode)
{
    struct mount_inode **bucket = inodes_tables_draft_bucket(inodes, inode->found.bytes);
    if (!inode->found.draft)
        return;
    inode->next_draft = *bucket;
    *bucket = inode;
}

void inodes_tables_remove_draft(struct mount_inodes *inodes, struct mount_inode *inode)
{
    struct mount_inode **at = inodes_tables_draft_bucket(inodes, inode->found.bytes);
    if (!inode->found.draft)
        return;
    while (*at != inode)
        at = &(*at)->next_draft;
    *at = inode->next_draft;
}

struct mount_inode **inodes_tables_object_bucket(struct mount_inodes *inodes, uint64_t object)
{
    return &inodes->objects[object >> 1 & (inodes->buckets - 1)]; /* the last bit is always set */
}

void inodes_tables_add_object(struct mount_inodes *inodes, struct mount_inode *inode)
{
    struct mount_inode **bucket = inodes_tables_object_bucket(inodes, inode->found.object);
    if (inode->found.object == 0)
        return;
    inode->next_object = *bucket;
    *bucket = inode;
}

void inodes_tables_remove_object(struct mount_inodes *inodes, struct mount_inode *inode)
{
    struct mount_inode **at = inodes_tables_object_bucket(inodes, inode->found.object);
    if (inode->found.object == 0)
        return;
    while (*at != inode)
        at = &(*at)->next_object;
    *at = inode->next_object;
}

void inodes_tables_place(struct mount_inodes *inodes, struct mount_inode *inode)
{
    struct mount_inode **bucket = inodes_tables_number_bucket(inodes, inode->number);
    assert(inode->number > MOUNT_ROOT); /* the root is in no table, and 0 means none to the kernel */
    inode->next = *bucket;
    *bucket = inode;
}

void inodes_tables_place_name(struct mount_inodes *inodes, struct mount_name *name)
{
    struct mount_name **bucket =
        inodes_tables_name_bucket(inodes, name->parent->number, name->text, name->size);
    name->next = *bucket;
    *bucket = name;
}

void inodes_tables_prefetch(const struct mount_inodes *inodes, size_t bucket)
{
    const size_t ahead = bucket + AHEAD_BUCKETS;
    if (ahead >= inodes->buckets || inodes->names == NULL || inodes->numbers == NULL)
        return;
    if (inodes->names[ahead] != NULL)
        __builtin_prefetch(inodes->names[ahead]);
    if (inodes->numbers[ahead] != NULL) {
        __builtin_prefetch(inodes->numbers[ahead]);
        __builtin_prefetch(&inodes->numbers[ahead]->file);
    }
}

/* Without memory the tables stay as they are, and finding takes longer. */
static void resize(struct mount_inodes *inodes, size_t buckets)
{
    struct mount_inodes old = *inodes;
    assert(node_lock_is_held(&inodes->lock));
    assert(buckets > 0 && (buckets & (buckets - 1)) == 0);
    inodes->numbers = calloc(buckets, sizeof(struct mount_inode *));
    inodes->names = calloc(buckets, sizeof(struct mount_name *));
    inodes->drafts = calloc(buckets, sizeof(struct mount_inode *));
    inodes->objects = calloc(buckets, sizeof(struct mount_inode *));
    if (inodes->numbers == NULL || inodes->names == NULL || inodes->drafts == NULL ||
        inodes->objects == NULL) {
        free(inodes->numbers);
        free(inodes->names);
        free(inodes->drafts);
        free(inodes->objects);
        inodes->numbers = old.numbers;
        inodes->names = old.names;
        inodes->drafts = old.drafts;
        inodes->objects = old.objects;
        return;
    }
    inodes->buckets = buckets;
    for (size_t i = 0; i < old.buckets; i++) {
        for (struct mount_inode *inode = old.numbers[i], *next; inode != NULL; inode = next) {
            next = inode->next;
            inodes_tables_place(inodes, inode);
            inodes_tables_add_draft(inodes, inode);
            inodes_tables_add_object(inodes, inode);
        }
        for (struct mount_name *name = old.names[i], *next; name != NULL; name = next) {
            next = name->next;
            inodes_tables_place_name(inodes, name);
        }
    }
    free(old.numbers);
    free(old.names);
    free(old.drafts);
    free(old.objects);
}

void inodes_tables_grow(struct mount_inodes *inodes)
{
    if (inodes->n + inodes->names_n >= 2 * LOAD_MAX * inodes->buckets)
        resize(inodes, 2 * inodes->buckets);
}

/* In a table of several MiB, most of the time of an access goes to the TLB miss. */
static void prefer_huge_pages(void *table, size_t buckets)
{
    const uintptr_t page = (uintptr_t)sysconf(_SC_PAGESIZE), first = (uintptr_t)table / page * page;
    if (buckets >= HUGE_BUCKETS)
        (void)madvise((void *)first, buckets * sizeof(void *), MADV_HUGEPAGE);
}

void mount_inodes_tables_reserve(struct mount_inodes *inodes, size_t n)
{
    size_t buckets = inodes->buckets;
    while (buckets < 2 * n) /* Most inodes then get an empty bucket. */
        buckets *= 2;
    resize(inodes, buckets);
    prefer_huge_pages(inodes->numbers, inodes->buckets);
    prefer_huge_pages(inodes->names, inodes->buckets);
}

void mount_inodes_tables_shrink(struct mount_inodes *inodes)
{
    size_t buckets;
    pthread_mutex_lock(&inodes->lock);
    buckets = inodes->buckets;
    while (buckets > BUCKETS_FIRST && inodes->n + inodes->names_n < buckets / 2)
        buckets /= 2;
    if (buckets < inodes->buckets)
        resize(inodes, buckets);
    pthread_mutex_unlock(&inodes->lock);
}
