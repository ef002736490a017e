#include "tools/cli/import/source.h"

#include "client/json.h"

#include <stdlib.h>

#define TICK_MS 100 /* How often a wait checks for signals and draws the bar. */

static void stop_loop(void *loop)
{
    node_loop_stop(loop);
}

static void run_posted_callbacks(struct node_loop *loop)
{
    node_loop_stop(loop);
    (void)node_loop_run(loop);
}

/* The query of a URL may hold a signature. */
static void set_name(struct import_source *source)
{
    const char *text = source->words->source;
    char *name = source->name;
    snprintf(name, sizeof source->name, "%.*s",
             (int)strcspn(text, source->words->scheme == IMPORT_URL ? "?#" : ""), text);
    cli_format_tame(name);
    while (*name != '\0') {
        const size_t n = json_utf8_length((const uint8_t *)name, strlen(name));
        if (n == 0)
            *name = '?';
        name += n;
    }
}

int import_source_new(const struct import_words *words, struct import_turn *turn,
                      struct import_source **ret_source)
{
    static const struct import_source_type *const TYPES[] = {[IMPORT_HUB] = &IMPORT_SOURCE_HUB,
                                                             [IMPORT_S3] = &IMPORT_SOURCE_S3,
                                                             [IMPORT_URL] = &IMPORT_SOURCE_URL};
    struct import_source *source = calloc(1, TYPES[words->scheme]->size);
    *ret_source = source;
    if (source == NULL)
        return cli_no_memory();
    *source = (struct import_source){
        .type = TYPES[words->scheme], .cli = turn->cli, .words = words, .turn = turn, .endpoint = ""};
    set_name(source);
    if (node_loop_new(&source->loop) != 0 ||
        node_loop_timer_new(source->loop, stop_loop, source->loop, &source->tick) != 0)
        return cli_fail(CLI_FAILED, "cannot start the import: out of memory or file descriptors");
    return source->type->init(source);
}

void import_source_destroy(struct import_source **source)
{
    if (*source == NULL)
        return;
    (*source)->type->close(*source);
    if ((*source)->loop != NULL)
        run_posted_callbacks((*source)->loop); /* see s3_client_destroy */
    node_loop_timer_destroy(&(*source)->tick);
    node_loop_destroy(&(*source)->loop);
    free(*source);
    *source = NULL;
}

void import_source_end_request(struct import_request *request)
{
    request->is_running = false;
    request->ended_ms = node_now_ms();
    node_loop_stop(request->source->loop);
}

int import_source_wait(struct import_request *request, uint64_t until_ms)
{
    struct import_source *source = request->source;
    run_posted_callbacks(
        source->loop); /* Other requests follow their redirects even if this one has ended. */
    for (;;) {
        const int code = import_report_interrupt(source->cli);
        if (code != 0)
            return code;
        cli_progress_set(&source->cli->progress, source->turn->done);
        if (!request->is_running && node_now_ms() >= until_ms)
            return 0;
        node_loop_timer_set(source->tick, node_now_ms() + TICK_MS);
        (void)node_loop_run(source->loop);
    }
}

void import_source_drain(struct import_request *request)
{
    while (request->is_running)
        (void)node_loop_run(request->source->loop);
    replica_buffer_close(&request->address);
    replica_buffer_close(&request->shortcut);
}

int import_source_fail_changed(struct import_source *source, const struct import_item *item)
{
    return import_report_fail(source->cli, CLI_BUSY,
                              "%s changed at the source during the import; run the command again",
                              item->path);
}
