/**
 * A fleet: a real server process in the recommended set-up (ACLs, namespaces, transparent proxy, TLS), and pods that
 * are registered as the controller does. Each pod logs in, and runs a simulated Envoy.
 */
import { randomInt, randomUUID } from 'node:crypto'
import { join } from 'node:path'
import type { PodRule } from '#base'
import { AccessLogsConfig } from '#codec'
import { findFreePorts } from '#local'
import { buildBootstrap, linuxVersion, withPodRules } from '#xds'
import { type WorkloadPod, Workloads } from '../../../src/kubernetes/testing/workloads-fixture.ts'
import type { Datacenter, DatacenterOptions } from '../datacenter.ts'
import { etcdBinary } from '../etcd.ts'
import { killAll } from '../etcd-datacenter.ts'
import { eventually } from '../eventually.ts'
import { TestBed } from '../federation.ts'
import { makeInvited } from '../invited.ts'
import { POD_METHOD, POD_RULE, tokenReviewer } from '../pod-logins.ts'
import { REAL_TIME } from './envoy-clock.ts'
import { ResourcePool } from './resource-pool.ts'
import { SimulatedEnvoy, XdsTotals } from './simulated-envoy.ts'

const NAMESPACES = 20
const PODS_PER_NODE = 50
const CONCURRENCY = 32
const READY = { timeoutMs: 120_000, pollMs: 20 }

export interface FleetOptions {
  /** The `hanse` command of the server. */
  readonly program?: string
  /** The `defaults` setting for a `program` of an earlier release. */
  readonly defaults?: string
  readonly settings?: Readonly<Record<string, unknown>>
  /** Further settings for the first server. */
  readonly firstServerSettings?: Readonly<Record<string, unknown>>
  readonly serverPrefix?: readonly string[]
  readonly podsPerNode?: number
  /** Several servers use managed etcd, and need HANSE_ETCD. */
  readonly servers?: number
  /** Makes the fleet the secondary dc2, with one server. */
  readonly invitation?: string
  /** The first two bytes of the addresses of nodes and pods, for fleets that share a network. */
  readonly networks?: { readonly hosts: string; readonly pods: string }
}

export interface FleetPod extends WorkloadPod {
  /** The number of the pod's Service. */
  readonly service: number
  readonly localAddress: string
  /** The ID of the pod's sidecar, if a controller process has registered it. */
  proxyId?: string
  token?: string
  /** Makes the pod's new connections go to one server, or chooses the server of each. */
  grpcPort?: number | (() => number) | undefined
  envoy?: SimulatedEnvoy
}

export const addressOf = (prefix: string, number: number) =>
  `${prefix}.${Math.floor(number / 250)}.${(number % 250) + 2}`
export const namespaceOf = (service: number) => `team${service % NAMESPACES}`
/** Returns a numbered Service's `namespace/name`. */
export const keyOf = (service: number) => `${namespaceOf(service)}/app${service}`
/** Returns the name that a numbered Service has in the mesh. */
export const serviceName = (service: number): string => keyOf(service).replace('/', '_')
export const clusterIpOf = (service: number): string => addressOf('10.96', service)
export const numbers = (count: number): number[] => Array.from({ length: count }, (_, at) => at)

/** Works on several items at a time. */
export async function inParallel<T>(items: Iterable<T>, work: (item: T) => Promise<unknown>): Promise<void> {
  const queue = [...items].values()
  await Promise.all(
    numbers(CONCURRENCY).map(async () => {
      for (const item of queue) await work(item)
    }),
  )
}

/** Returns the pod with this number, in a cluster whose addresses begin with these prefixes. */
export function podOf(service: number, number: number, node: number, { hosts = '10.7', pods = '10.8' } = {}): FleetPod {
  return {
    service,
    namespace: namespaceOf(service),
    account: `app${service}`,
    name: `app${service}-7497b49d5-${String(number).padStart(5, '0')}`,
    uid: randomUUID(),
    node: `node-${node}`,
    hostIP: addressOf(hosts, node),
    ip: addressOf(pods, number),
    localAddress: addressOf('127.8', number),
  }
}

/** Has the node metadata that all injected Envoys have in common. */
const BOOTSTRAP = buildBootstrap({
  proxyId: 'proxy',
  service: 'service',
  datacenter: 'dc1',
  server: { at: { host: '127.0.0.1', port: 1 }, token: '' },
  admin: { host: '127.0.0.1', port: 1 },
  prometheus: { path: '/metrics' },
  omitDeprecatedTags: false,
  config: {},
  accessLogs: AccessLogsConfig.of(),
  environment: {},
  linux: linuxVersion(),
})

export class Fleet {
  readonly bed = new TestBed()
  readonly pods = new Set<FleetPod>()
  readonly pool = new ResourcePool()
  readonly totals = new XdsTotals()
  readonly workloads: Workloads
  /** The management token. */
  readonly token = randomUUID()
  readonly servers: Datacenter[] = []
  reviewer!: Awaited<ReturnType<typeof tokenReviewer>>
  readonly grpcPorts: number[] = []
  /** The time of the pods' Envoys. */
  clock = REAL_TIME
  readonly #options: FleetOptions
  readonly #cleanups: (() => void)[] = []
  #createdPods = 0

  constructor(options: FleetOptions = {}) {
    this.#options = options
    this.workloads = new Workloads()
  }

  /** The first server, which gets all requests to the HTTP API. */
  get datacenter(): Datacenter {
    return this.servers[0]!
  }

  get grpcPort(): number {
    return this.grpcPorts[0]!
  }

  /** The optional packet rules that the injector gives each pod, and that its bootstrap lists. */
  readonly podRules: readonly PodRule[] = ['preserve-caller-ip', 'refuse-unavailable']

  async #addServer(): Promise<void> {
    const { defaults, program, serverPrefix, settings, firstServerSettings, servers = 1, invitation } = this.#options
    const [http = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc_tls = 0, client_port, peer_port] =
      await findFreePorts(7)
    const ports = { http, dns: -1, server, serf_lan, serf_wan, grpc_tls }
    const name = invitation ? 'dc2' : 'dc1'
    const label = this.servers.length === 0 ? name : `${name}-${this.servers.length}`
    const file = (kind: string) => join(this.bed.root, label, `${kind}.pem`)
    const { token } = this
    const make = async (options: Partial<DatacenterOptions>) =>
      invitation
        ? (await makeInvited(this.bed, invitation, { ...options, name, ca: this.bed.ca })).datacenter
        : this.bed.make({ ...options, name })
    const made = await make({
      label,
      node: `server-${label}`,
      ports,
      token,
      serverProgram: program,
      serverPrefix,
      settings: {
        ...(defaults && { defaults }),
        connect: { enabled: true },
        ...(!invitation && { acl: { enabled: true, default_policy: 'deny', tokens: { initial_management: token } } }),
        tls: {
          defaults: { ca_file: file('ca'), cert_file: file('cert'), key_file: file('key'), verify_outgoing: true },
          internal_rpc: { verify_incoming: true, verify_server_hostname: true },
        },
        telemetry: { prometheus_retention_time: '1h' },
        ...(servers > 1 && {
          bootstrap_expect: servers,
          retry_join: this.servers.map((each) => `${each.host}:${each.ports.serf_lan}`),
          retry_interval: '1s',
          store: { etcd: { binary: etcdBinary(), client_port, peer_port } },
        }),
        ...settings,
        ...(this.servers.length === 0 && firstServerSettings),
      },
    })
    this.servers.push(made)
    this.grpcPorts.push(grpc_tls)
    made.startServer()
  }

  /** Starts the servers, with an empty catalog. */
  async start(): Promise<void> {
    for (const _ of numbers(this.#options.servers ?? 1)) await this.#addServer()
    this.reviewer = await tokenReviewer({ after: (cleanup) => void this.#cleanups.push(cleanup) })
    const createMethod = () => this.put('/v1/acl/auth-method', this.reviewer.method)
    await eventually('the auth method exists', createMethod, READY).catch((cause: unknown) => {
      const outputs = this.servers.map(({ node, server }) => `${node}:\n${server?.output.slice(-2_000)}`)
      throw new Error(`the servers did not start\n${outputs.join('\n')}`, { cause })
    })
    await this.put('/v1/acl/binding-rule', POD_RULE)
  }

  put(path: string, body: object): Promise<unknown> {
    return this.datacenter.client.json('PUT', path, { body })
  }

  /** Replaces a destination's intentions. */
  async setIntentions(Name: string, allowed: readonly string[], denied: readonly string[] = []): Promise<void> {
    const Sources = [
      ...allowed.map((source) => ({ Name: source, Action: 'allow' })),
      ...denied.map((source) => ({ Name: source, Action: 'deny' })),
    ]
    if (Sources.length > 0) await this.put('/v1/config', { Kind: 'service-intentions', Name, Sources })
    else await this.datacenter.client.expect('DELETE', `/v1/config/service-intentions/${Name}`)
  }

  /** Like all changes of Services and pods, this reaches the server with write(). */
  putService(service: number, protocol = 'http'): void {
    this.workloads.putService(keyOf(service), clusterIpOf(service), protocol)
  }

  deleteService(service: number): void {
    this.workloads.deleteService(keyOf(service))
  }

  addPod(service: number, isReady = true): FleetPod {
    const number = this.#createdPods++
    const node = Math.floor(number / (this.#options.podsPerNode ?? PODS_PER_NODE))
    const pod = podOf(service, number, node, this.#options.networks)
    this.pods.add(pod)
    this.workloads.putPod(pod, isReady)
    return pod
  }

  /** Stops a pod's Envoy, deletes its token, and deletes the pod. */
  async deletePod(pod: FleetPod): Promise<void> {
    pod.envoy?.stop()
    this.pods.delete(pod)
    this.workloads.deletePod(pod)
    if (pod.token === undefined) return
    const client = this.datacenter.as(pod.token)
    await client.expect('POST', '/v1/acl/logout').finally(() => client.close())
  }

  write(): Promise<void> {
    return this.workloads.write(this.datacenter.client)
  }

  /**
   * Registers Services with their pods and intentions.
   *
   * @param upstreams - how many Services each may call, namely those with the next numbers; `all` allows `*` to `*`
   */
  async populate(services: number, pods: number, upstreams: number | 'all'): Promise<void> {
    for (const service of numbers(services)) this.putService(service)
    for (const pod of numbers(pods)) this.addPod(pod % services)
    await this.write()
    if (upstreams === 'all') return this.setIntentions('*', ['*'])
    await inParallel(numbers(services), (service) => {
      const callers = numbers(upstreams).map((at) => serviceName((service + services - at - 1) % services))
      return this.setIntentions(serviceName(service), callers)
    })
  }

  async login(pod: FleetPod): Promise<string> {
    const Meta = { pod: `${pod.namespace}/${pod.name}`, uid: pod.uid }
    const body = { AuthMethod: POD_METHOD, BearerToken: this.reviewer.issue(pod), Meta }
    const { SecretID } = (await this.datacenter.client.json('POST', '/v1/acl/login', { body })) as { SecretID: string }
    pod.token = SecretID
    return SecretID
  }

  /** Starts an Envoy for a registered pod. The caller must stop it. */
  startEnvoy(pod: FleetPod, token: string): SimulatedEnvoy {
    const { pool, totals } = this
    const common = withPodRules(BOOTSTRAP, this.podRules).node?.metadata
    const node = {
      id: pod.proxyId ?? this.workloads.proxyIdOf(pod),
      metadata: { ...common, node_name: `${pod.node}-virtual` },
    }
    const metadata = { 'x-consul-token': token }
    const ports = this.grpcPorts
    const target = {
      // Like kube-proxy, picks a server for each connection.
      get port() {
        if (typeof pod.grpcPort === 'function') return pod.grpcPort()
        return pod.grpcPort ?? ports[randomInt(ports.length)]!
      },
      clock: () => this.clock,
      localAddress: pod.localAddress,
      metadata,
    }
    return new SimulatedEnvoy({ node, target, pool, totals })
  }

  /** Starts an Envoy for a registered gateway. It stops with the fleet. */
  startGateway(id: string, node_name: string, token: string): SimulatedEnvoy {
    const { pool, totals } = this
    const node = { id, metadata: { ...BOOTSTRAP.node?.metadata, node_name } }
    const target = { port: this.grpcPort, localAddress: '127.0.0.1', metadata: { 'x-consul-token': token } }
    const envoy = new SimulatedEnvoy({ node, target, pool, totals })
    this.#cleanups.push(() => envoy.stop())
    return envoy
  }

  /** Logs registered pods in, starts their Envoys, and waits until those are ready. */
  connect(pods: Iterable<FleetPod> = this.pods): Promise<void> {
    return inParallel(pods, async (pod) => {
      const envoy = this.startEnvoy(pod, pod.token ?? (await this.login(pod)))
      pod.envoy = envoy
      await eventually(`the Envoy of ${pod.name} is ready`, () => envoy.isReady, READY).catch((cause: unknown) => {
        throw new Error(`${envoy.problem}\n${this.datacenter.server?.output.slice(-2_000)}`, { cause })
      })
    })
  }

  /** Returns the server's count of recomputations for each stage. */
  async recomputations(): Promise<Readonly<Record<string, number>>> {
    const { body } = await this.datacenter.client.expect('GET', '/v1/agent/metrics', {
      query: { format: 'prometheus' },
    })
    const series = String(body).matchAll(/^\w*xds_recomputations\w*\{.*?stage="(.*?)".*\} (\S+)$/gm)
    return Object.fromEntries([...series].map(([, stage, count]) => [stage, Number(count)]))
  }

  async stop(): Promise<void> {
    for (const { envoy } of this.pods) envoy?.stop()
    for (const cleanup of this.#cleanups) cleanup()
    if (this.servers.length > 1) {
      const { programs } = this.bed
      await programs.stop()
      killAll(programs)
      await eventually('the etcd members have exited', () => programs.running().length === 0)
    }
    await this.bed.stop()
  }
}
