{{- define "tidemark.labels" -}}
{app.kubernetes.io/name: tidemark, app.kubernetes.io/instance: {{ .Release.Name | quote }}}
{{- end }}

{{- define "tidemark.domain" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "tidemark.tokenSecret" -}}
{{ .Values.tokenSecret | default (printf "%s-tokens" .Release.Name) }}
{{- end }}

{{- /* Not empty if the metadata quorum has a certificate that serves nothing else. */}}
{{- define "tidemark.ownQuorumCertificate" -}}
{{- $plaintext := eq (toString (get .Values.config "metadata.plaintext")) "true" }}
{{- $external := hasPrefix "etcd://" (toString (get .Values.config "metadata")) }}
{{- if not (or (.Values.tls).secret (hasKey .Values.config "metadata.ssl.truststore.location") $plaintext $external) }}true{{ end }}
{{- end }}

{{- define "tidemark.quorumSecret" -}}
{{ if include "tidemark.ownQuorumCertificate" . }}{{ .Values.quorumSecret | default (printf "%s-quorum" .Release.Name) }}{{ end }}
{{- end }}

{{- define "tidemark.protocol" -}}
{{- if (.Values.sasl).secret }}SASL_{{ if (.Values.tls).secret }}SSL{{ else }}PLAINTEXT{{ end }}
{{- else if (.Values.tls).secret }}SSL
{{- else }}{{ .Values.protocol }}
{{- end }}
{{- end }}

{{- define "tidemark.scheme" -}}
{{ if or (.Values.tls).secret (hasKey .Values.config "http.ssl.keystore.location") }}https{{ else }}http{{ end }}
{{- end }}

{{- define "tidemark.value" -}}
{{ if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{- /* A value that is read back as it was written: a list becomes comma-separated, and backslashes are doubled. */}}
{{- define "tidemark.literal" -}}
{{ if kindIs "slice" . }}{{ join "," . }}{{ else }}{{ include "tidemark.value" . | replace "\\" "\\\\" | replace "\n" "\\n" }}{{ end }}
{{- end }}

{{- /* The volume for a directory under /etc/tidemark. A mirror's name may not be a valid volume name. */}}
{{- define "tidemark.volume" -}}
{{ if contains "/" . }}mirror-{{ sha256sum . | trunc 8 }}{{ else }}{{ . }}{{ end }}
{{- end }}
