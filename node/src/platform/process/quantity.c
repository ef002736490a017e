#include "platform/process/quantity.h"

#include "replica/error.h"

#include <ctype.h>
#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define DIGITS          "0123456789"
#define DURATION_MS_MAX (3652500 * NODE_DAY_MS) /* A double holds every whole number up to this. */

static const char *skip_blanks(const char *text)
{
    return text + strspn(text, " \t");
}

/* Reads ".25" at *text, if that is there, and moves *text past it. */
static double read_fraction(const char **text)
{
    const size_t digits = **text == '.' ? strspn(*text + 1, DIGITS) : 0;
    double fraction = 0;
    for (size_t i = digits; i > 0; i--)
        fraction = (fraction + ((*text)[i] - '0')) / 10;
    *text += digits > 0 ? 1 + digits : 0;
    return fraction;
}

int node_quantity_parse_size(const char *text, uint64_t *ret_bytes)
{
    static const char UNITS[] = "KMGTP";
    const char *const point = text + strspn(text, DIGITS), *at = point, *unit;
    const double fraction = read_fraction(&at);
    const bool has_fraction = at != point;
    unsigned long long whole;
    unsigned shift = 0;
    errno = 0;
    whole = point == text ? 0 : strtoull(text, NULL, 10);
    if (at == text || errno != 0)
        return REPLICA_E_INVALID;
    at = skip_blanks(at);
    unit = *at == '\0' ? NULL : strchr(UNITS, toupper((unsigned char)*at));
    if (unit != NULL) {
        shift = 10u * (unsigned)(unit - UNITS + 1);
        at += toupper((unsigned char)at[1]) == 'I' ? 2 : 1;
    }
    at += toupper((unsigned char)*at) == 'B';
    /* Without a unit, "1.000" may mean a thousand. A long fraction may round up to 1. */
    if (*at != '\0' || (has_fraction && unit == NULL) || whole > (UINT64_MAX >> shift) - (fraction >= 1))
        return REPLICA_E_INVALID;
    *ret_bytes = ((uint64_t)whole << shift) + (uint64_t)(fraction * (double)(UINT64_C(1) << shift));
    return 0;
}

/* Milliseconds in the unit of time with that name; 0 if there is none. */
static uint64_t find_time_unit(const char *name, size_t n)
{
    static const struct {
        const char *names[5];
        uint64_t ms;
    } UNITS[] = {
        {{"ms"}, 1},
        {{"s", "sec", "secs", "second", "seconds"}, NODE_SECOND_MS},
        {{"m", "min", "mins", "minute", "minutes"}, 60 * NODE_SECOND_MS},
        {{"h", "hr", "hrs", "hour", "hours"}, 3600 * NODE_SECOND_MS},
        {{"d", "day", "days"}, NODE_DAY_MS},
        {{"w", "week", "weeks"}, 7 * NODE_DAY_MS},
    };
    if (n == 1 && name[0] == 'M') /* In systemd this is a month. */
        return 0;
    for (size_t i = 0; i < sizeof UNITS / sizeof UNITS[0]; i++)
        for (size_t j = 0; j < sizeof UNITS[i].names / sizeof UNITS[i].names[0]; j++)
            if (UNITS[i].names[j] != NULL && strlen(UNITS[i].names[j]) == n &&
                strncasecmp(UNITS[i].names[j], name, n) == 0)
                return UNITS[i].ms;
    return 0;
}

int node_quantity_parse_duration(const char *text, uint64_t unit_ms, uint64_t *ret_ms)
{
    const char *at = text;
    double total_ms = 0;
    do {
        const bool is_first = at == text;
        char *end;
        const double number = strtod(at, &end);
        size_t n = 0;
        uint64_t ms;
        if (end == at ||
            (!isdigit((unsigned char)*at) && *at != '.')) /* strtod also takes signs and "inf". */
            return REPLICA_E_INVALID;
        at = skip_blanks(end);
        while (isalpha((unsigned char)at[n]))
            n++;
        ms = is_first && *at == '\0' ? unit_ms : find_time_unit(at, n);
        total_ms += number * (double)ms;
        if (ms == 0 || total_ms > (double)DURATION_MS_MAX)
            return REPLICA_E_INVALID;
        at = skip_blanks(at + n);
    } while (*at != '\0');
    *ret_ms = (uint64_t)(total_ms + 0.5);
    return 0;
}
