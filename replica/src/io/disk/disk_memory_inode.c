/* The inodes and directories of the memory disk. An inode lives while a cached name, a durable name or a handle
 * references it, and it takes space while a cached name or a handle does. */
#include "io/disk/disk_memory.h"

#include "replica/buffer.h"
#include "replica/error.h"

#include <stdlib.h>
#include <string.h>

struct disk_inode *disk_memory_inode_new(struct disk_memory *m, bool is_directory)
{
    struct disk_inode *inode = disk_memory_allocate(NULL, 1, sizeof *inode);
    m->clock++;
    *inode = (struct disk_inode){.number = m->clock, .mtime_ns = m->clock, .is_directory = is_directory};
    replica_list_prepend(&m->inodes, &inode->link);
    return inode;
}

void disk_memory_inode_free(struct disk_memory *m, struct disk_inode *inode)
{
    replica_list_remove(&m->inodes, &inode->link);
    for (size_t i = 0; i < inode->slot_count; i++) {
        disk_memory_data_assign(&inode->slots[i].cached, NULL);
        disk_memory_data_assign(&inode->slots[i].durable, NULL);
        disk_memory_data_assign(&inode->slots[i].previous, NULL);
    }
    for (size_t i = 0; i < inode->name_count; i++)
        free(inode->names[i].text);
    free(inode->slots);
    free(inode->names);
    free(inode);
}

static void set_cached(struct disk_memory *m, struct disk_name *name, struct disk_inode *inode)
{
    struct disk_inode *old = name->cached;
    name->cached = inode;
    if (inode != NULL && inode->links++ == 0 && inode->handles == 0 && !inode->is_directory) {
        m->stats.files++;
        m->stats.allocated_bytes += inode->blocks * BLOCK;
    }
    if (old != NULL) {
        old->links--;
        disk_memory_inode_release(m, old, true);
    }
}

static void set_durable(struct disk_memory *m, struct disk_name *name, struct disk_inode *inode)
{
    struct disk_inode *old = name->durable;
    name->durable = inode;
    if (inode != NULL)
        inode->durable_links++;
    if (old != NULL) {
        old->durable_links--;
        disk_memory_inode_release(m, old, false);
    }
}

void disk_memory_inode_release(struct disk_memory *m, struct disk_inode *inode, bool was_live)
{
    if (inode->links > 0 || inode->handles > 0)
        return;
    if (was_live && !inode->is_directory) {
        m->stats.files--;
        m->stats.allocated_bytes -= inode->blocks * BLOCK;
    }
    if (inode->durable_links > 0)
        return;
    for (size_t i = 0; i < inode->name_count; i++) {
        set_cached(m, &inode->names[i], NULL);
        set_durable(m, &inode->names[i], NULL);
    }
    disk_memory_inode_free(m, inode);
}

static int compare_name(const void *key, const void *item)
{
    const struct replica_path *wanted = key;
    const struct disk_name *name = item;
    return replica_bytes_compare(wanted->text, wanted->size, name->text, strlen(name->text));
}

static bool find_position(const struct disk_inode *directory, const char *text, size_t n, size_t *ret_at)
{
    return replica_array_find(directory->names, directory->name_count, sizeof *directory->names,
                              &(struct replica_path){text, n}, compare_name, ret_at);
}

static struct disk_name *find_name(const struct disk_inode *directory, const char *text, size_t n)
{
    size_t at;
    return find_position(directory, text, n, &at) ? &directory->names[at] : NULL;
}

static struct disk_inode *find_child(struct disk_inode *directory, const char *text, size_t n)
{
    if (n == 1 && text[0] == '.')
        return directory;
    const struct disk_name *name = find_name(directory, text, n);
    return name != NULL ? name->cached : NULL;
}

/* Returns the directory of the path's last component, or NULL, and advances *path to that component. */
static struct disk_inode *find_parent(const struct disk_memory *m, const char **path)
{
    struct disk_inode *directory = m->root;
    for (const char *slash; (slash = strchr(*path, '/')) != NULL; *path = slash + 1) {
        directory = find_child(directory, *path, (size_t)(slash - *path));
        if (directory == NULL || !directory->is_directory)
            return NULL;
    }
    return directory;
}

struct disk_inode *disk_memory_inode_lookup(const struct disk_memory *m, const char *path)
{
    struct disk_inode *directory = find_parent(m, &path);
    return directory != NULL ? find_child(directory, path, strlen(path)) : NULL;
}

int disk_memory_inode_check_free_name(const struct disk_memory *m, const char *path)
{
    struct disk_inode *directory = find_parent(m, &path);
    if (directory == NULL)
        return REPLICA_E_NOTFOUND;
    return find_child(directory, path, strlen(path)) != NULL ? REPLICA_E_EXISTS : 0;
}

static char *copy_text(const char *text)
{
    size_t size = strlen(text) + 1;
    return memcpy(disk_memory_allocate(NULL, size, 1), text, size);
}

void disk_memory_inode_add_name(struct disk_memory *m, const char *path, struct disk_inode *inode)
{
    struct disk_inode *directory = find_parent(m, &path);
    size_t at;
    if (!find_position(directory, path, strlen(path), &at) &&
        replica_array_insert(&directory->names, &directory->name_count, &directory->name_capacity,
                             sizeof *directory->names, at, &(struct disk_name){.text = copy_text(path)}) != 0)
        abort(); /* as disk_memory_allocate does */
    set_cached(m, &directory->names[at], inode);
}

int disk_memory_inode_remove_name(struct disk_memory *m, const char *path)
{
    struct disk_inode *directory = find_parent(m, &path);
    struct disk_name *name = directory != NULL ? find_name(directory, path, strlen(path)) : NULL;
    if (name == NULL || name->cached == NULL)
        return REPLICA_E_NOTFOUND;
    for (size_t i = 0; i < name->cached->name_count; i++)
        if (name->cached->names[i].cached != NULL)
            return REPLICA_E_NOTEMPTY;
    set_cached(m, name, NULL);
    return 0;
}

/* The visitor may change the directory, so it is given copies of the names. */
int disk_memory_inode_list_names(struct disk_inode *directory, int (*visit)(void *, const char *),
                                 void *context)
{
    char **texts = (char **)disk_memory_allocate(NULL, directory->name_count, sizeof *texts);
    size_t count = 0;
    for (size_t i = 0; i < directory->name_count; i++)
        if (directory->names[i].cached != NULL)
            texts[count++] = copy_text(directory->names[i].text);
    int rv = 0;
    for (size_t i = 0; i < count; i++) {
        if (rv == 0)
            rv = visit(context, texts[i]);
        free(texts[i]);
    }
    free((void *)texts);
    return rv;
}

void disk_memory_inode_revert_name(struct disk_memory *m, struct disk_name *name)
{
    set_cached(m, name, name->durable);
}

void disk_memory_inode_sync_names(struct disk_memory *m, struct disk_inode *directory)
{
    size_t kept = 0;
    for (size_t i = 0; i < directory->name_count; i++) {
        struct disk_name *name = &directory->names[i];
        if (name->durable != name->cached)
            set_durable(m, name, name->cached);
        if (name->cached != NULL)
            directory->names[kept++] = *name;
        else
            free(name->text);
    }
    directory->name_count = kept;
}
