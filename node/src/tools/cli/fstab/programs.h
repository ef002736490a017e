/* programs: the two further names of the command, through which volumes are mounted from /etc/fstab.
 *
 *   helper.c       `mount.remora`, which mount(8) runs for the type remora
 *   generator.c    `remora-generator`, with which systemd orders those mounts after the node
 *   invocation.h   what mount(8) does not pass on to its helper
 *   request.h      the source and the options of a mount
 *   supervisor.h   the process that stays with a mount
 *   lines.h        the lines of /etc/fstab
 *
 * Both take argv as main has it, and return an exit code. */
#ifndef CLI_FSTAB_PROGRAMS_H
#define CLI_FSTAB_PROGRAMS_H

#define FSTAB_HELPER_NAME    "mount.remora"
#define FSTAB_GENERATOR_NAME "remora-generator"

int fstab_helper_main(int argc, char **argv);
int fstab_generator_main(int argc, char **argv);

#endif
