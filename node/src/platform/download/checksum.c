/* The results of OpenSSL's update and final calls are not checked: a failure there shows as a mismatch. */
#include "platform/download/checksum.h"

#include "platform/s3/client.h"
#include "replica/error.h"

#include <inttypes.h>
#include <openssl/evp.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/param.h>

#define MD5_SIZE 16
#define MD5_HEX  32

static const char *skip_quote(const char *text)
{
    return text + (text[0] == '"');
}

int download_checksum_etag_parts(const char *etag)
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

static bool start_hash(const EVP_MD *type, EVP_MD_CTX **ret_state)
{
    *ret_state = EVP_MD_CTX_new();
    return *ret_state != NULL && EVP_DigestInit_ex(*ret_state, type, NULL);
}

int download_checksum_init(struct download_checksum *checksum, const char *hex, uint64_t size)
{
    const bool is_git = hub_repo_is_hex(hex, HUB_SHA1_HEX);
    char head[32];
    *checksum = (struct download_checksum){0};
    if (!is_git && !hub_repo_is_hex(hex, HUB_SHA256_HEX))
        return REPLICA_E_INVALID;
    strcpy(checksum->expected, hex);
    if (!start_hash(is_git ? EVP_sha1() : EVP_sha256(), &checksum->state))
        return REPLICA_E_NOMEM;
    if (is_git)
        download_checksum_update(checksum, head,
                                 (size_t)snprintf(head, sizeof head, "blob %" PRIu64, size) + 1);
    return 0;
}

int download_checksum_init_etag(struct download_checksum *checksum, const char *etag, uint64_t part_size)
{
    const int parts = download_checksum_etag_parts(etag);
    *checksum = (struct download_checksum){.part_size = part_size};
    if (parts < 0 || (parts > 0 && part_size == 0))
        return REPLICA_E_INVALID;
    memcpy(checksum->expected, skip_quote(etag), MD5_HEX);
    if (!start_hash(EVP_md5(), &checksum->state) || (parts > 0 && !start_hash(EVP_md5(), &checksum->part)))
        return REPLICA_E_NOMEM;
    return 0;
}

void download_checksum_close(struct download_checksum *checksum)
{
    EVP_MD_CTX_free(checksum->state);
    EVP_MD_CTX_free(checksum->part);
    *checksum = (struct download_checksum){0};
}

static void finish_part(struct download_checksum *checksum)
{
    uint8_t md5[MD5_SIZE] = {0};
    EVP_DigestFinal_ex(checksum->part, md5, NULL);
    EVP_DigestUpdate(checksum->state, md5, sizeof md5);
    EVP_DigestInit_ex(checksum->part, EVP_md5(), NULL);
    checksum->part_n = 0;
}

void download_checksum_update(struct download_checksum *checksum, const void *bytes, size_t n)
{
    if (checksum->part == NULL && checksum->state != NULL)
        EVP_DigestUpdate(checksum->state, bytes, n);
    for (size_t at = 0, step; checksum->part != NULL && at < n; at += step) {
        step = MIN(n - at, checksum->part_size - checksum->part_n);
        EVP_DigestUpdate(checksum->part, (const uint8_t *)bytes + at, step);
        checksum->part_n += step;
        if (checksum->part_n == checksum->part_size)
            finish_part(checksum);
    }
}

bool download_checksum_matches(struct download_checksum *checksum)
{
    uint8_t hash[EVP_MAX_MD_SIZE] = {0};
    char hex[2 * EVP_MAX_MD_SIZE + 1];
    unsigned n = 0;
    if (checksum->part_n > 0)
        finish_part(checksum);
    EVP_DigestFinal_ex(checksum->state, hash, &n);
    return strcasecmp(sodium_bin2hex(hex, sizeof hex, hash, n), checksum->expected) == 0;
}
