/* url: "remora://VOLUME/PATH", the form that Python programs use, on the command line. URLs are rewritten to the words
 * that the command takes anyway, before those are checked. Pure. */
#ifndef CLI_URL_H
#define CLI_URL_H

#include "tools/cli/args.h"

/* Rewrites the URLs among the first n words: to "VOL", to "VOL:/PATH", or to "/PATH" if the first word is the volume.
 * `put` may have its URL before or after LOCAL. 0, or -1 with the reason in ret_message. */
int cli_url_rewrite(struct cli_args *args, size_t n, char ret_message[CLI_MESSAGE_MAX]);

/* Whether that word is an s3:// or hf:// URL in the place of an existing volume, or of a path in it. */
bool cli_url_is_origin(const struct cli_args *args, size_t at);
/* Whether a URL at that position may include a path. */
bool cli_url_takes_path(const struct cli_args *args, size_t at);

#endif
