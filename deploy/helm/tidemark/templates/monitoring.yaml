{{- if (.Values.monitoring).enabled }}
{{- $labels := merge (include "tidemark.labels" . | fromYaml) (.Values.monitoring.labels | default dict) }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels: {{ include "tidemark.labels" . }}
  podMetricsEndpoints:
    - port: http
      scheme: {{ include "tidemark.scheme" . }}
      authorization:
        credentials: {name: {{ include "tidemark.tokenSecret" . | quote }}, key: read.token}
      {{- with (.Values.tls).secret }}
      tlsConfig:
        serverName: {{ $.Release.Name }}.{{ $.Release.Namespace }}
        ca:
          secret: {name: {{ quote . }}, key: ca.crt}
      {{- end }}
      # The alerts expect one job for each cluster, with this prefix.
      relabelings:
        - {targetLabel: job, replacement: tidemark-{{ .Release.Namespace }}-{{ .Release.Name }}}
{{- with .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $.Release.Name }}
  labels: {{ toJson $labels }}
spec:
  groups: {{ required "monitoring.rules must be a Prometheus rule file" (fromYaml .).groups | toJson }}
{{- end }}
{{- end }}
