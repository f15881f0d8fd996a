{{- $name := include "trine.fullname" . }}
{{- $nodes := untilStep 1 (add1 .Values.replicaCount | int) 1 }}
{{- $peers := list }}
{{- range $nodes }}
  {{- $peers = append $peers (printf "%d=%s-%d.%s:7400" . $name . (include "trine.podDomain" $)) }}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "trine.metadata" (dict "root" .) | nindent 2 }}
data:
  {{- range $nodes }}
  node-{{ . }}.toml: |
    peers = {{ toJson $peers }}
    {{- include "trine.toml" (dict "root" $ "node" .) | trim | nindent 4 }}
  {{- end }}
