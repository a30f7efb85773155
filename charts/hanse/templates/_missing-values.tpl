{{/*
The defaults of values that can be missing, repeated from values.yaml. Helm drops the default of a key that is set to null. And
"helm upgrade --reuse-values" takes all defaults from those stored in the release, which lack what was added since its installation.
*/}}
{{- define "hanse.missingValues" -}}
{
  "global": {"openshift": {"enabled": false}, "networkPolicy": {"enabled": false},
    "gatewayInitContainer": {"resources": {"requests": {"memory": "25Mi", "cpu": "50m"}, "limits": {"memory": "200Mi"}}},
    "metrics": {"agentMetricsRetentionTime": "1m", "serviceMonitor": {"enabled": false}},
    "traffic": {"enabled": true, "accessLogs": false, "tracing": {"otlpEndpoint": "", "samplingPercent": "10"}},
    "secretsBackend": {"vault": {"ca": {}, "connectCA": {}}},
    "meshCA": {"secretName": null}, "federation": {"members": [], "invitation": {"secretName": null}, "serverCA": {"secretName": null}, "httpsProxy": {}}},
  "server": {
    "ports": {"serflan": {"port": 8301}}, "exposeService": {"nodePort": {}}, "auditLog": {"enabled": false}, "serviceAccount": {"annotations": null},
    "serverCert": {},
    "backup": {
      "recipients": [], "interval": "1h", "retain": 48, "persistentVolumeClaim": "",
      "s3": {"bucketURL": "", "region": "us-east-1", "prefix": "", "credentialsSecret": "", "profile": ""}
    }
  },
  "ui": {"service": {"enabled": true, "nodePort": {}}, "ingress": {"enabled": false, "pathType": "Prefix"}},
  "dns": {"enableRedirection": false, "proxy": {"enabled": false, "replicas": 2, "serviceAccount": {}, "disruptionBudget": {},
    "resources": {"requests": {"memory": "64Mi", "cpu": "50m"}, "limits": {"memory": "192Mi"}}}},
  "client": {"grpc": true, "nodeMeta": {"pod-name": "${HOSTNAME}", "host-ip": "${HOST_IP}"}, "serviceAccount": {},
    "resources": {"requests": {"memory": "100Mi", "cpu": "100m"}, "limits": {"memory": "300Mi"}}},
  "syncCatalog": {"toConsul": true, "toK8S": true, "default": true, "addK8SNamespaceSuffix": true, "syncClusterIPServices": true,
    "k8sAllowNamespaces": ["*"], "k8sDenyNamespaces": ["kube-system", "kube-public"], "allowedNames": []},
  "meshGateway": {"proxy": "Envoy", "serviceAccount": {}, "disruptionBudget": {}, "autoscaling": {},
    "tunnel": {"resources": {"requests": {"memory": "60Mi", "cpu": "50m"}, "limits": {"memory": "500Mi"}}}},
  "controller": {"webhookPort": 9443, "routingScope": "federation", "serviceAccount": {}, "disruptionBudget": {}},
  "ingressGateways": {
    "defaults": {
      "replicas": 2, "service": {"type": "ClusterIP", "ports": [{"port": 8080}, {"port": 8443}]}, "serviceAccount": {},
      "disruptionBudget": {}, "autoscaling": {},
      "resources": {"requests": {"memory": "60Mi", "cpu": "50m"}, "limits": {"memory": "500Mi"}}, "terminationGracePeriodSeconds": 30
    },
    "gateways": [{"name": "ingress-gateway"}]
  },
  "terminatingGateways": {
    "defaults": {
      "replicas": 2, "extraVolumes": [], "serviceAccount": {}, "disruptionBudget": {}, "autoscaling": {},
      "resources": {"requests": {"memory": "60Mi", "cpu": "50m"}, "limits": {"memory": "500Mi"}}
    },
    "gateways": [{"name": "terminating-gateway"}]
  },
  "connectInject": {
    "drainSeconds": 2, "hostNetwork": false, "serviceAccount": {}, "disruptionBudget": {},
    "consulNamespaces": {"mirroringK8S": true, "mirroringK8SPrefix": "", "consulDestinationNamespace": "default", "migration": ""},
    "cni": {"enabled": false, "namespace": "", "port": 20700, "serviceAccount": {},
      "resources": {"requests": {"memory": "50Mi", "cpu": "10m"}, "limits": {"memory": "200Mi"}}},
    "sidecarProxy": {"concurrency": 2, "resources": {"requests": {"memory": "32Mi"}, "limits": {}}},
    "initContainer": {"resources": {"requests": {"memory": "25Mi", "cpu": "50m"}, "limits": {"memory": "200Mi"}}},
    "metrics": {"defaultEnabled": "-", "defaultPrometheusScrapePort": 20200, "defaultPrometheusScrapePath": "/metrics",
      "defaultEnableMerging": false},
    "multiClusterServices": {"enabled": false}, "zoneAwareRouting": {"enabled": false}, "allowAuditMode": false, "allowPortExceptions": false,
    "apiGateway": {
      "enabled": false, "allNamespaces": false, "meshRoutes": false,
      "managedGatewayClass": {
        "serviceType": "LoadBalancer", "deployment": {}, "serviceAccount": {}, "disruptionBudget": {}, "autoscaling": {},
        "resources": {"requests": {"memory": "60Mi", "cpu": "50m"}, "limits": {"memory": "500Mi"}}
      }
    }
  }
}
{{- end -}}
{{- define "hanse.addMissingValues" -}}
{{- $values := .values -}}
{{- range $key, $value := .new -}}
{{- if and (kindIs "map" $value) $value (hasKey $values $key) -}}
{{- with get $values $key -}}{{- if kindIs "map" . -}}{{- include "hanse.addMissingValues" (dict "values" . "new" $value) -}}{{- end -}}{{- end -}}
{{- else if not (hasKey $values $key) -}}{{- $_ := set $values $key $value -}}{{- end -}}
{{- end -}}
{{- end -}}

{{/* Values written for Consul may have anything in these sections, so they are checked only if they apply. @param list: root context, the known values */}}
{{- define "hanse.skipUnusedSections" -}}
{{- $root := first . -}}{{- $known := last . -}}
{{- $_ := set $known "valuesGeneration" "any" -}}{{- $_ := set $known.global "optIn" "any" -}}{{- /* These have no effect. */ -}}
{{- if include "hanse.hasExternalServers" $root -}}{{- $_ := set $known.server "serverCert" "any" -}}{{- end -}}
{{- if not (include "hanse.enablesAnything" (dict "value" ((($root.Values.global).secretsBackend).vault).enabled)) -}}
{{- $_ := set $known.global.secretsBackend "vault" (dict "enabled" "boolean" "*" dict) -}}
{{- end -}}
{{- if not (include "hanse.hasExternalServers" $root) -}}
{{- $_ := set $known "externalServers" (dict "*" dict) -}}{{- $_ := set $known.dns "proxy" "any" -}}
{{- end -}}
{{- end -}}

{{/*
An invalid value that only tunes a workload is a warning, unless it asks for a protection. Moves its error out of .found.refused, removes
the value, and records its path in .Forgiven of the root context.
*/}}
{{- define "hanse.forgiveTuning" -}}
{{- $root := .root -}}{{- $refused := list -}}
{{- $keys := "disruptionBudget|autoscaling|ingress|networkPolicy|serviceMonitor|concurrency|readinessProbe|livenessProbe|extraLabels|topologySpreadConstraints|enableGatewayMetrics" -}}
{{- $isTuning := printf "\\.(%s)(\\.|$)|^server\\.ports(\\.|$)|^server\\.exposeService\\.nodePort\\.grpc$|^server\\.serverCert$|^dns\\.enableRedirection$|^connectInject\\.(imagePullSecrets|affinity|tolerations|nodeSelector|annotations)$" $keys -}}
{{- range $error := .found.refused -}}
{{- $path := trimPrefix "Value \"" $error | regexFind "^[][\\w.]+" -}}
{{- $isForgiven := and (regexMatch $isTuning $path) (not (hasPrefix "server.disruptionBudget" $path)) -}}
{{- $section := $root.Values.AsMap -}}{{- $steps := regexFindAll "\\w+" $path -1 -}}{{- $key := last $steps -}}
{{- if $isForgiven -}}
{{- range initial $steps -}}
{{- if kindIs "slice" $section -}}{{- $section = index $section (atoi .) -}}{{- else -}}{{- $section = get $section . -}}{{- end -}}
{{- end -}}
{{- $isForgiven = not (and (regexMatch "^(global\\.networkPolicy|ui\\.ingress\\.tls)" $path) (include "hanse.enablesAnything" (dict "value" (get $section $key)))) -}}
{{- end -}}
{{- if $isForgiven -}}
{{- $_ := unset $section $key -}}
{{- if contains "\" is empty" $error -}}{{- $_ := set $section $key dict -}}{{- end -}}
{{- $_ := set $root "Forgiven" (append (default list $root.Forgiven) $path | uniq) -}}
{{- else -}}{{- $refused = append $refused $error -}}{{- end -}}
{{- end -}}
{{- $_ := set .found "refused" $refused -}}
{{- end -}}
