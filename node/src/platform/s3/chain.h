/* chain: chooses where credentials come from, in the order of AWS's SDK for Python. The first source that is
 * configured is the only one: if it fails, no other identity is tried. It makes no connection. Any thread. */
#ifndef S3_CHAIN_H
#define S3_CHAIN_H

#include "platform/s3/profile.h"
#include "platform/s3/settings.h"

enum s3_source_kind {
    S3_SOURCE_NONE,
    S3_SOURCE_ENVIRONMENT,
    S3_SOURCE_WEB_IDENTITY,
    S3_SOURCE_PROFILE,
    S3_SOURCE_PROCESS,
    S3_SOURCE_CONTAINER,
    S3_SOURCE_INSTANCE,
};

/* What may be shown of a source. */
struct s3_origin {
    enum s3_source_kind kind;
    char text[512]; /* "profile lab in /home/ann/.aws/credentials" */
};

/* Strings are borrowed from the profile or the environment, and are NULL where they do not apply. */
struct s3_source {
    struct s3_origin origin;
    const char *key_id, *secret, *token; /* ENVIRONMENT, PROFILE; token also CONTAINER */
    const char *command;                 /* PROCESS */
    const char *role, *session;          /* WEB_IDENTITY */
    const char *token_file;              /* WEB_IDENTITY, CONTAINER */
    char url[S3_ENDPOINT_MAX + 1];       /* WEB_IDENTITY, CONTAINER, INSTANCE */
    unsigned timeout_s;                  /* INSTANCE */
};

#define S3_CHAIN_ADVICE "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE"

/* The settings select the endpoint of STS. Causes: NO_CREDENTIALS, INVALID, LOCAL. */
int s3_chain_choose(const struct s3_profile *profile, const struct s3_settings *settings,
                    struct s3_source *source, struct s3_error *ret_error);
/* "environment", "web_identity" and so on, for JSON. */
const char *s3_chain_name(enum s3_source_kind kind);

#endif
