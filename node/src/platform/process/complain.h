/* complain: a sentence for people beside an error code. *ret_message is malloc'ed, or NULL without memory;
 * the code is returned. */
#ifndef NODE_COMPLAIN_H
#define NODE_COMPLAIN_H

int node_complain(int code, char **ret_message, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Unless one is there already: what was said first is nearer to the cause. */
int node_complain_once(char **ret_message, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

#endif
