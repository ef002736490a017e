#include "gossip/pool.h"

#include "replica/pin_path.h"
#include "replica/tag.h"

#include <assert.h>
#include <string.h>

#define NAME_LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_."

_Static_assert(sizeof REPLICA_TAG_POINTERS + GOSSIP_POOL_PINS_BYTES_MAX <= REPLICA_PATH_MAX,
               "every pin has a path in the map");

static struct replica_path as_path(const char *text)
{
    return (struct replica_path){text, strlen(text)};
}

/* Names */

bool gossip_pool_name_is_valid(const char *text, size_t n)
{
    if (n == 0 || n > GOSSIP_POOL_NAME_MAX)
        return false;

    for (size_t i = 0; i < n; i++)
        if (text[i] == '\0' || strchr(NAME_LETTERS, text[i]) == NULL)
            return false;
    return true;
}

bool gossip_pool_is_among(const char *pool, const char *pools)
{
    const size_t n = strlen(pool);

    assert(n > 0);

    for (const char *item = pools;; item++) {
        if (strncmp(item, pool, n) == 0 && (item[n] == ',' || item[n] == '\0'))
            return true;

        item = strchr(item, ',');
        if (item == NULL)
            return false;
    }
}

/* One pin */

static bool is_valid(const struct gossip_pool_pin *pin)
{
    const struct replica_path path = as_path(pin->path);

    if (!gossip_pool_name_is_valid(pin->pool, strlen(pin->pool)))
        return false;
    if (pin->tag[0] != '\0' && !replica_tag_name_is_valid(as_path(pin->tag)))
        return false;
    return replica_path_is_canonical(path.text, path.size) && !replica_tag_has_reserved_name(path);
}

bool gossip_pool_pin_is_within(const struct gossip_pool_pin *pin, const struct gossip_pool_pin *outer)
{
    if (strcmp(pin->pool, outer->pool) != 0 || strcmp(pin->tag, outer->tag) != 0)
        return false;
    return strcmp(pin->path, outer->path) == 0 ||
           replica_path_is_below(as_path(pin->path), as_path(outer->path));
}

struct replica_path gossip_pool_pin_path(const struct gossip_pool_pin *pin, char *ret_text)
{
    struct replica_view_version version = {.kind = REPLICA_VIEW_LATEST};
    struct replica_path whole;

    assert(is_valid(pin));

    if (pin->tag[0] != '\0') {
        version.kind = REPLICA_VIEW_TAG;
        memcpy(version.text, pin->tag, strlen(pin->tag));
    }

    const int rv = replica_pin_path_join(&version, as_path(pin->path), ret_text, &whole);
    assert(rv == 0);
    return whole;
}

/* Sets of pins */

static const char *take_text(const struct gossip_pool_pins *pins, size_t *cursor)
{
    const char *text = pins->texts + *cursor;

    assert(*cursor < pins->size);

    *cursor += strlen(text) + 1;
    return text;
}

static void append_text(struct gossip_pool_pins *pins, const char *text)
{
    const size_t size = strlen(text) + 1;

    assert(size <= sizeof pins->texts - pins->size);

    memcpy(pins->texts + pins->size, text, size);
    pins->size += size;
}

bool gossip_pool_pins_next(const struct gossip_pool_pins *pins, size_t *cursor,
                           struct gossip_pool_pin *ret_pin)
{
    if (*cursor == pins->size)
        return false;

    ret_pin->pool = take_text(pins, cursor);
    ret_pin->tag = take_text(pins, cursor);
    ret_pin->path = take_text(pins, cursor);
    return true;
}

bool gossip_pool_pins_has(const struct gossip_pool_pins *pins, const struct gossip_pool_pin *pin)
{
    struct gossip_pool_pin other;

    for (size_t cursor = 0; gossip_pool_pins_next(pins, &cursor, &other);)
        if (gossip_pool_pin_is_within(pin, &other) && strcmp(pin->path, other.path) == 0)
            return true;
    return false;
}

size_t gossip_pool_pins_count(const struct gossip_pool_pins *pins)
{
    struct gossip_pool_pin pin;
    size_t n = 0;

    for (size_t cursor = 0; gossip_pool_pins_next(pins, &cursor, &pin);)
        n++;
    return n;
}

int gossip_pool_pins_add(struct gossip_pool_pins *pins, const struct gossip_pool_pin *pin)
{
    const size_t size = strlen(pin->pool) + 1 + strlen(pin->tag) + 1 + strlen(pin->path) + 1;

    if (!is_valid(pin))
        return REPLICA_E_INVALID;
    if (gossip_pool_pins_has(pins, pin))
        return 0;
    if (gossip_pool_pins_count(pins) == GOSSIP_POOL_PINS_MAX || size > sizeof pins->texts - pins->size)
        return REPLICA_E_NOSPACE;

    append_text(pins, pin->pool);
    append_text(pins, pin->tag);
    append_text(pins, pin->path);
    return 0;
}

static bool is_removed_by(const struct gossip_pool_pin *pin, const struct gossip_pool_pin *removal)
{
    if (removal->tag[0] == '\0' && removal->path[0] == '\0')
        return strcmp(pin->pool, removal->pool) == 0;
    return gossip_pool_pin_is_within(pin, removal);
}

/* Leaves out of `pins` what the removal matches. Returns whether it matches anything in `before`. */
static bool remove_matches(struct gossip_pool_pins *pins, const struct gossip_pool_pin *removal,
                           const struct gossip_pool_pins *before)
{
    struct gossip_pool_pins left = {0};
    struct gossip_pool_pin pin;

    for (size_t cursor = 0; gossip_pool_pins_next(pins, &cursor, &pin);)
        if (!is_removed_by(&pin, removal))
            (void)gossip_pool_pins_add(&left, &pin);
    *pins = left;

    /* An earlier removal of the same change may have taken these pins, which is no mistake. */
    for (size_t cursor = 0; gossip_pool_pins_next(before, &cursor, &pin);)
        if (is_removed_by(&pin, removal))
            return true;
    return false;
}

int gossip_pool_change_apply(const struct gossip_pool_change *change, struct gossip_pool_pins *pins)
{
    struct gossip_pool_pins changed = *pins;
    struct gossip_pool_pin pin;

    for (size_t cursor = 0; gossip_pool_pins_next(&change->pins, &cursor, &pin);) {
        if (change->removes && !remove_matches(&changed, &pin, pins))
            return REPLICA_E_NOTFOUND;
        if (!change->removes && gossip_pool_pins_add(&changed, &pin) != 0)
            return REPLICA_E_NOSPACE;
    }

    *pins = changed;
    return 0;
}

/* The codec */

/* The bytes are untrusted until they have proved to be whole pins that the same additions would give. */
static bool is_well_formed(const struct gossip_pool_pins *pins)
{
    struct gossip_pool_pins rebuilt = {0};
    struct gossip_pool_pin pin;
    size_t texts_n = 0;

    for (size_t i = 0; i < pins->size; i++)
        if (pins->texts[i] == '\0')
            texts_n++;
    if (texts_n % 3 != 0 || (pins->size > 0 && pins->texts[pins->size - 1] != '\0'))
        return false;

    for (size_t cursor = 0; gossip_pool_pins_next(pins, &cursor, &pin);)
        if (gossip_pool_pins_add(&rebuilt, &pin) != 0)
            return false;
    return rebuilt.size == pins->size;
}

void gossip_pool_pins_code(struct replica_codec *c, struct gossip_pool_pins *pins)
{
    replica_codec_bin_copy(c, pins->texts, &pins->size, sizeof pins->texts);

    if (replica_codec_is_decoding(c) && !replica_codec_require(c, is_well_formed(pins)))
        pins->size = 0;
}
