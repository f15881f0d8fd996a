{{/* trine.placement renders the fields that determine where the nodes' pods run. */}}
{{- define "trine.placement" -}}
{{- $nodes := dict "matchLabels" (include "trine.selector" . | fromYaml) }}
{{- $affinity := .Values.affinity | default dict | deepCopy }}
{{- if not $affinity.podAntiAffinity }}
  {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $nodes }}
  {{- $hard := dict "requiredDuringSchedulingIgnoredDuringExecution" (list $term) }}
  {{- $soft := dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $term)) }}
  {{- $_ := set $affinity "podAntiAffinity" (eq .Values.podAntiAffinityPreset "hard" | ternary $hard $soft) }}
{{- end -}}
affinity: {{- toYaml $affinity | nindent 2 }}
{{- if .Values.topologySpreadConstraints }}
topologySpreadConstraints: {{- toYaml .Values.topologySpreadConstraints | nindent 2 }}
{{- else if .Values.zones.enabled }}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: DoNotSchedule
    nodeTaintsPolicy: Honor
    labelSelector: {{- toYaml $nodes | nindent 6 }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{/* trine.volumes renders the volumes of the nodes' pods. Only the pod's group can read the secrets. */}}
{{- define "trine.volumes" -}}
- name: config
  configMap: {name: {{ include "trine.fullname" . }}}
- name: secrets
  projected:
    defaultMode: 288 # 0440
    sources:
      - secret:
          name: {{ include "trine.clusterSecret" . | quote }}
          items: [{key: {{ quote .Values.clusterSecret.existingSecretKey }}, path: cluster-secret}]
      - secret:
          name: {{ include "trine.passwordSecret" . | quote }}
          items: [{key: {{ quote .Values.auth.existingSecretPasswordKey }}, path: password}]
      {{- range $setting, $source := include "trine.authFiles" . | fromJson }}
      - secret:
          name: {{ first $source | quote }}
          items: [{key: {{ last $source }}, path: {{ $setting }}}]
      {{- end }}
{{- if .Values.tls.enabled }}
- name: tls
  projected:
    defaultMode: 288 # 0440
    sources:
      - secret:
          name: {{ include "trine.tlsSecret" . | quote }}
          items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]
      {{- with .Values.tls.clientCASecret }}
      - secret:
          name: {{ quote . }}
          items: [{key: ca.crt, path: clients-ca.crt}]
      {{- end }}
{{- end }}
{{- if not .Values.persistence.enabled }}
- name: data
  emptyDir: {sizeLimit: {{ quote .Values.persistence.size }}}
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* trine.secretsPod renders the pod that generates a Secret. It takes root, account, selector and args. */}}
{{- define "trine.secretsPod" -}}
{{- $values := .root.Values }}
{{- $spec := include "trine.podDefaults" .root | fromYaml }}
{{- $_ := set $spec "serviceAccountName" .account }}
{{- $_ = set $spec "automountServiceAccountToken" true -}}
metadata:
  labels: {{- merge (dict) .selector ($values.podLabels | default dict) ($values.commonLabels | default dict) | toYaml | nindent 4 }}
spec:
  {{- toYaml $spec | nindent 2 }}
  restartPolicy: OnFailure
  containers:
    - name: generate
      image: {{ include "trine.image" .root | quote }}
      imagePullPolicy: {{ $values.image.pullPolicy }}
      args: {{ toJson .args }}
      resources:
        requests: {cpu: 50m, memory: 64Mi}
        limits: {cpu: 500m, memory: 256Mi}
      securityContext: {{- toYaml $values.containerSecurityContext | nindent 8 }}
{{- end }}
