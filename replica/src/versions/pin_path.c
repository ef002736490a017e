#include "replica/pin_path.h"

#include <stdio.h>
#include <string.h>

_Static_assert(sizeof REPLICA_PIN_PATH_CUTS + REPLICA_TAG_NAME_MAX <= REPLICA_VIEW_LABEL_MAX,
               "a root is a label");

static bool split_in(struct replica_path whole, const char *dir, struct replica_pin_path *ret_pin)
{
    const size_t n = strlen(dir);
    struct replica_path rest, name;
    if (!replica_path_is_below(whole, (struct replica_path){dir, n}))
        return false;
    rest = (struct replica_path){whole.text + n + 1, whole.size - n - 1};
    if (!replica_path_shift(&rest, &name) || !replica_tag_name_is_valid(name))
        return false;
    memcpy(ret_pin->version, name.text, name.size);
    ret_pin->root = (struct replica_path){whole.text, n + 1 + name.size};
    ret_pin->path = rest;
    return true;
}

struct replica_pin_path replica_pin_path_split(struct replica_path whole)
{
    struct replica_pin_path pin = {.root = {"", 0}, .path = whole};
    if (!split_in(whole, REPLICA_TAG_POINTERS, &pin))
        pin.is_cut = split_in(whole, REPLICA_PIN_PATH_CUTS, &pin);
    return pin;
}

int replica_pin_path_join(const struct replica_view_version *version, struct replica_path path,
                          char *ret_text, struct replica_path *ret_whole)
{
    char root[REPLICA_VIEW_LABEL_MAX + 1] = "";
    if (version->kind != REPLICA_VIEW_LATEST)
        snprintf(root, sizeof root, "%s/%s",
                 version->kind == REPLICA_VIEW_TAG ? REPLICA_TAG_POINTERS : REPLICA_PIN_PATH_CUTS,
                 version->text);
    return replica_path_join((struct replica_path){root, strlen(root)}, path, ret_text, ret_whole);
}

struct replica_view *replica_pin_path_view(struct replica_views *views, const struct replica_id *volume,
                                           const struct replica_pin_path *pin)
{
    char label[REPLICA_VIEW_LABEL_MAX + 1];
    snprintf(label, sizeof label, REPLICA_PIN_PATH_CUTS "/%s", pin->version);
    return replica_view_find_label(views, volume, label);
}

bool replica_pin_path_owns(const struct replica_view_options *view)
{
    return replica_tag_is_reserved((struct replica_path){view->label, strlen(view->label)});
}
