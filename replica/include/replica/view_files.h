/* view_files: the files of a view's snapshot, for warming and pinning a version. The view has no sub-path, and its overlay
 * is ignored. Pure. */
#ifndef REPLICA_VIEW_FILES_H
#define REPLICA_VIEW_FILES_H

#include "replica/view.h"

/* As replica_map_files. */
int replica_view_files(const struct replica_view *view, struct replica_path path,
                       struct replica_buffer *position, size_t max, size_t *reads, replica_map_file_fn visit,
                       void *context);

/* As replica_map_reference_current_names. A name may be visited twice. */
int replica_view_files_names(const struct replica_view *view, const struct replica_content_id *content,
                             replica_map_name_fn visit, void *context);

#endif
