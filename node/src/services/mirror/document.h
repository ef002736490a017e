/* document: the Hub's metadata, which one node requests for the whole cluster.
 *
 * A lookup tries this node's memory, then the volume, then the Hub under a claim. A document about a commit never expires,
 * and any other after --hub-refresh. During an outage of the Hub, the volume's expired copy is used. A refusal replaces that
 * copy with an empty file, but creates no file, so that requests for missing names cannot fill the volume.
 *
 * A repository may have become private since it was last seen to be public, and a token then fetches private data. So a
 * document that was fetched with a token is *restricted*, unless the Hub has shown its revision to be public. Only callers
 * whose token the Hub has accepted get a restricted document from memory or from the volume; for all others, the Hub is asked
 * again. File data is reached only through a listing, so this rule covers it too. */
#ifndef MIRROR_DOCUMENT_H
#define MIRROR_DOCUMENT_H

#include "services/mirror/cache.h"
#include "services/mirror/inside.h"

enum mirror_document_kind {
    /* The information about "main". It is requested without a token, unless that meets the rate limit. */
    MIRROR_DOCUMENT_PUBLIC,
    MIRROR_DOCUMENT_REVISION,
    MIRROR_DOCUMENT_TREE, /* Its revision is a commit. */
    MIRROR_DOCUMENT_PART, /* of a tree (listing.h) */
    MIRROR_DOCUMENT_REFS,
};

struct mirror_query {
    enum mirror_document_kind kind;
    const struct hub_repo *repo;
    const char *revision;
    const char *authorization; /* as in upstream.h */
    /* The head of "main" if the caller was admitted because the repository seems public, and otherwise NULL. */
    const char *public_commit;
    bool must_be_small; /* as in upstream.h */
    /* A PART has the paths in this body of a paths-info request or, if that is NULL, the entries of a directory. */
    const char *form, *directory;
    bool is_recursive;
};

/* Blocks. Returns a reference to a successful response, or NULL and the failure. */
struct mirror_document *mirror_document_get(struct mirror *mirror, const struct mirror_query *query,
                                            struct mirror_failure *ret_failure);

/* Returns a reference to a TREE or PART that is in memory or in the volume, or NULL. It does not ask the Hub. */
struct mirror_document *mirror_document_find(struct mirror *mirror, const struct mirror_query *query);

/* Finds the commit that replaces a branch's `head` during an outage: its last one that the cluster has a listing of. False:
 * there is none, or clients may have files of `head` already, which must not be mixed with older ones. */
bool mirror_document_find_served(struct mirror *mirror, const struct hub_repo *repo, const char *revision,
                                 const char *head, char ret_commit[HUB_SHA1_HEX + 1]);

#endif
