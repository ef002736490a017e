/* read: a range of one version of an object, from an origin of any type. For the thread of the client's loop.
 *
 * Invariant: the reader gets no byte before the origin has proved that it belongs to the listed version.
 *
 * Some services count the requests for their files, and redirect each to a signed URL that serves the whole
 * file. A *resolution* gets such a *link*, so that all reads of the file can share it. */
#ifndef ORIGIN_READ_H
#define ORIGIN_READ_H

#include "platform/origin/client.h"

struct origin_range {
    uint64_t offset, size; /* It is not empty, and lies within the object. */
};

/* What the last response has proved. */
enum origin_verdict {
    ORIGIN_NO_BODY, /* After a success, it means that the object now ends before the range. */
    ORIGIN_LISTED,
    ORIGIN_OTHER_VERSION,
    ORIGIN_UNPROVEN, /* It lacks the version or the size, as when the server transcodes the object. */
};

/* The caller sets the first group of fields, and zeroes the others. All is borrowed until `done`. */
struct origin_read {
    struct origin_client *client;
    const struct replica_origin_object *object;
    /* From a resolution, perhaps on another node, so it is untrusted; NULL: none. If a resolution has one,
     * the service has refused that link, and the new one is tested. */
    const char *link;
    /* On the loop, before each attempt. NULL: the read only tests the object's first byte. */
    struct origin_range (*begin)(void *context);
    /* Gets consecutive bytes of that range, off the loop. Returns 0 or an errno. */
    int (*write)(void *context, uint64_t offset, const void *bytes, size_t n);
    uint64_t (*count_awaited)(void *context); /* Optional; as in struct http_data. */
    /* On the loop, exactly once, and never from within a function of this header. It may free the read. */
    void (*done)(struct origin_read *read);
    /* Optional. On the loop, repeatedly, while a working origin holds the object back to restore it. */
    void (*note_hold)(struct origin_read *read);
    void *context;
    uint64_t medium;     /* of the volume's last listing (replica/origin.h), or 0 */
    uint32_t *throttles; /* as in struct http_request */

    /* The results that the type sets. */
    enum origin_verdict verdict;
    struct s3_error error; /* Its message names the object, and the identity that was refused. */
    struct http_counters traffic;
    struct replica_buffer new_link; /* of a resolution, which the caller wipes; empty: the file has none */
    uint32_t pause_ms;              /* for which the service wants no further request */
    bool relies_on_link;            /* from the first byte on: only `link` says that they are the object's */
    bool is_link_refused;
    bool lacks_credentials; /* It was denied unsigned, and the node may still find its credentials. */
    bool is_origin_refused; /* The refusal concerns the whole origin, although some files may be public. */

    /* 0, CANCELLED, or a result of gossip/origin_order.h. */
    int code;

    void *state; /* the type's; zeroed at first */
    struct node_post post;
};

void origin_read_start(struct origin_read *read);
/* Only for a type that has `resolve`. */
void origin_read_resolve(struct origin_read *read);
/* Makes `done` come soon. Does nothing to a read that is done. */
void origin_read_cancel(struct origin_read *read);

/* For the types */

/* Resets the verdict, and returns the range of the next attempt. */
struct origin_range origin_read_begin_attempt(struct origin_read *read);
/* Passes bytes on if the verdict is LISTED. Returns 0 or an errno. Any thread. */
int origin_read_write(struct origin_read *read, uint64_t offset, const void *bytes, size_t n);
/* The count_awaited of a struct http_data whose context is a read. */
uint64_t origin_read_count_awaited(void *context);
/* The size of the whole object, as a successful response states it; UINT64_MAX: it does not. Any thread. */
uint64_t origin_read_stated_size(const struct http_response *response);
/* Sets the error, and puts the object's URL before the text. Any thread. */
void origin_read_fail(struct origin_read *read, enum s3_cause cause, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Classifies the results, frees the state, and calls `done`, later. Any thread. */
void origin_read_end(struct origin_read *read);

#endif
