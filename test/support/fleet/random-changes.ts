/**
 * Random changes of a small fleet's catalog, intentions, config entries and tokens. The first Services each have two
 * pods with an Envoy: one with a login token, and one with a token that can read only some services and nodes.
 */
import { type Random, shuffled } from '#base'
import { type Fleet, type FleetPod, numbers, serviceName } from './fleet.ts'

const SERVICES = 6
const CALLERS = 2

export class RandomChanges {
  /** The changes so far, for the message of a failure. */
  readonly log: string[] = []
  /** For each pod with a restricted token, the ID of its policy and the Services that it cannot read. */
  readonly restricted = new Map<FleetPod, { readonly policy: string; readonly hidden: readonly number[] }>()
  readonly #fleet: Fleet
  readonly #random: Random
  #deck: string[] = []

  constructor(fleet: Fleet, random: Random) {
    this.#fleet = fleet
    this.#random = random
  }

  async start(): Promise<void> {
    const fleet = this.#fleet
    await fleet.put('/v1/config', { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })
    await fleet.populate(SERVICES, 2 * SERVICES, 'all')
    const callers = [...fleet.pods].filter(({ service }) => service < CALLERS)
    for (const pod of callers.slice(CALLERS)) {
      await this.#restrict(pod)
      const token = await fleet.put('/v1/acl/token', { Policies: [{ ID: this.restricted.get(pod)?.policy }] })
      pod.token = (token as { SecretID: string }).SecretID
    }
    await fleet.connect(shuffled(callers, this.#random))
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
    resolver: (service) => {
      const other = { Service: serviceName(SERVICES - 1) }
      const targets = service === SERVICES - 1 ? [] : [{ Redirect: other }, { Failover: { '*': other } }]
      return this.#putEntry('service-resolver', service, this.#pick([{ ConnectTimeout: '7s' }, ...targets]))
    },
    router: (service) => {
      const route = { Match: { HTTP: { PathPrefix: '/v2' } }, Destination: { Service: serviceName(this.#callee()) } }
      return this.#putEntry('service-router', service, { Routes: [route] })
    },
    callerDefaults: (service) => {
      const limited = { UpstreamConfig: { Defaults: { Limits: { MaxConnections: 100 + service } } } }
      const overridden = { UpstreamConfig: { Overrides: [{ Name: serviceName(service), ConnectTimeoutMs: 900 }] } }
      return this.#putEntry('service-defaults', service % CALLERS, this.#pick([limited, overridden]))
    },
    mesh: async () => {
      const TransparentProxy = { MeshDestinationsOnly: this.#oneIn(2) }
      await this.#fleet.put('/v1/config', { Kind: 'mesh', TransparentProxy })
      return TransparentProxy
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
      const pod = this.#pod(({ envoy }) => envoy !== undefined)
      pod.envoy?.interrupt()
      return pod.name
    },
  }

  async #setIntentions(destination: string): Promise<unknown> {
    const sources = ['*', 'team0_*', ...numbers(CALLERS).map(serviceName)].filter(() => this.#oneIn(2))
    const { allowed = [], denied = [] } = Object.groupBy(sources, () => (this.#oneIn(3) ? 'denied' : 'allowed'))
    await this.#fleet.setIntentions(destination, allowed, denied)
    return { destination, allowed, denied }
  }

  /** The server rejects some of these entries, such as a router that leads to another protocol. */
  async #putEntry(Kind: string, service: number, fields: object): Promise<unknown> {
    const { client } = this.#fleet.datacenter
    const body = { Kind, Name: serviceName(service), ...fields }
    if (this.#oneIn(4))
      return ['delete', service, (await client.request('DELETE', `/v1/config/${Kind}/${body.Name}`)).status]
    return [body, (await client.request('PUT', '/v1/config', { body })).status]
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
