/**
 * Random changes of a small fleet's catalog, intentions, blocks, config entries, tokens, gateways and second datacenter.
 * The first Services each have two pods with an Envoy: one with a login token, and one with a token that can read
 * only some services and nodes. Three gateways have an Envoy too.
 */
import assert from 'node:assert/strict'
import { type Random, shuffled } from '#base'
import { DESTINATION_NAMESPACE_META_KEY } from '#mesh'
import { eventually } from '../eventually.ts'
import { type Fleet, type FleetPod, namespaceOf, numbers, serviceName } from './fleet.ts'
import { GATEWAY_KINDS, GATEWAY_NODE, registerGateway } from './gateways.ts'
import type { SecondDatacenter } from './second-datacenter.ts'
import type { SimulatedEnvoy } from './simulated-envoy.ts'

const SERVICES = 6
const CALLERS = 2
/** The number of a Service that only the second datacenter has. */
const REMOTE_ONLY = SERVICES + 1
/** The Destinations, one in each caller's namespace, and a service whose instances are in the catalog. */
const DESTINATIONS = numbers(CALLERS).map((caller) => `${namespaceOf(caller)}_external`)
const LEGACY = 'legacy'
const EXTERNAL = [...DESTINATIONS, LEGACY]

/** The servers ask DNS for none of these: port 443 has server names, and /etc/hosts has `localhost`. */
const addressesOf = (at: number) => [
  { Addresses: [`192.0.2.${at + 1}`], Port: 5432 },
  { Addresses: [`198.51.${at}.0/24`, '192.0.2.1'], Port: 5432, TargetPort: 6432 },
  { Addresses: [`api${at}.example.com`], Port: 443 },
  { Addresses: ['*.example.com'], Port: 443 },
  { Addresses: ['localhost'], Port: 5432 },
]

/** The paths with which each writer puts and deletes an entry. The last two write local entries. */
const WRITERS = {
  federation: ['/v1/config', '/v1/config'],
  command: ['/v1/local-config', '/v1/local-config'],
  resource: ['/v1/internal/local-entries?published', '/v1/internal/local-entries'],
} as const
type Writer = keyof typeof WRITERS
const BLOCKS = '/v1/connect/intentions/blocks'

const ingressTo = (services: readonly string[]) => ({
  Listeners: [{ Port: 8080, Protocol: 'http', Services: services.map((Name) => ({ Name })) }],
})

export class RandomChanges {
  /** The changes so far, for the message of a failure. */
  readonly log: string[] = []
  /** For each pod with a restricted token, the ID of its policy and the Services that it cannot read. */
  readonly restricted = new Map<FleetPod, { readonly policy: string; readonly hidden: readonly number[] }>()
  readonly #fleet: Fleet
  readonly #remote: SecondDatacenter
  readonly #random: Random
  readonly #gateways: SimulatedEnvoy[] = []
  /** The entries that exist, as the paths that delete them. */
  readonly #written = new Set<string>()
  readonly #blocks: Record<string, string>[] = []
  #deck: string[] = []

  constructor(fleet: Fleet, remote: SecondDatacenter, random: Random) {
    this.#fleet = fleet
    this.#remote = remote
    this.#random = random
  }

  get sidecars(): readonly SimulatedEnvoy[] {
    return [...this.#fleet.pods].flatMap(({ envoy }) => envoy ?? [])
  }

  get gateways(): readonly SimulatedEnvoy[] {
    return this.#gateways
  }

  /** How many kinds of change there are. */
  get kinds(): number {
    return Object.keys(this.#changes).length
  }

  /** Begins with every feature in use, so that the first changes already have something to change. */
  async start(): Promise<void> {
    const fleet = this.#fleet
    const put = (Kind: string, Name: string, fields: object) => fleet.put('/v1/config', { Kind, Name, ...fields })
    await put('proxy-defaults', 'global', { Config: { protocol: 'http' }, MeshGateway: { Mode: 'local' } })
    await fleet.populate(SERVICES, 2 * SERVICES, 'all')
    for (const service of [...numbers(SERVICES), REMOTE_ONLY]) await this.#remote.scale(service, 1)
    for (const [at, name] of DESTINATIONS.entries())
      await put('service-defaults', name, { Protocol: 'tcp', Destination: addressesOf(at)[2 * at] })
    await this.#registerLegacy(0, true)
    await put('terminating-gateway', 'terminating-gateway', { Services: EXTERNAL.map((Name) => ({ Name })) })
    await put('ingress-gateway', 'ingress-gateway', ingressTo([serviceName(CALLERS)]))
    await put('service-resolver', serviceName(CALLERS), { Failover: { '*': { Datacenters: ['dc2'] } } })
    await this.#block(CALLERS, false)
    for (const kind of GATEWAY_KINDS) {
      await registerGateway(fleet.datacenter, kind, 0)
      this.#gateways.push(fleet.startGateway(`${kind}-0`, GATEWAY_NODE, fleet.token))
    }
    const callers = [...fleet.pods].filter(({ service }) => service < CALLERS)
    for (const pod of callers.slice(CALLERS)) {
      await this.#restrict(pod)
      const token = await fleet.put('/v1/acl/token', { Policies: [{ ID: this.restricted.get(pod)?.policy }] })
      pod.token = (token as { SecretID: string }).SecretID
    }
    await fleet.connect(shuffled(callers, this.#random))
    for (const envoy of this.#gateways)
      await eventually('a gateway is ready', () => assert.ok(envoy.isReady, envoy.problem))
  }

  /** Makes one change. Every kind of change occurs once before any repeats. */
  async next(): Promise<void> {
    if (this.#deck.length === 0) this.#deck = shuffled(Object.keys(this.#changes), this.#random)
    const kind = this.#deck.pop() ?? ''
    const details = await this.#changes[kind]?.(this.#random.int(SERVICES))
    await this.#fleet.write()
    this.log.push(`${kind} ${JSON.stringify(details)}`)
  }

  /** Each change gets the number of a random Service, and returns its details for the log. */
  readonly #changes: Readonly<Record<string, (service: number) => unknown>> = {
    readiness: () => {
      const [pod, isReady] = [this.#pod(() => true), this.#oneIn(3)]
      this.#fleet.workloads.putPod(pod, isReady)
      return [pod.name, isReady]
    },
    addPod: (service) => this.#fleet.addPod(this.#oneIn(4) ? SERVICES : service).name,
    deletePod: async () => {
      const pod = this.#pod(({ envoy }) => !envoy)
      await this.#fleet.deletePod(pod)
      return pod.name
    },
    service: () => {
      const [service, protocol] = [this.#callee() + 1, this.#pick(['http', 'http', 'grpc', 'tcp', ''])]
      if (protocol === '') this.#fleet.deleteService(service)
      else this.#fleet.putService(service, protocol)
      return [service, protocol]
    },
    intentions: (service) => this.#setIntentions(serviceName(service)),
    namespaceIntentions: (service) => this.#setIntentions(`team${service}_*`),
    wildcardIntentions: () => this.#setIntentions('*'),
    externalIntentions: () => this.#setIntentions(this.#pick(EXTERNAL)),
    localIntentions: (service) => {
      const destination = this.#pick([serviceName(service), `team${service}_*`, this.#pick(EXTERNAL), '*'])
      return this.#setIntentions(destination, this.#pick(['command', 'resource'] as const))
    },
    resolver: (service) => {
      const other = { Service: serviceName(SERVICES - 1) }
      const targets = service === SERVICES - 1 ? [] : [{ Redirect: other }, { Failover: { '*': other } }]
      return this.#putEntry(
        'service-resolver',
        serviceName(service),
        this.#pick([{ ConnectTimeout: '7s' }, ...targets]),
      )
    },
    remoteResolver: (service) => {
      const targets = [{ Redirect: { Datacenter: 'dc2' } }, { Failover: { '*': { Datacenters: ['dc2'] } } }]
      return this.#putEntry('service-resolver', serviceName(service), this.#pick(targets))
    },
    proxyDefaults: () => {
      const MeshGateway = { Mode: this.#pick(['local', 'remote', 'none']) }
      return this.#putEntry('proxy-defaults', 'global', { Config: { protocol: 'http' }, MeshGateway })
    },
    block: (service) => this.#block(service, false),
    localBlock: (service) => this.#block(service, true),
    unblock: async () => {
      const [query] = this.#blocks.splice(this.#random.int(this.#blocks.length || 1), 1)
      if (query) await this.#fleet.datacenter.client.expect('DELETE', BLOCKS, { query })
      return query
    },
    // The entry that a local one has hidden applies again.
    deleteEntry: async () => {
      const path = this.#pick([...this.#written])
      return this.#written.delete(path) && [path, (await this.#fleet.datacenter.client.request('DELETE', path)).status]
    },
    router: (service) => {
      const route = { Match: { HTTP: { PathPrefix: '/v2' } }, Destination: { Service: serviceName(this.#callee()) } }
      return this.#putEntry('service-router', serviceName(service), { Routes: [route] })
    },
    callerDefaults: (service) => {
      const limited = { UpstreamConfig: { Defaults: { Limits: { MaxConnections: 100 + service } } } }
      const overridden = { UpstreamConfig: { Overrides: [{ Name: serviceName(service), ConnectTimeoutMs: 900 }] } }
      return this.#putEntry('service-defaults', serviceName(service % CALLERS), this.#pick([limited, overridden]))
    },
    mesh: async () => {
      const TransparentProxy = { MeshDestinationsOnly: this.#oneIn(3) }
      await this.#fleet.put('/v1/config', { Kind: 'mesh', TransparentProxy })
      return TransparentProxy
    },
    egressLabel: (service) =>
      this.#putPolicy({ Namespace: namespaceOf(service % CALLERS), Egress: this.#pick(['audit', 'enforce', '']) }),
    nameServers: (service) => this.#putPolicy({ Namespace: 'kube-system', NameServers: [`10.96.9.${service + 1}`] }),
    destination: (service) => {
      const at = service % CALLERS
      const Meta = this.#oneIn(2) ? { [DESTINATION_NAMESPACE_META_KEY]: namespaceOf(at) } : {}
      const fields = { Protocol: this.#pick(['tcp', 'tcp', 'http']), Destination: this.#pick(addressesOf(at)), Meta }
      return this.#putEntry('service-defaults', DESTINATIONS[at]!, fields)
    },
    links: () => {
      const linked = EXTERNAL.filter(() => !this.#oneIn(3))
      const Services = linked.map((Name) => ({ Name, ...(this.#oneIn(3) && { SNI: 'tls.example.com' }) }))
      return this.#putEntry('terminating-gateway', 'terminating-gateway', { Services }, 'federation')
    },
    legacyInstance: () => this.#registerLegacy(this.#random.int(2), this.#oneIn(2)),
    ingress: (service) => {
      const services = this.#pick([['*'], [serviceName(service)], [serviceName(service), LEGACY]])
      return this.#putEntry('ingress-gateway', 'ingress-gateway', ingressTo(services))
    },
    terminatingGateway: () => this.#changeGateway(this.#fleet, 'terminating-gateway'),
    meshGateway: () => this.#changeGateway(this.#fleet, 'mesh-gateway'),
    remoteGateway: () => this.#changeGateway(this.#remote, 'mesh-gateway'),
    remotePods: async (service) => {
      const [pods, isReady] = [this.#random.int(4), !this.#oneIn(3)]
      await this.#remote.scale(service, pods, isReady)
      return { service, pods, isReady }
    },
    remoteService: async () => {
      const pods = 2 * this.#random.int(2)
      await this.#remote.scale(REMOTE_ONLY, pods)
      return pods
    },
    permissions: () => this.#restrict(this.#pod((pod) => this.restricted.has(pod))),
    // The deleted token may have been the first to ask for a value that other proxies share.
    replaceCaller: async () => {
      const old = this.#pod((pod) => pod.envoy !== undefined && !this.restricted.has(pod))
      const pod = this.#fleet.addPod(old.service)
      await this.#fleet.deletePod(old)
      await this.#fleet.write()
      await this.#fleet.connect([pod])
      return [old.name, pod.name]
    },
    reconnect: () => {
      const envoy = this.#pick([...this.sidecars, ...this.gateways])
      envoy.interrupt()
      return envoy.options.node.id
    },
  }

  #setIntentions(destination: string, writer: Writer = 'federation'): Promise<unknown> {
    const names = ['*', 'team0_*', ...numbers(CALLERS).map(serviceName)].filter(() => this.#oneIn(2))
    const Sources = names.map((Name) => ({ Name, Action: this.#oneIn(3) ? 'deny' : 'allow' }))
    return this.#putEntry('service-intentions', destination, Sources.length > 0 ? { Sources } : undefined, writer)
  }

  /**
   * The server rejects some of these entries, such as a router that leads to another protocol.
   *
   * @param fields - undefined deletes the entry
   */
  async #putEntry(
    Kind: string,
    Name: string,
    fields: object | undefined,
    writer = this.#pick<Writer>(['federation', 'federation', 'command', 'resource']),
  ): Promise<unknown> {
    const { client } = this.#fleet.datacenter
    const [putPath, folder] = WRITERS[writer]
    const [body, path] = [{ Kind, Name, ...fields }, `${folder}/${Kind}/${Name}`]
    const response = await (fields ? client.request('PUT', putPath, { body }) : client.request('DELETE', path))
    if (!fields) this.#written.delete(path)
    else if (response.status === 200) this.#written.add(path)
    return [writer, fields ? body : `delete ${path}`, response.status === 200 || String(response.body)]
  }

  async #block(service: number, isLocal: boolean): Promise<unknown> {
    const caller = this.#random.int(CALLERS)
    const query = {
      source: this.#pick([serviceName(service), `${namespaceOf(service)}_*`]),
      destination: this.#pick(['*', serviceName(caller), `${namespaceOf(caller)}_*`, this.#pick(EXTERNAL)]),
      ...(this.#oneIn(2) && { 'source-datacenter': this.#pick(['dc1', 'dc2']) }),
      local: String(isLocal),
    }
    await this.#fleet.datacenter.client.expect('PUT', BLOCKS, { query })
    this.#blocks.push(query)
    return query
  }

  async #putPolicy(policy: object): Promise<unknown> {
    await this.#fleet.put('/v1/internal/namespace-policies', policy)
    return policy
  }

  async #registerLegacy(number: number, isHealthy: boolean): Promise<unknown> {
    const Check = { Name: 'alive', Status: isHealthy ? 'passing' : 'critical' }
    const node = { Node: `legacy-${number}`, Address: `203.0.113.${number + 1}` }
    await this.#fleet.put('/v1/catalog/register', { ...node, Service: { Service: LEGACY, Port: 80 }, Check })
    return [number, isHealthy]
  }

  /** Changes the health of an instance, or removes one without an Envoy. */
  async #changeGateway({ datacenter }: Fleet | SecondDatacenter, kind: string): Promise<unknown> {
    const number = this.#random.int(3)
    const status = this.#pick(['passing', 'critical', ...(number > 0 ? ['passing', 'gone'] : [])])
    const body = { Node: GATEWAY_NODE, ServiceID: `${kind}-${number}` }
    if (status === 'gone') await datacenter.client.expect('PUT', '/v1/catalog/deregister', { body })
    else await registerGateway(datacenter, kind, number, status)
    return [number, status]
  }

  async #restrict(pod: FleetPod): Promise<unknown> {
    const own = serviceName(pod.service)
    const hidden = numbers(SERVICES).filter((service) => service !== pod.service && this.#oneIn(3))
    const readsNodes = !this.#oneIn(4)
    const Rules = [
      `service_prefix "" { policy = "read" }`,
      `service_prefix "${own}" { policy = "write" }`,
      ...hidden.map((service) => `service_prefix "${serviceName(service)}" { policy = "deny" }`),
      `node_prefix "${readsNodes ? '' : pod.node}" { policy = "read" }`,
    ].join('\n')
    const known = this.restricted.get(pod)?.policy
    const policy = await this.#fleet.put(`/v1/acl/policy${known ? `/${known}` : ''}`, { Name: pod.name, Rules })
    this.restricted.set(pod, { policy: (policy as { ID: string }).ID, hidden })
    return { pod: pod.name, hidden, readsNodes }
  }

  #oneIn(count: number): boolean {
    return this.#random.int(count) === 0
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#random.int(items.length)]!
  }

  #pod(isWanted: (pod: FleetPod) => boolean): FleetPod {
    return this.#pick([...this.#fleet.pods].filter(isWanted))
  }

  /** Returns a Service without Envoys. */
  #callee(): number {
    return CALLERS + this.#random.int(SERVICES - CALLERS)
  }
}
