/* result: turns an HTTP response into the result or the error of an operation. No I/O. Private to this folder; for
 * the thread that has the request. */
#ifndef S3_RESULT_H
#define S3_RESULT_H

#include "platform/s3/client.h"

/* Reads request->internal.http.response into request->result, the cause in request->error, and
 * request->internal.answer. Returns whether the failure is transient. */
bool s3_result_read(struct s3_request *request);

#endif
