#include "store/wipe.h"

#include "replica/contents_wipe.h"
#include "replica/error.h"
#include "replica/kv_leveldb.h"

#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#define DAMAGED_MAP "map.damaged-"
#define POLL_MS     100
#define POLLS_MAX                                                                                            \
    600 /* Mounts renew their snapshots every few seconds, but a diff keeps one until it ends. */

/* Damaged maps */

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

static int count_name(void *count, const char *name)
{
    (void)name;
    ++*(size_t *)count;
    return 0;
}

static int wipe_directory(const struct node_store *store, size_t *ret_quarantined)
{
    struct replica_disk *disk;
    int rv = replica_disk_posix_open(store->path, &disk);
    if (rv != 0)
        return rv;
    *ret_quarantined = 0;
    rv = disk->ops->list(disk, ".", remove_damaged_map, disk);
    if (rv == 0)
        rv = disk->ops->sync(disk, store->directory);
    if (rv == 0)
        rv = disk->ops->list(disk, "contents/quarantine", count_name, ret_quarantined);
    disk->ops->destroy(disk);
    return rv;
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

int store_wipe_run(struct node_store *store, atomic_bool *is_cancelled, size_t *ret_quarantined)
{
    int rv;
    replica_kv_leveldb_begin_wipe(store->log);
    replica_kv_leveldb_begin_wipe(store->map);
    rv = replica_contents_wipe(store->contents, check_cancelled, is_cancelled);
    if (rv == 0)
        rv = wipe_database(store->log, is_cancelled);
    if (rv == 0)
        rv = wipe_database(store->map, is_cancelled);
    return rv != 0 ? rv : wipe_directory(store, ret_quarantined);
}
