rule_files: [../../../../deploy/production/archive-alerts.yml]
evaluation_interval: 1h
tests:
  - interval: 1h
    input_series:
      - {series: tidemark_archive_verified_timestamp_seconds, values: 1x240}
      - {series: 'node_systemd_unit_state{name="tidemark-archive-prune.service",state="failed"}', values: 0x230 1x9}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 7d2h}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 10d
        exp_samples:
          - {labels: '{alertname="TidemarkArchiveNotVerified"}', value: 1}
          - {labels: '{alertname="TidemarkArchiveJobFailed"}', value: 1}
