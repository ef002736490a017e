/* doctor: what is wrong with a node, and what to do. One list of findings, whether the node looks at itself
 * (api/doctor.c, which adds what only it knows of its cluster) or the command line looks in its place because
 * it does not run. Nothing is changed. */
#ifndef NODE_DOCTOR_DOCTOR_H
#define NODE_DOCTOR_DOCTOR_H

#include "platform/config/config.h"
#include "replica/buffer.h"

enum doctor_state { DOCTOR_WELL, DOCTOR_WARNING, DOCTOR_WRONG };

/* items: MessagePack, {check, code, state, text, advice, redacted} each: docs/reference/api.md, node.doctor. */
struct doctor_report {
    struct replica_buffer items;
    size_t n;
};
void doctor_report_init(struct doctor_report *report);
void doctor_report_close(struct doctor_report *report);

struct doctor_finding {
    const char *check;
    const char *code; /* of a problem that the node's judge has found, or NULL */
    enum doctor_state state;
    const char *text, *advice, *redacted;
};
/* finding is borrowed. */
void doctor_report_add(struct doctor_report *report, const struct doctor_finding *finding);
/* advice: what to do, "" if nothing; borrowed. */
void doctor_say(struct doctor_report *report, const char *check, enum doctor_state state, const char *advice,
                const char *format, ...) __attribute__((format(printf, 5, 6)));

/* Key file, data directory, disk, descriptors, kernel, clock. runs: by the node itself, so that its store is
 * in use. Blocks on the disk. */
void doctor_machine(struct doctor_report *report, const struct node_config *config, bool runs);

/* A part of doctor_machine. Returns whether the store can be examined, and its directory in ret_store. */
bool doctor_encryption(struct doctor_report *report, const struct node_config *config, bool runs,
                       char ret_store[PATH_MAX]);

/* argv: the verb, the remedy, why no node answers, and the options of `remora node`. Writes the findings to standard
 * output, packed as one array. Returns the exit code: 0, 1, 2 (an option is wrong, which was said). */
int doctor_main(int argc, char **argv);

#endif
