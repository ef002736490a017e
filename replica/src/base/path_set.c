#include "replica/path_set.h"

#include "replica/array.h"
#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define ITEM_OVERHEAD 48 /* bytes: the item's header, two pointers to it, and malloc's header */

void replica_path_set_close(struct replica_path_set *set)
{
    for (size_t i = 0; i < set->n; i++)
        free(set->added[i]);
    free(set->added);
    free(set->sorted);
    *set = (struct replica_path_set){0};
}

static int compare_path(const void *key, const void *at)
{
    const struct replica_path_set_item *item = *(struct replica_path_set_item *const *)at;
    const struct replica_path *path = key;
    return replica_bytes_compare(path->text, path->size, item->text, item->size);
}

/* Binary search. ret_index: where path is, or belongs, in set->sorted. */
static bool find_path(const struct replica_path_set *set, struct replica_path path, size_t *ret_index)
{
    return replica_array_find(set->sorted, set->n, sizeof(struct replica_path_set_item *), &path,
                              compare_path, ret_index);
}

bool replica_path_set_covers(const struct replica_path_set *set, size_t n, struct replica_path path)
{
    struct replica_path name;
    size_t index;
    while (n > 0) {
        if (find_path(set, path, &index) && set->sorted[index]->position < n)
            return true;
        if (path.size == 0)
            break;
        replica_path_split(path, &path, &name);
    }
    return false;
}

int replica_path_set_add(struct replica_path_set *set, struct replica_path path)
{
    const size_t pointer_size = sizeof(struct replica_path_set_item *);
    struct replica_path_set_item *item;
    size_t index;
    if (replica_path_set_covers(set, set->n, path))
        return 0;
    if (set->bytes + ITEM_OVERHEAD + path.size > REPLICA_PATH_SET_BYTES_MAX)
        return REPLICA_E_LIMIT;
    if (replica_grow(&set->added, set->n, &set->added_capacity, pointer_size) != 0 ||
        replica_grow(&set->sorted, set->n, &set->sorted_capacity, pointer_size) != 0 ||
        (item = malloc(sizeof *item + path.size)) == NULL)
        return REPLICA_E_NOMEM;
    item->position = set->n;
    item->size = path.size;
    if (path.size > 0)
        memcpy(item->text, path.text, path.size);
    (void)find_path(set, path, &index);
    memmove(set->sorted + index + 1, set->sorted + index, (set->n - index) * pointer_size);
    set->sorted[index] = set->added[set->n++] = item;
    set->bytes += ITEM_OVERHEAD + path.size;
    return 0;
}

struct replica_path replica_path_set_at(const struct replica_path_set *set, size_t position)
{
    assert(position < set->n);
    return (struct replica_path){set->added[position]->text, set->added[position]->size};
}

void replica_path_set_pack(struct replica_buffer *out, const struct replica_path_set *set)
{
    for (size_t i = 0; i < set->n; i++)
        replica_pack_str(out, set->sorted[i]->text, set->sorted[i]->size);
}

int replica_path_set_read(const uint8_t *data, size_t n, struct replica_path_set *ret_set)
{
    struct replica_path_set set = {0};
    struct replica_pack_reader reader;
    int rv = 0;
    replica_pack_reader_init(&reader, data, n);
    while (rv == 0 && n > 0 && replica_pack_reader_finish(&reader) != 0) {
        struct replica_path path;
        if (replica_pack_read_str(&reader, REPLICA_PATH_MAX, &path.text, &path.size) != 0 ||
            !replica_path_is_canonical(path.text, path.size))
            rv = REPLICA_E_MALFORMED;
        else
            rv = replica_path_set_add(&set, path);
    }
    if (rv != 0)
        replica_path_set_close(&set);
    else
        *ret_set = set;
    return rv;
}
