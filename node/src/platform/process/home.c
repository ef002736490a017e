#include "platform/process/home.h"

#include "replica/error.h"

#include <pwd.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define RECORD_MAX 4096 /* of a user: what sysconf(3) proposes, and more */

/* name: "" for this user, whose variable decides, as for a shell. False: nobody is called so. */
static bool find_home(const char *name, char ret_home[PATH_MAX])
{
    const char *home = name[0] == '\0' ? getenv("HOME") : NULL;
    struct passwd record, *found = NULL;
    char memory[RECORD_MAX];
    if (home == NULL || home[0] == '\0') {
        if (name[0] == '\0')
            (void)getpwuid_r(geteuid(), &record, memory, sizeof memory, &found);
        else
            (void)getpwnam_r(name, &record, memory, sizeof memory, &found);
        home = found == NULL ? NULL : found->pw_dir;
    }
    if (home != NULL)
        snprintf(ret_home, PATH_MAX, "%s", home);
    return home != NULL;
}

int node_home_expand(const char *written, char ret_path[PATH_MAX])
{
    char home[PATH_MAX] = "", name[LOGIN_NAME_MAX];
    size_t n = written[0] == '~' ? strcspn(written, "/") : 0;
    int length;
    if (n > 0 && n <= sizeof name) {
        memcpy(name, written + 1, n - 1);
        name[n - 1] = '\0';
        if (!find_home(name, home))
            n = 0;
    } else {
        n = 0;
    }
    length = snprintf(ret_path, PATH_MAX, "%s%s", home, written + n);
    return length >= 0 && length < PATH_MAX ? 0 : REPLICA_E_TOOBIG;
}
