#include "gossip/bucket_status.h"

#include "replica/codec.h"

static void code_status(struct replica_codec *c, struct gossip_bucket_status *status)
{
    replica_codec_begin(c);
    replica_codec_id(c, &status->archiver);
    replica_codec_uint(c, &status->objects, UINT64_MAX);
    replica_codec_uint(c, &status->bytes, UINT64_MAX);
    replica_codec_uint(c, &status->backlog_bytes, UINT64_MAX);
    replica_codec_uint(c, &status->lag_commits, UINT64_MAX);
    replica_codec_uint(c, &status->lag_ms, UINT64_MAX);
    replica_codec_uint(c, &status->point_ms, UINT64_MAX);
    replica_codec_bool(c, &status->is_fenced);
    replica_codec_text(c, status->error, sizeof status->error);
    if (replica_codec_has_more(c, status->lost_files > 0))
        replica_codec_uint(c, &status->lost_files, UINT64_MAX);
    replica_codec_end(c);
}

void gossip_bucket_status_pack(struct replica_buffer *out, const struct gossip_bucket_status *status)
{
    REPLICA_ENCODE(out, code_status, status);
}

int gossip_bucket_status_read(struct replica_pack_reader *reader, struct gossip_bucket_status *ret_status)
{
    *ret_status = (struct gossip_bucket_status){.lost_files = 0};
    return REPLICA_READ(reader, code_status, ret_status);
}
