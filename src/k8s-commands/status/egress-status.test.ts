/**
 * Tests what `hanse k8s status` says about egress labels.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EGRESS_LABEL } from '#mesh'
import { ClusterConnection } from '../cluster/cluster-connection.ts'
import { FakeCluster, httpError } from '../testing/fake-cluster.ts'
import { checkEgressLabels } from './egress-status.ts'

const LABELS = { shop: 'enforce', bank: 'on', legacy: 'enforce' }

/** @param answer - the policies that the server returns */
async function statusWith(answer: object, labels: object = LABELS): Promise<string> {
  const cluster = new FakeCluster({ denyNamespaces: ['legacy'] })
  cluster.objects['namespaces'] = Object.entries(labels).map(([name, value]) => ({
    metadata: { name, labels: { [EGRESS_LABEL]: value } },
  }))
  cluster.api = () => {
    if (answer instanceof Error) throw answer
    return answer
  }
  const findings = await checkEgressLabels(new ClusterConnection(cluster))
  return findings.map(({ level, what, text }) => `${level} ${what}: ${text}`).join('\n')
}

const SHOP = { Namespace: 'shop', Egress: 'enforce' }
const BANK = { Namespace: 'bank', Egress: 'audit' }

test('the status lists the labeled namespaces, and warns of labels that do not do what they say', async () => {
  assert.match(
    await statusWith([SHOP, BANK]),
    /^ok .* audit: bank\nok .* enforce: shop\nwarning namespace bank: .* is "on".*\nwarning namespace legacy: .* no effect.*$/,
  )
})

test('a mode that differs on the servers is a problem', async () => {
  const Policies = [{ Namespace: 'shop', Audit: true }, BANK, { ...SHOP, Namespace: 'hr' }]
  assert.match(
    await statusWith(Policies),
    /^ok .* audit: bank\nproblem namespace shop: .* enforce by the label, but off on .*\nproblem namespace hr: .* off by the label, but enforce on /,
  )
  assert.match(await statusWith([]), /^problem namespace shop: /)
})

test('the modes are unknown if the servers do not report them', async () => {
  assert.match(await statusWith(httpError(403, 'Permission denied')), /^warning egress label: unknown .* shop, bank: /)
})

test('a mode that stays on the servers after the last label is removed is a problem', async () => {
  assert.match(await statusWith([SHOP], {}), /^problem namespace shop: .* off by the label, but enforce on /)
  for (const answer of [[], httpError(403, 'Permission denied')]) assert.equal(await statusWith(answer, {}), '')
})
