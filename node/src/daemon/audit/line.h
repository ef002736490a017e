/* One line of the audit log: {"seq":N,"time":"…",FIELDS,"hash":"…"} (docs/reference/audit-records.md).
 *
 * The hash is the SHA-256 of the previous line's hash in hex, followed by this line up to the comma before "hash". The fixed
 * beginning and end let a reader check the chain without a JSON parser. No I/O; any thread. */
#ifndef NODE_AUDIT_LINE_H
#define NODE_AUDIT_LINE_H

#include "replica/buffer.h"
#include "replica/ids.h"

#define AUDIT_TEXT_MAX 8200                /* A longer text is cut. A sub-path and a path fit. */
#define AUDIT_LINE_MAX ((size_t)1 << 20)   /* Sixteen such texts fit, even if every byte is escaped. */
#define AUDIT_SEQ_MAX  ((uint64_t)1 << 53) /* JSON parsers keep integers exact up to here. */

/* The position of a chain after a record. A chain starts at all zeros. */
struct audit_head {
    uint64_t seq;
    uint8_t hash[REPLICA_HASH_SIZE];
};

/* Each appends `,"key":value`. Keys are constants. A text may have any bytes: those that are not UTF-8 become U+FFFD, and a
 * second field KEY_hex then has the exact bytes. audit_line_string omits a text that is NULL or empty. */
void audit_line_text(struct replica_buffer *fields, const char *key, const char *text, size_t n);
void audit_line_string(struct replica_buffer *fields, const char *key, const char *text);
void audit_line_number(struct replica_buffer *fields, const char *key, uint64_t value);
void audit_line_bool(struct replica_buffer *fields, const char *key, bool value);
void audit_line_hex(struct replica_buffer *fields, const char *key, const uint8_t *bytes, size_t n);
void audit_line_id(struct replica_buffer *fields, const char *key, const struct replica_id *id);

/* Appends the line that follows *head, with its newline, and advances *head. The caller checks out->failed. */
void audit_line_seal(struct replica_buffer *out, struct audit_head *head, uint64_t time_ms,
                     const void *fields, size_t n);

/* In the following, a line includes its newline. */

/* Reads the number and hash that a line states. Returns false if it is malformed. */
bool audit_line_parse(const char *line, size_t n, struct audit_head *ret_head);
/* Whether a well-formed line has the hash that follows from `previous`. */
bool audit_line_follows(const char *line, size_t n, const uint8_t previous[REPLICA_HASH_SIZE]);

/* The record "begin", with which each file starts. */
struct audit_begin {
    struct replica_id store;
    uint64_t time_ms;
    uint8_t previous[REPLICA_HASH_SIZE];
};
bool audit_line_parse_begin(const char *line, size_t n, struct audit_begin *ret_begin);

#endif
