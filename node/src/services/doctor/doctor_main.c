/* `remora doctor` where no node answers: the command line runs this in the node's program, which can open
 * what a node does. */
#include "backends/transport/transport.h"
#include "daemon/shell/node_main.h"
#include "replica/pack.h"
#include "services/doctor/doctor.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define PACKAGED "/etc/remora/node.conf" /* the node's settings where the Debian package was installed */

enum { EXIT_OK = 0, EXIT_FAILED = 1, EXIT_USAGE = 2 };

static void look(struct doctor_report *report, const struct node_config *config, const char *why)
{
    struct doctor_peer peers[GOSSIP_JOIN_MAX];
    doctor_say(report, "node", DOCTOR_WRONG,
               "start the node and read its log, or select another node with --socket. The remaining checks "
               "ran locally, with the settings after --, or else with those in " PACKAGED " if it exists",
               "the node does not answer: %s", why);
    doctor_machine(report, config, false);
    for (size_t i = 0; i < config->join_n; i++) {
        snprintf(peers[i].endpoint, sizeof peers[i].endpoint, "%s", config->join[i]);
        peers[i].bulk_port = node_transport_usual_bulk_port(config->join[i]);
    }
    if (config->join_n > 0)
        doctor_reach(report, "join", peers, config->join_n,
                     "start that node, or open its three ports in all firewalls");
}

static int write_out(const struct doctor_report *report)
{
    struct replica_buffer head;
    bool written;
    replica_buffer_init(&head);
    replica_pack_array(&head, report->n);
    written = !head.failed && !report->items.failed && fwrite(head.data, head.size, 1, stdout) == 1 &&
              fwrite(report->items.data, report->items.size, 1, stdout) == 1 && fflush(stdout) == 0;
    replica_buffer_close(&head);
    return written ? EXIT_OK : EXIT_FAILED;
}

/* argv: a verb and options of `remora node`. */
static int read_config(struct node_config *config, int argc, char **argv, char **ret_message)
{
    char flag[] = "--config", file[] = PACKAGED, *packaged[] = {argv[0], flag, file, NULL};
    if (argc == 1 && getenv("REMORA_CONFIG") == NULL && access(PACKAGED, R_OK) == 0)
        return node_main_config(config, 3, packaged, ret_message);
    return node_main_config(config, argc, argv, ret_message);
}

int doctor_main(int argc, char **argv)
{
    struct doctor_report report;
    struct node_config config;
    char *message = NULL;
    int code = EXIT_USAGE;
    if (argc < 2 || node_config_init(&config) != 0)
        return EXIT_FAILED;
    doctor_report_init(&report);
    if (read_config(&config, argc - 1, argv + 1, &message) != 0) {
        fprintf(stderr, "remora: %s\n", message != NULL ? message : "out of memory");
    } else {
        look(&report, &config, argv[1]);
        code = write_out(&report);
    }
    free(message);
    doctor_report_close(&report);
    node_config_close(&config);
    return code;
}
