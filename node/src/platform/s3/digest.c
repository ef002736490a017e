#include "platform/s3/digest.h"

#include <openssl/evp.h>
#include <sodium.h>
#include <stdlib.h>

#define PIECE_SIZE (64 * 1024) /* stays in the CPU's cache for the second hash */

struct s3_digest_state {
    EVP_MD_CTX *sha256, *md5; /* NULL if it is omitted */
};

enum s3_checksums s3_digest_checksums(const struct s3_digest *digest)
{
    if (sodium_is_zero(digest->md5, sizeof digest->md5))
        return S3_CHECKSUMS_SHA256;
    return sodium_is_zero(digest->sha256, sizeof digest->sha256) ? S3_CHECKSUMS_MD5 : S3_CHECKSUMS_BOTH;
}

static int fail_hashing(struct s3_error *error)
{
    return s3_error_set(error, S3_E_LOCAL,
                        "cannot compute checksums: OpenSSL is out of memory or does not allow MD5");
}

static bool start_hash(const EVP_MD *algorithm, EVP_MD_CTX **context)
{
    *context = EVP_MD_CTX_new();
    return *context != NULL && EVP_DigestInit_ex(*context, algorithm, NULL);
}

int s3_digest_new(enum s3_checksums checksums, struct s3_digest_state **ret_state, struct s3_error *ret_error)
{
    struct s3_digest_state *state = calloc(1, sizeof *state);
    if (state == NULL || (checksums != S3_CHECKSUMS_MD5 && !start_hash(EVP_sha256(), &state->sha256)) ||
        (checksums != S3_CHECKSUMS_SHA256 && !start_hash(EVP_md5(), &state->md5))) {
        s3_digest_destroy(&state);
        return fail_hashing(ret_error);
    }
    *ret_state = state;
    return 0;
}

int s3_digest_add(struct s3_digest_state *state, const void *bytes, size_t n, struct s3_error *ret_error)
{
    return (state->sha256 == NULL || EVP_DigestUpdate(state->sha256, bytes, n)) &&
                   (state->md5 == NULL || EVP_DigestUpdate(state->md5, bytes, n))
               ? 0
               : fail_hashing(ret_error);
}

int s3_digest_finish(struct s3_digest_state *state, struct s3_digest *ret_digest, struct s3_error *ret_error)
{
    *ret_digest = (struct s3_digest){0};
    return (state->sha256 == NULL || EVP_DigestFinal_ex(state->sha256, ret_digest->sha256, NULL)) &&
                   (state->md5 == NULL || EVP_DigestFinal_ex(state->md5, ret_digest->md5, NULL))
               ? 0
               : fail_hashing(ret_error);
}

void s3_digest_destroy(struct s3_digest_state **state)
{
    if (*state == NULL)
        return;
    EVP_MD_CTX_free((*state)->sha256);
    EVP_MD_CTX_free((*state)->md5);
    free(*state);
    *state = NULL;
}

static int hash_pieces(const struct http_data *data, const atomic_bool *stop, struct s3_digest_state *state,
                       struct s3_error *error)
{
    uint8_t copy[PIECE_SIZE];
    int rv = 0;
    for (uint64_t at = 0; rv == 0 && at < data->size; at += PIECE_SIZE) {
        const size_t n = data->size - at < PIECE_SIZE ? (size_t)(data->size - at) : PIECE_SIZE;
        const uint8_t *piece = data->kind == HTTP_DATA_MEMORY ? (const uint8_t *)data->memory + at : copy;
        const int failure = piece == copy ? http_data_read(data, at, copy, n) : 0;
        if (failure != 0)
            return s3_error_set(error, S3_E_LOCAL, "cannot read the data to upload: %s",
                                http_data_error_text(failure));
        if (atomic_load(stop))
            return s3_error_set(error, S3_E_CANCELLED, "the request was cancelled");
        rv = s3_digest_add(state, piece, n, error);
    }
    return rv;
}

int s3_digest_compute(const struct http_data *data, enum s3_checksums checksums, const atomic_bool *stop,
                      struct s3_digest *ret_digest, struct s3_error *ret_error)
{
    struct s3_digest_state *state = NULL;
    int rv = s3_digest_new(checksums, &state, ret_error);
    if (rv == 0)
        rv = hash_pieces(data, stop, state, ret_error);
    if (rv == 0)
        rv = s3_digest_finish(state, ret_digest, ret_error);
    s3_digest_destroy(&state);
    return rv;
}
