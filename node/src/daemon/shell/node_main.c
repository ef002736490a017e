/* The program `remora node`: reads its settings, then runs a node until that ends for good. One that only
 * ends for its store to be opened anew is followed by another in the same process, which finds the same
 * settings, and the dashboard's links. */
#include "daemon/shell/node_main.h"

#include "daemon/shell/node.h"
#include "daemon/shell/node_unlock.h"
#include "fs/mountd/client.h"
#include "platform/config/config.h"
#include "platform/process/complain.h"
#include "platform/process/descriptors.h"
#include "platform/process/log.h"
#include "replica/error.h"
#include "services/dashboard/dashboard.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define REOPEN_RETRY_MS 1000
#define START_RETRY_MS  500
#define START_TRIES     5 /* 2 s in total: a real conflict should still be reported promptly. */

enum { EXIT_OK = 0, EXIT_FAILED = 1, EXIT_USAGE = 2, EXIT_NO_SPACE = 5, EXIT_BUSY = 6, EXIT_DENIED = 7 };

static void print_setting(void *context, const char *name, const char *variable, const char *argument,
                          const char *help)
{
    char flag[64];
    (void)context;
    snprintf(flag, sizeof flag, "--%s%s%s", name, argument != NULL ? " " : "",
             argument != NULL ? argument : "");
    printf("  %-28s %s\n  %-28s   %s\n", flag, help, "", variable);
}

const char NODE_ABOUT[] =
    "Runs a node in the foreground until SIGTERM or SIGINT. With no flags, it runs a single-node cluster\n"
    "on this machine. Each flag can also be set by the environment variable shown below it, or in a\n"
    "configuration file. Flags override variables, and variables override the file.\n";
const char NODE_EXITS[] =
    "A SIZE is a number of bytes, with an optional suffix K, M, G, T or P (powers of 1024). Exit codes: 0\n"
    "stopped gracefully, 1 failure, or changes in `auto` views could not be committed (they are kept), 2\n"
    "invalid flag or setting, 5 out of space, 6 the port or the data directory is in use, 7 permission\n"
    "denied for the key or the directory.\n";

static int print_help(void)
{
    printf("usage: remora node [OPTION...]\n\n%s\n", NODE_ABOUT);
    node_config_each(print_setting, NULL);
    printf("\n%s", NODE_EXITS);
    if (fflush(stdout) == 0 && !ferror(stdout))
        return EXIT_OK;
    fprintf(stderr, "remora node: cannot write to standard output: %s\n", strerror(errno));
    return EXIT_FAILED;
}

static int complain(const char *message)
{
    fprintf(stderr, "remora node: %s\n", message);
    return EXIT_USAGE;
}

/* "--name value", "--name=value", "--name" of a switch. Only --config is read in the first pass, all else in
 * the second. */
static int read_flags(struct node_config *config, int argc, char **argv, bool only_config, char **ret_message)
{
    for (int i = 1; i < argc; i++) {
        const char *equals, *value;
        char name[64], meant[NODE_CONFIG_GUESS];
        int rv = 0;
        if (strncmp(argv[i], "--", 2) != 0 || strlen(argv[i]) - 2 >= sizeof name)
            return node_complain(REPLICA_E_INVALID, ret_message,
                                 "\"%s\" is not a flag; `remora node --help` lists them", argv[i]);
        equals = strchr(argv[i], '=');
        value = equals != NULL ? equals + 1 : NULL;
        snprintf(name, sizeof name, "%.*s",
                 equals != NULL ? (int)(equals - argv[i] - 2) : (int)sizeof name - 1, argv[i] + 2);
        if (!node_config_is_known(name) && strcmp(name, "config") != 0) {
            node_config_guess(name, "--", meant, sizeof meant);
            return node_complain(REPLICA_E_INVALID, ret_message, "there is no flag --%s; %s", name, meant);
        }
        if (value == NULL && !node_config_is_switch(name)) {
            if (i + 1 == argc && (only_config || strcmp(name, "config") != 0))
                return node_complain(REPLICA_E_INVALID, ret_message,
                                     "--%s needs a value; see `remora node --help`", name);
            value = argv[++i];
        }
        if ((strcmp(name, "config") == 0) == only_config)
            rv = node_config_set(config, name, value, ret_message);
        if (rv != 0)
            return rv;
    }
    return 0;
}

/* Later wins: defaults, file, environment, flags. */
int node_main_config(struct node_config *config, int argc, char **argv, char **ret_message)
{
    const char *file = getenv("REMORA_CONFIG");
    int rv = file == NULL || file[0] == '\0' ? 0 : node_config_set(config, "config", file, ret_message);
    if (rv == 0)
        rv = read_flags(config, argc, argv, true, ret_message);
    if (rv == 0 && config->config_file != NULL)
        rv = node_config_read_file(config, config->config_file, ret_message);
    if (rv == 0)
        rv = node_config_read_environment(config, ret_message);
    if (rv == 0)
        rv = read_flags(config, argc, argv, false, ret_message);
    return rv == 0 ? node_config_check(config, ret_message) : rv;
}

/* Waits that long for a signal that ends the process. Nodes leave these signals blocked. */
static bool is_told_to_end(unsigned ms)
{
    struct timespec time = {.tv_sec = ms / 1000, .tv_nsec = (long)(ms % 1000) * 1000000};
    sigset_t set;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    return sigtimedwait(&set, NULL, &time) > 0;
}

/* A child that the previous node was spawning when it died holds that node's ports and locks until it reaches exec, so BUSY
 * can be transient. */
static int start(struct node_config *config, struct node_vault *vault, struct node **ret_node,
                 char **ret_message)
{
    for (unsigned tries = 1;; tries++) {
        /* Unlocking changes config->data, so it must succeed only once. */
        int rv = vault->directory < 0 ? node_unlock_begin(config, vault, ret_message) : 0;
        if (rv == 0)
            rv = node_new(config, ret_node, ret_message);
        if (rv != REPLICA_E_BUSY || tries == START_TRIES || is_told_to_end(START_RETRY_MS))
            return rv;
        free(*ret_message);
        *ret_message = NULL;
    }
}

/* Tries until it succeeds: the space may be taken again, or the old port not be free yet. */
static int reopen(const struct node_config *config, struct node **ret_node, char **ret_message)
{
    int rv;
    while ((rv = node_new(config, ret_node, ret_message)) == REPLICA_E_NOSPACE || rv == REPLICA_E_BUSY) {
        node_log(NODE_LOG_WARNING, "store_reopens", "error=%s text=\"%s\"", replica_error_symbol(rv),
                 *ret_message != NULL ? *ret_message : replica_error_text(rv));
        if (is_told_to_end(REOPEN_RETRY_MS))
            break;
        free(*ret_message);
        *ret_message = NULL;
    }
    return rv;
}

static int run(struct node_config *config)
{
    struct node_vault vault = {.directory = -1};
    struct node_dashboard_kept *links = NULL;
    struct node *node = NULL;
    char *message = NULL;
    size_t unfinished = 0;
    bool again = false, reopens = false;
    int rv = node_descriptors_init(&message);
    if (rv == 0)
        rv = start(config, &vault, &node, &message);
    while (rv == 0) {
        node_dashboard_take_up(node_get_dashboard(node), &links);
        mountd_client_confirm();
        rv = node_run(node, again, &unfinished);
        reopens = rv == 0 && node_is_to_reopen(node);
        if (reopens)
            links = node_dashboard_keep(node_get_dashboard(node));
        node_destroy(&node);
        if (!reopens)
            break;
        again = true;
        rv = reopen(config, &node, &message);
    }
    node_dashboard_take_up(NULL, &links);
    node_unlock_end(&vault, mountd_client_close());
    if (rv != 0)
        fprintf(stderr, "remora node: %s\n", message != NULL ? message : replica_error_text(rv));
    free(message);
    switch (rv) {
    case 0:
        return unfinished > 0 ? EXIT_FAILED : EXIT_OK;
    case REPLICA_E_NOSPACE:
        return EXIT_NO_SPACE;
    case REPLICA_E_BUSY:
        return EXIT_BUSY;
    case REPLICA_E_DENIED:
        return EXIT_DENIED;
    default:
        return EXIT_FAILED;
    }
}

int node_main(int argc, char **argv)
{
    struct node_config config;
    char *message = NULL;
    int code;
    for (int i = 1; i < argc; i++)
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0)
            return print_help();
    if (node_config_init(&config) != 0)
        return complain("out of memory");
    if (node_main_config(&config, argc, argv, &message) != 0) {
        code = complain(message != NULL ? message : "out of memory");
    } else {
        node_log_configure(config.log_level, config.log_json);
        code = run(&config);
    }
    free(message);
    node_config_close(&config);
    return code;
}
