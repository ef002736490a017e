/* config: what a node was told, from (in this order, later wins) built-in defaults, a file, the environment
 * (REMORA_…), flags. */
#ifndef NODE_CONFIG_H
#define NODE_CONFIG_H

#include "gossip/bucket_options.h"
#include "gossip/member.h"
#include "platform/config/s3_word.h"
#include "platform/directory/access.h"

#include <limits.h>

#define NODE_FREE_SPACE_DEFAULT UINT64_MAX

#define NODE_CONFIG_MOUNTS_MAX 64 /* each has threads and a view of its own */

/* The Hub endpoint (docs/guides/hub.md). */
struct node_hub_config {
    char *address; /* ADDRESS:PORT; NULL: it is off */
    char *volume, *upstream;
    uint64_t size; /* bytes; 0: unlimited */
    uint32_t refresh_ms;
};

/* The S3 endpoint (docs/guides/s3-endpoint.md). */
struct node_s3_config {
    char *address; /* ADDRESS:PORT; NULL: it is off */
    char *secret_file;
    struct s3_word *sources[S3_WORD_SOURCES_MAX];
    size_t sources_n;
};

struct node_config {
    char *data;           /* directory of the store */
    char *socket;         /* path of the API socket */
    char *listen;         /* tcp://host:port */
    bool listen_given;    /* else the default, and the next free pair if that is taken */
    char *advertise;      /* NULL: listen, as bound */
    bool detects_address; /* --advertise auto */
    uint16_t mapped_data_port, mapped_bulk_port; /* of advertise; 0: they are not mapped */
    char *key;                                   /* key file; NULL: none */
    char *encrypt_key; /* the file whose key encrypts the data directory; NULL: none */
    char *bucket_key;  /* the key file for encrypted buckets; NULL: none */
    char *zone;
    char *cache_group; /* NULL: none */
    char *pools;       /* separated by commas; NULL: none */
    char *name;        /* for people; the host name */
    char *config_file;
    char *allow;              /* rules of policy.h; "": none */
    char *metrics;            /* ADDRESS:PORT; NULL: none are served */
    char *http;               /* likewise, of the page for browsers */
    char *http_url;           /* the public URL of the dashboard (public_url.h); NULL: none */
    char *default_bucket;     /* the address below which new volumes get a prefix; NULL: none */
    char *mountd;             /* the socket of remora-mountd; NULL: none */
    char *audit_dir;          /* of the audit log; NULL: `audit` in the data directory */
    uint64_t audit_file_size; /* bytes at which the audit log is rotated */
    uint64_t audit_max_size;  /* of all its files; 0: unlimited */
    uint32_t audit_keep_days; /* retention of its rotated files */
    struct gossip_bucket_options bucket;
    struct node_hub_config hub;
    struct node_s3_config s3;
    struct directory_access directories; /* as given; see node_config_directories */
    char *origin_prefixes;               /* origin_prefixes.h; NULL: none */
    char *join[GOSSIP_JOIN_MAX];
    size_t join_n;
    char *mounts[NODE_CONFIG_MOUNTS_MAX]; /* words of mount_words.h, with absolute directories */
    size_t mounts_n;
    uint64_t capacity;   /* bytes that a voter keeps; 0: what the disk has */
    uint64_t cache_size; /* bytes that another node keeps, a voter on top of capacity; 0: what the disk has */
    uint64_t free_space; /* bytes to leave free; NODE_FREE_SPACE_DEFAULT: see node_config_free_space */
    uint32_t free_percent;                 /* of the disk; it replaces free_space unless it is 0 */
    uint64_t upload_limit, download_limit; /* bytes of contents a second, to and from other nodes; 0: none */
    uint64_t scrub; /* bytes of contents read through in a second, to find damage; 0: never */
    uint32_t history_days, history_percent; /* that superseded versions are kept; 7, and 10 of the volume */
    bool history_given;                     /* Either was set, so the default's safe day does not apply. */
    uint32_t expect;                        /* 0: not given */
    uint32_t replace_after_s;
    uint32_t shutdown_timeout_s;
    uint32_t mount_timeout_s;
    uint32_t deploy_grace_s;
    uint32_t background_commit_s; /* of AUTO views; 5 */
    bool vote;
    bool ephemeral;
    bool data_plain;
    bool keep_mounts;
    bool no_early_upload;
    bool no_prefetch;
    bool log_json;
    int log_level;
};

/* Defaults for this user: paths, port and sizes as in docs/reference/settings.md. Errors: NOMEM. */
int node_config_init(struct node_config *config);
void node_config_close(struct node_config *config);

/* One setting by its flag name without dashes ("cache-size"), as text. Errors: INVALID; ret_message
 * malloc'ed, names the setting. */
int node_config_set(struct node_config *config, const char *name, const char *value, char **ret_message);
/* REMORA_CACHE_SIZE and so on. */
int node_config_read_environment(struct node_config *config, char **ret_message);
/* Lines "name = value", # comments. */
int node_config_read_file(struct node_config *config, const char *path, char **ret_message);
/* What only the whole can tell (--expect without --join, a join without a key …). */
int node_config_check(const struct node_config *config, char **ret_message);

/* Every setting in order, for help: its flag without dashes, its variable, what it takes (NULL: nothing) and
 * what it is. */
void node_config_each(void (*visit)(void *context, const char *name, const char *variable,
                                    const char *argument, const char *help),
                      void *context);
bool node_config_is_known(const char *name);
bool node_config_is_switch(const char *name);
#define NODE_CONFIG_GUESS 160
/* How a sentence about a setting that does not exist goes on: "did you mean NAME?", or where all settings are
 * listed. before: what stands in front of NAME, as "--". */
void node_config_guess(const char *name, const char *before, char *ret_text, size_t n);

/* Where to look at the disk that data lies on, or will lie on: there, or at its nearest ancestor that exists. */
void node_config_disk(const struct node_config *config, char ret_path[PATH_MAX]);
/* free_space or free_percent in bytes, or if neither was given 1 GiB or 5 % of that disk, the smaller. */
uint64_t node_config_free_space(const struct node_config *config);
/* The node's weight in its cache group: cache_size, or the size of the disk if that is smaller or no size was given. It does
 * not follow the free space, because each change would move data between the members. */
uint64_t node_config_group_weight(const struct node_config *config);
/* What the node may offer as file:// origins. */
struct directory_access node_config_directories(const struct node_config *config);

#endif
