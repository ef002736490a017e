#include "backends/store/key_file.h"

#include "backends/store/secret_file.h"
#include "platform/process/complain.h"
#include "replica/error.h"

#include <sodium.h>
#include <stdio.h>
#include <string.h>

#define COMMAND  "remora keygen --encryption FILE"
#define HEX_SIZE ((size_t)2 * NODE_KEY_FILE_KEY_SIZE)
#define TEXT_MAX 256 /* of a new file */

static int start_sodium(char **ret_message)
{
    *ret_message = NULL;
    return sodium_init() < 0
               ? node_complain(REPLICA_E_IO, ret_message, "key: libsodium finds no source of randomness")
               : 0;
}

static int add_key(void *context, const char *line, const char **ret_reason)
{
    struct node_key_file *file = context;
    if (strlen(line) != HEX_SIZE ||
        sodium_hex2bin(file->keys[file->n], NODE_KEY_FILE_KEY_SIZE, line, HEX_SIZE, NULL, NULL, NULL) != 0) {
        *ret_reason =
            "this is not an encryption key, which has 64 hexadecimal digits; `" COMMAND "` creates one";
        return REPLICA_E_MALFORMED;
    }
    file->n++;
    return 0;
}

int node_key_file_read(const char *path, struct node_key_file *ret_file, char **ret_message)
{
    struct node_key_file file = {.n = 0};
    const struct node_secret_parser parser = {
        .secrets_max = NODE_KEY_FILE_KEYS_MAX, .command = COMMAND, .parse = add_key, .context = &file};
    int rv = start_sodium(ret_message);
    if (rv == 0)
        rv = node_secret_file_read(path, &parser, ret_message);
    if (rv == 0)
        *ret_file = file;
    node_key_file_close(&file);
    return rv;
}

void node_key_file_close(struct node_key_file *file)
{
    sodium_memzero(file, sizeof *file);
}

int node_key_file_create(const char *path, struct replica_id *ret_id, char **ret_message)
{
    uint8_t key[NODE_KEY_FILE_KEY_SIZE];
    char hex[HEX_SIZE + 1], id_text[33], text[TEXT_MAX];
    struct replica_id id;
    int rv = start_sodium(ret_message);
    if (rv != 0)
        return rv;
    randombytes_buf(key, sizeof key);
    id = node_key_file_id(key);
    replica_id_format(&id, id_text);
    snprintf(text, sizeof text, "# Remora encryption key %s. Keep it secret, and keep a backup.\n%s\n",
             id_text, sodium_bin2hex(hex, sizeof hex, key, sizeof key));
    rv = node_secret_file_create(path, text, strlen(text), ret_message);
    if (rv == 0)
        *ret_id = id;
    sodium_memzero(key, sizeof key);
    sodium_memzero(hex, sizeof hex);
    sodium_memzero(text, sizeof text);
    return rv;
}

struct replica_id node_key_file_id(const uint8_t key[NODE_KEY_FILE_KEY_SIZE])
{
    static const uint8_t LABEL[] = "remora key id";
    struct replica_id id;
    crypto_generichash(id.bytes, sizeof id.bytes, LABEL, sizeof LABEL - 1, key, NODE_KEY_FILE_KEY_SIZE);
    return id;
}
