/* Each table is one line, with its first and last key. The type of a deletion is 0:
 *
 *      NUMBER:BYTES['KEY' @ SEQUENCE : TYPE .. 'KEY' @ SEQUENCE : TYPE]
 *
 * Unprintable bytes appear as \xNN, but quotes and backslashes are not escaped. A misread key does no harm, because only absent
 * keys are deleted. */
#include "io/kv/leveldb_split.h"

#include "replica/error.h"

#include <stdlib.h>

#define BEFORE_LAST_KEY " .. '"
#define AFTER_KEY       "' @ "

/* Returns the escaped key whose deletion ends one table, if it also begins the next table, and otherwise NULL. */
static char *find_split(char *table, const char *next)
{
    char *end = strrchr(table, '\'');
    const char *first = strchr(next, '\'');
    if (end == NULL || first == NULL || strstr(end, " : 0]") == NULL)
        return NULL;
    *end = '\0';
    for (char *key = table; (key = strstr(key, BEFORE_LAST_KEY)) != NULL;) {
        key += strlen(BEFORE_LAST_KEY);
        const size_t n = (size_t)(end - key);
        if (strncmp(first + 1, key, n) == 0 && strncmp(first + 1 + n, AFTER_KEY, strlen(AFTER_KEY)) == 0)
            return key;
    }
    return NULL;
}

/* Decodes the key in place, and returns its size. */
static size_t unescape_key(char *key)
{
    size_t n = 0;
    for (const char *at = key; *at != '\0';) {
        const bool is_hex = at[0] == '\\' && at[1] == 'x' && strspn(at + 2, "0123456789abcdef") >= 2;
        const long byte = is_hex ? strtol((char[]){at[2], at[3], '\0'}, NULL, 16) : 0;
        const bool is_escape = is_hex && (byte < ' ' || byte > '~');
        key[n++] = (char)(is_escape ? byte : *at);
        at += is_escape ? strlen("\\xNN") : 1;
    }
    return n;
}

static int delete_if_absent(struct replica_kv *kv, char *key, struct replica_kv_batch *batch)
{
    const size_t n = unescape_key(key);
    struct replica_buffer value = {0};
    const int rv = replica_kv_get(kv, key, n, &value);
    replica_buffer_close(&value);
    if (rv != REPLICA_E_NOTFOUND)
        return rv;
    replica_kv_batch_delete(batch, key, n);
    return 0;
}

int leveldb_split_find(struct replica_kv *kv, char *tables, struct replica_kv_batch *repairs)
{
    int rv = 0;
    for (char *table = strsep(&tables, "\n"), *next; rv == 0 && (next = strsep(&tables, "\n")) != NULL;
         table = next) {
        char *key = find_split(table, next);
        if (key != NULL)
            rv = delete_if_absent(kv, key, repairs);
    }
    return rv;
}
