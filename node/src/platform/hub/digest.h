/* digest: checks a file against the Hub's checksum, which is its SHA-256 or, with 40 digits, its git blob id. Any thread. */
#ifndef HUB_DIGEST_H
#define HUB_DIGEST_H

#include "platform/hub/repo.h"

struct hub_digest {
    struct evp_md_ctx_st *state;
    char expected[HUB_SHA256_HEX + 1];
};

/* size is that of the whole file. Errors: INVALID (not a checksum), NOMEM. */
int hub_digest_init(struct hub_digest *digest, const char *checksum, uint64_t size);
/* Also accepts a zeroed or closed digest. */
void hub_digest_close(struct hub_digest *digest);

void hub_digest_update(struct hub_digest *digest, const void *bytes, size_t n);
/* Call it once, after the last update. */
bool hub_digest_matches(struct hub_digest *digest);

#endif
