/**
 * The image that `helm upgrade` chooses, and `hanse k8s upgrade`, `values` and `chart`, with real Helm on a bare API server.
 */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { appendFileSync, cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { HANSE_VERSION } from '#base'
import { ClusterTools } from '#k8s-commands'
import { BareApiServers } from './bare-api-servers.ts'

const RELEASE_0_6_0 = '2a6b7676f'
const OURS = 'registry.example.com:5000/mesh/hanse'
const OTHER = 'other.example.com/hanse'
const DIGEST = `@sha256:${'0'.repeat(64)}`
const folder = mkdtempSync(join(tmpdir(), 'hanse-upgrade-'))
const servers = new BareApiServers()
const tools = new ClusterTools({ context: 'dc1', namespace: 'consul', signal: new AbortController().signal })

function hanse(line: string) {
  const { status, stdout, stderr } = spawnSync('bin/hanse', ['k8s', ...line.split(' ')], { encoding: 'utf8' })
  return { status, text: stdout + stderr }
}

const CHART = hanse('chart').text.trim()
const EARLIER = join(folder, 'charts/hanse')

/** Copies a chart as `npm run release -- --registry` would build it. */
function pushed(chart: string, repository: string, version: string): string {
  const copy = mkdtempSync(join(folder, 'chart-'))
  cpSync(chart, copy, { recursive: true })
  const file = join(copy, 'Chart.yaml')
  writeFileSync(file, readFileSync(file, 'utf8').replace(/^appVersion: .*/m, `appVersion: ${version}`))
  appendFileSync(file, `annotations: { hanse/image: "${repository}:${version}" }\n`)
  return copy
}

const helm = (...args: string[]) => tools.helm(['upgrade', '--install', '--create-namespace', 'consul', ...args])
const kubectl = (words: string) => tools.kubectl(words.split(' '))
const imagesIn = (text: string) => [...new Set(text.match(/[\w.:/]*hanse[:@][\w.:@]+/g))]
const running = async () => imagesIn(await kubectl('get statefulsets,deployments --output=jsonpath={..image}'))
const values = async () => JSON.parse(await tools.helm(['get', 'values', 'consul', '--output=json']))
const upgrade = (flags: string) => hanse(`upgrade -context dc1 ${flags}`)

function assertExits(expected: number, { status, text }: ReturnType<typeof hanse>, pattern: RegExp): void {
  assert.match(text, pattern)
  assert.equal(status, expected, text)
}

before(async () => {
  execFileSync('tar', ['-x', '-C', folder], { input: execFileSync('git', ['archive', RELEASE_0_6_0, 'charts/hanse']) })
  await servers.start('dc1', 'privileged')
})
after(async () => {
  await servers.stop()
  rmSync(folder, { recursive: true })
})

test('the chart accepts the printed values, which turn the four switches on', async () => {
  const input = hanse('values').text
  assert.doesNotMatch(input, /defaults/)
  assert.equal(hanse('values -defaults 0.6').text, input)
  const manifest = await tools.helm(['template', 'consul', CHART, '--values=-'], { input })
  assert.match(manifest.replaceAll('\\', ''), /"allowAuditMode": ?true/)
  for (const name of ['tls', 'acls', 'gossip', 'namespaces'])
    assert.ok(manifest.includes(`guard.hanse/${name}: "on"`), name)
  assertExits(1, hanse('values -defaults 9'), /"9"/)
})

test('upgrade installs nothing, and takes no values from a pipe', () => {
  assertExits(1, upgrade('-timeout 0s'), /there is no release "consul"/)
  assertExits(1, upgrade('-values -'), /not in a regular file/)
})

test('no copy of the chart moves a release of 0.6.0 to another registry', async () => {
  const consulValues = '--set=global.name=consul,global.defaults=0.6,global.image=hashicorp/consul:1.21.0'
  await helm(pushed(EARLIER, OURS, '0.6.0'), consulValues)
  const other = pushed(CHART, OTHER, HANSE_VERSION)
  await assert.rejects(helm(other, '--reuse-values'), /release runs ".*mesh\/hanse:0\.6\.0".*Set global\.image/)
  await helm(CHART, '--reuse-values')
  assert.deepEqual(await running(), [`${OURS}:${HANSE_VERSION}`])
  await kubectl('delete configmap consul-controller-config')
  await helm(other, '--reset-values', '--set=global.name=consul,global.defaults=0.6')
  assert.deepEqual(await running(), [`${OURS}:${HANSE_VERSION}`])
  assert.match(hanse('preflight -context dc1 -defaults 0.6').text, /^ok +upgrade: .*not restart/m)
  await tools.helm(['rollback', 'consul', '1'])
  assert.deepEqual(await running(), [`${OURS}:0.6.0`])
  assertExits(0, upgrade('-dry-run'), new RegExp(`The image is ${OURS}:${HANSE_VERSION}\nNothing was changed`))
})

test('a digest is never replaced by a guess', async () => {
  await helm(EARLIER, '--reuse-values', `--set=global.image=${OURS}${DIGEST}`)
  await assert.rejects(helm(CHART, '--reuse-values', '--set=global.image='), /cannot choose an image/)
  assertExits(1, upgrade('-timeout 0s'), /-set global\.image=/)
})

test("upgrade keeps the values, and moves a pinned image's tag", async () => {
  await helm(EARLIER, '--reuse-values', `--set=global.image=${OTHER}:0.6.0`)
  assertExits(1, upgrade('-set global.datacenter=dc9'), /PROBLEM .*cannot change global\.datacenter/)
  // No pod starts without nodes.
  assertExits(1, upgrade('-set terminatingGateways.enabled=true -timeout 1s'), /Timed out .* the rollout of/)
  const global = { name: 'consul', defaults: '0.6', image: `${OTHER}:${HANSE_VERSION}` }
  assert.deepEqual(await values(), { global, terminatingGateways: { enabled: true } })
  assert.deepEqual(await running(), [global.image])
})

test('upgrade resumes after Helm was killed, and ends when the pods are ready', async () => {
  const secrets = JSON.parse(await kubectl('get secrets --selector=owner=helm,status=deployed --output=json'))
  const [{ metadata, data, type }] = secrets.items
  const gzip = (flag: string, input: Buffer | string) => execFileSync('gzip', [flag], { input, maxBuffer: 2 ** 26 })
  const record = JSON.parse(String(gzip('-d', Buffer.from(atob(data.release), 'base64'))))
  record.version++
  record.info.status = 'pending-upgrade'
  record.config.global.logLevel = 'debug'
  const labels = { ...metadata.labels, status: record.info.status, version: String(record.version) }
  const pending = {
    ...{ apiVersion: 'v1', kind: 'Secret', type },
    metadata: { name: `sh.helm.release.v1.consul.v${record.version}`, labels },
    stringData: { release: gzip('-c', JSON.stringify(record)).toString('base64') },
  }
  await tools.kubectl(['create', '--filename=-'], { input: JSON.stringify(pending) })
  // Like the revision of a plain `helm upgrade`, this one has inherited the label of its predecessor.
  assert.match(labels['hanse/lock-expiry'], new RegExp(`^${record.version - 1}-\\d+$`))
  assertExits(1, upgrade('-timeout 0s'), /is locked by another program[\s\S]*delete secret sh\.helm/)
  await kubectl(`label secret ${pending.metadata.name} --overwrite hanse/lock-expiry=${record.version}-1`)
  assertExits(0, upgrade('-timeout 0s'), /Deleted revision .* pending-upgrade[\s\S]*Applied release/)
  const { logLevel, defaults } = (await values()).global
  assert.deepEqual([logLevel, defaults], ['debug', '0.6'])

  for (const { kind, metadata, spec } of JSON.parse(await kubectl('get statefulsets,deployments -o json')).items) {
    const counts = ['replicas', 'updatedReplicas', 'readyReplicas', 'availableReplicas']
    const status = { observedGeneration: 99, ...Object.fromEntries(counts.map((name) => [name, spec.replicas])) }
    await kubectl(`patch ${kind}/${metadata.name} --subresource=status --type=merge -p ${JSON.stringify({ status })}`)
  }
  assertExits(0, upgrade('-timeout 30s'), /StatefulSet "consul-server" is rolled out\nUpgraded/)
})

test('a value that is set to null returns to its default', async () => {
  assertExits(0, upgrade('-set terminatingGateways.enabled=null -timeout 0s'), /Applied release/)
  assert.doesNotMatch(await kubectl('get deployments --output=name'), /terminating/)
})

test('upgrade refuses to turn a switch off by omission', async () => {
  assertExits(1, upgrade('-set global.defaults=null -timeout 0s'), /^PROBLEM +upgrade: /m)
  assert.equal((await values()).global.defaults, '0.6')
})

test('upgrade says which gateways get new pods, and which pods are still draining', async () => {
  const gateways = 'meshGateway.enabled=true,ingressGateways.enabled=true'
  const release = `global.name=consul,global.defaults=0.6,global.image=${OTHER}:${HANSE_VERSION}`
  await helm(CHART, '--reuse-values', `--set=${release},${gateways}`)
  const mesh = async () => JSON.parse(await kubectl('get deployment consul-mesh-gateway --output=json')).spec.template
  const template = await mesh()
  assertExits(
    0,
    upgrade('-dry-run -set meshGateway.resources.requests.cpu=61m'),
    /^ok +gateways: .*ingress-gateway" keeps its pods\nWARNING +gateways: .*mesh-gateway" gets new pods: .*between clusters/m,
  )

  // No kubelet ends a pod that has a node.
  const metadata = { ...template.metadata, name: 'old-gateway' }
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata, spec: { ...template.spec, nodeName: 'a' } }
  await tools.kubectl(['create', '--filename=-'], { input: JSON.stringify(pod) })
  await kubectl('delete pod old-gateway --wait=false')
  assertExits(
    0,
    upgrade(`-set global.image=${OTHER}:next -timeout 0s`),
    /mesh-gateway" keeps its pods\nWARNING +gateways: .*ingress-gateway" gets new pods[\s\S]*old-gateway is still draining/,
  )
  assert.deepEqual(await mesh(), template)
})

/** Installs the previous chart without any protection, and without the cluster-wide objects that "consul" owns. */
async function installUnprotected(namespace: string, chart: string) {
  const here = new ClusterTools({ context: 'dc1', namespace, signal: tools.signal })
  const set = `--set=global.name=${namespace},controller.enabled=false,connectInject.enabled=false`
  await here.helm(['install', '--create-namespace', 'consul', chart, set])
  return here
}

test('an unprotected release of 0.6.0 is warned of what can deny calls, and stays unprotected', async () => {
  const north = await installUnprotected('north', EARLIER)
  assertExits(0, hanse('preflight -context dc1 -namespace north'), /^WARNING +changes: \[can deny calls\]/m)
  assertExits(0, upgrade('-namespace north -timeout 0s'), /can deny calls[\s\S]*Applying the chart/)
  assert.doesNotMatch(
    await north.helm(['get', 'manifest', 'consul']),
    /guard\.hanse\/(?:tls|acls|gossip|namespaces): "on"/,
  )
  assert.doesNotMatch(upgrade('-namespace north -dry-run').text, /can deny calls/)
})

test('a release before 0.6.0 cannot upgrade until its servers are deleted', async () => {
  const south = await installUnprotected('south', pushed(EARLIER, OURS, '0.5.0'))
  const remedies = /cannot upgrade from Hanse 0\.5\.0.*\n.*to 0\.6\.0 first.*delete statefulset south-server/
  assertExits(1, upgrade('-namespace south -timeout 0s'), remedies)
  await south.kubectl(['delete', 'statefulset', 'south-server'])
  assertExits(0, upgrade('-namespace south -timeout 0s'), /Applied release/)
})

test("upgrade and install leave a release of Consul's chart alone", async () => {
  const chart = mkdtempSync(join(folder, 'chart-'))
  writeFileSync(join(chart, 'Chart.yaml'), '{ apiVersion: v2, name: consul, version: 1.9.0, appVersion: 1.22.0 }')
  const west = new ClusterTools({ context: 'dc1', namespace: 'west', signal: tools.signal })
  await west.helm(['install', '--create-namespace', 'consul', chart])
  for (const command of ['upgrade', 'install'])
    assertExits(1, hanse(`${command} -context dc1 -namespace west`), /with the chart "consul-1\.9\.0"/)
})

test('upgrade and install refuse to downgrade', async () => {
  await helm(pushed(CHART, OTHER, '0.10.0'), '--reuse-values')
  assertExits(1, upgrade('-timeout 0s'), /has Hanse 0\.10\.0, and this command would downgrade/)
  assertExits(1, hanse('install -context dc1'), /has Hanse 0\.10\.0, and this command would downgrade/)
})

test('a release with external servers keeps its registry, and a bare image stays bare', async () => {
  const east = new ClusterTools({ context: 'dc1', namespace: 'east', signal: tools.signal })
  const external =
    'externalServers.enabled=true,externalServers.hosts={servers.example.com},externalServers.clusterName=east'
  const set = `--set=${external},server.enabled=false,controller.enabled=false,connectInject.enabled=false,global.defaults=0.6`
  const apply = (...args: string[]) => east.helm(['upgrade', '--install', '--create-namespace', 'east', set, ...args])
  const next = async (chart: string) => imagesIn(await apply(chart, '--dry-run=server'))
  await apply(pushed(EARLIER, OURS, '0.6.0'))
  assert.deepEqual(await next(CHART), [`${OURS}:${HANSE_VERSION}`])
  await apply(EARLIER)
  assert.deepEqual(await next(CHART), [`hanse:${HANSE_VERSION}`])
})
