/* The operations of the memory disk: handles, permissions and injected errors. */
#include "io/disk/disk_memory.h"

#include "replica/error.h"
#include "replica/space_reserve.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Without a limit, free_bytes counts down from here. */
#define LIMIT_BYTES_DEFAULT (UINT64_C(1) << 50)

struct disk_memory *disk_memory_of(const struct replica_disk *disk)
{
    return (struct disk_memory *)disk;
}

void *disk_memory_allocate(void *old, size_t count, size_t size)
{
    void *memory = reallocarray(old, count > 0 ? count : 1, size);
    if (memory == NULL)
        abort();
    return memory;
}

/* SplitMix64. */
uint64_t disk_memory_draw(uint64_t *state)
{
    uint64_t z = *state += 0x9e3779b97f4a7c15;
    z = (z ^ (z >> 30)) * 0xbf58476d1ce4e5b9;
    z = (z ^ (z >> 27)) * 0x94d049bb133111eb;
    return z ^ (z >> 31);
}

static struct disk_handle *handle_of(const struct disk_memory *m, int file)
{
    assert(file >= 0);
    assert((size_t)file < m->handle_capacity);
    assert(m->handles[file].inode != NULL);
    return &m->handles[file];
}

/* Whether the next operation is the first one that an injected fault hits. */
static bool is_fault_beginning(const struct disk_memory *m)
{
    return m->fault.count > 0 && m->fault.countdown == 0 && !m->fault.has_begun && !m->fault.is_suspended;
}

/* Counts an operation, and returns the error to inject into it, or 0. */
static int begin(struct disk_memory *m)
{
    m->stats.operations++;
    if (m->fault.count == 0 || m->fault.is_suspended)
        return 0;
    if (m->fault.countdown > 0) {
        m->fault.countdown--;
        return 0;
    }
    m->fault.count--;
    m->fault.has_begun = true;
    m->stats.injected++;
    return m->fault.code;
}

static int begin_change(struct disk_memory *m, int file)
{
    int rv = begin(m);
    return rv == 0 && handle_of(m, file)->mode == REPLICA_DISK_READ ? REPLICA_E_IO : rv;
}

static int add_handle(struct disk_memory *m, struct disk_inode *inode, enum replica_disk_mode mode)
{
    size_t at = 0;
    while (at < m->handle_capacity && m->handles[at].inode != NULL)
        at++;
    if (at == m->handle_capacity) {
        m->handle_capacity = 2 * at + 8;
        m->handles = disk_memory_allocate(m->handles, m->handle_capacity, sizeof *m->handles);
        memset(m->handles + at, 0, (m->handle_capacity - at) * sizeof *m->handles);
    }
    m->handles[at] = (struct disk_handle){inode, mode};
    inode->handles++;
    m->stats.handles++;
    return (int)at;
}

static int memory_open(struct replica_disk *disk, const char *path, enum replica_disk_mode mode,
                       int *ret_file)
{
    struct disk_memory *m = disk_memory_of(disk);
    const bool creates = mode == REPLICA_DISK_CREATE || mode == REPLICA_DISK_CREATE_UPDATE;
    int rv = begin(m);
    if (rv == 0 && creates)
        rv = disk_memory_inode_check_free_name(m, path);
    if (rv != 0)
        return rv;
    if (creates)
        disk_memory_inode_add_name(m, path, disk_memory_inode_new(m, false));
    struct disk_inode *inode = disk_memory_inode_lookup(m, path);
    if (inode == NULL)
        return REPLICA_E_NOTFOUND;
    if (mode != REPLICA_DISK_READ && (inode->is_directory || inode->is_protected))
        return inode->is_protected ? REPLICA_E_DENIED : REPLICA_E_IO;
    *ret_file = add_handle(m, inode, mode);
    return 0;
}

static void memory_close(struct replica_disk *disk, int file)
{
    struct disk_memory *m = disk_memory_of(disk);
    struct disk_inode *inode = handle_of(m, file)->inode;
    m->handles[file].inode = NULL;
    m->stats.handles--;
    inode->handles--;
    disk_memory_inode_release(m, inode, true);
}

static int memory_read(struct replica_disk *disk, int file, void *data, size_t n, uint64_t offset)
{
    struct disk_memory *m = disk_memory_of(disk);
    const struct disk_handle *handle = handle_of(m, file);
    int rv = begin(m);
    if (rv != 0 || n == 0)
        return rv;
    if (handle->inode->is_directory || handle->mode == REPLICA_DISK_WRITE ||
        handle->mode == REPLICA_DISK_CREATE)
        return REPLICA_E_IO;
    if (offset > handle->inode->size || n > handle->inode->size - offset)
        return REPLICA_E_CORRUPT;
    disk_memory_data_read(handle->inode, data, n, offset);
    return 0;
}

static int memory_read_some(struct replica_disk *disk, int file, void *data, size_t n, uint64_t offset,
                            size_t *ret_n)
{
    const uint64_t size = handle_of(disk_memory_of(disk), file)->inode->size,
                   left = offset < size ? size - offset : 0;
    const size_t part = n < left ? n : (size_t)left;
    const int rv = memory_read(disk, file, data, part, offset);
    if (rv == 0)
        *ret_n = part;
    return rv;
}

static void memory_expect_random_reads(struct replica_disk *disk, int file)
{
    (void)handle_of(disk_memory_of(disk), file);
}

static int memory_write(struct replica_disk *disk, int file, const void *data, size_t n, uint64_t offset)
{
    struct disk_memory *m = disk_memory_of(disk);
    const struct disk_handle *handle = handle_of(m, file);
    if (is_fault_beginning(m) && handle->mode != REPLICA_DISK_READ && offset % SECTOR + n > SECTOR) {
        uint64_t seed = m->stats.operations;
        (void)disk_memory_data_write(m, handle->inode, data, disk_memory_draw(&seed) % n, offset);
    }
    int rv = begin_change(m, file);
    return rv != 0 ? rv
                   : replica_space_reserve_check(disk->reserve,
                                                 disk_memory_data_write(m, handle->inode, data, n, offset));
}

static void memory_write_back(struct replica_disk *disk, int file, uint64_t offset, size_t n)
{
    (void)offset;
    (void)n;
    (void)handle_of(disk_memory_of(disk), file);
}

static int memory_await_write_back(struct replica_disk *disk, int file, uint64_t offset, uint64_t n)
{
    struct disk_memory *m = disk_memory_of(disk);
    memory_write_back(disk, file, offset, (size_t)n);
    m->stats.failed_syncs += is_fault_beginning(m) && m->fault.count != UINT64_MAX;
    return begin(m);
}

static int memory_allocate(struct replica_disk *disk, int file, uint64_t offset, uint64_t n, bool keeps_size)
{
    const int rv = begin_change(disk_memory_of(disk), file);
    (void)offset;
    (void)n;
    (void)keeps_size;
    return rv != 0 ? rv : REPLICA_E_REFUSED;
}

static bool memory_clone(struct replica_disk *disk, int file, int from)
{
    (void)handle_of(disk_memory_of(disk), file);
    (void)handle_of(disk_memory_of(disk), from);
    return false;
}

static int memory_set_mtime(struct replica_disk *disk, int file, int64_t mtime_ns)
{
    struct disk_memory *m = disk_memory_of(disk);
    const int rv = begin(m);
    if (rv == 0)
        handle_of(m, file)->inode->mtime_ns = (uint64_t)mtime_ns;
    return rv;
}

static int memory_resize(struct replica_disk *disk, int file, uint64_t size)
{
    struct disk_memory *m = disk_memory_of(disk);
    int rv = begin_change(m, file);
    if (rv != 0)
        return rv;
    struct disk_inode *inode = handle_of(m, file)->inode;
    if (size < inode->size)
        disk_memory_data_punch(m, inode, size, UINT64_MAX);
    inode->size = size;
    inode->mtime_ns = ++m->clock;
    return 0;
}

static int memory_punch(struct replica_disk *disk, int file, uint64_t offset, uint64_t n)
{
    struct disk_memory *m = disk_memory_of(disk);
    int rv = begin_change(m, file);
    if (rv != 0)
        return rv;
    if (!m->can_punch)
        return REPLICA_E_REFUSED;
    m->stats.punches++;
    disk_memory_data_punch(m, handle_of(m, file)->inode, offset, offset + n);
    return 0;
}

static bool memory_has_data(struct replica_disk *disk, int file, uint64_t offset, uint64_t n)
{
    const struct disk_inode *inode = handle_of(disk_memory_of(disk), file)->inode;
    for (size_t at = disk_memory_data_find(inode, offset / BLOCK);
         at < inode->slot_count && inode->slots[at].index * BLOCK < offset + n; at++)
        if (inode->slots[at].cached != NULL)
            return true;
    return false;
}

static int memory_seek(struct replica_disk *disk, int file, uint64_t offset, bool finds_hole,
                       uint64_t *ret_offset)
{
    const struct disk_inode *inode = handle_of(disk_memory_of(disk), file)->inode;
    size_t at = disk_memory_data_find(inode, offset / BLOCK);
    uint64_t found = offset;
    if (offset >= inode->size)
        return REPLICA_E_NOTFOUND;
    if (finds_hole) {
        for (; at < inode->slot_count && inode->slots[at].index == found / BLOCK &&
               inode->slots[at].cached != NULL;
             at++)
            found = (inode->slots[at].index + 1) * BLOCK;
        *ret_offset = found < inode->size ? found : inode->size;
        return 0;
    }
    while (at < inode->slot_count && inode->slots[at].cached == NULL)
        at++;
    if (at == inode->slot_count || inode->slots[at].index * BLOCK >= inode->size)
        return REPLICA_E_NOTFOUND;
    found = inode->slots[at].index * BLOCK;
    *ret_offset = found > offset ? found : offset;
    return 0;
}

static int memory_sync(struct replica_disk *disk, int file)
{
    struct disk_memory *m = disk_memory_of(disk);
    struct disk_inode *inode = handle_of(m, file)->inode;
    /* A lasting fault stands for a killed process, whose dirty pages the kernel keeps. */
    if (is_fault_beginning(m) && m->fault.count != UINT64_MAX) {
        disk_memory_data_fail_sync(inode, m->stats.operations);
        m->stats.failed_syncs += !inode->is_directory;
    }
    int rv = begin(m);
    if (rv != 0)
        return rv;
    m->stats.syncs++;
    if (inode->is_directory)
        disk_memory_inode_sync_names(m, inode);
    else
        disk_memory_data_sync(inode);
    return 0;
}

static void memory_drop_cache(struct replica_disk *disk, int file)
{
    struct disk_memory *m = disk_memory_of(disk);
    disk_memory_data_drop_cache(m, handle_of(m, file)->inode);
}

static int memory_protect(struct replica_disk *disk, int file)
{
    struct disk_memory *m = disk_memory_of(disk);
    int rv = begin(m);
    if (rv == 0)
        handle_of(m, file)->inode->is_protected = true;
    return rv;
}

static int get_status(struct disk_memory *m, const struct disk_inode *inode,
                      struct replica_disk_status *ret_status)
{
    int rv = begin(m);
    if (rv != 0)
        return rv;
    if (inode == NULL || inode->is_directory)
        return inode == NULL ? REPLICA_E_NOTFOUND : REPLICA_E_CORRUPT;
    *ret_status = (struct replica_disk_status){.size = inode->size,
                                               .allocated = inode->blocks * BLOCK,
                                               .inode = inode->number,
                                               .mtime_ns = inode->mtime_ns,
                                               .links = inode->links,
                                               .is_protected = inode->is_protected};
    return 0;
}

static int memory_status(struct replica_disk *disk, int file, struct replica_disk_status *ret_status)
{
    return get_status(disk_memory_of(disk), handle_of(disk_memory_of(disk), file)->inode, ret_status);
}

static int memory_path_status(struct replica_disk *disk, const char *path,
                              struct replica_disk_status *ret_status)
{
    return get_status(disk_memory_of(disk), disk_memory_inode_lookup(disk_memory_of(disk), path), ret_status);
}

static int memory_link(struct replica_disk *disk, const char *from, const char *to)
{
    struct disk_memory *m = disk_memory_of(disk);
    int rv = begin(m);
    if (rv != 0)
        return rv;
    struct disk_inode *inode = disk_memory_inode_lookup(m, from);
    rv = inode == NULL ? REPLICA_E_NOTFOUND : disk_memory_inode_check_free_name(m, to);
    if (rv != 0)
        return rv;
    if (inode->is_directory)
        return REPLICA_E_IO;
    disk_memory_inode_add_name(m, to, inode);
    return 0;
}

static int memory_rename(struct replica_disk *disk, const char *from, const char *to)
{
    struct disk_memory *m = disk_memory_of(disk);
    struct disk_inode *inode = disk_memory_inode_lookup(m, from);
    int rv = begin(m);
    if (rv == 0)
        rv = inode == NULL ? REPLICA_E_NOTFOUND : disk_memory_inode_check_free_name(m, to);
    if (rv == REPLICA_E_EXISTS)
        rv = disk_memory_inode_remove_name(m, to);
    if (rv != 0)
        return rv;
    disk_memory_inode_add_name(m, to, inode);
    return disk_memory_inode_remove_name(m, from);
}

static int memory_remove(struct replica_disk *disk, const char *path)
{
    struct disk_memory *m = disk_memory_of(disk);
    int rv = begin(m);
    return rv != 0 ? rv : disk_memory_inode_remove_name(m, path);
}

static int memory_make_directory(struct replica_disk *disk, const char *path)
{
    struct disk_memory *m = disk_memory_of(disk);
    int rv = begin(m);
    if (rv == 0)
        rv = disk_memory_inode_check_free_name(m, path);
    if (rv == 0)
        disk_memory_inode_add_name(m, path, disk_memory_inode_new(m, true));
    return rv;
}

static int memory_list(struct replica_disk *disk, const char *path,
                       int (*visit)(void *context, const char *name), void *context)
{
    struct disk_memory *m = disk_memory_of(disk);
    int rv = begin(m);
    if (rv != 0)
        return rv;
    struct disk_inode *directory = disk_memory_inode_lookup(m, path);
    if (directory == NULL || !directory->is_directory)
        return REPLICA_E_NOTFOUND;
    return disk_memory_inode_list_names(directory, visit, context);
}

static int memory_free_bytes(struct replica_disk *disk, uint64_t *ret_bytes)
{
    struct disk_memory *m = disk_memory_of(disk);
    int rv = begin(m);
    uint64_t limit = m->limit_bytes < LIMIT_BYTES_DEFAULT ? m->limit_bytes : LIMIT_BYTES_DEFAULT;
    if (rv == 0)
        *ret_bytes =
            limit > m->stats.allocated_bytes ? (limit - m->stats.allocated_bytes) / BLOCK * BLOCK : 0;
    return rv;
}

static uint64_t memory_handles_max(struct replica_disk *disk)
{
    (void)disk;
    return UINT64_MAX;
}

static void memory_destroy(struct replica_disk *disk)
{
    struct disk_memory *m = disk_memory_of(disk);
    REPLICA_LIST_EACH (struct disk_inode, inode, &m->inodes, link)
        disk_memory_inode_free(m, inode);
    free(m->handles);
    free(m);
}

static const struct replica_disk_ops memory_ops = {
    .open = memory_open,
    .close = memory_close,
    .read = memory_read,
    .read_some = memory_read_some,
    .expect_random_reads = memory_expect_random_reads,
    .write = memory_write,
    .write_back = memory_write_back,
    .await_write_back = memory_await_write_back,
    .allocate = memory_allocate,
    .clone = memory_clone,
    .set_mtime = memory_set_mtime,
    .resize = memory_resize,
    .punch = memory_punch,
    .has_data = memory_has_data,
    .seek = memory_seek,
    .sync = memory_sync,
    .drop_cache = memory_drop_cache,
    .protect = memory_protect,
    .status = memory_status,
    .path_status = memory_path_status,
    .link = memory_link,
    .rename = memory_rename,
    .remove = memory_remove,
    .make_directory = memory_make_directory,
    .list = memory_list,
    .free_bytes = memory_free_bytes,
    .handles_max = memory_handles_max,
    .destroy = memory_destroy,
};

int replica_disk_memory_new(struct replica_disk **ret_disk)
{
    struct disk_memory *m = calloc(1, sizeof *m);
    if (m == NULL)
        return REPLICA_E_NOMEM;
    m->base = (struct replica_disk){.ops = &memory_ops, .is_single_threaded = true};
    m->limit_bytes = UINT64_MAX;
    m->can_punch = true;
    m->root = disk_memory_inode_new(m, true);
    m->root->links = m->root->durable_links = 1;
    *ret_disk = &m->base;
    return 0;
}

const struct replica_disk_memory_stats *replica_disk_memory_stats(const struct replica_disk *disk)
{
    return &disk_memory_of(disk)->stats;
}

void replica_disk_memory_set_limit(struct replica_disk *disk, uint64_t bytes)
{
    disk_memory_of(disk)->limit_bytes = bytes;
}

void replica_disk_memory_set_can_punch(struct replica_disk *disk, bool can_punch)
{
    disk_memory_of(disk)->can_punch = can_punch;
}

void replica_disk_memory_fail(struct replica_disk *disk, uint64_t countdown, uint64_t count, int code)
{
    struct disk_memory *m = disk_memory_of(disk);
    m->fault.countdown = countdown;
    m->fault.count = count;
    m->fault.code = code;
    m->fault.has_begun = false;
}

void replica_disk_memory_suspend_fault(struct replica_disk *disk, bool is_suspended)
{
    disk_memory_of(disk)->fault.is_suspended = is_suspended;
}
