/* Keys, recovery points and announcements, as anybody may have put them into a bucket, and the answer to STATUS. */
#include "bucket/format/bucket_record.h"
#include "gossip/bucket_access.h"
#include "gossip/bucket_check.h"
#include "gossip/bucket_status.h"

#include <assert.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

/* A point that was understood is encoded to a record that is understood the same way. */
static void check_point(const struct replica_buffer *record)
{
    struct replica_buffer first = {.size = 0}, second = {.size = 0};
    struct bucket_point point, again;
    if (bucket_record_read_point(record->data, record->size, &point) != 0)
        return;
    bucket_record_pack_point(&first, &point);
    assert(bucket_record_read_point(first.data, first.size, &again) == 0);
    bucket_record_pack_point(&second, &again);
    assert(replica_bytes_compare(first.data, first.size, second.data, second.size) == 0);
    bucket_record_close_point(&point);
    bucket_record_close_point(&again);
    replica_buffer_close(&first);
    replica_buffer_close(&second);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct replica_buffer record = {.size = 0}, ids = {.size = 0};
    struct gossip_bucket_status status;
    struct replica_pack_reader reader;
    struct replica_hash hash;
    struct bucket_key key;
    if (bucket_key_parse((const char *)data, n, &key))
        assert(strlen(bucket_key_format(&key).text) == n);
    replica_pack_reader_init(&reader, data, n);
    (void)gossip_bucket_status_read(&reader, &status);
    replica_pack_reader_init(&reader, data, n);
    (void)REPLICA_READ(&reader, gossip_bucket_access_code, &(struct gossip_bucket_access){0});
    replica_pack_reader_init(&reader, data, n);
    if (gossip_bucket_check_read_page(&reader, &(struct gossip_bucket_check_page){0}) == 0)
        (void)gossip_bucket_check_read_finding(&reader, &(struct gossip_bucket_finding){0});

    replica_merkle_hash_bytes(data, n, &hash); /* No fuzzer would find the checksum. */
    replica_buffer_append(&record, data, n);
    if (replica_buffer_append(&record, hash.bytes, sizeof hash.bytes) != 0)
        abort();
    check_point(&record);
    (void)bucket_record_read_announcement(record.data, record.size, &ids);
    assert(ids.size % REPLICA_ID_SIZE == 0);
    replica_buffer_close(&ids);
    replica_buffer_close(&record);
    return 0;
}
