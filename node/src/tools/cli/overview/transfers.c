/* remora cluster transfers */
#include "replica/plural.h"
#include "tools/cli/overview/model.h"

#include <stdlib.h>
#include <string.h>

static int percent(const struct model_transfer *transfer)
{
    return transfer->size == 0 ? 100 : (int)((double)transfer->present * 100 / (double)transfer->size);
}

/* What is under way of one content stands together: those of one volume, and the largest first. */
static int compare(const void *a, const void *b)
{
    const struct model_transfer *x = a, *y = b;
    int rv = strcmp(x->volume, y->volume);
    if (rv == 0)
        rv = (x->size < y->size) - (x->size > y->size);
    if (rv == 0)
        rv = strcmp(x->content, y->content);
    return rv != 0 ? rv : strcmp(x->to, y->to);
}

/* One node's download from the bucket also supplies the nodes that read from that node. */
static bool is_in_bucket(const struct model *model, const char *content)
{
    for (size_t i = 0; i < model->transfers_n; i++)
        if (model->transfers[i].is_in_bucket && strcmp(model->transfers[i].content, content) == 0)
            return true;
    return false;
}

static void print_content(const struct model *model, const struct model_transfer *transfer)
{
    char shown[REPLICA_PATH_MAX + 1];
    snprintf(shown, sizeof shown, "%s", transfer->path);
    cli_format_tame(shown);
    printf("%s /%s  %s", transfer->volume, shown, CLI_SIZE(transfer->size));
    if (transfer->path[0] == '\0')
        printf("  content %.16s", transfer->content);

    const bool is_incomplete = transfer->copies_known && transfer->copies == 0;
    if (is_incomplete && is_in_bucket(model, transfer->content))
        printf("  the bucket or origin has the chunks that are not cached yet");
    else if (is_incomplete)
        printf("  some chunks are on no node that has answered");
    else if (transfer->copies_known)
        printf("  at least %llu %s of each chunk", (unsigned long long)transfer->copies,
               replica_plural(transfer->copies, "copy", "copies"));
    printf("\n");
}

static void print_transfer(const struct model_transfer *transfer)
{
    printf("  to %-16s %3d %%  %10s/s", transfer->to, percent(transfer), CLI_SIZE(transfer->rate));
    for (size_t i = 0; i < transfer->from_n; i++) {
        printf("%s%s %s/s", i == 0 ? "  from " : ", ", transfer->from[i].node,
               CLI_SIZE(transfer->from[i].rate));
    }
    if (transfer->saved_bytes > 0)
        printf("  (%s saved by differences)", CLI_SIZE(transfer->saved_bytes));
    if (transfer->duplicate_bytes > 0) {
        printf("  (%s received twice)", CLI_SIZE(transfer->duplicate_bytes));
    }
    printf("\n");
    if (transfer->stall[0] != '\0')
        printf("    stalled, %s: %s\n"
               "      %s\n",
               transfer->stall, model_stall_text(transfer->stall), model_stall_remedy(transfer->stall));
}

static void print_transfers(struct model *model)
{
    size_t silent = 0, alive = 0;
    qsort(model->transfers, model->transfers_n, sizeof *model->transfers, compare);
    for (size_t i = 0; i < model->transfers_n; i++) {
        if (i == 0 || strcmp(model->transfers[i].content, model->transfers[i - 1].content) != 0)
            print_content(model, &model->transfers[i]);
        print_transfer(&model->transfers[i]);
    }
    for (size_t i = 0; i < model->nodes_n; i++)
        if (strcmp(model->nodes[i].state, "alive") == 0 || strcmp(model->nodes[i].state, "suspect") == 0) {
            alive++;
            silent += !model->nodes[i].answered;
        }
    if (model->transfers_n == 0)
        printf("no active transfers\n");
    if (silent > 0)
        cli_warn("%zu of %zu %s %s not answered, or %s not asked: transfers to such nodes are not shown",
                 silent, alive, replica_plural(alive, "node", "nodes"), replica_plural(silent, "has", "have"),
                 replica_plural(silent, "was", "were"));
    if (model->more_transfers)
        cli_warn("there are too many transfers to list; only the largest and the stalled ones are shown");
}

int cli_verb_cluster_transfers(struct cli *cli)
{
    struct cli_value *answer = NULL;
    struct model model = {0};
    int code = cli_call_method(
        cli, "cluster.transfers",
        FIELDS(field_text("volume", cli->args.words_n > 0 ? cli->args.words[0] : NULL)), &answer);
    if (code != 0)
        return code;
    if (cli->json)
        cli_print_answer(cli, answer);
    else if (model_read_transfers(&model, answer) != 0)
        code = cli_no_memory();
    else
        print_transfers(&model);
    model_close(&model);
    cli_value_destroy(&answer);
    return code;
}
