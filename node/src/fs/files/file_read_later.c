/* Reading bytes that are not here yet: they are fetched, and a worker reads them then. If they are found
 * damaged at that moment, they are let go of, and fetched again.
 *
 *   on the loop: fetching ──▸ on a worker: reading ──▸ done
 *                   ▴                 │ damaged
 *                   └─────────────────┘ */
#include "fs/files/files_internal.h"

#include "daemon/shell/node.h"
#include "fs/files/file_scattered.h"
#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>

struct later {
    struct node_job job;
    struct node_file_fetching fetching;
    struct node_file_reading *reading;     /* NULL: it was told */
    struct node_file_scattered *scattered; /* may be NULL */
    size_t copied;                         /* bytes that came from leaves */
    unsigned attempts;
};

static void end_reading(struct later *later, int code, size_t n)
{
    struct node_file_reading *reading = later->reading;
    assert(reading != NULL); /* it is told once */
    later->reading = NULL;
    reading->done(reading, code, n); /* which may free it */
}

static void run_read(struct node_job *job)
{
    struct later *later = (struct later *)job;
    const struct node_file_reading *reading = later->reading;
    size_t n = 0;
    if (later->copied > 0) {
        end_reading(later, 0, later->copied);
        return;
    }
    if (reading->send != NULL &&
        node_file_read_mapped(reading->file, reading->n, reading->offset, reading->send, reading->context)) {
        end_reading(later, 0, 0);
        return;
    }
    int rv = (reading->verifies ? node_file_read_verified : node_file_read)(reading->file, reading->data,
                                                                            reading->n, reading->offset, &n);
    if (rv != REPLICA_E_AGAIN || ++later->attempts > FILE_DAMAGES_MAX)
        end_reading(later, rv == REPLICA_E_AGAIN ? REPLICA_E_IO : rv, n);
}

static void read_done(struct node_job *job)
{
    struct later *later = (struct later *)job;
    node_file_fetch_end(&later->fetching);
    if (later->reading != NULL) { /* found to be damaged, and let go of */
        node_file_fetch(&later->fetching);
        return;
    }
    node_files_release(&later->fetching.file);
    free(later);
}

static void fetched(struct node_file_fetching *fetching, int code)
{
    struct later *later = fetching->context;
    struct node_workers *workers = node_get_movers(fetching->file->files->node);
    later->job = (struct node_job){.run = run_read, .done = read_done};
    if (later->scattered != NULL && later->scattered->bytes != NULL) {
        later->copied = later->scattered->n;
        memcpy(later->reading->data, later->scattered->bytes, later->copied);
    }
    if (code == 0 && workers != NULL) {
        node_workers_submit(workers, &later->job);
        return;
    }
    end_reading(later, code != 0 ? code : REPLICA_E_CANCELLED, 0);
    read_done(&later->job);
}

static bool is_abandoned(struct node_file_fetching *fetching)
{
    struct node_file_reading *reading = ((struct later *)fetching->context)->reading;
    return reading->is_abandoned != NULL && reading->is_abandoned(reading);
}

static void locate_reading(struct node_file_fetching *fetching, struct node_file_place *ret_place)
{
    struct node_file_reading *reading = ((struct later *)fetching->context)->reading;
    reading->locate(reading, ret_place);
}

static void start_reading(struct node_file_reading *reading, struct node_file_scattered *scattered)
{
    struct node_file *file = reading->file;
    struct later *later = calloc(1, sizeof *later);
    if (later == NULL) {
        reading->done(reading, REPLICA_E_NOMEM, 0);
        node_files_release(&file);
        return;
    }
    later->reading = reading;
    later->scattered = scattered;
    later->fetching = (struct node_file_fetching){.file = file,
                                                  .offset = reading->offset,
                                                  .n = reading->n,
                                                  .locate = reading->locate != NULL ? locate_reading : NULL,
                                                  .keeps = true,
                                                  .timeout_ms = reading->timeout_ms,
                                                  .done = fetched,
                                                  .is_abandoned = is_abandoned,
                                                  .context = later};
    node_file_fetch_scattered(&later->fetching, scattered);
}

static void read_on_loop(void *reading)
{
    start_reading(reading, NULL);
}

static void read_scattered_on_loop(void *context)
{
    struct node_file_scattered_reading *reading = context;
    start_reading(&reading->reading, &reading->scattered);
}

static void post_reading(struct node_file_reading *reading, struct node_post post)
{
    node_files_keep(reading->file);
    reading->post = post;
    node_loop_post(reading->file->files->loop, &reading->post);
}

void node_file_read_later(struct node_file_reading *reading)
{
    post_reading(reading, (struct node_post){.call = read_on_loop, .context = reading});
}

void node_file_read_later_scattered(struct node_file_scattered_reading *reading)
{
    post_reading(&reading->reading, (struct node_post){.call = read_scattered_on_loop, .context = reading});
}
