/**
 * Runs the Kubernetes commands of docs/operations/disaster-recovery.md: the primary's cluster is deleted and rebuilt from
 * its backup alone, and an invited secondary is rebuilt with three servers.
 */

import assert from 'node:assert/strict'
import { createReadStream, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { after, before, test } from 'node:test'
import { decryptBackup } from '#backup'
import { readReleaseBackup } from '#kubernetes'
import { eventually } from '../support/eventually.ts'
import { Page } from '../support/pages.ts'
import { configure, deploy } from './applications.ts'
import { Clusters } from './clusters.ts'
import { Installation } from './installation.ts'
import { allowWeb, changedKeys, untilHealthy, untilSynced } from './trust.ts'

const page = new Page('docs/operations/disaster-recovery.md')
const APPLICATIONS = { dc1: 'web', dc2: 'api' }
/** Creating a cluster takes minutes on a busy machine. */
const SLOW = { timeout: 900_000 }
const GOSSIP_SECRET = 'consul-gossip-encryption-key'

let clusters: Clusters
let dc1: Installation
let dc2: Installation

const restore = () => clusters.sh(page.example('restore').command)
const setCallsToWeb = (action: string) =>
  configure(clusters, 'ServiceIntentions', 'web', { destination: { name: 'web' }, sources: [{ name: 'api', action }] })
const gatewayAddress = () =>
  clusters.sh(dc1.kubectl(`get service consul-mesh-gateway --output jsonpath='{.status.loadBalancer.ingress[0].ip}'`))

async function untilCall(from: 'dc1' | 'dc2', isAnswered = true): Promise<void> {
  const to = from === 'dc1' ? 'dc2' : 'dc1'
  const get = `fetch('http://${APPLICATIONS[to]}.virtual.${to}.consul', { signal: AbortSignal.timeout(5000) })`
  const exec = `kubectl --context ${from} exec deployment/${APPLICATIONS[from]} --container main --`
  await clusters.until(
    `a call from ${from} is ${isAnswered ? 'answered' : 'refused'}`,
    `${exec} node -e "${get}.then((r) => r.text(), String).then(console.log)"`,
    (text) => (text === `${APPLICATIONS[to]} in ${to}\n`) === isAnswered,
  )
}

/** Downloads backups until one has the rotated gossip key. The schedule alone would take an hour. */
async function download(each: Installation): Promise<void> {
  const keys = readFileSync(join(clusters.folder, 'backup.key'), 'utf8')
  const current = btoa(each.secrets().get(`${GOSSIP_SECRET}/key`) ?? '')
  const isCurrent = async () => {
    clusters.sh(`hanse k8s backup -context ${each.context} ${each.context}.snap.age`)
    const file = createReadStream(join(clusters.folder, `${each.context}.snap.age`))
    const { secrets } = await readReleaseBackup(await buffer(decryptBackup(file, keys)), keys)
    return secrets.some(({ metadata, data }) => metadata.name === GOSSIP_SECRET && data?.key === current)
  }
  await eventually('a backup has the current Secrets', isCurrent, { timeoutMs: 240_000, pollMs: 5_000 })
}

before(async () => {
  clusters = new Clusters()
  dc1 = new Installation(clusters, 'dc1')
  dc2 = new Installation(clusters, 'dc2')
  const recipients = clusters.sh('hanse snapshot keygen backup.key').match(/age1\w+/)
  const one = { replicas: 1 }
  clusters.write('small.json', { server: { ...one, backup: { recipients } }, meshGateway: one, controller: one })
  clusters.write('extra.json', { server: { extraVolumes: [{ type: 'configMap', name: 'extra', load: true }] } })
  clusters.sh(dc1.kubectl('create namespace consul'))
  clusters.sh(dc1.kubectl('create configmap extra --from-literal extra.json={}'))
  const values = '-primary-values small.json -primary-values extra.json -secondary-values small.json'
  clusters.sh(`hanse k8s federate -primary-context dc1 -secondary-context dc2 -verify=false ${values}`)
  for (const [context, name] of Object.entries(APPLICATIONS)) deploy(clusters, context, name)
  // Without a grant, only the servers of dc2 store this one.
  allowWeb(clusters, 'dc2', 'api')
  await setCallsToWeb('allow')
  await untilCall('dc1')
  await untilCall('dc2')
  clusters.sh(`${dc1.consulAsManager('federation prepare-promotion')} > promotion.key`)
  clusters.sh(dc1.consulAsManager('federation rotate all'))
  await untilHealthy(clusters, dc1, dc2)
  await download(dc1)
}, SLOW)
after(() => clusters?.end())

test('a restore refuses a cluster that has the release', () => {
  assert.throws(restore, /Nothing was restored:\s+release "consul" is already installed/)
})

test('a promotion key reaches the secondary, which refuses while the primary runs', async () => {
  const promote =
    'hanse federation promote -context dc2 -primary-lost -key-file promotion.key -new-token-file new.token dc2'
  await clusters.until('dc2 knows the key', `! ${promote} 2>&1`, (text) => text.includes('is not lost'))
})

test("the primary's cluster is deleted, and rebuilt at another address from its backup alone", SLOW, async () => {
  const [secrets, address] = [dc1.secrets(), gatewayAddress()]
  await download(dc1)
  clusters.recreate('dc1')
  clusters.sh(`kubectl --context dc1 create namespace other
    kubectl --context dc1 --namespace other create service loadbalancer other --tcp 443`)
  await page.run('restore', clusters)
  assert.notEqual(gatewayAddress(), address)
  const changed = changedKeys(secrets, dc1.secrets())
  assert.deepEqual(
    changed.filter((key) => !/auth-method|webhook|release/.test(key)),
    [],
  )
  deploy(clusters, 'dc1', 'web')
  await untilCall('dc1')
  await untilCall('dc2')
  await untilHealthy(clusters, dc1, dc2)
  assert.match(restore(), /already installed/)
})

test('a returning resource adopts its intentions, and a new deny applies', async () => {
  await setCallsToWeb('deny')
  await untilCall('dc2', false)
  await page.run('status', clusters)
  await page.run('finish', clusters)
  assert.doesNotMatch(clusters.sh('hanse k8s status -context dc1'), /restore: /)
  await setCallsToWeb('allow')
  await untilCall('dc2')
})

test('an invited secondary is prepared for another tool to install, with three servers', SLOW, async () => {
  await download(dc2)
  const values = JSON.parse(clusters.sh('helm get values consul --kube-context dc2 --namespace consul --output json'))
  values.server.replicas = 3
  clusters.write('values.yaml', values)
  clusters.recreate('dc2')
  const prepare = new Page('docs/reference/recovery.md').command('prepare')
  assert.match(clusters.sh(prepare.replaceAll('dc1', 'dc2')), /^Prepared "dc2"/m)
  dc2.apply(values)
  await untilHealthy(clusters, dc2)
  clusters.sh('hanse k8s dns -context dc2')
  deploy(clusters, 'dc2', 'api')
  await untilCall('dc1')
  await untilCall('dc2')
  allowWeb(clusters, 'dc2', 'api')
  await untilSynced(clusters, 'dc2', 'api', /^True/)
  const denied = { destination: { name: 'api' }, sources: [{ name: 'web', action: 'deny' }] }
  await untilHealthy(clusters, dc1)
  await configure(clusters, 'ServiceIntentions', 'api', denied)
  await untilCall('dc1', false)
})
