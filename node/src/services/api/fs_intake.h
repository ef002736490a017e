/* Intakes (replica/contents_intake.h): large files whose data leaves this node before fs.put has stored them. Between calls of
 * fs.stage, an intake belongs to its connection. Loop thread only. */
#ifndef NODE_API_FS_INTAKE_H
#define NODE_API_FS_INTAKE_H

#include "replica/contents_intake.h"
#include "services/api/call.h"

struct api_intake {
    struct node_job job;
    struct replica_link link;
    struct replica_intake *copy; /* A job of the call that has taken the intake may use it. */
    struct node *node;
    struct replica_id view;
    size_t path_size;
    char path[];
};

/* Takes the connection's intake for that path of the call's view. If there is none, the result is a new one if `creates`, and
 * otherwise NULL. */
struct api_intake *api_fs_intake_take(struct api_call *call, struct replica_path path, bool creates);
void api_fs_intake_free(struct api_intake *intake); /* It may be NULL. */
void api_fs_intake_free_all(struct api_session *session);

#endif
