/* type: the table of the services and file systems that Remora reads in place or imports from.
 *
 *   type.c    the table
 *   client.h  the settings, credentials and connections for one URL
 *   read.h    a range of one version of an object, and what a failure means for its reader
 *
 * A new type is a struct origin_type in files of its own, a row in type.c, and a row in the registry's table
 * of kinds (gossip/origin.h). Types report every failure as a struct s3_error, whose causes suit all stores.
 * Keys, versions and responses are untrusted. */
#ifndef ORIGIN_TYPE_H
#define ORIGIN_TYPE_H

#include "gossip/origin_record.h"
#include "platform/download/download.h"
#include "platform/s3/error.h"
#include "replica/origin_plan.h"

struct origin_client;
struct origin_read;

/* One listing. The caller sets the first group of fields, which are borrowed. */
struct origin_listing {
    /* Its loop is the client's, and download_step runs it. The listing ends when may_wait refuses. */
    struct downloader *downloader;
    /* The keys below this path are wanted, or else the object of that name. Others may be added too. */
    const char *scope;
    bool wants_object; /* The scope is one name, and the keys below it do not matter. */
    bool wants_top;    /* Only the first component of each key matters, so directories may replace keys. */
    /* A result other than 0 ends the listing, and is returned. These two may run on another thread, but not
     * at the same time as may_wait. */
    int (*add)(void *context, const struct replica_origin_key *key);
    /* The reason is static text that can follow the key. */
    void (*skip)(void *context, const char *key, const char *reason);
    void *context;

    uint64_t medium; /* as in the volume's last listing (replica/origin.h); `list` may replace it */

    char revision[REPLICA_ORIGIN_REVISION_MAX + 1]; /* set by `pin` */
    bool is_public; /* `pin` or `list` sets it if the files are known to need no credentials. */
    struct s3_error error;
};

struct origin_type {
    /* NONE: the row only translates or refuses another spelling, and needs only `prefix` and `parse`. */
    enum gossip_origin_kind kind;
    const char *prefix; /* with which users begin such a URL */
    const char *form;   /* of such a URL, for messages; NULL: messages leave it out */
    bool has_profiles;

    /* For messages. They may be NULL if the type has no endpoint, or no credentials. */
    const char *default_endpoint, *endpoint_variable;
    const char *credential_variable; /* A message that names it advises to change the environment. */

    /* Of the structs that begin with a struct origin_client, and that origin_read.state points to. */
    size_t client_size, read_size;

    /* Appends the canonical form of a URL's root, such as its bucket, and moves *text, which follows the
     * prefix, to the rest: "" or "/PATH". Returns NULL, or a static message. Any thread. */
    const char *(*parse)(const char **text, struct replica_buffer *out);

    /* Optional, for a type that only some machines reach: whether this node is set up to read the URL. It
     * then prefers itself as a voter of a new volume. It does not block. */
    bool (*is_near)(const char *url);

    /* Reads variables and files, and makes no connection. Any thread that may block. */
    int (*load)(struct origin_client *client, struct s3_error *ret_error);

    /* The others are for the thread of client->loop, and `close` also for a client that has not started. */
    int (*start)(struct origin_client *client, const struct http_options *options,
                 struct s3_error *ret_error);
    void (*close)(struct origin_client *client);

    /* These block. They return 0, CANCELLED, a result of `add`, or a code with a message in listing->error.
     * `pin` finds the revision that `list` then shows; only a kind with revisions has it. */
    int (*pin)(struct origin_client *client, struct origin_listing *listing);
    int (*list)(struct origin_client *client, struct origin_listing *listing);

    /* These do not block, and lead to one call of origin_read_end. Only a kind with links has `resolve`. */
    void (*read)(struct origin_read *read);
    void (*resolve)(struct origin_read *read);
    /* Makes that call come soon. It may have come already. */
    void (*cancel)(struct origin_read *read);
};

/* The type whose prefix begins the text, or NULL. */
const struct origin_type *origin_type_of(const char *text);
/* The type of a registry's record, or NULL. */
const struct origin_type *origin_type_of_kind(enum gossip_origin_kind kind);

#define ORIGIN_TYPE_FORMS_TEXT 512
/* Lists the forms of all types, with commas between them. */
void origin_type_forms(char ret_text[ORIGIN_TYPE_FORMS_TEXT]);

#endif
