/* Uploads deliver the data of large files while the view's slot serves other calls.
 *
 *   shared_review.c  which calls of a batch have much new data
 *   shared_upload.c  the uploads of a view, and the calls that wait for them */
#ifndef GOSSIP_SRC_SHARED_UPLOAD_H
#define GOSSIP_SRC_SHARED_UPLOAD_H

#include "volume/shared/shared.h"

/* For one call. After that, its commit keeps the slot, so that a file which keeps changing is committed in the end. */
#define SHARED_UPLOADS_MAX 3

struct shared_upload {
    struct replica_link link;
    struct replica_id commit; /* It is detached (quorum_writer_detach.c). */
    struct shared_answer answer;
    struct replica_buffer contents; /* an array of the ids that the volume did not have */
    bool is_ready;                  /* The voters are. */
    bool has_reported;              /* since its contents were last checked */
    size_t calls_n;
};

static inline bool shared_upload_is_awaited(const struct shared_call *call)
{
    return call->upload != NULL && !call->upload->is_ready;
}

/* As review of struct gossip_quorum; context is the module. */
int shared_review(void *context, struct replica_view *view, struct commit *commit);

/* Detaches the view's commit. Its heavy calls wait for it, and all calls return to the queue. Errors: NOMEM. */
int shared_upload_begin(struct shared_view *state, struct commit *commit);
/* Takes the results of uploads, and detaches a slow commit if other calls wait. Errors: those of the store. */
int shared_upload_continue(struct shared_view *state);
/* Abandons the uploads that no call needs any more. */
void shared_upload_sweep(struct shared_view *state);
/* Frees them all. Their commits are left alone. */
void shared_upload_close(struct shared_view *state);
/* Returns an upload of that content, and prefers a ready one. NULL: there is none. */
const struct shared_upload *shared_upload_find(const struct shared_view *state,
                                               const struct replica_content_id *content);

#endif
