/* Rescued copies: states of volumes that this node has kept because the cluster lost them (replica/rewind.h).
 * The node's own users read one under its name, as if it were a read-only volume. Loop thread only. */
#ifndef NODE_API_RESCUE_H
#define NODE_API_RESCUE_H

#include "api/call.h"
#include "doctor/doctor.h"

/* The rescued copy that the call's parameter `volume` names, borrowed; NULL: it names none. The call is not
 * answered. */
const struct replica_view_options *api_rescue_find(struct api_call *call);

/* view.open of a rescued copy: answers the call. */
void api_rescue_open(struct api_call *call, const struct replica_view_options *rescue);

/* Appends the names of the volume's rescued copies, as an array. */
void api_rescue_pack_names(struct api_call *call, const struct replica_id *volume,
                           struct replica_buffer *out);

/* Adds the findings about rescued copies, and about volumes whose history differs from that of their
 * voters. */
void api_rescue_diagnose(struct api_call *call, struct doctor_report *report);

#endif
