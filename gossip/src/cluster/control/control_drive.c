/* The leader takes changes of volumes' voters from phase to phase, and begins them.
 *
 * It decides by what the seats report under the very (epoch, phase) that its registry has, and proposes one
 * step at a time. Nothing of what it knows here has to survive: a new leader hears the reports anew, and a
 * step that two leaders propose is taken once.
 *
 *   learning → joint    every new member holds all that is committed, and a majority of the next ones does
 *   joint → sealed      a majority of both has adopted the joint phase, and one of the next ones still holds everything
 *   sealed → final      what a majority of both had when it stopped acking is held by a majority of the next members
 *
 * Given up if the next members do not come along: not heard, or not getting anywhere. */
#include "cluster/control/control_drive.h"
#include "replica/mutant.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define DRIVE_HEARTBEATS 2 /* between looks at what is under way, when no report comes */
#define LATELY_ELECTIONS 4 /* a seat that reported within so many election times is there */
/* options.changes limits the copying of large volumes. Small volumes take only rounds of messages, so while changes end within
 * QUICK_ELECTIONS election times, up to QUICK_FACTOR times as many run together, and share their steps and syncs. */
#define QUICK_ELECTIONS 10
#define QUICK_FACTOR    8

static struct control_course *find_course(const struct gossip_control *control,
                                          const struct replica_id *volume)
{
    for (size_t i = 0; i < control->courses_n; i++)
        if (replica_id_equal(&control->courses[i]->volume, volume))
            return control->courses[i];
    return NULL;
}

/* NULL: no memory, or too many already. */
static struct control_course *course_of(struct gossip_control *control, const struct gossip_volume *volume)
{
    struct control_course *course = find_course(control, &volume->id);
    if (course == NULL && control->courses_n < CONTROL_COURSES_MAX &&
        (course = calloc(1, sizeof *course)) != NULL) {
        course->volume = volume->id;
        course->began_ms = control->now_ms;
        control->courses[control->courses_n++] = course;
    }
    if (course != NULL &&
        (course->epoch != volume->configuration.epoch || course->phase != volume->configuration.phase)) {
        course->epoch = volume->configuration.epoch;
        course->phase = volume->configuration.phase;
        course->progress_ms = control->now_ms;
        course->lacking = UINT64_MAX;
        course->has_goal = false;
    }
    return course;
}

void control_drive_stop(struct gossip_control *control)
{
    while (control->courses_n > 0)
        free(control->courses[--control->courses_n]);
    control_watch_close(&control->watch);
}

/* What the seats say */

struct standing {
    struct gossip_seats seats;
    gossip_seat_set heard, current; /* under the present phase, lately */
    const struct gossip_report *reports[GOSSIP_SEATS_MAX];
};

static void find_standing(const struct gossip_control *control, const struct control_course *course,
                          const struct gossip_configuration *configuration, struct standing *ret)
{
    memset(ret, 0, sizeof *ret);
    gossip_configuration_seats(configuration, &ret->seats);
    for (size_t i = 0; i < course->seats_n; i++) {
        const struct control_seat *seat = &course->seats[i];
        int at = gossip_seats_index(&ret->seats, &seat->store);
        if (at < 0 || seat->report.epoch != configuration->epoch ||
            seat->report.phase != configuration->phase ||
            control->now_ms - seat->heard_ms >= (uint64_t)control->options.election_ms * LATELY_ELECTIONS)
            continue;
        ret->heard |= 1u << at;
        ret->current |= seat->report.current ? 1u << at : 0;
        ret->reports[at] = &seat->report;
    }
}

/* The highest seq of actor that seats which decide hold. */
static uint64_t decided_seq(const struct gossip_configuration *configuration, const struct standing *standing,
                            const struct replica_actor *actor)
{
    uint64_t seqs[GOSSIP_SEATS_MAX] = {0};
    for (size_t i = 0; i < standing->seats.n; i++)
        if (standing->reports[i] != NULL)
            seqs[i] = replica_vector_get(&standing->reports[i]->held, actor);
    return gossip_configuration_reached(configuration, seqs);
}

/* Once enough seats have reported under a phase, what they hold shows what was committed before it began. A
 * next member must have that, too: it is no sign of being current that it knows of nothing that it lacks. */
static void set_goal(struct control_course *course, const struct gossip_configuration *configuration,
                     const struct standing *standing)
{
    if (course->has_goal || !gossip_configuration_decides(configuration, standing->heard))
        return;
    replica_vector_clear(&course->goal);
    for (size_t i = 0; i < standing->seats.n; i++)
        for (size_t a = 0; standing->reports[i] != NULL && a < standing->reports[i]->held.n; a++) {
            const struct replica_actor *actor = &standing->reports[i]->held.entries[a].actor;
            (void)replica_vector_set(&course->goal, actor, decided_seq(configuration, standing, actor));
        }
    course->has_goal = true;
}

static void leave_out_those_behind(const struct control_course *course, struct standing *standing)
{
    for (size_t i = 0; i < standing->seats.n; i++)
        if (standing->reports[i] == NULL || !course->has_goal ||
            !replica_vector_covers(&standing->reports[i]->held, &course->goal))
            standing->current &= ~(1u << i);
}

/* Whether all next members that do not vote yet are in the set. */
static bool has_new(const struct gossip_configuration *configuration, const struct standing *standing,
                    gossip_seat_set set)
{
    for (size_t i = configuration->voters_n; i < standing->seats.n; i++)
        if ((set >> i & 1) == 0)
            return false;
    return true;
}

/* What may have been committed before the seats stopped acking; computed anew each time, since who holds it
 * may vanish. */
static bool join_held(const struct gossip_configuration *configuration, const struct standing *standing,
                      struct control_proposal *step)
{
    replica_vector_clear(&step->cut);
    step->floor = configuration->floor;
    for (size_t i = 0; i < standing->seats.n; i++) {
        const struct gossip_report *report = standing->reports[i];
        if (report == NULL)
            continue;
        if (replica_vector_join(&step->cut, &report->held) != 0)
            return false;
        step->floor = report->promised > step->floor ? report->promised : step->floor;
    }
    return gossip_configuration_decides(configuration, standing->heard) ||
           (REPLICA_MUTANT(CUT_BY_MINORITY) && standing->heard != 0);
}

static bool next_hold(const struct gossip_configuration *configuration, const struct standing *standing,
                      const struct replica_vector *cut)
{
    gossip_seat_set holding = 0;
    for (size_t i = 0; i < standing->seats.n; i++)
        if (standing->reports[i] != NULL && replica_vector_covers(&standing->reports[i]->held, cut))
            holding |= 1u << i;
    return gossip_configuration_next_majority(configuration, holding);
}

/* Whether the next phase of a change can begin. *step: the proposal that begins it. */
static bool is_ready(const struct gossip_configuration *configuration, const struct standing *standing,
                     struct control_proposal *step)
{
    bool current = gossip_configuration_next_majority(configuration, standing->current);
    switch (configuration->phase) {
    case GOSSIP_PHASE_LEARNING:
        return (current && has_new(configuration, standing, standing->current)) ||
               REPLICA_MUTANT(JOIN_WITHOUT_COPY);
    case GOSSIP_PHASE_JOINT:
        return current && gossip_configuration_decides(configuration, standing->heard);
    case GOSSIP_PHASE_SEALED:
        return join_held(configuration, standing, step) &&
               (next_hold(configuration, standing, &step->cut) || REPLICA_MUTANT(FINISH_WITHOUT_CUT));
    case GOSSIP_PHASE_FINAL:
        break;
    }
    return false;
}

/* Whether the next members come along: those that matter are heard, and what they lack gets less. Else the
 * change is given up after a while */
static bool is_stuck(const struct gossip_control *control, struct control_course *course,
                     const struct gossip_configuration *configuration, const struct standing *standing)
{
    uint64_t lacking = 0;
    bool heard = gossip_configuration_next_majority(configuration, standing->heard);
    for (size_t i = configuration->voters_n; i < standing->seats.n; i++)
        lacking += standing->reports[i] == NULL ? 0 : standing->reports[i]->lacking;
    if (configuration->phase == GOSSIP_PHASE_LEARNING)
        heard = heard && has_new(configuration, standing, standing->heard);
    if (heard && lacking < course->lacking)
        course->progress_ms = control->now_ms;
    course->lacking = lacking;
    return control->now_ms - course->progress_ms >= control->options.give_up_ms;
}

static void shun_absent(struct gossip_control *control, const struct gossip_configuration *configuration,
                        const struct standing *standing)
{
    for (size_t i = configuration->voters_n; i < standing->seats.n; i++)
        if ((standing->current >> i & 1) == 0)
            control_watch_shun(control, &standing->seats.stores[i]);
}

/* Steps */

static void propose(struct gossip_control *control, struct control_course *course,
                    const struct gossip_volume *volume, struct control_proposal *step,
                    struct gossip_update *update)
{
    assert(course->proposed <= control->registry.index); /* one step of a volume at a time */
    step->kind = CONTROL_CHANGE;
    step->base = control->registry.index;
    step->volume = volume->id;
    step->epoch = volume->configuration.epoch;
    step->phase = volume->configuration.phase;
    control_replicate_append(control, step, update);
    course->proposed = control_log_last(&control->log);
}

static void drive(struct gossip_control *control, struct control_course *course,
                  const struct gossip_volume *volume, struct gossip_update *update)
{
    const struct gossip_configuration *configuration = &volume->configuration;
    struct control_proposal step = {.change = (enum control_change)(configuration->phase + 1)};
    struct standing standing;
    assert(configuration->phase != GOSSIP_PHASE_FINAL); /* no phase follows on it */
    if (course->proposed > control->registry.index)
        return;
    find_standing(control, course, configuration, &standing);
    set_goal(course, configuration, &standing);
    leave_out_those_behind(course, &standing);
    if (is_ready(configuration, &standing, &step))
        propose(control, course, volume, &step, update);
    else if (is_stuck(control, course, configuration, &standing)) {
        step = (struct control_proposal){.change = CONTROL_CHANGE_GIVE_UP};
        shun_absent(control, configuration, &standing);
        propose(control, course, volume, &step, update);
    }
}

static void note_report(struct gossip_control *control, struct control_course *course,
                        const struct gossip_volume *volume, const struct replica_id *from,
                        const struct gossip_report *report)
{
    struct gossip_seats seats;
    size_t at = 0;
    gossip_configuration_seats(&volume->configuration, &seats);
    if (gossip_seats_index(&seats, from) < 0)
        return;
    while (at < course->seats_n && !replica_id_equal(&course->seats[at].store, from))
        at++;
    for (size_t i = 0; at == GOSSIP_SEATS_MAX && i < GOSSIP_SEATS_MAX; i++)
        if (gossip_seats_index(&seats, &course->seats[i].store) < 0)
            at = i;                /* of an earlier change */
    assert(at < GOSSIP_SEATS_MAX); /* of so many others, one at least has no seat any more */
    course->seats_n += at == course->seats_n;
    course->seats[at] = (struct control_seat){.store = *from, .report = *report, .heard_ms = control->now_ms};
}

/* Whether the next voters are the present ones, so that the sequencer is being replaced already. */
static bool is_reordering(const struct gossip_configuration *now)
{
    struct gossip_seats seats;
    gossip_configuration_seats(now, &seats);
    return now->next_n == now->voters_n && seats.n == now->voters_n;
}

static void replace_sequencer(struct gossip_control *control, const struct gossip_volume *volume,
                              const struct replica_id *successor, struct gossip_update *update)
{
    const struct gossip_configuration *now = &volume->configuration;
    struct control_proposal step = {.kind = CONTROL_CHANGE,
                                    .change = CONTROL_CHANGE_LEARN,
                                    .volume = volume->id,
                                    .features = GOSSIP_FEATURE_LIFETIMES,
                                    .voters = {*successor},
                                    .voters_n = 1};
    struct control_course *course;
    struct replica_id older;
    if ((now->phase != GOSSIP_PHASE_FINAL && now->phase != GOSSIP_PHASE_LEARNING) || is_reordering(now) ||
        !gossip_configuration_is_voter(now, successor) || gossip_configuration_is_sequencer(now, successor))
        return;
    for (size_t i = 0; i < now->voters_n; i++)
        if (!replica_id_equal(&now->voters[i], successor))
            step.voters[step.voters_n++] = now->voters[i];
    if (control_feature_check(control, &step, &older) == 0 && (course = course_of(control, volume)) != NULL &&
        course->proposed <= control->registry.index)
        propose(control, course, volume, &step, update);
}

void control_drive_report(struct gossip_control *control, const struct replica_id *from,
                          const struct gossip_report *report, struct gossip_update *update)
{
    const struct gossip_volume *volume = gossip_control_volume(control, &report->volume);
    struct control_course *course;
    if (volume != NULL && report->claims_sequencer && report->epoch == volume->configuration.epoch)
        replace_sequencer(control, volume, from, update);
    if (volume == NULL || report->claims_sequencer || volume->configuration.phase == GOSSIP_PHASE_FINAL)
        return;
    course = course_of(control, volume);
    if (course == NULL)
        return;
    note_report(control, course, volume, from, report);
    drive(control, course, volume, update);
}

/* Beginning */

/* Others than the present ones only if a seat is given to another, or there are more: volumes never shrink by
 * themselves. */
static bool wants_change(const struct gossip_control *control, const struct gossip_volume *volume,
                         struct control_proposal *ret_step)
{
    const struct gossip_configuration *now = &volume->configuration;
    size_t wanted =
        volume->deleted || volume->voters_wanted < now->voters_n ? now->voters_n : volume->voters_wanted;
    size_t same = 0;
    ret_step->voters_n = control_place_next(control, &volume->id,
                                            control_feature_of_voters(volume->features, volume->safeguards),
                                            now->voters, now->voters_n, wanted, ret_step->voters);
    for (size_t i = 0; i < ret_step->voters_n; i++)
        same += gossip_configuration_is_voter(now, &ret_step->voters[i]);
    return ret_step->voters_n >= now->voters_n && same < ret_step->voters_n;
}

static void begin_changes(struct gossip_control *control, struct gossip_update *update)
{
    size_t changing = 0;
    if (control_feature_is_pending(control))
        return;
    for (size_t i = 0; i < control->registry.n; i++)
        changing += control->registry.by_id[i]->configuration.phase != GOSSIP_PHASE_FINAL;
    for (size_t i = 0;
         i < control->registry.n && changing < control->options.changes + control->quick_changes; i++) {
        const struct gossip_volume *volume = control->registry.by_id[i];
        struct control_proposal step = {.change = CONTROL_CHANGE_LEARN};
        struct control_course *course;
        if (volume->configuration.phase != GOSSIP_PHASE_FINAL || control_record_is_freed(volume) ||
            !wants_change(control, volume, &step) || (course = course_of(control, volume)) == NULL)
            continue;
        if (course->proposed <= control->registry.index)
            propose(control, course, volume, &step, update);
        changing++;
    }
    if (changing == 0)
        control->quick_changes = 0;
}

/* Forgets changes that have ended. */
static void drop_ended(struct gossip_control *control)
{
    bool has_slow = false;
    for (size_t i = control->courses_n; i > 0; i--) {
        struct control_course *course = control->courses[i - 1];
        const struct gossip_volume *volume = control_registry_find(&control->registry, &course->volume);
        if (control->now_ms - course->began_ms > (uint64_t)control->options.election_ms * QUICK_ELECTIONS)
            has_slow = true;
        if (course->proposed > control->registry.index ||
            (volume != NULL && volume->configuration.phase != GOSSIP_PHASE_FINAL))
            continue;
        free(course);
        control->courses[i - 1] = control->courses[--control->courses_n];
        control->quick_changes += control->quick_changes < control->options.changes * (QUICK_FACTOR - 1);
    }
    if (has_slow)
        control->quick_changes = 0;
}

void control_drive_timer(struct gossip_control *control, struct gossip_update *update)
{
    if (!control_is_member(control) || control->role != CONTROL_LEADING)
        return;
    if (control_watch_look(control, update)) {
        control_members_change(control, update);
        drop_ended(control);
        begin_changes(control, update);
    }
    if (control->now_ms >= control->drive_ms) {
        control->drive_ms = control->now_ms + (uint64_t)control->options.heartbeat_ms * DRIVE_HEARTBEATS;
        drop_ended(control);
        for (size_t i = 0; i < control->registry.n; i++) {
            const struct gossip_volume *volume = control->registry.by_id[i];
            struct control_course *course =
                volume->configuration.phase == GOSSIP_PHASE_FINAL ? NULL : course_of(control, volume);
            if (course != NULL)
                drive(control, course, volume, update);
        }
    }
    if (control->courses_n > 0)
        gossip_update_wake(update, control->drive_ms);
}
