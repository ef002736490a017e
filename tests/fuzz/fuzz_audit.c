/* The audit log: any text becomes one line of valid JSON, any change of a line is found, and the decoders stay in bounds. */
#include "daemon/audit/message.h"
#include "daemon/audit/verify.h"

#include <assert.h>
#include <jansson.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

static bool has_no_head(void *context, struct audit_recorded_head *ret_head)
{
    (void)context, (void)ret_head;
    return false;
}

static void ignore_problem(void *context, const char *text)
{
    (void)context, (void)text;
}

static bool is_accepted(const uint8_t *line, size_t n)
{
    struct audit_verifier verifier = {.next_head = has_no_head, .on_problem = ignore_problem};
    audit_verify_line(&verifier, (const char *)line, n);
    return verifier.problems == 0;
}

static void check_text(const uint8_t *data, size_t n)
{
    struct replica_buffer fields = {0}, line = {0};
    struct audit_head head = {0};
    char hex[2 * AUDIT_TEXT_MAX + 1];
    json_t *record, *exact;
    audit_line_text(&fields, "path", (const char *)data, n);
    audit_line_seal(&line, &head, n, fields.data, fields.size);
    assert(memchr(line.data, '\n', line.size) == line.data + line.size - 1);
    record = json_loadb((const char *)line.data, line.size, JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, NULL);
    exact = json_object_get(record, "path_hex");
    assert(json_object_size(record) == 4u + (exact != NULL));
    replica_hex_format(data, n, hex);
    assert(exact != NULL ? strcmp(json_string_value(exact), hex) == 0
                         : memcmp(json_string_value(json_object_get(record, "path")), data, n) == 0);
    assert(is_accepted(line.data, line.size));
    line.data[data[0] % line.size] ^= (uint8_t)(1 << data[n - 1] % 8);
    assert(!is_accepted(line.data, line.size));
    json_decref(record);
    replica_buffer_close(&fields);
    replica_buffer_close(&line);
}

static void check_message(const uint8_t *data, size_t n)
{
    struct audit_message message, again;
    struct replica_buffer written = {0};
    if (!audit_message_read(data[0], data + 1, n - 1, &message))
        return;
    audit_message_pack(&message, &written);
    assert(audit_message_read(data[0], written.data, written.size, &again));
    assert(again.seq == message.seq &&
           replica_bytes_compare(again.bytes, again.size, message.bytes, message.size) == 0);
    replica_buffer_close(&written);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct audit_begin begin;
    if (n == 0 || n > AUDIT_TEXT_MAX)
        return 0;
    check_text(data, n);
    check_message(data, n);
    (void)is_accepted(data, n);
    (void)audit_line_parse_begin((const char *)data, n, &begin);
    return 0;
}
