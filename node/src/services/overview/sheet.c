/* The wire of the overview. */
#include "services/overview/sheet.h"

#include "replica/error.h"
#include "replica/merkle.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#define NUMBER_MAX ((uint64_t)1 << 62)
#define BITMAP_MAX ((size_t)(REPLICA_CONTENT_SIZE_MAX / REPLICA_CHUNK_SIZE / 8))

void node_sheet_code_question(struct replica_codec *c, struct node_sheet_question *question)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &question->number, NUMBER_MAX);
    REPLICA_CODEC_EACH (c, i, &question->n, NODE_SUBJECTS_MAX) {
        replica_codec_begin(c);
        replica_codec_id(c, &question->subjects[i].volume);
        replica_codec_content_id(c, &question->subjects[i].content);
        replica_codec_end(c);
    }
    replica_codec_end(c);
}

/* A path that is not canonical is decoded as empty. */
static void code_path(struct replica_codec *c, char path[NODE_SHEET_PATH_MAX + 1])
{
    const char *text = path;
    size_t n = replica_codec_is_decoding(c) ? 0 : strlen(path);
    replica_codec_str(c, &text, &n, NODE_SHEET_PATH_MAX);
    if (replica_codec_is_decoding(c))
        snprintf(path, NODE_SHEET_PATH_MAX + 1, "%.*s", replica_path_is_canonical(text, n) ? (int)n : 0,
                 text);
}

static void code_saved(struct replica_codec *c, uint64_t *bytes)
{
    if (replica_codec_is_decoding(c))
        *bytes = 0;
    if (replica_codec_has_more(c, true))
        replica_codec_uint(c, bytes, NUMBER_MAX);
}

static void code_transfer(struct replica_codec *c, struct node_sheet_transfer *transfer)
{
    struct gossip_swarm_transfer *swarm = &transfer->swarm;
    uint64_t stall = replica_codec_is_decoding(c) ? 0 : swarm->stall;
    replica_codec_begin(c);
    replica_codec_content_id(c, &swarm->content);
    replica_codec_id(c, &swarm->volume);
    code_path(c, transfer->path);
    replica_codec_uint(c, &swarm->present, NUMBER_MAX);
    replica_codec_uint(c, &swarm->rate, NUMBER_MAX);
    replica_codec_uint(c, &swarm->duplicate_bytes, NUMBER_MAX);
    replica_codec_uint(c, &swarm->quiet_ms, NUMBER_MAX);
    replica_codec_uint(c, &stall, NUMBER_MAX);
    REPLICA_CODEC_EACH (c, i, &swarm->from_n, GOSSIP_SWARM_SOURCES_MAX) {
        replica_codec_begin(c);
        replica_codec_id(c, &swarm->from[i].store);
        replica_codec_uint(c, &swarm->from[i].rate, NUMBER_MAX);
        replica_codec_uint(c, &swarm->from[i].bytes, NUMBER_MAX);
        replica_codec_end(c);
    }
    code_saved(c, &swarm->saved_bytes);
    replica_codec_end(c);
    if (replica_codec_is_decoding(c)) /* A newer version may know further causes. */
        swarm->stall = stall < GOSSIP_STALL_N ? (enum gossip_swarm_stall)stall : GOSSIP_STALL_UNREACHABLE;
}

/* A newer version may know further limits. */
static void code_limit(struct replica_codec *c, enum node_bottleneck *limit)
{
    uint64_t number = replica_codec_is_decoding(c) ? 0 : *limit;
    if (replica_codec_has_more(c, number != 0))
        replica_codec_uint(c, &number, NUMBER_MAX);
    if (replica_codec_is_decoding(c))
        *limit = number < NODE_BOTTLENECKS_N ? (enum node_bottleneck)number : NODE_BOTTLENECK_NONE;
}

struct sheet_message {
    uint64_t number;
    struct node_sheet *sheet;
    size_t told_n,
        told[NODE_SHEET_TRANSFERS_MAX]; /* The sender tells only the transfers with these indexes. */
    struct node_sheet_haves *haves;
};

static void code_sheet(struct replica_codec *c, struct sheet_message *message)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &message->number, NUMBER_MAX);
    replica_codec_uint(c, &message->sheet->rates.received, NUMBER_MAX);
    replica_codec_uint(c, &message->sheet->rates.sent, NUMBER_MAX);
    replica_codec_uint(c, &message->sheet->fetching, NUMBER_MAX);
    replica_codec_bool(c, &message->sheet->more);
    REPLICA_CODEC_EACH (c, i, &message->told_n, NODE_SHEET_TRANSFERS_MAX)
        code_transfer(c, &message->sheet->transfers[replica_codec_is_decoding(c) ? i : message->told[i]]);
    REPLICA_CODEC_EACH (c, i, &message->haves->n, NODE_SUBJECTS_MAX) {
        struct node_have *have = &message->haves->items[i];
        replica_codec_begin(c);
        replica_codec_content_id(c, &have->content);
        replica_codec_bool(c, &have->whole);
        replica_codec_bin(c, &have->bitmap, &have->bitmap_n, BITMAP_MAX);
        replica_codec_end(c);
    }
    code_saved(c, &message->sheet->saved_bytes);
    code_limit(c, &message->sheet->limit);
    replica_codec_end(c);
}

void node_sheet_pack(struct replica_buffer *out, uint64_t number, const struct node_sheet *sheet,
                     bool (*may)(void *context, const struct replica_id *volume), void *context,
                     const struct node_sheet_haves *haves)
{
    struct sheet_message message = {number, (struct node_sheet *)sheet,
                                    .haves = (struct node_sheet_haves *)haves};
    assert(sheet->transfers_n <= NODE_SHEET_TRANSFERS_MAX &&
           haves->n <= NODE_SUBJECTS_MAX); /* nobody reads more */
    for (size_t i = 0; i < sheet->transfers_n; i++)
        if (may(context, &sheet->transfers[i].swarm.volume))
            message.told[message.told_n++] = i;
    REPLICA_ENCODE(out, code_sheet, &message);
}

int node_sheet_read(const uint8_t *bytes, size_t size, uint64_t *ret_number, struct node_sheet *ret_sheet,
                    struct node_sheet_haves *ret_haves)
{
    struct sheet_message message = {.sheet = ret_sheet, .haves = ret_haves};
    const int rv = REPLICA_DECODE(bytes, size, code_sheet, &message);
    *ret_number = message.number;
    ret_sheet->transfers_n = message.told_n;
    return rv;
}
