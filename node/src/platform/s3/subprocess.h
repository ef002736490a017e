/* subprocess: runs the command of credential_process. Any thread that may block. */
#ifndef S3_SUBPROCESS_H
#define S3_SUBPROCESS_H

#include "platform/s3/error.h"
#include "replica/buffer.h"

#include <stdatomic.h>

/* Runs one command through /bin/sh, and appends its standard output to `out`. Its standard error is discarded unless
 * ours is a terminal, so that it cannot reach a log. The command is killed after a minute, or once *stop is set.
 * Cause: NO_CREDENTIALS, with a phrase that says why. */
int s3_subprocess_run(const char *command, const atomic_bool *stop, struct replica_buffer *out,
                      struct s3_error *ret_error);

#endif
