/* The messages of the module replication, from the field after the volume on. Earlier releases leave out the last fields,
 * so decode into a zeroed struct. All pointers are borrowed. */
#ifndef GOSSIP_SRC_REPLICATION_WIRE_H
#define GOSSIP_SRC_REPLICATION_WIRE_H

#include "replica/image.h"
#include "volume/replication/replication.h"
#include "volume/volume_message.h"

#define DIGEST_VOLUMES_MAX 128 /* in one message: with two vectors each, 290 KiB at most */

/* The remaining arguments are those of VOLUME_SEND, from the type on. */
#define REPLICATION_SEND(update, to, ...) VOLUME_SEND(update, to, 1, GOSSIP_MODULE_REPLICATION, __VA_ARGS__)

struct pull {
    struct replica_id volume;
    struct replica_vector have;
    bool uncommitted, lost;
    bool is_lean, takes_bundle;
};
void replication_wire_pull(struct replica_codec *c, struct pull *pull);

struct deltas {
    struct replica_id volume;
    struct replica_vector committed;
    bool more;
    struct record_items records; /* Each is a binary. */
    bool is_stripped;
};
void replication_wire_deltas(struct replica_codec *c, struct deltas *deltas);

struct image_offer {
    struct replica_image image;
    bool is_bundled; /* The receiver should ask for a bundle instead of the parts. */
};
void replication_wire_image_offer(struct replica_codec *c, struct image_offer *offer);

struct image_place {
    uint64_t apply_seq, floor;
    const uint8_t *position;
    size_t position_n;
    bool is_lean;
};
void replication_wire_image_part(struct replica_codec *c,
                                 struct image_place *part); /* The part itself follows. */
void replication_wire_image_pull(struct replica_codec *c, struct image_place *pull);

void replication_wire_subscribe(struct replica_codec *c, const void *nothing);

/* A DIGEST is about several volumes. Its lists have the items that the three descriptions after it give. */
struct digest {
    bool is_answer;
    struct record_items volumes, promise, fingerprints;
    struct record_items trees; /* the third number of each fingerprint; empty if all are 0 */
};
void replication_wire_digest(struct replica_codec *c, struct digest *digest);

#define DIGEST_VOLUME_ITEMS 3
struct digest_volume {
    struct replica_id volume;
    struct replica_vector committed, stored;
    struct audit_fingerprint fingerprint;
    bool has_fingerprint; /* an earlier version sends none */
};
void replication_wire_digest_volume(struct replica_codec *c, struct digest_volume *volume);

#define DIGEST_PROMISE_ITEMS 4
struct digest_promise {
    struct replica_id volume;
    struct attached_promise promise;
};
void replication_wire_promise(struct replica_codec *c, struct digest_promise *promise);

#define DIGEST_FINGERPRINT_ITEMS 2
void replication_wire_fingerprint(struct replica_codec *c, struct audit_fingerprint *fingerprint);

#endif
