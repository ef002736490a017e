#include "backends/store/encryption.h"

#include "backends/store/fscrypt.h"
#include "backends/store/record.h"
#include "replica/ids.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/btrfs.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#define DEPTH_MAX 12 /* of stacked devices; a thin LVM volume on a partitioned RAID takes seven */

/* Only root may read a device's table, but cryptsetup puts the type into the UUID. Its types VERITY, INTEGRITY and SUBDEV do not
 * encrypt. */
static bool is_dm_crypt(int device)
{
    static const char *const PREFIXES[] = {"CRYPT-LUKS1-", "CRYPT-LUKS2-", "CRYPT-PLAIN-"};
    uint8_t uuid[STORE_RECORD_MAX];
    size_t n;
    if (store_record_read(device, "dm/uuid", uuid, &n) != 0)
        return false;
    for (size_t i = 0; i < sizeof PREFIXES / sizeof PREFIXES[0]; i++)
        if (n >= strlen(PREFIXES[i]) && memcmp(uuid, PREFIXES[i], strlen(PREFIXES[i])) == 0)
            return true;
    return false;
}

static bool covers(int parent, const char *name, unsigned depth);

/* Whether the directory lists at least one device, and all of them are covered. */
static bool covers_all(int parent, const char *name, unsigned depth)
{
    const int fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *list = fd < 0 ? NULL : fdopendir(fd);
    size_t devices = 0, covered = 0;
    if (list == NULL) {
        if (fd >= 0)
            close(fd);
        return false;
    }
    for (const struct dirent *entry; covered == devices && (entry = readdir(list)) != NULL;)
        if (entry->d_name[0] != '.') {
            devices++;
            covered += covers(fd, entry->d_name, depth);
        }
    closedir(list);
    return devices > 0 && covered == devices;
}

static bool covers(int parent, const char *name, unsigned depth)
{
    const int device = depth < DEPTH_MAX ? openat(parent, name, O_PATH | O_DIRECTORY | O_CLOEXEC) : -1;
    bool is_covered;
    if (device < 0)
        return false;
    if (faccessat(device, "partition", F_OK, 0) == 0)
        is_covered = covers(device, "..", depth + 1);
    else
        is_covered = is_dm_crypt(device) || covers_all(device, "slaves", depth + 1);
    close(device);
    return is_covered;
}

bool node_encryption_covers_device(const char *device)
{
    return covers(AT_FDCWD, device, 0);
}

/* Btrfs reports an anonymous device number, and lists its devices under its UUID. */
static bool covers_btrfs(int fd)
{
    struct btrfs_ioctl_fs_info_args info = {.flags = 0};
    struct replica_id uuid;
    char hex[33], path[PATH_MAX];
    if (ioctl(fd, BTRFS_IOC_FS_INFO, &info) != 0)
        return false;
    memcpy(uuid.bytes, info.fsid, sizeof uuid.bytes);
    replica_id_format(&uuid, hex);
    snprintf(path, sizeof path, "/sys/fs/btrfs/%.8s-%.4s-%.4s-%.4s-%.12s/devices", hex, hex + 8, hex + 12,
             hex + 16, hex + 20);
    return covers_all(AT_FDCWD, path, 0);
}

static bool covers_file_system(int fd)
{
    char path[PATH_MAX];
    struct stat status;
    if (fstat(fd, &status) != 0)
        return false;
    snprintf(path, sizeof path, "/sys/dev/block/%u:%u", major(status.st_dev), minor(status.st_dev));
    return major(status.st_dev) == 0 ? covers_btrfs(fd) : node_encryption_covers_device(path);
}

enum node_encryption node_encryption_detect(const char *path)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    enum node_encryption found = NODE_ENCRYPTION_NONE;
    if (fd < 0)
        return found;
    if (store_fscrypt_covers(fd))
        found = NODE_ENCRYPTION_FSCRYPT;
    else if (covers_file_system(fd))
        found = NODE_ENCRYPTION_DM_CRYPT;
    close(fd);
    return found;
}
