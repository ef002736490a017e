/* Fetches the parts of a file that a change needs before it can be applied to a draft.
 *
 * A draft stores whole chunks, so a change needs the chunks that it covers only in part: at most its first and its last.
 * A file of one chunk or less is copied into its draft. The fetch comes before the draft is made, so a change that fails
 * or is interrupted here leaves the file unmodified. */
#include "fs/files/files_internal.h"

#include "replica/merkle.h"

static void fetch_next(struct file_base_fetch *fetch)
{
    fetch->fetching.offset = fetch->chunks[--fetch->chunks_n] * REPLICA_CHUNK_SIZE;
    node_file_fetch(&fetch->fetching);
}

static void fetched(struct node_file_fetching *fetching, int code)
{
    struct file_base_fetch *fetch = fetching->context;
    if (code == 0 && fetch->chunks_n > 0)
        fetch_next(fetch);
    else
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

static void add_chunk(struct file_base_fetch *fetch, uint64_t offset, uint64_t size)
{
    const struct file_version *version = fetch->beginning->file->version;
    const uint64_t chunk = offset / REPLICA_CHUNK_SIZE;
    if (chunk < replica_merkle_chunks(size) && (fetch->chunks_n == 0 || fetch->chunks[0] != chunk) &&
        (version->source == FILE_CONTENT || replica_draft_needs_base(version->draft, (uint32_t)chunk)))
        fetch->chunks[fetch->chunks_n++] = (uint32_t)chunk;
}

/* The next draft of a derived content rests on that content's draft. If the change then misses a chunk, it comes back
 * here with the new draft. */
static bool is_derived(const struct file_version *version)
{
    return version->source == FILE_CONTENT &&
           replica_contents_is_derived(version->files->contents, replica_contents_reader_id(version->reader));
}

static void find_chunks(struct file_base_fetch *fetch)
{
    const struct node_file_beginning *beginning = fetch->beginning;
    const uint64_t end = beginning->offset + beginning->n;
    struct node_file_times now;
    uint64_t size;
    node_files_look(beginning->file, &now);
    size = now.size < beginning->keep ? now.size : beginning->keep;
    if (size <= REPLICA_CHUNK_SIZE) {
        add_chunk(fetch, 0, size);
    } else if (beginning->n > 0 && !is_derived(beginning->file->version)) {
        if (beginning->offset % REPLICA_CHUNK_SIZE != 0)
            add_chunk(fetch, beginning->offset, size);
        if (end % REPLICA_CHUNK_SIZE != 0 && end < size)
            add_chunk(fetch, end, size);
    }
}

bool file_base_fetch(struct file_base_fetch *fetch, struct node_file_beginning *beginning,
                     void (*done)(void *context, int code), void *context)
{
    *fetch = (struct file_base_fetch){.beginning = beginning, .done = done, .context = context};
    if (beginning->file->version->source != FILE_INLINE)
        find_chunks(fetch);
    if (fetch->chunks_n == 0)
        return false;
    fetch->fetching = (struct node_file_fetching){.file = beginning->file,
                                                  .n = REPLICA_CHUNK_SIZE,
                                                  .is_exact = true,
                                                  .timeout_ms = beginning->timeout_ms,
                                                  .progress = report_progress,
                                                  .done = fetched,
                                                  .is_abandoned = is_abandoned,
                                                  .context = fetch};
    fetch_next(fetch);
    return true;
}

void file_base_cancel(struct file_base_fetch *fetch)
{
    node_file_fetch_cancel(&fetch->fetching);
}
