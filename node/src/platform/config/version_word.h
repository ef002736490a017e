/* version_word: the syntax VOL@X, where X is a tag, a commit id or a time (docs/guides/versions.md).
 *
 * The form of X alone decides its kind, which is why a tag may not look like one of the others. Any thread. */
#ifndef NODE_VERSION_WORD_H
#define NODE_VERSION_WORD_H

#include "gossip/control.h"
#include "replica/view.h"

#define VERSION_WORD_MAX         (GOSSIP_VOLUME_NAME_MAX + 1 + REPLICA_TAG_NAME_MAX) /* bytes of VOL@X */
#define VERSION_WORD_DIGITS_MIN  4 /* of an abbreviated commit id, as in git */
#define VERSION_WORD_MESSAGE_MAX 512

struct version_word {
    char volume[GOSSIP_VOLUME_NAME_MAX + 1];
    struct replica_view_version version; /* Its kind is REPLICA_VIEW_LATEST for a plain VOL. */
};

/* Reads "VOL" or "VOL@X". Only the length of VOL is checked. Returns 0, or REPLICA_E_INVALID with a message. */
int version_word_parse(const char *text, size_t n, struct version_word *ret_word,
                       char ret_message[VERSION_WORD_MESSAGE_MAX]);

/* Whether text is a valid volume name, alone or followed by "@" and a well-formed X. */
bool version_word_is_valid(const char *text, size_t n);

/* Checks the name for a tag. Returns 0, or REPLICA_E_INVALID with a message. */
int version_word_check_tag(const char *name, size_t n, char ret_message[VERSION_WORD_MESSAGE_MAX]);

/* Writes "VOL" or "VOL@X", and returns ret_text. */
const char *version_word_format(const char *volume, const struct replica_view_version *version,
                                char ret_text[VERSION_WORD_MAX + 1]);

#endif
