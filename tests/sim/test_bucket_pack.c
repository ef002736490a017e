/* The size of the objects into which a writer packs its files, given how fast its PUTs are and how long it waits
 * for a URL. The files are hollow (sim/hollow.h). */
#include "world_support.h"

#include "bucket/write/bucket_upload_transfer.h"
#include "replica/merkle.h"
#include "world/hollow.h"

#include <stdlib.h>

#define MIB         ((uint64_t)1 << 20)
#define FILE_MIB    1000
#define FILES       4
#define S3_MB_PER_S 90 /* of one request */

struct writer {
    uint64_t setting_mib; /* 0: the default */
    uint64_t put_mb_per_s, url_wait_ms;
    bool lacks_chunks; /* It has only the ids of the files, as when it copies them from another volume. */
};

struct sizes {
    uint64_t first_mib, largest_mib, last_mib;
};

static struct bucket_span add_file(struct replica_contents *contents, struct gossip_random *random,
                                   bool lacks_chunks)
{
    const struct replica_content_id id = hollow_make_id(random, FILE_MIB * MIB);
    const uint32_t slots = replica_extent_slots(id.length);

    assert_int_equal(replica_contents_begin(contents, &id), 0);
    for (uint32_t slot = 0; slot < slots; slot++) {
        const struct replica_piece piece = replica_extent_piece(id.length, slot);
        if (piece.kind != REPLICA_PIECE_CHUNK || !lacks_chunks)
            assert_int_equal(hollow_store_write(contents, &id, piece), 0);
    }
    return (struct bucket_span){.content = id, .count = slots};
}

/* Returns the MiB of the next object. */
static uint64_t pack_object(struct gossip_bucket *bucket, struct upload *upload)
{
    struct bucket_span missing;
    int rv;

    do {
        bucket->update->reads = 0;
        rv = bucket_upload_pack(bucket, upload, &missing);
    } while (rv == REPLICA_E_AGAIN);
    assert_int_equal(rv, 0);

    const uint64_t bytes = upload->packer.bytes;
    assert_true(bytes <= REPLICA_OBJECT_DATA_MAX);
    upload->packer.bytes = upload->packer.extents_n = 0;
    return bytes / MIB;
}

static struct sizes pack(struct writer writer)
{
    struct gossip_update update = {0};
    struct gossip_bucket bucket = {.contents = hollow_store_new(NULL), .update = &update};
    gossip_bucket_options_default(&bucket.options);
    if (writer.setting_mib > 0)
        bucket.options.object_bytes = writer.setting_mib * MIB;

    struct gossip_random random;
    struct bucket_span spans[FILES];
    struct upload upload = {
        .plan = {.spans = spans, .spans_n = FILES},
        .packer = {.url_wait_ms = writer.url_wait_ms, .put_bytes_per_ms = writer.put_mb_per_s * 1000}};
    gossip_random_init(&random, 1 /* seed */, 0 /* stream */);
    for (size_t i = 0; i < FILES; i++) {
        spans[i] = add_file(bucket.contents, &random, writer.lacks_chunks);
        upload.packer.left_bytes += bucket_upload_pack_bytes(&spans[i]);
    }

    struct sizes sizes = {.first_mib = pack_object(&bucket, &upload)};
    while (upload.packer.span < FILES) {
        sizes.last_mib = pack_object(&bucket, &upload);
        if (sizes.last_mib > sizes.largest_mib)
            sizes.largest_mib = sizes.last_mib;
    }

    free(upload.packer.extents);
    replica_buffer_close(&upload.packer.ids);
    replica_contents_destroy(&bucket.contents);
    return sizes;
}

static void objects_grow_with_the_wait_for_a_url_up_to_the_limit_of_the_format(void **state)
{
    (void)state;
    assert_int_equal(pack((struct writer){.put_mb_per_s = S3_MB_PER_S, .url_wait_ms = 5}).largest_mib, 16);
    assert_int_equal(pack((struct writer){.put_mb_per_s = S3_MB_PER_S, .url_wait_ms = 10}).largest_mib, 28);
    assert_int_equal(pack((struct writer){.put_mb_per_s = S3_MB_PER_S, .url_wait_ms = 500}).largest_mib, 64);
}

/* A commit begins and ends with many connections, however busy the voters are. */
static void the_first_and_the_last_objects_stay_small(void **state)
{
    (void)state;
    const struct sizes sizes = pack((struct writer){.put_mb_per_s = S3_MB_PER_S, .url_wait_ms = 500});
    assert_int_equal(sizes.first_mib, 8);
    assert_in_range(sizes.last_mib, 1, 8);
}

static void an_object_grows_only_while_its_put_takes_less_than_two_seconds(void **state)
{
    (void)state;
    assert_int_equal(pack((struct writer){.put_mb_per_s = 8, .url_wait_ms = 5000}).largest_mib, 16);
    assert_int_equal(pack((struct writer){.put_mb_per_s = 16, .url_wait_ms = 5000}).largest_mib, 31);
}

static void a_setting_below_8_mib_is_kept(void **state)
{
    struct writer writer = {.setting_mib = 7, .put_mb_per_s = S3_MB_PER_S, .url_wait_ms = 500};
    (void)state;

    assert_int_equal(pack(writer).largest_mib, 7);
    writer.setting_mib = 8;
    assert_int_equal(pack(writer).largest_mib, 64);
}

static void data_that_has_to_be_fetched_first_needs_no_more_space_than_usual(void **state)
{
    const struct writer writer = {.put_mb_per_s = S3_MB_PER_S, .url_wait_ms = 500, .lacks_chunks = true};
    (void)state;

    assert_int_equal(pack(writer).largest_mib, 16);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(objects_grow_with_the_wait_for_a_url_up_to_the_limit_of_the_format),
        cmocka_unit_test(the_first_and_the_last_objects_stay_small),
        cmocka_unit_test(an_object_grows_only_while_its_put_takes_less_than_two_seconds),
        cmocka_unit_test(a_setting_below_8_mib_is_kept),
        cmocka_unit_test(data_that_has_to_be_fetched_first_needs_no_more_space_than_usual),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
