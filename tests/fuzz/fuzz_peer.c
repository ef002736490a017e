/* A whole peer among members that send anything at all: it must neither stop, nor assert, nor go on for ever.
 *
 * The input is a program. Its first byte says who this node is: a member of the control log and a voter of
 * the volume, or a cache that copies. Then each op is a byte: a message of any room and type from any member,
 * whose payload is bytes of the input in which 0xc1, a byte that MessagePack never uses, stands for a piece
 * of the world by number (ids, a delta record, …); a message that this node sent, sent back by somebody, with
 * a byte changed; time; a local request; a new life on what the last one left, or on that with a record of
 * its log damaged. The highest message types stand for well-formed messages about a group commit, because an attempt's id
 * is random.
 *
 * From BUCKET_FROM on, the first byte gives the volume a bucket, and may make this node its only voter. Then there are three
 * more ops: a call of the module bucket or an answer to one, a result of an order, and a local request that concerns the bucket. */
#include "bucket/bucket.h"
#include "bucket_results.h"
#include "cluster/control/control.h"
#include "damage.h"
#include "gossip/bucket_check.h"
#include "gossip/peer.h"
#include "gossip/rpc.h"
#include "memory_contents.h"
#include "peer/peer.h"
#include "replica/image.h"
#include "replica/kv_memory.h"
#include "volume/quorum/group/quorum_group.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

#define OPS_MAX          48
#define STEPS_MAX        20000 /* for one event; more is a loop without progress */
#define SENT_MAX         32
#define MEMBERS          5 /* this node is the first; 1 and 2 are voters, 3 a cache, 4 may only read */
#define PIECES           21
#define GROUP_FROM       224 /* A message type or a kind of request from here on is about a group commit. */
#define BUCKET_FROM      192
#define BUCKET_OPS_MAX   160 /* One upload or one recovery point takes a dozen results. */
#define CONTENT_SIZE_HAD 70000

struct sent {
    enum gossip_module module;
    uint8_t type;
    struct replica_buffer payload;
};

struct world {
    const uint8_t *data;
    size_t n, at;
    struct replica_kv *log, *map;
    struct replica_contents *contents;
    struct gossip_directory *directory;
    struct gossip_peer *peer;
    struct gossip_update update;
    struct gossip_principal principals[MEMBERS];
    struct replica_id volume, view;
    struct replica_buffer pieces[PIECES];
    struct sent sent[SENT_MAX];
    size_t sent_at;
    uint64_t now_ms, batch, synced, token, lives;
    bool has_bucket, is_alone;
    struct bucket_results results;
    struct replica_content_id had;
    bool damaged; /* nothing is promised of what its records say */
};

static void step(struct world *world, struct gossip_peer_event *event);
static void begin_life(struct world *world);

static struct replica_id id(uint8_t byte)
{
    struct replica_id id;
    memset(&id, byte, sizeof id);
    return id;
}

static uint8_t next(struct world *world)
{
    return world->at < world->n ? world->data[world->at++] : 0;
}

/* What an earlier life left: the identity of the cluster, and the volume's record. */
static void write_past(struct world *world, bool member)
{
    struct gossip_volume volume = {.id = world->volume, .name = "models", .version = 2, .created_ms = 1};
    struct gossip_update *update = &world->update;
    struct control_registry *registry = calloc(1, sizeof *registry);
    struct replica_id cluster = id(0xcc), nobody = id(0);
    struct replica_buffer value;
    uint8_t attached[1 + REPLICA_ID_SIZE] = {'A'};
    assert(registry != NULL);
    volume.creator = world->principals[0].store;
    volume.index = 1;
    volume.features = GOSSIP_VOLUME_FEATURES;
    volume.configuration =
        (struct gossip_configuration){.epoch = 1, .phase = GOSSIP_PHASE_FINAL, .minting = 1};
    for (size_t i = 0; i < 3; i++)
        volume.configuration.voters[i] = world->principals[member ? i : i + 1].store;
    volume.configuration.voters_n = world->is_alone ? 1 : 3;
    volume.voters_wanted = (uint32_t)volume.configuration.voters_n;
    if (world->has_bucket)
        volume.bucket = (struct gossip_volume_bucket){.address = "s3://b/models", .epoch = 1};
    registry->index = 1;
    registry->members = volume.configuration;
    control_registry_write_volume(&volume, update);
    control_registry_write_state(registry, update);
    replica_buffer_init(&value);
    replica_pack_array(&value, 2);
    replica_pack_id(&value, &cluster);
    replica_pack_id(&value, &nobody);
    replica_kv_batch_put(&update->log, "Rb", 2, value.data, value.size);
    if (member) {
        replica_buffer_clear(&value); /* the entry that made the volume was cut off the log */
        replica_pack_array(&value, 2);
        replica_pack_uint(&value, 1);
        replica_pack_uint(&value, 1);
        replica_kv_batch_put(&update->log, "Rl", 2, value.data, value.size);
        replica_buffer_clear(&value);
        replica_pack_array(&value, 2);
        replica_pack_uint(&value, 1);
        replica_pack_id(&value, &nobody);
        replica_kv_batch_put(&update->log, "Rs", 2, value.data, value.size);
    }
    memcpy(attached + 1, world->volume.bytes, REPLICA_ID_SIZE);
    replica_kv_batch_put(&update->log, attached, sizeof attached, "", 0);
    assert(replica_kv_write(world->log, &update->log) == 0 && replica_kv_sync(world->log) == 0);
    replica_buffer_close(&value);
    free(registry);
}

/* twisted: its op list is not sound, and it has what others have under its id. */
static void make_delta(struct replica_buffer *out, const struct replica_id *volume,
                       const struct replica_actor *actor, uint64_t seq, uint8_t commit, bool twisted)
{
    struct replica_delta *delta = calloc(1, sizeof *delta);
    struct replica_buffer ops;
    struct replica_op op;
    assert(delta != NULL);
    memset(&op, 0, sizeof op);
    op.target = REPLICA_TARGET_PATH;
    op.path = (struct replica_path){.text = "a/b", .size = 3};
    op.entry = (struct replica_entry){.kind = REPLICA_KIND_FILE, .mode = 0644, .size = 3};
    op.entry.blob =
        (struct replica_blob){.kind = REPLICA_BLOB_INLINE, .data = (const uint8_t *)"abc", .size = 3};
    replica_buffer_init(&ops);
    replica_op_pack(&ops, &op);
    if (twisted)
        replica_op_pack(&ops, &op);
    delta->volume = *volume;
    delta->commit = id(commit);
    delta->node = actor->store;
    delta->op_count = 1;
    delta->byte_count = 3;
    delta->ops = ops.data;
    delta->ops_size = ops.size;
    if (seq > 0) {
        delta->stamp_hlc = 1000 + seq;
        delta->dot = (struct replica_dot){.actor = *actor, .seq = seq};
    }
    replica_delta_pack(out, delta);
    replica_buffer_close(&ops);
    free(delta);
}

static void make_pieces(struct world *world)
{
    struct replica_actor actor = {.store = world->principals[1].store, .epoch = 1};
    static const uint8_t bytes[CONTENT_SIZE_HAD] = {1};
    struct replica_content_id had, wanted = {.length = 5 << 20};
    struct replica_buffer record, *pieces = world->pieces;
    struct replica_vector vector;
    struct replica_image image;
    size_t k = 0;
    memset(&vector, 0, sizeof vector);
    memset(&image, 0, sizeof image);
    memset(wanted.root, 7, sizeof wanted.root);
    assert(replica_contents_ingest(world->contents, bytes, sizeof bytes, &had) == 0);
    world->had = had;
    for (size_t i = 0; i < 3; i++, k++)
        replica_pack_id(&pieces[k], &world->principals[i].store);
    replica_pack_id(&pieces[k++], &(struct replica_id){.bytes = {0xcc}});
    memset(pieces[3].data + pieces[3].size - REPLICA_ID_SIZE, 0xcc, REPLICA_ID_SIZE); /* the cluster */
    replica_pack_id(&pieces[k++], &world->volume);
    replica_vector_pack(&pieces[k++], &vector);
    assert(replica_vector_set(&vector, &actor, 2) == 0);
    replica_vector_pack(&pieces[k++], &vector);
    replica_pack_content_id(&pieces[k++], &had);
    replica_pack_content_id(&pieces[k++], &wanted);
    replica_buffer_init(&record);
    for (uint64_t seq = 0; seq < 3; seq++) {
        replica_buffer_clear(&record);
        make_delta(&record, &world->volume, &actor, seq, (uint8_t)(0x40 + seq), false);
        replica_pack_bin(&pieces[k++], record.data, record.size);
    }
    for (uint64_t seq = 1; seq < 3; seq++) {
        replica_buffer_clear(&record);
        make_delta(&record, &world->volume, &actor, seq, 0x41, true);
        replica_pack_bin(&pieces[k++], record.data, record.size);
    }
    replica_buffer_close(&record);
    image.apply_seq = 2;
    image.applied = vector;
    replica_image_pack(&pieces[k++], &image);
    pieces[k].size = 0;
    replica_pack_uint(&pieces[k++], 1);                  /* the epoch */
    replica_pack_uint(&pieces[k++], GOSSIP_PHASE_FINAL); /* its phase */
    replica_pack_id(&pieces[k++], &world->view);
    assert(replica_vector_set(&vector, &actor, (uint64_t)1 << 62) == 0);
    replica_vector_pack(&pieces[k++], &vector);
    actor.store = world->principals[0].store; /* more than this node ever minted */
    assert(replica_vector_set(&vector, &actor, 3) == 0);
    replica_vector_pack(&pieces[k++], &vector);
    replica_pack_uint(&pieces[k++], UINT64_MAX);
    assert(k == PIECES);
}

static void open_world(struct world *world, const uint8_t *data, size_t n)
{
    bool member;
    memset(world, 0, sizeof *world);
    world->data = data;
    world->n = n;
    world->now_ms = 1;
    world->volume = id(0x77);
    world->view = id(0x99);
    const uint8_t first = next(world);
    member = first % 2 == 0;
    world->has_bucket = first >= BUCKET_FROM;
    world->is_alone = world->has_bucket && first % 4 == 0;
    for (size_t i = 0; i < MEMBERS; i++) {
        world->principals[i].store = id((uint8_t)(i + 1));
        world->principals[i].role = i < 3 ? GOSSIP_ROLE_VOTER : GOSSIP_ROLE_CACHE;
        world->principals[i].every_volume = i < 4;
    }
    assert(replica_kv_memory_new(&world->log) == 0 && replica_kv_memory_new(&world->map) == 0);
    assert(memory_contents_new(&world->contents) == 0);
    gossip_update_init(&world->update);
    for (size_t i = 0; i < PIECES; i++)
        replica_buffer_init(&world->pieces[i]);
    make_pieces(world);
    write_past(world, member);
    assert(gossip_directory_new(&world->directory) == 0);
    begin_life(world);
}

static int make_peer(struct world *world)
{
    struct gossip_peer_options options;
    gossip_peer_destroy(&world->peer);
    world->batch = world->synced = 0;
    gossip_peer_options_default(&options);
    options.control.begin = GOSSIP_BEGIN_WAIT;
    options.principal = world->principals[0];
    options.self.store = world->principals[0].store;
    options.self.generation = ++world->lives;
    options.self.roles = GOSSIP_MEMBER_VOTE;
    options.self.features = GOSSIP_FEATURES;
    options.self.endpoint = "tcp://127.0.0.1:1000";
    options.directory = world->directory;
    options.seed = 1;
    options.bucket.direct_bytes = 1;
    options.bucket.url_ms = options.bucket.owner_ms = 5000;
    options.bucket.collect_ms = options.bucket.grace_ms = 60000;
    bucket_results_forget_orders(&world->results);
    return gossip_peer_new(&options, world->log, world->map, world->contents, &world->peer);
}

static void begin_life(struct world *world)
{
    struct gossip_peer_event start = {.kind = GOSSIP_PEER_EVENT_START};
    assert(make_peer(world) == 0);
    step(world, &start);
}

/* What the map adds up to is what a scan finds. */
static void check_state(const struct world *world)
{
    const struct replica_volume *volume = gossip_peer_volume(world->peer, &world->volume);
    uint8_t hash[REPLICA_HASH_SIZE];
    if (volume == NULL || replica_image_is_unfinished(volume) || replica_volume_state(volume)->map_lost)
        return;
    assert(replica_map_state_hash(replica_volume_map(volume), replica_volume_state(volume)->applied_seq,
                                  hash) == 0);
    assert(memcmp(hash, replica_volume_state(volume)->totals.state_hash, sizeof hash) == 0);
}

static void close_world(struct world *world)
{
    gossip_peer_destroy(&world->peer);
    bucket_results_close(&world->results);
    gossip_directory_destroy(&world->directory);
    gossip_update_close(&world->update);
    replica_contents_destroy(&world->contents);
    replica_kv_destroy(&world->log);
    replica_kv_destroy(&world->map);
    for (size_t i = 0; i < PIECES; i++)
        replica_buffer_close(&world->pieces[i]);
    for (size_t i = 0; i < SENT_MAX; i++)
        replica_buffer_close(&world->sent[i].payload);
}

/* Carrying out */

/* What goes to this node itself comes back to it; the rest is kept, to be sent back by others. */
static size_t keep_sends(struct world *world, struct sent *own, size_t own_max)
{
    struct gossip_update *update = &world->update;
    size_t own_n = 0;
    for (size_t i = 0; i < update->sends_n; i++) {
        const struct gossip_send *send = &update->sends[i];
        bool loops = replica_id_equal(&send->to, &world->principals[0].store) && own_n < own_max;
        struct sent *sent = loops ? &own[own_n++] : &world->sent[world->sent_at++ % SENT_MAX];
        if (loops)
            replica_buffer_init(&sent->payload);
        sent->module = send->module;
        sent->type = send->type;
        replica_buffer_clear(&sent->payload);
        if (send->size > 0)
            assert(replica_buffer_append(&sent->payload, update->bytes.data + send->offset, send->size) == 0);
        assert(send->size <= GOSSIP_MESSAGE_SIZE_MAX);
    }
    return own_n;
}

static bool is_empty(const struct gossip_update *update)
{
    bool empty = update->log.count == 0 && update->map.count == 0;
    for (size_t i = 0; i < update->sends_n && empty; i++)
        empty = !update->sends[i].durable;
    for (size_t i = 0; i < update->answers_n && empty; i++)
        empty = !update->answers[i].durable;
    return empty;
}

static bool one_step(struct world *world, struct gossip_peer_event *event)
{
    struct gossip_update *update = &world->update;
    event->time = (struct gossip_time){.now_ms = world->now_ms, .wall_ms = 1700000000000u + world->now_ms};
    event->batch = world->batch + 1;
    event->synced = world->synced;
    gossip_update_clear(update);
    assert(gossip_peer_step(world->peer, event, update) == 0);
    assert(!update->failed);
    if (!is_empty(update))
        world->batch++;
    if (update->log.count > 0)
        assert(replica_kv_write(world->log, &update->log) == 0);
    if (update->map.count > 0)
        assert(replica_kv_write(world->map, &update->map) == 0);
    assert(gossip_peer_step_applied(world->peer, update) == 0);
    gossip_peer_check_invariants(world->peer);
    bucket_results_take_orders(&world->results, update);
    return update->again;
}

/* The event, then everything that follows from it: syncs, messages to itself, continuations. */
static void step(struct world *world, struct gossip_peer_event *event)
{
    struct gossip_peer_event follow = *event;
    struct sent own[SENT_MAX];
    size_t own_n = 0, own_at = 0;
    bool again = false, map_sync = false;
    for (size_t steps = 0;; steps++) {
        assert(steps < STEPS_MAX);
        again = one_step(world, &follow);
        map_sync = map_sync || world->update.map_sync;
        own_n += keep_sends(world, own + own_n, SENT_MAX - own_n);
        memset(&follow, 0, sizeof follow);
        follow.kind = GOSSIP_PEER_EVENT_TIMER;
        if (again)
            continue;
        if (world->synced < world->batch) {
            assert(replica_contents_sync(world->contents) == 0 && replica_kv_sync(world->log) == 0);
            world->synced = world->batch;
            follow.kind = GOSSIP_PEER_EVENT_SYNCED;
        } else if (map_sync) {
            map_sync = false;
            follow.kind = GOSSIP_PEER_EVENT_MAP_SYNCED;
        } else if (own_at < own_n) {
            follow.kind = GOSSIP_PEER_EVENT_MESSAGE;
            follow.module = own[own_at].module;
            follow.message = (struct gossip_message){.from = &world->principals[0],
                                                     .type = own[own_at].type,
                                                     .payload = own[own_at].payload.data,
                                                     .size = own[own_at].payload.size};
            own_at++;
        } else {
            break;
        }
    }
    for (size_t i = 0; i < own_n; i++)
        replica_buffer_close(&own[i].payload);
}

/* Ops */

static void send(struct world *world, enum gossip_module module, uint8_t type, size_t from,
                 const struct replica_buffer *payload)
{
    struct gossip_peer_event event = {.kind = GOSSIP_PEER_EVENT_MESSAGE, .module = module};
    uint8_t *exact = malloc(payload->size + 1); /* so that reading past the end is noticed */
    assert(exact != NULL);
    exact = realloc(exact, payload->size > 0 ? payload->size : 1);
    assert(exact != NULL);
    if (payload->size > 0)
        memcpy(exact, payload->data, payload->size);
    event.message = (struct gossip_message){
        .from = &world->principals[from], .type = type, .payload = exact, .size = payload->size};
    step(world, &event);
    free(exact);
}

/* An attempt that this node knows as a gatherer or as a member, or an invented one. */
static struct group_attempt pick_attempt(struct world *world)
{
    const struct gossip_quorum *quorum = &world->peer->quorum;
    const uint8_t byte = next(world);
    if (byte % 4 == 0 && quorum->groups_n > 0)
        return quorum->groups[byte / 4 % quorum->groups_n]->attempt;
    if (byte % 4 == 1 && quorum->group_members_n > 0)
        return quorum->group_members[0]->attempt;
    return (struct group_attempt){
        .id = id(byte), .gatherer = world->principals[byte % 3].store, .minting = 1 + byte / 128};
}

static void make_join(struct world *world, struct gossip_update *update)
{
    struct group_join join = {.volume = world->volume, .name = "g", .ranks_n = 1};
    join.view = id(next(world) % 4);
    join.round = next(world) % 4;
    join.standing = (enum group_standing)(next(world) % (GROUP_LEFT + 1));
    join.size = 1 + next(world) % 3u;
    join.ranks[0] = next(world) % join.size;
    if (join.standing > GROUP_OVERDUE) {
        join.attempt = pick_attempt(world);
        join.part = id(next(world)); /* 0x40 is the proposal among the pieces. */
        join.is_orphan = next(world) % 2;
        join.code = -(next(world) % 64);
    }
    quorum_group_wire_send_join(&join, &world->volume, 1, false, update);
}

static void make_news(struct world *world, struct gossip_update *update)
{
    const struct gossip_quorum *quorum = &world->peer->quorum;
    const struct group_attempt attempt = pick_attempt(world);
    struct group_news news = {.volume = world->volume,
                              .view = world->view,
                              .round = quorum->group_members_n > 0 ? quorum->group_members[0]->round : 0,
                              .attempt = attempt.id,
                              .minting = attempt.minting};
    news.status = (enum group_status)(next(world) % (GROUP_ENDED + 1));
    news.outcome.code = -(next(world) % 64);
    news.outcome.dot.actor = (struct replica_actor){.store = world->principals[1].store, .epoch = 1};
    news.outcome.dot.seq = next(world) % 4;
    news.outcome.hlc = 1000 + news.outcome.dot.seq;
    quorum_group_wire_send_news(&news, &world->volume, update);
}

/* A voter confirms the proposal of a commit in flight. */
static void make_prepared(struct world *world, struct gossip_update *update)
{
    const struct gossip_quorum *quorum = &world->peer->quorum;
    const struct replica_id commit =
        quorum->commits_n > 0 ? quorum->commits[next(world) % quorum->commits_n]->id : id(0x40);
    const uint64_t fields[] = {1 /* epoch */, GOSSIP_PHASE_FINAL, QUORUM_VERDICT_READY, 0, 1000 /* hlc */, 1};
    struct replica_buffer payload;
    replica_buffer_init(&payload);
    replica_pack_array(&payload, 12);
    replica_pack_id(&payload, &world->volume);
    replica_pack_id(&payload, &commit);
    for (size_t i = 0; i < sizeof fields / sizeof *fields; i++)
        replica_pack_uint(&payload, fields[i]);
    replica_pack_dot(&payload, &(struct replica_dot){.seq = 0});
    replica_pack_uint(&payload, 0);
    replica_pack_uint(&payload, 0);
    gossip_update_send(update, &world->volume, GOSSIP_MODULE_QUORUM, QUORUM_PREPARED, &payload, false);
    replica_buffer_close(&payload);
}

/* One byte of the message may be changed, unless `at` lies beyond it. */
static void say_of_group(struct world *world, uint8_t type, size_t from, size_t at)
{
    struct gossip_update update;
    gossip_update_init(&update);
    (type % 3 == 0 ? make_join : type % 3 == 1 ? make_news : make_prepared)(world, &update);
    if (at < update.bytes.size)
        update.bytes.data[at] ^= next(world);
    send(world, GOSSIP_MODULE_QUORUM, update.sends[0].type, from, &update.bytes);
    gossip_update_close(&update);
}

/* Up to n bytes of the input, with the pieces in their places. */
static void read_payload(struct world *world, size_t n, struct replica_buffer *payload)
{
    for (size_t i = 0; i < n && world->at < world->n; i++) {
        uint8_t byte = next(world);
        const struct replica_buffer *piece = byte == 0xc1 ? &world->pieces[next(world) % PIECES] : NULL;
        assert(replica_buffer_append(payload, piece != NULL ? piece->data : &byte,
                                     piece != NULL ? piece->size : 1) == 0);
    }
}

#define SURVEY_FROM 224 /* From this byte on, the module is that of surveys and of the records of readers. */

static void say(struct world *world)
{
    const uint8_t choice = next(world);
    enum gossip_module module =
        (enum gossip_module)(choice >= SURVEY_FROM ? GOSSIP_MODULE_SURVEY : choice % GOSSIP_MODULE_N);
    uint8_t type = next(world);
    size_t from = 1 + next(world) % (MEMBERS - 1), n = next(world);
    struct replica_buffer payload;
    if (type >= GROUP_FROM) {
        say_of_group(world, type, from, n);
        return;
    }
    replica_buffer_init(&payload);
    read_payload(world, n, &payload);
    send(world, module, type, from, &payload);
    replica_buffer_close(&payload);
}

static void send_back(struct world *world)
{
    const struct sent *sent = &world->sent[next(world) % SENT_MAX];
    size_t from = 1 + next(world) % (MEMBERS - 1), at = (size_t)next(world) << 8;
    uint8_t low = next(world), byte = next(world);
    struct replica_buffer payload;
    replica_buffer_init(&payload);
    if (sent->payload.size > 0) {
        assert(replica_buffer_append(&payload, sent->payload.data, sent->payload.size) == 0);
        payload.data[(at | low) % payload.size] ^= byte;
    }
    send(world, sent->module, sent->type, from, &payload);
    replica_buffer_close(&payload);
}

static int put(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    struct replica_entry entry = {.kind = REPLICA_KIND_FILE, .mode = 0600, .size = 2};
    (void)context;
    entry.blob = (struct replica_blob){.kind = REPLICA_BLOB_INLINE, .data = (const uint8_t *)"hi", .size = 2};
    return replica_view_put(view, (struct replica_path){.text = "x", .size = 1}, &entry, log);
}

static void request(struct world *world)
{
    static const enum gossip_peer_request_kind kinds[] = {
        GOSSIP_PEER_VIEW_OPEN, GOSSIP_PEER_VIEW_EDIT, GOSSIP_PEER_COMMIT, GOSSIP_PEER_RELOAD,
        GOSSIP_PEER_FETCH,     GOSSIP_PEER_OFFER,     GOSSIP_PEER_CONTROL};
    const uint8_t kind = next(world);
    struct gossip_peer_request request = {.kind = kinds[kind % (sizeof kinds / sizeof kinds[0])],
                                          .token = ++world->token,
                                          .view = world->view,
                                          .volume = world->volume,
                                          .mode = GOSSIP_RELOAD_QUORUM,
                                          .edit = put,
                                          .content = {.length = 5 << 20},
                                          .offered_n = 1};
    struct gossip_peer_event event = {.kind = GOSSIP_PEER_EVENT_REQUEST, .request = &request};
    memset(request.content.root, 7, sizeof request.content.root);
    request.offered = &request.content;
    request.view_options.id = world->view;
    request.view_options.volume = world->volume;
    request.control = (struct gossip_control_request){
        .kind = GOSSIP_CONTROL_CREATE, .name = "other", .if_missing = true, .voters_wanted = 1};
    if (kind >= GROUP_FROM) {
        request.kind = kind % 8 == 7 ? GOSSIP_PEER_WITHDRAW : GOSSIP_PEER_COMMIT;
        request.group = (struct gossip_group_call){.name = "g", .size = 1 + kind % 2u, .rank = kind / 2u % 2};
    }
    if (request.kind == GOSSIP_PEER_VIEW_OPEN) {
        if (replica_view_find(world->peer->views, &world->view) == NULL)
            request.mode = GOSSIP_RELOAD_LOCAL;
        else
            request.kind =
                GOSSIP_PEER_SHOW; /* It asks the voters for a commit that this node does not know. */
        if (request.kind == GOSSIP_PEER_SHOW)
            request.view_options.version =
                (struct replica_view_version){.kind = REPLICA_VIEW_COMMIT, .text = "abcd"};
    }
    step(world, &event);
}

/* Buckets */

enum { BUCKET_ASK = 1, BUCKET_ANSWER };

/* The payload of the newest message of the module bucket, or an empty reader. *ret_call is the id of its call. */
static struct replica_pack_reader last_bucket_payload(const struct world *world, uint8_t type,
                                                      struct replica_id *ret_call)
{
    struct replica_pack_reader reader = {.data = NULL};
    for (size_t i = 1; i <= SENT_MAX; i++) {
        const struct sent *sent = &world->sent[(world->sent_at - i) % SENT_MAX];
        const uint8_t *payload;
        size_t n;
        if (sent->module != GOSSIP_MODULE_BUCKET || sent->type != type)
            continue;
        replica_pack_reader_init(&reader, sent->payload.data, sent->payload.size);
        replica_pack_read_array(&reader, SIZE_MAX, &n);
        replica_pack_skip(&reader);
        replica_pack_read_id(&reader, ret_call);
        replica_pack_skip(&reader);
        assert(replica_pack_read_bin(&reader, SIZE_MAX, &payload, &n) == 0);
        replica_pack_reader_init(&reader, payload, n);
        break;
    }
    return reader;
}

/* A call with a sound envelope, or an answer to this node's last call. A call may repeat items of this node's last answer,
 * such as a ticket. */
static void say_of_bucket(struct world *world)
{
    const uint8_t how = next(world), number = next(world);
    const bool answers = how % 2 == 1;
    struct replica_id call = id(how), other;
    struct replica_buffer payload = {.size = 0}, message = {.size = 0};
    struct replica_pack_reader last =
        last_bucket_payload(world, answers ? BUCKET_ASK : BUCKET_ANSWER, answers ? &call : &other);
    read_payload(world, next(world), &payload);
    if (how / 2 % 2 == 1 && last.size > 1) {
        const size_t n = next(world) % last.size;
        assert(replica_buffer_append(&payload, last.data + 1, n) == 0);
        read_payload(world, next(world), &payload);
    }
    replica_pack_array(&message, 4);
    replica_pack_id(&message, &world->volume);
    replica_pack_id(&message, &call);
    replica_pack_int(&message, answers ? (number < 128 ? 0 : 127 - number) : number % (BUCKET_METHODS_N + 1));
    replica_pack_bin(&message, payload.size == 0 ? "" : (const char *)payload.data, payload.size);
    send(world, GOSSIP_MODULE_BUCKET, answers ? BUCKET_ANSWER : BUCKET_ASK, 1 + how / 4u % (MEMBERS - 1),
         &message);
    replica_buffer_close(&payload);
    replica_buffer_close(&message);
}

/* The oldest order ends honestly, fails, or has other data. */
static void end_order(struct world *world)
{
    static const int codes[] = {
        REPLICA_E_NOTFOUND, REPLICA_E_DENIED, REPLICA_E_NOSPACE,   REPLICA_E_UNAVAILABLE, REPLICA_E_MISMATCH,
        REPLICA_E_ABSENT,   REPLICA_E_TOOBIG, REPLICA_E_CANCELLED, REPLICA_E_NOMEM,       REPLICA_E_IO};
    const uint8_t how = next(world);
    struct gossip_bucket_result result = {.reason = ""};
    struct replica_buffer data = {.size = 0};
    /* A digest comes from the node's own shell, which is trusted. */
    const bool is_trusted =
        world->results.orders_n > 0 && world->results.orders[0]->operation == GOSSIP_BUCKET_DIGEST;
    if (!bucket_results_next(&world->results, 1700000000000u + world->now_ms, &result, &data))
        return;
    if (how % 8 == 5)
        result.code = codes[how / 8u % (sizeof codes / sizeof *codes)];
    if (how % 8 == 6 && !is_trusted && data.size > 0) {
        const size_t at = ((size_t)(how / 8) << 8 | next(world)) % data.size;
        data.data[at] ^= next(world);
    }
    if (how % 8 == 7 && !is_trusted) {
        data.size = data.size == 0 ? 0 : next(world) % data.size;
        read_payload(world, how / 8, &data);
    }
    uint8_t *exact = malloc(data.size > 0 ? data.size : 1); /* so that reading past the end is noticed */
    assert(exact != NULL);
    if (data.size > 0)
        memcpy(exact, data.data, data.size);
    result.data = exact;
    result.size = result.code == 0 ? data.size : 0;
    result.reason = result.code == 0 ? "" : "it \x1b[31m%s failed";
    step(world, &(struct gossip_peer_event){.kind = GOSSIP_PEER_EVENT_BUCKET, .result = &result});
    free(exact);
    replica_buffer_close(&data);
}

static int put_content(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct world *world = context;
    const struct replica_entry entry = {.kind = REPLICA_KIND_FILE,
                                        .mode = 0600,
                                        .size = world->had.length,
                                        .blob = {.kind = REPLICA_BLOB_CONTENT, .content = world->had}};
    return replica_view_put(view, (struct replica_path){.text = "x", .size = 1}, &entry, log);
}

static void request_of_bucket(struct world *world)
{
    static const struct gossip_bucket_check check = {.repairs = true};
    static const struct gossip_bucket_request asked[] = {
        {.kind = GOSSIP_BUCKET_CHECK, .check = &check},
        {.kind = GOSSIP_BUCKET_COLLECT},
        {.kind = GOSSIP_BUCKET_STATUS},
        {.kind = GOSSIP_BUCKET_FLUSH},
        {.kind = GOSSIP_BUCKET_STOP},
        {.kind = GOSSIP_BUCKET_PROBE, .address = "s3://b/other"}};
    const size_t n = sizeof asked / sizeof *asked, kind = next(world) % (n + 1);
    const struct gossip_peer_request request = {.kind = kind < n ? GOSSIP_PEER_BUCKET : GOSSIP_PEER_VIEW_EDIT,
                                                .token = ++world->token,
                                                .view = world->view,
                                                .volume = world->volume,
                                                .bucket = &asked[kind % n],
                                                .edit = put_content,
                                                .context = world};
    step(world, &(struct gossip_peer_event){.kind = GOSSIP_PEER_EVENT_REQUEST, .request = &request});
}

static void use_bucket(struct world *world, uint8_t op)
{
    (op % 8 == 0 ? request_of_bucket : op % 8 == 1 ? say_of_bucket : end_order)(world);
}

/* The last life: it begins, or refuses to. */
static void begin_from_damage(struct world *world)
{
    damage(world->log, world->data + world->at, world->n - world->at);
    world->at = world->n;
    world->damaged = true;
    (void)make_peer(world);
}

static void pass_time(struct world *world)
{
    static const uint64_t spans[] = {1, 50, 500, 1500, 5000, 61000};
    struct gossip_peer_event event = {.kind = GOSSIP_PEER_EVENT_TIMER};
    world->now_ms += spans[next(world) % (sizeof spans / sizeof spans[0])];
    step(world, &event);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    static struct world world;
    open_world(&world, data, n);
    for (size_t ops = 0; ops < (world.has_bucket ? BUCKET_OPS_MAX : OPS_MAX) && world.at < world.n; ops++) {
        const uint8_t op = next(&world);
        if (world.has_bucket && op >= 96) {
            use_bucket(&world, op);
            continue;
        }
        switch (op % 12) {
        case 0:
            pass_time(&world);
            break;
        case 1:
            request(&world);
            break;
        case 2:
        case 3:
            send_back(&world);
            break;
        case 4:
            begin_life(&world);
            break;
        case 5:
            begin_from_damage(&world);
            break;
        default:
            say(&world);
        }
    }
    if (!world.damaged)
        check_state(&world);
    close_world(&world);
    return 0;
}
