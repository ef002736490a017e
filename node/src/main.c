/* main of `remora`: a client of a node. `remora node` itself is a program beside it (main_node.c): its
 * libraries take longer to load than most verbs take to run. */
#include "platform/process/memory.h"
#include "platform/process/standard_streams.h"
#include "tools/cli/cli.h"
#include "tools/cli/fstab/programs.h"

#include <string.h>

int main(int argc, char **argv)
{
    standard_streams_take();
    if (argc > 1 && strcmp(argv[1], "node") == 0)
        return cli_become_node(argv);
    if (argc > 0 && strcmp(basename(argv[0]), FSTAB_HELPER_NAME) == 0)
        return fstab_helper_main(argc, argv);
    if (argc > 0 && strcmp(basename(argv[0]), FSTAB_GENERATOR_NAME) == 0)
        return fstab_generator_main(argc, argv);
    memory_keep();
    return cli_main(argc, argv);
}
