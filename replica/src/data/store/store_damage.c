/* Damage: bytes that do not match their id, or a file that is missing or has another size. The content is *set aside*: its
 * bytes are kept in quarantine/ for people to inspect, and it becomes ABSENT. A record says that it was damaged until it is
 * complete again. Fetching it again is the caller's job. */
#include "data/store/store.h"

#include <stdio.h>
#include <stdlib.h>

#define QUARANTINE_MAX 100 /* files; further ones would tell nothing new */

/* Setting aside */

static bool copy_packed(struct store *store, const struct store_place *place, size_t n, const char *path)
{
    struct replica_disk *disk = store->disk;
    uint8_t *bytes = malloc(n);
    int handle, rv = bytes == NULL ? REPLICA_E_NOMEM
                                   : store_file_open(store, place->file, REPLICA_DISK_READ, &handle);
    if (rv == 0) {
        rv = disk->ops->read(disk, handle, bytes, n, place->offset);
        disk->ops->close(disk, handle);
    }
    if (rv == 0 && (rv = disk->ops->open(disk, path, REPLICA_DISK_CREATE, &handle)) == 0) {
        (void)disk->ops->write(disk, handle, bytes, n, 0);
        disk->ops->close(disk, handle);
    }
    free(bytes);
    return rv == 0;
}

/* The second name also keeps the file from being punched. */
static void quarantine(struct store *store, const struct store_item *item, const struct store_place *place)
{
    char root[2 * REPLICA_HASH_SIZE + 1], from[STORE_PATH_MAX], to[STORE_PATH_MAX];
    if (store->quarantined >= QUARANTINE_MAX)
        return;
    replica_hex_format(item->id.root, REPLICA_HASH_SIZE, root);
    snprintf(to, sizeof to, "quarantine/%s-%llu", root, (unsigned long long)item->id.length);
    store_file_path(place->file, from);
    store->quarantined += place->flags & STORE_PACKED ? copy_packed(store, place, (size_t)item->id.length, to)
                                                      : store->disk->ops->link(store->disk, from, to) == 0;
}

/* A partial content is recorded as damaged only if the damage may be in another content's file. */
int store_damage_remove(struct store *store, struct store_item *item)
{
    const struct store_key key = store_key(STORE_TAG_DAMAGED, &item->id);
    if (item->head.state == REPLICA_CONTENTS_COMPLETE || item->head.foreign > 0) {
        store_record_set(store, &key, true);
        store->has_damaged = true;
    }
    return store_evict_item(store, item);
}

/* A FILLED content belongs to the next sync. Whoever reads it after that finds the damage again. */
int store_damage_set_aside(struct store *store, struct store_item *item, struct store_place place)
{
    char path[STORE_PATH_MAX], where[STORE_PATH_MAX + 16];
    if (store->has_shed)
        return store->failed;
    if (item->head.state == REPLICA_CONTENTS_FILLED)
        return REPLICA_E_CORRUPT;
    quarantine(store, item, &place);
    if (store_damage_remove(store, item) != 0 || store->options.on_damage == NULL)
        return REPLICA_E_CORRUPT;
    store_file_path(place.file, path);
    snprintf(where, sizeof where, "%s at %lu", path, (unsigned long)place.offset);
    pthread_mutex_unlock(&store->lock);
    store->options.on_damage(store->options.context, &item->id, place.flags & STORE_PACKED ? where : path);
    pthread_mutex_lock(&store->lock);
    return REPLICA_E_CORRUPT;
}

/* Pruning */

static bool parse_quarantined(const char *name, struct replica_content_id *ret_id)
{
    const size_t digits = 2 * (size_t)REPLICA_HASH_SIZE;
    char *end;
    if (strspn(name, "0123456789abcdef") != digits || name[digits] != '-')
        return false;
    for (size_t i = 0; i < REPLICA_HASH_SIZE; i++)
        ret_id->root[i] = (uint8_t)strtoul((char[]){name[2 * i], name[2 * i + 1], '\0'}, NULL, 16);
    ret_id->length = strtoull(name + digits + 1, &end, 10);
    return *end == '\0';
}

static int prune_quarantined(void *context, const char *name)
{
    struct store *store = context;
    struct replica_content_id id;
    char path[STORE_PATH_MAX];
    int rv;
    if (!parse_quarantined(name, &id) || replica_contents_is_damaged(&store->base, &id))
        return 0;
    snprintf(path, sizeof path, "quarantine/%s", name);
    rv = store->disk->ops->remove(store->disk, path);
    pthread_mutex_lock(&store->lock);
    store->quarantined -= rv == 0 && store->quarantined > 0;
    pthread_mutex_unlock(&store->lock);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int store_damage_prune_quarantine(struct store *store)
{
    const int rv = store->disk->ops->list(store->disk, "quarantine", prune_quarantined, store);
    return rv != 0 ? rv : store_file_sync_path(store, "quarantine");
}

/* Glancing */

static int glance_at_file(struct store *store, struct store_place place, uint64_t size, bool is_exact,
                          struct store_place *ret_place)
{
    struct replica_disk_status status;
    const int rv = store_file_status(store, place.file, &status);
    *ret_place = place;
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? REPLICA_E_CORRUPT : rv == REPLICA_E_DENIED ? REPLICA_E_IO : rv;
    return status.size < size || (is_exact && status.size > size) ? REPLICA_E_CORRUPT : 0;
}

static int glance_at_page(struct store *store, struct store_item *item, struct store_page *page,
                          void *ret_place)
{
    int rv = 0;
    for (uint32_t i = 0; rv == 0 && i < page->n; i++) {
        const struct store_place place = page->places[i];
        const uint32_t chunk = store_chunk(page, i);
        if (place.file != 0 && place.file != item->head.own &&
            (i + 1 == page->n || page->places[i + 1].file != place.file))
            rv = glance_at_file(store, place,
                                place.offset + chunk * REPLICA_CHUNK_SIZE +
                                    replica_merkle_chunk_size(item->id.length, chunk),
                                false, ret_place);
    }
    return rv;
}

int store_damage_glance(struct store *store, struct store_item *item, struct store_place *ret_place)
{
    int rv = 0;
    *ret_place = (struct store_place){.file = item->head.own};
    if (item->head.own != 0)
        rv = glance_at_file(store, *ret_place, item->id.length, true, ret_place);
    if (rv == 0 && item->head.foreign > 0)
        rv = store_item_each_page(store, item, REPLICA_RANGE_ALL, glance_at_page, ret_place);
    return rv;
}

int replica_contents_glance(struct replica_contents *contents, const struct replica_content_id *id)
{
    struct store *store = store_of(contents);
    struct store_place place;
    struct store_item *item;
    int rv = id->length == 0 ? 0 : store_item_enter(store, id, &item);
    if (rv != 0 || id->length == 0)
        return rv == REPLICA_E_TOOBIG ? REPLICA_E_ABSENT : rv;
    rv = item->head.state == REPLICA_CONTENTS_COMPLETE ? store_damage_glance(store, item, &place)
                                                       : REPLICA_E_ABSENT;
    if (rv == REPLICA_E_CORRUPT)
        rv = store_damage_set_aside(store, item, place);
    store_item_leave(store, item);
    return rv;
}

/* The records */

bool store_damage_is_known(struct store *store, const struct replica_content_id *id)
{
    const struct store_key key = store_key(STORE_TAG_DAMAGED, id);
    return store->has_damaged && store_record_get(store, &key) == 0;
}

bool replica_contents_is_damaged(struct replica_contents *contents, const struct replica_content_id *id)
{
    struct store *store = store_of(contents);
    bool is_damaged;
    pthread_mutex_lock(&store->lock);
    is_damaged = store_damage_is_known(store, id);
    pthread_mutex_unlock(&store->lock);
    return is_damaged;
}

void replica_contents_forget_damage(struct replica_contents *contents, const struct replica_content_id *id)
{
    struct store *store = store_of(contents);
    const struct store_key key = store_key(STORE_TAG_DAMAGED, id);
    pthread_mutex_lock(&store->lock);
    store_record_set(store, &key, false);
    (void)store_record_commit(store, 0);
    pthread_mutex_unlock(&store->lock);
}
