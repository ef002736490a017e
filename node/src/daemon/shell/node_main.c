/* The command line of `remora node`: its settings and its help. */
#include "daemon/shell/node_main.h"

#include "client/field.h"
#include "platform/config/config.h"
#include "platform/config/settings.h"
#include "platform/origin/directory.h"
#include "platform/process/complain.h"
#include "platform/process/file_system.h"
#include "platform/process/log.h"
#include "platform/process/log_file.h"
#include "replica/error.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

const char NODE_ABOUT[] =
    "Runs a node in the foreground until SIGTERM or SIGINT. With no flags, it runs a single-node cluster\n"
    "on this machine. Each flag can also be set by the environment variable shown below it, or in a\n"
    "configuration file. Flags override variables, and variables override the file.\n"
    "`remora up` runs a node in the background, and takes the same flags.\n";
const char NODE_EXITS[] =
    "A SIZE is a number of bytes, with an optional suffix K, M, G, T or P (powers of 1024). Exit codes: 0\n"
    "stopped gracefully, 1 failure, or changes in `auto` views could not be committed (they are kept), 2\n"
    "invalid flag or setting, 5 out of space, 6 the port or the data directory is in use, 7 permission\n"
    "denied for the key or the directory.\n";

static int print_help(void)
{
    printf("usage: remora node [OPTION...]\n\n%s", NODE_ABOUT);
    node_settings_print(stdout);
    printf("\n%s", NODE_EXITS);
    if (fflush(stdout) == 0 && !ferror(stdout))
        return NODE_EXIT_OK;
    fprintf(stderr, "remora node: cannot write to standard output: %s\n", strerror(errno));
    return NODE_EXIT_FAILED;
}

static int complain(const char *message)
{
    fprintf(stderr, "remora node: %s\n", message);
    return NODE_EXIT_USAGE;
}

/* "--name value", "--name=value", "--name" of a switch. Only --config is read in the first pass, all else in
 * the second. */
static int read_flags(struct node_config *config, int argc, char **argv, bool only_config, char **ret_message)
{
    for (int i = 1; i < argc; i++) {
        const char *equals, *value;
        char name[64], meant[NODE_CONFIG_GUESS];
        int rv = 0;
        if (strncmp(argv[i], "--", 2) != 0 || strcspn(argv[i], "=") - 2 >= sizeof name)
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

/* This comes before the store is opened, which can fail on such a file system. */
static void warn_of_remote_data(const struct node_config *config)
{
    struct file_system_flaw flaw;
    char path[PATH_MAX];
    node_config_disk(config, path);
    if (file_system_find_flaw(path, &flaw) && flaw.is_remote)
        node_log(NODE_LOG_WARNING, "data_remote", "data=\"%s\" text=\"the data directory is on %s: %s; %s\"",
                 config->data, flaw.name, flaw.why, flaw.advice);
}

int node_main(int argc, char **argv, int (*run)(struct node_config *config))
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
        const struct directory_access directories = node_config_directories(&config);

        node_log_file_init();
        node_log_configure(config.log_level, config.log_json);
        origin_directory_configure(&directories, config.origin_prefixes);
        warn_of_remote_data(&config);
        code = run(&config);
    }
    free(message);
    node_config_close(&config);
    return code;
}

static int print_effective(const struct node_config *config, const struct node_config *defaults)
{
    const bool has_own_socket = strcmp(config->socket, defaults->socket) != 0;
    const bool hides_private =
        config->directories.roots[0] != '\0' && !node_config_directories(config).offers_private;
    struct replica_buffer packed = {0};

    field_pack(&packed,
               FIELDS(field_text("data", config->data),
                      field_bool("default_data", strcmp(config->data, defaults->data) == 0),
                      field_if(has_own_socket, field_text("socket", config->socket)),
                      field_bool("hides_private", hides_private), field_bool("has_key", config->key != NULL),
                      field_bool("joins", config->join_n > 0 && config->expect == 0),
                      field_text("s3", config->s3.address), field_text("hub", config->hub.address)));

    const bool is_written = !packed.failed && fwrite(packed.data, packed.size, 1, stdout) == 1;
    replica_buffer_close(&packed);
    return is_written ? NODE_EXIT_OK : NODE_EXIT_FAILED;
}

int node_main_check(int argc, char **argv)
{
    struct node_config config = {0}, defaults = {0};
    char *message = NULL;
    int code = NODE_EXIT_USAGE;

    if (node_config_init(&config) == 0 && node_config_init(&defaults) == 0 &&
        node_main_config(&config, argc, argv, &message) == 0)
        code = print_effective(&config, &defaults);
    else
        fprintf(stderr, "remora: %s\n", message != NULL ? message : "out of memory");

    free(message);
    node_config_close(&config);
    node_config_close(&defaults);
    return code;
}
