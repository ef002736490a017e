/* Every call that names an audited volume is recorded from its parameters, as the row of its method in
 * methods.c specifies. */
#include "services/api/api_internal.h"
#include "services/api/audit.h"
#include "services/api/methods.h"

#include "daemon/audit/audit.h"
#include "replica/view_sub.h"

#define COUNT(array) (sizeof(array) / sizeof(array)[0])
#define BATCH_SIZE   ((size_t)256 << 10) /* bytes of one call's records that are written together */
#define VALUE_MAX    2048                /* No valid parameter, other than a path, is longer. */

/* The events that mounts cause too. Any other event has the name of its method. */
static const struct {
    const char *method, *event;
} EVENTS[] = {
    {"fs.open", "open"},   {"fs.read", "open"}, {"fs.put", "create"},    {"fs.mkdir", "create"},
    {"fs.write", "write"}, {"fs.set", "set"},   {"fs.remove", "delete"}, {"fs.rename", "rename"},
    {"fs.link", "link"},   {"fs.copy", "copy"}, {"view.copy", "copy"},
};

/* The parameters that are copied into records. File data, attributes and secrets are not among them. */
static const char *const COPIED[] = {
    "at",           "tag",      "new_name", "sub",    "read_only", "recursive",          "force",
    "dry_run",      "mode",     "size",     "id",     "audit",     "require_encryption", "history_ms",
    "free_history", "bucket",   "url",      "writes", "if_at",     "shared_tags",        "refresh_ms",
    "trust",        "distrust", "quota"};

/* The parameters that can name a volume. All are examined, so that an extra one cannot divert attention from the real one. */
static const char *const SUBJECTS[] = {"view", "source", "volume", "name"};

struct subject {
    struct replica_id volume; /* zero: it is not audited yet, or the call concerns the whole node */
    struct replica_path name, version, sub; /* borrowed */
    bool is_source;
};

static struct node_audit *audit_of(const struct api_call *call)
{
    return node_get_audit(api_node(call->api));
}

static const char *event_of(const struct api_call *call)
{
    for (size_t i = 0; i < COUNT(EVENTS); i++)
        if (strcmp(EVENTS[i].method, call->method->name) == 0)
            return EVENTS[i].event;
    return call->method->name;
}

/* Subjects */

static bool find_text(const struct replica_pack_reader *map, const char *key, struct replica_path *ret_text)
{
    struct replica_pack_reader reader;
    return replica_pack_find(map, key, &reader) &&
           replica_pack_read_str(&reader, SIZE_MAX, &ret_text->text, &ret_text->size) == 0;
}

static bool enables_audit(const struct api_call *call)
{
    struct replica_pack_reader reader;
    bool is_on = false;
    return strncmp(call->method->name, "volume.", strlen("volume.")) == 0 &&
           api_params_find(call, "audit", &reader) && replica_pack_read_bool(&reader, &is_on) == 0 && is_on;
}

static struct subject subject_of_view(const struct api_call *call, const struct replica_view *view)
{
    const struct replica_view_options *options = &replica_view_info(view)->options;
    const struct gossip_volume *entry =
        gossip_control_volume(gossip_peer_control(api_peer(call)), &options->volume);
    const char *name = entry == NULL ? "" : entry->name;
    return (struct subject){.volume = options->volume,
                            .name = {name, strlen(name)},
                            .version = {options->version.text, strlen(options->version.text)},
                            .sub = replica_view_sub_shown(options)};
}

/* Returns whether the parameter names a view or a volume, audited or not. */
static bool find_subject(const struct api_call *call, const char *key, struct subject *ret_subject)
{
    const struct replica_view *view;
    struct replica_pack_reader reader;
    struct replica_path word;
    struct replica_id id;
    const char *at;
    if (api_params_find(call, key, &reader) && replica_pack_read_id(&reader, &id) == 0 &&
        (view = api_view(call, &id)) != NULL) {
        *ret_subject = subject_of_view(call, view);
        ret_subject->is_source = strcmp(key, "source") == 0;
        return true;
    }
    if (!find_text(&call->params, key, &word) || word.size == 0 || word.size > VALUE_MAX)
        return false;
    at = memchr(word.text, '@', word.size);
    *ret_subject = (struct subject){.name = {word.text, at == NULL ? word.size : (size_t)(at - word.text)}};
    if (at != NULL)
        ret_subject->version = (struct replica_path){at + 1, word.size - ret_subject->name.size - 1};
    const bool is_deleted =
        call->method->run == api_volume_undelete || call->method->run == api_volume_free_deleted;
    (void)audit_volumes_find(audit_of(call), word.text, ret_subject->name.size, is_deleted,
                             &ret_subject->volume);
    return true;
}

/* A call that is about to be denied gets only the record of its refusal, which is rate-limited. */
static bool may_read(const struct api_call *call, const struct subject *subject)
{
    char name[GOSSIP_VOLUME_NAME_MAX + 1] = "";
    if (subject->name.size > 0 && subject->name.size < sizeof name)
        memcpy(name, subject->name.text, subject->name.size);
    return api_may(call, name, NODE_RIGHT_READ);
}

/* Records */

static struct audit_record record_of_session(const struct api_session *session, const char *event, int error)
{
    return (struct audit_record){.route = session->caller.lent ? AUDIT_ROUTE_DASHBOARD : AUDIT_ROUTE_API,
                                 .event = event,
                                 .has_user = true,
                                 .uid = session->uid,
                                 .pid = (uint32_t)session->pid,
                                 .error = error};
}

static void copy_parameter(const struct api_call *call, const char *key, struct replica_buffer *fields)
{
    struct replica_pack_reader reader;
    struct replica_path text;
    struct replica_id id;
    uint64_t number;
    bool flag;
    const enum replica_pack_type type =
        api_params_find(call, key, &reader) ? replica_pack_peek(&reader) : REPLICA_PACK_NIL;
    if (type == REPLICA_PACK_STR && replica_pack_read_str(&reader, VALUE_MAX, &text.text, &text.size) == 0 &&
        text.size > 0)
        audit_line_text(fields, key, text.text, text.size);
    else if (type == REPLICA_PACK_INT && replica_pack_read_uint(&reader, AUDIT_SEQ_MAX, &number) == 0)
        audit_line_number(fields, key, number);
    else if (type == REPLICA_PACK_BOOL && replica_pack_read_bool(&reader, &flag) == 0)
        audit_line_bool(fields, key, flag);
    else if (type == REPLICA_PACK_BIN && replica_pack_read_id(&reader, &id) == 0)
        audit_line_id(fields, key, &id);
}

static void begin_record(const struct api_call *call, const struct subject *subject,
                         struct audit_record *record)
{
    audit_record_begin(audit_of(call), record);
    if (subject->name.size > 0)
        audit_line_text(&record->fields, "volume", subject->name.text, subject->name.size);
    if (subject->version.size > 0)
        audit_line_text(&record->fields, "version", subject->version.text, subject->version.size);
}

/* A path that is not valid makes the call fail, and is left out. */
static void add_path(struct audit_record *record, const char *key, struct replica_path sub,
                     struct replica_path given)
{
    char text[REPLICA_PATH_MAX + 1];
    size_t n;
    if (replica_path_canonicalize(given.text, given.size, text, &n) == 0)
        audit_record_path(record, key, sub, (struct replica_path){text, n});
}

/* An item is a path, an entry, or a pair of paths in the source and in the target. */
static bool read_item(struct replica_pack_reader item, bool is_source, struct replica_path *ret_path)
{
    size_t n;
    if (replica_pack_peek(&item) == REPLICA_PACK_MAP)
        return find_text(&item, "path", ret_path);
    if (replica_pack_peek(&item) == REPLICA_PACK_ARRAY && replica_pack_read_array(&item, SIZE_MAX, &n) == 0 &&
        !is_source)
        replica_pack_skip(&item);
    return replica_pack_read_str(&item, SIZE_MAX, &ret_path->text, &ret_path->size) == 0;
}

/* Writes a copy of `common` for each of the n items. */
static int record_items(const struct api_call *call, const struct subject *subject,
                        const struct audit_record *common, struct replica_pack_reader items, size_t n)
{
    struct audit_record batch = {.route = common->route};
    int rv = common->fields.failed ? REPLICA_E_NOMEM : 0;
    for (size_t i = 0; i < n && rv == 0; i++, replica_pack_skip(&items)) {
        struct replica_path path;
        if (!read_item(items, subject->is_source, &path))
            continue;
        audit_record_next(&batch, common);
        add_path(&batch, "path", subject->sub, path);
        if (batch.fields.size >= BATCH_SIZE || batch.fields.failed)
            rv = audit_record_end(audit_of(call), &batch);
    }
    return batch.fields.size > 0 ? audit_record_end(audit_of(call), &batch) : rv;
}

static bool is_method(const struct api_call *call, const char *name)
{
    return strcmp(call->method->name, name) == 0;
}

/* The number of items in the call's list of paths, or 0 if its method takes none. */
static size_t find_items(const struct api_call *call, struct replica_pack_reader *ret_items)
{
    size_t n = 0;
    if ((is_method(call, "fs.put") && api_params_find(call, "entries", ret_items)) ||
        (is_method(call, "view.copy") && api_params_find(call, "paths", ret_items)))
        replica_pack_read_array(ret_items, SIZE_MAX, &n);
    return n;
}

static void add_paths(const struct api_call *call, const struct subject *subject, struct audit_record *record)
{
    const bool has_two =
        is_method(call, "fs.rename") || is_method(call, "fs.link") || is_method(call, "fs.copy");
    struct replica_path path;
    if (find_text(&call->params, has_two ? "from" : "path", &path)) {
        if (is_method(call, "mount.create"))
            audit_line_text(&record->fields, "mount_point", path.text, path.size);
        else
            add_path(record, "path", subject->sub, path);
    }
    if (has_two && find_text(&call->params, "to", &path))
        add_path(record, "to", subject->sub, path);
}

static int record_subject(const struct api_call *call, const struct subject *subject, int error)
{
    struct audit_record record = record_of_session(call->session, event_of(call), error);
    struct replica_pack_reader items;
    struct subject other;
    const size_t n = error == 0 ? find_items(call, &items) : 0;
    int rv;
    record.is_repetitive = call->method->audit == API_AUDIT_ONCE;
    record.is_outcome = call->method->audit != API_AUDIT_REFUSALS && may_read(call, subject);
    begin_record(call, subject, &record);
    if (find_subject(call,
                     !subject->is_source               ? "source"
                     : is_method(call, "volume.clone") ? "name"
                                                       : "view",
                     &other))
        audit_line_text(&record.fields, subject->is_source ? "to_volume" : "from_volume", other.name.text,
                        other.name.size);
    if (n > 0) {
        rv = record_items(call, subject, &record, items, n);
        replica_buffer_close(&record.fields);
        return rv;
    }
    add_paths(call, subject, &record);
    for (size_t i = 0; i < COUNT(COPIED); i++)
        copy_parameter(call, COPIED[i], &record.fields);
    return audit_record_end(audit_of(call), &record);
}

static int record_call(const struct api_call *call, int error)
{
    int rv = 0;
    if (call->session == NULL || call->method == NULL ||
        (!audit_volumes_any(audit_of(call)) && !enables_audit(call)))
        return 0;
    if (call->method->audit == API_AUDIT_NODE)
        (void)record_subject(call, &(struct subject){0}, error);
    if (call->method->audit == API_AUDIT_NODE ||
        (call->method->audit == API_AUDIT_REFUSALS && error != REPLICA_E_DENIED))
        return 0;
    for (size_t i = 0; i < COUNT(SUBJECTS) && rv == 0; i++) {
        struct subject subject;
        if (find_subject(call, SUBJECTS[i], &subject) &&
            (audit_volumes_has(audit_of(call), &subject.volume) || enables_audit(call)) &&
            (error != 0 || may_read(call, &subject)))
            rv = record_subject(call, &subject, error);
    }
    return rv;
}

static int refuse_unrecorded(struct api_call *call, int code)
{
    char text[AUDIT_PROBLEM_MAX];
    if (code != 0) {
        audit_record_explain(audit_of(call), text);
        api_call_fail(call, code, "%s", text);
    }
    return code;
}

int api_audit_call_admit(struct api_call *call)
{
    return refuse_unrecorded(call, record_call(call, 0));
}

void api_audit_call_ended(const struct api_call *call, int code)
{
    (void)record_call(call, code);
}

int api_audit_call_open(struct api_call *call, const struct replica_view *view, struct replica_path path,
                        uint64_t offset)
{
    struct audit_record record;
    struct subject subject;
    if (call->session == NULL || !audit_volumes_has(audit_of(call), &replica_view_info(view)->options.volume))
        return 0;
    subject = subject_of_view(call, view);
    record = record_of_session(call->session, "open", 0);
    record.is_repetitive = true;
    record.is_first_part = offset == 0;
    begin_record(call, &subject, &record);
    audit_record_path(&record, "path", subject.sub, path);
    audit_line_string(&record.fields, "access", "read");
    copy_parameter(call, "at", &record.fields);
    return refuse_unrecorded(call, audit_record_end(audit_of(call), &record));
}

void api_audit_call_refused(const struct api_session *session)
{
    struct node_audit *audit = node_get_audit(api_node(session->api));
    struct audit_record record = record_of_session(session, "connect", REPLICA_E_DENIED);
    if (!audit_volumes_any(audit))
        return;
    audit_record_begin(audit, &record);
    (void)audit_record_end(audit, &record);
}
