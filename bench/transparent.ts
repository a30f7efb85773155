/**
 * A transparent sidecar that may call 1,000 Kubernetes Services: Envoy's memory and startup CPU time, and the xDS bytes
 * that Envoy receives when one endpoint changes. Requires HANSE_ENVOY, the path of an Envoy binary.
 */
import { HttpClient } from '#client'
import { ProxyDefaults } from '#codec'
import { findFreePorts } from '#local'
import { buildBootstrap } from '#xds'
import { ENVOY, type Envoy } from '../test/support/envoy.ts'
import { eventually } from '../test/support/eventually.ts'
import { TestBed } from '../test/support/federation.ts'
import { cpuUsOf, memoryOf } from './process-use.ts'
import { type BenchResult, benchResult } from './result.ts'

const SERVICES = 1_000
const PODS = 3
const BATCH = 50
const READY_TIMEOUT_MS = 240_000
const MIB = 2 ** 20

const pod = (service: number, index: number, Status = 'passing') => {
  const ID = `s${service}-${index}`
  const Address = `10.${index}.${service >> 8}.${service & 255}`
  const proxy = { DestinationServiceName: `s${service}`, LocalServicePort: 8080 }
  return {
    ...{ Node: 'pods', Address: '127.0.0.1' },
    Service: { Kind: 'connect-proxy', ID, Service: `s${service}-proxy`, Address, Port: 20_000, Proxy: proxy },
    Check: { CheckID: ID, Name: ID, ServiceID: ID, Status },
  }
}

const record = (service: number) => ({
  ...{ ID: `s${service}`, Namespace: 'default', Name: `s${service}`, Service: `s${service}` },
  ClusterIPs: [`10.96.${service >> 8}.${service & 255}`],
  Ports: [{ Port: 8_000 + (service % 50), Default: true }],
  AppliesToVirtualIPs: true,
})

/** Starts Envoy with the bootstrap of a namespaced pod, and waits until it is ready. */
async function startSidecar(bed: TestBed, xdsPort: number): Promise<Envoy> {
  const [port = 0] = await findFreePorts(1)
  const bootstrap = buildBootstrap({
    ...{ proxyId: 'web-proxy', service: 'web', datacenter: 'dc1', config: { additional_proxy_ids: [] } },
    server: { at: { host: '127.0.0.1', port: xdsPort }, token: '' },
    admin: { host: '127.0.0.1', port },
    prometheus: { path: '/metrics' },
    ...{ omitDeprecatedTags: false, accessLogs: ProxyDefaults.zero().AccessLogs, environment: {} },
  })
  const args = ['--config-yaml', JSON.stringify(bootstrap), '--concurrency', '1', '--use-dynamic-base-id']
  const program = bed.programs.start('Envoy', [ENVOY, ...args, '--log-level', 'warning'])
  const admin = new HttpClient({ address: `127.0.0.1:${port}` })
  const isReady = async () => (await admin.request('GET', '/ready')).status === 200
  await eventually('Envoy is ready', isReady, { timeoutMs: READY_TIMEOUT_MS, pollMs: 500 })
  return { program, admin }
}

export async function run(): Promise<readonly BenchResult[]> {
  const bed = new TestBed()
  try {
    const [http = 0, dns = 0, server = 0, serf_lan = 0, serf_wan = 0, grpc = 0, inbound, outbound] =
      await findFreePorts(8)
    const datacenter = await bed.make({ name: 'dc1', ports: { http, dns, server, serf_lan, serf_wan, grpc } })
    datacenter.startServer()
    await datacenter.ready()
    const put = (path: string, body: object) => datacenter.client.expect('PUT', path, { body })
    for (let first = 0; first < SERVICES; first += BATCH) {
      const services = Array.from({ length: BATCH }, (_, index) => first + index)
      await put('/v1/internal/kubernetes-services', { Put: services.map(record) })
      for (let index = 0; index < PODS; index++) {
        await Promise.all(services.map((service) => put('/v1/catalog/register', pod(service, index))))
      }
    }
    const TransparentProxy = { OutboundListenerPort: outbound }
    const proxy = { DestinationServiceName: 'web', LocalServicePort: 1, Mode: 'transparent', TransparentProxy }
    const sidecar = { Kind: 'connect-proxy', Name: 'web-proxy', Address: '127.0.0.1', Port: inbound, Proxy: proxy }
    await put('/v1/agent/service/register', sidecar)
    const { program, admin } = await startSidecar(bed, grpc)
    const stat = async (name: string) => {
      const { body } = await admin.request('GET', `/stats?filter=${encodeURIComponent(`^${name}$`)}`)
      return Number(/: (\d+)/.exec(String(body))?.[1])
    }
    const healthy = (service: number) => stat(`cluster.s${service}.default.*membership_healthy`)
    const received = () => stat('cluster.local_agent.upstream_cx_rx_bytes_total')
    await eventually('Envoy has all services', async () => (await healthy(SERVICES - 1)) === PODS)
    const memory = memoryOf(program.pid) / MIB
    const cpuS = cpuUsOf(program.pid) / 1e6

    const before = await received()
    await put('/v1/catalog/register', pod(7, 0, 'critical'))
    await eventually('Envoy has the change', async () => (await healthy(7)) === PODS - 1)
    const bytes = (await received()) - before
    const question = 'A transparent sidecar that may call 1,000 services'
    return [
      benchResult(`${question}: anonymous memory of Envoy`, 'MiB', memory, undefined, { valueAtMost: 60 }),
      benchResult(`${question}: CPU time of Envoy until it is ready`, 's', cpuS, undefined),
      benchResult(`${question}: xDS update when one endpoint changes`, 'bytes', bytes, undefined, {
        valueAtMost: 1_000,
      }),
    ]
  } finally {
    await bed.stop()
  }
}
