/**
 * Tests the life of an invited secondary on two real clusters: it joins, takes part in a rotation, and is evicted.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { generateBackupKey } from '#backup'
import { Clusters } from './clusters.ts'
import { Installation } from './installation.ts'
import {
  allowWeb,
  changedKeys,
  deployApplications,
  restartEverything,
  untilAnswered,
  untilHealthy,
  untilRefused,
  untilSynced,
  withoutFailedCalls,
} from './trust.ts'

let clusters: Clusters
let dc1: Installation
let dc2: Installation

before(async () => {
  clusters = new Clusters()
  dc1 = new Installation(clusters, 'dc1')
  dc2 = new Installation(clusters, 'dc2')
  const { recipient } = await generateBackupKey()
  clusters.write('small.json', { server: { replicas: 1 }, meshGateway: { replicas: 1 } })
  clusters.write('records.json', { server: { auditLog: { enabled: true }, backup: { recipients: [recipient] } } })
  const values = '-primary-values small.json -primary-values records.json -secondary-values small.json'
  clusters.sh(
    `hanse k8s federate -primary-context dc1 -secondary-context dc2 -enable-namespaces=false -verify=false -config-write api ${values}`,
  )
  deployApplications(clusters)
})
after(() => clusters?.end())

test("an invited secondary holds none of the primary's secrets, and the primary does not know its Kubernetes API", () => {
  const ofPrimary = new Set(dc1.secrets().values())
  const shared = [...dc2.secrets()].flatMap(([key, value]) => (ofPrimary.has(value) ? [key] : []))
  assert.deepEqual(shared, ['consul-auth-method/namespace'])
  assert.doesNotMatch(clusters.sh(dc1.consulAsManager('acl auth-method list')), /dc2/)
})

test('the secondary writes the intentions of the services that it was granted, and no others', async () => {
  allowWeb(clusters, 'dc2', 'api')
  allowWeb(clusters, 'dc2', 'billing')
  await untilSynced(clusters, 'dc2', 'billing', /^False NotGrantedError .*hanse federation grant/)
  assert.equal(clusters.sh(dc1.consulAsManager('config list -kind service-intentions')), 'api\n')
  clusters.sh('kubectl --context dc2 delete serviceintentions billing')
  await untilAnswered(clusters)
  await clusters.until('a backup is written', dc1.kubectl('logs consul-server-0'), (text) =>
    text.includes('backup written and verified'),
  )
})

/** A shell script that runs `rotate all`, and sends it SIGKILL once it waits for the controller of dc2. */
const ROTATE_UNTIL_KILLED = `export CONSUL_HTTP_TOKEN=$(cat); rm -f /tmp/lines; mkfifo /tmp/lines
  hanse federation rotate all > /tmp/lines 2>&1 & pid=$!
  while read -r line; do echo "$line"; case "$line" in *dc2*controller*) kill -KILL $pid;; esac; done < /tmp/lines`

test('rotate all waits for a controller, survives SIGKILL without a failed call, and updates the Secrets', async (t) => {
  const before = [dc1.secrets(), dc2.secrets()] as const
  await withoutFailedCalls(clusters, t, async () => {
    clusters.sh(dc2.kubectl('scale deployment/consul-controller --replicas 0'))
    clusters.sh(dc2.kubectl('wait --for=delete pods --selector component=controller'))
    clusters.write('rotate.sh', ROTATE_UNTIL_KILLED)
    const token = dc1.kubectl(`get secret consul-bootstrap-acl-token --output jsonpath='{.data.token}' | base64 -d`)
    const killed = clusters.sh(`${token} | ${dc1.kubectl('exec --stdin consul-server-0 -- sh -c "$(cat rotate.sh)"')}`)
    assert.match(killed, /replication:retire[^[]*the controller has not checked the Secrets yet[^[]*$/)
    clusters.kill('dc1', dc1.namespace, 'consul-server-0')
    const restarts = dc1.kubectl(
      `get pod consul-server-0 --output jsonpath='{.status.containerStatuses[0].restartCount}'`,
    )
    await clusters.until('the server has restarted', restarts, (text) => text === '1')
    await clusters.until('the server is back', dc1.consulAsManager('federation rotate all -dry-run'))
    // The controller returns only now, because the command would start another rotation if this one had finished.
    const scaleUp = dc2.kubectl('scale deployment/consul-controller --replicas 1')
    const resumed = `${dc1.consulAsManager('federation rotate all')} | { read -r line; echo "$line"; ${scaleUp}; cat; }`
    assert.match(clusters.sh(resumed), /^This rotation is already in progress[\s\S]*The rotation is complete/)
  })
  assert.deepEqual(changedKeys(before[0], dc1.secrets()), [
    'consul-gossip-encryption-key/key',
    'consul-release-backup/checksum',
    'consul-release-backup/release',
  ])
  assert.deepEqual(changedKeys(before[1], dc2.secrets()), ['consul-gossip-encryption-key/key'])
})

test('afterwards, every pod can restart, even without the invitation', async () => {
  clusters.sh(dc2.kubectl('delete secret consul-invitation'))
  await restartEverything(clusters, dc1, dc2)
  await untilAnswered(clusters)
  await untilHealthy(clusters, dc1, dc2)
})

test("without the management tokens' Secrets, every pod can restart, and the status prints the repair", async () => {
  const bootstrap = 'consul-bootstrap-acl-token'
  const saved = dc1.secrets().get(`${bootstrap}/token`) ?? assert.fail()
  clusters.sh(dc1.kubectl(`delete secret ${bootstrap}`))
  clusters.sh(dc2.kubectl('delete secret consul-local-management-acl-token'))
  await clusters.until("the member's token is back", dc2.kubectl('get secret consul-local-management-acl-token'))
  await restartEverything(clusters, dc1, dc2)
  await untilAnswered(clusters)
  await clusters.until('the loss is only a warning', 'hanse k8s status -context dc1', (text) =>
    /logs in instead[\s\S]*hanse acl token create/.test(text),
  )
  assert.equal(dc1.secrets().has(`${bootstrap}/token`), false)
  clusters.write('bootstrap.token', saved)
  clusters.sh(dc1.kubectl(`create secret generic ${bootstrap} --from-file token=bootstrap.token`))
  clusters.sh(dc1.kubectl(`label secret ${bootstrap} managed-by=consul-k8s`))
  await untilHealthy(clusters, dc1, dc2)
})

test('an eviction ends the calls, and is in the audit log', async () => {
  clusters.sh(dc1.consulAsManager('federation evict -auto-approve dc2'))
  await untilRefused(clusters)
  assert.equal(clusters.sh(dc1.consul('catalog datacenters')), 'dc1\n')
  assert.match(clusters.sh(dc1.kubectl('logs consul-server-0')), /^\{.*Federation\.Evict.*"dc2".*\}$/m)
})
