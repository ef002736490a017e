/* Fetches the parts of a file that a change needs before it can be applied to a draft. */
#include "files/files_internal.h"

#include "replica/merkle.h"

static void fetched(struct node_file_fetching *fetching, int code)
{
    const struct file_base_fetch *fetch = fetching->context;
    fetch->done(fetch->context, code);
}

static void report_progress(struct node_file_fetching *fetching, uint64_t bytes, uint64_t total)
{
    struct node_file_beginning *beginning = ((struct file_base_fetch *)fetching->context)->beginning;
    if (beginning->progress != NULL)
        beginning->progress(beginning, bytes, total);
}

static bool is_abandoned(struct node_file_fetching *fetching)
{
    struct node_file_beginning *beginning = ((struct file_base_fetch *)fetching->context)->beginning;
    return beginning->is_abandoned != NULL && beginning->is_abandoned(beginning);
}

bool file_base_fetch(struct file_base_fetch *fetch, struct node_file_beginning *beginning,
                     void (*done)(void *context, int code), void *context)
{
    struct node_file *file = beginning->file;
    const bool lacks = atomic_exchange(&file->lacks, false);
    if (!lacks && (file->version->source != FILE_CONTENT || beginning->keep == 0))
        return false;
    *fetch = (struct file_base_fetch){.beginning = beginning, .done = done, .context = context};
    fetch->fetching = (struct node_file_fetching){
        .file = file,
        .n = !lacks && beginning->keep <= REPLICA_CHUNK_SIZE ? beginning->keep : REPLICA_CONTENT_SIZE_MAX,
        .timeout_ms = beginning->timeout_ms,
        .progress = report_progress,
        .done = fetched,
        .is_abandoned = is_abandoned,
        .context = fetch};
    node_file_fetch(&fetch->fetching);
    return true;
}

void file_base_cancel(struct file_base_fetch *fetch)
{
    node_file_fetch_cancel(&fetch->fetching);
}
