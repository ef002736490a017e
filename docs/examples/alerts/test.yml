# These tests check that the rules about problems fire when they should, and not earlier. Run them with: promtool test rules test.yml
rule_files: [remora.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'remora_problems{instance="a", code="storage_offline", severity="warning"}', values: "0x5 1x20 0x15"}
      - {series: 'remora_problems{instance="a", code="no_quorum", severity="error"}', values: "0x26 1x14"}
    alert_rule_test:
      - {eval_time: 20m, alertname: RemoraWarning, exp_alerts: []}
      - eval_time: 22m
        alertname: RemoraWarning
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, code: storage_offline}
            exp_annotations:
              summary: "a: storage_offline"
              description: "`remora status` on that node says what is at risk, and what to do."
      - {eval_time: 28m, alertname: RemoraError, exp_alerts: []}
      - eval_time: 30m
        alertname: RemoraError
        exp_alerts:
          - exp_labels: {severity: critical, instance: a, code: no_quorum}
            exp_annotations:
              summary: "a: no_quorum"
              description: "`remora status` on that node says what fails, and what to do."
      - {eval_time: 30m, alertname: RemoraWarning, exp_alerts: []}
