/**
 * Fuzzes the invariant of check-write.ts: after any sequence of accepted writes and deletes, every discovery chain
 * compiles and has no dangling references.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HanseError, type Random, seededRandom } from '#base'
import { type CompiledDiscoveryChain, type ConfigEntryKind, configEntryName } from '#codec'
import {
  ConfigEntrySet,
  compileDiscoveryChain,
  decodeEntryValue,
  validateConfigEntryDelete,
  validateConfigEntryWrite,
} from '../index.ts'

const SERVICES = ['a', 'b', 'c', 'd', 'e']
const one = <T>(random: Random, items: readonly T[]): T => items[random.int(items.length)]!

/** A random entry, which may conflict with the others. */
function entry(random: Random): object {
  const Name = one(random, SERVICES)
  const Service = one(random, ['', ...SERVICES])
  const ServiceSubset = one(random, ['', '', '', 'v1'])
  const Datacenter = one(random, ['', 'dc1', 'dc2'])
  const target = { Service, ServiceSubset, Datacenter }
  switch (random.int(8)) {
    case 0:
    case 1:
      return { Kind: 'service-defaults', Name, Protocol: one(random, ['', 'tcp', 'http', 'http', 'grpc']) }
    case 2:
      return { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: one(random, ['http', 'http', 'tcp']) } }
    case 3:
      return { Kind: 'service-resolver', Name, Redirect: target }
    case 4: {
      const Failover = random.int(2) === 0 ? {} : { '*': { Targets: [target, { Datacenter: 'dc3' }] } }
      return { Kind: 'service-resolver', Name, Subsets: { v1: {} }, DefaultSubset: one(random, ['', 'v1']), Failover }
    }
    case 5:
      return { Kind: 'service-splitter', Name, Splits: [{ Weight: 30 }, { Weight: 70, Service, ServiceSubset }] }
    case 6:
      return {
        Kind: 'service-router',
        Name,
        Routes: [{ Match: { HTTP: { PathPrefix: '/x' } }, Destination: { Service, ServiceSubset } }],
      }
    default: {
      const Permissions = [{ Action: 'allow', HTTP: { PathPrefix: '/' } }]
      return { Kind: 'service-intentions', Name, Sources: [{ Name: '*', Permissions }] }
    }
  }
}

const KINDS: readonly ConfigEntryKind[] = [
  'service-defaults',
  'proxy-defaults',
  'service-resolver',
  'service-splitter',
  'service-router',
]

function step(entries: ConfigEntrySet, random: Random): ConfigEntrySet {
  if (random.int(4) === 0) {
    const kind = one(random, KINDS)
    const name = kind === 'proxy-defaults' ? 'global' : one(random, SERVICES)
    validateConfigEntryDelete(entries, kind, name, 'dc1')
    return entries.with({ kind, name, entry: undefined })
  }
  const stored = validateConfigEntryWrite(entries, decodeEntryValue(entry(random)), 'dc1')
  return entries.with({ kind: stored.Kind, name: configEntryName(stored), entry: stored })
}

/** Asserts that every referenced node and target exists and that split weights sum to 100. */
function assertClosed(chain: CompiledDiscoveryChain): void {
  const nodes = chain.Nodes ?? {}
  assert.ok(Object.hasOwn(nodes, chain.StartNode))
  for (const node of Object.values(nodes)) {
    for (const next of [...(node?.Routes ?? []), ...(node?.Splits ?? [])])
      assert.ok(next && Object.hasOwn(nodes, next.NextNode))
    for (const id of [node?.Resolver?.Target ?? [], node?.Resolver?.Failover?.Targets ?? []].flat()) {
      assert.ok(Object.hasOwn(chain.Targets ?? {}, id))
    }
    const weights = (node?.Splits ?? []).reduce((sum, split) => sum + (split?.Weight ?? 0), 0)
    if (node?.Type === 'splitter') assert.ok(Math.abs(weights - 100) < 0.1, `weights add up to ${weights}`)
  }
}

test('every chain compiles after every accepted write; rejected writes throw typed errors and change nothing', () => {
  const random = seededRandom(1_414)
  let accepted = 0
  let refused = 0
  for (let run = 0; run < 40; run++) {
    let entries = new ConfigEntrySet()
    for (let i = 0; i < 60; i++) {
      try {
        entries = step(entries, random)
        accepted++
      } catch (thrown) {
        assert.ok(thrown instanceof HanseError, String(thrown))
        refused++
        continue
      }
      for (const service of SERVICES) {
        assertClosed(compileDiscoveryChain(entries, { service, datacenter: 'dc1', trustDomain: 't' }))
      }
    }
  }
  assert.ok(accepted > 500 && refused > 300, `${accepted} accepted, ${refused} refused`)
})
