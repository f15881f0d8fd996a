{{- /*
The volumes outlive the release, so these Secrets do too, and they are immutable. A Job generates each missing one inside
the cluster: a value that the chart generated would change whenever a tool such as Argo CD renders it.
*/}}
{{- $secrets := list }}
{{- if not .Values.auth.existingPasswordSecret }}
  {{- $secrets = append $secrets (dict "name" (include "trine.passwordSecret" .) "key" "password"
    "given" .Values.auth.password "username" .Values.auth.username) }}
{{- end }}
{{- if not .Values.clusterSecret.existingSecret }}
  {{- $secrets = append $secrets (dict "name" (include "trine.clusterSecret" .) "key" "secret") }}
{{- end }}
{{- $missing := list }}
{{- range $secrets }}
{{- $stored := (lookup "v1" "Secret" $.Release.Namespace .name).data | default dict }}
{{- $data := dict .key (.given | default (get $stored .key | b64dec) | b64enc) }}
{{- with .username }}{{ $_ := set $data "username" (b64enc .) }}{{ end }}
{{- if and $stored (not (deepEqual $stored $data)) }}
  {{- fail (printf (print "Secret %s has other credentials than the values specify, and they apply only to a new cluster: "
    "change users with `trine user`, and then set auth.existingPasswordSecret") .name) }}
{{- end }}
{{- if .given }}
---
apiVersion: v1
kind: Secret
metadata: {{- include "trine.metadata" (dict "root" $ "name" .name "annotations" (dict "helm.sh/resource-policy" "keep")) | nindent 2 }}
immutable: true
data: {{- toYaml $data | nindent 2 }}
{{- else if not $stored }}
  {{- $missing = append $missing . }}
{{- end }}
{{- end }}

{{- if $missing }}
{{- $metadata := include "trine.metadata" (dict "root" . "suffix" "-secrets" "component" "secrets") }}
{{- $name := (fromYaml $metadata).name }}
{{- $selector := set (include "trine.selector" . | fromYaml) "app.kubernetes.io/component" "secrets" }}
---
apiVersion: v1
kind: ServiceAccount
metadata: {{- $metadata | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- $metadata | nindent 2 }}
rules: [{apiGroups: [""], resources: [secrets], verbs: [create]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ quote $name }}}
subjects: [{kind: ServiceAccount, name: {{ quote $name }}, namespace: {{ quote .Release.Namespace }}}]
{{- if .Values.networkPolicy.enabled }}
---
# The API server's own address and port differ between clusters.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- $metadata | nindent 2 }}
spec:
  podSelector: {matchLabels: {{ toJson $selector }}}
  policyTypes: [Ingress, Egress]
  egress: [{}]
{{- end }}
{{- range $missing }}
{{- $args := list "secret" "kubernetes" .name .key }}
{{- with .username }}{{ $args = append $args (print "--username=" .) }}{{ end }}
{{- $pod := include "trine.secretsPod" (dict "root" $ "account" $name "selector" $selector "args" $args) }}
---
apiVersion: batch/v1
kind: Job
# A Job's pod template cannot change, so the name depends on it.
metadata:
  {{- include "trine.metadata" (dict "root" $ "name" (printf "%s-%s" .name (sha256sum $pod | trunc 6)) "component" "secrets") | nindent 2 }}
spec:
  backoffLimit: 20
  template: {{- $pod | nindent 4 }}
{{- end }}
{{- end }}
