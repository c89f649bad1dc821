{{- define "tidemark.labels" -}}
{app.kubernetes.io/name: tidemark, app.kubernetes.io/instance: {{ .Release.Name | quote }}}
{{- end }}

{{- define "tidemark.domain" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "tidemark.tokenSecret" -}}
{{ .Values.tokenSecret | default (printf "%s-tokens" .Release.Name) }}
{{- end }}
