#include "daemon/shell/node_unlock.h"

#include "platform/process/log.h"
#include "replica/error.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* The holder of the mounts closes its descriptors of the store a moment after the node has disconnected. */
#define LOCK_TRIES    10
#define LOCK_RETRY_MS 100

/* A core dump would put keys, names and data on another disk. Unlike RLIMIT_CORE, this filter also binds
 * crash handlers. */
void node_unlock_restrict_core_dumps(void)
{
    static bool is_restricted; /* The filter belongs to the process, so it outlasts a node. */
    if (is_restricted)
        return;

    FILE *filter = fopen("/proc/self/coredump_filter", "we");
    if (filter == NULL)
        return; /* This kernel writes no core dumps. */

    fputs("0", filter);
    is_restricted = fclose(filter) == 0;
}

/* This also repairs a damaged copy of the master key. */
static int rotate_to_first_key(const struct node_vault *vault, const char *key_path, char **ret_message)
{
    struct node_vault_rotation rotation;
    const int rv = node_vault_rekey(vault, key_path, key_path, &rotation, ret_message);
    if (rv == 0 && strcmp(rotation.from, rotation.to) != 0)
        node_log(NODE_LOG_WARNING, "store_rekeyed",
                 "from=%s to=%s text=\"the data directory now needs the first key of --encrypt-key\"",
                 rotation.from, rotation.to);
    return rv;
}

int node_unlock_begin(struct node_config *config, struct node_vault *ret_vault, char **ret_message)
{
    char *store;
    int rv;
    ret_vault->directory = -1;
    if (config->encrypt_key != NULL || config->bucket_key != NULL)
        node_unlock_restrict_core_dumps();
    if (config->encrypt_key == NULL)
        return 0;
    rv = node_vault_open(ret_vault, config->data, true, ret_message);
    if (rv == 0)
        rv = node_vault_unlock(ret_vault, config->encrypt_key, ret_message);
    if (rv != 0) {
        node_vault_close(ret_vault);
        return rv;
    }
    if (asprintf(&store, "%s/" NODE_VAULT_STORE, config->data) < 0)
        return REPLICA_E_NOMEM;
    free(config->data);
    config->data = store;
    return rotate_to_first_key(ret_vault, config->encrypt_key, ret_message);
}

static void lock(const struct node_vault *vault)
{
    char *message = NULL;
    int rv = node_vault_lock(vault, &message);
    for (int tries = 1; rv == REPLICA_E_BUSY && tries < LOCK_TRIES; tries++) {
        free(message);
        message = NULL;
        poll(NULL, 0, LOCK_RETRY_MS);
        rv = node_vault_lock(vault, &message);
    }
    if (rv != 0)
        node_log(NODE_LOG_WARNING, "store_not_locked", "text=\"%s\"",
                 message != NULL ? message : replica_error_text(rv));
    free(message);
}

void node_unlock_end(struct node_vault *vault, bool are_mounts_kept)
{
    if (vault->directory >= 0 && !are_mounts_kept)
        lock(vault);
    node_vault_close(vault);
}
