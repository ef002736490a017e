#include "tools/cli/background/own_endpoints.h"

#include "platform/config/s3_word.h"
#include "platform/http/url.h"
#include "tools/cli/background/process.h"

#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static const struct endpoint_variable {
    const char *name;
    const char *setting; /* that has the address of the node's endpoint */
} ENDPOINT_VARIABLES[] = {
    {"AWS_ENDPOINT_URL", "s3"},
    {"AWS_ENDPOINT_URL_S3", "s3"},
    {"HF_ENDPOINT", "hub"},
};

/* Addresses */

/* Only an address of this machine can be bound. */
static bool is_bindable(const struct addrinfo *address)
{
    const int fd = socket(address->ai_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return false;

    const bool is_bound = bind(fd, address->ai_addr, address->ai_addrlen) == 0;
    close(fd);
    return is_bound;
}

static bool is_this_machine(const struct http_url *url)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_DGRAM};
    const char *host = url->host + strspn(url->host, "[");
    struct addrinfo *found = NULL;
    char name[HTTP_HOST_MAX];
    bool is_local = false;

    if (http_url_is_loopback(url))
        return true;

    snprintf(name, sizeof name, "%.*s", (int)strcspn(host, "]"), host);
    if (getaddrinfo(name, NULL, &hints, &found) != 0)
        return false;

    for (const struct addrinfo *address = found; address != NULL && !is_local; address = address->ai_next)
        is_local = is_bindable(address);
    freeaddrinfo(found);
    return is_local;
}

/* `address` has the form ADDRESS:PORT, and is empty if the endpoint is off. The endpoints have no TLS. */
static bool leads_to(const char *value, const char *address)
{
    const char *own_port = strrchr(address, ':');
    struct http_url url;

    if (value == NULL || own_port == NULL || http_url_parse(value, &url) != 0 || url.tls)
        return false;

    const char *port = url.authority + strlen(url.host);
    if (port[0] == '\0')
        port = ":80";
    return strcmp(port, own_port) == 0 && is_this_machine(&url);
}

/* Variables */

/* `environment` has the form of /proc/PID/environ. Returns NULL if it lacks the variable. */
static const char *find_value(const struct replica_buffer *environment, const char *name)
{
    const char *entries = (const char *)environment->data;
    const size_t n = strlen(name);

    for (size_t at = 0; at < environment->size; at += strlen(entries + at) + 1)
        if (strncmp(entries + at, name, n) == 0 && entries[at + n] == '=')
            return entries + at + n + 1;
    return NULL;
}

static int replace_variable(const char *name, const char *value)
{
    const int rv = value != NULL ? setenv(name, value, 1) : unsetenv(name);
    return rv == 0 ? 0 : cli_no_memory();
}

/* The key of the S3 endpoint is exported together with its address, and no real server knows it. */
static int replace_key(const struct replica_buffer *running)
{
    static const char *const NAMES[] = {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"};
    const char *id = getenv("AWS_ACCESS_KEY_ID");

    if (id == NULL || strcmp(id, S3_WORD_KEY_ID) != 0)
        return 0;

    for (size_t i = 0; i < sizeof NAMES / sizeof NAMES[0]; i++) {
        const int code = replace_variable(NAMES[i], find_value(running, NAMES[i]));
        if (code != 0)
            return code;
    }
    return 0;
}

static int hide_variable(const struct endpoint_variable *variable, const char *address,
                         const struct replica_buffer *running)
{
    const struct replica_buffer nothing = {0};

    /* An earlier release may have passed these variables to the running node. */
    if (leads_to(find_value(running, variable->name), address))
        running = &nothing;

    const int code = replace_variable(variable->name, find_value(running, variable->name));
    if (code != 0 || strcmp(variable->setting, "s3") != 0)
        return code;
    return replace_key(running);
}

int background_own_endpoints_hide(const struct cli_value *settings, pid_t running, bool warns)
{
    struct replica_buffer environment = {0};
    int code = 0;

    if (running != 0 && !background_process_read(running, "environ", &environment))
        replica_buffer_clear(&environment);

    for (size_t i = 0; code == 0 && i < sizeof ENDPOINT_VARIABLES / sizeof ENDPOINT_VARIABLES[0]; i++) {
        const struct endpoint_variable *variable = &ENDPOINT_VARIABLES[i];
        const char *address = cli_value_text(settings, variable->setting);
        if (!leads_to(getenv(variable->name), address))
            continue;

        if (warns)
            cli_warn("your %s is this node's own endpoint, so the node does not get it or its key; to give "
                     "the node "
                     "another server or login, run `remora up --restart` with the variables of that server",
                     variable->name);
        code = hide_variable(variable, address, &environment);
    }

    replica_buffer_close(&environment);
    return code;
}
