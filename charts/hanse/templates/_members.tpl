{{/*
Reads global.federation.members. Returns JSON with the controller's "members", and with validation "errors". The limits are the servers':
each member can have two of their 256 invitations. @param the root context
*/}}
{{- define "hanse.declaredMembers" -}}
{{- $federation := .Values.global.federation -}}{{- $listed := default list $federation.members -}}
{{- $members := list -}}{{- $errors := list -}}{{- $bySecret := dict -}}
{{- if and $listed (not $federation.enabled) -}}{{- $errors = append $errors "global.federation.members requires global.federation.enabled" -}}{{- end -}}
{{- if gt (len $listed) 100 -}}{{- $errors = append $errors (printf "global.federation.members has %d entries: at most 100 are allowed" (len $listed)) -}}{{- end -}}
{{- range $at, $entry := $listed -}}
{{- $path := printf "global.federation.members[%d]" $at -}}
{{- if not (and (kindIs "map" $entry) (kindIs "string" $entry.name)) -}}
{{- $errors = append $errors (printf "%s must be a map whose name is a string, such as {name: dc2}" $path) -}}
{{- else -}}
{{- range omit $entry "name" "configWrite" "outboundOnly" | keys | sortAlpha -}}{{- $errors = append $errors (printf "%s.%s is unknown: an entry has name, configWrite and outboundOnly" $path .) -}}{{- end -}}

{{- $name := get $entry "name" | lower -}}{{- $suffix := replace "_" "-" $name -}}
{{- if not (regexMatch "^[a-z0-9]([a-z0-9_-]{0,62}[a-z0-9])?$" $name) -}}{{- $errors = append $errors (printf "%s.name is %q: it must consist of at most 64 letters, digits, - and _, and start and end with a letter or digit" $path $name) -}}
{{- else if hasKey $bySecret $suffix -}}{{- $errors = append $errors (printf "%s.name is %q, but %q is listed already: both would have the Secret %s-invitation-%s" $path $name (get $bySecret $suffix) (include "hanse.name" $) $suffix) -}}{{- end -}}
{{- $_ := set $bySecret $suffix $name -}}

{{- $outbound := default false $entry.outboundOnly | toString | lower -}}
{{- if not (has $outbound (list "true" "false")) -}}{{- $errors = append $errors (printf "%s.outboundOnly is %q: it must be true or false" $path $outbound) -}}
{{- else if and (eq $outbound "true") (not (include "hanse.secondary" $)) (not $.Values.meshGateway.acceptTunnels) -}}{{- $errors = append $errors (printf "%s.outboundOnly requires meshGateway.acceptTunnels in the primary" $path) -}}{{- end -}}

{{- $prefixes := ternary list $entry.configWrite (kindIs "invalid" $entry.configWrite) -}}
{{- if or (not (kindIs "slice" $prefixes)) (gt (len $prefixes) 64) -}}{{- $errors = append $errors (printf "%s.configWrite must be a list of at most 64 service name prefixes, such as [shop_]" $path) -}}
{{- else -}}
{{- range $prefixes -}}
{{- /* A blank line of a YAML list is null, and must not become the prefix that matches everything. */ -}}
{{- if not (and (kindIs "string" .) (regexMatch "^[!-)+-~]{0,256}$" (toString .))) -}}{{- $errors = append $errors (printf "%s.configWrite has %s: a prefix must be a string of at most 256 printable ASCII characters without spaces or \"*\". The prefix \"\" matches every service" $path (toJson .)) -}}{{- end -}}
{{- end -}}
{{- $members = append $members (dict "name" $name "outboundOnly" (eq $outbound "true") "configWrite" $prefixes) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- dict "members" $members "errors" $errors | toJson -}}
{{- end -}}
