{{- include "trine.checkValues" . }}
{{- include "trine.checkChange" . }}
{{- $name := include "trine.fullname" . }}
{{- $selector := include "trine.selector" . | fromYaml }}
{{- $http := .Values.tls.enabled | ternary "https" "http" }}
{{- $removed := .Values.scaleDown.removedNodes | default list }}
{{- $record := dict "trine/storage" (include "trine.storage" .) "trine/removed-nodes" (toJson $removed) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "trine.metadata" (dict "root" . "annotations" $record) | nindent 2 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicaCount }}
  ordinals: {start: 1} # node IDs start at 1
  podManagementPolicy: Parallel # no node becomes ready without a majority
  minReadySeconds: {{ .Values.minReadySeconds }}
  persistentVolumeClaimRetentionPolicy: {{- toYaml .Values.persistentVolumeClaimRetentionPolicy | nindent 4 }}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  # Nothing in the template depends on the peers, so adding or removing a node does not restart the others.
  template:
    metadata:
      labels: {{- merge (dict) $selector (.Values.podLabels | default dict) (.Values.commonLabels | default dict) | toYaml | nindent 8 }}
      {{- $settings := print (include "trine.toml" (dict "root" . "node" 1)) (join "," .Values.zones.racks) }}
      {{- $annotations := merge (dict "checksum/config" (sha256sum $settings)) (.Values.podAnnotations | default dict) }}
      {{- if and .Values.metrics.enabled (not .Values.metrics.podMonitor.enabled) (not .Values.metrics.serviceMonitor.enabled) }}
      {{- $annotations = merge $annotations (dict "prometheus.io/scrape" "true" "prometheus.io/port" "15692" "prometheus.io/path" "/metrics/all") }}
      {{- end }}
      {{- $annotations = merge $annotations (dict "kubectl.kubernetes.io/default-container" "trine") }}
      annotations: {{- toYaml $annotations | nindent 8 }}
    spec:
      {{- include "trine.podDefaults" . | nindent 6 }}
      {{- include "trine.placement" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      containers:
        - name: trine
          image: {{ include "trine.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [serve]
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            - name: TRINE_NODE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - {name: TRINE_CONFIG, value: /etc/trine/config/node-$(TRINE_NODE).toml}
            {{- if and .Values.zones.enabled (eq .Values.zones.source "podLabel") }}
            - name: TRINE_RACK
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            {{- end }}
            {{- if .Values.tls.enabled }}
            # For commands that run in the pod. They trust exactly the node's own certificate.
            - {name: TRINE_HTTP, value: "https://{{ $name }}-$(TRINE_NODE).{{ include "trine.podDomain" . }}:15671"}
            - {name: TRINE_CA, value: /etc/trine/tls/tls.crt}
            {{- end }}
            {{- with (.Values.tieredStorage).region }}
            - {name: AWS_REGION, value: {{ quote . }}}
            {{- end }}
            {{- with $secret := (.Values.tieredStorage).existingSecret }}
            {{- range list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" }}
            - name: {{ . }}
              valueFrom: {secretKeyRef: {name: {{ quote $secret }}, key: {{ . }}}}
            {{- end }}
            {{- end }}
            {{- with .Values.extraEnvVars }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: nodes, containerPort: 7400}
            - {name: broker, containerPort: 10911}
            {{- range $port, $number := merge (include "trine.clientPorts" . | fromYaml) (include "trine.externalPorts" . | fromYaml) }}
            - {name: {{ $port }}, containerPort: {{ $number }}}
            {{- end }}
            {{- if .Values.metrics.enabled }}
            - {name: metrics, containerPort: 15692}
            {{- end }}
          readinessProbe:
            httpGet: {path: "/readyz?replicas=in-sync", port: {{ $http }}, scheme: {{ upper $http }}}
            {{- toYaml .Values.readinessProbe | nindent 12 }}
            {{- if and .Values.minReadySeconds (gt (int .Values.replicaCount) 1) (semverCompare "<1.34.0-0" .Capabilities.KubeVersion.Version) }}
            # This version of Kubernetes ignores minReadySeconds when it updates pods with the policy Parallel.
            successThreshold: {{ divf .Values.minReadySeconds .Values.readinessProbe.periodSeconds | ceil | add1 }}
            {{- end }}
          {{- range $probe, $options := pick .Values "startupProbe" "livenessProbe" }}
          {{- if $options.enabled }}
          {{ $probe }}:
            httpGet: {path: /livez, port: {{ $http }}, scheme: {{ upper $http }}}
            {{- omit $options "enabled" | toYaml | nindent 12 }}
          {{- end }}
          {{- end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- toYaml .Values.containerSecurityContext | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/trine/config, readOnly: true}
            - {name: secrets, mountPath: /etc/trine/secrets, readOnly: true}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /etc/trine/tls, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
        {{- with .Values.sidecars }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes: {{- include "trine.volumes" . | nindent 8 }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .Values.persistence.size }}}
  {{- end }}
