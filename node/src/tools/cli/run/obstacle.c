#include "tools/cli/run/obstacle.h"

#include "tools/cli/cli.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define WITHOUT_MOUNT "`remora checkout`, `get`, `put` and the Python package need no mount"

/* The kernel settings that forbid user namespaces, or mounts in them. */
static const struct restriction {
    const char *name;
    long value;
    const char *remedy;
} RESTRICTIONS[] = {
    {"user.max_user_namespaces", 0, "an administrator can raise it with sysctl"},
    {"kernel.unprivileged_userns_clone", 0, "an administrator can set it to 1 with sysctl"},
    {"kernel.apparmor_restrict_unprivileged_userns", 1,
     "use the `remora` of the Debian package or of `remora up --system`, which install an AppArmor profile "
     "for it; docs/guides/install.md has one for other paths"},
};

static bool is_restricted_by(const struct restriction *restriction)
{
    char path[128], text[32] = "";
    FILE *file;
    snprintf(path, sizeof path, "/proc/sys/%s", restriction->name);
    *strchr(path, '.') = '/';
    file = fopen(path, "re");
    if (file == NULL)
        return false;
    const bool has_value = fgets(text, sizeof text, file) != NULL;
    fclose(file);
    return has_value && strtol(text, NULL, 10) == restriction->value;
}

static const char *what_works_without_namespace(void)
{
    if (geteuid() == 0 || access("/dev/fuse", R_OK | W_OK) != 0)
        return WITHOUT_MOUNT;
    if (access("/usr/bin/fusermount3", X_OK) == 0 || access("/bin/fusermount3", X_OK) == 0)
        return "`remora mount VOL DIR` needs no namespace, and " WITHOUT_MOUNT;
    return "`remora mount` works once the package fuse3 is installed, and " WITHOUT_MOUNT;
}

static void explain_namespace(int error, struct obstacle *obstacle)
{
    const char *remedy =
        "a container needs the capability SYS_ADMIN, and a security profile that allows mounts";
    char why[128];
    snprintf(why, sizeof why, "%s%s", strerror(error),
             error == EPERM || error == EACCES ? ", as in a chroot or under a container's security profile"
                                               : "");
    for (size_t i = 0; i < sizeof RESTRICTIONS / sizeof RESTRICTIONS[0]; i++)
        if (is_restricted_by(&RESTRICTIONS[i])) {
            snprintf(why, sizeof why, "the setting %s is %ld", RESTRICTIONS[i].name, RESTRICTIONS[i].value);
            remedy = RESTRICTIONS[i].remedy;
            break;
        }
    snprintf(obstacle->cause, sizeof obstacle->cause,
             "this system does not allow mounts in unprivileged user namespaces: %s", why);
    snprintf(obstacle->advice, sizeof obstacle->advice, "%s. Meanwhile, %s", remedy,
             what_works_without_namespace());
}

static void explain_device(int error, struct obstacle *obstacle)
{
    const bool is_denied = error == EACCES || error == EPERM;
    if (is_denied)
        snprintf(obstacle->cause, sizeof obstacle->cause, "this user (uid %u) may not open /dev/fuse",
                 (unsigned)geteuid());
    else
        snprintf(obstacle->cause, sizeof obstacle->cause, "FUSE is not available: /dev/fuse: %s",
                 strerror(error));
    snprintf(obstacle->advice, sizeof obstacle->advice,
             "an administrator can %s, and a container needs `--device /dev/fuse`. Meanwhile, " WITHOUT_MOUNT,
             is_denied ? "set its mode to 0666" : "run `modprobe fuse`");
    obstacle->code = is_denied ? CLI_DENIED : CLI_FAILED;
}

static void explain_mount(int error, struct obstacle *obstacle)
{
    snprintf(obstacle->cause, sizeof obstacle->cause, "mounting was refused: %s",
             error == ENODEV ? "the kernel has no FUSE" : strerror(error));
    snprintf(
        obstacle->advice, sizeof obstacle->advice,
        "an administrator can check the kernel's log and the security policy. Meanwhile, " WITHOUT_MOUNT);
}

void obstacle_explain(enum obstacle_step step, int error, struct obstacle *ret_obstacle)
{
    ret_obstacle->code = CLI_DENIED;
    if (step == OBSTACLE_NAMESPACE)
        explain_namespace(error, ret_obstacle);
    else if (step == OBSTACLE_DEVICE)
        explain_device(error, ret_obstacle);
    else
        explain_mount(error, ret_obstacle);
}

int obstacle_report(const char *path, enum obstacle_step step, int error)
{
    struct obstacle obstacle;
    obstacle_explain(step, error, &obstacle);
    return cli_fail(obstacle.code, "%s%s%s; %s", path != NULL ? path : "", path != NULL ? ": " : "",
                    obstacle.cause, obstacle.advice);
}
