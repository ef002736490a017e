/* Opening the store of contents, and closing it: its directories, and what an earlier life left
 * (files_recover.c). */
#include "contents/draft.h"

#include "replica/error.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

/* More packs than an earlier life can have begun after its last record (250 GiB): their numbers are not used
 * again, and nothing is appended to one of them. */
#define PACKS_UNRECORDED 1000

/* *ret_made: it was not there. */
static int make_directory(int parent, const char *name, int *ret_fd, bool *ret_made)
{
    if (mkdirat(parent, name, 0700) == 0)
        *ret_made = true;
    else if (errno != EEXIST)
        return files_errno();
    *ret_fd = openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return *ret_fd >= 0 ? 0 : files_errno();
}

static int make_whole(struct files *files, bool *ret_made)
{
    for (int i = 0; i < 256; i++) {
        char name[4];
        snprintf(name, sizeof name, "%02x", i);
        if (mkdirat(files->whole, name, 0700) == 0)
            *ret_made = true;
        else if (errno != EEXIST)
            return files_errno();
    }
    return fsync(files->whole) != 0 ? files_errno() : 0;
}

static void files_destroy(struct replica_contents *contents)
{
    struct files *files = files_of(contents);
    int fds[] = {files->directory, files->partial,    files->whole,  files->packs,
                 files->draft,     files->quarantine, files->pack_fd};
    draft_derived_close_all(files);
    draft_close_all(files);
    files->is_open = false;
    for (size_t i = 0; i < FILES_TABLE_SIZE; i++)
        while (files->table[i] != NULL) {
            free(files->table[i]->lent); /* the next open lets go of what nobody needs */
            files->table[i]->lent = NULL;
            files_drop(files, files->table[i]);
        }
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++)
        if (fds[i] >= 0)
            close(fds[i]);
    pthread_cond_destroy(&files->left);
    pthread_cond_destroy(&files->looked);
    pthread_mutex_destroy(&files->lock);
    pthread_mutex_destroy(&files->sync_lock);
    pthread_mutex_destroy(&files->drafts_lock);
    free(files->releases);
    free(files);
}

static const struct replica_contents_ops files_ops = {
    .state = files_state_get,
    .part = files_state_part,
    .begin = files_state_begin,
    .write = files_arrive_write,
    .ingest = files_ingest,
    .sync = files_sync,
    .has = files_state_has,
    .read_piece = files_read_piece,
    .read = files_read,
    .remove = files_state_remove,
    .narrow = files_narrow,
    .widen = files_narrow_widen,
    .is_derived = draft_derived_exists,
    .let_go = files_narrow_let_go,
    .room = files_narrow_room,
    .lacking = files_state_lacking,
    .next = files_state_next,
    .totals = files_state_totals,
    .destroy = files_destroy,
};

struct files *files_of(const struct replica_contents *contents)
{
    assert(contents->ops == &files_ops);
    return (struct files *)contents;
}

static int make_directories(struct files *files, const char *path, bool *ret_made)
{
    bool ignored;
    int rv = make_directory(AT_FDCWD, path, &files->directory, ret_made);
    if (rv == 0)
        rv = make_directory(files->directory, "partial", &files->partial, &ignored);
    if (rv == 0)
        rv = make_directory(files->directory, "whole", &files->whole, ret_made);
    if (rv == 0)
        rv = make_directory(files->directory, "packs", &files->packs, ret_made);
    if (rv == 0)
        rv = make_directory(files->directory, "draft", &files->draft, &ignored);
    if (rv == 0)
        rv = make_directory(files->directory, "quarantine", &files->quarantine, &ignored);
    return rv == 0 ? make_whole(files, ret_made) : rv;
}

int replica_contents_files_open(const struct replica_contents_files_options *options,
                                struct replica_contents **ret_contents)
{
    struct files *files = calloc(1, sizeof *files);
    bool made = false;
    int rv;
    if (files == NULL)
        return REPLICA_E_NOMEM;
    files->base.ops = &files_ops;
    files->log = options->log;
    files->capacity = options->capacity;
    files->kept_free = options->kept_free;
    files->on_damage = options->on_damage;
    files->damage_context = options->context;
    files->directory = files->partial = files->whole = -1;
    files->packs = files->draft = files->quarantine = files->pack_fd = -1;
    files->filled_end = &files->filled;
    pthread_mutex_init(&files->lock, NULL);
    pthread_cond_init(&files->left, NULL);
    pthread_cond_init(&files->looked, NULL);
    pthread_mutex_init(&files->sync_lock, NULL);
    pthread_mutex_init(&files->drafts_lock, NULL);
    rv = make_directories(files, options->path, &made);
    if (rv == 0)
        rv = files_index_totals_get(files);
    if (rv == 0)
        rv = files_recover(files, made);
    if (rv == 0)
        rv = files_alike_make(files);
    if (rv == 0 && fsync(files->directory) != 0)
        rv = files_errno();
    if (rv != 0) {
        files_destroy(&files->base);
        return rv;
    }
    files->pack += PACKS_UNRECORDED;
    files->is_open = true;
    *ret_contents = &files->base;
    return 0;
}

uint64_t replica_contents_files_hashed(const struct replica_contents *contents)
{
    return atomic_load(&files_of(contents)->hashed);
}

uint64_t replica_contents_files_releasing(struct replica_contents *contents)
{
    return atomic_load(&files_of(contents)->releasing);
}
