#include "replica/nameless.h"

#include "metadata/volume/volume.h"
#include "replica/error.h"
#include "replica/tag.h"

#include <assert.h>
#include <stdlib.h>

#define RECORDS_MAX 150 /* per call; each takes a further read for its names */

#define OBJECTS_PREFIX_SIZE                                                                                  \
    (1 + REPLICA_ID_SIZE + 1) /* 'e', the volume, and the 00 of an object's target-key */

struct nameless_search {
    struct map_key next;
    struct map_newest newest;
    struct replica_op_list ops;
};

bool replica_nameless_is_due(const struct replica_volume *volume, uint64_t now_ms)
{
    if (volume->nameless.search != NULL)
        return true;
    return !volume->nameless.is_searched && now_ms >= volume->nameless.paused_until_ms;
}

void nameless_end_search(struct replica_volume *volume)
{
    if (volume->nameless.search != NULL)
        replica_op_list_close(&volume->nameless.search->ops);
    free(volume->nameless.search);
    volume->nameless.search = NULL;
}

static int begin_search(struct replica_volume *volume)
{
    struct nameless_search *search = calloc(1, sizeof *search);
    if (search == NULL)
        return REPLICA_E_NOMEM;

    map_key_start(&search->next, 'e', &volume->state.id);
    map_key_append(&search->next, "", 1);
    volume->nameless.search = search;

    /* A commit that leaves a nameless object behind the search's position clears this again. */
    volume->nameless.is_searched = true;
    return 0;
}

static int add_if_nameless(const struct replica_volume *volume, const struct replica_scan *scan,
                           size_t *reads)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    struct replica_version version = {0};
    bool has_name = true;

    int rv = map_key_parse_target(scan->rest - 1, scan->rest_n + 1 - MAP_VERSION_SIZE, text, &name);
    if (rv == 0)
        rv = map_version_decode(scan->value, scan->value_n, &version);

    /* Tags collect their own objects. */
    if (rv == 0 && !version.tombstone && !replica_tag_is_target(&name)) {
        rv = map_show_has_link(&volume->map, &name.object, volume->state.applied_seq, &has_name);
        *reads += 1;
    }

    if (rv == 0 && !has_name) {
        const struct replica_op removal = {
            .target = REPLICA_TARGET_OBJECT, .object = name.object, .base = version.stamp, .tombstone = true};
        rv = replica_op_list_add(&volume->nameless.search->ops, &removal);
    }

    replica_version_close(&version);
    return rv;
}

/* Each object is judged in the state that is applied when the search comes to it. */
static int search_some(const struct replica_volume *volume, size_t *reads)
{
    struct nameless_search *search = volume->nameless.search;
    const struct map_key from = search->next;
    size_t left = RECORDS_MAX;

    struct replica_scan scan = MAP_SCAN_FROM(volume->map.kv, from, OBJECTS_PREFIX_SIZE, MAP_VERSION_SIZE,
                                             .left = &left, .reads = reads);
    while (search->ops.op_count < REPLICA_NAMELESS_MAX &&
           map_newest_next(&search->newest, &scan, volume->state.applied_seq))
        scan.rv = add_if_nameless(volume, &scan, reads);

    if (scan.rv == REPLICA_E_AGAIN && scan.key_n > sizeof search->next.bytes)
        scan.rv = REPLICA_E_CORRUPT;
    if (scan.rv == REPLICA_E_AGAIN)
        map_key_set(&search->next, scan.key, scan.key_n);
    return replica_scan_end(&scan);
}

int replica_nameless_search(struct replica_volume *volume, uint64_t now_ms, size_t *reads,
                            struct replica_op_list *ret_ops)
{
    int rv = 0;

    assert(!volume->state.map_lost);

    if (volume->nameless.search == NULL)
        rv = begin_search(volume);
    if (rv == 0)
        rv = search_some(volume, reads);
    if (rv == 0)
        rv = replica_op_list_finish(&volume->nameless.search->ops);
    if (rv != 0)
        return rv;

    *ret_ops = volume->nameless.search->ops;
    volume->nameless.search->ops = (struct replica_op_list){0};
    nameless_end_search(volume);

    /* Their removal may fail, and there may be more. */
    if (ret_ops->op_count > 0) {
        volume->nameless.is_searched = false;
        volume->nameless.paused_until_ms = now_ms + REPLICA_NAMELESS_PAUSE_MS;
    }
    return 0;
}
