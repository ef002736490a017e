/* The parser of a LIST's result. */
#include "bucket/format/bucket_page.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static int count_entry(void *context, const struct gossip_bucket_listed *entry)
{
    (void)entry;
    ++*(int *)context;
    return 0;
}

/* Each character is a key of a page that follows "b". Returns the number of entries, or the error. */
static int read_page(const char *keys, bool has_more, size_t cut_bytes)
{
    char last[GOSSIP_BUCKET_KEY_MAX + 1] = "b";
    struct replica_buffer page = {.size = 0};
    int n = 0, rv;
    replica_buffer_append(&page, &has_more, sizeof has_more);
    for (; *keys != '\0'; keys++) {
        const struct gossip_bucket_listed listed = {.key = {*keys}, .size = 1, .modified_ms = 2};
        replica_buffer_append(&page, &listed, sizeof listed);
    }
    rv = bucket_page_read(&(struct bucket_answer){.data = page.data, .size = page.size - cut_bytes}, last,
                          count_entry, &n, &has_more);
    replica_buffer_close(&page);
    return rv != 0 ? rv : n;
}

static void keys_ascend_and_a_listing_advances(void **state)
{
    (void)state;
    assert_int_equal(read_page("", false, 0), 0);
    assert_int_equal(read_page("ccd", true, 0), 2);
    assert_int_equal(read_page("dc", false, 0), REPLICA_E_MALFORMED);
    assert_int_equal(read_page("a", false, 0), REPLICA_E_MALFORMED);
    assert_int_equal(read_page("b", true, 0), REPLICA_E_MALFORMED);
}

static void a_truncated_entry_is_malformed(void **state)
{
    (void)state;
    for (size_t cut = 1; cut < sizeof(struct gossip_bucket_listed); cut++)
        assert_int_equal(read_page("cd", false, cut), REPLICA_E_MALFORMED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keys_ascend_and_a_listing_advances),
        cmocka_unit_test(a_truncated_entry_is_malformed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
