# Prometheus alerting rules for the metrics that nodes serve at --metrics (docs/monitoring.md, "Metrics"). Add this to prometheus.yml:
#
#   rule_files: [remora.yml]
#   scrape_configs:
#     - job_name: remora
#       static_configs: [{targets: ["a:7414", "b:7414", "c:7414"]}]
#
# A critical alert means that users are affected now. A warning should be handled the same day. Each description ends with what to do.
groups:
  - name: remora-nodes
    rules:
      - alert: RemoraNodeDown
        expr: up{job="remora"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: no figures come from this node"
          description: "It does not run, or its --metrics port cannot be reached. Look at its log, and start it again; one that never comes back gives its seats away by `remora volume voters --set`."
      - alert: RemoraNodeWaits
        expr: remora_ready == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: not in a cluster yet"
          description: "Nothing can be read or written through it. `remora doctor` on that node names what it waits for, and who has refused it."
      - alert: RemoraStoreFailed
        expr: remora_store_failed == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: a write to its disk failed"
          description: "The node votes no more, and takes no commits. Look at the disk (dmesg, SMART) and at the node's log for store_failed; then start it again, on another disk if need be."
      - alert: RemoraDiskFull
        expr: remora_disk_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: its disk is full"
          description: "Writes end with NOSPACE. Make room on the disk of --data; `remora volume gc` lets go of what the node need not hold."
      - alert: RemoraDiskFillsUp
        expr: remora_disk_free_bytes < 2 * remora_disk_floor_bytes and remora_disk_full == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | humanize1024 }}B are free on its disk"
          description: "It is full once only --free-space is left. Make room, or give the volumes other voters by `remora volume voters`."
      - alert: RemoraDamagedContents
        expr: increase(remora_damaged_contents_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: its disk has damaged {{ $value | humanize }} files"
          description: "They are fetched again from other nodes. Look at the disk, and run `remora volume verify` on that node for each volume that it keeps."
      - alert: RemoraDescriptorsRunOut
        expr: process_open_fds{job="remora"} / process_max_fds{job="remora"} > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | humanizePercentage }} of its descriptors are open"
          description: "Programs and other nodes are refused when there are none left. Raise LimitNOFILE of the service, or close what programs keep open."

  - name: remora-volumes
    rules:
      - alert: RemoraVolumeStopped
        expr: remora_volume_voters > 0 and 2 * remora_volume_voters_alive <= remora_volume_voters
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "volume {{ $labels.volume }}: no majority of its voters is alive, as {{ $labels.instance }} sees it"
          description: "Nobody can commit or reload. `remora cluster status` names the voters that are missing: start them."
      - alert: RemoraVoterMissing
        expr: remora_volume_voters_alive < remora_volume_voters
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "volume {{ $labels.volume }}: {{ $value | humanize }} voters are alive, which is not all"
          description: "One more that fails may stop it. Start the node that `remora cluster status` names, or replace it by `remora volume voters --set`."
      - alert: RemoraVolumeBehind
        expr: remora_volume_behind_commits > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "volume {{ $labels.volume }}: {{ $labels.instance }} has {{ $value | humanize }} commits to apply"
          description: "Programs there read an old state. `remora cluster transfers` shows what the node still fetches; if that is nothing, look at the load of its disk."
      - alert: RemoraCommitsPending
        expr: remora_volume_pending_commits > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "volume {{ $labels.volume }}: {{ $value | humanize }} commits on {{ $labels.instance }} are not known to be at a majority"
          description: "Their writers may still wait. `remora cluster status` says which voters do not answer: start them, or mend the network between."
      - alert: RemoraCommitsFail
        expr: sum by (instance, reason) (increase(remora_commit_failures_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | humanize }} commits failed in ten minutes: {{ $labels.reason }}"
          description: "unavailable: too few voters answer; no_space: a voter's disk is full; indeterminate: the node goes on with them by itself. `remora doctor` on that node says which voter it is."
      - alert: RemoraLogWithoutLeader
        expr: remora_control_leader == 0 and remora_ready == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the cluster's log has no leader that it knows"
          description: "Volumes can be read and written, but none can be created, deleted or given other voters. Start the members of the log that `remora cluster status` names."

  - name: remora-buckets
    rules:
      - alert: RemoraBucketLags
        expr: max by (volume) (remora_volume_bucket_lag_seconds) > 300 unless max by (volume) (remora_volume_bucket_fenced) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "volume {{ $labels.volume }}: its bucket lags by {{ $value | humanizeDuration }}"
          description: "The newer commits are only on the voters. `remora doctor` names the error, and `remora volume bucket` shows the backlog."
      - alert: RemoraVolumeFenced
        expr: max by (volume) (remora_volume_bucket_fenced) == 1
        labels: {severity: critical}
        annotations:
          summary: "volume {{ $labels.volume }}: it is read-only, because another volume has taken over its bucket"
          description: "Use the volume that was recovered from the bucket. Copy what you still need from this one, and delete it."

  - name: remora-transfers
    rules:
      - alert: RemoraTransferStandsStill
        expr: remora_stalled_fetches > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | humanize }} contents do not get there: {{ $labels.cause }}"
          description: "`remora cluster transfers` names the files, and for each cause what to do."
      - alert: RemoraBadPieces
        expr: increase(remora_bad_pieces_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: was sent {{ $value | humanize }} pieces that did not match their hash"
          description: "They were thrown away and fetched elsewhere. The log of that node names the sender (sends bytes that do not match their hash): look at its memory and disk."
