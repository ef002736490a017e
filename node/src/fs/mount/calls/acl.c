#include "fs/mount/calls/acl.h"

#include "replica/error.h"

#include <assert.h>

#define VERSION    2
#define HEAD_SIZE  4 /* the version */
#define ENTRY_SIZE 8 /* tag u16, permissions u16, id u32, all little-endian */
#define BITS       7u

enum tag { OWNER = 0x01, USER = 0x02, OWNING_GROUP = 0x04, GROUP = 0x08, MASK = 0x10, OTHER = 0x20 };

static uint32_t read_u16(const uint8_t *at)
{
    return (uint32_t)(at[0] | at[1] << 8);
}

/* Where the permissions of the first entry with that tag are. NULL: there is none. */
static uint8_t *find(uint8_t *acl, size_t n, enum tag tag)
{
    for (size_t at = HEAD_SIZE; at < n; at += ENTRY_SIZE)
        if (read_u16(acl + at) == tag)
            return acl + at + 2;
    return NULL;
}

int mount_acl_read(const uint8_t *acl, size_t n, uint32_t *ret_mode, bool *ret_is_mode)
{
    uint32_t mode = 0, group = 0, seen = 0;
    if (n < HEAD_SIZE || (n - HEAD_SIZE) % ENTRY_SIZE != 0 || read_u16(acl) != VERSION ||
        read_u16(acl + 2) != 0)
        return REPLICA_E_INVALID;
    for (size_t at = HEAD_SIZE; at < n; at += ENTRY_SIZE) {
        uint32_t tag = read_u16(acl + at), bits = read_u16(acl + at + 2);
        if (bits > BITS || tag == 0 || tag > OTHER || (tag & (tag - 1)) != 0)
            return REPLICA_E_INVALID;
        seen |= tag;
        if (tag == OWNER)
            mode |= bits << 6;
        else if (tag == OTHER)
            mode |= bits;
        else if (tag == MASK || (tag == OWNING_GROUP && !(seen & MASK)))
            group = bits;
    }
    if ((seen & (OWNER | OWNING_GROUP | OTHER)) != (OWNER | OWNING_GROUP | OTHER) ||
        ((seen & (USER | GROUP)) != 0 && !(seen & MASK)))
        return REPLICA_E_INVALID;
    *ret_mode = mode | group << 3;
    *ret_is_mode = seen == (OWNER | OWNING_GROUP | OTHER);
    return 0;
}

void mount_acl_set_mode(uint8_t *acl, size_t n, uint32_t mode)
{
    uint8_t *owner = find(acl, n, OWNER), *other = find(acl, n, OTHER), *group = find(acl, n, MASK);
    if (group == NULL)
        group = find(acl, n, OWNING_GROUP);
    assert(owner != NULL && group != NULL && other != NULL); /* mount_acl_read refuses a list without them */
    *owner = (uint8_t)(mode >> 6 & BITS);
    *group = (uint8_t)(mode >> 3 & BITS);
    *other = (uint8_t)(mode & BITS);
}

void mount_acl_inherit(uint8_t *acl, size_t n, uint32_t *mode)
{
    uint32_t said = 0;
    bool is_mode;
    if (mount_acl_read(acl, n, &said, &is_mode) != 0)
        return;
    *mode &= said | ~0777u;
    mount_acl_set_mode(acl, n, *mode);
}
