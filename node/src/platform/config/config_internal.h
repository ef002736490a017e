/* config_internal: what the files of config.h share. */
#ifndef NODE_CONFIG_INTERNAL_H
#define NODE_CONFIG_INTERNAL_H

#include "platform/config/config.h"
#include "platform/config/settings.h"
#include "platform/process/complain.h"

enum setting_type {
    ADDRESS,
    LOCAL_ADDRESS, /* also a port alone, on loopback */
    PUBLIC_URL,
    SERVER_URL,
    VOLUME,
    BUCKET,
    ALLOW,
    FILE_PATH, /* a "~" that the shell has left there is expanded */
    SOCKET,
    LISTEN,
    ADVERTISE,
    LABEL,
    POOLS,
    JOIN,
    MOUNT,
    S3_SOURCE,
    ROOTS,
    PREFIXES,
    BYTES,
    FREE_SPACE, /* bytes, or a percentage of the disk */
    NUMBER,
    PERCENT,
    MILLISECONDS, /* a duration whose default unit is the second */
    SECONDS,      /* a duration, stored in whole seconds */
    DAYS,         /* the same in whole days */
    BOOL,
    LEVEL
};

struct setting {
    const char *name;
    enum setting_type type;
    size_t offset;
    uint32_t min, max;    /* of a number; max also of a label's length */
    const char *argument; /* for people; NULL: a switch */
    const char *help;
};

/* settings.c: returns NULL if there is no such setting. */
const struct setting *node_settings_find(const char *name);

/* config_value.c: the one place that turns text into a field. Errors: INVALID, NOMEM. */
int node_config_value_apply(struct node_config *config, const struct setting *setting, const char *value,
                            char **ret_message);
int node_config_value_replace(char **text, const char *value); /* Errors: NOMEM. */
void node_config_value_clear_join(struct node_config *config);
void node_config_value_clear_mounts(struct node_config *config);

#endif
