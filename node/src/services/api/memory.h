/* memory: what all apps together may take of the node's memory by what they send, and by what they do not
 * read. Loop thread only.
 *
 * Small messages are not counted. A larger one is only received once as much is free as the largest there may
 * be needs; until then it waits in the app's socket, in order. When it is whole it takes its own length,
 * until its call is answered. */
#ifndef NODE_API_MEMORY_H
#define NODE_API_MEMORY_H

#include "client/frame.h"
#include "replica/list.h"

#define API_SMALL_MAX (128u << 10) /* bytes of a small message */
#define API_LARGE_MAX ((size_t)64 << 20)
/* Bytes of answers that apps have not read yet. Beyond it the app with most of them is cut off, or there
 * would be none left for the others. */
#define API_QUEUED_MAX ((size_t)128 << 20)

/* For a message that is being received. */
struct api_booking {
    enum { API_BOOKING_NONE, API_BOOKING_AWAITED, API_BOOKING_MADE } state;
    void (*on_made)(struct api_booking *booking); /* it was awaited, and is made now */
    struct replica_link link;
};

struct api_memory {
    size_t taken; /* by messages, and by bookings of FRAME_SIZE_MAX */
    struct replica_list waiting;
    size_t queued; /* bytes of answers that wait to go out */
};

void api_memory_book(struct api_memory *memory, struct api_booking *booking);        /* once */
void api_memory_end_booking(struct api_memory *memory, struct api_booking *booking); /* whatever its state */

/* A whole message of n bytes: it is here already, so it takes what it needs. */
void api_memory_take(struct api_memory *memory, size_t n);
void api_memory_give(struct api_memory *memory, size_t n);

#endif
