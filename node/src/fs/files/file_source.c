#include "fs/files/file_source.h"
#include "fs/files/files_internal.h"

#include "replica/contents_store.h"
#include "replica/merkle.h"

#include <string.h>
#include <unistd.h>

void node_file_source_get(struct node_file *file, uint8_t ret_bytes[REPLICA_INLINE_MAX],
                          struct replica_blob *ret_blob)
{
    struct file_version *version = files_version(file);
    *ret_blob = (struct replica_blob){.kind = REPLICA_BLOB_CONTENT};
    if (version->source == FILE_INLINE)
        *ret_blob = (struct replica_blob){.kind = REPLICA_BLOB_INLINE,
                                          .data = memcpy(ret_bytes, version->bytes, (size_t)version->size),
                                          .size = (size_t)version->size};
    else if (version->source == FILE_CONTENT)
        ret_blob->content = *replica_contents_reader_id(version->reader);
    else if (!replica_draft_became(version->draft, &ret_blob->content))
        *ret_blob =
            (struct replica_blob){.kind = REPLICA_BLOB_DRAFT, .draft = replica_draft_number(version->draft)};
    files_version_release(version);
}

struct replica_contents_copy node_file_source_copy(struct node_file *file)
{
    struct replica_content_id content;
    const bool has_content = files_content(file, &content);
    return replica_contents_reader_copy(file->files->contents, has_content ? &content : NULL);
}

bool node_file_source_is_local(struct node_file *file)
{
    struct replica_content_id content;
    return !files_content(file, &content) ||
           replica_contents_state(file->files->contents, &content) >= REPLICA_CONTENTS_FILLED;
}

bool node_file_source_is_whole(struct node_file *file)
{
    struct replica_content_id content;
    int fd;
    if (!files_content(file, &content) ||
        replica_contents_open_file(file->files->contents, &content, false, &fd) != 0)
        return false;
    close(fd);
    return true;
}

bool node_file_source_is_damaged(struct node_file *file)
{
    struct replica_content_id content;
    return files_content(file, &content) && replica_contents_is_damaged(file->files->contents, &content);
}

static uint64_t count_unchecked(const struct file_version *version)
{
    return version->source == FILE_CONTENT ? replica_contents_reader_unchecked(version->reader) : 0;
}

uint64_t node_file_source_unchecked(struct node_file *file)
{
    struct file_version *version = files_version(file);
    const uint64_t bytes = count_unchecked(version);

    files_version_release(version);
    return bytes;
}

void node_file_source_check_briefly(struct node_file *file)
{
    struct file_version *version = files_version(file);
    const uint64_t bytes = count_unchecked(version);

    if (bytes > 0 && bytes <= NODE_FILE_BRIEF_CHECK_MAX)
        (void)replica_contents_reader_check(version->reader, bytes);
    files_version_release(version);
}

void node_file_source_disown(struct node_file *file)
{
    struct file_version *version = files_version(file);
    atomic_store(&version->unnamed, false);
    files_version_release(version);
}

static bool find_chunk_id(struct node_file *file, uint64_t offset, uint8_t ret_id[REPLICA_HASH_SIZE])
{
    const uint32_t chunk = (uint32_t)(offset / REPLICA_CHUNK_SIZE);
    const size_t at = (size_t)(chunk % REPLICA_PAGE_CHUNKS) * REPLICA_HASH_SIZE;
    uint8_t unused[REPLICA_INLINE_MAX];
    struct replica_buffer ids = {0};
    struct replica_blob blob;
    node_file_source_get(file, unused, &blob);
    const bool is_found = blob.kind == REPLICA_BLOB_CONTENT && offset < blob.content.length &&
                          replica_contents_read_ids(file->files->contents, &blob.content,
                                                    chunk / REPLICA_PAGE_CHUNKS, &ids) == 0 &&
                          at < ids.size;
    if (is_found)
        memcpy(ret_id, ids.data + at, REPLICA_HASH_SIZE);
    replica_buffer_close(&ids);
    return is_found;
}

bool node_file_source_shares_chunk(struct node_file *a, struct node_file *b, uint64_t offset)
{
    uint8_t ids[2][REPLICA_HASH_SIZE];
    return find_chunk_id(a, offset, ids[0]) && find_chunk_id(b, offset, ids[1]) &&
           memcmp(ids[0], ids[1], REPLICA_HASH_SIZE) == 0;
}
