/**
 * Compares compiled discovery chains with recorded ones. Each case replays its writes, including rejected ones, and
 * then compiles the requested chains.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { errorMessageOf, parseDuration } from '#base'
import { CompiledDiscoveryChain, type ConfigEntryKind, isConfigEntryKind } from '#codec'
import { validateConfigEntryDelete, validateConfigEntryWrite } from '../entries/check-write.ts'
import { decodeEntryValue } from '../entries/decode.ts'
import { ConfigEntrySet } from '../entries/entry-source.ts'
import { compileDiscoveryChain } from './compile.ts'
import { customizationHash } from './customization-hash.ts'

interface Write {
  readonly put?: Record<string, unknown>
  readonly delete?: string
  readonly status: number
  readonly body: string
}
interface RecordedChain {
  readonly path: string
  readonly request_body?: {
    readonly OverrideMeshGateway?: { readonly Mode: string }
    readonly OverrideProtocol?: string
    readonly OverrideConnectTimeout?: string
  }
  readonly response: {
    readonly Chain: { readonly AutoVirtualIPs: string[] | null; readonly ManualVirtualIPs: string[] | null }
  }
}
interface Case {
  readonly name: string
  readonly writes: readonly Write[]
  readonly chains: readonly RecordedChain[]
}

const { cases }: { cases: Case[] } = JSON.parse(
  readFileSync(new URL('../../../test/vectors/discovery-chain.json', import.meta.url), 'utf8'),
)
const TRUST_DOMAIN = '66679aad-6740-68de-6eb4-3b50d0fc5ad2.consul'

/** Returns the entries after a write, or the error message if the write is rejected. */
function write(entries: ConfigEntrySet, { put, delete: removed }: Write): ConfigEntrySet | string {
  try {
    if (put !== undefined) {
      const entry = validateConfigEntryWrite(entries, decodeEntryValue(put), 'dc1')
      return entries.with({ kind: entry.Kind, name: 'Name' in entry ? entry.Name : 'mesh', entry })
    }
    const [kind = '', name = ''] = (removed ?? '').split('/')
    assert.ok(isConfigEntryKind(kind))
    const known: ConfigEntryKind = kind
    validateConfigEntryDelete(entries, known, name, 'dc1')
    return entries.with({ kind: known, name, entry: undefined })
  } catch (thrown) {
    return errorMessageOf(thrown)
  }
}

assert.equal(cases.length, 33)
for (const { name, writes, chains } of cases) {
  test(`compileDiscoveryChain(): ${name}`, () => {
    let entries = new ConfigEntrySet()
    for (const step of writes) {
      const result = write(entries, step)
      if (step.status === 200) assert.ok(result instanceof ConfigEntrySet, String(result))
      else assert.equal(result, step.body)
      if (result instanceof ConfigEntrySet) entries = result
    }
    for (const { path, request_body: overrides = {}, response } of chains) {
      const url = new URL(path, 'http://localhost')
      const chain = compileDiscoveryChain(entries, {
        service: url.pathname.split('/').at(-1) ?? '',
        datacenter: url.searchParams.get('compile-dc') ?? 'dc1',
        trustDomain: TRUST_DOMAIN,
        overrideMeshGatewayMode: overrides.OverrideMeshGateway?.Mode ?? '',
        overrideProtocol: overrides.OverrideProtocol ?? '',
        overrideConnectTimeoutNs: parseDuration(overrides.OverrideConnectTimeout ?? '0s') ?? 0,
        autoVirtualIps: response.Chain.AutoVirtualIPs,
        manualVirtualIps: response.Chain.ManualVirtualIPs,
      })
      // Compared as text, so that field order is checked too.
      assert.equal(
        JSON.stringify(CompiledDiscoveryChain.toJson(chain), null, 1),
        JSON.stringify(response.Chain, null, 1),
      )
    }
  })
}

test('customizationHash() matches a real server, for single and combined overrides', () => {
  const hash = (meshGatewayMode: string, protocol: string, timeout: string) =>
    customizationHash({ meshGatewayMode, protocol, connectTimeoutNs: parseDuration(timeout) ?? 0 })
  assert.deepEqual(
    [hash('remote', '', '0s'), hash('local', '', '0s'), hash('none', '', '0s'), hash('', 'http', '0s')],
    ['dd412229', 'c225dc1c', 'fc9afadf', '1a47f6e1'],
  )
  assert.deepEqual(
    [hash('', 'grpc', '0s'), hash('', 'tcp', '0s'), hash('', '', '7s'), hash('', '', '500ms')],
    ['ef15b5b5', '96f2c150', '8b1bc506', 'a8f901bd'],
  )
  assert.deepEqual([hash('remote', '', '9s'), hash('local', 'http', '1s')], ['5e3efc4f', 'a87f24e4'])
  assert.equal(hash('', '', '0s'), '')
})

/** A series of splitters that each split to the next two. */
function doubling(count: number): ConfigEntrySet {
  const entries = [{ Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } }].map((value) =>
    decodeEntryValue(value),
  )
  for (let i = 0; i < count; i++) {
    const Splits = [
      { Weight: 50, Service: `s${i + 1}` },
      { Weight: 50, Service: `s${i + 2}` },
    ]
    entries.push(decodeEntryValue({ Kind: 'service-splitter', Name: `s${i}`, Splits }))
  }
  return new ConfigEntrySet(entries)
}

test('compileDiscoveryChain() rejects exponentially growing splitters, and reports the chain and the limit', () => {
  assert.throws(() => compileDiscoveryChain(doubling(40), { service: 's0', datacenter: 'dc1', trustDomain: 't' }), {
    code: 'CHAIN_TOO_LARGE',
    message: /^Failed to compile discovery chain "s0": more than 1024 splits in one splitter$/,
  })
})

test('compileDiscoveryChain() rejects splitters that are nested too deeply', () => {
  const entries = Array.from({ length: 100 }, (_, i) =>
    decodeEntryValue({ Kind: 'service-splitter', Name: `s${i}`, Splits: [{ Weight: 100, Service: `s${i + 1}` }] }),
  )
  assert.throws(
    () => compileDiscoveryChain(new ConfigEntrySet(entries), { service: 's0', datacenter: 'dc1', trustDomain: 't' }),
    {
      code: 'CHAIN_TOO_LARGE',
    },
  )
})

test('compileDiscoveryChain() follows a thousand redirects and detects a cycle at their end', () => {
  const redirects = Array.from({ length: 1000 }, (_, i) =>
    decodeEntryValue({ Kind: 'service-resolver', Name: `r${i}`, Redirect: { Service: `r${i + 1}` } }),
  )
  const request = { service: 'r0', datacenter: 'dc1', trustDomain: 't' }
  assert.equal(
    compileDiscoveryChain(new ConfigEntrySet(redirects), request).StartNode,
    'resolver:r1000.default.default.dc1',
  )
  const back = decodeEntryValue({ Kind: 'service-resolver', Name: 'r1000', Redirect: { Service: 'r0' } })
  assert.throws(() => compileDiscoveryChain(new ConfigEntrySet([...redirects, back]), request), {
    code: 'CHAIN_INVALID',
  })
})

test('compileDiscoveryChain() bypasses mesh gateways for an external service, wherever a mode is configured', () => {
  const service = { Kind: 'service-defaults', Name: 'c', ExternalSNI: 'c.example.com', MeshGateway: { Mode: 'remote' } }
  const everyone = { Kind: 'proxy-defaults', Name: 'global', MeshGateway: { Mode: 'local' } }
  const entries = new ConfigEntrySet([service, everyone].map((body) => decodeEntryValue(body)))
  const request = { service: 'c', datacenter: 'dc1', trustDomain: TRUST_DOMAIN }
  for (const overrideMeshGatewayMode of ['', 'local']) {
    const { Targets, CustomizationHash } = compileDiscoveryChain(entries, { ...request, overrideMeshGatewayMode })
    const [target] = Object.values(Targets ?? {})
    assert.deepEqual([target?.SNI, target?.MeshGateway.Mode], ['c.example.com', ''])
    assert.equal(CustomizationHash, '')
  }
})
