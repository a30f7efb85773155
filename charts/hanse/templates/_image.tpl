{{/*
The Hanse image. Copies of the chart have different default images, so without global.image an upgrade stays in the repository of the
running image.
*/}}

{{- define "hanse.image" -}}{{- (include "hanse.imageChoice" . | fromJson).image -}}{{- end -}}

{{/*
The "image" and a list of "errors", as JSON. Two kinds of global.image count as unset: a Consul image, from values written for Consul's
chart, and "hanse:0.1.0", a stored default that "helm upgrade --reuse-values" carries from release to release.
*/}}
{{- define "hanse.imageChoice" -}}
{{- if not .ImageChoice -}}
{{- $image := toString (.Values.global.image | default "") -}}{{- $errors := list -}}
{{- if or (not $image) (eq $image "hanse:0.1.0") (include "hanse.isConsulImage" .) -}}
{{- $pushed := index .Chart.Annotations "hanse/image" -}}{{- $version := .Chart.AppVersion -}}
{{- $image = $pushed | default (print "hanse:" $version) -}}
{{- $running := include "hanse.runningImage" . -}}
{{- $repository := include "hanse.repositoryOf" $running -}}
{{- if and $running (ne $repository (include "hanse.repositoryOf" $image)) -}}
{{- $tag := trimPrefix $repository $running -}}
{{- if eq (splitList "@" $tag | first) (print ":" $version) -}}{{- $image = $running -}}
{{- /* A chart that was pushed elsewhere suggests that this version is not in the running repository. */ -}}
{{- else if and (not $pushed) (regexMatch "^:[0-9]+\\.[0-9]+\\.[0-9]+$" $tag) -}}{{- $image = print $repository ":" $version -}}
{{- else -}}
{{- $errors = list (printf "cannot choose an image: the release runs %q, and this chart's default is %q. Set global.image to an image of Hanse %s that the cluster can pull, such as %q" $running $image $version ($pushed | default (print $repository ":" $version))) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $_ := set . "ImageChoice" (dict "image" $image "errors" $errors) -}}
{{- end -}}
{{- toJson .ImageChoice -}}
{{- end -}}

{{/* An image's name without its tag and digest. */}}
{{- define "hanse.repositoryOf" -}}{{- regexReplaceAll "(:[^/@]*)?(@.*)?$" . "" -}}{{- end -}}

{{/*
The installed release's image. Empty if Helm has no cluster access, as with "helm template". The controller's settings come first, because
an admission policy may have rewritten a workload's image. The Deployment serves if they were deleted; Consul's chart can have one of the same name.
*/}}
{{- define "hanse.runningImage" -}}
{{- $name := print (include "hanse.name" .) "-controller" -}}
{{- $settings := dig "data" "further.json" "{}" (lookup "v1" "ConfigMap" .Release.Namespace (print $name "-config")) | fromJson -}}
{{- with dig "injection" "image" "" $settings -}}{{- . -}}
{{- else -}}
{{- range dig "spec" "template" "spec" "containers" list (lookup "apps/v1" "Deployment" .Release.Namespace $name) -}}
{{- if contains "k8s controller" (concat (.command | default list) (.args | default list) | join " ") -}}{{- .image -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
