/* Exit codes for what went wrong. */
#include "tools/cli/cli.h"

#include <errno.h>

int cli_exit_of(int error)
{
    switch (error) {
    case 0:
        return CLI_DONE;
    case REPLICA_E_EXISTS:
    case REPLICA_E_INVALID:
    case REPLICA_E_REFUSED:
    case REPLICA_E_PERM:
        return CLI_REFUSED;
    case REPLICA_E_UNAVAILABLE:
    case REPLICA_E_UNLISTED:
        return CLI_UNAVAILABLE;
    case REPLICA_E_INDETERMINATE:
        return CLI_INDETERMINATE;
    case REPLICA_E_NOSPACE:
    case REPLICA_E_TOOBIG:
        return CLI_NO_SPACE;
    case REPLICA_E_BUSY:
    case REPLICA_E_CONFLICT:
        return CLI_BUSY;
    case REPLICA_E_DENIED:
        return CLI_DENIED;
    case REPLICA_E_CANCELLED:
        return CLI_INTERRUPTED;
    default:
        return CLI_FAILED;
    }
}

int cli_exit_of_errno(int error)
{
    return error == ENOSPC || error == EDQUOT || error == EFBIG ? CLI_NO_SPACE : CLI_FAILED;
}
