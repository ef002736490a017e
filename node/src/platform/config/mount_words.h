/* mount_words: the words that say what is mounted where: VOL[@X]:DIR[:ro|rw][:sub=PATH][:shared][:cache-time=S]
 * [:commit=auto|manual][:follow[=warm]][:preload][:verify][:timeout=S].
 *
 * `remora run -v` and the node's `--mount` take the same ones. Any thread. */
#ifndef NODE_MOUNT_WORDS_H
#define NODE_MOUNT_WORDS_H

#include "platform/config/origin_word.h"
#include "platform/config/version_word.h"

#include <limits.h>
#include <stdbool.h>

#define MOUNT_WORDS_SCHEME            "remora://" /* "remora://VOL/PATH:DIR" is "VOL:DIR:sub=PATH". */
#define MOUNT_WORDS_MESSAGE_MAX       512
#define MOUNT_WORDS_TIMEOUT_MS_MAX    (12u * 3600 * 1000) /* of a mount's reads */
#define MOUNT_WORDS_CACHE_TIME_MS_MAX (3600u * 1000)
#define MOUNT_WORDS_CACHE_TIME_FORM   "a duration of at most 1h, such as 1s or 500ms"
#define MOUNT_WORDS_ORIGIN_NOT_SHARED                                                                        \
    "a volume with an origin is read-only, so its mounts cannot be shared; use follow to see each refresh"

/* Whether a mount reloads by itself: never, after each commit, or once the new files are local. */
enum node_mount_follow { NODE_MOUNT_FOLLOW_OFF, NODE_MOUNT_FOLLOW_ON, NODE_MOUNT_FOLLOW_WARM };

struct mount_words {
    char url[ORIGIN_WORD_MAX + 1];         /* s3:// or hf://, in place of the volume; or "" */
    char volume[VERSION_WORD_MAX + 1];     /* "VOL" or "VOL@X" … */
    char name[GOSSIP_VOLUME_NAME_MAX + 1]; /* … and its two parts */
    struct replica_view_version version;
    char directory[PATH_MAX];       /* as it was written, but for a "~" that the shell has left there */
    char sub[REPLICA_PATH_MAX + 1]; /* canonical; "" is the whole volume */
    bool read_only, verifies, shared, preloads;
    bool says_commit; /* commit= was given, and … */
    bool automatic;   /* … is auto, or the mount is shared */
    enum node_mount_follow follow;
    uint32_t timeout_ms; /* of reads; 0: it was not given */
    uint32_t cache_time_ms;
};

/* Reads text. Returns 0, or REPLICA_E_INVALID with a sentence that names the word and what it should be. */
int mount_words_parse(const char *text, struct mount_words *ret_words,
                      char ret_message[MOUNT_WORDS_MESSAGE_MAX]);

/* "off", "on" or "warm", as the API has it. */
const char *mount_words_follow_name(enum node_mount_follow follow);
/* Returns 0 if a mount of that version can follow, or REPLICA_E_INVALID with a message. */
int mount_words_check_follow(const struct replica_view_version *version,
                             char ret_message[MOUNT_WORDS_MESSAGE_MAX]);
/* The same for a shared mount of that version, with these other options. */
int mount_words_check_shared(const struct replica_view_version *version, bool is_manual,
                             enum node_mount_follow follow, char ret_message[MOUNT_WORDS_MESSAGE_MAX]);
/* Returns false unless text is MOUNT_WORDS_CACHE_TIME_FORM. A bare number counts seconds. */
bool mount_words_parse_cache_time(const char *text, uint32_t *ret_ms);
/* Returns 0 if a mount can have that cache time, or REPLICA_E_INVALID with a message. */
int mount_words_check_cache_time(uint32_t cache_time_ms, bool is_shared,
                                 char ret_message[MOUNT_WORDS_MESSAGE_MAX]);
/* The same for the option `preload`. */
int mount_words_check_preload(bool preloads, bool is_read_only, bool is_shared,
                              char ret_message[MOUNT_WORDS_MESSAGE_MAX]);
/* Returns a mount's read timeout, which is the default if given_ms is 0. */
uint32_t mount_words_timeout_ms(uint32_t given_ms, bool is_read_only);

#endif
