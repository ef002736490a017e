/* Origins in the control log. A volume gets its origin when it is created, and never has a bucket. No two live volumes have the
 * same URL and patterns. */
#ifndef GOSSIP_SRC_CONTROL_ORIGIN_H
#define GOSSIP_SRC_CONTROL_ORIGIN_H

#include "cluster/control/control_registry.h"
#include "gossip/origin.h"

void control_origin_code(struct replica_codec *c, struct gossip_origin *origin);
void control_origin_code_change(struct replica_codec *c, struct gossip_origin_change *change);
bool control_origin_is_named(const struct gossip_settings *settings);
/* Of a CREATE or SET. */
bool control_origin_is_valid(const struct control_proposal *proposal);
bool control_origin_may_propose(const struct control_registry *registry, const struct gossip_principal *from,
                                const struct control_proposal *proposal);

/* The live volume with that URL and those patterns, or NULL. */
const struct gossip_volume *control_origin_find(const struct control_registry *registry,
                                                const struct gossip_origin *origin);
/* Applies a SET. False: it is refused, and the volume may be partly changed. */
bool control_origin_set(const struct control_proposal *proposal, struct gossip_volume *volume);
/* For a failed proposal whose outcome names `obstacle`. False: the reason is not an origin. */
bool control_origin_explain(const struct control_proposal *proposal, const struct gossip_volume *obstacle,
                            char *ret_reason, size_t size);

#endif
