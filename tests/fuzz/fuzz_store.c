/* The small records of a store as a damaged disk may give them back: FORMAT, IDENTITY, GENERATION. First byte:
 * which of them; with 0x80 its checksum is right all the same, as it is by nobody's chance. The others are how
 * many bytes it has then, and what changes in them. What cannot be used is refused with words that name the
 * directory. */
#include "backends/store/record.h"
#include "backends/store/store.h"
#include "replica/error.h"

#include <assert.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

#define STORE    "store" /* in the working directory, which run.sh makes for one run */
#define FILE_MAX 4096

static void write_file(const char *path, const uint8_t *data, size_t n)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0600);
    if (fd < 0 || write(fd, data, n) != (ssize_t)n)
        abort();
    close(fd);
}

static size_t read_file(const char *path, uint8_t ret_data[FILE_MAX])
{
    int fd = open(path, O_RDONLY);
    ssize_t n = fd < 0 ? -1 : read(fd, ret_data, FILE_MAX);
    if (n < 0)
        abort();
    close(fd);
    return (size_t)n;
}

static void make_store(void)
{
    const struct node_store_options options = {.path = STORE};
    struct node_store *store;
    char *message = NULL;
    if (node_store_open(&options, &store, &message) != 0)
        abort();
    node_store_close(&store);
}

static void examine(void)
{
    char *message;
    int rv = node_store_examine(STORE, &message);
    assert((rv == 0 || rv == REPLICA_E_NOTFOUND) == (message == NULL));
    assert(message == NULL || strstr(message, STORE) != NULL);
    free(message);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    static const char *const names[] = {STORE "/FORMAT", STORE "/IDENTITY", STORE "/GENERATION"};
    uint8_t before[FILE_MAX] = {0}, changed[FILE_MAX];
    const char *name;
    size_t before_n;
    if (access(STORE, F_OK) != 0)
        make_store();
    if (n == 0 || n > sizeof changed)
        return 0;
    name = names[(data[0] & 0x7f) % 3];
    before_n = read_file(name, before);
    for (size_t i = 0; i + 1 < n; i++)
        changed[i] = before[i] ^ data[1 + i];
    if (data[0] >= 0x80 && n - 1 >= STORE_CHECKSUM_SIZE)
        store_record_checksum(changed, n - 1 - STORE_CHECKSUM_SIZE, changed + n - 1 - STORE_CHECKSUM_SIZE);
    write_file(name, changed, n - 1);
    examine();
    write_file(name, before, before_n);
    return 0;
}
