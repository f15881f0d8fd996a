{{- define "trine.name" -}}
{{ .Values.nameOverride | default .Chart.Name }}
{{- end }}

{{/* trine.fullname is the prefix of all object names. It leaves room for suffixes such as -12-external. */}}
{{- define "trine.fullname" -}}
{{- $name := include "trine.name" . | lower | replace "_" "-" }}{{/* a dependency's alias can contain both */}}
{{- $default := contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) }}
{{- .Values.fullnameOverride | default $default | replace "." "-" | trunc 48 | trimSuffix "-" }}
{{- end }}

{{/* trine.selector matches the nodes. Selectors cannot change, so it contains neither versions nor users' labels. */}}
{{- define "trine.selector" -}}
app.kubernetes.io/name: {{ include "trine.name" . | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: node
{{- end }}

{{/* trine.metadata renders name, namespace, labels and annotations. It takes root, and optionally the others. */}}
{{- define "trine.metadata" -}}
{{- $root := .root }}
{{- $labels := include "trine.selector" $root | fromYaml }}
{{- $_ := set $labels "app.kubernetes.io/component" (.component | default "node") }}
{{- $_ = set $labels "app.kubernetes.io/version" $root.Chart.AppVersion }}
{{- $_ = set $labels "app.kubernetes.io/managed-by" $root.Release.Service }}
{{- $_ = set $labels "helm.sh/chart" (printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_") -}}
name: {{ .name | default (print (include "trine.fullname" $root) (.suffix | default "")) | quote }}
namespace: {{ $root.Release.Namespace | quote }}
labels: {{- merge $labels (.labels | default dict) ($root.Values.commonLabels | default dict) | toYaml | nindent 2 }}
{{- with .annotations }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "trine.image" -}}
{{- $image := .Values.image }}
{{- with .Values.global.imageRegistry | default $image.registry }}{{ . }}/{{ end }}
{{- $image.repository }}:{{ $image.tag | default .Chart.AppVersion }}
{{- with $image.digest }}@{{ . }}{{ end }}
{{- end }}

{{/* trine.serviceHost is the DNS name of the Service for clients. */}}
{{- define "trine.serviceHost" -}}
{{ include "trine.fullname" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* trine.podDomain is the DNS domain of the pods. */}}
{{- define "trine.podDomain" -}}
{{ include "trine.fullname" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "trine.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (.Values.serviceAccount.create | ternary (include "trine.fullname" .) "default") }}
{{- end }}

{{- define "trine.passwordSecret" -}}
{{ .Values.auth.existingPasswordSecret | default (printf "%s-admin" (include "trine.fullname" .)) }}
{{- end }}

{{- define "trine.clusterSecret" -}}
{{ .Values.clusterSecret.existingSecret | default (printf "%s-cluster" (include "trine.fullname" .)) }}
{{- end }}

{{- define "trine.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (printf "%s-tls" (include "trine.fullname" .)) }}
{{- end }}

{{/* trine.podDefaults renders the fields that the nodes' pods share with the test pod and the Jobs. */}}
{{- define "trine.podDefaults" -}}
serviceAccountName: {{ include "trine.serviceAccount" . | quote }}
automountServiceAccountToken: false
enableServiceLinks: false # Trine would read the injected TRINE_* variables as settings
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
