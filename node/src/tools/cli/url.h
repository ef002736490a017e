/* url: "remora://VOLUME/PATH", the form that Python programs use, on the command line. URLs are rewritten to the words
 * that the command takes anyway, before those are checked. Pure. */
#ifndef CLI_URL_H
#define CLI_URL_H

#include "tools/cli/args.h"

/* Rewrites the URLs among the first n words: to "VOL", to "VOL:/PATH", or to "/PATH" if the first word is the volume.
 * `put` may have its URL before or after LOCAL. 0, or -1 with the reason in ret_message. */
int cli_url_rewrite(struct cli_args *args, size_t n, char ret_message[CLI_MESSAGE_MAX]);

#endif
