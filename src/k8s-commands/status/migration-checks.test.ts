/**
 * Tests the migration checks with a fake kubectl, which runs the server's command line in a real shell.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { ControllerSettings, INJECTED_METADATA_KEYS } from '#kubernetes'
import { FakeTools } from '../testing/fake-cluster.ts'
import { checkQualifiedNameMigration } from './migration-checks.ts'

test('the check lists flat pods first, and then resources whose service is in another namespace of any cluster', async (context) => {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-migration-'))
  context.after(() => rmSync(folder, { recursive: true }))
  const inSecondary = (command: string) => {
    const script = `case "$2$4" in datacenters) echo dc1; echo dc2;; servicesdc1) echo consul;; *) ${command};; esac`
    writeFileSync(join(folder, 'hanse'), `#!/bin/sh\n${script}\n`, { mode: 0o755 })
  }
  const annotations: Record<string, string> = {}
  const resource = { kind: 'ServiceDefaults', metadata: { name: 'api', namespace: 'default' } }
  class Cluster extends FakeTools {
    override async kubectl(args: readonly string[]): Promise<string> {
      const env = { PATH: `${folder}:/usr/bin:/bin` }
      if (args[0] === 'exec') return String(execFileSync('sh', ['-c', args.at(-1) ?? ''], { env, input: '' }))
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
    const findings = await checkQualifiedNameMigration({ settings, server: { metadata: { name: 'server' } } }, tools)
    return findings.map(({ level, text }) => `${level}: ${text}`).join('\n')
  }
  assert.match(
    await found(),
    /^problem: 1 pods have no namespace-qualified service name yet\. They run in these namespaces: shop$/,
  )
  annotations[INJECTED_METADATA_KEYS.namespacesStatus] = 'enabled'
  inSecondary('echo "No path to datacenter" >&2; exit 1')
  assert.equal(await found(), 'problem: No path to datacenter')
  inSecondary('echo api; echo shop_api')
  assert.match(await found(), /^problem: service "api" is in namespace "shop": apply the resource there$/)
  resource.metadata.namespace = 'shop'
  assert.match(await found(), /^ok: /)
})
