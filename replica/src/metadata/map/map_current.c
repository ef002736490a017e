#include "replica/map_current.h"

#include "metadata/map/map.h"
#include "replica/error.h"

#define TARGETS_MAX      128   /* in one call */
#define READS_PER_TARGET 2     /* its reference, and its newest version */
#define ANSWERS_MAX      16384 /* about 2 MB; then all are dropped */

struct answer {
    struct replica_content_id content;
    bool is_current;
};

/* Without memory, the next file with that content searches again. */
static void remember(struct replica_map_current *current, const struct replica_content_id *content,
                     bool is_current)
{
    if (current->answers.n == ANSWERS_MAX)
        replica_set_close(&current->answers);

    struct answer *answer = REPLICA_SET_ADD(&current->answers, struct answer, content);
    if (answer != NULL)
        answer->is_current = is_current;
}

int replica_map_current_has(struct replica_map_current *current, const struct replica_map *map,
                            const struct replica_content_id *content, size_t *reads, bool *ret_has)
{
    const struct answer *answer = replica_set_find(&current->answers, content);
    if (answer != NULL) {
        *ret_has = answer->is_current;
        return 0;
    }

    /* The caller may repeat cheap questions before it returns to the interrupted one, which keeps its position meanwhile. */
    const bool resumes = current->position.size > 0 && replica_content_id_equal(&current->content, content);
    struct replica_buffer position = {0};
    if (resumes) {
        position = current->position;
        replica_buffer_init(&current->position);
    }

    size_t left = TARGETS_MAX;
    const int rv = map_reference_search(map, content, &position, &left, ret_has);
    *reads += 1 + READS_PER_TARGET * (TARGETS_MAX - left);

    if (rv == REPLICA_E_AGAIN) {
        replica_buffer_close(&current->position);
        current->position = position;
        current->content = *content;
        return rv;
    }

    replica_buffer_close(&position);
    if (rv == 0)
        remember(current, content, *ret_has);
    return rv;
}

void replica_map_current_close(struct replica_map_current *current)
{
    replica_set_close(&current->answers);
    replica_buffer_close(&current->position);
}
