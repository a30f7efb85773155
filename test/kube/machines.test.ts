/**
 * Runs the commands of docs/guides/join-machines-to-kubernetes.md. Each server needs its own node, so the test uses three
 * servers in a cluster with three workers, and otherwise one.
 */

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { SHORTHAND } from '#base'
import { Page } from '../support/pages.ts'
import { configure } from './applications.ts'
import { Clusters } from './clusters.ts'
import { CALL } from './hello.ts'
import { Installation } from './installation.ts'
import { Machine } from './machine.ts'

const page = new Page('docs/guides/join-machines-to-kubernetes.md')
const call = page.example('call-pod').command
const SLOW = { timeout: 900_000 }
const RESOLVE = `node -e "const r = new dns.promises.Resolver(); r.setServers(['127.0.0.1:8600']); r.resolve4('hello_server.service.consul').then((a) => console.log(a.join()))"`

let clusters: Clusters
let dc1: Installation
let machine: Machine
let replicas: number

const podAddress = () =>
  clusters.sh("kubectl get pods --namespace hello --selector app=server --output jsonpath='{..status.podIP}'")
const udpHostPorts = () =>
  clusters.sh(dc1.kubectl(`get pod consul-server-0 --output jsonpath='{..ports[?(@.protocol=="UDP")].hostPort}'`))
const untilMachineCalls = (isAnswered = true) =>
  clusters.until(
    'the machine calls the pod',
    machine.on(`timeout 5 ${call} || true`),
    (text) => text.startsWith('hello from server-') === isAnswered,
  )
const untilAgentSeesServers = (port: number) =>
  clusters.until(
    'the agent sees the servers',
    machine.on('CONSUL_HTTP_TOKEN_FILE=billing.token hanse members'),
    (text) => text.match(new RegExp(`172\\.30\\.0\\.\\d+:${port} +alive +server`, 'g'))?.length === replicas,
  )

before(async () => {
  clusters = new Clusters()
  dc1 = new Installation(clusters, 'dc1')
  clusters.sh('kubectl config use-context dc1')
  replicas = clusters.sh('kubectl get nodes --output name').trim().split('\n').length > 3 ? 3 : 1
  dc1.apply({
    global: { name: 'consul', defaults: SHORTHAND },
    server: { replicas },
    controller: { replicas: 1 },
  })
  await clusters.until('the datacenter is healthy', 'hanse k8s status')
  clusters.sh('hanse k8s dns')
  for (const name of ['hello-server', 'hello-client']) clusters.sh(`hanse example ${name} | kubectl apply --filename -`)
  await clusters.until('the client calls the server', CALL)
  machine = new Machine(clusters, ['dc1'])
}, SLOW)
after(async () => {
  await machine?.end()
  clusters?.end()
})

test('an agent on a machine joins with ACLs, TLS and auto_encrypt', SLOW, async () => {
  clusters.write('machines.yaml', page.text('machines.yaml'))
  clusters.sh(`set -e\n${page.text('expose')}`)
  assert.equal(udpHostPorts(), '8301 8302')
  clusters.sh(`set -e\n${page.text('collect')}`)
  clusters.write('agent.json', page.text('agent.json'))
  await machine.start('agent', page.command('agent')).says(/serving/, { timeoutMs: 120_000 })
  await untilAgentSeesServers(8301)
  await clusters.until(
    "the agent resolves the pod's service",
    machine.on(RESOLVE),
    (text) => text.trim() === podAddress(),
  )
})

test('the machine and the pod call each other through their sidecars', SLOW, async () => {
  clusters.write('billing.hcl', page.text('billing.hcl'))
  machine.start('billing', `node -e "http.createServer((_, r) => r.end('billing on vm1')).listen(9090, '127.0.0.1')"`)
  const [register = '', envoy = ''] = page.commands('sidecar')
  clusters.sh(machine.on(register))
  machine.start('envoy', envoy)
  clusters.write('intentions.yaml', page.text('intentions.yaml'))
  await page.run('allow', clusters)
  await page.until('call-pod', clusters, { change: (command) => machine.on(`timeout 5 ${command}`) })
  await page.until('call-machine', clusters)
})

test(
  'after all servers get new pod IPs and another gossip port, a new pod and a deny reach the machine',
  SLOW,
  async () => {
    const address = podAddress()
    const upgrade =
      'helm upgrade consul "$(hanse k8s chart)" -n consul --reset-then-reuse-values --set server.ports.serflan.port=9301'
    assert.throws(() => clusters.sh(upgrade), /cannot change the servers' host ports in place/)
    clusters.sh(`set -e; ${dc1.kubectl('delete statefulset consul-server --cascade=orphan')}; ${upgrade}
    ${dc1.kubectl('rollout status statefulset/consul-server')}`)
    assert.equal(udpHostPorts(), '9301 8302')
    await untilAgentSeesServers(9301)
    clusters.sh(
      'kubectl delete pods -n hello --selector app=server && kubectl rollout status -n hello deployment/server',
    )
    assert.notEqual(podAddress(), address)
    await untilMachineCalls()
    const sources = [{ name: 'billing', namespace: 'default', action: 'deny' }]
    await configure(
      clusters,
      'ServiceIntentions',
      'server',
      { destination: { name: 'server' }, sources },
      { namespace: 'hello' },
    )
    await untilMachineCalls(false)
    await page.run('undo', clusters)
    await clusters.until('the client calls the server', CALL)
    await clusters.until('the datacenter is healthy', 'hanse k8s status')
  },
)
