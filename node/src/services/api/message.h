/* The parameter `message` of the methods that commit. Loop thread only. */
#ifndef NODE_API_MESSAGE_H
#define NODE_API_MESSAGE_H

#include "services/api/call.h"

/* Reads the optional parameter. Returns 0, or answers the call. */
int api_message_read(struct api_call *call, struct replica_message *ret_message);

/* Operation: makes sure that the volume's voters keep an explicit message. An older coordinator would drop it. */
void api_message_require(struct api_call *call);

/* Appends the two pairs "user" and "uid". */
void api_message_pack_user(struct api_pack *out, const struct replica_user *user);

#endif
