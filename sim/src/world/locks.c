/* Does for simulated programs what a shared mount does: it carries out the lock module's orders. Orders are noted after a step,
 * and carried out by an event of their own, because a request is a step. */
#include "world/locks.h"

#include "gossip/answer.h"
#include "oracle/promises.h"
#include "peer/peer.h"
#include "replica/view_aside.h"
#include "volume/lock/lock_holder.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define LOCK_KEY    1
#define PATH_SIZE   32
#define WAIT_MS_MAX 600000

static struct gossip_locks *locks_of(const struct locks_mount *mount)
{
    return gossip_peer_locks(world_peer(mount->world, mount->node));
}

static void plan_event(struct locks_mount *mount, uint64_t at_ms)
{
    queue_push(&mount->world->queue, queue_event_new(EVENT_LOCKS, at_ms, mount->node, 0, 0));
}

static struct replica_path counter_path(const struct locks_program *program, char ret_text[PATH_SIZE])
{
    return (struct replica_path){
        ret_text, (size_t)snprintf(ret_text, PATH_SIZE, LOCKS_COUNTER_FORMAT, (unsigned)program->is.first)};
}

static void start_request(struct locks_call *call, struct gossip_peer_request request)
{
    request.view = call->mount->view;
    request.timeout_ms = call->mount->world->options.commit_timeout_ms;
    call->request = world_call_request(call->mount->world, call->mount->node, &request);
}

/* Returns false while the request is in flight. */
static bool take_answer(struct locks_call *call, int *ret_code)
{
    if (call->request == NULL || call->request->code == WORLD_PENDING)
        return false;
    *ret_code = call->request->code == WORLD_GONE ? REPLICA_E_IO : call->request->code;
    call->request = NULL;
    return true;
}

static bool is_mount_open(const struct locks_mount *mount)
{
    const struct node *node = node_at(mount->world, mount->node);
    return node->peer != NULL && node->life == mount->life;
}

/* Orders */

static int set_aside(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    struct world_locks *locks = context;
    char name[PATH_SIZE];
    const int n = snprintf(name, sizeof name, "aside%" PRIu64, ++locks->losses_n);
    size_t files_n = 0;
    const int rv = replica_view_aside_move(view, (struct replica_path){name, (size_t)n}, log, &files_n);
    locks->aside_n += files_n;
    return rv;
}

static void note_order(struct gossip_lock_call *core, enum gossip_lock_order order)
{
    struct locks_call *call = (struct locks_call *)core;
    call->has_order = true;
    call->order = order;
}

static void report_closes(struct locks_mount *mount);

/* Returns true once the call is done. */
static bool serve_order(struct locks_call *call)
{
    int code;
    if (take_answer(call, &code))
        gossip_lock_continue(&call->call, code);
    if (!call->has_order)
        return false;
    call->has_order = false;
    if (call->order == GOSSIP_LOCK_REFRESH)
        start_request(call, (struct gossip_peer_request){.kind = GOSSIP_PEER_REFRESH});
    else if (call->order == GOSSIP_LOCK_PUBLISH_FILE)
        start_request(call, (struct gossip_peer_request){.kind = GOSSIP_PEER_PUBLISH, .path = {"lock", 4}});
    else if (call->order == GOSSIP_LOCK_PUBLISH_ALL)
        start_request(call, (struct gossip_peer_request){.kind = GOSSIP_PEER_PUBLISH, .path = {"", 0}});
    else if (call->order == GOSSIP_LOCK_SET_ASIDE)
        start_request(call, (struct gossip_peer_request){.kind = GOSSIP_PEER_VIEW_EDIT,
                                                         .edit = set_aside,
                                                         .context = call->mount->world->locks});
    else if (call->order == GOSSIP_LOCK_REPORT_CLOSES)
        report_closes(call->mount);
    if (call->order == GOSSIP_LOCK_REPORT_LOSS || call->order == GOSSIP_LOCK_REPORT_SHARED_LOSS) {
        gossip_lock_continue(&call->call, 0);
        world_trace(call->mount->world, "node %zu has lost its locks", call->mount->node);
        oracle_mark(call->mount->world, WORLD_MARK_LOCKS_LOST);
    }
    return call->order == GOSSIP_LOCK_DONE;
}

/* Programs */

static struct gossip_lock lock_of(const struct locks_program *program)
{
    return (struct gossip_lock){.key = LOCK_KEY + program->is.path,
                                .id = program->is.id,
                                .is_id_final = program->is.is_id_final,
                                .owner = program->is.owner != 0 ? program->is.owner : program->number,
                                .first = program->is.first,
                                .last = program->is.last,
                                .pid = (uint32_t)program->number,
                                .is_exclusive = program->is.is_exclusive};
}

/* A grant whose order has not been served yet counts as held. */
static int report_held(const struct locks_program *program, struct gossip_lock_call *call)
{
    const struct locks_mount *mount = program->call.mount;
    const struct world_locks *locks = mount->world->locks;
    struct gossip_lock held[GOSSIP_LOCK_HELD_MAX];
    size_t n = 0;
    call->lock = lock_of(program);
    for (size_t i = 0; i < locks->programs_n; i++) {
        const struct locks_program *other = locks->programs[i];
        const bool is_granted = other->state == PROGRAM_ASKING && other->call.has_order &&
                                other->call.order == GOSSIP_LOCK_DONE && other->call.call.code == 0 &&
                                other->is.mode != GOSSIP_LOCK_TEST;
        const struct gossip_lock lock = lock_of(other);
        if (other->call.mount == mount && (locks_is_holding(other) || is_granted) &&
            gossip_lock_file(&lock) == gossip_lock_file(&call->lock))
            held[n++] = lock;
    }
    return gossip_lock_hold(locks_of(mount), &mount->view, call, held, n);
}

static void end_program(struct locks_program *program, int code)
{
    struct world *world = program->call.mount->world;
    program->state = PROGRAM_ENDED;
    program->is.code = program->error != 0 ? program->error : code;
    world_trace(world, "program %" PRIu64 " ends with %d", program->number, program->is.code);
    if (program->is.code == 0 && program->has_written)
        oracle_locks_acknowledged(world, program);
}

static void sleep_program(struct locks_program *program, uint32_t ms)
{
    program->wake_ms = program->call.mount->world->now_ms + ms;
    plan_event(program->call.mount, program->wake_ms);
}

static void ask_for_lock(struct locks_program *program)
{
    struct locks_mount *mount = program->call.mount;
    program->call.call =
        (struct gossip_lock_call){.lock = lock_of(program), .mode = program->is.mode, .serve = note_order};
    const int rv = gossip_lock_acquire(locks_of(mount), &mount->view, &program->call.call);
    program->state = PROGRAM_ASKING;
    if (rv != 0)
        end_program(program, rv);
    else if (program->is.patience_ms != 0)
        sleep_program(program, program->is.patience_ms);
}

static int read_counter(struct locks_program *program)
{
    const struct locks_mount *mount = program->call.mount;
    struct locks_counter counter = {0};
    struct replica_version version;
    char text[PATH_SIZE];
    replica_version_init(&version);
    const int rv = replica_view_lookup(world_view_find(mount->world, mount->node, &mount->view),
                                       counter_path(program, text), &version);
    if (rv == 0 && version.entry.blob.size == sizeof counter)
        memcpy(&counter, version.entry.blob.data, sizeof counter);
    replica_version_close(&version);
    program->is.value = counter.value;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int write_counter(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct locks_program *program = context;
    const struct locks_counter counter = {program->is.value + 1, program->number};
    char text[PATH_SIZE];
    const struct replica_entry entry = {.kind = REPLICA_KIND_FILE,
                                        .mode = 0644,
                                        .size = sizeof counter,
                                        .blob = {.data = (const uint8_t *)&counter, .size = sizeof counter}};
    return replica_view_put(view, counter_path(program, text), &entry, log);
}

static void take_lock(struct locks_program *program)
{
    struct locks_mount *mount = program->call.mount;
    program->state = PROGRAM_HOLDING;
    program->is.granted_ms = mount->world->now_ms;
    if (report_held(program, &program->call.call) != 0)
        abort();
    program->error = read_counter(program);
    world_trace(mount->world, "program %" PRIu64 " on node %zu has its lock, and reads %" PRIu64,
                program->number, mount->node, program->is.value);
    oracle_locks_granted(mount->world, program);
    sleep_program(program, program->is.writes_early && program->is.is_exclusive ? 0 : program->is.hold_ms);
}

static void continue_asking(struct locks_program *program)
{
    struct locks_call *call = &program->call;
    const struct world *world = call->mount->world;
    if (call->has_order && call->order == GOSSIP_LOCK_REFRESH)
        program->floor = world->locks->acknowledged[program->is.first];
    if (!serve_order(call)) {
        if (program->is.patience_ms != 0 && world->now_ms >= program->wake_ms && is_mount_open(call->mount) &&
            gossip_lock_cancel(&call->call))
            end_program(program, REPLICA_E_CANCELLED);
    } else if (call->call.code != 0 || program->is.mode == GOSSIP_LOCK_TEST) {
        end_program(program, call->call.code);
    } else {
        take_lock(program);
    }
}

static void release_lock(struct locks_program *program)
{
    program->state = PROGRAM_RELEASING;
    program->call.call.is_closed = program->is.has_closed;
    program->call.call.is_unlock = !program->is.has_closed;
    const int rv = report_held(program, &program->call.call);
    if (rv != REPLICA_E_AGAIN)
        end_program(program, rv);
}

static void report_closes(struct locks_mount *mount)
{
    const struct world_locks *locks = mount->world->locks;
    for (size_t i = 0; i < locks->programs_n; i++) {
        struct locks_program *program = locks->programs[i];
        if (program->call.mount == mount && program->state == PROGRAM_HOLDING && program->is.has_closed)
            release_lock(program);
    }
    gossip_lock_continue(&mount->recovery.call, 0);
}

static void continue_holding(struct locks_program *program)
{
    char text[PATH_SIZE];
    if (program->call.mount->world->now_ms < program->wake_ms)
        return;
    if (program->is.is_exclusive && program->error == 0 && !program->has_written) {
        program->state = PROGRAM_WRITING;
        program->has_written = true;
        start_request(&program->call, (struct gossip_peer_request){.kind = GOSSIP_PEER_VIEW_EDIT,
                                                                   .edit = write_counter,
                                                                   .context = program});
    } else if (program->has_written && program->is.closes) {
        program->state = PROGRAM_CLOSING;
        program->is.closes = false;
        start_request(&program->call, (struct gossip_peer_request){.kind = GOSSIP_PEER_PUBLISH,
                                                                   .path = counter_path(program, text)});
    } else {
        release_lock(program);
    }
}

static void continue_program(struct locks_program *program)
{
    int code;
    if (program->state == PROGRAM_NEW) {
        ask_for_lock(program);
    } else if (program->state == PROGRAM_ASKING) {
        continue_asking(program);
    } else if (program->state == PROGRAM_HOLDING) {
        continue_holding(program);
    } else if (program->state == PROGRAM_RELEASING) {
        if (serve_order(&program->call))
            end_program(program, program->call.call.code);
    } else if (take_answer(&program->call, &code)) {
        program->error = program->error != 0 ? program->error : code;
        sleep_program(
            program, program->state == PROGRAM_WRITING && program->is.writes_early ? program->is.hold_ms : 0);
        program->state = PROGRAM_HOLDING;
    }
}

/* Mounts */

/* Returns the number of locks in which programs still believe. */
static size_t end_former_life(struct locks_mount *mount, bool has_view, struct gossip_lock *ret_held)
{
    const struct world_locks *locks = mount->world->locks;
    const struct node *node = node_at(mount->world, mount->node);
    size_t n = 0;
    if (!has_view || !mount->has_journal || node->has_lost_store)
        mount->saved = (struct gossip_lock_session){0};
    for (size_t i = 0; i < locks->programs_n; i++) {
        struct locks_program *program = locks->programs[i];
        if (program->call.mount != mount || program->state == PROGRAM_NEW || program->state == PROGRAM_ENDED)
            continue;
        program->call.call = (struct gossip_lock_call){.serve = note_order};
        program->call.has_order = false;
        if (has_view && program->is.survives && locks_is_holding(program)) {
            ret_held[n] = lock_of(program);
            ret_held[n++].is_lost = !replica_id_is_zero(&mount->saved.id) &&
                                    !replica_id_equal(&program->session, &mount->saved.id);
        } else {
            mount->saved.is_releasing |= program->state != PROGRAM_ASKING;
            end_program(program, WORLD_GONE);
        }
    }
    return n;
}

static void fail_new_programs(struct locks_mount *mount, int code)
{
    const struct world_locks *locks = mount->world->locks;
    for (size_t i = 0; i < locks->programs_n; i++)
        if (locks->programs[i]->call.mount == mount && locks->programs[i]->state == PROGRAM_NEW)
            end_program(locks->programs[i], code);
}

static bool has_programs(const struct locks_mount *mount)
{
    const struct world_locks *locks = mount->world->locks;
    for (size_t i = 0; i < locks->programs_n; i++)
        if (locks->programs[i]->call.mount == mount && locks->programs[i]->state != PROGRAM_ENDED)
            return true;
    return false;
}

static void save_session(struct locks_mount *mount)
{
    if (is_mount_open(mount))
        mount->saved = gossip_lock_session(locks_of(mount), &mount->view);
}

void locks_lose_journal(struct world *world, size_t node)
{
    if (world->locks != NULL)
        world->locks->mounts[node].saved = (struct gossip_lock_session){0};
}

static void open_mount(struct locks_mount *mount)
{
    struct world *world = mount->world;
    if (mount->opening != NULL && mount->opening->code == WORLD_PENDING)
        return;
    if (mount->opening != NULL && mount->opening->code != 0)
        fail_new_programs(mount, mount->opening->code);
    else if (mount->opening != NULL)
        mount->view =
            GOSSIP_ANSWER(struct gossip_opened, mount->opening->answer.data, mount->opening->answer.size)
                .view;
    mount->opening = NULL;
    const bool has_view = world_view_find(world, mount->node, &mount->view) != NULL;
    struct gossip_lock held[GOSSIP_LOCK_HELD_MAX];
    const size_t n = end_former_life(mount, has_view, held);
    mount->recovery = (struct locks_call){.call.serve = note_order, .mount = mount};
    mount->life = has_view ? node_at(world, mount->node)->life : 0;
    if (has_view &&
        gossip_lock_open(locks_of(mount), &mount->view, &mount->saved, held, n, &mount->recovery.call) != 0)
        abort();
    save_session(mount);
    if (!has_view && has_programs(mount))
        mount->opening =
            world_call_request(world, mount->node,
                               &(struct gossip_peer_request){.kind = GOSSIP_PEER_VIEW_OPEN,
                                                             .timeout_ms = world->options.commit_timeout_ms,
                                                             .view_options = {.volume = world->locks->volume,
                                                                              .flags = REPLICA_VIEW_SHARED}});
}

void locks_event(struct world *world, const struct event *event)
{
    const struct world_locks *locks = world->locks;
    struct locks_mount *mount = &locks->mounts[event->node];
    mount->planned_life = 0;
    if (!is_mount_open(mount))
        open_mount(mount);
    if (is_mount_open(mount))
        (void)serve_order(&mount->recovery);
    for (size_t i = 0; i < locks->programs_n && is_mount_open(mount); i++)
        if (locks->programs[i]->call.mount == mount && locks->programs[i]->state != PROGRAM_ENDED)
            continue_program(locks->programs[i]);
    shell_step(world, event->node, &(struct gossip_peer_event){.kind = GOSSIP_PEER_EVENT_TIMER});
}

static bool is_call_due(const struct locks_call *call)
{
    return call->has_order || (call->request != NULL && call->request->code != WORLD_PENDING);
}

static bool is_mount_due(struct locks_mount *mount)
{
    struct world *world = mount->world;
    bool is_due = is_call_due(&mount->recovery);
    if (!is_mount_open(mount))
        return mount->opening != NULL ? mount->opening->code != WORLD_PENDING
                                      : mount->life != 0 || has_programs(mount);
    for (size_t i = 0; i < world->locks->programs_n; i++) {
        struct locks_program *program = world->locks->programs[i];
        if (program->call.mount != mount || program->state == PROGRAM_ENDED)
            continue;
        if (program->state == PROGRAM_ASKING && program->call.has_order &&
            replica_id_is_zero(&program->session) && program->call.order == GOSSIP_LOCK_DONE)
            program->session = lock_holder_find(locks_of(mount), &mount->view)->session.id;
        is_due |= is_call_due(&program->call);
    }
    return is_due;
}

void locks_after_step(struct world *world, size_t node)
{
    struct locks_mount *mount = world->locks == NULL ? NULL : &world->locks->mounts[node];
    if (mount == NULL || world_peer(world, node) == NULL)
        return;
    save_session(mount);
    gossip_lock_deliver(locks_of(mount));
    if (is_mount_due(mount) && mount->planned_life != node_at(world, node)->life) {
        mount->planned_life = node_at(world, node)->life;
        plan_event(mount, world->now_ms);
    }
}

const char *locks_at_rest(const struct world *world, size_t node)
{
    const struct locks_mount *mount = world->locks == NULL ? NULL : &world->locks->mounts[node];
    if (mount == NULL)
        return NULL;
    const struct lock_holder *holder = lock_holder_find(locks_of(mount), &mount->view);
    if (has_programs(mount))
        return "a program that uses locks has not ended";
    if (oracle_is_deleted(world, node, &world->locks->volume))
        return NULL;
    if (holder != NULL && (holder->state != HOLDER_SOUND || holder->wants_session))
        return "it has not recovered from a lost lock";
    return (holder != NULL && !replica_id_is_zero(&holder->session.id)) ||
                   gossip_lock_totals(locks_of(mount)).sessions > 0
               ? "a lock session has not ended"
               : NULL;
}

void locks_close(struct world *world)
{
    if (world->locks == NULL)
        return;
    for (size_t i = 0; i < world->locks->programs_n; i++)
        free(world->locks->programs[i]);
    free(world->locks->programs);
    free(world->locks->mounts);
    free(world->locks);
}

static struct world_locks *ensure_locks(struct world *world, const struct replica_id *volume)
{
    if (world->locks != NULL)
        return world->locks;
    struct world_locks *locks = world->locks = calloc(1, sizeof *locks);
    if (locks == NULL || (locks->mounts = calloc(world->options.nodes, sizeof *locks->mounts)) == NULL)
        abort();
    locks->volume = *volume;
    (void)oracle_watch(world, volume);
    for (size_t i = 0; i < world->options.nodes; i++)
        locks->mounts[i] = (struct locks_mount){.world = world, .node = i};
    return locks;
}

const struct world_lock_program *world_locks_start(struct world *world, size_t node,
                                                   const struct replica_id *volume,
                                                   struct world_lock_program is)
{
    struct world_locks *locks = ensure_locks(world, volume);
    struct locks_program *program = malloc(sizeof *program);
    assert(is.first <= is.last && is.last < WORLD_LOCK_SLOTS);
    if (program == NULL)
        abort();
    is.code = WORLD_PENDING;
    locks->mounts[node].has_journal = is.has_journal;
    *program =
        (struct locks_program){.call.mount = &locks->mounts[node], .is = is, .number = locks->programs_n + 1};
    locks->programs = world_grow(locks->programs, locks->programs_n, &locks->programs_capacity,
                                 sizeof(struct locks_program *));
    locks->programs[locks->programs_n++] = program;
    if (world_peer(world, node) == NULL)
        end_program(program, WORLD_GONE);
    else
        plan_event(program->call.mount, world->now_ms);
    return &program->is;
}

static bool has_program_ended(void *program)
{
    return ((const struct world_lock_program *)program)->code != WORLD_PENDING;
}

int world_locks_wait(struct world *world, const struct world_lock_program *program)
{
    if (!world_run_until(world, has_program_ended, (void *)(uintptr_t)program, WAIT_MS_MAX))
        world_fail(world, "a program that uses locks never ends");
    return program->code;
}

uint64_t world_locks_aside(const struct world *world)
{
    return world->locks->aside_n;
}
