#include "platform/hub/manifest.h"

#include "platform/http/format.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>

#define HEAD "{\"format_version\":1,\"files\":{"
#define TAIL "}}"

static void append_quoted(struct replica_buffer *out, const char *text)
{
    json_t *string = json_string(text);
    char *quoted = json_dumps(string, JSON_ENCODE_ANY);
    if (quoted != NULL)
        http_format(out, "%s", quoted);
    out->failed |= quoted == NULL;
    free(quoted);
    json_decref(string);
}

void hub_manifest_add(struct replica_buffer *manifest, const struct hub_entry *entry)
{
    if (entry->is_directory || manifest->failed)
        return;
    if (manifest->size > 0)
        manifest->size -= strlen(TAIL);
    http_format(manifest, "%s", manifest->size > 0 ? "," : HEAD);
    append_quoted(manifest, entry->path);
    http_format(manifest, ":{\"size\":%" PRIu64 ",\"blob_id\":\"%s\"", entry->size, entry->oid);
    if (entry->is_lfs)
        http_format(manifest, ",\"lfs_sha256\":\"%s\",\"lfs_size\":%" PRIu64, entry->checksum, entry->size);
    http_format(manifest, "}" TAIL);
}
