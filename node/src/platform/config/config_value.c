/* What a setting's text means, and what is said of one that means nothing. */
#include "gossip/bucket_address.h"
#include "gossip/control.h"
#include "gossip/endpoint.h"
#include "platform/config/config_internal.h"
#include "platform/config/mount_words.h"
#include "platform/config/origin_prefixes.h"
#include "platform/config/policy.h"
#include "platform/config/public_url.h"
#include "platform/config/token_word.h"
#include "platform/http/url.h"
#include "platform/process/home.h"
#include "platform/process/http.h"
#include "platform/process/quantity.h"
#include "platform/process/text.h"
#include "replica/error.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/un.h>
#include <unistd.h>

#define SOCKET_PATH_LIMIT (sizeof((struct sockaddr_un *)0)->sun_path - 1)

int node_config_value_replace(char **text, const char *value)
{
    char *copy = strdup(value);
    if (copy == NULL)
        return REPLICA_E_NOMEM;
    free(*text);
    *text = copy;
    return 0;
}

void node_config_value_clear_join(struct node_config *config)
{
    for (size_t i = 0; i < config->join_n; i++)
        free(config->join[i]);
    config->join_n = 0;
}

void node_config_value_clear_mounts(struct node_config *config)
{
    for (size_t i = 0; i < config->mounts_n; i++)
        free(config->mounts[i]);
    config->mounts_n = 0;
}

/* What earlier versions made in a directory that is called "~" goes on being used. */
static int find_path(const char *value, char ret_path[PATH_MAX])
{
    if (value[0] != '~' || access(value, F_OK) != 0)
        return node_home_expand(value, ret_path);
    return snprintf(ret_path, PATH_MAX, "%s", value) < PATH_MAX ? 0 : REPLICA_E_TOOBIG;
}

static int set_path(char **field, const char *name, const char *value, char **ret_message)
{
    char path[PATH_MAX];
    if (value[0] == '\0')
        return node_complain(REPLICA_E_INVALID, ret_message, "%s: a value is needed", name);
    if (node_text_starts_with_quote(value) && access(value, F_OK) != 0)
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "%s: the quotes in %.200s do not enclose the whole path; "
                             "close the quote at its end, or remove it",
                             name, value);
    if (find_path(value, path) != 0)
        return node_complain(REPLICA_E_INVALID, ret_message, "%s: \"%.200s...\" is too long", name, value);
    return node_config_value_replace(field, path);
}

static int set_socket(char **field, const char *name, const char *value, char **ret_message)
{
    char path[PATH_MAX];
    if (find_path(value, path) != 0 || strlen(path) > SOCKET_PATH_LIMIT)
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "%s: \"%s\" has more than %zu bytes, the system's limit for the path of a "
                             "socket; choose a shorter one",
                             name, value, SOCKET_PATH_LIMIT);
    return set_path(field, name, value, ret_message);
}

static int set_endpoint(char **field, const char *name, const char *value, char **ret_message)
{
    struct gossip_endpoint endpoint;
    const bool takes_any_port = strcmp(name, "listen") == 0;
    if (gossip_endpoint_parse(value, &endpoint) != 0 || (endpoint.port == 0 && !takes_any_port))
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "%s: \"%s\" is not an address; write tcp://HOST:PORT (an IPv6 address in "
                             "brackets, PORT at most 65534)",
                             name, value);
    return node_config_value_replace(field, value);
}

static bool label_is_valid(const char *text, size_t max)
{
    size_t n = strlen(text);
    for (size_t i = 0; i < n; i++)
        if (!isalnum((unsigned char)text[i]) && strchr("-_.", text[i]) == NULL)
            return false;
    return n >= 1 && n <= max;
}

static int set_label(char **field, const char *name, const char *value, size_t max, char **ret_message)
{
    if (!label_is_valid(value, max))
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "%s: \"%s\" is not a name; use 1 to %zu letters, digits, \"-\", \"_\" and \".\"",
                             name, value, max);
    return node_config_value_replace(field, value);
}

/* Cuts the next item that is not empty off a list, without its quotes. NULL after the last one. */
static char *next_item(char **rest, const char *separators)
{
    char *item;
    while ((item = strsep(rest, separators)) != NULL) {
        item = node_text_unquote(node_text_trim(item));
        if (item[0] != '\0')
            break;
    }
    return item;
}

static int add_pool(char **pools, const char *name, const char *pool, char **ret_message)
{
    char joined[GOSSIP_POOLS_MAX + 1];

    if (!gossip_pool_name_is_valid(pool, strlen(pool)))
        return node_complain(
            REPLICA_E_INVALID, ret_message,
            "%s: \"%.200s\" is not a name; use 1 to %d letters, digits, \"-\", \"_\" and \".\"", name, pool,
            GOSSIP_POOL_NAME_MAX);
    if (*pools == NULL)
        return node_config_value_replace(pools, pool);

    /* The same pool may come from a file, a variable and a flag. */
    if (gossip_pool_is_among(pool, *pools))
        return 0;

    if (snprintf(joined, sizeof joined, "%s,%s", *pools, pool) > GOSSIP_POOLS_MAX)
        return node_complain(
            REPLICA_E_INVALID, ret_message,
            "%s: the names of a node's pools have at most %d characters together; use shorter ones", name,
            GOSSIP_POOLS_MAX);
    return node_config_value_replace(pools, joined);
}

/* Adds to the pools that other flags or the file have given. */
static int add_pools(char **pools, const char *name, const char *value, char **ret_message)
{
    char *list = strdup(value), *rest = list, *one;
    int code = list == NULL ? REPLICA_E_NOMEM : 0;

    while (code == 0 && (one = next_item(&rest, ", ")) != NULL)
        code = add_pool(pools, name, one, ret_message);
    free(list);
    return code;
}

/* The scheme and the port are optional. The colons of an IPv6 address are inside its brackets. */
static int set_peer(char **field, const char *name, const char *value, char **ret_message)
{
    if (token_word_is_in(value))
        return node_complain(
            REPLICA_E_INVALID, ret_message,
            "%s: only `remora up --join` takes a token; for `remora node`, save it in the file of "
            "--key, and give an address here",
            name);
    if (strstr(value, "://") != NULL)
        return set_endpoint(field, name, value, ret_message);

    const char *colon = strrchr(value, ':');
    const bool has_port = colon != NULL && strchr(colon, ']') == NULL;
    char address[GOSSIP_ENDPOINT_MAX + 2]; /* A truncated address is still too long. */
    snprintf(address, sizeof address, GOSSIP_ENDPOINT_SCHEME "%s%s", value,
             has_port ? "" : ":" NODE_SETTINGS_DEFAULT_PORT);

    /* The resolver would take a port without a host for an IPv4 address. */
    const bool is_number = value[strspn(value, "0123456789")] == '\0';
    struct gossip_endpoint endpoint;
    if (is_number || gossip_endpoint_parse(address, &endpoint) != 0 || endpoint.port == 0)
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "%s: \"%s\" is not an address; write HOST or HOST:PORT (an IPv6 address in "
                             "brackets, PORT at most 65534)",
                             name, value);
    return node_config_value_replace(field, address);
}

/* The whole list at once; a later setting replaces it. */
static int set_join(struct node_config *config, const char *name, const char *value, char **ret_message)
{
    char *list = strdup(value), *rest = list, *one;
    int code = list == NULL ? REPLICA_E_NOMEM : 0;
    node_config_value_clear_join(config);
    while (code == 0 && (one = next_item(&rest, ", ")) != NULL) {
        if (config->join_n == GOSSIP_JOIN_MAX) {
            code = node_complain(REPLICA_E_INVALID, ret_message,
                                 "%s: more than %d addresses; a few stable nodes are enough", name,
                                 GOSSIP_JOIN_MAX);
            break;
        }
        config->join[config->join_n] = NULL;
        code = set_peer(&config->join[config->join_n], name, one, ret_message);
        if (code == 0)
            config->join_n++;
    }
    if (code == 0 && config->join_n == 0)
        code = node_complain(REPLICA_E_INVALID, ret_message,
                             "%s: an address is needed; write HOST or HOST:PORT", name);
    free(list);
    return code;
}

static int add_mount(struct node_config *config, const char *name, const char *text, char **ret_message)
{
    char message[MOUNT_WORDS_MESSAGE_MAX];
    struct mount_words *words = malloc(sizeof *words);
    int code = words == NULL ? REPLICA_E_NOMEM : mount_words_parse(text, words, message);
    if (code == REPLICA_E_INVALID)
        node_complain(code, ret_message, "%s: %s", name, message);
    if (code == 0 && words->url[0] != '\0') {
        struct origin_word word;
        const char *problem = origin_word_parse(words->url, &word);
        if (problem != NULL)
            code = node_complain(REPLICA_E_INVALID, ret_message, "%s: %s", name, problem);
    }
    if (code == 0 && words->says_success)
        code =
            node_complain(REPLICA_E_INVALID, ret_message,
                          "%s: commit=success needs the program of a `remora run`; use auto or manual", name);
    if (code == 0 && words->creates)
        code = node_complain(REPLICA_E_INVALID, ret_message,
                             "%s: only `remora run` has the option create; use `remora volume create`", name);
    if (code == 0 && words->directory[0] != '/')
        code = node_complain(REPLICA_E_INVALID, ret_message, "%s: \"%s\" is not an absolute path", name,
                             words->directory);
    if (code == 0 && config->mounts_n == NODE_CONFIG_MOUNTS_MAX)
        code = node_complain(REPLICA_E_INVALID, ret_message, "%s: more than %d values", name,
                             NODE_CONFIG_MOUNTS_MAX);
    free(words);
    if (code != 0)
        return code;
    config->mounts[config->mounts_n] = strdup(text);
    return config->mounts[config->mounts_n] == NULL ? REPLICA_E_NOMEM : (config->mounts_n++, 0);
}

/* Adds to the mounts that other flags or the file have given; it replaces none. */
static int add_mounts(struct node_config *config, const char *name, const char *value, char **ret_message)
{
    const size_t before = config->mounts_n;
    char *list = strdup(value), *rest = list, *one;
    int code = list == NULL ? REPLICA_E_NOMEM : 0;
    while (code == 0 && (one = next_item(&rest, ",\n")) != NULL)
        code = add_mount(config, name, one, ret_message);
    if (code == 0 && config->mounts_n == before)
        code = node_complain(REPLICA_E_INVALID, ret_message, "%s: a value is needed; write VOL:DIR", name);
    free(list);
    return code;
}

static int add_s3_source(struct node_s3_config *s3, const char *name, const char *text, char **ret_message)
{
    char message[S3_WORD_MESSAGE_MAX];
    struct s3_word word;

    if (s3_word_parse(text, &word, message) != 0)
        return node_complain(REPLICA_E_INVALID, ret_message, "%s: %s", name, message);

    for (size_t i = 0; i < s3->sources_n; i++) {
        /* The same source may come from a file, a variable and a flag. */
        if (memcmp(s3->sources[i], &word, sizeof word) == 0)
            return 0;
        if (s3_word_check_pair(s3->sources[i], &word, message) != 0)
            return node_complain(REPLICA_E_INVALID, ret_message, "%s: %s", name, message);
    }
    if (s3->sources_n == S3_WORD_SOURCES_MAX)
        return node_complain(REPLICA_E_INVALID, ret_message, "%s: there can be at most %d sources", name,
                             S3_WORD_SOURCES_MAX);

    struct s3_word *copy = malloc(sizeof *copy);
    if (copy == NULL)
        return REPLICA_E_NOMEM;
    *copy = word;
    s3->sources[s3->sources_n++] = copy;
    return 0;
}

/* Adds to the sources that other flags or the file have given. */
static int add_s3_sources(struct node_s3_config *s3, const char *name, const char *value, char **ret_message)
{
    char *list = strdup(value), *rest = list, *one;
    int code = list == NULL ? REPLICA_E_NOMEM : 0;

    while (code == 0 && (one = next_item(&rest, ",\n")) != NULL)
        code = add_s3_source(s3, name, one, ret_message);
    free(list);
    return code;
}

/* The whole list at once; a later setting replaces it. No root is examined, because its share may hang. */
static int set_roots(struct directory_access *access, const char *name, const char *value, char **ret_message)
{
    char *list = strdup(value), *rest = list, *one;
    char path[PATH_MAX];
    int code = 0;

    if (list == NULL)
        return REPLICA_E_NOMEM;

    access->roots[0] = '\0';
    while (code == 0 && (one = next_item(&rest, ",")) != NULL) {
        const char *problem = "is too long";

        if (node_home_expand(one, path) == 0)
            problem = directory_access_add_root(access, path);
        if (problem != NULL)
            code = node_complain(REPLICA_E_INVALID, ret_message, "%s: \"%.200s\" %s", name, one, problem);
    }

    free(list);
    return code;
}

static int set_bytes(uint64_t *field, const struct setting *setting, const char *value, char **ret_message)
{
    if (node_quantity_parse_size(value, field) != 0)
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "%s: \"%s\" is not a size; write a number%s, with K, M, G or T for powers of "
                             "1024 (10G, 1.5T, 512MiB)",
                             setting->name, value, strchr(value, ',') != NULL ? " without a comma" : "");
    if (*field != 0 && *field < setting->min)
        return node_complain(REPLICA_E_INVALID, ret_message, "%s: %s is too small; use 0 or at least %uK",
                             setting->name, value, setting->min >> 10);
    return 0;
}

static int set_number(uint32_t *field, const struct setting *setting, const char *value, char **ret_message)
{
    char *end;
    unsigned long number;
    errno = 0;
    number = strtoul(value, &end, 10);
    if ((setting->type == PERCENT || setting->type == FREE_SPACE) && strcmp(end + strspn(end, " "), "%") == 0)
        end += strlen(end);
    if (!isdigit((unsigned char)value[0]) || *end != '\0' || errno != 0 || number < setting->min ||
        number > setting->max)
        return node_complain(REPLICA_E_INVALID, ret_message, "%s: \"%s\" is not a number from %u to %u",
                             setting->name, value, setting->min, setting->max);
    *field = (uint32_t)number;
    return 0;
}

static int set_free_space(struct node_config *config, const struct setting *setting, const char *value,
                          char **ret_message)
{
    config->free_space = config->free_percent = 0;
    return strchr(value, '%') != NULL ? set_number(&config->free_percent, setting, value, ret_message)
                                      : set_bytes(&config->free_space, setting, value, ret_message);
}

static int set_duration(uint32_t *field, const struct setting *setting, const char *value, char **ret_message)
{
    const bool in_days = setting->type == DAYS;
    const uint64_t unit_ms = in_days ? NODE_DAY_MS : NODE_SECOND_MS;
    uint64_t ms;
    if (node_quantity_parse_duration(value, unit_ms, &ms) != 0 || ms % unit_ms != 0 ||
        ms / unit_ms < setting->min || ms / unit_ms > setting->max)
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "%s: \"%s\" is not a number from %u to %u; write whole %s", setting->name, value,
                             setting->min, setting->max,
                             in_days ? "days, with or without a unit (7, 30d, 2w)"
                                     : "seconds, with or without a unit (90, 10m, 1.5h)");
    *field = (uint32_t)(ms / unit_ms);
    return 0;
}

static int set_milliseconds(uint32_t *field, const struct setting *setting, const char *value,
                            char **ret_message)
{
    uint64_t ms;
    if (node_quantity_parse_duration(value, NODE_SECOND_MS, &ms) != 0 || ms < setting->min ||
        ms > setting->max)
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "%s: \"%s\" is not a duration from %g to %g seconds; write it with or without a "
                             "unit (90, 10m, 1.5h)",
                             setting->name, value, setting->min / 1000.0, setting->max / 1000.0);
    *field = (uint32_t)ms;
    return 0;
}

static int set_bool(bool *field, const char *name, const char *value, char **ret_message)
{
    static const char *const YES[] = {"", "true", "yes", "on", "1"}, *const NO[] = {"false", "no", "off",
                                                                                    "0"};
    for (size_t i = 0; i < sizeof YES / sizeof YES[0]; i++)
        if (strcasecmp(value, YES[i]) == 0) {
            *field = true;
            return 0;
        }
    for (size_t i = 0; i < sizeof NO / sizeof NO[0]; i++)
        if (strcasecmp(value, NO[i]) == 0) {
            *field = false;
            return 0;
        }
    return node_complain(REPLICA_E_INVALID, ret_message, "%s: \"%s\" is neither true nor false", name, value);
}

static int set_level(int *field, const char *name, const char *value, char **ret_message)
{
    static const char *const LEVELS[] = {"debug", "info", "warning", "error"};
    for (int i = 0; i < 4; i++)
        if (strcasecmp(value, LEVELS[i]) == 0) {
            *field = i;
            return 0;
        }
    return node_complain(REPLICA_E_INVALID, ret_message,
                         "%s: \"%s\" is not one of debug, info, warning, error", name, value);
}

/* The stored list has no spaces or quotes around its items. */
static int set_prefixes(char **field, const char *name, const char *value, char **ret_message)
{
    char *list = strdup(value), *rest = list, *one;
    char *stored = calloc(1, strlen(value) + 1);
    size_t n = 0;
    int code = list == NULL || stored == NULL ? REPLICA_E_NOMEM : 0;

    while (code == 0 && (one = next_item(&rest, ",")) != NULL) {
        if (origin_prefixes_is_valid(one))
            n += (size_t)sprintf(stored + n, "%s%s", n > 0 ? "," : "", one);
        else
            code =
                node_complain(REPLICA_E_INVALID, ret_message,
                              "%s: each prefix must begin with s3://, gs://, az://, hf:// or file:///", name);
    }
    if (code == 0)
        code = node_config_value_replace(field, stored);

    free(list);
    free(stored);
    return code;
}

static int set_allow(struct node_config *config, const char *name, const char *value, char **ret_message)
{
    struct node_policy *policy;
    char *reason;
    int code = node_policy_parse(value, &policy, &reason);
    if (code == 0) {
        node_policy_destroy(&policy);
        return node_config_value_replace(&config->allow, value);
    }
    if (reason != NULL)
        node_complain(REPLICA_E_INVALID, ret_message, "%s: %s", name, reason);
    free(reason);
    return code;
}

static int set_address(char **field, const char *name, const char *value, char **ret_message)
{
    if (!node_http_address_is_valid(value))
        return node_complain(
            REPLICA_E_INVALID, ret_message,
            "%s: \"%s\" is not an address; write ADDRESS:PORT, both as numbers (127.0.0.1:7414, [::1]:7414)",
            name, value);
    return node_config_value_replace(field, value);
}

static int set_local_address(char **field, const char *name, const char *value, char **ret_message)
{
    char address[32];
    snprintf(address, sizeof address, "127.0.0.1:%s", value);
    return set_address(field, name, node_http_address_is_valid(address) ? address : value, ret_message);
}

/* The message omits the value, which may contain a password. */
static int set_server_url(char **field, const char *name, const char *value, char **ret_message)
{
    struct http_url url;
    if (http_url_parse(value, &url) != 0 || strpbrk(url.rest, "?#\"") != NULL)
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "%s: write an http:// or https:// URL without a user name or a query", name);
    return node_config_value_replace(field, value);
}

static int set_volume(char **field, const char *name, const char *value, char **ret_message)
{
    if (!gossip_volume_name_valid(value, strlen(value)))
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "%s: \"%s\" is not a volume name; use letters, digits, '-', '_' and '.'", name,
                             value);
    return node_config_value_replace(field, value);
}

static int set_public_url(char **field, const char *name, const char *value, char **ret_message)
{
    struct node_public_url url;
    const char *problem = node_public_url_parse(value, &url);
    if (problem != NULL)
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "%s: \"%s\" cannot be used: %s; write a URL such as https://ops.example/remora/",
                             name, value, problem);
    return node_config_value_replace(field, value);
}

static int set_bucket(char **field, const char *name, const char *value, char **ret_message)
{
    char address[GOSSIP_BUCKET_ADDRESS_MAX + 1];
    if (gossip_bucket_address_parse(value, strlen(value), address) != 0)
        return node_complain(REPLICA_E_INVALID, ret_message, "%s: the URL is not valid; %s", name,
                             GOSSIP_BUCKET_ADDRESS_RULE);
    return node_config_value_replace(field, address);
}

static int set_listen(struct node_config *config, const char *name, const char *value, char **ret_message)
{
    int code = set_endpoint(&config->listen, name, value, ret_message);
    if (code == 0)
        config->listen_given = true;
    return code;
}

/* Reads a comma and a port, and moves *text past them. Returns 0 if they are not there. */
static uint16_t read_mapped_port(const char **text)
{
    char *end;
    if ((*text)[0] != ',' || !isdigit((unsigned char)(*text)[1]))
        return 0;

    const unsigned long port = strtoul(*text + 1, &end, 10);
    *text = end;
    return port <= UINT16_MAX ? (uint16_t)port : 0;
}

/* Kubernetes writes a pod's address without brackets into tcp://$(POD_IP):7410. An endpoint always ends with its port, so that is
 * not ambiguous. The result is returned to the caller; NULL: no memory. */
static char *copy_with_brackets(const char *endpoint, size_t n)
{
    const size_t scheme_n = strlen(GOSSIP_ENDPOINT_SCHEME);
    const char *colon = memrchr(endpoint, ':', n);
    char host[INET6_ADDRSTRLEN] = "", *copy;
    struct in6_addr address;

    if (strncmp(endpoint, GOSSIP_ENDPOINT_SCHEME, scheme_n) == 0 && colon != NULL &&
        colon >= endpoint + scheme_n)
        snprintf(host, sizeof host, "%.*s", (int)(colon - endpoint) - (int)scheme_n, endpoint + scheme_n);
    if (inet_pton(AF_INET6, host, &address) != 1)
        return strndup(endpoint, n);

    if (asprintf(&copy, GOSSIP_ENDPOINT_SCHEME "[%s]%.*s", host, (int)(endpoint + n - colon), colon) < 0)
        return NULL;
    return copy;
}

/* The value is "auto", tcp://HOST:CONTROL, or tcp://HOST:CONTROL,DATA,BULK. */
static int set_advertise(struct node_config *config, const char *name, const char *value, char **ret_message)
{
    config->detects_address = strcmp(value, "auto") == 0;
    if (config->detects_address) {
        free(config->advertise);
        config->advertise = NULL;
        config->mapped_data_port = 0;
        config->mapped_bulk_port = 0;
        return 0;
    }

    const size_t endpoint_n = strcspn(value, ",");
    const char *rest = value + endpoint_n;
    const bool is_mapped = *rest != '\0';
    const uint16_t data_port = read_mapped_port(&rest);
    const uint16_t bulk_port = read_mapped_port(&rest);

    if (is_mapped && (data_port == 0 || bulk_port == 0 || data_port == bulk_port || *rest != '\0'))
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "%s: \"%s\" does not have three different ports; write tcp://HOST:P1,P2,P3 with "
                             "the public numbers of the --listen port and the next two",
                             name, value);

    char *endpoint = copy_with_brackets(value, endpoint_n);
    if (endpoint == NULL)
        return REPLICA_E_NOMEM;
    const int code = set_endpoint(&config->advertise, name, endpoint, ret_message);
    free(endpoint);
    if (code != 0)
        return code;

    config->mapped_data_port = data_port;
    config->mapped_bulk_port = bulk_port;
    return 0;
}

static int set_value(struct node_config *config, const struct setting *setting, const char *value,
                     char **ret_message)
{
    void *field = (char *)config + setting->offset;
    switch (setting->type) {
    case ADDRESS:
        return set_address(field, setting->name, value, ret_message);
    case LOCAL_ADDRESS:
        return set_local_address(field, setting->name, value, ret_message);
    case SERVER_URL:
        return set_server_url(field, setting->name, value, ret_message);
    case VOLUME:
        return set_volume(field, setting->name, value, ret_message);
    case PUBLIC_URL:
        return set_public_url(field, setting->name, value, ret_message);
    case BUCKET:
        return set_bucket(field, setting->name, value, ret_message);
    case ALLOW:
        return set_allow(config, setting->name, value, ret_message);
    case FILE_PATH:
        return set_path(field, setting->name, value, ret_message);
    case SOCKET:
        return set_socket(field, setting->name, value, ret_message);
    case LISTEN:
        return set_listen(config, setting->name, value, ret_message);
    case ADVERTISE:
        return set_advertise(config, setting->name, value, ret_message);
    case LABEL:
        return set_label(field, setting->name, value, setting->max, ret_message);
    case POOLS:
        return add_pools(field, setting->name, value, ret_message);
    case JOIN:
        return set_join(config, setting->name, value, ret_message);
    case MOUNT:
        return add_mounts(config, setting->name, value, ret_message);
    case S3_SOURCE:
        return add_s3_sources(&config->s3, setting->name, value, ret_message);
    case ROOTS:
        return set_roots(field, setting->name, value, ret_message);
    case PREFIXES:
        return set_prefixes(field, setting->name, value, ret_message);
    case BYTES:
        return set_bytes(field, setting, value, ret_message);
    case FREE_SPACE:
        return set_free_space(config, setting, value, ret_message);
    case NUMBER:
    case PERCENT:
        return set_number(field, setting, value, ret_message);
    case MILLISECONDS:
        return set_milliseconds(field, setting, value, ret_message);
    case SECONDS:
    case DAYS:
        return set_duration(field, setting, value, ret_message);
    case BOOL:
        return set_bool(field, setting->name, value, ret_message);
    case LEVEL:
        return set_level(field, setting->name, value, ret_message);
    }
    abort();
}

/* Quotes also reach flags and variables: no shell removes them from Kubernetes' args, or from Docker's --env-file. */
int node_config_value_apply(struct node_config *config, const struct setting *setting, const char *value,
                            char **ret_message)
{
    /* Earlier versions took quotes as part of the path. A store that they created there must not be abandoned. */
    const bool is_literal = strcmp(setting->name, "data") == 0 && access(value, F_OK) == 0;
    const bool has_path = setting->type == FILE_PATH || setting->type == SOCKET || setting->type == MOUNT ||
                          setting->type == ROOTS || setting->type == PREFIXES;
    char *copy = strdup(value);
    int code;
    if (copy == NULL)
        return REPLICA_E_NOMEM;
    if (!has_path)
        node_text_replace_spaces(copy);
    code = set_value(config, setting, is_literal ? copy : node_text_unquote(copy), ret_message);
    free(copy);
    if (code == 0 && (strcmp(setting->name, "history") == 0 || strcmp(setting->name, "history-share") == 0))
        config->history_given = true;
    if (code == 0 && strcmp(setting->name, "bucket-owner-interval") == 0)
        config->bucket.idle_ms = 0;
    return code;
}
