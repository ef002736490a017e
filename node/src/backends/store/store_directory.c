/* What is in a store besides databases and contents: directory, lock, format, identity, generation. */
#include "backends/store/store_internal.h"

#include "backends/store/identity.h"
#include "backends/store/master_key.h"
#include "replica/error.h"

#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define FORMAT_WORDS "remora store "

/* IDENTITY: version u8, store 16, public 32, secret 32, checksum 8. GENERATION: number u64 big-endian,
 * checksum 8. */
#define IDENTITY_VERSION 1 /* of that file's layout */
#define IDENTITY_SIZE    (1 + REPLICA_ID_SIZE + 2 * NODE_STORE_CURVE_SIZE + STORE_CHECKSUM_SIZE)
#define GENERATION_SIZE  (8 + STORE_CHECKSUM_SIZE)
_Static_assert(IDENTITY_SIZE == 89, "IDENTITY is 89 bytes on disk");
_Static_assert(GENERATION_SIZE == 16, "GENERATION is 16 bytes on disk");

/* The directory */

static int sync_parent(const char *path)
{
    char parent[PATH_MAX];
    char *slash;
    int fd, rv;
    snprintf(parent, sizeof parent, "%s", path);
    slash = strrchr(parent, '/');
    if (slash == NULL)
        strcpy(parent, ".");
    else
        slash[slash == parent ? 1 : 0] = '\0';
    fd = open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    /* EACCES: we may pass through it but not read it, so it was there before. */
    if (fd < 0)
        return errno == EACCES ? 0 : store_record_errno();
    rv = fsync(fd) == 0 ? 0 : store_record_errno();
    close(fd);
    return rv;
}

static int make_one(const char *path, mode_t mode)
{
    if (mkdir(path, mode) == 0)
        return sync_parent(path);
    return errno == EEXIST ? 0 : store_record_errno();
}

int store_directory_make(const char *path)
{
    char part[PATH_MAX];
    size_t n = strlen(path);
    int rv = 0;
    if (n >= sizeof part)
        return REPLICA_E_INVALID;
    memcpy(part, path, n + 1);
    while (n > 1 && part[n - 1] == '/')
        part[--n] = '\0';
    for (char *slash = strchr(part + 1, '/'); slash != NULL && rv == 0; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        rv = make_one(part, 0755);
        *slash = '/';
    }
    return rv == 0 ? make_one(part, 0700) : rv;
}

static int open_directory(struct node_store *store, char **ret_message)
{
    int rv = store_directory_make(store->path);
    if (rv == 0) {
        store->directory = open(store->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        rv = store->directory < 0 ? store_record_errno() : 0;
    }
    if (rv != 0)
        return node_complain_once(ret_message, rv,
                                  "data: cannot use the directory %s: %s; give another one with --data",
                                  store->path, errno != 0 ? strerror(errno) : replica_error_text(rv));
    return 0;
}

static bool is_ours(const char *name)
{
    static const char *const OURS[] = {".",         "..", "LOCK", "FORMAT", "FORMAT.tmp", "ENCRYPTION.tmp",
                                       "lost+found"};
    for (size_t i = 0; i < sizeof OURS / sizeof OURS[0]; i++)
        if (strcmp(name, OURS[i]) == 0)
            return true;
    return false;
}

int store_directory_find_stranger(int directory, char ret_name[NAME_MAX + 1])
{
    int copy = openat(directory, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR *stream = copy < 0 ? NULL : fdopendir(copy);
    const struct dirent *entry;
    if (stream == NULL) {
        if (copy >= 0)
            close(copy);
        return store_record_errno();
    }
    ret_name[0] = '\0';
    while (ret_name[0] == '\0' && (entry = readdir(stream)) != NULL)
        if (!is_ours(entry->d_name))
            snprintf(ret_name, NAME_MAX + 1, "%s", entry->d_name);
    closedir(stream);
    return 0;
}

/* Before anything is written: a directory without a FORMAT must be empty. */
static int check_directory(const struct node_store *store, char **ret_message)
{
    char name[NAME_MAX + 1];
    int rv;
    if (faccessat(store->directory, "FORMAT", F_OK, 0) == 0)
        return 0;
    if (errno != ENOENT)
        return node_complain_once(ret_message, store_record_errno(), "data: cannot read %s/FORMAT: %s",
                                  store->path, strerror(errno));
    if (store_directory_has(store, STORE_MASTER_KEY_FILE))
        return node_complain_once(ret_message, REPLICA_E_DENIED,
                                  "data: %s is encrypted; give its key file with --encrypt-key", store->path);
    rv = store_directory_find_stranger(store->directory, name);
    if (rv != 0)
        return node_complain_once(ret_message, rv, "data: cannot list %s: %s", store->path, strerror(errno));
    if (name[0] != '\0')
        return node_complain_once(ret_message, REPLICA_E_EXISTS,
                                  "data: %s is not a store and is not empty (it has \"%s\"); give a new or "
                                  "empty directory with --data",
                                  store->path, name);
    return 0;
}

static int take_lock(struct node_store *store, char **ret_message)
{
    char text[32] = "";
    ssize_t n;
    store->lock = openat(store->directory, "LOCK", O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (store->lock < 0)
        return node_complain_once(ret_message, store_record_errno(), "data: cannot write in %s: %s",
                                  store->path, strerror(errno));
    if (flock(store->lock, LOCK_EX | LOCK_NB) != 0) {
        bool busy = errno == EWOULDBLOCK;
        if (!busy)
            return node_complain_once(ret_message, store_record_errno(), "data: cannot lock %s/LOCK: %s",
                                      store->path, strerror(errno));
        n = pread(store->lock, text, sizeof text - 1, 0);
        text[n > 0 ? strspn(text, "0123456789") : 0] = '\0';
        return node_complain_once(
            ret_message, REPLICA_E_BUSY,
            "data: %s is in use by another node%s%s; stop that node, or give another directory with --data",
            store->path, text[0] != '\0' ? ", process " : "", text);
    }
    snprintf(text, sizeof text, "%d\n", (int)getpid());
    if (ftruncate(store->lock, 0) != 0 || pwrite(store->lock, text, strlen(text), 0) < 0)
        return node_complain_once(ret_message, store_record_errno(), "data: cannot write %s/LOCK: %s",
                                  store->path, strerror(errno));
    return 0;
}

/* The records */

static int write_format(struct node_store *store, char **ret_message)
{
    char text[64];

    assert(store->lock >= 0);

    snprintf(text, sizeof text, FORMAT_WORDS "%d\n", NODE_STORE_VERSION);
    const int rv = store_record_write(store->directory, "FORMAT", text, strlen(text));
    return rv == 0 ? 0
                   : node_complain_once(ret_message, rv, "data: cannot write %s/FORMAT: %s", store->path,
                                        replica_error_text(rv));
}

/* *ret_version: 0 if there is none yet. */
static int read_format(const struct node_store *store, unsigned long *ret_version, char **ret_message)
{
    uint8_t data[STORE_RECORD_MAX];
    char text[STORE_RECORD_MAX + 1];
    unsigned long version;
    size_t n;
    char *end;
    int rv = store_record_read(store->directory, "FORMAT", data, &n);
    *ret_version = 0;
    if (rv == REPLICA_E_NOTFOUND)
        return 0;
    if (rv != 0)
        return node_complain_once(ret_message, rv, "data: cannot read %s/FORMAT: %s", store->path,
                                  replica_error_text(rv));
    memcpy(text, data, n);
    text[n] = '\0';
    version = strncmp(text, FORMAT_WORDS, strlen(FORMAT_WORDS)) == 0
                  ? strtoul(text + strlen(FORMAT_WORDS), &end, 10)
                  : 0;
    if (version == 0 || *end != '\n')
        return node_complain_once(ret_message, REPLICA_E_CORRUPT,
                                  "data: %s/FORMAT is malformed; " NODE_STORE_MESSAGE_HINT, store->path);
    if (version > NODE_STORE_VERSION)
        return node_complain_once(
            ret_message, REPLICA_E_VERSION,
            "data: %s was written by a newer version (format %lu; this is version " REMORA_VERSION
            ", which knows formats up to %d); run that version or a later one, or give another directory "
            "with --data",
            store->path, version, NODE_STORE_VERSION);
    if (version < NODE_STORE_VERSION_MIN)
        return node_complain_once(ret_message, REPLICA_E_VERSION,
                                  "data: %s was written before the first release (format %lu), which this "
                                  "version does not read; give another directory with --data",
                                  store->path, version);
    *ret_version = version;
    return 0;
}

int store_directory_damaged(const struct node_store *store, const char *name, int code, char **ret_message)
{
    if (code == REPLICA_E_NOTFOUND)
        return node_complain_once(ret_message, REPLICA_E_CORRUPT,
                                  "data: %s/%s is missing; " NODE_STORE_MESSAGE_HINT, store->path, name);
    if (code == REPLICA_E_CORRUPT)
        return node_complain_once(ret_message, code, "data: %s/%s is damaged; " NODE_STORE_MESSAGE_HINT,
                                  store->path, name);
    return node_complain_once(ret_message, code, "data: %s/%s: %s", store->path, name,
                              replica_error_text(code));
}

/* A record of exactly n bytes whose last eight are its checksum. */
static int read_checked(const struct node_store *store, const char *name, size_t n,
                        uint8_t ret_data[STORE_RECORD_MAX])
{
    uint8_t checksum[STORE_CHECKSUM_SIZE];
    size_t got;
    int rv = store_record_read(store->directory, name, ret_data, &got);
    if (rv != 0)
        return rv;
    if (got != n)
        return REPLICA_E_CORRUPT;
    store_record_checksum(ret_data, n - STORE_CHECKSUM_SIZE, checksum);
    return memcmp(checksum, ret_data + n - STORE_CHECKSUM_SIZE, STORE_CHECKSUM_SIZE) == 0 ? 0
                                                                                          : REPLICA_E_CORRUPT;
}

static int write_generation(struct node_store *store, uint64_t generation)
{
    uint8_t data[GENERATION_SIZE];
    replica_u64_encode(generation, data);
    store_record_checksum(data, 8, data + 8);
    return store_record_write(store->directory, "GENERATION", data, sizeof data);
}

static int write_new_identity(struct node_store *store)
{
    uint8_t data[IDENTITY_SIZE] = {IDENTITY_VERSION};
    uint8_t *at = data + 1;
    int rv;
    crypto_box_keypair(store->curve_public, store->curve_secret); /* X25519, as CURVE has it */
    store->id = node_identity_of(store->curve_public);
    memcpy(at, store->id.bytes, REPLICA_ID_SIZE);
    memcpy(at + REPLICA_ID_SIZE, store->curve_public, NODE_STORE_CURVE_SIZE);
    memcpy(at + REPLICA_ID_SIZE + NODE_STORE_CURVE_SIZE, store->curve_secret, NODE_STORE_CURVE_SIZE);
    store_record_checksum(data, sizeof data - STORE_CHECKSUM_SIZE, data + sizeof data - STORE_CHECKSUM_SIZE);
    rv = store_record_write(store->directory, "IDENTITY", data, sizeof data);
    sodium_memzero(data, sizeof data);
    return rv;
}

static int make_identity(struct node_store *store)
{
    int rv = write_generation(store, 0);
    return rv != 0 ? rv : write_new_identity(store);
}

int node_store_renew(const struct node_store *store)
{
    /* a copy: the keys in *store are in use until the store is closed */
    struct node_store next = *store;
    int rv = write_new_identity(&next);
    assert(store->lock >= 0);
    sodium_memzero(next.curve_secret, sizeof next.curve_secret);
    return rv;
}

bool store_directory_has(const struct node_store *store, const char *name)
{
    return faccessat(store->directory, name, F_OK, AT_SYMLINK_NOFOLLOW) == 0 || errno != ENOENT;
}

int store_directory_load_identity(struct node_store *store, char **ret_message)
{
    uint8_t data[STORE_RECORD_MAX];
    const uint8_t *at = data + 1;
    struct replica_id own;
    int rv = read_checked(store, "IDENTITY", IDENTITY_SIZE, data);
    if (rv == REPLICA_E_NOTFOUND && !store_directory_has(store, "log") &&
        !store_directory_has(store, "map") && !store_directory_has(store, "contents")) {
        /* This is the first start, or the first one was killed before it had written anything. */
        rv = make_identity(store);
        return rv == 0 ? 0
                       : node_complain_once(ret_message, rv, "data: cannot write in %s: %s", store->path,
                                            replica_error_text(rv));
    }
    if (rv != 0)
        return store_directory_damaged(store, "IDENTITY", rv, ret_message);
    memcpy(store->id.bytes, at, REPLICA_ID_SIZE);
    memcpy(store->curve_public, at + REPLICA_ID_SIZE, NODE_STORE_CURVE_SIZE);
    memcpy(store->curve_secret, at + REPLICA_ID_SIZE + NODE_STORE_CURVE_SIZE, NODE_STORE_CURVE_SIZE);
    sodium_memzero(data, sizeof data);
    own = node_identity_of(store->curve_public);
    if (!replica_id_equal(&store->id, &own)) /* others would refuse it */
        return store_directory_damaged(store, "IDENTITY", REPLICA_E_CORRUPT, ret_message);
    return 0;
}

int store_directory_load_generation(struct node_store *store, char **ret_message)
{
    uint8_t data[STORE_RECORD_MAX];
    int rv = read_checked(store, "GENERATION", GENERATION_SIZE, data);
    if (rv != 0)
        return store_directory_damaged(store, "GENERATION", rv, ret_message);
    store->generation = replica_u64_decode(data);
    return 0;
}

int store_directory_raise_generation(struct node_store *store, char **ret_message)
{
    int rv = write_generation(store, ++store->generation);
    assert(store->lock >= 0);
    assert(store->log != NULL); /* which has that number already: check_log compares them at the next start */
    return rv == 0 ? 0
                   : node_complain_once(ret_message, rv, "data: cannot write %s/GENERATION: %s", store->path,
                                        replica_error_text(rv));
}

int store_directory_open(struct node_store *store, char **ret_message)
{
    int rv = open_directory(store, ret_message);
    if (rv == 0)
        rv = check_directory(store, ret_message);
    if (rv == 0)
        rv = take_lock(store, ret_message);
    if (rv == 0)
        /* Again, now that we have the lock: another node may have used it meanwhile. */
        rv = check_directory(store, ret_message);

    unsigned long format = 0;
    if (rv == 0)
        rv = read_format(store, &format, ret_message);
    /* The format is raised before anything is written that an older version would not understand. */
    if (rv == 0 && format < NODE_STORE_VERSION)
        rv = write_format(store, ret_message);
    return rv;
}

/* Looking only */

static int examine_lock(const struct node_store *store, char **ret_message)
{
    int lock = openat(store->directory, "LOCK", O_RDONLY | O_CLOEXEC | O_NOFOLLOW), rv = 0;
    if (lock < 0)
        return errno == ENOENT
                   ? 0
                   : node_complain_once(ret_message, store_record_errno(), "data: cannot read %s/LOCK: %s",
                                        store->path, strerror(errno));
    if (flock(lock, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK)
        rv = node_complain_once(ret_message, REPLICA_E_BUSY, "data: %s is in use by a node", store->path);
    close(lock);
    return rv;
}

static int examine(struct node_store *store, char **ret_message)
{
    unsigned long version;
    int rv = check_directory(store, ret_message);
    if (rv == 0 && !store_directory_has(store, "FORMAT"))
        return REPLICA_E_NOTFOUND;
    if (rv == 0)
        rv = read_format(store, &version, ret_message);
    if (rv == 0 && !store_directory_has(store, "IDENTITY") &&
        (store_directory_has(store, "log") || store_directory_has(store, "map") ||
         store_directory_has(store, "contents")))
        return store_directory_damaged(store, "IDENTITY", REPLICA_E_NOTFOUND, ret_message);
    if (rv == 0 && !store_directory_has(store, "IDENTITY"))
        return REPLICA_E_NOTFOUND; /* a first start that was cut off */
    if (rv == 0)
        rv = store_directory_load_identity(store, ret_message);
    if (rv == 0)
        rv = store_directory_load_generation(store, ret_message);
    return rv == 0 ? examine_lock(store, ret_message) : rv;
}

int node_store_examine(const char *path, char **ret_message)
{
    struct node_store store = {.path = (char *)(uintptr_t)path, .lock = -1}; /* never written to */
    int rv;
    *ret_message = NULL;
    store.directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (store.directory < 0)
        return errno == ENOENT ? REPLICA_E_NOTFOUND
                               : node_complain_once(ret_message, store_record_errno(),
                                                    "data: cannot read %s: %s", path, strerror(errno));
    rv = sodium_init() < 0 ? REPLICA_E_NOMEM : examine(&store, ret_message);
    sodium_memzero(store.curve_secret, sizeof store.curve_secret);
    close(store.directory);
    return rv;
}
