/* window: moves the missing files of a listing from the source to the stage.
 *
 * The files are cut into ranges, which form one sequence. A window of consecutive ranges is downloaded in parallel, into memory,
 * and consumed in order. So memory is bounded, each file is hashed in one pass, and the size of a partial file tells a later run
 * where to resume. */
#ifndef CLI_IMPORT_WINDOW_H
#define CLI_IMPORT_WINDOW_H

#include "tools/cli/import/source.h"
#include "tools/cli/import/stage.h"

/* Adds to result->downloaded and result->unverified. Returns 0 or an exit code. */
int import_window_download(struct import_source *source, struct import_listing *listing,
                           struct import_stage *stage, struct import_result *result);

#endif
