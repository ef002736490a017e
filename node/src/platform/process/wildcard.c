#include "platform/process/wildcard.h"

#include <ifaddrs.h>
#include <netinet/in.h>
#include <stddef.h>

static bool is_routable_ipv6(const struct sockaddr *address)
{
    if (address == NULL || address->sa_family != AF_INET6)
        return false;

    const struct in6_addr *v6 = &((const struct sockaddr_in6 *)address)->sin6_addr;
    return !IN6_IS_ADDR_LOOPBACK(v6) && !IN6_IS_ADDR_LINKLOCAL(v6);
}

bool node_wildcard_is_ipv6(void)
{
    struct ifaddrs *all;
    if (getifaddrs(&all) != 0)
        return false;

    bool is_found = false;
    for (const struct ifaddrs *one = all; one != NULL && !is_found; one = one->ifa_next)
        is_found = is_routable_ipv6(one->ifa_addr);

    freeifaddrs(all);
    return is_found;
}
