/* main of `remora node`, which `remora` hands its arguments to; and of `remora doctor`, where no node
 * answers. */
#include "daemon/shell/node_main.h"
#include "fs/mount/notifier.h"
#include "fs/mountd/keeper.h"
#include "platform/process/memory.h"
#include "platform/process/standard_streams.h"
#include "services/doctor/doctor.h"

#include <string.h>

int main(int argc, char **argv)
{
    mount_notifier_enter(argc, argv);
    mountd_keeper_enter(argc, argv);
    standard_streams_take();
    memory_keep();
    if (argc > 1 && strcmp(argv[1], "doctor") == 0)
        return doctor_main(argc - 1, argv + 1);
    if (argc > 1 && strcmp(argv[1], "node") == 0)
        return node_main(argc - 1, argv + 1);
    return node_main(argc, argv); /* called by its own name: the first word is an option already */
}
