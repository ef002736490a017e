/* Which nodes may use a volume, and the isolation of caches whose credential is scoped to certain volumes (docs/internals/protocol.md, "Isolation").
 *
 * A voter is never confined, whatever its scope: it may join the control log, which has all names, and it mints commits. */
#ifndef GOSSIP_SCOPE_H
#define GOSSIP_SCOPE_H

#include "gossip/control.h"

/* Whether the principal's credential names the volume, or, for reading, a URL at or above the volume's origin. */
bool gossip_scope_covers(const struct gossip_principal *principal, const struct gossip_volume *volume,
                         bool write);

/* Whether the principal may read the volume (write: and commit to it). Its credential must allow that, and its storage must be
 * encrypted if the volume requires it. */
bool gossip_scope_allows(const struct gossip_principal *principal, const struct gossip_volume *volume,
                         bool write);
/* For messages, after "volume NAME ". */
#define GOSSIP_SCOPE_NOT_ENCRYPTED                                                                           \
    "requires encrypted storage, and this node's data directory is not encrypted; use a node with "          \
    "--encrypt-key or on dm-crypt (docs/guides/encryption.md)"
/* Whether a member is known to have the storage that the volume requires. */
bool gossip_scope_may_store(const struct gossip_member *member, const struct replica_id *store,
                            const struct gossip_volume *volume);
bool gossip_scope_requires_encryption(const struct gossip_volume *volume);

/* Whether the principal has a full credential: the cluster key, or a voter's credential for all volumes. */
bool gossip_scope_is_full(const struct gossip_principal *principal);
/* For messages, after "ACTION ". */
#define GOSSIP_SCOPE_NOT_FULL                                                                                \
    "needs a full credential, which this node lacks; run the command on a storage node"

bool gossip_scope_confines(const struct gossip_principal *principal);

/* The volume as the principal may see it: the volume itself, or a placeholder without its name and bucket, which is written to
 * *scratch. A NULL principal sees everything. */
const struct gossip_volume *gossip_scope_mask(const struct gossip_principal *principal,
                                              const struct gossip_volume *volume,
                                              struct gossip_volume *scratch);
/* Whether an entry of this node's registry is such a placeholder. Listings leave it out. */
bool gossip_scope_is_masked(const struct gossip_volume *volume);

#endif
