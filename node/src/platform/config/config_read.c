/* Settings from the environment and from a file. */
#include "platform/config/config.h"
#include "platform/process/complain.h"
#include "platform/process/text.h"
#include "replica/error.h"

#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FILE_SIZE_MAX ((size_t)1 << 20) /* A larger file was named by mistake. */

/* What node_config_set said, behind where the setting came from. */
static int locate(int code, const char *where, char **ret_message)
{
    char *said = *ret_message;
    if (code == 0 || said == NULL)
        return code;
    if (asprintf(ret_message, "%s: %s", where, said) < 0)
        *ret_message = said;
    else
        free(said);
    return code;
}

struct environment {
    struct node_config *config;
    char **ret_message;
    int code;
};

static void read_variable(void *context, const char *name, const char *variable, const char *argument,
                          const char *help)
{
    struct environment *environment = context;
    const char *value = getenv(variable);
    char *copy, *trimmed;
    (void)argument, (void)help;
    if (environment->code != 0 || value == NULL)
        return;
    *environment->ret_message = NULL;
    copy = strdup(value);
    if (copy == NULL) {
        environment->code = REPLICA_E_NOMEM;
        return;
    }
    trimmed = node_text_trim(copy); /* Files of variables leave a CR or a newline at the end. */
    /* An empty variable counts as not set: manifests of orchestrators produce them. */
    if (trimmed[0] != '\0' && strcmp(trimmed, "\"\"") != 0 && strcmp(trimmed, "''") != 0)
        environment->code =
            locate(node_config_set(environment->config, name, trimmed, environment->ret_message), variable,
                   environment->ret_message);
    free(copy);
}

int node_config_read_environment(struct node_config *config, char **ret_message)
{
    struct environment environment = {.config = config, .ret_message = ret_message};
    node_config_each(read_variable, &environment);
    return environment.code;
}

static int apply_line(struct node_config *config, char *line, char **ret_message)
{
    char *name, *value, *equals;
    node_text_cut_comment(line);
    name = node_text_trim(line);
    if (*name == '\0')
        return 0;
    equals = strchr(name, '=');
    if (equals == NULL) /* the line is not quoted: it may be from a key file */
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "this line is not of the form \"name = value\"; pass a key file with --key");
    *equals = '\0';
    name = node_text_trim(name);
    value = node_text_trim(equals + 1);
    for (char *c = name; *c != '\0'; c++) /* CACHE_SIZE, as in the environment, is cache-size. */
        *c = (char)(*c == '_' ? '-' : tolower((unsigned char)*c));
    if (strcmp(name, "config") == 0)
        return node_complain(REPLICA_E_INVALID, ret_message,
                             "config: a configuration file cannot include another one");
    return node_config_set(config, name, value, ret_message);
}

/* Reads the whole file, which may be a pipe, and ends it with a NUL. */
static int read_text(const char *path, char ret_text[FILE_SIZE_MAX + 1], char **ret_message)
{
    FILE *file = fopen(path, "re");
    const size_t n = file == NULL ? 0 : fread(ret_text, 1, FILE_SIZE_MAX + 1, file);
    const int error = file == NULL || ferror(file) ? errno : 0;
    const char *problem =
        n > FILE_SIZE_MAX ? "is too large to be a settings file" : node_text_check(ret_text, n);
    if (file != NULL)
        fclose(file);
    if (error != 0)
        return node_complain(REPLICA_E_INVALID, ret_message, "config: cannot read \"%s\": %s", path,
                             strerror(error));
    if (problem != NULL)
        return node_complain(REPLICA_E_INVALID, ret_message, "config: \"%s\" %s", path, problem);
    ret_text[n] = '\0';
    return 0;
}

int node_config_read_file(struct node_config *config, const char *path, char **ret_message)
{
    char where[PATH_MAX + 32], *text = malloc(FILE_SIZE_MAX + 1), *rest = text, *line;
    unsigned number = 0;
    int code;
    *ret_message = NULL;
    code = text == NULL ? REPLICA_E_NOMEM : read_text(path, text, ret_message);
    while (code == 0 && (line = node_text_next_line(&rest)) != NULL) {
        snprintf(where, sizeof where, "%s:%u", path, ++number);
        code = locate(apply_line(config, line, ret_message), where, ret_message);
    }
    free(text);
    return code;
}
