/* The registry of volumes. Changes go through the control log; a caller that was answered finds them in this
 * node's copy. */
#include "gossip/answer.h"
#include "gossip/scope.h"
#include "services/api/methods.h"
#include "services/api/tag_list.h"
#include "services/api/volume_bucket.h"
#include "services/api/volume_origin.h"

#include "replica/bookkeeping.h"
#include "replica/catalog.h"
#include "replica/contents_store.h"
#include "replica/horizon.h"
#include "replica/quota.h"
#include "replica/tag.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PROBE_REASON_MAX 1024
#define WARNING_MAX      (256 + 4 * GOSSIP_VOLUME_NAME_MAX)

struct naming {
    char name[GOSSIP_VOLUME_NAME_MAX + 2],
        new_name[GOSSIP_VOLUME_NAME_MAX + 2]; /* one longer than legal, to be refused by its text */
    struct replica_id id;                     /* of DELETE: the name is gone afterwards */
    uint32_t version;                         /* that CREATE asks for; 0: any */
    bool erases, is_claim;
};

static const struct gossip_control *control_of(const struct api_call *call)
{
    return gossip_peer_control(api_peer(call));
}

static void pack_stores(struct api_pack *out, const char *key, const struct gossip_member *member,
                        const struct replica_id *stores, size_t n)
{
    api_pack_list(out, key);
    for (size_t i = 0; i < n; i++)
        api_pack_store_name(out, NULL, member, &stores[i]);
    api_pack_end(out);
}

const char *api_volume_phase_name(enum gossip_phase phase)
{
    static const char *const NAMES[] = {[GOSSIP_PHASE_LEARNING] = "learning",
                                        [GOSSIP_PHASE_JOINT] = "joint",
                                        [GOSSIP_PHASE_SEALED] = "sealed",
                                        [GOSSIP_PHASE_FINAL] = "final"};
    return NAMES[phase];
}

/* The keys of a volume, as docs/reference/api.md has them. */

static void pack_volume(struct api_pack *out, const struct gossip_member *member,
                        const struct gossip_volume *volume)
{
    api_pack_cstr(out, "name", volume->name);
    api_pack_id(out, "id", &volume->id);
    api_pack_uint(out, "version", volume->version);
    api_pack_uint(out, "created_ms", volume->created_ms);
    api_pack_store_name(out, "creator", member, &volume->creator);
    pack_stores(out, "voters", member, volume->configuration.voters, volume->configuration.voters_n);
    api_pack_uint(out, "voters_wanted", volume->voters_wanted);
    api_pack_uint(out, "epoch", volume->configuration.epoch);
    api_pack_cstr(out, "phase", api_volume_phase_name(volume->configuration.phase));
    pack_stores(out, "next_voters", member, volume->configuration.next, volume->configuration.next_n);
    api_pack_bool(out, "deleted", volume->deleted);
    api_pack_uint_or_nil(out, "deleted_ms", volume->deleted, volume->deleted_ms);
    api_volume_settings_pack(out, volume);
}

void api_volume_reply(struct api_call *call, const struct gossip_volume *volume)
{
    if (volume == NULL) {
        api_call_reply_nil(call);
        return;
    }
    pack_volume(&call->result, gossip_peer_member(api_peer(call)), volume);
    api_call_reply(call);
}

void api_volume_fail_name(struct api_call *call, const char *name)
{
    api_call_fail(call, REPLICA_E_INVALID,
                  "\"%s\" is not a valid volume name: use 1 to %d letters, digits, \"-\", \"_\" and \".\", "
                  "but not \".\" or \"..\"",
                  name, GOSSIP_VOLUME_NAME_MAX);
}

static bool has_restorable(const struct gossip_control *control, const char *name)
{
    for (size_t i = 0; i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);
        if (gossip_volume_is_restorable(volume) && strcmp(volume->name, name) == 0)
            return true;
    }
    return false;
}

static void reply_changed(struct api_call *call)
{
    const struct naming *naming = call->state;
    const char *name = naming->new_name[0] != '\0' ? naming->new_name : naming->name;
    const struct gossip_volume *volume = gossip_control_volume_by_name(control_of(call), naming->name);
    struct node_guess guess;
    const bool is_name_taken =
        call->code == REPLICA_E_EXISTS && strcmp(call->method->name, "volume.undelete") == 0;
    if (is_name_taken && !has_restorable(control_of(call), name))
        api_call_fail(call, call->code, "volume \"%s\" is not deleted", name);
    else if (is_name_taken)
        api_call_fail(call, call->code,
                      "another volume is now called \"%s\"; rename it with `remora volume rename %s NEW`, "
                      "and try again",
                      name, name);
    else if (call->code == REPLICA_E_EXISTS)
        api_call_fail(call, call->code, "a volume \"%s\" already exists", name);
    else if (call->code == REPLICA_E_NOTFOUND &&
             (guess = api_params_guess_volume(call, naming->name)).text[0] != '\0')
        api_call_fail(call, call->code, "there is no volume \"%s\"; did you mean \"%s\"?", naming->name,
                      guess.text);
    else if (call->code == REPLICA_E_NOTFOUND)
        api_call_fail(call, call->code, "there is no volume \"%s\"", naming->name);
    else if (call->code == REPLICA_E_INVALID)
        api_volume_fail_name(call, name);
    else if (call->code == REPLICA_E_REFUSED && naming->version != 0 && call->answer_n == 0)
        api_call_fail(call, call->code, "a volume \"%s\" already exists, and its version is not %u", name,
                      (unsigned)naming->version);
    else if (call->code == REPLICA_E_DENIED && naming->erases)
        api_call_fail(
            call, call->code,
            "this node's credential may not erase the volume \"%s\"; use a node that has the cluster key",
            name);
    else if (call->code == REPLICA_E_DENIED &&
             strncmp(naming->new_name, GOSSIP_PVC_PREFIX, strlen(GOSSIP_PVC_PREFIX)) == 0)
        api_call_fail(call, call->code, "giving a volume the name of a claim " GOSSIP_SCOPE_NOT_FULL);
    else if (call->code == REPLICA_E_DENIED && volume != NULL && volume->quota != 0)
        api_call_fail(call, call->code,
                      "this node's credential may not rename or delete \"%s\", which has a quota; run the "
                      "command on a storage node",
                      naming->name);
    else if (call->code == REPLICA_E_DENIED)
        api_call_fail(call, call->code,
                      "this node's credential may not create, rename or delete the volume \"%s\"", name);
    else if (call->code != 0)
        api_call_fail_answer(call, name, call->code, call->answer, call->answer_n);
    else if (replica_id_is_zero(&naming->id))
        api_volume_reply(call, gossip_control_volume_by_name(control_of(call), name));
    else
        api_volume_reply(call, gossip_control_volume(control_of(call), &naming->id));
}

/* Creating
 *
 * With a bucket:  look the name up ─▶ probe ─▶ create
 *                                       └─ fails ─▶ look the name up again
 * An existing volume needs no probe. The second look-up finds a volume that another caller has created meanwhile, and
 * whose objects have made the probe fail.
 *
 * A claim is probed again with encryption if any voter has a bucket key, so that a voter without the key causes an error
 * instead of plaintext. While the control log has an older member, a claim is created without the feature `disposal`. */

struct creating {
    struct naming naming; /* first, because reply_changed takes the state for it */
    struct gossip_peer_request request;
    struct api_bucket_choice bucket;
    struct replica_id known; /* the volume of that name before the call; zero: none */
    int probe_code;
    char probe_reason[PROBE_REASON_MAX];
};

/* A job that creates its volume if it is missing would otherwise start from nothing, and hide a deletion by mistake. */
static void warn_of_deleted(struct api_call *call, const struct gossip_volume *volume)
{
    const struct creating *creating = call->state;
    char warning[WARNING_MAX];

    if (replica_id_equal(&volume->id, &creating->known) || !api_params_is_restorable(call, volume->name))
        return;

    snprintf(warning, sizeof warning,
             "volume %s is new and empty, but a deleted volume of that name can still be restored: run "
             "`remora volume rename %s %.60s-new`, and then `remora volume undelete %s`",
             volume->name, volume->name, volume->name, volume->name);
    api_pack_cstr(&call->result, "warning", warning);
}

static void reply_created(struct api_call *call)
{
    const struct creating *creating = call->state;
    const struct gossip_volume *volume =
        gossip_control_volume_by_name(control_of(call), creating->naming.name);
    if (call->code == 0 && volume != NULL &&
        api_volume_bucket_need_encryption(call, &creating->bucket, volume) != 0)
        return;
    if (call->code == 0 && volume != NULL && creating->bucket.is_explicit &&
        strcmp(volume->bucket.address, creating->bucket.address) != 0)
        api_call_fail(call, REPLICA_E_REFUSED, "a volume \"%s\" already exists, and has %s%s", volume->name,
                      volume->bucket.address[0] == '\0'
                          ? "no bucket; `remora volume bucket NAME URL` gives it one"
                          : "another bucket: ",
                      volume->bucket.address);
    else if (call->code == 0 && volume != NULL &&
             (creating->request.control.settings.safeguards_on & ~volume->safeguards) != 0)
        api_call_fail(call, REPLICA_E_REFUSED,
                      "a volume \"%s\" already exists without the requested encryption or audit setting; "
                      "change it with `remora volume set`",
                      volume->name);
    else if (call->code == 0 && volume != NULL) {
        warn_of_deleted(call, volume);
        api_volume_reply(call, volume);
    } else
        reply_changed(call);
}

static void look_up_name(struct api_call *call)
{
    const struct naming *naming = call->state;
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_CONTROL, .control = {.kind = GOSSIP_CONTROL_LOOKUP, .name = naming->name}};
    api_request_await(call, &request);
}

static void create_with_bucket(struct api_call *call)
{
    struct creating *creating = call->state;
    const struct gossip_volume *volume =
        gossip_control_volume_by_name(control_of(call), creating->naming.name);
    const uint32_t version = creating->naming.version;
    API_TASK (call) {
        API_AWAIT(call, look_up_name(call));
        if (call->code == REPLICA_E_NOTFOUND || (call->code == 0 && volume == NULL)) {
            API_AWAIT(call, api_volume_bucket_probe(call, NULL, &creating->bucket));
            if (call->code == 0 && creating->naming.is_claim && !creating->bucket.encrypts &&
                GOSSIP_ANSWER(struct gossip_bucket_probed, call->answer, call->answer_n).has_key) {
                creating->bucket.encrypts = true;
                API_AWAIT(call, api_volume_bucket_probe(call, NULL, &creating->bucket));
            }
            if (call->code == 0) {
                creating->request.control.features |= creating->naming.is_claim ? GOSSIP_FEATURE_DISPOSAL : 0;
                creating->request.control.settings.bucket =
                    api_volume_bucket_probed(&creating->bucket, call->answer, call->answer_n);
                API_AWAIT(call, api_request_await(call, &creating->request));
                return;
            }
            creating->probe_code = call->code;
            node_request_reason(call->code, call->answer, call->answer_n, creating->probe_reason,
                                sizeof creating->probe_reason);
            API_AWAIT(call, look_up_name(call));
        }
        if (call->code == 0 && volume != NULL) {
            call->answer_n = 0;
            if (!creating->request.control.if_missing)
                call->code = REPLICA_E_EXISTS;
            else if (version != 0 && version != volume->version)
                call->code = REPLICA_E_REFUSED;
        } else if (creating->probe_code != 0) {
            api_call_fail(call, creating->probe_code, "volume %s was not created: %s", creating->naming.name,
                          creating->probe_reason);
        } else if (call->code == REPLICA_E_INDETERMINATE) {
            api_call_fail(call, REPLICA_E_UNAVAILABLE,
                          "the control log did not answer in time; nothing was changed");
        }
    }
}

/* Returns 0, or answers the call. */
static int read_creation(struct api_call *call, struct creating *creating)
{
    struct gossip_control_request *request = &creating->request.control;
    char *name = creating->naming.name;
    uint64_t version = 0, voters = 0;
    if (API_PARAMS(call, API_NAME("name", name, sizeof creating->naming.name, API_REQUIRED),
                   API_UINT("version", &version, 2), API_UINT("voters", &voters, GOSSIP_VOTERS_MAX),
                   API_BOOL("if_missing", &request->if_missing),
                   API_BOOL("claim", &creating->naming.is_claim)) != 0 ||
        api_volume_settings_read_new(call, request) != 0)
        return REPLICA_E_INVALID;
    if (voters != 0 && voters % 2 == 0)
        return api_call_fail(call, REPLICA_E_INVALID,
                             "%s: `voters` must be odd, because a majority decides: 1, 3, 5, 7 or 9",
                             call->method->name);
    if (api_need(call, name, NODE_RIGHT_WRITE) != 0 ||
        api_volume_bucket_choose(call, name, NULL, &creating->bucket) != 0)
        return REPLICA_E_INVALID;
    creating->bucket.requires_encryption =
        (request->settings.safeguards_on & GOSSIP_SAFEGUARD_ENCRYPTED_STORAGE) != 0;

    const struct gossip_volume *known = gossip_control_volume_by_name(control_of(call), name);
    if (known != NULL)
        creating->known = known->id;

    request->kind = GOSSIP_CONTROL_CREATE;
    request->name = name;
    request->version = creating->naming.version = (uint32_t)version;
    request->voters_wanted = (uint32_t)voters;
    return 0;
}

static void create_ordinary(struct api_call *call)
{
    struct creating *creating = api_call_state(call, sizeof *creating, free);
    API_TASK (call) {
        if (read_creation(call, creating) != 0)
            return;
        creating->request.kind = GOSSIP_PEER_CONTROL;
        if (creating->bucket.address[0] == '\0')
            API_AWAIT(call, api_request_await(call, &creating->request));
        else if (gossip_volume_name_valid(creating->naming.name, strlen(creating->naming.name)))
            API_AWAIT(call, api_task_call(call, create_with_bucket));
        else
            call->code = REPLICA_E_INVALID;
        reply_created(call);
    }
}

void api_volume_create(struct api_call *call)
{
    (api_params_has(call, "origin") ? api_volume_resolve_create : create_ordinary)(call);
}

/* Other changes */

static void change_name(struct api_call *call, struct gossip_control_request change)
{
    struct naming *naming = api_call_state(call, sizeof *naming, free);
    API_TASK (call) {
        if (API_PARAMS(call, API_NAME("name", naming->name, sizeof naming->name, API_REQUIRED)) != 0 ||
            (change.kind == GOSSIP_CONTROL_RENAME &&
             API_PARAMS(call,
                        API_NAME("new_name", naming->new_name, sizeof naming->new_name, API_REQUIRED)) != 0))
            return;
        change.name = naming->name;
        change.new_name = naming->new_name[0] != '\0' ? naming->new_name : NULL;
        API_AWAIT(call, api_request_await(call, &(struct gossip_peer_request){.kind = GOSSIP_PEER_CONTROL,
                                                                              .control = change}));
        reply_changed(call);
    }
}

void api_volume_rename(struct api_call *call)
{
    change_name(call, (struct gossip_control_request){.kind = GOSSIP_CONTROL_RENAME});
}

void api_volume_delete(struct api_call *call)
{
    struct naming *naming = api_call_state(call, sizeof *naming, free);
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_CONTROL, .control.kind = GOSSIP_CONTROL_DELETE};
    const struct gossip_volume *volume;
    API_TASK (call) {
        if (API_PARAMS(call, API_NAME("name", naming->name, sizeof naming->name, API_REQUIRED),
                       API_BOOL("erase", &naming->erases), API_BOOL("claim", &naming->is_claim)) != 0)
            return;
        if (naming->erases || naming->is_claim) { /* This node's copy of the registry may be stale. */
            API_AWAIT(call, look_up_name(call));
            if (call->code != 0) {
                reply_changed(call);
                return;
            }
        }
        volume = gossip_control_volume_by_name(control_of(call), naming->name);
        request.control.name = naming->name;
        if (volume != NULL) {
            request.control.erased = naming->id = volume->id;
            request.control.erases =
                volume->bucket.address[0] != '\0' &&
                (naming->erases || (naming->is_claim && (volume->features & GOSSIP_FEATURE_DISPOSAL) != 0));
        }
        API_AWAIT(call, api_request_await(call, &request));
        reply_changed(call);
    }
}

void api_volume_undelete(struct api_call *call)
{
    change_name(call, (struct gossip_control_request){.kind = GOSSIP_CONTROL_UNDELETE});
}

/* Deleted volumes can share a name, so the id says which of them the user has confirmed. */
void api_volume_free_deleted(struct api_call *call)
{
    struct naming *naming = api_call_state(call, sizeof *naming, free);
    API_TASK (call) {
        if (API_PARAMS(call, API_NAME("name", naming->name, sizeof naming->name, API_REQUIRED),
                       API_ID("id", &naming->id, API_REQUIRED)) != 0)
            return;
        if (api_need_full_credential(call, "freeing a deleted volume") != 0)
            return;

        API_AWAIT(call, api_request_await(
                            call, &(struct gossip_peer_request){.kind = GOSSIP_PEER_CONTROL,
                                                                .control = {.kind = GOSSIP_CONTROL_FREE,
                                                                            .name = naming->name,
                                                                            .erased = naming->id}}));

        if (call->code == 0)
            api_call_reply_nil(call);
        else if (call->code == REPLICA_E_NOTFOUND || call->code == REPLICA_E_INVALID)
            api_call_fail(call, call->code,
                          "there is no such deleted volume \"%s\"; `remora volume list --deleted` marks the "
                          "deleted ones",
                          naming->name);
        else
            reply_changed(call);
    }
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
    bool deleted = false;
    size_t at;
    if (API_PARAMS(call, API_BOOL("deleted", &deleted), API_NAME("after", after, sizeof after)) != 0 ||
        api_params_await_cluster(call) != 0)
        return;
    for (at = 0; at < gossip_control_volumes(control) &&
                 (!api_pack_is_full(&call->page, UINT64_MAX) || !is_new_name(control, at));
         at++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, at);
        if (strcmp(volume->name, after) <= 0 || (volume->deleted && !deleted) ||
            gossip_scope_is_masked(volume) || !api_may(call, volume->name, NODE_RIGHT_READ))
            continue;
        api_pack_map(&call->page, NULL);
        pack_volume(&call->page, gossip_peer_member(api_peer(call)), volume);
        api_pack_end(&call->page);
    }
    api_call_reply_page(call, "volumes", at < gossip_control_volumes(control));
}

#define WARNINGS_MAX 3

static size_t collect_warnings(struct api_call *call, const struct gossip_volume *volume, int code,
                               const char **ret_warnings)
{
    const struct gossip_member *member = gossip_peer_member(api_peer(call));
    size_t n = 0, dead = 0;
    for (size_t i = 0; i < volume->configuration.voters_n; i++)
        dead += !gossip_member_is_alive(member, &volume->configuration.voters[i]);
    if (code == REPLICA_E_UNLISTED)
        ret_warnings[n++] = "the origin has no complete listing; `remora refresh` makes one";
    else if (code != 0)
        ret_warnings[n++] =
            "no majority of the storage nodes answered: these figures are from this node, and may be stale";
    if (dead > 0)
        ret_warnings[n++] = "not all storage nodes are alive";
    if (volume->configuration.voters_n < GOSSIP_VOTERS_WANTED)
        ret_warnings[n++] = "fewer than three storage nodes: the loss of one node may lose the volume, or "
                            "make it unavailable";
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
    return kept && !gossip_origin_is(volume) && volume->bucket.address[0] == '\0';
}

/* A lean replica has only the pointers of the tags, which state the sizes of their trees. */
static uint64_t count_inodes(const struct replica_volume *replica)
{
    const struct replica_volume_state *state = replica_volume_state(replica);
    const struct replica_path dir = {REPLICA_TAG_POINTERS, strlen(REPLICA_TAG_POINTERS)};
    const uint64_t inodes = replica_bookkeeping_inodes_without(replica);
    uint64_t pointers;
    if (!state->is_lean ||
        replica_map_children(replica_volume_map(replica), dir, state->applied_seq, &pointers) != 0)
        return inodes;
    return inodes - pointers + api_tag_list_count_inodes(replica);
}

static uint64_t count_directories(const struct replica_volume *replica, uint64_t inodes)
{
    const uint64_t others = replica_volume_state(replica)->totals.files + api_tag_list_count_inodes(replica);
    return inodes > others ? inodes - others : 0;
}

/* The store does not record the volumes of its damaged contents. */
static bool knows_damage(struct api_call *call, const struct replica_volume *replica)
{
    struct replica_content_id content;
    uint64_t lost = 0;
    if (replica != NULL)
        (void)replica_catalog_count_lost(replica_volume_map(replica),
                                         replica_volume_state(replica)->applied_seq, &lost);
    return lost > 0 || replica_contents_damaged_next(api_contents(call), NULL, &content) == 0;
}

static bool retains_longer(const struct gossip_space_retention *a, const struct gossip_space_retention *b)
{
    if (a->bounded_ms != b->bounded_ms)
        return a->bounded_ms > b->bounded_ms;
    return a->max_ms >= b->max_ms;
}

/* Any voter can serve a version, so the longest retention that one reports applies. */
static void choose_retention(const struct api_call *call, struct gossip_space_voter *longest)
{
    struct gossip_space_voter voter;
    for (size_t at = 0; call->code == 0 && at + sizeof voter <= call->answer_n; at += sizeof voter) {
        memcpy(&voter, call->answer + at, sizeof voter);
        if (voter.has_answered && retains_longer(&voter.retention, &longest->retention))
            *longest = voter;
    }
}

static void pack_retention(struct api_pack *out, const struct gossip_space_voter *voter)
{
    const struct gossip_space_retention *retention = &voter->retention;
    const bool is_bounded = retention->bounded_ms > retention->min_ms;
    if (!api_pack_has(out, "retention", voter->has_answered))
        return;
    api_pack_map(out, "retention");
    api_pack_uint(out, "min_ms", retention->min_ms);
    api_pack_uint_or_nil(out, "bounded_ms", is_bounded, retention->bounded_ms);
    api_pack_uint_or_nil(out, "bounded_size", is_bounded, retention->bounded_bytes);
    api_pack_uint(out, "max_ms", retention->max_ms);
    api_pack_uint_or_nil(out, "share", retention->max_ms > retention->bounded_ms, retention->percent);
    api_pack_end(out);
}

/* The list is incomplete if a voter has more, or if none has answered. */
static void pack_voters_damage(struct api_call *call)
{
    struct gossip_space_voter voter;
    bool is_answered = false, has_more = false;
    api_pack_map(&call->result, "voters_damage");
    api_pack_list(&call->result, "contents");
    for (size_t at = 0; call->code == 0 && at + sizeof voter <= call->answer_n; at += sizeof voter) {
        memcpy(&voter, call->answer + at, sizeof voter);
        is_answered |= voter.has_answered;
        has_more |= voter.damage.has_more;
        for (size_t i = 0; i < voter.damage.n; i++)
            api_pack_hex(&call->result, NULL, voter.damage.contents[i].root, REPLICA_HASH_SIZE);
    }
    api_pack_end(&call->result);
    api_pack_bool(&call->result, "more", has_more || !is_answered);
    api_pack_end(&call->result);
}

/* status: the answer of the archiver, of status_n bytes; empty if there is none. */
static void reply_info(struct api_call *call, int code, const uint8_t *status, size_t status_n)
{
    static const struct replica_volume_state UNKNOWN;
    const struct gossip_volume *volume = api_call_volume(call);
    const struct replica_volume *replica = api_call_replica(call);
    const struct replica_volume_state *state = replica == NULL ? &UNKNOWN : replica_volume_state(replica);
    const uint64_t inodes = replica == NULL ? 0 : count_inodes(replica);
    const char *warnings[WARNINGS_MAX];
    struct gossip_bucket_status bucket;
    size_t n;
    if (volume == NULL) {
        api_call_fail(call, REPLICA_E_DELETED, NULL);
        return;
    }
    if (code == REPLICA_E_DENIED) {
        api_volume_refresh_fail(call);
        return;
    }
    n = collect_warnings(call, volume, code, warnings);
    pack_volume(&call->result, gossip_peer_member(api_peer(call)), volume);
    api_pack_uint(&call->result, "size", state->totals.bytes);
    api_pack_uint_or_nil(&call->result, "quota_used", volume->quota != 0,
                         replica == NULL ? 0 : replica_quota_usage(replica));
    api_pack_uint(&call->result, "files", state->totals.files);
    api_pack_uint(&call->result, "directories", replica == NULL ? 0 : count_directories(replica, inodes));
    api_pack_uint(&call->result, "inodes", inodes);
    api_pack_uint(&call->result, "history_size",
                  replica == NULL ? 0 : replica_volume_horizon(replica).history_bytes);
    pack_retention(&call->result, call->state);
    api_pack_uint(&call->result, "log_size", state->log_bytes);
    api_pack_uint(&call->result, "log_commits", state->ordered_seq - state->base_seq);
    api_pack_uint_or_nil(&call->result, "last_commit_ms", state->last_commit_ms != 0, state->last_commit_ms);
    api_pack_bin(&call->result, "state_hash", state->totals.state_hash, REPLICA_HASH_SIZE);
    api_volume_origin_pack_listing(&call->result, replica, state->applied_seq);
    api_pack_bool(&call->result, "lean", state->is_lean);
    api_pack_bool(&call->result, "kept", is_kept(call, volume));
    api_pack_bool(&call->result, "damage", knows_damage(call, replica));
    if (api_pack_has(&call->result, "bucket_status",
                     api_volume_bucket_read_status(status, status_n, &bucket))) {
        api_pack_map(&call->result, "bucket_status");
        api_volume_bucket_pack_status(call, volume, &bucket, &call->result);
        api_pack_end(&call->result);
    }
    api_pack_list(&call->result, "warnings");
    for (size_t i = 0; i < n; i++)
        api_pack_cstr(&call->result, NULL, warnings[i]);
    api_pack_end(&call->result);
    api_call_reply(call);
}

static void on_bucket_status(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    (void)context;
    reply_info(call, 0, result, code == 0 ? n : 0);
}

void api_volume_info(struct api_call *call)
{
    const struct gossip_volume *volume = api_call_volume(call);
    struct gossip_space_voter *longest = api_call_state(call, sizeof *longest, free);
    bool reloads = true;
    API_TASK (call) {
        if (API_PARAMS(call, API_BOOL("reload", &reloads)) != 0)
            return;
        if (!reloads) {
            reply_info(call, 0, NULL, 0);
            return;
        }
        API_AWAIT(call, api_volume_refresh(call, GOSSIP_RELOAD_QUORUM));
        if (call->code != 0) {
            reply_info(call, call->code, NULL, 0);
            return;
        }
        API_AWAIT(call, api_volume_refresh_horizon(call));
        choose_retention(call, longest);
        if (volume != NULL && volume->bucket.address[0] != '\0') {
            api_volume_bucket_ask_status(call, &volume->id, on_bucket_status, NULL);
            return;
        }
        pack_voters_damage(call);
        reply_info(call, 0, NULL, 0);
    }
}
