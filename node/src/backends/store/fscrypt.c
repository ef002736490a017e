#include "backends/store/fscrypt.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fscrypt.h>
#include <sodium.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

_Static_assert(sizeof(struct store_fscrypt_id) == FSCRYPT_KEY_IDENTIFIER_SIZE, "the kernel's identifier");

static struct fscrypt_key_specifier specifier_of(const struct store_fscrypt_id *id)
{
    struct fscrypt_key_specifier specifier = {.type = FSCRYPT_KEY_SPEC_TYPE_IDENTIFIER};
    memcpy(specifier.u.identifier, id->bytes, sizeof id->bytes);
    return specifier;
}

static int fail_with(int error)
{
    errno = error;
    return -1;
}

bool store_fscrypt_is_supported(int fd)
{
    struct fscrypt_get_key_status_arg argument = {.key_spec.type = FSCRYPT_KEY_SPEC_TYPE_IDENTIFIER};
    return ioctl(fd, FS_IOC_GET_ENCRYPTION_KEY_STATUS, &argument) == 0;
}

int store_fscrypt_add_key(int fd, const uint8_t key[STORE_FSCRYPT_KEY_SIZE], struct store_fscrypt_id *ret_id)
{
    union {
        uint8_t bytes[sizeof(struct fscrypt_add_key_arg) + STORE_FSCRYPT_KEY_SIZE];
        struct fscrypt_add_key_arg header;
    } argument = {.bytes = {0}};
    int rv;
    argument.header.key_spec.type = FSCRYPT_KEY_SPEC_TYPE_IDENTIFIER;
    argument.header.raw_size = STORE_FSCRYPT_KEY_SIZE;
    memcpy(argument.bytes + sizeof argument.header, key, STORE_FSCRYPT_KEY_SIZE);
    rv = ioctl(fd, FS_IOC_ADD_ENCRYPTION_KEY, &argument);
    if (rv == 0)
        memcpy(ret_id->bytes, argument.header.key_spec.u.identifier, sizeof ret_id->bytes);
    sodium_memzero(&argument, sizeof argument);
    return rv;
}

bool store_fscrypt_has_key(int fd, const struct store_fscrypt_id *id)
{
    struct fscrypt_get_key_status_arg argument = {.key_spec = specifier_of(id)};
    return ioctl(fd, FS_IOC_GET_ENCRYPTION_KEY_STATUS, &argument) == 0 &&
           argument.status == FSCRYPT_KEY_STATUS_PRESENT;
}

int store_fscrypt_remove_key(int fd, const struct store_fscrypt_id *id)
{
    struct fscrypt_remove_key_arg argument = {.key_spec = specifier_of(id)};
    if (ioctl(fd, FS_IOC_REMOVE_ENCRYPTION_KEY_ALL_USERS, &argument) != 0 &&
        ioctl(fd, FS_IOC_REMOVE_ENCRYPTION_KEY, &argument) != 0 && errno != ENOKEY)
        return -1;
    if (store_fscrypt_has_key(fd, id))
        return fail_with(EUSERS);
    return argument.removal_status_flags & FSCRYPT_KEY_REMOVAL_STATUS_FLAG_FILES_BUSY ? fail_with(EBUSY) : 0;
}

int store_fscrypt_set_policy(int directory, const struct store_fscrypt_id *id)
{
    struct fscrypt_policy_v2 policy = {.version = FSCRYPT_POLICY_V2,
                                       .contents_encryption_mode = FSCRYPT_MODE_AES_256_XTS,
                                       .filenames_encryption_mode = FSCRYPT_MODE_AES_256_CTS,
                                       .flags = FSCRYPT_POLICY_FLAGS_PAD_32};
    memcpy(policy.master_key_identifier, id->bytes, sizeof id->bytes);
    return ioctl(directory, FS_IOC_SET_ENCRYPTION_POLICY, &policy);
}

int store_fscrypt_get_policy(int parent, const char *name, struct store_fscrypt_id *ret_id)
{
    struct fscrypt_get_policy_ex_arg argument = {.policy_size = sizeof argument.policy};
    const int directory = openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
    int rv;
    if (directory < 0)
        return -1;
    rv = ioctl(directory, FS_IOC_GET_ENCRYPTION_POLICY_EX, &argument);
    close(directory);
    if (rv != 0 || argument.policy.version != FSCRYPT_POLICY_V2)
        return fail_with(ENODATA);
    memcpy(ret_id->bytes, argument.policy.v2.master_key_identifier, sizeof ret_id->bytes);
    return 0;
}

bool store_fscrypt_covers(int fd)
{
    struct statx status;
    return statx(fd, "", AT_EMPTY_PATH, 0, &status) == 0 &&
           (status.stx_attributes & STATX_ATTR_ENCRYPTED) != 0;
}
