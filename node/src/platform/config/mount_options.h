/* mount_options: how a volume is mounted. One struct holds the options, and one table describes them.
 *
 * The words of `run -v` and --mount, the values of `remora mount`'s flags, the attributes of a pod's volume,
 * the fields of the API, the stored record, all comparisons and the output of `remora mounts` follow the
 * table. A new option therefore needs a field, a row, its rules in mount_options_check, and a line of help
 * in cli/verbs.c. Any thread. */
#ifndef NODE_MOUNT_OPTIONS_H
#define NODE_MOUNT_OPTIONS_H

#include "replica/view.h"

#define MOUNT_OPTIONS_MAX               16 /* rows of the table */
#define MOUNT_OPTIONS_RECORD_MAX        REPLICA_VIEW_MOUNT_OPTIONS_MAX
#define MOUNT_OPTIONS_TEXT_MAX          512 /* of a message or a list of options */
#define MOUNT_OPTIONS_TIMEOUT_MS_MAX    (12u * 3600 * 1000)
#define MOUNT_OPTIONS_CACHE_TIME_MS_MAX (3600u * 1000)

#define NODE_MOUNT_OWNER_ANY UINT32_MAX /* Files show the owners that they have. */

/* Whether a mount reloads by itself: never, after each commit, or once the new files are local. */
enum node_mount_follow { NODE_MOUNT_FOLLOW_OFF, NODE_MOUNT_FOLLOW_ON, NODE_MOUNT_FOLLOW_WARM };

struct node_mount_options {
    /* Each of these has a row in the table. */
    bool read_only;
    bool manual;       /* Only an explicit commit publishes. Otherwise the timer and the unmount do too. */
    bool shared;       /* It has close-to-open consistency with the volume's other shared mounts. */
    bool scratch;      /* It takes writes, which stay on this node and end with the mount. */
    bool preloads;     /* The open of a large file waits until the file is local. */
    bool verifies;     /* Every read is checked against the file's hash. */
    bool group_writes; /* The group has the permissions of the owner (calls/attributes.c). */
    bool temporary;    /* It ends with the last program that uses it (life/temporary.h). */
    bool all_users;    /* All users may enter it, and files keep their owners even if the node is not root. */
    bool is_private;   /* Only the user who has asked for it may enter it (calls/attributes.c). */
    bool supervised;   /* Its maker mounts it again after a stop, so no node does (cli/fstab/supervisor.h). */
    enum node_mount_follow follow;
    uint32_t cache_time_ms;   /* how long a shared mount may show outdated names and attributes */
    uint32_t read_timeout_ms; /* how long a read waits without progress; 0: the default */
    uint32_t uid, gid;        /* that all files show, or NODE_MOUNT_OWNER_ANY */

    /* The version is part of the volume's name, but it restricts the options. */
    struct replica_view_version version;

    /* Only the node uses these, which it takes from the view or from the caller. */
    struct replica_path sub; /* canonical; borrowed */
    bool no_links;           /* The volume has version 1. */
    bool allows_idmap;       /* It matters only until INIT, so it is not stored. */
    uint32_t user;           /* who has asked for the mount */
    int fd;                  /* of a mount that another process has made; -1: the node mounts it */
};

extern const struct node_mount_options MOUNT_OPTIONS_DEFAULT;

/* The table */

enum mount_option_kind {
    MOUNT_OPTION_SWITCH,   /* off or on */
    MOUNT_OPTION_LEVEL,    /* a switch with further settings, which its word names after "=" */
    MOUNT_OPTION_CHOICE,   /* one of its names */
    MOUNT_OPTION_DURATION, /* in milliseconds; a bare number in a text counts seconds */
    MOUNT_OPTION_OWNER,    /* the id of a user or a group */
};

enum mount_option_trait {
    MOUNT_OPTION_IS_WORD = 1 << 0,  /* `run -v` and --mount accept :NAME. */
    MOUNT_OPTION_IS_FLAG = 1 << 1,  /* `remora mount` has its own flag --NAME. */
    MOUNT_OPTION_IS_SHOWN = 1 << 2, /* `remora mounts` adds its word to the mode. */
    MOUNT_OPTION_BINDS = 1 << 3,    /* Only a mount with the same value continues uncommitted changes. */
    MOUNT_OPTION_CLAMPS = 1 << 4,   /* The API reduces a larger value to the maximum. */
};

struct mount_option {
    const char *key;       /* in the API and in the stored record */
    const char *name;      /* of the word and the flag, or NULL */
    const char *attribute; /* of a pod's volume, or NULL */
    enum mount_option_kind kind;
    unsigned traits;          /* enum mount_option_trait */
    size_t offset, size;      /* of the field */
    uint32_t min, max;        /* of a value in a text; the API also accepts the default */
    const char *const *names; /* of the values from 0 to max, for a level or a choice */
    const char *usage;        /* what follows the name in a summary of the words, or NULL */
    const char *expected;     /* describes a value in an error; NULL for a switch */
    const char *ability;      /* a key that is true in the answer of mount.list, or NULL */
};

/* It ends with a row without a key. */
extern const struct mount_option MOUNT_OPTIONS[];

#define MOUNT_OPTIONS_EACH(option)                                                                           \
    for (const struct mount_option *option = MOUNT_OPTIONS; option->key != NULL; option++)

/* One option */

uint32_t mount_options_get(const struct node_mount_options *options, const struct mount_option *option);
void mount_options_set(struct node_mount_options *options, const struct mount_option *option, uint32_t value);
bool mount_options_is_default(const struct node_mount_options *options, const struct mount_option *option);

/* Whether the option's name alone turns it on. */
bool mount_options_is_switch(const struct mount_option *option);
/* Sets an option from what a user has written after its name, or NULL. Returns false if that is invalid. */
bool mount_options_parse(struct node_mount_options *options, const struct mount_option *option,
                         const char *text);
/* Sets a level or a choice from one of its names. Returns false if it has no such name. */
bool mount_options_choose(struct node_mount_options *options, const struct mount_option *option,
                          const char *name);
/* Writes the word that sets the option to its value, which is not the default. Returns ret_word. */
const char *mount_options_format(const struct node_mount_options *options, const struct mount_option *option,
                                 char ret_word[MOUNT_OPTIONS_TEXT_MAX]);

/* All options */

/* Checks that the options suit each other and what is mounted, and sets those that this implies. has_origin:
 * the volume shows a bucket or a repository. Errors: INVALID, with a message. */
int mount_options_check(struct node_mount_options *options, bool has_origin,
                        char ret_message[MOUNT_OPTIONS_TEXT_MAX]);
/* Two of those rules, for callers that need them alone. */
int mount_options_check_follow(const struct replica_view_version *version,
                               char ret_message[MOUNT_OPTIONS_TEXT_MAX]);
int mount_options_check_preload(const struct node_mount_options *options,
                                char ret_message[MOUNT_OPTIONS_TEXT_MAX]);

/* Whether the mount's changes can reach the volume, so that it needs the permission to write. */
static inline bool mount_options_publishes(const struct node_mount_options *options)
{
    return !options->read_only && !options->scratch;
}

/* The given read timeout, or else the default of such a mount. */
uint32_t mount_options_timeout_ms(const struct node_mount_options *options);

/* Whether all options that have these traits (0: all options) have the same effect in both. */
bool mount_options_agree(const struct node_mount_options *a, const struct node_mount_options *b,
                         unsigned traits);

/* Writes the stored record, and returns its size. For each option that does not have its default, the record
 * has the key, a NUL, and the value in four bytes, most significant first. A NUL ends the record. */
size_t mount_options_encode(const struct node_mount_options *options,
                            uint8_t ret_record[MOUNT_OPTIONS_RECORD_MAX]);
/* Sets the options that a record names, and skips those of a later release. Errors: CORRUPT. */
int mount_options_decode(struct node_mount_options *options, const uint8_t *record, size_t n);
/* Whether mount_options_decode would accept the record of these options. */
bool mount_options_are_storable(const struct node_mount_options *options);

#endif
