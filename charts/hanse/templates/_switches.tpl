{{/*
The four switches: TLS, ACLs, gossip encryption and namespaces (docs/reference/switches.md). An omitted one is off, as in Consul, because
"helm template" cannot tell a new release from a running one. Each template takes the root context, unless noted.
*/}}

{{/* The value and the name of each switch, by its fact, as JSON. Takes nothing. */}}
{{- define "hanse.switches" -}}
{
  "tls": {"path": "global.tls.enabled", "name": "TLS"},
  "acls": {"path": "global.acls.manageSystemACLs", "name": "ACLs"},
  "gossip": {"path": "global.gossipEncryption.autoGenerate", "name": "gossip encryption"},
  "namespaces": {"path": "global.enableConsulNamespaces", "name": "namespaces"}
}
{{- end -}}

{{/* Whether the user supplies a gossip key, in a Secret or in server.extraConfig. A generated key would override it. */}}
{{- define "hanse.hasOwnGossipKey" -}}
{{- if and (kindIs "map" .Values.global.gossipEncryption) (kindIs "map" .Values.server) -}}
{{- $extra := .Values.server.extraConfig -}}
{{- $text := ternary (toString $extra) (toJson $extra) (kindIs "string" $extra) -}}
{{- if or .Values.global.gossipEncryption.secretName (regexMatch "\"encrypt\"\\s*:\\s*(\"[^\"]|\\{)" $text) -}}true{{- end -}}
{{- end -}}
{{- end -}}

{{/* The protections that an agent's configuration mentions, by fact, and whether it turns each on, as JSON. @param the configuration's text */}}
{{- define "hanse.configuredProtections" -}}
{{- $found := dict -}}{{- $text := . -}}
{{- range $fact, $key := dict "tls" "\"verify_(incoming|outgoing|server_hostname)\\w*\"" "gossip" "\"encrypt\""
      "acls" "(\"acl_datacenter\"|\"acl\"\\s*:[\\s[]*\\{([^{}]|\\{[^{}]*\\})*\"enabled\")" -}}
{{- if regexMatch (print $key "\\s*:") $text -}}
{{- $_ := set $found $fact (regexMatch (print $key "\\s*:\\s*(true|\"[^\"])") (replace "\"false\"" "false" $text)) -}}
{{- end -}}
{{- end -}}
{{- toJson $found -}}
{{- end -}}

{{/*
The switches that a release has on, by fact, as JSON: "on", "extra" if only server.extraConfig turns it on, or "own" for a gossip key
that the user supplies.
@param dict: .settings of the controller, and the text of .extraConfig
*/}}
{{- define "hanse.enabledSwitches" -}}
{{- $enabled := dict -}}{{- $settings := .settings -}}{{- $configured := include "hanse.configuredProtections" .extraConfig | fromJson -}}
{{- range $fact, $isOn := dict "tls" (dig "tls" "enabled" false $settings) "acls" (dig "acls" "manage" false $settings)
      "gossip" (or (dig "gossip" "key" "secretName" "" $settings) $configured.gossip) "namespaces" (dig "injection" "qualifiedNames" false $settings) -}}
{{- if $isOn -}}{{- $_ := set $enabled $fact "on" -}}{{- else if get $configured $fact -}}{{- $_ := set $enabled $fact "extra" -}}{{- end -}}
{{- end -}}
{{- if and $enabled.gossip (not (dig "gossip" "autoGenerate" false $settings)) -}}{{- $_ := set $enabled "gossip" "own" -}}{{- end -}}
{{- toJson $enabled -}}
{{- end -}}

{{/* The result of "hanse.enabledSwitches" for these values. */}}
{{- define "hanse.ownEnabledSwitches" -}}
{{- $global := .Values.global -}}
{{- include "hanse.enabledSwitches" (dict "extraConfig" (include "hanse.extraConfig" .) "settings" (dict
      "tls" $global.tls "acls" (dict "manage" $global.acls.manageSystemACLs)
      "gossip" (dict "autoGenerate" $global.gossipEncryption.autoGenerate "key" (dict "secretName" (include "hanse.gossipSecret" .)))
      "injection" (dict "qualifiedNames" (include "hanse.qualifiedNames" .)))) -}}
{{- end -}}

{{/*
Each switch's fact, as JSON: "on", "off" if a value says so, "extra" if its value is omitted but server.extraConfig turns it on, or "omitted".
A gossip key that only the shorthand generates is "implied".
*/}}
{{- define "hanse.switchFacts" -}}
{{- $facts := dict -}}{{- $enabled := include "hanse.ownEnabledSwitches" . | fromJson -}}
{{- range $fact, $switch := include "hanse.switches" . | fromJson -}}
{{- $state := get $enabled $fact | replace "own" "on" -}}
{{- $_ := set $facts $fact (ternary ($state | default "omitted") "off" (or (eq $state "on") (has $switch.path $.Defaults.followed))) -}}
{{- end -}}
{{- if and .Values.global.gossipEncryption.autoGenerate (has "global.gossipEncryption.autoGenerate" .Defaults.followed) -}}{{- $_ := set $facts "gossip" "implied" -}}{{- end -}}
{{- /* Only external servers themselves can switch their gossip. */ -}}
{{- if include "hanse.hasExternalServers" . -}}{{- $_ := set $facts "gossip" "off" -}}{{- end -}}
{{- toJson $facts -}}
{{- end -}}

{{/* The rules against turning a switch off by omission, as a JSON list. @param the installed result of "hanse.enabledSwitches" */}}
{{- define "hanse.switchRules" -}}
{{- $rules := list -}}{{- $switches := include "hanse.switches" . | fromJson -}}
{{- range $fact, $state := . -}}
{{- $switch := get $switches $fact -}}
{{- $restore := ternary "restore the settings in server.extraConfig" "set it to true" (eq $state "extra") -}}
{{- if eq $fact "gossip" -}}{{- $restore = "pass the value that gave the release its key" -}}{{- end -}}
{{- $rules = append $rules (dict "fact" $fact "installed" $state "rejects" "^(omitted|extra)$" "allowsRollback" true
      "message" (printf "cannot turn off %s by omitting %s: %s, or set it to false. See docs/reference/switches.md#turn-a-switch-off" $switch.name $switch.path $restore)) -}}
{{- if eq $state "own" -}}
{{- $rules = append $rules (dict "fact" $fact "installed" $state "rejects" "^implied$" "allowsRollback" true
      "message" (printf "cannot replace the gossip key with a generated one by omitting it: %s, or set %s to true" $restore $switch.path)) -}}
{{- end -}}
{{- end -}}
{{- toJson $rules -}}
{{- end -}}

{{/* Errors in the switches, as a JSON list. */}}
{{- define "hanse.switchErrors" -}}
{{- $errors := list -}}{{- $global := .Values.global -}}{{- $facts := include "hanse.facts" . | fromJson -}}{{- $extra := include "hanse.extraConfig" . -}}
{{- $isUnmentioned := and (eq $facts.tls "omitted") (eq $facts.acls "omitted") (eq $facts.gossip "omitted") (not (include "hanse.configuredProtections" $extra | fromJson)) -}}
{{- /* Servers that join a running datacenter must match it. */ -}}
{{- if and .Release.IsInstall $isUnmentioned (not (regexMatch "\"(retry|start)_join\"\\s*:\\s*\\[?\\s*\"" $extra)) -}}
{{- $errors = append $errors (print "the values mention none of TLS, ACLs and gossip encryption, so anyone who reaches the servers could read and change everything. "
      "Use the recommended values, which \"hanse k8s values\" prints: --set global.tls.enabled=true,global.acls.manageSystemACLs=true,global.gossipEncryption.autoGenerate=true,global.enableConsulNamespaces=true. "
      "To install without protection, or to keep a running release as it is under Argo CD, set global.tls.enabled=false. See docs/reference/switches.md#unprotected-installations") -}}
{{- end -}}
{{- if and (include "hanse.secondary" .) (not $global.federation.invitation.secretName) $global.gossipEncryption.autoGenerate (has "global.gossipEncryption.autoGenerate" .Defaults.followed) -}}
{{- $errors = append $errors "global.defaults encrypts gossip, so a secondary without an invitation requires the primary's key: point global.gossipEncryption.secretName and secretKey to it in the federation secret. If the primary has no key, set global.gossipEncryption.autoGenerate to false" -}}
{{- end -}}
{{- toJson $errors -}}
{{- end -}}

{{/*
The settings that yield to all of an agent's others, as JSON. An agent of 0.6.0 that restarts during the rollout reads them too, and keeps
its behavior only with the shorthand. So whatever the shorthand would turn on against the values is turned off.
@param list: root context, the text of the agent's extraConfig, its extraVolumes
*/}}
{{- define "hanse.agentDefaults" -}}
{{- $root := first . -}}{{- $extra := index . 1 -}}{{- $global := $root.Values.global -}}
{{- $config := dict "defaults" "0.6" "telemetry" (dict "disable_hostname" true) -}}
{{- /* The user's settings must still win: acl_datacenter enables ACLs only if acl.enabled is unset, and the top-level keys yield to all others. */ -}}
{{- if not (or $global.acls.manageSystemACLs (regexMatch "\"acl_datacenter\"\\s*:\\s*\"[^\"]" $extra)) -}}{{- $_ := set $config "acl" (dict "enabled" false) -}}{{- end -}}
{{- if not $global.tls.enabled -}}{{- range list "verify_incoming" "verify_outgoing" -}}{{- $_ := set $config . false -}}{{- end -}}{{- end -}}
{{- if not (include "hanse.gossipSecret" $root) -}}{{- $_ := set $config "encrypt" "" -}}{{- end -}}
{{- if not (include "hanse.isShorthandOn" $root) -}}
{{- $loadsFiles := false -}}
{{- range last . -}}
{{- $isFederationSecret := and (eq (len (default list .items)) 1) (contains "\"serverConfigJSON\"" (toJson .items)) -}}
{{- $loadsFiles = or $loadsFiles (and (eq (toString .load) "true") (not $isFederationSecret)) -}}
{{- end -}}
{{- /* A protection from the user's own settings keeps Consul's defaults, where the shorthand has stricter ones. */ -}}
{{- $configured := include "hanse.configuredProtections" $extra | fromJson -}}
{{- if and (not $global.acls.manageSystemACLs) $configured.acls -}}{{- $_ := set $config "acl_default_policy" "allow" -}}{{- end -}}
{{- if and (not $global.tls.enabled) (or $loadsFiles $configured.tls) -}}{{- $_ := set $config "verify_server_hostname" false -}}{{- end -}}
{{- /* No opt-out yields to an acl_datacenter in a file that the chart cannot read. Without the shorthand, these agents need none. */ -}}
{{- if and $loadsFiles (not $global.acls.manageSystemACLs) -}}{{- $config = omit $config "defaults" "acl" "acl_default_policy" "verify_server_hostname" -}}{{- end -}}
{{- end -}}
{{- /* Pods whose IPv6 traffic bypasses Envoy cannot reach the IPv6 form of a virtual IP. */ -}}
{{- if not $root.Values.connectInject.transparentProxy.defaultRedirectIPv6 -}}{{- $_ := set $config "dns_config" (dict "ipv6_virtual_ips" false) -}}{{- end -}}
{{- toPrettyJson $config -}}
{{- end -}}
