#include "platform/config/glob.h"

#include "replica/path.h"

#include <stdio.h>
#include <string.h>

#define DIGITS "0123456789"
#define LOWER  "abcdefghijklmnopqrstuvwxyz"
#define UPPER  "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define PUNCT  "!\"#$%&'()*+,-./:;<=>?@[\\]^_`{|}~"

/* The classes of POSIX, for ASCII whatever the locale. "cntrl" is the only one that has no list. */
static const struct class
{
    const char *name, *members;
} CLASSES[] = {
    {"alnum", DIGITS LOWER UPPER},
    {"alpha", LOWER UPPER},
    {"blank", " \t"},
    {"digit", DIGITS},
    {"graph", DIGITS LOWER UPPER PUNCT},
    {"lower", LOWER},
    {"print", " " DIGITS LOWER UPPER PUNCT},
    {"punct", PUNCT},
    {"space", " \t\n\r"}, /* as git has it: without \v and \f */
    {"upper", UPPER},
    {"xdigit", DIGITS "abcdefABCDEF"},
};

enum answer { NO, YES, MALFORMED };

static enum answer is_in_class(const char *name, size_t n, char c)
{
    if (n == 5 && memcmp(name, "cntrl", n) == 0)
        return (unsigned char)c < ' ' || c == 0x7f ? YES : NO;
    for (size_t i = 0; i < sizeof CLASSES / sizeof CLASSES[0]; i++)
        if (strlen(CLASSES[i].name) == n && memcmp(CLASSES[i].name, name, n) == 0)
            return strchr(CLASSES[i].members, c) != NULL ? YES : NO;
    return MALFORMED;
}

/* One member of a set, with *at at its first character, which is left behind it: a character, the end of a
 * range that began with `before` (0: none), or a class. *ret_before: what may begin a range. */
static enum answer match_member(const char **at, unsigned char c, unsigned char before,
                                unsigned char *ret_before)
{
    const char *p = *at;
    bool range = *p == '-' && before != 0 && p[1] != '\0' && p[1] != ']';
    *ret_before = 0;
    if (!range && p[0] == '[' && p[1] == ':') {
        const char *name = p + 2, *end = strchr(name, ']');
        if (end == NULL)
            return MALFORMED;
        if (end > name && end[-1] == ':') {
            *at = end + 1;
            return is_in_class(name, (size_t)(end - 1 - name), (char)c);
        }
    }
    p += range;
    if (*p == '\\')
        p++;
    if (*p == '\0')
        return MALFORMED;
    *at = p + 1;
    if (range)
        return c >= before && c <= (unsigned char)*p ? YES : NO;
    *ret_before = (unsigned char)*p;
    return c == (unsigned char)*p ? YES : NO;
}

/* *at is behind the "[", and left behind the "]". */
static bool match_set(const char **at, char c)
{
    bool negated = **at == '!' || **at == '^', found = false;
    unsigned char before = 0;
    *at += negated;
    do { /* a "]" in the first place is a member */
        enum answer answer = match_member(at, (unsigned char)c, before, &before);
        if (answer == MALFORMED)
            return false;
        found = found || answer == YES;
    } while (**at != ']');
    ++*at;
    return found != negated && c != '/';
}

/* What stands for one character, with *at at its beginning, which is left behind it if it matches. */
static bool match_one(const char **at, char c)
{
    const char *p = *at;
    bool matches;
    switch (*p++) {
    case '?':
        matches = c != '/';
        break;
    case '[':
        matches = match_set(&p, c);
        break;
    case '\\':
        matches = *p != '\0' && *p == c;
        p++;
        break;
    default:
        matches = p[-1] == c;
    }
    if (matches)
        *at = p;
    return matches;
}

/* Where to go on when what follows an asterisk did not match: the asterisk takes more. Only the last one of
 * each kind needs that: whatever an earlier one could take more, the last one can take as well. */
struct matcher {
    const char *pattern; /* where it begins */
    const char *p, *t;   /* in the pattern, in the path */
    struct {
        const char *p, *t; /* p NULL: there was none */
    } star, parts;         /* "*"; "**" */
};

/* The next part of the path. False: there is none. */
static bool take_a_part(struct matcher *m)
{
    const char *slash = strchr(m->parts.t, '/');
    if (slash == NULL)
        return false;
    m->star.p = NULL;
    m->p = m->parts.p;
    m->t = m->parts.t = slash + 1;
    return true;
}

/* At an asterisk. *ret_result is set, and true returned, if that decides it. */
static bool begin_asterisk(struct matcher *m, bool *ret_result)
{
    const char *end = m->p + strspn(m->p, "*");
    bool whole = end - m->p > 1 && (m->p == m->pattern || m->p[-1] == '/');
    bool escaped = end[0] == '\\' && end[1] == '/'; /* git: "**" and "\/" are at least one part */
    if (!whole || (end[0] != '\0' && end[0] != '/' && !escaped)) {
        m->p = m->star.p = end;
        m->star.t = m->t;
        return false;
    }
    if (end[0] == '\0') {
        *ret_result = true;
        return true;
    }
    m->p = m->parts.p = end + 1 + escaped;
    m->parts.t = m->t;
    m->star.p = NULL;
    *ret_result = false;
    return escaped && !take_a_part(m);
}

static bool take_more(struct matcher *m)
{
    if (m->star.p != NULL && *m->star.t != '\0' && *m->star.t != '/') {
        m->p = m->star.p;
        m->t = ++m->star.t;
        return true;
    }
    return m->parts.p != NULL && take_a_part(m);
}

bool node_glob(const char *pattern, const char *path)
{
    struct matcher m = {.pattern = pattern, .p = pattern, .t = path};
    bool result;
    for (;;) {
        if (*m.p == '*') {
            if (begin_asterisk(&m, &result))
                return result;
        } else if (*m.p == '\0' && *m.t == '\0') {
            return true;
        } else if (*m.p != '\0' && *m.t != '\0' && match_one(&m.p, *m.t)) {
            m.t++;
        } else if (!take_more(&m)) {
            return false;
        }
    }
}

bool node_glob_parse_rule(const char *pattern, struct node_glob_rule *ret_rule)
{
    struct node_glob_rule added = {.negative = pattern[0] == '!'};
    size_t n;
    pattern += added.negative;
    n = strlen(pattern);
    added.directory = n > 0 && pattern[n - 1] == '/';
    n -= added.directory;
    added.anywhere = memchr(pattern, '/', n) == NULL;
    if (n > 0 && pattern[0] == '/')
        pattern++, n--;
    if ((added.text = strndup(pattern, n)) == NULL)
        return false;
    added.literal = strcspn(added.text, "*?[\\");
    *ret_rule = added;
    return true;
}

/* As git does it: what follows the literal beginning is a pattern of its own, so that the "**" of "a**" + "/b"
 * stands for whole parts, too. */
static bool matches_rule(const struct node_glob_rule *pattern, const char *path, bool directory)
{
    const char *slash = strrchr(path, '/');
    if (pattern->directory && !directory)
        return false;
    if (pattern->anywhere)
        return node_glob(pattern->text, slash != NULL ? slash + 1 : path);
    return strncmp(pattern->text, path, pattern->literal) == 0 &&
           node_glob(pattern->text + pattern->literal, path + pattern->literal);
}

const struct node_glob_rule *node_glob_find_rule(const struct node_glob_rule *rules, size_t n,
                                                 const char *path, bool directory)
{
    while (n-- > 0)
        if (matches_rule(&rules[n], path, directory))
            return &rules[n];
    return NULL;
}

bool node_glob_includes(const struct node_glob_rule *rules, size_t n, const char *path, bool directory)
{
    char rest[REPLICA_PATH_MAX + 1], *slash;
    const struct node_glob_rule *rule;
    if (n == 0)
        return true;
    snprintf(rest, sizeof rest, "%s", path);
    while ((rule = node_glob_find_rule(rules, n, rest, directory)) == NULL || rule->negative) {
        if ((slash = strrchr(rest, '/')) == NULL)
            return false;
        *slash = '\0';
        directory = true;
    }
    return true;
}
