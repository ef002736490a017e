/* A low-water mark must leave a connection's window free to grow. */
#include "platform/process/tcp.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

static int get_option(int fd, int name)
{
    int value = 0;
    socklen_t size = sizeof value;

    assert_int_equal(getsockopt(fd, SOL_SOCKET, name, &value, &size), 0);
    return value;
}

static void a_mark_takes_at_most_a_quarter_of_the_buffer(void **state)
{
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    const int buffer_size = get_option(fd, SO_RCVBUF);
    (void)state;

    node_tcp_set_low_water(fd, buffer_size);
    assert_int_equal(get_option(fd, SO_RCVLOWAT), buffer_size / 4);
    assert_int_equal(get_option(fd, SO_RCVBUF), buffer_size);

    node_tcp_set_low_water(fd, 100 /* bytes */);
    assert_int_equal(get_option(fd, SO_RCVLOWAT), 100);

    close(fd);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_mark_takes_at_most_a_quarter_of_the_buffer)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
