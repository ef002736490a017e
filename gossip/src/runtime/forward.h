/* Some requests can be answered by only one voter: the leader of the control log, or the arbiter of a
 * volume's locks. Another voter *forwards* such a request for an *asker* that cannot reach that one.
 *
 * The forwarder attaches the permissions that the asker has proved to it, and the request is judged by these
 * alone. The receiver believes only a forwarder that could be elected to make the same decision itself.
 * */
#ifndef GOSSIP_SRC_FORWARD_H
#define GOSSIP_SRC_FORWARD_H

#include "gossip/step.h"
#include "replica/codec.h"

enum forward_message { FORWARD_REQUEST = 1 };

struct forward_request {
    struct gossip_principal asker;
    uint8_t module, type;
    const uint8_t *payload; /* borrowed */
    size_t size;
};

void forward_code_request(struct replica_codec *c, struct forward_request *request);

/* Passes a message of that module on. One that would become too large is dropped. */
void forward_send(struct gossip_update *update, const struct replica_id *to, unsigned module,
                  const struct gossip_message *message);
/* The request as its asker has sent it. The result borrows from `request`. */
struct gossip_message forward_unwrap(struct forward_request *request,
                                     const struct gossip_principal *forwarder);

#endif
