/* remora run: a program with volumes at the paths that it expects. Remora discard: what such a program
 * left. */
#include "client/client.h"
#include "client/client_message.h"
#include "client/socket_path.h"
#include "platform/config/mount_words.h"
#include "tools/cli/cli.h"
#include "tools/cli/files/lost.h"
#include "tools/cli/killed.h"
#include "tools/cli/mount/group.h"
#include "tools/cli/mount/mount.h"
#include "tools/cli/mount/options.h"
#include "tools/cli/mount/pending.h"
#include "tools/cli/run/advice.h"
#include "tools/cli/run/command.h"
#include "tools/cli/run/conflicts.h"
#include "tools/cli/run/enclosure.h"
#include "tools/cli/run/endpoint.h"
#include "tools/cli/run/loading.h"
#include "tools/cli/run/offline.h"
#include "tools/cli/run/replaced.h"
#include "tools/cli/run/steward.h"
#include "tools/cli/run/stragglers.h"
#include "tools/cli/view.h"
#include "tools/cli/volume/origin.h"

#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#define PLACES_MAX       32 /* each is a file system of its own, with threads in the node */
#define RECONNECT_MS     100
#define LABEL_TEXT       64
#define SOCKET_PATH_SIZE sizeof((struct sockaddr_un *)0)->sun_path

#define CHECK_NODE_MS     1000 /* between the steward's checks whether the node has restarted */
#define UNMOUNTED_POLL_MS 10   /* The node needs about this long to notice that a mount has ended. */
/* Helpers such as Python's resource tracker exit just after their program, and deserve no notice. */
#define STRAGGLERS_WAIT_MS 200

struct run_place {
    struct mount_words words;
    struct enclosure_place place;
    struct remora_view view;
    char label[LABEL_TEXT + 8];
    uint64_t device; /* of its mount */
    int root;        /* keeps that mount after its last process has ended; or -1 */
    bool is_open, is_mounted;
    bool is_held;        /* at the last count of its changes */
    bool has_told_aside; /* The last commit has reported files that it set aside. */
};

struct run {
    struct cli *cli;
    char label[LABEL_TEXT];
    uint32_t random;          /* for labels that no other run has */
    struct run_place *places; /* outer ones before what lies in them */
    size_t n;
    uint64_t began_ms;  /* wall time */
    bool has_lost;      /* the node ended while the program ran, and not all places are served again */
    bool is_remounting; /* The next node has not resumed the mounts. */
    struct stragglers stragglers;
    struct steward steward;
    struct endpoint endpoint;
};

/* What was asked for */

static int compare_places(const void *a, const void *b)
{
    const struct run_place *first = a, *second = b;
    return strcmp(first->place.path, second->place.path);
}

/* 0 or an exit code. */
static int read_place(const char *text, struct run_place *place)
{
    char message[MOUNT_WORDS_MESSAGE_MAX];
    const char *path;
    size_t n;
    place->root = -1;
    if (mount_words_parse(text, &place->words, message) != 0)
        return cli_fail(CLI_REFUSED, "--volume: %s", message);
    if (place->words.options.all_users)
        return cli_fail(CLI_REFUSED, "--volume: only the program sees the mount of a run; omit all-users");
    n = cli_path_after_volume(place->words.volume, &path);
    if (n > 0)
        return cli_fail(CLI_FAILED,
                        "%s is not a volume: select a subdirectory with sub=, as in -v %.*s:%s:sub=%s",
                        place->words.volume, (int)n, place->words.volume, place->words.directory, path);
    return enclosure_place_find(place->words.directory, &place->place);
}

static int read_places(struct run *run)
{
    const struct cli_args *args = &run->cli->args;
    const char *path;
    int code = 0;
    run->places = calloc(args->given_n + 1, sizeof *run->places);
    if (run->places == NULL)
        return cli_no_memory();
    for (size_t i = 0; i < args->given_n && code == 0; i++)
        if (strcmp(args->given[i].option->name, "volume") == 0)
            code = read_place(args->given[i].text, &run->places[run->n++]);
    if (code == 0)
        code = endpoint_read(run->cli, &run->endpoint);
    if (code == 0 && run->n == 0 && run->endpoint.n > 0)
        return 0;
    if (code == 0 && run->n == 0 && cli_path_after_volume(args->words[0], &path) > 0 && path[0] == '/')
        return cli_fail(CLI_REFUSED, "-v is missing: remora run -v %s -- COMMAND", args->words[0]);
    if (code == 0 && (run->n == 0 || run->n > PLACES_MAX))
        return cli_fail(
            CLI_REFUSED,
            "specify 1 to %d volumes with -v: remora run -v VOL:DIR -- COMMAND; or a source with --s3",
            PLACES_MAX);
    qsort(run->places, run->n, sizeof *run->places, compare_places);
    for (size_t i = 1; i < run->n && code == 0; i++)
        if (compare_places(&run->places[i - 1], &run->places[i]) == 0)
            code = cli_fail(CLI_REFUSED, "%s: only one volume can be mounted at a directory",
                            run->places[i].place.path);
    return code;
}

/* Its views' name, by which a failed run can be taken up again. 0 or an exit code. */
static int choose_label(struct run *run)
{
    const char *given = cli_text(run->cli, "label");
    if (given != NULL && strlen(given) >= sizeof run->label)
        return cli_fail(CLI_REFUSED, "--label must have at most %d bytes", LABEL_TEXT - 1);
    if (getrandom(&run->random, sizeof run->random, 0) != sizeof run->random)
        return cli_fail(CLI_FAILED, "cannot generate a random label");
    if (given != NULL)
        strcpy(run->label, given);
    else
        snprintf(run->label, sizeof run->label, "run-%08x", (unsigned)run->random);
    return 0;
}

/* Views */

/* One that is in several places has several views, which are told apart by a number. */
static void label_place(const struct run *run, size_t at)
{
    struct run_place *place = &run->places[at];
    size_t earlier = 0;
    for (size_t i = 0; i < at; i++)
        earlier += strcmp(run->places[i].words.volume, place->words.volume) == 0;
    if (place->words.options.scratch) /* No later run may resume it. */
        snprintf(place->label, sizeof place->label, "scratch-%08x.%zu", (unsigned)run->random, at + 1);
    else if (earlier == 0)
        strcpy(place->label, run->label);
    else
        snprintf(place->label, sizeof place->label, "%s.%zu", run->label, earlier + 1);
}

/* A hold keeps a set of files together, so a program that fails during one publishes none of them. */
static bool commits_automatically(const struct run_place *place)
{
    return place->words.options.shared || !(place->words.options.manual || place->is_held);
}

/* Only a missing volume needs the permission to create volumes. 0 or an exit code. */
static int create_if_missing(struct cli *cli, const char *name)
{
    int error = cli_call_bare(cli->remora, "volume.info",
                              FIELDS(field_text("name", name), field_bool("reload", false)), -1, NULL);
    if (error == 0)
        return 0;

    struct cli_value *volume = NULL;
    error = cli_call_bare(cli->remora, "volume.create",
                          FIELDS(field_text("name", name), field_bool("if_missing", true),
                                 field_uint("timeout_ms", cli->timeout_ms)),
                          -1, &volume);
    if (error != 0)
        return cli_call_fail(cli, error, name);

    /* With a misspelt name, this line is the only sign that the job has not resumed. */
    cli_say(cli, "volume %s is created", name);
    if (cli_value_has(volume, "warning"))
        cli_warn("%s", cli_value_label(volume, "warning"));
    cli_value_destroy(&volume);
    return 0;
}

/* Returns an error of remora.h. */
static int open_view(struct cli *cli, struct run_place *place)
{
    const struct mount_words *words = &place->words;
    const unsigned flags = (words->options.read_only ? REMORA_READ_ONLY : 0u) |
                           (commits_automatically(place) ? REMORA_AUTO : 0u) |
                           (cli_flag(cli, "local") ? REMORA_LOCAL : 0u);

    if (words->options.scratch)
        return cli_view_open_scratch(cli, words->volume, words->sub, place->label, &place->view);
    return cli_view_open(cli, words->volume, words->sub, place->label, flags, &place->view);
}

/* The label may have the changes of a run that was to publish them only after a success. The next background commit
 * would publish what that run has left half done, so a run without a chosen mode continues in that one. */
static int open_or_resume_view(struct cli *cli, struct run_place *place)
{
    struct mount_words *words = &place->words;

    const int error = open_view(cli, place);
    if (error != REPLICA_E_REFUSED || words->says_commit || words->options.shared)
        return error;

    words->options.manual = true;
    const int resumed = open_view(cli, place);
    if (resumed == 0)
        cli_warn("%s: the run with the label %s began with :commit=success, and continues in that mode",
                 words->volume, place->label);
    return resumed;
}

static int open_place(struct run *run, size_t at)
{
    struct run_place *place = &run->places[at];

    /* The view comes first, so :create adds no second wait for the voters of an existing volume. */
    label_place(run, at);
    int error = open_or_resume_view(run->cli, place);
    if (place->words.creates && (error == REPLICA_E_NOTFOUND || error == REPLICA_E_DELETED)) {
        const int code = create_if_missing(run->cli, place->words.name);
        if (code != 0)
            return code;
        error = open_view(run->cli, place);
    }

    place->is_open = error == 0;
    if (error == 0) {
        cli_pending_mention(run->cli, place->words.volume, place->words.sub, place->view.id);
        return 0;
    }
    if (error == REMORA_E_NOTFOUND && place->words.sub[0] == '\0')
        return cli_fail(CLI_FAILED, "%s", remora_error(run->cli->remora));
    if (error == REMORA_E_DENIED && mount_options_publishes(&place->words.options))
        return cli_mount_fail_denied(run->cli, place->words.volume,
                                     "for read-only access, write -v VOL:DIR:ro");
    return cli_call_fail(run->cli, error, place->words.volume);
}

static int serve(void *context, size_t at, int fd, uint64_t device, bool is_alone)
{
    struct run *run = context;
    struct run_place *place = &run->places[at];
    struct cli_value *result = NULL;
    struct node_mount_options options = place->words.options;
    struct cli_options_fields fields;

    /* Only this user exists inside. The files of others would belong to nobody, and could not be written. */
    if (is_alone) {
        options.uid = geteuid();
        options.gid = getegid();
    }
    if (options.read_timeout_ms == 0 && cli_flag(run->cli, "timeout"))
        options.read_timeout_ms = run->cli->timeout_ms;

    const struct field *params =
        FIELDS(field_id("view", place->view.id), field_text("path", place->place.path), field_uint("fd", 0),
               field_uint("device", device), cli_options_field(&options, &fields));
    const int error = cli_call_bare(run->cli->remora, "mount.create", params, fd, &result);
    if (error == 0 && !run->has_lost)
        cli_mount_warn(result);
    cli_value_destroy(&result);
    place->is_mounted = error == 0;
    place->device = device;
    if (error != 0 && run->has_lost) /* the node may be starting: it is tried again */
        return cli_exit_of(error);
    if (error == REPLICA_E_EXISTS)
        return cli_fail(cli_exit_of(error),
                        "%s: %s, by another run with the label %s or by processes that such a run has left; "
                        "end them, or choose another --label",
                        place->words.volume, remora_error(run->cli->remora), run->label);
    return error == 0 ? 0 : cli_call_fail(run->cli, error, place->words.volume);
}

static void close_root(struct run_place *place)
{
    if (place->root >= 0)
        close(place->root);
    place->root = -1;
}

static void keep_mount(void *context, size_t at, int root)
{
    struct run *run = context;

    close_root(&run->places[at]); /* An earlier mount has ended with its node. */
    run->places[at].root = root;
}

/* The mounts end now, unless a process still has them. */
static void release_mounts(struct run *run)
{
    stragglers_close(&run->stragglers);
    for (size_t i = 0; i < run->n; i++)
        close_root(&run->places[i]);
}

static void unmount(struct run *run, struct run_place *place)
{
    /* If it fails, the mount has ended with the last program in it. */
    if (place->is_mounted)
        (void)cli_call_bare(run->cli->remora, "mount.remove", FIELDS(field_id("view", place->view.id)), -1,
                            NULL);
    place->is_mounted = false;
}

/* When the node restarts */

/* Returns an error of remora.h. */
static int count_served(struct run *run, size_t *ret_n)
{
    struct cli_value *list = NULL;
    const int error = cli_call_bare(run->cli->remora, "mount.list", NULL, -1, &list);
    *ret_n = 0;
    CLI_EACH (mount, list, "mounts") {
        const struct replica_id view = cli_value_id(mount, "view");
        for (size_t i = 0; i < run->n; i++)
            *ret_n += memcmp(run->places[i].view.id, view.bytes, sizeof view.bytes) == 0;
    }
    cli_value_destroy(&list);
    return error;
}

/* The next node normally resumes the mounts. If it cannot, it serves the same views on new mounts. */
static bool is_to_serve_again(void *context)
{
    struct run *run = context;
    size_t served;
    if (run->n == 0) /* The S3 endpoint connects again by itself. */
        return false;
    if (remora_is_lost(run->cli->remora)) {
        if (!run->has_lost)
            cli_warn("the node has exited; the changes are kept under the label %s, and the program's "
                     "volumes return when the node restarts",
                     run->label);
        run->has_lost = true;
        if (!cli_connect_again(run->cli))
            return false;
    }
    if (!run->has_lost || count_served(run, &served) != 0)
        return false;
    if (served == run->n && !run->is_remounting) {
        cli_warn("the node is back, and has resumed the program's volumes");
        run->has_lost = false;
        return false;
    }
    run->is_remounting = true;
    for (size_t i = 0; i < run->n; i++)
        unmount(run, &run->places[i]);
    return true;
}

static void has_served_again(void *context)
{
    struct run *run = context;
    run->has_lost = run->is_remounting = false;
    cli_warn("the node is back, and the program's volumes are mounted again with all changes; the program "
             "must reopen its files");

    for (size_t i = 0; i < run->n; i++)
        if (run->places[i].words.options.scratch)
            cli_warn("%s is a scratch mount, so its changes have ended with the earlier mount",
                     run->places[i].words.directory);
}

/* The program may end while the node restarts. Without a node, the next call fails and says so. */
static void wait_for_node(struct run *run)
{
    const uint32_t timeout_ms = cli_flag(run->cli, "timeout") ? run->cli->timeout_ms : CLI_CONNECT_MS;
    for (uint64_t waited_ms = 0; remora_is_lost(run->cli->remora) && !cli_connect_again(run->cli) &&
                                 waited_ms < timeout_ms && !cli_interrupted();
         waited_ms += RECONNECT_MS)
        usleep(RECONNECT_MS * 1000);
}

/* The end */

/* How many paths of the view are changed and not committed. 0 or an exit code: a view that the node does not
 * tell of may hold changes, too. */
static int count_changes(struct run *run, struct run_place *place, uint64_t *ret_changes)
{
    struct cli_view_state state;
    const int error = cli_view_find(run->cli, &place->view, &state);
    if (error == REPLICA_E_NOTFOUND)
        return cli_fail(
            CLI_FAILED,
            "%s: the node did not report whether the program changed anything, so nothing was published",
            place->words.volume);
    if (error != 0)
        return cli_call_fail(run->cli, error, NULL);
    *ret_changes = state.changes;
    place->is_held = state.is_held;
    return 0;
}

/* The files that a shared mount could not commit must not replace newer ones. 0 or an exit code. */
static int publish_leftovers(struct run *run, struct run_place *place)
{
    struct cli_value *result = NULL;
    const int error =
        cli_call_bare(run->cli->remora, "view.commit",
                      FIELDS(field_id("view", place->view.id), field_bool("automatic", true)), -1, &result);
    int code = error == 0 ? 0 : cli_call_fail(run->cli, error, place->words.volume);
    if (code == 0 && cli_value_text(result, "set_aside")[0] != '\0')
        code = cli_fail(CLI_FAILED,
                        "%s: the uncommitted files could have replaced newer work, so they are kept in %s",
                        place->words.volume, cli_value_text(result, "set_aside"));
    else if (code == 0)
        cli_say(run->cli, "%s: published", place->words.volume);
    if (code == 0 && cli_value_text(result, "logs_set_aside")[0] != '\0')
        cli_warn("%s: another writer has changed logs to which the program had appended; the program's "
                 "versions are in %s",
                 place->words.volume, cli_value_text(result, "logs_set_aside"));
    if (code == 0 && cli_value_text(result, "unfinished")[0] != '\0')
        cli_warn("%s: the files that were still being saved keep their last version; the unfinished data "
                 "is in %s",
                 place->words.volume, cli_value_text(result, "unfinished"));
    cli_lost_tell_answer(run->cli, place->words.volume, result);
    place->has_told_aside =
        cli_value_text(result, "set_aside")[0] != '\0' || cli_value_text(result, "unfinished")[0] != '\0';
    cli_value_destroy(&result);
    return code;
}

/* No commit of a run is explicit, so none replaces a file by an unfinished save. 0 or an exit code. */
static int publish(struct run *run, const struct run_place *place, enum client_commit_cause cause)
{
    char what[sizeof place->words.volume + 16];
    snprintf(what, sizeof what, "%s: published", place->words.volume);
    struct cli_group_state group;
    if (cli_group_state(run->cli, &place->view, &group) == 0 && group.is_fragment)
        return cli_fail(CLI_FAILED,
                        "%s: the program's last group commit or conditional commit has failed, so its "
                        "changes may be an incomplete checkpoint, or overwrite those of another writer",
                        place->words.volume);

    run->cli->view = place->view;
    client_message_set_cause(run->cli->remora, cause);
    return cli_commit(run->cli, what, NULL);
}

/* The volume lacks a version of the file that the job has begun to save. Returns an exit code. */
static int fail_replacing(const struct run_place *place, const char *what, struct replica_path path)
{
    return cli_fail(CLI_FAILED, "%s: a program %s while it was replacing %.*s, so the run counts as failed",
                    place->words.volume, what, (int)path.size, path.text);
}

/* A pipeline such as `python train.py | tee log` exits with 0 although the trainer was killed, and a script goes on after
 * a command whose write was refused. 0 or an exit code. */
static int check_torn(struct run *run, const struct run_place *place)
{
    struct replica_path_set torn = {0}, refused = {0};
    int code;

    if (mount_options_publishes(&place->words.options))
        cli_killed_list(run->cli, &place->view, CLI_KILLED_TORN, &torn);
    if (torn.n == 0)
        return 0;

    const struct replica_path path = replica_path_set_at(&torn, 0);
    cli_killed_list(run->cli, &place->view, CLI_KILLED_REFUSED, &refused);
    if (replica_path_set_covers(&refused, refused.n, path))
        code = cli_fail(
            CLI_FAILED,
            "%s: a write to %.*s was refused, because the volume is at its quota or the disk is "
            "full, so the run counts as failed, and its last removals may be undone; `remora status` and "
            "`remora volume info` show the space, and `remora rm` frees it",
            place->words.volume, (int)path.size, path.text);
    else
        code = fail_replacing(place, "was killed or has crashed", path);

    replica_path_set_close(&refused);
    replica_path_set_close(&torn);
    return code;
}

/* The same for the files that have been set aside since the list `earlier` was made. If the path of such a file still
 * exists, it has its previous version back. 0 or an exit code. */
static int check_cut_off(struct run *run, const struct run_place *place,
                         const struct replica_path_set *earlier)
{
    struct replica_path_set moved = {0};
    int code = 0;

    cli_killed_list(run->cli, &place->view, CLI_KILLED_MOVED, &moved);
    for (size_t i = 0; i < moved.n && code == 0; i++) {
        const struct replica_path path = replica_path_set_at(&moved, i);
        char text[REPLICA_PATH_MAX + 1];

        snprintf(text, sizeof text, "%.*s", (int)path.size, path.text);
        const struct field *params = FIELDS(field_id("view", place->view.id), field_text("path", text));
        if (!replica_path_set_covers(earlier, earlier->n, path) &&
            cli_call_bare(run->cli->remora, "fs.stat", params, -1, NULL) == 0)
            code = fail_replacing(place, "has lost its mount", path);
    }

    replica_path_set_close(&moved);
    return code;
}

/* The last commits of a mount that no process can keep. 0 or an exit code. */
static int publish_changes(struct run *run, struct run_place *place, bool has_succeeded)
{
    const bool is_shared = place->words.options.shared;
    int code = 0;

    if (has_succeeded && !is_shared) {
        uint64_t changes = 0;

        code = publish(run, place, CLIENT_COMMIT_SUCCESS);
        if (code == 0)
            code = count_changes(run, place, &changes);
        if (code != 0 || changes == 0)
            return code;

        /* A process is still saving a file. It is about to die with its container, or /proc hides it. */
    }

    struct replica_path_set earlier = {0}, waiting = {0};
    cli_killed_list(run->cli, &place->view, CLI_KILLED_MOVED, &earlier);
    cli_killed_list(run->cli, &place->view, CLI_KILLED_WAITING, &waiting);

    /* The unmount comes first, so that the node knows that the writers of the remaining files are gone. */
    unmount(run, place);
    code = is_shared ? publish_leftovers(run, place) : publish(run, place, CLIENT_COMMIT_END);
    if (code == 0 && has_succeeded)
        code = check_cut_off(run, place, &earlier);
    cli_killed_tell_undone(run->cli, &place->view, place->words.volume, &waiting);

    replica_path_set_close(&earlier);
    replica_path_set_close(&waiting);
    return code;
}

/* A commit without changes publishes nothing, but it reports stores into a mapping that the node has refused.
 * Its other errors, as for a deleted volume, do not concern a program that has written nothing. */
static int check_refusals(struct run *run, const struct run_place *place)
{
    struct remora_commit nothing;

    client_message_set_cause(run->cli->remora, CLIENT_COMMIT_SUCCESS);
    const int error = remora_commit(run->cli->remora, &place->view, &nothing);
    if (error == 0) {
        /* The node reports the conflicts of background commits only once, and this answer has them. */
        run->cli->view = place->view;
        cli_lost_tell(run->cli, &nothing);
        remora_commit_free(&nothing);
    }
    return error == REPLICA_E_STALE || error == REPLICA_E_NOSPACE || error == REPLICA_E_IO
               ? cli_call_fail(run->cli, error, NULL)
               : 0;
}

/* Publishes what is to be published, and lets go of all that holds nothing more. 0 or the first exit code. */
static int end_places(struct run *run, bool has_run, bool has_succeeded)
{
    const bool has_failed = has_run && !has_succeeded;
    int first = 0;
    for (size_t i = 0; i < run->n; i++) {
        struct run_place *place = &run->places[i];
        uint64_t changes = 0;
        const bool is_writable = place->is_open && mount_options_publishes(&place->words.options);
        int code = is_writable ? count_changes(run, place, &changes) : 0;
        /* an error means that the node is gone, and then the program had no volumes in the end, or that it
         * does not know the view: that is no success */
        has_succeeded = has_succeeded && code == 0;
        first = first == 0 ? code : first;
        bool lacks_quorum = false;
        if (changes > 0 && (has_succeeded || commits_automatically(place))) {
            code = publish_changes(run, place, has_succeeded);
            lacks_quorum = code == CLI_UNAVAILABLE;
            first = first == 0 ? code : first;
            if (code == 0)
                changes = 0;
            else /* A commit that reports a refusal has published the rest. */
                code = count_changes(run, place, &changes);
        } else if (is_writable && has_succeeded && first == 0) {
            first = check_refusals(run, place);
        }
        unmount(run, place);
        const bool is_automatic = is_writable && commits_automatically(place);

        /* A job can succeed although one of its programs was killed, or has lost a conflict. */
        if (is_writable && has_run) {
            advice_tell_killed(run->cli, &place->words, &place->view);
            const int conflict = conflicts_check(run->cli, place->words.volume, &place->view);
            if (first == 0)
                first = conflict;
        }
        if (is_automatic && has_run && code == 0 && !place->has_told_aside)
            advice_tell_aside(run->cli, &place->words, &place->view, run->began_ms);
        if (is_automatic && has_failed)
            replaced_suggest_restore(run->cli, &place->words, &place->view, run->began_ms);
        /* What is not published is kept in the store, and can be taken up again. */
        if (is_automatic && (code != 0 || lacks_quorum))
            advice_tell_left_to_node(&place->words);
        else if (changes > 0 || code != 0)
            advice_tell_kept(&place->words, run->label, place->label, has_failed);
        else if (place->is_open)
            (void)remora_view_close(run->cli->remora, &place->view);
    }
    return first;
}

static void leave_places(struct run *run)
{
    for (size_t i = run->n; i-- > 0;) /* inner ones first */
        enclosure_place_leave(&run->places[i].place);
}

/* When processes outlive the run */

/* Publishes what the program's end would, but the mount stays. 0 or an exit code. */
static int hand_over_place(struct run *run, struct run_place *place, bool has_succeeded)
{
    uint64_t changes = 0;

    int code = count_changes(run, place, &changes);

    /* A shared mount has committed each file at its close. */
    if (place->words.options.shared)
        return code;

    /* The machine may be about to go, so the program's files must not wait for the background commit. */
    if (code == 0 && has_succeeded)
        code = changes > 0 ? publish(run, place, CLIENT_COMMIT_SUCCESS) : check_refusals(run, place);
    else if (changes > 0 && commits_automatically(place))
        code = publish(run, place, CLIENT_COMMIT_END);

    if (!commits_automatically(place) && (code != 0 || (changes > 0 && !has_succeeded)))
        advice_tell_kept(&place->words, run->label, place->label, !has_succeeded);
    return code;
}

/* The steward takes over when this process exits. 0 or the first exit code. */
static int hand_over(struct run *run, const struct stragglers_found *found, bool has_succeeded)
{
    int first = 0;

    advice_tell_stragglers(found);
    for (size_t i = 0; i < run->n; i++) {
        const struct run_place *place = &run->places[i];
        if (mount_options_publishes(&place->words.options))
            advice_tell_later_files(&place->words, place->label, commits_automatically(place));
    }

    for (size_t i = 0; i < run->n; i++) {
        if (!mount_options_publishes(&run->places[i].words.options))
            continue;

        const int code = hand_over_place(run, &run->places[i], has_succeeded && first == 0);
        advice_tell_killed(run->cli, &run->places[i].words, &run->places[i].view);
        const int conflict = conflicts_check(run->cli, run->places[i].words.volume, &run->places[i].view);
        if (first == 0)
            first = code != 0 ? code : conflict;
    }
    return first;
}

/* The mounts end with their namespace, and the node learns that a moment later. A request to unmount would tell it
 * that the job has ended gracefully. Returns false if they are still in use, as by a process that /proc hides. */
static bool await_unmounted(struct run *run)
{
    size_t served = 0;

    for (unsigned waited_ms = 0; waited_ms < CLI_CONNECT_MS; waited_ms += UNMOUNTED_POLL_MS) {
        if (count_served(run, &served) != 0 || served == 0)
            break;
        usleep(UNMOUNTED_POLL_MS * 1000);
    }

    for (size_t i = 0; i < run->n && served == 0; i++)
        run->places[i].is_mounted = false;
    return served == 0;
}

/* Does for the stragglers what `remora run` does for its program, and does not return. Nobody learns how they
 * end, so their end counts as a failure. */
static void be_steward(struct run *run, const struct command *command)
{
    struct stragglers_found found = stragglers_await(&run->stragglers, 0);

    while (found.n > 0) {
        if (is_to_serve_again(run))
            command_serve_again(command, found.first);
        stragglers_follow(&run->stragglers, CHECK_NODE_MS, &found);
    }
    stragglers_close(&run->stragglers);

    /* A node that is down treats the changes as leftovers when it starts. */
    if (cli_connect_again(run->cli)) {
        if (!await_unmounted(run))
            _exit(0);
        (void)end_places(run, true, false);
    }
    leave_places(run);
    _exit(0);
}

static void begin_steward(void *context, const struct command *command, pid_t program)
{
    struct run *run = context;
    int kept[PLACES_MAX + 2];
    size_t n = 0;

    if (run->n == 0)
        return;

    stragglers_open(&run->stragglers, program, run->places[0].device);
    if (!stragglers_are_possible(&run->stragglers))
        return;

    /* Without its lock, another run could remove a mount point, and the mount would go with it. */
    kept[n++] = run->stragglers.namespace;
    for (size_t i = 0; i < run->n; i++)
        if (run->places[i].place.lock != 0)
            kept[n++] = run->places[i].place.lock;

    if (run->endpoint.lifeline != 0)
        kept[n++] = run->endpoint.lifeline;

    if (steward_fork(&run->steward, kept, n)) {
        client_lose(run->cli->remora); /* Its descriptor is closed, and the number must be forgotten. */
        be_steward(run, command);
    }
}

/* The program */

/* The program's own calls are to reach the node that serves its volumes: a socket that was named for this run
 * is named for it, too, so that it is found from any directory. */
static void pass_socket(const struct run *run)
{
    const char *given = cli_text(run->cli, "socket");
    char standard[PATH_MAX], path[PATH_MAX];
    bool is_given;
    if (given == NULL)
        given = getenv("REMORA_SOCKET");
    is_given = given != NULL && given[0] != '\0';
    if (!is_given)
        socket_path_find(standard, sizeof standard);
    if (realpath(is_given ? given : standard, path) == NULL)
        return;
    if (is_given)
        setenv("REMORA_SOCKET", strlen(path) < SOCKET_PATH_SIZE ? path : given, 1);
    for (size_t i = 0; i < run->n; i++) {
        const char *place = run->places[i].place.path;
        size_t n = strlen(place);
        if (strncmp(path, place, n) == 0 && path[n] == '/')
            cli_warn("the volume at %s hides the node's socket %s from the program: it cannot commit or "
                     "reload; choose another DIR, or give the node another --socket",
                     place, path);
    }
}

/* Returns the process for loading_end. */
static pid_t begin_loading(const struct run *run)
{
    const char *volumes[PLACES_MAX + S3_WORD_SOURCES_MAX];

    for (size_t i = 0; i < run->n; i++)
        volumes[i] = run->places[i].words.name;
    for (size_t i = 0; i < run->endpoint.n; i++)
        volumes[run->n + i] = run->endpoint.sources[i].place.name;
    return loading_begin(run->cli, volumes, run->n + run->endpoint.n);
}

static int run_command(struct run *run)
{
    struct command_place places[PLACES_MAX];
    struct command command = {.words = run->cli->args.words,
                              .words_n = run->cli->args.words_n,
                              .places = places,
                              .places_n = run->n,
                              /* With mounts, the steward keeps the endpoint. */
                              .kept = run->n == 0 ? run->endpoint.lifeline : 0,
                              .serve = serve,
                              .keep = keep_mount,
                              .is_starting = begin_steward,
                              .is_to_serve_again = is_to_serve_again,
                              .has_served_again = has_served_again,
                              .context = run};
    bool has_run;
    int code, published;
    for (size_t i = 0; i < run->n; i++) {
        struct run_place *place = &run->places[i];
        places[i] = (struct command_place){.path = place->place.path,
                                           .source = place->words.volume,
                                           .read_only = place->words.options.read_only};
        if (command_place_is_inner(places, i))
            continue;

        if (!run->cli->quiet)
            advice_tell_covered(&place->words, place->place.path);
        enclosure_place_make(&place->place);
    }
    pass_socket(run);
    const pid_t loading = begin_loading(run);
    code = command_run(&command, &has_run);
    loading_end(loading);

    const struct stragglers_found found = stragglers_await(&run->stragglers, STRAGGLERS_WAIT_MS);
    if (found.n == 0)
        steward_dismiss(&run->steward);

    /* The node takes the changes of a mount that has ended for those of a failed job, and its next background
     * commit may set files aside. So the mounts of a successful program last until its commit. */
    if (code != 0)
        release_mounts(run);

    if (has_run && run->n > 0)
        wait_for_node(run);
    for (size_t i = 0; i < run->n && has_run && code == EXIT_FAILURE && !run->cli->quiet; i++)
        advice_after_failure(&run->places[i].words);
    for (size_t i = 0; i < run->n && has_run; i++)
        if (!command_place_is_inner(places, i))
            advice_tell_beneath(&run->places[i].words, run->places[i].place.path, run->began_ms);
    for (size_t i = 0; i < run->n && has_run && code == 0; i++)
        code = check_torn(run, &run->places[i]);

    if (found.n > 0) {
        published = hand_over(run, &found, code == 0);
    } else {
        published = end_places(run, has_run, has_run && code == 0);
        release_mounts(run);
        leave_places(run);
    }
    return code != 0 ? code : published;
}

static uint64_t wall_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

int cli_verb_run(struct cli *cli)
{
    struct run run = {.cli = cli, .began_ms = wall_ms(), .stragglers.namespace = -1, .steward.pid = -1};
    int code;
    code = read_places(&run);
    if (code == 0)
        code = choose_label(&run);
    if (code == 0)
        code = cli_connect(cli);
    for (size_t i = 0; i < run.n && code == 0; i++)
        if (run.places[i].words.url[0] != '\0')
            code = cli_resolve_mount(cli, &run.places[i].words);
    for (size_t i = 0; i < run.n && code == 0; i++)
        code = open_place(&run, i);
    if (code == 0)
        code = endpoint_start(cli, &run.endpoint, run.random);
    if (code == CLI_UNAVAILABLE && cli->remora != NULL)
        offline_suggest_local(cli);
    for (size_t i = 0; i < run.n && code == 0; i++)
        if (mount_options_publishes(&run.places[i].words.options) && !cli->quiet)
            advice_give(cli, &run.places[i].words, &run.places[i].view);
    if (code == 0)
        code = run_command(&run);
    else if (cli->remora != NULL)
        (void)end_places(&run, false, false);
    endpoint_close(cli, &run.endpoint);
    free(run.places);
    return code;
}
