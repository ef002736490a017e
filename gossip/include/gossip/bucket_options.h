/* The periods and sizes of the module bucket. They have a header of their own, because every user of a peer needs them. */
#ifndef GOSSIP_BUCKET_OPTIONS_H
#define GOSSIP_BUCKET_OPTIONS_H

#include <stdbool.h>
#include <stdint.h>

struct gossip_bucket_options {
    uint64_t direct_bytes; /* A commit with less new data sends it to the voters; 4 MiB. */
    uint64_t object_bytes; /* the usual size of an object; 16 MiB */
    uint32_t requests;     /* uploads, and downloads, that a node has in flight at most; 512 */
    uint32_t url_ms;       /* how long a presigned URL is valid; 15 min */
    uint32_t archive_ms;   /* between recovery points, while the volume changes; 5 s */
    uint32_t owner_ms;     /* between the signs of life that the owner writes to the bucket; 20 s */
    uint32_t
        idle_ms; /* An idle PVC waits so much longer between them; 30 min. 0: no volume counts as idle. */
    uint32_t collect_ms; /* between garbage collections; 1 h */
    uint32_t
        grace_ms; /* An object is not retired when it is younger, and not deleted sooner after that; 1 h. */
    /* Returns a counter that grows while orders move bytes. NULL: this node cannot tell a slow order from a stalled one. */
    uint64_t (*count_traffic)(void);
    /* A retirement outlives its object until no registration of the object can be committed any more. Voters refuse an unstamped
     * one that is an hour old, and the floor ends those with a stamp. So the floor must pass it by this time; a day. */
    uint32_t final_ms;
    bool omits_leaf_ids; /* It writes objects as releases before 0.6 did. Only tests set it. */
};
void gossip_bucket_options_default(struct gossip_bucket_options *options);

#endif
