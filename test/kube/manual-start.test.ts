/**
 * Runs the manual's pages on the second cluster, adoption, the web UI and verification. guide.test.ts runs the steps that install.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Page } from '../support/pages.ts'
import { withHello } from './hello.ts'
import { readThroughUi } from './ui-session.ts'

const opened = withHello()

test("the example's server moves to the second cluster, and back", async () => {
  const clusters = opened()
  const page = new Page('docs/get-started/second-cluster.md')
  const call = page.example('call')
  const respondsFrom = (context: string) => {
    const pods = `kubectl get pods --context ${context} --namespace hello --selector app=server`
    const pod = clusters.sh(
      `${pods} --sort-by metadata.creationTimestamp --output jsonpath='{.items[-1].metadata.name}'`,
    )
    return clusters.until(`the pod in ${context} responds`, call.command, (text) => text === `hello from ${pod}\n`)
  }
  await page.until('status', clusters)
  await page.run('move', clusters)
  await page.run('pods', clusters)
  call.assertPrinted(await respondsFrom('dc2'))
  await page.run('undo', clusters)
  await respondsFrom('dc1')
})

test('a running application joins the mesh and leaves it, and no call fails', async () => {
  const clusters = opened()
  const page = new Page('docs/guides/adopt.md')
  const customer = 'pod/customer --context dc1 --namespace default'
  const address = `kubectl get service frontend --context dc1 --namespace shop --output jsonpath='{.status.loadBalancer.ingress[0].ip}'`
  /** The responses to the page's customer, and to a client of the load balancer. */
  const logs = [`kubectl logs ${customer}`, 'cat responses']
  let loop = ''
  try {
    await page.run('start', clusters)
    loop = clusters.sh(`(while sleep 1; do curl -sS -m 5 http://$(${address}); done) > responses 2>&1 & echo $!`)
    for (const log of logs) await clusters.until('the shop responds', log, (text) => text.includes('hello from'))
    await page.run('preview', clusters)
    await page.run('join', clusters)
    await page.until('traffic', clusters, { isUnordered: true })
    const [suggest, show] = page.examples('suggest')
    assert.ok(suggest && show)
    await clusters.until('the suggestion is complete', `${suggest.command} && grep -q PortException mesh.yaml`)
    show.assertPrinted(clusters.sh(show.command))
    await page.run('apply', clusters)
    await page.run('enforce', clusters)
    await page.until('check', clusters)

    clusters.write('exception.yaml', new Page('docs/reference/adoption.md').text('exception.yaml'))
    clusters.sh('kubectl apply --context dc1 --dry-run=server --filename exception.yaml')

    await page.run('leave', clusters)
    const containers = `kubectl get pods --context dc1 --namespace shop --output jsonpath='{..spec..image}'`
    await clusters.until('no pod has a sidecar', containers, (text) => !text.includes('envoy'))
    for (const log of logs) assert.match(clusters.sh(`${log} | sed -n '/^hello/,$p'`), /^(hello from api-\S+\n)+$/)
    await page.run('remove', clusters)
  } finally {
    if (loop !== '') clusters.sh(`kill ${loop}`)
    // The namespace default outlives the cleanup between test files.
    clusters.sh(`kubectl delete ${customer} --now --ignore-not-found`)
  }
})

test('the web UI opens, signed in', () => {
  const command = new Page('docs/guides/web-ui.md').command('open')
  assert.match(opened().sh(readThroughUi(command, '/v1/acl/token/self')), /<html[\s\S]*"AccessorID":"(?!0{8})/)
})

test('the installation passes its verification', async () => {
  const page = new Page('docs/operations/verify.md')
  const output = await page.run('verify', opened(), { isUnordered: true })
  assert.doesNotMatch(output, /^PROBLEM/m)
  await page.run('clean-up', opened())
})
