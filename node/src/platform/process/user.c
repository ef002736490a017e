#include "platform/process/user.h"

#include <pwd.h>
#include <stdio.h>
#include <string.h>

#define LINE_SIZE_MAX 4096 /* A longer line ends the search. */

struct replica_user node_user_find(uint32_t uid)
{
    FILE *file = fopen("/etc/passwd", "re");
    struct passwd record, *found;
    char line[LINE_SIZE_MAX];
    const char *name = "";
    while (file != NULL && name[0] == '\0' && fgetpwent_r(file, &record, line, sizeof line, &found) == 0)
        if (record.pw_uid == uid)
            name = record.pw_name;
    if (file != NULL)
        fclose(file);
    return replica_user_make(uid, name, strlen(name));
}
