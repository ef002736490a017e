/* Messages of replication, quorum and the swarm that an earlier release has sent. Each must decode to the same values, and
 * encode to the same bytes. */
#include "replica_support.h"
#include "runtime/forward.h"
#include "transfer/swarm.h"
#include "transfer/swarm_wire.h"
#include "versions/image/image.h"
#include "volume/lock/lock_wire.h"
#include "volume/quorum/group/quorum_group.h"
#include "volume/replication/bundle.h"
#include "volume/replication/image.h"
#include "volume/replication/replication.h"

#include <stdlib.h>

/* The bytes stay valid until the next call. */
static struct gossip_message message_of(const char *hex)
{
    static uint8_t bytes[1024];
    const size_t n = strlen(hex) / 2;
    assert_true(n <= sizeof bytes);
    for (size_t i = 0; i < n; i++)
        bytes[i] = (uint8_t)strtoul((char[]){hex[2 * i], hex[2 * i + 1], '\0'}, NULL, 16);
    return (struct gossip_message){.payload = bytes, .size = n};
}

#define EXPECT_FROM(start, message, code, value)                                                             \
    do {                                                                                                     \
        struct replica_buffer out = {0};                                                                     \
        assert_int_equal(REPLICA_DECODE((message).payload + (start), (message).size - (start), code, value), \
                         0);                                                                                 \
        REPLICA_ENCODE(&out, code, value);                                                                   \
        assert_int_equal(out.size, (message).size - (start));                                                \
        assert_memory_equal(out.data, (message).payload + (start), out.size);                                \
        replica_buffer_close(&out);                                                                          \
    } while (0)

#define EXPECT_WHOLE(code, value, hex)                                                                       \
    do {                                                                                                     \
        const struct gossip_message message = message_of(hex);                                               \
        EXPECT_FROM(0, message, code, value);                                                                \
    } while (0)

#define EXPECT_VOLUME(code, value, hex)                                                                      \
    do {                                                                                                     \
        const struct gossip_message message = message_of(hex);                                               \
        struct replica_pack_reader reader;                                                                   \
        struct replica_id volume;                                                                            \
        assert_int_equal(volume_message_open(&message, 2, QUORUM_FIELDS_MAX, &reader, &volume), 0);          \
        EXPECT_FROM(reader.offset, message, code, value);                                                    \
    } while (0)

static void replication_digest_is_unchanged(void **state)
{
    struct digest m = {0};
    (void)state;
    assert_int_equal(MESSAGE_DIGEST, 1);
    EXPECT_WHOLE(replication_wire_digest, &m,
                 "94c393c4102c9e3400cc28fd24ae9f75cce63bbcf29102910294c4102c9e3400cc28fd24ae9f75cce63b"
                 "bcf202cf018bcfe578d900000092cfdbd238973a2b148acff5fd641f8b5cb664");
    assert_int_equal(m.is_answer, true);
    assert_int_equal(m.volumes.n, 3);
    assert_int_equal(m.promise.n, 4);
    assert_int_equal(m.fingerprints.n, 2);
}

static void quorum_offer_of_a_span_is_unchanged(void **state)
{
    struct quorum_offer m = {0};
    (void)state;
    EXPECT_VOLUME(quorum_wire_offer, &m,
                  "96c4109cc3395a29128f9a75fb408ff4ee5b1d0104909096c410000102030405060708090a0b0c0d0e0f"
                  "0308c428cf00aaf6154b9a6a1b41e6443d458569a23769bc72656d6f7261207370616e00"
                  "0000000000200000c0c2");
    const struct replica_span span = replica_span_make(&m.stream.salt, 8, (struct replica_hash[2]){0}, 2);
    assert_true(replica_content_id_equal(&m.stream.span.id, &span.id));
    assert_int_equal(m.stream.span.first, 8);
    assert_int_equal(m.stream.purges_n, 3);
}

static void replication_pull_is_unchanged(void **state)
{
    struct pull m = {0};
    (void)state;
    assert_int_equal(MESSAGE_PULL, 2);
    EXPECT_VOLUME(replication_wire_pull, &m, "94c4109cc3395a29128f9a75fb408ff4ee5b1d9100c3c2");
    assert_int_equal(m.uncommitted, true);
    assert_int_equal(m.lost, false);
}

static void replication_fields_of_lean_replicas_are_unchanged(void **state)
{
    struct pull pull = {0};
    struct deltas deltas = {0};
    struct image_offer offer = {0};
    struct image_place place = {0};
    (void)state;
    EXPECT_VOLUME(replication_wire_pull, &pull, "96c410000102030405060708090a0b0c0d0e0f9100c2c2c3c2");
    assert_true(pull.is_lean && !pull.takes_bundle);
    EXPECT_VOLUME(replication_wire_deltas, &deltas, "95c410000102030405060708090a0b0c0d0e0f9100c290c3");
    assert_true(deltas.is_stripped);
    EXPECT_VOLUME(replication_wire_image_offer, &offer,
                  "93c410000102030405060708090a0b0c0d0e0f980591009501010200c420030303030303030303030303"
                  "030303030303030303030303030303030303030306070000c3c3");
    assert_true(offer.image.is_lean && offer.is_bundled);
    EXPECT_VOLUME(replication_wire_image_pull, &place, "95c410000102030405060708090a0b0c0d0e0f05c40000c3");
    assert_true(place.is_lean);
}

static void replication_bundle_is_unchanged(void **state)
{
    static struct replica_content_id segments[BUNDLE_SEGMENTS_MAX];
    struct bundle_question question = {0};
    struct bundle_answer answer = {.manifest.segments = segments};
    (void)state;
    assert_int_equal(MESSAGE_BUNDLE_ASK, 9);
    EXPECT_VOLUME(bundle_wire_question, &question,
                  "97c410000102030405060708090a0b0c0d0e0fc410000102030405060708090a0b0c0d0e0f02c4100001"
                  "02030405060708090a0b0c0d0e0fa276319100c428070707070707070707070707070707070707070707"
                  "07070707070707070707070000000000000009");
    assert_int_equal(question.subject.kind, BUNDLE_TREE);
    assert_int_equal(question.awaited.length, 9);
    assert_int_equal(MESSAGE_BUNDLE, 10);
    EXPECT_VOLUME(bundle_wire_answer, &answer,
                  "95c410000102030405060708090a0b0c0d0e0fc410000102030405060708090a0b0c0d0e0f0209959805"
                  "91009501010200c420030303030303030303030303030303030303030303030303030303030303030306"
                  "070000c304c410000102030405060708090a0b0c0d0e0f91c42807070707070707070707070707070707"
                  "07070707070707070707070707070707000000000000000991c410000102030405060708090a0b0c0d0e"
                  "0f");
    assert_int_equal(answer.phase, BUNDLE_READY);
    assert_int_equal(answer.manifest.purges_n, 4);
    assert_true(replica_content_id_equal(&segments[0], &question.awaited));
}

static void replication_deltas_is_unchanged(void **state)
{
    struct deltas m = {0};
    (void)state;
    assert_int_equal(MESSAGE_DELTAS, 3);
    assert_int_equal(MESSAGE_PUSH, 4); /* It has the same fields. */
    EXPECT_VOLUME(replication_wire_deltas, &m,
                  "94c4102283f572d423dfd3e25e6910f4ee5b1d9300c4181535dd39855d1a20e4dc090456334b17000000"
                  "000000000102c291c4b3dc0010c4102283f572d423dfd3e25e6910f4ee5b1dc410f2a9ee880057f9f776"
                  "8555b3a39d33b89100c4107d1ce575d1785de597dd4dbd3a36ff4ecf0000018bcfe57b0f0100c4299500"
                  "a166c4180000000000000000000000000000000000000000000000009602cd01ed000000c400c090cf01"
                  "8bcfe57b100000c4181535dd39855d1a20e4dc090456334b17000000000000000102c4105204f597bc79"
                  "c9c3f658af5e79cedc24a0c092cd03e8a475736572");
    assert_int_equal(m.committed.n, 1);
    assert_int_equal(m.more, false);
    assert_int_equal(m.records.n, 1);
}

static void replication_image_pull_is_unchanged(void **state)
{
    struct image_place m = {0};
    (void)state;
    assert_int_equal(MESSAGE_IMAGE_PULL, 6);
    EXPECT_VOLUME(replication_wire_image_pull, &m,
                  "94c410dc634a1f23e809e2165b35591f3ddcde06c4016bcf018bcfe5844c0000");
    assert_int_equal(m.apply_seq, 6);
    assert_int_equal(m.position_n, 1);
    assert_int_equal(m.floor, 111411200474742784);
}

/* The part is an array of the next position and the items. */
static void replication_image_part_is_unchanged(void **state)
{
    const struct gossip_message message = message_of(
        "94c410a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4a402c40092c4016b929365c4080100736563726574c45296c3c418018bcf"
        "e60686000027bbd9a61319b58452e9e61585e447c5c418018bcfe58ca700002ec69b2ffbd445b9ca2cce39a998fa9bc4"
        "1064fc0dbf09a6e48403be716ed9183529cf0000018bcfe60686c09365c43f012e72656d6f72617e3566306339616531"
        "623764332f7075726765730030303030303030303030303030303037303030303030303030303030303030302d30c48c"
        "96c2c418018bcfe60686000027bbd9a61319b58452e9e61585e447c5c418000000000000000000000000000000000000"
        "000000000000c41064fc0dbf09a6e48403be716ed9183529cf0000018bcfe60686980100000000c43092ac757365722e"
        "64696765737473c4206a3082cd3c4c8db6f71cc67fadbf95c7b8cd94a0bf306009e88283d130913ab200c400");
    struct replica_pack_reader reader;
    struct replica_id volume;
    struct image_place m = {0};
    struct image_item item;
    const uint8_t *next;
    size_t n;
    (void)state;
    assert_int_equal(MESSAGE_IMAGE_PART, 7);
    assert_int_equal(volume_message_open(&message, 4, 4, &reader, &volume), 0);
    assert_int_equal(REPLICA_READ(&reader, replication_wire_image_part, &m), 0);
    assert_int_equal(m.apply_seq, 2);
    assert_int_equal(replica_pack_read_array(&reader, 2, &n), 0);
    assert_int_equal(replica_pack_read_bin(&reader, 1, &next, &n), 0);
    assert_int_equal(*next, POSITION_COMMITS);
    assert_int_equal(replica_pack_read_array(&reader, 2, &n), 0);
    while (n-- > 0) {
        assert_int_equal(REPLICA_READ(&reader, image_code_item, &item), 0);
        assert_int_equal(item.kind, POSITION_MAP);
    }
    assert_int_equal(replica_pack_reader_finish(&reader), 0);
}

static void quorum_prepare_is_unchanged(void **state)
{
    struct quorum_prepare m = {0};
    (void)state;
    assert_int_equal(QUORUM_PREPARE, 1);
    EXPECT_VOLUME(quorum_wire_prepare, &m,
                  "98c410c3559adf4788e12c48d7c7a6755fc5ab0104c4b69cc410c3559adf4788e12c48d7c7a6755fc5ab"
                  "c41014378f86bb6bf25c388b1b71bd17c2919100c410f84e06606b9cea710f29066c42bf70b1cf000001"
                  "8bcfe58902011fc4539500a161c4180000000000000000000000000000000000000000000000009801cd"
                  "01a40000cf17979d002da4fdc0c4001fc41f919f837514c241e556052c9bb5a30135cf0f8195faedc17a"
                  "b22b6ca4ae98d1c09000c4180000000000000000000000000000000000000000000000000001c2c41000"
                  "00000000000000000000000000000003");
    assert_int_equal(m.epoch, 1);
    assert_int_equal(m.phase, 4);
    assert_int_equal(m.record_n, 182);
    assert_int_equal(m.role, 1);
    assert_int_equal(m.has_stamp, false);
    assert_int_equal(m.purges_n, 3);
}

static void quorum_prepared_is_unchanged(void **state)
{
    struct quorum_prepared m = {0};
    (void)state;
    assert_int_equal(QUORUM_PREPARED, 2);
    EXPECT_VOLUME(quorum_wire_prepared, &m,
                  "9fc4100bbec4d50f33f21092ce6bd982bc9e9bc410c31d03a4c975b9a4476d37726ec4688b03040100cf"
                  "018bcfe635ba0000cf0000018bcfe6364bc4180000000000000000000000000000000000000000000000"
                  "0000020092c4282f5815a6f32a6b5c82f4aae99fc8cc2883311d1b731f109113a47be5c8891897000000"
                  "00000121cdc4288f34801fd67fd5e58d20bccbb924499564ea6ee706e91d123b00702032eb5fa8000000"
                  "00002365580096000000c4100000000000000000000000000000000000c4100000000000000000000000"
                  "0000000000");
    assert_int_equal(m.commit.bytes[0], 0xc3);
    assert_int_equal(m.epoch, 3);
    assert_int_equal(m.phase, 4);
    assert_int_equal(m.verdict, 1);
    assert_int_equal(m.code, 0);
    assert_int_equal(m.hlc, 111411203451518976);
    assert_int_equal(m.clock_ms, 1700000052811);
    assert_int_equal(m.missing, 2);
    assert_int_equal(m.arrived, 0);
    assert_int_equal(m.lacking_n, 2);
}

static void quorum_mint_is_unchanged(void **state)
{
    struct quorum_mint m = {0};
    (void)state;
    assert_int_equal(QUORUM_MINT, 3);
    EXPECT_VOLUME(quorum_wire_mint, &m,
                  "95c410a6f0de1a914bb91f28377c6ef209cc19c410fadec2a524ddd24e384ec0f5347c72100104cf018b"
                  "cfe5830a0000");
    assert_int_equal(m.commit.bytes[0], 0xfa);
    assert_int_equal(m.epoch, 1);
    assert_int_equal(m.phase, 4);
    assert_int_equal(m.hlc, 111411200453640192);
}

static void quorum_outcome_is_unchanged(void **state)
{
    struct quorum_outcome m = {0};
    (void)state;
    assert_int_equal(QUORUM_OUTCOME, 4);
    EXPECT_VOLUME(quorum_wire_outcome, &m,
                  "96c41078b984488240b0c88f6c8d7eba420b16c4100f31cfec45c8718c3f46741a3b04f9c600c418a0cc"
                  "c98ae724755e1add94faec985c470000000000000001019102");
    assert_int_equal(m.commit.bytes[0], 0xf);
    assert_int_equal(m.code, 0);
    assert_int_equal(m.dot.seq, 1);
}

static void conditional_commits_are_unchanged(void **state)
{
    struct quorum_sequence sequence = {0};
    struct quorum_conflict conflict = {0};
    struct quorum_outcome outcome = {0};
    struct quorum_depose depose = {0};
    (void)state;
    assert_int_equal(QUORUM_SEQUENCE, 22);
    EXPECT_VOLUME(quorum_wire_sequence, &sequence,
                  "98c41011111111111111111111111111111111c410222222222222222222222222222222220204cd03e8"
                  "9300c41833333333333333333333333333333333000000000000000105c2c41000000000000000000000"
                  "000000000000");
    assert_int_equal(sequence.ticket, 1000);
    assert_int_equal(sequence.seen.entries[0].seq, 5);
    assert_false(sequence.awaits_turns);
    EXPECT_VOLUME(quorum_wire_sequence, &sequence,
                  "9ac41011111111111111111111111111111111c410222222222222222222222222222222220204cd03e8"
                  "9300c41833333333333333333333333333333333000000000000000105c2c41000000000000000000000"
                  "000000000000c2c3");
    assert_true(sequence.awaits_turns);
    assert_int_equal(QUORUM_CONFLICT, 23);
    EXPECT_VOLUME(quorum_wire_conflict, &conflict,
                  "98c41011111111111111111111111111111111c4102222222222222222222222222222222202cd03e800"
                  "9300c4183333333333333333333333333333333300000000000000010503a86469722f6c6f636b");
    assert_int_equal(conflict.conflict.index, 3);
    assert_string_equal(conflict.conflict.path, "dir/lock");
    EXPECT_VOLUME(quorum_wire_outcome, &outcome,
                  "97c41011111111111111111111111111111111c4102222222222222222222222222222222200c4183333"
                  "33333333333333333333333333330000000000000001059300c418333333333333333333333333333333"
                  "33000000000000000105cd03e9");
    assert_int_equal(outcome.hlc, 1001);
    assert_false(outcome.may_be_forgotten);
    assert_int_equal(QUORUM_DEPOSE, 24);
    EXPECT_VOLUME(quorum_wire_depose, &depose, "92c4101111111111111111111111111111111102");
    assert_int_equal(depose.epoch, 2);
    EXPECT_VOLUME(quorum_wire_depose, &depose, "93c41011111111111111111111111111111111cfffffffffffffffff03");
    assert_int_equal(depose.contended, 3);
}

static void quorum_replicate_is_unchanged(void **state)
{
    struct quorum_replicate m = {0};
    (void)state;
    assert_int_equal(QUORUM_REPLICATE, 5);
    EXPECT_VOLUME(quorum_wire_replicate, &m,
                  "94c410c6c2fef7c399dcc101e99c1125bc28b20104c4b19dc410c6c2fef7c399dcc101e99c1125bc28b2"
                  "c410f0e6bc48e2c2efa1b1f36e8864b1506a9100c410e20c82aa67abcff6617c2b1737c29330cf000001"
                  "8bcfe5901e0100c4349500a161c4180000000000000000000000000000000000000000000000009801cd"
                  "01a40000cf17979d008df731c0c40000c400c090cf018bcfe5901e0000c418e20c82aa67abcff6617c2b"
                  "1737c29330000000000000000101c4107c32fdcd997e74d56b2bf37b8dece6ef");
    assert_int_equal(m.epoch, 1);
    assert_int_equal(m.phase, 4);
    assert_int_equal(m.record_n, 177);
}

static void quorum_ask_is_unchanged(void **state)
{
    struct quorum_ask m = {0};
    (void)state;
    assert_int_equal(QUORUM_ASK, 6);
    EXPECT_VOLUME(quorum_wire_ask, &m,
                  "94c4102283f572d423dfd3e25e6910f4ee5b1dcf00006c9cef63dd729300c4181535dd39855d1a20e4dc"
                  "090456334b17000000000000000102c4101535dd39855d1a20e4dc090456334b17");
    assert_int_equal(m.round, 119421286997362);
    assert_int_equal(m.target.n, 1);
    assert_int_equal(m.holder.bytes[0], 0x15);
    assert_false(m.is_refresh);
    EXPECT_VOLUME(quorum_wire_ask, &m,
                  "95c4102283f572d423dfd3e25e6910f4ee5b1dcf00006c9cef63dd729300c4181535dd39855d1a20e4dc"
                  "090456334b17000000000000000102c4101535dd39855d1a20e4dc090456334b17c3");
    assert_true(m.is_refresh);
}

static void quorum_held_is_unchanged(void **state)
{
    struct quorum_held m = {0};
    (void)state;
    assert_int_equal(QUORUM_HELD, 8);
    EXPECT_VOLUME(quorum_wire_held, &m,
                  "99c410927904096f60f40370e2d1535395cd05cf0000db17ead56d4802049302c418c33922a2e1660967"
                  "f2ddb30eb0fb7a7e0000000000000002019102c4107485a7a4056b7fefeecc70ad2ec538a0cfdbd23897"
                  "3a2b148acf14d40dd5a1a19ce6");
    assert_int_equal(m.round, 240895770586440);
    assert_int_equal(m.epoch, 2);
    assert_int_equal(m.phase, 4);
    assert_int_equal(m.held.n, 1);
    assert_int_equal(m.committed.n, 0);
    assert_int_equal(m.proof.bytes[0], 0x74);
    assert_int_equal(m.fingerprint.vector, 15839785061582574730u);
    assert_int_equal(m.fingerprint.state, 1500839787012136166);
}

static void quorum_refused_is_unchanged(void **state)
{
    struct quorum_refused m = {0};
    (void)state;
    assert_int_equal(QUORUM_REFUSED, 9);
    EXPECT_VOLUME(quorum_wire_refused, &m, "93c410f956311d62547d54391e44ebdc615debcf000067e26484615cf9");
    assert_int_equal(m.round, 114222046667100);
    assert_int_equal(m.code, -7);
}

static void quorum_return_is_unchanged(void **state)
{
    struct quorum_question m = {0};
    (void)state;
    assert_int_equal(QUORUM_RETURN, 11);
    EXPECT_VOLUME(quorum_wire_return, &m,
                  "94c410bc1f1d24739d17696da5336a26064881cf000044fd9800e0bccf0000018bcfe57321c41061f951"
                  "7660b9e6165049b948bf41c302");
    assert_int_equal(m.round, 75855967609020);
    assert_int_equal(m.wall_ms, 1700000002849);
    assert_int_equal(m.proof.bytes[0], 0x61);
}

static void quorum_heard_is_unchanged(void **state)
{
    struct quorum_heard m = {0};
    (void)state;
    assert_int_equal(QUORUM_HEARD, 12);
    EXPECT_VOLUME(quorum_wire_heard, &m,
                  "dc0010c4102c9e3400cc28fd24ae9f75cce63bbcf2cf0000755e265d6faa9508c418843ddb7cb693802a"
                  "9e1e711abde5db38000000000000000801c418c7321c142711ab196f1d40d054b2ee4b00000000000000"
                  "0801c2089308c418843ddb7cb693802a9e1e711abde5db38000000000000000801c4101e94ebaa353d7c"
                  "a339a14c4a8b612092c418c7321c142711ab196f1d40d054b2ee4b000000000000000801c410262424e7"
                  "0f715764ee7a7cf7b3a145b8c4105023f17b7e1c7c0c818b6a5047c81bf9cf0000018bcfe60450c410e5"
                  "52a5edb42ed36f698d6194280671fc9b08c418787b8c74408f6778b57809644e7767dc00000000000000"
                  "0801c418843ddb7cb693802a9e1e711abde5db38000000000000000801c418c7321c142711ab196f1d40"
                  "d054b2ee4b000000000000000801c418f186b6a291fc42cc4efcdaca4c8221a5000000000000000801c4"
                  "18fe35569886606d60a76198b1f8c3dd9e0000000000000008010902");
    assert_int_equal(m.question.round, 129047231033258);
    assert_int_equal(m.known.n, 2);
    assert_int_equal(m.word.epoch, 8);
    assert_int_equal(m.word.held.n, 1);
    assert_int_equal(m.word.proof.bytes[0], 0x1e);
    assert_int_equal(m.minted.commit.bytes[0], 0x26);
    assert_int_equal(m.minted.proof.bytes[0], 0x50);
    assert_int_equal(m.question.wall_ms, 1700000040016);
    assert_int_equal(m.question.proof.bytes[0], 0xe5);
    assert_int_equal(m.held.n, 5);
    assert_int_equal(m.epoch, 9);
    assert_int_equal(m.phase, 2);
}

static void quorum_group_join_is_unchanged(void **state)
{
    struct group_join m = {0};
    (void)state;
    assert_int_equal(QUORUM_GROUP_JOIN, 18);
    EXPECT_VOLUME(quorum_group_wire_join, &m,
                  "9fc4100bbec4d50f33f21092ce6bd982bc9e9bc410121790258153a05aa6061247619e6ccacf00000001"
                  "0000000103a276310190c4107d23c28f35ee2ab81cce1bf24783c429c4102e01af4398d27fb6ed4ffd45"
                  "4003032709c410c7e2059c8da3013c3b13695746c6218fc200a002");
    assert_int_equal(m.view.bytes[0], 0x12);
    assert_int_equal(m.round, 4294967297);
    assert_int_equal(m.standing, 3);
    assert_int_equal(m.size, 1);
    assert_int_equal(m.attempt.id.bytes[0], 0x7d);
    assert_int_equal(m.attempt.gatherer.bytes[0], 0x2e);
    assert_int_equal(m.attempt.base, 9);
    assert_int_equal(m.part.bytes[0], 0xc7);
    assert_int_equal(m.attempt.minting, 2);
}

static void quorum_group_news_is_unchanged(void **state)
{
    struct group_news m = {0};
    (void)state;
    assert_int_equal(QUORUM_GROUP_NEWS, 19);
    EXPECT_VOLUME(quorum_group_wire_news, &m,
                  "9ec410d4c20eadd991e05f44a7e5a924072dccc41004132f38af3250a3cde6977aa4dee8b3cf00000001"
                  "0000000603c4104edbaf51b4cadc5b7464192567faa2df0d0500a0c418ffa8bb6c2f3222e3abe34942f8"
                  "369ea3000000000000000101cf018bcfe5cb41000007ce00016d6301");
    assert_int_equal(m.view.bytes[0], 0x4);
    assert_int_equal(m.round, 4294967302);
    assert_int_equal(m.status, 3);
    assert_int_equal(m.attempt.bytes[0], 0x4e);
    assert_int_equal(m.base, 13);
    assert_int_equal(m.arrived, 5);
    assert_int_equal(m.outcome.hlc, 111411201665204224);
    assert_int_equal(m.outcome.op_count, 7);
    assert_int_equal(m.outcome.byte_count, 93539);
}

static void lock_claims_is_unchanged(void **state)
{
    struct lock_claim claims[2];
    struct lock_claims m = {.claims = claims};
    (void)state;
    assert_int_equal(GOSSIP_LOCK_CLAIMS, 3);
    EXPECT_WHOLE(lock_wire_claims, &m,
                 "99c41001010101010101010101010101010101c41002020202020202020202020202020202c410030303"
                 "030303030303030303030303030709c418000000000000000504040404040404040404040404040404c2"
                 "c3929901000b0c00cf7fffffffffffffff0dc3c39902010e0f0a1310c2c2");
    assert_true(m.generation == 7 && m.seq == 9 && m.token.hlc == 5 && m.has_waited && m.n == 2);
    assert_true(claims[1].mode == GOSSIP_LOCK_WAIT && claims[1].lock.key == 14 && claims[1].lock.last == 19);
    assert_true(claims[0].lock.id == 0 && !claims[0].is_closed && m.probed == 0);
    EXPECT_WHOLE(lock_wire_claims, &m,
                 "9ac41001010101010101010101010101010101c41002020202020202020202020202020202c410030303"
                 "030303030303030303030303030709c418000000000000000504040404040404040404040404040404c2"
                 "c3919c02000e0f0a1310c2c211c2c306");
    assert_true(claims[0].lock.id == 17 && !claims[0].lock.is_id_final && claims[0].is_closed &&
                m.probed == 6);
}

static void lock_status_is_unchanged(void **state)
{
    struct lock_decision decisions[2];
    struct lock_status m = {.decisions = decisions};
    (void)state;
    assert_int_equal(GOSSIP_LOCK_STATUS, 4);
    EXPECT_WHOLE(lock_wire_status, &m,
                 "98c41001010101010101010101010101010101c41002020202020202020202020202020202c410000000"
                 "00000000000000000000000000000709c418000000000000000504040404040404040404040404040404"
                 "929202019903030b0000cf7fffffffffffffff00c3c3");
    assert_true(m.standing == LOCK_SERVED && m.generation == 7 && m.seq == 9 && m.n == 2);
    assert_true(decisions[0].verdict == LOCK_GRANTED && decisions[1].conflict.is_exclusive);
    EXPECT_WHOLE(lock_wire_status, &m,
                 "99c41001010101010101010101010101010101c41002020202020202020202020202020202c410000000"
                 "00000000000000000000000000000709c418000000000000000504040404040404040404040404040404"
                 "9006");
    assert_int_equal(m.probe, 6);
    EXPECT_WHOLE(lock_wire_status, &m,
                 "9ac41001010101010101010101010101010101c41002020202020202020202020202020202c410000000"
                 "00000000000000000000000000000709c418000000000000000504040404040404040404040404040404"
                 "9000c41008080808080808080808080808080808");
    assert_true(m.probe == 0 && m.holder.bytes[0] == 8);
}

static void forward_request_is_unchanged(void **state)
{
    struct forward_request m = {0};
    (void)state;
    assert_int_equal(FORWARD_REQUEST, 1);
    EXPECT_WHOLE(forward_code_request, &m,
                 "9496c4100101010101010101010101010101010102c2c39192c41002020202020202020202020202020202c3"
                 "c410030303030303030303030303030303034303c40190");
    assert_true(m.asker.store.bytes[0] == 1 && m.asker.role == GOSSIP_ROLE_CACHE && m.asker.is_encrypted);
    assert_true(!m.asker.every_volume && m.asker.volumes_n == 1 && m.asker.volumes[0].read_only);
    assert_true(m.asker.tenant.bytes[0] == 3 && m.module == 67 && m.type == 3 && m.size == 1);
}

static void swarm_connect_is_unchanged(void **state)
{
    struct swarm_holdings m = {0};
    (void)state;
    assert_int_equal(SWARM_CONNECT, 1);
    EXPECT_WHOLE(swarm_wire_connect, &m,
                 "95c4103eef571cd7b0e880b1d34287afee222ec42860e89348df2ce356e8f5a3a57d10dc342c99cedb26"
                 "6873475d8e5b411bd31ccc0000000000320eb3c401020601");
    assert_int_equal(m.volume.bytes[0], 0x3e);
    assert_int_equal(m.bitmap_n, 1);
    assert_int_equal(m.features, 6);
    assert_int_equal(m.ids, 1);
}

static void swarm_map_is_unchanged(void **state)
{
    struct swarm_holdings m = {0};
    (void)state;
    assert_int_equal(SWARM_MAP, 2);
    EXPECT_WHOLE(swarm_wire_map, &m,
                 "96c42860e89348df2ce356e8f5a3a57d10dc342c99cedb266873475d8e5b411bd31ccc0000000000320e"
                 "b302c40102900401");
    assert_int_equal(m.state, 2);
    assert_int_equal(m.bitmap_n, 1);
    assert_int_equal(m.features, 4);
    assert_int_equal(m.ids, 1);
}

static void swarm_have_is_unchanged(void **state)
{
    struct swarm_have m = {0};
    (void)state;
    assert_int_equal(SWARM_HAVE, 3);
    EXPECT_WHOLE(swarm_wire_have, &m,
                 "94c4282e0e0a03de6261485526ac34d8352594f44d2a4825b604a5484adcbe5d99a2ce00000000002df4"
                 "7fc2910001");
    assert_int_equal(m.is_whole, false);
    assert_int_equal(m.news.n, 1);
    assert_int_equal(m.ids, 1);
}

static void swarm_ask_is_unchanged(void **state)
{
    struct swarm_ask m = {0};
    (void)state;
    assert_int_equal(SWARM_ASK, 4);
    EXPECT_WHOLE(swarm_wire_ask, &m,
                 "99c410a9ce066d7a51fbe805f9e5660a71241bc4282e0e0a03de6261485526ac34d8352594f44d2a4825"
                 "b604a5484adcbe5d99a2ce00000000002df47f9102c40100c30090c2c2");
    assert_int_equal(m.common.volume.bytes[0], 0xa9);
    assert_int_equal(m.runs_n, 1);
    assert_int_equal(m.common.answers, true);
    assert_int_equal(m.common.run, 0);
}

#define ONE_BASE "91c42860e89348df2ce356e8f5a3a57d10dc342c99cedb266873475d8e5b411bd31ccc0000000000320e00"

static void swarm_bases_are_unchanged(void **state)
{
    struct swarm_ask ask = {0};
    struct swarm_holdings map = {0};
    (void)state;
    EXPECT_WHOLE(swarm_wire_ask, &ask,
                 "9ac410a9ce066d7a51fbe805f9e5660a71241bc4282e0e0a03de6261485526ac34d8352594f44d2a4825"
                 "b604a5484adcbe5d99a2ce00000000002df47f9102c40100c30090c2c2" ONE_BASE);
    assert_int_equal(ask.common.bases.ids[0].length, 0x320e00);
    EXPECT_WHOLE(swarm_wire_map, &map,
                 "97c42860e89348df2ce356e8f5a3a57d10dc342c99cedb266873475d8e5b411bd31ccc0000000000320e"
                 "b302c40102900401" ONE_BASE);
    assert_int_equal(map.bases.n, 1);
    EXPECT_WHOLE(swarm_wire_ask, &ask,
                 "9bc410a9ce066d7a51fbe805f9e5660a71241bc4282e0e0a03de6261485526ac34d8352594f44d2a4825"
                 "b604a5484adcbe5d99a2ce00000000002df47f9102c40100c30090c2c2" ONE_BASE "01");
    EXPECT_WHOLE(swarm_wire_map, &map,
                 "99c42860e89348df2ce356e8f5a3a57d10dc342c99cedb266873475d8e5b411bd31ccc0000000000320e"
                 "b302c40102900401" ONE_BASE "01920506");
    assert_true(ask.common.bases.matched == 1 && map.bases.matched == 1 && map.sketch.n == 2);
    EXPECT_WHOLE(swarm_wire_map, &map,
                 "9ac42860e89348df2ce356e8f5a3a57d10dc342c99cedb266873475d8e5b411bd31ccc0000000000320e"
                 "b302c40102900401" ONE_BASE "0090cd03e8");
    assert_int_equal(map.pause_ms, 1000);
}

static void swarm_refuse_is_unchanged(void **state)
{
    struct swarm_refusal m = {.items = (struct swarm_item[SWARM_ASK_MAX]){{.code = 0}}};
    (void)state;
    assert_int_equal(SWARM_REFUSE, 5);
    EXPECT_WHOLE(swarm_wire_refuse, &m,
                 "929193c4287b31a646d2d26332802964c5dea6684d4a3719fec45eddf9fad7e2436b3f0e2c0000000000"
                 "01117002f690");
    assert_int_equal(m.n, 1);
    assert_int_equal(m.others.n, 0);
}

static void swarm_cancel_is_unchanged(void **state)
{
    struct swarm_item m = {0};
    (void)state;
    assert_int_equal(SWARM_CANCEL, 6);
    EXPECT_WHOLE(swarm_wire_cancel, &m,
                 "92c4289380600cf7c5c5f0890d94dd7c5fd9176204c1476849ae3263eafddb87018e9200000000000160"
                 "0602");
    assert_int_equal(m.kind, 2);
}

static void swarm_wish_is_unchanged(void **state)
{
    struct swarm_ask m = {0};
    (void)state;
    assert_int_equal(SWARM_WISH, 7);
    EXPECT_WHOLE(swarm_wire_wish, &m,
                 "95c4103eef571cd7b0e880b1d34287afee222ec42834ad373db398c9c20c8cebf366a4847ae72b07997f"
                 "5d71d48757418b81d542f8000000000026bba50190c3");
    EXPECT_WHOLE(swarm_wire_wish, &m,
                 "96c4103eef571cd7b0e880b1d34287afee222ec42834ad373db398c9c20c8cebf366a4847ae72b07997f"
                 "5d71d48757418b81d542f8000000000026bba50190c305");
    assert_int_equal(m.common.position, 5);
    assert_int_equal(m.common.volume.bytes[0], 0x3e);
    assert_int_equal(m.common.run, 1);
    assert_int_equal(m.common.is_urgent, true);
}

static void swarm_turn_is_unchanged(void **state)
{
    struct swarm_given m = {0};
    (void)state;
    assert_int_equal(SWARM_TURN, 8);
    EXPECT_WHOLE(swarm_wire_turn, &m,
                 "96c4282e0e0a03de6261485526ac34d8352594f44d2a4825b604a5484adcbe5d99a2ce00000000002df4"
                 "7f030000019100");
    assert_int_equal(m.turn.runs, 3);
    assert_int_equal(m.turn.first, 0);
    assert_int_equal(m.turn.run, 1);
    assert_int_equal(m.news.n, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(replication_digest_is_unchanged),
        cmocka_unit_test(quorum_offer_of_a_span_is_unchanged),
        cmocka_unit_test(replication_pull_is_unchanged),
        cmocka_unit_test(replication_fields_of_lean_replicas_are_unchanged),
        cmocka_unit_test(replication_bundle_is_unchanged),
        cmocka_unit_test(replication_deltas_is_unchanged),
        cmocka_unit_test(replication_image_pull_is_unchanged),
        cmocka_unit_test(replication_image_part_is_unchanged),
        cmocka_unit_test(quorum_prepare_is_unchanged),
        cmocka_unit_test(quorum_prepared_is_unchanged),
        cmocka_unit_test(quorum_mint_is_unchanged),
        cmocka_unit_test(quorum_outcome_is_unchanged),
        cmocka_unit_test(conditional_commits_are_unchanged),
        cmocka_unit_test(quorum_replicate_is_unchanged),
        cmocka_unit_test(quorum_ask_is_unchanged),
        cmocka_unit_test(quorum_held_is_unchanged),
        cmocka_unit_test(quorum_refused_is_unchanged),
        cmocka_unit_test(quorum_return_is_unchanged),
        cmocka_unit_test(quorum_heard_is_unchanged),
        cmocka_unit_test(quorum_group_join_is_unchanged),
        cmocka_unit_test(quorum_group_news_is_unchanged),
        cmocka_unit_test(lock_claims_is_unchanged),
        cmocka_unit_test(lock_status_is_unchanged),
        cmocka_unit_test(forward_request_is_unchanged),
        cmocka_unit_test(swarm_connect_is_unchanged),
        cmocka_unit_test(swarm_map_is_unchanged),
        cmocka_unit_test(swarm_have_is_unchanged),
        cmocka_unit_test(swarm_ask_is_unchanged),
        cmocka_unit_test(swarm_bases_are_unchanged),
        cmocka_unit_test(swarm_refuse_is_unchanged),
        cmocka_unit_test(swarm_cancel_is_unchanged),
        cmocka_unit_test(swarm_wish_is_unchanged),
        cmocka_unit_test(swarm_turn_is_unchanged),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
