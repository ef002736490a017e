#include "gossip/bucket_status.h"

#include "replica/error.h"

#define STATUS_ITEMS 9

void gossip_bucket_status_pack(struct replica_buffer *out, const struct gossip_bucket_status *status)
{
    replica_pack_array(out, STATUS_ITEMS);
    replica_pack_id(out, &status->archiver);
    replica_pack_uint(out, status->objects);
    replica_pack_uint(out, status->bytes);
    replica_pack_uint(out, status->backlog_bytes);
    replica_pack_uint(out, status->lag_commits);
    replica_pack_uint(out, status->lag_ms);
    replica_pack_uint(out, status->point_ms);
    replica_pack_bool(out, status->is_fenced);
    replica_pack_cstr(out, status->error);
}

int gossip_bucket_status_read(struct replica_pack_reader *reader, struct gossip_bucket_status *ret_status)
{
    struct gossip_bucket_status status = {.objects = 0};
    const char *error;
    size_t items, error_n;
    replica_pack_read_array(reader, SIZE_MAX, &items);
    replica_pack_read_id(reader, &status.archiver);
    replica_pack_read_uint(reader, UINT64_MAX, &status.objects);
    replica_pack_read_uint(reader, UINT64_MAX, &status.bytes);
    replica_pack_read_uint(reader, UINT64_MAX, &status.backlog_bytes);
    replica_pack_read_uint(reader, UINT64_MAX, &status.lag_commits);
    replica_pack_read_uint(reader, UINT64_MAX, &status.lag_ms);
    replica_pack_read_uint(reader, UINT64_MAX, &status.point_ms);
    replica_pack_read_bool(reader, &status.is_fenced);
    replica_pack_read_str(reader, GOSSIP_BUCKET_ERROR_MAX, &error, &error_n);
    for (size_t i = STATUS_ITEMS; i < items && !reader->failed; i++)
        replica_pack_skip(reader);
    if (reader->failed || items < STATUS_ITEMS)
        return REPLICA_E_MALFORMED;
    memcpy(status.error, error, error_n);
    *ret_status = status;
    return 0;
}
