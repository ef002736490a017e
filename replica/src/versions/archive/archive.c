/* The encoding of an archive's description and of its parts. Both come from a bucket, and are untrusted. */
#include "versions/archive/archive.h"

#include "replica/error.h"
#include "replica/tag.h"

#define MAGIC   "remora metadata"
#define VERSION 1
#define PLAIN   0 /* How the items after the header are encoded. Other values are reserved for encryption. */

#define HEADER_ITEMS 3
/* Far enough from the end of an hlc's range that stamps can go on rising. */
#define HLC_MAX (UINT64_MAX >> 1)

static const size_t FIELDS[] = {[ARCHIVE_START] = 2, [ARCHIVE_PLACE] = 10, [ARCHIVE_WINNER] = 4,
                                [ARCHIVE_LOSER] = 4, [ARCHIVE_OPS] = 2,    [ARCHIVE_COMMIT] = 10};

static void code_stamp(struct replica_codec *c, struct replica_stamp *stamp)
{
    replica_codec_stamp(c, stamp);
    replica_codec_require(c, stamp->hlc <= HLC_MAX);
}

void replica_archive_code(struct replica_codec *c, struct replica_archive *archive)
{
    replica_codec_begin(c);
    code_stamp(c, &archive->stamp);
    code_stamp(c, &archive->oldest);
    replica_codec_uint(c, &archive->parts_n, UINT32_MAX);
    replica_codec_uint(c, &archive->snapshot_first, archive->parts_n);
    replica_codec_uint(c, &archive->snapshot_n, archive->parts_n - archive->snapshot_first);
    replica_codec_id(c, &archive->volume);
    replica_codec_id(c, &archive->store);
    replica_codec_uint(c, &archive->oldest_seq, MAP_NOW);
    replica_codec_uint(c, &archive->prefix_seq, MAP_NOW);
    replica_codec_uint(c, &archive->end_seq, MAP_NOW);
    replica_codec_require(c, archive->prefix_seq <= archive->end_seq);
    replica_codec_end_exact(c);
}

void replica_archive_pack(struct replica_buffer *out, const struct replica_archive *archive)
{
    REPLICA_ENCODE(out, replica_archive_code, archive);
}

int replica_archive_read(struct replica_pack_reader *reader, struct replica_archive *ret_archive)
{
    return REPLICA_READ(reader, replica_archive_code, ret_archive);
}

/* Writing parts */

void archive_pack_header(struct replica_buffer *out)
{
    replica_pack_array(out, HEADER_ITEMS);
    replica_pack_cstr(out, MAGIC);
    replica_pack_uint(out, VERSION);
    replica_pack_uint(out, PLAIN);
}

static void begin_item(struct replica_buffer *out, enum archive_kind kind)
{
    replica_pack_array(out, FIELDS[kind]);
    replica_pack_uint(out, kind);
}

void archive_pack_start(struct replica_buffer *out, const struct replica_stamp *stamp)
{
    begin_item(out, ARCHIVE_START);
    replica_pack_stamp(out, stamp);
}

/* The fields between the kind and the user. */
static void code_commit(struct replica_codec *c, struct replica_delta *commit)
{
    struct replica_stamp stamp =
        replica_codec_is_decoding(c) ? (struct replica_stamp){0} : replica_delta_stamp(commit);
    char *name = commit->tag.name;
    code_stamp(c, &stamp);
    replica_codec_require(c, stamp.hlc > 0 && !replica_id_is_zero(&stamp.commit));
    if (replica_codec_is_decoding(c))
        *commit = (struct replica_delta){
            .commit = stamp.commit, .stamp_hlc = stamp.hlc, .ops = (const uint8_t *)""};
    replica_codec_id(c, &commit->node);
    replica_codec_uint(c, &commit->time_ms, UINT64_MAX);
    replica_codec_uint(c, &commit->op_count, UINT64_MAX);
    replica_codec_uint(c, &commit->byte_count, UINT64_MAX);
    replica_codec_str(c, &commit->message, &commit->message_size, REPLICA_MESSAGE_MAX);
    replica_codec_uint(c, &commit->tag.action, REPLICA_TAG_CATALOG);
    replica_codec_text(c, name, sizeof commit->tag.name);
    replica_codec_require(c, name[0] == '\0' ||
                                 replica_tag_name_is_valid((struct replica_path){name, strlen(name)}));
    replica_codec_stamp(c, &commit->tag.base);
}

void archive_pack_commit(struct replica_buffer *out, enum archive_kind kind,
                         const struct replica_delta *commit)
{
    replica_pack_array(out, FIELDS[kind] + commit->user.is_known);
    replica_pack_uint(out, kind);
    REPLICA_ENCODE(out, code_commit, commit);
    if (commit->user.is_known)
        replica_user_pack(out, &commit->user);
}

void archive_pack_version(struct replica_buffer *out, enum archive_kind kind, uint64_t place,
                          const struct replica_target_name *name, const struct replica_version *version)
{
    begin_item(out, kind);
    replica_pack_uint(out, place);
    cut_part_add(out, name, version);
}

void archive_pack_ops(struct replica_buffer *out, const struct replica_buffer *ops)
{
    begin_item(out, ARCHIVE_OPS);
    replica_pack_bin(out, ops->data, ops->size);
    out->failed = out->failed || ops->failed;
}

/* Reading parts */

int archive_read_header(struct replica_pack_reader *reader)
{
    uint64_t version, encoding;
    const char *magic;
    size_t items, n;
    replica_pack_read_array(reader, SIZE_MAX, &items);
    replica_pack_read_str(reader, sizeof MAGIC, &magic, &n);
    replica_pack_read_uint(reader, UINT64_MAX, &version);
    if (reader->failed || replica_bytes_compare(magic, n, MAGIC, sizeof MAGIC - 1) != 0)
        return REPLICA_E_MALFORMED;
    if (version != VERSION)
        return REPLICA_E_VERSION;
    if (items != HEADER_ITEMS || replica_pack_read_uint(reader, UINT64_MAX, &encoding) != 0)
        return REPLICA_E_MALFORMED;
    return encoding == PLAIN ? 0 : REPLICA_E_VERSION;
}

static int read_version(struct replica_pack_reader *reader, struct archive_item *item)
{
    const struct replica_version *version = &item->version.version;
    int rv = replica_pack_read_uint(reader, MAP_NOW, &item->place);
    if (rv == 0)
        rv = cut_part_read(reader, &item->version);
    return rv == 0 && (item->place == 0 || version->stamp.hlc > HLC_MAX) ? REPLICA_E_MALFORMED : rv;
}

int archive_read_item(struct replica_pack_reader *reader, struct archive_item *ret_item)
{
    uint64_t kind;
    bool has_user;
    size_t n;
    replica_pack_read_array(reader, SIZE_MAX, &n);
    replica_pack_read_uint(reader, ARCHIVE_COMMIT, &kind);
    has_user = !reader->failed && (kind == ARCHIVE_PLACE || kind == ARCHIVE_COMMIT) && n > FIELDS[kind];
    if (reader->failed || n != FIELDS[kind] + has_user)
        return REPLICA_E_MALFORMED;
    ret_item->kind = (enum archive_kind)kind;
    switch (ret_item->kind) {
    case ARCHIVE_START:
        return REPLICA_READ(reader, code_stamp, &ret_item->start);
    case ARCHIVE_PLACE:
    case ARCHIVE_COMMIT:
        if (REPLICA_READ(reader, code_commit, &ret_item->commit) == 0 && has_user)
            ret_item->commit.user = replica_user_read(reader);
        break;
    case ARCHIVE_WINNER:
    case ARCHIVE_LOSER:
        return read_version(reader, ret_item);
    case ARCHIVE_OPS:
        replica_pack_read_bin(reader, REPLICA_ARCHIVE_PART_MAX, &ret_item->ops, &ret_item->ops_size);
        break;
    }
    return reader->failed ? REPLICA_E_MALFORMED : 0;
}
