/* The check of a volume's bucket, for `volume fsck` and `volume verify`.
 *
 * The archiver runs the check, and the caller collects its results page by page with GOSSIP_BUCKET_CHECK requests. A page
 * comes after about half a second at the latest. A check ends when nobody asks for its pages any more. */
#ifndef GOSSIP_BUCKET_CHECK_H
#define GOSSIP_BUCKET_CHECK_H

#include "replica/pack.h"
#include "replica/path.h"

struct gossip_bucket_check {
    struct replica_id id; /* random, and the same for all pages */
    uint64_t page;        /* 0 starts the check. The last page may be requested again. */
    /* Reads the data back, and repairs what it can. It is ignored if the credential may not write to the volume, or if the
     * volume is fenced. */
    bool repairs;
    struct replica_path path; /* Only the files at or below it are read back. Empty: all kept versions. */
};

/* The values are part of the protocol. */
enum gossip_bucket_finding_kind {
    GOSSIP_BUCKET_FINDING_DAMAGED,  /* No repair was tried. */
    GOSSIP_BUCKET_FINDING_REPAIRED, /* The data was uploaded again. */
    GOSSIP_BUCKET_FINDING_LOST,     /* The repair has failed. */
};

/* One name of data that the bucket lacks. The texts are borrowed from the page, untrusted, and not terminated. */
struct gossip_bucket_finding {
    enum gossip_bucket_finding_kind kind;
    bool is_history;                       /* Only an overwritten or deleted version has that data. */
    struct replica_path path, tag, reason; /* The tag is empty unless the path lies in one. */
};

/* The counters cover the whole check so far. */
struct gossip_bucket_check_page {
    bool is_last, repairs;
    uint64_t objects, object_bytes; /* in the catalog, and not retired */
    uint64_t bad_objects;           /* missing, of the wrong size, or with wrong bytes */
    uint64_t read_bytes, verified_claims;
    size_t findings_n;
};

/* A page is one of these, followed by its findings. Errors of the readers: MALFORMED. */
void gossip_bucket_check_pack_page(struct replica_buffer *out, const struct gossip_bucket_check_page *page);
int gossip_bucket_check_read_page(struct replica_pack_reader *reader,
                                  struct gossip_bucket_check_page *ret_page);
void gossip_bucket_check_pack_finding(struct replica_buffer *out,
                                      const struct gossip_bucket_finding *finding);
int gossip_bucket_check_read_finding(struct replica_pack_reader *reader,
                                     struct gossip_bucket_finding *ret_finding);

#endif
