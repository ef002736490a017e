/* The user of a commit: an account on the writer's machine. The writer's node states it, and no other node can verify it. */
#ifndef REPLICA_USER_H
#define REPLICA_USER_H

#include "replica/codec.h"

#define REPLICA_USER_NAME_MAX 32 /* as in useradd(8) */

struct replica_user {
    bool is_known; /* False for the commits of older releases, and for bookkeeping. */
    uint32_t uid;
    char name[REPLICA_USER_NAME_MAX + 1]; /* printable ASCII without spaces; may be empty */
};

/* A name that is too long or has other characters is left out. */
struct replica_user replica_user_make(uint32_t uid, const char *name, size_t name_size);
/* Appends one item: [uid, name], or nil for an unknown user. */
void replica_user_pack(struct replica_buffer *out, const struct replica_user *user);
/* Reads one item. An invalid one is an unknown user, because older nodes skip it and all nodes must accept the same records. */
struct replica_user replica_user_read(struct replica_pack_reader *reader);
void replica_user_code(struct replica_codec *c, struct replica_user *user);

#endif
