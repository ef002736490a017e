/* file: reads the small files that hold settings and tokens. Any thread that may block. */
#ifndef S3_FILE_H
#define S3_FILE_H

#include "replica/buffer.h"

#define S3_FILE_MAX (1024 * 1024)

/* Appends the whole file as a string (http/format.h). Returns 0 or an errno; EFBIG beyond S3_FILE_MAX. */
int s3_file_read(const char *path, struct replica_buffer *out);
/* The same for one read(2) of a descriptor. Sets *ret_ended at its end. */
int s3_file_read_some(int fd, struct replica_buffer *out, bool *ret_ended);

#endif
