{{- $name := include "trine.fullname" . }}
{{- $metrics := .Values.metrics }}
{{- range $kind, $monitor := dict "PodMonitor" $metrics.podMonitor "ServiceMonitor" $metrics.serviceMonitor }}
{{- if $monitor.enabled }}
{{- $selector := include "trine.selector" $ | fromYaml }}
{{- if eq $kind "ServiceMonitor" }}{{ $_ := set $selector "app.kubernetes.io/component" "discovery" }}{{ end }}
---
apiVersion: monitoring.coreos.com/v1
kind: {{ $kind }}
metadata: {{- include "trine.metadata" (dict "root" $ "labels" $monitor.labels) | nindent 2 }}
spec:
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  {{ eq $kind "PodMonitor" | ternary "podMetricsEndpoints" "endpoints" }}:
    - port: metrics
      path: /metrics/all
      interval: {{ quote $monitor.interval }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ $name }}}
        # A restarted pod has a new address, and its old one would look like a node that is down.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- end }}
{{- if $metrics.prometheusRule.enabled }}
{{- /* Limit each metric in the rules to this release. */}}
{{- $scope := printf "job=%q,namespace=%q" $name .Release.Namespace }}
{{- $rules := .Files.Get "files/alerts.yml" | fromYaml }}
{{- range $rules.groups }}
  {{- range .rules }}
    {{- $scoped := regexReplaceAll "\\b(up|trine_\\w+)\\b" .expr (printf "${1}{%s}" $scope) }}
    {{- $_ := set . "expr" (replace "}{" "," $scoped | trim) }}
  {{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "trine.metadata" (dict "root" . "labels" $metrics.prometheusRule.labels) | nindent 2 }}
spec: {{- toYaml $rules | nindent 2 }}
{{- end }}
