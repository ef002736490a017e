#include "replica/release.h"

#include "metadata/partial/partial.h"
#include "replica/array.h"
#include "replica/tag_note.h"

#include <string.h>

#define MOVES_MAX 333 /* of a tag that are searched; each costs three reads */

void replica_release_code(struct replica_codec *c, struct replica_release *release)
{
    replica_codec_begin(c);
    replica_codec_id(c, &release->tree);
    replica_codec_text(c, release->tag, sizeof release->tag);
    replica_codec_require(
        c, replica_tag_name_is_valid((struct replica_path){release->tag, strlen(release->tag)}));
    replica_codec_end(c);
}

static int read_pointer_at(const struct replica_volume *volume, const char *tag, uint64_t seq,
                           struct replica_version *ret_version)
{
    const struct replica_tag_path path = replica_tag_pointer_path(tag);
    const struct replica_target_name name = {.target = REPLICA_TARGET_PATH,
                                             .path = replica_tag_path_of(&path)};
    const int rv = replica_map_get(&volume->map, &name, seq, ret_version);
    return rv == REPLICA_E_NOTFOUND ? REPLICA_E_EXPIRED : rv;
}

/* The tree is whole wherever the tag names it. */
static int try_place(const struct replica_volume *volume, const struct replica_release *release, uint64_t seq,
                     uint64_t *ret_seq)
{
    struct replica_id tree;
    const int rv = replica_tag_find(&volume->map, seq, release->tag, &tree);
    if (rv == REPLICA_E_NOTFOUND || (rv == 0 && !replica_id_equal(&tree, &release->tree)))
        return REPLICA_E_EXPIRED;
    if (rv == 0)
        *ret_seq = seq;
    return rv;
}

static int search_moves(const struct replica_volume *volume, const struct replica_release *release,
                        uint64_t oldest_seq, size_t *reads, uint64_t *ret_seq)
{
    uint64_t seq = volume->state.applied_seq;
    for (size_t i = 0; i < MOVES_MAX && seq >= oldest_seq; i++, *reads += 3) {
        struct replica_version pointer = {0};
        int rv = try_place(volume, release, seq, ret_seq);
        if (rv != REPLICA_E_EXPIRED)
            return rv;
        rv = read_pointer_at(volume, release->tag, seq, &pointer);
        seq = pointer.apply_seq - 1;
        replica_version_close(&pointer);
        if (rv != 0)
            return rv;
    }
    return REPLICA_E_EXPIRED;
}

int replica_release_find_place(const struct replica_volume *volume, const struct replica_release *release,
                               bool needs_data, size_t *reads, uint64_t *ret_seq)
{
    int rv = search_moves(volume, release, needs_data ? volume_sweep_reach(volume) : volume->state.swept_seq,
                          reads, ret_seq);
    for (size_t i = 0; rv == REPLICA_E_EXPIRED && i < volume->kept_n; i++, ++*reads)
        if (volume->kept_seqs[i] <= volume->state.applied_seq)
            rv = try_place(volume, release, volume->kept_seqs[i], ret_seq);
    return rv;
}

int replica_release_describe(const struct replica_volume *volume, const struct replica_release *release,
                             size_t *reads, struct replica_slice_snapshot *ret_snapshot)
{
    struct replica_version pointer = {0};
    uint64_t seq = 0;
    int rv = replica_release_find_place(volume, release, true, reads, &seq);
    if (rv == 0)
        rv = read_pointer_at(volume, release->tag, seq, &pointer);
    if (rv == 0)
        rv = replica_slice_describe(volume, "", ret_snapshot);
    if (rv == 0) {
        const struct replica_tag_note note = replica_tag_note_of(&pointer.entry);
        replica_id_format(&release->tree, ret_snapshot->tag);
        ret_snapshot->tree = release->tree;
        ret_snapshot->is_release = true;
        ret_snapshot->release.stamp = pointer.stamp;
        memcpy(ret_snapshot->release.tag, release->tag, sizeof release->tag);
        memcpy(ret_snapshot->release.source, note.source, sizeof note.source);
    }
    replica_version_close(&pointer);
    return rv;
}

int replica_release_keep_place(struct replica_volume *volume, uint64_t seq)
{
    if (volume->kept_n == REPLICA_RELEASES_MAX)
        return REPLICA_E_LIMIT;
    return replica_array_insert(&volume->kept_seqs, &volume->kept_n, &volume->kept_capacity, sizeof seq,
                                volume->kept_n, &seq);
}

void replica_release_drop_place(struct replica_volume *volume, uint64_t seq)
{
    for (size_t i = 0; i < volume->kept_n; i++)
        if (volume->kept_seqs[i] == seq) {
            volume->kept_seqs[i] = volume->kept_seqs[--volume->kept_n];
            volume->sweep_unfinished |= seq < volume_sweep_reach(volume);
            return;
        }
}
