/* result: turns an HTTP response into the result or the error of an operation. No I/O. For
 * the thread that has the request. */
#ifndef S3_RESULT_H
#define S3_RESULT_H

#include "platform/s3/client.h"

/* Reads request->internal.http.response into request->result, the cause in request->error, and
 * request->internal.answer. Returns whether the failure is transient. */
bool s3_result_read(struct s3_request *request);
/* The HTTP client has rejected the response. If its status is 206, its version becomes the only field of the result. */
void s3_result_read_rejected(struct s3_request *request);
/* The version that the headers of that response name (borrowed), or NULL. */
const char *s3_result_version(const struct s3_request *request);

#endif
