/* What programs may rely on in shared views: close-to-open visibility, one winner, and no closed data lost in silence. */
#include "plan/race.h"

#include "oracle/promises.h"

#include <stdlib.h>
#include <string.h>

/* Where files are looked up: in a view, or in the newest state of a replica. */
struct sight {
    struct run *run;
    const struct race *race;
    struct replica_view *view;
    const struct replica_volume *volume;
    bool is_damaged; /* The node has not come upon the damage yet, so nothing can be said. */
};

void race_check_read(const struct run *run, const struct replica_entry *entry,
                     struct replica_buffer *ret_bytes)
{
    const uint8_t *bytes = entry->blob.kind == REPLICA_BLOB_INLINE ? entry->blob.data
                           : entry->blob.kind == REPLICA_BLOB_CONTENT
                               ? oracle_written_as(run->world, &entry->blob.content)
                               : NULL;
    if (bytes != NULL && entry->size > 0 && replica_buffer_append(ret_bytes, bytes, (size_t)entry->size) != 0)
        abort();
}

/* ret_bytes may be NULL. */
static bool find(struct sight *sight, const char *name, size_t rank, struct replica_buffer *ret_bytes)
{
    const struct race_path text = race_path(sight->race, name, rank);
    const struct replica_path path = {text.text, strlen(text.text)};
    struct replica_version version = {0};
    const int rv = sight->view != NULL
                       ? replica_view_lookup(sight->view, path, &version)
                       : replica_map_lookup(replica_volume_map(sight->volume), path,
                                            replica_volume_state(sight->volume)->applied_seq, &version);
    if (rv == 0 && ret_bytes != NULL)
        race_check_read(sight->run, &version.entry, ret_bytes);
    sight->is_damaged = sight->is_damaged || rv == REPLICA_E_CORRUPT;
    replica_version_close(&version);
    return rv == 0;
}

/* Whether the file has the data of that rank. */
static bool has_data(struct sight *sight, const char *name, size_t rank)
{
    struct replica_buffer shown = {0}, written = race_data(sight->race, rank);
    const bool has = find(sight, name, rank, &shown) && shown.size == written.size &&
                     memcmp(shown.data, written.data, shown.size) == 0;
    replica_buffer_close(&shown);
    replica_buffer_close(&written);
    return has;
}

static void require(const struct sight *sight, bool holds, size_t rank, const char *violation)
{
    if (!holds && !sight->is_damaged)
        world_fail(sight->run->world, "race%zu, rank %zu on node %zu: %s", sight->race->step, rank,
                   sight->race->ranks[rank].node, violation);
}

/* While the race runs */

void race_check_directory(struct run *run, struct race *race, size_t rank, struct replica_view *view)
{
    struct sight sight = {.run = run, .race = race, .view = view};
    require(&sight, race->makers_n <= 1, rank, "mkdir has two winners");
    require(&sight, find(&sight, "", 0, NULL), rank, "mkdir has returned, and the directory is missing");
}

void race_check_visible(struct run *run, const struct race *race, size_t rank, struct replica_view *view)
{
    struct sight sight = {.run = run, .race = race, .view = view};
    for (size_t i = 0; i < race->ranks_n; i++) {
        if (race->ranks[rank].due >> i & 1)
            require(&sight, has_data(&sight, "/done#", i), rank, "a file that was closed is not visible");
        if (i != rank && !race->ranks[i].is_closing)
            require(&sight, !find(&sight, "/open#", i, NULL), i, "a file was published while it was open");
    }
    oracle_mark(run->world, WORLD_MARK_SHARED_VISIBLE);
}

/* At the end */

static bool may_have_won(const struct rank *rank)
{
    return rank->result == 0 || rank->result == WORLD_GONE || rank->result == REPLICA_E_INDETERMINATE;
}

static size_t count_results(const struct race *race, int code)
{
    size_t n = 0;
    for (size_t i = 0; i < race->ranks_n; i++)
        n += race->ranks[i].result == code;
    return n;
}

static void check_claims(struct sight *sight)
{
    const struct race *race = sight->race;
    const bool is_taken = find(sight, "/x", 0, NULL);
    bool has_owner = false;
    require(sight, count_results(race, 0) <= 1, 0, "a name has two winners");
    for (size_t i = 0; i < race->ranks_n; i++) {
        const struct rank *rank = &race->ranks[i];
        const bool is_ours = race->kind == PLAN_RACE_CREATE ? is_taken : has_data(sight, "/x", i);
        require(sight, rank->result != 0 || is_ours, i, "the winner does not have the name");
        require(sight, rank->result != REPLICA_E_EXISTS || is_taken, i, "a name that exists is missing");
        has_owner = has_owner || (is_ours && may_have_won(rank));
        if (rank->result == REPLICA_E_EXISTS)
            oracle_mark(sight->run->world, WORLD_MARK_SHARED_LOST);
    }
    require(sight, has_owner || !is_taken, 0, "a loser has the name");
}

static void check_renames(struct sight *sight)
{
    const struct race *race = sight->race;
    size_t names = find(sight, "/x", 0, NULL);
    for (size_t i = 0; i < race->ranks_n; i++) {
        const bool has_name = find(sight, "/own#", i, NULL);
        require(sight, has_name ? may_have_won(&race->ranks[i]) : race->ranks[i].result != 0, i,
                "the answer to a rename is not what has happened");
        names += has_name;
    }
    require(sight, names <= 1, 0, "two renames of one file have succeeded");
}

static void check_move(struct sight *sight)
{
    const struct race *race = sight->race;
    const bool has_moved = find(sight, "/x", 0, NULL);
    require(sight, has_moved ? may_have_won(&race->ranks[0]) : race->ranks[0].result != 0, 0,
            "the answer to the rename of a directory is not what has happened");
    for (size_t i = 1; i < race->ranks_n; i++) {
        const struct rank *rank = &race->ranks[i];
        const bool stays = rank->result == REPLICA_E_STALE || rank->is_late || !has_moved;
        if (rank->result == 0 || rank->result == REPLICA_E_STALE)
            require(sight, has_data(sight, stays ? "/tmp/own#" : "/x/own#", i), i,
                    "a closed file was left behind or lost");
        if (rank->result == REPLICA_E_STALE) {
            require(sight, has_moved, i, "a file is reported as stranded, and its directory has not moved");
            oracle_mark(sight->run->world, WORLD_MARK_SHARED_STRANDED);
        }
    }
}

static void check_appends(struct sight *sight)
{
    struct replica_buffer log = {0};
    (void)find(sight, "/x", 0, &log);
    for (size_t i = 0; i < sight->race->ranks_n; i++) {
        char line[RACE_LINE + 1];
        size_t n = 0;
        race_line(i, line);
        for (size_t at = 0; at + RACE_LINE <= log.size; at += RACE_LINE)
            n += memcmp(log.data + at, line, RACE_LINE) == 0;
        require(sight, n <= 1 && (n == 1 || sight->race->ranks[i].result != 0), i,
                "an appended line is lost or doubled");
    }
    replica_buffer_close(&log);
}

/* All ranks have written before any has closed, so each close but the first one overwrites. */
static void check_overwrites(struct sight *sight)
{
    const struct race *race = sight->race;
    size_t silent = 0;
    bool has_writer = false;
    for (size_t i = 0; i < race->ranks_n; i++) {
        silent += race->ranks[i].result == 0 && race->ranks[i].lost == 0;
        has_writer = has_writer || has_data(sight, "/x", i);
    }
    require(sight, silent <= 1, 0, "a closed file was overwritten in silence");
    require(sight, has_writer || count_results(race, 0) == 0, 0, "a file has none of its writers' data");
}

static const struct replica_volume *find_replica(const struct run *run, const struct race *race)
{
    const size_t index = oracle_index(run->world, &race->volume);
    for (size_t node = 0; index != SIZE_MAX && node < run->nodes; node++)
        if (world_node_is_up(run->world, node) && !oracle_is_deleted(run->world, node, &race->volume) &&
            oracle_is_voter(run->world, node, index))
            return oracle_replica(run->world, node, index);
    return NULL;
}

void race_check_end(struct run *run, const struct race *race)
{
    struct sight sight = {.run = run, .race = race, .volume = find_replica(run, race)};
    if (sight.volume == NULL)
        return;
    for (size_t i = 0; i < race->ranks_n; i++)
        require(&sight, !race->ranks[i].has_closed || has_data(&sight, "/done#", i), i,
                "a closed file is lost");
    if (race->kind <= PLAN_RACE_NOREPLACE)
        check_claims(&sight);
    else if (race->kind == PLAN_RACE_RENAME)
        check_renames(&sight);
    else if (race->kind == PLAN_RACE_CHMOD)
        require(&sight, race->ranks[0].result != 0 || has_data(&sight, "/x", 0), 0,
                "a chmod or a creation has erased closed data");
    else if (race->kind == PLAN_RACE_MOVE)
        check_move(&sight);
    else if (race->kind == PLAN_RACE_APPEND)
        check_appends(&sight);
    else
        check_overwrites(&sight);
}
