/**
 * Tests the webhook's warnings about a change, with the entries of a real server.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { resolveDefaults } from '#base'
import { eventually } from '../../../../test/support/eventually.ts'
import { testServers } from '../../../../test/support/servers.ts'
import { FLAT_SERVICE_NAMING } from '../../definitions/naming.ts'
import { readAppliedEntries } from './applied-entries.ts'
import type { ReviewContext } from './change-warnings.ts'
import { changeWarnings, findEntryChanges } from './resource-review.ts'

type Spec = Readonly<Record<string, unknown>> | undefined

test('the warnings about a change compare it with what the servers apply', { timeout: 30_000 }, async (context) => {
  const { client } = await (await testServers(context, { bootstrap_expect: 1 })).start('s1')
  const put = (owner: string, entry: object) => {
    const Meta = { 'external-source': 'kubernetes', 'consul.hashicorp.com/source-datacenter': owner }
    return eventually('it is stored', () =>
      client.expect('PUT', '/v1/config', { body: { Name: 'api', Meta, ...entry } }),
    )
  }
  async function warn(kind: string, from: Spec, to: Spec, more: Partial<ReviewContext> = {}) {
    const [before = null, after = null] = [from, to].map((spec) => spec && { metadata: { name: 'api' }, spec })
    const changes = findEntryChanges(kind, { before, after }, 'dc1', FLAT_SERVICE_NAMING)
    const entryKind = (changes[0]?.before ?? changes[0]?.after)?.Kind
    const applied = entryKind && (await readAppliedEntries(() => client, entryKind, ['api'], 'terminating-gateway'))
    const place = { datacenter: 'dc1', hasLocalEntries: true, isSecondary: true }
    return changeWarnings(changes, { ...place, applied, ...more }).join('\n')
  }
  const [http, grpc] = [{ protocol: 'http' }, { protocol: 'grpc' }]

  await put('dc2', { Kind: 'service-defaults', Protocol: 'http' })
  assert.equal(await warn('ServiceDefaults', undefined, http), '', 'an identical copy changes nothing')
  assert.equal(await warn('ServiceDefaults', http, http), '')
  assert.match(await warn('ServiceDefaults', http, grpc), /drain.*\n.*protocol must be the same/)
  assert.doesNotMatch(await warn('ServiceDefaults', http, grpc, { isSecondary: false }), /must be the same/)
  assert.match(
    await warn('ServiceDefaults', http, undefined),
    /^The federation's .* "dc2" keeps, applies in this cluster/,
  )
  assert.match(await warn('ServiceDefaults', http, undefined, { applied: undefined }), /^Changing the protocol/)

  const lua = { name: 'builtin/lua', required: true, arguments: { Listener: 'inbound', Script: 'return' } }
  const guarded = { ...http, envoyExtensions: [lua] }
  await put('dc1', { Kind: 'service-defaults', ...guarded })
  assert.match(
    await warn('ServiceDefaults', guarded, undefined, { hasLocalEntries: false }),
    /required Envoy ext.*no grant/,
  )
  assert.doesNotMatch(await warn('ServiceDefaults', guarded, undefined), /no grant|applies in this cluster/)

  await put('dc1', { Kind: 'terminating-gateway', Name: 'out', Services: [{ Name: 'api', CAFile: 'system' }] })
  const external = { destination: { addresses: ['api.example.com'], port: 80 } }
  assert.match(
    await warn('ServiceDefaults', undefined, external, { defaults: resolveDefaults('0.4') }),
    /needs defaults 0\.5 for protocols other than TLS\n.*sends TLS to port 80 of "api"/,
  )

  const subsets = { v1: { filter: 'Service.Meta.v == "1"' } }
  await put('dc1', { Kind: 'service-resolver', subsets })
  assert.match(await warn('ServiceResolver', { subsets }, {}), /removed subset "v1"/)

  const intentions = (action: string) => ({ destination: { name: 'api' }, sources: [{ name: 'web', action }] })
  await put('dc1', { Kind: 'service-intentions', Sources: intentions('allow').sources })
  assert.match(await warn('ServiceIntentions', intentions('allow'), intentions('deny')), /deny for "web" holds in all/)
  await put('dc2', { Kind: 'service-intentions', Sources: intentions('allow').sources })
  assert.equal(await warn('ServiceIntentions', intentions('allow'), intentions('deny')), '')
})
