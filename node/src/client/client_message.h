/* For the command line, which describes some commits itself. */
#ifndef CLIENT_MESSAGE_H
#define CLIENT_MESSAGE_H

struct remora;

/* Sends the text (copied) as `default_message` with the connection's commits, unless they have a message. */
void client_message_set_default(struct remora *remora, const char *text);

/* On whose behalf the connection's plain commits are made (docs/reference/api.md, "view.commit"). */
enum client_commit_cause {
    CLIENT_COMMIT_EXPLICIT,
    CLIENT_COMMIT_END,     /* They only save what a program has left … */
    CLIENT_COMMIT_SUCCESS, /* … and that program has succeeded. */
};
void client_message_set_cause(struct remora *remora, enum client_commit_cause cause);

#endif
