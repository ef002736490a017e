#include "platform/process/bucket.h"

#include "platform/process/loop.h"

#include <assert.h>
#include <pthread.h>
#include <stdlib.h>

/* How far the past can be caught up: long enough for a thread that woke late, and too short for others on the link
 * to notice. */
#define SAVED_US 100000

struct node_bucket {
    pthread_mutex_t lock;
    uint64_t rate;
    uint64_t free_us; /* when all that was taken will have moved */
};

struct node_bucket *node_bucket_new(uint64_t rate)
{
    struct node_bucket *bucket = calloc(1, sizeof *bucket);
    assert(rate > 0);
    if (bucket == NULL)
        return NULL;
    pthread_mutex_init(&bucket->lock, NULL);
    bucket->rate = rate;
    return bucket;
}

void node_bucket_destroy(struct node_bucket **bucket)
{
    if (*bucket == NULL)
        return;
    pthread_mutex_destroy(&(*bucket)->lock);
    free(*bucket);
    *bucket = NULL;
}

uint64_t node_bucket_take(struct node_bucket *bucket, size_t n)
{
    uint64_t now_us = node_now_us(), begin_us;
    pthread_mutex_lock(&bucket->lock);
    if (bucket->free_us + SAVED_US < now_us)
        bucket->free_us = now_us - SAVED_US;
    begin_us = bucket->free_us;
    bucket->free_us += (uint64_t)n * 1000000 / bucket->rate;
    pthread_mutex_unlock(&bucket->lock);
    return begin_us > now_us ? begin_us - now_us : 0;
}
