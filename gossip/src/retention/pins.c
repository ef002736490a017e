/* Pins: paths whose contents stay on this node, though it keeps them only as a cache.
 *
 * A pin is a name, not a list of contents: eviction asks whether one of the names that a content has now is
 * pinned. So a later commit moves what is kept along, and what it superseded may go. Bringing here what is
 * missing is the node's own work (node/src/services/api/pin_keeper.c). Held pins are the same for as long as somebody
 * waits: for what comes in must not push out what came before it.
 *
 * A pin also keeps the targets of the symbolic links in its tree. Finding them takes a walk over the tree, so the node
 * reports them with the request. They are stored with the pin, which protects them from the first step after a restart.
 *
 * The pin of a version has a reserved path (replica/pin_path.h).
 *
 * The pins of this node's pools are copies of those in the registry (gossip/pool.h), and are not stored again. After a
 * restart, their targets are unprotected until the node has reported them.
 *
 * While a volume is deleted, its pins rest: nobody could read what they keep, or name the volume to end
 * them. */
#include "retention/retention.h"

#include "gossip/answer.h"
#include "replica/error.h"
#include "replica/layer.h"
#include "replica/map.h"
#include "replica/pin_path.h"
#include "replica/scan.h"
#include "replica/view_files.h"
#include "replica/view_partial.h"
#include "volume/quorum/partial/quorum_partial.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define NAMES_LOOKED_AT 1000 /* of one content; with more it counts as pinned, where its volume has pins */

/* The targets of a pin (replica_path_set_pack) may exceed the size of a value, so they are stored in parts:
 *   K volume path            part 0
 *   k volume path 00 part    each further part; the number is one byte
 * Every part but the last has PART_SIZE bytes. The last is shorter, and may be empty. */
#define PART_SIZE ((size_t)REPLICA_KV_VALUE_MAX)
#define PARTS_MAX (REPLICA_PATH_SET_BYTES_MAX / PART_SIZE + 1)
_Static_assert(PARTS_MAX <= UINT8_MAX, "the number of a part is one byte");

struct pin_key {
    uint8_t bytes[1 + REPLICA_ID_SIZE + REPLICA_PATH_MAX + 2];
    size_t size;
};

static struct pin_key key_of(const struct retention_pin *pin, size_t part)
{
    struct pin_key key = {.bytes = {part == 0 ? 'K' : 'k'}, .size = 1 + REPLICA_ID_SIZE + pin->size};
    assert(pin->size <= REPLICA_PATH_MAX);
    memcpy(key.bytes + 1, pin->volume.bytes, REPLICA_ID_SIZE);
    memcpy(key.bytes + 1 + REPLICA_ID_SIZE, pin->path, pin->size);
    if (part > 0) {
        key.bytes[key.size++] = 0;
        key.bytes[key.size++] = (uint8_t)part;
    }
    return key;
}

/* Deletes the parts of the pin's current targets from `first` on. A packed set is never larger than the set in memory. */
static void delete_parts(const struct retention_pin *pin, size_t first, struct replica_kv_batch *log)
{
    for (size_t part = first; part <= pin->targets.bytes / PART_SIZE; part++) {
        const struct pin_key key = key_of(pin, part);
        replica_kv_batch_delete(log, key.bytes, key.size);
    }
}

static void put_parts(const struct retention_pin *pin, const struct replica_buffer *packed,
                      struct replica_kv_batch *log)
{
    for (size_t at = 0; at <= packed->size; at += PART_SIZE) {
        const struct pin_key key = key_of(pin, at / PART_SIZE);
        const size_t n = packed->size - at < PART_SIZE ? packed->size - at : PART_SIZE;
        replica_kv_batch_put(log, key.bytes, key.size, n > 0 ? packed->data + at : key.bytes, n);
    }
}

static struct replica_path path_of(const struct retention_pin *pin)
{
    return (struct replica_path){pin->path, pin->size};
}

static bool is_same(struct replica_path a, struct replica_path b)
{
    return replica_bytes_compare(a.text, a.size, b.text, b.size) == 0;
}

static bool is_at_or_below(struct replica_path path, struct replica_path dir)
{
    return replica_path_is_below(path, dir) || is_same(path, dir);
}

/* The array */

/* A lasting pin of a tag follows it in the map, also if the tag is deleted and created again. */
static void want_trees(const struct gossip_retention *retention, const struct retention_pin *pin)
{
    if (pin->token != 0 || !replica_tag_is_reserved(path_of(pin)) ||
        replica_pin_path_split(path_of(pin)).is_cut)
        return;
    struct attached_volume *attached = attached_volume_find(retention->table, &pin->volume);
    if (attached != NULL)
        attached->wants_trees = true;
}

/* The new pin has no targets. Errors: NOSPACE, or of one that is held BUSY (there are too many); NOMEM. */
static int add_pin(struct gossip_retention *retention, enum retention_pin_kind kind,
                   const struct replica_id *volume, struct replica_path path, uint64_t token,
                   struct retention_pin **ret_pin)
{
    struct retention_pins *pins = &retention->pins;
    struct retention_pin *pin;

    assert((kind == PIN_HELD) == (token != 0));

    if (kind == PIN_OWN && pins->lasting_n - pins->pool_n == GOSSIP_PINS_MAX)
        return REPLICA_E_NOSPACE;
    if (kind == PIN_POOL && pins->pool_n == GOSSIP_PINS_POOL_MAX)
        return REPLICA_E_NOSPACE;
    if (kind == PIN_HELD && pins->n - pins->lasting_n == GOSSIP_PINS_HELD_MAX)
        return REPLICA_E_BUSY;
    if (replica_grow(&pins->items, pins->n, &pins->capacity, sizeof(struct retention_pin *)) != 0 ||
        (pin = malloc(sizeof *pin + path.size)) == NULL)
        return REPLICA_E_NOMEM;
    pin->kind = kind;
    pin->volume = *volume;
    pin->token = token;
    pin->targets = (struct replica_path_set){0};
    pin->size = path.size;
    if (path.size > 0)
        memcpy(pin->path, path.text, path.size);
    pins->items[pins->n++] = pin;
    if (token == 0) {
        pins->items[pins->n - 1] = pins->items[pins->lasting_n];
        pins->items[pins->lasting_n++] = pin;
    }
    if (kind == PIN_POOL)
        pins->pool_n++;
    want_trees(retention, pin);
    *ret_pin = pin;
    return 0;
}

static void drop(struct retention_pins *pins, size_t i)
{
    assert(i < pins->n);
    if (pins->items[i]->kind == PIN_POOL)
        pins->pool_n--;
    replica_path_set_close(&pins->items[i]->targets);
    free(pins->items[i]);
    if (i < pins->lasting_n) {
        pins->items[i] = pins->items[--pins->lasting_n];
        i = pins->lasting_n;
    }
    pins->items[i] = pins->items[--pins->n];
}

void retention_pins_close(struct gossip_retention *retention)
{
    while (retention->pins.n > 0)
        drop(&retention->pins, retention->pins.n - 1);
    free(retention->pins.items);
}

static int load_targets(struct retention_pin *pin, struct replica_kv *log)
{
    struct replica_buffer packed, value;
    int rv = 0;
    replica_buffer_init(&packed);
    replica_buffer_init(&value);
    for (size_t part = 0; rv == 0 && part < PARTS_MAX && packed.size == part * PART_SIZE; part++) {
        const struct pin_key key = key_of(pin, part);
        rv = replica_kv_get(log, key.bytes, key.size, &value);
        if (rv == 0 && value.size > 0)
            rv = replica_buffer_append(&packed, value.data, value.size);
    }
    if (rv == 0)
        rv = replica_path_set_read(packed.data, packed.size, &pin->targets);
    replica_buffer_close(&packed);
    replica_buffer_close(&value);
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_MALFORMED || rv == REPLICA_E_LIMIT ? REPLICA_E_CORRUPT
                                                                                          : rv;
}

int retention_pins_load(struct gossip_retention *retention)
{
    struct replica_scan scan = REPLICA_SCAN(retention->log, "K", 1, .rest_min = REPLICA_ID_SIZE);
    while (replica_scan_next(&scan)) {
        struct replica_path path = {(const char *)scan.rest + REPLICA_ID_SIZE, scan.rest_n - REPLICA_ID_SIZE};
        struct replica_id volume;
        struct retention_pin *pin;
        memcpy(volume.bytes, scan.rest, sizeof volume.bytes);
        scan.rv = path.size > REPLICA_PATH_MAX || !replica_path_is_canonical(path.text, path.size)
                      ? REPLICA_E_CORRUPT
                      : add_pin(retention, PIN_OWN, &volume, path, 0, &pin);
        if (scan.rv == 0)
            scan.rv = load_targets(pin, retention->log);
    }
    return replica_scan_end(&scan);
}

/* Requests */

static struct retention_pin *find_lasting(const struct retention_pins *pins, enum retention_pin_kind kind,
                                          const struct replica_id *volume, struct replica_path path)
{
    for (size_t i = 0; i < pins->lasting_n; i++)
        if (pins->items[i]->kind == kind && replica_id_equal(&pins->items[i]->volume, volume) &&
            is_same(path_of(pins->items[i]), path))
            return pins->items[i];
    return NULL;
}

/* The copy leaves out the paths that lie below another one. Errors: NOMEM. */
static int copy_targets(const struct replica_path_set *targets, struct replica_path_set *ret_copy)
{
    struct replica_buffer packed;
    int rv;
    replica_buffer_init(&packed);
    if (targets != NULL)
        replica_path_set_pack(&packed, targets);
    rv = packed.failed ? REPLICA_E_NOMEM : replica_path_set_read(packed.data, packed.size, ret_copy);
    replica_buffer_close(&packed);
    return rv;
}

/* Replaces the pin's records by ones with these targets. An update that changes nothing writes nothing. */
static void store_targets(const struct retention_pin *pin, const struct replica_path_set *targets,
                          bool is_update, struct replica_kv_batch *log)
{
    struct replica_buffer before, after;
    replica_buffer_init(&before);
    replica_buffer_init(&after);
    replica_path_set_pack(&before, &pin->targets);
    replica_path_set_pack(&after, targets);
    if (before.failed || after.failed) {
        log->failed = true;
    } else if (!is_update || replica_bytes_compare(before.data, before.size, after.data, after.size) != 0) {
        delete_parts(pin, after.size / PART_SIZE + 1, log);
        put_parts(pin, &after, log);
    }
    replica_buffer_close(&before);
    replica_buffer_close(&after);
}

/* Gives the pin a copy of the request's targets, and stores one of this node's own pins. Errors: NOMEM. */
static int set_targets(struct retention_pin *pin, const struct gossip_peer_request *request,
                       struct gossip_update *update)
{
    struct replica_path_set targets;
    const int rv = copy_targets(request->targets, &targets);
    if (rv != 0)
        return rv;
    if (pin->kind == PIN_OWN)
        store_targets(pin, &targets, request->updates, &update->log);
    replica_path_set_close(&pin->targets);
    pin->targets = targets;
    return 0;
}

int retention_pins_add(struct gossip_retention *retention, const struct gossip_peer_request *request,
                       struct gossip_update *update)
{
    const enum retention_pin_kind kind = request->is_for_pool ? PIN_POOL : PIN_OWN;
    struct retention_pin *pin = NULL;
    int rv = 0;

    assert(request->updates || !request->is_for_pool);

    if (request->held)
        rv = add_pin(retention, PIN_HELD, &request->volume, request->path, request->token, &pin);
    else if ((pin = find_lasting(&retention->pins, kind, &request->volume, request->path)) == NULL &&
             !request->updates)
        rv = add_pin(retention, PIN_OWN, &request->volume, request->path, 0, &pin);

    if (rv == REPLICA_E_NOSPACE || rv == REPLICA_E_BUSY) {
        quorum_answer_code(update, request->token, rv,
                           rv == REPLICA_E_BUSY
                               ? "too many paths are being warmed at once; specify directories instead of "
                                 "single files, or try again later"
                               : "this node has too many pins; pin directories instead of single files",
                           false);
        return 0;
    }
    if (rv == 0 && pin != NULL)
        rv = set_targets(pin, request, update);
    if (rv != 0 || request->held)
        return rv;
    gossip_update_answer(update, request->token, 0, NULL, !request->updates);
    return 0;
}

/* Ends this node's own pins of volume at and below dir; returns how many. */
static uint64_t unpin(struct retention_pins *pins, const struct replica_id *volume, struct replica_path dir,
                      struct gossip_update *update)
{
    uint64_t count = 0;
    for (size_t i = pins->lasting_n; i-- > 0;) {
        if (pins->items[i]->kind != PIN_OWN || !replica_id_equal(&pins->items[i]->volume, volume) ||
            !is_at_or_below(path_of(pins->items[i]), dir))
            continue;
        delete_parts(pins->items[i], 0, &update->log);
        drop(pins, i);
        count++;
    }
    return count;
}

int retention_pins_end(struct gossip_retention *retention, const struct gossip_peer_request *request,
                       struct gossip_update *update)
{
    uint64_t count = unpin(&retention->pins, &request->volume, request->path, update);
    if (count == 0)
        gossip_update_answer(update, request->token, REPLICA_E_NOTFOUND, NULL, false);
    else
        gossip_answer_give(update, request->token, &(uint64_t){count}, sizeof(uint64_t), NULL, true);
    return 0;
}

void retention_pins_cancel(struct gossip_retention *retention, uint64_t token)
{
    for (size_t i = retention->pins.lasting_n; i < retention->pins.n; i++)
        if (retention->pins.items[i]->token == token) {
            drop(&retention->pins, i);
            return;
        }
}

/* The pins of pools */

/* The volume's pins for the pools of this node. A deleted volume has none. */
static struct gossip_pool_pins find_wanted(const struct gossip_retention *retention,
                                           const struct replica_id *id)
{
    const struct gossip_volume *volume = gossip_control_volume(retention->control, id);
    struct gossip_pool_pins wanted = {0};
    struct gossip_member_record self;
    struct gossip_pool_pin pin;

    if (volume == NULL || volume->deleted)
        return wanted;

    gossip_member_self(retention->member, &self);
    for (size_t cursor = 0; gossip_pool_pins_next(&volume->pool_pins, &cursor, &pin);)
        if (gossip_pool_is_among(pin.pool, self.pools))
            (void)gossip_pool_pins_add(&wanted, &pin);
    return wanted;
}

static bool has_path(const struct gossip_pool_pins *pins, struct replica_path path)
{
    char text[REPLICA_PATH_MAX + 1];
    struct gossip_pool_pin pin;

    for (size_t cursor = 0; gossip_pool_pins_next(pins, &cursor, &pin);)
        if (is_same(gossip_pool_pin_path(&pin, text), path))
            return true;
    return false;
}

static void drop_unwanted(struct gossip_retention *retention, const struct replica_id *volume,
                          const struct gossip_pool_pins *wanted)
{
    struct retention_pins *pins = &retention->pins;
    const size_t before_n = pins->pool_n;

    for (size_t i = pins->lasting_n; i-- > 0 && pins->pool_n > 0;) {
        const struct retention_pin *pin = pins->items[i];

        if (pin->kind == PIN_POOL && replica_id_equal(&pin->volume, volume) &&
            !has_path(wanted, path_of(pin)))
            drop(pins, i);
    }

    if (pins->pool_n < before_n)
        retention_evict_reconsider(retention);
}

int retention_pins_follow(struct gossip_retention *retention, const struct replica_id *volume)
{
    const struct gossip_pool_pins wanted = find_wanted(retention, volume);
    char text[REPLICA_PATH_MAX + 1];
    struct gossip_pool_pin pin;

    drop_unwanted(retention, volume, &wanted);

    for (size_t cursor = 0; gossip_pool_pins_next(&wanted, &cursor, &pin);) {
        const struct replica_path path = gossip_pool_pin_path(&pin, text);
        struct retention_pin *added;

        /* Two pools of this node may have pinned the same path. */
        if (find_lasting(&retention->pins, PIN_POOL, volume, path) != NULL)
            continue;

        /* A pin beyond the limit is left out, and the node reports it as refused. */
        if (add_pin(retention, PIN_POOL, volume, path, 0, &added) == REPLICA_E_NOMEM)
            return REPLICA_E_NOMEM;
    }
    return 0;
}

/* Deleted volumes */

void retention_pins_forget(struct gossip_retention *retention, const struct replica_id *volume,
                           struct gossip_update *update)
{
    (void)unpin(&retention->pins, volume, (struct replica_path){"", 0}, update);
    drop_unwanted(retention, volume, &(struct gossip_pool_pins){0});
}

static bool is_deleted(const struct gossip_retention *retention, const struct replica_id *volume)
{
    const struct gossip_volume *found = gossip_control_volume(retention->control, volume);
    return found != NULL ? found->deleted : gossip_control_is_freed(retention->control, volume);
}

struct gossip_pin retention_pins_at(const struct gossip_retention *retention, size_t i)
{
    const struct retention_pin *pin = retention->pins.items[i];
    assert(i < retention->pins.lasting_n);
    return (struct gossip_pin){.volume = pin->volume,
                               .path = path_of(pin),
                               .rests = is_deleted(retention, &pin->volume),
                               .is_of_pool = pin->kind == PIN_POOL};
}

/* What they keep */

struct look {
    const struct gossip_retention *retention;
    const struct replica_content_id *content;
    const struct replica_id *volume;
    const struct replica_map *map;
    const struct retention_pin *pin; /* of a commit, a time, or a tag in a layer */
    unsigned kinds;                  /* Only pins of these kinds count. */
    size_t names;
};

static bool counts(const struct look *look, const struct retention_pin *pin, const struct replica_id *volume)
{
    return (pin->kind & look->kinds) != 0 && replica_id_equal(&pin->volume, volume);
}

static bool is_target(const struct retention_pin *pin, struct replica_path name)
{
    return replica_path_set_covers(&pin->targets, pin->targets.n, name);
}

/* The pointer is read here, so that the files are protected from the moment at which the tag moves. */
static bool is_in_tag(const struct look *look, const struct replica_pin_path *pin, struct replica_path name)
{
    struct replica_id tree, current;
    struct replica_path below;
    return replica_tag_of_tree(name, &tree, &below) && is_at_or_below(below, pin->path) &&
           replica_tag_find(look->map, UINT64_MAX, pin->version, &current) == 0 &&
           replica_id_equal(&tree, &current);
}

static bool keeps_name(const struct look *look, const struct retention_pin *pin, struct replica_path name)
{
    struct replica_pin_path parts;
    if (!replica_tag_is_reserved(path_of(pin)))
        return !replica_tag_is_reserved(name) && (is_at_or_below(name, path_of(pin)) || is_target(pin, name));
    parts = replica_pin_path_split(path_of(pin));
    return !parts.is_cut && (is_target(pin, name) || is_in_tag(look, &parts, name));
}

/* 1: yes, or there are too many to be sure. */
static int is_name_pinned(void *context, struct replica_path name)
{
    struct look *look = context;
    const struct retention_pins *pins = &look->retention->pins;
    if (++look->names > NAMES_LOOKED_AT)
        return 1;
    for (size_t i = 0; i < pins->n; i++)
        if (counts(look, pins->items[i], look->volume) && keeps_name(look, pins->items[i], name))
            return 1;
    return 0;
}

static int is_name_in_cut(void *context, struct replica_path name)
{
    struct look *look = context;
    return ++look->names > NAMES_LOOKED_AT ||
           (!replica_tag_is_reserved(name) &&
            (is_at_or_below(name, replica_pin_path_split(path_of(look->pin)).path) ||
             is_target(look->pin, name)));
}

static int is_name_in_layer(void *context, struct replica_path name)
{
    const struct look *look = context;
    struct replica_path below;
    struct replica_id tree;
    return is_target(look->pin, name) ||
           (replica_tag_of_tree(name, &tree, &below) && is_name_in_cut(context, below));
}

/* Warming a tag does not need the map. */
static int is_held_in_layer(struct look *look, const char *tag)
{
    struct partial_layer *layer = quorum_partial_newest(look->retention->quorum, look->volume, tag);
    if (layer == NULL || !layer->is_complete || (look->pin->token == 0 && !layer->stored.snapshot.is_release))
        return 0;
    const struct replica_map map = quorum_partial_data_tree(look->retention->quorum, layer);
    return replica_map_reference_current_names(&map, look->content, is_name_in_layer, look);
}

static int is_pinned_in_version(struct look *look, const struct retention_pin *pin)
{
    struct replica_pin_path parts;
    const struct replica_view *view;
    if (!counts(look, pin, look->volume) || !replica_tag_is_reserved(path_of(pin)))
        return 0;
    parts = replica_pin_path_split(path_of(pin));
    view = parts.is_cut ? replica_pin_path_view(look->retention->views, look->volume, &parts) : NULL;
    look->pin = pin;
    look->names = 0;
    if (!parts.is_cut || (view != NULL && replica_view_is_release(&replica_view_info(view)->options)))
        return is_held_in_layer(look, parts.version);
    return view == NULL ? 0 : replica_view_files_names(view, look->content, is_name_in_cut, look);
}

static int is_pinned_in(void *context, const struct replica_id *volume)
{
    struct look *look = context;
    const struct retention_pins *pins = &look->retention->pins;
    const struct attached_volume *attached = attached_volume_find(look->retention->table, volume);
    size_t i = 0;
    int rv;
    while (i < pins->n && !counts(look, pins->items[i], volume))
        i++;
    if (i == pins->n || attached == NULL || is_deleted(look->retention, volume))
        return 0;
    look->volume = volume;
    look->names = 0;
    look->map = replica_volume_map(attached->volume);
    rv = replica_map_reference_current_names(look->map, look->content, is_name_pinned, look);
    for (; rv == 0 && i < pins->n; i++)
        rv = is_pinned_in_version(look, pins->items[i]);
    return rv;
}

static bool has_kinds(const struct retention_pins *pins, unsigned kinds)
{
    return ((kinds & PIN_OWN) != 0 && pins->lasting_n > pins->pool_n) ||
           ((kinds & PIN_POOL) != 0 && pins->pool_n > 0) ||
           ((kinds & PIN_HELD) != 0 && pins->n > pins->lasting_n);
}

int retention_pins_keep(const struct gossip_retention *retention, unsigned kinds,
                        const struct replica_content_id *content, bool *ret_pinned)
{
    struct look look = {.retention = retention, .content = content, .kinds = kinds};

    *ret_pinned = false;
    if (!has_kinds(&retention->pins, kinds))
        return 0;

    int rv = replica_map_reference_volumes(retention->map, content, is_pinned_in, &look);
    if (rv == 0)
        rv = replica_layer_each_volume(retention->log, content, is_pinned_in, &look);
    *ret_pinned = rv > 0;
    return rv > 0 ? 0 : rv;
}
