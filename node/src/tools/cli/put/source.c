#include "tools/cli/put/source.h"

#include "replica/plural.h"
#include "tools/cli/paths/path.h"

#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int cli_source_path(const struct cli_source *source, const struct cli_source_item *item, char *ret_path,
                    size_t size)
{
    const char *gap = item->path[0] == '\0' || strcmp(source->root, "/") == 0 ? "" : "/";
    char link[PATH_MAX];
    int n = snprintf(ret_path, size, "%s%s%s", source->root, gap, item->path);
    if (n < 0 || (size_t)n >= size || n >= PATH_MAX)
        return cli_fail(CLI_FAILED, "%s/%s: the path is too long; put it in parts", source->root, item->path);
    if (!item->followed)
        return 0;
    memcpy(link, ret_path, (size_t)n + 1);
    return realpath(link, ret_path) != NULL ? 0 : cli_source_failed(link);
}

/* Items */

/* Another name of an inode met before is a link; only the first one's bytes count. What is followed may be met
 * by several ways even with one name. */
static int note_inode(struct cli_source *source, struct cli_source_item *item, const struct stat *info)
{
    uint64_t id[2] = {info->st_dev, info->st_ino};
    const char *first = NULL;
    int code = 0;
    if ((info->st_nlink > 1 || source->follow) && !S_ISDIR(info->st_mode))
        code = cli_ids_first(&source->inodes, (const uint8_t *)id, item->path, &first);
    if (code != 0)
        return code;
    if (first != NULL) {
        item->link = strdup(first);
        return item->link == NULL ? cli_no_memory() : 0;
    }
    if (S_ISDIR(info->st_mode))
        source->count.directories++;
    else
        cli_count_file(&source->count, S_ISREG(info->st_mode) ? (uint64_t)info->st_size : 0);
    return 0;
}

/* found: but for what info says of it, and with a path that is borrowed. */
static int add_item(struct cli_source *source, const struct cli_source_item *found, const struct stat *info)
{
    struct cli_source_item *item;
    if (source->n == CLI_SOURCE_ITEMS_MAX)
        return cli_fail(CLI_NO_SPACE, "%s has more than %zu entries; put it in parts", source->root,
                        CLI_SOURCE_ITEMS_MAX);
    if (replica_grow(&source->items, source->n, &source->capacity, sizeof *source->items) != 0)
        return cli_no_memory();
    item = &source->items[source->n];
    *item = *found;
    item->path = strdup(found->path);
    if (item->path == NULL)
        return cli_no_memory();
    source->n++;
    item->mode = info->st_mode;
    item->size = S_ISREG(info->st_mode) || S_ISLNK(info->st_mode) ? (uint64_t)info->st_size : 0;
    return note_inode(source, item, info);
}

/* Links */

/* Whether a directory holds one of those on the way to `link`, or is one: whoever follows the link there comes by
 * it again and again. */
static bool leads_back(const struct cli_source *source, const char *link)
{
    size_t root_size = strlen(source->root);
    char way[PATH_MAX], directory[PATH_MAX], on_the_way[PATH_MAX];
    if (realpath(link, directory) == NULL)
        return true;
    if (strcmp(directory, "/") == 0)
        return true;
    snprintf(way, sizeof way, "%s", link);
    do {
        *strrchr(way, '/') = '\0';
        if (realpath(way[0] == '\0' ? "/" : way, on_the_way) == NULL ||
            cli_path_is_within(on_the_way, directory))
            return true;
    } while (strlen(way) > root_size);
    return false;
}

/* Whether what it leads to can go in its place: a file, or a directory that does not lead back here. */
static bool can_follow(const struct cli_source *source, const char *link, struct stat *ret_target)
{
    return stat(link, ret_target) == 0 &&
           (S_ISREG(ret_target->st_mode) || (S_ISDIR(ret_target->st_mode) && !leads_back(source, link)));
}

/* One that stays a link. path: in the tree. */
static int note_link(struct cli_source *source, const char *path, const char *local)
{
    char target[PATH_MAX], text[2 * PATH_MAX + 4];
    ssize_t size = readlink(local, target, sizeof target - 1);
    if (size < 0)
        return cli_source_failed(local);
    target[size] = '\0';
    if (!source->follow && (strcmp(source->root, "/") == 0 || !cli_path_leads_out(path, target)))
        return 0;
    if (source->links_n++ > 0)
        return 0;
    snprintf(text, sizeof text, "%s -> %s", path, target);
    source->link = strdup(text);
    return source->link == NULL ? cli_no_memory() : 0;
}

static void tell_of_links(const struct cli_source *source)
{
    const char *links = replica_plural(source->links_n, "link", "links"),
               *lead = replica_plural(source->links_n, "leads", "lead");
    if (source->links_n == 0)
        return;
    if (source->follow)
        cli_warn("%zu symbolic %s could not be followed (%s): %s to no file or directory, or to a parent "
                 "directory",
                 source->links_n, links, source->link, lead);
    else
        cli_warn("%zu symbolic %s %s out of the uploaded directory (%s); -L uploads what %s to instead",
                 source->links_n, links, lead, source->link,
                 replica_plural(source->links_n, "it leads", "they lead"));
}

/* True: it is Remora's, and that was said. */
static bool is_own(const struct cli_source *source, const char *path, const struct stat *info)
{
    const char *what = cli_own_what(&source->own, path, info);
    if (what != NULL)
        cli_warn("%s was skipped: it is %s", path, what);
    return what != NULL;
}

bool cli_source_has_skipped(const struct cli_source *source, const char *path)
{
    const char *paths = (const char *)source->skipped.data;
    for (size_t at = 0; at < source->skipped.size; at += strlen(paths + at) + 1)
        if (strcmp(paths + at, path) == 0)
            return true;
    return false;
}

/* Scanning */

static int add_child(struct cli_source *source, size_t parent, const char *name)
{
    struct cli_source_item item = {.ignores = source->items[parent].ignores};
    char path[PATH_MAX], local[PATH_MAX];
    struct stat info, target;
    int code;
    if (cli_path_join(source->items[parent].path, name, path, sizeof path) != 0 ||
        strlen(path) > REPLICA_PATH_MAX)
        return cli_fail(CLI_REFUSED, "%s/%s/%s: the path is too long for a volume", source->root,
                        source->items[parent].path, name);
    item.path = path;
    code = cli_source_path(source, &item, local, sizeof local);
    if (code != 0)
        return code;
    if (lstat(local, &info) != 0) /* what is gone was not there when its directory was read to the end */
        return errno == ENOENT ? 0 : cli_source_failed(local);
    item.followed = source->follow && S_ISLNK(info.st_mode) && can_follow(source, local, &target);
    if (cli_ignore_matches(&source->ignore, item.ignores, path,
                           S_ISDIR(item.followed ? target.st_mode : info.st_mode))) {
        source->count.excluded++;
        return 0;
    }
    if (is_own(source, local, &info) || (item.followed && is_own(source, local, &target)))
        return replica_buffer_append(&source->skipped, path, strlen(path) + 1) == 0
                   ? 0
                   : cli_source_failed(local);
    code = add_item(source, &item, item.followed ? &target : &info);
    return code == 0 && S_ISLNK(info.st_mode) && !item.followed ? note_link(source, path, local) : code;
}

static int compare(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

/* Names of a directory, without "." and ".."; malloc'ed. -1: errno. */
static int read_names(const char *path, char ***ret_names, size_t *ret_n)
{
    DIR *dir = opendir(path);
    struct dirent *found;
    char **names = NULL;
    size_t n = 0, capacity = 0;
    if (dir == NULL)
        return -1;
    while (errno = 0, (found = readdir(dir)) != NULL) {
        if (strcmp(found->d_name, ".") == 0 || strcmp(found->d_name, "..") == 0)
            continue;
        if (replica_grow(&names, n, &capacity, sizeof names[0]) != 0 ||
            (names[n] = strdup(found->d_name)) == NULL)
            break;
        n++;
    }
    *ret_names = names;
    *ret_n = n;
    n = (size_t)errno; /* of readdir, or of what ended the loop */
    closedir(dir);
    errno = (int)n;
    return errno == 0 ? 0 : -1;
}

static int scan_directory(struct cli_source *source, size_t at)
{
    const struct cli_ignore_list *ignores = source->items[at].ignores;
    char path[PATH_MAX], **names = NULL;
    size_t n = 0;
    int code = cli_source_path(source, &source->items[at], path, sizeof path);
    if (code == 0)
        code = cli_ignore_enter(&source->ignore, source->items[at].path, path, ignores, &ignores);
    source->items[at].ignores = ignores;
    if (code == 0 && read_names(path, &names, &n) != 0)
        code = cli_source_failed(path);
    if (code == 0 && n > 0)
        qsort(names, n, sizeof names[0], compare);
    source->items[at].first = source->n;
    for (size_t i = 0; i < n; i++) {
        if (code == 0 && cli_interrupted())
            code = cli_fail(CLI_INTERRUPTED, "interrupted");
        if (code == 0)
            code = add_child(source, at, names[i]);
        free(names[i]);
    }
    free(names);
    source->items[at].children_n = source->n - source->items[at].first;
    return code;
}

int cli_source_open(const char *local, struct cli_source *ret_source)
{
    *ret_source = (struct cli_source){.root = realpath(local, NULL)};
    return ret_source->root != NULL ? 0 : cli_fail(CLI_FAILED, "%s: %s", local, strerror(errno));
}

int cli_source_scan(struct cli_source *source)
{
    char empty[] = "";
    struct cli_source_item root = {.path = empty};
    struct stat info;
    int code;
    if (cli_own_is_in_store(&source->own, source->root))
        return cli_fail(CLI_REFUSED,
                        "%s is inside this node's own store, which cannot be uploaded to a volume",
                        source->root);
    if (lstat(source->root, &info) != 0)
        return cli_source_failed(source->root);
    code = add_item(source, &root, &info);
    for (size_t i = 0; code == 0 && i < source->n; i++)
        if (S_ISDIR(source->items[i].mode))
            code = scan_directory(source, i);
    if (code == 0)
        tell_of_links(source);
    return code;
}

void cli_source_close(struct cli_source *source)
{
    replica_buffer_close(&source->skipped);
    for (size_t i = 0; i < source->n; i++) {
        free(source->items[i].path);
        free(source->items[i].link);
    }
    free(source->items);
    free(source->root);
    free(source->link);
    cli_ids_close(&source->inodes);
    cli_ignore_close(&source->ignore);
    *source = (struct cli_source){0};
}
