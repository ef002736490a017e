/* Files of encryption keys, for data directories and for buckets. Each line holds one key as 64 hexadecimal digits. The
 * first key is the current one, and the others only open what they have encrypted before. Any thread. */
#ifndef NODE_STORE_KEY_FILE_H
#define NODE_STORE_KEY_FILE_H

#include "replica/ids.h"

#define NODE_KEY_FILE_KEY_SIZE 32
#define NODE_KEY_FILE_KEYS_MAX 8 /* A rotation needs two. */

struct node_key_file {
    size_t n; /* at least 1 */
    uint8_t keys[NODE_KEY_FILE_KEYS_MAX][NODE_KEY_FILE_KEY_SIZE];
};

/* Errors and ret_message: as of node_secret_file_read, and IO if libsodium does not start. */
int node_key_file_read(const char *path, struct node_key_file *ret_file, char **ret_message);
/* Wipes the keys. */
void node_key_file_close(struct node_key_file *file);
/* Creates a file with one random key. Errors and ret_message: as of node_secret_file_create. */
int node_key_file_create(const char *path, struct replica_id *ret_id, char **ret_message);
/* The public name of a key: a keyed BLAKE2b hash, which reveals nothing about it. */
struct replica_id node_key_file_id(const uint8_t key[NODE_KEY_FILE_KEY_SIZE]);

#endif
