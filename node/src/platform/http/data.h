/* data: a caller's memory, a range of a caller's file, or a caller's function, that a body is streamed from or to. Access
 * is positional, so a retry starts over without a copy, and concurrent requests can share a descriptor. Any thread that
 * may block. */
#ifndef HTTP_DATA_H
#define HTTP_DATA_H

#include <stddef.h>
#include <stdint.h>

enum http_data_kind { HTTP_DATA_NONE, HTTP_DATA_MEMORY, HTTP_DATA_FILE, HTTP_DATA_STREAM };

struct http_data {
    enum http_data_kind kind;
    void *memory;    /* MEMORY: borrowed */
    int fd;          /* FILE: borrowed, and seekable */
    uint64_t offset; /* FILE: where the range starts */
    uint64_t size;
    /* STREAM: called like the functions below, with consecutive positions from 0 on in each attempt. */
    int (*read)(void *context, uint64_t at, void *ret_bytes, size_t n);
    int (*write)(void *context, uint64_t at, const void *bytes, size_t n);
    /* STREAM, optional: `write` only collects until at least this many more bytes have come, so they may wait
     * in the socket. It is called on the same thread as `write`. */
    uint64_t (*count_awaited)(void *context);
    void *context;
};

/* Both copy n bytes at position `at`, which must lie within data->size. They return 0 or an errno; ENODATA means
 * that the file ends before the range does. */
int http_data_read(const struct http_data *data, uint64_t at, void *ret_bytes, size_t n);
int http_data_write(const struct http_data *data, uint64_t at, const void *bytes, size_t n);
/* The text of such an errno. Static storage. */
const char *http_data_error_text(int error);

#endif
