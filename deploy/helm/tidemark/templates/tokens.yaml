{{- if not .Values.tokenSecret }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace (include "tidemark.tokenSecret" .) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "tidemark.tokenSecret" . }}
  labels: {{ include "tidemark.labels" . }}
data:
  {{- range list "admin.token" "read.token" }}
  {{ . }}: {{ dig "data" . (randAlphaNum 48 | b64enc) $existing | quote }}
  {{- end }}
{{- end }}
