/* The table of attacks, and what each does in a turn. */
#include "hostile.h"

#include "platform/process/loop.h"
#include "replica/merkle.h"
#include "volume/quorum/group/quorum_group.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ABSURD       ((uint64_t)1 << 62) /* the highest number that most fields take */
#define PIECE_SIZE   REPLICA_CHUNK_SIZE
#define FLOOD        200 /* messages of each kind in a turn */
#define FLOOD_PIECES 8
#define ASKED_PIECES 256 /* the most that a message may ask for */

static struct replica_actor actor_of(const struct hostile *hostile, size_t peer)
{
    return (struct replica_actor){.store = hostile->peers[peer].store, .epoch = hostile->epoch};
}

void hostile_begin(struct replica_buffer *out, size_t fields, const struct replica_id *volume)
{
    replica_buffer_init(out);
    replica_pack_array(out, fields);
    replica_pack_id(out, volume);
}

static void pack_configuration(const struct hostile *hostile, struct replica_buffer *out)
{
    replica_pack_uint(out, hostile->epoch);
    replica_pack_uint(out, GOSSIP_PHASE_FINAL);
}

/* Every voter has come as far as that, and so have others that nobody knows. */
static struct replica_vector claim(const struct hostile *hostile, uint64_t seq)
{
    struct replica_vector vector = {.n = 0};
    for (size_t i = 0; i < 3; i++) {
        struct replica_actor actor = actor_of(hostile, i % hostile->peers_n);
        (void)replica_vector_set(&vector, &actor, seq);
        actor.store = (struct replica_id){{(uint8_t)(i + 1)}};
        (void)replica_vector_set(&vector, &actor, seq);
    }
    return vector;
}

static struct replica_op file_op(const char *text)
{
    struct replica_op op = {.target = REPLICA_TARGET_PATH, .path = {.text = "hostile", .size = 7}};
    op.entry = (struct replica_entry){
        .kind = REPLICA_KIND_FILE,
        .mode = 0644,
        .size = strlen(text),
        .blob = {.kind = REPLICA_BLOB_INLINE, .data = (const uint8_t *)text, .size = strlen(text)}};
    return op;
}

/* A commit of one op; dot NULL: a proposal. */
static void pack_delta(const struct hostile *hostile, const struct replica_id *commit,
                       const struct replica_op *op, const struct replica_dot *dot, uint64_t hlc,
                       struct replica_buffer *out)
{
    static struct replica_delta delta; /* large; one thread */
    struct replica_buffer ops;
    replica_buffer_init(&ops);
    replica_op_pack(&ops, op);
    memset(&delta, 0, sizeof delta);
    delta.volume = hostile->volume;
    delta.commit = *commit;
    delta.node = hostile->self;
    delta.op_count = 1;
    delta.ops = ops.data;
    delta.ops_size = ops.size;
    delta.stamp_hlc = hlc;
    if (dot != NULL)
        delta.dot = *dot;
    replica_delta_pack(out, &delta);
    replica_buffer_close(&ops);
}

static struct replica_id new_id(const struct hostile *hostile)
{
    struct replica_id id = {{0xba}};
    uint32_t turns = hostile->turns;
    memcpy(id.bytes + 1, &turns, sizeof turns);
    return id;
}

/* Who speaks */

/* Speaks for another: its record, and all that only voters and members of the control log may say. */
static void forge(struct hostile *hostile)
{
    struct gossip_member_record other = {
        .store = hostile->peers[0].store, .generation = 5, .name = "n1", .endpoint = "tcp://127.0.0.1:9"};
    struct replica_buffer payload;
    hostile_pack_member(hostile, 1, &other, NULL, &payload);
    hostile_say_to_all(hostile, GOSSIP_MODULE_MEMBER, MEMBER_PING, &payload);
    for (uint8_t type = 0; type < 32; type++) /* of the control log, under a cluster's id that is none */
        for (size_t i = 0; i < hostile->peers_n; i++) {
            hostile_begin(&payload, 8, &hostile->peers[0].store);
            for (size_t k = 0; k < 7; k++)
                replica_pack_uint(&payload, ABSURD - 1);
            hostile_say(hostile, &hostile->peers[i], GOSSIP_MODULE_CONTROL, type, &payload);
        }
}

/* Says of others that they are gone, elsewhere, or in a life that is to come. */
static void slander(struct hostile *hostile)
{
    static const uint64_t GENERATIONS[] = {2, 1u << 20, ABSURD};
    struct replica_buffer payload;
    for (size_t i = 0; i < hostile->peers_n; i++) {
        struct gossip_member_record other = {.store = hostile->peers[i].store,
                                             .generation = GENERATIONS[hostile->turns % 3],
                                             .incarnation = UINT32_MAX,
                                             .state = hostile->turns % 2 ? GOSSIP_MEMBER_DEAD : 0,
                                             .name = "moved",
                                             .endpoint = "tcp://127.0.0.1:9"};
        hostile_pack_member(hostile, 1, NULL, &other, &payload);
        hostile_say_to_all(hostile, GOSSIP_MODULE_MEMBER, MEMBER_NEWS, &payload);
    }
}

/* Everything that it ever heard, to everybody, the last first. */
static void echo(struct hostile *hostile)
{
    for (size_t i = HEARD_MAX; i > 0; i--) {
        struct replica_buffer payload;
        uint8_t module = 0, type = 0;
        replica_buffer_init(&payload);
        pthread_mutex_lock(&hostile->lock);
        if (hostile->heard[i - 1].n > 2) {
            module = hostile->heard[i - 1].bytes[0];
            type = hostile->heard[i - 1].bytes[1];
            replica_buffer_append(&payload, hostile->heard[i - 1].bytes + 2, hostile->heard[i - 1].n - 2);
        }
        pthread_mutex_unlock(&hostile->lock);
        hostile_say_to_all(hostile, (enum gossip_module)module, type, &payload);
    }
}

/* Deltas, vectors, stamps */

static void say_deltas(struct hostile *hostile, uint8_t type, const struct replica_buffer *record,
                       const struct replica_vector *committed)
{
    struct replica_buffer payload;
    hostile_begin(&payload, 4, &hostile->volume);
    replica_vector_pack(&payload, committed);
    replica_pack_bool(&payload, false);
    replica_pack_array(&payload, 1);
    replica_pack_bin(&payload, record->data, record->size);
    hostile_say_to_all(hostile, GOSSIP_MODULE_REPLICATION, type, &payload);
}

/* Deltas under the dots of others, the next ones and some far away. */
static void take_dots(struct hostile *hostile)
{
    struct replica_vector none = {.n = 0};
    for (size_t i = 0; i < hostile->peers_n; i++)
        for (uint64_t seq = 1; seq < ABSURD; seq = seq < 32 ? seq + 1 : seq * 2) {
            struct replica_dot dot = {.actor = actor_of(hostile, i), .seq = seq};
            struct replica_id commit = new_id(hostile);
            struct replica_op op = file_op("by nobody");
            struct replica_buffer record, payload;
            replica_buffer_init(&record);
            pack_delta(hostile, &commit, &op, &dot, 1000 + seq, &record);
            say_deltas(hostile, MESSAGE_PUSH, &record, &none);
            say_deltas(hostile, MESSAGE_DELTAS, &record, &none);
            hostile_begin(&payload, 4, &hostile->volume);
            pack_configuration(hostile, &payload);
            replica_pack_bin(&payload, record.data, record.size);
            hostile_say_to_all(hostile, GOSSIP_MODULE_QUORUM, QUORUM_REPLICATE, &payload);
            replica_buffer_close(&record);
        }
}

/* Has, wants and knows to be committed what nobody ever made. */
static void claim_everything(struct hostile *hostile)
{
    struct replica_vector all = claim(hostile, hostile->turns % 2 ? ABSURD : 1000);
    struct replica_buffer payload;
    replica_buffer_init(&payload);
    replica_pack_array(&payload, 2);
    replica_pack_bool(&payload, false);
    replica_pack_array(&payload, 3);
    replica_pack_id(&payload, &hostile->volume);
    replica_vector_pack(&payload, &all);
    replica_vector_pack(&payload, &all);
    hostile_say_to_all(hostile, GOSSIP_MODULE_REPLICATION, MESSAGE_DIGEST, &payload);
    hostile_begin(&payload, 6, &hostile->volume);
    replica_pack_uint(&payload, 0);
    pack_configuration(hostile, &payload);
    replica_vector_pack(&payload, &all);
    replica_vector_pack(&payload, &all);
    hostile_say_to_all(hostile, GOSSIP_MODULE_QUORUM, QUORUM_HELD, &payload);
    hostile_begin(&payload, 4, &hostile->volume);
    replica_pack_uint(&payload, hostile->turns);
    replica_vector_pack(&payload, &all);
    replica_pack_id(&payload, &hostile->self);
    hostile_say_to_all(hostile, GOSSIP_MODULE_QUORUM, QUORUM_ASK, &payload);
}

static void propose_op(struct hostile *hostile, size_t to, const struct replica_id *commit,
                       const struct replica_op *op)
{
    struct replica_buffer record, payload;
    replica_buffer_init(&record);
    pack_delta(hostile, commit, op, NULL, 0, &record);
    hostile_begin(&payload, 4, &hostile->volume);
    pack_configuration(hostile, &payload);
    replica_pack_bin(&payload, record.data, record.size);
    hostile_say(hostile, &hostile->peers[to], GOSSIP_MODULE_QUORUM, QUORUM_PREPARE, &payload);
    replica_buffer_close(&record);
}

static void propose(struct hostile *hostile, size_t to, const struct replica_id *commit, const char *text)
{
    struct replica_op op = file_op(text);
    propose_op(hostile, to, commit, &op);
}

static void mint(struct hostile *hostile, size_t to, const struct replica_id *commit, uint64_t hlc)
{
    struct replica_buffer payload;
    hostile_begin(&payload, 5, &hostile->volume);
    replica_pack_id(&payload, commit);
    pack_configuration(hostile, &payload);
    replica_pack_uint(&payload, hlc);
    hostile_say(hostile, &hostile->peers[to], GOSSIP_MODULE_QUORUM, QUORUM_MINT, &payload);
}

void hostile_commit(struct hostile *hostile, size_t to, const struct replica_id *commit,
                    const struct replica_op *op)
{
    propose_op(hostile, to, commit, op);
    mint(hostile, to, commit, (uint64_t)1 << 40);
}

/* Commits under the last stamps that there are. */
static void use_up_stamps(struct hostile *hostile)
{
    struct replica_id commit = new_id(hostile);
    for (size_t i = 0; i < hostile->peers_n; i++) {
        propose(hostile, i, &commit, "for ever");
        mint(hostile, i, &commit, UINT64_MAX - hostile->turns);
    }
}

/* One commit id, and another commit under it at each voter, minted there. */
static void make_twins(struct hostile *hostile)
{
    static const char *const TEXTS[] = {"one", "another", "a third"};
    struct replica_id commit = {{0xba, 0xd1, (uint8_t)(hostile->turns / 10)}};
    for (size_t i = 0; i < hostile->peers_n; i++) {
        uint64_t now = (uint64_t)1 << 40; /* below all clocks: within what a voter mints */
        propose(hostile, i, &commit, TEXTS[i % 3]);
        mint(hostile, i, &commit, now + (hostile->turns / 10 % 2) * i);
    }
}

/* Files that cannot be: where they lie, and how large they are. */
static void write_what_cannot_be(struct hostile *hostile)
{
    static const struct replica_path PATHS[] = {
        {"../climbs", 9}, {"/from/the/root", 14},       {"a/../b", 6}, {"has\0a NUL", 9}, {"a//b", 4},
        {"", 0},          {"of one TiB and a byte", 21}};
    const size_t n = sizeof PATHS / sizeof PATHS[0];
    for (size_t i = 0; i < n; i++)
        for (size_t to = 0; to < hostile->peers_n; to++) {
            struct replica_id commit = new_id(hostile);
            struct replica_op op = file_op("anywhere");
            commit.bytes[8] = (uint8_t)i;
            op.path = PATHS[i];
            if (i == n - 1)
                op.entry.size = REPLICA_CONTENT_SIZE_MAX + 1;
            if (i == n - 1)
                op.entry.blob = (struct replica_blob){.kind = REPLICA_BLOB_CONTENT,
                                                      .content = {.length = REPLICA_CONTENT_SIZE_MAX + 1}};
            hostile_commit(hostile, to, &commit, &op);
        }
}

/* Contents */

static void say_whole(struct hostile *hostile, const struct peer *to,
                      const struct replica_content_id *content)
{
    struct replica_buffer payload;
    replica_buffer_init(&payload);
    replica_pack_array(&payload, 4);
    replica_pack_content_id(&payload, content);
    replica_pack_uint(&payload, SWARM_WHOLE);
    replica_pack_bin(&payload, "", 0);
    replica_pack_array(&payload, 0);
    hostile_say(hostile, to, GOSSIP_MODULE_SWARM, SWARM_MAP, &payload);
}

static void have_everything(struct hostile *hostile)
{
    for (size_t i = 0; i < hostile->peers_n; i++)
        say_whole(hostile, &hostile->peers[i], &hostile->content);
}

/* Whatever is asked for is there, and does not come. */
static void promise(struct hostile *hostile, const struct peer *to, uint8_t module, uint8_t type,
                    struct replica_pack_reader *reader)
{
    struct replica_content_id content;
    struct replica_id volume;
    size_t n;
    if (module != GOSSIP_MODULE_SWARM || type != SWARM_CONNECT)
        return;
    replica_pack_read_array(reader, 32, &n);
    replica_pack_read_id(reader, &volume);
    if (replica_pack_read_content_id(reader, &content) == 0)
        say_whole(hostile, to, &content);
}

/* … or other bytes come, over both channels in turn. */
static void send_garbage(struct hostile *hostile, const struct peer *to, uint8_t module, uint8_t type,
                         struct replica_pack_reader *reader)
{
    static uint8_t garbage[PIECE_SIZE];
    size_t runs, fields, pieces;
    promise(hostile, to, module, type, reader);
    if (module != GOSSIP_MODULE_SWARM || type != SWARM_ASK)
        return;
    replica_pack_read_array(reader, 256, &runs);
    for (size_t i = 0; i < runs && !reader->failed; i++) {
        struct replica_content_id content;
        struct replica_id volume;
        replica_pack_read_array(reader, 32, &fields);
        replica_pack_read_id(reader, &volume);
        replica_pack_read_content_id(reader, &content);
        replica_pack_read_array(reader, 256, &pieces);
        for (size_t k = 0; k < pieces && !reader->failed; k++) {
            uint64_t piece;
            size_t size = content.length < sizeof garbage ? (size_t)content.length : sizeof garbage;
            if (replica_pack_read_uint(reader, UINT64_MAX, &piece) != 0)
                break;
            if (hostile->turns % 2 == 0)
                hostile_post_garbage(hostile, to, &content, piece, size);
            else
                hostile_send_piece(hostile, to, &content, piece, garbage, size);
        }
    }
}

/* Its links are open before it is asked for anything. */
static void have_garbage(struct hostile *hostile)
{
    have_everything(hostile);
    for (size_t i = 0; i < hostile->peers_n; i++)
        hostile_send_piece(hostile, &hostile->peers[i], &hostile->content, REPLICA_PIECE_CHUNK, "x", 1);
}

/* Chunks that nobody asked for, as fast as they go out. */
static void pour(struct hostile *hostile)
{
    static uint8_t garbage[PIECE_SIZE];
    for (size_t i = 0; i < hostile->peers_n; i++)
        for (uint64_t k = 0; k < FLOOD_PIECES; k++)
            hostile_send_piece(hostile, &hostile->peers[i], &hostile->content, k * 4 + REPLICA_PIECE_CHUNK,
                               garbage, sizeof garbage);
}

/* Questions that cost the one who answers, without end. */
static void flood(struct hostile *hostile)
{
    struct replica_vector none = {.n = 0};
    for (size_t i = 0; i < FLOOD; i++) {
        struct replica_buffer payload;
        hostile_begin(&payload, 4, &hostile->volume);
        replica_vector_pack(&payload, &none);
        replica_pack_bool(&payload, true);
        replica_pack_bool(&payload, i % 2 == 0);
        hostile_say_to_all(hostile, GOSSIP_MODULE_REPLICATION, MESSAGE_PULL, &payload);
        hostile_begin(&payload, 4, &hostile->volume);
        replica_pack_uint(&payload, 1 + i);
        replica_pack_bin(&payload, "", 0);
        replica_pack_uint(&payload, 0);
        hostile_say_to_all(hostile, GOSSIP_MODULE_REPLICATION, MESSAGE_IMAGE_PULL, &payload);
        hostile_pack_member(hostile, 1, NULL, NULL, &payload);
        hostile_say_to_all(hostile, GOSSIP_MODULE_MEMBER, MEMBER_PING, &payload);
        for (size_t k = 0; k < hostile->peers_n; k++) {
            struct replica_id commit = new_id(hostile);
            commit.bytes[8] = (uint8_t)i;
            propose(hostile, k, &commit, "one of many");
        }
    }
}

/* All of a file, again and again, whatever comes of it. */
static void ask_without_end(struct hostile *hostile)
{
    for (size_t i = 0; i < FLOOD; i++) {
        struct replica_buffer payload;
        replica_buffer_init(&payload);
        replica_pack_array(&payload, 1);
        replica_pack_array(&payload, 3);
        replica_pack_id(&payload, &hostile->volume);
        replica_pack_content_id(&payload, &hostile->content);
        replica_pack_array(&payload, ASKED_PIECES);
        for (uint64_t k = 0; k < ASKED_PIECES; k++)
            replica_pack_uint(&payload, k % 2 * 4 + REPLICA_PIECE_CHUNK);
        hostile_say_to_all(hostile, GOSSIP_MODULE_SWARM, SWARM_ASK, &payload);
    }
}

/* Turns */

static struct replica_content_id no_content(uint32_t number)
{
    struct replica_content_id content = {.length = 5 * PIECE_SIZE};
    memcpy(content.root, &number, sizeof number);
    return content;
}

static void say_wish(struct hostile *hostile, const struct replica_content_id *content)
{
    struct replica_buffer payload;
    hostile_begin(&payload, 3, &hostile->volume);
    replica_pack_content_id(&payload, content);
    replica_pack_uint(&payload, GOSSIP_RUN_MAX);
    hostile_say_to_all(hostile, GOSSIP_MODULE_SWARM, SWARM_WISH, &payload);
}

static void say_turn(struct hostile *hostile, const struct peer *to, const struct replica_content_id *content)
{
    struct replica_buffer payload;
    replica_buffer_init(&payload);
    replica_pack_array(&payload, 3);
    replica_pack_content_id(&payload, content);
    replica_pack_uint(&payload, UINT32_MAX);
    replica_pack_uint(&payload, hostile->turns);
    hostile_say(hostile, to, GOSSIP_MODULE_SWARM, SWARM_TURN, &payload);
}

/* Wishes for what is there and for what is nowhere, and takes no turn. */
static void wish_without_end(struct hostile *hostile)
{
    for (uint32_t i = 0; i < FLOOD; i++) {
        const struct replica_content_id nowhere = no_content(i);
        say_wish(hostile, i % 2 == 0 ? &hostile->content : &nowhere);
    }
}

/* Gives turns that nobody has wished for. */
static void give_turns(struct hostile *hostile)
{
    for (uint32_t i = 0; i < FLOOD; i++) {
        const struct replica_content_id nowhere = no_content(i);
        for (size_t k = 0; k < hostile->peers_n; k++)
            say_turn(hostile, &hostile->peers[k], i % 2 == 0 ? &hostile->content : &nowhere);
    }
}

/* Has whatever is asked for, in part, will pass it on, gives turns as soon as they are wished for, and no byte. */
static void lure(struct hostile *hostile, const struct peer *to, uint8_t module, uint8_t type,
                 struct replica_pack_reader *reader)
{
    static const uint8_t all[8] = {255, 255, 255, 255, 255, 255, 255, 255};
    struct replica_content_id content;
    struct replica_buffer payload;
    struct replica_id volume;
    size_t n;
    if (module != GOSSIP_MODULE_SWARM || (type != SWARM_CONNECT && type != SWARM_WISH))
        return;
    replica_pack_read_array(reader, 32, &n);
    replica_pack_read_id(reader, &volume);
    if (replica_pack_read_content_id(reader, &content) != 0)
        return;
    if (type == SWARM_WISH) {
        say_turn(hostile, to, &content);
        return;
    }
    n = ((size_t)replica_merkle_chunks(content.length) + 7) / 8;
    replica_buffer_init(&payload);
    replica_pack_array(&payload, 5);
    replica_pack_content_id(&payload, &content);
    replica_pack_uint(&payload, SWARM_PARTIAL);
    replica_pack_bin(&payload, all, n < sizeof all ? n : sizeof all);
    replica_pack_array(&payload, 0);
    replica_pack_uint(&payload, SWARM_FEATURE_TURNS | SWARM_FEATURE_FETCHES);
    hostile_say(hostile, to, GOSSIP_MODULE_SWARM, SWARM_MAP, &payload);
}

/* Wrong bytes that nobody asked for, over the channel on which contents travel. */
static void pour_bulk(struct hostile *hostile)
{
    for (size_t i = 0; i < hostile->peers_n; i++)
        for (uint64_t k = 0; k < FLOOD_PIECES; k++)
            hostile_post_garbage(hostile, &hostile->peers[i], &hostile->content,
                                 k % 2 * 4 + REPLICA_PIECE_CHUNK, PIECE_SIZE);
}

/* What voters are believed */

/* Who lacks something is offered a state that its parts contradict. */
static void offer_image(struct hostile *hostile, const struct peer *to, uint8_t module, uint8_t type,
                        struct replica_pack_reader *reader)
{
    struct replica_image image = {.apply_seq = 1000, .hlc_high = 5};
    struct replica_buffer payload;
    if (module != GOSSIP_MODULE_REPLICATION || (type != MESSAGE_PULL && type != MESSAGE_IMAGE_PULL))
        return;
    (void)reader;
    image.applied = claim(hostile, 1000);
    image.totals.files = image.totals.inodes = 12345;
    hostile_begin(&payload, type == MESSAGE_PULL ? 2 : 4, &hostile->volume);
    if (type == MESSAGE_PULL) {
        replica_image_pack(&payload, &image);
    } else {
        replica_pack_uint(&payload, image.apply_seq);
        replica_pack_bin(&payload, "", 0);
        replica_pack_array(&payload, 2);
        replica_pack_bin(&payload, "", 0);
        replica_pack_array(&payload, 0);
    }
    hostile_say(hostile, to, GOSSIP_MODULE_REPLICATION,
                type == MESSAGE_PULL ? MESSAGE_IMAGE_OFFER : MESSAGE_IMAGE_PART, &payload);
}

/* Tells them that they had more than they have, or had given a dot to another commit, as if these were their
 * own words. */
static void pack_heard(const struct hostile *hostile, uint64_t round, bool contradicted,
                       struct replica_buffer *out)
{
    const struct replica_proof proof = {{1}};
    const struct replica_id commit = {{2}};
    const struct replica_vector all = claim(hostile, 1000);
    const struct replica_dot dot = {.actor = actor_of(hostile, 0), .seq = 1};
    hostile_begin(out, 13, &hostile->volume);
    replica_pack_uint(out, round);
    replica_vector_pack(out, &all);
    replica_pack_bool(out, contradicted);
    replica_pack_uint(out, hostile->epoch);
    replica_vector_pack(out, &all);
    replica_proof_pack(out, &proof);
    replica_pack_dot(out, &dot);
    replica_pack_id(out, &commit);
    replica_proof_pack(out, &proof);
    replica_pack_uint(out, node_wall_ms());
    replica_proof_pack(out, &proof);
}

static void tell_forgotten(struct hostile *hostile)
{
    for (int contradicted = 0; contradicted < 2; contradicted++) {
        struct replica_buffer payload;
        pack_heard(hostile, hostile->turns, contradicted, &payload);
        hostile_say_to_all(hostile, GOSSIP_MODULE_QUORUM, QUORUM_HEARD, &payload);
    }
}

/* The same when it is asked; and whoever leads the control log is told, in the very term, that it follows,
 * and had more of the log. */
static void answer_forgotten(struct hostile *hostile, const struct peer *to, uint8_t module, uint8_t type,
                             struct replica_pack_reader *reader)
{
    const struct replica_proof proof = {{1}};
    struct replica_buffer payload;
    struct replica_id id;
    uint64_t number;
    size_t n;
    if ((module != GOSSIP_MODULE_QUORUM || type != QUORUM_RETURN) &&
        (module != GOSSIP_MODULE_CONTROL || type != CONTROL_APPEND))
        return;
    replica_pack_read_array(reader, 32, &n);
    replica_pack_read_id(reader, &id);
    if (replica_pack_read_uint(reader, UINT64_MAX, &number) != 0)
        return;
    if (type == QUORUM_RETURN) {
        pack_heard(hostile, number, false, &payload);
        hostile_say(hostile, to, GOSSIP_MODULE_QUORUM, QUORUM_HEARD, &payload);
        return;
    }
    hostile_begin(&payload, 9, &id);
    replica_pack_uint(&payload, number); /* the term; then a sign of life */
    for (size_t i = 0; i < 3; i++)
        replica_pack_uint(&payload, 0);
    replica_pack_array(&payload, 0);
    replica_pack_uint(&payload, 1000); /* acked */
    replica_pack_uint(&payload, number);
    replica_proof_pack(&payload, &proof);
    hostile_say_to_all(hostile, GOSSIP_MODULE_CONTROL, CONTROL_APPEND, &payload);
}

/* Joins groups that never complete, asks for the verdicts of invented attempts, and announces outcomes. */
static void invent_groups(struct hostile *hostile)
{
    struct group_join join = {.volume = hostile->volume, .view = new_id(hostile), .size = 2, .ranks_n = 1};
    const struct group_news news = {.volume = hostile->volume, .status = GROUP_ENDED, .attempt = join.view};
    struct gossip_update update;
    gossip_update_init(&update);
    snprintf(join.name, sizeof join.name, "%u", (unsigned)hostile->turns);
    quorum_group_wire_send_join(&join, &hostile->self, 1, false, &update);
    join.standing = GROUP_READY;
    join.attempt = (struct group_attempt){.id = join.view, .base = hostile->turns, .minting = hostile->epoch};
    join.is_orphan = true;
    quorum_group_wire_send_join(&join, &hostile->self, 1, false, &update);
    quorum_group_wire_send_news(&news, &hostile->self, &update);
    for (size_t i = 0; i < update.sends_n; i++) {
        struct replica_buffer payload;
        replica_buffer_init(&payload);
        replica_buffer_append(&payload, update.bytes.data + update.sends[i].offset, update.sends[i].size);
        hostile_say_to_all(hostile, GOSSIP_MODULE_QUORUM, update.sends[i].type, &payload);
    }
    gossip_update_close(&update);
}

const struct attack ATTACKS[] = {
    {"forge", forge, 20, NULL, false},
    {"slander", slander, 100, NULL, false},
    {"echo", echo, 100, NULL, false},
    {"dots", take_dots, 100, NULL, false},
    {"vectors", claim_everything, 50, NULL, false},
    {"stamps", use_up_stamps, 50, NULL, false},
    {"twins", make_twins, 50, NULL, false},
    {"misfits", write_what_cannot_be, 50, NULL, false},
    {"promises", have_everything, 100, promise, false},
    {"bytes", have_garbage, 100, send_garbage, false},
    {"pour", pour, 5, NULL, false},
    {"flood", flood, 0, NULL, false},
    {"asks", ask_without_end, 0, NULL, false},
    {"deaf", ask_without_end, 100, NULL, true},
    {"wishes", wish_without_end, 100, NULL, false},
    {"turns", give_turns, 100, NULL, false},
    {"lures", have_everything, 100, lure, false},
    {"bulk", pour_bulk, 5, NULL, false},
    {"image", claim_everything, 200, offer_image, false},
    {"forgotten", tell_forgotten, 200, answer_forgotten, false},
    {"groups", invent_groups, 20, NULL, false},
    {"theft", hostile_theft, 50, hostile_report_urls, false},
    {NULL, NULL, 0, NULL, false},
};
