/**
 * The connections that Hanse needs. `hanse k8s check` evaluates NetworkPolicies for them, and "npm run docs" generates
 * the table in docs/reference/requirements.md from them. No I/O.
 */
import { isIP } from 'node:net'
import { SIDECAR_PORTS } from '#base'
import {
  ANNOTATION_PREFIX,
  type ControllerSettings,
  declaredContainerPorts,
  GRPC_PORT,
  hasExternalServers,
  isInstalledAsSecondary,
  isOutboundOnly,
  type MeshPod,
} from '#kubernetes'
import type { Member } from './members.ts'

/** The names of the parties in findings. The key of a party in the release is its pods' `component` label. */
export const PARTY_NAMES = {
  server: 'the servers',
  controller: 'the controller',
  client: 'the client agents',
  'dns-proxy': 'the DNS proxy',
  'mesh-gateway': 'the mesh gateways',
  'terminating-gateway': 'the terminating gateways',
  'ingress-gateway': 'the ingress gateways',
  'api-gateway': 'the API gateways',
  sidecar: 'injected pods',
  'cluster-dns': 'cluster DNS',
  'dns-cache': "the node's DNS cache",
  'api-server': 'the Kubernetes API server',
  'other-clusters': "other clusters' mesh gateways",
} as const

/** A kind of client or server. */
export type Party = keyof typeof PARTY_NAMES

/** One end of a connection. */
export interface Endpoint {
  readonly party: Party
  /** Undefined outside the pod network, where no selector matches. */
  readonly pod?: MeshPod
  readonly member?: Member
  /** The addresses of the hosts on which an endpoint without a pod runs, if they are known. */
  readonly hosts?: readonly string[]
  /** Any peer of a rule may match, because the connection goes to a proxy or cache that may run in a pod. */
  readonly isAnywhere?: boolean
}

/** A port as a NetworkPolicy writes it. Without a number, it is unknown. */
export interface Port {
  readonly protocol: 'TCP' | 'UDP'
  readonly port?: number
  /** A missing rule includes the port, but the connection usually works without it. */
  readonly isOptional?: true
}

/** What decides which connections a cluster needs. */
export interface ConnectionFacts {
  readonly settings: ControllerSettings
  readonly hasDnsService: boolean
  readonly hasNodeLocalDns: boolean
  /** Whether sidecars call other datacenters through this cluster's mesh gateways. */
  readonly usesLocalGateways: boolean
  /** Empty if unknown. */
  readonly apiServerPorts: readonly number[]
  /** The ports of other datacenters' mesh gateways, or of the proxy in front of them; empty if unknown. */
  readonly gatewayPorts: readonly number[]
}

/** The connections from some parties to another. */
export interface Flow {
  readonly from: readonly Party[]
  readonly to: Party
  readonly ports: (facts: ConnectionFacts, to: Endpoint) => readonly Port[]
  readonly when?: (facts: ConnectionFacts, from: Endpoint) => boolean
  /**
   * `federation`: needed only with other datacenters. `some`: routes decide which injected pods need it, so only a
   * gateway that is cut off from all of them is known to be blocked.
   */
  readonly need?: 'federation' | 'some'
}

interface RequiredConnection {
  readonly row: readonly [to: string, port: string, from: string, purpose: string]
  /** Absent if the clients are the operator's choice, or on the pod's node, which no NetworkPolicy blocks. */
  readonly flows?: readonly Flow[]
}

const GATEWAYS = ['mesh-gateway', 'terminating-gateway', 'ingress-gateway', 'api-gateway'] as const

const tcp = (...ports: readonly number[]): readonly Port[] => ports.map((port) => ({ protocol: 'TCP', port }))
const tcpOrAny = (ports: readonly number[]): readonly Port[] =>
  ports.length > 0 ? tcp(...ports) : [{ protocol: 'TCP' }]
const both = (port: number): readonly Port[] => [...tcp(port), { protocol: 'UDP', port }]
const dns = (port: number): readonly Port[] => [
  { protocol: 'UDP', port },
  { protocol: 'TCP', port, isOptional: true },
]
const portNamed = (wanted: string, { pod }: Endpoint): number | undefined =>
  pod && declaredContainerPorts(pod).find(({ name }) => name === wanted)?.containerPort

const hasOwnServers = ({ settings }: Pick<ConnectionFacts, 'settings'>): boolean => !hasExternalServers(settings)
const serversHaveNames = (facts: ConnectionFacts): boolean =>
  hasOwnServers(facts) || facts.settings.externalServers.hosts.some((host) => !isIP(host))
const gatewayPort: Flow['ports'] = (_, to) => tcp(portNamed('gateway', to) ?? 8443)
/** A primary dials no gateway if it is alone, or if all its members are outbound-only. */
const remotePorts: Flow['ports'] = ({ gatewayPorts, settings }) =>
  isInstalledAsSecondary(settings) ? tcpOrAny(gatewayPorts) : tcp(...gatewayPorts)
/** Nothing calls a pod that is behind no Service. */
const meshPort: Flow['ports'] = (_, { member }) => (member?.ports.length ? tcp(SIDECAR_PORTS.public) : [])

function dnsFlows(to: Party): readonly Flow[] {
  const ports: Flow['ports'] = ({ hasDnsService }, { pod }) => (hasDnsService && pod ? dns(8600) : [])
  const redirects = ({ settings }: ConnectionFacts) => settings.injection.dnsRedirection.byDefault
  const isRedirected: Flow['when'] = (facts, { member }) =>
    redirects(facts) &&
    member?.options.transparentProxy === true &&
    member.pod.metadata.annotations?.[`${ANNOTATION_PREFIX}consul-dns`] !== 'false'
  return [
    { from: ['cluster-dns'], to, ports, when: (facts) => !redirects(facts) && !facts.hasNodeLocalDns },
    { from: ['sidecar'], to, ports, when: isRedirected },
  ]
}

/** In the order of the table's rows. */
export const REQUIRED_CONNECTIONS: readonly RequiredConnection[] = [
  {
    row: [
      'servers',
      '8501 (8500 without TLS)',
      'controller, client agents, injected pods, gateways, operators, Prometheus',
      'HTTP API, web UI and metrics',
    ],
    flows: [
      {
        from: ['controller', 'sidecar', ...GATEWAYS],
        to: 'server',
        ports: ({ settings }) => tcp(settings.servers.port),
      },
    ],
  },
  {
    row: ['servers', '8502', 'sidecars, gateways', 'xDS (gRPC)'],
    flows: [
      {
        from: ['sidecar', ...GATEWAYS],
        to: 'server',
        ports: ({ settings }) => tcp(hasExternalServers(settings) ? settings.externalServers.grpcPort : GRPC_PORT),
        when: (_, { party, pod }) => party === 'sidecar' || pod?.spec.initContainers !== undefined,
      },
    ],
  },
  {
    row: ['servers', '8300', 'servers, mesh gateways, client agents', 'RPC'],
    flows: [
      { from: ['server', 'client'], to: 'server', ports: () => tcp(8300), when: hasOwnServers },
      { from: ['mesh-gateway'], to: 'server', ports: () => tcp(8300), when: hasOwnServers, need: 'federation' },
    ],
  },
  {
    row: ['servers', '8301, 8302 (TCP and UDP)', 'servers; client agents on 8301', 'LAN and WAN gossip'],
    flows: [
      {
        from: ['server', 'client'],
        to: 'server',
        ports: (_, to) => both(portNamed('serflan-tcp', to) ?? 8301),
        when: hasOwnServers,
      },
      { from: ['server'], to: 'server', ports: () => both(8302), need: 'federation' },
    ],
  },
  {
    row: ['servers', '2379, 2380', 'servers', 'etcd, with more than one server'],
    flows: [{ from: ['server'], to: 'server', ports: () => tcp(2379, 2380) }],
  },
  {
    row: [
      'servers, or the DNS proxy',
      '8600 (TCP and UDP)',
      'cluster DNS; injected pods, with `dns.enableRedirection`',
      'DNS for `.consul`',
    ],
    flows: [...dnsFlows('server'), ...dnsFlows('dns-proxy')],
  },
  {
    row: [
      '[client agents](node-agents.md), with `client.enabled`',
      'host ports 8501 (8500 without TLS) and 8502',
      'pods on that node',
      'HTTP API and xDS',
    ],
  },
  {
    row: ['client agents', '8301 (TCP and UDP)', 'servers, client agents', 'LAN gossip'],
    flows: [{ from: ['server', 'client'], to: 'client', ports: () => both(8301), when: hasOwnServers }],
  },
  {
    row: [
      'controller',
      '9443',
      'Kubernetes API server, kubelet',
      'admission webhooks and probes; set by `controller.webhookPort`',
    ],
    flows: [
      {
        from: ['api-server'],
        to: 'controller',
        ports: (_, to) => tcp(portNamed('webhook', to) ?? 9443),
        when: ({ settings }) => settings.injection.enabled || settings.customResources,
      },
    ],
  },
  {
    row: ['mesh gateways', '8443', 'load balancer, sidecars, servers, other gateways', 'traffic between datacenters'],
    flows: [
      {
        from: ['other-clusters'],
        to: 'mesh-gateway',
        ports: gatewayPort,
        when: ({ settings }) => !isOutboundOnly(settings),
        need: 'federation',
      },
      { from: ['server'], to: 'mesh-gateway', ports: gatewayPort, when: hasOwnServers, need: 'federation' },
      {
        from: ['sidecar'],
        to: 'mesh-gateway',
        ports: gatewayPort,
        when: ({ usesLocalGateways }) => usesLocalGateways,
        need: 'federation',
      },
    ],
  },
  {
    row: ['terminating gateways', '8443', 'sidecars, gateways', 'egress traffic'],
    flows: [{ from: ['sidecar'], to: 'terminating-gateway', ports: () => tcp(8443), need: 'some' }],
  },
  {
    row: ['ingress and API gateways', 'their listener ports', 'clients', 'ingress traffic'],
  },
  {
    row: ['injected pods', '20000', 'sidecars, gateways', 'inbound mTLS'],
    flows: [
      { from: ['mesh-gateway'], to: 'sidecar', ports: meshPort, need: 'federation' },
      { from: ['ingress-gateway', 'api-gateway'], to: 'sidecar', ports: meshPort, need: 'some' },
    ],
  },
  {
    row: [
      'injected pods',
      "the application's ports",
      'clients outside the mesh',
      'plaintext, only in [permissive mode](transparent-proxy.md#callers-outside-the-mesh)',
    ],
  },
  {
    row: ['injected pods, gateways', '20200', 'Prometheus', 'metrics'],
  },
  {
    row: [
      'injected pods',
      '20299',
      'Prometheus',
      "the application's metrics, if the pod has its own `prometheus.io` annotations",
    ],
  },
  {
    row: [
      'injected pods',
      '20300, 20400, 20500, 20800, 20900 and up',
      'kubelet',
      'rewritten liveness, readiness and startup probes, and `postStart` and `preStop` hooks',
    ],
  },
  {
    row: [
      'injected pods, gateways other than mesh gateways',
      '20600',
      'kubelet',
      'Envoy readiness, and the `preStop` hooks of injected pods; mesh gateways are probed on 8443',
    ],
  },
  {
    row: [
      'mesh gateways with tunnels',
      '20751',
      'kubelet, Prometheus',
      "The tunnel agent's probes and metrics. It also uses 20750 on loopback",
    ],
  },
  {
    row: [
      'nodes',
      '20700',
      'injected pods on that node',
      'requests to the [redirector](transparent-proxy.md) DaemonSet, with `connectInject.cni.enabled`',
    ],
  },
  {
    row: [
      'cluster DNS',
      '53 (TCP and UDP)',
      'controller, injected pods, gateways, servers',
      "resolving the servers' names",
    ],
    flows: [
      {
        from: ['controller', 'sidecar', 'server', ...GATEWAYS],
        to: 'cluster-dns',
        ports: (_, to) => dns(portNamed('dns', to) ?? 53),
        when: (facts) => !facts.hasNodeLocalDns && serversHaveNames(facts),
      },
      {
        from: ['controller', 'sidecar', 'server', ...GATEWAYS],
        to: 'dns-cache',
        ports: () => dns(53),
        when: (facts) => facts.hasNodeLocalDns && serversHaveNames(facts),
      },
    ],
  },
  {
    row: [
      'Kubernetes API server',
      "its endpoints' port, usually 443 or 6443",
      'controller, servers',
      'watching resources, and verifying logins',
    ],
    flows: [
      { from: ['controller'], to: 'api-server', ports: ({ apiServerPorts }) => tcpOrAny(apiServerPorts) },
      {
        from: ['server'],
        to: 'api-server',
        ports: ({ apiServerPorts }) => tcpOrAny(apiServerPorts),
        when: ({ settings }) => settings.acls.manage,
      },
    ],
  },
  {
    row: [
      "other clusters' mesh gateways",
      'their WAN port, by default 443',
      'mesh gateways, servers of a secondary',
      '[connections between clusters](#connections-between-clusters)',
    ],
    flows: [
      { from: ['mesh-gateway'], to: 'other-clusters', ports: remotePorts, need: 'federation' },
      {
        from: ['server'],
        to: 'other-clusters',
        ports: remotePorts,
        when: ({ settings }) => isInstalledAsSecondary(settings),
        need: 'federation',
      },
    ],
  },
]
