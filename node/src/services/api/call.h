/* call: one request of an app, from its message to its answer; and what all methods share. Loop thread only,
 * but for run of a job.
 *
 * A method is a task (task.h). It reads its parameters (fields.h), writes call->result (pack.h), and answers exactly once, with
 * api_call_reply… or api_call_fail. When the client goes, requests that can be cancelled are, and the others run to their end. The
 * call and its state outlive the function that answered it. */
#ifndef NODE_API_CALL_H
#define NODE_API_CALL_H

#include "daemon/shell/node.h"
#include "fs/mount/mount.h"
#include "gossip/answer.h"
#include "gossip/peer.h"
#include "platform/config/policy.h"
#include "platform/config/version_word.h"
#include "platform/process/guess.h"
#include "replica/error.h"
#include "replica/list.h"
#include "services/api/api.h"
#include "services/api/connection.h"
#include "services/api/fields.h"
#include "services/api/pack.h"
#include "services/api/task.h"

#include <stdatomic.h>
#include <sys/types.h>

#define API_DATA_MAX    (1u << 20) /* bytes that travel in a message */
#define API_ENTRIES_MAX 1000       /* of a listing */

/* Calls that go on without their clients: nothing else bounds what they hold, up to 40 MB each. */
#define API_DETACHED_OF_USER_MAX 8
#define API_DETACHED_MAX         16

struct api_call;

/* n bytes of result are borrowed. */
typedef void (*api_done_fn)(struct api_call *call, void *context, int code, const uint8_t *result, size_t n);

/* The answer to a call that the node has made for itself. It is borrowed. */
struct api_outcome {
    int code;
    const char *text;                  /* of an error */
    struct replica_pack_reader result; /* at the map, unless there is an error */
};
typedef void (*api_outcome_fn)(struct node_api *api, uint64_t token, const struct api_outcome *outcome);

/* What a method does to the store. While the disk is nearly full, first those that grow are refused, then the
 * changes, too. */
enum api_effect {
    API_READS,
    API_CHANGES,
    API_GROWS,
};

/* What the parameters of a method name. It is looked up, and the caller's permission is checked, before the method runs. */
enum api_subject {
    API_ON_NODE,     /* nothing, or the method looks it up itself */
    API_ON_VOLUME,   /* `name` */
    API_ON_VERSION,  /* `name`, which may be VOL@X */
    API_ON_VIEW,     /* `view` */
    API_ON_WRITABLE, /* `view`, which must not be read-only */
};

/* Which calls of a method are recorded in the audit log, if they name an audited volume. */
enum api_audit {
    API_AUDIT_ALL,
    API_AUDIT_ONCE,     /* all, but repetitions are left out */
    API_AUDIT_REFUSALS, /* It returns no file data and changes no volume, or it calls api_audit_call_open. */
    API_AUDIT_NODE,     /* It concerns all volumes, and must work even if the log does not. */
};

struct api_method {
    const char *name;
    api_task_fn run;
    enum api_subject subject;
    enum node_right needs; /* of the caller, for the volume or view that it names; ALL: only the node's own */
    bool takes_fds;        /* its params, or their entries, may name descriptors */
    enum api_effect effect;
    enum api_audit audit;
};
/* NULL: no such method. */
const struct api_method *api_methods_find(const char *name, size_t n);

struct api_session; /* a connection and what is bound to it; see api.c */

struct api_call {
    struct node_api *api;
    struct api_session *session; /* NULL: the client has gone */
    uint64_t msgid;
    const struct api_method *method;
    struct replica_buffer message;
    struct replica_pack_reader params; /* at the map */
    uid_t uid;                         /* of the caller */
    gid_t gid;
    uint32_t timeout_ms;  /* what its params say of it; 0: nothing */
    int fds[API_FDS_MAX]; /* the call's, closed with it */
    size_t fds_n;
    void *state; /* of the method */
    void (*free_state)(void *state);

    /* The subject. A method that goes on to another volume or view changes it. */
    struct replica_id view_id, volume_id;
    char volume_name[GOSSIP_VOLUME_NAME_MAX + 1];
    struct replica_view_version version;

    /* The outcome of the last operation (task.h) */
    int code;
    const uint8_t *answer;
    size_t answer_n;

    struct api_pack result; /* an open map, which api_call_reply sends */
    struct api_pack page;   /* the items of a listing; a job may add them */

    /* private */
    struct api_tasks tasks;
    api_outcome_fn tell_outcome; /* of api_call_make_awaited */
    uint64_t outcome_token;
    bool answered;
    bool detached; /* its client was told, and what was asked goes on without him */
    bool ending;   /* a post is under way that destroys it */
    struct node_post end;
    bool edit_durable; /* the edit is answered once it is synced */
    bool looked_up;    /* the volume that it names was asked for through the control log */
    uint64_t
        join_until_ms; /* params.c: the end of the wait for the node to join its cluster; 0: none has begun */
    uint64_t behind, behind_ms;     /* params.c: the commits that the map lacks, and when that last changed */
    uint64_t steps, steps_told_ms;  /* api_call_step */
    struct replica_id changed_view; /* that the call has edited or reloaded; zero: none */
    struct node_mounts_waiter mount_waiter; /* While it waits, … */
    struct replica_buffer held_reply;       /* … this is not sent. */
    uint64_t held_until_ms;                 /* Nor is it while the store may be reopened; 0: no such wait. */
    struct replica_buffer awaited_path;     /* partial.c */
    bool later, job_running;
    uint64_t later_ms;
    void (*continuation)(struct api_call *call); /* of later */
    int (*run)(struct api_call *call);
    int job_code;
    struct node_job job;
    struct replica_link among_jobs; /* of those that wait for a worker */
    struct replica_list requests;
    atomic_bool gone; /* for jobs: the client has gone, stop early */
    atomic_bool progress_posted;
    _Atomic uint64_t progress_bytes, progress_total;
    struct node_post progress_post;
    struct replica_link link; /* of the api */

    uint32_t arrived; /* of a group commit: the ranks that the peer has last counted */
    /* fs.c: the edit under way */
    int (*edit)(void *state, struct replica_view *view, struct replica_kv_batch *log);
    uint64_t edit_told_ms, edit_steps; /* when progress was last said */
    /* call_wait.c: while cached data is evicted for the call */
    struct replica_space_waiter space_waiter;
    /* call_wait.c: the content whose sync the call waits for */
    struct replica_content_id complete_content;
    uint64_t complete_from_ms, complete_flushed;
};

/* api.c */
/* What the caller may do; of a call that runs. */
bool api_may(const struct api_call *call, const char *volume, enum node_right right);
bool api_is_own(const struct api_call *call); /* the node's own user, root or the service's group */
/* Returns 0 if the node has a full credential, or else answers the call. The voters check this too. */
int api_need_full_credential(struct api_call *call, const char *action);
struct node *api_node(const struct node_api *api);
const struct gossip_peer *api_peer(const struct api_call *call);
struct replica_contents *api_contents(const struct api_call *call);
void api_wake_later(struct node_api *api, uint64_t at_ms);
bool api_is_stopping(const struct node_api *api);
/* After an answer was queued: if all that wait to be read take too much memory, the app with most of them is
 * cut off. */
void api_bound_queued(struct node_api *api);
struct api_connection *api_session_connection(const struct api_session *session);

/* view_owner.c */
/* The view is private: it ends with the caller's connection. */
void api_view_owner_set(struct api_call *call, const struct replica_id *view);
void api_view_owner_drop(struct api_call *call, const struct replica_id *view); /* it has ended */
/* Operation: opens a private view under a new id, which *ret_view has at once. */
void api_view_owner_open(struct api_call *call, struct replica_view_options options,
                         enum gossip_reload_mode mode, struct replica_id *ret_view);
/* Whether any connection has that private view. */
bool api_view_owner_exists(const struct node_api *api, const struct replica_id *view);
/* Whether the caller may use a view at all; his rights to its volume are another matter. */
bool api_view_owner_allows(const struct api_call *call, const struct replica_view *view);

/* call.c */
/* A whole message of a session; answers what is not a call itself. message borrowed. */
void api_call_begin(struct node_api *api, struct api_session *session, uid_t uid, gid_t gid,
                    const uint8_t *message, size_t n);
/* Audits the call, looks its subject up, and runs the method from its beginning. */
void api_call_run(struct api_call *call);
void api_call_abandon(struct api_call *call);
void api_call_destroy(struct api_call *call);
void api_call_wake(struct api_call *call); /* its time has come */
/* Whether anybody waits for an answer; if not, the call only waits for what is under way. */
bool api_call_goes_on(struct api_call *call);
/* A call that the node makes for itself, with the rights of its own user. params: one map, taken. `done` gets the answer, which
 * is a map, or the failure, possibly at once, unless the node ends first. Failures are not logged. Errors: NOMEM. */
int api_call_make_awaited(struct node_api *api, const char *method, struct replica_buffer *params,
                          api_outcome_fn done, uint64_t token);
/* Sends the answer, and goes on: what follows is only logged, and ends with api_call_end or api_call_fail. If
 * too many calls go on like that, of its user or of all, the answer is BUSY instead. False: the call has
 * ended. */
bool api_call_reply_and_go_on(struct api_call *call);
void api_call_end(struct api_call *call);

/* The subject as it is now, or NULL if it is gone. It is borrowed until the next await. */
struct replica_view *api_call_view(const struct api_call *call);
const struct gossip_volume *api_call_volume(const struct api_call *call);
struct replica_volume *api_call_replica(const struct api_call *call);

/* The method's state, which the first use allocates as zeros, and free_state frees with the call. NULL: there is no memory, and
 * the call is answered. */
void *api_call_state(struct api_call *call, size_t size, void (*free_state)(void *state));

/* request.c. What a request points to must live as long as the call's state. It has the call's timeout. */

/* Operation: the peer's answer is its outcome. */
void api_request_await(struct api_call *call, const struct gossip_peer_request *request);
/* The same, but an error answers the call, as api_call_fail_answer does. about stays borrowed. */
void api_request_need(struct api_call *call, const struct gossip_peer_request *request, const char *about);
/* Runs beside the task. done is called unless the call ends first. */
void api_request(struct api_call *call, const struct gossip_peer_request *request, api_done_fn done,
                 void *context);
void api_request_cancel_all(struct api_call *call); /* what can be taken back: nobody waits for it any more */
void api_request_free_all(struct api_call *call);   /* the node has ended */
/* call_wait.c */
/* Whether a request that ended with code lacked space that others will free, so that it is worth repeating after
 * REPLICA_SPACE_AGAIN_MS. */
bool api_call_space_is_coming(struct api_call *call, struct replica_space_wait *wait, int code);
/* Operation: evicts cached data until `bytes` fit, as node_make_space does. Its outcome is 0 (try again) or an error. */
void api_call_make_space(struct api_call *call, uint64_t bytes, bool needs_capacity);
/* The same for data of the call's view, which will add `growth` to the usage of its volume. Errors: also QUOTA. */
void api_call_make_space_for_data(struct api_call *call, uint64_t bytes, bool needs_capacity,
                                  uint64_t growth);
/* The call has made progress, so its next api_call_make_space is a first attempt. */
void api_call_reset_space(struct api_call *call);
/* Operation: waits for the sync that makes a filled content COMPLETE. Errors: ABSENT (it was evicted), IO. */
void api_call_wait_for_complete(struct api_call *call, const struct replica_content_id *content);
/* Operation: calls `run` on a worker, where it touches only the call's state, page and descriptors. It returns the outcome. */
void api_job(struct api_call *call, int (*run)(struct api_call *call));
/* The call's one timer, which runs beside the task. */
void api_call_later(struct api_call *call, uint32_t delay_ms, void (*done)(struct api_call *call));
/* On the loop. total 0: unknown. */
void api_call_progress_now(struct api_call *call, uint64_t bytes, uint64_t total);
void api_call_progress_steps(struct api_call *call, uint64_t steps); /* what moves no bytes */
void api_call_step(struct api_call *call); /* Counts one such step, and limits the rate of notifications. */
/* By a job. */
void api_call_progress(struct api_call *call, uint64_t bytes, uint64_t total);
/* Counts a step of a long job, which restarts the client's timeout. Returns false if the client has gone. */
bool api_call_continue_job(struct api_call *call);
bool api_call_is_gone(const struct api_call *call);

/* Sends call->result. */
void api_call_reply(struct api_call *call);
/* Adds call->page under `key`, and "more", and sends the result. */
void api_call_reply_page(struct api_call *call, const char *key, bool has_more);
void api_call_reply_fd(struct api_call *call, int fd); /* fd taken */
void api_call_reply_nil(struct api_call *call);
/* The message names the thing; without a format it is the text of code. Returns code. */
int api_call_fail(struct api_call *call, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* What a module of the peer answered: its reason if it gave one. about: the thing, or NULL. */
void api_call_fail_answer(struct api_call *call, const char *about, int code, const uint8_t *result,
                          size_t n);
/* The outcome of a request, as a struct of gossip/answer.h. */
#define API_ANSWER(call, type) GOSSIP_ANSWER(type, (call)->answer, (call)->answer_n)

/* params.c. Functions that return a code have answered the call unless it is 0. */
bool api_params_find(const struct api_call *call, const char *key, struct replica_pack_reader *ret_reader);
bool api_params_has(const struct api_call *call, const char *key);
int api_params_get_subject(struct api_call *call);

struct api_path {
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
};
/* "path" → canonical; on failure the call is answered. */
int api_params_parse_path(struct api_call *call, const char *text, size_t n, struct api_path *ret_path);
int api_params_get_view(struct api_call *call, struct replica_view **ret_view);
/* The view in the param "source", whose volume the caller must be allowed to read. */
int api_params_get_source(struct api_call *call, struct replica_view **ret_view);
struct replica_view *api_view(const struct api_call *call,
                              const struct replica_id *id); /* NULL: closed meanwhile */
/* Returns 0 if the node is part of a cluster. Otherwise the call waits for that, for up to its explicit timeout, and the method
 * runs again from its beginning. */
int api_params_await_cluster(struct api_call *call);
/* By the param "name" (or "volume"). A name that this node does not know may be younger than its copy of the
 * control log: then the log is asked, and the method runs again from its beginning; so this is the first
 * thing that a method does. */
int api_params_get_volume(struct api_call *call, const char *key, const struct gossip_volume **ret_volume);
/* The same for a parameter that may also name a version, as VOL@X. */
int api_params_get_version(struct api_call *call, const char *key, const struct gossip_volume **ret_volume,
                           struct replica_view_version *ret_version);
/* A member by its name, or by its store's id in hex; of several with one name, the one that is alive. */
int api_params_find_member(struct api_call *call, const char *text, size_t n, struct replica_id *ret_store);
/* Whether a deleted volume of this name can be undeleted. */
bool api_params_is_restorable(const struct api_call *call, const char *name);
/* Of the volumes that the caller may read, the one whose name was probably meant. Empty: none is like it. */
struct node_guess api_params_guess_volume(const struct api_call *call, const char *name);
/* 0, or the call is answered DENIED. */
int api_need(struct api_call *call, const char *volume, enum node_right right);
/* 0 if this node's map of the volume shows all that it showed before the node started. Else the call is
 * answered UNAVAILABLE: a view would miss files that it had. */
int api_need_map(struct api_call *call, const struct replica_id *volume);
/* For the beginning of a method. Returns 0 unless the map is being rebuilt from the log, and the call has a timeout: the call
 * then waits while that makes progress, and the method runs again. */
int api_params_await_map(struct api_call *call, const struct replica_id *volume);
/* For a call that stores data: 0, or the call is answered or will run again, as node_standing_check_writes decides. */
int api_params_await_peers(struct api_call *call);

/* entry.c */
/* The keys of an entry of docs/reference/api.md under the key "path" or "name". */
void api_entry_pack(struct api_pack *out, struct replica_contents *contents, const char *key,
                    struct replica_path path, const struct replica_version *version);
const char *api_entry_kind_name(enum replica_kind kind); /* "file" */
/* What an app says of an entry: kind, mode, owner, times, target, device, xattrs (encoded into xattrs, which
 * the entry then borrows). Values not given stay as they are in *entry. map: the entry's. Answers the call on
 * failure, naming path. */
int api_entry_read(struct api_call *call, const char *path, const struct replica_pack_reader *map,
                   struct replica_entry *entry, struct replica_buffer *xattrs);

/* fs_put.c: how many descriptors a message takes, whatever becomes of it: the highest `fd` of its entries,
 * and one. */
size_t api_fs_put_count_fds(const struct api_call *call);

#endif
