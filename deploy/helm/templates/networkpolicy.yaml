{{- define "trine.policyPorts" -}}
{{- $ports := list }}
{{- range $_, $number := . }}{{ $ports = append $ports (dict "port" $number "protocol" "TCP") }}{{ end }}
{{- toJson $ports }}
{{- end }}

{{- define "trine.dnsEgress" -}}
- ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
# A rule applies to the port of the destination pod, not to that of its Service. OpenShift's DNS pods use port 5353.
- ports: [{port: 5353, protocol: UDP}, {port: 5353, protocol: TCP}]
  to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: openshift-dns}}}]
{{- end }}

{{- with $policy := .Values.networkPolicy }}
{{- if $policy.enabled }}
{{- $nodes := dict "podSelector" (dict "matchLabels" (include "trine.selector" $ | fromYaml)) -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "trine.metadata" (dict "root" $) | nindent 2 }}
spec:
  {{- toYaml $nodes | nindent 2 }}
  policyTypes: [Ingress, Egress]
  ingress:
    # Only the nodes can reach port 7400.
    - from: [{{ toJson $nodes }}]
    - ports: {{ include "trine.policyPorts" (merge (include "trine.clientPorts" $ | fromYaml) (include "trine.brokerPorts" $ | fromYaml)) }}
      {{- if not $policy.allowExternal }}
      from:
        - podSelector:
            matchLabels: {"{{ include "trine.fullname" $ }}-client": "true"}
      {{- end }}
    {{- if $.Values.externalAccess.enabled }}
    # Load balancers can hide the client's address, so this rule has no sources.
    - ports: {{ include "trine.policyPorts" (merge (include "trine.externalPorts" $ | fromYaml) (include "trine.externalNodePorts" $ | fromYaml)) }}
    {{- end }}
    {{- if and $.Values.metrics.enabled $policy.metricsFrom }}
    - ports: [{port: 15692, protocol: TCP}]
      from: {{ toJson $policy.metricsFrom }}
    {{- end }}
    {{- with $policy.extraIngress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  egress:
    - to: [{{ toJson $nodes }}]
    {{- include "trine.dnsEgress" $ | nindent 4 }}
    {{- if $policy.allowHTTPSEgress }}
    - ports: [{port: 443, protocol: TCP}]
    - ports: [{port: 8443, protocol: TCP}]
      to: [{namespaceSelector: {}}]
    {{- end }}
    {{- range $port, $_ := include "trine.authPorts" $ | fromJson }}
    - ports: [{port: {{ int $port }}, protocol: TCP}] # an authentication backend
    {{- end }}
    {{- $tier := $.Values.tieredStorage | default dict }}
    {{- if $tier.url }}
    {{- $endpoint := $tier.endpoint | default "" | trimSuffix "/" }}
    # The bucket.
    - ports: [{port: {{ regexFind ":[0-9]+$" $endpoint | trimPrefix ":" | default (hasPrefix "http:" $endpoint | ternary 80 443) }}, protocol: TCP}]
    {{- end }}
    {{- if $tier.instanceCredentials }}
    # The sources of a role's credentials: STS, the instance metadata service and the EKS Pod Identity agent.
    - ports: [{port: 443, protocol: TCP}]
    - ports: [{port: 80, protocol: TCP}]
      to: [{ipBlock: {cidr: 169.254.169.254/32}}, {ipBlock: {cidr: 169.254.170.23/32}}, {ipBlock: {cidr: "fd00:ec2::23/128"}}]
    {{- end }}
    {{- with $policy.extraEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
