/**
 * A real Vault stores its data and registers itself through the agent at its host IP, while the agents are replaced.
 * It needs the harness, which builds Vault's image.
 */
import assert from 'node:assert/strict'
import { randomUUID, X509Certificate } from 'node:crypto'
import { dirname, join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import { parse } from 'yaml'
import { SHORTHAND } from '#base'
import { TOKEN_RULES } from '../ecosystem/token-rules.ts'
import { seconds } from '../support/eventually.ts'
import { Page } from '../support/pages.ts'
import { Clusters } from './clusters.ts'
import { testImage } from './images.ts'
import { Installation, merged, primaryValues } from './installation.ts'
import { untilHealthy } from './trust.ts'

const page = new Page('docs/reference/node-agents.md')
const IMAGE = testImage('hanse-test-vault', join(import.meta.dirname, 'vault'), dirname(process.env.HANSE_VAULT ?? ''))
const VALUES = merged(parse(page.text('values.yaml')), {
  global: { name: 'consul', defaults: SHORTHAND, networkPolicy: { enabled: true } },
  server: { replicas: 1 },
  controller: { replicas: 1 },
})
/** A rotation needs a federation. */
const FEDERATED = primaryValues(VALUES)
const SLOW = { timeout: 600_000 }

let clusters: Clusters
let dc1: Installation
let management = ''
let root = ''

const inVault = (command: string) =>
  `kubectl --context dc1 --namespace vault exec vault -- env VAULT_TOKEN=${root} vault ${command}`
/** Builds a command that calls the HTTP API of the server. */
const request = (path: string, body?: object) => {
  const script = `fetch('https://localhost:8501/v1/${path}', { headers: { 'X-Consul-Token': '${management}' },
    ...${JSON.stringify(body ? { method: 'PUT', body: JSON.stringify(body) } : {})} })
    .then(async (response) => { console.log(await response.text()); process.exitCode = response.ok ? 0 : 1 })`
  const node = 'env NODE_EXTRA_CA_CERTS=/consul/tls/ca/tls.crt node'
  return `${dc1.kubectl(`exec --stdin consul-server-0 -- ${node}`)} <<'END'\n${script}\nEND`
}
const api = (path: string, body?: object) => JSON.parse(clusters.sh(request(path, body)))
const agentPod = () => JSON.parse(clusters.sh(dc1.kubectl('get pods --selector component=client -o json'))).items[0]
const agentTokens = (): readonly { AccessorID: string; Description: string; NodeIdentities?: unknown }[] =>
  api('acl/tokens').filter(({ Description }: { Description: string }) => Description.includes('consul-client'))
const vaultInstances = () => api('catalog/service/vault')
const isActive = () =>
  clusters.until('Vault is registered as active', request('health/service/vault?passing&tag=active'), (text) =>
    text.includes('vault-sealed-check'),
  )

before(() => {
  clusters = new Clusters()
  dc1 = new Installation(clusters, 'dc1')
  clusters.sh(IMAGE.load)
  dc1.apply(merged(VALUES, { client: { dataDirectoryHostPath: null } }))
  clusters.sh(dc1.kubectl('rollout status daemonset/consul-client --timeout 400s'))
  management = dc1.secrets().get('consul-bootstrap-acl-token/token') ?? ''
}, SLOW)
after(() => clusters?.end())

/** Replaces the agents, and checks that the node, its sessions and Vault's data outlast that. */
async function rollOut(context: TestContext, start: () => void): Promise<void> {
  const [old, value] = [agentPod(), randomUUID()]
  const { nodeName: Node } = old.spec
  await clusters.until('Vault writes', inVault(`write secret/kept value=${value}`))
  const lock = () => api('kv/vault/core/lock')[0].Session
  const [held, { ID: session }] = [lock(), api('session/create', { Node })]
  const startedMs = performance.now()
  start()
  clusters.sh(dc1.kubectl('rollout status daemonset/consul-client --timeout 240s'))
  context.diagnostic(`the rollout took ${seconds(performance.now() - startedMs)}`)
  const { metadata, status } = agentPod()
  assert.notEqual(status.podIP, old.status.podIP)
  await clusters.until('the node has moved', request(`catalog/node/${Node}`), (text) => text.includes(status.podIP))
  assert.equal(api(`session/info/${session}`).length, 1, 'the node was never critical')
  await isActive()
  context.diagnostic(`Vault was registered and active after ${seconds(performance.now() - startedMs)}`)
  await clusters.until('Vault reads', inVault('read -field=value secret/kept'), (text) => text.trim() === value)
  clusters.sh(inVault('write secret/more value=1'))
  // Vault gives up its lock after ten seconds without an agent, which a busy machine can exceed.
  context.diagnostic(lock() === held ? 'Vault kept its lock' : 'Vault acquired its lock again')
  assert.deepEqual(
    agentTokens().map(({ Description }) => Description.includes(metadata.uid)),
    [true],
  )
}

test("the agent has its node's name and identity, and no other secret than the gossip key", () => {
  const { metadata, spec, status } = agentPod()
  assert.partialDeepStrictEqual(api(`catalog/node/${spec.nodeName}`).Node.Meta, {
    'pod-name': metadata.name,
    'host-ip': status.hostIP,
  })
  const [token, ...others] = agentTokens()
  assert.deepEqual([token?.NodeIdentities, others], [[{ NodeName: spec.nodeName, Datacenter: 'dc1' }], []])
  assert.doesNotMatch(JSON.stringify(token), /Policies|Roles/)
  assert.deepEqual(JSON.stringify(spec).match(/(?<="secretName":")[^"]+/g), [
    'consul-ca-cert',
    'consul-gossip-encryption-key',
  ])
  assert.match(clusters.sh(dc1.kubectl('exec daemonset/consul-client -- consul members')), /consul-server-0 .* alive/)
})

test('Vault stores its data and registers itself through the agent at its host IP', SLOW, async () => {
  api('acl/policy', { Name: 'vault', Rules: TOKEN_RULES.vault.join('\n') })
  const { SecretID: token } = api('acl/token', { Policies: [{ Name: 'vault' }] })
  const field = (name: string, fieldPath: string) => ({ name, valueFrom: { fieldRef: { fieldPath } } })
  const config = {
    storage: { consul: { address: '$(HOST_IP):8501', scheme: 'https', tls_ca_file: '/ca/ca.pem', token } },
    listener: { tcp: { address: '0.0.0.0:8200', tls_disable: true } },
    api_addr: 'http://$(POD_IP):8200',
    disable_mlock: true,
    disable_cache: true,
  }
  const container = {
    name: 'vault',
    image: IMAGE.tag,
    command: ['sh', '-c', 'echo "$CONFIG" > /tmp/vault.json; exec vault server -config /tmp/vault.json'],
    env: [
      ...[field('HOST_IP', 'status.hostIP'), field('POD_IP', 'status.podIP')],
      { name: 'CONFIG', value: JSON.stringify(config) },
      { name: 'VAULT_ADDR', value: 'http://127.0.0.1:8200' },
    ],
    volumeMounts: [{ name: 'ca', mountPath: '/ca' }],
  }
  const volumes = [{ name: 'ca', configMap: { name: 'mesh-ca' } }]
  const spec = { restartPolicy: 'Never', containers: [container], volumes }
  clusters.write('vault.json', { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'vault', namespace: 'vault' }, spec })
  clusters.sh(`set -e; kubectl --context dc1 create namespace vault\n${page.text('mesh-ca')}`)
  await clusters.until('the pod is created', 'kubectl --context dc1 apply --filename vault.json')
  const init = inVault('operator init -key-shares=1 -key-threshold=1 -format=json')
  const { unseal_keys_b64: keys, root_token } = JSON.parse(await clusters.until('Vault is initialized', init))
  root = root_token
  clusters.sh(inVault(`operator unseal ${keys[0]}`))
  await isActive()
  await clusters.until('Vault mounts an engine', inVault('secrets enable -path=secret kv'))
  assert.equal(vaultInstances()[0].Node, agentPod().spec.nodeName)
  assert.ok(api('kv/vault/?keys').includes('vault/core/keyring'))
})

test('Vault survives a rollout of agents without a data directory, and registers again', SLOW, (context) =>
  rollOut(context, () => dc1.apply(VALUES)),
)

test('with a data directory on the node, a rollout keeps the registration', SLOW, async (context) => {
  const [{ CreateIndex }] = vaultInstances()
  await rollOut(context, () => clusters.sh(dc1.kubectl('rollout restart daemonset/consul-client')))
  assert.equal(vaultInstances()[0].CreateIndex, CreateIndex)
})

test('a new agent starts with the gossip key of a rotation', SLOW, async (context) => {
  const key = () => dc1.secrets().get('consul-gossip-encryption-key/key')
  const [old, next] = [key(), clusters.sh('hanse keygen').trim()]
  for (const step of [`-install ${next}`, `-use ${next}`, `-remove ${old}`])
    clusters.sh(dc1.consulAsManager(`keyring ${step}`))
  await clusters.until('the Secret has the new key', 'true', () => key() === next)
  await rollOut(context, () => clusters.sh(dc1.kubectl('rollout restart daemonset/consul-client')))
  const usage = dc1.kubectl('exec daemonset/consul-client -- grep -E "VmRSS|VmHWM|RssAnon" /proc/1/status')
  context.diagnostic(clusters.sh(usage).replaceAll(/\s+/g, ' '))
})

test('an agent logs in again when its token is deleted', SLOW, async () => {
  const [{ AccessorID } = assert.fail('no token')] = agentTokens()
  clusters.sh(dc1.consulAsManager(`acl token delete -accessor-id ${AccessorID}`))
  const logs = dc1.kubectl('logs daemonset/consul-client')
  await clusters.until('the agent uses a new token', logs, (text) => /logged in again.*reloaded.*acl/s.test(text))
  assert.equal(agentTokens().length, 1)
  assert.equal(agentPod().status.containerStatuses[0].restartCount, 0)
})

test('a running agent follows a rotation of the local CA, and so does the next one', SLOW, async () => {
  dc1.apply(FEDERATED)
  for (const workload of ['statefulset/consul-server', 'daemonset/consul-client'])
    clusters.sh(dc1.kubectl(`rollout status ${workload} --timeout 240s`))
  await untilHealthy(clusters, dc1)
  await clusters.until('the rotation is possible', dc1.consulAsManager('federation rotate local-ca -dry-run'))
  const { uid } = agentPod().metadata
  assert.match(clusters.sh(dc1.consulAsManager('federation rotate local-ca')), /The rotation is complete/)
  assert.equal(agentPod().metadata.uid, uid)
  const { subject } = new X509Certificate(dc1.secrets().get('consul-ca-cert/tls.crt') ?? '')
  const tag = `"lca":"${subject.replace('CN=Hanse Agent CA ', '')}"`
  const untilFollowed = async () => {
    await clusters.until('the agent has only the new CA', request('agent/members'), (text) => text.includes(tag))
    await clusters.until(
      'it reaches the server',
      dc1.kubectl('exec daemonset/consul-client -- consul catalog datacenters'),
    )
  }
  await untilFollowed()
  clusters.sh(dc1.kubectl('rollout restart daemonset/consul-client'))
  clusters.sh(dc1.kubectl('rollout status daemonset/consul-client --timeout 240s'))
  await untilFollowed()
})

test('the status and the uninstallation cover the agents', SLOW, async () => {
  const status = 'hanse k8s status -context dc1 -namespace consul || true'
  await clusters.until('the agent is listed', status, (text) => /pod consul-client-\w+: ready/.test(text))
  clusters.sh(dc1.kubectl('delete daemonset consul-client'))
  assert.throws(() => clusters.sh('hanse k8s check -context dc1 -namespace consul'), /DaemonSet.*consul-client/)
  dc1.apply(FEDERATED)
  clusters.sh('hanse k8s uninstall -context dc1 -namespace consul -delete-data')
  assert.equal(clusters.sh(dc1.kubectl('get daemonsets,pods --selector component=client --output name')), '')
  const { nodeName } = JSON.parse(clusters.sh('kubectl --context dc1 -n vault get pod vault --output json')).spec
  clusters.onNode(nodeName, 'rm -r /var/lib/hanse')
})
