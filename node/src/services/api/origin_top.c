#include "services/api/origin_top.h"

#include "gossip/origin.h"
#include "platform/config/origin_word.h"
#include "platform/origin/type.h"
#include "platform/process/quote.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define NAMES_MAX 10000 /* With names of any length, they fit into one message. */

struct api_origin_top_name {
    char text[REPLICA_NAME_MAX + 1];
    bool is_directory;
    uint64_t size, modified_ms;
};

bool api_origin_top_is_bucket(const char *url)
{
    const enum gossip_origin_kind kind = gossip_origin_kind_of(url);
    struct origin_word parent;

    if (kind == GOSSIP_ORIGIN_DIRECTORY || gossip_origin_traits(kind)->has_revisions)
        return false;
    return !origin_word_parent(url, &parent);
}

/* On the lister's thread. Only S3 sends each directory once. The others send its keys, one after the other. */
static int take_key(struct node_origin_lister *lister, const struct replica_origin_key *key)
{
    struct api_origin_top *top = (struct api_origin_top *)lister;
    const size_t n = strcspn(key->key, "/");
    struct api_origin_top_name name = {.is_directory = key->version == NULL || key->key[n] == '/'};

    if (n == 0 || !replica_path_is_canonical(key->key, n))
        return 0;
    memcpy(name.text, key->key, n);
    if (!name.is_directory) {
        name.size = key->size;
        name.modified_ms = key->modified_ms;
    }

    const struct api_origin_top_name *last = top->n > 0 ? &top->names[top->n - 1] : NULL;
    if (last != NULL && last->is_directory && strcmp(last->text, name.text) == 0)
        return 0;

    if (top->n == NAMES_MAX)
        return REPLICA_E_TOOBIG;
    if (replica_grow(&top->names, top->n, &top->capacity, sizeof name) != 0)
        return REPLICA_E_NOMEM;
    top->names[top->n++] = name;
    return 0;
}

void api_origin_top_start(struct api_origin_top *top, const struct gossip_origin *origin)
{
    assert(api_origin_top_is_bucket(origin->url));

    top->lister.take = take_key;
    top->lister.wants_top = true;
    node_origin_lister_start(&top->lister, &(struct replica_id){{0}}, origin, "", "");
}

/* A directory comes before an object of its name, which it hides, as in a volume. */
static int compare_names(const void *one, const void *other)
{
    const struct api_origin_top_name *a = one, *b = other;
    const int order = strcmp(a->text, b->text);

    return order != 0 ? order : b->is_directory - a->is_directory;
}

void api_origin_top_reply(struct api_call *call, struct api_origin_top *top, const char *url)
{
    struct api_pack *out = &call->result;
    const int code = top->lister.code;

    assert(top->lister.is_done);

    if (code == REPLICA_E_TOOBIG && top->n == NAMES_MAX) {
        api_call_fail(call, code,
                      "the top level of %s has more than %d names; `remora ls -R %s` lists it, but lets the "
                      "whole cluster read the bucket",
                      url, NAMES_MAX, node_quote_path(url).text);
        return;
    }
    if (code != 0) {
        api_call_fail(call, code == REPLICA_E_MALFORMED ? REPLICA_E_ORIGIN : code,
                      "the node cannot list %s: %s", url, top->lister.text);
        return;
    }

    if (top->n > 0)
        qsort(top->names, top->n, sizeof *top->names, compare_names);
    api_pack_list(out, "entries");
    for (size_t i = 0; i < top->n; i++) {
        const struct api_origin_top_name *name = &top->names[i];

        if (i > 0 && strcmp(name->text, top->names[i - 1].text) == 0)
            continue;
        api_pack_map(out, NULL);
        api_pack_cstr(out, "name", name->text);
        api_pack_bool(out, "directory", name->is_directory);
        api_pack_uint(out, "size", name->size);
        api_pack_uint(out, "modified_ms", name->modified_ms);
        api_pack_end(out);
    }
    api_pack_end(out);
    api_call_reply(call);
}

void api_origin_top_close(struct api_origin_top *top)
{
    node_origin_lister_close(&top->lister);
    free(top->names);
}
