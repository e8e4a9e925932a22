# promtool tests for the rules that wait for days, with a longer evaluation interval.
rule_files:
  - ../../../packaging/prometheus/holdfast.rules.yml

evaluation_interval: 5m

tests:
  - name: an upgrade that nobody finishes
    interval: 1m
    input_series:
      - {series: 'holdfast_build_info{cluster="main",instance="a",component="node",version="0.1.0"}', values: "1x1600"}
      - {series: 'holdfast_build_info{cluster="main",instance="b",component="node",version="0.1.0"}', values: "1x60 _x1540"}
      - {series: 'holdfast_build_info{cluster="main",instance="b",component="node",version="0.2.0"}', values: "_x60 1x1540"}
      - {series: 'holdfast_build_info{cluster="done",instance="x",component="node",version="0.1.0"}', values: "1x60 _x1540"}
      - {series: 'holdfast_build_info{cluster="done",instance="x",component="node",version="0.2.0"}', values: "_x60 1x1540"}
      - {series: 'holdfast_build_info{cluster="done",instance="w",component="mount",version="0.1.0"}', values: "1x1600"} # Mounts may be older.
    alert_rule_test:
      - {eval_time: 24h, alertname: HoldfastVersionsDiffer}
      - eval_time: 26h
        alertname: HoldfastVersionsDiffer
        exp_alerts:
          - exp_labels: {severity: warning, cluster: main}
            exp_annotations:
              summary: "main: the nodes have run 2 versions for a day"
              description: An upgrade is incomplete, so new features remain disabled. See docs/operations/upgrade.md to finish it or roll it back.
              runbook_url: docs/alerts.md#holdfastversionsdiffer
