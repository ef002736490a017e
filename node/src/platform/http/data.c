#include "platform/http/data.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <unistd.h>

int http_data_read(const struct http_data *data, uint64_t at, void *ret_bytes, size_t n)
{
    assert(at + n <= data->size);
    if (data->kind == HTTP_DATA_STREAM)
        return data->read(data->context, at, ret_bytes, n);
    if (data->kind == HTTP_DATA_MEMORY && n > 0) {
        memcpy(ret_bytes, (const char *)data->memory + at, n);
        return 0;
    }
    for (size_t done = 0; done < n;) {
        const ssize_t got =
            pread(data->fd, (char *)ret_bytes + done, n - done, (off_t)(data->offset + at + done));
        if (got == 0)
            return ENODATA;
        if (got < 0 && errno != EINTR)
            return errno;
        done += got < 0 ? 0 : (size_t)got;
    }
    return 0;
}

int http_data_write(const struct http_data *data, uint64_t at, const void *bytes, size_t n)
{
    assert(at + n <= data->size);
    if (data->kind == HTTP_DATA_STREAM)
        return data->write(data->context, at, bytes, n);
    if (data->kind == HTTP_DATA_MEMORY && n > 0) {
        memcpy((char *)data->memory + at, bytes, n);
        return 0;
    }
    for (size_t done = 0; done < n;) {
        const ssize_t put =
            pwrite(data->fd, (const char *)bytes + done, n - done, (off_t)(data->offset + at + done));
        if (put < 0 && errno != EINTR)
            return errno;
        done += put < 0 ? 0 : (size_t)put;
    }
    return 0;
}

const char *http_data_error_text(int error)
{
    return error == ENODATA ? "the file is shorter than expected" : strerror(error);
}
