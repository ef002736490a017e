/* Origin volumes in the API. A function that returns a code has answered the call unless the code is 0. */
#ifndef NODE_API_VOLUME_ORIGIN_H
#define NODE_API_VOLUME_ORIGIN_H

#include "daemon/revocation/roll.h"
#include "gossip/origin.h"
#include "services/api/call.h"
#include "services/doctor/doctor.h"

/* volume_origin.c */
/* Whether both the caller and this node's credential may add or change an origin. */
bool api_volume_origin_is_operator(const struct api_call *call);
int api_volume_origin_need_operator(struct api_call *call);
/* Refuses a node with --data-plain. */
int api_volume_origin_need_channel(struct api_call *call);
/* Reads the parameters of volume.set. If there are any, request->features is not 0 afterwards. */
int api_volume_origin_read_change(struct api_call *call, struct gossip_control_request *request);
/* Fails with READONLY if the volume, which may be NULL, has an origin. */
int api_volume_origin_refuse_write(struct api_call *call, const struct gossip_volume *volume);
/* Fails with REFUSED if the view shows such a volume. */
int api_volume_origin_refuse_copy(struct api_call *call, const struct replica_view *source);
/* Whether the origin of `other` may have objects at or below that path of the volume, which may be NULL. */
bool api_volume_origin_overlaps(const struct gossip_volume *volume, const char *path,
                                const struct gossip_volume *other);
/* Adds the key "origin". volume may be NULL. */
void api_volume_origin_pack(struct api_pack *out, const struct gossip_volume *volume);
/* Adds the key "listing", for the state at apply_seq. replica may be NULL. */
void api_volume_origin_pack_listing(struct api_pack *out, const struct replica_volume *replica,
                                    uint64_t apply_seq);

/* volume_resolve.c */
void api_volume_resolve(struct api_call *call);
void api_volume_resolve_create(struct api_call *call); /* volume.create with `origin` */

/* origin_trust.c */
/* Refuses a credential that is in use, and whose id would have no effect in a volume's list. */
int api_origin_trust_check(struct api_call *call, const struct replica_id *credential);
bool api_origin_trust_is_used(const struct api_call *call); /* Whether any volume has an origin. */
void api_origin_trust_diagnose(struct api_call *call, const struct node_roll *roll,
                               struct doctor_report *report);

#endif
