/**
 * Injected pods with IPv6, dual-stack and IPv6-only. Each pod is a network namespace that runs the init container's command as the webhook
 * writes it, and Envoy; it is registered as the controller registers it.
 */

import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { runningPod } from '../../src/kubernetes/injection/testing/running-pod-fixture.ts'
import { eventually } from '../support/eventually.ts'
import { Programs } from '../support/programs.ts'
import { Machine, makeNetwork } from './machine.ts'
import { removeLeftBehind, removeNamespaces } from './namespaces.ts'

const NODE = { ipv4: '10.1.0.5', ipv6: 'fd00::5' }
const API = `http://[${NODE.ipv6}]:8500`
const SERVERS = { httpAddress: API, grpcAddress: `http://[${NODE.ipv6}]:8502` }
/** The capability lets Envoy's user reach the binary, wherever the checkout is. */
const AS_ENVOY = 'setpriv --reuid=5995 --inh-caps=+dac_override --ambient-caps=+dac_override'
const STARTED = { timeoutMs: 60_000 }
const CURL_REFUSED = 7
const programs = new Programs()
const namespaces = ['net']
let node: Machine

const get = (url: string) => `curl -sS --fail --max-time 5 '${url}'`
const until = (machine: Machine, command: string, wanted: RegExp) =>
  eventually(`${machine.name}$ ${command}`, async () => assert.match(await machine.run(command), wanted), STARTED)
const fails = (machine: Machine, command: string) =>
  eventually(`${command} fails`, async () => assert.notEqual((await machine.try(command)).status, 0), STARTED)
const put = (path: string, body: object) => node.run(`${get(API + path)} -X PUT -d '${JSON.stringify(body)}'`)

function machineAt(name: string, ips: readonly string[]): Promise<Machine> {
  namespaces.push(name)
  const addresses = ips.map((ip) => (ip.includes(':') ? `${ip}/64 nodad` : `${ip}/24`))
  return Machine.start(name, addresses, programs)
}

const aaaaUrl = (name: string) => `"http://[$(dig +short @${NODE.ipv6} -p 8600 ${name} AAAA)]/"`

/** Starts a pod whose application listens on port 8080 of all its addresses. */
async function startPod(name: string, ips: readonly string[], clusterIPs: readonly string[]) {
  const machine = await machineAt(name, ips)
  await machine.run(`ip -6 route add default via ${NODE.ipv6}`)
  const pod = runningPod({ name, podIPs: ips, clusterIPs, hostIP: NODE.ipv4, servers: SERVERS })
  for (const each of pod.registrations) await put('/v1/catalog/register', each)
  const [init = '', envoy = ''] = [pod.init, pod.envoy].map((command) =>
    command.replaceAll(/\$\((\w+)\)/g, '$$$1').replaceAll('/consul/connect-inject', '/var/work'),
  )
  await machine.run(`export POD_NAMESPACE=default POD_NAME=${name} POD_UID=${name} NODE_NAME=n1`)
  await machine.run(init)
  const repeated = await machine.run(init)
  await machine.start(`${AS_ENVOY} ${envoy.replace(/^envoy/, process.env.HANSE_ENVOY ?? 'envoy')}`)
  await machine.start(
    `${process.execPath} -e "http.createServer((_, r) => r.end('this is ${name}')).listen(8080, '::')"`,
  )
  await until(machine, get('http://[::1]:8080/'), /this is/)
  return { machine, repeated }
}

before(async () => {
  removeLeftBehind()
  makeNetwork()
  node = await machineAt('node', [NODE.ipv4, NODE.ipv6])
  await node.start(`hanse agent -dev -client ${NODE.ipv6} -hcl 'dns_config { ipv6_virtual_ips = true }'`)
  await until(node, get(`${API}/v1/agent/connect/ca/roots`), /BEGIN CERTIFICATE/)
})
after(async () => {
  await programs.stop()
  removeNamespaces(namespaces)
})

for (const { kind, suffix, ips } of [
  {
    kind: 'dual-stack',
    suffix: '1',
    ips: (host: string, net: number) => [`10.${net + 1}.0.${host}`, `fd0${net}::${host}`],
  },
  { kind: 'IPv6-only', suffix: '2', ips: (host: string, net: number) => [`fd0${net}::${host}`] },
]) {
  describe(`${kind} pods`, () => {
    const [webName, apiName] = [`web${suffix}`, `api${suffix}`]
    const apiPod = `[fd00::2${suffix}]`
    const callApi = get(`http://[fd09::2${suffix}]/`)
    const callVirtualIp = `curl -sS --fail --max-time 5 ${aaaaUrl(`${apiName}.virtual.consul`)}`
    const callImport = `curl -sS --fail --max-time 5 ${aaaaUrl(`${apiName}.default.svc.clusterset.local`)}`
    let web: Awaited<ReturnType<typeof startPod>>

    before(async () => {
      await startPod(apiName, ips(`2${suffix}`, 0), ips(`2${suffix}`, 9))
      web = await startPod(webName, ips(`1${suffix}`, 0), ips(`1${suffix}`, 9))
    })

    test('a pod calls another through the mesh at its IPv6 ClusterIP', async () => {
      await until(web.machine, callApi, /this is api/)
    })

    test('a pod calls another at the address in the AAAA record of its virtual IP', async () => {
      await until(web.machine, callVirtualIp, /this is api/)
    })

    test('a pod calls a ServiceImport at the address in its AAAA record', async () => {
      const named = { Namespace: 'default', Name: apiName }
      const record = { ID: apiName, ...named, Service: apiName, AppliesToVirtualIPs: true }
      await put('/v1/internal/kubernetes-services', { Put: [{ ...record, Ports: [{ Port: 80, Default: true }] }] })
      await put('/v1/internal/multi-cluster-services', {
        Settings: { Enabled: true },
        Put: [{ ...named, CreatedAt: 1, IPFamilies: ['IPv4'], Ports: [{ Protocol: 'TCP', Port: 80 }] }],
      })
      await until(web.machine, callImport, /this is api/)
    })

    test('the init container recognizes its rules when it runs again', () =>
      assert.match(web.repeated, /already initialized/))

    test('the kubelet and Prometheus reach Envoy at the primary IP', async () => {
      const [ip = ''] = ips(`2${suffix}`, 0)
      const host = ip.includes(':') ? `[${ip}]` : ip
      await until(node, get(`http://${host}:20600/ready`), /LIVE/)
      await until(node, `${get(`http://${host}:20200/metrics`)} | grep server_live`, /envoy_server_live/)
    })

    test('a Job reaches the lifecycle endpoints at 127.0.0.1', async () => {
      await until(web.machine, get('http://127.0.0.1:20600/graceful_startup'), /LIVE/)
    })

    test('a plaintext request to the IPv6 address of a pod reaches Envoy, which rejects it', async () => {
      const { status, output } = await node.try(get(`http://${apiPod}:8080/`))
      assert.ok(status !== 0 && status !== CURL_REFUSED, output)
      assert.doesNotMatch(output, /this is/)
    })

    test('a plaintext request reaches the application only while the mTLS mode is permissive', async () => {
      const plaintext = get(`http://${apiPod}:8080/`)
      await put('/v1/config', { Kind: 'mesh', AllowEnablingPermissiveMutualTLS: true })
      await put('/v1/config', { Kind: 'service-defaults', Name: apiName, MutualTLSMode: 'permissive' })
      await until(node, plaintext, /this is api/)
      assert.notEqual((await node.try(get(`http://${apiPod}:20000/`))).status, 0, 'the public port still requires mTLS')
      await put('/v1/config', { Kind: 'service-defaults', Name: apiName, MutualTLSMode: 'strict' })
      await fails(node, plaintext)
    })

    test('IPv6 addresses outside of the mesh are reachable unless MeshDestinationsOnly is set', async () => {
      const outside = get(`${API}/v1/status/leader`)
      await until(web.machine, outside, /:8300/)
      await put('/v1/config', { Kind: 'mesh', TransparentProxy: { MeshDestinationsOnly: true } })
      await fails(web.machine, outside)
      await until(web.machine, callApi, /this is api/)
      await put('/v1/config', { Kind: 'mesh' })
    })

    test('an intention denies calls over IPv6', async () => {
      await put('/v1/config', {
        Kind: 'service-intentions',
        Name: apiName,
        Sources: [{ Name: webName, Action: 'deny' }],
      })
      await fails(web.machine, callApi)
      await fails(web.machine, callVirtualIp)
      await fails(web.machine, callImport)
    })
  })
}

test('an IPv6-only terminating gateway reaches a host name that also has an A record', async () => {
  const gateway = await machineAt('egress', ['fd00::30'])
  const { machine: web } = await startPod('web3', ['fd00::13'], ['fd09::13'])
  await node.start(`${process.execPath} -e "http.createServer((_, r) => r.end('this is outside')).listen(8080, '::')"`)
  await gateway.write('/etc/hosts', `${NODE.ipv4} outside.test\n${NODE.ipv6} outside.test\n`)
  const Service = { Service: 'outside', Address: 'outside.test', Port: 8080 }
  await put('/v1/catalog/register', { Node: 'outside', Address: 'outside.test', Service })
  await put('/v1/config', { Kind: 'terminating-gateway', Name: 'egress', Services: [{ Name: 'outside' }] })
  await gateway.start(
    `hanse connect envoy -gateway=terminating -register -service egress -address '[fd00::30]:8443' -envoy-binary '${process.env.HANSE_ENVOY ?? 'envoy'}' -http-addr '${API}' -grpc-addr '${SERVERS.grpcAddress}'`,
  )
  await until(web, `curl -sS --fail --max-time 5 ${aaaaUrl('outside.virtual.consul')}`, /this is outside/)
})
