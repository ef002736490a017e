/* Addresses of nodes, as settings and other members write them. */
#include "gossip/endpoint.h"
#include "replica/error.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

static struct gossip_endpoint parse(const char *text)
{
    struct gossip_endpoint endpoint;
    if (gossip_endpoint_parse(text, &endpoint) != 0)
        fail_msg("%s is refused", text);
    return endpoint;
}

static void expect_parts(const char *text, const char *host, const char *name, uint32_t port)
{
    const struct gossip_endpoint endpoint = parse(text);
    char shown[GOSSIP_ENDPOINT_MAX + 1];
    assert_string_equal(endpoint.host, host);
    assert_int_equal(endpoint.port, port);
    gossip_endpoint_name(&endpoint, shown);
    assert_string_equal(shown, name);
    gossip_endpoint_format(&endpoint, endpoint.port, shown);
    assert_string_equal(shown, text);
}

static void a_host_and_a_port(void **state)
{
    (void)state;
    expect_parts("tcp://10.0.0.1:7410", "10.0.0.1", "10.0.0.1", 7410);
    expect_parts("tcp://gpu-1.example_net:1", "gpu-1.example_net", "gpu-1.example_net", 1);
    expect_parts("tcp://[fe80::1%eth0]:65534", "[fe80::1%eth0]", "fe80::1%eth0", 65534);
    expect_parts("tcp://*:0", "*", "*", 0);
}

static void what_is_no_address_is_refused(void **state)
{
    static const char *const WRONG[] = {"",
                                        "tcp",
                                        "tcp://",
                                        "tcp://host",
                                        "tcp://host:",
                                        "tcp://:7410",
                                        "host:7410",
                                        "udp://host:7410",
                                        "TCP://host:7410",
                                        "tcp://host:65535",
                                        "tcp://host:99999",
                                        "tcp://host:4294974706",
                                        "tcp://host:-1",
                                        "tcp://host:+1",
                                        "tcp://host: 1",
                                        "tcp://host:7410x",
                                        "tcp://host:7410/",
                                        "tcp://host:7410,tcp://host:7411",
                                        "tcp://a b:7410",
                                        "tcp://a/b:7410",
                                        "tcp://a;b:7410",
                                        "tcp://a\nb:7410",
                                        "tcp://**:7410",
                                        "tcp://::1:7410",
                                        "tcp://[::1:7410",
                                        "tcp://::1]:7410",
                                        "tcp://[]:7410",
                                        "tcp://[::1]x:7410",
                                        "tcp://[[::1]]:7410",
                                        "tcp://m\xc3\xbcnchen:7410"};
    struct gossip_endpoint endpoint = {.port = 3};
    char text[GOSSIP_ENDPOINT_MAX + 2] = "tcp://";
    (void)state;
    for (size_t i = 0; i < sizeof WRONG / sizeof WRONG[0]; i++)
        if (gossip_endpoint_parse(WRONG[i], &endpoint) != REPLICA_E_INVALID)
            fail_msg("\"%s\" is taken", WRONG[i]);
    memset(text + strlen(text), 'a', sizeof text - strlen(text) - 1);
    strcpy(text + sizeof text - 3, ":1"); /* one byte too long */
    assert_int_equal(gossip_endpoint_parse(text, &endpoint), REPLICA_E_INVALID);
    assert_int_equal(endpoint.port, 3); /* untouched */
    strcpy(text + sizeof text - 4, ":1");
    (void)parse(text);
}

static void some_stand_for_this_machine(void **state)
{
    static const char *const LOOPBACK[] = {"tcp://127.0.0.1:1", "tcp://127.9.9.9:1", "tcp://[::1]:1",
                                           "tcp://localhost:1"},
                             *const ANY[] = {"tcp://*:1", "tcp://0.0.0.0:1", "tcp://[::]:1"};
    struct gossip_endpoint endpoint = parse("tcp://10.0.0.1:1");
    (void)state;
    assert_false(gossip_endpoint_is_loopback(&endpoint) || gossip_endpoint_is_any(&endpoint));
    for (size_t i = 0; i < sizeof LOOPBACK / sizeof LOOPBACK[0]; i++) {
        endpoint = parse(LOOPBACK[i]);
        assert_true(gossip_endpoint_is_loopback(&endpoint) && !gossip_endpoint_is_any(&endpoint));
    }
    for (size_t i = 0; i < sizeof ANY / sizeof ANY[0]; i++) {
        endpoint = parse(ANY[i]);
        assert_true(gossip_endpoint_is_any(&endpoint) && !gossip_endpoint_is_loopback(&endpoint));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_host_and_a_port),
        cmocka_unit_test(what_is_no_address_is_refused),
        cmocka_unit_test(some_stand_for_this_machine),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
