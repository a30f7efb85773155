/**
 * Follows the manual from one cluster to two, and uninstalls the second.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { Page } from '../support/pages.ts'
import { deploy, endsOfCallsDuring } from './applications.ts'
import { Clusters } from './clusters.ts'
import { callOf } from './guide.ts'
import { allowWeb } from './trust.ts'

const SMALL = '-set server.replicas=1 -set meshGateway.replicas=1 -set controller.replicas=1'

let clusters: Clusters

before(() => {
  clusters = new Clusters()
})
after(() => clusters?.end())

test('one cluster installs without a load balancer, and a second joins while its calls continue', {
  timeout: 900_000,
}, async () => {
  const first = new Page('docs/get-started/one-cluster.md')
  const second = new Page('docs/get-started/second-cluster.md')
  const serverIn = (context: string) =>
    `hello from ${clusters.sh(`kubectl get pods --context ${context} --namespace hello --selector app=server --output jsonpath='{..metadata.name}'`)}\n`

  await first.run('install', clusters, { change: (command) => `${command} ${SMALL}` })
  assert.doesNotMatch(clusters.sh('kubectl get services --context dc1 --namespace consul'), /LoadBalancer/)
  await clusters.until('all is well', 'hanse k8s status -context dc1')
  for (const name of ['web', 'api']) deploy(clusters, 'dc1', name)
  allowWeb(clusters, 'dc1', 'api')
  await first.run('start', clusters)
  await first.run('pods', clusters)
  assert.equal(await first.until('call', clusters), serverIn('dc1'))
  await clusters.until('web calls api', callOf('web', 'http://api'), (text) => text === 'api in dc1\n')

  // The call below crosses the clusters, and manual-start.test.ts verifies a federation.
  const federate = second.example('federate')
  const ends = await endsOfCallsDuring(clusters, 'web', 'http://api', () =>
    federate.assertPrinted(clusters.sh(`${federate.command} ${SMALL} -verify=false`)),
  )
  assert.deepEqual(Object.keys(ends), ['api in dc1'], JSON.stringify(ends))
  await second.run('move', clusters)
  const remote = serverIn('dc2')
  await clusters.until('the pod in dc2 responds', second.example('call').command, (text) => text === remote)
})

test('a secondary is uninstalled, first without its data and then with it', async () => {
  const page = new Page('docs/operations/uninstall.md')
  assert.match(await page.run('uninstall', clusters), /^ {2}secret\/consul-invitation$/m)
  await page.run('delete-data', clusters)
  const kinds = 'secrets,persistentvolumeclaims,pods,services'
  // The invitation was applied from outside the release, so it is kept.
  assert.equal(
    clusters.sh(`kubectl get ${kinds} --context dc2 --namespace consul --output name`),
    'secret/consul-invitation\n',
  )
})
