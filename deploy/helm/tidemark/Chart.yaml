apiVersion: v2
name: tidemark
description: Kafka-compatible broker and disaster-recovery standby for Apache Kafka
version: 0.10.0
appVersion: 0.10.0
# Node ids come from the pod-index label.
kubeVersion: ">=1.28.0-0"
