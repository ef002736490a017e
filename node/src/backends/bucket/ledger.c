#include "backends/bucket/ledger.h"

#include "platform/process/log.h"

#include <stdio.h>
#include <stdlib.h>

#define LOG_PAUSE_MS 60000 /* between lines about one volume's failures, except for the first of each cause */

void node_bucket_ledger_close(struct node_bucket_ledger *ledger)
{
    free(ledger->volumes);
    *ledger = (struct node_bucket_ledger){0};
}

static struct node_bucket_account *find_account(const struct node_bucket_ledger *ledger,
                                                const struct replica_id *volume)
{
    for (size_t i = 0; i < ledger->volumes_n; i++)
        if (replica_id_equal(&ledger->volumes[i].volume, volume))
            return &ledger->volumes[i];
    return NULL;
}

static struct node_bucket_account *spare_account(struct node_bucket_ledger *ledger)
{
    struct node_bucket_account *idlest = ledger->volumes;
    if (ledger->volumes_n < NODE_BUCKET_COUNTERS_VOLUMES_MAX &&
        replica_grow(&ledger->volumes, ledger->volumes_n, &ledger->volumes_capacity, sizeof *idlest) == 0)
        return &ledger->volumes[ledger->volumes_n++];
    for (size_t i = 1; i < ledger->volumes_n; i++)
        if (ledger->volumes[i].used_ms < idlest->used_ms)
            idlest = &ledger->volumes[i];
    return idlest;
}

/* NULL without memory. */
static struct node_bucket_account *open_account(struct node_bucket_ledger *ledger,
                                                const struct replica_id *volume)
{
    struct node_bucket_account *account = find_account(ledger, volume);
    if (account == NULL && (account = spare_account(ledger)) != NULL)
        *account = (struct node_bucket_account){.volume = *volume};
    if (account != NULL)
        account->used_ms = node_now_ms();
    return account;
}

static void count_traffic(struct node_bucket_counters *counters, enum node_bucket_operation operation,
                          const struct http_counters *traffic)
{
    counters->requests[operation] += traffic->requests;
    counters->retries += traffic->retries;
    counters->bytes_sent += traffic->bytes_sent;
    counters->bytes_received += traffic->bytes_received;
}

void node_bucket_ledger_add_traffic(struct node_bucket_ledger *ledger, const struct replica_id *volume,
                                    enum node_bucket_operation operation, const struct http_counters *traffic)
{
    struct node_bucket_account *account = open_account(ledger, volume);
    count_traffic(&ledger->total.counters, operation, traffic);
    if (account != NULL)
        count_traffic(&account->counters, operation, traffic);
}

/* A full bucket still serves reads, and a read-only key still lists, so only a success of the same operation shows that
 * such a failure is over. Any success ends an outage. */
static void count_outcome(struct node_bucket_account *account, enum gossip_bucket_operation operation,
                          enum s3_cause cause, const char *reason)
{
    struct node_bucket_counters *counters = &account->counters;
    if (cause == S3_OK) {
        counters->last_success_ms = node_wall_ms();
        if (operation == account->failed_operation || counters->last_cause == S3_E_UNAVAILABLE)
            counters->is_failing = false;
        return;
    }
    counters->errors[cause]++;
    counters->last_error_ms = node_wall_ms();
    counters->last_cause = cause;
    counters->is_failing = true;
    snprintf(counters->last_error, sizeof counters->last_error, "%s", reason);
    account->failed_operation = operation;
}

static void log_outcome(struct node_bucket_account *account, const struct gossip_bucket_order *order,
                        enum s3_cause cause, bool is_new_cause)
{
    char volume[REPLICA_ID_SIZE * 2 + 1];
    replica_id_format(&order->volume, volume);
    if (cause != S3_OK && (is_new_cause || node_now_ms() >= account->log_at_ms)) {
        node_log(NODE_LOG_WARNING, "bucket_failed", "volume=%s cause=%s text=\"%s\"", volume,
                 s3_error_name(cause), account->counters.last_error);
        account->log_at_ms = node_now_ms() + LOG_PAUSE_MS;
        account->is_logged = true;
    } else if (account->is_logged && !account->counters.is_failing) {
        node_log(NODE_LOG_INFO, "bucket_working", "volume=%s bucket=\"%s\"", volume, order->bucket);
        account->is_logged = false;
    }
}

void node_bucket_ledger_add_outcome(struct node_bucket_ledger *ledger,
                                    const struct gossip_bucket_order *order, enum s3_cause cause,
                                    const char *reason)
{
    struct node_bucket_account *account = open_account(ledger, &order->volume);
    count_outcome(&ledger->total, order->operation, cause, reason);
    if (account == NULL)
        return;
    count_outcome(account, order->operation, cause, reason);
    log_outcome(account, order, cause, account->counters.errors[cause] == 1);
}

const struct node_bucket_counters *node_bucket_ledger_find(const struct node_bucket_ledger *ledger,
                                                           const struct replica_id *volume)
{
    static const struct node_bucket_counters NONE;
    const struct node_bucket_account *account = NULL;
    if (ledger != NULL)
        account = volume == NULL ? &ledger->total : find_account(ledger, volume);
    return account != NULL ? &account->counters : &NONE;
}
