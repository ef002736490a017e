/* The sidecars of an ageing run. Each goes through the stages below, in their order, unless it is killed. Its disk is
 * wiped afterwards, and another sidecar gets its address.
 *
 * A sidecar writes the checkpoint runs/NUMBER and removes old ones, so a volume keeps its size while its paths change. */
#include "age/inside.h"

#include "replica/error.h"
#include "replica/merkle.h"
#include "sim/lean.h"
#include "sim/purge.h"
#include "world/inside.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ARRIVAL_MS_MAX   2000
#define LINGER_MS_MAX    1500
#define KILL_MS_MAX      100 /* after the start of a stage; a commit takes about as long */
#define POLL_MS          50
#define GROUP_MS         5000 /* A group waits so long for a rank that was killed. */
#define GROUP_SIZE_MAX   3
#define CHECKPOINTS_KEPT 60 /* of both volumes together */
#define REMOVALS_MAX     4  /* by one sidecar */
#define PURGE_EVERY      50 /* sidecars */
#define KEY_STAGE_EVERY  40 /* sidecars; a rotation has three stages */
#define REVOKE_EVERY     4  /* killed sidecars */
#define SECRET_BYTES     2000
#define DIRECTORY        "runs"
#define PATH_SIZE        32

enum stage { VACANT, JOINING, OPENING, READING, WRITING, COMMITTING, LINGERING, LEAVING };

struct sidecar {
    size_t node, volume;
    uint64_t number, job; /* A job has the number of its first sidecar. */
    enum stage stage;
    enum stage fatal_stage;  /* It is killed soon after it has begun this one. VACANT: it is not killed. */
    uint64_t kill_ms;        /* UINT64_MAX: not known yet */
    uint64_t until_ms;       /* of LINGERING */
    struct world_call *call; /* It ends the stage. NULL: the stage has none. */
    struct replica_id view;
    bool moves_tag; /* instead of writing a checkpoint */
    char group_name[PATH_SIZE];
    struct gossip_group_call group; /* size 0: it commits alone */
};

struct fleet {
    struct age *age;
    struct world *world;
    struct gossip_random random;
    struct sidecar sidecars[AGE_SLOTS];
    uint64_t arrival_ms;
};

static uint64_t roll(struct fleet *fleet, uint64_t bound)
{
    return gossip_random_below(&fleet->random, bound);
}

/* Returned to the caller. */
static uint8_t *draw_bytes(struct fleet *fleet, size_t n)
{
    uint8_t *bytes = malloc(n + sizeof(uint64_t));
    if (bytes == NULL)
        abort();
    for (size_t i = 0; i < n; i += sizeof(uint64_t))
        replica_u64_encode(gossip_random_next(&fleet->random), bytes + i);
    return bytes;
}

/* Work */

/* What a sidecar finds among the checkpoints. */
struct listing {
    uint64_t oldest_kept;
    char old[REMOVALS_MAX][PATH_SIZE];
    size_t old_n;
    bool prefers_large;
    struct replica_content_id content; /* to be read; length 0: none */
};

static int note_checkpoint(void *context, struct replica_path name, const struct replica_version *version)
{
    struct listing *listing = context;
    const struct replica_blob *blob = &version->entry.blob;
    char path[PATH_SIZE];
    snprintf(path, sizeof path, DIRECTORY "/%.*s", (int)name.size, name.text);
    if (strtoull(path + sizeof DIRECTORY, NULL, 10) < listing->oldest_kept) {
        if (listing->old_n < REMOVALS_MAX)
            memcpy(listing->old[listing->old_n++], path, sizeof path);
    } else if (blob->kind == REPLICA_BLOB_CONTENT &&
               (!listing->prefers_large || blob->content.length > listing->content.length)) {
        listing->content = blob->content;
    }
    return 0;
}

static struct listing list_checkpoints(struct fleet *fleet, const struct sidecar *sidecar)
{
    struct listing listing = {.oldest_kept =
                                  sidecar->number > CHECKPOINTS_KEPT ? sidecar->number - CHECKPOINTS_KEPT : 0,
                              .prefers_large = roll(fleet, 4) == 0};
    bool more;
    (void)replica_view_list(world_view_find(fleet->world, sidecar->node, &sidecar->view),
                            (struct replica_path){DIRECTORY, strlen(DIRECTORY)}, (struct replica_path){"", 0},
                            SIZE_MAX, &(size_t){0}, &more, note_checkpoint, &listing);
    return listing;
}

static struct world_call *follow_and_read(struct fleet *fleet, const struct sidecar *sidecar)
{
    const struct replica_id *volume = &fleet->age->volumes[sidecar->volume];
    const struct listing listing = list_checkpoints(fleet, sidecar);
    (void)world_call_request(fleet->world, sidecar->node,
                             &(struct gossip_peer_request){.kind = GOSSIP_PEER_FOLLOW, .volume = *volume});
    if (listing.content.length == 0)
        return NULL;
    return world_range_read_start(fleet->world, sidecar->node, volume, &listing.content,
                                  (struct replica_range){0, replica_merkle_chunks(listing.content.length)});
}

/* A file is inline, is carried by its delta, is fetched or uploaded, or has several chunks. */
static size_t draw_size(struct fleet *fleet)
{
    const uint64_t percent = roll(fleet, 100);
    return (percent < 20   ? 1
            : percent < 70 ? 1024
            : percent < 96 ? GOSSIP_CARRIED_MAX + 1
                           : REPLICA_CHUNK_SIZE + 1) +
           (size_t)roll(fleet, REPLICA_INLINE_MAX);
}

static struct world_call *rotate_checkpoints(struct fleet *fleet, const struct sidecar *sidecar)
{
    const struct listing listing = list_checkpoints(fleet, sidecar);
    const size_t n = draw_size(fleet);
    uint8_t *bytes = draw_bytes(fleet, n);
    char path[PATH_SIZE];
    /* Two ranks must not change the same path. */
    for (size_t i = 0; i < listing.old_n && sidecar->group.rank == 0; i++)
        (void)world_edit_remove_start(fleet->world, sidecar->node, &sidecar->view, listing.old[i]);
    snprintf(path, sizeof path, DIRECTORY "/%08" PRIu64, sidecar->number);
    struct world_call *call =
        world_edit_put_start(fleet->world, sidecar->node, &sidecar->view, path, bytes, n);
    free(bytes);
    return call;
}

static struct world_call *publish(struct fleet *fleet, const struct sidecar *sidecar)
{
    if (sidecar->moves_tag)
        return world_tag_start(fleet->world, sidecar->node, &sidecar->view,
                               roll(fleet, 2) == 0 ? "staging" : "production", REPLICA_TAG_MOVE,
                               sidecar->number + 1);
    if (sidecar->group.size > 0)
        return world_view_group_commit_start(fleet->world, sidecar->node, &sidecar->view, &sidecar->group,
                                             GROUP_MS);
    return world_view_commit_start(fleet->world, sidecar->node, &sidecar->view);
}

/* An operator writes a secret on a voter, and purges it. */
static void purge_secret(struct fleet *fleet, const struct replica_id *volume)
{
    struct world *world = fleet->world;
    const size_t voter = (size_t)roll(fleet, AGE_VOTERS);
    uint8_t *bytes = draw_bytes(fleet, SECRET_BYTES);
    struct gossip_peer_request closing = {.kind = GOSSIP_PEER_VIEW_CLOSE};
    struct world_call *purge = NULL;
    if (world_view_open(world, voter, volume, &closing.view) == 0 &&
        world_edit_put(world, voter, &closing.view, WORLD_SECRET, bytes, SECRET_BYTES) == 0 &&
        world_view_commit(world, voter, &closing.view) == 0 &&
        world_view_reload(world, voter, &closing.view) == 0)
        purge = world_purge_start(world, voter, &closing.view, WORLD_SECRET);
    if (purge == NULL || world_call_wait(world, purge) != 0 ||
        world_call_wait(world, world_call_request(world, voter, &closing)) != 0)
        world_fail(world, "voter %zu cannot write and purge a secret", voter);
    fleet->age->result->purges++;
    free(bytes);
}

/* Stages */

static bool is_stage_over(const struct fleet *fleet, const struct sidecar *sidecar)
{
    if (sidecar->stage == JOINING)
        return gossip_control_volume(gossip_peer_control(world_peer(fleet->world, sidecar->node)),
                                     &fleet->age->volumes[sidecar->volume]) != NULL;
    if (sidecar->stage == LINGERING)
        return world_now(fleet->world) >= sidecar->until_ms;
    if (sidecar->stage == LEAVING)
        return !world_node_is_up(fleet->world, sidecar->node);
    return sidecar->stage != VACANT &&
           (sidecar->call == NULL || world_call_code(sidecar->call) != WORLD_PENDING);
}

/* The deaths of others must not fail a sidecar, unless it is in their group. */
static void end_stage(struct fleet *fleet, struct sidecar *sidecar)
{
    struct age_result *result = fleet->age->result;
    const int code = sidecar->call == NULL ? 0 : world_call_code(sidecar->call);
    if (sidecar->stage == COMMITTING && sidecar->group.size > 0)
        result->group_commits += code == 0 && sidecar->group.rank == 0;
    else if (code != 0)
        world_fail(fleet->world, "node %zu: call %" PRIu64 " of a live sidecar fails: %s", sidecar->node,
                   world_call_token(sidecar->call), replica_error_text(code));
    else if (sidecar->stage == COMMITTING && sidecar->call != NULL)
        ++*(sidecar->moves_tag ? &result->tags : &result->commits);
    else if (sidecar->stage == OPENING)
        sidecar->view = world_view_opened(sidecar->call);
    sidecar->call = NULL;
}

static void begin_stage(struct fleet *fleet, struct sidecar *sidecar, enum stage stage)
{
    struct world *world = fleet->world;
    sidecar->stage = stage;
    if (stage == sidecar->fatal_stage)
        sidecar->kill_ms = world_now(world) + roll(fleet, KILL_MS_MAX);
    switch (stage) {
    case VACANT:
        sidecar->kill_ms = UINT64_MAX;
        world_disk_wipe(world, sidecar->node);
        break;
    case JOINING:
        keys_boot(fleet->age, sidecar->node);
        break;
    case OPENING:
        sidecar->call = world_view_open_start(world, sidecar->node, &fleet->age->volumes[sidecar->volume]);
        if (sidecar->moves_tag)
            (void)world_lean_want_trees(world, sidecar->node, &fleet->age->volumes[sidecar->volume]);
        break;
    case READING:
        sidecar->call = follow_and_read(fleet, sidecar);
        break;
    case WRITING:
        sidecar->call = sidecar->moves_tag ? NULL : rotate_checkpoints(fleet, sidecar);
        break;
    case COMMITTING:
        sidecar->call = publish(fleet, sidecar);
        break;
    case LINGERING:
        sidecar->until_ms = world_now(world) + KILL_MS_MAX + roll(fleet, LINGER_MS_MAX);
        break;
    case LEAVING:
        world_node_leave(world, sidecar->node);
        break;
    }
}

static void advance_sidecar(struct fleet *fleet, struct sidecar *sidecar)
{
    if (world_now(fleet->world) >= sidecar->kill_ms) {
        world_node_crash(fleet->world, sidecar->node, false);
        if (++fleet->age->result->killed % REVOKE_EVERY == 0)
            keys_revoke(fleet->age, (size_t)roll(fleet, AGE_VOTERS));
        begin_stage(fleet, sidecar, VACANT);
    }
    while (is_stage_over(fleet, sidecar) && world_failure(fleet->world) == NULL) {
        end_stage(fleet, sidecar);
        if (world_failure(fleet->world) == NULL)
            begin_stage(fleet, sidecar, sidecar->stage == LEAVING ? VACANT : sidecar->stage + 1);
    }
}

/* Arrivals */

/* Every other sidecar has a credential for its volume only, so the voters challenge its commits. */
static void give_credential(struct fleet *fleet, const struct sidecar *sidecar)
{
    const char *name = AGE_VOLUME_NAMES[sidecar->volume];
    struct gossip_principal principal = {.role = GOSSIP_ROLE_CACHE, .every_volume = sidecar->number % 2 == 0};
    struct replica_hash hash;
    replica_merkle_hash_bytes(name, strlen(name), &hash);
    memcpy(principal.volumes[0].volume_name_hash.bytes, hash.bytes, REPLICA_ID_SIZE);
    principal.volumes_n = principal.every_volume ? 0 : 1;
    if (!principal.every_volume)
        principal.tenant = keys_derive(fleet->age, sidecar->job);
    world_set_principal(fleet->world, sidecar->node, &principal);
}

static void renew_credential(void *context, size_t node)
{
    struct fleet *fleet = context;
    if (node >= AGE_VOTERS)
        give_credential(fleet, &fleet->sidecars[node - AGE_VOTERS]);
    gossip_peer_set_principal(world_peer(fleet->world, node), &node_at(fleet->world, node)->principal);
}

static size_t count_vacant(const struct fleet *fleet)
{
    size_t n = 0;
    for (size_t i = 0; i < AGE_SLOTS; i++)
        n += fleet->sidecars[i].stage == VACANT;
    return n;
}

/* Starts one sidecar, or the ranks of a group. */
static void start_job(struct fleet *fleet, uint64_t size)
{
    /* A death during a commit leaves most behind. */
    static const enum stage fatal_stages[] = {JOINING,    OPENING,    READING,  COMMITTING,
                                              COMMITTING, COMMITTING, LINGERING};
    const size_t volume = (size_t)roll(fleet, AGE_VOLUMES);
    const uint64_t first = fleet->age->sidecars;
    for (size_t slot = (size_t)roll(fleet, AGE_SLOTS); fleet->age->sidecars < first + size;
         slot = (slot + 1) % AGE_SLOTS) {
        struct sidecar *sidecar = &fleet->sidecars[slot];
        if (sidecar->stage != VACANT)
            continue;
        *sidecar = (struct sidecar){.node = AGE_VOTERS + slot,
                                    .volume = volume,
                                    .number = fleet->age->sidecars++,
                                    .job = first,
                                    .kill_ms = UINT64_MAX,
                                    .moves_tag = size == 1 && roll(fleet, 10) == 0};
        if (roll(fleet, 3) == 0)
            sidecar->fatal_stage = fatal_stages[roll(fleet, sizeof fatal_stages / sizeof fatal_stages[0])];
        snprintf(sidecar->group_name, sizeof sidecar->group_name, "job-%" PRIu64, first);
        if (size > 1)
            sidecar->group = (struct gossip_group_call){sidecar->group_name, (uint32_t)size,
                                                        (uint32_t)(sidecar->number - first)};
        give_credential(fleet, sidecar);
        begin_stage(fleet, sidecar, JOINING);
    }
}

static void admit_arrivals(struct fleet *fleet, uint64_t end)
{
    const uint64_t purges = fleet->age->result->purges, left = end - fleet->age->sidecars;
    if (left == 0 || world_now(fleet->world) < fleet->arrival_ms || count_vacant(fleet) < GROUP_SIZE_MAX)
        return;
    const uint64_t size = roll(fleet, 5) == 0 ? 2 + roll(fleet, GROUP_SIZE_MAX - 1) : 1;
    start_job(fleet, size < left ? size : left);
    fleet->arrival_ms = world_now(fleet->world) + roll(fleet, ARRIVAL_MS_MAX);
    if (fleet->age->sidecars / PURGE_EVERY > purges)
        purge_secret(fleet, &fleet->age->volumes[purges % AGE_VOLUMES]);
    if (fleet->age->sidecars / KEY_STAGE_EVERY > fleet->age->issued.stage)
        keys_advance(fleet->age, renew_credential, fleet);
}

static bool has_answer(void *context)
{
    const struct fleet *fleet = context;
    for (size_t i = 0; i < AGE_SLOTS; i++) {
        const struct sidecar *sidecar = &fleet->sidecars[i];
        if (sidecar->stage != VACANT && sidecar->call != NULL &&
            world_call_code(sidecar->call) != WORLD_PENDING)
            return true;
    }
    return false;
}

void fleet_run(struct age *age, uint64_t sidecars)
{
    struct fleet fleet = {.age = age, .world = age->world};
    const uint64_t end = age->sidecars + sidecars;
    gossip_random_init(&fleet.random, world_seed(age->world) + age->sidecars, 0);
    for (size_t i = 0; i < AGE_SLOTS; i++)
        fleet.sidecars[i].kill_ms = UINT64_MAX;
    while ((age->sidecars < end || count_vacant(&fleet) < AGE_SLOTS) && world_failure(age->world) == NULL) {
        admit_arrivals(&fleet, end);
        uint64_t until_ms = world_now(age->world) + POLL_MS;
        for (size_t i = 0; i < AGE_SLOTS; i++) {
            advance_sidecar(&fleet, &fleet.sidecars[i]);
            if (fleet.sidecars[i].kill_ms < until_ms)
                until_ms = fleet.sidecars[i].kill_ms;
        }
        (void)world_run_until(age->world, has_answer, &fleet, until_ms - world_now(age->world));
    }
}
