/**
 * Runs the README's commands verbatim with a release's npm package, on two real clusters that pull its image. Then
 * stops pods of the control plane, and blocks the call.
 */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { POD_RULE_FAILURES } from '#base'
import { Page } from '../support/pages.ts'
import { Clusters, RELEASE_IMAGE } from './clusters.ts'
import { CALL } from './hello.ts'

const HELLO = /^hello from server-\S+\n$/

let clusters: Clusters

before(() => {
  clusters = new Clusters()
})
after(() => clusters?.end())

/** The reader works in the release's directory, and has no `hanse` until the first command. */
const asReader = (command: string) =>
  clusters.shAsync(`export npm_config_prefix=$PWD/npm npm_config_prefer_offline=true PATH=$PWD/npm/bin:$PATH
    cd "$HANSE_RELEASE_FILES" && ${command}`)

test("the README's commands lead to a call between the clusters", { timeout: 900_000 }, async () => {
  let output = ''
  for (const command of new Page('README.md').commands('federate')) output = await asReader(command)
  assert.match(output, HELLO)
  assert.equal(await asReader('command -v hanse'), `${clusters.folder}/npm/bin/hanse\n`)
  for (const context of clusters.names) {
    const images = `kubectl get statefulsets --context ${context} --namespace consul --output jsonpath='{..image}'`
    assert.deepEqual([...new Set(clusters.sh(images).split(' '))], [RELEASE_IMAGE])
    await clusters.until('all is well', `hanse k8s status -context ${context}`)
  }
})

test("the image's nft accepts the packet rules of an injected pod", () => {
  const pods = clusters.sh('kubectl get pods --context dc2 --namespace hello --output json')
  assert.match(pods, /syn-filter/)
  for (const failure of Object.values(POD_RULE_FAILURES)) assert.ok(!pods.includes(failure), failure)
})

test('calls go on while a server and the controllers are replaced, and a block then ends them', async () => {
  const dc2 = 'kubectl --context dc2 --namespace consul'
  const controllers = clusters.sh(`${dc2} get pods --selector component=controller --output name`).replaceAll('\n', ' ')
  clusters.sh(`${dc2} delete ${controllers} pod/consul-server-0 --wait=false`)
  assert.match(clusters.sh(CALL), HELLO)
  clusters.sh(`${dc2} wait --for delete ${controllers} --timeout 120s`)
  await clusters.until('all is well again', 'hanse k8s status -context dc2')

  clusters.sh('hanse intention block -context dc1 -wait hello/client')
  assert.match((await clusters.try(CALL)).output, /403 Forbidden/)
  clusters.sh('hanse intention unblock -context dc1 -wait hello/client')
  assert.match(clusters.sh(CALL), HELLO)
})
