/* layout: where things are in the endpoint's volume. FOLDER is a repository's folder in HF_HUB_CACHE.
 *
 *   FOLDER/blobs/CHECKSUM                    a verified file
 *   FOLDER/snapshots/COMMIT/PATH             a symbolic link to it
 *   FOLDER/trees/COMMIT.json                 the listing of a complete snapshot (hub/manifest.h)
 *   FOLDER/refs/REVISION                     a commit
 *   .hub/repos/FOLDER/NAME                   a response of the Hub (document.h)
 *   .hub/repos/FOLDER/parts-COMMIT/HASH      a part of a large listing (listing.h)
 *   .hub/repos/FOLDER/heads/REVISION         the commit that a ref is to move to (refs.h)
 *   .hub/repos/FOLDER/served/REVISION        the branch's last earlier commit that had a listing (document.h)
 *   .hub/repos/FOLDER/partial-CHECKSUM/      the unverified pieces of a download (pieces.h)
 *   .hub/used/FOLDER                         empty; its mtime is the last use (usage.h)
 *   .hub/suspect/wrong/CHECKSUM              empty; wrong bytes of this file were offered to clients (body.h)
 *   .hub/suspect/unverified/CHECKSUM         empty; pieces of it were discarded without a check
 *
 * Users may keep their own files in the same folders. The endpoint marks each entry that it writes with MIRROR_XATTR, and
 * outside .hub it neither replaces nor removes any other. */
#ifndef MIRROR_LAYOUT_H
#define MIRROR_LAYOUT_H

#include "platform/hub/repo.h"
#include "replica/path.h"

#define MIRROR_XATTR      "user.remora.hub"
#define MIRROR_RESTRICTED "user.remora.hub.restricted" /* a further attribute of a restricted document */
#define MIRROR_REPOS      ".hub/repos"
#define MIRROR_USED       ".hub/used"
#define MIRROR_WRONG      ".hub/suspect/wrong"
#define MIRROR_UNVERIFIED ".hub/suspect/unverified"

/* Validated names always fit. Any other path that does not fit is one byte too long, so that the node refuses it. */
struct mirror_path {
    char text[REPLICA_PATH_MAX + 2];
};

/* A file of a commit. */
struct mirror_file {
    struct hub_repo repo;
    char commit[HUB_SHA1_HEX + 1];
    char path[HUB_PATH_MAX + 1];
    char checksum[HUB_SHA256_HEX + 1];
    uint64_t size;
};

struct mirror_path mirror_layout_path(const char *format, ...) __attribute__((format(printf, 1, 2)));
struct mirror_path mirror_layout_blob(const struct mirror_file *file);
struct mirror_path mirror_layout_link(const struct mirror_file *file);
struct mirror_path mirror_layout_link_target(const struct mirror_file *file);
struct mirror_path mirror_layout_parts(const struct hub_repo *repo, const char *commit);
struct mirror_path mirror_layout_served(const struct hub_repo *repo, const char *revision);
struct mirror_path mirror_layout_partial(const struct mirror_file *file);
/* The checksum in the name of such a directory (borrowed), or NULL for any other name. */
const char *mirror_layout_partial_checksum(const char *name);

#endif
