/* document: the Hub's metadata, which one node requests for the whole cluster.
 *
 * A lookup tries this node's memory, then the volume, then the Hub under a claim. A document about a commit never expires,
 * and any other after --hub-refresh. During an outage of the Hub, the volume's expired copy is used. A refusal replaces that
 * copy with an empty file, but creates no file, so that requests for missing names cannot fill the volume. */
#ifndef MIRROR_DOCUMENT_H
#define MIRROR_DOCUMENT_H

#include "services/mirror/cache.h"
#include "services/mirror/inside.h"

enum mirror_document_kind {
    MIRROR_DOCUMENT_PUBLIC, /* the information about "main" that the Hub gives without a token */
    MIRROR_DOCUMENT_REVISION,
    MIRROR_DOCUMENT_TREE, /* Its revision is a commit. */
    MIRROR_DOCUMENT_REFS,
};

struct mirror_query {
    enum mirror_document_kind kind;
    const struct hub_repo *repo;
    const char *revision;
    const char *authorization; /* as in upstream.h. All who pass access.h share the result. */
};

/* Blocks. Returns a reference to a successful response, or NULL and the failure. */
struct mirror_document *mirror_document_get(struct mirror *mirror, const struct mirror_query *query,
                                            struct mirror_failure *ret_failure);

#endif
