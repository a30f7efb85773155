/**
 * A real Envoy for a pod of the fleet, on loopback and so without root. Nothing redirects connections to it: its calls
 * use explicit upstreams.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { HttpClient } from '#client'
import { AccessLogsConfig } from '#codec'
import { findFreePorts } from '#local'
import { buildBootstrap, linuxVersion } from '#xds'
import { ENVOY, type Envoy } from '../../test/support/envoy.ts'
import { eventually } from '../../test/support/eventually.ts'
import { type Fleet, type FleetPod, serviceName } from '../../test/support/fleet/fleet.ts'
import type { Program } from '../../test/support/programs.ts'

const LOOPBACK = '127.0.0.1'

interface Registration {
  readonly ID: string
  readonly Proxy: { readonly Config: Record<string, unknown>; readonly LocalServicePorts?: readonly object[] }
}

/** Starts an Envoy with one worker. */
export function runEnvoy({ bed }: Fleet, name: string, bootstrap: object): Program {
  const file = join(bed.root, `${name}.json`)
  writeFileSync(file, JSON.stringify(bootstrap), { mode: 0o600 })
  const flags = ['--concurrency', '1', '--disable-hot-restart', '--log-level', 'warning']
  return bed.programs.start(name, [ENVOY, '-c', file, ...flags])
}

export interface SidecarOptions {
  readonly applicationPort?: number
  readonly Upstreams?: readonly object[]
  /** Overrides the bootstrap settings that the server gives the proxy. */
  readonly config?: Readonly<Record<string, unknown>>
}

/** Moves a registered pod's sidecar to free ports, starts its Envoy, and waits until that is ready. */
export async function startSidecar(fleet: Fleet, pod: FleetPod, options: SidecarOptions = {}): Promise<Envoy> {
  const { applicationPort = 1, Upstreams = [], config } = options
  const [Port, OutboundListenerPort, adminPort = 0] = await findFreePorts(3)
  const [node, proxyId] = [`${pod.node}-virtual`, fleet.workloads.proxyIdOf(pod)]
  const found = await fleet.datacenter.client.json('GET', `/v1/catalog/node-services/${node}?merge-central-config`)
  const service = (found as { Services: readonly Registration[] }).Services.find(({ ID }) => ID === proxyId)
  if (!service) throw new Error(`the sidecar of ${pod.name} is not registered`)
  const moved = {
    ...service.Proxy,
    LocalServiceAddress: LOOPBACK,
    LocalServicePort: applicationPort,
    LocalServicePorts: service.Proxy.LocalServicePorts?.map((each) => ({ ...each, Port: applicationPort })),
    TransparentProxy: { OutboundListenerPort },
    Expose: {},
    Upstreams,
  }
  const Service = { ...service, Address: pod.localAddress, TaggedAddresses: {}, Port, Proxy: moved }
  await fleet.put('/v1/catalog/register', { Node: node, SkipNodeUpdate: true, Service })
  const tls = { roots: fleet.bed.ca.certPem, names: ['server.dc1.consul'] }
  const bootstrap = buildBootstrap({
    proxyId,
    node,
    service: serviceName(pod.service),
    datacenter: 'dc1',
    linux: linuxVersion(),
    server: { at: { host: LOOPBACK, port: fleet.grpcPort }, tls, token: await fleet.login(pod) },
    admin: { host: LOOPBACK, port: adminPort },
    prometheus: { path: '/metrics' },
    omitDeprecatedTags: false,
    config: { ...service.Proxy.Config, ...config },
    accessLogs: AccessLogsConfig.of(),
    environment: {},
  })
  const program = runEnvoy(fleet, pod.name, bootstrap)
  const admin = new HttpClient({ address: `${LOOPBACK}:${adminPort}` })
  void program.ended.then(() => admin.close())
  await eventually(
    `the Envoy of ${pod.name} is ready`,
    async () => {
      if ((await admin.request('GET', '/ready')).status !== 200) throw new Error(program.output.slice(-2_000))
    },
    { pollMs: 200 },
  )
  return { program, admin }
}
