/* The index of contents, in the log, as a damaged disk may give it back: a store opens, or refuses; and
 * whatever it reads is what was written, never other bytes. The input is a list of what is damaged. */
#include "damage.h"
#include "replica/contents_files.h"
#include "replica/error.h"
#include "replica/kv_memory.h"
#include "replica/merkle.h"

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

/* One content is a file of its own, and has two chunks: the first a hole, so that there is little to write. */
#define END        ((size_t)5000)
#define SIZE       (REPLICA_CHUNK_SIZE + END)
#define VISITS_MAX 10 /* more contents than there are records */

static const size_t SIZES[] = {300, SIZE, END}; /* each the end of bytes */
#define CONTENTS (sizeof SIZES / sizeof SIZES[0])

static uint8_t bytes[SIZE], got[SIZE];

static int remove_one(const char *path, const struct stat *status, int type, struct FTW *walk)
{
    (void)status;
    (void)type;
    (void)walk;
    return remove(path);
}

static void store_all(const struct replica_contents_files_options *options, struct replica_content_id *ids)
{
    struct replica_contents *contents;
    assert(replica_contents_files_open(options, &contents) == 0);
    for (size_t i = 0; i < CONTENTS; i++) {
        assert(replica_contents_ingest(contents, bytes + SIZE - SIZES[i], SIZES[i], &ids[i]) == 0);
        if (i + 1 < CONTENTS) /* one that was filled, and not synced */
            assert(replica_contents_sync(contents) == 0);
    }
    replica_contents_destroy(&contents);
}

static void use(struct replica_contents *contents, const struct replica_content_id *ids)
{
    struct replica_content_id at;
    enum replica_contents_state state;
    int rv = replica_contents_next(contents, NULL, &at, &state);
    for (size_t i = 0; i < VISITS_MAX && rv == 0; i++)
        rv = replica_contents_next(contents, &at, &at, &state);
    for (size_t i = 0; i < CONTENTS; i++) {
        size_t n = 0;
        if (replica_contents_read(contents, &ids[i], 0, got, SIZES[i], &n) == 0)
            assert(n == SIZES[i] && memcmp(got, bytes + SIZE - n, n) == 0);
        (void)replica_contents_verify(contents, &ids[i], NULL, NULL);
    }
    (void)replica_contents_sync(contents);
    for (size_t i = 0; i < CONTENTS; i++)
        (void)replica_contents_remove(contents, &ids[i]);
    (void)replica_contents_sync(contents);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    char directory[] = "contents-XXXXXX";
    struct replica_contents_files_options options = {.path = directory};
    struct replica_content_id ids[CONTENTS];
    struct replica_contents *contents;
    for (size_t i = 0; i < END; i++)
        bytes[SIZE - 1 - i] = (uint8_t)(1 + i % 255);
    assert(mkdtemp(directory) != NULL && replica_kv_memory_new(&options.log) == 0);
    store_all(&options, ids);
    damage(options.log, data, n);
    if (replica_contents_files_open(&options, &contents) == 0) {
        use(contents, ids);
        replica_contents_destroy(&contents);
    }
    replica_kv_destroy(&options.log);
    nftw(directory, remove_one, 8 /* descriptors */, FTW_DEPTH | FTW_PHYS);
    return 0;
}
