/* A storage node decides whether a cache gets the volume of a URL.
 *
 * A URL beneath --origin-prefixes is opened as if this node's user had opened it. Any other one must be public, which a trial
 * listing without credentials shows. Its volume is then anonymous for good, and voters of every release heed that. */
#include "services/api/origin_petition.h"

#include "backends/origin/client.h"
#include "backends/origin/lister.h"
#include "gossip/origin.h"
#include "gossip/origin_name.h"
#include "gossip/scope.h"
#include "platform/config/origin_prefixes.h"
#include "platform/config/origin_word.h"
#include "platform/process/log.h"
#include "platform/process/quote.h"
#include "services/api/api_internal.h"
#include "services/api/origin_refresh.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PETITIONS_MAX 32   /* Each may have a thread. Further caches wait. */
#define TRIAL_KEYS    1000 /* one page of a listing */
#define KEPT_MS       1000 /* A ruling stays for so long, so that each waiting cache gets it. */
#define LIST_SHOWN    400  /* A longer setting would not fit into a ruling. */

/* The petitions for one URL. It is the state of a call that the node makes for itself. */
struct deciding {
    struct node_origin_lister trial; /* first */
    struct node_api *api;
    struct replica_link link;
    struct gossip_origin_petition petition; /* the first one */
    struct gossip_origin origin;
    struct s3_error error;
    struct gossip_origin_ruling ruling;
};

static void free_deciding(void *state)
{
    struct deciding *deciding = state;

    node_origin_lister_close(&deciding->trial);
    replica_list_remove(&deciding->api->petitions, &deciding->link);
    free(deciding);
}

/* Deciding */

static void name_self(const struct node_api *api, char ret_name[GOSSIP_NAME_MAX + 1])
{
    struct gossip_member_record self;

    gossip_member_self(gossip_peer_member(node_get_peer(api->node)), &self);
    snprintf(ret_name, GOSSIP_NAME_MAX + 1, "%s", self.name);
}

/* Returns the URL that --origin-prefixes must cover. The volume of a single file has the file's directory as its origin, and
 * follows links within all of it. The cache may also be wrong that the URL is a file, so that directory must be allowed. */
static struct origin_word find_needed_prefix(const struct gossip_origin_petition *petition)
{
    struct origin_word word;

    if (petition->is_object && gossip_origin_kind_of(petition->url) == GOSSIP_ORIGIN_DIRECTORY) {
        const bool has_parent = origin_word_parent(petition->url, &word);
        assert(has_parent); /* is_canonical has checked that. */
        return word;
    }

    word = (struct origin_word){0};
    snprintf(word.url, sizeof word.url, "%s", petition->url);
    return word;
}

/* The remedy comes first, because a long reason is cut. */
static void refuse_private(struct deciding *deciding, const char *reason)
{
    const char *listed = node_get_config(deciding->api->node)->origin_prefixes;
    const struct origin_word needed = find_needed_prefix(&deciding->petition);
    char name[GOSSIP_NAME_MAX + 1], list[LIST_SHOWN + 1 + sizeof needed.url];

    if (listed == NULL || listed[0] == '\0')
        snprintf(list, sizeof list, "%s", needed.url);
    else
        snprintf(list, sizeof list, "%.*s,%s", LIST_SHOWN, strlen(listed) <= LIST_SHOWN ? listed : "...",
                 needed.url);

    name_self(deciding->api, name);
    deciding->ruling.code = REPLICA_E_DENIED;
    snprintf(
        deciding->ruling.text, sizeof deciding->ruling.text,
        "a cache may add only public sources; to allow this one, run `remora up --origin-prefixes %.800s` on "
        "the storage node %s. %s",
        node_quote_path(list).text, name, reason);
}

static bool is_allowed(const struct node_api *api, const struct gossip_origin_petition *petition)
{
    const struct origin_word needed = find_needed_prefix(petition);

    return origin_prefixes_cover(node_get_config(api->node)->origin_prefixes, needed.url);
}

static int locate_origin(struct api_call *call)
{
    struct deciding *deciding = call->state;

    return node_origin_client_locate(&deciding->origin, &deciding->error);
}

/* A directory, or a server of the operator's choice, may serve this node only because of where it runs. The Hub states whether a
 * repository is public, so its mirrors qualify too. */
static bool can_be_public(const struct gossip_origin *origin)
{
    if (origin->kind == GOSSIP_ORIGIN_DIRECTORY)
        return false;
    return origin->endpoint[0] == '\0' || gossip_origin_traits(origin->kind)->has_revisions;
}

static int count_key(struct node_origin_lister *trial, const struct replica_origin_key *key)
{
    (void)key;
    return trial->keys >= TRIAL_KEYS ? NODE_ORIGIN_LISTER_ENOUGH : 0;
}

static void start_trial(struct deciding *deciding)
{
    assert(deciding->origin.is_anonymous);

    if (deciding->petition.is_object)
        gossip_origin_name_select(&deciding->origin);
    deciding->trial.is_first = true; /* It also tests whether the files can be read. */
    deciding->trial.take = count_key;
    node_origin_lister_start(&deciding->trial, &(struct replica_id){{0}}, &deciding->origin, "", "");
}

/* Sets the ruling unless the source is public. */
static void judge_trial(struct deciding *deciding)
{
    const struct node_origin_lister *trial = &deciding->trial;
    struct gossip_origin_ruling *ruling = &deciding->ruling;
    char reason[sizeof ruling->text];

    if (trial->code == REPLICA_E_UNAVAILABLE) {
        ruling->code = trial->code;
        snprintf(ruling->text, sizeof ruling->text, "a storage node cannot list the URL: %.900s",
                 trial->text);
    } else if (trial->code != 0 && !trial->is_object) {
        snprintf(reason, sizeof reason, "Without credentials, its listing fails: %.900s", trial->text);
        refuse_private(deciding, reason);
    } else if (!trial->is_public) {
        refuse_private(deciding, "The Hub calls it private or gated");
    } else if (trial->keys == 0 && !trial->is_object) {
        ruling->code = REPLICA_E_NOTFOUND;
        snprintf(ruling->text, sizeof ruling->text, "%s contains no files; check its spelling",
                 deciding->petition.url);
    }
}

/* Sets the ruling if the cache may not have the volume. Otherwise its code stays REPLICA_E_AGAIN, and origin.is_anonymous says
 * whether the volume must be read without credentials. */
static void examine_url(struct api_call *call)
{
    struct deciding *deciding = call->state;
    const struct gossip_origin_petition *petition = &deciding->petition;
    struct gossip_origin *origin = &deciding->origin;
    struct gossip_origin_ruling *ruling = &deciding->ruling;
    API_TASK (call) {
        origin->kind = gossip_origin_kind_of(petition->url);
        strcpy(origin->url, petition->url);
        origin->is_anonymous = !is_allowed(call->api, petition);

        API_AWAIT(call, api_job(call, locate_origin));
        if (call->code != 0) {
            ruling->code = call->code;
            snprintf(ruling->text, sizeof ruling->text, "on the storage node, %.900s",
                     deciding->error.message);
            return;
        }

        /* The cache's endpoint is only compared, and never contacted. With another one, the cache means other data. */
        if (petition->endpoint[0] != '\0' && strcmp(petition->endpoint, origin->endpoint) != 0) {
            ruling->code = REPLICA_E_REFUSED;
            snprintf(
                ruling->text, sizeof ruling->text,
                "this node uses %s for the URL, but the storage node does not; give them the same endpoint",
                petition->endpoint);
            return;
        }

        /* The operator has allowed this URL, so it needs no trial. */
        if (!origin->is_anonymous)
            return;
        if (!can_be_public(origin)) {
            refuse_private(deciding, "A directory or a server with its own endpoint never counts as public");
            return;
        }

        start_trial(deciding);
        while (!deciding->trial.is_done)
            API_AWAIT(call, api_task_sleep(call, API_ORIGIN_POLL_MS));
        judge_trial(deciding);
    }
}

static void on_resolved(struct node_api *api, uint64_t token, const struct api_outcome *outcome)
{
    struct replica_pack_reader value;
    const char *name;
    size_t n;
    bool is_new = false;

    REPLICA_LIST_EACH (struct deciding, deciding, &api->petitions, link) {
        struct gossip_origin_ruling *ruling = &deciding->ruling;

        if ((uintptr_t)deciding != token)
            continue;
        ruling->code = outcome->code;
        if (outcome->code != 0) {
            snprintf(ruling->text, sizeof ruling->text, "on the storage node, %.900s", outcome->text);
            return;
        }

        if (replica_pack_find(&outcome->result, "created", &value))
            (void)replica_pack_read_bool(&value, &is_new);
        if (is_new && replica_pack_find(&outcome->result, "name", &value) &&
            replica_pack_read_str(&value, GOSSIP_VOLUME_NAME_MAX, &name, &n) == 0)
            memcpy(ruling->name, name, n);
    }
}

static void create_volume(struct deciding *deciding)
{
    struct api_pack params = {0};
    int rv = REPLICA_E_NOMEM;

    api_pack_map(&params, NULL);
    api_pack_cstr(&params, "url", deciding->petition.url);
    api_pack_bool(&params, "create", true);
    api_pack_bool(&params, "optional", deciding->petition.is_object);
    api_pack_bool(&params, "object", deciding->petition.is_object);
    api_pack_bool(&params, "anonymous", deciding->origin.is_anonymous);
    api_pack_end(&params);

    if (!params.bytes.failed)
        rv = api_call_make_awaited(deciding->api, "volume.resolve", &params.bytes, on_resolved,
                                   (uintptr_t)deciding);
    replica_buffer_close(&params.bytes);
    if (rv != 0)
        deciding->ruling =
            (struct gossip_origin_ruling){.code = rv, .text = "the storage node is out of memory"};
}

static void decide(struct api_call *call)
{
    struct deciding *deciding = call->state;
    API_TASK (call) {
        API_AWAIT(call, api_task_call(call, examine_url));
        if (deciding->ruling.code == REPLICA_E_AGAIN)
            create_volume(deciding);
        while (deciding->ruling.code == REPLICA_E_AGAIN)
            API_AWAIT(call, api_task_sleep(call, API_ORIGIN_POLL_MS));

        if (deciding->ruling.name[0] != '\0')
            node_log(NODE_LOG_INFO, "origin_added", "volume=%s origin=\"%s\" public=%d",
                     deciding->ruling.name, deciding->petition.url, deciding->origin.is_anonymous);
        API_AWAIT(call, api_task_sleep(call, KEPT_MS));
        api_call_end(call);
    }
}

/* Receiving */

static void begin_deciding(struct node_api *api, const struct gossip_origin_petition *petition)
{
    static const struct api_method METHOD = {.name = "volume.resolve"};

    if (api->stopping || api->petitions.n >= PETITIONS_MAX)
        return;

    struct deciding *deciding = calloc(1, sizeof *deciding);
    struct api_call *call = deciding != NULL ? api_call_new_internal(api, &METHOD) : NULL;
    if (call == NULL) {
        free(deciding);
        return;
    }

    deciding->api = api;
    deciding->petition = *petition;
    deciding->ruling.code = REPLICA_E_AGAIN;
    replica_list_append(&api->petitions, &deciding->link);
    call->state = deciding;
    call->free_state = free_deciding;
    api_task_call(call, decide);
}

static const struct deciding *find_deciding(const struct node_api *api,
                                            const struct gossip_origin_petition *petition)
{
    REPLICA_LIST_EACH (const struct deciding, deciding, &api->petitions, link) {
        const struct gossip_origin_petition *first = &deciding->petition;

        if (strcmp(first->url, petition->url) == 0 && strcmp(first->endpoint, petition->endpoint) == 0 &&
            first->is_object == petition->is_object)
            return deciding;
    }
    return NULL;
}

/* Another spelling could pass for one URL among the prefixes, and then be opened as another. */
static bool is_canonical(const struct gossip_origin_petition *petition)
{
    struct origin_word word, parent;

    if (origin_word_parse(petition->url, &word) != NULL || strcmp(word.url, petition->url) != 0)
        return false;
    return !petition->is_object || origin_word_parent(petition->url, &parent);
}

/* Answers at once. While a decision is in progress, the code is REPLICA_E_AGAIN, and the cache repeats its petition. */
static struct gossip_origin_ruling rule(struct node_api *api, const struct gossip_principal *from,
                                        const struct gossip_origin_petition *petition)
{
    const struct gossip_origin_ruling pending = {.code = REPLICA_E_AGAIN};
    struct gossip_principal own;

    node_keyring_principal(node_get_keyring(api->node), &own);
    if (!gossip_scope_is_full(&own))
        return (struct gossip_origin_ruling){
            .code = REPLICA_E_DENIED,
            .text = "the storage node that was asked has no full credential; use the URL on one that has"};
    if (!from->every_volume)
        return (struct gossip_origin_ruling){.code = REPLICA_E_DENIED,
                                             .text = "a scoped credential may not add an origin"};
    if (!is_canonical(petition))
        return (struct gossip_origin_ruling){
            .code = REPLICA_E_INVALID, .text = "the storage node does not understand the URL; upgrade it"};

    const struct deciding *deciding = find_deciding(api, petition);
    if (deciding == NULL) {
        begin_deciding(api, petition);
        return pending;
    }

    /* A cache deletes a new volume that it cannot list. The next petition then needs a new decision. */
    struct gossip_origin_ruling ruling = deciding->ruling;
    const struct gossip_control *control = gossip_peer_control(node_get_peer(api->node));
    if (ruling.name[0] != '\0' && gossip_control_volume_by_name(control, ruling.name) == NULL)
        return pending;

    /* A name tells a cache that it has created the volume, and must announce or delete it. Only the first petition gets it. */
    if (!replica_id_equal(&petition->id, &deciding->petition.id))
        ruling.name[0] = '\0';
    return ruling;
}

int api_origin_petition_receive(void *api, const struct gossip_message *message, struct gossip_update *update)
{
    struct gossip_origin_petition petition;

    if (REPLICA_DECODE(message->payload, message->size, gossip_origin_petition_code, &petition) != 0)
        return REPLICA_E_MALFORMED;

    struct gossip_origin_ruling ruling = rule(api, message->from, &petition);
    ruling.id = petition.id;
    GOSSIP_RPC_SEND(update, &message->from->store, GOSSIP_MODULE_REPLICATION, GOSSIP_ORIGIN_RULING,
                    gossip_origin_petition_code_ruling, &ruling, false);
    return 0;
}
