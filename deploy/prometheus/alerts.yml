# Scrape each cluster as one job whose name starts with "tidemark". Every node reports every
# mirrored partition, but only its leader is current, so the recovery point is the nodes' minimum.
groups:
  - name: tidemark
    rules:
      - alert: TidemarkNodeDown
        expr: up{job=~"tidemark.*"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.instance }} cannot be scraped."
          runbook: docs/troubleshooting.md#nodes-and-replicas
      - alert: TidemarkNoNodes
        expr: absent(up{job=~"tidemark.*"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus has no Tidemark targets."
          runbook: docs/monitoring.md#alerts
      - alert: TidemarkNotReady
        # A mirror may have no partition yet. After a failover, only the items about this cluster count.
        expr: max by (job, mirror, item) (tidemark_mirror_check) == 2 and on (job, mirror) (tidemark_mirror_state{state!="STOPPED"} or tidemark_mirror_situation{state=~"connecting|not-ready|source-down"}) or max by (job, mirror, item) (tidemark_mirror_check{item=~"certificates|quorum|disk"}) == 2
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Readiness item {{ $labels.item }} fails. Run tidemark mirror check {{ $labels.mirror }}."
          runbook: docs/checklist.md
      - alert: TidemarkSourceOutage
        # An election or a broker's restart ends sooner. After a failover, no application depends on the old source.
        expr: max by (job, mirror) (tidemark_mirror_source_outage_seconds) > 60 and on (job, mirror) tidemark_mirror_situation{state=~"source-down|source-degraded"}
        labels: {severity: critical}
        annotations:
          summary: "The source of {{ $labels.mirror }} has been down or partly down for {{ $value | humanizeDuration }}. Run tidemark mirror status {{ $labels.mirror }}."
          runbook: docs/outage.md#wait-or-fail-over
      - alert: TidemarkCheckWarns
        # Topics that are left out were chosen. Certificates and the quorum have their own alerts.
        expr: max by (job, mirror, item) (tidemark_mirror_check{item!~"topics|certificates|quorum"}) == 1 and on (job, mirror) tidemark_mirror_state{state!="STOPPED"}
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "Readiness item {{ $labels.item }} has a warning. Run tidemark mirror check {{ $labels.mirror }}, and fix or accept it."
          runbook: docs/checklist.md#accept-a-finding
      - alert: TidemarkCertificateExpires
        # The second half is for a cluster without a mirror.
        expr: max by (job) (tidemark_mirror_check{item="certificates"}) == 1 or (min by (job) (tidemark_certificate_expiry_timestamp_seconds) - time() < 30 * 86400 unless on (job) tidemark_mirror_check{item="certificates"})
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "A certificate or CA expires within 30 days. tidemark mirror check names it."
          runbook: docs/security.md#rotate-credentials
      - alert: TidemarkTokenFileInvalid
        expr: tidemark_http_token_file_valid == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot load its {{ $labels.setting }}, and would not restart. Its log has the cause."
          runbook: docs/security.md#rotate-credentials
      - alert: TidemarkDiskStalled
        expr: tidemark_disk_stalled_directories > 0
        labels: {severity: critical}
        annotations:
          summary: "A disk of node {{ $labels.instance }} has stalled."
          runbook: docs/cluster.md#a-stalled-disk
      - alert: TidemarkQuorumLost
        expr: tidemark_node_registered == 0 or tidemark_quorum_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.instance }} cannot reach a majority of the metadata store."
          runbook: docs/cluster.md#recover-from-quorum-loss
      - alert: TidemarkQuorumVoterDown
        expr: max by (job) (tidemark_quorum_voters_down) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} voters of the metadata quorum are down. Start or remove them."
          runbook: docs/cluster.md#remove-a-node
      - alert: TidemarkMetadataNearlyFull
        expr: tidemark_quorum_database_bytes / tidemark_quorum_database_max_bytes > 0.7
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The metadata database of {{ $labels.instance }} is near its quota."
          runbook: docs/cluster.md#metadata-store-size
      - alert: TidemarkDiskFilling
        expr: tidemark_disk_full_seconds < 86400
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.directory }} on {{ $labels.instance }} will be full in {{ $value | humanizeDuration }}."
          runbook: docs/cluster.md#full-disks
      - alert: TidemarkRecoveryPoint
        expr: max by (job, mirror) (min by (job, mirror, topic, partition) (tidemark_mirror_loss_seconds >= 0) unless on (job, mirror, topic, partition) tidemark_mirror_state{state="STOPPED"}) > 30
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A failover of {{ $labels.mirror }} could lose {{ $value | humanizeDuration }} of writes."
          runbook: docs/troubleshooting.md#lag
      - alert: TidemarkRecoveryPointUnknown
        expr: count by (job, mirror) (max by (job, mirror, topic, partition) (tidemark_mirror_loss_seconds) < 0 unless on (job, mirror, topic, partition) tidemark_mirror_state{state="STOPPED"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The loss of {{ $value }} partitions is unknown. Run tidemark mirror status {{ $labels.mirror }}."
          runbook: docs/troubleshooting.md#conditions-that-clear-with-their-cause
      - alert: TidemarkMirrorFailed
        # A topic that a restore replaces at the source is FAILED meanwhile.
        expr: max by (job, mirror) (tidemark_mirror_state{state="FAILED"}) > 0 unless on (job, mirror) tidemark_mirror_situation{state="restoring"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Partitions have stopped mirroring. Run tidemark mirror status {{ $labels.mirror }}."
          runbook: docs/troubleshooting.md#failures-that-need-a-decision
      - alert: TidemarkSplitBrain
        # The metric stays until a return. The situation ends with the writes.
        expr: max by (job, mirror) (tidemark_mirror_split_brain_partitions) > 0 and on (job, mirror) tidemark_mirror_situation{state=~"split-brain|failing-over"}
        labels: {severity: critical}
        annotations:
          summary: "The old source of {{ $labels.mirror }} has accepted writes since the failover. Stop its producers."
          runbook: docs/failover.md#if-the-source-comes-back
      - alert: TidemarkRecordsOnlyAtSource
        expr: max by (job, mirror) (tidemark_mirror_only_at_source_records) > 0
        labels: {severity: warning}
        annotations:
          summary: "Up to {{ $value }} records exist only at the old source. Run tidemark mirror status {{ $labels.mirror }}."
          runbook: docs/return.md#if-kafka-has-an-unmirrored-tail
      - alert: TidemarkHalted
        expr: max by (job, mirror) (tidemark_mirror_situation{state="halted"})
        labels: {severity: critical}
        annotations:
          summary: "A return to Kafka or a restore at the source has halted. Run tidemark mirror status {{ $labels.mirror }}."
          runbook: docs/troubleshooting.md#returns-and-restores
      - alert: TidemarkReturnTakesLong
        expr: time() - max by (job, mirror) (tidemark_mirror_return_start_timestamp_seconds > 0) > 4 * 3600
        labels: {severity: warning}
        annotations:
          summary: "A return has suspended retention for {{ $value | humanizeDuration }}. Run tidemark mirror status {{ $labels.mirror }}."
          runbook: docs/return.md#interruptions-and-rollback
      - alert: TidemarkReturnFallsBehind
        expr: min by (job, mirror) (tidemark_mirror_return_remaining_seconds) == Inf
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The backlog of a return to Kafka is not shrinking. Run tidemark mirror status {{ $labels.mirror }}."
          runbook: docs/production.md#prepare-kafka-for-the-way-back
      - alert: TidemarkDestructiveChange
        # A deleted topic is routine, and stays restorable. The loss of most topics fails the check.
        expr: time() - max by (job, mirror, kind) (tidemark_mirror_destructive_change_timestamp_seconds{kind!="TOPIC_DELETED"}) < 3600
        labels: {severity: warning}
        annotations:
          summary: "The source made a destructive change ({{ $labels.kind }}). If it was a mistake, run tidemark mirror history {{ $labels.mirror }}."
          runbook: docs/history.md#recover-from-a-mistake
      - alert: TidemarkHistoryShortened
        expr: max by (job, mirror) (tidemark_mirror_history_limited) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A lack of space has shortened the history. Run tidemark mirror check {{ $labels.mirror }}."
          runbook: docs/history.md#disk-space
      - alert: TidemarkArchiveBehind
        expr: tidemark_archive_age_seconds > 900 or tidemark_archive_failing == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The archive is failing or more than 15 minutes behind on {{ $labels.instance }}. Run tidemark mirror check for each mirror, or see the node's log."
          runbook: docs/archive.md#turn-it-on
      - alert: TidemarkArchiveGap
        expr: time() - max by (job) (tidemark_archive_last_gap_timestamp_seconds > 0) < 3600
        labels: {severity: warning}
        annotations:
          summary: "The archive has a new gap, whose times may not be restorable. Run tidemark mirror check for each mirror to see it."
          runbook: docs/archive.md#gaps
      - alert: TidemarkCopyDiffers
        expr: max by (job, mirror) (tidemark_mirror_verify_different_partitions) > 0
        labels: {severity: critical}
        annotations:
          summary: "The copy differs from the source. Run tidemark mirror verify {{ $labels.mirror }} --last."
          runbook: docs/troubleshooting.md#verification
      - alert: TidemarkVerifyIncomplete
        expr: max by (job, mirror) (tidemark_mirror_verify_unproved_partitions) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last verification of {{ $labels.mirror }} did not finish."
          runbook: docs/troubleshooting.md#verification
      - alert: TidemarkSourceLostRecords
        # A return or a failback truncates with the cause TIMELINE, and retention with LOG_START.
        expr: sum by (job) (increase(tidemark_log_cut_records_total{ordered_by="SOURCE",cause=~"DIVERGENCE|RESTART"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "The source lost records that were already mirrored. Run tidemark vault list."
          runbook: docs/vault.md#inspect-and-export
      - alert: TidemarkVaultNearlyFull
        expr: tidemark_vault_bytes / tidemark_vault_max_bytes > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The vault of {{ $labels.instance }} will soon block truncation. Export and purge entries."
          runbook: docs/vault.md#limit-and-purge
      - alert: TidemarkDiskFull
        expr: increase(tidemark_log_no_space_total[15m]) > 0
        labels: {severity: critical}
        annotations:
          summary: "Node {{ $labels.instance }} rejects records because a disk is full."
          runbook: docs/cluster.md#full-disks
      - alert: TidemarkDiskFailed
        expr: max by (job, instance) (kafka_log_logmanager_offlinelogdirectorycount{job=~"tidemark.*"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A log directory of {{ $labels.instance }} is offline."
          runbook: docs/troubleshooting.md#disk-errors
      - alert: TidemarkLeaderless
        expr: max by (job) (kafka_controller_kafkacontroller_offlinepartitionscount{job=~"tidemark.*"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} partitions have no leader. Run tidemark cluster status."
          runbook: docs/cluster.md#partitions-without-a-leader
      - alert: TidemarkUnderMinISR
        expr: max by (job) (kafka_server_replicamanager_underminisrpartitioncount{job=~"tidemark.*"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Writes with acks=all are rejected. Run tidemark cluster status."
          runbook: docs/troubleshooting.md#nodes-and-replicas
      - alert: TidemarkUnderReplicated
        expr: max by (job) (kafka_server_replicamanager_underreplicatedpartitions{job=~"tidemark.*"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A replica is down or behind. Run tidemark cluster status."
          runbook: docs/troubleshooting.md#nodes-and-replicas
