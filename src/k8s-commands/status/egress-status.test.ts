/**
 * Tests what `hanse k8s status` says about egress labels.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EGRESS_LABEL } from '#mesh'
import { readReleaseSettings } from '../cluster/releases.ts'
import { FakeCluster } from '../testing/fake-cluster.ts'
import { checkEgressLabels } from './egress-status.ts'

/** @param answer - what the server prints; without it, no server is ready */
async function statusWith(answer?: object): Promise<string> {
  const cluster = new FakeCluster({ denyNamespaces: ['legacy'] })
  cluster.objects['namespaces'] = Object.entries({ shop: 'enforce', bank: 'on', legacy: 'enforce' }).map(
    ([name, value]) => ({ metadata: { name, labels: { [EGRESS_LABEL]: value } } }),
  )
  cluster.exec = () => (answer instanceof Error ? Promise.reject(answer) : Promise.resolve(answer))
  const settings = await readReleaseSettings(undefined, cluster)
  const target = answer && { settings, server: { metadata: { name: 'consul-server-0' } } }
  const findings = await checkEgressLabels(settings, target, cluster)
  return findings.map(({ level, what, text }) => `${level} ${what}: ${text}`).join('\n')
}

const SHOP = { Namespace: 'shop', Egress: 'enforce' }
const BANK = { Namespace: 'bank', Egress: 'audit' }

test('the status lists the labeled namespaces, and warns of labels that do not do what they say', async () => {
  assert.match(
    await statusWith({ Egress: { Policies: [SHOP, BANK] } }),
    /^ok .* audit: bank\nok .* enforce: shop\nwarning namespace bank: .* is "on".*\nwarning namespace legacy: .* no effect.*$/,
  )
})

test('a mode that differs on the servers is a problem', async () => {
  const Policies = [{ ...SHOP, Cluster: 'other' }, BANK, { ...SHOP, Namespace: 'hr' }]
  assert.match(
    await statusWith({ Egress: { Policies } }),
    /^ok .* audit: bank\nproblem namespace shop: .* enforce by the label, but off on .*\nproblem namespace hr: .* off by the label, but enforce on /,
  )
  assert.match(await statusWith({ Egress: { Policies: [] } }), /^problem namespace shop: /)
})

test('the modes are unknown if the servers do not report them', async () => {
  for (const answer of [undefined, {}, new Error('exec is forbidden')])
    assert.match(await statusWith(answer), /^warning egress label: unknown .* shop, bank: /)
})
