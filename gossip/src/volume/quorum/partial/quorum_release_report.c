/* Reports are not acknowledged. A changed list is sent at once, and repeated at doubling intervals. */
#include "volume/quorum/partial/quorum_release.h"

#include "replica/number.h"
#include "volume/quorum/quorum_wire.h"

#include <stdlib.h>

struct release_report {
    struct replica_link link;
    struct replica_id volume;
    struct replica_buffer list, previous; /* encoded releases, of this scan and of the one before */
    size_t n;
    uint64_t due_tick, pause_ticks;
};

static void free_report(struct gossip_quorum *quorum, struct release_report *report)
{
    replica_list_remove(&quorum->releases.reports, &report->link);
    replica_buffer_close(&report->list);
    replica_buffer_close(&report->previous);
    free(report);
}

void quorum_release_report_close(struct gossip_quorum *quorum)
{
    REPLICA_LIST_EACH (struct release_report, report, &quorum->releases.reports, link)
        free_report(quorum, report);
}

/* NULL: no memory. */
static struct release_report *report_of(struct gossip_quorum *quorum, const struct replica_id *volume)
{
    REPLICA_LIST_EACH (struct release_report, report, &quorum->releases.reports, link)
        if (replica_id_equal(&report->volume, volume))
            return report;
    struct release_report *report = calloc(1, sizeof *report);
    if (report != NULL) {
        report->volume = *volume;
        replica_list_append(&quorum->releases.reports, &report->link);
    }
    return report;
}

static int list_view(struct gossip_quorum *quorum, const struct replica_view *view)
{
    const struct replica_view_options *options = &replica_view_info(view)->options;
    struct replica_release release;
    struct replica_path below;
    if (!replica_tag_of_tree(options->sub, &release.tree, &below) ||
        !quorum->releases.keeps(quorum->releases.context, view))
        return 0;
    const struct partial_layer *layer =
        replica_view_is_release(options) ? quorum_partial_of_view(quorum, view) : NULL;
    memcpy(release.tag, layer != NULL ? layer->stored.snapshot.release.tag : options->version.text,
           sizeof release.tag);
    struct release_report *report = report_of(quorum, &options->volume);
    if (report != NULL && report->n < REPLICA_RELEASES_MAX) {
        REPLICA_ENCODE(&report->list, replica_release_code, &release);
        report->n++;
    }
    return report == NULL || report->list.failed ? REPLICA_E_NOMEM : 0;
}

static int send_report(struct gossip_quorum *quorum, struct release_report *report,
                       struct gossip_update *update)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &report->volume);
    const struct partial_question question = {.is_report = true,
                                              .releases = record_items_of(&report->list, report->n)};
    struct gossip_seats seats = {.n = 0};
    if (volume != NULL)
        gossip_configuration_seats(&volume->configuration, &seats);
    QUORUM_SEND_EACH(update, seats.stores, quorum_wire_other_seats(quorum, &seats), QUORUM_SNAPSHOT_ASK,
                     &report->volume, quorum_partial_serve_code_question, &question, false);
    report->due_tick = quorum->releases.ticks + report->pause_ticks;
    report->pause_ticks = replica_min(2 * report->pause_ticks, RELEASE_RENEW_TICKS);
    return quorum_release_take_list(quorum, &report->volume, &quorum->table->self, question.releases, update);
}

int quorum_release_report(struct gossip_quorum *quorum, struct gossip_update *update)
{
    int rv = 0;
    quorum->releases.is_report_due = false;
    REPLICA_LIST_EACH (struct release_report, report, &quorum->releases.reports, link) {
        replica_buffer_close(&report->previous);
        report->previous = report->list;
        replica_buffer_init(&report->list);
        report->n = 0;
    }
    for (size_t i = 0; rv == 0 && i < replica_view_table_count(quorum->views); i++)
        rv = list_view(quorum, replica_view_table_at(quorum->views, i));
    REPLICA_LIST_EACH (struct release_report, report, &quorum->releases.reports, link) {
        if (replica_bytes_compare(report->list.data, report->list.size, report->previous.data,
                                  report->previous.size) != 0) {
            report->due_tick = 0;
            report->pause_ticks = 1;
        }
        if (rv == 0 && quorum->releases.ticks >= report->due_tick)
            rv = send_report(quorum, report, update);
        if (report->n == 0 && report->pause_ticks == RELEASE_RENEW_TICKS)
            free_report(quorum, report);
    }
    return rv;
}
