{{- $protocol := include "tidemark.protocol" . }}
{{- $external := (.Values.external).addresses }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "tidemark.labels" . }}
data:
  {{- range $i := until (int .Values.replicas) }}
  server-{{ $i }}.properties: |
    node.id={{ $i }}
    advertised.listeners={{ $protocol }}://{{ $.Release.Name }}-{{ $i }}.{{ include "tidemark.domain" $ }}:{{ $.Values.ports.kafka }}{{ if $external }},EXTERNAL://{{ index $external $i }}{{ end }}
    {{- include "tidemark.properties" $ | nindent 4 }}
  {{- end }}
  client.properties: |
    security.protocol={{ $protocol }}
    {{- if (.Values.sasl).secret }}
    sasl.mechanism=SCRAM-SHA-512
    config.providers=chart
    {{- end }}
    {{- include "tidemark.credentials" . | indent 4 }}
  {{- if .Values.maintenance }}
  maintenance: ""
  {{- end }}
