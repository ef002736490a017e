/* transfer: one attempt of a request, as a libcurl handle. It streams the bodies, checks the response against the
 * request, and fills in the request's results and outcome. Private to this folder; for a lane's thread. */
#ifndef HTTP_TRANSFER_H
#define HTTP_TRANSFER_H

#include "platform/http/client.h"
#include "platform/http/libcurl.h"
#include "platform/http/sockets.h"

/* False: the attempt has already failed. sockets is borrowed for as long as multi exists. */
bool http_transfer_start(struct http_request *request, const struct http_options *options, CURLM *multi,
                         struct http_sockets *sockets);
/* Records that libcurl has finished with this handle. */
void http_transfer_set_result(CURL *easy, CURLcode result);
/* Ends the attempt and returns true if it has finished, timed out or been cancelled. */
bool http_transfer_end_if_due(struct http_request *request, CURLM *multi, uint64_t now_ms);
/* Before each wait of the lane. It lets the bytes that the sink cannot use yet gather in the socket. */
void http_transfer_gather(struct http_request *request, uint64_t now_ms);

#endif
