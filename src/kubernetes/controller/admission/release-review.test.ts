/**
 * Tests which changes of the chart's objects the guard rejects.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createReleaseReviewer } from './release-review.ts'

const review = createReleaseReviewer('mesh-guard', async () => [
  { fact: 'replicas', installed: '5', rejects: '^(0|1|2)$', message: 'not from 5 to {value}', allowsRollback: false },
  { fact: 'tls', installed: 'on', rejects: '', message: 'not to {value}', allowsRollback: true },
])
const having = (fact: string, value: string) => ({
  metadata: { name: 'object', labels: { [`guard.hanse/${fact}`]: value } },
})

test('a value that breaks a rule is rejected with the message and the override', async () => {
  assert.equal(
    await review({ object: having('replicas', '1'), oldObject: having('replicas', '5') }),
    'not from 5 to 1. To make the change anyway, first run: kubectl delete validatingwebhookconfiguration mesh-guard',
  )
  assert.equal(await review({ object: having('replicas', '3') }), undefined)
  assert.equal(await review({ object: having('tls', 'on') }), undefined)
})

test('objects without the fact and leftover objects can be changed', async () => {
  assert.equal(await review({ object: { metadata: { name: 'old' } }, oldObject: having('tls', 'on') }), undefined)
  assert.equal(await review({ object: having('replicas', '1'), oldObject: having('replicas', '1') }), undefined)
})

test('helm rollback may break only the rules that allow it', async () => {
  const by = (fieldManager: string, fact: string, value: string) =>
    review({ object: having(fact, value), options: { fieldManager } })
  assert.equal(await by('helm', 'tls', 'omitted'), undefined)
  assert.match((await by('argocd-controller', 'tls', 'omitted')) ?? '', /^not to omitted/)
  assert.match((await by('helm', 'replicas', '1')) ?? '', /^not from 5 to 1/)
})

test('kubectl is told to restore the webhook configurations, except in a dry run', async () => {
  const change = { object: having('replicas', '1'), options: { fieldManager: 'kubectl-client-side-apply' } }
  assert.match((await review(change)) ?? '', /apply the earlier manifests again now/)
  assert.doesNotMatch((await review({ ...change, dryRun: true })) ?? '', /earlier manifests/)
})
