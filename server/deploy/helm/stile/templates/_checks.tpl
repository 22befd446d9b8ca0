{{/* Refuses values that contradict each other. The schema checks each value by itself. */}}
{{- define "stile.checkValues" -}}
{{- $name := include "stile.name" . -}}
{{- $tls := .Values.tls -}}
{{- $issuer := $tls.certManager.issuerRef.name -}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,50}[a-z0-9])?$" $name) -}}
  {{- fail (printf "%q can't name a Service and a StatefulSet: set fullnameOverride to at most 52 lowercase letters, digits and hyphens that begin with a letter" $name) -}}
{{- end -}}
{{- if and $tls.enabled (eq (empty $tls.existingSecret) (empty $issuer)) -}}
  {{- fail "TLS needs exactly one source of the certificate: set either tls.existingSecret or tls.certManager.issuerRef.name" -}}
{{- end -}}
{{- if and (not $tls.enabled) (or $tls.existingSecret $issuer $tls.clientCertificates) -}}
  {{- fail "values under tls are set, but TLS is off: set tls.enabled=true, or remove them" -}}
{{- end -}}
{{- if not (or $tls.enabled .Values.plaintext) -}}
  {{- fail "choose how secrets cross the network: set tls.enabled=true with a certificate, or plaintext=true to send them unencrypted, for which the clients need STILE_PLAINTEXT=true" -}}
{{- end -}}
{{- if and $tls.enabled .Values.plaintext -}}
  {{- fail "tls.enabled and plaintext exclude each other: set one of them to false" -}}
{{- end -}}
{{- /* Running nodes ignore an invalid accounts file, so the upgrade would succeed, and no pod could start again. */ -}}
{{- range $account, $rights := .Values.accounts -}}
  {{- if and $rights.certificate (not $tls.clientCertificates) -}}
    {{- fail (printf "accounts.%s has a certificate, but the nodes ask for none: set tls.clientCertificates=true" $account) -}}
  {{- end -}}
  {{- include "stile.checkSpellings" (list (print "accounts." $account) $rights) -}}
  {{- range $setting, $value := $rights -}}
    {{- $plain := include "stile.plainName" $setting -}}
    {{- if and (eq $plain "maxlease") (lt (include "stile.seconds" $value | int64) 60) -}}
      {{- fail (printf "accounts.%s.%s is %q: want a duration like 24h, at least 1m" $account $setting $value) -}}
    {{- end -}}
    {{- if and (eq $plain "maxhold") (lt (include "stile.seconds" $value | int64) 1) -}}
      {{- fail (printf "accounts.%s.%s is %q: want a duration like 1h, at least 1s" $account $setting $value) -}}
    {{- end -}}
  {{- end -}}
  {{- if not (or $rights.keys $rights.watch) -}}
    {{- fail (printf "accounts.%s may do nothing: give it keys or watch, or remove it" $account) -}}
  {{- end -}}
{{- end -}}
{{- include "stile.checkSpellings" (list "settings" .Values.settings) -}}
{{- with .Values.podSecurityContext -}}
  {{- if and .runAsNonRoot (eq (toString .runAsUser) "0") -}}
    {{- fail "podSecurityContext.runAsUser is 0, so Kubernetes would start no pod: choose another id, or set podSecurityContext.runAsNonRoot=false" -}}
  {{- end -}}
{{- end -}}
{{- $owned := "^(listen|listenforward|advertise|admin|http|peers|replication|statedir|stoptimeout|accountsfile|plaintext|tls.+|.*secretfile)$" -}}
{{- range $setting, $_ := .Values.settings -}}
  {{- if regexMatch $owned (include "stile.plainName" $setting) -}}
    {{- fail (printf "settings.%s is decided by the chart: remove it, and see the chart's own values in `helm show values`" $setting) -}}
  {{- end -}}
{{- end -}}
{{- $ownNames := dict
  "commonLabels" `^(app\.kubernetes\.io/(name|instance|component|managed-by)|helm\.sh/chart)$`
  "extraEnv" "^(POD_NAME|GOMEMLIMIT|SSL_CERT_FILE|STILE_((ADMIN_)?(ADDRS|SECRET_FILE)|PLAINTEXT|TLS_.*))$"
  "extraVolumes" "^(state|config|secrets|tls)$"
  "extraContainers" "^stiled$" -}}
{{- range $value, $pattern := $ownNames -}}
  {{- range $key, $entry := get $.Values $value | default list -}}
    {{- $given := $key -}}
    {{- if kindIs "map" $entry }}{{ $given = $entry.name }}{{ end -}}
    {{- if regexMatch $pattern $given -}}
      {{- fail (printf "%s has %s, a name that the chart uses itself: remove it, or choose another name" $value $given) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- if and .Values.leaving (ne .Values.mode "quorum") -}}
  {{- fail "leaving is only for quorum mode: set leaving=0, and lower replicas in one step" -}}
{{- end -}}
{{- if and .Values.firstNodeOnly (ne .Values.mode "sync") -}}
  {{- fail "firstNodeOnly is only for sync mode: set firstNodeOnly=false, and see \"Changes that need a stop\" in the chart's README" -}}
{{- end -}}
{{- if or (ge (int .Values.leaving) (int .Values.replicas)) (gt (int (include "stile.pods" .)) 7) -}}
  {{- fail "leaving must be less than replicas, and both together at most 7: remove fewer nodes at a time" -}}
{{- end -}}
{{- if and (eq .Values.service.type "ClusterIP") (or .Values.service.nodePort .Values.http.nodePort) -}}
  {{- fail "a nodePort is set, but the Service has none: set service.type to NodePort or LoadBalancer" -}}
{{- end -}}
{{- if and .Values.http.enabled (eq (int .Values.http.port) (int .Values.service.port)) -}}
  {{- fail "http.port and service.port are the same: change one of them" -}}
{{- end -}}
{{- if and .Values.prometheusRule.enabled (not .Values.serviceMonitor.enabled) -}}
  {{- fail "prometheusRule needs the job that the ServiceMonitor scrapes: set serviceMonitor.enabled=true" -}}
{{- end -}}
{{- end -}}

{{/*
Refuses a change that a rolling restart can't make without an outage or a second active node.
The arguments are the values, and the StatefulSet and its first pod in the cluster, which may be empty.
*/}}
{{- define "stile.checkChange" -}}
{{- $values := index . 0 -}}
{{- $set := index . 1 -}}
{{- $first := index . 2 -}}
{{- $before := dig "metadata" "annotations" "stile-lock.github.io/cluster" "{}" $set | fromJson -}}
{{- $oldPods := dig "spec" "replicas" 0 $set | int -}}
{{- if and $before $oldPods -}}
  {{- $stop := printf "first run `kubectl -n %s delete statefulset %s --cascade=foreground`, after reading \"Changes that need a stop\" in the chart's README" $set.metadata.namespace $set.metadata.name -}}
  {{- if ne $before.mode $values.mode -}}
    {{- fail (printf "the nodes run with mode=%s, and mode=%s needs a stop of all nodes: %s" $before.mode $values.mode $stop) -}}
  {{- end -}}
  {{- if ne $before.tls $values.tls.enabled -}}
    {{- fail (printf "the nodes run with tls.enabled=%t, and a change needs a stop of all nodes: %s" $before.tls $stop) -}}
  {{- end -}}
  {{- $old := int $before.replicas -}}
  {{- $new := int $values.replicas -}}
  {{- $pods := add $new $values.leaving -}}
  {{- $seen := eq (int $set.metadata.generation) (dig "status" "observedGeneration" 0 $set | int) -}}
  {{- if and $values.firstNodeOnly (gt $oldPods 1) -}}
    {{- fail (printf "%d pods run, and firstNodeOnly would stop all but one: set firstNodeOnly=false" $oldPods) -}}
  {{- end -}}
  {{- if and (eq $values.mode "sync") (eq $oldPods 1) -}}
    {{- /* An empty node whose peers all refuse connections would take itself for a new cluster. */ -}}
    {{- $addsPods := and (gt $new 1) (not $values.firstNodeOnly) -}}
    {{- if and $addsPods (ne $old $new) -}}
      {{- fail (printf "going from one node to %d takes two upgrades with --reset-then-reuse-values, so that the node with the locks starts first: first `--set replicas=%[1]d,firstNodeOnly=true`, then `--set firstNodeOnly=false --wait`" $new) -}}
    {{- end -}}
    {{- $restarted := eq (dig "metadata" "labels" "controller-revision-hash" "none" $first) (dig "status" "updateRevision" "" $set) -}}
    {{- $listens := false -}}
    {{- range dig "status" "containerStatuses" list $first -}}
      {{- if eq .name "stiled" }}{{ $listens = .started }}{{ end -}}
    {{- end -}}
    {{- if and $addsPods (not (and $seen $restarted $listens)) -}}
      {{- fail (printf "the pod %s-0 has the locks, and doesn't listen with the new list of peers yet: repeat this upgrade in a few seconds" $set.metadata.name) -}}
    {{- end -}}
  {{- else if and (ne $old $new) (eq (min $old $new) 1) -}}
    {{- fail (printf "going from replicas=%d to replicas=%d needs a stop of all nodes: %s" $old $new $stop) -}}
  {{- end -}}
  {{- if eq $values.mode "quorum" -}}
    {{- if le (mul 2 (min $old $new)) (max $old $new) -}}
      {{- fail (printf "replicas can't go from %d to %d at once, because the nodes that stay must be a majority before and after: take smaller steps" $old $new) -}}
    {{- end -}}
    {{- if lt $pods $old -}}
      {{- fail (printf "going from %d nodes to %d takes two upgrades with --reset-then-reuse-values, so that the cluster keeps its majority: first `--set replicas=%d,leaving=%d --wait`, then `--set replicas=%d,leaving=0`" $old $new $new (sub $old $new) $new) -}}
    {{- end -}}
    {{- $updated := eq $oldPods (dig "status" "updatedReplicas" 0 $set | int) -}}
    {{- $ready := eq $oldPods (dig "status" "readyReplicas" 0 $set | int) -}}
    {{- if and $before.leaving (lt $pods $oldPods) (not (and $seen $updated $ready)) -}}
      {{- fail (printf "the leaving nodes may still count for the majority: wait for `kubectl -n %s rollout status statefulset %s`. If they can't become ready, remove them with `kubectl -n %[1]s scale statefulset %[2]s --replicas=%d`" $set.metadata.namespace $set.metadata.name $pods) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}
