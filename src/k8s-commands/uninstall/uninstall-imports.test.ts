/**
 * Tests cleaning up leftovers of Multi-Cluster Services after the feature has been disabled.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ControllerSettings } from '#kubernetes'
import { addServerBlock } from '../dns/cluster-dns.ts'
import { removeMultiClusterServices } from './uninstall-imports.ts'

const ADDRESS = '10.0.0.9'
const PLAIN = addServerBlock('.:53 {\n    forward . /etc/resolv.conf\n}\n', { domain: 'consul', address: ADDRESS })
const forwardingTo = (address: string) => addServerBlock(PLAIN, { domain: 'clusterset.local', address })

async function uninstall(Corefile: string, deleted: string) {
  const settings = ControllerSettings.fromJson({ datacenter: 'dc1' }, '', { unknownKeys: 'refuse' })
  const data = { Corefile }
  const found: Readonly<Record<string, object>> = {
    'configmap coredns': { data },
    'customresourcedefinition serviceimports.multicluster.x-k8s.io': {},
  }
  const lines = await removeMultiClusterServices(settings, [], ADDRESS, {
    get: async <T>([kind, name]: readonly string[]) => found[`${kind} ${name}`] as T | undefined,
    kubectl: async (args) => {
      if (args[0] === 'patch') Object.assign(data, JSON.parse(args.at(-1) ?? '').data)
      return args.includes('hanse/imported-by=dc1') ? deleted : ''
    },
  })
  return [data.Corefile, ...lines]
}

test('the imports and the forwarding are removed although the setting is off', async () => {
  assert.deepEqual(await uninstall(forwardingTo(ADDRESS), 'serviceimport.multicluster.x-k8s.io/api\n'), [
    PLAIN,
    'Cluster DNS no longer forwards "clusterset.local"',
    'Deleted the ServiceImports',
  ])
})

test('the forwarding of another release or implementation stays, and nothing is printed', async () => {
  for (const corefile of [PLAIN, forwardingTo('10.0.0.8'), `${PLAIN}clusterset.local {\n    forward . ${ADDRESS}\n}\n`])
    assert.deepEqual(await uninstall(corefile, ''), [corefile])
})
