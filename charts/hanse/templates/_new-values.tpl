{{/*
Defaults of the values that were added since the first release. They are repeated here because "helm upgrade --reuse-values" takes all
defaults from the previously installed chart.
*/}}
{{- define "hanse.newValues" -}}
{
  "global": {"openshift": {"enabled": false}, "networkPolicy": {"enabled": false},
    "optIn": {"acceptClusters": false, "catalogSync": false, "clientAgents": false, "dnsRedirection": false, "serverCert": false},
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
{{- define "hanse.addNewValues" -}}
{{- $values := .values -}}
{{- range $key, $value := .new -}}
{{- if and (kindIs "map" $value) $value (hasKey $values $key) -}}
{{- with get $values $key -}}{{- if kindIs "map" . -}}{{- include "hanse.addNewValues" (dict "values" . "new" $value) -}}{{- end -}}{{- end -}}
{{- else if not (hasKey $values $key) -}}{{- $_ := set $values $key $value -}}{{- end -}}
{{- end -}}
{{- end -}}

{{/* Earlier charts accepted anything in these values, so they are checked only if they apply. @param list: root context, the known values */}}
{{- define "hanse.skipUnusedSections" -}}
{{- $root := first . -}}{{- $known := last . -}}
{{- if not (include "hanse.offersServerCert" $root) -}}{{- $_ := set $known.server "serverCert" "any" -}}{{- end -}}
{{- if not (include "hanse.enablesAnything" (dict "value" ((($root.Values.global).secretsBackend).vault).enabled)) -}}
{{- $_ := set $known.global.secretsBackend "vault" (dict "enabled" "boolean" "*" dict) -}}
{{- end -}}
{{- if not (include "hanse.hasExternalServers" $root) -}}
{{- $_ := set $known "externalServers" (dict "*" dict) -}}{{- $_ := set $known.dns "proxy" "any" -}}
{{- end -}}
{{- if not (include "hanse.offers" (list $root "acceptClusters")) -}}{{- $_ := set $known.server.exposeService.nodePort "grpc" "any" -}}{{- end -}}
{{- end -}}

{{/*
With the oldest defaults, an invalid value that earlier charts ignored stays ignored. Moves its error out of .found.refused, removes the
value, and records its path in .Forgiven of the root context.
*/}}
{{- define "hanse.forgiveNewValues" -}}
{{- $root := .root -}}{{- $refused := list -}}
{{- $keys := "disruptionBudget|autoscaling|ingress|networkPolicy|serviceMonitor|concurrency|readinessProbe|livenessProbe|extraLabels|topologySpreadConstraints|enableGatewayMetrics" -}}
{{- $isNew := printf "\\.(%s)(\\.|$)|^server\\.ports(\\.|$)|^connectInject\\.(imagePullSecrets|affinity|tolerations|nodeSelector|annotations)$" $keys -}}
{{- range $error := .found.refused -}}
{{- $path := trimPrefix "Value \"" $error | regexFind "^[][\\w.]+" -}}
{{- if and $root.Defaults (not (($root.Defaults).options).rejectsInvalidNewValues) (regexMatch $isNew $path) (not (hasPrefix "server.disruptionBudget" $path)) -}}
{{- $section := $root.Values.AsMap -}}{{- $steps := regexFindAll "\\w+" $path -1 -}}{{- $key := last $steps -}}
{{- range initial $steps -}}
{{- if kindIs "slice" $section -}}{{- $section = index $section (atoi .) -}}{{- else -}}{{- $section = get $section . -}}{{- end -}}
{{- end -}}
{{- $_ := unset $section $key -}}
{{- if contains "\" is empty" $error -}}{{- $_ := set $section $key dict -}}{{- end -}}
{{- $_ := set $root "Forgiven" (append (default list $root.Forgiven) $path | uniq) -}}
{{- else -}}{{- $refused = append $refused $error -}}{{- end -}}
{{- end -}}
{{- $_ := set .found "refused" $refused -}}
{{- end -}}
