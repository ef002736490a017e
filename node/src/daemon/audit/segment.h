/* The files of an audit log. Each is named after the number of its first record, and is never renamed, so that a log shipper
 * can follow them. The functions block, and return 0 or an errno. Any thread. */
#ifndef NODE_AUDIT_SEGMENT_H
#define NODE_AUDIT_SEGMENT_H

#include "daemon/audit/line.h"

#include <limits.h>

#define AUDIT_DAY_MS (24ull * 3600 * 1000)

struct audit_segments {
    uint64_t *firsts; /* ascending; the caller frees it */
    size_t n;
};
/* A directory that does not exist has no segments. */
int audit_segment_list(const char *directory, struct audit_segments *ret_segments);

/* The bytes of all segments before the one that starts at `end`. */
int audit_segment_measure(const char *directory, uint64_t end, uint64_t *ret_bytes);

/* Returns ret_path. */
const char *audit_segment_path(const char *directory, uint64_t first, char ret_path[PATH_MAX]);

/* Visits the lines until visit returns false. A line lacks its newline if it is the torn end of the file, or one piece of a line
 * above AUDIT_LINE_MAX. */
typedef bool (*audit_segment_visit_fn)(void *context, const char *line, size_t n);
int audit_segment_read(const char *directory, uint64_t first, audit_segment_visit_fn visit, void *context);

/* The same from a byte offset, which may lie within a line. */
int audit_segment_read_from(const char *directory, uint64_t first, uint64_t offset,
                            audit_segment_visit_fn visit, void *context);

/* Returns false if the first record cannot be read. */
bool audit_segment_read_begin(const char *directory, uint64_t first, struct audit_begin *ret_begin);

#endif
