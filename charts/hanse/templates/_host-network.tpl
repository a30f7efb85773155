{{/*
The controller in the host network (connectInject.hostNetwork). Each template takes the root context.
*/}}

{{/* Errors for a webhook port that something else has on the node, as a JSON list. */}}
{{- define "hanse.hostWebhookErrors" -}}
{{- $errors := list -}}{{- $inject := .Values.connectInject -}}{{- $mesh := .Values.meshGateway -}}
{{- if $inject.hostNetwork -}}
{{- $port := int .Values.controller.webhookPort -}}
{{- $taken := dict "the kubelet" (list 10248 10250) "kube-proxy" (list 10249 10256) -}}
{{- if $inject.cni.enabled -}}{{- $_ := set $taken "the redirector" (list $inject.cni.port) -}}{{- end -}}
{{- if $mesh.enabled -}}
{{- $ports := list $mesh.hostPort -}}
{{- if $mesh.hostNetwork -}}{{- $ports = list $mesh.containerPort (include "hanse.readyPort" .) -}}{{- end -}}
{{- $_ := set $taken "the mesh gateway" $ports -}}
{{- if and $mesh.hostNetwork (include "hanse.tunnelRole" .) -}}{{- $_ := set $taken "the tunnel agent" (list (include "hanse.tunnelPort" .) (include "hanse.tunnelReadyPort" .)) -}}{{- end -}}
{{- end -}}
{{- range $owner, $ports := $taken -}}
{{- if has (toString $port) (toStrings $ports) -}}
{{- $errors = append $errors (printf "controller.webhookPort is %d, which %s uses on the node: connectInject.hostNetwork requires a free port" $port $owner) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- toJson $errors -}}
{{- end -}}

{{/*
Whether the controller is in the host network of a cluster with one worker. A second replica would stay pending there, and block every
rollout. Taints other than the control plane's may be tolerated or temporary, so such nodes count.
*/}}
{{- define "hanse.fitsOneController" -}}
{{- if .Values.connectInject.hostNetwork -}}
{{- $nodes := (lookup "v1" "Node" "" "").items -}}{{- $workers := 0 -}}
{{- range $nodes -}}
{{- $isControlPlane := contains "node-role.kubernetes.io/control-plane" (dig "spec" "taints" list . | toJson) -}}
{{- if not (or $isControlPlane (eq (dig "metadata" "labels" "kubernetes.io/os" "" .) "windows")) -}}{{- $workers = add1 $workers -}}{{- end -}}
{{- end -}}
{{- if or (eq (int $workers) 1) (eq (len (default list $nodes)) 1) -}}true{{- end -}}
{{- end -}}
{{- end -}}
