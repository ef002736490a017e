/* volume.unpin, volume.pins: ending pins, and what they keep. volume.pin is in volume_warm.c. */
#include "replica/pin_path.h"
#include "services/api/fs.h"
#include "services/api/pin_keeper.h"
#include "services/api/pool.h"
#include "services/api/selection.h"

#include <stdlib.h>
#include <string.h>

/* volume.unpin */

struct unpinning {
    struct api_path *paths;
    size_t n, at;
    uint64_t count;
    char name[VERSION_WORD_MAX + 1];
};

static void free_unpinning(void *state)
{
    free(((struct unpinning *)state)->paths);
    free(state);
}

/* It may be kept by the pin of a directory above. */
static void fail_not_pinned(struct api_call *call, const struct unpinning *unpinning)
{
    const struct replica_pin_path wanted = replica_pin_path_split(unpinning->paths[unpinning->at].path);
    const struct replica_path path = wanted.path;
    const struct gossip_peer *peer = api_peer(call);
    for (size_t i = 0; i < gossip_peer_pins(peer); i++) {
        const struct gossip_pin pin = gossip_peer_pin_at(peer, i);
        const struct replica_pin_path parts = replica_pin_path_split(pin.path);
        if (!pin.is_of_pool && replica_id_equal(&pin.volume, &call->volume_id) &&
            strcmp(parts.version, wanted.version) == 0 && replica_path_is_below(path, parts.path)) {
            api_call_fail(call, REPLICA_E_NOTFOUND, "/%.*s is pinned as a part of /%.*s: unpin that",
                          (int)path.size, path.text, (int)parts.path.size, parts.path.text);
            return;
        }
    }

    const struct gossip_volume *volume = api_call_volume(call);
    const bool has_pool_pins = volume != NULL && volume->pool_pins.size > 0;
    api_call_fail(call, REPLICA_E_NOTFOUND,
                  "nothing is pinned at /%.*s of \"%s\"%s; `remora pin` lists the pins", (int)path.size,
                  path.text, unpinning->name,
                  has_pool_pins ? " on this node alone, and the pin of a pool needs --pool" : "");
}

/* A pin has the abbreviation under which it was made. This replaces another abbreviation of the same commit by that one. */
static void use_pinned_spelling(struct api_call *call, const struct replica_id *volume,
                                struct replica_view_version *version)
{
    const struct gossip_peer *peer = api_peer(call);
    const struct replica_view_version *found = NULL;
    bool is_ambiguous = false;
    for (size_t i = 0; i < gossip_peer_pins(peer); i++) {
        const struct gossip_pin pin = gossip_peer_pin_at(peer, i);
        const struct replica_pin_path parts = replica_pin_path_split(pin.path);
        const struct replica_view_version *pinned;
        const struct replica_view *view;
        char id[2 * REPLICA_ID_SIZE + 1];
        if (!parts.is_cut || !replica_id_equal(&pin.volume, volume))
            continue;
        if (strcmp(parts.version, version->text) == 0)
            return;
        view = replica_pin_path_view(gossip_peer_views(peer), volume, &parts);
        if (view == NULL)
            continue;
        pinned = &replica_view_info(view)->options.version;
        replica_id_format(&pinned->stamp.commit, id);
        if (pinned->kind != REPLICA_VIEW_COMMIT || strncmp(id, version->text, strlen(version->text)) != 0)
            continue;
        is_ambiguous =
            is_ambiguous || (found != NULL && !replica_id_equal(&found->stamp.commit, &pinned->stamp.commit));
        found = pinned;
    }
    if (found != NULL && !is_ambiguous)
        *version = *found;
}

/* What is pinned may have been removed since: so the paths need not be there. */
void api_volume_pins_remove(struct api_call *call)
{
    struct unpinning *unpinning = api_call_state(call, sizeof *unpinning, free_unpinning);
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_UNPIN, .volume = call->volume_id};
    API_TASK (call) {
        version_word_format(call->volume_name, &call->version, unpinning->name);
        if (call->version.kind == REPLICA_VIEW_COMMIT)
            use_pinned_spelling(call, &call->volume_id, &call->version);
        if (api_selection_get_paths(call, &call->version, &unpinning->paths, &unpinning->n) != 0)
            return;
        for (; unpinning->at < unpinning->n; unpinning->at++) {
            request.path = unpinning->paths[unpinning->at].path;
            API_AWAIT(call, api_request_await(call, &request));
            if (call->code == REPLICA_E_NOTFOUND)
                fail_not_pinned(call, unpinning);
            else if (call->code != 0)
                api_call_fail_answer(call, NULL, call->code, call->answer, call->answer_n);
            if (call->code != 0)
                return;
            api_pin_keeper_unpinned(call->api, &call->volume_id);
            unpinning->count += API_ANSWER(call, uint64_t);
        }
        api_pack_uint(&call->result, "count", unpinning->count);
        api_call_reply(call);
    }
}

/* volume.pins */

struct listed {
    struct replica_id volume;
    struct api_path path;
};

struct listing {
    struct listed *pins; /* as they were in the beginning */
    size_t n, at;
    struct api_selection selection; /* of the one in hand */
    uint64_t files, bytes, present;
};

static void free_listing(void *state)
{
    struct listing *listing = state;
    api_selection_close(&listing->selection);
    free(listing->pins);
    free(listing);
}

static int count(void *context, struct replica_path path, const struct replica_entry *entry)
{
    struct api_call *call = context;
    struct listing *listing = call->state;
    (void)path;
    listing->files++;
    listing->bytes += entry->size;
    if (entry->blob.kind != REPLICA_BLOB_CONTENT || entry->size == 0 ||
        replica_contents_state(api_contents(call), &entry->blob.content) >= REPLICA_CONTENTS_FILLED)
        listing->present += entry->size;
    else
        listing->present += replica_contents_part(api_contents(call), &entry->blob.content).present;
    return 0;
}

static void pack_pin(struct api_call *call, const struct gossip_volume *volume)
{
    struct listing *listing = call->state;
    const struct replica_pin_path pin = replica_pin_path_split(listing->pins[listing->at].path.path);
    const char *problem =
        listing->present < listing->bytes ? api_pin_keeper_problem(call->api, &volume->id) : "";
    api_pack_map(&call->page, NULL);
    api_pack_cstr(&call->page, "volume", volume->name);
    api_pack_cstr(&call->page, "at", pin.version);
    api_pack_str(&call->page, "path", pin.path.text, pin.path.size);
    api_pack_uint(&call->page, "files", listing->files);
    api_pack_uint(&call->page, "bytes", listing->bytes);
    api_pack_uint(&call->page, "present", listing->present);
    if (problem[0] != '\0')
        api_pack_cstr(&call->page, "problem", problem);
    api_pack_end(&call->page);
}

/* A page of the pin in hand. AGAIN until all of it is counted. */
static int count_some(struct api_call *call)
{
    struct listing *listing = call->state;
    const struct listed *pin = &listing->pins[listing->at];
    int rv = 0;
    if (listing->selection.n == 0)
        rv = api_selection_of(&pin->volume, pin->path.path, &listing->selection);
    return rv != 0 ? rv : api_selection_step(call, &listing->selection, count, call);
}

static void list_next(struct api_call *call)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    struct listing *listing = call->state;
    for (int i = 0; i < API_SELECTION_TURN && listing->at < listing->n; i++) {
        const struct gossip_volume *volume =
            gossip_control_volume(control, &listing->pins[listing->at].volume);
        bool shown = volume != NULL && !volume->deleted && api_may(call, volume->name, NODE_RIGHT_READ);
        int rv = shown ? count_some(call) : 0;
        if (rv == REPLICA_E_AGAIN)
            continue;
        if (rv != 0 && rv != REPLICA_E_NOTFOUND && rv != REPLICA_E_LIMIT) {
            api_call_fail(call, rv, NULL);
            return;
        }
        if (shown)
            pack_pin(call, volume);
        api_selection_close(&listing->selection);
        listing->files = listing->bytes = listing->present = 0;
        listing->at++;
    }
    api_call_step(call);
    if (listing->at < listing->n)
        api_task_sleep(call, API_SELECTION_MS);
}

static int compare_pins(const void *a, const void *b)
{
    const struct listed *one = a, *other = b;
    int rv = replica_id_compare(&one->volume, &other->volume);
    return rv != 0 ? rv : strcmp(one->path.text, other->path.text);
}

void api_volume_pins(struct api_call *call)
{
    struct listing *listing = api_call_state(call, sizeof *listing, free_listing);
    const struct gossip_peer *peer = api_peer(call);
    const size_t n = gossip_peer_pins(peer);
    API_TASK (call) {
        listing->pins = calloc(n > 0 ? n : 1, sizeof *listing->pins);
        if (listing->pins == NULL) {
            api_call_fail(call, REPLICA_E_NOMEM, NULL);
            return;
        }
        for (size_t i = 0; i < n; i++) {
            const struct gossip_pin pin = gossip_peer_pin_at(peer, i);
            if (pin.is_of_pool)
                continue;
            listing->pins[listing->n].volume = pin.volume;
            api_fs_path_set(&listing->pins[listing->n++].path, pin.path.text, pin.path.size);
        }
        qsort(listing->pins, listing->n, sizeof *listing->pins, compare_pins);
        for (size_t i = 0; i < listing->n; i++) /* a path points into itself */
            listing->pins[i].path.path.text = listing->pins[i].path.text;
        while (listing->at < listing->n)
            API_AWAIT(call, list_next(call));
        api_pack_page(&call->result, "pins", &call->page);
        api_pool_pack_pins(call);
        api_call_reply(call);
    }
}
