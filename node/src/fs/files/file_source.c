#include "fs/files/file_source.h"
#include "fs/files/files_internal.h"

#include <string.h>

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

void node_file_source_disown(struct node_file *file)
{
    struct file_version *version = files_version(file);
    atomic_store(&version->unnamed, false);
    files_version_release(version);
}
