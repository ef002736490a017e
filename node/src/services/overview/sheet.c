/* The wire of the overview. */
#include "services/overview/sheet.h"

#include "replica/error.h"
#include "replica/merkle.h"

#include <assert.h>
#include <string.h>

#define NUMBER_MAX ((uint64_t)1 << 62)
#define BITMAP_MAX ((size_t)(REPLICA_CONTENT_SIZE_MAX / REPLICA_CHUNK_SIZE / 8))
#define FIELDS_MAX 64 /* of any array, those of newer versions included */

/* Fields */

static size_t begin_fields(struct replica_pack_reader *reader, size_t known)
{
    size_t fields;
    replica_pack_read_array(reader, FIELDS_MAX, &fields);
    if (fields < known)
        reader->failed = true;
    return fields;
}

static void skip_fields(struct replica_pack_reader *reader, size_t fields, size_t known)
{
    for (size_t i = known; i < fields && !reader->failed; i++)
        replica_pack_skip(reader);
}

static uint64_t read_number(struct replica_pack_reader *reader)
{
    uint64_t value;
    replica_pack_read_uint(reader, NUMBER_MAX, &value);
    return value;
}

/* Questions */

void node_sheet_pack_question(struct replica_buffer *out, uint64_t number,
                              const struct node_subject *subjects, size_t n)
{
    assert(n <= NODE_SUBJECTS_MAX); /* nobody reads more */
    replica_pack_array(out, 2);
    replica_pack_uint(out, number);
    replica_pack_array(out, n);
    for (size_t i = 0; i < n; i++) {
        replica_pack_array(out, 2);
        replica_pack_id(out, &subjects[i].volume);
        replica_pack_content_id(out, &subjects[i].content);
    }
}

int node_sheet_read_question(const uint8_t *bytes, size_t size, uint64_t *ret_number,
                             struct node_subject ret_subjects[NODE_SUBJECTS_MAX], size_t *ret_n)
{
    struct replica_pack_reader reader;
    size_t fields;
    replica_pack_reader_init(&reader, bytes, size);
    fields = begin_fields(&reader, 2);
    *ret_number = read_number(&reader);
    replica_pack_read_array(&reader, NODE_SUBJECTS_MAX, ret_n);
    for (size_t i = 0; i < *ret_n; i++) {
        size_t inner = begin_fields(&reader, 2);
        replica_pack_read_id(&reader, &ret_subjects[i].volume);
        replica_pack_read_content_id(&reader, &ret_subjects[i].content);
        skip_fields(&reader, inner, 2);
    }
    skip_fields(&reader, fields, 2);
    return replica_pack_reader_finish(&reader);
}

/* Sheets */

static void pack_transfer(struct replica_buffer *out, const struct node_sheet_transfer *transfer)
{
    const struct gossip_swarm_transfer *swarm = &transfer->swarm;
    replica_pack_array(out, 9);
    replica_pack_content_id(out, &swarm->content);
    replica_pack_id(out, &swarm->volume);
    replica_pack_cstr(out, transfer->path);
    replica_pack_uint(out, swarm->present);
    replica_pack_uint(out, swarm->rate);
    replica_pack_uint(out, swarm->duplicate_bytes);
    replica_pack_uint(out, swarm->quiet_ms);
    replica_pack_uint(out, swarm->stall);
    replica_pack_array(out, swarm->from_n);
    for (size_t i = 0; i < swarm->from_n; i++) {
        replica_pack_array(out, 3);
        replica_pack_id(out, &swarm->from[i].store);
        replica_pack_uint(out, swarm->from[i].rate);
        replica_pack_uint(out, swarm->from[i].bytes);
    }
}

/* What is not a name in a volume is none. */
static void read_path(struct replica_pack_reader *reader, char ret_path[NODE_SHEET_PATH_MAX + 1])
{
    const char *text;
    size_t n;
    replica_pack_read_str(reader, NODE_SHEET_PATH_MAX, &text, &n);
    if (reader->failed || !replica_path_is_canonical(text, n))
        n = 0;
    if (n > 0)
        memcpy(ret_path, text, n);
    ret_path[n] = '\0';
}

static void read_feeds(struct replica_pack_reader *reader, struct gossip_swarm_transfer *swarm)
{
    replica_pack_read_array(reader, GOSSIP_SWARM_SOURCES_MAX, &swarm->from_n);
    for (size_t i = 0; i < swarm->from_n; i++) {
        size_t fields = begin_fields(reader, 3);
        replica_pack_read_id(reader, &swarm->from[i].store);
        swarm->from[i].rate = read_number(reader);
        swarm->from[i].bytes = read_number(reader);
        skip_fields(reader, fields, 3);
    }
}

static void read_transfer(struct replica_pack_reader *reader, struct node_sheet_transfer *transfer)
{
    struct gossip_swarm_transfer *swarm = &transfer->swarm;
    size_t fields = begin_fields(reader, 9);
    uint64_t stall;
    replica_pack_read_content_id(reader, &swarm->content);
    replica_pack_read_id(reader, &swarm->volume);
    read_path(reader, transfer->path);
    swarm->present = read_number(reader);
    swarm->rate = read_number(reader);
    swarm->duplicate_bytes = read_number(reader);
    swarm->quiet_ms = read_number(reader);
    stall = read_number(reader); /* a newer version may know causes that this one does not */
    swarm->stall = stall < GOSSIP_STALL_N ? (enum gossip_swarm_stall)stall : GOSSIP_STALL_UNREACHABLE;
    read_feeds(reader, swarm);
    skip_fields(reader, fields, 9);
}

void node_sheet_pack(struct replica_buffer *out, uint64_t number, const struct node_sheet *sheet,
                     bool (*may)(void *context, const struct replica_id *volume), void *context,
                     const struct node_sheet_haves *haves)
{
    size_t n = 0;
    assert(sheet->transfers_n <= NODE_SHEET_TRANSFERS_MAX &&
           haves->n <= NODE_SUBJECTS_MAX); /* nobody reads more */
    for (size_t i = 0; i < sheet->transfers_n; i++)
        n += may(context, &sheet->transfers[i].swarm.volume);
    replica_pack_array(out, 7);
    replica_pack_uint(out, number);
    replica_pack_uint(out, sheet->rates.received);
    replica_pack_uint(out, sheet->rates.sent);
    replica_pack_uint(out, sheet->fetching);
    replica_pack_bool(out, sheet->more);
    replica_pack_array(out, n);
    for (size_t i = 0; i < sheet->transfers_n; i++)
        if (may(context, &sheet->transfers[i].swarm.volume))
            pack_transfer(out, &sheet->transfers[i]);
    replica_pack_array(out, haves->n);
    for (size_t i = 0; i < haves->n; i++) {
        replica_pack_array(out, 3);
        replica_pack_content_id(out, &haves->items[i].content);
        replica_pack_bool(out, haves->items[i].whole);
        replica_pack_bin(out, haves->items[i].bitmap, haves->items[i].bitmap_n);
    }
}

static void read_haves(struct replica_pack_reader *reader, struct node_sheet_haves *haves)
{
    replica_pack_read_array(reader, NODE_SUBJECTS_MAX, &haves->n);
    for (size_t i = 0; i < haves->n; i++) {
        struct node_have *have = &haves->items[i];
        size_t fields = begin_fields(reader, 3);
        replica_pack_read_content_id(reader, &have->content);
        replica_pack_read_bool(reader, &have->whole);
        replica_pack_read_bin(reader, BITMAP_MAX, &have->bitmap, &have->bitmap_n);
        skip_fields(reader, fields, 3);
    }
}

int node_sheet_read(const uint8_t *bytes, size_t size, uint64_t *ret_number, struct node_sheet *ret_sheet,
                    struct node_sheet_haves *ret_haves)
{
    struct replica_pack_reader reader;
    size_t fields;
    replica_pack_reader_init(&reader, bytes, size);
    fields = begin_fields(&reader, 7);
    *ret_number = read_number(&reader);
    ret_sheet->rates.received = read_number(&reader);
    ret_sheet->rates.sent = read_number(&reader);
    ret_sheet->fetching = read_number(&reader);
    replica_pack_read_bool(&reader, &ret_sheet->more);
    replica_pack_read_array(&reader, NODE_SHEET_TRANSFERS_MAX, &ret_sheet->transfers_n);
    for (size_t i = 0; i < ret_sheet->transfers_n; i++)
        read_transfer(&reader, &ret_sheet->transfers[i]);
    read_haves(&reader, ret_haves);
    skip_fields(&reader, fields, 7);
    return replica_pack_reader_finish(&reader);
}
