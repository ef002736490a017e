#include "platform/config/settings.h"

#include "gossip/bucket_window.h"
#include "gossip/control.h"
#include "platform/config/config_internal.h"
#include "platform/hub/repo.h"
#include "platform/process/guess.h"

#include <assert.h>
#include <ctype.h>
#include <stddef.h>
#include <string.h>

#define SECONDS_MAX      86400 /* more than a day must be a wrong unit */
#define HISTORY_DAYS_MAX 36500
/* A small volume that is always written over may keep a thousand times its size. */
#define HISTORY_PERCENT_MAX  100000
#define BUCKET_PERIOD_MS_MIN 50
#define BUCKET_PERIOD_MS_MAX                                                                                 \
    (7 * SECONDS_MAX * 1000) /* S3 accepts no presigned URL that is valid for longer. */

#define AT(field) offsetof(struct node_config, field)

/* Each group of the table begins at the setting `first`. */
static const struct {
    const char *first, *heading;
} GROUPS[] = {
    {"data", "This node"},
    {"join", "Cluster and network"},
    {"capacity", "Disk space and caching"},
    {"mount", "Mounts and commits"},
    {"allow", "Access, encryption and auditing"},
    {"http", "Monitoring"},
    {"hub", "The Hub endpoint"},
    {"s3", "The S3 endpoint"},
    {"default-bucket", "Buckets"},
};
#define GROUPS_N (sizeof GROUPS / sizeof GROUPS[0])

static const struct setting SETTINGS[] = {
    {"data", FILE_PATH, AT(data), 0, 0, "DIR",
     "the data directory (default /var/lib/remora for root, otherwise ~/.local/share/remora)"},
    {"socket", SOCKET, AT(socket), 0, 0, "PATH",
     "the API socket (default /run/remora/remora.sock for root, otherwise "
     "$XDG_RUNTIME_DIR/remora/remora.sock)"},
    {"config", FILE_PATH, AT(config_file), 0, 0, "FILE",
     "a configuration file with \"name = value\" lines, using the names of these flags"},
    {"name", LABEL, AT(name), 0, GOSSIP_NAME_MAX, "NAME",
     "the name shown in listings (default: the host name)"},

    {"join", JOIN, AT(join), 0, 0, "HOST[:PORT][,...]",
     "addresses of cluster nodes (the port is 7410 unless it is given); host names are resolved again on "
     "each attempt"},
    {"key", FILE_PATH, AT(key), 0, 0, "FILE",
     "a cluster key or credential from `remora keygen`; required to connect to other machines"},
    {"vote", BOOL, AT(vote), 0, 0, NULL, "run as a storage node, which stores whole volumes"},
    {"listen", LISTEN, AT(listen), 0, 0, "tcp://H:P",
     "the address for peers; file data uses the next two ports (default tcp://127.0.0.1:7410, or the next "
     "free ports)"},
    {"advertise", ADVERTISE, AT(advertise), 0, 0, "tcp://H:P",
     "the address at which peers reach this node, if it differs from --listen; tcp://H:P,P2,P3 if its three "
     "ports are published under other numbers; auto detects the address at each start"},
    {"expect", NUMBER, AT(expect), 1, GOSSIP_CONTROL_MEMBERS_MAX, "N",
     "bootstrap a cluster from exactly the N nodes in --join, including this one; N is 1, 3 or 5"},
    {"zone", LABEL, AT(zone), 0, GOSSIP_ZONE_MAX, "Z",
     "this node's failure domain; the copies of a volume are spread across zones"},
    {"replace-after", SECONDS, AT(replace_after_s), 1, SECONDS_MAX, "S",
     "seconds until another storage node replaces an offline one (default 600)"},
    {"ephemeral", BOOL, AT(ephemeral), 0, 0, NULL,
     "the data directory is destroyed with this node, so purges do not wait for it once it is gone"},
    {"data-plain", BOOL, AT(data_plain), 0, 0, NULL,
     "transfer file data unencrypted (it is still verified); must be the same on all nodes"},
    {"upload-limit", BYTES, AT(upload_limit), 0, 0, "SIZE",
     "bandwidth limit for sending file data, in bytes per second, at least 256K (default 0: unlimited)"},
    {"download-limit", BYTES, AT(download_limit), 0, 0, "SIZE",
     "bandwidth limit for receiving file data, in bytes per second, at least 256K (default 0: unlimited)"},

    {"capacity", BYTES, AT(capacity), 0, 0, "SIZE",
     "maximum file data on a storage node; further writes fail with exit 5 (default 0: the whole disk)"},
    {"cache-size", BYTES, AT(cache_size), 0, 0, "SIZE",
     "maximum file data on a cache; on a storage node, maximum cached data, in addition to --capacity "
     "(default 0: only the disk limits it)"},
    {"cache-group", LABEL, AT(cache_group), 0, GOSSIP_GROUP_MAX, "NAME",
     "nodes with the same name divide cached data among them, and read from each other before they ask a "
     "storage node (default: none)"},
    {"pool", POOLS, AT(pools), 0, 0, "NAME[,...]",
     "fetch and keep the files that `remora pin --pool NAME` pins (repeatable; default: none)"},
    {"free-space", FREE_SPACE, AT(free_space), 0, 99, "SIZE",
     "disk space to keep free, such as 10G or 15%; below it, writes fail with exit 5 (default: 1 GiB or 5% "
     "of the disk, whichever is smaller, and a cache evicts until a fifth of the disk is free)"},
    {"history", DAYS, AT(history_days), 0, HISTORY_DAYS_MAX, "DAYS",
     "the longest time for which overwritten and deleted versions are kept (default 7). If this is set, "
     "versions beyond --history-share expire after an hour instead of a day; `remora volume set --history` "
     "keeps them at any size"},
    {"history-share", PERCENT, AT(history_percent), 0, HISTORY_PERCENT_MAX, "PERCENT",
     "maximum size of a volume's history, relative to the volume; above it, the oldest versions expire early "
     "(default 10, and only after a day unless this or --history is set)"},
    {"scrub", BYTES, AT(scrub), 0, 0, "SIZE",
     "bytes per second that the scrub reads to detect corruption; 0 disables it (default 4M: three days per "
     "TiB)"},
    {"no-prefetch", BOOL, AT(no_prefetch), 0, 0, NULL,
     "do not prefetch other files than those that a program reads"},

    {"mount", MOUNT, AT(mounts), 0, 0, "VOL:DIR[:ro][:sub=P][,...]",
     "mount a volume at DIR while the node runs. The modes of `remora mount` follow DIR: :shared, "
     ":cache-time=S, :commit=manual, :follow, :follow=warm, :scratch, :preload and :verify (repeatable)"},
    {"mountd", SOCKET, AT(mountd), 0, 0, "PATH",
     "the socket of remora-mountd, which mounts and enables passthrough for an unprivileged node (default: "
     "none)"},
    {"keep-mounts", BOOL, AT(keep_mounts), 0, 0, NULL,
     "on SIGTERM, leave the mounts to the next node instead of unmounting them; SIGINT still unmounts"},
    {"mount-timeout", SECONDS, AT(mount_timeout_s), 0, SECONDS_MAX, "S",
     "seconds that programs in a mount wait for the node to restart, before their calls fail with EIO "
     "(default 600)"},
    {"deploy-grace", SECONDS, AT(deploy_grace_s), 0, SECONDS_MAX, "S",
     "seconds for which the mount of a tag keeps an earlier target of its @current link after the last use "
     "(default 600)"},
    {"background-commit", SECONDS, AT(background_commit_s), 1, SECONDS_MAX, "S",
     "seconds between background commits of mounts and other auto views (default 5)"},
    {"shutdown-timeout", SECONDS, AT(shutdown_timeout_s), 0, SECONDS_MAX, "S",
     "seconds allowed for the final commits after SIGTERM (default 25)"},
    {"no-early-upload", BOOL, AT(no_early_upload), 0, 0, NULL,
     "do not upload the data of a large file while it is still being written"},

    {"allow", ALLOW, AT(allow), 0, 0, "RULES",
     "give other local users access to volumes: \"uid:1000=weights:ro,logs gid:100=*:ro\" (default: only the "
     "node's user, root and the service's group)"},
    {"origin-roots", ROOTS, AT(directories), 0, 0, "DIR[,...]",
     "the directories beneath which this node may read file:// URLs (default: none)"},
    {"origin-prefixes", PREFIXES, AT(origin_prefixes), 0, 0, "URL[,...]",
     "the URLs beneath which caches may open private sources with this storage node's credentials (default: "
     "none)"},
    {"origin-private", BOOL, AT(directories.offers_private), 0, 0, NULL,
     "in file:// volumes, also offer the files that not all users may read"},
    {"encrypt-key", FILE_PATH, AT(encrypt_key), 0, 0, "FILE",
     "encrypt a new data directory with fscrypt, or unlock it, with a key from `remora keygen --encryption`"},
    {"audit-dir", FILE_PATH, AT(audit_dir), 0, 0, "DIR",
     "the directory of the audit log (default: audit in the data directory)"},
    {"audit-file-size", BYTES, AT(audit_file_size), 0, 0, "SIZE",
     "the size at which the audit log starts a new file; it also does so daily (default 64M)"},
    {"audit-max-size", BYTES, AT(audit_max_size), 64 << 10, 0, "SIZE",
     "the size limit of the audit log, at least 64K; at the limit nothing is deleted, and access to audited "
     "volumes fails (default 0: unlimited)"},
    {"audit-keep", DAYS, AT(audit_keep_days), 0, HISTORY_DAYS_MAX, "DAYS",
     "how long audit records are kept; use the same value on all nodes (default 0: forever)"},

    {"http", ADDRESS, AT(http), 0, 0, "ADDRESS:PORT",
     "serve the dashboard at this address, e.g. 127.0.0.1:7413; `remora dashboard` opens it (default: off)"},
    {"http-url", PUBLIC_URL, AT(http_url), 0, 0, "URL",
     "the dashboard's public URL behind a reverse proxy, e.g. https://ops.example/remora/ (default: none)"},
    {"metrics", ADDRESS, AT(metrics), 0, 0, "ADDRESS:PORT",
     "serve Prometheus metrics at this address, without authentication, e.g. 127.0.0.1:7414 (default: off)"},
    {"log-level", LEVEL, AT(log_level), 0, 0, "LEVEL", "debug, info, warning or error (default info)"},
    {"log-json", BOOL, AT(log_json), 0, 0, NULL, "write the log as JSON lines"},

    {"hub", LOCAL_ADDRESS, AT(hub.address), 0, 0, "[ADDRESS:]PORT",
     "serve the Hugging Face Hub's protocol at this address, for HF_ENDPOINT; a port alone means 127.0.0.1 "
     "(default: off)"},
    {"hub-volume", VOLUME, AT(hub.volume), 0, 0, "VOL",
     "the volume in which the Hub endpoint caches files; it is created if it is missing (default hub)"},
    {"hub-upstream", SERVER_URL, AT(hub.upstream), 0, 0, "URL",
     "the Hub or mirror that the endpoint downloads from (default " HUB_DEFAULT_URL ")"},
    {"hub-size", BYTES, AT(hub.size), 0, 0, "SIZE",
     "the size of the Hub volume beyond which the least recently used repositories are evicted; 0 is "
     "unlimited (default 500G)"},
    {"hub-refresh", MILLISECONDS, AT(hub.refresh_ms), 100, SECONDS_MAX * 1000, "S",
     "seconds for which the Hub endpoint caches branches and permissions (default 60)"},

    {"s3", LOCAL_ADDRESS, AT(s3.address), 0, 0, "[ADDRESS:]PORT",
     "let S3 clients read the sources of --s3-source at this address; a port alone means 127.0.0.1 "
     "(default: off)"},
    {"s3-source", S3_SOURCE, AT(s3.sources), 0, 0, "SOURCE[,...]",
     "what the S3 endpoint serves: s3://BUCKET/PREFIX, VOL, VOL@TAG or NAME=URL (repeatable)"},
    {"s3-secret", FILE_PATH, AT(s3.secret_file), 0, 0, "FILE",
     "the file with the secret key that clients of the S3 endpoint sign with; their access key is "
     "\"" S3_WORD_KEY_ID "\""},

    {"default-bucket", BUCKET, AT(default_bucket), 0, 0, "URL",
     "give each volume that is created through this node its own prefix below s3://BUCKET/PREFIX (default: "
     "none)"},
    {"bucket-key", FILE_PATH, AT(bucket_key), 0, 0, "FILE",
     "the key file for encrypted buckets, from `remora keygen --encryption`; the same on all storage nodes"},
    {"bucket-direct-size", BYTES, AT(bucket.direct_bytes), 0, 0, "SIZE",
     "a commit with less new data sends it to the storage nodes instead of the bucket (default 4M)"},
    {"bucket-object-size", BYTES, AT(bucket.object_bytes), 0, 0, "SIZE",
     "the usual size of the objects that this node uploads, from 1M to 64M (default 16M)"},
    {"bucket-requests", NUMBER, AT(bucket.requests), 1, GOSSIP_WINDOW_MAX, "N",
     "the most concurrent uploads to buckets, and downloads (default 32 to 512, by memory)"},
    {"bucket-url-lifetime", MILLISECONDS, AT(bucket.url_ms), 1000, BUCKET_PERIOD_MS_MAX, "S",
     "how long the presigned URLs that this storage node issues are valid (default 15m)"},
    {"bucket-archive-interval", MILLISECONDS, AT(bucket.archive_ms), BUCKET_PERIOD_MS_MIN,
     BUCKET_PERIOD_MS_MAX, "S", "time between recovery points while a volume changes (default 5s)"},
    {"bucket-owner-interval", MILLISECONDS, AT(bucket.owner_ms), BUCKET_PERIOD_MS_MIN, BUCKET_PERIOD_MS_MAX,
     "S", "time between the heartbeats that a volume's owner writes to its bucket (default 20s)"},
    {"bucket-gc-interval", MILLISECONDS, AT(bucket.collect_ms), BUCKET_PERIOD_MS_MIN, BUCKET_PERIOD_MS_MAX,
     "S", "time between garbage collections in a bucket (default 1h)"},
    {"bucket-gc-grace", MILLISECONDS, AT(bucket.grace_ms), BUCKET_PERIOD_MS_MIN, BUCKET_PERIOD_MS_MAX, "S",
     "minimum age of an object that is collected, and the delay until it is deleted (default 1h)"},
};
#define SETTINGS_N (sizeof SETTINGS / sizeof SETTINGS[0])

size_t node_settings_count(void)
{
    return SETTINGS_N;
}

struct node_setting node_settings_at(size_t index)
{
    assert(index < SETTINGS_N);

    const struct setting *row = &SETTINGS[index];
    struct node_setting setting = {.name = row->name,
                                   .argument = row->argument,
                                   .help = row->help,
                                   .is_path = row->type == FILE_PATH || row->type == SOCKET,
                                   .adds_up =
                                       row->type == MOUNT || row->type == S3_SOURCE || row->type == POOLS};

    snprintf(setting.variable, sizeof setting.variable, "REMORA_%s", row->name);
    for (char *c = setting.variable; *c != '\0'; c++)
        *c = *c == '-' ? '_' : (char)toupper((unsigned char)*c);
    return setting;
}

const struct setting *node_settings_find(const char *name)
{
    for (size_t i = 0; i < SETTINGS_N; i++)
        if (strcmp(name, SETTINGS[i].name) == 0)
            return &SETTINGS[i];
    return NULL;
}

void node_settings_print(FILE *out)
{
    size_t group = 0;

    for (size_t i = 0; i < SETTINGS_N; i++) {
        const struct node_setting setting = node_settings_at(i);
        char flag[64];

        if (group < GROUPS_N && strcmp(GROUPS[group].first, setting.name) == 0)
            fprintf(out, "\n%s:\n", GROUPS[group++].heading);

        snprintf(flag, sizeof flag, "--%s %s", setting.name,
                 setting.argument != NULL ? setting.argument : "");
        fprintf(out, "  %-28s %s\n  %-28s   %s\n", flag, setting.help, "", setting.variable);
    }
    assert(group == GROUPS_N);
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

void node_config_each(void (*visit)(void *context, const char *name, const char *variable,
                                    const char *argument, const char *help),
                      void *context)
{
    for (size_t i = 0; i < SETTINGS_N; i++) {
        const struct node_setting setting = node_settings_at(i);
        visit(context, setting.name, setting.variable, setting.argument, setting.help);
    }
}

bool node_config_is_known(const char *name)
{
    return node_settings_find(name) != NULL;
}

bool node_config_is_switch(const char *name)
{
    const struct setting *setting = node_settings_find(name);
    return setting != NULL && setting->argument == NULL;
}
