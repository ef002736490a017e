/* Calls with a list of fields, and their results. */
#include "client/client.h"

#include <stdlib.h>
#include <string.h>

int client_result_of_call_with(struct remora *remora, const char *method, const struct field *params, int fd,
                               struct client_result *ret_result, int *ret_fd)
{
    struct client_result result = {NULL, 0};
    struct replica_buffer packed = {0};
    size_t fds_n = 1;
    int code;
    if (ret_fd != NULL)
        *ret_fd = -1;
    field_pack(&packed, params);
    if (packed.failed)
        code = client_fail(remora, REPLICA_E_NOMEM, "out of memory");
    else
        code = remora_call(remora, method, packed.data, packed.size, &fd, fd >= 0,
                           ret_result != NULL ? &result.bytes : NULL, &result.n, ret_fd, &fds_n);
    replica_buffer_close(&packed);
    if (ret_result != NULL)
        *ret_result = result;
    return code;
}

int client_result_of_call(struct remora *remora, const char *method, const struct field *params,
                          struct client_result *ret_result)
{
    return client_result_of_call_with(remora, method, params, -1, ret_result, NULL);
}

void client_result_close(struct client_result *result)
{
    free(result->bytes);
    *result = (struct client_result){NULL, 0};
}

bool client_result_find(const struct client_result *result, const char *key,
                        struct replica_pack_reader *ret_reader)
{
    struct replica_pack_reader map;
    replica_pack_reader_init(&map, result->bytes, result->n);
    return replica_pack_find(&map, key, ret_reader);
}

int client_result_malformed(struct remora *remora, const char *method)
{
    return client_fail(remora, REPLICA_E_MALFORMED, "%s: the node at %s sent a malformed response", method,
                       remora->path);
}

void client_result_free_strings(char ***items, size_t *n)
{
    for (size_t i = 0; i < *n; i++)
        free((*items)[i]);
    free(*items);
    *items = NULL;
    *n = 0;
}

int client_result_read_strings(struct replica_pack_reader *reader, char ***ret_items, size_t *ret_n)
{
    size_t n, done = 0;
    char **items;
    int code = replica_pack_read_array(reader, FRAME_SIZE_MAX, &n);
    if (code != 0 || n > reader->size - reader->offset) /* each takes a byte at least */
        return REPLICA_E_MALFORMED;
    items = calloc(n > 0 ? n : 1, sizeof *items);
    if (items == NULL)
        return REPLICA_E_NOMEM;
    for (; done < n && code == 0; done++) {
        const char *text;
        size_t size;
        code = replica_pack_read_str(reader, FRAME_SIZE_MAX, &text, &size);
        if (code == 0 && (items[done] = strndup(text, size)) == NULL)
            code = REPLICA_E_NOMEM;
    }
    if (code != 0) {
        client_result_free_strings(&items, &done);
        return code;
    }
    *ret_items = items;
    *ret_n = n;
    return 0;
}
