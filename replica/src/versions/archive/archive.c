/* The encoding of an archive's description and of its parts. Both come from a bucket, and are untrusted. */
#include "versions/archive/archive.h"

#include "replica/error.h"
#include "replica/tag.h"

#define MAGIC   "remora metadata"
#define VERSION 1
#define PLAIN   0 /* How the items after the header are encoded. Other values are reserved for encryption. */

#define HEADER_ITEMS      3
#define DESCRIPTION_ITEMS 10
/* Far enough from the end of an hlc's range that stamps can go on rising. */
#define HLC_MAX (UINT64_MAX >> 1)

static const size_t FIELDS[] = {[ARCHIVE_START] = 2, [ARCHIVE_PLACE] = 10, [ARCHIVE_WINNER] = 4,
                                [ARCHIVE_LOSER] = 4, [ARCHIVE_OPS] = 2,    [ARCHIVE_COMMIT] = 10};

static void read_stamp(struct replica_pack_reader *reader, struct replica_stamp *ret_stamp)
{
    if (replica_pack_read_stamp(reader, ret_stamp) == 0 && ret_stamp->hlc > HLC_MAX)
        reader->failed = true;
}

void replica_archive_pack(struct replica_buffer *out, const struct replica_archive *archive)
{
    replica_pack_array(out, DESCRIPTION_ITEMS);
    replica_pack_stamp(out, &archive->stamp);
    replica_pack_stamp(out, &archive->oldest);
    replica_pack_uint(out, archive->parts_n);
    replica_pack_uint(out, archive->snapshot_first);
    replica_pack_uint(out, archive->snapshot_n);
    replica_pack_id(out, &archive->volume);
    replica_pack_id(out, &archive->store);
    replica_pack_uint(out, archive->oldest_seq);
    replica_pack_uint(out, archive->prefix_seq);
    replica_pack_uint(out, archive->end_seq);
}

int replica_archive_read(struct replica_pack_reader *reader, struct replica_archive *ret_archive)
{
    struct replica_archive archive;
    size_t n;
    replica_pack_read_array(reader, DESCRIPTION_ITEMS, &n);
    read_stamp(reader, &archive.stamp);
    read_stamp(reader, &archive.oldest);
    replica_pack_read_uint(reader, UINT32_MAX, &archive.parts_n);
    replica_pack_read_uint(reader, archive.parts_n, &archive.snapshot_first);
    replica_pack_read_uint(reader, archive.parts_n - archive.snapshot_first, &archive.snapshot_n);
    replica_pack_read_id(reader, &archive.volume);
    replica_pack_read_id(reader, &archive.store);
    replica_pack_read_uint(reader, MAP_NOW, &archive.oldest_seq);
    replica_pack_read_uint(reader, MAP_NOW, &archive.prefix_seq);
    replica_pack_read_uint(reader, MAP_NOW, &archive.end_seq);
    if (reader->failed || n != DESCRIPTION_ITEMS || archive.prefix_seq > archive.end_seq) {
        reader->failed = true;
        return REPLICA_E_MALFORMED;
    }
    *ret_archive = archive;
    return 0;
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

void archive_pack_commit(struct replica_buffer *out, enum archive_kind kind,
                         const struct replica_delta *commit)
{
    const struct replica_stamp stamp = replica_delta_stamp(commit);
    replica_pack_array(out, FIELDS[kind] + commit->user.is_known);
    replica_pack_uint(out, kind);
    replica_pack_stamp(out, &stamp);
    replica_pack_id(out, &commit->node);
    replica_pack_uint(out, commit->time_ms);
    replica_pack_uint(out, commit->op_count);
    replica_pack_uint(out, commit->byte_count);
    replica_pack_str(out, commit->message_size > 0 ? commit->message : "", commit->message_size);
    replica_pack_uint(out, commit->tag.action);
    replica_pack_cstr(out, commit->tag.name);
    replica_pack_stamp(out, &commit->tag.base);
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

static void read_commit(struct replica_pack_reader *reader, struct replica_delta *commit)
{
    struct replica_stamp stamp;
    struct replica_path name;
    uint64_t action;
    *commit = (struct replica_delta){.ops = (const uint8_t *)""};
    read_stamp(reader, &stamp);
    replica_pack_read_id(reader, &commit->node);
    replica_pack_read_uint(reader, UINT64_MAX, &commit->time_ms);
    replica_pack_read_uint(reader, UINT64_MAX, &commit->op_count);
    replica_pack_read_uint(reader, UINT64_MAX, &commit->byte_count);
    replica_pack_read_str(reader, REPLICA_MESSAGE_MAX, &commit->message, &commit->message_size);
    replica_pack_read_uint(reader, REPLICA_TAG_CATALOG, &action);
    replica_pack_read_str(reader, REPLICA_TAG_NAME_MAX, &name.text, &name.size);
    replica_pack_read_stamp(reader, &commit->tag.base);
    if (reader->failed || stamp.hlc == 0 || replica_id_is_zero(&stamp.commit) ||
        (name.size > 0 && !replica_tag_name_is_valid(name))) {
        reader->failed = true;
        return;
    }
    commit->stamp_hlc = stamp.hlc;
    commit->commit = stamp.commit;
    commit->tag.action = (enum replica_tag_action)action;
    memcpy(commit->tag.name, name.text, name.size);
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
        read_stamp(reader, &ret_item->start);
        break;
    case ARCHIVE_PLACE:
    case ARCHIVE_COMMIT:
        read_commit(reader, &ret_item->commit);
        if (has_user)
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
