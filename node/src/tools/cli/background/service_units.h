/* service_units: the files that systemd and AppArmor read. The units are those of node/debian, unchanged. A drop-in for
 * each names the programs, and that of the node has its options. An operator's `systemctl edit` comes later
 * in the order of drop-ins, and so overrides them. */
#ifndef CLI_BACKGROUND_SERVICE_UNITS_H
#define CLI_BACKGROUND_SERVICE_UNITS_H

#include "tools/cli/background/state.h"

/* The texts of the units and of the profile. The build generates them (node/CMakeLists.txt). */
extern const char BACKGROUND_SERVICE_UNITS_NODE[];
extern const char BACKGROUND_SERVICE_UNITS_HELPER[];
extern const char BACKGROUND_SERVICE_UNITS_PROFILE[];

/* Brings the files up to date, and has systemd read them. It sets *is_changed if any was replaced. */
int background_service_units_install(const struct background_state *state,
                                     const struct background_options *options, bool *is_changed);
/* The package's units and the operator's drop-ins stay. */
int background_service_units_remove(void);

#endif
