#include "replica/path.h"

#include "replica/error.h"

#include <assert.h>
#include <string.h>

static bool name_is_special(const char *name, size_t n)
{
    return n == 0 || (n == 1 && name[0] == '.') || (n == 2 && name[0] == '.' && name[1] == '.');
}

bool replica_path_is_canonical(const char *text, size_t n)
{
    size_t start = 0;
    if (n == 0)
        return true;
    if (n > REPLICA_PATH_MAX || memchr(text, '\0', n) != NULL)
        return false;
    for (size_t i = 0; i <= n; i++) {
        if (i < n && text[i] != '/')
            continue;
        if (i - start > REPLICA_NAME_MAX || name_is_special(text + start, i - start))
            return false;
        start = i + 1;
    }
    return true;
}

int replica_path_canonicalize(const char *text, size_t n, char *ret_text, size_t *ret_size)
{
    size_t start = 0, size = 0;
    if (memchr(text, '\0', n) != NULL)
        return REPLICA_E_INVALID;
    for (size_t i = 0; i <= n; i++) {
        size_t length = i - start;
        if (i < n && text[i] != '/')
            continue;
        if (length == 2 && text[start] == '.' && text[start + 1] == '.')
            return REPLICA_E_INVALID;
        if (!name_is_special(text + start, length)) {
            if (length > REPLICA_NAME_MAX || size + 1 + length > REPLICA_PATH_MAX)
                return REPLICA_E_TOOBIG;
            if (size > 0)
                ret_text[size++] = '/';
            memcpy(ret_text + size, text + start, length);
            size += length;
        }
        start = i + 1;
    }
    ret_text[size] = '\0';
    *ret_size = size;
    return 0;
}

void replica_path_split(struct replica_path path, struct replica_path *ret_parent,
                        struct replica_path *ret_name)
{
    size_t slash = path.size;
    while (slash > 0 && path.text[slash - 1] != '/')
        slash--;
    ret_parent->text = path.text;
    ret_parent->size = slash > 0 ? slash - 1 : 0;
    ret_name->text = path.text + slash;
    ret_name->size = path.size - slash;
}

bool replica_path_shift(struct replica_path *path, struct replica_path *ret_name)
{
    const char *slash;
    size_t taken;
    if (path->size == 0)
        return false;
    slash = memchr(path->text, '/', path->size);
    *ret_name = (struct replica_path){path->text, slash == NULL ? path->size : (size_t)(slash - path->text)};
    taken = ret_name->size + (slash != NULL);
    path->text += taken;
    path->size -= taken;
    return true;
}

int replica_path_join(struct replica_path dir, struct replica_path below, char *ret_text,
                      struct replica_path *ret_path)
{
    bool slash = dir.size > 0 && below.size > 0;
    assert(ret_text != dir.text);
    assert(ret_text != below.text);
    if (dir.size + slash + below.size > REPLICA_PATH_MAX)
        return REPLICA_E_TOOBIG;
    if (dir.size > 0) /* an empty one may have no text */
        memcpy(ret_text, dir.text, dir.size);
    if (slash)
        ret_text[dir.size] = '/';
    if (below.size > 0)
        memcpy(ret_text + dir.size + slash, below.text, below.size);
    *ret_path = (struct replica_path){ret_text, dir.size + slash + below.size};
    return 0;
}

bool replica_path_is_below(struct replica_path path, struct replica_path dir)
{
    if (dir.size == 0)
        return path.size > 0;
    return path.size > dir.size && path.text[dir.size] == '/' && memcmp(path.text, dir.text, dir.size) == 0;
}
