#include "services/api/span.h"

#include "replica/view_reader.h"
#include "services/api/fs.h"

#define NAMES_PER_STEP 64 /* between checks whether the caller has enough */

int api_span_open(const struct api_call *call, const struct replica_id *volume, struct api_span *span)
{
    api_span_close(span);
    return replica_view_picture_of_volume(gossip_peer_views(api_peer(call)), volume, &span->picture);
}

void api_span_close(struct api_span *span)
{
    replica_view_picture_destroy(&span->picture);
    replica_view_picture_destroy(&span->picture_before);
}

int api_span_find_tag(const struct replica_volume *volume, const char *tag, uint64_t apply_seq,
                      struct api_span_end *ret_end)
{
    struct api_span_end end = {.apply_seq = apply_seq};
    const int rv = replica_tag_find(replica_volume_map(volume), apply_seq, tag, &end.tree);
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;
    *ret_end = rv == 0 ? end : (struct api_span_end){.apply_seq = apply_seq};
    return 0;
}

/* ret_tree borrows ret_text. */
static int tree_of(const struct api_span *span, const struct api_span_end *end, struct replica_view *reader,
                   char ret_text[REPLICA_PATH_MAX + 1], struct replica_tree *ret_tree)
{
    const struct replica_tag_path root = replica_tag_tree_path(&end->tree);
    *ret_tree = (struct replica_tree){.view = reader, .path = span->path.path, .apply_seq = end->apply_seq};
    if (!span->is_tag)
        return 0;
    if (replica_id_is_zero(&end->tree))
        ret_tree->view = NULL;
    return replica_path_join(replica_tag_path_of(&root), span->path.path, ret_text, &ret_tree->path);
}

static int begin_compare(const struct api_span *span, struct replica_view *reader,
                         struct replica_tree_compare **ret_compare)
{
    char texts[2][REPLICA_PATH_MAX + 1];
    struct replica_tree before, after;
    int rv = tree_of(span, &span->before, reader, texts[0], &before);
    if (rv == 0)
        rv = tree_of(span, &span->after, reader, texts[1], &after);
    return rv != 0 ? rv : replica_tree_compare_new(&before, &after, span->position.path, ret_compare);
}

int api_span_compare(const struct api_call *call, struct api_span *span, replica_tree_visit_fn visit,
                     bool (*is_full)(void *context), void *context)
{
    struct replica_tree_compare *compare = NULL;
    struct replica_view *reader = NULL, *before = NULL;
    struct replica_path position = {"", 0};
    int rv = replica_view_reader_new(span->picture, &reader);
    if (rv == 0 && span->picture_before != NULL)
        rv = replica_view_reader_new(span->picture_before, &before);
    if (rv == 0)
        rv = before == NULL
                 ? begin_compare(span, reader, &compare)
                 : replica_tree_compare_new(&(struct replica_tree){.view = before, .path = {"", 0}},
                                            &(struct replica_tree){.view = reader, .path = {"", 0}},
                                            span->position.path, &compare);
    while (compare != NULL) {
        rv = api_call_is_gone(call) ? REPLICA_E_CANCELLED
                                    : replica_tree_compare_step(compare, NAMES_PER_STEP, visit, context);
        if (rv != REPLICA_E_AGAIN || (is_full(context) && replica_tree_compare_position(compare, &position)))
            break;
    }
    api_fs_path_set(&span->position, position.text, position.size);
    replica_tree_compare_destroy(&compare);
    replica_view_reader_destroy(&reader);
    replica_view_reader_destroy(&before);
    return rv;
}
