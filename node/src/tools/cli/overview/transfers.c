/* remora cluster transfers */
#include "replica/plural.h"
#include "tools/cli/output/json.h"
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

static void print_content(const struct model_transfer *transfer)
{
    char size[CLI_SIZE_TEXT], shown[REPLICA_PATH_MAX + 1];
    cli_format_size(transfer->size, size);
    snprintf(shown, sizeof shown, "%s", transfer->path);
    cli_format_tame(shown);
    printf("%s /%s  %s", transfer->volume, shown, size);
    if (transfer->path[0] == '\0')
        printf("  content %.16s", transfer->content);
    if (transfer->copies_known && transfer->copies == 0)
        printf("  some chunks are on no node that has answered");
    else if (transfer->copies_known)
        printf("  at least %llu %s of each chunk", (unsigned long long)transfer->copies,
               replica_plural(transfer->copies, "copy", "copies"));
    printf("\n");
}

static void print_transfer(const struct model_transfer *transfer)
{
    char rate[CLI_SIZE_TEXT], twice[CLI_SIZE_TEXT];
    cli_format_size(transfer->rate, rate);
    printf("  to %-16s %3d %%  %10s/s", transfer->to, percent(transfer), rate);
    for (size_t i = 0; i < transfer->from_n; i++) {
        cli_format_size(transfer->from[i].rate, rate);
        printf("%s%s %s/s", i == 0 ? "  from " : ", ", transfer->from[i].node, rate);
    }
    if (transfer->duplicate_bytes > 0) {
        cli_format_size(transfer->duplicate_bytes, twice);
        printf("  (%s received twice)", twice);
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
            print_content(&model->transfers[i]);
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
    struct replica_buffer params;
    struct cli_result result;
    struct model model = {0};
    int code = cli_connect(cli);
    if (code != 0)
        return code;
    replica_buffer_init(&params);
    replica_pack_map(&params, cli->args.words_n);
    if (cli->args.words_n > 0) {
        replica_pack_cstr(&params, "volume");
        replica_pack_cstr(&params, cli->args.words[0]);
    }
    code = cli_call(cli, "cluster.transfers", &params, NULL, &result);
    if (code == 0 && cli->json) {
        struct replica_pack_reader reader;
        struct cli_json json;
        cli_result_reader(&result, &reader);
        cli_json_init(&json, stdout);
        cli_json_item(&json, &reader);
        cli_json_close(&json);
    } else if (code == 0 && model_read_transfers(&model, &result) != 0) {
        code = cli_no_memory();
    } else if (code == 0) {
        print_transfers(&model);
    }
    model_close(&model);
    cli_result_close(&result);
    return code;
}
