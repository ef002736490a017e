/* intake: cuts the download of one file into pieces. The transfer continues while the consumer commits a piece. */
#ifndef MIRROR_INTAKE_H
#define MIRROR_INTAKE_H

#include "services/mirror/layout.h"
#include "services/mirror/upstream.h"

/* All fields are private. */
struct mirror_intake {
    struct downloader downloader;
    struct download download;
    uint64_t taken_ms; /* when the consumer took the last piece, or 0 */

    pthread_mutex_t lock; /* for the following */
    pthread_cond_t taken;
    struct replica_buffer piece;
    uint64_t began_ms; /* of a piece that is not empty */
    size_t limit;      /* of a piece; 0 cancels the download */
    bool is_full;
};

/* Starts at offset, which is before the end. authorization is borrowed. The intake must be closed in any case. */
bool mirror_intake_start(struct mirror_intake *intake, struct mirror *mirror, const struct mirror_file *file,
                         const char *authorization, uint64_t offset, struct mirror_failure *ret_failure);
/* Waits for the next bytes, about a second's worth, and exchanges them with the buffer `piece`. */
bool mirror_intake_next(struct mirror_intake *intake, struct replica_buffer *piece,
                        struct mirror_failure *ret_failure);
void mirror_intake_close(struct mirror_intake *intake);

#endif
