{{/*
How Envoy gateways leave a node.
*/}}

{{/* "true" if the Envoy image is known to have bash. @param root context */}}
{{- define "hanse.envoyHasBash" -}}
{{- if regexMatch "(^|/)envoyproxy/envoy(-contrib)?:(contrib-)?v" (include "hanse.envoyImage" .) -}}true{{- end -}}
{{- end -}}

{{/* "true" if the controller decides whether replaced gateways wait, for which it reads Deployments and Nodes. @param root context */}}
{{- define "hanse.hasWaitingGateways" -}}
{{- $api := .Values.connectInject.apiGateway -}}
{{- if or .Values.meshGateway.enabled .Values.ingressGateways.enabled .Values.terminatingGateways.enabled (and $api.enabled $api.managedGatewayClass.drainSeconds) -}}true{{- end -}}
{{- end -}}

{{/*
The preStop hook of an Envoy gateway, which closes all connections when it exits. The hook ends early once no call is open.

1. It asks HTTP clients to reconnect, and accepts connections for .accepts seconds.
2. With a .limit, it waits while Envoy has the cluster "gateway_waits", which the controller can withdraw. Envoy keeps listening, because
   it would otherwise ignore listener updates, such as a deny. A minute without xDS ends this step, because no withdrawal could arrive.
3. It waits for running calls for .ends minus .accepts seconds. With .stopsListening, the gateway refuses new connections meanwhile.

Calls are the connections to services, peers and the tunnel agent. Servers never close theirs, and reconnect without loss.
Envoy reports an xDS stream as connected while it still dials, or is about to be refused, so only one that has lasted counts.
The hook only sleeps if the image may lack bash, or if the admin interface has no port (.hasAdminSocket).
*/}}
{{- define "hanse.gatewayPreStop" -}}
{{- if and (not .hasAdminSocket) (include "hanse.envoyHasBash" .root) -}}
preStop:
  exec:
    command:
      - bash
      - -c
      - |
        accepts={{ .accepts }} drains={{ sub .ends .accepts }} limit={{ int .limit }} stops_listening={{ default false .stopsListening }}
        admin() ( exec 3<>/dev/tcp/127.0.0.1/19000 && printf '%s HTTP/1.1\r\nHost: pod\r\nContent-Length: 0\r\nConnection: close\r\n\r\n' "$1" >&3 && timeout 5 cat <&3 )
        calls='([.](in|ex)ternal(-v1)?[.][^.]+[.]consul[^:]*|tunnel_agent)[.]upstream_rq_active: [1-9]'
        may_have_calls() {
          stats=$(admin 'GET /stats?filter=upstream_rq_active%7Cconnected_state%7Cgateway_waits.membership_total') && [[ $stats == 'HTTP/1.1 200'* ]] || stats=
          [[ -z $stats || $stats =~ $calls ]]
        }
        admin 'POST /drain_listeners?graceful&skip_exit'
        sleep $accepts
        connected=0 disconnected=0
        while (( SECONDS < limit - drains && SECONDS < connected + 60 )) && may_have_calls && [[ -z $stats || $stats == *gateway_waits.membership_total* ]]; do
          [[ $stats == *'connected_state: 1'* && $stats == *'local_agent.upstream_rq_active: '[1-9]* ]] || disconnected=$SECONDS
          (( SECONDS < disconnected + 10 )) || connected=$SECONDS
          sleep 1
        done
        ends=$(( SECONDS + drains ))
        if $stops_listening; then admin 'POST /drain_listeners'; fi
        while (( SECONDS < ends )) && may_have_calls; do sleep 0.5; done
{{- else if semverCompare ">=1.30-0" .root.Capabilities.KubeVersion.Version -}}
preStop: { sleep: { seconds: {{ .sleeps }} } }
{{- else -}}
preStop: { exec: { command: [sleep, "{{ .sleeps }}"] } }
{{- end -}}
{{- end -}}
