{{- if (.Values.haproxy).enabled }}
{{- include "trine.checkHAProxy" . }}
{{- $haproxy := include "trine.haproxy" . | fromJson }}
{{- $name := include "trine.fullname" . }}
{{- $object := dict "root" . "suffix" "-haproxy" "component" "haproxy" }}
{{- $nodes := dict "matchLabels" (include "trine.selector" . | fromYaml) }}
{{- $selector := merge (dict "app.kubernetes.io/component" "haproxy") $nodes.matchLabels }}
{{- $ports := include "trine.haproxyPorts" . | fromYaml }}
{{- $peers := list }}
{{- range include "trine.haproxyNodes" . | fromJsonArray }}
  {{- $peers = append $peers (printf "%d=%s-%d.%s:7400" (int .) $name (int .) (include "trine.podDomain" $)) }}
{{- end }}
{{- $annotations := $haproxy.service.annotations | default dict }}
{{- with $haproxy.hostname }}
  {{- $annotations = merge $annotations (dict "external-dns.alpha.kubernetes.io/hostname" .) }}
{{- end -}}
# The nodes advertise this Service's ports, so they cannot be changed.
apiVersion: v1
kind: Service
metadata: {{- include "trine.metadata" (merge (dict "annotations" $annotations) $object) | nindent 2 }}
spec:
  type: {{ $haproxy.service.type }}
  {{- with $haproxy.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {{- toYaml $selector | nindent 4 }}
  ports:
    {{- range $port, $number := $ports }}
    - {name: {{ $port }}, port: {{ $number }}, targetPort: {{ $number }}}
    {{- end }}
{{- if .Values.pdb.create }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "trine.metadata" $object | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
{{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "trine.metadata" $object | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: {{ include "trine.policyPorts" $ports }}
      {{- if and (not .Values.networkPolicy.allowExternal) (eq $haproxy.service.type "ClusterIP") }}
      from:
        - podSelector:
            matchLabels: {"{{ $name }}-client": "true"}
      {{- end }}
  egress:
    - to: [{podSelector: {{ toJson $nodes }}}]
    {{- include "trine.dnsEgress" . | nindent 4 }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "trine.metadata" $object | nindent 2 }}
spec:
  replicas: {{ $haproxy.replicaCount }}
  minReadySeconds: 5
  strategy:
    rollingUpdate: {maxSurge: 0, maxUnavailable: 1} # there may be no machine for an additional pod
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (dict (print $name "-client") "true") $selector (.Values.commonLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        checksum/config: {{ include "trine.nodeSettings" (dict "root" . "node" 1) | sha256sum }}
    spec:
      {{- /* The nodes' service account may have access to the bucket. */}}
      {{- omit (include "trine.podDefaults" . | fromYaml) "serviceAccountName" | toYaml | nindent 6 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- $apart := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $selector) }}
      affinity:
        {{- with (.Values.affinity).nodeAffinity }}
        nodeAffinity: {{- toYaml . | nindent 10 }}
        {{- end }}
        podAntiAffinity:
          {{- if eq .Values.podAntiAffinityPreset "hard" }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $apart }}]
          {{- end }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - {weight: 100, podAffinityTerm: {{ toJson $apart }}}
            - {weight: 50, podAffinityTerm: {{ merge (dict "topologyKey" "topology.kubernetes.io/zone") $apart | toJson }}}
            # HAProxy can close the connections of a failed node only if it does not fail together with that node.
            - {weight: 25, podAffinityTerm: {{ dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $nodes | toJson }}}
      terminationGracePeriodSeconds: 5 # clients keep their connections open, so waiting longer would not drain them
      initContainers:
        # It reads the nodes' file, because the running nodes still have their old settings during an upgrade.
        - name: configure
          image: {{ include "trine.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [config, haproxy, --container, --from-config, /etc/trine/config/node-1.toml, --output, /etc/haproxy/haproxy.cfg]
          terminationMessagePolicy: FallbackToLogsOnError
          env:
            - {name: TRINE_PEERS, value: {{ join "," $peers | quote }}}
          resources: {{- toYaml $haproxy.resources | nindent 12 }}
          securityContext: {{- toYaml .Values.containerSecurityContext | nindent 12 }}
          volumeMounts:
            - {name: config, mountPath: /etc/trine/config, readOnly: true}
            - {name: haproxy, mountPath: /etc/haproxy}
      containers:
        - name: haproxy
          image: "{{ with .Values.global.imageRegistry | default $haproxy.image.registry }}{{ . }}/{{ end }}{{ $haproxy.image.repository }}:{{ $haproxy.image.tag }}"
          imagePullPolicy: {{ $haproxy.image.pullPolicy }}
          command: [haproxy, -db, -f, /etc/haproxy/haproxy.cfg]
          terminationMessagePolicy: FallbackToLogsOnError
          {{- range list "readinessProbe" "livenessProbe" }}
          {{ . }}:
            tcpSocket: {port: {{ $ports.http | default $ports.https }}}
            initialDelaySeconds: 3 # HAProxy resolves and checks the nodes first
            periodSeconds: 5
            timeoutSeconds: 5
          {{- end }}
          resources: {{- toYaml $haproxy.resources | nindent 12 }}
          securityContext: {{- toYaml .Values.containerSecurityContext | nindent 12 }}
          volumeMounts:
            - {name: haproxy, mountPath: /etc/haproxy, readOnly: true}
      volumes:
        - {name: config, configMap: {name: {{ $name }}}}
        - {name: haproxy, emptyDir: {sizeLimit: 16Mi}}
{{- end }}
