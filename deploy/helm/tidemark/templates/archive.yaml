{{- $jobs := .Values.archiveJobs | default dict }}
{{- range $command, $args := dict "prune" (list "--yes") "verify" list }}
{{- $job := get $jobs $command | default dict }}
{{- if $job.schedule }}
{{- $url := required "archiveJobs needs config.archive.url" (get $.Values.config "archive.url") }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $.Release.Name }}-archive-{{ $command }}
  labels: {{ include "tidemark.labels" $ }}
spec:
  schedule: {{ quote $job.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0
      # The pods lack the nodes' labels, which would put them behind the Services.
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          serviceAccountName: {{ $jobs.serviceAccountName | default "" | quote }}
          imagePullSecrets: {{ toJson $.Values.imagePullSecrets }}
          securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, seccompProfile: {type: RuntimeDefault}}
          containers:
            - name: tidemark
              image: {{ quote $.Values.image }}
              args: {{ concat (list "archive" $command $url) $args ($job.args | default list) | toJson }}
              envFrom: {{ toJson $jobs.envFrom }}
              volumeMounts: {{ toJson $jobs.volumeMounts }}
              securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumes: {{ toJson $jobs.volumes }}
{{- end }}
{{- end }}
