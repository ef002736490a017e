#include "platform/process/file_system.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/vfs.h>
#include <unistd.h>

#define VOLATILE "its data is lost at a reboot"
#define REMOTE   "cached data crosses the network, and other machines may open the same store"

struct kind {
    uint32_t magic; /* f_type */
    bool is_remote;
    const char *name, *why;
};

/* NULL: a local disk. */
static const struct kind *find_kind(const struct statfs *status)
{
    static const struct kind UNFIT[] = {
        {0x01021994, false, "tmpfs", VOLATILE},
        {0x858458f6, false, "ramfs", VOLATILE},
        {0x794c7630, false, "overlayfs",
         "it is a container's writable layer, which is deleted with the container"},
        {0x65735546, false, "FUSE", "the durability of synced data depends on a user-space program"},
        {0x00006969, true, "NFS", REMOTE},
        {0x0bd00bd0, true, "Lustre", REMOTE},
        {0x47504653, true, "GPFS", REMOTE},
        {0x19830326, true, "BeeGFS", REMOTE},
        {0x00c36400, true, "CephFS", REMOTE},
        {0x18031977, true, "WekaFS", REMOTE},
        {0xaad7aaea, true, "PanFS", REMOTE},
        {0xff534d42, true, "CIFS", REMOTE},
        {0xfe534d42, true, "SMB", REMOTE},
        {0x01021997, true, "9p", REMOTE},
    };
    for (size_t i = 0; i < sizeof UNFIT / sizeof UNFIT[0]; i++)
        if ((uint32_t)status->f_type == UNFIT[i].magic)
            return &UNFIT[i];
    return NULL;
}

/* Of the places where clusters usually have local disks, the writable one with the most free space. NULL: there is none. */
static const char *find_local_directory(void)
{
    const char *const places[] = {getenv("TMPDIR"), "/local", "/raid", "/scratch", "/var/tmp", "/tmp"};
    const char *best = NULL;
    uint64_t most = 0;
    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        struct statfs status;
        if (places[i] == NULL || statfs(places[i], &status) != 0 || find_kind(&status) != NULL ||
            access(places[i], W_OK | X_OK) != 0)
            continue;
        const uint64_t space = (uint64_t)status.f_bavail * (uint64_t)status.f_bsize;
        if (space > most) {
            most = space;
            best = places[i];
        }
    }
    return best;
}

bool file_system_find_flaw(const char *path, struct file_system_flaw *ret_flaw)
{
    struct statfs status;
    const struct kind *kind = statfs(path, &status) == 0 ? find_kind(&status) : NULL;
    if (kind == NULL)
        return false;
    /* Whoever has only a shared home needs a suggestion. In a container, a volume is missing instead. */
    const char *local = kind->is_remote ? find_local_directory() : NULL;
    *ret_flaw = (struct file_system_flaw){.name = kind->name,
                                          .why = kind->why,
                                          .is_remote = kind->is_remote,
                                          .advice = "set --data to a directory on a local disk"};
    if (local != NULL)
        snprintf(ret_flaw->advice, sizeof ret_flaw->advice,
                 "set --data to a directory on a local disk, such as %s/remora-data-%u if the machine keeps "
                 "those files "
                 "long enough",
                 local, (unsigned)geteuid());
    return true;
}
