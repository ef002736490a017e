/* How a volume forgets. Replicas get equal sets of deltas in any order, by logs cut anywhere and by images
 * taken at any point, while they sweep their maps and lose power: whenever two have equal vectors they have
 * equal states, and these are what the last writers made. What a view shows stays whole. */
#include "memory_contents.h"
#include "replica/history.h"
#include "replica/image.h"
#include "replica/kv_memory.h"
#include "replica_support.h"
#include "trials.h"

#include <stdio.h>
#include <stdlib.h>

#define REPLICAS   4 /* each mints as one actor */
#define DELTAS_MAX 400
#define PATHS      14

struct delta {
    struct replica_buffer record;
    struct replica_dot dot;
    struct replica_stamp stamp;
    bool writes[PATHS], removes[PATHS];
};

struct shown {
    bool any;
    uint64_t seq;
    uint8_t hash[REPLICA_HASH_SIZE];
};

struct replica {
    struct replica_kv *log_kv, *map_kv;
    struct replica_contents *contents;
    struct replica_volume *volume;
    struct replica_kv_batch log, map;
    struct replica_transaction log_transaction;
    struct shown shown; /* by an open view */
};

struct world {
    struct support_random random;
    struct replica replicas[REPLICAS];
    struct delta deltas[DELTAS_MAX];
    size_t deltas_n;
    size_t images, cuts, sweeps, lost;
    bool remembers; /* all history is kept */
};

static uint64_t draw(struct world *world, uint64_t n)
{
    return support_random_below(&world->random, n);
}

static const struct replica_volume_state *at(const struct replica *replica)
{
    return replica_volume_state(replica->volume);
}

/* The log is synced at once, the map when a checkpoint is taken. */
static void flush(struct replica *replica)
{
    support_apply(replica->log_kv, &replica->log);
    support_apply(replica->map_kv, &replica->map);
    assert_int_equal(replica_kv_sync(replica->log_kv), 0);
}

static void load(struct replica *replica)
{
    struct replica_volume_options options = {
        .log = support_transaction(&replica->log_transaction, replica->log_kv, &replica->log),
        .map = replica->map_kv,
        .contents = replica->contents,
        .volume = support_id(9, 9),
        .store = support_id(1, 1)};
    replica_volume_destroy(&replica->volume);
    assert_int_equal(replica_volume_new(&options, &replica->volume), 0);
    replica_volume_order_synced(replica->volume, at(replica)->ordered_seq);
}

/* Paths 0 … 9 are files, 10 … 11 names of objects, 12 … 13 these objects. */
static struct replica_op op_on(size_t path, bool remove, char text[16])
{
    struct replica_op op = {.target = path < 12 ? REPLICA_TARGET_PATH : REPLICA_TARGET_OBJECT,
                            .tombstone = remove};
    if (path >= 12) {
        op.object = support_id(5, path - 12);
    } else {
        snprintf(text, 16, "%c/%zu", path % 2 == 0 ? 'a' : 'b', path);
        op.path = support_path(text);
    }
    if (remove)
        return op;
    op.entry = path % 3 == 0 ? support_content_file((uint8_t)path, 1000) : support_file("text");
    if (path == 10 || path == 11) {
        memset(&op.entry, 0, sizeof op.entry);
        op.entry.kind = REPLICA_KIND_LINK;
        op.entry.object = support_id(5, path - 10);
    }
    return op;
}

/* What is applied, and nothing else, shows what its last writers made. Of two deltas under one stamp either
 * may win, the same everywhere. */
static void check_winners(const struct world *world, const struct replica *replica)
{
    for (size_t path = 0; path < PATHS; path++) {
        const struct delta *last = NULL;
        bool tied = false;
        char text[16];
        struct replica_op op = op_on(path, true, text);
        struct replica_target_name name = {.target = op.target, .path = op.path, .object = op.object};
        struct replica_version version;
        int rv;
        for (size_t i = 0; i < world->deltas_n; i++) {
            const struct delta *delta = &world->deltas[i];
            int order = last == NULL ? 1 : replica_stamp_compare(&delta->stamp, &last->stamp);
            if (!delta->writes[path] || !replica_vector_covers_dot(&at(replica)->applied, &delta->dot))
                continue;
            tied = order == 0 || (tied && order < 0);
            if (order > 0)
                last = delta;
        }
        if (tied)
            continue;
        replica_version_init(&version);
        rv = replica_map_get(replica_volume_map(replica->volume), &name, at(replica)->applied_seq, &version);
        if (last == NULL || last->removes[path])
            assert_true(rv == REPLICA_E_NOTFOUND || version.tombstone);
        else
            assert_true(rv == 0 && !version.tombstone &&
                        replica_stamp_compare(&version.stamp, &last->stamp) == 0);
        replica_version_close(&version);
    }
}

static void look(const struct world *world, const struct replica *replica)
{
    uint8_t hash[REPLICA_HASH_SIZE];
    check_winners(world, replica);
    assert_int_equal(
        replica_map_state_hash(replica_volume_map(replica->volume), at(replica)->applied_seq, hash), 0);
    assert_memory_equal(hash, at(replica)->totals.state_hash, sizeof hash);
}

static void check_shown(const struct replica *replica)
{
    uint8_t hash[REPLICA_HASH_SIZE];
    if (!replica->shown.any || at(replica)->applied_seq < replica->shown.seq)
        return; /* after a crash it is applied again first */
    assert_int_equal(replica_map_state_hash(replica_volume_map(replica->volume), replica->shown.seq, hash),
                     0);
    assert_memory_equal(hash, replica->shown.hash, sizeof hash);
}

static void apply_all(struct world *world, struct replica *replica)
{
    struct replica_vector stored = at(replica)->stored;
    struct replica_content_id wanted;
    size_t n, reads = 0;
    bool rose;
    int rv = REPLICA_E_AGAIN;
    assert_int_equal(replica_volume_commit(replica->volume, &stored, &replica->log, &rose), 0);
    assert_int_equal(replica_volume_order(replica->volume, 1000, &replica->log, &n), 0);
    flush(replica);
    replica_volume_order_synced(replica->volume, at(replica)->ordered_seq);
    while (rv == REPLICA_E_AGAIN) {
        rv = replica_volume_apply(replica->volume, &reads, &replica->log, &replica->map, &wanted);
        flush(replica);
    }
    assert_int_equal(rv, 0);
    look(world, replica);
    check_shown(replica);
}

/* Minting */

/* One path at least. */
static void draw_ops(struct world *world, struct delta *delta)
{
    size_t one = draw(world, PATHS);
    for (size_t path = 0; path < PATHS; path++) {
        delta->writes[path] = path == one || draw(world, 4) == 0;
        delta->removes[path] = delta->writes[path] && draw(world, 2) == 0;
    }
}

static void pack_ops(const struct delta *delta, struct replica_buffer *out, uint64_t *ret_n)
{
    static const size_t ORDER[PATHS] = {12, 13, 0,  10, 2, 4, 6,
                                        8,  1,  11, 3,  5, 7, 9}; /* as their keys sort */
    for (size_t i = 0; i < PATHS; i++) {
        char text[16];
        struct replica_op op = op_on(ORDER[i], delta->removes[ORDER[i]], text);
        if (!delta->writes[ORDER[i]])
            continue;
        replica_op_pack(out, &op);
        ++*ret_n;
    }
}

/* Now and then a writer uses an id again for something else, under the same stamp or another. */
static struct replica_stamp draw_stamp(struct world *world, uint64_t above, uint64_t high)
{
    struct replica_stamp stamp = {.hlc = above + 1 + draw(world, high - above),
                                  .commit = support_id(2, world->deltas_n)};
    if (world->deltas_n > 0 && draw(world, 8) == 0) {
        struct replica_stamp old = world->deltas[draw(world, world->deltas_n)].stamp;
        stamp.commit = old.commit;
        if (old.hlc > above && draw(world, 2) == 0)
            stamp.hlc = old.hlc;
    }
    return stamp;
}

/* The next delta, whose writes and removes are set. Stamped at any time since the last promise. */
static void mint(struct world *world, size_t index)
{
    struct replica *replica = &world->replicas[index];
    struct delta *delta = &world->deltas[world->deltas_n];
    struct replica_actor actor = support_actor(index + 1, 1);
    struct replica_delta made = {.volume = support_id(9, 9), .node = support_id(1, 1)};
    uint64_t above = at(replica)->promised, high = at(replica)->hlc_high + 2;
    struct replica_buffer ops;
    replica_buffer_init(&ops);
    replica_buffer_init(&delta->record);
    pack_ops(delta, &ops, &made.op_count);
    delta->dot = (struct replica_dot){actor, replica_vector_get(&at(replica)->stored, &actor) + 1};
    delta->stamp = draw_stamp(world, above, high);
    made.dot = delta->dot;
    made.commit = delta->stamp.commit;
    made.stamp_hlc = delta->stamp.hlc;
    made.ops = ops.data;
    made.ops_size = ops.size;
    replica_delta_pack(&delta->record, &made);
    world->deltas_n++;
    assert_int_equal(
        replica_volume_store(replica->volume, delta->record.data, delta->record.size, &replica->log), 0);
    replica_buffer_close(&ops);
    apply_all(world, replica);
}

/* Spreading */

static void take_image(struct world *world, struct replica *giver, struct replica *taker)
{
    struct replica_image image;
    struct replica_image_progress progress;
    struct replica_buffer part, position;
    const uint8_t *next;
    size_t n = 1, reads = 0;
    replica_image_give_description(giver->volume, &image);
    if (image.apply_seq == 0 || !replica_image_can_begin(taker->volume, &image))
        return;
    replica_buffer_init(&part);
    replica_buffer_init(&position);
    assert_int_equal(replica_image_begin(taker->volume, &image, &progress, &reads, &taker->log), 0);
    flush(taker);
    while (n > 0) {
        int rv = REPLICA_E_AGAIN;
        replica_buffer_clear(&part);
        assert_int_equal(replica_image_give_part(giver->volume, image.apply_seq, position.data, position.size,
                                                 &part, &reads),
                         0);
        while (rv == REPLICA_E_AGAIN) {
            rv = replica_image_take(taker->volume, &image, part.data, part.size, &progress, &taker->log,
                                    &taker->map, &reads, &next, &n);
            flush(taker);
        }
        assert_int_equal(rv, 0);
        replica_buffer_clear(&position);
        assert_int_equal(replica_buffer_append(&position, next, n), 0);
    }
    assert_int_equal(replica_kv_sync(taker->map_kv), 0);
    assert_int_equal(replica_image_adopt(taker->volume, &image, &progress, &taker->log), 0);
    flush(taker);
    replica_buffer_close(&part);
    replica_buffer_close(&position);
    world->images++;
    look(world, taker);
    check_shown(taker);
}

/* By the log as far as it reaches, of each actor some or all. */
static void pull(struct world *world, struct replica *giver, struct replica *taker, bool all)
{
    const struct replica_volume_state *theirs = at(giver);
    if (!replica_vector_covers(&at(taker)->stored, &theirs->base)) {
        take_image(world, giver, taker);
        return;
    }
    for (size_t i = 0; i < world->deltas_n; i++) {
        const struct delta *delta = &world->deltas[i];
        if (replica_vector_covers_dot(&theirs->stored, &delta->dot) && (all || draw(world, 3) > 0))
            (void)replica_volume_store(taker->volume, delta->record.data, delta->record.size, &taker->log);
        flush(taker);
    }
    apply_all(world, taker);
}

/* Forgetting */

static void checkpoint(struct replica *replica)
{
    replica_volume_checkpoint_take(replica->volume);
    assert_int_equal(replica_kv_sync(replica->map_kv), 0);
    assert_int_equal(replica_volume_checkpoint_write(replica->volume, &replica->log), 0);
    flush(replica);
}

static void cut(struct world *world, struct replica *replica)
{
    uint64_t bytes = at(replica)->log_bytes, before = at(replica)->base_seq;
    size_t reads = 0;
    while (replica_volume_truncate(replica->volume, draw(world, bytes + 1), 0, NULL, &reads, &replica->log) ==
           REPLICA_E_AGAIN)
        flush(replica);
    flush(replica);
    world->cuts += at(replica)->base_seq > before;
}

/* The lowest promise, and all that was minted by now. */
static void find_floor(struct world *world, struct replica *replica)
{
    struct replica_vector vector = {.n = 0};
    uint64_t floor = UINT64_MAX;
    for (size_t i = 0; i < REPLICAS; i++) {
        const struct replica_volume_state *state = at(&world->replicas[i]);
        struct replica_actor actor = support_actor(i + 1, 1);
        floor = state->promised < floor ? state->promised : floor;
        assert_int_equal(replica_vector_raise(&vector, &actor, replica_vector_get(&state->stored, &actor)),
                         0);
    }
    replica_volume_history_set_floor(replica->volume, floor, &vector, &replica->log);
    flush(replica);
}

static void sweep(struct world *world, struct replica *replica, uint64_t past)
{
    uint64_t whole = past = world->remembers ? 0 : past;
    size_t reads = 0;
    int rv = REPLICA_E_AGAIN;
    if (replica->shown.any && replica->shown.seq < whole)
        whole = replica->shown.seq;
    if (!replica_volume_sweep_begin(replica->volume, whole, past, UINT64_MAX, &replica->log))
        return;
    flush(replica);
    while (rv == REPLICA_E_AGAIN) {
        rv = replica_volume_sweep(replica->volume, &reads, &replica->log, &replica->map);
        flush(replica);
    }
    assert_int_equal(rv, 0);
    world->sweeps++;
    look(world, replica);
    check_shown(replica);
}

/* All that there is, and nothing of the past: others may lag far behind. */
static void tidy_up(struct world *world, struct replica *replica)
{
    size_t reads = 0;
    for (size_t i = 0; i < REPLICAS; i++) {
        if (&world->replicas[i] != replica)
            pull(world, &world->replicas[i], replica, true);
        replica_volume_history_promise(world->replicas[i].volume, at(&world->replicas[i])->hlc_high,
                                       &world->replicas[i].log);
        flush(&world->replicas[i]);
    }
    find_floor(world, replica);
    checkpoint(replica);
    replica->shown.any = false;
    while (replica_volume_truncate(replica->volume, 0, 0, NULL, &reads, &replica->log) == REPLICA_E_AGAIN)
        flush(replica);
    sweep(world, replica, at(replica)->applied_seq);
}

static void crash(struct world *world, struct replica *replica)
{
    replica_kv_memory_crash(replica->map_kv, draw(world, replica_kv_memory_pending(replica->map_kv) + 1));
    load(replica);
    apply_all(world, replica);
}

/* What the log does not reach back to comes from another replica; views show what it had. */
static void lose_map(struct world *world, struct replica *replica, struct replica *other)
{
    size_t reads = 0;
    int rv = REPLICA_E_AGAIN;
    if (replica == other || !replica_vector_covers(&at(other)->applied, &at(replica)->base))
        return; /* it waits for one that has all of that */
    replica_kv_destroy(&replica->map_kv);
    assert_int_equal(replica_kv_memory_new(&replica->map_kv), 0);
    load(replica);
    while (rv == REPLICA_E_AGAIN && replica_image_is_unfinished(replica->volume)) {
        rv = replica_image_clear(replica->volume, &reads, &replica->map);
        flush(replica);
    }
    replica_image_drop(replica->volume, &replica->log);
    if (at(replica)->map_lost) {
        replica->shown.any = false;
        world->lost++;
        take_image(world, other, replica);
        assert_false(at(replica)->map_lost);
    }
    apply_all(world, replica);
}

static void open_view(struct replica *replica)
{
    replica->shown.any = true;
    replica->shown.seq = at(replica)->applied_seq;
    memcpy(replica->shown.hash, at(replica)->totals.state_hash, REPLICA_HASH_SIZE);
}

static void step(struct world *world)
{
    size_t index = draw(world, REPLICAS);
    struct replica *replica = &world->replicas[index], *other = &world->replicas[draw(world, REPLICAS)];
    switch (draw(world, 14)) {
    case 0:
    case 1:
    case 2:
        if (world->deltas_n == DELTAS_MAX)
            break;
        draw_ops(world, &world->deltas[world->deltas_n]);
        mint(world, index);
        break;
    case 3:
    case 4:
        if (replica != other)
            pull(world, other, replica, false);
        break;
    case 5:
        if (replica != other)
            take_image(world, other, replica);
        break;
    case 6:
        checkpoint(replica);
        break;
    case 7:
        cut(world, replica);
        break;
    case 8:
        replica_volume_history_promise(replica->volume, draw(world, at(replica)->hlc_high + 1),
                                       &replica->log);
        flush(replica);
        find_floor(world, other);
        break;
    case 9:
        sweep(world, replica, draw(world, at(replica)->applied_seq + 1));
        break;
    case 10:
        crash(world, replica);
        break;
    case 11:
        open_view(replica);
        break;
    case 12:
        tidy_up(world, replica);
        break;
    case 13:
        lose_map(world, replica, other);
        break;
    }
}

/* A removed object keeps what was written last, for names that are not known yet: everywhere the same, as long as
 * history reaches. */
static void check_kept(const struct world *world, uint64_t object)
{
    struct replica_target_name name = {.target = REPLICA_TARGET_OBJECT, .object = support_id(5, object)};
    struct replica_version version;
    struct replica_stamp written[REPLICAS] = {{0}};
    replica_version_init(&version);
    for (size_t i = 0; i < REPLICAS; i++) {
        const struct replica *replica = &world->replicas[i];
        if (replica_map_get(replica_volume_map(replica->volume), &name, at(replica)->applied_seq, &version) ==
                0 &&
            version.entry.kind != 0)
            written[i] = version.tombstone ? version.base : version.stamp;
        assert_int_equal(replica_stamp_compare(&written[i], &written[0]), 0);
    }
    replica_version_close(&version);
}

static void meet(struct world *world)
{
    for (size_t round = 0; round < 2; round++)
        for (size_t i = 0; i < REPLICAS; i++)
            for (size_t k = 0; k < REPLICAS; k++)
                if (i != k)
                    pull(world, &world->replicas[i], &world->replicas[k], true);
    for (size_t i = 1; i < REPLICAS; i++) {
        assert_true(
            replica_vector_equal(&at(&world->replicas[i])->applied, &at(&world->replicas[0])->applied));
        assert_memory_equal(at(&world->replicas[i])->totals.state_hash,
                            at(&world->replicas[0])->totals.state_hash, REPLICA_HASH_SIZE);
    }
    for (uint64_t object = 0; object < 2 && world->remembers; object++)
        check_kept(world, object);
}

static void open_replica(struct replica *replica)
{
    assert_int_equal(replica_kv_memory_new(&replica->log_kv), 0);
    assert_int_equal(replica_kv_memory_new(&replica->map_kv), 0);
    assert_int_equal(memory_contents_new(&replica->contents), 0);
    replica_kv_batch_init(&replica->log);
    replica_kv_batch_init(&replica->map);
    load(replica);
}

static void close_replica(struct replica *replica)
{
    replica_volume_destroy(&replica->volume);
    replica_contents_destroy(&replica->contents);
    replica_kv_destroy(&replica->log_kv);
    replica_kv_destroy(&replica->map_kv);
    replica_kv_batch_close(&replica->log);
    replica_kv_batch_close(&replica->map);
}

static struct world *open_world(uint64_t seed)
{
    struct world *world = calloc(1, sizeof *world);
    assert_non_null(world);
    world->random.state = seed * 7919;
    for (size_t i = 0; i < REPLICAS; i++)
        open_replica(&world->replicas[i]);
    return world;
}

static void close_world(struct world *world)
{
    for (size_t i = 0; i < REPLICAS; i++)
        close_replica(&world->replicas[i]);
    for (size_t i = 0; i < world->deltas_n; i++)
        replica_buffer_close(&world->deltas[i].record);
    free(world);
}

static void equal_sets_of_deltas_are_equal_states(void **state)
{
    size_t images = 0, cuts = 0, sweeps = 0, lost = 0;
    (void)state;
    for (uint64_t seed = 1; seed <= trials(60); seed++) {
        struct world *world = open_world(seed);
        world->remembers = seed % 2 == 0;
        for (size_t i = 0; i < 300; i++)
            step(world);
        meet(world);
        images += world->images;
        cuts += world->cuts;
        sweeps += world->sweeps;
        lost += world->lost;
        close_world(world);
    }
    assert_true(images > trials(60) && cuts > trials(60) && sweeps > trials(60) &&
                lost > trials(60)); /* else it has shown nothing */
}

/* Records of the map by what they begin with. */
static void count_records(const struct replica *replica, size_t ret_counts[UINT8_MAX + 1])
{
    struct replica_kv_cursor *cursor;
    assert_int_equal(replica_kv_cursor_open(replica->map_kv, &cursor), 0);
    memset(ret_counts, 0, (UINT8_MAX + 1) * sizeof *ret_counts);
    for (replica_kv_cursor_seek(cursor, "", 0); replica_kv_cursor_valid(cursor);
         replica_kv_cursor_next(cursor)) {
        const uint8_t *key;
        size_t n;
        replica_kv_cursor_key(cursor, &key, &n);
        ret_counts[key[0]]++;
    }
    assert_int_equal(replica_kv_cursor_close(&cursor), 0);
}

/* An object that was removed while names lead to it is shown by what its removal keeps, and its bytes are named,
 * however much is forgotten; once its names have gone, too, nothing is left. */
static void a_removed_object_lasts_as_long_as_its_names(void **state)
{
    static const size_t FIRST[] = {10, 12, 10}, LAST[] = {13, 13, 11}; /* names and objects; objects; names */
    struct world *world = open_world(1);
    size_t counts[UINT8_MAX + 1];
    (void)state;
    for (int step = 0; step < 3; step++) {
        struct delta *delta = &world->deltas[world->deltas_n];
        for (size_t path = FIRST[step]; path <= LAST[step]; path++) {
            delta->writes[path] = true;
            delta->removes[path] = step > 0;
        }
        mint(world, 0);
        meet(world);
        tidy_up(world, &world->replicas[0]);
        count_records(&world->replicas[0], counts);
        assert_int_equal(counts['e'], step < 2 ? 4 : 0);
        assert_int_equal(counts['r'], step < 2 ? 1 : 0); /* one of the objects has bytes of its own */
    }
    close_world(world);
}

/* Files, objects and their links are written and removed: once that is past, and everybody knows, the map has
 * no record of them. */
static void what_was_removed_leaves_nothing(void **state)
{
    struct world *world = open_world(1);
    size_t counts[UINT8_MAX + 1];
    (void)state;
    for (int remove = 0; remove < 2; remove++) {
        struct delta *delta = &world->deltas[world->deltas_n];
        memset(delta->writes, true, sizeof delta->writes);
        memset(delta->removes, remove, sizeof delta->removes);
        mint(world, 0);
    }
    meet(world);
    count_records(&world->replicas[0], counts);
    assert_true(counts['e'] > 0 && counts['n'] > 0 && counts['d'] > 0 && counts['r'] > 0);
    tidy_up(world, &world->replicas[0]);
    count_records(&world->replicas[0], counts);
    for (size_t i = 0; i < 4; i++)
        assert_int_equal(counts[(size_t) "endr"[i]], 0);
    close_world(world);
}

#define HOUR     ((uint64_t)3600 * 1000)
#define DAY      (24 * HOUR)
#define EVERY_MS (HOUR / 4)

/* A commit, and what the clock says then. */
static void commit_at(struct world *world, uint64_t wall_ms)
{
    struct replica *replica = &world->replicas[0];
    draw_ops(world, &world->deltas[world->deltas_n]);
    mint(world, 0);
    replica_volume_history_note_time(replica->volume, wall_ms, EVERY_MS, &replica->log);
    flush(replica);
}

/* What it noted holds up nothing for good. */
static void a_clock_that_was_ahead_is_got_over(void **state)
{
    struct world *world = open_world(1);
    const struct replica_volume *volume = world->replicas[0].volume;
    (void)state;
    commit_at(world, 10 * DAY);
    commit_at(world, 500 * DAY);
    for (uint64_t at_ms = 10 * DAY + HOUR; at_ms <= 10 * DAY + 3 * HOUR; at_ms += HOUR / 10)
        commit_at(world, at_ms);
    assert_int_equal(replica_volume_history_reached(volume, 10 * DAY + 2 * HOUR - 1), 1);
    assert_int_equal(replica_volume_history_reached(volume, 10 * DAY + 2 * HOUR), 13);
    assert_int_equal(replica_volume_history_reached(volume, 10 * DAY + 3 * HOUR), 22);
    close_world(world);
}

/* Else what was overwritten then would be forgotten a day too early. */
static void a_clock_that_is_behind_for_a_while_is_not_believed(void **state)
{
    struct world *world = open_world(1);
    const struct replica_volume *volume = world->replicas[0].volume;
    (void)state;
    commit_at(world, 10 * DAY);
    for (uint64_t at_ms = 9 * DAY; at_ms < 9 * DAY + HOUR; at_ms += HOUR / 10)
        commit_at(world, at_ms);
    commit_at(world, 10 * DAY + HOUR);
    assert_int_equal(replica_volume_history_reached(volume, 10 * DAY - 1), 0);
    assert_int_equal(replica_volume_history_reached(volume, 10 * DAY + HOUR - 1), 1);
    assert_int_equal(replica_volume_history_reached(volume, 10 * DAY + HOUR), 12);
    close_world(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_was_removed_leaves_nothing),
        cmocka_unit_test(a_removed_object_lasts_as_long_as_its_names),
        cmocka_unit_test(a_clock_that_was_ahead_is_got_over),
        cmocka_unit_test(a_clock_that_is_behind_for_a_while_is_not_believed),
        cmocka_unit_test(equal_sets_of_deltas_are_equal_states),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
