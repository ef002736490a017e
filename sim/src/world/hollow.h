/* The inside of hollow files (sim/hollow.h).
 *
 *   hollow.c         puts and fetches them
 *   hollow_store.c   records which of their pieces a node has
 *   hollow_flow.c    carries their pieces between nodes; ../bucket/transfer.c does so for the bucket */
#ifndef SIM_SRC_WORLD_HOLLOW_H
#define SIM_SRC_WORLD_HOLLOW_H

#include "world/inside.h"

/* Ids that are equal in `random` and `size` are equal. */
struct replica_content_id hollow_make_id(struct gossip_random *random, uint64_t size);
bool hollow_is(const struct replica_content_id *id);

/* A store that has the hollow contents itself, and leaves all others to `real`, which it borrows. It is
 * returned to the caller. */
struct replica_contents *hollow_store_new(struct replica_contents *real);
/* As replica_contents_write, without the bytes. Errors: ABSENT (not begun, or a piece above is missing). */
int hollow_store_write(struct replica_contents *contents, const struct replica_content_id *id,
                       struct replica_piece piece);

void hollow_flow_start(struct world *world, size_t from, size_t to, const struct gossip_upload *upload);
void hollow_flow_send(struct world *world, const struct event *event);
void hollow_flow_report(struct world *world, const struct event *event);

/* The unit in which hollow data takes turns on a link. */
uint64_t hollow_flow_segment_bytes(const struct lane *lane);

#endif
