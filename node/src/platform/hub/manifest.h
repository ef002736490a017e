/* manifest: trees/COMMIT.json in HF_HUB_CACHE, which lists the files of a snapshot. Without it, huggingface_hub 1.32 cannot load
 * a pinned snapshot offline. With it, clients refuse a snapshot that lacks a requested file. Any thread. */
#ifndef HUB_MANIFEST_H
#define HUB_MANIFEST_H

#include "platform/hub/answer.h"

#define HUB_MANIFESTS "trees"

/* Adds a file, and ignores a directory. The manifest starts empty, and is valid JSON after each file. */
void hub_manifest_add(struct replica_buffer *manifest, const struct hub_entry *entry);

#endif
