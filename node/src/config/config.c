#include "client/socket_path.h"
#include "config/config_internal.h"
#include "gossip/control.h"
#include "process/guess.h"
#include "process/log.h"
#include "replica/error.h"

#include <ctype.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define FREE_SPACE_MOST (1ull << 30) /* default floor: 1 GiB … */
#define FREE_SPACE_PART 20           /* … or a twentieth of the disk */
#define SECONDS_MAX     86400        /* more than a day must be a wrong unit */
/* In a second: that takes a hundredth of a core and of a slow disk, and reads a TiB in three days. */
#define SCRUB_DEFAULT    (4ull << 20)
#define HISTORY_DAYS_MAX 36500
/* A small volume that is always written over may keep a thousand times its size. */
#define HISTORY_PERCENT_MAX 100000
#define LISTEN_DEFAULT      "tcp://127.0.0.1:7410"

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
    config->history_days = 7;
    config->history_percent = 10;
    config->log_level = NODE_LOG_INFO;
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
    free(config->zone);
    free(config->name);
    free(config->allow);
    free(config->metrics);
    free(config->http);
    free(config->config_file);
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
    struct statvfs disk;
    char path[PATH_MAX];
    uint64_t part;
    if (config->free_space != NODE_FREE_SPACE_DEFAULT)
        return config->free_space;
    node_config_disk(config, path);
    if (statvfs(path, &disk) != 0)
        return FREE_SPACE_MOST;
    part = (uint64_t)disk.f_blocks * disk.f_frsize / FREE_SPACE_PART;
    return part < FREE_SPACE_MOST ? part : FREE_SPACE_MOST;
}

#define AT(field) offsetof(struct node_config, field)

static const struct setting SETTINGS[] = {
    {"data", FILE_PATH, AT(data), 0, 0, "DIR",
     "the store: identity, log, map and contents (/var/lib/remora as root, else ~/.local/share/remora)"},
    {"socket", SOCKET, AT(socket), 0, 0, "PATH",
     "of the API socket (/run/remora/remora.sock as root, else $XDG_RUNTIME_DIR/remora/remora.sock)"},
    {"listen", LISTEN, AT(listen), 0, 0, "tcp://H:P",
     "control channel; contents go over the next two ports (tcp://127.0.0.1:7410, or the next that are "
     "free)"},
    {"advertise", ENDPOINT, AT(advertise), 0, 0, "tcp://H:P",
     "what others reach this node by, if not the address listened on"},
    {"key", FILE_PATH, AT(key), 0, 0, "FILE",
     "a cluster key or credential, made by `remora keygen`; needed beyond this machine"},
    {"allow", ALLOW, AT(allow), 0, 0, "RULES",
     "users of this machine that may use volumes: \"uid:1000=weights:ro,logs gid:100=*:ro\" (only the node's "
     "user and group)"},
    {"metrics", ADDRESS, AT(metrics), 0, 0, "ADDRESS:PORT",
     "serve figures for Prometheus there, to whoever can reach it (127.0.0.1:7414, say; none)"},
    {"http", ADDRESS, AT(http), 0, 0, "ADDRESS:PORT",
     "serve a page for browsers there, which `remora dashboard` opens (127.0.0.1:7413, say; none)"},
    {"zone", LABEL, AT(zone), 0, GOSSIP_ZONE_MAX, "Z", "where this node is: voters are spread over zones"},
    {"name", LABEL, AT(name), 0, GOSSIP_NAME_MAX, "NAME", "for people, in listings (the host name)"},
    {"config", FILE_PATH, AT(config_file), 0, 0, "FILE", "lines \"name = value\", named as these flags"},
    {"join", JOIN, AT(join), 0, 0, "tcp://H:P[,...]",
     "addresses of nodes of the cluster; names are resolved anew at each try"},
    {"mount", MOUNT, AT(mounts), 0, 0, "VOL:DIR[:ro][:sub=P][,...]",
     "a volume that is mounted at DIR while the node runs; with commit=manual only `remora commit` "
     "publishes. "
     "All that are given add up"},
    {"capacity", BYTES, AT(capacity), 0, 0, "SIZE",
     "bytes of contents that a voter takes in, then exit 5 (0: what the disk has)"},
    {"cache-size", BYTES, AT(cache_size), 0, 0, "SIZE",
     "bytes of contents that another node holds; of a voter, on top of --capacity (0: what the disk has)"},
    {"free-space", BYTES, AT(free_space), 0, 0, "SIZE",
     "what is left free on the disk; less is refused, exit 5 (1 GiB, or a twentieth of the disk)"},
    {"scrub", BYTES, AT(scrub), 0, 0, "SIZE",
     "bytes of contents that are read through in a second, to find what the disk has lost; 0: never (4M)"},
    {"upload-limit", BYTES, AT(upload_limit), 0, 0, "SIZE",
     "bytes of contents that others are sent in a second, 256K or more; 0: as many as the network takes (0)"},
    {"download-limit", BYTES, AT(download_limit), 0, 0, "SIZE", "the same for what comes from others (0)"},
    {"history", NUMBER, AT(history_days), 0, HISTORY_DAYS_MAX, "DAYS",
     "that overwritten and removed versions are kept for (7)"},
    {"history-share", NUMBER, AT(history_percent), 0, HISTORY_PERCENT_MAX, "PERCENT",
     "of a volume's size that they may take; beyond, the oldest go earlier (10)"},
    {"expect", NUMBER, AT(expect), 1, GOSSIP_CONTROL_MEMBERS_MAX, "N",
     "begin a cluster with exactly the N nodes in --join, this one among them; 1, 3 or 5"},
    {"replace-after", NUMBER, AT(replace_after_s), 1, SECONDS_MAX, "S",
     "seconds after which another candidate takes the seats of a voter that is gone (600)"},
    {"shutdown-timeout", NUMBER, AT(shutdown_timeout_s), 0, SECONDS_MAX, "S",
     "seconds for the last commits at SIGTERM (25)"},
    {"background-commit", NUMBER, AT(background_commit_s), 1, SECONDS_MAX, "S",
     "seconds between commits of views that are opened with auto (5)"},
    {"vote", BOOL, AT(vote), 0, 0, NULL, "a candidate for voting: keeps whole volumes"},
    {"data-plain", BOOL, AT(data_plain), 0, 0, NULL,
     "contents travel unencrypted (they are verified anyway); all nodes alike"},
    {"log-json", BOOL, AT(log_json), 0, 0, NULL, "log lines as JSON"},
    {"log-level", LEVEL, AT(log_level), 0, 0, "LEVEL", "debug, info, warning or error (info)"},
};
#define SETTINGS_N (sizeof SETTINGS / sizeof SETTINGS[0])

int node_config_set(struct node_config *config, const char *name, const char *value, char **ret_message)
{
    char meant[NODE_CONFIG_GUESS];
    for (size_t i = 0; i < SETTINGS_N; i++)
        if (strcmp(name, SETTINGS[i].name) == 0)
            return node_config_value_apply(config, &SETTINGS[i], value == NULL ? "" : value, ret_message);
    node_config_guess(name, "", meant, sizeof meant);
    return node_complain(REPLICA_E_INVALID, ret_message, "%s: no such setting; %s", name, meant);
}

void node_config_guess(const char *name, const char *before, char *ret_text, size_t n)
{
    struct node_guess guess = node_guess_for(name);
    for (size_t i = 0; i < SETTINGS_N; i++)
        node_guess_consider(&guess, SETTINGS[i].name, SETTINGS[i].name);
    if (guess.text[0] != '\0')
        snprintf(ret_text, n, "did you mean %s%s?", before, guess.text);
    else
        snprintf(ret_text, n, "`remora node --help` lists them");
}

static void variable_of(const char *setting, char *ret_name, size_t n)
{
    snprintf(ret_name, n, "REMORA_%s", setting);
    for (char *c = ret_name; *c != '\0'; c++)
        *c = *c == '-' ? '_' : (char)toupper((unsigned char)*c);
}

void node_config_each(void (*visit)(void *context, const char *name, const char *variable,
                                    const char *argument, const char *help),
                      void *context)
{
    for (size_t i = 0; i < SETTINGS_N; i++) {
        char variable[64];
        variable_of(SETTINGS[i].name, variable, sizeof variable);
        visit(context, SETTINGS[i].name, variable, SETTINGS[i].argument, SETTINGS[i].help);
    }
}

bool node_config_is_known(const char *name)
{
    for (size_t i = 0; i < SETTINGS_N; i++)
        if (strcmp(name, SETTINGS[i].name) == 0)
            return true;
    return false;
}

bool node_config_is_switch(const char *name)
{
    for (size_t i = 0; i < SETTINGS_N; i++)
        if (strcmp(name, SETTINGS[i].name) == 0)
            return SETTINGS[i].argument == NULL;
    return false;
}
