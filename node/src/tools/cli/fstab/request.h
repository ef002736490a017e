/* request: what mount(8) asks of its helper, from the source and the options of a line of /etc/fstab. */
#ifndef CLI_FSTAB_REQUEST_H
#define CLI_FSTAB_REQUEST_H

#include "platform/config/mount_words.h"

#define FSTAB_REQUEST_OPTIONS_MAX 64   /* More than there are, so only repetitions are refused. */
#define FSTAB_REQUEST_LABELS_SIZE 2048 /* mount(2) takes one page of options. */

struct fstab_request {
    const char *source;       /* as the operator has written it; borrowed */
    const char *socket;       /* of the node, or NULL; borrowed */
    struct mount_words words; /* The caller sets their directory. */
    unsigned long flags;      /* for mount(2) */
    bool wants_privileges;    /* suid or dev was given, which has no effect. */
    bool may_be_missing;      /* nofail was given. */

    char labels[FSTAB_REQUEST_LABELS_SIZE]; /* SELinux's options for mount(2), each after a comma */
};

/* options: separated by commas. They are cut up, and borrowed by the request. is_sloppy: unknown options are
 * ignored. Errors: INVALID, with a message. */
int fstab_request_parse(const char *source, char *options, bool is_sloppy, struct fstab_request *ret_request,
                        char ret_message[MOUNT_WORDS_MESSAGE_MAX]);

#endif
