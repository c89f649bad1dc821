# Alerts for the scheduled commands, from the node exporter of the machine that runs them.
groups:
  - name: tidemark-archive-jobs
    rules:
      - alert: TidemarkArchiveNotVerified
        expr: absent(time() - tidemark_archive_verified_timestamp_seconds < 8 * 86400)
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: The archive has not been verified in the last week.
          runbook: docs/archive.md#verify
      - alert: TidemarkArchiveJobFailed
        expr: node_systemd_unit_state{name=~"tidemark-archive-.*", state="failed"} == 1
        labels: {severity: warning}
        annotations:
          summary: "A scheduled command has failed. Run journalctl -u {{ $labels.name }}."
          runbook: docs/archive.md
