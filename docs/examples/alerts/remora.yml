# Prometheus alerting rules for the metrics that nodes serve at --metrics (docs/reference/monitoring.md, "Metrics"). Add this to prometheus.yml:
#
#   rule_files: [remora.yml]
#   scrape_configs:
#     - job_name: remora
#       static_configs: [{targets: ["a:7414", "b:7414", "c:7414"]}]
#
# A critical alert means that users are affected now. A warning should be handled the same day. Each description ends with what to do.
groups:
  # The node judges its own health. Every node reports a problem of the cluster, so let Alertmanager group these alerts by `code`.
  - name: remora-problems
    rules:
      - alert: RemoraError
        expr: remora_problems{severity="error"} > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }}: {{ $labels.code }}"
          description: "`remora status` on that node says what fails, and what to do."
      - alert: RemoraWarning
        expr: remora_problems{severity="warning"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $labels.code }}"
          description: "`remora status` on that node says what is at risk, and what to do."

  # The other rules cover what a node cannot judge at one instant: its own absence, trends, and states that last too long.
  - name: remora-nodes
    rules:
      - alert: RemoraNodeDown
        expr: up{job="remora"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: the node's metrics cannot be scraped"
          description: "The node is down, or its --metrics port is unreachable. Check its log and restart it. If it is permanently lost, replace it with `remora volume voters --set`."
      - alert: RemoraDiskFillsUp
        expr: remora_disk_free_bytes < 2 * remora_disk_floor_bytes and remora_disk_full == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | humanize1024 }}B are free on its disk"
          description: "Writes fail once only --free-space is left. Free disk space, or move volumes to other storage nodes with `remora volume voters`."
      - alert: RemoraDamagedContents
        expr: increase(remora_damaged_contents_total[1d]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: its disk has damaged {{ $value | humanize }} files"
          description: "The files are fetched again from peers. Check the disk, and run `remora volume verify` on that node for each volume that it keeps."
      - alert: RemoraDescriptorsRunOut
        expr: process_open_fds{job="remora"} / process_max_fds{job="remora"} > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | humanizePercentage }} of its descriptors are open"
          description: "Programs and other nodes are refused when there are none left. Raise LimitNOFILE of the service, or close what programs keep open."

  - name: remora-volumes
    rules:
      - alert: RemoraVolumeBehind
        expr: remora_volume_behind_commits > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "volume {{ $labels.volume }}: {{ $labels.instance }} has {{ $value | humanize }} commits to apply"
          description: "Programs there read an old state. `remora cluster transfers` shows what the node still fetches; if it shows nothing, check the load of its disk."
      - alert: RemoraCommitsPending
        expr: remora_volume_pending_commits > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "volume {{ $labels.volume }}: {{ $value | humanize }} commits on {{ $labels.instance }} are not known to be at a majority"
          description: "Their writers may still wait. `remora cluster status` says which storage nodes do not answer: start them, or repair the network."
      - alert: RemoraCommitsFail
        expr: sum by (instance, reason) (increase(remora_commit_failures_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: {{ $value | humanize }} commits failed in ten minutes: {{ $labels.reason }}"
          description: "unavailable: too few storage nodes answer; no_space: a storage node's disk is full, or a volume has reached its quota; indeterminate: the node keeps retrying. `remora doctor` on that node says which storage node it is."

  - name: remora-transfers
    rules:
      - alert: RemoraBadPieces
        expr: increase(remora_bad_pieces_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }}: was sent {{ $value | humanize }} pieces that did not match their hash"
          description: "The data was discarded and fetched from other peers. The log of that node names the sender (sends bytes that do not match their hash): check its memory and disk."
