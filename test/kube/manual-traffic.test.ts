/**
 * Follows the manual's pages on failover, canary releases, timeouts and retries, and Multi-Cluster Services.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { Page } from '../support/pages.ts'
import { CALL, withHello } from './hello.ts'

/** This Go module pins the version of mcs-api. */
const CONFORMANCE = fileURLToPath(new URL('../conformance/', import.meta.url))

const hello = withHello()

/** Calls the server `count` times, and returns the responses. */
function responses(count: number): readonly string[] {
  const loop = CALL.replace(/wget .*/, (call) => `sh -c 'for i in $(seq ${count}); do ${call} || exit 1; done'`)
  return hello().sh(loop).trim().split('\n')
}
const isLocal = (response: string) => response.startsWith('hello from server-')

/** Calls the server continually while `steps` run, and asserts that no call fails. */
async function withoutFailedCalls(steps: () => Promise<unknown>): Promise<void> {
  const inClient = (script: (call: string) => string) => CALL.replace(/wget .*/, (call) => `sh -c '${script(call)}'`)
  const stop = '/tmp/stop'
  const calls = hello().try(inClient((call) => `until rm ${stop} 2>/dev/null; do ${call}; usleep 100000; done`))
  try {
    await steps()
  } finally {
    hello().sh(inClient(() => `touch ${stop}`))
  }
  assert.match((await calls).output, /^(hello from .+\n)+$/)
}

test('calls fail over to dc2 while dc1 has no pod, then return, and none fails', async (t) => {
  const clusters = hello()
  const failover = new Page('docs/guides/failover.md')
  t.after(() => failover.run('undo', clusters))
  await failover.run('start-in-dc2', clusters)
  // The page's resolver, not the example's, must cause the failover.
  clusters.sh('kubectl delete serviceresolver server --context dc1 --namespace hello --ignore-not-found')
  clusters.write('failover.yaml', failover.text('failover.yaml'))
  await failover.run('apply', clusters)
  await failover.until('explain', clusters)
  await failover.run('call-local', clusters)
  assert.ok(responses(20).every(isLocal))
  await withoutFailedCalls(async () => {
    await failover.run('scale-down', clusters)
    await failover.until('call-remote', clusters)
    await failover.run('scale-up', clusters)
    await failover.until('call-back', clusters)
  })
})

test('a canary gets no calls, then a fifth, then all, and none fails', async () => {
  const clusters = hello()
  const canary = new Page('docs/guides/canary.md')
  clusters.write('server-canary.yaml', canary.text('server-canary.yaml'))
  clusters.write('split.yaml', canary.text('split.yaml'))
  const release = async () => {
    await canary.run('start', clusters)
    assert.ok(responses(20).every(isLocal))
    await canary.run('split', clusters)
    await canary.until('call-both', clusters)
    const count = responses(300).filter((each) => !isLocal(each)).length
    // Five standard deviations around 60. An even spread over the two pods would give 150.
    assert.ok(count >= 25 && count <= 95, `the canary got ${count} of 300 calls`)
    await canary.run('promote', clusters)
    await canary.until('call-new', clusters)
  }
  await withoutFailedCalls(() => release().finally(() => canary.run('undo', clusters)))
  assert.ok(responses(20).every(isLocal))
})

test('503 responses are retried, and slow requests time out', async (t) => {
  const clusters = hello()
  const retries = new Page('docs/guides/timeouts-and-retries.md')
  clusters.write('pages.sh', retries.text('pages.sh'))
  clusters.write('router.yaml', retries.text('router.yaml'))
  t.after(() => retries.run('undo', clusters))
  await retries.run('add-pages', clusters)
  await retries.run('call-before', clusters)
  await retries.run('apply', clusters)
  await retries.until('call-after', clusters)
  await retries.run('call-slow', clusters)
  const post = await clusters.try(`${CALL.replace('wget', 'wget --post-data a')}/cgi-bin/flaky`)
  assert.match(post.output, /503 Service Unavailable/)
})

test('an exported Service is called in both clusters', async (t) => {
  const clusters = hello()
  const exports = new Page('docs/guides/multi-cluster-services.md')
  const { Dir: folder }: { readonly Dir: string } = JSON.parse(
    clusters.sh(`GOTOOLCHAIN=local go -C ${CONFORMANCE} mod download -json sigs.k8s.io/mcs-api`),
  )
  const onCrds = (verb: string) =>
    clusters.sh(`set -e; for dc in dc1 dc2; do kubectl --context $dc ${verb} --filename ${folder}/config/crd; done`)
  onCrds('apply --server-side')
  clusters.write('export.yaml', exports.text('export.yaml'))
  t.after(async () => {
    try {
      await exports.run('undo', clusters)
    } finally {
      await exports.run('disable', clusters)
      onCrds('delete')
    }
  })
  await exports.run('enable', clusters)
  // A running CoreDNS may take two minutes to load the new rule.
  clusters.sh('kubectl rollout restart deployment/coredns --context dc1 --namespace kube-system')
  await exports.run('grant', clusters)
  await exports.run('start-in-dc2', clusters)
  await exports.run('export', clusters)
  await exports.until('import', clusters)
  await exports.until('call', clusters)
  assert.ok(responses(20).every(isLocal))
})
