/* origin_word: the URLs s3://BUCKET[/KEY] and hf://[TYPE/]OWNER/NAME[@REVISION][/PATH], as users write them. Neither has a place
 * for a host or for credentials. Any thread. */
#ifndef NODE_ORIGIN_WORD_H
#define NODE_ORIGIN_WORD_H

#include "replica/path.h"

#define ORIGIN_WORD_SCHEME_N 5
#define ORIGIN_WORD_MAX      2047 /* a bucket or a repository, and a key of 1,024 bytes */

struct origin_word {
    /* The canonical form, which the registry records and compares: no final slash, and for the Hub always with a revision, so that
     * no repository is a prefix of another one. */
    char url[ORIGIN_WORD_MAX + 1];
    size_t
        origin_n; /* bytes that a new volume mirrors: the whole prefix, or the repository without the path */
};

bool origin_word_is(const char *text);
/* Returns NULL, or a static message. It does not quote the text, which may contain a secret. */
const char *origin_word_parse(const char *text, struct origin_word *ret_word);

#endif
