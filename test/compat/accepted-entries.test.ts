/**
 * Property test: Envoy ACKs everything that the servers accept. Random config entries, intentions and registrations are
 * written while a sidecar, a transparent sidecar and every kind of gateway watch them. `HANSE_SEED` selects another
 * sequence.
 */
import assert from 'node:assert/strict'
import { env } from 'node:process'
import { type TestContext, test } from 'node:test'
import { seededRandom } from '#base'
import { findFreePorts } from '#local'
import type { Datacenter } from '../support/datacenter.ts'
import { ENVOY, type Envoy, OLD_ENVOY, startEnvoy } from '../support/envoy.ts'
import { eventually } from '../support/eventually.ts'
import { TestBed } from '../support/federation.ts'
import { rounds } from '../support/long.ts'
import { RandomEntries, SERVICES, type TestPorts } from './random-entries.ts'

const SEED = Number(env['HANSE_SEED'] ?? 1)
const ROUNDS = rounds(5, 40)
const WRITES_PER_ROUND = 80
const LOOPBACK = '127.0.0.1'
const NODE = 'proxies'

const envoys = new Map<string, Envoy>()
let datacenter: Datacenter
let ports: TestPorts
/** Builds the registration of the sidecar with explicit upstreams, with the given settings. */
let sidecar: (proxy: { readonly Upstreams: readonly object[] }) => object

const registration = (Service: object) => ({ Node: NODE, Address: LOOPBACK, Service })
const put = (path: string, body: object) => datacenter.client.expect('PUT', path, { body })

async function startProxies(bed: TestBed, startedByConsul: boolean): Promise<void> {
  const free = [...(await findFreePorts(28))]
  const next = () => free.pop() ?? 0
  const own = { http: next(), dns: next(), server: next(), serf_lan: next(), serf_wan: next(), grpc: next() }
  ports = {
    ...{ ingress: [next(), next()], api: [next(), next(), next()], upstreams: [next(), next()] },
    ...{ exposed: next(), outbound: next(), application: own.http },
  }
  datacenter = await bed.make({ name: 'dc1', ports: own })
  datacenter.startServer()
  await datacenter.ready()

  await put('/v1/config', { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })
  await put('/v1/config', { Kind: 'terminating-gateway', Name: 'terminating', Services: [{ Name: '*' }] })
  const all = { Port: ports.ingress[0], Protocol: 'http', Services: [{ Name: '*' }] }
  await put('/v1/config', { Kind: 'ingress-gateway', Name: 'ingress', Listeners: [all] })
  const Listeners = [{ Name: 'all', Port: ports.api[0], Protocol: 'http' }]
  await put('/v1/config', { Kind: 'api-gateway', Name: 'api', Listeners })
  for (const Service of [...SERVICES, 'marker']) {
    await put('/v1/catalog/register', registration({ Service, Port: ports.application }))
  }

  const proxyOf = (name: string, Port: number, proxy: object) => ({
    ...{ Kind: 'connect-proxy', Service: `${name}-proxy`, Address: LOOPBACK, Port },
    Proxy: { DestinationServiceName: name, LocalServicePort: ports.application, ...proxy },
  })
  const [port, marker] = [next(), { DestinationName: 'marker', LocalBindPort: next() }]
  sidecar = (proxy) => proxyOf('web', port, { ...proxy, Upstreams: [marker, ...proxy.Upstreams] })
  const transparent = { Mode: 'transparent', TransparentProxy: { OutboundListenerPort: ports.outbound } }
  const gateway = (name: string) => ({ Kind: `${name}-gateway`, Service: name, Address: LOOPBACK, Port: next() })
  const proxies = {
    'web-proxy': sidecar({ Upstreams: [] }),
    'client-proxy': proxyOf('client', next(), transparent),
    ...Object.fromEntries(['terminating', 'ingress', 'api', 'mesh'].map((name) => [name, gateway(name)])),
  }
  for (const service of Object.values(proxies)) await put('/v1/catalog/register', registration(service))
  await Promise.all(
    Object.keys(proxies).map(async (id) => {
      const binary = id === 'web-proxy' || id === 'ingress' ? OLD_ENVOY : ENVOY
      // Envoy resolves the random host names at the test's own DNS server, which knows none of them.
      const proxy = { id, node: NODE, dnsPort: own.dns, binary, startedByConsul }
      envoys.set(id, await startEnvoy(bed.programs, { folder: bed.root, datacenter, ...proxy }))
    }),
  )
}

/** Returns the NACKs of all Envoys since they started, and the resources that the server failed to encode. */
async function rejections(): Promise<string[]> {
  const logged = [...envoys].flatMap(([id, { program }]) =>
    (program.output.match(/(?<=delta config for ).* rejected: .*/g) ?? []).map(
      (line) => `${id}: ${line.slice(0, 600)}`,
    ),
  )
  const status = (await datacenter.client.json('GET', '/v1/internal/proxies')) as {
    Proxies: { ID: string; Refusals: { Reason: string }[] | null }[]
  }
  const known = status.Proxies.flatMap(({ ID, Refusals }) => (Refusals ?? []).map(({ Reason }) => `${ID}: ${Reason}`))
  // The server also lists settings that Hanse does not implement, and that it never sends.
  return [...new Set([...logged, ...known])].filter((line) => !line.includes('not supported'))
}

/** Writes a marker that reaches every Envoy, and waits until each has it, and therefore all earlier writes. */
async function untilAllHave(round: number): Promise<void> {
  const mark = `round-${round}-mark`
  const match = { PathPrefix: `/${mark}` }
  const rule = { Matches: [{ Path: { Match: 'prefix', Value: `/${mark}` } }], Services: [{ Name: 'marker' }] }
  for (const entry of [
    { Kind: 'service-resolver', Subsets: { [mark]: {} } },
    { Kind: 'service-router', Routes: [{ Match: { HTTP: match } }] },
    { Kind: 'http-route', Parents: [{ Name: 'api' }], Hostnames: ['marker.test'], Rules: [rule] },
  ]) {
    await put('/v1/config', { ...entry, Name: 'marker' })
  }
  for (const [id, { admin }] of envoys) {
    const resource = id === 'mesh' ? 'dynamic_active_clusters' : 'dynamic_route_configs'
    await eventually(`${id} has ${mark}`, async () => {
      const { body } = await admin.request('GET', '/config_dump', { query: { resource } })
      return body.includes(mark) || (await rejections()).length > 0
    })
  }
}

async function assertAllAcked(context: TestContext): Promise<void> {
  const random = seededRandom(SEED)
  const entries = new RandomEntries(random, ports)
  const writeOf = (): readonly [kind: string, path: string, body: object] => {
    const choice = random.int(20)
    if (choice === 0) return ['sidecar', '/v1/catalog/register', registration(sidecar(entries.proxy()))]
    if (choice <= 2) return ['instance', '/v1/catalog/register', registration(entries.instance())]
    if (choice === 3) {
      const path = `/v1/connect/intentions/exact?source=shop&destination=${SERVICES[random.int(SERVICES.length)]}`
      return ['intention', path, { Permissions: entries.permissions() }]
    }
    const entry = entries.entry()
    return [entry.Kind, '/v1/config', entry]
  }
  const counts = new Map<string, { accepted: number; rejected: number }>()
  for (let round = 0; round < ROUNDS; round++) {
    const accepted: string[] = []
    for (let write = 0; write < WRITES_PER_ROUND; write++) {
      const [kind, path, body] = writeOf()
      const { status } = await datacenter.client.request('PUT', path, { body })
      const count = counts.get(kind) ?? { accepted: 0, rejected: 0 }
      count[status === 200 ? 'accepted' : 'rejected']++
      counts.set(kind, count)
      if (status === 200) accepted.push(JSON.stringify(body).replace(/x{20,}/g, (text) => `x*${text.length}`))
    }
    await untilAllHave(round)
    const found = await rejections()
    assert.equal(found.length, 0, `round ${round}:\n${found.join('\n')}\nafter these writes:\n${accepted.join('\n')}`)
  }
  context.diagnostic([...counts].map(([kind, count]) => `${kind} ${count.accepted}/${count.rejected}`).join(', '))
  // The property would also hold for a server that rejects everything.
  for (const [kind, { accepted }] of counts) assert.ok(accepted > 0, `no ${kind} was accepted`)
}

for (const startedByConsul of [false, true]) {
  const form = startedByConsul ? "Consul's bootstrap" : "Hanse's bootstrap"
  test(`with ${form}, Envoy ACKs every random write that the server accepts (seed ${SEED})`, async (context) => {
    const bed = new TestBed()
    context.after(() => bed.stop())
    await startProxies(bed, startedByConsul)
    await assertAllAcked(context)
  })
}
