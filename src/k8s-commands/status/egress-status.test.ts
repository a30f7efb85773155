/**
 * Tests what `hanse k8s status` says about egress labels.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EGRESS_LABEL } from '#mesh'
import { readReleaseSettings } from '../cluster/releases.ts'
import { FakeCluster } from '../testing/fake-cluster.ts'
import { checkEgressLabels } from './egress-status.ts'

test('the status lists the labeled namespaces, and warns of labels that do not do what they say', async () => {
  const cluster = new FakeCluster({ denyNamespaces: ['legacy'] })
  cluster.objects['namespaces'] = Object.entries({ shop: 'enforce', bank: 'on', legacy: 'enforce' }).map(
    ([name, value]) => ({ metadata: { name, labels: { [EGRESS_LABEL]: value } } }),
  )
  const findings = await checkEgressLabels(await readReleaseSettings(undefined, cluster), cluster)
  assert.match(
    findings.map(({ level, what, text }) => `${level} ${what}: ${text}`).join('\n'),
    /^ok .* audit: bank\nok .* enforce: shop\nwarning namespace bank: .* is "on".*\nwarning namespace legacy: .* no effect.*$/,
  )
})
