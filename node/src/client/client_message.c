/* The message of a connection's commits. */
#include "client/client.h"

#include "client/client_message.h"
#include "client/json.h"
#include "replica/delta.h"

#include <stdlib.h>
#include <string.h>

int remora_set_message(struct remora *remora, const char *message)
{
    const size_t n = message == NULL ? 0 : strlen(message);
    char *copy = NULL;
    if (n > REPLICA_MESSAGE_MAX || !json_is_text(message, n))
        return client_fail(remora, REPLICA_E_INVALID,
                           "a commit message must be UTF-8 text of at most %d bytes", REPLICA_MESSAGE_MAX);
    if (n > 0 && (copy = strdup(message)) == NULL)
        return client_fail(remora, REPLICA_E_NOMEM, "out of memory");
    free(remora->message);
    remora->message = copy;
    remora->is_default_message = false;
    return 0;
}

void client_message_set_cause(struct remora *remora, enum client_commit_cause cause)
{
    remora->commit_cause = cause;
}

void client_message_set_default(struct remora *remora, const char *text)
{
    if (remora->message == NULL) {
        remora->message = strdup(text);
        remora->is_default_message = true;
    }
}

struct field client_message_field(const struct remora *remora)
{
    return field_text(remora->is_default_message ? "default_message" : "message", remora->message);
}
