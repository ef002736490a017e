#include "services/mirror/imported.h"

#include "platform/download/mark.h"

/* A file may have had another name. That search is limited, so that it costs less than the download. */
#define RENAMED_BYTES_MIN ((uint64_t)1 << 20)
#define VISITS_MAX        2048

struct search {
    struct mirror_session *session;
    const struct mirror_file *file;
    struct replica_id id;
    struct mirror_path snapshots, found;
    size_t visits;
};

static bool is_wanted(const struct search *search, const struct remora_entry *entry)
{
    struct replica_id id;
    return entry->size == search->file->size && download_mark_read(entry, &id) &&
           replica_id_equal(&id, &search->id);
}

static int try_same_name(void *context, const struct remora_entry *snapshot)
{
    struct search *search = context;
    const struct mirror_path path =
        mirror_layout_path("%s/%s/%s", search->snapshots.text, snapshot->path, search->file->path);
    struct remora_entry entry;
    if (remora_stat(search->session->remora, &search->session->view, path.text, &entry) != 0)
        return 0;
    if (is_wanted(search, &entry))
        search->found = path;
    remora_entry_free(&entry);
    return search->found.text[0] != '\0';
}

static int try_any_name(void *context, const struct remora_entry *entry)
{
    struct search *search = context;
    if (is_wanted(search, entry))
        search->found = mirror_layout_path("%s/%s", search->snapshots.text, entry->path);
    return search->found.text[0] != '\0' || ++search->visits == VISITS_MAX;
}

struct mirror_path mirror_imported_find(struct mirror_session *session, const struct mirror_file *file)
{
    struct search search = {.session = session,
                            .file = file,
                            .id = download_mark_id(true, file->size, file->checksum, NULL, NULL),
                            .snapshots = mirror_layout_path("%s/snapshots", file->repo.folder)};
    if (mirror_session_has(session, mirror_layout_path(MIRROR_WRONG "/%s", file->checksum).text))
        return search.found; /* The imported file may be the one that was wrong. */
    mirror_session_list(session, search.snapshots.text, "", try_same_name, &search);
    if (search.found.text[0] == '\0' && file->size >= RENAMED_BYTES_MIN)
        mirror_session_walk(session, search.snapshots.text, try_any_name, &search);
    return search.found;
}
