{{- if .Values.externalAccess.enabled }}
{{- $name := include "trine.fullname" . }}
{{- $options := .Values.externalAccess.service }}
{{- $services := list (dict "host" $name "ports" (include "trine.externalPorts" .)) }}
{{- with $ports := include "trine.externalNodePorts" . }}
  {{- range untilStep 1 (add1 $.Values.replicaCount | int) 1 }}
    {{- $services = append $services (dict "host" (printf "%s-%d" $name .) "ports" $ports "pod" true) }}
  {{- end }}
{{- end }}
{{- range $services }}
{{- $dns := dict "external-dns.alpha.kubernetes.io/hostname" (printf "%s.%s" .host $.Values.externalAccess.domain) }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "trine.metadata" (dict "root" $ "name" (print .host "-external") "component" "external"
    "annotations" (merge $dns ($options.annotations | default dict))) | nindent 2 }}
spec:
  type: {{ $options.type }}
  {{- with $options.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  {{- if .pod }}
  publishNotReadyAddresses: true # a node can lead partitions while its other replicas catch up
  {{- end }}
  selector:
    {{- include "trine.selector" $ | nindent 4 }}
    {{- if .pod }}
    statefulset.kubernetes.io/pod-name: {{ .host }}
    {{- end }}
  ports:
    {{- range $port, $number := fromYaml .ports }}
    - {name: {{ $port }}, port: {{ $number }}, targetPort: {{ $number }}}
    {{- end }}
{{- end }}
{{- end }}
