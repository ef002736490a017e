#include "backends/store/wipe.h"

#include "replica/contents_wipe.h"
#include "replica/error.h"
#include "replica/kv_leveldb.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#define DAMAGED_MAP "map.damaged-"
#define POLL_MS     100
#define POLLS_MAX                                                                                            \
    600 /* Mounts renew their snapshots every few seconds, but a diff keeps one until it ends. */

/* What was set aside */

struct directory {
    struct replica_disk *disk;
    const char *name;
};

static int remove_file(void *context, const char *name)
{
    const struct directory *directory = context;
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", directory->name, name);
    return directory->disk->ops->remove(directory->disk, path);
}

static int remove_damaged_map(void *context, const char *name)
{
    struct replica_disk *disk = context;
    int rv;
    if (strncmp(name, DAMAGED_MAP, strlen(DAMAGED_MAP)) != 0)
        return 0;
    rv = disk->ops->list(disk, name, remove_file, &(struct directory){disk, name});
    return rv != 0 && rv != REPLICA_E_NOTFOUND ? rv : disk->ops->remove(disk, name);
}

static int list_directory(const struct node_store *store, const char *path,
                          int (*visit)(void *disk, const char *name))
{
    struct replica_disk *disk;
    int rv = replica_disk_posix_open(store->path, &disk);
    if (rv != 0)
        return rv;
    rv = disk->ops->list(disk, path, visit, disk);
    disk->ops->destroy(disk);
    return rv;
}

static int remove_damaged_maps(const struct node_store *store)
{
    const int rv = list_directory(store, ".", remove_damaged_map);
    return rv == 0 && fsync(store->directory) != 0 ? replica_error_of_errno(errno) : rv;
}

static int stop_listing(void *disk, const char *name)
{
    (void)disk;
    (void)name;
    return 1;
}

bool store_wipe_has_quarantine(const struct node_store *store)
{
    return list_directory(store, "contents/quarantine", stop_listing) != 0;
}

/* Contents and databases */

static int check_cancelled(void *is_cancelled, uint64_t bytes)
{
    (void)bytes;
    return atomic_load((atomic_bool *)is_cancelled);
}

static int wipe_database(struct replica_kv *kv, atomic_bool *is_cancelled)
{
    for (int polls = 0; polls < POLLS_MAX;) {
        const int rv = atomic_load(is_cancelled) ? REPLICA_E_CANCELLED : replica_kv_leveldb_continue_wipe(kv);
        if (rv == REPLICA_E_AGAIN) {
            usleep(POLL_MS * 1000);
            polls++;
        } else if (rv <= 0) {
            return rv;
        }
    }
    return REPLICA_E_BUSY;
}

int store_wipe_run(struct node_store *store, atomic_bool *is_cancelled)
{
    int rv;
    replica_kv_leveldb_begin_wipe(store->log);
    replica_kv_leveldb_begin_wipe(store->map);
    rv = replica_contents_wipe(store->contents, check_cancelled, is_cancelled);
    if (rv == 0)
        rv = wipe_database(store->log, is_cancelled);
    if (rv == 0)
        rv = wipe_database(store->map, is_cancelled);
    return rv != 0 ? rv : remove_damaged_maps(store);
}
