/* A cluster with two volumes, whose nodes are sent messages under various credentials. */
#ifndef TESTS_SIM_RIGHTS_SUPPORT_H
#define TESTS_SIM_RIGHTS_SUPPORT_H

#include "world_support.h"

#define CACHE   3
#define VOLUME  "models"
#define ANOTHER "secret"

enum { SYNC_DIGEST = 1, SYNC_PULL = 2, SYNC_DELTAS = 3, SYNC_PUSH = 4 };

struct rights {
    struct test_three three;
    struct world *world;
    struct replica_id another;
    struct replica_id view; /* node 0's, of the other volume */
    struct replica_content_id content, hidden;
    size_t leader;
};

/* A well-formed message about VOLUME. The outcomes are: a, answered; t, accepted without an answer; d, refused with an answer;
 * x, refused silently, and counted. */
struct row {
    const char *what;
    enum gossip_module module;
    uint8_t type;
    void (*make)(const struct rights *rights, const struct gossip_principal *from,
                 struct replica_buffer *out);
    const char
        *expected; /* client, cache, cache of the volume, the same read-only, cache of another, voter */
};

/* `volume` is NULL for a credential for all volumes. */
struct gossip_principal test_rights_principal(enum gossip_role role, const char *volume, bool read_only);
void test_rights_begin(struct rights *rights, const struct gossip_principal *cache);
struct replica_content_id test_rights_put(struct world *world, const struct replica_id *view, uint64_t seed);
const struct gossip_volume *test_rights_entry(const struct rights *rights);
void test_rights_pack_head(struct replica_buffer *out, const struct rights *rights, size_t fields);
void test_rights_pack_record(const struct rights *rights, const struct gossip_principal *from, bool minted,
                             struct replica_buffer *out);
/* Sends the message to the leader, and returns the outcome. */
char test_rights_ask(const struct rights *rights, const struct row *row, const struct gossip_principal *from);
/* Sends each message under each credential. */
void test_rights_check(const struct row *rows, size_t n);

#endif
