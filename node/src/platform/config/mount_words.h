/* mount_words: the words that say what is mounted where, and how: VOL[@X]:DIR[:OPTION]...
 *
 * An option is ro, rw, sub=PATH, or a word of mount_options.h. `remora run -v` and the node's `--mount` take
 * the same ones, except that only a run has create and commit=success. Any thread. */
#ifndef NODE_MOUNT_WORDS_H
#define NODE_MOUNT_WORDS_H

#include "platform/config/mount_options.h"
#include "platform/config/origin_word.h"
#include "platform/config/version_word.h"

#include <limits.h>
#include <stdbool.h>

#define MOUNT_WORDS_SCHEME      "remora://" /* "remora://VOL/PATH:DIR" is "VOL:DIR:sub=PATH". */
#define MOUNT_WORDS_MESSAGE_MAX MOUNT_OPTIONS_TEXT_MAX

struct mount_words {
    char url[ORIGIN_WORD_MAX + 1];         /* s3:// or hf://, in place of the volume; or "" */
    char volume[VERSION_WORD_MAX + 1];     /* "VOL" or "VOL@X" */
    char name[GOSSIP_VOLUME_NAME_MAX + 1]; /* "VOL" */
    char directory[PATH_MAX];       /* as it was written, but for a "~" that the shell has left there */
    char sub[REPLICA_PATH_MAX + 1]; /* canonical; "" is the whole volume */
    struct node_mount_options options;
    bool creates;      /* The volume is created if it does not exist. */
    bool says_commit;  /* commit= was given … */
    bool says_success; /* … as commit=success, which is manual until the program of a run succeeds. */
};

/* Reads text. Returns 0, or REPLICA_E_INVALID with a sentence that names the word and what it should be. */
int mount_words_parse(const char *text, struct mount_words *ret_words,
                      char ret_message[MOUNT_WORDS_MESSAGE_MAX]);
/* The same for a source, which is VOL[@X][:SUB] or a URL, and options that are given apart, as in /etc/fstab.
 * The directory stays empty. */
int mount_words_parse_list(const char *source, const char *const *options, size_t options_n,
                           struct mount_words *ret_words, char ret_message[MOUNT_WORDS_MESSAGE_MAX]);
/* Whether a word names an option, whatever its value is. */
bool mount_words_has_option(const char *word);

#endif
