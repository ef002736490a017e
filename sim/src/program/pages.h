/* pages: the reports of verbs that take --report FILE.html. What goes on one is report/report.h's. */
#ifndef SIM_PROGRAM_PAGES_H
#define SIM_PROGRAM_PAGES_H

#include "report/report.h"

/* For a verb's table of arguments. page: a const char *, NULL unless a page is asked for. */
#define REPORT_ARGUMENT(page)                                                                                \
    {                                                                                                        \
        .name = "--report", .value = "FILE.html", .help = "write an HTML report", .text = &(page),           \
        .written = true                                                                                      \
    }

/* Ends the program with a message if the file cannot be written. */
struct report *pages_open(const char *file, const char *title, const char *subtitle);
void pages_close(struct report **report, const char *file);

#endif
