/* Rescued copies: states of volumes that this node has kept because the cluster lost them (replica/rewind.h).
 * The node's own users read one under its name, as if it were a read-only volume. Loop thread only. */
#ifndef NODE_API_RESCUE_H
#define NODE_API_RESCUE_H

#include "services/api/call.h"
#include "services/api/health/health.h"

/* The rescued copy that the call's parameter `volume` names, borrowed; NULL: it names none. The call is not
 * answered. */
const struct replica_view_options *api_rescue_find(struct api_call *call);

/* The rescued copy with that name, borrowed; NULL: there is none, or the caller may not see it. */
const struct replica_view_options *api_rescue_named(struct api_call *call, const char *name, size_t n);

/* A view of a volume that the cluster has lost is *stranded*: it cannot commit, and is addressed by the name of
 * a rescued copy and its own label. Returns that copy, borrowed; NULL: the view is not stranded. */
const struct replica_view_options *api_rescue_of_stranded(const struct gossip_peer *peer,
                                                          const struct replica_view_options *view);

/* Refuses to close a rescued copy that gives a stranded view its name. 0, or the call is answered. */
int api_rescue_check_close(struct api_call *call, const struct replica_view_options *view);

/* A task: view.open of the rescued copy that the call names. */
void api_rescue_open(struct api_call *call);

/* Appends the names of the volume's rescued copies, under the key "rescued". */
void api_rescue_pack_names(struct api_call *call, const struct replica_id *volume, struct api_pack *out);

/* Reports the rescued copies, and the volumes whose history differs from that of their voters. */
void api_rescue_judge(struct health *health);

#endif
