/* report: what an import tells its user, and the imports that have waited for it. */
#ifndef CLI_IMPORT_REPORT_H
#define CLI_IMPORT_REPORT_H

#include "tools/cli/cli.h"

#define IMPORT_SOURCE_TEXT                                                                                   \
    512 /* A longer source is cut, so that it fits into a commit message and a lease's note. */
#define IMPORT_NODE_TEXT 64
#define IMPORT_ID_TEXT   33

struct import_result {
    char source[IMPORT_SOURCE_TEXT]; /* with the pinned revision, and without a URL's query */
    char commit[IMPORT_ID_TEXT];     /* empty if nothing changed */
    uint64_t files, bytes;           /* that are selected in the source */
    uint64_t changed, removed;       /* files that were written, and entries that were deleted */
    uint64_t unverified;             /* files that were downloaded without a checksum */
    uint64_t downloaded;             /* bytes, by this process */
    char node[IMPORT_NODE_TEXT];     /* where another process did the import, or empty */
};

void import_report_print(const struct cli *cli, const struct import_result *result);
void import_report_pack(struct replica_buffer *note, const struct import_result *result);
/* False: the note of that node is not a result. */
bool import_report_unpack(const struct cli_value *note, const char *node, struct import_result *ret_result);
/* Fails with CLI_INTERRUPTED after a signal, and else returns 0. */
int import_report_interrupt(struct cli *cli);
/* As cli_fail, but hides the progress bar and replaces the control characters of untrusted names. */
int import_report_fail(struct cli *cli, int code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

#endif
