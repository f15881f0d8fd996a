{{/*
trine.haproxy returns the haproxy values as JSON. It repeats the defaults of values.yaml, because `helm upgrade
--reuse-values` takes all defaults from the installed chart, which may not have them.
*/}}
{{- define "trine.haproxy" -}}
{{- $values := .Values.haproxy | default dict | deepCopy }}
{{- $_ := merge $values (dict "replicaCount" 2 "service" (dict "type" "ClusterIP")
  "image" (dict "repository" "haproxy" "tag" "2.6" "pullPolicy" "IfNotPresent")
  "resources" (dict "requests" (dict "cpu" "250m" "memory" "128Mi") "limits" (dict "memory" "1Gi"))) }}
{{- toJson $values }}
{{- end }}

{{/* trine.haproxyServiceHost is the DNS name of HAProxy's Service. */}}
{{- define "trine.haproxyServiceHost" -}}
{{ include "trine.fullname" . }}-haproxy.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* trine.haproxyHost is the name that the nodes advertise if HAProxy is enabled. */}}
{{- define "trine.haproxyHost" -}}
{{ (.Values.haproxy).hostname | default (include "trine.haproxyServiceHost" .) }}
{{- end }}

{{/* trine.haproxyNodes lists the IDs of the nodes as JSON. It includes removed nodes, whose brokers may still have messages. */}}
{{- define "trine.haproxyNodes" -}}
{{ concat (untilStep 1 (add1 .Values.replicaCount | int) 1) (.Values.scaleDown.removedNodes | default list) | toJson }}
{{- end }}

{{/* trine.haproxyPorts maps names to the ports that `trine config haproxy` opens. Kafka has a port for each node. */}}
{{- define "trine.haproxyPorts" -}}
{{- $ports := include "trine.clientPorts" . | fromYaml }}
{{- toYaml $ports }}
{{ include "trine.brokerPorts" . }}
{{- range $name, $port := pick $ports "kafka" "kafka-tls" }}
{{- range include "trine.haproxyNodes" $ | fromJsonArray }}
{{ $name }}-{{ int . }}: {{ add $port (mul 100 .) }}
{{- end }}
{{- end }}
{{- end }}

{{/* trine.checkHAProxy rejects values that are unsafe or would have no effect with HAProxy. */}}
{{- define "trine.checkHAProxy" -}}
{{- $v := .Values }}
{{- $haproxy := include "trine.haproxy" . | fromJson }}
{{- $settings := include "trine.userSettings" . | fromJson }}
{{- $published := ne $haproxy.service.type "ClusterIP" }}
{{- $problems := dict
  "haproxy.enabled cannot be combined with externalAccess.enabled: set haproxy.service.type and haproxy.hostname instead"
    $v.externalAccess.enabled
  "haproxy.enabled cannot be combined with proxyProtocol.trustedNetworks, because HAProxy's pods have no fixed addresses"
    ($v.proxyProtocol).trustedNetworks
  "haproxy.enabled cannot be combined with config.load-balancer: use haproxy.hostname"
    (hasKey $settings "load-balancer")
  "haproxy.service.type=LoadBalancer requires haproxy.hostname, the name that clients connect to"
    (and $published (not $haproxy.hostname))
  "haproxy.service.loadBalancerSourceRanges requires haproxy.service.type=LoadBalancer"
    (and (not $published) $haproxy.service.loadBalancerSourceRanges)
  "haproxy.service.type would publish plaintext ports: set tls.enabled without tls.allowPlaintext, or set haproxy.service.allowPlaintext"
    (and $published (or (not $v.tls.enabled) $v.tls.allowPlaintext) (not $haproxy.service.allowPlaintext))
  "haproxy.service.type cannot be combined with config.anonymous-from, because external clients would have the address of a pod"
    (and $published (not (has (get $settings "anonymous-from" | toJson) (list `["none"]` "[]"))))
}}
{{- range $message, $found := $problems }}
  {{- if $found }}{{ fail $message }}{{ end }}
{{- end }}
{{- end }}
