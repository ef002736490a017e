/* The verifier checks the lines of an audit log against each other, and against the heads that the voters have recorded. It goes
 * on after a problem, so that an old one hides no later one. No I/O. */
#ifndef NODE_AUDIT_VERIFY_H
#define NODE_AUDIT_VERIFY_H

#include "daemon/audit/line.h"

struct audit_recorded_head {
    uint64_t seq, time_ms; /* time_ms: when the voter got it */
    uint8_t hash[REPLICA_HASH_SIZE];
};

struct audit_verifier {
    /* Returns the next head in ascending order, or false after the last. Several voters may have a head with the same number. */
    bool (*next_head)(void *context, struct audit_recorded_head *ret_head);
    void (*on_problem)(void *context, const char *text);
    void *context;
    uint64_t expired_ms; /* Records up to this time may have been deleted. 0: none. */

    /* The results. They start at zero. */
    uint64_t records, problems, first_seq;
    uint64_t anchored_seq; /* the last record that matches a head */
    struct audit_head last;

    /* private */
    struct audit_recorded_head head; /* the next one to compare; seq 0: none is loaded */
    bool is_damaged, is_diverged;
};

/* line includes its newline. */
void audit_verify_line(struct audit_verifier *verifier, const char *line, size_t n);
/* highest_seq: the last record that is known to have existed before the first line was read. */
void audit_verify_end(struct audit_verifier *verifier, uint64_t highest_seq);

#endif
