/* program: the shares of one program in the node's connections, views and calls (replica/fair_share.h). A program is a
 * process with all its connections. Loop only. */
#ifndef NODE_API_PROGRAM_H
#define NODE_API_PROGRAM_H

#include "services/api/api_internal.h"

/* Sets session->program from the session's pid, uid and socket. */
void api_program_identify(struct api_session *session, int fd);
/* Whether the new session, which has that socket, may stay. */
bool api_program_may_connect(const struct api_session *session, int fd);

/* The next two return 0, or answer the call. */
int api_program_admit_view(struct api_call *call);
int api_program_admit_call(struct api_call *call);

/* The call has created a view with a label. It counts until it is closed, or the connection ends. */
void api_program_note_labelled(const struct api_call *call);
/* The call begins (1), or stops belonging to its session (-1). */
void api_program_count_call(const struct api_call *call, int change);
/* Whether the program that has created that labelled view is still connected. */
bool api_program_has_labelled(const struct node_api *api, const struct replica_id *view);

#endif
