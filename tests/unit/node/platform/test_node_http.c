/* Where figures are served: the address as an operator writes it. Requests are
 * tests/integration/test_metrics.py's. */
/* Labels: threaded */
#include "platform/process/http.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static void test_addresses(void **state)
{
    static const char *const GOOD[] = {"127.0.0.1:7412", "0.0.0.0:1",      "[::1]:65535",
                                       "[fe80::1]:80",   "localhost:7412", "*:7412"};
    static const char *const BAD[] = {
        "",
        ":7412",
        "7412",
        "127.0.0.1",
        "127.0.0.1:",
        "127.0.0.1:0",
        "127.0.0.1:65536",
        "127.0.0.1:80x",
        "::1:7412",
        "[::1]",
        "elsewhere:7412",
        "127.0.0.1.5:80",
        "[127.0.0.1]:",
        "tcp://127.0.0.1:80",
        "1111111111111111111111111111111111111111111111111111111111111111111111:80"};
    (void)state;
    for (size_t i = 0; i < sizeof GOOD / sizeof GOOD[0]; i++)
        assert_true(node_http_address_is_valid(GOOD[i]));
    for (size_t i = 0; i < sizeof BAD / sizeof BAD[0]; i++)
        assert_false(node_http_address_is_valid(BAD[i]));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_addresses)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
