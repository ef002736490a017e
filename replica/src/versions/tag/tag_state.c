/* Bookkeeping entries are directories, because no purge matches those. Their fields are in one extended attribute. */
#include "versions/tag/tag.h"

#include "replica/merkle.h"

#include <string.h>

#define FIELDS_XATTR "user.fields"

static void code_tag_state(struct replica_codec *c, struct tag_state *state)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &state->last, REPLICA_TAG_STORE_NEVER - 2);
    replica_codec_end(c);
}

static void code_tag_summary(struct replica_codec *c, struct tag_summary *summary)
{
    replica_codec_begin(c);
    replica_codec_bool(c, &summary->is_partial);
    replica_codec_uint(c, &summary->totals.files, UINT64_MAX);
    replica_codec_uint(c, &summary->totals.bytes, UINT64_MAX);
    replica_codec_id(c, &summary->volume);
    replica_codec_vector(c, &summary->vector);
    replica_codec_uint(c, &summary->purges_n, UINT64_MAX);
    replica_codec_end(c);
}

/* Ops */

int tag_state_get(const struct tag_state *state, struct replica_target_name name,
                  struct replica_version *ret_version)
{
    const int rv = replica_map_get(&state->map, &name, state->seq, ret_version);
    return rv == 0 && ret_version->tombstone ? REPLICA_E_NOTFOUND : rv;
}

int tag_state_put(struct tag_state *state, struct replica_target_name name, struct replica_stamp base,
                  const struct replica_entry *entry)
{
    const struct replica_op op = {
        .target = name.target, .path = name.path, .object = name.object, .base = base, .entry = *entry};
    state->is_changed = true;
    return replica_op_list_add(state->list, &op);
}

int tag_state_remove(struct tag_state *state, struct replica_target_name name,
                     const struct replica_version *live)
{
    const struct replica_op op = {.target = name.target,
                                  .path = name.path,
                                  .object = name.object,
                                  .base = live->stamp,
                                  .tombstone = true};
    state->is_changed = true;
    return replica_op_list_add(state->list, &op);
}

int tag_state_remove_if_live(struct tag_state *state, struct replica_target_name name)
{
    struct replica_version version = {0};
    int rv = tag_state_get(state, name, &version);
    if (rv == 0)
        rv = tag_state_remove(state, name, &version);
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int tag_state_add_once(struct replica_set *set, const void *bytes, size_t n)
{
    const size_t before = set->n;
    struct replica_hash hash;
    replica_merkle_hash_bytes(bytes, n, &hash);
    if (replica_set_add(set, hash.bytes, REPLICA_ID_SIZE, REPLICA_ID_SIZE) == NULL)
        return REPLICA_E_NOMEM;
    return set->n > before ? 0 : REPLICA_E_EXISTS;
}

/* Bookkeeping */

/* fields: taken. */
static int put_fields(struct tag_state *state, struct replica_path path, struct replica_stamp base,
                      struct replica_buffer *fields)
{
    struct replica_buffer xattrs = {0};
    replica_pack_array(&xattrs, 2);
    replica_pack_cstr(&xattrs, FIELDS_XATTR);
    replica_pack_bin(&xattrs, fields->data, fields->size);
    const struct replica_entry entry = {
        .kind = REPLICA_KIND_DIRECTORY, .xattrs = xattrs.data, .xattrs_size = xattrs.size};
    const int rv = xattrs.failed || fields->failed ? REPLICA_E_NOMEM
                                                   : tag_state_put(state, tag_path_name(path), base, &entry);
    replica_buffer_close(&xattrs);
    replica_buffer_close(fields);
    return rv;
}

static int find_fields(void *context, const char *name, size_t name_n, const uint8_t *value, size_t n)
{
    if (replica_bytes_compare(name, name_n, FIELDS_XATTR, strlen(FIELDS_XATTR)) == 0)
        replica_pack_reader_init(context, value, n);
    return 0;
}

static struct replica_pack_reader fields_of(const struct replica_entry *entry)
{
    struct replica_pack_reader reader = {.data = (const uint8_t *)""};
    (void)replica_entry_each_xattr(entry, find_fields, &reader);
    return reader;
}

int tag_state_load(struct tag_state *state)
{
    struct replica_version version = {0};
    int rv = tag_state_get(state, tag_path_name(TAG_STORE_PATH(REPLICA_TAG_STORE_STATE)), &version);
    if (rv == 0) {
        struct replica_pack_reader reader = fields_of(&version.entry);
        state->stamp = version.stamp;
        rv = REPLICA_READ(&reader, code_tag_state, state) == 0 ? 0 : REPLICA_E_LIMIT;
    }
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int tag_state_save(struct tag_state *state)
{
    struct replica_buffer fields = {0};
    REPLICA_ENCODE(&fields, code_tag_state, state);
    return put_fields(state, TAG_STORE_PATH(REPLICA_TAG_STORE_STATE), state->stamp, &fields);
}

struct tag_summary tag_state_summary_of(const struct replica_entry *entry)
{
    struct replica_pack_reader reader = fields_of(entry);
    struct tag_summary summary = {.is_partial = true};
    return REPLICA_READ(&reader, code_tag_summary, &summary) == 0 ? summary
                                                                  : (struct tag_summary){.is_partial = true};
}

int tag_state_put_summary(struct tag_state *state, const struct replica_id *tree,
                          const struct tag_summary *summary, bool is_new)
{
    const struct replica_tag_path path = replica_tag_store_path_in(REPLICA_TAG_STORE_GENERATIONS, tree);
    struct replica_buffer fields = {0};
    REPLICA_ENCODE(&fields, code_tag_summary, summary);
    return put_fields(state, replica_tag_path_of(&path), is_new ? (struct replica_stamp){0} : state->stamp,
                      &fields);
}

int tag_state_find_whole(const struct tag_state *state, const struct replica_id *tree,
                         struct tag_summary *ret_summary)
{
    const struct replica_tag_path root = replica_tag_store_path_in(REPLICA_TAG_STORE_ROOTS, tree),
                                  summary = replica_tag_store_path_in(REPLICA_TAG_STORE_GENERATIONS, tree);
    struct replica_version version = {0};
    int rv = tag_state_get(state, tag_path_name(replica_tag_path_of(&root)), &version);
    if (rv == 0)
        rv = tag_state_get(state, tag_path_name(replica_tag_path_of(&summary)), &version);
    if (rv == 0)
        *ret_summary = tag_state_summary_of(&version.entry);
    replica_version_close(&version);
    return rv;
}
