#include "tools/cli/background/boot.h"

#include "tools/cli/background/process.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define START_TIME_FIELD 22 /* of /proc/PID/stat; the second field ends with the last ")" */
#define BOOT_ID_SIZE     sizeof "01234567-0123-0123-0123-0123456789ab"

static bool read_boot_id(char ret_id[BOOT_ID_SIZE])
{
    FILE *file = fopen("/proc/sys/kernel/random/boot_id", "re");
    if (file == NULL)
        return false;

    const bool is_read = fgets(ret_id, BOOT_ID_SIZE, file) != NULL;
    fclose(file);
    return is_read;
}

/* Returns 0 if /proc hides that process, as it does from users under the option hidepid. */
static unsigned long long read_start_of_init(void)
{
    struct replica_buffer status = {0};
    const char *field = NULL;

    if (background_process_read(1, "stat", &status))
        field = strrchr((const char *)status.data, ')');
    for (int i = 2; field != NULL && i < START_TIME_FIELD; i++)
        field = strchr(field + 1, ' ');

    const unsigned long long ticks = field != NULL ? strtoull(field, NULL, 10) : 0;
    replica_buffer_close(&status);
    return ticks;
}

/* Containers share the kernel's boot id, but each host name has its own UTS namespace. The kernel reuses the
 * number of a namespace, so the start time of the first process tells a container from its predecessor. A
 * host needs no such time, because the number of its namespace is fixed. */
bool background_boot_name(char ret_name[BACKGROUND_BOOT_SIZE])
{
    char id[BOOT_ID_SIZE];
    struct stat namespace;

    if (!read_boot_id(id) || stat("/proc/self/ns/uts", &namespace) != 0)
        return false;

    snprintf(ret_name, BACKGROUND_BOOT_SIZE, "%s %llu %llu", id, (unsigned long long)namespace.st_ino,
             read_start_of_init());
    return true;
}
