#include "client/socket_path.h"
#include "platform/config/config_internal.h"
#include "platform/hub/repo.h"
#include "platform/process/disk_space.h"
#include "platform/process/log.h"
#include "replica/error.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define FREE_SPACE_MOST (1ull << 30) /* default floor: 1 GiB … */
#define FREE_SPACE_PART 20           /* … or a twentieth of the disk */
/* In a second: that takes a hundredth of a core and of a slow disk, and reads a TiB in three days. */
#define SCRUB_DEFAULT      (4ull << 20)
#define AUDIT_FILE_DEFAULT (64ull << 20)
#define HUB_SIZE_DEFAULT   (500ull << 30)
#define LISTEN_DEFAULT     "tcp://127.0.0.1:" NODE_SETTINGS_DEFAULT_PORT

static int default_data(char **ret_data)
{
    const char *home = getenv("HOME"), *data_home = getenv("XDG_DATA_HOME");
    int n;
    if (geteuid() == 0)
        n = asprintf(ret_data, "/var/lib/remora");
    else if (data_home != NULL && data_home[0] == '/')
        n = asprintf(ret_data, "%s/remora", data_home);
    else if (home != NULL && home[0] == '/')
        n = asprintf(ret_data, "%s/.local/share/remora", home);
    else
        n = asprintf(ret_data, "/var/tmp/remora-%u", (unsigned)geteuid());
    if (n < 0)
        *ret_data = NULL;
    return n < 0 ? REPLICA_E_NOMEM : 0;
}

int node_config_init(struct node_config *config)
{
    char socket_path[PATH_MAX], host[GOSSIP_NAME_MAX + 1];
    int code;
    memset(config, 0, sizeof *config);
    config->free_space = NODE_FREE_SPACE_DEFAULT;
    config->scrub = SCRUB_DEFAULT;
    /* Restarts, updates and moves to another machine are done by then. */
    config->replace_after_s = 600;
    config->shutdown_timeout_s = 25; /* container managers kill after 30 */
    config->background_commit_s = 5;
    config->mount_timeout_s = 600; /* Kubernetes delays the restart of a container by up to 300 s. */
    config->deploy_grace_s = 600;
    config->audit_file_size = AUDIT_FILE_DEFAULT;
    config->history_days = 7;
    config->history_percent = 10;
    config->log_level = NODE_LOG_INFO;
    config->hub.size = HUB_SIZE_DEFAULT;
    config->hub.refresh_ms = 60000;
    gossip_bucket_options_default(&config->bucket);
    config->bucket.requests = 0; /* The node derives it from its resources. */
    socket_path_default(socket_path, sizeof socket_path);
    memset(host, 0, sizeof host);
    if (gethostname(host, sizeof host - 1) != 0 || host[0] == '\0')
        strcpy(host, "node");
    code = default_data(&config->data);
    if (code == 0)
        code = node_config_value_replace(&config->socket, socket_path);
    if (code == 0)
        code = node_config_value_replace(&config->listen, LISTEN_DEFAULT);
    if (code == 0)
        code = node_config_value_replace(&config->zone, "");
    if (code == 0)
        code = node_config_value_replace(&config->name, host);
    if (code == 0)
        code = node_config_value_replace(&config->allow, "");
    if (code == 0)
        code = node_config_value_replace(&config->hub.volume, "hub");
    if (code == 0)
        code = node_config_value_replace(&config->hub.upstream, HUB_DEFAULT_URL);
    if (code != 0)
        node_config_close(config);
    return code;
}

void node_config_close(struct node_config *config)
{
    free(config->data);
    free(config->socket);
    free(config->listen);
    free(config->advertise);
    free(config->key);
    free(config->encrypt_key);
    free(config->bucket_key);
    free(config->audit_dir);
    free(config->zone);
    free(config->cache_group);
    free(config->pools);
    free(config->name);
    free(config->allow);
    free(config->origin_prefixes);
    free(config->metrics);
    free(config->http);
    free(config->http_url);
    free(config->hub.address);
    free(config->hub.volume);
    free(config->hub.upstream);
    free(config->s3.address);
    free(config->s3.secret_file);
    for (size_t i = 0; i < config->s3.sources_n; i++)
        free(config->s3.sources[i]);
    free(config->default_bucket);
    free(config->config_file);
    free(config->mountd);
    node_config_value_clear_join(config);
    node_config_value_clear_mounts(config);
    memset(config, 0, sizeof *config);
}

void node_config_disk(const struct node_config *config, char ret_path[PATH_MAX])
{
    struct statvfs disk;
    snprintf(ret_path, PATH_MAX, "%s", config->data);
    while (statvfs(ret_path, &disk) != 0) {
        char *slash = strrchr(ret_path, '/');
        if (slash == NULL || slash == ret_path) {
            strcpy(ret_path, slash == NULL ? "." : "/");
            return;
        }
        *slash = '\0';
    }
}

uint64_t node_config_free_space(const struct node_config *config)
{
    struct disk_space disk;
    char path[PATH_MAX];

    node_config_disk(config, path);
    const bool is_known = disk_space_of_path(path, &disk);
    if (config->free_space != NODE_FREE_SPACE_DEFAULT && config->free_percent == 0)
        return config->free_space + disk.slack;
    if (!is_known)
        return FREE_SPACE_MOST;
    if (config->free_percent != 0)
        return disk.size / 100 * config->free_percent + disk.slack;

    const uint64_t part = disk.size / FREE_SPACE_PART;
    return (part < FREE_SPACE_MOST ? part : FREE_SPACE_MOST) + disk.slack;
}

uint64_t node_config_group_weight(const struct node_config *config)
{
    struct disk_space disk;
    char path[PATH_MAX];
    uint64_t size;
    node_config_disk(config, path);
    if (!disk_space_of_path(path, &disk))
        return config->cache_size;
    size = disk.size;
    return config->cache_size > 0 && (size == 0 || config->cache_size < size) ? config->cache_size : size;
}

/* A peer may serve any user of its machine. The mounts of root and of remora-mountd are open to all users. */
struct directory_access node_config_directories(const struct node_config *config)
{
    struct directory_access access = config->directories;
    const bool admits_others = config->key != NULL || config->allow[0] != '\0' || config->http != NULL;
    const bool mounts_for_others = geteuid() == 0 || config->mountd != NULL;

    if (!admits_others && !mounts_for_others)
        access.offers_private = true;
    return access;
}

int node_config_set(struct node_config *config, const char *name, const char *value, char **ret_message)
{
    char meant[NODE_CONFIG_GUESS];
    const struct setting *setting = node_settings_find(name);

    if (setting != NULL)
        return node_config_value_apply(config, setting, value == NULL ? "" : value, ret_message);

    node_config_guess(name, "", meant, sizeof meant);
    return node_complain(REPLICA_E_INVALID, ret_message, "%s: no such setting; %s", name, meant);
}
