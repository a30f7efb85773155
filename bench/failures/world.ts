/**
 * The federation of the benchmark `failures`: two fleets with ACLs, two Envoy mesh gateways each, and an API gateway.
 * It needs a network namespace of its own, which is the node of all pods, and runs the servers and gateways.
 *
 *     dc1: the caller, the API gateway, `local` (3 pods), `failover` (2 pods)
 *     dc2, invited: `remote` (3 pods), `failover` (1 pod)
 *     without the mesh: a caller, and 3 pods behind a stand-in for kube-proxy
 */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { ACLToken } from '#codec'
import { INSTANCE_ROUTING_META } from '#mesh'
import { type Envoy, startEnvoy } from '../../test/support/envoy.ts'
import { eventually } from '../../test/support/eventually.ts'
import {
  clusterIpOf,
  Fleet,
  type FleetPod,
  keyOf,
  namespaceOf,
  numbers,
  serviceName,
} from '../../test/support/fleet/fleet.ts'
import { invite, joined } from '../../test/support/invited.ts'
import { setUpNetwork } from '../fleet/real-pods.ts'
import { FEDERATED } from '../support/loopback-mesh.ts'
import { Host, kubeProxy } from './hosts.ts'
import { KINDS, type Kind, type Protocol } from './kinds.ts'

/** The number of each Service, its pods in dc1 and dc2, and its resolver. */
const SERVICES = {
  local: { number: 1, pods: [3, 0], resolver: undefined },
  remote: { number: 2, pods: [0, 3], resolver: { Redirect: { Datacenter: 'dc2' } } },
  failover: { number: 3, pods: [2, 1], resolver: { Failover: { '*': { Datacenters: ['dc2'] } } } },
} as const
const CALLER = 0
const FIRST_FURTHER_SERVICE = 4
const EDGE = { name: 'edge', ip: '10.9.3.1' }
const ROUTE_KINDS: Partial<Record<Protocol, string>> = { grpc: 'GRPCRoute', tcp: 'TCPRoute' }
const PLAIN = { clusterIp: '10.97.0.1', network: '10.28.0', pods: 3 }
const SETTINGS = { ...FEDERATED.settings, client_addr: '0.0.0.0' }
const ANONYMOUS_TOKEN = '00000000-0000-0000-0000-000000000002'

/** A called Service. */
export type Target = keyof typeof SERVICES

/** A `hanse` command, and for an earlier release its `defaults` setting. */
export interface Build {
  readonly program: string
  readonly defaults?: string
}

/** A listener of the API gateway, and the port of the numbered Service to which it routes. */
export interface EdgeRoute {
  readonly port: number
  readonly service: number
  readonly kind: Kind
}

const addAddress = (ip: string) => execFileSync('ip', ['address', 'add', `${ip}/32`, 'dev', 'lo'])

/** A gateway's Envoy. Its registration has no check, like a pod whose failure Kubernetes has not noticed yet. */
export class Gateway {
  readonly ip: string
  envoy: Envoy | undefined
  readonly #start: () => Promise<Envoy>

  private constructor(ip: string, start: () => Promise<Envoy>) {
    this.ip = ip
    this.#start = start
  }

  static async register(
    { bed, datacenter, grpcPort }: Fleet,
    Name: string,
    ip: string,
    more: object,
  ): Promise<Gateway> {
    const { name, client } = datacenter
    const id = `${Name}-${ip}`
    addAddress(ip)
    await client.expect('PUT', '/v1/agent/service/register', { body: { ID: id, Name, Address: ip, ...more } })
    const body = { Local: true, ServiceIdentities: [{ ServiceName: Name }] }
    const { SecretID: token } = await client.send('PUT', { path: '/v1/acl/token', kind: ACLToken }, { body })
    const options = { folder: bed.root, id, token, xdsCaPem: bed.ca.certPem }
    return new Gateway(ip, () =>
      startEnvoy(bed.programs, { ...options, datacenter: { name, client, ports: { grpc: grpcPort } } }),
    )
  }

  async kill(): Promise<void> {
    this.envoy?.admin.close()
    await this.envoy?.program.stop('SIGKILL')
  }

  async restart(): Promise<void> {
    await this.kill()
    this.envoy = await this.#start()
  }

  async hasEjections(): Promise<boolean> {
    return String((await this.envoy?.admin.expect('GET', '/clusters'))?.body).includes('failed_outlier_check')
  }
}

function startMeshGateways(fleet: Fleet, network: string): Promise<Gateway[]> {
  const start = async (at: number) => {
    const address = { Address: `${network}.${at + 1}`, Port: 8443 }
    const gateway = await Gateway.register(fleet, 'mesh-gateway', address.Address, {
      ...{ Kind: 'mesh-gateway', Port: address.Port, TaggedAddresses: { lan: address, wan: address } },
      Meta: { 'consul-wan-federation': '1', ...INSTANCE_ROUTING_META },
    })
    await gateway.restart()
    return gateway
  }
  return Promise.all(numbers(2).map(start))
}

/** The running federation. */
export class World {
  readonly dc1: Fleet
  /** The file to which all applications append the calls that they receive. */
  readonly arrivalsFile: string
  /** The pods that get a Service's calls while nothing fails. */
  readonly pods: Record<Target | 'plain', readonly Host[]> = { local: [], remote: [], failover: [], plain: [] }
  readonly meshGateways: Record<'dc1' | 'dc2', readonly Gateway[]> = { dc1: [], dc2: [] }
  caller!: Host
  /** The caller without a sidecar, which also calls the API gateway. */
  outsider!: Host
  readonly #build: Build
  readonly #servingHosts: Host[] = []
  #dc2: Fleet | undefined
  #nextService = FIRST_FURTHER_SERVICE
  #lastWrite: Promise<void> = Promise.resolve()
  #edge!: Gateway

  constructor(build: Build) {
    this.#build = build
    this.dc1 = new Fleet({ ...build, settings: SETTINGS })
    this.arrivalsFile = join(this.dc1.bed.root, 'arrivals')
  }

  async start(targets: readonly Target[]): Promise<void> {
    setUpNetwork()
    const fleets = [this.dc1, await this.#federate()]
    const { dc1 } = this
    await dc1.put('/v1/config', { Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'local' } })
    for (const { number, resolver } of targets.map((target) => SERVICES[target]))
      await this.#putService(number, KINDS, resolver)
    dc1.putService(CALLER)
    const caller = dc1.addPod(CALLER)
    const planned = targets.flatMap((target) => {
      const { number, pods } = SERVICES[target]
      return fleets.flatMap((fleet, at) =>
        numbers(pods[at] ?? 0).map(() => ({ target, fleet, pod: fleet.addPod(number) })),
      )
    })
    await this.write()
    const startPod = async ({ target, fleet, pod }: (typeof planned)[number]) => {
      const host = await this.startPod(fleet, pod)
      this.#servingHosts.push(host)
      if (target !== 'failover' || fleet === dc1) this.pods[target] = [...this.pods[target], host]
    }
    const startCaller = async () => {
      this.caller = await this.startPod(dc1, caller)
    }
    await Promise.all([...planned.map(startPod), startCaller(), this.#startPlainHosts()])
    this.#edge = await Gateway.register(dc1, EDGE.name, EDGE.ip, { Kind: 'api-gateway' })
  }

  async #putService(number: number, kinds: readonly Kind[], resolver: object | undefined): Promise<void> {
    const { dc1 } = this
    const Name = serviceName(number)
    const ports = kinds.map(({ name, appProtocol, port }) => ({ name, appProtocol, port, targetPort: port }))
    for (const { workloads } of [dc1, this.#dc2!])
      workloads.putServiceWithPorts(keyOf(number), clusterIpOf(number), ports)
    if (resolver) await dc1.put('/v1/config', { Kind: 'service-resolver', Name, ...resolver })
    await dc1.setIntentions(Name, [serviceName(CALLER), EDGE.name])
  }

  /** Adds a Service like `local` or `remote`, without pods. @returns its number, and the fleet for its pods */
  async addService(like: 'local' | 'remote', kinds: readonly Kind[]): Promise<{ number: number; fleet: Fleet }> {
    const number = this.#nextService++
    await this.#putService(number, kinds, SERVICES[like].resolver)
    return { number, fleet: like === 'local' ? this.dc1 : this.#dc2! }
  }

  /** Writes the changed pods and Services of both datacenters. Calls may overlap. */
  write(): Promise<void> {
    this.#lastWrite = this.#lastWrite.then(async () => {
      await Promise.all([this.dc1.write(), this.#dc2?.write()])
    })
    return this.#lastWrite
  }

  /** Starts a written pod with its sidecar, but without an application. */
  startPod(fleet: Fleet, pod: FleetPod): Promise<Host> {
    return Host.startPod(fleet, pod, this.#build.program)
  }

  async #federate(): Promise<Fleet> {
    const { dc1 } = this
    await dc1.start()
    const Rules = 'node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }'
    await dc1.put('/v1/acl/policy', { Name: 'discovery', Rules })
    await dc1.put(`/v1/acl/token/${ANONYMOUS_TOKEN}`, { Policies: [{ Name: 'discovery' }] })
    this.meshGateways.dc1 = await startMeshGateways(dc1, '10.9.1')
    const invitation = await invite(dc1.datacenter, 'dc2')
    const networks = { hosts: '10.17', pods: '10.18' }
    const dc2 = new Fleet({ ...this.#build, settings: SETTINGS, invitation, networks })
    this.#dc2 = dc2
    await dc2.start()
    await joined(dc2.datacenter, dc1.datacenter)
    this.meshGateways.dc2 = await startMeshGateways(dc2, '10.9.2')
    await eventually('dc1 reads dc2', () => dc1.datacenter.reads('dc2'))
    return dc2
  }

  async #startPlainHosts(): Promise<void> {
    const start = (at: number) => Host.start(this.dc1.bed.programs, `${PLAIN.network}.${at + 1}`)
    this.outsider = await start(PLAIN.pods)
    this.pods.plain = await Promise.all(numbers(PLAIN.pods).map(start))
    this.#servingHosts.push(...this.pods.plain)
  }

  /** Returns the address that a caller dials. */
  addressOf(target: Target | 'plain' | 'gateway'): string {
    if (target === 'gateway') return EDGE.ip
    return target === 'plain' ? PLAIN.clusterIp : clusterIpOf(SERVICES[target].number)
  }

  /** Chooses how the connections without the mesh are balanced from now on. */
  balance(choice: 'random' | 'inc'): void {
    kubeProxy(PLAIN.clusterIp, this.pods.plain, choice)
  }

  /** Replaces the API gateway's listeners, and starts it again. */
  async routeEdge(routes: readonly EdgeRoute[]): Promise<void> {
    const Namespace = namespaceOf(CALLER)
    const Listeners = routes.map(({ port, kind }) => ({
      Name: `port-${port}`,
      Port: port,
      Protocol: kind.protocol === 'tcp' ? 'TCP' : 'HTTP',
    }))
    const PutRoutes = routes.map(({ port, service, kind: { port: Port, protocol } }) => {
      const Name = `port-${port}`
      const Kind = ROUTE_KINDS[protocol] ?? 'HTTPRoute'
      const Target = { Service: serviceName(service), Record: keyOf(service), Port }
      return {
        ...{ ID: `${Kind}/${Namespace}/${Name}`, Kind, Namespace, Name },
        Gateways: [{ Gateway: EDGE.name, Listener: Name }],
        Rules: [{ Backends: [{ Target, Weight: 1 }] }],
      }
    })
    await this.#edge.kill()
    const PutGateways = [{ Service: EDGE.name, Namespace, Name: EDGE.name, Listeners }]
    await this.dc1.put('/v1/internal/gateway-api', { PutGateways, PutRoutes })
    await this.#edge.restart()
  }

  /** Routes the API gateway to a Service, and undoes the previous event: no proxy may remember its failures. */
  async reset(edgeTarget: Target): Promise<void> {
    const service = SERVICES[edgeTarget].number
    const gateways = Object.values(this.meshGateways).flat()
    await Promise.all([
      ...this.#servingHosts.map((host) => host.serve(this.arrivalsFile)),
      ...gateways.filter(({ envoy }) => !envoy?.program.running).map((gateway) => gateway.restart()),
      this.caller.restartEnvoy(),
      this.routeEdge(KINDS.map((kind) => ({ port: kind.port, service, kind }))),
    ])
    for (const gateway of gateways)
      await eventually(`${gateway.ip} has no ejections`, async () => !(await gateway.hasEjections()), { pollMs: 250 })
  }

  async stop(): Promise<void> {
    await Promise.all([this.dc1.stop(), this.#dc2?.stop()])
  }
}
