/**
 * Tests which endpoints a route gets for a backend without sidecars, and what its status says.
 */
import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { test } from 'node:test'
import { silentLogger, systemClock, systemRandom } from '#base'
import { eventually } from '../../../../test/support/eventually.ts'
import { KubeServer } from '../../../../test/support/kube-api.ts'
import { KubeApi } from '../../api/kube-api.ts'
import { planGateways } from '../../gateway-api/plan.ts'
import { planRoutes } from '../../gateway-api/route-plan.ts'
import { INJECTED_METADATA_KEYS, INJECTED_STATUS } from '../../injection/annotations.ts'
import { ExternalNameResolver } from './external-names.ts'
import { PlaintextBackendTracker } from './plaintext-backends.ts'

const metadata = { name: 'legacy', namespace: 'shop' }
const shared = {
  datacenter: 'dc1',
  namespace: 'consul',
  grants: [],
  labelsOf: () => ({}),
  rejectionReason: () => undefined,
}
const gateway = {
  metadata,
  spec: { gatewayClassName: 'consul', listeners: [{ name: 'http', port: 80, protocol: 'HTTP' }] },
}
const route = {
  metadata,
  spec: { parentRefs: [{ name: 'legacy' }], rules: [{ backendRefs: [{ name: 'legacy', port: 80 }] }] },
}
const EXTERNAL = { type: 'ExternalName', externalName: 'legacy.test' }
const SELECTOR = { selector: { app: 'legacy' } }
const [OWN, MESHED, FOREIGN, NODE, CLUSTER_IP, MACHINE] = [
  '10.1.0.1',
  '10.1.0.2',
  '10.1.0.3',
  '10.2.0.1',
  '10.3.0.1',
  '192.0.2.1',
] as const

test('a backend without sidecars', async (context) => {
  const kube = await KubeServer.start(context)
  const api = new KubeApi(kube.optionsOf('controller'))
  const ending = new AbortController()
  context.after(() => {
    ending.abort(new Error('the test has ended'))
    api.close()
  })
  const putPod = (name: string, namespace: string, ip: string, labels = {}) => {
    const pod = { metadata: { name, namespace, labels }, status: { podIPs: [{ ip }], hostIP: NODE } }
    kube.put(`/api/v1/pods/${name}`, pod)
  }
  putPod('own', 'shop', OWN)
  putPod('meshed', 'shop', MESHED, { [INJECTED_METADATA_KEYS.status]: INJECTED_STATUS })
  putPod('foreign', 'bank', FOREIGN)
  const onChange = context.mock.fn()
  const dependencies = { api, clock: systemClock, random: systemRandom, log: silentLogger, signal: ending.signal }
  let tracker = new PlaintextBackendTracker(dependencies, onChange)
  const { parents } = planGateways({ ...shared, gateways: [gateway] })
  const unready = new Set<string>()
  /** Returns the route's endpoints, or else its `ResolvedRefs` condition. */
  const plan = async (addresses: readonly string[], spec: object = {}, isOutside = true): Promise<string> => {
    const services = [{ metadata, spec: { clusterIP: CLUSTER_IP, ports: [{ port: 80 }], ...spec } }]
    const slices = [
      {
        metadata,
        ports: [{ port: 8080 }],
        endpoints: addresses.map((each) => ({ addresses: [each], conditions: { ready: !unready.has(each) } })),
      },
    ]
    tracker.setEndpoints(() => ({ isOutside, slices }))
    const inputs = { ...shared, services, routes: { HTTPRoute: [route] }, plaintextOf: tracker.lookup(services) }
    const planned = planRoutes(parents, inputs).routes[0]!
    if (!(await tracker.settle())) return plan(addresses, spec, isOutside)
    const { status, message } = planned.parents[0]!.conditions[1]!
    const endpoints = planned.record?.Plaintext?.[0]?.Endpoints?.map(({ Address, Port }) => `${Address}:${Port}`)
    return endpoints?.join() ?? `${status} ${message}`
  }

  await context.test("is the only reason to watch the cluster's pods", async () => {
    assert.equal(await plan([MESHED], SELECTOR, false), 'True ')
    assert.deepEqual(kube.requests, [])
  })

  await context.test('gets no address of the mesh, the proxy or another namespace', async () => {
    const reserved = ['127.0.0.1', '0.0.0.0', '169.254.0.1', '::1', `::ffff:${FOREIGN}`, '::ffff:a01:3', 'localhost']
    for (const address of [FOREIGN, MESHED, NODE, CLUSTER_IP, ...reserved]) {
      assert.match(await plan([address]), /^False .*its endpoint/, address)
    }
    assert.equal(await plan([MACHINE, FOREIGN]), `${MACHINE}:8080`)
    assert.match(await plan([MACHINE], SELECTOR), /^False .*known pod/)
  })

  await context.test('retains its old pods while it joins the mesh', async () => {
    assert.equal(await plan([OWN], SELECTOR), `${OWN}:8080`)
    assert.equal(await plan([OWN, MESHED], SELECTOR, false), `${OWN}:8080`)
    unready.add(OWN)
    assert.equal(await plan([OWN, MESHED], SELECTOR, false), `${OWN}:8080`)
    unready.clear()
    assert.equal(await plan([MESHED], SELECTOR, false), 'True ')
  })

  await context.test('loses an address that a pod of another namespace reuses', async () => {
    await plan([OWN])
    onChange.mock.resetCalls()
    putPod('reuser', 'bank', OWN)
    await eventually('a new plan is requested', async () => assert.ok(onChange.mock.callCount() > 0))
    assert.match(await plan([OWN]), /^False .*another namespace/)
  })

  await context.test('gets only the declared ports of a pod on the host network', async () => {
    const declare = (containerPort: number) => {
      const spec = { hostNetwork: true, containers: [{ ports: [{ containerPort }] }] }
      const pod = { metadata: { ...metadata, name: 'host' }, spec, status: { podIPs: [{ ip: NODE }], hostIP: NODE } }
      kube.put('/api/v1/pods/host', pod)
    }
    declare(8080)
    await eventually('the port is admitted', async () => assert.equal(await plan([NODE]), `${NODE}:8080`))
    declare(9090)
    await eventually('the port is refused', async () => assert.match(await plan([NODE]), /not declare the port 8080/))
  })

  await context.test('can be an ExternalName, whose addresses are checked after each change', async (context) => {
    const [SERVFAIL, NXDOMAIN] = [2, 3]
    let answer: string | number = MACHINE
    const dns = createSocket('udp4', (query, { port, address }) => {
      const [code, count] = typeof answer === 'number' ? [answer, 0] : [0, 1]
      const header = [...query.subarray(0, 2), 0x81, 0x80 | code, 0, 1, 0, count, 0, 0, 0, 0]
      const record = count ? [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, ...`${answer}`.split('.').map(Number)] : []
      dns.send(Buffer.from([...header, ...query.subarray(12, query.indexOf(0, 12) + 5), ...record]), port, address)
    })
    await once(dns.bind(0, '127.0.0.1'), 'listening')
    const stopped = new AbortController()
    context.after(() => {
      stopped.abort()
      dns.close()
    })
    const clock = { ...systemClock, every: (_: number, task: () => void) => systemClock.every(5, task) }
    const servers = [`127.0.0.1:${dns.address().port}`]
    const names = new ExternalNameResolver({ ...dependencies, clock, signal: stopped.signal }, onChange, servers)
    tracker = new PlaintextBackendTracker(dependencies, onChange, names)
    assert.equal(await plan([], EXTERNAL), `${MACHINE}:80`)
    answer = SERVFAIL
    for (let queries = 0; queries < 5; queries++) await once(dns, 'message')
    assert.equal(await plan([], EXTERNAL), `${MACHINE}:80`)
    assert.equal(await plan([], { ...EXTERNAL, externalName: 'renamed.test' }), `${MACHINE}:80`)
    for (answer of ['127.0.0.1', '169.254.0.1', MESHED, FOREIGN, CLUSTER_IP, NXDOMAIN]) {
      const refusal = answer === NXDOMAIN ? /ENOTFOUND/ : new RegExp(`^False .*its endpoint ${answer} `)
      await eventually('the answer is refused', async () => assert.match(await plan([], EXTERNAL), refusal))
    }
  })
})
