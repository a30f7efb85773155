{{/*
How Envoy gateways leave a node.
*/}}

{{/*
The preStop hook of an Envoy gateway. Envoy closes all connections when it exits, so the hook asks HTTP clients to reconnect, accepts
connections for .accepts seconds, and then waits for running calls until .ends seconds have passed. With .stopsListening, the gateway
refuses new connections while it waits. The hook only sleeps if the image may lack bash, or if the admin interface has no port
(.hasAdminSocket). With .acceptsTunnels, it also waits for the tunnels that pass through the gateway.
*/}}
{{- define "hanse.gatewayPreStop" -}}
{{- if and (not .hasAdminSocket) (regexMatch "(^|/)envoyproxy/envoy(-contrib)?:(contrib-)?v" (include "hanse.envoyImage" .root)) -}}
preStop:
  exec:
    command:
      - bash
      - -c
      - |
        admin() ( exec 3<>/dev/tcp/127.0.0.1/19000 && printf '%s HTTP/1.1\r\nHost: pod\r\nContent-Length: 0\r\nConnection: close\r\n\r\n' "$1" >&3 && cat <&3 )
        admin 'POST /drain_listeners?graceful&skip_exit'
        sleep {{ .accepts }}
        {{- if .stopsListening }}
        admin 'POST /drain_listeners'
        {{- end }}
        while (( SECONDS < {{ .ends }} )) && [[ $(admin 'GET /stats?usedonly&filter={{ if .acceptsTunnels }}(internal%7Ctunnel_agent){{ else }}internal{{ end }}.*upstream_rq_active') == *'_active: '[1-9]* ]]; do sleep 0.5; done
{{- else if semverCompare ">=1.30-0" .root.Capabilities.KubeVersion.Version -}}
preStop: { sleep: { seconds: {{ .sleeps }} } }
{{- else -}}
preStop: { exec: { command: [sleep, "{{ .sleeps }}"] } }
{{- end -}}
{{- end -}}
