#include "platform/directory/tree.h"

#include "platform/hub/repo.h"
#include "platform/process/quote.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define LINKS_MAX 40 /* as in Linux */

/* With O_DIRECTORY, even O_PATH triggers an automount. */
#define OPEN_PLACE (O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)

struct search {
    const struct directory_tree *tree;
    struct directory_place *place; /* Its descriptor is closed after "..", until the path is walked again. */
    char rest[PATH_MAX];           /* the components that remain */
    unsigned links_n;
};

void directory_tree_close_place(struct directory_place *place)
{
    if (place->fd >= 0)
        close(place->fd);
    place->fd = -1;
}

/* With O_NOFOLLOW, ELOOP means that a link has replaced what was examined. */
enum directory_outcome directory_tree_fail(struct directory_place *place)
{
    place->error = errno;

    switch (place->error) {
    case ENOENT:
    case ENOTDIR:
    case ELOOP:
    case ENAMETOOLONG:
        return DIRECTORY_MISSING;
    case EACCES:
    case EPERM:
        return DIRECTORY_DENIED;
    default:
        return DIRECTORY_FAILED;
    }
}

/* Paths */

static bool join_path(const char *first, const char *second, char ret_path[PATH_MAX])
{
    return snprintf(ret_path, PATH_MAX, "%s/%s", first, second) < PATH_MAX;
}

static bool is_within_roots(const struct directory_tree *tree, const char *path)
{
    size_t n;

    assert(tree->has_root);

    return directory_access_is_beneath(path, tree->root, strlen(tree->root)) ||
           directory_access_find_root(tree->access, path, &n);
}

/* A link must not even make the node look elsewhere, because that could hang, or reveal a name. */
static bool may_visit(const struct directory_tree *tree, const char *path)
{
    return !tree->has_root || is_within_roots(tree, path) ||
           directory_access_is_beneath(tree->root, path, strlen(path)) ||
           directory_access_leads_to_root(tree->access, path);
}

/* Hugging Face's cache
 *
 * The files below CACHE/TYPE--OWNER--NAME/snapshots link to the repository's blobs. Those of large files link
 * on to CACHE/blobs/XX/HASH, which all repositories share. */

static bool is_repository(const char *path)
{
    const char *name = strrchr(path, '/');

    return name != NULL && fnmatch("/*s--?*", name, 0) == 0;
}

static size_t measure_bounds(const char *path)
{
    char top[PATH_MAX], *slash;

    strcpy(top, path);
    while ((slash = strrchr(top, '/')) != NULL) {
        const bool is_snapshots = strcmp(slash, "/snapshots") == 0;

        *slash = '\0';
        if (is_snapshots && is_repository(top))
            return strlen(top);
    }
    return strlen(path);
}

/* Only single files count: a link to a directory of the store would offer those of other repositories. */
static bool is_shared_blob(const struct directory_tree *tree, const struct directory_place *place)
{
    char repository[PATH_MAX];

    snprintf(repository, sizeof repository, "%.*s", (int)tree->bounds_n, tree->top.path);
    if (!S_ISREG(place->status.st_mode) || !is_repository(repository))
        return false;

    const size_t cache_n = (size_t)(strrchr(repository, '/') - repository);
    if (strncmp(place->path, repository, cache_n) != 0)
        return false;
    return fnmatch("/blobs/??", place->path + cache_n, FNM_PATHNAME) == 0 &&
           hub_repo_is_hex(place->name, HUB_SHA256_HEX);
}

/* Steps */

static enum directory_outcome prepend_path(struct search *search, const char *path)
{
    char joined[PATH_MAX];

    if (!join_path(path, search->rest, joined))
        return DIRECTORY_LOOP;

    strcpy(search->rest, joined);
    return DIRECTORY_FOUND;
}

/* The permissions are those of the directory that was opened, which need not be the one that was examined. */
static enum directory_outcome enter_directory(struct search *search, int parent, const char *name,
                                              const char *path)
{
    struct directory_place *place = search->place;

    const int fd = openat(parent, name, OPEN_PLACE);
    if (fd < 0)
        return directory_tree_fail(place);

    directory_tree_close_place(place);
    place->fd = fd;
    strcpy(place->path, path);
    place->name[0] = '\0';

    if (fstat(fd, &place->status) != 0)
        return directory_tree_fail(place);
    if (!directory_access_permits(search->tree->access, place->status.st_mode, S_IXOTH))
        return DIRECTORY_PRIVATE;
    return DIRECTORY_FOUND;
}

static enum directory_outcome walk_again(struct search *search)
{
    assert(search->place->fd < 0);

    const enum directory_outcome outcome = prepend_path(search, search->place->path);
    if (outcome != DIRECTORY_FOUND)
        return outcome;
    return enter_directory(search, AT_FDCWD, "/", "");
}

static void leave_directory(struct directory_place *place)
{
    char *slash = strrchr(place->path, '/');

    if (slash != NULL)
        *slash = '\0';
    directory_tree_close_place(place);
}

/* The owner and the target come from one descriptor, so they belong to the same link. */
static enum directory_outcome read_link(struct directory_place *place, char ret_target[PATH_MAX])
{
    enum directory_outcome outcome = DIRECTORY_FOUND;

    const int fd = openat(place->fd, place->name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return directory_tree_fail(place);

    const ssize_t n = readlinkat(fd, "", ret_target, PATH_MAX - 1);
    if (n < 0 || fstat(fd, &place->status) != 0)
        outcome = directory_tree_fail(place);
    else
        ret_target[n] = '\0';

    close(fd);
    return outcome;
}

static enum directory_outcome follow_link(struct search *search)
{
    struct directory_place *place = search->place;
    char target[PATH_MAX] = "";

    if (++search->links_n > LINKS_MAX)
        return DIRECTORY_LOOP;

    const enum directory_outcome outcome = read_link(place, target);
    if (outcome != DIRECTORY_FOUND)
        return outcome;
    if (!search->tree->has_root && place->status.st_uid != 0 && place->status.st_uid != geteuid())
        return DIRECTORY_FOREIGN_LINK;

    /* The search is at the link's directory again, and ends there if the target is ".". */
    place->name[0] = '\0';
    if (fstat(place->fd, &place->status) != 0)
        return directory_tree_fail(place);

    if (target[0] == '/') {
        place->path[0] = '\0';
        directory_tree_close_place(place);
    }
    return prepend_path(search, target);
}

static enum directory_outcome visit_name(struct search *search)
{
    struct directory_place *place = search->place;
    char path[PATH_MAX];

    if (!join_path(place->path, place->name, path))
        return DIRECTORY_LOOP;
    if (!may_visit(search->tree, path))
        return DIRECTORY_OUTSIDE_ROOTS;
    if (fstatat(place->fd, place->name, &place->status, AT_SYMLINK_NOFOLLOW) != 0)
        return directory_tree_fail(place);

    if (S_ISLNK(place->status.st_mode))
        return follow_link(search);
    if (S_ISDIR(place->status.st_mode))
        return enter_directory(search, place->fd, place->name, path);
    return search->rest[strspn(search->rest, "/")] == '\0' ? DIRECTORY_FOUND : DIRECTORY_MISSING;
}

static void drop_bytes(char *text, size_t n)
{
    memmove(text, text + n, strlen(text + n) + 1);
}

static enum directory_outcome take_step(struct search *search)
{
    struct directory_place *place = search->place;
    char *rest = search->rest;

    drop_bytes(rest, strspn(rest, "/"));
    const size_t n = strcspn(rest, "/");
    const bool is_dots = n > 0 && n <= 2 && strspn(rest, ".") == n;

    if (is_dots) {
        if (n == 2)
            leave_directory(place);
        drop_bytes(rest, n);
        return DIRECTORY_FOUND;
    }
    if (place->fd < 0)
        return walk_again(search);
    if (n == 0)
        return DIRECTORY_FOUND;
    if (n > NAME_MAX)
        return DIRECTORY_MISSING;

    snprintf(place->name, sizeof place->name, "%.*s", (int)n, rest);
    drop_bytes(rest, n);
    return visit_name(search);
}

/* Moves the place along the first n bytes of the path. */
static enum directory_outcome follow_path(const struct directory_tree *tree, struct directory_place *place,
                                          const char *path, size_t n)
{
    struct search search = {.tree = tree, .place = place};

    assert(place->name[0] == '\0');

    if (n >= sizeof search.rest)
        return DIRECTORY_MISSING;
    memcpy(search.rest, path, n);

    while (search.rest[0] != '\0' || place->fd < 0) {
        const enum directory_outcome outcome = take_step(&search);
        if (outcome != DIRECTORY_FOUND)
            return outcome;
    }
    return DIRECTORY_FOUND;
}

/* Trees */

static struct directory_access node_prefixes;

void directory_tree_configure(const struct directory_access *prefixes)
{
    node_prefixes = *prefixes;
}

static enum directory_outcome open_root(struct directory_tree *tree, const char *path, size_t n)
{
    const enum directory_outcome outcome = follow_path(tree, &tree->top, path, n);

    if (outcome == DIRECTORY_MISSING || (outcome == DIRECTORY_FOUND && tree->top.name[0] != '\0'))
        return DIRECTORY_NO_ROOT;
    if (outcome != DIRECTORY_FOUND)
        return outcome;

    strcpy(tree->root, tree->top.path);
    tree->has_root = true;
    return DIRECTORY_FOUND;
}

/* Moves tree->top along the path, from its byte `from` to its byte `to`. */
static enum directory_outcome descend(struct directory_tree *tree, const char *path, size_t from, size_t to)
{
    const enum directory_outcome outcome = follow_path(tree, &tree->top, path + from, to - from);

    if (outcome == DIRECTORY_FOUND && tree->top.name[0] != '\0')
        return DIRECTORY_MISSING;
    return outcome;
}

/* Moves tree->top from the root to the origin's directory. A cache may have chosen the part of the path that follows a prefix,
 * so a link in that part must not leave the prefixes. Each opening checks this, because a link can appear at any time. */
static enum directory_outcome open_top(struct directory_tree *tree, const char *path, size_t root_n)
{
    char prefix[PATH_MAX];
    size_t prefix_n = 0, other_n;

    if (!directory_access_find_root(&node_prefixes, path, &prefix_n))
        return descend(tree, path, root_n, strlen(path));
    if (prefix_n < root_n)
        prefix_n = root_n;

    enum directory_outcome outcome = descend(tree, path, root_n, prefix_n);
    if (outcome != DIRECTORY_FOUND)
        return outcome;
    strcpy(prefix, tree->top.path);

    /* A missing name is checked too, so that the error does not reveal which directories exist elsewhere. */
    outcome = descend(tree, path, prefix_n, strlen(path));
    if (outcome != DIRECTORY_FOUND && outcome != DIRECTORY_MISSING)
        return outcome;
    if (!directory_access_is_beneath(tree->top.path, prefix, strlen(prefix)) &&
        !directory_access_find_root(&node_prefixes, tree->top.path, &other_n))
        return DIRECTORY_OUTSIDE_PREFIXES;
    return outcome;
}

enum directory_outcome directory_tree_open(struct directory_tree *tree, const struct directory_access *access,
                                           const char *path)
{
    size_t root_n = 0;

    assert(path[0] == '/' || path[0] == '\0');

    *tree = (struct directory_tree){.access = access, .top.fd = -1};
    if (!directory_access_find_root(access, path, &root_n))
        return DIRECTORY_NOT_ALLOWED;

    enum directory_outcome outcome = open_root(tree, path, root_n);
    if (outcome != DIRECTORY_FOUND)
        return outcome;

    outcome = open_top(tree, path, root_n);
    if (outcome != DIRECTORY_FOUND)
        return outcome;
    if (!is_within_roots(tree, tree->top.path))
        return DIRECTORY_OUTSIDE_ROOTS;

    tree->bounds_n = measure_bounds(tree->top.path);
    return DIRECTORY_FOUND;
}

enum directory_outcome directory_tree_find(const struct directory_tree *tree,
                                           const struct directory_place *from, const char *path,
                                           struct directory_place *ret_place)
{
    assert(from->fd >= 0);
    assert(from->name[0] == '\0');

    *ret_place = *from;
    ret_place->fd = fcntl(from->fd, F_DUPFD_CLOEXEC, 0);
    if (ret_place->fd < 0)
        return directory_tree_fail(ret_place);

    const enum directory_outcome outcome = follow_path(tree, ret_place, path, strlen(path));
    if (outcome != DIRECTORY_FOUND)
        return outcome;
    if (!is_within_roots(tree, ret_place->path))
        return DIRECTORY_OUTSIDE_ROOTS;
    if (!directory_access_is_beneath(ret_place->path, tree->top.path, tree->bounds_n) &&
        !is_shared_blob(tree, ret_place))
        return DIRECTORY_OUTSIDE_ORIGIN;
    if (!directory_access_permits(tree->access, ret_place->status.st_mode, S_IROTH))
        return DIRECTORY_PRIVATE;
    return DIRECTORY_FOUND;
}

/* A pipe or a terminal may have replaced the file, so the call must neither block nor adopt it. */
enum directory_outcome directory_tree_open_found(const struct directory_tree *tree,
                                                 struct directory_place *place, int *ret_fd)
{
    const char *name = place->name[0] != '\0' ? place->name : ".";
    enum directory_outcome outcome = DIRECTORY_FOUND;

    assert(S_ISDIR(place->status.st_mode) || S_ISREG(place->status.st_mode));

    const int fd = openat(place->fd, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (fd < 0)
        return directory_tree_fail(place);

    if (fstat(fd, &place->status) != 0 || fcntl(fd, F_SETFL, 0) != 0)
        outcome = directory_tree_fail(place);
    else if (!directory_access_permits(tree->access, place->status.st_mode, S_IROTH))
        outcome = DIRECTORY_PRIVATE;

    if (outcome == DIRECTORY_FOUND)
        *ret_fd = fd;
    else
        close(fd);
    return outcome;
}

/* A node that lacks the share is like one without credentials: another node may succeed. */
void directory_tree_explain(enum directory_outcome outcome, const char *path,
                            const struct directory_place *place, struct s3_error *ret_error)
{
    char at[PATH_MAX + NAME_MAX + 2], reason[128];

    assert(outcome != DIRECTORY_FOUND);

    snprintf(at, sizeof at, "%s%s%s", place->path, place->name[0] != '\0' ? "/" : "", place->name);
    switch (outcome) {
    case DIRECTORY_NOT_ALLOWED:
        s3_error_set(ret_error, S3_E_NO_CREDENTIALS,
                     "the node may not read this directory; restart it with `--origin-roots %.600s`, or add "
                     "the directory or a parent to the roots that it has",
                     node_quote_path(path).text);
        break;
    case DIRECTORY_NO_ROOT:
        s3_error_set(ret_error, S3_E_NO_CREDENTIALS,
                     "the node's machine has no directory %.600s; mount the share, or correct --origin-roots",
                     at);
        break;
    case DIRECTORY_FOREIGN_LINK:
        s3_error_set(ret_error, S3_E_NO_PERMISSION,
                     "the link %.600s belongs to another user; write the real path in --origin-roots and in "
                     "the URL",
                     at);
        break;
    case DIRECTORY_OUTSIDE_ROOTS:
        s3_error_set(ret_error, S3_E_NO_PERMISSION,
                     "a link in %.600s leads out of the node's --origin-roots; add its target to them", path);
        break;
    case DIRECTORY_OUTSIDE_PREFIXES:
        s3_error_set(ret_error, S3_E_NO_PERMISSION,
                     "a link in %.600s leads out of the node's --origin-prefixes; use the URL of its target",
                     path);
        break;
    case DIRECTORY_PRIVATE:
        s3_error_set(ret_error, S3_E_NO_PERMISSION,
                     "not all users may read %.600s; change its mode, or restart the node with "
                     "--origin-private to offer such files to all readers of the volume",
                     at);
        break;
    case DIRECTORY_DENIED:
        s3_error_set(ret_error, S3_E_NO_PERMISSION, "user %u may not read %.600s; check its permissions",
                     (unsigned)geteuid(), at);
        break;
    case DIRECTORY_FAILED:
        s3_error_set(ret_error, S3_E_UNAVAILABLE, "cannot read %.600s: %s; check its file system", at,
                     strerror_r(place->error, reason, sizeof reason));
        break;
    case DIRECTORY_LOOP:
        s3_error_set(ret_error, S3_E_NO_OBJECT, "the links in %.600s form a loop", path);
        break;
    default:
        s3_error_set(ret_error, S3_E_NO_OBJECT, "%.600s does not exist", path);
        break;
    }
}
