#include "s3/digest.h"

#include <openssl/evp.h>

#define PIECE_SIZE (64 * 1024) /* stays in the CPU's cache for the second hash */

static int fail_hashing(struct s3_error *error)
{
    return s3_error_set(error, S3_E_LOCAL,
                        "cannot compute checksums: OpenSSL is out of memory or does not allow MD5");
}

static int hash_pieces(const struct http_data *data, const atomic_bool *stop, EVP_MD_CTX *sha256,
                       EVP_MD_CTX *md5, struct s3_error *error)
{
    uint8_t copy[PIECE_SIZE];
    for (uint64_t at = 0; at < data->size; at += PIECE_SIZE) {
        const size_t n = data->size - at < PIECE_SIZE ? (size_t)(data->size - at) : PIECE_SIZE;
        const uint8_t *piece = data->kind == HTTP_DATA_MEMORY ? (const uint8_t *)data->memory + at : copy;
        const int failure = piece == copy ? http_data_read(data, at, copy, n) : 0;
        if (failure != 0)
            return s3_error_set(error, S3_E_LOCAL, "cannot read the data to upload: %s",
                                http_data_error_text(failure));
        if (atomic_load(stop))
            return s3_error_set(error, S3_E_CANCELLED, "the request was cancelled");
        if (!EVP_DigestUpdate(sha256, piece, n) || !EVP_DigestUpdate(md5, piece, n))
            return fail_hashing(error);
    }
    return 0;
}

int s3_digest_compute(const struct http_data *data, const atomic_bool *stop, struct s3_digest *ret_digest,
                      struct s3_error *ret_error)
{
    EVP_MD_CTX *sha256 = EVP_MD_CTX_new(), *md5 = EVP_MD_CTX_new();
    int rv;
    if (sha256 == NULL || md5 == NULL || !EVP_DigestInit_ex2(sha256, EVP_sha256(), NULL) ||
        !EVP_DigestInit_ex2(md5, EVP_md5(), NULL))
        rv = fail_hashing(ret_error);
    else
        rv = hash_pieces(data, stop, sha256, md5, ret_error);
    if (rv == 0 && (!EVP_DigestFinal_ex(sha256, ret_digest->sha256, NULL) ||
                    !EVP_DigestFinal_ex(md5, ret_digest->md5, NULL)))
        rv = fail_hashing(ret_error);
    EVP_MD_CTX_free(sha256);
    EVP_MD_CTX_free(md5);
    return rv;
}
