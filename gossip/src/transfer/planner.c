/* The planner's entry, and what its parts share. */
#include "transfer/planner.h"

#include "gossip/budget.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define SPARE_PART 10 /* One part in so many of the cache is left to other data. */

uint64_t gossip_planner_capacity(uint64_t cache_bytes)
{
    return cache_bytes == 0 ? UINT64_MAX : cache_bytes - cache_bytes / SPARE_PART;
}

bool planner_fits(const struct gossip_swarm *swarm, uint64_t bytes)
{
    return bytes <= gossip_planner_capacity(swarm->cache_bytes);
}

uint64_t gossip_planner_name_pattern(struct replica_path name)
{
    uint64_t hash = 0;

    for (size_t i = 0; i < name.size; i++)
        if (name.text[i] < '0' || name.text[i] > '9')
            hash = gossip_mix(hash ^ (uint8_t)name.text[i]);
    return hash;
}

static bool has_text_at(struct replica_path path, size_t at, const char *text)
{
    assert(at <= path.size);

    return strlen(text) <= path.size - at && memcmp(path.text + at, text, strlen(text)) == 0;
}

static bool ends_with(struct replica_path path, const char *suffix)
{
    return strlen(suffix) <= path.size && has_text_at(path, path.size - strlen(suffix), suffix);
}

bool gossip_planner_is_model(struct replica_path path)
{
    static const char *const SUFFIXES[] = {".safetensors", ".gguf", ".pt", ".pth", ".ckpt", ".distcp"};

    for (size_t i = 0; i < sizeof SUFFIXES / sizeof SUFFIXES[0]; i++)
        if (ends_with(path, SUFFIXES[i]))
            return true;

    /* Tokenized data sets end in .bin too, and are read in short records. */
    if (!ends_with(path, ".bin"))
        return false;
    for (size_t at = 0; at < path.size; at++)
        if (has_text_at(path, at, "pytorch_model"))
            return true;
    return false;
}

/* Code */

enum planner_kind planner_kind_of(struct replica_path path)
{
    if (ends_with(path, ".py") || ends_with(path, ".pyc"))
        return PLANNER_MODULE;

    /* A version may follow the suffix of a library. */
    while (path.size > 0 && strchr(".0123456789", path.text[path.size - 1]) != NULL)
        path.size--;
    return ends_with(path, ".so") ? PLANNER_LIBRARY : PLANNER_DATA;
}

bool planner_is_library(const struct planner *planner, const struct replica_content_id *content)
{
    for (size_t i = 0; i < PLANNER_LIBRARIES_MAX && i < planner->libraries_n; i++)
        if (replica_content_id_equal(&planner->libraries[i], content))
            return true;
    return false;
}

/* Only a miss has a path, so the content is remembered for the reads between the misses. */
void planner_note_place(struct planner *planner, const struct replica_content_id *content,
                        struct replica_path path)
{
    if (content->length > GOSSIP_SWARM_SMALL_MAX && planner_kind_of(path) == PLANNER_LIBRARY &&
        !planner_is_library(planner, content))
        planner->libraries[planner->libraries_n++ % PLANNER_LIBRARIES_MAX] = *content;
}

/* Locations and scopes */

struct replica_path planner_path_in(const struct replica_buffer *buffer)
{
    return (struct replica_path){buffer->size > 0 ? (const char *)buffer->data : "", buffer->size};
}

bool planner_path_equal(struct replica_path a, struct replica_path b)
{
    return replica_bytes_compare(a.text, a.size, b.text, b.size) == 0;
}

int planner_location_set(struct planner_location *location, const struct gossip_swarm_event *miss,
                         struct replica_path path)
{
    *location = (struct planner_location){.volume = miss->volume, .path = location->path};
    if (miss->place != NULL) {
        location->view = miss->place->view;
        location->snapshot = miss->place->snapshot;
    }

    replica_buffer_clear(&location->path);
    return replica_buffer_append(&location->path, path.text, path.size);
}

/* The processes of one job may each have a view of their own, and a mount that follows its volume gets
 * another snapshot with every commit. Neither must begin the planning again. */
bool planner_location_is_visible(const struct planner_location *location,
                                 const struct gossip_swarm_event *miss)
{
    assert(miss->place != NULL);

    if (replica_id_is_zero(&location->view) || !replica_id_equal(&location->volume, &miss->volume))
        return false;
    return location->snapshot == miss->place->snapshot ||
           replica_id_equal(&location->view, &miss->place->view);
}

void planner_scope_use(struct planner *planner, struct replica_list *list, struct planner_scope *scope)
{
    scope->used_ms = planner->swarm->now_ms;
    replica_list_remove(list, &scope->link);
    replica_list_append(list, &scope->link);
}

/* The module */

void planner_note_want(struct planner *planner, const struct gossip_swarm_event *event)
{
    const bool is_reader = event->kind == GOSSIP_SWARM_EVENT_WANT_RANGE && !event->is_exact;

    if (event->content.length > REPLICA_CONTENT_SIZE_MAX || planner_is_library(planner, &event->content))
        return;

    /* A window opens only once its reader has a chunk. Distant sources get a chunk each before that, so that
     * their connections pass TCP's slow start together. */
    if (event->place != NULL && event->place->is_distant &&
        gossip_budget_credit(planner->swarm->budget, &event->volume, &event->content) > 0)
        swarm_fetch_prefetch(planner->swarm, &event->volume, &event->content, SWARM_PACE_MIN);

    /* A model's loader that begins at the end of a file is no reader of columns. llama.cpp seeks there to learn
     * the size, for which glibc reads the last block, and torch.load reads the index of a zip archive. */
    struct swarm_fetch *fetch = swarm_fetch_find(planner->swarm, &event->content);
    if (event->place != NULL && fetch != NULL && fetch->large != NULL &&
        gossip_planner_is_model(event->place->path))
        fetch->large->began_at_end = false;

    /* A miss without a place leads to no other file, but still shows how its own file is read. */
    if (event->content.length > GOSSIP_SWARM_SMALL_MAX && (event->place != NULL || is_reader))
        planner_series_note_miss(planner, event);
    else if (event->place != NULL)
        planner_tree_note_miss(planner, event);
}

struct planner *planner_new(struct gossip_swarm *swarm)
{
    struct planner *planner = calloc(1, sizeof *planner);

    if (planner != NULL)
        planner->swarm = swarm;
    return planner;
}

void planner_destroy(struct planner **planner)
{
    if (*planner == NULL)
        return;

    planner_series_close(*planner);
    planner_tree_close(*planner);
    free(*planner);
    *planner = NULL;
}

void planner_check_invariants(const struct planner *planner)
{
    assert(planner->series.n <= PLANNER_SCOPES_MAX);
    assert(planner->trees.n <= PLANNER_SCOPES_MAX);

    planner_series_check_invariants(planner);
    planner_tree_check_invariants(planner);
}
