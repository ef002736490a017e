/* file_preload: fetches a whole file before a program reads it, and then the next shards while the program is busy.
 *
 * The *shards* of a file are the large files of its directory whose names differ from its own only in their digits. A preload
 * only saves time, so it has no errors. It gives up if the shards do not fit into the cache together, or if the disk is slower
 * than the network. A local file is checked for its descriptor in any case. */
#ifndef NODE_FILE_PRELOAD_H
#define NODE_FILE_PRELOAD_H

#include "fs/files/files.h"

#define NODE_FILE_PRELOAD_AHEAD 2 /* shards; the second one keeps the link busy while the first one ends */

/* The other shards of a file. */
struct node_file_shards {
    uint64_t bytes;
    bool are_too_many; /* Not all of them were counted. */
    struct replica_content_id next[NODE_FILE_PRELOAD_AHEAD];
    size_t next_n;
};

/* Starts zeroed, apart from the caller's fields. It is borrowed until node_file_preload_end, and its file until `done`. */
struct node_file_preloading {
    struct node_file *file;
    struct node_file_shards shards;
    bool needs_descriptor;               /* The file is made ready for node_file_read_fd. */
    void (*done)(void *context);         /* Called once, on the loop. */
    bool (*is_abandoned)(void *context); /* Polled on the loop. */
    void *context;
    /* private */
    struct node_post post;
    struct node_file_fetching fetching;
    uint64_t model_bytes; /* of all shards */
    bool only_checks;
};

/* Any thread. */
void node_file_preload(struct node_file_preloading *preloading);
/* Loop only, during or after `done`. The file's data is not evicted before this call. */
void node_file_preload_end(struct node_file_preloading *preloading);

#endif
