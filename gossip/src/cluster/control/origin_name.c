#include "gossip/origin_name.h"

#include "gossip/origin.h"
#include "replica/path.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define LABEL_MAX 40 /* bytes that come from the URL's last component */
#define DIGITS_N  8
#define SPECIAL   "*?[\\" /* in a pattern of gitignore(5) that begins with a slash */

/* Writes the name without its digits, and returns its length. */
static size_t write_stem(const char *url, size_t n, char ret_stem[GOSSIP_VOLUME_NAME_MAX + 1])
{
    size_t start = n;
    int label_n = 0;

    while (start > 0 && url[start - 1] != '/')
        start--;

    const char *label = url + start;
    while (label_n < LABEL_MAX && (label[label_n] == '.' || gossip_volume_name_valid(label + label_n, 1)))
        label_n++;

    const int scheme_n = (int)strcspn(url, ":");
    return (size_t)snprintf(ret_stem, GOSSIP_VOLUME_NAME_MAX + 1, "%.*s-%.*s-", scheme_n, url, label_n,
                            label);
}

void gossip_origin_name_generate(const char *url, size_t n, const struct replica_id *random,
                                 char ret_name[GOSSIP_VOLUME_NAME_MAX + 1])
{
    const size_t stem_n = write_stem(url, n, ret_name);
    char digits[2 * REPLICA_ID_SIZE + 1];

    replica_id_format(random, digits);
    memcpy(ret_name + stem_n, digits, DIGITS_N);
    ret_name[stem_n + DIGITS_N] = '\0';
}

/* Single objects */

void gossip_origin_name_select(struct gossip_origin *origin)
{
    char *slash = strrchr(origin->url, '/');
    size_t n = 0;

    assert(gossip_origin_is_valid(origin));
    assert(1 + 2 * strlen(slash + 1) <= GOSSIP_ORIGIN_INCLUDE_MAX); /* A component has at most 255 bytes. */

    for (const char *at = slash; *at != '\0'; at++) {
        if (strchr(SPECIAL, *at) != NULL)
            origin->include[n++] = '\\';
        origin->include[n++] = *at;
    }
    origin->include[n] = '\0';
    *slash = '\0';
}

bool gossip_origin_name_selected(const struct gossip_origin *origin,
                                 char ret_name[GOSSIP_ORIGIN_INCLUDE_MAX + 1])
{
    size_t n = 0;

    if (origin->include[0] != '/')
        return false;

    for (const char *at = origin->include + 1; *at != '\0'; at++) {
        if (*at == '\\')
            at++;
        else if (strchr(SPECIAL, *at) != NULL)
            return false;
        if (*at == '\0' || *at == '/' || *at == '\n')
            return false;
        ret_name[n++] = *at;
    }
    ret_name[n] = '\0';
    return n > 0 && replica_path_is_canonical(ret_name, n);
}

/* Implicit volumes */

static bool is_generated_for(const char *name, const char *url)
{
    char stem[GOSSIP_VOLUME_NAME_MAX + 1];

    const size_t stem_n = write_stem(url, strlen(url), stem);
    if (strncmp(name, stem, stem_n) != 0)
        return false;

    const char *digits = name + stem_n;
    return strlen(digits) == DIGITS_N && strspn(digits, "0123456789abcdef") == DIGITS_N;
}

/* False: the volume is not the implicit one of an object. */
static bool write_object(const struct gossip_volume *volume, char ret_url[GOSSIP_ORIGIN_SUBJECT_MAX + 1])
{
    char name[GOSSIP_ORIGIN_INCLUDE_MAX + 1];

    if (!gossip_origin_name_selected(&volume->origin, name))
        return false;

    snprintf(ret_url, GOSSIP_ORIGIN_SUBJECT_MAX + 1, "%s/%.255s", volume->origin.url, name);
    return is_generated_for(volume->name, ret_url);
}

bool gossip_origin_name_is_implicit(const struct gossip_volume *volume)
{
    char object[GOSSIP_ORIGIN_SUBJECT_MAX + 1];

    if (!gossip_origin_is(volume))
        return false;
    if (volume->origin.include[0] != '\0')
        return write_object(volume, object);
    return is_generated_for(volume->name, volume->origin.url);
}

void gossip_origin_name_subject(const struct gossip_volume *volume,
                                char ret_url[GOSSIP_ORIGIN_SUBJECT_MAX + 1])
{
    if (!write_object(volume, ret_url))
        memcpy(ret_url, volume->origin.url, sizeof volume->origin.url);
}
