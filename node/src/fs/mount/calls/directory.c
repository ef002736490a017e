/* Listing directories, in constant memory whatever their size.
 *
 * An open directory has one page of what is in it, and serves the kernel's requests from that. The kernel says by
 * number how far it has come: how many names it was told before. It may come back to any name of the last answer,
 * so an answer never reaches beyond the page; or it begins anew. From any other place (seekdir) the names before
 * it are counted through. A page is thrown away once anything in the view has changed: the kernel takes each
 * name that it is told for one that is there. */
#include "fs/mount/calls/handles.h"
#include "fs/mount/calls/opened.h"
#include "fs/mount/calls/operations.h"
#include "fs/mount/kernel/cache.h"
#include "fs/mount/kernel/listings.h"
#include "fs/mount/kernel/session.h"
#include "fs/mount/snapshot/shown.h"
#include "fs/mount/snapshot/versions.h"

#include "fs/mount/snapshot/partial.h"
#include "replica/error.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#define PAGE_MAX 250 /* names; a few milliseconds where each takes some reads, and less than 100 KiB */
#define DOTS     2   /* "." and ".." come first */

struct item {
    struct mount_found found;
    size_t name, name_n; /* in the page's names */
};

struct listing {
    struct mount_handle *handle;
    pthread_mutex_t lock; /* two may read the same descriptor */
    struct mount_inode *inode;
    uint64_t picture;                 /* number of the one that the page is of; 0: there is no page */
    uint64_t first;                   /* names before the page's first */
    char after[REPLICA_NAME_MAX + 1]; /* the last of them */
    size_t after_n;
    struct item items[PAGE_MAX];
    size_t n;
    struct replica_buffer names;
    bool more;
    bool is_unread; /* The page lacked a range of a partial layer, and is empty. */
};

void mount_directory_free_listing(struct listing *listing)
{
    if (listing == NULL)
        return;
    replica_buffer_close(&listing->names);
    pthread_mutex_destroy(&listing->lock);
    free(listing);
}

void mount_directory_on_opendir(fuse_req_t req, fuse_ino_t number, struct fuse_file_info *info)
{
    struct node_mount *mount = fuse_req_userdata(req);
    struct mount_inode *inode = mount_inodes_use(&mount->inodes, number);
    const int rv = inode == NULL
                       ? REPLICA_E_STALE
                       : mount_handles_open(mount, mount_request, inode, false, mount_opening_of(req, info));
    info->fh = mount_request;
    if (rv != 0) {
        fuse_reply_err(req, mount_attributes_errno(rv));
        return;
    }

    mount_listings_open(mount, mount_handles_find(mount, info->fh), info);
    if (fuse_reply_open(req, info) != 0) /* interrupted: there will be no releasedir */
        mount_handles_close(mount, info->fh);
}

/* Positions (handles.h). The next node continues after a name. Counting from the start instead would skip names if the
 * program has removed earlier ones. */

static void append_name(struct replica_buffer *position, const void *name, size_t n)
{
    const uint8_t length = (uint8_t)n;
    (void)replica_buffer_append(position, &length, 1);
    (void)replica_buffer_append(position, name, n);
}

static void save_position(struct node_mount *mount, const struct listing *listing)
{
    struct replica_buffer position;
    replica_buffer_init(&position);
    (void)replica_buffer_append(&position, &listing->first, sizeof listing->first);
    append_name(&position, listing->after, listing->after_n);
    for (size_t i = 0; i < listing->n; i++)
        append_name(&position, listing->names.data + listing->items[i].name, listing->items[i].name_n);
    mount_handles_set_position(mount, listing->handle, &position);
}

/* The restored page has only names. It counts as outdated, so it is read again before it is used. */
static void restore_position(struct listing *listing, const struct replica_buffer *position)
{
    struct mount_record rest = {.body = position->data, .size = position->size};
    char name[REPLICA_NAME_MAX];
    uint8_t n;
    if (!mount_journal_shift(&rest, &listing->first, sizeof listing->first) ||
        !mount_journal_shift(&rest, &n, 1) || !mount_journal_shift(&rest, listing->after, n))
        return;
    listing->after_n = n;
    while (listing->n < PAGE_MAX && mount_journal_shift(&rest, &n, 1) && n > 0 &&
           mount_journal_shift(&rest, name, n) && replica_buffer_append(&listing->names, name, n) == 0)
        listing->items[listing->n++] = (struct item){.name = listing->names.size - n, .name_n = n};
    listing->more = listing->n > 0;
    listing->picture = UINT64_MAX;
}

/* Errors: STALE (the handle is unknown), NOMEM. */
static int find_listing(struct node_mount *mount, uint64_t id, struct listing **ret_listing)
{
    struct mount_handle *handle = mount_handles_find(mount, id);
    if (handle == NULL)
        return REPLICA_E_STALE;
    pthread_mutex_lock(&mount->inodes.lock);
    if (handle->listing == NULL && (handle->listing = calloc(1, sizeof *handle->listing)) != NULL) {
        pthread_mutex_init(&handle->listing->lock, NULL);
        handle->listing->handle = handle;
        handle->listing->inode = handle->inode;
        restore_position(handle->listing, &handle->position);
    }
    *ret_listing = handle->listing;
    pthread_mutex_unlock(&mount->inodes.lock);
    return *ret_listing == NULL ? REPLICA_E_NOMEM : 0;
}

/* Pages */

struct page {
    struct node_mount *mount;
    struct listing *listing;
    struct replica_path dir;
};

static int add(void *context, struct replica_path name, const struct replica_version *version)
{
    struct page *page = context;
    struct listing *listing = page->listing;
    struct item *item = &listing->items[listing->n];
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    assert(listing->n < PAGE_MAX);
    if (replica_path_join(page->dir, name, text, &path) != 0)
        return 0;
    mount_attributes_of_version(page->mount, path, version, &item->found);
    item->found.seen = listing->picture;
    item->name = listing->names.size;
    item->name_n = name.size;
    if (replica_buffer_append(&listing->names, name.text, name.size) != 0)
        return REPLICA_E_NOMEM;
    listing->n++;
    return 0;
}

/* The names after `after`, which `first` others come before. */
static int fill(struct node_mount *mount, struct listing *listing)
{
    struct page page = {.mount = mount, .listing = listing};
    struct mount_reader reader;
    int rv = mount_picture_read_at(mount, listing->inode, NULL, false, &reader);
    if (rv != 0)
        return rv;
    page.dir = reader.path;
    listing->n = 0;
    replica_buffer_clear(&listing->names);
    listing->picture = reader.picture->number;
    rv = mount_versions_list(&reader, (struct replica_path){listing->after, listing->after_n}, PAGE_MAX,
                             &listing->more, add, &page);
    mount_picture_read_end(&reader);
    listing->is_unread = rv == REPLICA_E_UNAVAILABLE;
    if (listing->is_unread)
        listing->n = 0;
    else
        save_position(mount, listing);
    return rv;
}

static void remember_after(struct listing *listing, size_t passed)
{
    const struct item *last = &listing->items[passed - 1];
    assert(passed > 0 && passed <= listing->n);
    memcpy(listing->after, listing->names.data + last->name, last->name_n);
    listing->after_n = last->name_n;
    listing->first += passed;
}

static bool is_outdated(struct node_mount *mount, const struct listing *listing)
{
    bool outdated;
    pthread_mutex_lock(&mount->lock);
    outdated = mount->picture == NULL || mount->picture->number != listing->picture;
    pthread_mutex_unlock(&mount->lock);
    return outdated;
}

/* Makes the page one that has the name after `passed` others, if there is one; in any case it begins no later than there. */
static int turn_to(struct node_mount *mount, struct listing *listing, uint64_t passed)
{
    int rv = 0;
    if (passed < listing->first || listing->picture == 0) {
        listing->first = listing->after_n = 0;
        rv = fill(mount, listing);
    } else if (listing->is_unread) {
        rv = fill(mount, listing);
    }
    while (rv == 0 && passed >= listing->first + listing->n && listing->more) {
        remember_after(listing, listing->n);
        rv = fill(mount, listing);
    }
    if (rv == 0 && is_outdated(mount, listing)) {
        if (passed > listing->first && passed - listing->first <= listing->n)
            remember_after(listing, (size_t)(passed - listing->first));
        rv = fill(mount, listing);
    }
    assert(listing->first <= passed);
    return rv;
}

/* Answers */

struct answer {
    fuse_req_t req;
    char *data;
    size_t size, used;
    bool plus;
    uint64_t term; /* cache.h */
};

/* False: it does not fit. */
static bool put(struct answer *answer, const char *name, const struct fuse_entry_param *entry, off_t next)
{
    char *at = answer->data + answer->used;
    size_t left = answer->size - answer->used;
    size_t n = answer->plus ? fuse_add_direntry_plus(answer->req, at, left, name, entry, next)
                            : fuse_add_direntry(answer->req, at, left, name, &entry->attr, next);
    if (n > left)
        return false;
    answer->used += n;
    return true;
}

/* What the kernel knows already it is not told again: it would forget the access control list that it has, and ask for that
 * anew. Should it have forgotten the name, it looks it up. Directories change by reloads, too. */
static bool is_known(struct node_mount *mount, const struct mount_inode *inode)
{
    bool known;
    pthread_mutex_lock(&mount->inodes.lock);
    known = inode->lookups > 1 /* beside this one */ && inode->told != 0 &&
            inode->told == mount_cache_term(mount) && inode->found.kind != REPLICA_KIND_DIRECTORY &&
            inode->names != NULL && inode->names->next_of_inode == NULL;
    pthread_mutex_unlock(&mount->inodes.lock);
    return known;
}

/* With readdirplus the kernel takes each name as looked up, unless no inode comes with it. Errors: NOMEM: an answer that just ended there would end the
 * directory. */
static int put_item(struct node_mount *mount, struct listing *listing, size_t i, struct answer *answer,
                    bool *ret_fits)
{
    const struct item *item = &listing->items[i];
    struct fuse_entry_param entry;
    struct mount_inode *inode;
    char name[REPLICA_NAME_MAX + 1];
    bool is_told;
    int rv;
    assert(i < listing->n);
    memcpy(name, listing->names.data + item->name, item->name_n);
    name[item->name_n] = '\0';
    mount_lookup_follow_rename(mount, listing->inode, name, &item->found);
    rv = mount_inodes_bind(&mount->inodes, listing->inode, name, item->name_n, &item->found, &inode);
    if (rv == REPLICA_E_AGAIN) {
        int error = mount_lookup_in(mount, listing->inode, name, &inode);
        if (error == ENOENT)
            return 0; /* removed since the page was read */
        rv = error == 0 ? 0 : REPLICA_E_IO;
    }
    if (rv != 0)
        return rv;
    is_told = answer->plus && !is_known(mount, inode);
    if (is_told)
        mount_attributes_entry(mount, inode, name, answer->term, &entry);
    else
        mount_attributes_brief(inode, &entry);
    *ret_fits = put(answer, name, &entry, (off_t)(DOTS + listing->first + i + 1));
    if (*ret_fits && is_told)
        atomic_store(&inode->told, answer->term);
    else
        mount_inodes_forget(&mount->inodes, inode->number, 1);
    return 0;
}

static bool put_dots(const struct listing *listing, off_t offset, struct answer *answer)
{
    struct fuse_entry_param entry = {.attr = {.st_mode = S_IFDIR, .st_ino = listing->inode->number}};
    return (offset > 0 || put(answer, ".", &entry, 1)) && (offset > 1 || put(answer, "..", &entry, DOTS));
}

static int list(struct node_mount *mount, struct listing *listing, off_t offset, struct answer *answer)
{
    uint64_t passed = offset > DOTS ? (uint64_t)offset - DOTS : 0;
    bool fits = put_dots(listing, offset, answer);
    int rv = fits ? turn_to(mount, listing, passed) : 0;
    for (; rv == 0 && fits && passed < listing->first + listing->n; passed++)
        rv = put_item(mount, listing, (size_t)(passed - listing->first), answer, &fits);
    if (rv != 0 && mount_lookup_is_gone(mount, listing->inode))
        return REPLICA_E_STALE;
    /* A directory that was removed while it was open is empty */
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR || rv == REPLICA_E_STALE ? 0 : rv;
}

static void reply(fuse_req_t req, size_t size, off_t offset, const struct fuse_file_info *info, bool plus)
{
    struct node_mount *mount = fuse_req_userdata(req);
    struct listing *listing = NULL;
    struct mount_partial_request again = {
        .names_max = PAGE_MAX, .size = size, .offset = offset, .info = *info, .is_plus = plus};
    struct answer answer = {
        .req = req, .size = size, .plus = plus, .term = mount_cache_term(mount), .data = malloc(size)};
    int rv = answer.data == NULL ? REPLICA_E_NOMEM : find_listing(mount, info->fh, &listing);
    if (rv == 0) {
        pthread_mutex_lock(&listing->lock);
        rv = list(mount, listing, offset, &answer);
        if (rv == 0 && answer.used == 0)
            mount_listings_end(mount, listing->handle, listing->first == 0 && !listing->more);
        again.directory = listing->inode->number;
        memcpy(again.name, listing->after, listing->after_n);
        pthread_mutex_unlock(&listing->lock);
    }
    if (rv == 0)
        fuse_reply_buf(req, answer.data, answer.used);
    else if (rv == REPLICA_E_UNAVAILABLE)
        mount_partial_defer(req, &again);
    else
        fuse_reply_err(req, mount_attributes_errno(rv));
    free(answer.data);
}

void mount_directory_on_readdir(fuse_req_t req, fuse_ino_t number, size_t size, off_t offset,
                                struct fuse_file_info *info)
{
    (void)number;
    reply(req, size, offset, info, false);
}

void mount_directory_on_readdirplus(fuse_req_t req, fuse_ino_t number, size_t size, off_t offset,
                                    struct fuse_file_info *info)
{
    (void)number;
    reply(req, size, offset, info, true);
}
