/* bucket: a limit on bytes a second, shared by whoever takes from it. Any thread. */
#ifndef NODE_BUCKET_H
#define NODE_BUCKET_H

#include <stddef.h>
#include <stdint.h>

struct node_bucket;

/* rate: bytes a second, at least 1. NULL: no memory. */
struct node_bucket *node_bucket_new(uint64_t rate);
void node_bucket_destroy(struct node_bucket **bucket);
/* Takes n bytes. Returns how many microseconds the caller has to let pass before it moves them, so that all who
 * take keep to the rate together. What nobody took for a while can be caught up, but no more than a tenth of a
 * second's worth. */
uint64_t node_bucket_take(struct node_bucket *bucket, size_t n);

#endif
