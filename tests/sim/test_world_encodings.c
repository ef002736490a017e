/* Messages and records of release 0.2 whose descriptions are private to a module. A real node has to accept each of them.
 * The other reference encodings are in the unit tests called test_*_encodings. */
#include "bucket_support.h"

#include "bucket/bucket.h"
#include "cluster/control/control.h"
#include "cluster/member/member.h"
#include "gossip/survey.h"
#include "replica/kv_memory.h"
#include "retention/retention.h"
#include "volume/replication/image.h"
#include "volume/replication/subscription.h"

/* An id that consists of one of these bytes stands for an id of the test's cluster. */
enum { ID_SENDER = 0xa1, ID_RECEIVER, ID_CLUSTER, ID_VOLUME };

static const struct reference {
    int module;
    int type; /* of a call to a bucket's voter: its method, and `hex` is only its payload */
    const char *hex;
} MESSAGES[] = {
    {GOSSIP_MODULE_MEMBER, MEMBER_PING,
     "9696c410a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1c41d990200a0a0b37463703a2f2f31302e302e302e363a37303030a0"
     "a000070000cf00000100000000009002c410a2a2a2a2a2a2a2a2a2a2a2a2a2a2a2a2c2c4009196c4101535dd39855d1a"
     "20e4dc090456334b17c41d990101a0a0b37463703a2f2f31302e302e302e313a37303030a0a000070001cf0000010000"
     "00000091c410a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1"},
    {GOSSIP_MODULE_MEMBER, MEMBER_ASK,
     "9696c410a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1c41d990100a0a0b37463703a2f2f31302e302e302e353a37303030a0"
     "a000070000cf0000010000000000900ac4101535dd39855d1a20e4dc090456334b17c3c4009196c4101535dd39855d1a"
     "20e4dc090456334b17c41d990101a0a0b37463703a2f2f31302e302e302e313a37303030a0a000070001cf0000010000"
     "00000091c4102cb3cbb5b255230cb3096bf96ba3f5a9"},
    {GOSSIP_MODULE_MEMBER, MEMBER_JOIN,
     "9696c410a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1c41d990201a0a0b37463703a2f2f31302e302e302e353a37303030a0"
     "a000070000cf000001000000000090cf6c99fbe57d8b6e8bc41000000000000000000000000000000000c2c4009196c4"
     "10272c9f376e486cabe11331f0f91efdc6c41d990201a0a0b37463703a2f2f31302e302e302e323a37303030a0a00007"
     "0001cf000001000000000091c410a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1"},
    {GOSSIP_MODULE_MEMBER, MEMBER_PULL,
     "9696c410a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1c41d990101a0a0b37463703a2f2f31302e302e302e323a37303030a0"
     "a000070000cf00000100000000009000c41000000000000000000000000000000000c3c5020000000000000000000000"
     "0000000000000000000000000000775b5c248159147b0000000000000000000000000000000000000000000000000000"
     "000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000"
     "0000000000000000000000000000000000000000000047ff4a7eafc2ad9d000000000000000000000000000000000000"
     "00000000000000000000000000006e2c5dbf703260b20000000000000000000000000000000000000000000000000000"
     "000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000"
     "00000000000094f9e1a0ab9a895d00000000000000000000000000000000000000000000000000000000000000000000"
     "00000000000000000000000000000000000000000000000000000000000039bc180bba64d86500000000000000000000"
     "0000000000000000000000000000406e85d5fd9cc9ca0000000000000000000000000000000000000000000000000000"
     "000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000"
     "000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000000"
     "0000000000000000000000000000000000000000000090"},
    {GOSSIP_MODULE_MEMBER, MEMBER_PAGE,
     "9696c410a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1c41d990101a0a0b37463703a2f2f31302e302e302e313a37303030a0"
     "a000070000cf00000100000000009010c41000000000000000000000000000000000c3c4009196c4108098617ddc3dcf"
     "2afab328962456c30ac41d990101a0a0b37463703a2f2f31302e302e302e323a37303030a0a000070001cf0000010000"
     "00000091c410a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1"},
    {GOSSIP_MODULE_CONTROL, CONTROL_PULL,
     "95c410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a30000c4100000000000000000000000000000000000"},
    {GOSSIP_MODULE_CONTROL, CONTROL_STATE,
     "9dc410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a394010491c410a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a190c410a1a1a1a1"
     "a1a1a1a1a1a1a1a1a1a1a1a1010201000291dc0010c4103eef571cd7b0e880b1d34287afee222ea2763002cf0000018b"
     "cfe56c5dc410a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1c2000302010491c410a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a101"
     "909100000000009195c410184c72161a05e58379b3ddaef8d8c05a0200c4103eef571cd7b0e880b1d34287afee222e00"},
    {GOSSIP_MODULE_CONTROL, CONTROL_FRESH,
     "93c4100000000000000000000000000000000003c41000000000000000000000000000000000"},
    {GOSSIP_MODULE_CONTROL, CONTROL_ASK, "92c4100000000000000000000000000000000003"},
    {GOSSIP_MODULE_CONTROL, CONTROL_PROMISE, "91c41000000000000000000000000000000000"},
    {GOSSIP_MODULE_CONTROL, CONTROL_PREVOTE, "96c410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a30100000104"},
    {GOSSIP_MODULE_CONTROL, CONTROL_PREVOTED, "93c410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a301c3"},
    {GOSSIP_MODULE_CONTROL, CONTROL_VOTE, "96c410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a30100000104"},
    {GOSSIP_MODULE_CONTROL, CONTROL_VOTED, "93c410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a301c3"},
    {GOSSIP_MODULE_CONTROL, CONTROL_APPEND,
     "99c410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a301000000919201c450dc001100c4102fdf0665777cc60c45cd87e12dbb"
     "871a00a0a000c200c41000000000000000000000000000000000cf0000018bcfe56fe7c4100000000000000000000000"
     "0000000000900000009100000000c41000000000000000000000000000000000"},
    {GOSSIP_MODULE_CONTROL, CONTROL_APPENDED,
     "97c410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a301c3000000c41000000000000000000000000000000000"},
    {GOSSIP_MODULE_CONTROL, CONTROL_SNAPSHOT,
     "97c410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3cf0000000100000001cf0000000100000002cf000000010000000100cc"
     "c7c4c797cf0000000100000002cf0000000100000001cf000000010000000094cf00000001000000000491c410a1a1a1"
     "a1a1a1a1a1a1a1a1a1a1a1a1a190009091dc0010c410a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4a66d6f64656c7302cf00"
     "00018bcfe56eadc410a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1c20003cf0000000100000001cf00000001000000000491"
     "c410a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1cf0000000100000000909300c4188098617ddc3dcf2afab328962456c30a"
     "00000000000000010100"},
    {GOSSIP_MODULE_CONTROL, CONTROL_SNAPSHOTTED, "94c410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3010264"},
    {GOSSIP_MODULE_CONTROL, CONTROL_WHO, "91c410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3"},
    {GOSSIP_MODULE_CONTROL, CONTROL_LEADER,
     "93c410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3c41029a0a3e71a2c3035c9551569ab6c371002"},
    {GOSSIP_MODULE_CONTROL, CONTROL_PROPOSE,
     "92c410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3dc001107c4103899f3929df651dd0a27b3587374c50a04a27630a000c2"
     "01c410a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a100c410a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4a491c410d447079bba2d1e"
     "b06abd2da3769fa53c010104910000"},
    {GOSSIP_MODULE_CONTROL, CONTROL_OUTCOME,
     "93c410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a395c410d94d193676757739a92e10c4130121f30600c41023e31bd7e93f"
     "9336c38d974f6a1f1c2800c41000000000000000000000000000000000"},
    {GOSSIP_MODULE_CONTROL, CONTROL_NEWS, "92c410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a301"},
    {GOSSIP_MODULE_CONTROL, CONTROL_REPORT,
     "98c410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3c410a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4a40201c391000000"},
    {GOSSIP_MODULE_CONTROL, CONTROL_LEAVE, "92c410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3c3"},
    {GOSSIP_MODULE_CONTROL, CONTROL_FETCH, "94c410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a30e0000"},
    {GOSSIP_MODULE_CONTROL, CONTROL_ENTRIES,
     "99c410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a302030104919202c450dc001100c41023ff6b7785a9ae5c5d07f1e1d745"
     "bc4d00a0a000c200c41000000000000000000000000000000000cf0000018bcfe5868cc4100000000000000000000000"
     "0000000000900000009100000000c41000000000000000000000000000000000"},
    {GOSSIP_MODULE_CONTROL, CONTROL_RETURN, "92c410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3cf20a1e4ec1300d2f8"},
    {GOSSIP_MODULE_CONTROL, CONTROL_RETURNED,
     "95c410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3cf20a1e4ec1300d2f8020502"},
    {GOSSIP_MODULE_CONTROL, CONTROL_ERA,
     "92c410a3a3a3a3a3a3a3a3a3a3a3a3a3a3a3a394cf00000001000000000491c410a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1"
     "a190"},
    {GOSSIP_MODULE_REPLICATION, MESSAGE_IMAGE_OFFER,
     "92c410a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4960191cf00000001000000009501010400c420a4fb5ecc2fa76f2775a5"
     "04b0f6a7924c7d214929a918899b3c6f28650ee44ad9cf018bcfe56ea10000cf0000018bcfe56ea100"},
    {GOSSIP_MODULE_REPLICATION, MESSAGE_VIEWS_ASK, "92cf8e5d27401200429dc2"},
    {GOSSIP_MODULE_REPLICATION, MESSAGE_VIEWS,
     "92cfdfbcf16ae7fc796399c410a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4a401939100c410e03e253ce74924bb87b2f9f09f"
     "8b7964c3c410a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4049100c410a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4049100"},
    {GOSSIP_MODULE_REPLICATION, MESSAGE_HISTORY_ASK,
     "94c410a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4cf49f5f1edeac75e8cc39100"},
    {GOSSIP_MODULE_REPLICATION, MESSAGE_HISTORY,
     "98c410a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4cfd4072b5d6975f898c20000000096000000c410000000000000000000"
     "0000000000000000c41000000000000000000000000000000000"},
    {GOSSIP_MODULE_REPLICATION, MESSAGE_SUBSCRIBE, "91c410a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4"},
    {GOSSIP_MODULE_QUORUM, QUORUM_OFFER,
     "95c410a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4010491c4280102030405060708090a0b0c0d0e0f101112131415161718"
     "191a1b1c1d1e1f20000000000001117091c4280102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d"
     "1e1f200000000000011170"},
    {GOSSIP_MODULE_QUORUM, QUORUM_ABANDON,
     "92c410a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4c41005c96f4771562bc3c38d9f0242578681"},
    {GOSSIP_MODULE_QUORUM, QUORUM_CUT_ASK,
     "94c410a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4019100dc00120100c41800000000000000004af76afd00000000000000"
     "0000000000080000000000c418000000000000000000000000000000000000000000000000c410000000000000000000"
     "00000000000000000000a0c40090c0"},
    {GOSSIP_MODULE_QUORUM, QUORUM_CUT_PART,
     "95c410a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4cf0000ea835d58415800dc00120002c418018bcfe56e13000032cb0a55"
     "6c7d87fa6bc836976796219c080303010101c418018bcfe56e13000032cb0a556c7d87fa6bc836976796219cc4100000"
     "0000000000000000000000000000000000a0c40090c0c400"},
    {GOSSIP_MODULE_QUORUM, QUORUM_VOUCH,
     "92c410a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4a491c4280102030405060708090a0b0c0d0e0f101112131415161718191a"
     "1b1c1d1e1f200000000000011170"},
    {GOSSIP_MODULE_SURVEY, GOSSIP_SURVEY_ASK,
     "92c41007070707070707070707070707070707c410a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4a4"},
    {GOSSIP_MODULE_SURVEY, GOSSIP_SURVEY_REPORT,
     "99c4100707070707070707070707070707070701c4100808080808080808080808080808080802c3a3776879c2c291c4"
     "1009090909090909090909090909090909"},
    {GOSSIP_MODULE_BUCKET, BUCKET_METHOD_CHECK, "95c4100200000000000000000000000000000001c2a09100"},
    {GOSSIP_MODULE_BUCKET, BUCKET_METHOD_AUDIT,
     "029302c418a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1000000000000000205c4200cd37a56b8bb5c8be661018bcfe5bc01"
     "1e88e59643c54567b18c018bcfe5a4fc"},
    {GOSSIP_MODULE_BUCKET, BUCKET_METHOD_PROBE,
     "ad73333a2f2f746573742f6e6577c41000000000000000000000000000000000c2"},
    {GOSSIP_MODULE_BUCKET, BUCKET_METHOD_LEASE,
     "97c428130e4e1274e021c489f39416204b198b7749ba3485420d1c9ef3e0f45e70230f0000000000600000c410000000"
     "00000000000000000000000000910001cfffffffffffffffff9192c410a2a2a2a2a2a2a2a2a2a2a2a2a2a2a2a2ccface"
     "ffffffff"},
    {GOSSIP_MODULE_BUCKET, BUCKET_METHOD_KEEP, "cf0000018bcfe5bb7f"},
    {GOSSIP_MODULE_BUCKET, BUCKET_METHOD_CONFLICTS,
     "92c4104ee295022097efacd079b7beb27df74e9500c4181535dd39855d1a20e4dc090456334b17000000000000000101"
     "c418a2a2a2a2a2a2a2a2a2a2a2a2a2a2a2a2000000000000000102"},
    {GOSSIP_MODULE_BUCKET, BUCKET_METHOD_PURGED,
     "c410d8edbb662ccc41fdeb2fab80d60ac6d49300c418a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1a1000000000000000103"},
    {GOSSIP_MODULE_BUCKET, BUCKET_METHOD_WIPED,
     "c4103308b07ed0d7dab417d3e95c64b768c1c41000000000000000000000000000000000c3"},
};

/* The control log and the registry of a voter whose cluster has one volume. */
static const char *const RECORDS[][2] = {
    {"5262", "92c410c6749e2719e17af170da102f295ff37dc4101535dd39855d1a20e4dc090456334b17"},
    {"52650000000000000001",
     "9201c450dc001100c4102fdf0665777cc60c45cd87e12dbb871a00a0a000c200c4100000000000000000000000000000"
     "0000cf0000018bcfe56fe7c4100000000000000000000000000000000090000000910000"},
    {"52650000000000000002",
     "9201c48edc001701c410e804330ec4e166a254ec24adeb7bb21d00a27630a002c303c4101535dd39855d1a20e4dc0904"
     "56334b17cf0000018bcfe56fe7c4102283f572d423dfd3e25e6910f4ee5b1d93c410d0002ec661e43c7953ce3a4449c7"
     "6994c41029a0a3e71a2c3035c9551569ab6c3710c4101535dd39855d1a20e4dc090456334b1700000091000000c200c3"
     "c300"},
    {"5273", "9201c4101535dd39855d1a20e4dc090456334b17"},
    {"5663", "920702"},
    {"566f0000", "95c410e804330ec4e166a254ec24adeb7bb21d0200c4102283f572d423dfd3e25e6910f4ee5b1d00"},
    {"5673",
     "96020100010194010493c4101535dd39855d1a20e4dc090456334b17c410d0002ec661e43c7953ce3a4449c76994c410"
     "29a0a3e71a2c3035c9551569ab6c371090"},
    {"56762283f572d423dfd3e25e6910f4ee5b1d",
     "dc0010c4102283f572d423dfd3e25e6910f4ee5b1da2763002cf0000018bcfe56fe7c4101535dd39855d1a20e4dc0904"
     "56334b17c2000302010493c410d0002ec661e43c7953ce3a4449c76994c41029a0a3e71a2c3035c9551569ab6c3710c4"
     "101535dd39855d1a20e4dc090456334b170190910000"},
};

static struct replica_buffer from_hex(const char *hex)
{
    struct replica_buffer bytes = {0};
    for (; *hex != '\0'; hex += 2)
        replica_buffer_append(&bytes, &(uint8_t){(uint8_t)strtoul((char[]){hex[0], hex[1], '\0'}, NULL, 16)},
                              1);
    return bytes;
}

static void replace_id(struct replica_buffer *bytes, int placeholder, struct replica_id id)
{
    struct replica_id pattern;
    memset(&pattern, placeholder, sizeof pattern);
    for (uint8_t *at; (at = memmem(bytes->data, bytes->size, &pattern, sizeof pattern)) != NULL;)
        memcpy(at, &id, sizeof id);
}

/* Sends the message without its last `cut` bytes from one voter to another. */
static bool is_accepted(struct test_three *three, size_t to, const struct reference *reference, size_t cut)
{
    const struct gossip_peer *peer = world_peer(three->world, to);
    const struct gossip_principal from = {
        .store = world_store(three->world, (to + 1) % 3), .role = GOSSIP_ROLE_VOTER, .every_volume = true};
    const uint64_t refused = gossip_peer_malformed(peer);
    const bool is_call = reference->module == GOSSIP_MODULE_BUCKET;
    struct replica_buffer bytes = from_hex(reference->hex), call = {0};
    replace_id(&bytes, ID_SENDER, from.store);
    replace_id(&bytes, ID_RECEIVER, world_store(three->world, to));
    replace_id(&bytes, ID_CLUSTER, gossip_control_cluster(gossip_peer_control(peer)));
    replace_id(&bytes, ID_VOLUME, three->volume);
    bytes.size -= cut;
    replica_pack_array(&call, 4);
    replica_pack_id(&call, &three->volume);
    replica_pack_id(&call, &(struct replica_id){{1}});
    replica_pack_int(&call, reference->type);
    replica_pack_bin(&call, bytes.data, bytes.size);
    test_sound(three->world);
    world_say(three->world, to, &from, (enum gossip_module)reference->module,
              is_call ? 1 /* ASK */ : (uint8_t)reference->type, is_call ? &call : &bytes, NULL);
    replica_buffer_close(&bytes);
    replica_buffer_close(&call);
    return gossip_peer_malformed(peer) == refused;
}

static size_t find_follower(const struct world *world)
{
    const struct replica_id first = world_store(world, 0);
    struct gossip_control_status status;
    gossip_control_status(gossip_peer_control(world_peer(world, 0)), &status);
    return replica_id_equal(&status.leader, &first) ? 1 : 0;
}

/* The refusal of a truncated copy shows that the message has reached its decoder. */
static void every_message_is_accepted(void **state)
{
    size_t failures = 0;
    (void)state;
    for (const struct reference *each = MESSAGES; each < MESSAGES + sizeof MESSAGES / sizeof *MESSAGES;
         each++) {
        struct test_bucket test;
        test_bucket_default(&test, 1 /* seed */, 3 /* nodes */);
        const size_t to = find_follower(test.three.world);
        const bool is_decoded = !is_accepted(&test.three, to, each, 2);
        if (!is_decoded || !is_accepted(&test.three, to, each, 0)) {
            print_error("message %d of module %d was %s\n", each->type, each->module,
                        is_decoded ? "refused" : "not decoded");
            failures++;
        }
        world_destroy(&test.three.world); /* The oracles may object to what the forged message has caused. */
        test_bucket_end(&test);
    }
    assert_int_equal(failures, 0);
}

static void the_records_of_control_are_loaded(void **state)
{
    struct gossip_control_options options;
    struct gossip_control_status status;
    struct gossip_control *control;
    struct replica_kv_batch batch = {0};
    struct replica_kv *log;
    struct test_three three;
    struct replica_id self;
    (void)state;
    assert_int_equal(replica_kv_memory_new(&log), 0);
    for (size_t i = 0; i < sizeof RECORDS / sizeof *RECORDS; i++) {
        struct replica_buffer key = from_hex(RECORDS[i][0]), value = from_hex(RECORDS[i][1]);
        replica_kv_batch_put(&batch, key.data, key.size, value.data, value.size);
        replica_buffer_close(&key);
        replica_buffer_close(&value);
    }
    assert_int_equal(replica_kv_write(log, &batch), 0);
    test_three_default(&three, 1 /* seed */, 3 /* nodes */);
    assert_int_equal(replica_id_parse("29a0a3e71a2c3035c9551569ab6c3710", &self), 0);
    gossip_control_options_default(&options);
    assert_int_equal(gossip_control_new(&options, log, gossip_peer_member(world_peer(three.world, 0)), &self,
                                        1 /* seed */, &control),
                     0);
    gossip_control_status(control, &status);
    assert_true(status.voting);
    assert_int_equal(status.members_n, 3);
    assert_int_equal(status.term, 1);
    assert_int_equal(status.applied_index, 2);
    assert_int_equal(control_log_last(&control->log), 2);
    assert_int_equal(gossip_control_cluster(control).bytes[0], 0xc6);
    assert_int_equal(gossip_control_volume_by_name(control, "v0")->configuration.voters_n, 3);
    gossip_control_destroy(&control);
    test_three_end(&three);
    replica_kv_batch_close(&batch);
    replica_kv_destroy(&log);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_message_is_accepted),
        cmocka_unit_test(the_records_of_control_are_loaded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
