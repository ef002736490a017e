/* The copy that an ingest makes. files_ingest.c fills it. */
#include "data/local/intake.h"

#include <stdlib.h>
#include <string.h>

static size_t bitmap_size(uint32_t chunks)
{
    return (chunks + 7) / 8;
}

static bool is_copied(const struct replica_intake *intake, uint32_t chunk)
{
    return chunk < intake->n && intake->copied[chunk / 8] >> chunk % 8 & 1;
}

struct replica_intake *replica_intake_new(struct replica_contents *contents, replica_stream_notify_fn *notify,
                                          void *context)
{
    struct replica_intake *intake = malloc(sizeof *intake);
    if (intake != NULL)
        *intake = (struct replica_intake){.files = files_of(contents),
                                          .notify = notify,
                                          .context = context,
                                          .fd = -1,
                                          .lock = PTHREAD_MUTEX_INITIALIZER};
    return intake;
}

void intake_clear(struct replica_intake *intake, const struct replica_content_id *content)
{
    if (intake->fd < 0)
        return;
    if (content != NULL)
        stream_source_bind(intake->files, intake->stream, content);
    stream_source_end(intake->files, intake->stream);
    files_close(intake->files, intake->fd);
    (void)files_remove(intake->files, intake->path);
    intake->fd = -1;
    intake->stream = intake->n = intake->advanced = 0;
    intake->sketcher = (struct replica_sketcher){0};
}

void replica_intake_destroy(struct replica_intake **intake)
{
    if (*intake == NULL)
        return;
    intake_clear(*intake, NULL);
    pthread_mutex_destroy(&(*intake)->lock);
    free((*intake)->chunks);
    free((*intake)->copied);
    free(*intake);
    *intake = NULL;
}

int intake_prepare(struct replica_intake *intake, uint64_t length)
{
    const uint32_t n = replica_merkle_chunks(length);
    if (length < intake->advanced * REPLICA_CHUNK_SIZE) /* The source was truncated. */
        intake_clear(intake, NULL);
    const int rv = intake->fd >= 0 ? 0 : files_make_temporary(intake->files, intake->path, &intake->fd);
    if (rv != 0 || n <= intake->n)
        return rv;
    struct stream_chunk *chunks = realloc(intake->chunks, n * sizeof *chunks);
    if (chunks == NULL)
        return REPLICA_E_NOMEM;
    intake->chunks = chunks;
    uint8_t *copied = realloc(intake->copied, bitmap_size(n));
    if (copied == NULL)
        return REPLICA_E_NOMEM;
    memset(copied + bitmap_size(intake->n), 0, bitmap_size(n) - bitmap_size(intake->n));
    intake->copied = copied;
    intake->n = n;
    return 0;
}

/* Comparing. As in an ingest's second reading, a deliberate collision gains nothing: the copy matches its ids. */

static void compare_chunk(void *context, uint32_t index, const struct replica_hash *id, uint64_t checksum,
                          const uint8_t *bytes)
{
    struct replica_intake *intake = context;
    (void)id;
    (void)bytes;
    pthread_mutex_lock(&intake->lock);
    if (is_copied(intake, index) && intake->chunks[index].checksum != checksum) {
        intake->copied[index / 8] &= (uint8_t) ~(1u << index % 8);
        stream_source_note_change(intake->files, intake->stream, index);
    }
    pthread_mutex_unlock(&intake->lock);
}

int intake_compare(struct replica_intake *intake, const struct replica_file_reading *source)
{
    struct replica_disk *disk = files_disk(intake->files);
    struct replica_file_reading reading = *source;
    uint64_t checksum;
    reading.length = intake->advanced * REPLICA_CHUNK_SIZE;
    reading.take = NULL;
    reading.observe = compare_chunk;
    reading.observer = intake;
    int rv = intake->advanced == 0 ? 0 : replica_contents_files_hash(&reading, NULL, &checksum);
    for (uint32_t i = 0; rv == 0 && i < intake->advanced; i++)
        if (!is_copied(intake, i)) /* A chunk that is all zeros by now will not be written. */
            rv = disk->ops->punch(disk, intake->fd, i * REPLICA_CHUNK_SIZE, REPLICA_CHUNK_SIZE);
    return rv;
}

/* Hashing */

struct hashing {
    struct replica_intake *intake;
    uint64_t whole_chunks;
};

static void note_copied(void *context, uint32_t index, const struct replica_hash *id, uint64_t checksum,
                        const uint8_t *bytes)
{
    const struct hashing *hashing = context;
    struct replica_intake *intake = hashing->intake;
    const struct replica_range range = stream_source_range(intake->files, index);
    bool has_span = intake->notify != NULL && range.first + range.count <= hashing->whole_chunks;
    const uint32_t crc = stream_source_compute_crc(intake->files, intake->notify != NULL ? bytes : NULL);
    pthread_mutex_lock(&intake->lock);
    intake->chunks[index] = (struct stream_chunk){*id, checksum, crc};
    intake->copied[index / 8] |= (uint8_t)(1u << index % 8);
    for (uint32_t i = 0; has_span && i < range.count; i++)
        has_span = is_copied(intake, range.first + i);
    if (has_span && stream_source_add(intake->files, &intake->stream, intake->path, range,
                                      intake->chunks + range.first)) {
        struct replica_stream_notice notice = {
            .stream = intake->stream, .first = range.first, .count = range.count};
        replica_sketch_make(&intake->sketcher, range.first + range.count, &notice.sketch);
        intake->notify(intake->context, &notice);
    }
    pthread_mutex_unlock(&intake->lock);
}

int intake_hash(struct replica_intake *intake, const struct replica_file_reading *source,
                struct replica_hash *ids, uint64_t *ret_checksum)
{
    const uint32_t n = replica_merkle_chunks(source->length);
    struct hashing hashing = {intake, source->length / REPLICA_CHUNK_SIZE};
    struct replica_file_reading reading = *source;
    uint8_t *known = malloc(bitmap_size(n));
    if (known == NULL)
        return REPLICA_E_NOMEM;
    reading.known = memcpy(known, intake->copied, bitmap_size(n));
    reading.leaf_memo = intake->files->leaf_memo;
    reading.observe = note_copied;
    reading.observer = &hashing;
    reading.sketcher = &intake->sketcher;
    reading.sketcher_lock = &intake->lock;
    const int rv = replica_contents_files_hash(&reading, ids, ret_checksum);
    for (uint32_t i = 0; rv == 0 && i < n; i++)
        if (known[i / 8] >> i % 8 & 1) {
            ids[i] = intake->chunks[i].id;
            *ret_checksum += intake->chunks[i].checksum;
            if (reading.checksums != NULL)
                reading.checksums[i] = intake->chunks[i].checksum;
        }
    free(known);
    return rv;
}
