/* origin_petition: the messages with which a cache asks a storage node to create the volume of a URL
 * (docs/internals/protocol-origins.md). The cache repeats its *petition* until the *ruling* is final. Pure. */
#ifndef GOSSIP_ORIGIN_PETITION_H
#define GOSSIP_ORIGIN_PETITION_H

#include "gossip/control.h"
#include "replica/codec.h"

/* Messages of GOSSIP_MODULE_REPLICATION */
enum { GOSSIP_ORIGIN_PETITION = 57, GOSSIP_ORIGIN_RULING = 58 };

#define GOSSIP_ORIGIN_RULING_TEXT_MAX 1023

/* It has no settings, so a cache cannot choose credentials, or a server to contact. */
struct gossip_origin_petition {
    struct replica_id id;
    char url[GOSSIP_ORIGIN_URL_MAX + 1];
    char endpoint[GOSSIP_ORIGIN_ENDPOINT_MAX + 1]; /* The storage node must use the same one; "": any */
    bool is_object;
};

struct gossip_origin_ruling {
    struct replica_id id;
    int code;                              /* AGAIN: the storage node is still deciding. */
    char name[GOSSIP_VOLUME_NAME_MAX + 1]; /* of the volume, if it was created for this very petition */
    char text[GOSSIP_ORIGIN_RULING_TEXT_MAX + 1]; /* the reason for an error, and the remedy */
};

void gossip_origin_petition_code(struct replica_codec *c, struct gossip_origin_petition *petition);
void gossip_origin_petition_code_ruling(struct replica_codec *c, struct gossip_origin_ruling *ruling);

#endif
