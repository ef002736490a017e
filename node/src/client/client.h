/* The inside of the C client, shared by the client*.c files. One thread at a time; no globals.
 *
 * Layers: client.c (the connection and its errors) → client_call.c (one call: bytes, frames, descriptors,
 * waiting; client_ahead.c: requests that left before their call) → client_view.c, client_file.c (each verb as
 * a call), with client_entry.c for entries both ways. */
#ifndef CLIENT_CLIENT_H
#define CLIENT_CLIENT_H

#include "client/client_message.h"
#include "client/field.h"
#include "client/incoming.h"
#include "remora/remora.h"
#include "replica/buffer.h"
#include "replica/error.h"
#include "replica/list.h"

#define CLIENT_FDS_MAX    INCOMING_FDS_MAX
#define CLIENT_DATA_MAX   (1u << 20) /* bytes that travel in a message */
#define CLIENT_LIST_MAX   1000       /* entries of one listing, as the API says */
#define CLIENT_TIMEOUT_MS 30000      /* without progress, unless told otherwise */
/* The node has the same time-out, and can say more about why a call has failed. So the client waits longer than the node does: by
 * a tenth of the time, within these bounds. */
#define CLIENT_GRACE_MS_MIN 500
#define CLIENT_GRACE_MS_MAX 5000

/* A read-only view whose label begins like this ends with its connections (view.attach). */
#define CLIENT_ATTACHED_LABEL "attached:"

/* What came for one request: error and result as packed, and the descriptors that came with them. */
struct client_answer {
    uint8_t *bytes; /* NULL: nothing yet */
    size_t n;
    int fds[CLIENT_FDS_MAX];
    size_t fds_n;
};
void client_ahead_close_answer(struct client_answer *answer);

/* A request that was sent before its call, which takes the answer if method and params are the same. */
struct client_ahead {
    struct replica_link link;
    uint64_t msgid;
    const char *method;
    struct replica_buffer params;
    struct client_answer answer;
};

struct remora {
    int fd; /* -1: lost, every call fails */
    char *path;
    uint64_t msgid;
    uint32_t timeout_ms; /* 0: wait for ever */
    uint32_t grace_ms;
    bool timeout_chosen; /* by the program: then reads wait so long for holders that cannot be reached */
    bool linkable;       /* remora_set_linkable */
    int (*progress)(void *context, uint64_t bytes, uint64_t total);
    void *context;
    struct incoming input;
    char *message; /* remora_set_message; NULL: none */
    bool is_default_message;
    enum client_commit_cause commit_cause;
    char *error;
    char symbol[32];
    /* The last call was sent, and its answer never came: it may have had its effect. */
    bool unanswered;
    bool is_reopening;         /* The node has ended the connection to reopen its store after a full disk. */
    uint32_t arrived;          /* remora_group_arrived */
    struct replica_list ahead; /* in order of sending */
    /* Those of them that wait to be sent together with the next call. */
    struct replica_buffer unsent;
};

/* client_ahead.c */
/* Leaves with the next call. One that is not called for is no loss: its answer is dropped. */
void client_ahead_send(struct remora *remora, const char *method, const struct field *params);
/* A request that has left already. Errors: NOMEM. */
int client_ahead_expect(struct remora *remora, const char *method, uint64_t msgid,
                        const struct field *params);
/* The one with this method and these params, out of the list and the caller's to free by client_ahead_free;
 * or NULL. */
struct client_ahead *client_ahead_take(struct remora *remora, const char *method, const void *params,
                                       size_t params_n);
struct client_ahead *client_ahead_find(struct remora *remora, uint64_t msgid);
void client_ahead_free(struct client_ahead *ahead);
void client_ahead_drop(struct remora *remora); /* all of them */

/* client_call.c: the first half of a call, of which remora_call with the same method and no params is the
 * second. */
int client_call_begin(struct remora *remora, const char *method, const struct field *params, const int *fds,
                      size_t fds_n);
/* [0, msgid, method, [params]] behind what request holds, under a new msgid. */
void client_call_pack(struct remora *remora, const char *method, const void *params, size_t params_n,
                      struct replica_buffer *request);

/* client.c: keeps the sentence, returns code. */
int client_fail(struct remora *remora, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
int client_fail_symbol(struct remora *remora, const char *symbol, const char *text, size_t n);
/* Closes the connection: what comes next on it cannot be told apart any more. */
void client_lose(struct remora *remora);

/* A call without descriptors. The caller closes ret_result, also after a failure; NULL drops the result. */
struct client_result {
    void *bytes;
    size_t n;
};
int client_result_of_call(struct remora *remora, const char *method, const struct field *params,
                          struct client_result *ret_result);
/* The same with one descriptor in each direction; -1 means none. ret_fd may be NULL. */
int client_result_of_call_with(struct remora *remora, const char *method, const struct field *params, int fd,
                               struct client_result *ret_result, int *ret_fd);
void client_result_close(struct client_result *result);
/* The value of key in a result; false: there is none, or it is nil. */
bool client_result_find(const struct client_result *result, const char *key,
                        struct replica_pack_reader *ret_reader);
int client_result_malformed(struct remora *remora,
                            const char *method); /* the answer is not what docs/reference/api.md says */
/* An array of strings into *ret (each malloc'ed). Errors: NOMEM, MALFORMED (nothing is returned). */
int client_result_read_strings(struct replica_pack_reader *reader, char ***ret_items, size_t *ret_n);
void client_result_free_strings(char ***items, size_t *n);

/* The parameters that name a view. */
#define CLIENT_VIEW(view)                                                                                    \
    field_group(                                                                                             \
        FIELDS(field_id("view", (view)->id), field_if((view)->at[0] != '\0', field_text("at", (view)->at))))

/* client_message.c: the parameter for remora->message, if that is set. */
struct field client_message_field(const struct remora *remora);

/* client_view.c: decodes the result of view.commit. Errors: MALFORMED. */
int client_view_read_commit(struct remora *remora, const struct client_result *result,
                            struct remora_commit *ret_commit);

/* client_file.c: decodes the result of fs.list, as remora_list returns it. Errors: MALFORMED, NOMEM. */
int client_file_read_entries(const struct client_result *result, struct remora_entry **ret_entries,
                             size_t *ret_n, bool *ret_more);

/* client_group.c: remora_group_commit with more parameters. */
#define CLIENT_GROUP_TIMEOUT_MS 600000 /* the node's default, which the client needs for its own deadline */
int client_group_commit(struct remora *remora, const struct remora_view *view,
                        const struct remora_group *group, const struct field *more,
                        struct remora_commit *ret_commit);

/* client_entry.c: one item each. fd_index: what the entry's descriptor is called in the message. */
void client_entry_pack(struct replica_buffer *out, const struct remora_entry *entry, size_t fd_index);
struct field client_entry_xattrs(const struct remora_entry *entry); /* the key "xattrs" */
/* Leaves ret_entry freed on failure. Errors: MALFORMED, NOMEM. */
int client_entry_read(struct replica_pack_reader *reader, struct remora_entry *ret_entry);

#endif
