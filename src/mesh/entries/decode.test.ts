/**
 * Tests config entry decoding: accepted key spellings, rejected input, and that all errors are typed.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { HanseError, seededRandom } from '#base'
import { CONFIG_ENTRY_KINDS, type ConfigEntry, configEntryToJson, encodeGoJson, parseHcl } from '#codec'
import { ConfigEntrySet, decodeEntryJson, decodeEntryValue, normalizeAndHashEntry, validateEntry } from '../index.ts'

/** The entry's API JSON, without the hash. */
function shown(entry: ConfigEntry): string {
  return encodeGoJson(configEntryToJson({ ...entry, Hash: 0 }))
}

const problemOf = (read: () => unknown): string => {
  try {
    read()
  } catch (thrown) {
    if (thrown instanceof HanseError) return thrown.message
    throw thrown
  }
  return 'accepted'
}

test('a number that does not fit its field is an error', () => {
  const problem = (Kind: string, fields: object) => problemOf(() => decodeEntryValue({ Kind, Name: 'web', ...fields }))
  for (const RequestsPerSecond of [0.5, '1.9'])
    assert.match(
      problem('service-defaults', { RateLimits: { InstanceLevel: { RequestsPerSecond } } }),
      /'RateLimits.InstanceLevel.RequestsPerSecond' as int: .* is not a whole number/,
    )
  assert.match(problem('service-router', { Routes: [{ Destination: { NumRetries: -0.5 } }] }), /not a whole number/)
  assert.match(problem('service-resolver', { ConnectTimeout: 0.5 }), /not a whole number/)
  assert.match(problem('service-resolver', { ConnectTimeout: 1e30 }), /out of range/)
  assert.match(problem('service-splitter', { Splits: [{ Weight: 1e40 }] }), /out of range/)
  assert.equal(problem('service-defaults', { MaxInboundConnections: '1e3' }), 'accepted')
})

test('decodeEntryJson() and decodeEntryValue() give the same entry for every spelling', () => {
  const hcl = `
    Kind = "service-resolver"
    Name = "web"
    connect_timeout = "15s"
    default_subset = "v1"
    subsets {
      v1 { filter = "Service.Meta.version == v1" }
      v2 { filter = "Service.Meta.version == v2" only_passing = true }
    }
    failover "*" { targets = [{ datacenter = "dc2" }] }
    load_balancer { policy = "ring_hash" ring_hash_config { minimum_ring_size = 1024 } hash_policies { source_ip = "true" } }
  `
  const json = {
    Kind: 'service-resolver',
    Name: 'web',
    ConnectTimeout: 15_000_000_000,
    DefaultSubset: 'v1',
    Subsets: {
      v1: { Filter: 'Service.Meta.version == v1' },
      v2: { Filter: 'Service.Meta.version == v2', OnlyPassing: true },
    },
    Failover: { '*': { Targets: [{ Datacenter: 'dc2' }] } },
    LoadBalancer: { Policy: 'ring_hash', RingHashConfig: { MinimumRingSize: '1024' }, HashPolicies: [{ SourceIP: 1 }] },
  }
  const fromHcl = decodeEntryValue(parseHcl(hcl, { file: 'web.hcl' }))
  assert.deepEqual(fromHcl, decodeEntryJson(JSON.stringify(json)))
  assert.match(shown(fromHcl), /^\{"ConnectTimeout":"15s","Kind":"service-resolver","Name":"web",/)
})

test('opaque config keeps the spelling of its keys, decodes numbers as floats and drops nulls', () => {
  const entry = decodeEntryJson(
    '{"kind":"proxy-defaults","name":"global","config":{"envoy_x":{"A_b":[1,null,"c"]},"none":null,"big":9007199254740993}}',
  )
  assert.ok(entry.Kind === 'proxy-defaults')
  assert.deepEqual(entry.Config, { envoy_x: { A_b: [1, 'c'] }, big: 9_007_199_254_740_992 })
})

test('one error lists all unknown keys or all undecodable values', () => {
  const body = (json: unknown) => problemOf(() => decodeEntryJson(JSON.stringify(json)))
  assert.equal(
    body({ Kind: 'service-splitter', Name: 'x', Splits: [{ Weight: 100, Wieght: 1 }], zzz: 1 }),
    'Request decoding failed: 2 errors occurred:\n\t* invalid config key "Splits[0].Wieght"\n\t* invalid config key "zzz"\n\n',
  )
  assert.equal(
    body({ Kind: 'service-resolver', Name: {}, ConnectTimeout: '5', Subsets: 'x' }),
    `Request decoding failed: 3 error(s) decoding:

* 'Name' expected type 'string', got unconvertible type 'map[string]interface {}'
* 'Subsets' expected a map, got 'string'
* error decoding 'ConnectTimeout': time: missing unit in duration "5"`,
  )
  assert.equal(body([]), 'Request decoding failed: Payload does not contain a kind/Kind key at the top level')
  assert.equal(body({ Kind: 7 }), 'Request decoding failed: Kind value in payload is not a string')
  assert.equal(
    body({ Kind: 'mesh', Partition: 'a' }),
    'Request decoding failed: 1 error occurred:\n\t* invalid config key "Partition", partitions are a consul enterprise feature\n\n',
  )
})

test('keys such as __proto__ and constructor are ordinary data', () => {
  const entry = decodeEntryJson('{"Kind":"service-resolver","Name":"x","Subsets":{"__proto__":{},"constructor":{}}}')
  assert.ok(entry.Kind === 'service-resolver')
  assert.deepEqual(Object.keys(entry.Subsets ?? {}), ['__proto__', 'constructor'])
  assert.equal(
    problemOf(() => decodeEntryJson('{"Kind":"__proto__"}')),
    'Request decoding failed: invalid config entry kind: __proto__',
  )
})

test('normalizeAndHashEntry(): the hash depends on the content, not on the indexes', () => {
  const entry = normalizeAndHashEntry(decodeEntryValue({ Kind: 'service-defaults', Name: 'x', Protocol: 'http' }))
  assert.equal(normalizeAndHashEntry({ ...entry, CreateIndex: 7, ModifyIndex: 9 }).Hash, entry.Hash)
  assert.notEqual(
    normalizeAndHashEntry(decodeEntryValue({ Kind: 'service-defaults', Name: 'y', Protocol: 'http' })).Hash,
    entry.Hash,
  )
})

test('ConfigEntrySet: a change returns a new set and leaves the original unchanged', () => {
  const before = new ConfigEntrySet([
    decodeEntryValue({ Kind: 'mesh' }),
    decodeEntryValue({ Kind: 'service-defaults', Name: 'b' }),
  ])
  const added = before.with({
    kind: 'service-defaults',
    name: 'a',
    entry: decodeEntryValue({ Kind: 'service-defaults', Name: 'a' }),
  })
  assert.deepEqual(
    added.all('service-defaults').map(({ Name }) => Name),
    ['a', 'b'],
  )
  assert.equal(added.with({ kind: 'mesh', name: 'mesh', entry: undefined }).get('mesh', 'mesh'), undefined)
  assert.deepEqual(
    before.entries().map(({ Kind }) => Kind),
    ['mesh', 'service-defaults'],
  )
})

const { exchanges }: { exchanges: { method: string; path: string; body?: string }[] } = JSON.parse(
  readFileSync(new URL('../../../test/vectors/http-mesh.json', import.meta.url), 'utf8'),
)
const bodies = exchanges.flatMap(({ path, body }) =>
  body !== undefined && path.startsWith('/v1/config') ? [body] : [],
)

test('fuzz: mutated JSON and HCL are decoded or rejected with a typed error', () => {
  const random = seededRandom(4)
  const pieces = [
    '{',
    '}',
    '[',
    ']',
    '"',
    ':',
    ',',
    'null',
    '1e999',
    '-1',
    '=',
    '\\',
    '<<E',
    'Kind',
    '"*"',
    '\u0000',
    'é',
  ]
  for (let round = 0; round < 4000; round++) {
    let text = bodies[random.int(bodies.length)]!
    for (let changes = 1 + random.int(3); changes > 0; changes--) {
      const at = random.int(text.length)
      text = text.slice(0, at) + pieces[random.int(pieces.length)] + text.slice(at + random.int(4))
    }
    try {
      const entry =
        round % 2 === 0 ? decodeEntryJson(text) : decodeEntryValue(parseHcl(text.slice(1, -1), { file: 'fuzz.hcl' }))
      const stored = normalizeAndHashEntry(entry)
      validateEntry(stored)
      configEntryToJson(stored)
    } catch (thrown) {
      assert.ok(thrown instanceof HanseError, `${String(thrown)}\n${text}`)
    }
  }
})

/** A small random value. */
function anything(random: ReturnType<typeof seededRandom>, depth: number): unknown {
  const leaves = [null, true, 0, -5, 1.5, '', 'x', '5s', '*', '/']
  if (depth === 0 || random.float() < 0.4) return leaves[random.int(leaves.length)]
  if (random.float() < 0.4) return Array.from({ length: random.int(3) }, () => anything(random, depth - 1))
  return {
    [['Name', 'Action', 'HTTP', 'Service', 'v1', 'Targets', 'Mode'][random.int(7)]!]: anything(random, depth - 1),
  }
}

test('fuzz: any value in any field of any kind is decoded or rejected with a typed error', () => {
  const random = seededRandom(11)
  for (let round = 0; round < 6000; round++) {
    const kind = CONFIG_ENTRY_KINDS[random.int(CONFIG_ENTRY_KINDS.length)]!
    const fields = Object.keys(configEntryToJson(decodeEntryValue({ Kind: kind })) as object)
    const extra = [
      'Sources',
      'Routes',
      'Splits',
      'Subsets',
      'Failover',
      'Redirect',
      'Listeners',
      'Services',
      'Config',
      'TLS',
    ]
    const field = [...fields, ...extra][random.int(fields.length + extra.length)]!
    try {
      validateEntry(normalizeAndHashEntry(decodeEntryValue({ Name: 'x', [field]: anything(random, 4), Kind: kind })))
    } catch (thrown) {
      assert.ok(thrown instanceof HanseError, `${kind}.${field}: ${thrown instanceof Error ? thrown.stack : thrown}`)
    }
  }
})
