/* ini: the syntax of AWS's config and credentials files, as editors on any system save them. No I/O; any thread.
 *
 *     [profile lab]        a section
 *     region = eu-west-1   a key and its value; ":" works as well as "="
 *     s3 =                 a key without a value is the parent of the lines that are indented further
 *       addressing_style = path
 *     credential_process = vault
 *       --role lab         a line that is indented further continues the value, after a space
 *
 * Unlike in botocore, an indented line that looks like a key or a header is one, because pasted text is often indented
 * unevenly. Every section inherits from [DEFAULT].
 * Keys are case-insensitive. Quotes around a value and a comment after it are removed. */
#ifndef S3_INI_H
#define S3_INI_H

#include <stddef.h>

struct s3_ini_entry {
    const char *type;    /* the header's first word if it is "profile" or "services", or "" */
    const char *section; /* the rest of the header */
    const char *parent;  /* "" if there is none */
    const char *key;     /* "" in the entry that stands for the header itself */
    const char *value;
};

struct s3_ini {
    struct s3_ini_entry *entries;
    size_t entries_n;
};

struct s3_ini_problem {
    unsigned line;      /* 0: the whole file */
    const char *reason; /* static, to follow "line 3" or the file's name. It never quotes the file */
};

/* text has n bytes and a NUL. It is changed in place, and the entries point into it. Errors: INVALID, NOMEM. */
int s3_ini_parse(char *text, size_t n, struct s3_ini *ret_ini, struct s3_ini_problem *ret_problem);
void s3_ini_close(struct s3_ini *ini);

/* The last value of that key (borrowed); NULL if there is none. The key "" finds the section itself. */
const char *s3_ini_find(const struct s3_ini *ini, const char *type, const char *section, const char *parent,
                        const char *key);

#endif
