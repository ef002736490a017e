/* Bytes of the first version: what it said to others, kept on disks and put into key files means the same to
 * every later one, and a later one says it in the same bytes. (tests/integration/test_old_formats.py has whole stores,
 * and test_versions.py the fields of each message.) */
/* Labels: threaded */
#include "backends/credential/credential.h"
#include "backends/store/identity.h"
#include "cluster/control/control.h"
#include "replica/image.h"
#include "replica_support.h"
#include "scratch_support.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define HLC    0x0190000000010002u
#define NOW_MS 1766500000000u

static struct replica_vector vector(void)
{
    struct replica_vector vector = {.n = 0};
    struct replica_actor one = support_actor(1, 1), other = support_actor(2, 3);
    assert_int_equal(replica_vector_set(&vector, &one, 5), 0);
    assert_int_equal(replica_vector_set(&vector, &other, 300), 0);
    return vector;
}

/* Each writes a record, and what it reads from one again. */

static void write_ops(struct replica_buffer *out)
{
    struct replica_op file = {.target = REPLICA_TARGET_OBJECT,
                              .object = support_id(7, 7),
                              .base = {HLC, support_id(3, 3)},
                              .entry = support_file("text")},
                      name = {.target = REPLICA_TARGET_PATH,
                              .path = support_path("d/name"),
                              .entry = {.kind = REPLICA_KIND_LINK, .object = support_id(7, 7)}},
                      large = {.target = REPLICA_TARGET_PATH,
                               .path = support_path("d/large"),
                               .entry = support_content_file(4, 1u << 20)},
                      link = {.target = REPLICA_TARGET_PATH,
                              .path = support_path("d/symlink"),
                              .entry = {.kind = REPLICA_KIND_SYMLINK, .target = "name", .target_size = 4}},
                      gone = {.target = REPLICA_TARGET_PATH,
                              .path = support_path("gone"),
                              .base = {HLC, support_id(3, 3)},
                              .tombstone = true};
    file.entry.uid = 1000;
    file.entry.mtime_ns = -5;
    replica_op_pack(out, &file);
    replica_op_pack(out, &gone);
    replica_op_pack(out, &large);
    replica_op_pack(out, &name);
    replica_op_pack(out, &link);
}

static int pack_op(void *context, const struct replica_op *op)
{
    replica_op_pack(context, op);
    return 0;
}

static int read_ops(const uint8_t *data, size_t n, struct replica_buffer *out)
{
    return replica_ops_each(data, n, pack_op, out);
}

static void write_delta(struct replica_buffer *out)
{
    struct replica_delta *delta = calloc(1, sizeof *delta);
    const struct replica_op gone = {
        .target = REPLICA_TARGET_PATH, .path = support_path("gone"), .tombstone = true};
    struct replica_buffer ops;
    replica_buffer_init(&ops);
    replica_op_pack(&ops, &gone);
    *delta = (struct replica_delta){.volume = support_id(1, 9),
                                    .commit = support_id(2, 9),
                                    .deps = vector(),
                                    .node = support_id(3, 9),
                                    .time_ms = NOW_MS,
                                    .op_count = 1,
                                    .byte_count = 1048580,
                                    .ops = ops.data,
                                    .ops_size = ops.size,
                                    .carried_n = 1,
                                    .stamp_hlc = HLC,
                                    .dot = {support_actor(2, 3), 301},
                                    .proof = {{5, 6, 7}}};
    delta->carried[0] = (struct replica_carried){{{8}, 3}, (const uint8_t *)"abc"};
    replica_delta_pack(out, delta);
    replica_buffer_close(&ops);
    free(delta);
}

static int read_delta(const uint8_t *data, size_t n, struct replica_buffer *out)
{
    struct replica_delta *delta = malloc(sizeof *delta);
    int rv = replica_delta_decode(data, n, delta);
    if (rv == 0)
        replica_delta_pack(out, delta);
    free(delta);
    return rv;
}

static void write_volume(struct replica_buffer *out)
{
    struct gossip_volume volume = {.id = support_id(1, 9),
                                   .name = "models",
                                   .version = 2,
                                   .created_ms = NOW_MS,
                                   .creator = support_id(3, 9),
                                   .voters_wanted = 3,
                                   .configuration = {.epoch = 4,
                                                     .phase = GOSSIP_PHASE_JOINT,
                                                     .minting = 3,
                                                     .voters_n = 1,
                                                     .voters = {support_id(1, 1)},
                                                     .next_n = 1,
                                                     .next = {support_id(1, 2)},
                                                     .cut = vector(),
                                                     .floor = HLC},
                                   .index = 77};
    REPLICA_ENCODE(out, control_record_code_volume, &volume);
}

static int read_volume(const uint8_t *data, size_t n, struct replica_buffer *out)
{
    struct replica_pack_reader reader;
    struct gossip_volume volume;
    replica_pack_reader_init(&reader, data, n);
    if (REPLICA_READ(&reader, control_record_code_volume, &volume) != 0)
        return REPLICA_E_MALFORMED;
    REPLICA_ENCODE(out, control_record_code_volume, &volume);
    return replica_pack_reader_finish(&reader);
}

static void write_proposal(struct replica_buffer *out)
{
    struct control_proposal proposal = {.kind = CONTROL_CREATE,
                                        .id = support_id(4, 4),
                                        .base = 12,
                                        .name = "models",
                                        .version = 2,
                                        .if_missing = true,
                                        .voters_wanted = 3,
                                        .creator = support_id(3, 9),
                                        .time_ms = NOW_MS,
                                        .volume = support_id(1, 9),
                                        .voters_n = 1,
                                        .voters = {support_id(1, 1)}};
    REPLICA_ENCODE(out, control_record_code_proposal, &proposal);
}

static int read_proposal(const uint8_t *data, size_t n, struct replica_buffer *out)
{
    struct control_proposal proposal;
    int rv = control_record_decode_proposal(data, n, &proposal);
    if (rv == 0)
        REPLICA_ENCODE(out, control_record_code_proposal, &proposal);
    return rv;
}

static void write_image(struct replica_buffer *out)
{
    struct replica_image image = {
        .apply_seq = 70, .applied = vector(), .hlc_high = HLC, .last_commit_ms = NOW_MS, .floor = HLC - 1};
    image.totals.files = 3;
    image.totals.bytes = 1048580;
    image.totals.inodes = 5;
    replica_image_pack(out, &image);
}

static int read_image(const uint8_t *data, size_t n, struct replica_buffer *out)
{
    struct replica_pack_reader reader;
    struct replica_image image;
    replica_pack_reader_init(&reader, data, n);
    if (replica_image_read(&reader, &image) != 0)
        return REPLICA_E_MALFORMED;
    replica_image_pack(out, &image);
    return replica_pack_reader_finish(&reader);
}

static const struct {
    const char *name;
    void (*write)(struct replica_buffer *out);
    int (*read)(const uint8_t *data, size_t n, struct replica_buffer *out);
    const char *bytes; /* in hex */
} RECORDS[] = {
    {"op list", write_ops, read_ops,
     "9501c41000000000000000070707070707070707c4180190000000010002000000000000000303030303030303039801"
     "cd01a4cd03e800fbc40004c40474657874c09500a4676f6e65c418019000000001000200000000000000030303030303"
     "030303c0c09500a7642f6c61726765c4180000000000000000000000000000000000000000000000009801cd01a40000"
     "00c400ce0010000091c42804040404040404040404040404040404040404040404040404040404040404040000000000"
     "100000c09500a6642f6e616d65c418000000000000000000000000000000000000000000000000970800000000c400c4"
     "1000000000000000070707070707070707c09500a9642f73796d6c696e6bc41800000000000000000000000000000000"
     "0000000000000000970300000000c400a46e616d65c0"},
    {"delta", write_delta, read_delta,
     "9dc41000000000000000090101010101010101c410000000000000000902020202020202029500c41800000000000000"
     "015151515151515151000000000000000105c418000000000000000251515151515151510000000000000003cd012cc4"
     "1000000000000000090303030303030303cf0000019b4b9ae10001ce00100004c4239500a4676f6e65c4180000000000"
     "00000000000000000000000000000000000000c0c092c428080000000000000000000000000000000000000000000000"
     "00000000000000000000000000000003c403616263cf0190000000010002c41800000000000000025151515151515151"
     "0000000000000003cd012dc41005060700000000000000000000000000"},
    {"volume", write_volume, read_volume,
     "dc0010c41000000000000000090101010101010101a66d6f64656c7302cf0000019b4b9ae100c4100000000000000009"
     "0303030303030303c200034d040291c410000000000000000101010101010101010391c4100000000000000002010101"
     "01010101019500c41800000000000000015151515151515151000000000000000105c418000000000000000251515151"
     "515151510000000000000003cd012ccf0190000000010002"},
    {"proposal", write_proposal, read_proposal,
     "dc001101c410000000000000000404040404040404040ca66d6f64656c73a002c303c410000000000000000903030303"
     "03030303cf0000019b4b9ae100c4100000000000000009010101010101010191c4100000000000000001010101010101"
     "0101000000910000"},
    {"image", write_image, read_image,
     "96469500c41800000000000000015151515151515151000000000000000105c418000000000000000251515151515151"
     "510000000000000003cd012c950503ce0010000400c42000000000000000000000000000000000000000000000000000"
     "00000000000000cf0190000000010002cf0000019b4b9ae100cf0190000000010001"},
};

static void expect(const char *name, const struct replica_buffer *written, const char *bytes)
{
    char *text = malloc(2 * written->size + 1);
    replica_hex_format(written->data, written->size, text);
    if (strcmp(text, bytes) != 0)
        fail_msg("%s: %s", name, text);
    free(text);
}

static void records_are_the_same(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof RECORDS / sizeof RECORDS[0]; i++) {
        struct replica_buffer written, again;
        replica_buffer_init(&written);
        replica_buffer_init(&again);
        RECORDS[i].write(&written);
        expect(RECORDS[i].name, &written, RECORDS[i].bytes);
        assert_int_equal(RECORDS[i].read(written.data, written.size, &again), 0);
        expect(RECORDS[i].name, &again, RECORDS[i].bytes);
        replica_buffer_close(&written);
        replica_buffer_close(&again);
    }
}

/* Made for this test, and for nothing else */
static const char CLUSTER_KEY[] = "remora-cluster-key-1 PHnpqe7jQOuOYzKZDqYtrrDcXG5kq7_4odPYgPWA9iTt3CiU";
static const char CACHE_KEY[] =
    "remora-credential-1 lMQgVo0-k-KYOp0_OefI11ywsBuiZ3Sgz5qyHwr6oRPxabnEILCdPl1IXqcdoJh4YvsE"
    "rFAgRX69I_sPqADvGGDPlhzexCDlmH1LcmFQQLjTgu_noyn43sTBvI0ybMiJjv-3Sg-saJGSxDuVxCDkCxBtDKqy"
    "kKDtB9ig32LPg9sxN5GI5aYC6L-7IgEwfALCkZLEEJoSkDjZoArtDPan6gWcpQrDAMRAzL23paqmVWyEX2VWftqR"
    "UCYKzFq3lAooNjhD_m84YnBOUrOawfD8efzNDA7Lhc0CoDuwR1hYMyGmurwFsX0fAG6ReY0";
static const char HELLO[] =
    "94c420568d3e93e2983a9d3f39e7c8d75cb0b01ba26774a0cf9ab21f0afaa113f169b99192c43b95c420e40b106d0caa"
    "b290a0ed07d8a0df62cf83db31379188e5a602e8bfbb2201307c02c29192c4109a129038d9a00aed0cf6a7ea059ca50a"
    "c300c440ccbdb7a5aaa6556c845f65567eda9150260acc5ab7940a28363843fe6f3862704e52b39ac1f0fc79fccd0c0e"
    "cb85cd02a03bb04758583321a6babc05b17d1f00c45f98c410d1a0ccf3fa71b835553c139c2e6afc6105c41000000000"
    "000000060606060606060606b37463703a2f2f31302e302e302e313a37343130010103c4200908070000000000000000"
    "000000000000000000000000000000000000000000c44031b395351e026b847cecab962fb1313a490e236de245e6c077"
    "011e56cd1fdf9eb2a3ed555c393fc87f80809e9e0caed475c99e4ab5f7a480f08be25c2e35a809";

static struct node_keyring *load(const char *text)
{
    char directory[SCRATCH_PATH_SIZE], path[SCRATCH_PATH_SIZE + 8], *message = NULL;
    struct node_keyring *keyring = NULL;
    FILE *file;
    scratch_make(directory);
    snprintf(path, sizeof path, "%s/key", directory);
    file = fopen(path, "w");
    assert_non_null(file);
    fprintf(file, "# a key\n%s\n", text);
    assert_int_equal(fclose(file), 0);
    assert_int_equal(chmod(path, 0600), 0);
    if (node_keyring_load(path, &keyring, &message) != 0)
        fail_msg("%s", message);
    scratch_remove(directory);
    return keyring;
}

static void read_hex(const char *text, struct replica_buffer *bytes)
{
    for (; *text != '\0'; text += 2) {
        const char digits[3] = {text[0], text[1], '\0'};
        const uint8_t byte = (uint8_t)strtoul(digits, NULL, 16);
        replica_buffer_append(bytes, &byte, 1);
    }
}

/* Key files stay, and so does what is signed with them: the hello that the first version's node sends is understood. Later
 * versions append to what is signed. */
static void keys_are_the_same(void **state)
{
    struct node_keyring *cluster = load(CLUSTER_KEY), *cache = load(CACHE_KEY);
    const uint8_t curve_public[NODE_CURVE_KEY_SIZE] = {9, 8, 7};
    const struct replica_id store = node_identity_of(curve_public);
    struct node_hello read;
    struct gossip_principal principal;
    struct replica_buffer bytes;
    const char *reason = NULL;
    (void)state;
    replica_buffer_init(&bytes);
    read_hex(HELLO, &bytes);
    assert_int_equal(
        node_hello_check(cluster, bytes.data, bytes.size, curve_public, NOW_MS, &read, &principal, &reason),
        0);
    assert_true(replica_id_equal(&read.store, &store));
    assert_int_equal(principal.role, GOSSIP_ROLE_CACHE);
    assert_true(gossip_principal_may(&principal, "weights", false));
    assert_false(gossip_principal_may(&principal, "weights", true));
    assert_false(gossip_principal_may(&principal, "others", false));
    assert_string_equal(read.endpoint, "tcp://10.0.0.1:7410");
    assert_true(read.protocol_min == 1 && read.protocol_max == 1 && read.bulk_port == 0);
    assert_true(read.generation == 5 && read.features == 3 && read.expires_ms == 0);
    replica_buffer_close(&bytes);
    node_keyring_destroy(&cluster);
    node_keyring_destroy(&cache);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(records_are_the_same),
        cmocka_unit_test(keys_are_the_same),
    };
    return sodium_init() < 0 ? 1 : cmocka_run_group_tests(tests, NULL, NULL);
}
