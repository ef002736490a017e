/* The steps of the tests in which writers meet (replica/view_reconcile.h). STALE never reloads unless a test says so. */
#ifndef TESTS_SIM_CONFLICT_STEPS_H
#define TESTS_SIM_CONFLICT_STEPS_H

#include "world_support.h"

#include "peer/peer.h"
#include "replica/merkle.h"
#include "replica/view_copies.h"
#include "replica/view_intent.h"
#include "sim/shared.h"

#include <stdio.h>

enum { OTHER = 0, THIRD = 1, STALE = 3, NODES = 4 }; /* two of three voters, and a cache */

#define PATH(text) ((struct replica_path){text, strlen(text)})
#define PAUSE_MS   2000 /* between two writes, so that their order is beyond doubt */

static struct test_three three;

static inline struct replica_view *view_of(size_t node)
{
    return world_view_find(three.world, node, &three.views[node]);
}

static inline void reload(size_t node)
{
    assert_int_equal(world_view_reload(three.world, node, &three.views[node]), 0);
}

static inline void begin(const char *path, const char *text)
{
    test_three_default(&three, 1 /* seed */, NODES);
    test_publish(&three, OTHER, path, text);
    for (size_t node = 0; node < NODES; node++)
        reload(node);
}

static inline void end(void)
{
    test_converge(three.world, 120000);
    test_three_end(&three);
}

/* Changes. Each is followed by a pause. */

struct change {
    const char *path, *to;
    uint32_t mode;
    bool is_created, is_save;
};

static inline void edit(size_t node,
                        int (*function)(void *, struct replica_view *, struct replica_kv_batch *),
                        struct change change)
{
    assert_int_equal(world_edit(three.world, node, &three.views[node], function, &change), 0);
    world_run_for(three.world, PAUSE_MS);
}

static inline int note_save(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    return replica_view_intent_note_save(view, PATH(((struct change *)context)->path), log);
}

static inline int note_append(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct change *change = context;
    return replica_view_intent_note_append(view, PATH(change->path), change->is_created, log);
}

static inline void write_bytes(size_t node, const char *path, const void *bytes, size_t n)
{
    struct world_call *call =
        world_shared_write_start(three.world, node, &three.views[node], path, bytes, n, NULL);
    assert_int_equal(world_call_wait(three.world, call), 0);
}

static inline void save(size_t node, const char *path, const char *text)
{
    write_bytes(node, path, text, strlen(text));
    edit(node, note_save, (struct change){.path = path});
}

static inline void append(size_t node, const char *path, const char *text)
{
    struct replica_buffer bytes = {0};

    const int rv = world_view_read(three.world, node, &three.views[node], path, &bytes);
    assert_true(rv == 0 || rv == REPLICA_E_NOTFOUND);
    replica_buffer_append(&bytes, text, strlen(text));
    write_bytes(node, path, bytes.data, bytes.size);
    edit(node, note_append, (struct change){.path = path, .is_created = rv != 0});
    replica_buffer_close(&bytes);
}

static inline void change_in_place(size_t node, const char *path, const char *text)
{
    write_bytes(node, path, text, strlen(text));
    world_run_for(three.world, PAUSE_MS);
}

static inline int set_mode(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct change *change = context;
    struct replica_version version = {0};

    int rv = replica_view_lookup(view, PATH(change->path), &version);
    version.entry.mode = change->mode;
    if (rv == 0)
        rv = replica_view_write(view, PATH(change->path), &version.entry, log);
    replica_version_close(&version);
    return rv;
}

static inline int remove_path(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    return replica_view_remove(view, PATH(((struct change *)context)->path), log);
}

static inline int rename_by_name(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct change *change = context;
    return replica_view_rename(view, PATH(change->path), PATH(change->to), 100 /* names at once */, log);
}

static inline int rename_whole(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct change *change = context;
    return replica_view_rename(view, PATH(change->path), PATH(change->to), 0 /* by a graft */, log);
}

static inline int link_path(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct change *change = context;
    const struct replica_id *object =
        &replica_view_info(view)->options.id; /* Each writer links only one file. */

    return replica_view_link(view, PATH(change->path), PATH(change->to), object, log);
}

/* Commits */

static inline struct world_call *start_commit(size_t node, enum replica_commit_cause cause)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_COMMIT,
                                          .view = three.views[node],
                                          .is_automatic = cause != REPLICA_COMMIT_REQUESTED,
                                          .cause = cause};
    return world_call_request(three.world, node, &request);
}

static inline void commit_with(size_t node, enum replica_commit_cause cause)
{
    assert_int_equal(world_call_wait(three.world, start_commit(node, cause)), 0);
    world_run_for(three.world, 200); /* All nodes that are connected apply it. */
}

static inline void commit(size_t node)
{
    commit_with(node, REPLICA_COMMIT_TIMER);
}

static inline bool was_conditional(size_t node)
{
    const struct replica_volume *volume = gossip_peer_volume(world_peer(three.world, OTHER), &three.volume);
    const struct replica_vector *own = &replica_view_info(view_of(node))->own;
    struct replica_buffer record = {0};
    struct replica_delta delta;
    struct replica_stamp newest = {0};
    bool is_conditional = false;

    for (size_t i = 0; i < own->n; i++) {
        const struct replica_dot dot = {own->entries[i].actor, own->entries[i].seq};
        assert_int_equal(replica_volume_read(volume, &dot, &record), 0);
        assert_int_equal(replica_delta_decode(record.data, record.size, &delta), 0);
        if (delta.stamp_hlc > newest.hlc) {
            newest.hlc = delta.stamp_hlc;
            is_conditional = delta.conditions_size > 0;
        }
    }
    replica_buffer_close(&record);
    return is_conditional;
}

/* Results, as a node sees them that has no changes */

enum { JUDGE = 2 };

static inline void see(const char *path, const char *text)
{
    test_see(&three, JUDGE, path, text);
}

/* 0: the path does not exist. */
static inline uint32_t mode_of(const char *path)
{
    struct replica_version version = {0};

    reload(JUDGE);
    const uint32_t mode =
        replica_view_lookup(view_of(JUDGE), PATH(path), &version) == 0 ? version.entry.mode : 0;
    replica_version_close(&version);
    return mode;
}

struct copies {
    size_t n;
    char last[128];
    bool is_in_place;
};

static inline void note_copy(void *context, const struct replica_view_copy *copy)
{
    struct copies *copies = context;

    copies->n++;
    copies->is_in_place = copy->is_in_place;
    snprintf(copies->last, sizeof copies->last, "%.*s", (int)copy->copy.size, copy->copy.text);
}

static inline struct copies copies_of(size_t node)
{
    struct copies copies = {.n = 0};

    assert_int_equal(replica_view_copies_each(view_of(node), 0, note_copy, &copies), 0);
    return copies;
}

/* STALE has one copy. suffix: of a journal beside it. */
static inline void see_copy(const char *suffix, const char *text, bool is_in_place)
{
    const struct copies copies = copies_of(STALE);
    char path[160];

    assert_int_equal(copies.n, 1);
    assert_int_equal(copies.is_in_place, is_in_place);
    snprintf(path, sizeof path, "%s%s", copies.last, suffix);
    if (text != NULL)
        see(path, text);
    else
        assert_int_equal(mode_of(path), 0);
}

static inline int count_lost(void *context, struct replica_path path, const struct replica_version *version)
{
    (void)path;
    (void)version;
    ++*(size_t *)context;
    return 0;
}

static inline size_t lost_versions(void)
{
    const struct replica_volume *volume = gossip_peer_volume(world_peer(three.world, JUDGE), &three.volume);
    size_t n = 0;

    assert_int_equal(replica_map_history_lost(replica_volume_map(volume), count_lost, &n), 0);
    return n;
}

#endif
