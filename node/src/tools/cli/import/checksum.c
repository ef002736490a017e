/* The results of OpenSSL's update and final calls are not checked: a failure there shows as a mismatch. */
#include "tools/cli/import/checksum.h"

#include "platform/s3/client.h"

#include <openssl/evp.h>
#include <sodium.h>
#include <stdlib.h>
#include <strings.h>

#define MD5_SIZE 16
#define MD5_HEX  32

static const char *skip_quote(const char *text)
{
    return text + (text[0] == '"');
}

int import_checksum_etag_parts(const char *etag)
{
    const char *hex = skip_quote(etag);
    char *end;
    long parts;
    if (strspn(hex, "0123456789abcdefABCDEF") != MD5_HEX)
        return -1;
    if (hex[MD5_HEX] != '-')
        return *skip_quote(hex + MD5_HEX) == '\0' ? 0 : -1;
    parts = strtol(hex + MD5_HEX + 1, &end, 10);
    return parts >= 1 && parts <= S3_PARTS_MAX && *skip_quote(end) == '\0' ? (int)parts : -1;
}

static bool start_md5(EVP_MD_CTX **ret_state)
{
    *ret_state = EVP_MD_CTX_new();
    return *ret_state != NULL && EVP_DigestInit_ex2(*ret_state, EVP_md5(), NULL);
}

int import_checksum_init(struct import_checksum *checksum, enum import_scheme scheme,
                         const struct import_item *item)
{
    int rv = REPLICA_E_INVALID;
    *checksum = (struct import_checksum){0};
    if (scheme != IMPORT_S3)
        rv = hub_digest_init(&checksum->digest, item->version, item->size);
    else if (item->part_size > 0 || import_checksum_etag_parts(item->version) == 0)
        rv = start_md5(&checksum->md5) && (item->part_size == 0 || start_md5(&checksum->part_md5))
                 ? 0
                 : REPLICA_E_NOMEM;
    if (rv == 0)
        checksum->item = item;
    return rv == REPLICA_E_INVALID ? 0 : rv;
}

static void update_parts(struct import_checksum *checksum, const uint8_t *bytes, size_t n)
{
    while (n > 0) {
        const uint64_t left = checksum->item->part_size - checksum->offset % checksum->item->part_size;
        const size_t step = left < n ? (size_t)left : n;
        EVP_DigestUpdate(checksum->part_md5, bytes, step);
        checksum->offset += step;
        bytes += step;
        n -= step;
        if (step == left || checksum->offset == checksum->item->size) {
            uint8_t md5[MD5_SIZE] = {0};
            EVP_DigestFinal_ex(checksum->part_md5, md5, NULL);
            EVP_DigestUpdate(checksum->md5, md5, sizeof md5);
            EVP_DigestInit_ex2(checksum->part_md5, NULL, NULL);
        }
    }
}

void import_checksum_update(struct import_checksum *checksum, const uint8_t *bytes, size_t n)
{
    if (checksum->part_md5 != NULL)
        update_parts(checksum, bytes, n);
    else if (checksum->md5 != NULL)
        EVP_DigestUpdate(checksum->md5, bytes, n);
    else if (checksum->item != NULL)
        hub_digest_update(&checksum->digest, bytes, n);
}

enum import_verdict import_checksum_verdict(struct import_checksum *checksum)
{
    uint8_t md5[MD5_SIZE] = {0};
    char hex[MD5_HEX + 1];
    if (checksum->item == NULL)
        return IMPORT_UNVERIFIED;
    if (checksum->md5 == NULL)
        return hub_digest_matches(&checksum->digest) ? IMPORT_VERIFIED : IMPORT_MISMATCH;
    EVP_DigestFinal_ex(checksum->md5, md5, NULL);
    sodium_bin2hex(hex, sizeof hex, md5, sizeof md5);
    return strncasecmp(hex, skip_quote(checksum->item->version), MD5_HEX) == 0 ? IMPORT_VERIFIED
                                                                               : IMPORT_MISMATCH;
}

void import_checksum_close(struct import_checksum *checksum)
{
    hub_digest_close(&checksum->digest);
    EVP_MD_CTX_free(checksum->md5);
    EVP_MD_CTX_free(checksum->part_md5);
    *checksum = (struct import_checksum){0};
}
