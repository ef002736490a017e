#include "platform/hub/digest.h"

#include "replica/error.h"

#include <inttypes.h>
#include <openssl/evp.h>
#include <stdio.h>

int hub_digest_init(struct hub_digest *digest, const char *checksum, uint64_t size)
{
    const bool is_git = hub_repo_is_hex(checksum, HUB_SHA1_HEX);
    char head[32];
    if (!is_git && !hub_repo_is_hex(checksum, HUB_SHA256_HEX))
        return REPLICA_E_INVALID;
    strcpy(digest->expected, checksum);
    digest->state = EVP_MD_CTX_new();
    if (digest->state == NULL ||
        !EVP_DigestInit_ex2(digest->state, is_git ? EVP_sha1() : EVP_sha256(), NULL)) {
        hub_digest_close(digest);
        return REPLICA_E_NOMEM;
    }
    if (is_git)
        hub_digest_update(digest, head, (size_t)snprintf(head, sizeof head, "blob %" PRIu64, size) + 1);
    return 0;
}

void hub_digest_close(struct hub_digest *digest)
{
    EVP_MD_CTX_free(digest->state);
    digest->state = NULL;
}

void hub_digest_update(struct hub_digest *digest, const void *bytes, size_t n)
{
    EVP_DigestUpdate(digest->state, bytes, n); /* A failure shows as a mismatch. */
}

bool hub_digest_matches(struct hub_digest *digest)
{
    unsigned char hash[EVP_MAX_MD_SIZE];
    char text[2 * EVP_MAX_MD_SIZE + 1] = "";
    unsigned n = 0;
    if (!EVP_DigestFinal_ex(digest->state, hash, &n))
        return false;
    for (size_t i = 0; i < n; i++)
        snprintf(text + 2 * i, 3, "%02x", hash[i]);
    return strcmp(text, digest->expected) == 0;
}
