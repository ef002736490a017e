#include "platform/process/supervisor.h"

#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define MESSAGE_MAX 1024 /* A longer status is cut. */

void supervisor_notify(const char *format, ...)
{
    const char *name = getenv("NOTIFY_SOCKET");
    const size_t name_n = name != NULL ? strlen(name) : 0;
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    char message[MESSAGE_MAX];
    va_list arguments;
    int fd;
    if (name_n < 2 || name_n > sizeof address.sun_path || (name[0] != '/' && name[0] != '@'))
        return;
    memcpy(address.sun_path, name, name_n);
    if (name[0] == '@') /* the abstract namespace */
        address.sun_path[0] = '\0';
    va_start(arguments, format);
    (void)vsnprintf(message, sizeof message, format, arguments);
    va_end(arguments);
    fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return;
    (void)sendto(fd, message, strlen(message), MSG_NOSIGNAL, (const struct sockaddr *)&address,
                 (socklen_t)(offsetof(struct sockaddr_un, sun_path) + name_n));
    close(fd);
}
