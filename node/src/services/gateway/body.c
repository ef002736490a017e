#include "services/gateway/body.h"

#include "replica/number.h"

#include <assert.h>
#include <stdlib.h>
#include <unistd.h>

#define FILE_PARAMS(file) CLIENT_VIEW(&(file)->view), field_text("path", (file)->path)

static void close_file(struct gateway_session *session)
{
    struct gateway_open_file *file = &session->file;

    /* If this fails, the handle has ended with its connection. */
    if (file->handle != 0)
        (void)gateway_session_try(session, "fs.release", FIELDS(field_uint("handle", file->handle)), NULL,
                                  NULL);
    if (file->fd >= 0)
        close(file->fd);
    free(file->path);
    *file = (struct gateway_open_file){.fd = -1};
}

/* Makes it the session's open file. Returns false without memory. */
static bool select_file(struct gateway_session *session, const struct remora_view *view, const char *path)
{
    struct gateway_open_file *file = &session->file;

    if (file->path != NULL && strcmp(file->path, path) == 0 &&
        memcmp(file->view.id, view->id, sizeof view->id) == 0)
        return true;

    close_file(session);
    file->view = *view;
    file->path = strdup(path);
    return file->path != NULL;
}

/* The node leases a held file, and follows its reads to fetch ahead of them. */
static int hold_file(struct gateway_session *session)
{
    struct replica_pack_reader value;
    struct client_result result;

    const int rv =
        gateway_session_call(session, "fs.hold", FIELDS(FILE_PARAMS(&session->file)), &result, NULL);
    if (rv == 0 && client_result_find(&result, "handle", &value))
        (void)replica_pack_read_uint(&value, UINT64_MAX, &session->file.handle);
    client_result_close(&result);
    return rv;
}

/* The node may have the data but no file of it, as with chunks that another version shares, or that wait for a
 * slow disk. Or it has not checked the file yet. Reads are then quicker than a pass over the whole file. They also report any other cause of a failure here. */
static void try_descriptor(struct gateway_session *session)
{
    (void)gateway_session_try(session, "fs.open",
                              FIELDS(FILE_PARAMS(&session->file), field_bool("if_ready", true)), NULL,
                              &session->file.fd);
}

static int request_block(struct gateway_body *body, size_t n)
{
    struct gateway_session *session = body->session;
    const struct field *params = FIELDS(FILE_PARAMS(&session->file), field_uint("offset", body->offset),
                                        field_uint("length", n), field_bool("trust_disk", true));

    if (session->file.handle != 0) {
        const int rv = gateway_session_try(
            session, "fs.read", FIELDS(field_group(params), field_uint("handle", session->file.handle)),
            &body->block, NULL);
        if (rv == 0 || (session->remora != NULL && !remora_is_lost(session->remora)))
            return rv;
    }

    /* After a restart of the node the handle is gone, but the view has the same version at that path. */
    return gateway_session_call(session, "fs.read", params, &body->block, NULL);
}

static int read_block(struct gateway_body *body)
{
    const size_t n = (size_t)replica_min(body->end - body->offset, CLIENT_DATA_MAX);
    struct replica_pack_reader value;

    assert(n > 0);

    client_result_close(&body->block);
    const int rv = request_block(body, n);
    if (rv != 0)
        return rv;

    if (!client_result_find(&body->block, "data", &value) ||
        replica_pack_read_bin(&value, n, &body->data, &body->data_n) != 0 || body->data_n != n) {
        body->data_n = 0;
        return client_result_malformed(body->session->remora, "fs.read");
    }
    body->offset += n;
    return 0;
}

bool gateway_body_open(struct gateway_body *body, struct gateway_session *session,
                       const struct remora_view *view, const struct remora_entry *file, uint64_t offset,
                       uint64_t n, struct gateway_failure *ret_failure)
{
    /* A smaller file takes a single read, and a cache has no descriptor for it. */
    const bool is_large = file->size > CLIENT_DATA_MAX;

    *body = (struct gateway_body){.session = session, .fd = -1, .offset = offset, .end = offset + n};
    if (!select_file(session, view, file->path))
        return gateway_failure_no_memory(ret_failure);

    if (is_large && session->file.handle == 0) {
        const int rv = hold_file(session);
        if (rv != 0)
            return gateway_session_fail(session, rv, ret_failure);
    }

    /* Each request asks for its own descriptor. Since the last one, the node may have dropped its copy because that
     * was damaged or purged, or the copy's check may have expired. */
    if (session->file.fd >= 0) {
        close(session->file.fd);
        session->file.fd = -1;
    }
    if (is_large && file->complete)
        try_descriptor(session);

    body->fd = session->file.fd;
    if (body->fd >= 0)
        return true;

    const int rv = read_block(body);
    return rv == 0 || gateway_session_fail(session, rv, ret_failure);
}

size_t gateway_body_read(struct gateway_body *body, void *data, size_t n)
{
    if (body->data_n == 0 && (body->offset == body->end || read_block(body) != 0))
        return 0;

    n = replica_min(n, body->data_n);
    memcpy(data, body->data, n);
    body->data += n;
    body->data_n -= n;
    return n;
}

void gateway_body_close(struct gateway_body *body)
{
    client_result_close(&body->block);
}
