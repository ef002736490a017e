/* Records have the bytes that release 0.2.0 gave them. Each reference is the beginning of their SHA-256 in that release. */
#include "metadata/volume/volume.h"
#include "replica/archive.h"
#include "replica/catalog.h"
#include "replica/cut.h"
#include "replica/image.h"
#include "replica/merkle.h"
#include "versions/archive/archive.h"
#include "view_fixture.h"

/* Closes the buffer. */
static void assert_reference(struct replica_buffer *bytes, const char *reference)
{
    struct replica_hash hash;
    char text[17];
    replica_merkle_hash_bytes(bytes->data, bytes->size, &hash);
    replica_hex_format(hash.bytes, 8, text);
    assert_string_equal(text, reference);
    replica_buffer_close(bytes);
}

/* Also checks that decoding preserves every field, and refuses every truncation. */
#define ASSERT_ENCODING(pack, read, value, reference)                                                        \
    do {                                                                                                     \
        struct replica_buffer bytes = {0}, again = {0};                                                      \
        __typeof__(value) decoded;                                                                           \
        pack(&bytes, &(value));                                                                              \
        for (size_t n = 0; n <= bytes.size; n++) {                                                           \
            struct replica_pack_reader reader = {.data = bytes.data, .size = n};                             \
            assert_int_equal(read(&reader, &decoded), n < bytes.size ? REPLICA_E_MALFORMED : 0);             \
        }                                                                                                    \
        pack(&again, &decoded);                                                                              \
        assert_int_equal(replica_bytes_compare(bytes.data, bytes.size, again.data, again.size), 0);          \
        replica_buffer_close(&again);                                                                        \
        assert_reference(&bytes, reference);                                                                 \
    } while (0)

static void ops_of_every_kind(void **state)
{
    struct {
        struct replica_op op;
        const char *reference;
    } cases[] = {
        {{.entry = support_file("text")}, "4976a4a22da6409a"},
        {{.target = REPLICA_TARGET_OBJECT, .object = {{1}}, .entry = support_content_file(2, 3000)},
         "8aeadeecb934f164"},
        {{.entry = {.kind = REPLICA_KIND_SYMLINK, .target = "to", .target_size = 2}}, "7df78f97f8e90752"},
        {{.entry = {.kind = REPLICA_KIND_LINK, .object = {{4}}}}, "dc58e0b77b69ff2e"},
        {{.entry = {REPLICA_KIND_BLOCK_DEVICE, 0600, .uid = 5, .gid = 6, .mtime_ns = -7, .major = 8,
                    .minor = 9}},
         "db4b50dfced593bf"},
        {{.tombstone = true, .entry = support_directory(0755)}, "3af3fe03fb2c69d1"},
        {{.tombstone = true, .base = {10, {{11}}}}, "adf817d5f8c893e6"},
        {{.extends = true, .entry = support_content_file(2, 3000)}, "690f23964d7e05c6"},
        {{.supply = REPLICA_SUPPLY_NONE, .entry = support_content_file(2, 3000)}, "7faef237bbefec5a"},
        {{.supply = REPLICA_SUPPLY_UPLOADED, .entry = support_content_file(2, 3000)}, "df4014109f14e291"},
        {{.supply = REPLICA_SUPPLY_SENT, .entry = support_content_file(2, 3000)}, "f367462814d377d6"},
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        cases[i].op.path = support_path("a/b");
        ASSERT_ENCODING(replica_op_pack, replica_op_read, cases[i].op, cases[i].reference);
    }
}

static int read_delta(struct replica_pack_reader *reader, struct replica_delta *ret_delta)
{
    return replica_delta_decode(reader->data, reader->size, ret_delta);
}

static void deltas_with_each_optional_field(void **state)
{
    struct replica_delta delta = {.volume = {{1}},
                                  .commit = {{2}},
                                  .node = {{3}},
                                  .time_ms = 4,
                                  .op_count = 5,
                                  .byte_count = 6,
                                  .ops_content.length = 7,
                                  .carried_n = 1,
                                  .carried = {{.id.length = 2, .data = (const uint8_t *)"ab"}},
                                  .stamp_hlc = 8,
                                  .proof = {{9}}};
    struct replica_buffer archived = {0};
    (void)state;
    ASSERT_ENCODING(replica_delta_pack, read_delta, delta, "1dd9de3ed2f9390b");
    delta.dot = (struct replica_dot){support_actor(1, 2), 3};
    ASSERT_ENCODING(replica_delta_pack, read_delta, delta, "0a07e8488036cd6b");
    delta.message = "why";
    delta.message_size = 3;
    ASSERT_ENCODING(replica_delta_pack, read_delta, delta, "860c2e2fdec8f9b8");
    delta.tag = (struct replica_tag_change){REPLICA_TAG_MOVE, "v1", {.hlc = 10}};
    ASSERT_ENCODING(replica_delta_pack, read_delta, delta, "8c65b67931e54622");
    delta.user = replica_user_make(11, "ada", 3);
    ASSERT_ENCODING(replica_delta_pack, read_delta, delta, "b06f14ac344130c3");
    archive_pack_commit(&archived, ARCHIVE_COMMIT, &delta);
    assert_reference(&archived, "b0d85229a7eb5565");
}

static void descriptions_in_messages_and_buckets(void **state)
{
    struct replica_cut cut = {
        .goal = REPLICA_CUT_CHANGES,
        .stamp.hlc = 3,
        .digits = 4,
        .walked_seq = 5,
        .end_seq = 9,
        .prefix_seq = 6,
        .last_seq = 7,
        .newest_seq = 8,
        .newest = {.time_ms = 10, .op_count = 11, .byte_count = 12, .message.text = "why"},
        .position = "at",
        .position_n = 2,
        .candidates_n = 1};
    struct replica_image image = {.apply_seq = 1,
                                  .totals = {.inodes = 2, .files = 3, .bytes = 4, .history_bytes = 5},
                                  .hlc_high = 6,
                                  .last_commit_ms = 7,
                                  .floor = 8};
    struct replica_archive archive = {.stamp.hlc = 1,
                                      .oldest.hlc = 2,
                                      .parts_n = 9,
                                      .snapshot_first = 3,
                                      .snapshot_n = 4,
                                      .volume = {{5}},
                                      .oldest_seq = 6,
                                      .prefix_seq = 7,
                                      .end_seq = 8};
    struct replica_location location = {
        .extent = {.content.length = 9 << 20, .first = 2, .count = 3, .offset = 4}, .object = {{5}}};
    struct replica_buffer index = {0};
    (void)state;
    ASSERT_ENCODING(replica_cut_pack, replica_cut_read, cut, "6ea8fd6b384e0ddd");
    ASSERT_ENCODING(replica_image_pack, replica_image_read, image, "b2c40315f757477e");
    ASSERT_ENCODING(replica_archive_pack, replica_archive_read, archive, "3d6a935802762d62");
    ASSERT_ENCODING(replica_catalog_edit_pack_location, replica_catalog_read_location, location,
                    "657b6db1ba9eb7e5");
    replica_extent_index_pack(&location.extent, 1, &index);
    assert_reference(&index, "7595acc29da8cd7d");
}

/* The largest location fits into an inline file. A prefix leaves at least one byte of a short last chunk. */
static void locations_with_a_prefix(void **state)
{
    struct replica_location location = {
        .extent = {.content.length = ((uint64_t)1 << 39) + 601, .count = 1, .offset = 1 << 20},
        .object = {{5}}};
    struct replica_extent *extent = &location.extent;
    struct replica_buffer index = {0}, value = {0};
    (void)state;
    extent->first = replica_extent_slots(extent->content.length) - 1;
    for (uint8_t i = 1; i <= REPLICA_PREFIX_PARTS_MAX; i++)
        extent->prefix.parts[extent->prefix.n++] = (struct replica_object_range){{{i}}, i, 100};
    assert_int_equal(replica_extent_size(extent), 1);
    replica_catalog_edit_pack_location(&value, &location);
    assert_in_range(value.size, 1, REPLICA_INLINE_MAX);
    replica_buffer_close(&value);
    ASSERT_ENCODING(replica_catalog_edit_pack_location, replica_catalog_read_location, location,
                    "2415e969d1d33afe");
    replica_extent_index_pack(extent, 1, &index);
    assert_reference(&index, "013038046794c335");
    extent->content.length--;
    assert_false(replica_extent_is_sound(extent));
    extent->content.length++;
    extent->first--;
    assert_false(replica_extent_is_sound(extent));
}

static void assert_records(struct replica_kv *kv, const char *reference)
{
    struct replica_scan scan = REPLICA_SCAN(kv, "", 0);
    struct replica_buffer all = {0};
    while (replica_scan_next(&scan)) {
        replica_pack_bin(&all, scan.key, scan.key_n);
        replica_pack_bin(&all, scan.value, scan.value_n);
    }
    assert_int_equal(replica_scan_end(&scan), 0);
    assert_reference(&all, reference);
}

static void the_records_of_a_volume_and_a_view(void **state)
{
    struct fixture *fixture = *state;
    struct replica_volume *volume = fixture->volume;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    assert_int_equal(put(fixture, view, "d/f", "text"), 0);
    commit(fixture, view);
    assert_int_equal(rename_by(fixture, view, "d", "e", 0 /* as a graft */), 0);
    volume->horizon =
        (struct volume_horizon){.expired_hlc = 1, .freed_hlc = 2, .skipped_hlc = 3, .freed_seq = 4};
    volume_horizon_write(volume, &fixture->log);
    volume->times[volume->times_n++] = (struct volume_time){5, 6};
    volume_history_write(volume, &fixture->log);
    volume->purge.state = (struct replica_purge_state){1, {{2}}, 3, 4, 5, 6, .copies_n = 7};
    replica_purge_repeat(volume, &fixture->log);
    volume->mark = (struct replica_volume_mark){.taken = true, .seq = 1, .last_commit_ms = 2};
    assert_int_equal(done(fixture, replica_volume_checkpoint_write(volume, &fixture->log)), 0);

    /* These references include later additions: the volume's usage, the traces and intents of the changes, and the times and origins of directories. */
    assert_records(fixture->log_kv, "eff93f6fec56fcce");
    assert_records(fixture->map_kv, "b3054756f0d5ab17");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ops_of_every_kind),
        cmocka_unit_test(locations_with_a_prefix),
        cmocka_unit_test(deltas_with_each_optional_field),
        cmocka_unit_test(descriptions_in_messages_and_buckets),
        TEST(the_records_of_a_volume_and_a_view),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
