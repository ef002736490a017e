/* The registry of volumes. Changes go through the control log; a caller that was answered finds them in this
 * node's copy. */
#include "gossip/scope.h"
#include "services/api/methods.h"
#include "services/api/tag_list.h"
#include "services/api/volume_bucket.h"

#include "replica/bookkeeping.h"
#include "replica/horizon.h"

#include <stdlib.h>
#include <string.h>

#define PROBE_REASON_MAX 1024

struct naming {
    char name[GOSSIP_VOLUME_NAME_MAX + 2],
        new_name[GOSSIP_VOLUME_NAME_MAX + 2]; /* one longer than legal, to be refused by its text */
    struct replica_id id;                     /* of DELETE: the name is gone afterwards */
    uint32_t version;                         /* that CREATE asks for; 0: any */
};

static const struct gossip_control *control_of(const struct api_call *call)
{
    return gossip_peer_control(api_peer(call));
}

static void pack_stores(struct replica_buffer *out, const struct gossip_member *member,
                        const struct replica_id *stores, size_t n)
{
    replica_pack_array(out, n);
    for (size_t i = 0; i < n; i++)
        api_pack_store_name(out, member, &stores[i]);
}

const char *api_volume_phase_name(enum gossip_phase phase)
{
    static const char *const NAMES[] = {[GOSSIP_PHASE_LEARNING] = "learning",
                                        [GOSSIP_PHASE_JOINT] = "joint",
                                        [GOSSIP_PHASE_SEALED] = "sealed",
                                        [GOSSIP_PHASE_FINAL] = "final"};
    return NAMES[phase];
}

/* A volume as docs/api.md has it: a map of `fields` keys, of which the first VOLUME_FIELDS are packed here,
 * and the others by the caller. */
#define VOLUME_FIELDS (12 + API_VOLUME_SETTINGS_KEYS)

static void pack_volume(struct replica_buffer *out, const struct gossip_member *member,
                        const struct gossip_volume *volume, size_t fields)
{
    replica_pack_map(out, fields);
    api_pack_cstr(out, "name", volume->name);
    api_pack_id(out, "id", &volume->id);
    api_pack_uint(out, "version", volume->version);
    api_pack_uint(out, "created_ms", volume->created_ms);
    api_pack_key(out, "creator");
    api_pack_store_name(out, member, &volume->creator);
    api_pack_key(out, "voters");
    pack_stores(out, member, volume->configuration.voters, volume->configuration.voters_n);
    api_pack_uint(out, "voters_wanted", volume->voters_wanted);
    api_pack_uint(out, "epoch", volume->configuration.epoch);
    api_pack_cstr(out, "phase", api_volume_phase_name(volume->configuration.phase));
    api_pack_key(out, "next_voters");
    pack_stores(out, member, volume->configuration.next, volume->configuration.next_n);
    api_pack_bool(out, "deleted", volume->deleted);
    api_pack_key(out, "deleted_ms");
    if (volume->deleted)
        replica_pack_uint(out, volume->deleted_ms);
    else
        replica_pack_nil(out);
    api_volume_settings_pack(out, volume);
}

void api_volume_reply(struct api_call *call, const struct gossip_volume *volume)
{
    struct replica_buffer reply;
    api_call_reply_begin(call, &reply);
    if (volume == NULL)
        replica_pack_nil(&reply);
    else
        pack_volume(&reply, gossip_peer_member(api_peer(call)), volume, VOLUME_FIELDS);
    api_call_reply(call, &reply);
}

void api_volume_fail_name(struct api_call *call, const char *name)
{
    api_call_fail(call, REPLICA_E_INVALID,
                  "\"%s\" is not a valid volume name: use 1 to %d letters, digits, \"-\", \"_\" and \".\", "
                  "but not \".\" or \"..\"",
                  name, GOSSIP_VOLUME_NAME_MAX);
}

static void on_changed(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    const struct naming *naming = call->state;
    const char *name = naming->new_name[0] != '\0' ? naming->new_name : naming->name;
    struct node_guess guess;
    (void)context;
    if (code == REPLICA_E_EXISTS && strcmp(call->method->name, "volume.undelete") == 0)
        api_call_fail(call, code,
                      "another volume is now called \"%s\"; rename it with `remora volume rename %s NEW`, "
                      "and try again",
                      name, name);
    else if (code == REPLICA_E_EXISTS)
        api_call_fail(call, code, "a volume \"%s\" already exists", name);
    else if (code == REPLICA_E_NOTFOUND &&
             (guess = api_params_guess_volume(call, naming->name)).text[0] != '\0')
        api_call_fail(call, code, "there is no volume \"%s\"; did you mean \"%s\"?", naming->name,
                      guess.text);
    else if (code == REPLICA_E_NOTFOUND)
        api_call_fail(call, code, "there is no volume \"%s\"", naming->name);
    else if (code == REPLICA_E_INVALID)
        api_volume_fail_name(call, name);
    else if (code == REPLICA_E_REFUSED && naming->version != 0 && n == 0)
        api_call_fail(call, code, "a volume \"%s\" already exists, and its version is not %u", name,
                      (unsigned)naming->version);
    else if (code == REPLICA_E_DENIED)
        api_call_fail(call, code, "this node's credential may not create, rename or delete the volume \"%s\"",
                      name);
    else if (code != 0)
        api_call_fail_answer(call, name, code, result, n);
    else if (replica_id_is_zero(&naming->id))
        api_volume_reply(call, gossip_control_volume_by_name(control_of(call), name));
    else
        api_volume_reply(call, gossip_control_volume(control_of(call), &naming->id));
}

/* NULL: answered. */
static struct naming *new_naming(struct api_call *call)
{
    struct naming *naming = api_call_new_state(call, sizeof *naming, free);
    return naming != NULL && api_params_get_name(call, "name", true, naming->name, sizeof naming->name) == 0
               ? naming
               : NULL;
}

static void change(struct api_call *call, struct gossip_peer_request *request)
{
    struct naming *naming = call->state;
    request->kind = GOSSIP_PEER_CONTROL;
    request->control.name = naming->name;
    request->control.new_name = naming->new_name[0] != '\0' ? naming->new_name : NULL;
    api_request(call, request, on_changed, NULL);
}

/* Creating
 *
 * With a bucket:  look the name up ─▶ probe ─▶ create
 *                                       └─ fails ─▶ look the name up again
 * An existing volume needs no probe. The second look-up finds a volume that another caller has created meanwhile, and
 * whose objects have made the probe fail. */

struct creating {
    struct naming naming; /* first, because on_changed takes the state for it */
    struct gossip_peer_request request;
    struct api_bucket_choice bucket;
    int probe_code;
    char probe_reason[PROBE_REASON_MAX];
};

static void on_created(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    const struct creating *creating = call->state;
    const struct gossip_volume *volume =
        gossip_control_volume_by_name(control_of(call), creating->naming.name);
    if (code == 0 && volume != NULL &&
        api_volume_bucket_need_encryption(call, &creating->bucket, volume) != 0)
        return;
    if (code == 0 && volume != NULL && creating->bucket.is_explicit &&
        strcmp(volume->bucket.address, creating->bucket.address) != 0)
        api_call_fail(call, REPLICA_E_REFUSED, "a volume \"%s\" already exists, and has %s%s", volume->name,
                      volume->bucket.address[0] == '\0'
                          ? "no bucket; `remora volume bucket NAME URL` gives it one"
                          : "another bucket: ",
                      volume->bucket.address);
    else if (code == 0 && volume != NULL &&
             (creating->request.control.settings.safeguards_on & ~volume->safeguards) != 0)
        api_call_fail(call, REPLICA_E_REFUSED,
                      "a volume \"%s\" already exists without the requested encryption or audit setting; "
                      "change it with `remora volume set`",
                      volume->name);
    else
        on_changed(call, context, code, result, n);
}

static void on_looked_up(struct api_call *call, void *context, int code, const uint8_t *result, size_t n);

static void look_up_name(struct api_call *call)
{
    const struct creating *creating = call->state;
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_CONTROL,
        .control = {.kind = GOSSIP_CONTROL_LOOKUP, .name = creating->naming.name}};
    api_request(call, &request, on_looked_up, NULL);
}

static void on_probed(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    struct creating *creating = call->state;
    (void)context;
    if (code == 0) {
        creating->request.control.settings.bucket = api_volume_bucket_probed(&creating->bucket, result, n);
        api_request(call, &creating->request, on_created, NULL);
        return;
    }
    creating->probe_code = code;
    node_request_reason(code, result, n, creating->probe_reason, sizeof creating->probe_reason);
    look_up_name(call);
}

static void on_looked_up(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    struct creating *creating = call->state;
    const struct gossip_volume *volume =
        gossip_control_volume_by_name(control_of(call), creating->naming.name);
    const uint32_t version = creating->naming.version;
    if (code == 0 && volume != NULL && !creating->request.control.if_missing)
        on_created(call, context, REPLICA_E_EXISTS, NULL, 0);
    else if (code == 0 && volume != NULL)
        on_created(call, context, version == 0 || version == volume->version ? 0 : REPLICA_E_REFUSED, NULL,
                   0);
    else if (creating->probe_code != 0)
        api_call_fail(call, creating->probe_code, "volume %s was not created: %s", creating->naming.name,
                      creating->probe_reason);
    else if (code == 0 || code == REPLICA_E_NOTFOUND)
        api_volume_bucket_probe(call, NULL, &creating->bucket, on_probed);
    else if (code == REPLICA_E_INDETERMINATE)
        api_call_fail(call, REPLICA_E_UNAVAILABLE,
                      "the control log did not answer in time; nothing was changed");
    else
        on_changed(call, context, code, result, n);
}

/* Returns 0, or answers the call. */
static int read_creation(struct api_call *call, struct creating *creating)
{
    struct gossip_control_request *request = &creating->request.control;
    char *name = creating->naming.name;
    uint64_t version = 0, voters = 0;
    if (api_params_get_name(call, "name", true, name, sizeof creating->naming.name) != 0 ||
        api_params_get_uint(call, "version", false, 2, &version) != 0 ||
        api_params_get_uint(call, "voters", false, GOSSIP_VOTERS_MAX, &voters) != 0 ||
        api_params_get_bool(call, "if_missing", &request->if_missing) != 0 ||
        api_volume_settings_read_new(call, request) != 0)
        return REPLICA_E_INVALID;
    if (voters != 0 && voters % 2 == 0) {
        api_call_fail(call, REPLICA_E_INVALID,
                      "%s: `voters` must be odd, because a majority is needed: 1, 3, 5, 7 or 9",
                      call->method->name);
        return REPLICA_E_INVALID;
    }
    if (api_need(call, name, NODE_RIGHT_WRITE) != 0 ||
        api_volume_bucket_choose(call, name, NULL, &creating->bucket) != 0)
        return REPLICA_E_INVALID;
    creating->bucket.requires_encryption =
        (request->settings.safeguards_on & GOSSIP_SAFEGUARD_ENCRYPTED_STORAGE) != 0;
    request->kind = GOSSIP_CONTROL_CREATE;
    request->name = name;
    request->version = creating->naming.version = (uint32_t)version;
    request->voters_wanted = (uint32_t)voters;
    return 0;
}

void api_volume_create(struct api_call *call)
{
    struct creating *creating = api_call_new_state(call, sizeof *creating, free);
    if (creating == NULL || read_creation(call, creating) != 0)
        return;
    creating->request.kind = GOSSIP_PEER_CONTROL;
    if (creating->bucket.address[0] == '\0')
        api_request(call, &creating->request, on_created, NULL);
    else if (gossip_volume_name_valid(creating->naming.name, strlen(creating->naming.name)))
        look_up_name(call);
    else
        api_volume_fail_name(call, creating->naming.name);
}

/* Other changes */

void api_volume_rename(struct api_call *call)
{
    struct gossip_peer_request request = {.control = {.kind = GOSSIP_CONTROL_RENAME}};
    struct naming *naming = new_naming(call);
    if (naming != NULL &&
        api_params_get_name(call, "new_name", true, naming->new_name, sizeof naming->new_name) == 0)
        change(call, &request);
}

void api_volume_delete(struct api_call *call)
{
    struct gossip_peer_request request = {.control = {.kind = GOSSIP_CONTROL_DELETE}};
    struct naming *naming = new_naming(call);
    const struct gossip_volume *volume;
    if (naming == NULL)
        return;
    volume = gossip_control_volume_by_name(control_of(call), naming->name);
    if (volume != NULL)
        naming->id = volume->id;
    change(call, &request);
}

void api_volume_undelete(struct api_call *call)
{
    struct gossip_peer_request request = {.control = {.kind = GOSSIP_CONTROL_UNDELETE}};
    if (new_naming(call) != NULL)
        change(call, &request);
}

/* Whether a listing may end before the volume at that place: deleted ones may share a name, and the next page
 * begins behind a name. */
static bool is_new_name(const struct gossip_control *control, size_t at)
{
    return at == 0 || strcmp(gossip_control_volume_at(control, at - 1)->name,
                             gossip_control_volume_at(control, at)->name) != 0;
}

void api_volume_list(struct api_call *call)
{
    const struct gossip_control *control = control_of(call);
    char after[GOSSIP_VOLUME_NAME_MAX + 1] = "";
    struct replica_buffer reply, items;
    bool deleted = false;
    size_t n = 0, at;
    if (api_params_get_bool(call, "deleted", &deleted) != 0 ||
        api_params_get_name(call, "after", false, after, sizeof after) != 0 ||
        api_params_await_cluster(call) != 0)
        return;
    replica_buffer_init(&items);
    for (at = 0;
         at < gossip_control_volumes(control) && (items.size < API_REPLY_MAX || !is_new_name(control, at));
         at++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, at);
        if (strcmp(volume->name, after) <= 0 || (volume->deleted && !deleted) ||
            gossip_scope_is_masked(volume) || !api_may(call, volume->name, NODE_RIGHT_READ))
            continue;
        pack_volume(&items, gossip_peer_member(api_peer(call)), volume, VOLUME_FIELDS);
        n++;
    }
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 2);
    api_pack_key(&reply, "volumes");
    replica_pack_array(&reply, n);
    replica_buffer_append(&reply, items.data, items.size);
    api_pack_bool(&reply, "more", at < gossip_control_volumes(control));
    replica_buffer_close(&items);
    api_call_reply(call, &reply);
}

#define WARNINGS_MAX 3

static size_t collect_warnings(struct api_call *call, const struct gossip_volume *volume, int code,
                               const char **ret_warnings)
{
    const struct gossip_member *member = gossip_peer_member(api_peer(call));
    size_t n = 0, dead = 0;
    for (size_t i = 0; i < volume->configuration.voters_n; i++)
        dead += !gossip_member_is_alive(member, &volume->configuration.voters[i]);
    if (code != 0)
        ret_warnings[n++] =
            "no majority of the voters answered: these figures are from this node, and may be stale";
    if (dead > 0)
        ret_warnings[n++] = "not all voters are alive";
    if (volume->configuration.voters_n < GOSSIP_VOTERS_WANTED)
        ret_warnings[n++] =
            "fewer than three voters: the loss of one node may lose the volume, or make it unavailable";
    return n;
}

/* Whether this node votes for the volume, and so keeps all of it. */
static bool is_kept(struct api_call *call, const struct gossip_volume *volume)
{
    struct gossip_member_record self;
    bool kept = false;
    gossip_member_self(gossip_peer_member(api_peer(call)), &self);
    for (size_t i = 0; i < volume->configuration.voters_n; i++)
        kept = kept || replica_id_equal(&volume->configuration.voters[i], &self.store);
    return kept && volume->bucket.address[0] == '\0';
}

#define INFO_FIELDS 12

static uint64_t count_directories(const struct replica_volume *replica, uint64_t inodes)
{
    const uint64_t others = replica_volume_state(replica)->totals.files + api_tag_list_count_inodes(replica);
    return inodes > others ? inodes - others : 0;
}

/* status: the answer of the archiver, of status_n bytes; empty if there is none. */
static void reply_info(struct api_call *call, int code, const uint8_t *status, size_t status_n)
{
    static const struct replica_volume_state UNKNOWN;
    const struct gossip_volume *volume = gossip_control_volume(control_of(call), api_volume_refresh_of(call));
    const struct replica_volume *replica = gossip_peer_volume(api_peer(call), api_volume_refresh_of(call));
    const struct replica_volume_state *state = replica == NULL ? &UNKNOWN : replica_volume_state(replica);
    const uint64_t inodes = replica == NULL ? 0 : replica_bookkeeping_inodes_without(replica);
    const char *warnings[WARNINGS_MAX];
    struct replica_buffer reply;
    size_t n;
    if (volume == NULL) {
        api_call_fail(call, REPLICA_E_DELETED, NULL);
        return;
    }
    if (code == REPLICA_E_DENIED) {
        api_volume_refresh_fail(call, code);
        return;
    }
    n = collect_warnings(call, volume, code, warnings);
    api_call_reply_begin(call, &reply);
    pack_volume(&reply, gossip_peer_member(api_peer(call)), volume, VOLUME_FIELDS + INFO_FIELDS);
    api_pack_uint(&reply, "size", state->totals.bytes);
    api_pack_uint(&reply, "files", state->totals.files);
    api_pack_uint(&reply, "directories", replica == NULL ? 0 : count_directories(replica, inodes));
    api_pack_uint(&reply, "inodes", inodes);
    api_pack_uint(&reply, "history_size",
                  replica == NULL ? 0 : replica_volume_horizon(replica).history_bytes);
    api_pack_uint(&reply, "log_size", state->log_bytes);
    api_pack_uint(&reply, "log_commits", state->ordered_seq - state->base_seq);
    api_pack_key(&reply, "last_commit_ms");
    if (state->last_commit_ms == 0)
        replica_pack_nil(&reply);
    else
        replica_pack_uint(&reply, state->last_commit_ms);
    api_pack_key(&reply, "state_hash");
    replica_pack_bin(&reply, state->totals.state_hash, REPLICA_HASH_SIZE);
    api_pack_bool(&reply, "kept", is_kept(call, volume));
    api_pack_key(&reply, "bucket_status");
    api_volume_bucket_pack_status(call, volume, status, status_n, &reply);
    api_pack_key(&reply, "warnings");
    replica_pack_array(&reply, n);
    for (size_t i = 0; i < n; i++)
        replica_pack_cstr(&reply, warnings[i]);
    api_call_reply(call, &reply);
}

static void on_bucket_status(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    (void)context;
    reply_info(call, 0, result, code == 0 ? n : 0);
}

static void ask_bucket_for_info(struct api_call *call, int code)
{
    const struct gossip_volume *volume = gossip_control_volume(control_of(call), api_volume_refresh_of(call));
    if (code == 0 && volume != NULL && volume->bucket.address[0] != '\0')
        api_volume_bucket_ask_status(call, &volume->id, on_bucket_status, NULL);
    else
        reply_info(call, code, NULL, 0);
}

static void ask_horizon_for_info(struct api_call *call, int code)
{
    api_volume_refresh_then_horizon(call, code, ask_bucket_for_info);
}

void api_volume_info(struct api_call *call)
{
    const struct gossip_volume *volume;
    if (api_params_get_volume(call, "name", &volume) == 0)
        api_volume_refresh(call, volume, GOSSIP_RELOAD_QUORUM, ask_horizon_for_info);
}
