apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "tidemark.labels" . }}
data:
  server.properties: |
    log.dirs=/var/lib/tidemark/data
    listeners={{ .Values.protocol }}://0.0.0.0:{{ .Values.ports.kafka }}
    http.listener=0.0.0.0:{{ .Values.ports.http }}
    http.token.file=/etc/tidemark/tokens/admin.token
    http.read.token.file=/etc/tidemark/tokens/read.token
    metadata.seeds={{ range $i := until 3 }}{{ if $i }},{{ end }}{{ $.Release.Name }}-{{ $i }}.{{ include "tidemark.domain" $ }}:{{ $.Values.ports.http }}{{ end }}
    metadata.client.port={{ .Values.ports.metadataClient }}
    metadata.peer.port={{ .Values.ports.metadataPeer }}
    {{- range $key, $value := .Values.config }}
    {{ $key }}={{ if kindIs "string" $value }}{{ $value }}{{ else }}{{ toJson $value }}{{ end }}
    {{- end }}
