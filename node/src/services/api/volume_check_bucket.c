/* volume.check_bucket: one page of a check of the volume's bucket (gossip/bucket_check.h). */
#include "services/api/methods.h"

#include "gossip/bucket.h"
#include "gossip/bucket_check.h"

#include <stdlib.h>
#include <string.h>

struct paging {
    char name[GOSSIP_VOLUME_NAME_MAX + 1];
    struct api_path path;
    struct gossip_bucket_check check;
    struct gossip_bucket_request request;
};

/* A cursor is the id of the check, and the number of its next page. */
#define CURSOR_SIZE (REPLICA_ID_SIZE + 8)

static void pack_text(struct replica_buffer *out, const char *key, struct replica_path text)
{
    api_pack_key(out, key);
    replica_pack_str(out, text.text, text.size);
}

static void pack_finding(struct replica_buffer *out, const struct gossip_bucket_finding *finding)
{
    static const char *const STATES[] = {"damaged", "repaired", "lost"};
    replica_pack_map(out, 5);
    pack_text(out, "path", finding->path);
    pack_text(out, "tag", finding->tag);
    api_pack_bool(out, "history", finding->is_history);
    api_pack_cstr(out, "state", STATES[finding->kind]);
    pack_text(out, "reason", finding->reason);
}

static void pack_cursor(struct replica_buffer *out, const struct gossip_bucket_check *check, bool is_last)
{
    uint8_t cursor[CURSOR_SIZE];
    memcpy(cursor, check->id.bytes, REPLICA_ID_SIZE);
    replica_u64_encode(check->page + 1, cursor + REPLICA_ID_SIZE);
    api_pack_key(out, "cursor");
    if (is_last)
        replica_pack_nil(out);
    else
        replica_pack_bin(out, cursor, sizeof cursor);
}

static bool is_sound_page(const uint8_t *result, size_t n)
{
    struct gossip_bucket_check_page page = {.findings_n = 0};
    struct gossip_bucket_finding finding;
    struct replica_pack_reader reader;
    replica_pack_reader_init(&reader, result, n);
    (void)gossip_bucket_check_read_page(&reader, &page);
    for (size_t i = 0; i < page.findings_n && !reader.failed; i++)
        (void)gossip_bucket_check_read_finding(&reader, &finding);
    return !reader.failed;
}

static void on_check_page(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    const struct paging *paging = call->state;
    struct gossip_bucket_check_page page;
    struct gossip_bucket_finding finding;
    struct replica_pack_reader reader;
    struct replica_buffer reply;
    (void)context;
    replica_pack_reader_init(&reader, result, n);
    if (code != 0) {
        api_call_fail_answer(call, paging->name, code, result, n);
        return;
    }
    if (!is_sound_page(result, n) || gossip_bucket_check_read_page(&reader, &page) != 0) {
        api_call_fail(call, REPLICA_E_MALFORMED, "the voter's answer could not be decoded");
        return;
    }
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 8);
    pack_cursor(&reply, &paging->check, page.is_last);
    api_pack_bool(&reply, "repair", page.repairs);
    api_pack_uint(&reply, "objects", page.objects);
    api_pack_uint(&reply, "object_bytes", page.object_bytes);
    api_pack_uint(&reply, "bad_objects", page.bad_objects);
    api_pack_uint(&reply, "read_bytes", page.read_bytes);
    api_pack_uint(&reply, "verified_claims", page.verified_claims);
    api_pack_key(&reply, "files");
    replica_pack_array(&reply, page.findings_n);
    for (size_t i = 0; i < page.findings_n && gossip_bucket_check_read_finding(&reader, &finding) == 0; i++)
        pack_finding(&reply, &finding);
    api_call_reply(call, &reply);
}

static int read_cursor(struct api_call *call, struct gossip_bucket_check *check)
{
    struct replica_pack_reader reader;
    const uint8_t *cursor;
    size_t n;
    api_random_id(&check->id);
    if (!api_params_find(call, "cursor", &reader))
        return 0;
    if (replica_pack_read_bin(&reader, CURSOR_SIZE, &cursor, &n) != 0 || n != CURSOR_SIZE) {
        api_call_fail(call, REPLICA_E_INVALID,
                      "`cursor` must be the one that the previous call has returned");
        return REPLICA_E_INVALID;
    }
    memcpy(check->id.bytes, cursor, REPLICA_ID_SIZE);
    check->page = replica_u64_decode(cursor + REPLICA_ID_SIZE);
    return 0;
}

void api_volume_check_bucket(struct api_call *call)
{
    const struct gossip_volume *volume;
    struct paging *paging;
    if (api_params_get_volume(call, "name", &volume) != 0)
        return;
    paging = api_call_new_state(call, sizeof *paging, free);
    if (paging == NULL || read_cursor(call, &paging->check) != 0 ||
        api_params_get_bool(call, "repair", &paging->check.repairs) != 0 ||
        api_params_get_path(call, "path", false, &paging->path) != 0)
        return;
    memcpy(paging->name, volume->name, sizeof paging->name);
    paging->check.repairs = paging->check.repairs && api_is_own(call);
    paging->check.path = (struct replica_path){paging->path.text, strlen(paging->path.text)};
    paging->request = (struct gossip_bucket_request){.kind = GOSSIP_BUCKET_CHECK, .check = &paging->check};
    api_request(call,
                &(struct gossip_peer_request){
                    .kind = GOSSIP_PEER_BUCKET, .volume = volume->id, .bucket = &paging->request},
                on_check_page, NULL);
}
