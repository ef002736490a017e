/* For the command line, which describes some commits itself. */
#ifndef CLIENT_MESSAGE_H
#define CLIENT_MESSAGE_H

struct remora;

/* Sends the text (copied) as `default_message` with the connection's commits, unless they have a message. */
void client_message_set_default(struct remora *remora, const char *text);

#endif
