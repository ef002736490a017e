/* Descriptions of members, each kept once and counted. A store has a *slot* as long as any description of it
 * is in use: a small number by which every member table finds its own entry at once. */
#ifndef GOSSIP_SRC_DIRECTORY_H
#define GOSSIP_SRC_DIRECTORY_H

#include "gossip/member.h"
#include "replica/table.h"

#define DIRECTORY_NONE UINT32_MAX
/* Bytes of a description: five texts and five numbers are at most 512. The pools fit unless the
 * endpoint has over 120 bytes. */
#define DESCRIPTION_SIZE_MAX 512
#define GENERATION_MAX       ((uint64_t)1 << 62) /* none ever wraps */

/* bytes is the description as it goes over the wire (docs/internals/protocol-cluster.md, "Membership"), and is passed
 * on as it came. */
struct description {
    struct replica_slot by_store;
    struct replica_id store;
    uint64_t generation;
    uint64_t hash; /* of store and generation */
    uint32_t slot;
    uint32_t references;
    uint32_t roles;
    uint32_t weight_mib; /* at least 1 in a group */
    uint32_t features;
    uint32_t size;
    uint16_t site;
    const char *name, *zone, *endpoint, *version, *group, *pools;
    uint8_t bytes[];
};

uint32_t directory_find(const struct gossip_directory *directory, const struct replica_id *store);
/* Errors: MALFORMED. What is in use already is known to be good, and costs a comparison. */
int directory_check(const struct gossip_directory *directory, const struct replica_id *store,
                    const uint8_t *bytes, size_t size);
/* A reference to the description, which was checked. Errors: NOMEM, MALFORMED. */
int directory_take(struct gossip_directory *directory, const struct replica_id *store, const uint8_t *bytes,
                   size_t size, const struct description **ret_description);
void directory_release(struct gossip_directory *directory, const struct description *description);
/* A reference to what a record says. Errors: NOMEM, MALFORMED. */
int directory_describe(struct gossip_directory *directory, const struct gossip_member_record *record,
                       const struct description **ret_description);

#endif
