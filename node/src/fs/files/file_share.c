/* Drafts that share the bytes of another file, for copy_file_range(2).
 *
 * A draft can rest on the first bytes of any content or sealed draft, so a copy is shared if it makes its file a *prefix* of
 * the source. Programs copy a large file in several calls, and skip its holes. Each of these calls replaces the
 * prefix by a longer one. */
#include "fs/files/files_internal.h"

#include "replica/error.h"
#include "replica/merkle.h"
#include "replica/timespec.h"

#include <assert.h>
#include <time.h>
#include <unistd.h>

/* Reads pass through every draft of a chain of copies, so a copy of a copy of … has to end somewhere. */
#define DEPTH_MAX 8

static struct replica_draft_base base_of(const struct file_version *source)
{
    if (source->source == FILE_DRAFT)
        return (struct replica_draft_base){.kind = REPLICA_DRAFT_DRAFT, .draft = source->draft};

    assert(source->source == FILE_CONTENT);
    return (struct replica_draft_base){.kind = REPLICA_DRAFT_CONTENT,
                                       .content = *replica_contents_reader_id(source->reader)};
}

/* The version takes no writes afterwards, until its file asks for that again. Errors: IO. */
static int stop_writes(struct file_version *version, uint64_t *ret_size)
{
    int64_t mtime_ns;

    *ret_size = version->size;
    if (version->source != FILE_DRAFT)
        return 0;
    replica_draft_freeze(version->draft);
    replica_draft_rest(version->draft);
    return replica_draft_look(version->draft, ret_size, &mtime_ns);
}

static bool is_hole(struct file_version *source, uint64_t offset, uint64_t end)
{
    uint64_t data = offset;

    if (source->source == FILE_CONTENT)
        replica_contents_reader_seek(source->reader, offset, true /* data */, &data);
    else if (replica_draft_seek(source->draft, offset, SEEK_DATA, &data) != 0)
        return false;
    return data >= end;
}

/* Whether the bytes of the target that the copy does not overwrite are those of the source. */
static bool continues_prefix(struct file_version *target, uint64_t size, struct file_version *source,
                             uint64_t offset)
{
    const struct replica_draft_base base = base_of(source);

    if (size > 0 && (target->source != FILE_DRAFT || !replica_draft_is_prefix(target->draft, &base)))
        return false;
    return size >= offset || is_hole(source, size, offset);
}

int file_share_make(struct file_version *target, struct file_version *source, uint64_t offset, uint64_t n,
                    struct replica_draft **ret_draft)
{
    uint64_t target_size, source_size;
    assert(offset + n > REPLICA_CHUNK_SIZE);

    /* A draft without a name is removed when its file is closed, and its bytes would be copied then. */
    if (source->source == FILE_INLINE || atomic_load(&source->unnamed))
        return REPLICA_E_REFUSED;
    if (source->source == FILE_DRAFT && replica_draft_depth(source->draft) >= DEPTH_MAX)
        return REPLICA_E_REFUSED;

    int rv = stop_writes(target, &target_size);
    if (rv != 0)
        return rv;
    if (target_size > offset + n)
        return REPLICA_E_REFUSED;

    /* The source's next write begins a new draft, and so does not reach the copy. After a refusal below, that new
     * draft is the only cost of the seal. */
    if (source->source == FILE_DRAFT && (rv = replica_draft_seal(source->draft)) != 0)
        return rv;
    rv = stop_writes(source, &source_size);
    if (rv != 0)
        return rv;
    if (source_size < offset + n || (offset > 0 && !continues_prefix(target, target_size, source, offset)))
        return REPLICA_E_REFUSED;

    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);

    struct replica_draft_base base = base_of(source);
    base.keep = offset + n;
    base.mtime_ns = replica_timespec_to_ns(&now);
    return replica_draft_new(source->files->contents, &base, ret_draft);
}
