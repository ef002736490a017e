/* The keys of the records of replica/tag_store.h. The records of one path are a *group*. Groups are in the order in which
 * the map has their paths, and the records of a group are in descending order of their generations. */
#ifndef REPLICA_SRC_TAG_STORE_H
#define REPLICA_SRC_TAG_STORE_H

#include "metadata/map/map.h"
#include "replica/tag_store.h"

#define TAG_STORE_PATH(text) ((struct replica_path){text, sizeof(text) - 1})
#define TAG_STORE_KEY_HEAD   (1 + REPLICA_ID_SIZE + 1) /* of a version's key, before the parent of its path */
/* of a record's key, after its group */
#define TAG_STORE_KEY_TAIL (REPLICA_TAG_STORE_DIGITS + MAP_VERSION_SIZE)

/* The prefix of the versions of all paths whose parent begins with `parent`. */
void tag_store_key_start(struct map_key *key, const struct replica_id *volume, struct replica_path parent);
/* The prefix of the keys of a group. `name` is "PARENT 00 NAME", or any other bytes for the bound of a seek. */
void tag_store_key_group(struct map_key *key, const struct replica_id *volume, const void *name, size_t n);
void tag_store_key_append_number(struct map_key *key, uint32_t number);
/* The generation of a record's key that has the prefix `group`. 0: the key is malformed. */
uint32_t tag_store_key_generation(const struct map_key *group, const uint8_t *key, size_t n);
/* As replica_tag_store_record_of, for the key of a version. */
bool tag_store_key_parse(const uint8_t *key, size_t n, char *ret_text, struct replica_tag_record *ret_record);

#endif
