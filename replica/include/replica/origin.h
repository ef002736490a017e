/* origin: the entries of a volume that mirrors objects in a bucket or a Hub repository (docs/internals/protocol-origins.md).
 *
 * An object has no hash in advance. Its *origin id* is a content id that is computed from the volume, the key, the version and
 * the size, so it says nothing about the bytes. A hidden attribute of the entry has the key and the version.
 *
 * The commits of such a volume are *listings*. Each writes a marker, which says whether the listing is complete. Pure. */
#ifndef REPLICA_ORIGIN_H
#define REPLICA_ORIGIN_H

#include "replica/contents_origin.h"
#include "replica/op_list.h"
#include "replica/tag.h"

#define REPLICA_ORIGIN_XATTR        "remora.origin" /* It is in no namespace of Linux. */
#define REPLICA_ORIGIN_MARKER       REPLICA_TAG_HOME "/listing"
#define REPLICA_ORIGIN_KEY_MAX      1024 /* as S3 */
#define REPLICA_ORIGIN_VERSION_MAX  128  /* An ETag has about 40 characters, and a blob id up to 64. */
#define REPLICA_ORIGIN_REVISION_MAX 64   /* a git commit in hexadecimal */

/* One version of an object. */
struct replica_origin_object {
    /* The file's path in the volume. It is canonical and relative to the origin's URL, so it cannot leave the prefix. */
    char key[REPLICA_ORIGIN_KEY_MAX + 1];
    /* The ETag without its quotes, or the Hub's blob id: visible ASCII except '"', and not empty. */
    char version[REPLICA_ORIGIN_VERSION_MAX + 1];
    /* A commit of the Hub that has this version, or "". The id does not depend on it. */
    char revision[REPLICA_ORIGIN_REVISION_MAX + 1];
    uint64_t size;
    /* The SHA-256 or the git blob id that the listing states, or "". The id does not depend on it. */
    char checksum[REPLICA_CONTENTS_ORIGIN_CHECKSUM_MAX + 1];
};
bool replica_origin_is_version(const char *text);
bool replica_origin_is_checksum(const char *text); /* It may be empty. */
/* Decoding refuses an invalid object. */
void replica_origin_code_object(struct replica_codec *c, struct replica_origin_object *object);

struct replica_content_id replica_origin_id(const struct replica_id *volume,
                                            const struct replica_origin_object *object);
/* Whether id is that of the object in that volume. A fetch checks this before it uses an object that a peer has named. */
bool replica_origin_matches(const struct replica_id *volume, const struct replica_origin_object *object,
                            const struct replica_content_id *id);

/* Makes the entry of an object, with mode 0644. It borrows from `bytes`, whose contents are replaced. An empty object becomes
 * an ordinary empty file. Errors: INVALID (the key, version, revision or size), NOMEM. */
int replica_origin_entry(const struct replica_id *volume, const struct replica_origin_object *object,
                         int64_t mtime_ns, struct replica_buffer *bytes, struct replica_entry *ret_entry);
/* Whether the entry is a file with an origin id. */
bool replica_origin_is_entry(const struct replica_entry *entry);
/* Reads the object of such an entry. False: there is none, or the id does not match it in that volume. */
bool replica_origin_object_of(const struct replica_id *volume, const struct replica_entry *entry,
                              struct replica_origin_object *ret_object);
/* Whether an attribute must not be shown to programs. */
bool replica_origin_is_hidden(const char *name, size_t n);
/* Finds the object of a content through any kept version or tag in the map, and checks that it matches.
 * Errors: NOTFOUND (on a cache, a voter may still know it), CORRUPT, IO, NOMEM. */
int replica_origin_find(const struct replica_map *map, const struct replica_content_id *content,
                        struct replica_origin_object *ret_object);

/* What the marker says. */
struct replica_origin_listing {
    bool is_complete; /* False: further commits follow, and no program may see this state. */
    uint64_t time_ms; /* when the listing began */
    uint64_t skipped; /* keys that cannot be files */
    char revision[REPLICA_ORIGIN_REVISION_MAX + 1]; /* the Hub's commit, or "" */
    /* The stamp of the last complete marker, which may be this one; 0: unknown. Only an incomplete marker
     * needs it. */
    uint64_t complete_hlc;
    /* Identifies the storage that had the files, if the origin can lose it and then look empty; else 0. */
    uint64_t medium;
    bool is_public; /* The origin has shown that it needs no credentials. */
    /* Of the marker's version. These are not encoded. */
    struct replica_stamp stamp, base;
    uint64_t apply_seq;
};
void replica_origin_code_listing(struct replica_codec *c, struct replica_origin_listing *listing);
bool replica_origin_is_marker(struct replica_path path);
/* Reads the marker at apply_seq. Before the first listing, the result is zero. Errors: CORRUPT, IO, NOMEM. */
int replica_origin_listing(const struct replica_map *map, uint64_t apply_seq,
                           struct replica_origin_listing *ret_listing);
/* Gives the object the revision of the listing at apply_seq, if that still has it. The commit in which it was first listed may
 * have been squashed. Errors: CORRUPT, IO, NOMEM. */
int replica_origin_renew(const struct replica_map *map, uint64_t apply_seq,
                         struct replica_origin_object *object);
/* Adds the marker to a commit's ops, and the condition that the marker still has listing->stamp. Of two concurrent refreshes, one
 * therefore fails with CONFLICT. Errors: INVALID, TOOBIG, NOMEM. */
int replica_origin_mark(const struct replica_origin_listing *listing, struct replica_op_list *ops,
                        struct replica_buffer *conditions);

#endif
