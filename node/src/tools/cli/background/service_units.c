#include "tools/cli/background/service_units.h"

#include "client/socket_path.h"
#include "tools/cli/background/service.h"
#include "tools/cli/background/service_host.h"
#include "tools/cli/background/service_programs.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* systemd prefers this directory to that of packages, and the operator's /etc to both. */
#define UNITS       "/usr/local/lib/systemd/system/"
#define NODE_UNIT   UNITS BACKGROUND_SERVICE_UNIT
#define HELPER_UNIT UNITS BACKGROUND_SERVICE_HELPER_UNIT

#define NODE_DROP_INS   "/etc/systemd/system/" BACKGROUND_SERVICE_UNIT ".d"
#define HELPER_DROP_INS "/etc/systemd/system/" BACKGROUND_SERVICE_HELPER_UNIT ".d"
#define HELPER_DROP_IN  HELPER_DROP_INS "/10-up.conf"

#define PROFILE     "/etc/apparmor.d/remora-run"
#define PROFILE_ABI "/etc/apparmor.d/abi/4.0"

#define HEADER                                                                                               \
    "# `remora up` rewrites this file. Pass options to that command, and use `systemctl edit` for the "      \
    "rest.\n"

/* The node's drop-in */

/* One word of a command line, by the rules of systemd.syntax(7) and systemd.service(5). */
static void print_word(FILE *out, const char *word)
{
    fputs(" \"", out);
    for (const unsigned char *c = (const unsigned char *)word; *c != '\0'; c++) {
        if (*c == '%' || *c == '$')
            fprintf(out, "%c%c", *c, *c);
        else if (*c == '"' || *c == '\\' || *c > '~' || iscntrl(*c))
            fprintf(out, "\\x%02x", *c);
        else
            fputc(*c, out);
    }
    fputc('"', out);
}

/* Settings that take paths know no escape sequences. */
static int print_directory(FILE *out, const char *name, const char *path)
{
    if (path == NULL)
        return 0;

    for (const char *c = path; *c != '\0'; c++)
        if (strchr("\"\\%", *c) != NULL || iscntrl((unsigned char)*c))
            return cli_fail(CLI_REFUSED,
                            "--%s: the service's path must have no double quote, backslash, percent sign or "
                            "control character",
                            name);

    /* "-" accepts a missing path, which the node then creates or reports. */
    fprintf(out, "\n[Unit]\nRequiresMountsFor=\"%s\"\n[Service]\nReadWritePaths=\"-%s\"\n", path, path);
    return 0;
}

static int print_node_drop_in(FILE *out, const struct background_state *state,
                              const struct background_options *options)
{
    const char *programs = background_service_programs_directory();

    fputs(HEADER "[Unit]\n"
                 "# A disk or a network may be late, and nobody is there to start the node again.\n"
                 "StartLimitIntervalSec=0\n"
                 "\n[Service]\n"
                 "Environment=" BACKGROUND_SERVICE_VARIABLE "=1\n"
                 "# A shutdown signals jobs at the same time, so the node stays for their last checkpoints.\n"
                 "KillSignal=SIGPWR\n"
                 "# The node limits that wait and its last commits itself, each by --shutdown-timeout.\n"
                 "TimeoutStopSec=10min\n",
          out);

    /* "+" runs it as root. "@" sets the program's name, which `up` expects as for any background node. */
    fprintf(out, "ExecStartPre=+%s/remora up --prepare %s\n", programs, state->machine);
    fprintf(out, "ExecStart=\nExecStart=@%s/remora remora node", programs);
    for (size_t i = 0; i < options->n; i++)
        print_word(out, options->flags[i]);
    fputs(" --keep-mounts\n", out);

    const int code = print_directory(out, "data", background_options_get(options, "data"));
    if (code != 0)
        return code;
    return print_directory(out, "audit-dir", background_options_get(options, "audit-dir"));
}

static int write_node_drop_in(const struct background_state *state, const struct background_options *options,
                              bool *is_changed)
{
    char *text = NULL;
    size_t n = 0;

    FILE *out = open_memstream(&text, &n);
    if (out == NULL)
        return cli_no_memory();

    int code = print_node_drop_in(out, state, options);
    if (fclose(out) != 0 && code == 0)
        code = cli_no_memory();
    if (code == 0)
        code = background_service_host_write(SOCKET_PATH_SERVICE_FILE, text, n, 0644, is_changed);

    free(text);
    return code;
}

/* The other files */

static int write_text(const char *path, const char *text, bool *is_changed)
{
    return background_service_host_write(path, text, strlen(text), 0644, is_changed);
}

static int write_helper_drop_in(bool *is_changed)
{
    char text[PATH_MAX];

    snprintf(text, sizeof text, HEADER "[Service]\nExecStart=\nExecStart=%s/remora-mountd --user remora\n",
             background_service_programs_directory());
    return write_text(HELPER_DROP_IN, text, is_changed);
}

static int write_units(bool *is_changed)
{
    /* The units of an earlier wheel or archive would hide the package's. */
    if (background_service_programs_are_packaged()) {
        *is_changed |= unlink(NODE_UNIT) == 0;
        *is_changed |= unlink(HELPER_UNIT) == 0;
        return 0;
    }

    const int code = write_text(NODE_UNIT, BACKGROUND_SERVICE_UNITS_NODE, is_changed);
    if (code != 0)
        return code;
    return write_text(HELPER_UNIT, BACKGROUND_SERVICE_UNITS_HELPER, is_changed);
}

/* A failure is ignored, because a container cannot load profiles, and `remora run` says what it lacks. */
static void tell_apparmor(const char *action)
{
    struct replica_buffer output = {0};

    (void)background_service_host_ask(COMMAND("apparmor_parser", action, PROFILE), &output);
    replica_buffer_close(&output);
}

/* Before version 4, AppArmor restricts no namespaces, and would fail on this profile. The node needs no restart. */
static int install_profile(void)
{
    bool is_changed = false;

    if (access(PROFILE_ABI, F_OK) != 0)
        return 0;

    const int code = write_text(PROFILE, BACKGROUND_SERVICE_UNITS_PROFILE, &is_changed);
    if (is_changed)
        tell_apparmor("--replace");
    return code;
}

int background_service_units_install(const struct background_state *state,
                                     const struct background_options *options, bool *is_changed)
{
    bool is_outdated = false;

    int code = write_units(&is_outdated);
    if (code != 0)
        return code;

    code = write_helper_drop_in(&is_outdated);
    if (code != 0)
        return code;

    code = install_profile();
    if (code != 0)
        return code;

    /* This file marks the service as installed, so it comes last. */
    code = write_node_drop_in(state, options, &is_outdated);
    if (code != 0 || !is_outdated)
        return code;

    *is_changed = true;
    return background_service_host_run(COMMAND("systemctl", "daemon-reload"));
}

int background_service_units_remove(void)
{
    const int code = background_service_host_run(
        COMMAND("rm", "-f", NODE_UNIT, HELPER_UNIT, HELPER_DROP_IN, SOCKET_PATH_SERVICE_FILE));
    if (code != 0)
        return code;

    /* The package's command needs the profile without the service too. */
    if (!background_service_programs_are_packaged() && access(PROFILE, F_OK) == 0) {
        tell_apparmor("--remove");
        (void)unlink(PROFILE);
    }

    (void)rmdir(NODE_DROP_INS);
    (void)rmdir(HELPER_DROP_INS);
    return background_service_host_run(COMMAND("systemctl", "daemon-reload"));
}
