{{/* trine.flatten copies the nested map "from" into the map "to", with dotted keys that start with "prefix". */}}
{{- define "trine.flatten" -}}
{{- range $key, $value := .from }}
  {{- $name := print $.prefix $key }}
  {{- if kindIs "map" $value }}
    {{- include "trine.flatten" (dict "from" $value "to" $.to "prefix" (print $name ".")) }}
  {{- else if hasKey $.to $name }}
    {{- fail (printf "config.%s is set twice" $name) }}
  {{- else if not (kindIs "invalid" $value) }}
    {{- $_ := set $.to $name $value }}
  {{- end }}
{{- end }}
{{- end }}

{{/* trine.managedKeys maps the settings that `config` cannot change to the way to change them. */}}
{{- define "trine.managedKeys" -}}
"node|peers|roles": use replicaCount
"data": use persistence
"bind": the pods listen on all addresses
"initial-replicas": use config.replicas
"rack": use zones
"amqp\\.settings\\.auth_ldap\\.\\w+_bind\\.password": use authBackends.ldap.bindPasswordSecret
"proxy-protocol-from": use proxyProtocol.trustedNetworks
"tier\\.(url|endpoint|instance-credentials)": use tieredStorage
"secret-(file|optional)|tls\\.ca": use clusterSecret
"amqp\\.(default-pass-file|settings\\.default_(user|pass))": use auth
"tls\\.(cert|key|clients-ca)|rocketmq\\.settings\\.tls\\.server\\.mode": use tls
"tls\\.require-client-cert": the kubelet's probes have no client certificate
"(rocketmq\\.)?advertise|kafka\\.(advertised-)?listeners|amqp\\.stream-advertised-.*": use clusterDomain or externalAccess
"((amqp|kafka|http)\\.)?listen(-tls)?|amqp\\.stream-listen(-tls)?|rocketmq\\.(nameserver|broker|grpc)": use tls or service.ports
"amqp\\.(web-)?(mqtt|stomp)-listen(-tls)?": use extraProtocols
"http\\.metrics": use metrics.enabled
{{- end }}

{{/* trine.kafkaKeys maps the Kafka broker settings that have their own configuration key to that key. */}}
{{- define "trine.kafkaKeys" -}}
num.partitions: kafka.partitions
default.replication.factor: kafka.replicas
min.insync.replicas: kafka.min-in-sync
connections.max.reauth.ms: kafka.login-max-ms
auto.create.topics.enable: kafka.auto-create
{{- end }}

{{/* trine.userSettings returns `config` with dotted keys, and the defaults that it can override, as JSON. */}}
{{- define "trine.userSettings" -}}
{{- $settings := dict }}
{{- include "trine.flatten" (dict "from" .Values.config "to" $settings "prefix" "") }}
{{- range $pattern, $advice := include "trine.managedKeys" . | fromYaml }}
  {{- range keys $settings }}
    {{- if regexMatch (printf "(?i)^(%s)$" $pattern) . }}
      {{- fail (printf "config.%s cannot be set, because the chart manages it: %s" . $advice) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- range $setting, $key := include "trine.kafkaKeys" . | fromYaml }}
  {{- $alias := print "kafka.settings." $setting }}
  {{- if hasKey $settings $alias }}
    {{- if hasKey $settings $key }}
      {{- fail (printf "config.%s and config.%s are the same setting: set only one" $alias $key) }}
    {{- end }}
    {{- /* Kafka's settings can be strings, but these keys take a number or a Boolean. */}}
    {{- $value := get $settings $alias }}
    {{- if kindIs "string" $value }}{{ $value = (print "value: " $value | fromYaml).value }}{{ end }}
    {{- $_ := set $settings $key $value }}
    {{- $_ = unset $settings $alias }}
  {{- end }}
{{- end }}
{{- $defaults := dict "anonymous-from" (list "none") }}
{{- /* In the chart, config.replicas=1 does not apply to Kafka topics. */}}
{{- if eq (get $settings "replicas" | toString) "1" }}
  {{- $replicas := get $settings "kafka.replicas" }}
  {{- if not $replicas }}
    {{- $replicas = min 3 .Values.replicaCount }}
    {{- $_ := set $settings "kafka.replicas" $replicas }}
  {{- end }}
  {{- $_ := set $defaults "kafka.min-in-sync" (ge (int $replicas) 3 | ternary 2 1) }}
{{- end }}
{{- if .Values.metrics.enabled }}{{ $_ := set $defaults "http.metrics-anonymous" true }}{{ end }}
{{- /* A restarted pod must not lead while clients may have its old address, which DNS caches keep for 30 s. */}}
{{- $_ := set $defaults "kafka.settings.leader.imbalance.check.interval.seconds" (sub .Values.minReadySeconds 5 | max 10) }}
{{- range $key, $value := $defaults }}
  {{- if not (hasKey $settings $key) }}{{ $_ := set $settings $key $value }}{{ end }}
{{- end }}
{{- toJson $settings }}
{{- end }}

{{/* trine.nodeSettings returns the settings that the chart manages, except the peers. It takes root and node. */}}
{{- define "trine.nodeSettings" -}}
{{- $values := .root.Values }}
{{- $pod := printf "%s-%d" (include "trine.fullname" .root) .node }}
{{- $ports := include "trine.clientPorts" .root | fromYaml -}}
node: {{ .node }}
data: /data
listen: ":7400"
advertise: {{ $pod }}.{{ include "trine.podDomain" .root }}
secret-file: /etc/trine/secrets/cluster-secret
amqp.default-pass-file: /etc/trine/secrets/password
amqp.settings.default_user: {{ quote $values.auth.username }}
rocketmq.broker: ":10911"
{{- range $key, $port := dict "amqp.listen" "amqp" "amqp.listen-tls" "amqps" "kafka.listen" "kafka" "kafka.listen-tls" "kafka-tls"
  "http.listen" "http" "http.listen-tls" "https" "rocketmq.nameserver" "nameserver" "rocketmq.grpc" "rocketmq-grpc" }}
{{ $key }}: {{ hasKey $ports $port | ternary (printf ":%v" (get $ports $port)) "off" | quote }}
{{- end }}
{{- range $protocol := $values.extraProtocols }}
{{- with get $ports $protocol }}
amqp.{{ $protocol }}-listen: ":{{ . }}"
{{- end }}
{{- with get $ports (print $protocol "s") }}
amqp.{{ $protocol }}-listen-tls: ":{{ . }}"
{{- end }}
{{- end }}
{{- if $values.metrics.enabled }}
http.metrics: ":15692"
{{- end }}
{{- range $key, $value := dict "url" ($values.tieredStorage).url "endpoint" ($values.tieredStorage).endpoint
  "instance-credentials" ($values.tieredStorage).instanceCredentials }}
{{- if $value }}
tier.{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- if ($values.haproxy).enabled }}
load-balancer: {{ include "trine.haproxyHost" .root | quote }}
{{- end }}
{{- with ($values.proxyProtocol).trustedNetworks }}
proxy-protocol-from: {{ toJson . }}
{{- end }}
{{- range $setting, $_ := include "trine.authFiles" .root | fromJson }}
amqp.settings.{{ $setting }}: /etc/trine/secrets/{{ $setting }}
{{- end }}
{{- with $values.zones.racks }}
rack: {{ index . (mod (sub $.node 1) (len .)) | quote }}
{{- end }}
{{- if $values.tls.enabled }}
tls.cert: /etc/trine/tls/tls.crt
tls.key: /etc/trine/tls/tls.key
rocketmq.settings.tls.server.mode: {{ $values.tls.allowPlaintext | ternary "permissive" "enforcing" }}
{{- end }}
{{- if $values.tls.clientCASecret }}
tls.clients-ca: /etc/trine/tls/clients-ca.crt
{{- end }}
{{- if include "trine.exposes" (list .root "kafka") }}
{{- $listener := $values.tls.enabled | ternary "EXTERNAL_SSL" "EXTERNAL" }}
kafka.listeners: ["{{ $listener }}://:9094"]
kafka.advertised-listeners: ["{{ $listener }}://{{ $pod }}.{{ $values.externalAccess.domain }}:9094"]
{{- end }}
{{- if include "trine.exposes" (list .root "stream") }}
amqp.stream-advertised-{{ $values.tls.enabled | ternary "tls-host" "host" }}: {{ $pod }}.{{ $values.externalAccess.domain }}
{{- end }}
{{- if include "trine.exposes" (list .root "rocketmq") }}
rocketmq.advertise: {{ $pod }}.{{ $values.externalAccess.domain }}
{{- end }}
{{- end }}

{{/*
trine.toml renders the configuration file of a node, except the peers. It takes root and node.
Helm's toToml would write integers as floats. JSON's strings, numbers and lists are also valid TOML.
*/}}
{{- define "trine.toml" -}}
{{- $settings := include "trine.userSettings" .root | fromJson }}
{{- range $key, $value := include "trine.nodeSettings" . | fromYaml }}
  {{- $_ := set $settings $key $value }}
{{- end }}
{{- range $key, $value := $settings }}
{{ regexReplaceAll "^(\\w+\\.settings)\\.(.+)$" $key "${1}.\"${2}\"" }} = {{ toJson $value }}
{{- end }}
{{- end }}
