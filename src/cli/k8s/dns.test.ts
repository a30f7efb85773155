/**
 * Tests the exit status of `hanse k8s dns`.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ClusterTools } from '#k8s-commands'
import type { CommandContext } from '../command.ts'
import { command } from './dns.ts'

test('the command fails if cluster DNS cannot be edited, even with redirection on', async (t) => {
  const settings = { name: 'consul', domain: 'consul', injection: { dnsRedirection: { byDefault: true } } }
  const objects: Record<string, object> = {
    configmaps: { items: [{ data: { 'controller.json': JSON.stringify(settings) } }] },
    service: { spec: { clusterIP: '10.0.0.9' } },
  }
  t.mock.method(ClusterTools.prototype, 'get', async ([kind = '']: readonly string[]) => objects[kind])
  t.mock.method(ClusterTools.prototype, 'kubectl', () => assert.fail('nothing may be written'))
  const warnings: string[] = []
  const context = { flags: { string: () => undefined }, signal: t.signal, warn: (text: string) => warnings.push(text) }
  assert.equal(await command.run(context as unknown as CommandContext), 1)
  assert.match(warnings.join(), /Cluster DNS is unchanged: namespace "kube-system" has neither/)
})
