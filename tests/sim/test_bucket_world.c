/* The simulated bucket itself. */
#include "bucket_support.h"

/* A volume with a bucket takes commits, and its files are read elsewhere. */
static void a_file_is_written_and_read(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 1 /* seed */, 5 /* nodes */);
    test_bucket_publish(&test, 3, "a", 100000 /* bytes */, 1 /* seed */);
    test_bucket_see(&test, 4, "a", 100000 /* bytes */, 1 /* seed */);
    test_bucket_end(&test);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_file_is_written_and_read),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
