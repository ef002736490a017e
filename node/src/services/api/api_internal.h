/* The inside of struct node_api: connections, calls, and what happens without a call. */
#ifndef NODE_API_INTERNAL_H
#define NODE_API_INTERNAL_H

#include "gossip/idle.h"
#include "gossip/refresh.h"
#include "platform/config/policy.h"
#include "replica/list.h"
#include "replica/set.h"
#include "services/api/call.h"

struct api_session {
    struct node_api *api;
    struct api_connection *connection;
    uid_t uid;
    gid_t gid;
    pid_t pid;                   /* 0: unknown */
    uint64_t program;            /* program.h; 0: a service of the node */
    size_t calls[2];             /* in progress: those that read, and those that change something */
    struct replica_id *labelled; /* views that it has created */
    size_t labelled_n, labelled_capacity;
    struct node_caller caller;
    struct replica_id *views; /* private ones */
    size_t views_n, views_capacity;
    struct api_held *held; /* fs_hold.c: open files, sorted by handle */
    size_t held_n, held_capacity;
    struct replica_list intakes;                 /* fs_intake.c */
    uint64_t handles;                            /* given out so far */
    struct replica_id locked_volume, locked_key; /* lease.c: the lease that this connection has locked */
    struct replica_set urls;                     /* origin_idle.h: the volumes that it uses by their URLs */
    struct replica_link link;
};

/* A request that the api makes for itself: a background commit, or keeping or closing a private view that nobody owns,
 * after the volume that it owned was deleted. */
enum api_errand_kind { API_ERRAND_COMMIT, API_ERRAND_CLOSE, API_ERRAND_DELETE, API_ERRAND_KEEP };

struct api_errand {
    struct node_api *api;
    struct replica_id view;
    enum api_errand_kind kind;
    char volume[GOSSIP_VOLUME_NAME_MAX + 1]; /* of DELETE */
    uint64_t token;                          /* of its request */
    struct replica_link link;
};

/* A view whose changes could not be published in the background, and why. */
struct api_unpublished {
    struct replica_link link;
    struct replica_id view;
    char reason[]; /* a sentence */
};

/* Calls that wait for a worker, in order. */
struct api_jobs {
    struct replica_list waiting;
    size_t n; /* with the workers, or on their way back */
};

struct node_api {
    struct node *node;
    struct node_policy *policy;
    struct api_sockets *sockets; /* NULL once the node accepts no more connections */
    bool stopping;
    struct node_timer *later, *tick;
    uint64_t started_ms;
    uint64_t committed_ms; /* when the timer of background commits last fired */
    struct replica_list sessions;
    struct api_memory memory;
    bool trim; /* many answers were thrown away: libc gives that memory back only if told to */
    struct replica_list calls;
    struct api_jobs jobs, app_jobs; /* app_jobs: of calls that came with descriptors */
    struct replica_list errands;
    struct replica_list unpublished;
    struct replica_list keepers; /* pin_keeper.c */
    uint64_t keepers_made;
    struct gossip_refresh refresh;
    struct gossip_idle idle;
    struct replica_list petitions; /* origin_petition_voter.c */
    size_t warm_contents; /* that the warms of strangers have listed as missing; volume_warm.c limits them */
    size_t op_list_bytes; /* that calls have built and still hold; tree.c limits them */
};

/* call.c: a call without a client or parameters, whose task the caller starts. It owns the private view view_id. NULL: no memory. */
struct api_call *api_call_new_internal(struct node_api *api, const struct api_method *method);
bool api_call_is_internal(const struct api_call *call);
/* Sends the error of a read that waits for the store's reopening, unless that is still expected, and the read may
 * wait until next_ms. */
void api_call_review_held_error(struct api_call *call, uint64_t next_ms);

/* background.c */
void background_sweep(struct node_api *api);  /* closes private views whose connection has gone */
void background_commit(struct node_api *api); /* publishes what is dirty in AUTO views */
/* Calls background_commit once in each interval of --background-commit. */
void background_tick(struct node_api *api, uint64_t now_ms);
/* Whether the timer may commit the view now, if it has changes. */
bool background_may_commit(const struct node_api *api, const struct replica_view_info *info);
void background_close(struct node_api *api);
/* Why the last background commit of a view failed. NULL: it did not, or nothing is left to be published. */
const char *background_problem(const struct node_api *api, const struct replica_view_info *info);

#endif
