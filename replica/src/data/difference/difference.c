/* The record of a difference, and the compression of its streams. */
#include "data/difference/difference.h"

#include <assert.h>
#include <stdlib.h>

enum { FORMAT_ONE_BASE = 1, FORMAT_BASES };

/* Repetitions in gaps and values are accidental, and cost more than Huffman codes. So zstd gets little chance to find any. */
#define CHANGES_MATCH_MIN 7
#define CHANGES_HASH_LOG  6

static void code_record(struct replica_codec *c, struct difference_record *record)
{
    unsigned format = record->bases.n > 1 ? FORMAT_BASES : FORMAT_ONE_BASE;
    replica_codec_begin(c);
    replica_codec_uint(c, &format, FORMAT_BASES);
    if (format == FORMAT_BASES) {
        REPLICA_CODEC_EACH (c, i, &record->bases.n, REPLICA_BASES_MAX)
            replica_codec_content_id(c, &record->bases.ids[i]);
    } else {
        record->bases.n = 1;
        replica_codec_content_id(c, &record->bases.ids[0]);
    }
    replica_codec_require(c, format == FORMAT_ONE_BASE || record->bases.n > 1);
    REPLICA_CODEC_EACH_OF (c, i, &record->segments_n, DIFFERENCE_SEGMENTS_MAX,
                           format == FORMAT_BASES ? 3 : 2) {
        struct difference_segment *segment = &record->segments[i];
        replica_codec_uint(c, &segment->size, REPLICA_CHUNK_SIZE);
        if (format == FORMAT_BASES)
            replica_codec_uint(c, &segment->base, replica_excess(record->bases.n, 1));
        else
            segment->base = 0;
        segment->is_literal = !replica_codec_has_value(c, !segment->is_literal);
        if (!segment->is_literal) {
            replica_codec_uint(c, &segment->offset, REPLICA_CONTENT_SIZE_MAX);
            replica_codec_require(c,
                                  segment->offset + segment->size <= record->bases.ids[segment->base].length);
        }
    }
    for (size_t i = 0; i < DIFFERENCE_STREAMS; i++)
        replica_codec_bin(c, &record->frames[i], &record->frames_n[i], REPLICA_CHUNK_SIZE);
    replica_codec_end_exact(c);
}

int replica_difference_coder_new(struct replica_difference_coder **ret_coder)
{
    struct replica_difference_coder *coder = malloc(sizeof *coder);
    if (coder == NULL)
        return REPLICA_E_NOMEM;
    memset(coder, 0, offsetof(struct replica_difference_coder, streams));
    coder->compressor = ZSTD_createCCtx();
    coder->decompressor = ZSTD_createDCtx();
    if (coder->compressor == NULL || coder->decompressor == NULL) {
        replica_difference_coder_destroy(&coder);
        return REPLICA_E_NOMEM;
    }
    *ret_coder = coder;
    return 0;
}

void replica_difference_coder_destroy(struct replica_difference_coder **coder)
{
    if (*coder == NULL)
        return;
    ZSTD_freeCCtx((*coder)->compressor);
    ZSTD_freeDCtx((*coder)->decompressor);
    replica_buffer_close(&(*coder)->encoded);
    free(*coder);
    *coder = NULL;
}

/* Encoding */

/* Returns the size of the frame, or an error of zstd. */
static size_t compress(struct replica_difference_coder *coder, size_t stream, uint8_t *frame, size_t capacity)
{
    if (coder->streams_n[stream] == 0)
        return 0;
    ZSTD_CCtx_reset(coder->compressor, ZSTD_reset_session_and_parameters);
    ZSTD_CCtx_setParameter(coder->compressor, ZSTD_c_compressionLevel, 1);
    if (stream != DIFFERENCE_LITERALS) {
        ZSTD_CCtx_setParameter(coder->compressor, ZSTD_c_minMatch, CHANGES_MATCH_MIN);
        ZSTD_CCtx_setParameter(coder->compressor, ZSTD_c_hashLog, CHANGES_HASH_LOG);
    }
    return ZSTD_compress2(coder->compressor, frame, capacity, coder->streams[stream],
                          coder->streams_n[stream]);
}

/* The frames replace the prediction, which is no longer needed. */
static bool pack(struct replica_difference_coder *coder, size_t size_max)
{
    size_t used = 0;
    for (size_t i = 0; i < DIFFERENCE_STREAMS; i++) {
        const size_t n = compress(coder, i, coder->predicted + used, sizeof coder->predicted - used);
        if (ZSTD_isError(n))
            return false;
        coder->record.frames[i] = coder->predicted + used;
        coder->record.frames_n[i] = n;
        used += n;
    }
    replica_buffer_clear(&coder->encoded);
    REPLICA_ENCODE(&coder->encoded, code_record, &coder->record);
    return !coder->encoded.failed && coder->encoded.size <= size_max;
}

int replica_difference_encode(struct replica_difference_coder *coder,
                              const struct replica_difference_chunk *chunk, const struct replica_bases *bases,
                              struct replica_difference_match *match, const uint8_t **ret_data, size_t *ret_n)
{
    const size_t size = difference_size(chunk);
    coder->places.are_known = coder->places.is_incomplete = false;
    if (!difference_align_choose(coder, chunk, bases, match) ||
        !difference_align_predict(coder, chunk, bases, match) || !difference_changes_find(coder, size) ||
        !pack(coder, difference_size_max(size))) {
        match->misses += !coder->places.is_incomplete;
        return REPLICA_E_REFUSED;
    }
    assert(coder->record.bases.n == 1 || bases->matched > 0);
    assert(replica_bases_have(bases, &coder->record.bases.ids[0]));
    match->misses = 0;
    *ret_data = coder->encoded.data;
    *ret_n = coder->encoded.size;
    return 0;
}

/* Decoding */

bool replica_difference_is_short(const struct replica_content_id *content, struct replica_piece piece,
                                 size_t n)
{
    return piece.kind == REPLICA_PIECE_CHUNK && content->length <= REPLICA_CONTENT_SIZE_MAX &&
           piece.index < replica_merkle_chunks(content->length) &&
           n < replica_merkle_chunk_size(content->length, piece.index);
}

int replica_difference_bases(const uint8_t *data, size_t n, struct replica_bases *ret_bases)
{
    struct difference_record record = {0};
    if (REPLICA_DECODE(data, n, code_record, &record) != 0)
        return REPLICA_E_MALFORMED;
    *ret_bases = record.bases;
    return 0;
}

/* A single call of zstd allocates no window, whatever the frame declares. */
static bool decompress(struct replica_difference_coder *coder, size_t size)
{
    const struct difference_record *record = &coder->record;
    for (size_t i = 0; i < DIFFERENCE_STREAMS; i++) {
        coder->streams_n[i] = record->frames_n[i] == 0
                                  ? 0
                                  : ZSTD_decompressDCtx(coder->decompressor, coder->streams[i], size,
                                                        record->frames[i], record->frames_n[i]);
        if (ZSTD_isError(coder->streams_n[i]))
            return false;
    }
    return true;
}

static bool segments_cover(const struct replica_difference_coder *coder, size_t size)
{
    size_t all = 0, literal = 0;
    for (size_t i = 0; i < coder->record.segments_n; i++) {
        all += coder->record.segments[i].size;
        literal += coder->record.segments[i].is_literal ? coder->record.segments[i].size : 0;
    }
    return all == size && literal == coder->streams_n[DIFFERENCE_LITERALS];
}

static int copy_segments(struct replica_difference_coder *coder, const struct replica_difference_chunk *chunk)
{
    const uint8_t *literals = coder->streams[DIFFERENCE_LITERALS];
    uint8_t *out = coder->predicted;
    int rv = 0;
    for (size_t i = 0; rv == 0 && i < coder->record.segments_n; i++) {
        const struct difference_segment *segment = &coder->record.segments[i];
        if (segment->is_literal) {
            memcpy(out, literals, segment->size);
            literals += segment->size;
        } else {
            rv = chunk->read(chunk->context, &coder->record.bases.ids[segment->base], segment->offset, out,
                             segment->size);
        }
        out += segment->size;
    }
    return rv;
}

int replica_difference_decode(struct replica_difference_coder *coder,
                              const struct replica_difference_chunk *chunk, const uint8_t *data, size_t n,
                              const uint8_t **ret_chunk)
{
    const size_t size = difference_size(chunk);
    int rv;
    if (REPLICA_DECODE(data, n, code_record, &coder->record) != 0 || !decompress(coder, size) ||
        !segments_cover(coder, size))
        return REPLICA_E_MALFORMED;
    rv = copy_segments(coder, chunk);
    if (rv != 0)
        return rv;
    if (!difference_changes_apply(coder, size))
        return REPLICA_E_MALFORMED;
    *ret_chunk = coder->predicted;
    return 0;
}
