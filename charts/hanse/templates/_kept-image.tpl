{{/*
Leaves the mesh gateways running through an upgrade. Hanse's image is only in their init container, so they keep the earlier image for as
long as nothing else about them changes.
*/}}

{{/*
The first version whose "pod-init -gateway" has the flags, requests and bootstrap of this one, and their checksum.
src/cli/k8s/pod-init-gateway.test.ts prints the new marker when they change.
*/}}
{{- define "hanse.gatewayBootstrapMarker" -}}0.7.0+8b92b6a15d21{{- end -}}

{{/* Whether the mesh gateways run Hanse's code after their start, so that an earlier image would keep its faults. */}}
{{- define "hanse.meshGatewayRunsHanse" -}}
{{- if or (ne .Values.meshGateway.proxy "Envoy") (include "hanse.tunnelRole" .) -}}true{{- end -}}
{{- end -}}

{{/* Why meshGateway.initImage has no effect; empty if it has, or is unset. */}}
{{- define "hanse.initImageObstacle" -}}
{{- $image := toString (.Values.meshGateway.initImage | default "") -}}
{{- if and $image (ne $image (include "hanse.image" .)) -}}
{{- $first := include "hanse.gatewayBootstrapMarker" . | splitList "+" | first -}}
{{- $version := trimPrefix (include "hanse.repositoryOf" $image) $image | regexFind "^:v?(0|[1-9][0-9]*)(\\.(0|[1-9][0-9]*)){2}\\b" | trimPrefix ":" -}}
{{- if include "hanse.meshGatewayRunsHanse" . -}}
a built-in gateway or a tunnel agent always runs the release's image
{{- else if not (and $version (semverCompare (printf ">=%s, <=%s" $first .Chart.AppVersion) (default "0.0.0" $version))) -}}
its tag must begin with a version from {{ $first }} to {{ .Chart.AppVersion }}, because other versions start gateways differently. Set it to the image of the gateways' init container
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
The installed gateways' image if they can keep it; otherwise empty. It comes from an annotation, because an admission policy may have rewritten the
container's. An image is not kept if its rollout has not succeeded, or if the release has left its repository, since new pods may be unable
to pull it. @param list: root context, the Deployment's name, the checksum of its new pod template
*/}}
{{- define "hanse.keptImage" -}}
{{- $root := first . -}}
{{- $installed := lookup "apps/v1" "Deployment" $root.Release.Namespace (index . 1) -}}
{{- $annotations := dig "spec" "template" "metadata" "annotations" dict $installed -}}
{{- $image := get $annotations "hanse/init-image" -}}
{{- $repositories := list -}}
{{- range list $image (include "hanse.image" $root) -}}
{{- $repositories = append $repositories (include "hanse.repositoryOf" . | trimPrefix "docker.io/" | trimPrefix "library/") -}}
{{- end -}}
{{- $isKept := and (eq (get $annotations "hanse/template-checksum") (last .)) (eq (first $repositories) (last $repositories)) -}}
{{- range dig "status" "conditions" list $installed -}}
{{- if and (eq .type "Progressing") (or (ne (toString .reason) "NewReplicaSetAvailable") (not $installed.status.availableReplicas)) -}}{{- $isKept = false -}}{{- end -}}
{{- end -}}
{{- if $isKept -}}{{- $image -}}{{- end -}}
{{- end -}}

{{/* The mesh gateways' manifests, with the init container's image chosen. @param list: root context, the manifests with the release's image */}}
{{- define "hanse.withKeptImage" -}}
{{- $root := first . -}}
{{- range $at, $text := splitList "\n---" (last .) -}}
{{- if $at }}{{ print "\n---" }}{{ end -}}
{{- $object := fromYaml $text -}}
{{- if and (eq (toString $object.kind) "Deployment") (not (include "hanse.meshGatewayRunsHanse" $root)) -}}
{{- $template := $object.spec.template -}}{{- $init := first $template.spec.initContainers -}}
{{- $_ := unset $init "image" -}}
{{- $checksum := list $template (include "hanse.gatewayBootstrapMarker" $root) | toJson | sha256sum -}}
{{- $pinned := and (not (include "hanse.initImageObstacle" $root)) $root.Values.meshGateway.initImage -}}
{{- $image := $pinned | default (include "hanse.keptImage" (list $root $object.metadata.name $checksum)) | default (include "hanse.image" $root) -}}
{{- $_ := set $init "image" $image -}}
{{- $_ := set $template.metadata "annotations" (merge (dict "hanse/init-image" $image "hanse/template-checksum" $checksum) (default dict $template.metadata.annotations)) }}
{{ toYaml $object }}
{{- else -}}{{- $text -}}{{- end -}}
{{- end -}}
{{- end -}}
