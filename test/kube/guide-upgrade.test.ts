/**
 * Installs the values of Consul's guide with the previous release, and then upgrades and rolls back both clusters
 * while pods call within and across them. No new connection may fail, and the values need no edit.
 */
import assert from 'node:assert/strict'
import { after, before, type TestContext, test } from 'node:test'
import { HANSE_VERSION } from '#base'
import { configure, deploy, endsOfCallsDuring } from './applications.ts'
import { Clusters, RELEASE_IMAGE } from './clusters.ts'
import { callOf, deployAcrossClusters, fileOf, REMOTE_API, readGuide } from './guide.ts'
import { federated, Installation } from './installation.ts'
import { loadPreviousImage, previousProgram, previousVersion, rollBack, untilRunning } from './previous-release.ts'

const SLOW = { timeout: 1_200_000 }

let clusters: Clusters
let dc1: Installation
let dc2: Installation

before(() => {
  clusters = new Clusters()
  dc1 = new Installation(clusters, 'dc1')
  dc2 = new Installation(clusters, 'dc2')
})
after(() => clusters?.end())

/** The Secrets that exist only with TLS, ACLs and gossip encryption. */
const keys = () => [...dc1.secrets()].filter(([name]) => /^consul-(ca-|gossip-|bootstrap-)/.test(name))

function restartApi(): void {
  for (const context of clusters.names) {
    clusters.sh(`kubectl --context ${context} rollout restart deployment/api`)
    clusters.sh(`kubectl --context ${context} rollout status deployment/api --timeout 240s`)
  }
}

async function assertNoCallFails(t: TestContext, work: () => Promise<void>): Promise<void> {
  const earlier = keys()
  let remote: Readonly<Record<string, number>> = {}
  const local = await endsOfCallsDuring(clusters, 'neighbor', 'http://api', async () => {
    remote = await endsOfCallsDuring(clusters, 'web', REMOTE_API, work)
  })
  const ends = JSON.stringify({ local, remote })
  t.diagnostic(ends)
  assert.deepEqual([Object.keys(local), Object.keys(remote)], [['api in dc1'], ['api in dc2']], ends)
  assert.ok(earlier.length > 0 && JSON.stringify(keys()) === JSON.stringify(earlier), 'a key has changed')
}

test('the previous release federates with the values of the guide', SLOW, async (t) => {
  loadPreviousImage(clusters)
  const guide = readGuide('test/kube/consul-guide.md')
  const install = ({ context, apiUrl }: Installation) => {
    const values = fileOf(guide, new RegExp(`^ {2}datacenter: ${context}$`, 'm'))
    clusters.write(`${context}.yaml`, values.replace('<kubernetes-api-url-of-secondary>', apiUrl))
    clusters.sh(`helm install consul "$('${previousProgram()}' k8s chart)" --kube-context ${context} \\
      --create-namespace --namespace consul --values ${context}.yaml`)
  }
  install(dc1)
  await dc1.giveSecretTo(dc2)
  install(dc2)
  await federated(clusters, [dc1, dc2], t, 'installation')
  await configure(clusters, 'ProxyDefaults', 'global', { meshGateway: { mode: 'local' } }, { namespace: 'consul' })
  await untilRunning(clusters, previousProgram(), previousVersion())
  deploy(clusters, 'dc1', 'api')
  deploy(clusters, 'dc1', 'neighbor')
  await deployAcrossClusters(clusters, ['web', 'neighbor'])
  await clusters.until('neighbor calls api', callOf('neighbor', 'http://api'), (text) => text === 'api in dc1\n')
})

test('the upgrade warns of the changes that can deny calls, and fails no new connection', SLOW, async (t) => {
  await assertNoCallFails(t, async () => {
    // The chart does not move the previous release's local image to a registry by itself.
    const image = `global.image=${RELEASE_IMAGE}`
    assert.match(clusters.sh(`hanse k8s upgrade -context dc1 -set ${image} 2>&1`), /can deny calls/)
    clusters.sh(`helm upgrade consul "$(hanse k8s chart)" --kube-context dc2 -n consul -f dc2.yaml --set ${image}`)
    await untilRunning(clusters, 'hanse', HANSE_VERSION)
    restartApi()
  })
})

test('the rollback fails no new connection', SLOW, async (t) => {
  await untilRunning(clusters, 'hanse', HANSE_VERSION)
  await assertNoCallFails(t, async () => {
    for (const context of clusters.names.toReversed()) rollBack(clusters, context)
    await untilRunning(clusters, previousProgram(), previousVersion())
    restartApi()
  })
})
