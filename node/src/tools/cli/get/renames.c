#include "tools/cli/get/renames.h"

#include "tools/cli/get/metadata.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

struct cli_renames_item {
    char *path;
    /* a file: */
    int dir; /* borrowed */
    struct cli_temporary temporary;
    char target[REPLICA_NAME_MAX + 1]; /* "": this is a directory */
    uint64_t bytes;
    bool link;
    /* a directory: */
    struct cli_lent left;
    struct remora_entry entry; /* only its metadata */
};

static void free_item(struct cli_renames_item *item)
{
    if (item->temporary.fd >= 0)
        close(item->temporary.fd);
    cli_lend_close(&item->left);
    remora_entry_free(&item->entry);
    free(item->path);
}

static struct cli_renames_item *new_item(struct cli_renames *renames, const char *path)
{
    struct cli_renames_item *item;
    if (renames->items == NULL) {
        renames->max = cli_batch_descriptors(CLI_RENAMES_MAX);
        renames->items = calloc(renames->max, sizeof *renames->items);
    }
    if (renames->items == NULL)
        return NULL;
    assert(renames->n < renames->max); /* whoever adds asks cli_renames_is_full before */
    item = &renames->items[renames->n];
    *item = (struct cli_renames_item){.path = strdup(path), .temporary = {.fd = -1}, .left = {.fd = -1}};
    return item->path != NULL ? item : NULL;
}

bool cli_renames_is_full(const struct cli_renames *renames)
{
    return renames->items != NULL && (renames->n == renames->max || renames->bytes >= CLI_RENAMES_BYTES);
}

int cli_renames_add(struct cli_renames *renames, int dir, const struct cli_temporary *temporary,
                    const char *target, const char *path, const struct remora_entry *entry, bool link)
{
    struct cli_renames_item *item = new_item(renames, path);
    if (item == NULL) {
        unlinkat(dir, temporary->name, 0);
        if (temporary->fd >= 0)
            close(temporary->fd);
        return cli_no_memory();
    }
    item->dir = dir;
    item->temporary = *temporary;
    snprintf(item->target, sizeof item->target, "%s", target);
    item->bytes = entry->kind == REMORA_FILE ? entry->size : 0;
    item->link = link;
    renames->bytes += item->bytes;
    renames->n++;
    return 0;
}

static int copy_metadata(const struct remora_entry *entry, struct remora_entry *ret_entry)
{
    struct remora_entry copy = {.kind = entry->kind,
                                .mode = entry->mode,
                                .uid = entry->uid,
                                .gid = entry->gid,
                                .mtime_ns = entry->mtime_ns,
                                .fd = -1};
    memcpy(copy.stamp, entry->stamp, sizeof copy.stamp);
    *ret_entry = copy;
    if (entry->xattrs_n == 0)
        return 0;
    ret_entry->xattrs = calloc(entry->xattrs_n, sizeof ret_entry->xattrs[0]);
    if (ret_entry->xattrs == NULL)
        return -1;
    for (size_t i = 0; i < entry->xattrs_n; i++) {
        const struct remora_xattr *from = &entry->xattrs[i];
        struct remora_xattr *to = &ret_entry->xattrs[ret_entry->xattrs_n++];
        *to = (struct remora_xattr){strdup(from->name), malloc(from->size + 1), from->size};
        if (to->name == NULL || to->value == NULL)
            return -1;
        memcpy(to->value, from->value, from->size);
    }
    return 0;
}

int cli_renames_leave(struct cli_renames *renames, struct cli_lent *dir, const char *path,
                      const struct remora_entry *entry)
{
    struct cli_renames_item *item = new_item(renames, path);
    if (item == NULL || copy_metadata(entry, &item->entry) != 0) {
        if (item != NULL)
            free_item(item);
        cli_lend_close(dir);
        return cli_no_memory();
    }
    item->left = *dir;
    *dir = (struct cli_lent){.fd = -1};
    renames->n++;
    return 0;
}

bool cli_renames_find(const struct cli_renames *renames, const char *path, int *ret_dir,
                      const char **ret_name)
{
    for (size_t i = 0; i < renames->n; i++)
        if (renames->items[i].target[0] != '\0' && strcmp(renames->items[i].path, path) == 0) {
            *ret_dir = renames->items[i].dir;
            *ret_name = renames->items[i].temporary.name;
            return true;
        }
    return false;
}

static int settle_file(struct cli_renames *renames, const struct cli_renames_item *item)
{
    int code = cli_replace_rename(item->dir, item->temporary.name, item->target, true, item->path);
    /* Also after success: rename(2) does nothing if both names are of the same file. */
    if (code != 0 || item->link)
        unlinkat(item->dir, item->temporary.name, 0);
    if (code == 0 && !item->link)
        cli_count_file(renames->count, item->bytes);
    return code;
}

static int settle_directory(struct cli_renames *renames, struct cli_renames_item *item)
{
    int code = cli_metadata_set_directory(renames->restore, item->left.fd, &item->entry, item->path);
    if (code == 0)
        item->left.lent = false; /* it has its own mode now */
    return code;
}

int cli_renames_settle(struct cli_renames *renames, int root)
{
    size_t i = 0;
    int code = 0;
    if (renames->n == 0)
        return 0;
    if (cli_durable_all(&renames->restore->durable, root) != 0)
        code = cli_fail(cli_exit_of_errno(errno), "%s: %s", renames->items[0].path, strerror(errno));
    for (; code == 0 && i < renames->n; i++) {
        struct cli_renames_item *item = &renames->items[i];
        code = item->target[0] != '\0' ? settle_file(renames, item) : settle_directory(renames, item);
        free_item(item);
    }
    memmove(renames->items, renames->items + i, (renames->n - i) * sizeof *renames->items);
    renames->n -= i;
    renames->bytes = 0;
    return code;
}

void cli_renames_close(struct cli_renames *renames)
{
    for (size_t i = 0; i < renames->n; i++) {
        struct cli_renames_item *item = &renames->items[i];
        if (item->target[0] != '\0')
            unlinkat(item->dir, item->temporary.name, 0);
    }
    for (size_t i = 0; i < renames->n; i++)
        free_item(&renames->items[i]);
    free(renames->items);
    renames->items = NULL;
    renames->n = 0;
}
