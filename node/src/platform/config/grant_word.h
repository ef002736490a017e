/* grant_word: one grant, as users write it in `--allow`, in `--volume` of a credential, and for the CSI driver. Any thread.
 *
 *     runs    weights:ro    *    s3://models/llama
 *
 * A URL grants the volumes whose origins are at or below it, whatever their names are, and only for reading. It never grants a volume
 * of a shorter URL, which also has other files. */
#ifndef NODE_GRANT_WORD_H
#define NODE_GRANT_WORD_H

#include "gossip/origin_record.h"

enum grant_kind { GRANT_NAME, GRANT_URL, GRANT_ALL };

struct grant_word {
    enum grant_kind kind;
    char subject[GOSSIP_ORIGIN_URL_MAX + 1]; /* the name, or the canonical URL */
    bool read_only;
};

/* Reads n bytes. Returns NULL, or a static message. It does not quote the text, because a URL may contain a secret. */
const char *grant_word_parse(const char *text, size_t n, struct grant_word *ret_grant);

/* Whether it grants the volume with that name and origin. `origin` is a canonical URL, or "". */
bool grant_word_covers(const struct grant_word *grant, const char *name, const char *origin);

#endif
