/* Requests that leave before their call: whoever will read many small files has the node look for the next
 * ones while it deals with the first. */
#include "client/client.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

void client_ahead_close_answer(struct client_answer *answer)
{
    for (size_t i = 0; i < answer->fds_n; i++)
        close(answer->fds[i]);
    free(answer->bytes);
    answer->bytes = NULL;
    answer->n = answer->fds_n = 0;
}

void client_ahead_free(struct client_ahead *ahead)
{
    if (ahead == NULL)
        return;
    client_ahead_close_answer(&ahead->answer);
    replica_buffer_close(&ahead->params);
    free(ahead);
}

void client_ahead_drop(struct remora *remora)
{
    while (remora->ahead.n > 0)
        client_ahead_free(REPLICA_ITEM(replica_list_pop(&remora->ahead), struct client_ahead, link));
    replica_buffer_close(&remora->unsent);
}

/* Returns NULL if there is no memory. */
static struct client_ahead *add_ahead(struct remora *remora, const char *method, const struct field *params)
{
    struct client_ahead *ahead = calloc(1, sizeof *ahead);
    if (ahead != NULL && params != NULL)
        field_pack(&ahead->params, params);
    if (ahead == NULL || ahead->params.failed) {
        client_ahead_free(ahead);
        return NULL;
    }
    ahead->method = method;
    replica_list_append(&remora->ahead, &ahead->link);
    return ahead;
}

int client_ahead_expect(struct remora *remora, const char *method, uint64_t msgid, const struct field *params)
{
    struct client_ahead *ahead = add_ahead(remora, method, params);
    if (ahead == NULL)
        return client_fail(remora, REPLICA_E_NOMEM, "out of memory");
    ahead->msgid = msgid;
    return 0;
}

void client_ahead_send(struct remora *remora, const char *method, const struct field *params)
{
    struct client_ahead *ahead = remora->fd >= 0 ? add_ahead(remora, method, params) : NULL;
    if (ahead == NULL) /* The call itself sends the request. */
        return;
    client_call_pack(remora, method, ahead->params.data, ahead->params.size, &remora->unsent);
    ahead->msgid = remora->msgid;
}

struct client_ahead *client_ahead_take(struct remora *remora, const char *method, const void *params,
                                       size_t params_n)
{
    REPLICA_LIST_EACH (struct client_ahead, ahead, &remora->ahead, link) {
        if (ahead->params.size != params_n || strcmp(ahead->method, method) != 0 ||
            (params_n > 0 && memcmp(ahead->params.data, params, params_n) != 0))
            continue;
        replica_list_remove(&remora->ahead, &ahead->link);
        return ahead;
    }
    return NULL;
}

struct client_ahead *client_ahead_find(struct remora *remora, uint64_t msgid)
{
    REPLICA_LIST_EACH (struct client_ahead, ahead, &remora->ahead, link)
        if (ahead->msgid == msgid)
            return ahead;
    return NULL;
}
