/* Questions and sheets as nodes send them to each other (docs/internals/protocol-contents.md, "The overview"). */
#ifndef NODE_OVERVIEW_SHEET_H
#define NODE_OVERVIEW_SHEET_H

#include "replica/codec.h"
#include "services/overview/overview.h"

/* A content, and the volume in whose name it is asked about. */
struct node_subject {
    struct replica_id volume;
    struct replica_content_id content;
};

/* What a node has of a content that it was asked about. */
struct node_have {
    struct replica_content_id content;
    bool whole;
    const uint8_t *bitmap; /* chunk i in byte i / 8, bit i % 8; ends where only zeros follow. Borrowed */
    size_t bitmap_n;
};

struct node_sheet_haves {
    struct node_have items[NODE_SUBJECTS_MAX];
    size_t n;
};

struct node_sheet_question {
    uint64_t number;
    size_t n;
    struct node_subject subjects[NODE_SUBJECTS_MAX];
};
void node_sheet_code_question(struct replica_codec *c, struct node_sheet_question *question);

/* may: whether the reader may know of a volume. Of the sheet's transfers only those in such volumes are told. */
void node_sheet_pack(struct replica_buffer *out, uint64_t number, const struct node_sheet *sheet,
                     bool (*may)(void *context, const struct replica_id *volume), void *context,
                     const struct node_sheet_haves *haves);
/* What is borrowed is borrowed from bytes. Errors: MALFORMED. */
int node_sheet_read(const uint8_t *bytes, size_t size, uint64_t *ret_number, struct node_sheet *ret_sheet,
                    struct node_sheet_haves *ret_haves);

#endif
