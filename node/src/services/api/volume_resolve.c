/* Finds or creates the volume of a URL. Only recorded origins are compared, because any writer can take a name. The registry
 * refuses a second volume with the same origin, so concurrent creators get the same one. Clients request the first listing. */
#include "services/api/volume_origin.h"

#include "backends/origin/client.h"
#include "gossip/origin_name.h"
#include "platform/config/origin_word.h"
#include "platform/process/quote.h"
#include "services/api/methods.h"
#include "services/api/origin_idle.h"
#include "services/api/origin_petition.h"
#include "services/api/origin_refresh.h"
#include "services/api/origin_top.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define REGISTRY_COPY_MS 2000 /* twice the interval at which a node copies the registry */
#define PETITIONS_MAX    3 /* Another cache may delete a new volume whose URL has turned out to be an object. */

struct resolving {
    struct origin_word word;
    char name[GOSSIP_VOLUME_NAME_MAX + 2]; /* An overlong name is refused by its text. */
    struct gossip_peer_request request;
    struct s3_error error;
    struct replica_id view;
    bool creates, may_create, needs_volume;
    bool is_optional; /* The caller prefers any existing volume, and no creation, to an error. */
    bool is_object;   /* A listing has shown the caller that the URL is no directory. */
    bool wants_top;   /* The caller only lists the URL, and not its subdirectories. */
    struct api_origin_top top;
    bool may_ask; /* The node is a cache, for which a storage node may create the volume. */
    struct api_origin_petition asking;
    unsigned petitions_n;
};

static void free_resolving(void *state)
{
    struct resolving *resolving = state;

    api_origin_top_close(&resolving->top);
    gossip_rpc_close(&resolving->asking.rpc);
    free(resolving);
}

static int read_word(struct api_call *call, const char *key, struct origin_word *ret_word)
{
    char text[ORIGIN_WORD_MAX + 1];
    if (API_PARAMS(call, API_NAME(key, text, sizeof text, API_REQUIRED)) != 0)
        return REPLICA_E_INVALID;
    const char *problem = origin_word_parse(text, ret_word);
    return problem == NULL ? 0 : api_call_fail(call, REPLICA_E_INVALID, "%s", problem);
}

/* Creating */

static bool read_patterns(struct replica_pack_reader *reader, char ret_lines[GOSSIP_ORIGIN_INCLUDE_MAX + 1])
{
    size_t count = 0, used = 0, n;
    const char *text;
    (void)replica_pack_read_array(reader, GOSSIP_ORIGIN_INCLUDE_MAX, &count);
    for (size_t i = 0; i < count; i++) {
        if (replica_pack_read_str(reader, GOSSIP_ORIGIN_INCLUDE_MAX, &text, &n) != 0 || n == 0 ||
            used + (i > 0) + n > GOSSIP_ORIGIN_INCLUDE_MAX || memchr(text, '\0', n) != NULL)
            return false;
        used += (size_t)sprintf(ret_lines + used, "%s%.*s", i > 0 ? "\n" : "", (int)n, text);
    }
    return !reader->failed;
}

static int read_origin(struct api_call *call, const struct origin_word *word, struct gossip_origin *origin)
{
    struct replica_pack_reader patterns;
    origin->kind = word->type->kind;
    snprintf(origin->url, sizeof origin->url, "%.*s", (int)word->origin_n, word->url);
    if (API_PARAMS(call, API_NAME("profile", origin->profile, sizeof origin->profile),
                   API_BOOL("anonymous", &origin->is_anonymous),
                   API_UINT("refresh_ms", &origin->refresh_ms, GOSSIP_ORIGIN_REFRESH_MS_MAX)) != 0)
        return REPLICA_E_INVALID;
    if (api_params_find(call, "include", &patterns) && !read_patterns(&patterns, origin->include))
        return api_call_fail(call, REPLICA_E_INVALID,
                             "`include` must be a list of patterns with at most %d bytes in total",
                             GOSSIP_ORIGIN_INCLUDE_MAX);
    if (origin->profile[0] != '\0' && (origin->is_anonymous || !word->type->has_profiles))
        return api_call_fail(call, REPLICA_E_INVALID,
                             "a profile needs an s3:// origin that is not anonymous");
    if (word->origin_n > GOSSIP_ORIGIN_URL_MAX || !gossip_origin_is_valid(origin))
        return api_call_fail(
            call, REPLICA_E_INVALID,
            "an origin's URL has at most %d bytes, and its settings have no control characters",
            GOSSIP_ORIGIN_URL_MAX);
    return 0;
}

static int locate_origin(struct api_call *call)
{
    struct resolving *resolving = call->state;
    return node_origin_client_locate(&resolving->request.control.settings.origin, &resolving->error);
}

/* After locate_origin. A node without an endpoint of its own accepts any, because it reads through the voters. */
static int check_endpoint(struct api_call *call, const struct gossip_volume *volume)
{
    const struct resolving *resolving = call->state;
    const char *own = resolving->request.control.settings.origin.endpoint,
               *recorded = volume->origin.endpoint;
    if (own[0] == '\0' || strcmp(own, recorded) == 0)
        return 0;
    return api_call_fail(call, REPLICA_E_REFUSED,
                         "volume %s has this URL at %s, but this node uses %s; use the volume's name, or "
                         "change the node's endpoint",
                         volume->name, recorded[0] != '\0' ? recorded : "the default endpoint", own);
}

static void prefer_own_vote(struct api_call *call, struct resolving *resolving)
{
    struct gossip_control_request *request = &resolving->request.control;
    const struct origin_type *type = resolving->word.type;
    struct gossip_member_record self;

    if (type->is_near == NULL || !type->is_near(request->settings.origin.url))
        return;

    gossip_member_self(gossip_peer_member(api_peer(call)), &self);
    request->voters[0] = self.store;
    request->voters_n = 1;
}

static bool is_implicit(const struct resolving *resolving)
{
    struct gossip_volume volume = {.features = GOSSIP_FEATURE_ORIGINS,
                                   .origin = resolving->request.control.settings.origin};

    snprintf(volume.name, sizeof volume.name, "%.*s", GOSSIP_VOLUME_NAME_MAX, resolving->name);
    return gossip_origin_name_is_implicit(&volume);
}

/* Unless it fails the call, it leaves the control log's reply in call->code and call->answer. */
static void create_volume(struct api_call *call)
{
    struct resolving *resolving = call->state;
    struct gossip_control_request *request = &resolving->request.control;
    API_TASK (call) {
        if (api_volume_origin_need_operator(call) != 0 || api_volume_origin_need_channel(call) != 0 ||
            api_volume_settings_read_new(call, request) != 0 ||
            read_origin(call, &resolving->word, &request->settings.origin) != 0)
            return;
        if (resolving->is_object)
            gossip_origin_name_select(&request->settings.origin);

        API_AWAIT(call, api_job(call, locate_origin));
        if (call->code != 0) {
            api_call_fail(call, call->code, "%s", resolving->error.message);
            return;
        }
        prefer_own_vote(call, resolving);
        resolving->request.kind = GOSSIP_PEER_CONTROL;
        request->kind = GOSSIP_CONTROL_CREATE;
        request->name = resolving->name;
        if (resolving->needs_volume)
            request->features |= api_origin_idle_features(call, &request->settings.origin);
        if (is_implicit(resolving))
            request->features |= GOSSIP_ORIGIN_NAME_EXACT;
        API_AWAIT(call, api_request_await(call, &resolving->request));
    }
}

static int read_named(struct api_call *call, struct resolving *resolving)
{
    struct gossip_control_request *request = &resolving->request.control;
    bool encrypts = false, has_bucket = false;
    if (read_word(call, "origin", &resolving->word) != 0 ||
        API_PARAMS(call, API_NAME("name", resolving->name, sizeof resolving->name, API_REQUIRED),
                   API_UINT("version", &request->version, 2),
                   API_UINT("voters", &request->voters_wanted, GOSSIP_VOTERS_MAX),
                   API_BOOL("if_missing", &request->if_missing), API_BOOL("encrypt", &encrypts),
                   API_BOOL("bucket", &has_bucket, .must_be = "omitted for a volume with an origin")) != 0)
        return REPLICA_E_INVALID;
    if (!gossip_volume_name_valid(resolving->name, strlen(resolving->name)))
        api_volume_fail_name(call, resolving->name);
    else if (encrypts || has_bucket || request->version == 1)
        api_call_fail(call, REPLICA_E_INVALID,
                      "a volume with an origin has version 2, and no bucket of its own");
    else if (resolving->word.url[resolving->word.origin_n] != '\0')
        api_call_fail(call, REPLICA_E_INVALID,
                      "an origin is a whole repository; select files with --include, and write a slash in a "
                      "revision as %%2F");
    else
        return 0;
    return REPLICA_E_INVALID;
}

/* With if_missing, the log answers with any volume that has the origin. */
static void reply_named(struct api_call *call, const struct resolving *resolving)
{
    const struct replica_id id = API_ANSWER(call, struct replica_id);
    const struct gossip_volume *volume = gossip_control_volume(gossip_peer_control(api_peer(call)), &id);
    const struct gossip_settings *wanted = &resolving->request.control.settings;
    if (volume != NULL &&
        (strcmp(volume->name, resolving->name) != 0 || (wanted->safeguards_on & ~volume->safeguards) != 0 ||
         strcmp(volume->origin.profile, wanted->origin.profile) != 0 ||
         volume->origin.is_anonymous != wanted->origin.is_anonymous))
        api_call_fail(call, REPLICA_E_REFUSED,
                      "volume %s already has this origin, but another name, other credentials or fewer "
                      "safeguards; use that volume, or delete it first",
                      volume->name);
    else if (volume == NULL || check_endpoint(call, volume) == 0)
        api_volume_reply(call, volume);
}

void api_volume_resolve_create(struct api_call *call)
{
    struct resolving *resolving = api_call_state(call, sizeof *resolving, free_resolving);
    API_TASK (call) {
        if (read_named(call, resolving) != 0)
            return;
        API_AWAIT(call, api_task_call(call, create_volume));
        if (call->code != 0)
            api_call_fail_answer(call, NULL, call->code, call->answer, call->answer_n);
        else
            reply_named(call, resolving);
    }
}

/* Resolving */

/* A directory of a repository gets a volume of its own, so that the rest is not listed. */
static void narrow_origin(struct origin_word *word)
{
    if (strlen(word->url) <= GOSSIP_ORIGIN_URL_MAX)
        word->origin_n = strlen(word->url);
}

static void generate_name(struct resolving *resolving)
{
    struct replica_id id;

    api_random_id(&id);
    gossip_origin_name_generate(resolving->word.url, resolving->word.origin_n, &id, resolving->name);
}

/* A caller who can get a volume with all files never gets one with patterns. */
static bool is_eligible(const void *context, const struct gossip_volume *volume)
{
    const struct api_call *call = context;
    const struct resolving *resolving = call->state;
    const bool needs_all_files = resolving->may_create && !resolving->is_optional;

    /* Such a volume remains from the time when the object was a directory. */
    if (resolving->is_object && strcmp(volume->origin.url, resolving->word.url) == 0)
        return false;

    return api_may(call, volume->name, NODE_RIGHT_READ) &&
           !(needs_all_files && volume->origin.include[0] != '\0');
}

static const struct gossip_volume *find_volume(const struct api_call *call)
{
    const struct resolving *resolving = call->state;
    return gossip_origin_resolve(gossip_peer_control(api_peer(call)), resolving->word.url, is_eligible, call);
}

/* The volume's profile may select the endpoint. A node that lacks this profile has none. */
static void locate_found(struct api_call *call)
{
    struct resolving *resolving = call->state;
    struct gossip_origin *own = &resolving->request.control.settings.origin;
    const struct gossip_volume *volume = find_volume(call);
    API_TASK (call) {
        if (volume == NULL)
            return;
        *own = volume->origin;
        own->endpoint[0] = '\0';
        API_AWAIT(call, api_job(call, locate_origin));
    }
}

/* Fails the call if the URL looks like a version of an existing volume. */
static int refuse_version(struct api_call *call, int code, struct origin_word word)
{
    char *version = strrchr(word.url, '@');
    if (version == NULL)
        return 0;
    *version++ = '\0';
    const struct gossip_volume *volume =
        gossip_origin_resolve(gossip_peer_control(api_peer(call)), word.url, is_eligible, call);
    if (volume == NULL)
        return 0;
    return api_call_fail(call, code, "%s URLs cannot select a version; write %s@%.*s instead",
                         word.type->prefix, volume->name, (int)strcspn(version, "/"), version);
}

/* If the key looks like a file, the advice names its directory. */
static void fail_unresolved(struct api_call *call, int code, const struct origin_word *word)
{
    const struct gossip_origin_traits *traits = gossip_origin_traits(word->type->kind);
    const char *slash = strrchr(word->url + strlen(traits->prefix), '/'),
               *dot = slash == NULL ? NULL : strrchr(slash, '.');
    const bool is_file = !traits->has_revisions && dot != NULL && isalpha((unsigned char)dot[1]);
    char origin[sizeof word->url];
    if (refuse_version(call, code, *word) != 0)
        return;
    snprintf(origin, sizeof origin, "%.*s", is_file ? (int)(slash - word->url) : (int)word->origin_n,
             word->url);

    api_call_fail(call, code,
                  "no volume that you may read contains %.300s; an administrator creates one with `remora "
                  "volume create NAME --origin %s`",
                  word->url, node_quote_path(origin).text);
}

static void reply_resolved(struct api_call *call, const struct resolving *resolving)
{
    const struct gossip_volume *volume = find_volume(call);
    if (volume == NULL) {
        const bool is_denied = resolving->creates && !resolving->is_optional;

        fail_unresolved(call, is_denied ? REPLICA_E_DENIED : REPLICA_E_NOTFOUND, &resolving->word);
        return;
    }
    if (check_endpoint(call, volume) != 0)
        return;

    /* A cache cannot know whether it would be allowed a private source again. */
    if (resolving->may_create || (resolving->may_ask && volume->origin.is_anonymous))
        api_origin_idle_note_url(call, volume);
    const char *path = resolving->word.url + strlen(volume->origin.url);
    api_pack_cstr(&call->result, "path", path + (path[0] == '/'));
    api_pack_bool(&call->result, "created", strcmp(volume->name, resolving->name) == 0);
    api_volume_reply(call, volume);
}

/* A volume that could never be listed, perhaps because its prefix is too large, must not capture longer URLs. */
static void check_shorter_prefix(struct api_call *call)
{
    struct resolving *resolving = call->state;
    const struct gossip_volume *volume = find_volume(call);
    API_TASK (call) {
        resolving->needs_volume = volume == NULL;
        if (volume == NULL)
            return;

        char subject[GOSSIP_ORIGIN_SUBJECT_MAX + 1];
        gossip_origin_name_subject(volume, subject);
        if (strlen(subject) >= resolving->word.origin_n)
            return;
        const struct replica_view_options options = {
            .volume = volume->id, .flags = REPLICA_VIEW_READ_ONLY, .is_lazy = true};
        API_AWAIT(call, api_view_owner_open(call, options, GOSSIP_RELOAD_QUORUM, &resolving->view));
        api_view_owner_drop(call, &resolving->view);
        resolving->needs_volume = call->code == REPLICA_E_UNLISTED;
    }
}

/* Any look-up brings this node's registry up to date. A scoped node is denied it, and waits for its next copy. */
static void update_registry(struct api_call *call)
{
    const struct resolving *resolving = call->state;
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_CONTROL, .control = {.kind = GOSSIP_CONTROL_LOOKUP, .name = resolving->name}};
    API_TASK (call) {
        API_AWAIT(call, api_request_await(call, &request));
        if (call->code == REPLICA_E_DENIED)
            API_AWAIT(call, api_task_sleep(call, REGISTRY_COPY_MS));
        else if (call->code != 0 && call->code != REPLICA_E_NOTFOUND)
            api_call_fail(call, REPLICA_E_UNAVAILABLE,
                          "the URL could not be looked up, because the control log did not answer in time");
    }
}

/* Answers the call unless the volume then exists. */
static void ask_storage_node(struct api_call *call)
{
    struct resolving *resolving = call->state;
    struct gossip_origin *own = &resolving->request.control.settings.origin;
    struct api_origin_petition *asking = &resolving->asking;
    const int denied = resolving->is_optional ? REPLICA_E_NOTFOUND : REPLICA_E_DENIED;
    API_TASK (call) {
        narrow_origin(&resolving->word);
        if (refuse_version(call, denied, resolving->word) != 0 || api_volume_origin_need_channel(call) != 0 ||
            read_origin(call, &resolving->word, own) != 0)
            return;

        /* A cache needs no settings of its own, so a failure leaves the endpoint empty. */
        API_AWAIT(call, api_job(call, locate_origin));
        strcpy(asking->petition.url, own->url);
        strcpy(asking->petition.endpoint, own->endpoint);
        asking->petition.is_object = resolving->is_object;

        api_origin_petition_ask(call, asking);
        while (gossip_rpc_is_running(&asking->rpc)) {
            api_call_step(call);
            API_AWAIT(call, api_task_sleep(call, API_ORIGIN_POLL_MS));
        }
        if (asking->ruling.code != 0) {
            api_call_fail(call, asking->ruling.code == REPLICA_E_DENIED ? denied : asking->ruling.code, "%s",
                          asking->ruling.text);
            return;
        }

        if (gossip_volume_name_valid(asking->ruling.name, strlen(asking->ruling.name)))
            strcpy(resolving->name, asking->ruling.name);
        API_AWAIT(call, api_task_call(call, update_registry));
    }
}

static void list_top(struct api_call *call)
{
    struct resolving *resolving = call->state;
    struct gossip_origin *origin = &resolving->request.control.settings.origin;
    API_TASK (call) {
        if (read_origin(call, &resolving->word, origin) != 0)
            return;
        API_AWAIT(call, api_job(call, locate_origin));
        if (call->code != 0) {
            api_call_fail(call, call->code, "%s", resolving->error.message);
            return;
        }

        api_origin_top_start(&resolving->top, origin);
        while (!resolving->top.lister.is_done) {
            api_call_step(call);
            API_AWAIT(call, api_task_sleep(call, API_ORIGIN_POLL_MS));
        }
        api_origin_top_reply(call, &resolving->top, resolving->word.url);
    }
}

static int read_resolving(struct api_call *call, struct resolving *resolving)
{
    struct origin_word parent;

    if (read_word(call, "url", &resolving->word) != 0 ||
        API_PARAMS(call, API_BOOL("create", &resolving->creates),
                   API_BOOL("optional", &resolving->is_optional), API_BOOL("object", &resolving->is_object),
                   API_BOOL("top", &resolving->wants_top)) != 0)
        return REPLICA_E_INVALID;

    if (resolving->is_object && (!origin_word_parent(resolving->word.url, &parent) ||
                                 strlen(resolving->word.url) > GOSSIP_ORIGIN_URL_MAX))
        return api_call_fail(
            call, REPLICA_E_INVALID,
            "the URL of an object lies within a bucket or a repository, and has at most %d bytes",
            GOSSIP_ORIGIN_URL_MAX);
    return 0;
}

void api_volume_resolve(struct api_call *call)
{
    struct resolving *resolving = api_call_state(call, sizeof *resolving, free_resolving);
    API_TASK (call) {
        if (read_resolving(call, resolving) != 0 || api_params_await_cluster(call) != 0)
            return;
        resolving->may_create = resolving->creates && api_volume_origin_is_operator(call);
        resolving->may_ask = resolving->creates && api_origin_petition_may_ask(call);
        if (resolving->may_create)
            narrow_origin(&resolving->word);
        generate_name(resolving);
        if (find_volume(call) == NULL)
            API_AWAIT(call, api_task_call(call, update_registry));
        while (!api_origin_idle_admit_url(call, find_volume(call))) {
            api_call_step(call);
            API_AWAIT(call, api_task_sleep(call, API_ORIGIN_IDLE_POLL_MS));
        }
        if (resolving->is_optional && find_volume(call) == NULL &&
            refuse_version(call, REPLICA_E_NOTFOUND, resolving->word) != 0)
            return;
        while (resolving->may_ask && find_volume(call) == NULL && resolving->petitions_n++ < PETITIONS_MAX)
            API_AWAIT(call, api_task_call(call, ask_storage_node));
        if (resolving->may_create)
            API_AWAIT(call, api_task_call(call, check_shorter_prefix));
        if (resolving->needs_volume && resolving->wants_top &&
            api_origin_top_is_bucket(resolving->word.url)) {
            API_AWAIT(call, api_task_call(call, list_top));
            return;
        }

        API_AWAIT(call, api_task_call(call, resolving->needs_volume ? create_volume : locate_found));
        if (resolving->needs_volume && call->code != 0 && call->code != REPLICA_E_EXISTS)
            api_call_fail_answer(call, NULL, call->code, call->answer, call->answer_n);
        else
            reply_resolved(call, resolving);
    }
}
