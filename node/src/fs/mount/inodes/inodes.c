/* What the kernel knows, and for how long: inodes end with their last lookup and user, names with their inode. */
#include "fs/mount/inodes/inodes_internal.h"

#include "replica/error.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

int64_t mount_inodes_now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return now.tv_sec * 1000000000LL + now.tv_nsec;
}

static void free_listed(struct mount_inode *inode)
{
    if (inode->listed != NULL)
        replica_buffer_close(&inode->listed->position);
    free(inode->listed);
}

static void free_inode(struct mount_inodes *inodes, struct mount_inode *inode)
{
    if (inode->opened != NULL)
        inodes_memory_give(&inodes->memory, inode->opened);
    free_listed(inode);
    inodes_memory_give(&inodes->memory, inode);
}

void mount_inodes_close(struct mount_inodes *inodes)
{
    for (size_t i = 0; i < inodes->buckets; i++) {
        inodes_tables_prefetch(inodes, i);
        while (inodes->names != NULL && inodes->names[i] != NULL) {
            struct mount_name *gone = inodes->names[i];
            inodes->names[i] = gone->next;
            inodes_memory_give(&inodes->memory, gone);
        }
        while (inodes->numbers != NULL && inodes->numbers[i] != NULL) {
            struct mount_inode *gone = inodes->numbers[i];
            inodes->numbers[i] = gone->next;
            if (gone->file != NULL)
                node_files_release(&gone->file);
            free(gone->direct);
            inodes_lineage_close(inodes, gone);
            free_inode(inodes, gone);
        }
    }
    free_listed(&inodes->root);
    inodes_missing_close(inodes);
    mount_journal_close(&inodes->journal);
    inodes_memory_close(&inodes->memory);
    free(inodes->names);
    free(inodes->numbers);
    free(inodes->drafts);
    free(inodes->objects);
    replica_buffer_close(&inodes->outdated);
    pthread_mutex_destroy(&inodes->lock);
}

/* The end of inodes; lock held */

/* Its file is closed by the caller, without the lock. */
void inodes_free_if_unused(struct mount_inodes *inodes, struct mount_inode *inode)
{
    struct mount_inode **at;
    assert(node_lock_is_held(&inodes->lock));
    if (inode == &inodes->root || inode->lookups > 0 || inode->users > 0)
        return;
    assert(inode->opens == 0 && inode->file == NULL);
    /* Each name that is dropped may free the directory that it is in, and so on upwards. This one is freed here, and only once. */
    inode->users = 1;
    while (inode->names != NULL)
        inodes_drop_name(inodes, inode->names);
    inodes_tables_remove_draft(inodes, inode);
    inodes_tables_remove_object(inodes, inode);
    at = inodes_tables_number_bucket(inodes, inode->number);
    while (*at != inode)
        at = &(*at)->next;
    *at = inode->next;
    inodes->n--;
    free_inode(inodes, inode);
}

void inodes_drop_name(struct mount_inodes *inodes, struct mount_name *name)
{
    struct mount_name **at = inodes_tables_name_bucket(inodes, name->parent->number, name->text, name->size);
    struct mount_inode *parent = name->parent;
    inodes_saved_name(inodes, name, false);
    while (*at != name)
        at = &(*at)->next;
    *at = name->next;
    at = &name->inode->names;
    while (*at != name)
        at = &(*at)->next_of_inode;
    *at = name->next_of_inode;
    inodes->names_n--;
    inodes_memory_give(&inodes->memory, name);
    assert(parent->users > 0);
    parent->users--;
    inodes_free_if_unused(inodes, parent);
}

int inodes_add_name(struct mount_inodes *inodes, struct mount_inode *parent, const char *text, size_t n,
                    struct mount_inode *inode)
{
    struct mount_name *name = inodes_memory_take(&inodes->memory, sizeof *name + n);
    assert(inodes_is_held(parent));
    if (name == NULL)
        return REPLICA_E_NOMEM;
    *name = (struct mount_name){
        .parent = parent, .inode = inode, .size = (uint16_t)n, .next_of_inode = inode->names};
    memcpy(name->text, text, n);
    inodes_tables_place_name(inodes, name);
    inode->names = name;
    parent->users++;
    inodes->names_n++;
    inodes_saved_name(inodes, name, true);
    return 0;
}

/* Users */

static struct mount_inode *find_id(struct mount_inodes *inodes, uint64_t id)
{
    struct mount_inode *inode = inodes_tables_find_number(inodes, id);
    if (inode != NULL)
        return inode;
    inode = inodes_tables_find_number(inodes, mount_inodes_alias(id));
    return inode != NULL && mount_found_is_large(&inode->found) ? inode : NULL;
}

struct mount_inode *mount_inodes_use(struct mount_inodes *inodes, uint64_t number)
{
    struct mount_inode *inode;
    pthread_mutex_lock(&inodes->lock);
    inode = find_id(inodes, number);
    if (inode != NULL)
        inode->users++;
    pthread_mutex_unlock(&inodes->lock);
    return inode;
}

struct mount_inode *mount_inodes_peek(struct mount_inodes *inodes, uint64_t number)
{
    return inodes_tables_find_number(inodes, number);
}

void mount_inodes_leave(struct mount_inodes *inodes, struct mount_inode *inode)
{
    pthread_mutex_lock(&inodes->lock);
    assert(inode->users > 0);
    inode->users--;
    inodes_free_if_unused(inodes, inode);
    pthread_mutex_unlock(&inodes->lock);
}

void mount_inodes_forget(struct mount_inodes *inodes, uint64_t number, uint64_t lookups)
{
    struct mount_inode *inode;
    pthread_mutex_lock(&inodes->lock);
    inode = find_id(inodes, number);
    if (inode != NULL && inode != &inodes->root) {
        inode->is_probed = false;
        inode->lookups -= lookups < inode->lookups ? lookups : inode->lookups;
        mount_inodes_saved_counts(inodes, inode);
        inodes_free_if_unused(inodes, inode);
    }
    pthread_mutex_unlock(&inodes->lock);
}

/* Paths */

/* Puts text before what is there from `at` on. */
static int prepend(char *path, size_t *at, const char *text, size_t n, bool slash)
{
    if (n + slash > *at)
        return REPLICA_E_TOOBIG;
    if (slash)
        path[--*at] = '/';
    *at -= n;
    memcpy(path + *at, text, n);
    return 0;
}

int mount_inodes_path(struct mount_inodes *inodes, const struct mount_inode *inode, const char *name,
                      char *ret_text, struct replica_path *ret_path)
{
    size_t at = REPLICA_PATH_MAX;
    int rv = name == NULL ? 0 : prepend(ret_text, &at, name, strlen(name), false);
    ret_text[REPLICA_PATH_MAX] = '\0';
    pthread_mutex_lock(&inodes->lock);
    while (rv == 0 && inode != &inodes->root) {
        const struct mount_name *of = inode->names;
        rv = of == NULL ? REPLICA_E_STALE : prepend(ret_text, &at, of->text, of->size, at < REPLICA_PATH_MAX);
        if (of != NULL)
            inode = of->parent;
    }
    pthread_mutex_unlock(&inodes->lock);
    *ret_path = (struct replica_path){ret_text + at, REPLICA_PATH_MAX - at};
    return rv;
}

void mount_inodes_each_open(struct mount_inodes *inodes,
                            void (*visit)(void *context, struct mount_inode *inode), void *context)
{
    for (size_t i = 0; i < inodes->buckets; i++)
        for (struct mount_inode *inode = inodes->numbers[i]; inode != NULL; inode = inode->next)
            if (inode->opens > 0)
                visit(context, inode);
}

int mount_inodes_hold_writable(struct mount_inodes *inodes, struct mount_writable *ret_files)
{
    pthread_mutex_lock(&inodes->lock);
    *ret_files =
        (struct mount_writable){.inodes = calloc(inodes->writable.n + 1, sizeof(struct mount_inode *))};
    REPLICA_LIST_EACH (struct mount_inode, inode, &inodes->writable, among_writable) {
        if (ret_files->inodes == NULL)
            break;
        inode->users++;
        ret_files->inodes[ret_files->n++] = inode;
    }
    pthread_mutex_unlock(&inodes->lock);
    return ret_files->inodes == NULL ? REPLICA_E_NOMEM : 0;
}

void mount_inodes_leave_writable(struct mount_inodes *inodes, struct mount_writable *files)
{
    for (size_t i = 0; i < files->n; i++)
        mount_inodes_leave(inodes, files->inodes[i]);
    free(files->inodes);
}
