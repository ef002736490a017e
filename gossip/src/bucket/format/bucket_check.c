/* The encoding of a check's pages. Readers skip the fields that a later version appends. */
#include "gossip/bucket_check.h"

#include "bucket/bucket.h"

static void code_page(struct replica_codec *c, struct gossip_bucket_check_page *page)
{
    replica_codec_begin(c);
    replica_codec_bool(c, &page->is_last);
    replica_codec_bool(c, &page->repairs);
    replica_codec_uint(c, &page->objects, UINT64_MAX);
    replica_codec_uint(c, &page->object_bytes, UINT64_MAX);
    replica_codec_uint(c, &page->bad_objects, UINT64_MAX);
    replica_codec_uint(c, &page->read_bytes, UINT64_MAX);
    replica_codec_uint(c, &page->verified_claims, UINT64_MAX);
    replica_codec_uint(c, &page->findings_n, replica_codec_is_decoding(c) ? c->reader->size : SIZE_MAX);
    replica_codec_end(c);
}

static void code_finding(struct replica_codec *c, struct gossip_bucket_finding *finding)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &finding->kind, GOSSIP_BUCKET_FINDING_LOST);
    replica_codec_bool(c, &finding->is_history);
    replica_codec_str(c, &finding->path.text, &finding->path.size, REPLICA_PATH_MAX);
    replica_codec_str(c, &finding->tag.text, &finding->tag.size, REPLICA_TAG_NAME_MAX);
    replica_codec_str(c, &finding->reason.text, &finding->reason.size, BUCKET_REASON_MAX);
    replica_codec_end(c);
}

void gossip_bucket_check_pack_page(struct replica_buffer *out, const struct gossip_bucket_check_page *page)
{
    REPLICA_ENCODE(out, code_page, page);
}

int gossip_bucket_check_read_page(struct replica_pack_reader *reader,
                                  struct gossip_bucket_check_page *ret_page)
{
    return REPLICA_READ(reader, code_page, ret_page);
}

void gossip_bucket_check_pack_finding(struct replica_buffer *out, const struct gossip_bucket_finding *finding)
{
    REPLICA_ENCODE(out, code_finding, finding);
}

int gossip_bucket_check_read_finding(struct replica_pack_reader *reader,
                                     struct gossip_bucket_finding *ret_finding)
{
    return REPLICA_READ(reader, code_finding, ret_finding);
}
