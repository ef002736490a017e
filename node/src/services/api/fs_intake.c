/* fs.stage, and the intakes of a connection. */
#include "services/api/fs_intake.h"

#include "fs/files/early.h"
#include "services/api/api_internal.h"
#include "services/api/fs.h"

#include <stdlib.h>
#include <string.h>

#define INTAKES_MAX 16 /* of a connection; each has a descriptor */

static void report_span(void *context, const struct replica_stream_notice *notice)
{
    const struct api_intake *intake = context;
    node_early_report(intake->node, &intake->view, (struct replica_path){intake->path, intake->path_size},
                      notice);
}

static void remove_copy(struct node_job *job)
{
    replica_intake_destroy(&((struct api_intake *)job)->copy);
}

static void free_intake(struct node_job *job)
{
    free(job);
}

static struct api_intake *new_intake(const struct api_call *call, struct replica_path path)
{
    struct api_intake *intake = malloc(sizeof *intake + path.size);
    if (intake == NULL)
        return NULL;
    *intake = (struct api_intake){.job = {.run = remove_copy, .done = free_intake},
                                  .copy = replica_intake_new(api_contents(call), report_span, intake),
                                  .node = api_node(call->api),
                                  .view = call->view_id,
                                  .path_size = path.size};
    memcpy(intake->path, path.text, path.size);
    if (intake->copy != NULL)
        return intake;
    free(intake);
    return NULL;
}

struct api_intake *api_fs_intake_take(struct api_call *call, struct replica_path path, bool creates)
{
    if (call->session == NULL || node_get_config(api_node(call->api))->no_early_upload)
        return NULL;
    REPLICA_LIST_EACH (struct api_intake, intake, &call->session->intakes, link)
        if (replica_id_equal(&intake->view, &call->view_id) && intake->path_size == path.size &&
            memcmp(intake->path, path.text, path.size) == 0) {
            replica_list_remove(&call->session->intakes, &intake->link);
            return intake;
        }
    return creates ? new_intake(call, path) : NULL;
}

/* Removing a large file takes long. */
void api_fs_intake_free(struct api_intake *intake)
{
    if (intake != NULL && node_get_workers(intake->node) != NULL) {
        node_workers_submit(node_get_workers(intake->node), &intake->job);
    } else if (intake != NULL) {
        remove_copy(&intake->job);
        free(intake);
    }
}

void api_fs_intake_free_all(struct api_session *session)
{
    while (session->intakes.n > 0)
        api_fs_intake_free(REPLICA_ITEM(replica_list_pop(&session->intakes), struct api_intake, link));
}

/* fs.stage */

struct staging {
    struct api_path path;
    uint64_t fd;
    bool is_staged;
    struct api_intake *intake;
};

static void free_staging(void *state)
{
    api_fs_intake_free(((struct staging *)state)->intake);
    free(state);
}

static int on_staged_bytes(void *call, uint64_t bytes)
{
    api_call_progress(call, bytes, 0);
    return api_call_is_gone(call);
}

static int run_staging(struct api_call *call)
{
    const struct staging *staging = call->state;
    return replica_intake_advance(staging->intake->copy, call->fds[staging->fd], on_staged_bytes, call);
}

void api_fs_intake_stage(struct api_call *call)
{
    struct staging *staging = api_call_state(call, sizeof *staging, free_staging);
    API_TASK (call) {
        if (API_PARAMS(call, API_PATH("path", &staging->path, API_REQUIRED),
                       API_UINT("fd", &staging->fd, API_FDS_MAX - 1)) != 0)
            return;
        if (api_params_has(call, "fd") && staging->fd >= call->fds_n) {
            api_call_fail(call, REPLICA_E_INVALID,
                          "fs.stage: `fd` names a descriptor that did not come with the message");
            return;
        }
        staging->intake = api_fs_intake_take(call, staging->path.path, api_params_has(call, "fd"));
        if (staging->intake != NULL && api_params_has(call, "fd")) {
            API_AWAIT(call, api_job(call, run_staging));
            if (call->code == 0 && call->session != NULL && call->session->intakes.n < INTAKES_MAX) {
                replica_list_append(&call->session->intakes, &staging->intake->link);
                staging->intake = NULL;
                staging->is_staged = true;
            }
        }
        api_pack_bool(&call->result, "staged", staging->is_staged);
        api_call_reply(call);
    }
}
