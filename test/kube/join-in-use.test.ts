/**
 * A cluster that is in use joins a federation with its data, gets a new local CA, and replaces the lost primary. The calls
 * between its own services continue throughout.
 */

import assert from 'node:assert/strict'
import { after, before, type TestContext, test } from 'node:test'
import { SHORTHAND } from '#base'
import { deploy, endsOfCallsDuring } from './applications.ts'
import { Clusters } from './clusters.ts'
import { Installation } from './installation.ts'
import { allowWeb, changedKeys, untilHealthy, untilSynced } from './trust.ts'

/** Each step of a rotation waits for the kubelet to update the mounted Secrets. */
const SLOW = { timeout: 900_000 }
const ANSWER = 'api in dc2'
const URLS = { dc1: 'http://api.virtual.dc2.consul', dc2: 'http://api' }
const FEDERATE = `hanse k8s federate -primary-context dc1 -secondary-context dc2 -verify=false -primary-values small.json`

let clusters: Clusters
let dc1: Installation
let dc2: Installation

async function untilCall(from: keyof typeof URLS, isAnswered = true): Promise<void> {
  const get = `fetch('${URLS[from]}', { signal: AbortSignal.timeout(5000) }).then((r) => r.text(), String).then(console.log)`
  await clusters.until(
    `a call from ${from} is ${isAnswered ? 'answered' : 'refused'}`,
    `kubectl --context ${from} exec deployment/web --container main -- node -e "${get}"`,
    (text) => (text === `${ANSWER}\n`) === isAnswered,
  )
}

async function whileCalling(t: TestContext, from: keyof typeof URLS, work: () => unknown): Promise<void> {
  const ends = await endsOfCallsDuring(clusters, 'web', URLS[from], work, from)
  assert.deepEqual(Object.keys(ends), [ANSWER], JSON.stringify(ends))
  t.diagnostic(`${ends[ANSWER]} calls from ${from}, none failed`)
}

before(async () => {
  clusters = new Clusters()
  dc1 = new Installation(clusters, 'dc1')
  dc2 = new Installation(clusters, 'dc2')
  const one = { replicas: 1 }
  const small = { server: one, meshGateway: one, controller: one }
  clusters.write('small.json', small)
  dc2.apply({
    ...small,
    global: { name: 'consul', datacenter: 'dc2', defaults: SHORTHAND },
    connectInject: { enabled: true },
  })
  await untilHealthy(clusters, dc2)
  for (const name of ['web', 'api']) deploy(clusters, 'dc2', name)
  allowWeb(clusters, 'dc2', 'api')
  await untilCall('dc2')
})
after(() => clusters?.end())

test('federate shows the data of a cluster in use, and merges it with -keep-data', SLOW, (t) =>
  whileCalling(t, 'dc2', async () => {
    const plan = clusters.sh(`! ${FEDERATE} 2>&1`)
    const flag = /-keep-data [\w-]+/.exec(plan)?.[0] ?? assert.fail(plan)
    assert.match(clusters.sh(`${FEDERATE} ${flag}`), /The data has been merged.*Federated: /s)
    assert.match(clusters.sh(dc1.consulAsManager('config list -kind service-intentions')), /api$/m)
    deploy(clusters, 'dc1', 'web')
    await untilCall('dc1')
    await untilSynced(clusters, 'dc2', 'api', /^True/)
    await untilHealthy(clusters, dc1, dc2)
  }),
)

test('rotate local-ca replaces the CA in both clusters, for running and new pods', SLOW, async (t) => {
  clusters.sh(`${dc1.consulAsManager('federation prepare-promotion')} > promotion.key`)
  const earlier = new Map([dc1, dc2].map((each) => [each, each.secrets()]))
  await whileCalling(t, 'dc1', () =>
    assert.match(clusters.sh(dc1.consulAsManager('federation rotate local-ca')), /The rotation is complete/),
  )
  for (const [each, secrets] of earlier) {
    const changed = changedKeys(secrets, each.secrets())
    for (const key of ['consul-ca-cert/tls.crt', 'consul-ca-key/tls.key', 'consul-server-cert/tls.crt'])
      assert.ok(changed.includes(key), `${key} in ${each.context}`)
  }
  // The Envoys of dc2 know only the old CA. The last test needs them to have reconnected.
  clusters.sh(dc2.kubectl('delete pod consul-server-0'))
  clusters.sh('kubectl --context dc1 delete pods --selector app=web --grace-period 1')
  await untilCall('dc1')
  await untilHealthy(clusters, dc1, dc2)
})

test('k8s status shows how long calls would continue without servers', async () => {
  await clusters.until('the time is known', 'hanse k8s status -context dc2', (text) =>
    /without servers, calls would continue for (at most )?\d\d\.\d hours/.test(text),
  )
})

test('the promotion key alone makes the cluster the primary, and a new deny applies', SLOW, async (t) => {
  await whileCalling(t, 'dc2', async () => {
    clusters.sh(dc1.kubectl('delete deployments,statefulsets --all'))
    clusters.sh(dc1.kubectl('delete pods --all --grace-period 1'))
    const promote =
      'hanse federation promote -context dc2 -primary-lost -key-file promotion.key -new-token-file new.token dc2'
    assert.match(await clusters.until('dc2 takes over', promote), /"dc2" is now the primary/)
    clusters.sh('hanse federation evict -context dc2 -token-file new.token -auto-approve dc1')
    await untilHealthy(clusters, dc2)
  })
  const deny = JSON.stringify({ spec: { sources: [{ name: 'web', action: 'deny' }] } })
  clusters.sh(`kubectl --context dc2 patch serviceintentions api --type merge --patch '${deny}'`)
  await untilCall('dc2', false)
})
