/**
 * Tests the migration checks with a fake kubectl and fake servers.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ControllerSettings, INJECTED_METADATA_KEYS } from '#kubernetes'
import { ClusterConnection } from '../cluster/cluster-connection.ts'
import { FakeTools, SERVER } from '../testing/fake-cluster.ts'
import { checkQualifiedNameMigration } from './migration-checks.ts'

test('the check lists flat pods first, and then resources whose service is in another namespace of any cluster', async (context) => {
  const inSecondary = (list: () => object) => {
    tools.api = ({ path, query }) =>
      path.endsWith('/datacenters') ? ['dc1', 'dc2'] : query['dc'] === 'dc1' ? { consul: [] } : list()
  }
  const annotations: Record<string, string> = {}
  const resource = { kind: 'ServiceDefaults', metadata: { name: 'api', namespace: 'default' } }
  class Cluster extends FakeTools {
    override async kubectl(args: readonly string[]): Promise<string> {
      if (args.join().includes('component=server')) return JSON.stringify({ items: [SERVER] })
      const pod = { metadata: { name: 'web', namespace: 'shop', annotations } }
      return JSON.stringify({ items: [args[1] === 'pods' ? pod : resource] })
    }
  }
  const tools = new Cluster({ context: 'dc1', namespace: 'consul', signal: context.signal })
  const injection = { qualifiedNames: true, nameMigration: 'prepare' }
  const settings = ControllerSettings.fromJson({ namespace: 'consul', customResources: true, injection }, '', {
    unknownKeys: 'refuse',
  })
  const found = async () => {
    const findings = await checkQualifiedNameMigration(new ClusterConnection(tools, { release: settings }))
    return findings.map(({ level, text }) => `${level}: ${text}`).join('\n')
  }
  assert.match(
    await found(),
    /^problem: 1 pods have no namespace-qualified service name yet\. They run in these namespaces: shop$/,
  )
  annotations[INJECTED_METADATA_KEYS.namespacesStatus] = 'enabled'
  inSecondary(() => assert.fail('No path to datacenter'))
  await assert.rejects(found(), /No path to datacenter/)
  inSecondary(() => ({}))
  assert.match(await found(), /^warning: not checked: .* in dc2$/)
  inSecondary(() => ({ api: [], shop_api: [] }))
  assert.match(await found(), /^problem: service "api" is in namespace "shop".*\nwarning: not checked: .* in dc2$/)
  inSecondary(() => ({ consul: [], api: [], shop_api: [] }))
  assert.match(await found(), /^problem: service "api" is in namespace "shop": apply the resource there$/)
  resource.metadata.namespace = 'shop'
  assert.match(await found(), /^ok: /)
})
