/* The decoders of purges: a peer's report, and the digests of a record. */
#include "gossip/survey.h"
#include "versions/purge/purge.h"

#include <assert.h>
#include <stdlib.h>

static void check_report(const uint8_t *data, size_t n)
{
    struct gossip_survey_answer answer;
    if (REPLICA_DECODE(data, n, gossip_survey_code_answer, &answer) != 0)
        return;
    assert(answer.report.progress <= GOSSIP_PURGE_COLLECTING);
    assert(strlen(answer.report.bucket_reason) <= GOSSIP_SURVEY_REASON_MAX);
}

static struct purge_digests read_record(const uint8_t *xattrs, size_t n)
{
    const struct replica_version record = {.entry = {.xattrs = xattrs, .xattrs_size = n}};
    struct purge_digests digests = {0};
    (void)purge_digest_read(&digests, &record, record.apply_seq);
    assert(digests.set.n <= n / REPLICA_ID_SIZE);
    return digests;
}

/* Every whole digest of a well-formed record is found, however the digests collide. */
static void check_digests(const uint8_t *data, size_t n)
{
    struct replica_buffer xattrs = {0};
    struct purge_digests digests;
    struct replica_id id;
    replica_pack_array(&xattrs, 2);
    replica_pack_cstr(&xattrs, "user.digests");
    replica_pack_bin(&xattrs, data, n);
    digests = read_record(xattrs.data, xattrs.size);
    for (size_t at = 0; at + sizeof id <= n; at += sizeof id) {
        memcpy(&id, data + at, sizeof id);
        assert(replica_id_is_zero(&id) || purge_digest_find(&digests, id) != NULL);
    }
    replica_set_close(&digests.set);
    replica_buffer_close(&xattrs);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    check_report(data, n);
    struct purge_digests digests = read_record(data, n);
    replica_set_close(&digests.set);
    if (n <= REPLICA_XATTR_VALUE_MAX)
        check_digests(data, n);
    return 0;
}
