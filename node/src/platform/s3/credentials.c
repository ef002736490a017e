#include "platform/s3/credentials.h"

#include "platform/s3/timestamp.h"
#include "platform/s3/xml.h"
#include "replica/error.h"

#include <ctype.h>
#include <jansson.h>

#define STS_PATH "AssumeRoleWithWebIdentityResponse/AssumeRoleWithWebIdentityResult/Credentials/"

void s3_credentials_wipe(struct s3_credentials *credentials)
{
    explicit_bzero(credentials, sizeof *credentials);
}

/* text may be NULL. */
static int copy_value(char *field, size_t size, const char *text)
{
    size_t n;
    text = text != NULL ? text + strspn(text, " \t\r\n") : "";
    for (n = strlen(text); n > 0 && isspace((unsigned char)text[n - 1]);)
        n--;
    if (n >= size)
        return REPLICA_E_MALFORMED;
    for (size_t i = 0; i < n; i++)
        if (iscntrl((unsigned char)text[i]))
            return REPLICA_E_MALFORMED;
    memcpy(field, text, n);
    field[n] = '\0';
    return 0;
}

/* The field names are those of all of AWS's documents. */
static int set_field(struct s3_credentials *credentials, const char *name, const char *text)
{
    int rv = 0;
    if (strcmp(name, "AccessKeyId") == 0)
        return copy_value(credentials->key_id, sizeof credentials->key_id, text);
    if (strcmp(name, "SecretAccessKey") == 0)
        return copy_value(credentials->secret, sizeof credentials->secret, text);
    if (strcmp(name, "SessionToken") == 0 || strcmp(name, "Token") == 0)
        return copy_value(credentials->token, sizeof credentials->token, text);
    if (strcmp(name, "Expiration") == 0)
        rv = s3_timestamp_parse(text, &credentials->expires_ms);
    return rv;
}

static int require_key(struct s3_credentials *credentials, int rv)
{
    if (rv == 0 && credentials->key_id[0] != '\0' && credentials->secret[0] != '\0')
        return 0;
    s3_credentials_wipe(credentials);
    return REPLICA_E_MALFORMED;
}

int s3_credentials_set(struct s3_credentials *credentials, const char *key_id, const char *secret,
                       const char *token)
{
    int rv;
    s3_credentials_wipe(credentials);
    rv = set_field(credentials, "AccessKeyId", key_id);
    if (rv == 0)
        rv = set_field(credentials, "SecretAccessKey", secret);
    return require_key(credentials, rv != 0 ? rv : set_field(credentials, "SessionToken", token));
}

int s3_credentials_parse_json(struct s3_credentials *credentials, const void *data, size_t n)
{
    json_t *document = json_loadb(data, n, 0, NULL), *value;
    const json_t *version = json_object_get(document, "Version");
    int rv = version == NULL || json_integer_value(version) == 1 ? 0 : REPLICA_E_MALFORMED;
    const char *name;
    s3_credentials_wipe(credentials);
    json_object_foreach(document, name, value)
    {
        if (rv == 0 && json_is_string(value))
            rv = set_field(credentials, name, json_string_value(value));
    }
    json_decref(document);
    return require_key(credentials, rv);
}

static int read_sts_element(void *context, const char *path, const char *text)
{
    return strncmp(path, STS_PATH, strlen(STS_PATH)) == 0 ? set_field(context, path + strlen(STS_PATH), text)
                                                          : 0;
}

int s3_credentials_parse_xml(struct s3_credentials *credentials, const void *data, size_t n)
{
    s3_credentials_wipe(credentials);
    return require_key(credentials, s3_xml_parse(data, n, read_sts_element, credentials));
}
