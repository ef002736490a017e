/* Purges in a world. The oracles let only files with the name WORLD_SECRET vanish from views. In world_converge they check
 * that each purged version is gone from all nodes, for which it needs at least WORLD_SECRET_BYTES bytes that no other file has. */
#ifndef SIM_PURGE_H
#define SIM_PURGE_H

#include "gossip/survey.h"
#include "sim/world.h"

#define WORLD_SECRET       "secret"
#define WORLD_SECRET_BYTES 16

struct world_purge;

/* Purges a path and all files with the same bytes in the view's volume, in as many rounds as it takes. The world owns the result. */
struct world_purge *world_purge_command_start(struct world *world, size_t node, const struct replica_id *view,
                                              const char *path);
/* False: the command was interrupted. */
bool world_purge_command_wait(struct world *world, const struct world_purge *purge);
/* Commits only the first round, like a command that is interrupted after it. NULL: the view is missing, or its map cannot be read. */
struct world_call *world_purge_start(struct world *world, size_t node, const struct replica_id *view,
                                     const char *path);
/* Runs a survey of the purges that the node knows. The result is borrowed from *ret_survey, which the caller destroys. */
const struct gossip_survey_result *world_purge_survey(struct world *world, size_t node,
                                                      const struct replica_id *volume,
                                                      struct gossip_survey **ret_survey);
/* Runs `cluster forget` on a node with a voter's credential: for that name or store id, or else for all nodes that have been offline
 * for so long. Returns the number of forgotten nodes. The oracles no longer look at their disks, nor at those of nodes that announce
 * GOSSIP_MEMBER_EPHEMERAL. */
size_t world_purge_forget(struct world *world, size_t node, const char *name, uint64_t dead_for_ms);
/* Whether a node's disk has a file's bytes as a content, or their beginning in any record. */
bool world_purge_finds(const struct world *world, size_t node, const void *bytes, size_t n);
/* Whether any object below the address has the beginning of a file. Objects that a late request has created do not count:
 * no wipe can prevent them. */
bool world_purge_finds_in_bucket(struct world_bucket *bucket, const char *address, const void *bytes);

#endif
