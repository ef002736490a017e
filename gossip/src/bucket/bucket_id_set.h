/* A bounded hash set of random ids. Caller-owned; a zeroed struct is empty. */
#ifndef GOSSIP_SRC_BUCKET_ID_SET_H
#define GOSSIP_SRC_BUCKET_ID_SET_H

#include "replica/catalog.h"
#include "replica/ids.h"
#include "replica/set.h"

#define BUCKET_ID_SET_MAX ((size_t)1 << 21) /* ids; the table then takes 68 MiB */

struct bucket_id_set {
    struct replica_set set;
};
void bucket_id_set_clear(struct bucket_id_set *set);
/* Errors: EXISTS, TOOBIG, NOMEM. */
int bucket_id_set_add(struct bucket_id_set *set, const struct replica_id *id);
bool bucket_id_set_has(const struct bucket_id_set *set, const struct replica_id *id);
/* The id that stands for a content in such a set. */
struct replica_id bucket_id_set_key(const struct replica_content_id *content);

/* The first object of the location that is in the set; NULL: there is none. It points into the location. */
const struct replica_id *bucket_id_set_find_object(const struct bucket_id_set *set,
                                                   const struct replica_location *location);

#endif
