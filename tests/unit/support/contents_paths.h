/* Where a store keeps the data of a content, and damage to it. `root` is the store's directory. */
#ifndef TESTS_UNIT_CONTENTS_PATHS_H
#define TESTS_UNIT_CONTENTS_PATHS_H

#include "data/store/store.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include <fcntl.h>
#include <fts.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#define DATA_PATH_SIZE 512

static inline struct store_place place_of(struct replica_contents *contents,
                                          const struct replica_content_id *id, uint32_t chunk)
{
    struct store *store = store_of(contents);
    struct store_place place = {.file = 0};
    struct store_item *item;
    struct store_page *page;
    assert_int_equal(store_item_enter(store, id, &item), 0);
    if (store_item_page(store, item, chunk / REPLICA_PAGE_CHUNKS, &page) == 0)
        place = page->places[chunk % REPLICA_PAGE_CHUNKS];
    store_item_leave(store, item);
    return place;
}

/* The data file that has a stored chunk. */
static inline void data_path(struct replica_contents *contents, const char *root,
                             const struct replica_content_id *id, uint32_t chunk,
                             char ret_path[DATA_PATH_SIZE])
{
    const uint64_t file = place_of(contents, id, chunk).file;
    char path[STORE_PATH_MAX];
    assert_int_not_equal(file, 0);
    store_file_path(file, path);
    snprintf(ret_path, DATA_PATH_SIZE, "%s/%s", root, path);
}

/* Flips one bit. is_silent: the file keeps its times, as when a disk does the damage. */
static inline void flip_bit(const char *path, off_t at, bool is_silent)
{
    struct timespec times[2];
    struct stat status;
    uint8_t byte;
    int fd;
    assert_int_equal(chmod(path, 0600), 0);
    fd = open(path, O_RDWR | O_CLOEXEC);
    assert_int_equal(fstat(fd, &status), 0);
    assert_int_equal(pread(fd, &byte, 1, at), 1);
    byte ^= 4;
    assert_int_equal(pwrite(fd, &byte, 1, at), 1);
    times[0] = status.st_atim;
    times[1] = status.st_mtim;
    times[1].tv_sec += !is_silent; /* The kernel's clock may not have ticked since the last write. */
    assert_int_equal(futimens(fd, times), 0);
    close(fd);
}

struct usage {
    size_t files;
    uint64_t bytes; /* that their blocks take */
};

/* Of the regular files in one of the store's directories, and below it. */
static inline struct usage usage_of(const char *root, const char *directory)
{
    char path[DATA_PATH_SIZE], *const paths[] = {path, NULL};
    struct usage usage = {0};
    const FTSENT *entry;
    FTS *tree;
    snprintf(path, sizeof path, "%s/%s", root, directory);
    tree = fts_open(paths, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
    assert_non_null(tree);
    while ((entry = fts_read(tree)) != NULL) {
        assert_int_not_equal(entry->fts_info, FTS_NS);
        usage.files += entry->fts_info == FTS_F;
        usage.bytes += entry->fts_info == FTS_F ? (uint64_t)entry->fts_statp->st_blocks * 512 : 0;
    }
    fts_close(tree);
    return usage;
}

#endif
