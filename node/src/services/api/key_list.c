/* key.list: the credentials that the members use, the tokens of this node, their issuers, and the revocations. */
#include "services/api/methods.h"

#include "backends/credential/invited.h"
#include "backends/credential/lineage.h"
#include "backends/store/store.h"
#include "daemon/revocation/roll.h"
#include "gossip/scope.h"
#include "replica/merkle.h"

#include <stdlib.h>
#include <string.h>

struct listing {
    struct node_roll roll;
    int directory;
    struct node_invited invited;
};

/* The names and the URLs of the volumes, ordered by their hashes. */
struct names {
    struct hashed_name {
        struct replica_hash hash;
        const char *text;
    } * items;
    size_t n;
};

static int compare_hashes(const void *a, const void *b)
{
    return memcmp(a, b, REPLICA_ID_SIZE);
}

static void add_name(struct names *names, const char *text)
{
    struct hashed_name *name = &names->items[names->n++];

    name->text = text;
    replica_merkle_hash_bytes(text, strlen(text), &name->hash);
}

/* The caller frees the items. Without memory, no name is known. */
static struct names hash_names(const struct gossip_control *control)
{
    struct names names = {.items = calloc(2 * gossip_control_volumes(control) + 1, sizeof *names.items)};
    if (names.items == NULL)
        return names;

    for (size_t i = 0; i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);

        add_name(&names, volume->name);
        if (volume->origin.url[0] != '\0')
            add_name(&names, volume->origin.url);
    }
    qsort(names.items, names.n, sizeof *names.items, compare_hashes);
    return names;
}

static const char *find_name(const void *context, const struct replica_id *hash)
{
    const struct names *names = context;
    const struct hashed_name *name =
        names->n == 0 ? NULL : bsearch(hash, names->items, names->n, sizeof *name, compare_hashes);
    return name == NULL ? "" : name->text;
}

/* The credential of a member or a token, or one of its issuers. */
struct use {
    const struct node_roll_member *member; /* NULL for a token */
    const struct node_lineage *lineage;
    size_t depth;
};

/* Puts each credential after its issuer. */
static int compare_uses(const void *a, const void *b)
{
    const struct use *x = a, *y = b;
    for (size_t i = 0; i <= x->depth && i <= y->depth; i++) {
        const int order = replica_id_compare(&x->lineage->keys[i].id, &y->lineage->keys[i].id);
        if (order != 0)
            return order;
    }
    return (x->depth > y->depth) - (x->depth < y->depth);
}

static bool is_direct_use(const struct use *use)
{
    return use->member != NULL && use->depth + 1 == use->lineage->n;
}

/* All n uses are of the same credential. */
static void pack_credential(struct api_call *call, const struct use *uses, size_t n,
                            const struct names *names, struct api_pack *out)
{
    struct node_lineage lineage = *uses->lineage;
    struct node_key_info *key = &lineage.keys[uses->depth];
    struct gossip_principal own;
    lineage.n = uses->depth + 1;
    node_keyring_principal(node_get_keyring(api_node(call->api)), &own);
    if (gossip_scope_confines(&own) && node_lineage_find(&lineage, &own.tenant) == NULL)
        key->volumes_n = 0; /* A hash would confirm a guess at the name of another tenant's volume. */
    api_pack_map(out, NULL);
    node_lineage_pack(&lineage, uses->depth, api_pack_values(out, NODE_LINEAGE_PAIRS));
    node_lineage_pack_volumes(key, find_name, names, api_pack_values(out, 1));
    api_pack_bool(out, "revoked",
                  node_revoked_covers(node_revoker_set(node_get_revoker(api_node(call->api))), &lineage));
    api_pack_list(out, "nodes");
    for (size_t i = 0; i < n; i++)
        if (is_direct_use(&uses[i]))
            api_pack_store_name(out, NULL, gossip_peer_member(api_peer(call)), &uses[i].member->store);
    api_pack_end(out);
    api_pack_end(out);
}

/* Returns the number of uses. */
static size_t collect_uses(const struct listing *listing, struct use *uses)
{
    size_t n = 0;

    for (size_t i = 0; i < listing->roll.n; i++) {
        const struct node_roll_member *member = &listing->roll.members[i];
        for (size_t depth = 0; depth < member->peer.lineage.n; depth++)
            uses[n++] = (struct use){member, &member->peer.lineage, depth};
    }

    for (size_t i = 0; i < listing->invited.n; i++) {
        const struct node_lineage *token = &listing->invited.lineages[i];
        if (!node_keyring_accepts(node_get_keyring(listing->roll.node), &token->keys[0].id))
            continue; /* Its cluster key was rotated out. */
        for (size_t depth = 0; depth < token->n; depth++)
            uses[n++] = (struct use){NULL, token, depth};
    }
    return n;
}

/* Appends "keys" and "more". */
static void pack_credentials(struct api_call *call, const struct listing *listing, struct api_pack *out)
{
    struct use *uses = calloc((listing->roll.n + listing->invited.n) * NODE_LINEAGE_MAX, sizeof *uses);
    size_t end = 0;
    struct names names;
    if (uses == NULL) {
        out->bytes.failed = true;
        return;
    }
    const size_t n = collect_uses(listing, uses);
    names = hash_names(gossip_peer_control(api_peer(call)));
    qsort(uses, n, sizeof *uses, compare_uses);
    for (size_t first = 0; first < n && !api_pack_is_full(&call->page, UINT64_MAX); first = end) {
        while (end < n && compare_uses(&uses[first], &uses[end]) == 0)
            end++;
        pack_credential(call, &uses[first], end - first, &names, &call->page);
    }
    api_pack_page(out, "keys", &call->page);
    api_pack_bool(out, "more", end < n);
    free(names.items);
    free(uses);
}

static void pack_unknown_nodes(struct api_call *call, const struct node_roll *roll, struct api_pack *out)
{
    api_pack_list(out, "unknown");
    for (size_t i = 0; i < roll->n; i++)
        if (roll->members[i].peer.lineage.n == 0)
            api_pack_store_name(out, NULL, gossip_peer_member(api_peer(call)), &roll->members[i].store);
    api_pack_end(out);
}

static void pack_revocations(const struct node_revoked *revoked, struct api_pack *out)
{
    api_pack_list(out, "revocations");
    for (size_t i = 0; i < node_revoked_count(revoked); i++) {
        const struct node_revocation *revocation = node_revoked_at(revoked, i);
        api_pack_map(out, NULL);
        api_pack_id(out, "id", &revocation->id);
        api_pack_cstr(out, "name", revocation->name);
        api_pack_id(out, "cluster_key", &revocation->cluster_key);
        api_pack_uint(out, "time_ms", revocation->time_ms);
        api_pack_end(out);
    }
    api_pack_end(out);
}

static void free_listing(void *state)
{
    struct listing *listing = state;

    node_roll_close(&listing->roll);
    node_invited_close(&listing->invited);
    free(listing);
}

static int load_tokens(struct api_call *call)
{
    struct listing *listing = call->state;

    return node_invited_load(listing->directory, &listing->invited);
}

void api_key_list(struct api_call *call)
{
    struct listing *listing = api_call_state(call, sizeof *listing, free_listing);
    API_TASK (call) {
        /* A failure is ignored, because `key revoke` needs the members' credentials on a broken disk too. */
        listing->directory = node_get_store(api_node(call->api))->directory;
        API_AWAIT(call, api_job(call, load_tokens));

        if (node_roll_init(&listing->roll, api_node(call->api)) != 0) {
            api_call_fail(call, REPLICA_E_NOMEM, NULL);
            return;
        }
        while (node_roll_continue(&listing->roll))
            API_AWAIT(call, api_task_sleep(call, NODE_ROLL_POLL_MS));
        pack_credentials(call, listing, &call->result);
        pack_unknown_nodes(call, &listing->roll, &call->result);
        pack_revocations(node_revoker_set(node_get_revoker(listing->roll.node)), &call->result);
        api_call_reply(call);
    }
}
