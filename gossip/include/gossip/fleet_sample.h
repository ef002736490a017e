/* fleet_sample: a bounded list of contents that stands for the data of a version, however many files that has.
 *
 * A version with up to FLEET_SAMPLE_MAX distinct contents is listed completely, so a node's share of it is exact. Of a larger
 * one, this is a priority sample (Duffield, Lund and Thorup, 2007). It has all large files, and each of its small files stands for
 * several. The estimate of a share is then within a few percent. The draws are the contents' own hashes, so every survey of
 * a version takes the same sample. Pure. */
#ifndef GOSSIP_FLEET_SAMPLE_H
#define GOSSIP_FLEET_SAMPLE_H

#include "replica/ids.h"

#include <stdbool.h>
#include <stddef.h>

/* More than the shards of the largest models. The list takes 24 KiB, and goes to every node. */
#define FLEET_SAMPLE_MAX 512
/* No sum of weights overflows, and a double represents each one. */
#define FLEET_SAMPLE_WEIGHT_MAX ((uint64_t)1 << 53)

struct fleet_sample_item {
    struct replica_content_id content;
    uint64_t weight; /* the bytes of the version that it stands for */
};

/* A zeroed sample is empty. */
struct fleet_sample {
    size_t n;
    /* By descending priority. Until the sample is finished, one further item sets the threshold. */
    struct fleet_sample_item items[FLEET_SAMPLE_MAX + 1];

    /* These are not sent. */
    uint64_t bytes;   /* of all files that were added */
    uint64_t weight;  /* of all items, once it is finished */
    bool is_estimate; /* Some contents are left out. */
};

/* Adds one file. A content counts once for each of its names. */
void gossip_fleet_sample_add(struct fleet_sample *sample, const struct replica_content_id *content);
/* Call this once, after the last file. */
void gossip_fleet_sample_finish(struct fleet_sample *sample);

/* The part of an item's weight that so many bytes of its content stand for. */
uint64_t gossip_fleet_sample_weigh(const struct fleet_sample_item *item, uint64_t present_bytes);
/* Converts a node's sum of those parts, which is untrusted, to bytes of the version. The result equals `bytes` only if the
 * node has the whole sample. */
uint64_t gossip_fleet_sample_estimate(const struct fleet_sample *sample, uint64_t weight);

#endif
