/* failure: why a request fails, as its client is told. The setters return false, so that a caller can return their
 * result. Plain values. */
#ifndef MIRROR_FAILURE_H
#define MIRROR_FAILURE_H

#include "platform/hub/answer.h"

#define MIRROR_FAILURE_TEXT_MAX 640

struct mirror_failure {
    unsigned status; /* of HTTP; 0: no failure. Clients retry after 429, and give up after most others. */
    enum hub_refusal refusal;
    uint32_t pause_s; /* until the Hub's rate limit ends, or 0 */
    bool is_pending;  /* The cluster is still downloading the file. */
    char
        text[MIRROR_FAILURE_TEXT_MAX]; /* printable ASCII without quotes: safe in headers, JSON and the log */
};

bool mirror_failure_set(struct mirror_failure *failure, unsigned status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
bool mirror_failure_refuse(struct mirror_failure *failure, unsigned status, enum hub_refusal refusal);
bool mirror_failure_no_memory(struct mirror_failure *failure);

/* Whether it is an outage or a rate limit, and not the Hub's answer about a repository. */
bool mirror_failure_is_outage(const struct mirror_failure *failure);

/* As the note of a lease: [status, refusal, text], and pause_s unless it is 0. */
void mirror_failure_pack(const struct mirror_failure *failure, struct replica_buffer *out);
/* False: the note is not a failure. */
bool mirror_failure_read(const uint8_t *note, size_t n, struct mirror_failure *ret_failure);

#endif
