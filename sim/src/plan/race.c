#include "plan/race.h"

#include "oracle/promises.h"
#include "plan/atlas.h"
#include "replica/view_shared.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ATTEMPTS_MAX 24 /* Calls of a rank that appends. Each rival costs it two at most. */

enum verb { END, ATTACH, CHANGE, WRITE, TOUCH, APPEND, CLOSE, REFRESH, BARRIER, LOOK };
enum who { ALL, FIRST, OTHERS, ODD, EVEN /* but not the first */ };

struct action {
    enum verb verb;
    const char *path, *to;
    enum world_change change;
    enum who who;
    bool is_contested; /* Its result is judged, and the rank goes on after it has lost. */
};

#define ACTIONS_MAX 6
#define MAKE(kind, name, ...)                                                                                \
    {                                                                                                        \
        CHANGE, name, .change = WORLD_##kind, __VA_ARGS__                                                    \
    }
#define SAVE(name, ranks)                                                                                    \
    {WRITE, .path = name, .who = ranks},                                                                     \
    {                                                                                                        \
        CLOSE, name, .who = ranks                                                                            \
    }
#define CONTESTED .is_contested = true

static const struct action prologue[] = {
    {ATTACH, .path = ""}, MAKE(MKDIR, "", .who = ALL), {WRITE, .path = "/open#"}};
static const struct action epilogue[] = {SAVE("/done#", ALL),
                                         {BARRIER, .path = ""},
                                         {LOOK, .path = ""},
                                         {CLOSE, .path = "/open#"},
                                         {END, .path = ""}};

static const struct action scripts[PLAN_RACES][ACTIONS_MAX] = {
    [PLAN_RACE_CREATE] = {{BARRIER, .path = ""}, MAKE(CREATE, "/x", CONTESTED)},
    [PLAN_RACE_LINK] = {SAVE("/own#", ALL),
                        {BARRIER, .path = ""},
                        MAKE(LINK, "/own#", .to = "/x", CONTESTED)},
    [PLAN_RACE_NOREPLACE] = {{WRITE, .path = "/own#"},
                             {BARRIER, .path = ""},
                             MAKE(RENAME_NOREPLACE, "/own#", .to = "/x", CONTESTED)},
    [PLAN_RACE_RENAME] = {SAVE("/x", FIRST),
                          {BARRIER, .path = ""},
                          MAKE(RENAME, "/x", .to = "/own#", CONTESTED)},
    [PLAN_RACE_CHMOD] = {{TOUCH, .path = "/x", .who = OTHERS},
                         {BARRIER, .path = ""},
                         {WRITE, .path = "/x", .who = FIRST},
                         MAKE(CHMOD, "/x", .who = ODD, CONTESTED),
                         {CLOSE, .path = "/x", .who = EVEN},
                         {CLOSE, .path = "/x", .who = FIRST, CONTESTED}},
    [PLAN_RACE_MOVE] = {MAKE(MKDIR, "/tmp", .who = FIRST),
                        {BARRIER, .path = ""},
                        {REFRESH, .path = ""},
                        {WRITE, .path = "/tmp/own#", .who = OTHERS},
                        {CLOSE, .path = "/tmp/own#", .who = OTHERS, CONTESTED},
                        MAKE(RENAME, "/tmp", .to = "/x", .who = FIRST, CONTESTED)},
    [PLAN_RACE_APPEND] = {{BARRIER, .path = ""}, {APPEND, .path = "/x"}, {CLOSE, .path = "/x", CONTESTED}},
    [PLAN_RACE_OVERWRITE] = {{WRITE, .path = "/x"}, {BARRIER, .path = ""}, {CLOSE, .path = "/x", CONTESTED}},
};

#define PROLOGUE_N (sizeof prologue / sizeof prologue[0])

static const struct action *action_of(const struct race *race, const struct rank *rank)
{
    if (rank->at < PROLOGUE_N)
        return &prologue[rank->at];
    return rank->at < PROLOGUE_N + ACTIONS_MAX ? &scripts[race->kind][rank->at - PROLOGUE_N]
                                               : &epilogue[rank->at - PROLOGUE_N - ACTIONS_MAX];
}

static bool is_for(const struct action *action, size_t rank)
{
    const bool matches[] = {[ALL] = true,
                            [FIRST] = rank == 0,
                            [OTHERS] = rank > 0,
                            [ODD] = rank % 2 == 1,
                            [EVEN] = rank > 0 && rank % 2 == 0};
    return action->path != NULL && matches[action->who];
}

struct race_path race_path(const struct race *race, const char *name, size_t rank)
{
    struct race_path path;
    snprintf(path.text, sizeof path.text, "race%zu%s", race->step, name);
    char *mark = strchr(path.text, '#');
    if (mark != NULL)
        *mark = (char)('0' + rank);
    return path;
}

void race_line(size_t rank, char ret_line[RACE_LINE + 1])
{
    snprintf(ret_line, RACE_LINE + 1, "%*zu\n", RACE_LINE - 1, rank);
}

struct replica_buffer race_data(const struct race *race, size_t rank)
{
    struct replica_buffer data = {0};
    uint8_t *bytes = replica_buffer_reserve(&data, race->bytes);
    if (bytes == NULL)
        abort();
    for (data.size = 0; data.size < race->bytes; data.size++)
        bytes[data.size] = (uint8_t)('a' + rank + data.size * race->step);
    return data;
}

/* Making calls */

static struct race_view *view_of(const struct run *run, const struct race *race, const struct rank *rank)
{
    return &run->races->views[rank->node][run->plan->steps[race->step].values[FIELD_VOLUME]];
}

/* A view may be lost with its disk, and a name may go to another volume. NULL: the view is open. */
static struct world_call *attach(struct run *run, const struct race *race, const struct rank *rank)
{
    struct race_view *view = view_of(run, race, rank);
    const bool is_same = replica_id_equal(&view->volume, &race->volume);
    if (is_same && world_call_code(view->opening) == WORLD_PENDING)
        return view->opening;
    view->id = is_same ? world_view_opened(view->opening) : (struct replica_id){{0}};
    if (world_view_find(run->world, rank->node, &view->id) != NULL)
        return NULL;
    view->volume = race->volume;
    return view->opening = world_shared_open_start(run->world, rank->node, &race->volume);
}

static struct world_call *write_data(struct run *run, const struct race *race, const struct rank *rank,
                                     const char *path, bool is_empty)
{
    struct replica_buffer data = race_data(race, (size_t)(rank - race->ranks));
    struct world_call *call = world_shared_write_start(run->world, rank->node, &rank->view, path, data.data,
                                                       is_empty ? 0 : data.size, NULL);
    replica_buffer_close(&data);
    return call;
}

/* The simulator knows the bytes of every content, so the rank need not fetch the log. */
static struct world_call *append(struct run *run, const struct race *race, const struct rank *rank,
                                 struct replica_view *view, const char *path)
{
    struct replica_version log = {0};
    struct replica_buffer bytes = {0};
    char line[RACE_LINE + 1];
    if (replica_view_shared_lookup_committed(view, (struct replica_path){path, strlen(path)}, &log) == 0)
        race_check_read(run, &log.entry, &bytes);
    const size_t size = bytes.size;
    race_line((size_t)(rank - race->ranks), line);
    if (replica_buffer_append(&bytes, line, RACE_LINE) != 0)
        abort();
    struct world_call *call =
        world_shared_write_start(run->world, rank->node, &rank->view, path, bytes.data, bytes.size, &size);
    replica_version_close(&log);
    replica_buffer_close(&bytes);
    return call;
}

static bool shows(struct replica_view *view, struct race_path path)
{
    struct replica_version version = {0};
    const int rv = replica_view_lookup(view, (struct replica_path){path.text, strlen(path.text)}, &version);
    replica_version_close(&version);
    return rv == 0;
}

static struct world_call *look(struct run *run, const struct race *race, struct rank *rank)
{
    for (size_t i = 0; i < race->ranks_n; i++)
        rank->due |= (int64_t)race->ranks[i].has_closed << i;
    return world_shared_refresh_start(run->world, rank->node, &rank->view);
}

/* NULL: the rank cannot make the call. */
static struct world_call *start_call(struct run *run, struct race *race, struct rank *rank,
                                     const struct action *action)
{
    const size_t number = (size_t)(rank - race->ranks);
    const struct race_path path = race_path(race, action->path, number),
                           to = race_path(race, action->to == NULL ? "" : action->to, number);
    struct replica_view *view = world_view_find(run->world, rank->node, &rank->view);
    const bool is_whole = action->change == WORLD_RENAME && race->step % 2 == 0;
    if (view == NULL ||
        (action->verb >= WRITE && action->verb <= APPEND && !atlas_may_write(run, rank->node)))
        return NULL;
    switch (action->verb) {
    case CHANGE:
        return world_shared_change_start(run->world, rank->node, &rank->view,
                                         is_whole ? WORLD_RENAME_WHOLE : action->change, path.text,
                                         action->to == NULL ? NULL : to.text);
    case WRITE:
    case TOUCH:
        if (action->verb == TOUCH && shows(view, path))
            return NULL;
        return write_data(run, race, rank, path.text, action->verb == TOUCH);
    case APPEND:
        return append(run, race, rank, view, path.text);
    case CLOSE:
        rank->is_closing = strcmp(action->path, "/open#") == 0;
        return world_shared_publish_start(run->world, rank->node, &rank->view, path.text,
                                          race->kind == PLAN_RACE_APPEND && action->is_contested);
    case LOOK:
        return look(run, race, rank);
    default:
        return world_shared_refresh_start(run->world, rank->node, &rank->view);
    }
}

/* Answers */

static bool has_lost(int code)
{
    return code == REPLICA_E_EXISTS || code == REPLICA_E_NOTFOUND || code == REPLICA_E_STALE;
}

/* Returns whether the rank goes on. */
static bool take_answer(struct run *run, struct race *race, struct rank *rank, const struct action *action)
{
    const size_t number = (size_t)(rank - race->ranks);
    const int code = world_call_code(rank->call);
    /* An answer may be taken after its node has restarted, perhaps from an older disk. The rank never sees that view. */
    const bool is_alive = node_at(run->world, rank->node)->life == rank->life;
    struct replica_view *view = is_alive ? world_view_find(run->world, rank->node, &rank->view) : NULL;
    const bool is_mkdir = action == &prologue[1];
    if (race->kind == PLAN_RACE_APPEND && ++rank->attempts < ATTEMPTS_MAX &&
        (code == REPLICA_E_CONFLICT || (action->verb == APPEND && code == REPLICA_E_STALE))) {
        oracle_mark(run->world, WORLD_MARK_APPEND_MERGED);
        rank->at -= action->verb == APPEND ? 1 : 2;
        return true;
    }
    if (action->verb == ATTACH)
        rank->view = world_view_opened(rank->call);
    if (action->is_contested) {
        rank->result = code;
        rank->lost = world_shared_lost(rank->call);
    }
    race->makers_n += is_mkdir && code == 0;
    rank->has_closed = rank->has_closed || (code == 0 && action == &epilogue[1]);
    if (view != NULL && action->verb == WRITE && race->kind == PLAN_RACE_MOVE)
        rank->is_late = rank->is_late || (action->who == OTHERS && shows(view, race_path(race, "/x", 0)));
    if (view != NULL && is_mkdir && (code == 0 || code == REPLICA_E_EXISTS))
        race_check_directory(run, race, number, view);
    if (view != NULL && action->verb == LOOK && code == 0)
        race_check_visible(run, race, number, view);
    return code == 0 || ((action->is_contested || is_mkdir) && has_lost(code));
}

static bool may_pass_barrier(const struct race *race, const struct rank *rank)
{
    for (size_t i = 0; i < race->ranks_n; i++)
        if (!race->ranks[i].has_ended && race->ranks[i].at < rank->at)
            return false;
    return true;
}

static bool is_due(const struct race *race, const struct rank *rank)
{
    if (rank->has_ended)
        return false;
    if (rank->call != NULL)
        return world_call_code(rank->call) != WORLD_PENDING;
    return action_of(race, rank)->verb != BARRIER || may_pass_barrier(race, rank);
}

static void continue_rank(struct run *run, struct race *race, struct rank *rank)
{
    const struct action *action = action_of(race, rank);
    if (rank->call != NULL) {
        rank->has_ended = !take_answer(run, race, rank, action);
        rank->call = NULL;
        rank->at++;
    } else if (!is_for(action, (size_t)(rank - race->ranks)) || action->verb == BARRIER) {
        rank->at++;
    } else if (action->verb == END || !world_node_is_up(run->world, rank->node) ||
               node_at(run->world, rank->node)->life != rank->life) {
        rank->has_ended = true;
    } else if (action->verb == ATTACH) {
        rank->call = attach(run, race, rank);
        rank->view = view_of(run, race, rank)->id;
        rank->at += rank->call == NULL;
    } else {
        rank->call = start_call(run, race, rank, action);
        rank->has_ended = rank->call == NULL;
    }
}

/* Running */

static bool is_any_due(void *context)
{
    const struct races *races = context;
    for (size_t i = 0; i < races->n; i++)
        for (size_t j = 0; j < races->items[i].ranks_n; j++)
            if (is_due(&races->items[i], &races->items[i].ranks[j]))
                return true;
    return false;
}

static bool is_any_running(const struct races *races)
{
    for (size_t i = 0; races != NULL && i < races->n; i++)
        for (size_t j = 0; j < races->items[i].ranks_n; j++)
            if (!races->items[i].ranks[j].has_ended)
                return true;
    return false;
}

void plan_race_run_until(struct run *run, uint64_t at_ms)
{
    struct races *races = run->races;
    while (is_any_running(races) && world_now(run->world) <= at_ms && world_failure(run->world) == NULL &&
           world_run_until(run->world, is_any_due, races, at_ms - world_now(run->world)))
        for (size_t i = 0; i < races->n; i++)
            for (size_t j = 0; j < races->items[i].ranks_n; j++)
                while (is_due(&races->items[i], &races->items[i].ranks[j]))
                    continue_rank(run, &races->items[i], &races->items[i].ranks[j]);
}

void plan_race_begin(struct run *run, size_t at, const struct replica_id *volume)
{
    const struct plan_step *step = &run->plan->steps[at];
    if (run->races == NULL && (run->races = calloc(1, sizeof *run->races)) == NULL)
        abort();
    struct races *races = run->races;
    races->items = world_grow(races->items, races->n, &races->capacity, sizeof *races->items);
    struct race *race = &races->items[races->n++];
    *race = (struct race){.step = at,
                          .kind = (enum plan_race)step->values[FIELD_RACE],
                          .bytes = (size_t)step->values[FIELD_BYTES] + 1,
                          .volume = *volume};
    /* The step's own node comes first. */
    for (size_t i = 0; i < run->nodes && race->ranks_n < PLAN_RANKS_MAX; i++) {
        const size_t node = ((size_t)step->values[FIELD_NODE] + i) % run->nodes;
        if (i == 0 || (step->values[FIELD_NODES] >> node & 1) != 0)
            race->ranks[race->ranks_n++] =
                (struct rank){.node = node, .life = node_at(run->world, node)->life, .result = WORLD_PENDING};
    }
}

void plan_race_finish(struct run *run, uint64_t ms)
{
    plan_race_run_until(run, world_now(run->world) + ms);
    if (is_any_running(run->races))
        world_fail(run->world, "a call on a shared view is never answered");
}

void plan_race_end(struct run *run)
{
    for (size_t i = 0; run->races != NULL && i < run->races->n; i++)
        race_check_end(run, &run->races->items[i]);
}

void plan_race_close(struct run *run)
{
    if (run->races != NULL)
        free(run->races->items);
    free(run->races);
}
