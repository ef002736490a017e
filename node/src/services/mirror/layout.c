#include "services/mirror/layout.h"

#include <stdarg.h>
#include <stdio.h>

#define PARTIAL "partial-"

struct mirror_path mirror_layout_path(const char *format, ...)
{
    struct mirror_path path;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(path.text, sizeof path.text, format, arguments);
    va_end(arguments);
    return path;
}

struct mirror_path mirror_layout_blob(const struct mirror_file *file)
{
    return mirror_layout_path("%s/blobs/%s", file->repo.folder, file->checksum);
}

struct mirror_path mirror_layout_link(const struct mirror_file *file)
{
    return mirror_layout_path("%s/snapshots/%s/%s", file->repo.folder, file->commit, file->path);
}

struct mirror_path mirror_layout_link_target(const struct mirror_file *file)
{
    struct mirror_path target = mirror_layout_path("../../blobs/%s", file->checksum);
    for (const char *slash = file->path; (slash = strchr(slash, '/')) != NULL; slash++)
        target = mirror_layout_path("../%s", target.text);
    return target;
}

struct mirror_path mirror_layout_parts(const struct hub_repo *repo, const char *commit)
{
    return mirror_layout_path(MIRROR_REPOS "/%s/parts-%s", repo->folder, commit);
}

struct mirror_path mirror_layout_served(const struct hub_repo *repo, const char *revision)
{
    return mirror_layout_path(MIRROR_REPOS "/%s/served/%s", repo->folder, revision);
}

struct mirror_path mirror_layout_partial(const struct mirror_file *file)
{
    return mirror_layout_path(MIRROR_REPOS "/%s/" PARTIAL "%s", file->repo.folder, file->checksum);
}

const char *mirror_layout_partial_checksum(const char *name)
{
    return strncmp(name, PARTIAL, strlen(PARTIAL)) == 0 ? name + strlen(PARTIAL) : NULL;
}
