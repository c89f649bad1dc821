# promtool test rules alerts_test.yml. Each fault begins at minute 10. A follower's outdated
# figures, and the mirror "old", which has failed over, must raise nothing.
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="tidemark",instance="a"}', values: 1x9 0x30}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkNodeDown"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkNodeDown",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'up{job="tidemark",instance="a"}', values: 1x9 stale}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkNoNodes"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkNoNodes",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_mirror_state{job="tidemark",instance="a",mirror="m",topic="t",partition="0",state="MIRRORING"}', values: 1x40}
      - {series: 'tidemark_mirror_state{job="tidemark",instance="a",mirror="old",topic="t",partition="0",state="STOPPED"}', values: 1x40}
      - {series: 'tidemark_mirror_check{job="tidemark",instance="a",mirror="m",item="data"}', values: 1x9 2x30}
      - {series: 'tidemark_mirror_check{job="tidemark",instance="a",mirror="old",item="data"}', values: 2x40}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkNotReady"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkNotReady",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_mirror_state{job="tidemark",instance="a",mirror="old",topic="t",partition="0",state="STOPPED"}', values: 1x40}
      - {series: 'tidemark_mirror_loss_seconds{job="tidemark",instance="a",mirror="m",topic="t",partition="0"}', values: 1x9 90x30}
      - {series: 'tidemark_mirror_loss_seconds{job="tidemark",instance="follower",mirror="m",topic="t",partition="0"}', values: 900x40}
      - {series: 'tidemark_mirror_loss_seconds{job="tidemark",instance="a",mirror="old",topic="t",partition="0"}', values: 900x40}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkRecoveryPoint"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkRecoveryPoint",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_mirror_loss_seconds{job="tidemark",instance="a",mirror="m",topic="t",partition="0"}', values: 1x9 -1x30}
      - {series: 'tidemark_mirror_loss_seconds{job="tidemark",instance="follower",mirror="m",topic="t",partition="0"}', values: -1x40}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkRecoveryPointUnknown"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkRecoveryPointUnknown",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_mirror_state{job="tidemark",instance="a",mirror="m",topic="t",partition="0",state="FAILED"}', values: _x10 1x30}
      - {series: 'tidemark_mirror_state{job="tidemark",instance="a",mirror="r",topic="t",partition="0",state="FAILED"}', values: 1x40}
      - {series: 'tidemark_mirror_situation{job="tidemark",instance="a",mirror="r",state="restoring"}', values: 1x40}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkMirrorFailed"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkMirrorFailed",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_mirror_split_brain_partitions{job="tidemark",instance="a",mirror="m"}', values: 0x9 1x30}
      - {series: 'tidemark_mirror_situation{job="tidemark",instance="a",mirror="m",state="split-brain"}', values: _x10 1x9 stale}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkSplitBrain"}'}
      - {eval_time: 22m, expr: 'ALERTS{alertname="TidemarkSplitBrain"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkSplitBrain",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_mirror_verify_different_partitions{job="tidemark",instance="a",mirror="m"}', values: 0x9 1x30}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkCopyDiffers"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkCopyDiffers",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_mirror_verify_unproved_partitions{job="tidemark",instance="a",mirror="m"}', values: 0x9 1x30}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkVerifyIncomplete"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkVerifyIncomplete",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_log_cut_records_total{job="tidemark",instance="a",ordered_by="SOURCE",cause="DIVERGENCE"}', values: 0x9 7x30}
      - {series: 'tidemark_log_cut_records_total{job="tidemark-missed-scrape",instance="a",ordered_by="SOURCE",cause="DIVERGENCE"}', values: 7x2 stale 7x36}
      - {series: 'tidemark_log_cut_records_total{job="tidemark",instance="a",ordered_by="SOURCE",cause="TIMELINE"}', values: _x5 7x35}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkSourceLostRecords"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkSourceLostRecords",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_vault_bytes{job="tidemark",instance="a"}', values: 10x9 90x30}
      - {series: 'tidemark_vault_max_bytes{job="tidemark",instance="a"}', values: 100x40}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkVaultNearlyFull"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkVaultNearlyFull",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_log_no_space_total{job="tidemark",instance="a"}', values: 0x9 1x30}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkDiskFull"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkDiskFull",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'kafka_log_logmanager_offlinelogdirectorycount{job="tidemark",instance="a"}', values: 0x9 1x30}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkDiskFailed"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkDiskFailed",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="tidemark",instance="a"}', values: 0x9 1x30}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkLeaderless"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkLeaderless",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'kafka_server_replicamanager_underminisrpartitioncount{job="tidemark",instance="a"}', values: 0x9 1x30}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkUnderMinISR"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkUnderMinISR",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'kafka_server_replicamanager_underreplicatedpartitions{job="tidemark",instance="a"}', values: 0x9 1x30}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkUnderReplicated"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkUnderReplicated",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_mirror_only_at_source_records{job="tidemark",instance="a",mirror="m"}', values: 0x9 78x30}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkRecordsOnlyAtSource"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkRecordsOnlyAtSource",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_mirror_situation{job="tidemark",instance="a",mirror="m",state="halted"}', values: _x10 1x30}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkHalted"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkHalted",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_mirror_return_start_timestamp_seconds{job="tidemark",instance="a",mirror="m"}', values: 0x9 600x260}
    promql_expr_test:
      - {eval_time: 249m, expr: 'ALERTS{alertname="TidemarkReturnTakesLong"}'}
      - {eval_time: 255m, expr: 'count(ALERTS{alertname="TidemarkReturnTakesLong",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_mirror_return_remaining_seconds{job="tidemark",instance="a",mirror="m"}', values: 600x20 Inf+0x15}
    promql_expr_test:
      - {eval_time: 19m, expr: 'ALERTS{alertname="TidemarkReturnFallsBehind"}'}
      - {eval_time: 33m, expr: 'count(ALERTS{alertname="TidemarkReturnFallsBehind",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_archive_age_seconds{job="tidemark",instance="a"}', values: 0+60x30}
    promql_expr_test:
      - {eval_time: 15m, expr: 'ALERTS{alertname="TidemarkArchiveBehind"}'}
      - {eval_time: 25m, expr: 'count(ALERTS{alertname="TidemarkArchiveBehind",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_archive_last_gap_timestamp_seconds{job="tidemark",instance="a"}', values: 0x9 600x80}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkArchiveGap"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkArchiveGap",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
      - {eval_time: 75m, expr: 'ALERTS{alertname="TidemarkArchiveGap"}'}
  - interval: 1m
    input_series:
      - {series: 'tidemark_mirror_history_limited{job="tidemark",instance="a",mirror="m"}', values: 0x9 1x30}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkHistoryShortened"}'}
      - {eval_time: 28m, expr: 'count(ALERTS{alertname="TidemarkHistoryShortened",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_mirror_destructive_change_timestamp_seconds{job="tidemark",instance="a",mirror="m",kind="TOPIC_DELETED"}', values: _x5 300x85}
      - {series: 'tidemark_mirror_destructive_change_timestamp_seconds{job="tidemark",instance="a",mirror="m",kind="RECORDS_DELETED"}', values: _x10 600x80}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkDestructiveChange"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkDestructiveChange",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
      - {eval_time: 75m, expr: 'ALERTS{alertname="TidemarkDestructiveChange"}'}
  - interval: 1m
    input_series:
      - {series: 'tidemark_mirror_state{job="tidemark",instance="a",mirror="old",state="STOPPED"}', values: 1x40}
      - {series: 'tidemark_mirror_check{job="tidemark",instance="a",mirror="old",item="disk"}', values: 0x9 2x30}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkNotReady"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkNotReady",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_mirror_situation{job="tidemark",instance="a",mirror="m",state="connecting"}', values: 1x40}
      - {series: 'tidemark_mirror_check{job="tidemark",instance="a",mirror="m",item="data"}', values: 0x9 2x30}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkNotReady"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkNotReady",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_mirror_state{job="tidemark",instance="a",mirror="m",state="MIRRORING"}', values: 1x400}
      - {series: 'tidemark_mirror_check{job="tidemark",instance="a",mirror="m",item="producers"}', values: 0x9 1x390}
      - {series: 'tidemark_mirror_check{job="tidemark",instance="a",mirror="m",item="topics"}', values: 1x400}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkCheckWarns"}'}
      - {eval_time: 375m, expr: 'count(ALERTS{alertname="TidemarkCheckWarns",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_mirror_check{job="tidemark",instance="a",mirror="m",item="certificates"}', values: 0x9 1x70}
      - {series: 'tidemark_certificate_expiry_timestamp_seconds{job="tidemark",instance="a"}', values: 86400x80}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkCertificateExpires"}'}
      - {eval_time: 75m, expr: 'count(ALERTS{alertname="TidemarkCertificateExpires",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_certificate_expiry_timestamp_seconds{job="tidemark",instance="a"}', values: 2592600x80}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkCertificateExpires"}'}
      - {eval_time: 75m, expr: 'count(ALERTS{alertname="TidemarkCertificateExpires",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_disk_stalled_directories{job="tidemark",instance="a"}', values: 0x9 1x30}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkDiskStalled"}'}
      - {eval_time: 11m, expr: 'count(ALERTS{alertname="TidemarkDiskStalled",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_node_registered{job="tidemark",instance="a"}', values: 1x9 0x30}
      - {series: 'tidemark_quorum_has_leader{job="tidemark",instance="a"}', values: 1x9 0x30}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkQuorumLost"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkQuorumLost",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_quorum_voters_down{job="tidemark",instance="a"}', values: 0x9 2x30}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkQuorumVoterDown"}'}
      - {eval_time: 28m, expr: 'count(ALERTS{alertname="TidemarkQuorumVoterDown",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_quorum_database_bytes{job="tidemark",instance="a"}', values: 10x9 80x30}
      - {series: 'tidemark_quorum_database_max_bytes{job="tidemark",instance="a"}', values: 100x40}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkMetadataNearlyFull"}'}
      - {eval_time: 28m, expr: 'count(ALERTS{alertname="TidemarkMetadataNearlyFull",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_disk_full_seconds{job="tidemark",instance="a"}', values: 900000x9 7200x30}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkDiskFilling"}'}
      - {eval_time: 28m, expr: 'count(ALERTS{alertname="TidemarkDiskFilling",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - name: a token file that stays invalid
    interval: 1m
    input_series:
      - {series: 'tidemark_http_token_file_valid{job="tidemark",instance="a",setting="http.token.file"}', values: 1x9 0x10}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkTokenFileInvalid"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkTokenFileInvalid",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
  - interval: 1m
    input_series:
      - {series: 'tidemark_mirror_source_outage_seconds{job="tidemark",instance="a",mirror="m",kind="no-leader"}', values: 20x9 80+60x30}
      - {series: 'tidemark_mirror_situation{job="tidemark",instance="a",mirror="m",state="source-degraded"}', values: 1x40}
      - {series: 'tidemark_mirror_source_outage_seconds{job="tidemark",instance="a",mirror="old",kind="no-leader"}', values: 900x40}
      - {series: 'tidemark_mirror_situation{job="tidemark",instance="a",mirror="old",state="source-back"}', values: 1x40}
    promql_expr_test:
      - {eval_time: 9m, expr: 'ALERTS{alertname="TidemarkSourceOutage"}'}
      - {eval_time: 18m, expr: 'count(ALERTS{alertname="TidemarkSourceOutage",alertstate="firing"})', exp_samples: [{labels: '{}', value: 1}]}
