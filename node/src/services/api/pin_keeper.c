/* This node's own pins of a volume share one keeper. Each pin of a pool has a keeper for itself, so a pin that does not fit
 * holds up no other one. Whenever the volume has changed, a keeper makes a *check*: a call of volume.warm, which finds the
 * missing files and fetches them.
 *
 *   resting ──the volume has changed, or long after──▶ checking ──the call's end──▶ resting
 *
 * How long it rests follows from how long the last check searched the volume, and from how often checks failed: neither a
 * large volume nor one that cannot be fetched now may keep the loop busy.
 *
 * A deploy relies on the state READY, so it must never be that of an outdated version. Each `pin --pool` changes the volume's
 * record, even if the pin exists. A pool's keeper then asks a majority of the voters before it is ready again. */
#include "services/api/pin_keeper.h"

#include "gossip/cache.h"
#include "platform/process/log.h"
#include "replica/list.h"
#include "replica/number.h"
#include "replica/pin_path.h"
#include "services/api/api_internal.h"
#include "services/api/fs.h"
#include "services/api/methods.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* After so long a check is due though nothing has changed: the disk may have lost something. */
#define CHECK_AGAIN_MS 600000
/* A keeper rests REST_MS and REST_SHARE times what its last search took, so that searches take at most a
 * tenth of the loop's time. Waiting for bytes costs the loop nothing, and does not count. */
#define REST_MS    1000
#define REST_SHARE 10
/* After a check that failed it rests FAILED_MS longer, and twice as long after each further one, up to
 * FAILED_TIMES in a row. */
#define FAILED_MS    10000
#define FAILED_TIMES 3
#define ANY_SEQ      UINT64_MAX

struct api_pin_keeper {
    struct node_api *api;
    uint64_t serial; /* the token of its calls */
    struct replica_id volume;
    bool is_of_pool;
    struct api_path path; /* of a pool's pin */
    struct replica_link link;

    /* What its progress is valid for */
    struct gossip_pool_progress progress;
    uint64_t index;         /* of the volume's record */
    struct replica_id tree; /* of a pool's tag; otherwise zero */
    uint64_t yields;        /* pool_yields of struct gossip_cache_status */
    uint64_t kept_seq; /* all was here as of that place in the volume's order; ANY_SEQ: it is not known */

    /* The next check, or the running one */
    bool is_checking;
    bool needs_quorum;
    bool
        has_yielded; /* Missing data was evicted for a program, and must not displace that program's data at once. */
    bool is_outdated; /* The result of the running check will not count. */
    uint64_t seq;
    uint64_t began_ms, again_ms;
    uint64_t searched_ms; /* when the check knew what is missing; 0: not yet */
    unsigned failed;      /* times in a row */
};

static const struct replica_path NO_PATH = {"", 0};

static const struct gossip_peer *peer_of(const struct node_api *api)
{
    return node_get_peer(api->node);
}

static bool keeps(const struct api_pin_keeper *keeper, const struct gossip_pin *pin)
{
    const struct replica_path path = keeper->path.path;

    if (keeper->is_of_pool != pin->is_of_pool || !replica_id_equal(&keeper->volume, &pin->volume))
        return false;
    return !pin->is_of_pool ||
           replica_bytes_compare(path.text, path.size, pin->path.text, pin->path.size) == 0;
}

static struct api_pin_keeper *find_keeper(const struct node_api *api, const struct gossip_pin *pin)
{
    REPLICA_LIST_EACH (struct api_pin_keeper, keeper, &api->keepers, link)
        if (keeps(keeper, pin))
            return keeper;
    return NULL;
}

static struct api_pin_keeper *find_own_keeper(const struct node_api *api, const struct replica_id *volume)
{
    return find_keeper(api, &(struct gossip_pin){.volume = *volume, .path = NO_PATH});
}

static struct api_pin_keeper *find_serial(const struct node_api *api, uint64_t serial)
{
    REPLICA_LIST_EACH (struct api_pin_keeper, keeper, &api->keepers, link)
        if (keeper->serial == serial)
            return keeper;
    return NULL;
}

/* Whether the peer has any of the pins that this keeper has, or would have. */
static bool has_pins(const struct api_pin_keeper *keeper)
{
    const struct gossip_peer *peer = peer_of(keeper->api);

    for (size_t i = 0; i < gossip_peer_pins(peer); i++) {
        const struct gossip_pin pin = gossip_peer_pin_at(peer, i);
        if (keeps(keeper, &pin))
            return true;
    }
    return false;
}

/* The tree that the tag of a pool's pin names now. Zero for any other keeper, and if this node does not know the tag. */
static struct replica_id find_tree(const struct api_pin_keeper *keeper)
{
    const struct replica_volume *replica = gossip_peer_volume(peer_of(keeper->api), &keeper->volume);
    const struct replica_pin_path pin = replica_pin_path_split(keeper->path.path);
    struct replica_id tree = {0};

    if (replica != NULL && pin.version[0] != '\0')
        (void)replica_tag_find(replica_volume_map(replica), UINT64_MAX, pin.version, &tree);
    return tree;
}

static bool has_tag_moved(const struct api_pin_keeper *keeper)
{
    const struct replica_id tree = find_tree(keeper);

    return !replica_id_equal(&tree, &keeper->tree);
}

static bool may_have_yielded(const struct api_pin_keeper *keeper)
{
    return keeper->is_of_pool && keeper->yields != gossip_cache_status(peer_of(keeper->api)).pool_yields;
}

static void set_state(struct api_pin_keeper *keeper, enum gossip_pool_state state, const char *problem)
{
    assert((problem[0] != '\0') == (state >= GOSSIP_POOL_STALLED));

    keeper->progress.state = state;
    snprintf(keeper->progress.problem, sizeof keeper->progress.problem, "%s", problem);
}

/* Checks */

static void end_check(struct api_pin_keeper *keeper)
{
    const uint64_t now_ms = node_now_ms();
    uint64_t rest_ms =
        REST_SHARE * ((keeper->searched_ms > 0 ? keeper->searched_ms : now_ms) - keeper->began_ms);

    assert(keeper->is_checking);

    keeper->is_checking = false;
    if (keeper->is_outdated)
        return;

    if (keeper->kept_seq != ANY_SEQ)
        keeper->failed = 0;
    else if (keeper->failed < FAILED_TIMES)
        keeper->failed++;
    if (keeper->failed > 0)
        rest_ms += (uint64_t)FAILED_MS << (keeper->failed - 1);
    keeper->again_ms = now_ms + REST_MS + (rest_ms < CHECK_AGAIN_MS ? rest_ms : CHECK_AGAIN_MS);
}

/* A check that succeeds has no answer, so this is always a failure. */
static void on_failure(struct node_api *api, uint64_t serial, const struct api_outcome *outcome)
{
    struct api_pin_keeper *keeper = find_serial(api, serial);

    assert(outcome->code != 0);

    node_log(NODE_LOG_WARNING, "call_failed", "method=volume.warm error=%s text=\"%s\"",
             replica_error_symbol(outcome->code), outcome->text);
    if (keeper == NULL || !keeper->is_checking)
        return;

    /* api_pin_keeper_set_full has given a text for lack of space. */
    const bool is_explained =
        outcome->code == REPLICA_E_NOSPACE && keeper->progress.state == GOSSIP_POOL_FULL;
    if (!keeper->is_outdated && !is_explained)
        set_state(keeper, outcome->code == REPLICA_E_DENIED ? GOSSIP_POOL_REFUSED : GOSSIP_POOL_STALLED,
                  outcome->text);
    end_check(keeper);
}

struct api_pin_keeper *api_pin_keeper_of(const struct api_call *call)
{
    return call->tell_outcome == on_failure ? find_serial(call->api, call->outcome_token) : NULL;
}

static void begin_check(struct api_pin_keeper *keeper, const struct gossip_volume *volume)
{
    const struct replica_pin_path pin = replica_pin_path_split(keeper->path.path);
    char name[VERSION_WORD_MAX + 1];
    struct api_pack params = {0};

    assert(!keeper->is_checking);

    /* With the tag in its name, the call gets the tag's metadata, and fails if there is no such tag. */
    snprintf(name, sizeof name, "%s%s%s", volume->name, pin.version[0] != '\0' ? "@" : "", pin.version);
    api_pack_map(&params, NULL);
    api_pack_cstr(&params, "name", name);
    api_pack_bool(&params, "local", !keeper->needs_quorum);
    api_pack_end(&params);

    keeper->is_checking = true;
    keeper->is_outdated = false;
    keeper->began_ms = node_now_ms();
    keeper->searched_ms = 0;
    keeper->kept_seq = keeper->seq = ANY_SEQ;
    if (api_call_make_awaited(keeper->api, "volume.warm", &params.bytes, on_failure, keeper->serial) != 0)
        end_check(keeper);
}

/* The data that has arrived stays. */
static void cancel_check(struct api_pin_keeper *keeper)
{
    REPLICA_LIST_EACH (struct api_call, call, &keeper->api->calls, link)
        if (call->tell_outcome == on_failure && call->outcome_token == keeper->serial && !call->answered)
            api_call_end(call); /* it is freed later */
    keeper->is_checking = false;
}

/* Forgets the last result. The next check begins as soon as the running one has ended. */
static void start_over(struct api_pin_keeper *keeper)
{
    set_state(keeper, GOSSIP_POOL_FETCHING, "");
    keeper->is_outdated = keeper->is_checking;
    keeper->has_yielded = false;
    keeper->kept_seq = ANY_SEQ;
    keeper->failed = 0;
    keeper->again_ms = 0;
}

/* A program has needed the space of the pools' pins, so a fetch must give up what it has reserved. */
static void yield_space(struct api_pin_keeper *keeper)
{
    const bool was_checking = keeper->is_checking;

    cancel_check(keeper);
    keeper->yields = gossip_cache_status(peer_of(keeper->api)).pool_yields;

    if (keeper->progress.state <= GOSSIP_POOL_FETCHING) {
        /* Only a search shows whether it was this pin that lost data. */
        set_state(keeper, GOSSIP_POOL_FETCHING, "");
        keeper->has_yielded = true;
        keeper->kept_seq = ANY_SEQ;
    } else if (was_checking) {
        keeper->again_ms = node_now_ms() + FAILED_MS;
    }
}

/* Discards the result of a pool's keeper once it no longer holds: after `pin --pool`, a move of the tag, or an eviction. The
 * caller then updates keeper->index, and begins the next check. */
static void follow_pool_pin(struct api_pin_keeper *keeper, const struct gossip_volume *volume)
{
    /* A check that is still waiting for the metadata will find the tag where it is then. */
    const bool awaits_metadata = keeper->is_checking && keeper->seq == ANY_SEQ;
    /* Any change of the record counts, because a repeated `pin --pool` changes nothing but the index. */
    const bool is_pinned_again = volume->index != keeper->index;

    if (is_pinned_again || (!awaits_metadata && has_tag_moved(keeper))) {
        /* The files that it may be fetching need not be pinned any more. */
        cancel_check(keeper);
        start_over(keeper);

        /* The command may follow a move of the tag that this node has not heard of. */
        keeper->needs_quorum = keeper->needs_quorum || is_pinned_again;

        /* The next check searches all files, so it covers the moves and evictions until now. */
        keeper->tree = find_tree(keeper);
        keeper->yields = gossip_cache_status(peer_of(keeper->api)).pool_yields;
    } else if (may_have_yielded(keeper) && !keeper->has_yielded) {
        /* With has_yielded, a search is due already. Cancelling it for each further eviction could keep it from ever ending. */
        yield_space(keeper);
    }
}

static void look_after(struct api_pin_keeper *keeper)
{
    const struct gossip_peer *peer = peer_of(keeper->api);
    const struct replica_volume *replica = gossip_peer_volume(peer, &keeper->volume);
    const struct gossip_volume *volume = gossip_control_volume(gossip_peer_control(peer), &keeper->volume);
    const uint64_t now_ms = node_now_ms();

    if (volume == NULL)
        return;
    if (keeper->is_of_pool)
        follow_pool_pin(keeper, volume);
    else if (keeper->is_checking)
        return;

    if (volume->index != keeper->index) { /* perhaps deleted for a moment, in which its contents could go */
        keeper->index = volume->index;
        keeper->kept_seq = ANY_SEQ;
    }
    if (keeper->is_checking || volume->deleted || now_ms < keeper->again_ms)
        return;

    /* A pool's pin may be this node's first use of the volume. */
    const bool has_changed = replica == NULL ? keeper->is_of_pool || keeper->needs_quorum
                                             : replica_volume_state(replica)->applied_seq != keeper->kept_seq;
    if (has_changed || (replica != NULL && now_ms >= keeper->again_ms + CHECK_AGAIN_MS))
        begin_check(keeper, volume);
}

/* What a check reports */

bool api_pin_keeper_is_of_pool(const struct api_pin_keeper *keeper)
{
    return keeper->is_of_pool;
}

int api_pin_keeper_select(const struct api_call *call, struct api_selection *ret_selection)
{
    struct api_pin_keeper *keeper = api_pin_keeper_of(call);

    assert(keeper != NULL);

    keeper->seq = replica_volume_state(api_call_replica(call))->applied_seq;
    if (!keeper->is_outdated)
        keeper->needs_quorum = false;
    if (!keeper->is_of_pool)
        return api_selection_of_pins(call, &keeper->volume, ret_selection);

    /* This call may have brought the move of the tag, which follow_pool_pin then does not see. */
    if (has_tag_moved(keeper) && keeper->progress.state == GOSSIP_POOL_READY)
        set_state(keeper, GOSSIP_POOL_FETCHING, "");
    keeper->tree = find_tree(keeper);
    return api_selection_of(&keeper->volume, keeper->path.path, ret_selection);
}

bool api_pin_keeper_searched(struct api_call *call, uint64_t bytes, uint64_t missing)
{
    static const char YIELDED[] = "writes or open files have needed the space of the pinned data";
    struct api_pin_keeper *keeper = api_pin_keeper_of(call);
    const bool has_yielded = keeper->has_yielded;

    keeper->searched_ms = node_now_ms();
    keeper->has_yielded = false;
    keeper->progress.bytes = bytes;
    keeper->progress.present = bytes - replica_min(missing, bytes);
    if (missing == 0)
        return true;

    if (has_yielded) {
        api_pin_keeper_set_full(keeper, YIELDED);
        api_call_fail(call, REPLICA_E_NOSPACE, "%s: %s", call->volume_name, YIELDED);
        return false;
    }

    /* A keeper that has failed keeps that state until data arrives, so that it does not flap with each retry. */
    if (keeper->progress.state == GOSSIP_POOL_READY)
        set_state(keeper, GOSSIP_POOL_FETCHING, "");
    return true;
}

void api_pin_keeper_fetched(struct api_pin_keeper *keeper, uint64_t missing)
{
    const uint64_t present = keeper->progress.bytes - replica_min(missing, keeper->progress.bytes);

    if (present <= keeper->progress.present)
        return;

    keeper->progress.present = present;
    set_state(keeper, GOSSIP_POOL_FETCHING, "");
}

void api_pin_keeper_found_all(struct api_pin_keeper *keeper)
{
    keeper->progress.present = keeper->progress.bytes;
    if (!keeper->is_outdated) {
        keeper->kept_seq = keeper->seq;
        set_state(keeper, GOSSIP_POOL_READY, "");
    }
    end_check(keeper);
}

void api_pin_keeper_set_full(struct api_pin_keeper *keeper, const char *text)
{
    if (!keeper->is_outdated)
        set_state(keeper, GOSSIP_POOL_FULL, text);
}

/* The set of keepers */

/* Without memory, the next look makes the keeper. */
static void add_keepers(struct node_api *api)
{
    const struct gossip_peer *peer = peer_of(api);

    for (size_t i = 0; i < gossip_peer_pins(peer); i++) {
        const struct gossip_pin pin = gossip_peer_pin_at(peer, i);
        const struct replica_path path = pin.is_of_pool ? pin.path : NO_PATH;

        if (find_keeper(api, &pin) != NULL)
            continue;
        struct api_pin_keeper *keeper = malloc(sizeof *keeper);
        if (keeper == NULL)
            return;

        *keeper = (struct api_pin_keeper){.api = api,
                                          .serial = ++api->keepers_made,
                                          .volume = pin.volume,
                                          .is_of_pool = pin.is_of_pool,
                                          .progress.state = GOSSIP_POOL_FETCHING,
                                          .kept_seq = ANY_SEQ};
        api_fs_path_set(&keeper->path, path.text, path.size);
        replica_list_prepend(&api->keepers, &keeper->link);
    }
}

void api_pin_keeper_look(struct node_api *api)
{
    add_keepers(api);

    REPLICA_LIST_EACH (struct api_pin_keeper, keeper, &api->keepers, link) {
        if (has_pins(keeper)) {
            look_after(keeper);
        } else {
            cancel_check(keeper);
            replica_list_remove(&api->keepers, &keeper->link);
            free(keeper);
        }
    }
}

void api_pin_keeper_pinned(struct node_api *api, const struct replica_id *volume)
{
    add_keepers(api);

    struct api_pin_keeper *keeper = find_own_keeper(api, volume);
    if (keeper == NULL)
        return;

    start_over(keeper);
    if (has_pins(keeper))
        look_after(keeper);
}

void api_pin_keeper_unpinned(struct node_api *api, const struct replica_id *volume)
{
    struct api_pin_keeper *keeper = find_own_keeper(api, volume);

    if (keeper != NULL)
        cancel_check(keeper);
    api_pin_keeper_pinned(api, volume);
}

void api_pin_keeper_renew(struct node_api *api)
{
    add_keepers(api);

    REPLICA_LIST_EACH (struct api_pin_keeper, keeper, &api->keepers, link) {
        start_over(keeper);
        keeper->needs_quorum = true;
    }
    api_pin_keeper_look(api);
}

void api_pin_keeper_close(struct node_api *api)
{
    REPLICA_LIST_EACH (struct api_pin_keeper, keeper, &api->keepers, link) {
        replica_list_remove(&api->keepers, &keeper->link);
        free(keeper);
    }
}

/* Progress */

static void add_progress(const struct gossip_pool_progress *progress, struct gossip_pool_progress *total)
{
    total->bytes += progress->bytes;
    total->present += progress->present;

    if (progress->state > total->state) {
        total->state = progress->state;
        memcpy(total->problem, progress->problem, sizeof total->problem);
    }
}

static bool is_pinned(const struct gossip_peer *peer, const struct gossip_pin *wanted)
{
    for (size_t i = 0; i < gossip_peer_pins(peer); i++) {
        const struct gossip_pin pin = gossip_peer_pin_at(peer, i);

        if (pin.is_of_pool == wanted->is_of_pool && replica_id_equal(&pin.volume, &wanted->volume) &&
            replica_bytes_compare(pin.path.text, pin.path.size, wanted->path.text, wanted->path.size) == 0)
            return true;
    }
    return false;
}

static bool has_store_failed(const struct gossip_peer *peer)
{
    struct gossip_member_record self;

    gossip_member_self(gossip_peer_member(peer), &self);
    return self.store_state == GOSSIP_STORE_FAILED;
}

void api_pin_keeper_count_pool_pin(const struct node_api *api, const struct gossip_volume *volume,
                                   const struct gossip_pool_pin *pin, struct gossip_pool_progress *total)
{
    char text[REPLICA_PATH_MAX + 1];
    const struct gossip_pin local = {
        .volume = volume->id, .path = gossip_pool_pin_path(pin, text), .is_of_pool = true};
    const struct api_pin_keeper *keeper = find_keeper(api, &local);
    struct gossip_pool_progress progress = {.state = GOSSIP_POOL_FETCHING};

    /* A keeper notices changes only once a second, and its result must not outlast them until then. */
    if (!is_pinned(peer_of(api), &local)) {
        progress.state = GOSSIP_POOL_REFUSED;
        snprintf(progress.problem, sizeof progress.problem,
                 "its pools have more than %d pins; pin directories instead of single files",
                 GOSSIP_PINS_POOL_MAX);
    } else if (has_store_failed(peer_of(api))) {
        /* A failed store sheds the data of pools without telling the keepers (node_shed.c). They are made again when it reopens. */
        progress.state = GOSSIP_POOL_STALLED;
        snprintf(progress.problem, sizeof progress.problem,
                 "its store has failed; `remora status` on that node gives the reason");
    } else if (keeper != NULL && keeper->index == volume->index && !has_tag_moved(keeper)) {
        progress = keeper->progress;
        if (progress.state == GOSSIP_POOL_READY && may_have_yielded(keeper))
            progress.state = GOSSIP_POOL_FETCHING;
    }
    add_progress(&progress, total);
}

static void count_pools(const struct node_api *api, const struct gossip_volume *volume,
                        struct gossip_pool_progress *total)
{
    struct gossip_member_record self;
    struct gossip_pool_pin pin;

    gossip_member_self(gossip_peer_member(peer_of(api)), &self);
    for (size_t cursor = 0; gossip_pool_pins_next(&volume->pool_pins, &cursor, &pin);)
        if (gossip_pool_is_among(pin.pool, self.pools))
            api_pin_keeper_count_pool_pin(api, volume, &pin, total);
}

void api_pin_keeper_count_volume(const struct node_api *api, const struct gossip_volume *volume,
                                 struct gossip_pool_progress *total)
{
    const struct api_pin_keeper *own = find_own_keeper(api, &volume->id);

    if (own != NULL)
        add_progress(&own->progress, total);
    count_pools(api, volume, total);
}

const char *api_pin_keeper_state_name(enum gossip_pool_state state)
{
    static const char *const NAMES[GOSSIP_POOL_STATES] = {
        [GOSSIP_POOL_READY] = "ready",   [GOSSIP_POOL_FETCHING] = "fetching",
        [GOSSIP_POOL_BEHIND] = "behind", [GOSSIP_POOL_STALLED] = "stalled",
        [GOSSIP_POOL_FULL] = "full",     [GOSSIP_POOL_REFUSED] = "refused"};

    assert(state < GOSSIP_POOL_STATES);
    return NAMES[state];
}

const char *api_pin_keeper_problem(const struct node_api *api, const struct replica_id *volume)
{
    const struct api_pin_keeper *keeper = find_own_keeper(api, volume);

    if (keeper == NULL || keeper->progress.state != GOSSIP_POOL_FULL)
        return "";
    return keeper->progress.problem;
}

bool api_pin_keeper_is_unused(const struct node_api *api, const struct replica_view_options *view)
{
    const struct gossip_peer *peer = node_get_peer(api->node);
    if (!replica_pin_path_owns(view))
        return false;
    REPLICA_LIST_EACH (const struct api_call, call, &api->calls, link)
        if (call->method != NULL &&
            (call->method->run == api_volume_warm || call->method->run == api_volume_nodes) &&
            call->tell_outcome != on_failure)
            return false; /* It may be reading the view, or be about to pin it. */
    for (size_t i = 0; i < gossip_peer_pins(peer); i++) {
        const struct gossip_pin pin = gossip_peer_pin_at(peer, i);
        if (replica_id_equal(&pin.volume, &view->volume) &&
            strcmp(replica_pin_path_split(pin.path).version, view->version.text) == 0)
            return false;
    }
    return true;
}
