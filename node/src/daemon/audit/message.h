/* The messages that anchor audit logs at the voters (docs/internals/protocol.md, "Audit heads"). All are [seq, store, bytes]. */
#ifndef NODE_AUDIT_MESSAGE_H
#define NODE_AUDIT_MESSAGE_H

#include "daemon/audit/line.h"

enum audit_message_type {
    AUDIT_MESSAGE_HEAD = 1,  /* seq, and bytes with the hash. The head is the sender's own. */
    AUDIT_MESSAGE_STORED,    /* seq */
    AUDIT_MESSAGE_ASK_HEADS, /* those of store after seq */
    AUDIT_MESSAGE_HEADS, /* An answer follows its question in this list, repeats seq and store, and has a map in bytes. */
    AUDIT_MESSAGE_ASK_NODES, /* those after store */
    AUDIT_MESSAGE_NODES,
};

struct audit_message {
    enum audit_message_type type;
    uint64_t seq;
    struct replica_id store;
    const uint8_t *bytes; /* borrowed */
    size_t size;
};

void audit_message_pack(const struct audit_message *message, struct replica_buffer *out);
/* Returns false if the message is malformed, or of an unknown type. */
bool audit_message_read(uint8_t type, const uint8_t *payload, size_t n, struct audit_message *ret_message);

#endif
