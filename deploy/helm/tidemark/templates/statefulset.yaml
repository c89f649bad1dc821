{{- if lt (int .Values.replicas) 3 }}{{ fail "replicas must be at least 3" }}{{ end }}
{{- $scheme := include "tidemark.scheme" . }}
{{- $host := printf "%s-$(POD_INDEX).%s" .Release.Name (include "tidemark.domain" .) }}
{{- $stopWait := int (dig "stopWaitSeconds" 300 .Values.AsMap) }}
{{- if or (lt $stopWait 0) (gt $stopWait 3600) }}{{ fail "stopWaitSeconds must be from 0 to 3600" }}{{ end }}
{{- /* Secrets by their directory under /etc/tidemark. */}}
{{- $secrets := dict "tokens" (include "tidemark.tokenSecret" .) "quorum" (include "tidemark.quorumSecret" .) "secrets" .Values.extraSecret "tls" (.Values.tls).secret "sasl" (.Values.sasl).secret }}
{{- range $name, $mirror := .Values.mirrors }}{{ $_ := set $secrets (print "mirrors/" $name) $mirror.secret }}{{ end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "tidemark.labels" . }}
spec:
  serviceName: {{ .Release.Name }}-nodes
  replicas: {{ .Values.replicas }}
  # A node is not ready until it has a quorum.
  podManagementPolicy: Parallel
  minReadySeconds: 30
  selector:
    matchLabels: {{ include "tidemark.labels" . }}
  template:
    metadata:
      labels: {{ include "tidemark.labels" . }}
      annotations:
        # It leaves out maintenance, because pods in that mode would stall a rolling update.
        checksum/config: {{ print (include "tidemark.properties" .) (.Values.external).addresses | sha256sum | quote }}
        {{- range $key, $value := .Values.podAnnotations }}
        {{ quote $key }}: {{ quote $value }}
        {{- end }}
    spec:
      {{- range $key, $value := pick .Values.AsMap "affinity" "priorityClassName" "serviceAccountName" }}{{ if $value }}
      {{ $key }}: {{ toJson $value }}
      {{- end }}{{ end }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- if hasKey .Values.config "mirror.route.hook" }}
      # The pod's first process then reaps the children of a hook that has timed out.
      shareProcessNamespace: true
      {{- end }}
      terminationGracePeriodSeconds: {{ add $stopWait 60 }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      topologySpreadConstraints:
        {{- range $label, $otherwise := .Values.spread | default (dict "kubernetes.io/hostname" "ScheduleAnyway") }}
        - maxSkew: 1
          topologyKey: {{ quote $label }}
          whenUnsatisfiable: {{ quote $otherwise }}
          labelSelector:
            matchLabels: {{ include "tidemark.labels" $ }}
        {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: tidemark
          image: {{ required "set image to your build of deploy/Dockerfile" .Values.image | quote }}
          args:
            - serve
            - --config=/etc/tidemark/config/server-$(POD_INDEX).properties
            - --maintenance-file=/etc/tidemark/config/maintenance
          env:
            - name: POD_INDEX
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - {name: TIDEMARK_TOKEN_FILE, value: /etc/tidemark/tokens/admin.token}
            - {name: TIDEMARK_API, value: "{{ $scheme }}://{{ $host }}:{{ .Values.ports.http }}"}
            - {name: TIDEMARK_BOOTSTRAP, value: "{{ $host }}:{{ .Values.ports.kafka }}"}
            - {name: TIDEMARK_COMMAND_CONFIG, value: /etc/tidemark/config/client.properties}
            {{- if (.Values.tls).secret }}
            - {name: TIDEMARK_CA_FILE, value: /etc/tidemark/tls/ca.crt}
            {{- end }}
            {{- range .Values.env }}
            - {{ toJson . }}
            {{- end }}
          {{- with .Values.envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          ports:
            - {name: kafka, containerPort: {{ .Values.ports.kafka }}}
            - {name: http, containerPort: {{ .Values.ports.http }}}
            {{- if (.Values.external).addresses }}
            - {name: external, containerPort: {{ .Values.ports.external }}}
            {{- end }}
          # There is no liveness probe: a failed node exits, and log recovery may take long.
          readinessProbe:
            httpGet: {path: /insyncz, port: http, scheme: {{ upper $scheme }}}
            periodSeconds: 5
            timeoutSeconds: 3
          # Readiness alone is not enough: an update may delete a pod while another is down.
          lifecycle:
            preStop:
              httpGet: {path: "/stopz?wait={{ $stopWait }}s", port: http, scheme: {{ upper $scheme }}}
          resources: {{ toJson .Values.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/tidemark}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/tidemark/config}
            {{- range $dir, $secret := $secrets }}{{ if $secret }}
            - {name: {{ include "tidemark.volume" $dir }}, mountPath: /etc/tidemark/{{ $dir }}}
            {{- end }}{{ end }}
            {{- range .Values.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        {{- range .Values.volumes }}
        - {{ toJson . }}
        {{- end }}
        - {name: tmp, emptyDir: {}}
        - name: config
          configMap: {name: {{ .Release.Name }}}
        {{- range $dir, $secret := $secrets }}{{ if $secret }}
        - name: {{ include "tidemark.volume" $dir }}
          secret: {secretName: {{ quote $secret }}, defaultMode: 0440}
        {{- end }}{{ end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "tidemark.labels" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "tidemark.labels" . }}
