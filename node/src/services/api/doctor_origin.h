/* The findings of node.doctor about origins that refuse this node's reads, or that are shared too widely. */
#ifndef NODE_API_DOCTOR_ORIGIN_H
#define NODE_API_DOCTOR_ORIGIN_H

#include "services/api/call.h"
#include "services/doctor/doctor.h"

void api_doctor_origin_examine(struct api_call *call, const struct gossip_volume *volume,
                               struct doctor_report *report);
/* Adds one finding if this cache reads any origin through the voters, for lack of credentials. */
void api_doctor_origin_note_relays(struct api_call *call, struct doctor_report *report);
/* Adds findings for the volumes that may show more than their creators meant to share. */
void api_doctor_origin_note_wide(struct api_call *call, struct doctor_report *report);

#endif
