#include "platform/directory/mount.h"

#include "platform/process/mount_table.h"

#include <fcntl.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <sys/vfs.h>
#include <unistd.h>

#define FINGERPRINT_SHIFT 36 /* A medium has the 32 bits of a file system's type, and four flags. */

/* statx has the id only since Linux 5.8. */
unsigned long directory_mount_id(int fd)
{
    static const char FIELD[] = "mnt_id:";
    char path[64], text[256] = "";

    snprintf(path, sizeof path, "/proc/self/fdinfo/%d", fd);
    const int info = open(path, O_RDONLY | O_CLOEXEC);
    if (info < 0)
        return 0;

    const ssize_t n = read(info, text, sizeof text - 1);
    close(info);

    const char *field = strstr(text, FIELD);
    if (n < 0 || field == NULL)
        return 0;
    return strtoul(field + strlen(FIELD), NULL, 10);
}

static void hash_text(crypto_generichash_state *hash, const char *text)
{
    crypto_generichash_update(hash, (const uint8_t *)text, strlen(text) + 1);
}

/* The source names the export, and the root the directory that a bind mount shows of it. */
static bool hash_mount(crypto_generichash_state *hash, unsigned long id)
{
    struct mount_table table;

    (void)mount_table_read(0, &table);
    const struct mount_table_entry *mount = mount_table_find_id(&table, id);
    const bool is_found = mount != NULL;
    if (is_found) {
        hash_text(hash, mount->source);
        hash_text(hash, mount->root);
    }

    mount_table_close(&table);
    return is_found;
}

/* On these, equal sources are the same storage on all machines. */
static bool is_network_file_system(const struct statfs *file_system)
{
    static const uint32_t TYPES[] = {
        0x00006969 /* NFS */,  0x0bd00bd0 /* Lustre */, 0x00c36400 /* Ceph */,   0xff534d42 /* CIFS */,
        0xfe534d42 /* SMB2 */, 0x47504653 /* GPFS */,   0x19830326 /* BeeGFS */, 0x65735546 /* FUSE */};

    for (size_t i = 0; i < sizeof TYPES / sizeof TYPES[0]; i++)
        if ((uint32_t)file_system->f_type == TYPES[i])
            return true;
    return false;
}

/* Never 0, except if it cannot be determined. */
static uint64_t take_fingerprint(int directory)
{
    crypto_generichash_state hash;
    uint8_t digest[crypto_generichash_BYTES_MIN];
    struct statfs file_system;
    struct utsname machine;

    const unsigned long id = directory_mount_id(directory);
    if (id == 0 || fstatfs(directory, &file_system) != 0 || uname(&machine) != 0)
        return 0;

    crypto_generichash_init(&hash, NULL, 0, sizeof digest);
    if (!hash_mount(&hash, id))
        return 0;

    /* Each machine has its own /dev/sda1, and those from one image even have the same file system id. */
    if (!is_network_file_system(&file_system)) {
        hash_text(&hash, machine.nodename);
        crypto_generichash_update(&hash, (const uint8_t *)&file_system.f_fsid, sizeof file_system.f_fsid);
    }
    crypto_generichash_final(&hash, digest, sizeof digest);

    uint64_t bits = 0;
    for (size_t i = 0; i < sizeof bits; i++)
        bits = bits << 8 | digest[i];
    return bits >> FINGERPRINT_SHIFT | 1;
}

uint64_t directory_mount_add_fingerprint(uint64_t medium, int directory)
{
    return medium | take_fingerprint(directory) << FINGERPRINT_SHIFT;
}

uint64_t directory_mount_strip_fingerprint(uint64_t medium)
{
    return medium & (((uint64_t)1 << FINGERPRINT_SHIFT) - 1);
}

bool directory_mount_differs(uint64_t listed_medium, int directory)
{
    const uint64_t listed = listed_medium >> FINGERPRINT_SHIFT;

    return listed != 0 && listed != take_fingerprint(directory);
}
