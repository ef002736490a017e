/* The proxy variables mean what they mean to Python's urllib and Go's httpproxy. */
#include "platform/http/proxy.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

static struct http_url url_of(const char *text)
{
    struct http_url url;

    assert_int_equal(http_url_parse(text, &url), 0);
    return url;
}

static bool is_bypassed(const char *no_proxy, const char *text)
{
    const struct http_url url = url_of(text);

    return http_proxy_is_bypassed(no_proxy, &url);
}

static void each_kind_of_entry_covers_only_its_urls(void **state)
{
    static const struct {
        const char *no_proxy, *covered, *other;
    } CASES[] = {
        {"s3.lab", "http://s3.lab:9000", "http://as3.lab"},
        {"S3.Lab", "https://bucket.s3.lab.", "http://s3.lab.example"},
        {".lab", "http://s3.lab", "http://slab"},
        {"*.lab", "http://s3.lab", "http://slab"},
        {"s3.lab:9000", "http://bucket.s3.lab:9000", "http://s3.lab:9001"},
        {"s3.lab:443", "https://s3.lab", "http://s3.lab"},
        {"a, b ,,c d", "http://c", "http://e"},
        {"10.1.2.3:9000", "http://10.1.2.3:9000", "http://10.1.2.3"},
        {"2.3,10.1.2.4", "http://10.1.2.4", "http://10.1.2.3"},
        {"fd00::80", "http://[fd00:0::80]:9000", "http://[fd00::]"},
        {"[fd00::1]:9000", "http://[fd00::1]:9000", "http://[fd00::1]"},
        {"fd00::/8", "http://[fd12::1]", "http://[fe00::1]"},
        {"0.0.0.0/0", "http://10.1.2.3", "http://[::1]"},
        {".,:80,[,[],/8,10.0.0.0/33,a:x,a:,b", "http://b", "http://a"},
    };
    (void)state;

    for (size_t i = 0; i < sizeof CASES / sizeof CASES[0]; i++)
        if (!is_bypassed(CASES[i].no_proxy, CASES[i].covered) ||
            is_bypassed(CASES[i].no_proxy, CASES[i].other))
            fail_msg("no_proxy=%s", CASES[i].no_proxy);
    assert_true(is_bypassed("localhost,*", "https://s3.lab"));
}

/* Each prefix length, against each address that differs in one bit. */
static void a_network_covers_the_addresses_that_share_its_prefix(void **state)
{
    char network[32], url[32];
    (void)state;

    for (unsigned prefix = 0; prefix <= 32; prefix++)
        for (unsigned bit = 0; bit < 32; bit++) {
            const uint32_t host = 0x0a141e28 /* 10.20.30.40 */ ^ (0x80000000u >> bit);
            snprintf(network, sizeof network, "10.20.30.40/%u", prefix);
            snprintf(url, sizeof url, "http://%u.%u.%u.%u", host >> 24, host >> 16 & 255, host >> 8 & 255,
                     host & 255);
            assert_int_equal(is_bypassed(network, url), bit >= prefix);
        }
}

static void the_scheme_and_then_the_lower_case_choose_the_variable(void **state)
{
    const struct http_url plain = url_of("http://s3.lab"), tls = url_of("https://s3.lab");
    (void)state;

    clearenv();
    setenv("HTTP_PROXY", "upper", 1);
    assert_string_equal(http_proxy_choose(&plain), "upper");
    assert_null(http_proxy_choose(&tls));

    setenv("http_proxy", "", 1);
    assert_null(http_proxy_choose(&plain));

    setenv("http_proxy", "lower", 1);
    setenv("ALL_PROXY", "all", 1);
    assert_string_equal(http_proxy_choose(&plain), "lower");
    assert_string_equal(http_proxy_choose(&tls), "all");

    setenv("NO_PROXY", "lab", 1);
    assert_null(http_proxy_choose(&tls));
}

static void an_http_proxy_has_the_port_of_http(void **state)
{
    (void)state;

    assert_int_equal(http_proxy_default_port("proxy.lab"), 80);
    assert_int_equal(http_proxy_default_port("http://proxy.lab"), 80);
    assert_int_equal(http_proxy_default_port("socks5://proxy.lab"), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_kind_of_entry_covers_only_its_urls),
        cmocka_unit_test(a_network_covers_the_addresses_that_share_its_prefix),
        cmocka_unit_test(the_scheme_and_then_the_lower_case_choose_the_variable),
        cmocka_unit_test(an_http_proxy_has_the_port_of_http),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
