#include "services/api/origin_idle.h"

#include "platform/config/mount_words.h"
#include "platform/process/log.h"
#include "services/api/api_internal.h"

#include <assert.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

/* Proposals */

struct proposing {
    struct gossip_peer_request request;
    char url[GOSSIP_ORIGIN_URL_MAX + 1];
};

static void run_proposal(struct api_call *call)
{
    const struct proposing *proposing = call->state;

    API_TASK (call) {
        API_AWAIT(call, api_request_await(call, &proposing->request));
        if (call->code == 0 && proposing->request.control.kind == GOSSIP_CONTROL_DELETE)
            node_log(NODE_LOG_INFO, "volume_expired", "volume=%s origin=\"%s\"", call->volume_name,
                     proposing->url);
        api_call_end(call);
    }
}

/* A proposal that cannot be made now is repeated. */
static void propose(void *context, const struct gossip_control_request *request)
{
    static const struct api_method METHOD = {.name = "volume.expire"};
    struct node_api *api = context;
    const struct gossip_volume *volume =
        gossip_control_volume_by_name(gossip_peer_control(node_get_peer(api->node)), request->name);

    if (volume == NULL || api->stopping)
        return;

    struct proposing *proposing = calloc(1, sizeof *proposing);
    if (proposing == NULL)
        return;
    struct api_call *call = api_call_new_internal(api, &METHOD);
    if (call == NULL) {
        free(proposing);
        return;
    }

    call->state = proposing;
    call->free_state = free;
    snprintf(call->volume_name, sizeof call->volume_name, "%s", volume->name);
    snprintf(proposing->url, sizeof proposing->url, "%s", volume->origin.url);
    proposing->request = (struct gossip_peer_request){.kind = GOSSIP_PEER_CONTROL, .control = *request};
    proposing->request.control.name = call->volume_name;
    api_task_call(call, run_proposal);
}

/* The module */

/* A test cannot wait for a week. */
static void shorten_for_tests(struct gossip_idle_options *options)
{
    const char *text = getenv("REMORA_TEST_IDLE_MS");

    if (text == NULL)
        return;

    const uint64_t period_ms = strtoull(text, NULL, 10);
    if (period_ms > 0 && period_ms < options->floor_ms)
        options->period_ms = options->floor_ms = period_ms;
}

int api_origin_idle_start(struct node_api *api)
{
    assert(api->idle.peer == NULL);

    api->idle = (struct gossip_idle){.peer = node_get_peer(api->node), .propose = propose, .context = api};
    gossip_idle_options_default(&api->idle.options);
    shorten_for_tests(&api->idle.options);
    randombytes_buf(&api->idle.seed, sizeof api->idle.seed);

    return gossip_idle_serve(&api->idle);
}

void api_origin_idle_tick(struct node_api *api)
{
    const struct gossip_control *control = gossip_peer_control(node_get_peer(api->node));
    const struct node_config *config = node_get_config(api->node);
    const uint64_t now_ms = node_now_ms();

    /* The settings --mount use names without a call. */
    for (size_t i = 0; i < config->mounts_n; i++) {
        struct mount_words words;
        char message[MOUNT_WORDS_MESSAGE_MAX];

        if (mount_words_parse(config->mounts[i], &words, message) != 0 || words.url[0] != '\0')
            continue;
        const struct gossip_volume *volume = gossip_control_volume_by_name(control, words.name);
        if (volume != NULL)
            (void)gossip_idle_use(&api->idle, &volume->id, true, now_ms);
    }

    gossip_idle_tick(&api->idle, now_ms);
}

/* Calls */

bool api_origin_idle_admit_name(const struct api_call *call, const struct gossip_volume *volume)
{
    assert(volume != NULL);

    /* Such a method returns no file data and changes no volume. Monitoring calls them for all volumes. */
    if (call->method->audit == API_AUDIT_REFUSALS)
        return true;

    const bool keeps = call->session != NULL && replica_set_find(&call->session->urls, &volume->id) == NULL;
    return gossip_idle_use(&call->api->idle, &volume->id, keeps, node_now_ms());
}

bool api_origin_idle_admit_url(const struct api_call *call, const struct gossip_volume *volume)
{
    return volume == NULL || gossip_idle_use(&call->api->idle, &volume->id, false, node_now_ms());
}

/* A volume that is not noted is merely kept. */
void api_origin_idle_note_url(const struct api_call *call, const struct gossip_volume *volume)
{
    struct api_session *session = call->session;

    if (session != NULL && gossip_idle_may_expire(volume) && session->urls.n < GOSSIP_VOLUMES_MAX)
        (void)REPLICA_SET_ADD(&session->urls, struct replica_id, &volume->id);
}

/* The next user of the URL would not give the new volume these options. The node itself asks for an anonymous volume only on
 * behalf of a cache, and would do so again. */
uint32_t api_origin_idle_features(const struct api_call *call, const struct gossip_origin *origin)
{
    const bool has_chosen_anonymous = origin->is_anonymous && call->session != NULL;

    if (origin->profile[0] != '\0' || has_chosen_anonymous || origin->refresh_ms != 0)
        return 0;
    return GOSSIP_IDLE_DISPOSABLE;
}
