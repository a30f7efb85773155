/**
 * Runs the manual's pages on sidecar injection, mesh DNS names and upgrades.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Page } from '../support/pages.ts'
import { CALL, withHello } from './hello.ts'

const hello = withHello()

test('a label gives new pods a sidecar, and an annotation leaves a workload out', async () => {
  const page = new Page('docs/guides/sidecar-injection.md')
  await page.run('label', hello())
  try {
    await page.run('start', hello())
    await page.until('pods', hello())
    await page.until('catalog', hello())
    await page.run('opt-out', hello())
    await page.until('without', hello())
  } finally {
    await page.run('undo', hello())
  }
})

test('a mesh name chooses the cluster', async () => {
  const page = new Page('docs/guides/dns.md')
  const podIn = (context: string) =>
    hello().sh(`kubectl get pods --context ${context} --namespace hello --selector app=server --output name`)
  const responder = (output: string) => /hello from (\S+)/.exec(output)?.[1] ?? output
  await page.run('start', hello())
  try {
    await page.run('forward', hello())
    assert.ok(podIn('dc2').includes(responder(await page.until('call', hello()))))
    assert.ok(podIn('dc1').includes(responder(await page.until('local', hello()))))
  } finally {
    await page.run('undo', hello())
  }
})

test('the webhook accepts the examples of intentions across namespaces and of permissive mode', () => {
  const examples = [
    new Page('docs/reference/identities.md').text('across-namespaces.yaml'),
    new Page('docs/reference/transparent-proxy.md').text('permissive.yaml'),
  ]
  hello().write('examples.yaml', examples.join('---\n').replaceAll('namespace: shop', 'namespace: hello'))
  hello().sh('kubectl apply --context dc1 --dry-run=server --filename examples.yaml')
})

test('a value is changed, and null restores its default', async () => {
  const page = new Page('docs/operations/change-values.md')
  const check = page.example('check')
  const before = hello().sh(check.command)
  try {
    await page.run('set', hello())
    await page.until('check', hello())
  } finally {
    await page.run('undo', hello())
  }
  await hello().until('new pods get the default', check.command, (request) => request === before)
})

// migration.test.ts and test/releases upgrade from earlier versions.
test('an upgrade to the same version leaves a healthy federation', async () => {
  const page = new Page('docs/operations/upgrade.md')
  await page.run('dry-run', hello())
  await page.run('upgrade', hello())
  await page.until('status', hello())
  await page.run('restart', hello())
  await hello().until(
    'the old pods are gone',
    'kubectl get pods --context dc1 --namespace hello',
    (pods) => !pods.includes('Terminating'),
  )
  await hello().until('the client calls the server', CALL)
})
