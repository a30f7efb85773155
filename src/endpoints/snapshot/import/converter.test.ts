/**
 * Tests the conversion of Consul's snapshots: what stops an import, what it only reports, and damaged archives.
 */

import assert from 'node:assert/strict'
import { createPrivateKey, generateKeyPairSync } from 'node:crypto'
import { tmpdir } from 'node:os'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { gunzipSync, gzipSync } from 'node:zlib'
import { AuthorizerCache } from '#acl'
import { HanseError, seededRandom, systemClock, systemRandom } from '#base'
import { createCertificateAuthority, type MsgpackValue, StoreIdentity, TokenCompromiseEvent } from '#codec'
import { type ConsulRecord, type SnapshotRecord, SpoolFile } from '#snapshot'
import { IMPORT_HOLD_MS, type ReadTx, type State } from '#state'
import {
  configEntry,
  consulArchive,
  edited,
  type Fields,
  packed,
  record,
  recordedSnapshot,
  recordsOf,
  stateOf,
} from '../../../../test/support/consul-snapshots.ts'
import { rounds } from '../../../../test/support/long.ts'
import { withState } from '../../../state/testing/test-state.ts'
import { readCompromiseCutoff, recordCompromiseCutoff } from '../../acl/compromise-cutoff.ts'
import { receiveSnapshot } from '../received-snapshot.ts'
import { awaitsImport } from './first-import.ts'
import { summarizeConsulSnapshot } from './summary.ts'

const [PRIMARY, OLD] = [await recordsOf('primary'), await recordsOf('consul-1.7')]
const SITE = {
  datacenter: 'dc1',
  primaryDatacenter: 'dc1',
  defaultPolicy: 'deny',
  wallMs: 1,
  dropPeerings: true,
} as const
const ID = '99999999-0000-4000-8000-000000000000'

const summarize = async (records: readonly ConsulRecord[], defaultPolicy: 'allow' | 'deny' = 'deny') =>
  summarizeConsulSnapshot(Readable.from([await consulArchive(records)]), { defaultPolicy })

async function received(archive: Buffer): Promise<readonly SnapshotRecord[]> {
  const spool = await SpoolFile.open(tmpdir())
  try {
    const { records } = await receiveSnapshot(Readable.from([archive]), spool, SITE)
    const all: SnapshotRecord[] = []
    for await (const batch of records()) all.push(...batch)
    return all
  } finally {
    await spool.close()
  }
}

async function imported(records: readonly ConsulRecord[], check: (tx: ReadTx) => void): Promise<void> {
  const stored = await received(await consulArchive(records))
  await withState(async (state) => {
    await state.restore(Readable.from([stored]), 1)
    state.read(check)
  })
}

const token = (fields: Fields) => record('ACLToken', { AccessorID: ID, SecretID: 'a-secret', ...fields })
const intentions = (source: Fields, more: Fields = {}) =>
  configEntry({ Kind: 'service-intentions', Name: 'x', Sources: [{ Name: 'a', ...source }], ...more })
const unknownType = (byte: number, value: MsgpackValue = {}) => ({ byte, type: undefined, value: packed(value) })
const instance = (fields: Fields) =>
  record('Register', { Node: 'n', Address: '10.0.0.9', Service: { ID: 'edge', Service: 'edge', ...fields } })
const badRegex = (Action: string) => ({ Permissions: [{ Action, HTTP: { PathRegex: '(' } }] })
const rule = (BindType: string) =>
  record('ACLBindingRule', { ID, AuthMethod: 'ci', Selector: '((', BindType, BindName: 'x' })

test('a summary names the datacenter, its servers, agents and peers', async () => {
  const { datacenter, role, version, servers, agents, peerings, refusals } = await summarize(PRIMARY)
  assert.deepEqual(
    [datacenter, role, version, servers.map(({ Node }) => Node), agents.map(({ Node }) => Node), peerings, refusals],
    ['dc1', 'primary', '1.17.0', ['old-server'], ['agent-1'], ['partner'], []],
  )
  const secondary = await summarize(await recordsOf('secondary'))
  assert.deepEqual([secondary.datacenter, secondary.role, secondary.refusals], ['dc2', 'secondary', []])
  assert.match(secondary.skipped.join('\n'), /which ran on an old server: client2 on dc2-s1/)
})

test('a record whose loss would widen access is refused, without revealing a secret', async () => {
  const cases: readonly (readonly [ConsulRecord, RegExp])[] = [
    [unknownType(50), /type 50: Hanse does not know/],
    [unknownType(4), /type 4: .*before Consul 1\.4/],
    [unknownType(70), /Enterprise/],
    [token({ BoundCIDRs: ['10.0.0.0/8'] }), /token "9999.*BoundCIDRs/],
    [token({ ServiceIdentities: [{ ServiceName: 'a', Zones: ['z'] }] }), /ServiceIdentities\[0\]\.Zones/],
    [token({ Namespace: 'team' }), /Namespace/],
    [token({ TemplatedPolicies: [{ TemplateName: 'builtin/later' }] }), /builtin\/later/],
    [token({ Rules: 'key "a" { policy = "deny" }' }), /legacy rules/],
    [token({ Rules: 'service "a" { policy = "write" intentions = "deny" }' }), /legacy rules/],
    [token({ Rules: 'key "a" { policy = "read" }', Policies: [{ ID }] }), /legacy rules/],
    [token({ Rules: 'key {{' }), /legacy rules/],
    [token({ Local: 'yes' }), /record \d+ \(ACLToken\)/],
    [record('ACLPolicy', { ID, Name: 'p', Rules: 'key "a" { policy = "never" }' }), /policy "p"/],
    [record('ACLRole', { ID, Name: 'r', Until: 5 }), /role "r".*Until/],
    [record('ACLAuthMethod', { Name: 'm', Type: 'jwt', RequireMFA: true }), /auth method "m".*RequireMFA/],
    [rule('role'), /binding rule.*Selector/],
    [configEntry({ Kind: 'rate-limit', Name: 'x' }), /kind "rate-limit"/],
    [intentions({ Action: 'allow', Hours: '9-17' }), /Sources\[0\]\.Hours/],
    [intentions({ Action: 'deny', SamenessGroup: 'g' }), /service-intentions "x".*SamenessGroup/],
    [intentions({ Name: 'a*', Permissions: [{ Action: 'allow', HTTP: { PathExact: '/a' } }] }), /intentions "x"/],
    [intentions(badRegex('deny')), /service-intentions "x".*PathRegex/],
    [intentions({ Action: 'allow' }, { JWT: { Providers: [{ Name: 'none' }] } }), /JWT provider "none"/],
    [configEntry({ Kind: 'service-defaults', Name: 'x', EnvoyExtensions: [{ Name: 'later' }] }), /EnvoyExtensions/],
    [record('PreparedQuery', { ID, Name: 'q', Token: 'a-secret', Service: { OnlyFor: 'x' } }), /Service\.OnlyFor/],
    [record('KVS', { Key: 'huge', Value: Buffer.alloc(1 << 20) }), /"kv\/huge".*limit/],
  ]
  for (const [added, reason] of cases) {
    const { refusals } = await summarize([...PRIMARY, added])
    assert.match(refusals.join('\n'), reason)
    assert.doesNotMatch(refusals.join('\n'), /a-secret/)
  }
  assert.match((await summarize(OLD, 'allow')).refusals.join(), /token "9fed8d7f.*legacy rules/)
})

test('a record whose loss only narrows access is reported', async () => {
  const cases: readonly (readonly [ConsulRecord, RegExp])[] = [
    [record('ACLAuthMethod', { Name: 'aws', Type: 'aws-iam' }), /logins with auth method "aws"/],
    [rule('service'), /binding rule.*Selector/],
    [token({ Type: 'management', Namespace: 'default', Later: [] }), /legacy management tokens.*9999/],
    [intentions({ Name: 'a*', Action: 'allow' }), /service-intentions "x"/],
    [intentions(badRegex('allow')), /a part of service-intentions "x"/],
    [configEntry({ Kind: 'service-resolver', Name: 'x', Later: 1 }), /Hanse ignores Later/],
    [
      configEntry({
        Kind: 'service-defaults',
        Name: 'x',
        Protocol: 'tcp',
        EnvoyExtensions: [{ Name: 'builtin/lua', Required: true, Arguments: { Listener: 'inbound', Script: 'x' } }],
      }),
      /traffic that service-defaults "x" protects: EnvoyExtensions\[0\] is required/,
    ],
    [instance({ Kind: 'mesh-gateway' }), /without mesh:write: .*edge on n/],
    [instance({ Kind: 'connect-proxy', Proxy: { Config: { envoy_public_listener_json: '{' } } }), /invalid: edge on n/],
  ]
  for (const [added, line] of cases) {
    const { refusals, skipped } = await summarize([...PRIMARY, added])
    assert.deepEqual(refusals, [])
    assert.match(skipped.join('\n'), line)
  }
})

test("a CA in Vault keeps its roots and cluster ID, but neither a key nor Vault's settings", async () => {
  const Config = {
    Token: 'a-secret',
    auth_method: { params: { jwt: 'a-secret' } },
    RootPKIPath: 'mesh',
    LeafCertTTL: '5h',
  }
  const company = createCertificateAuthority({ days: 30, domain: 'corp' }, { clock: systemClock, random: systemRandom })
  const chained = edited(PRIMARY, 'ConnectCA', ({ RootCert }) => ({ RootCert: `${RootCert}${company.certPem.trim()}` }))
  const records = edited(chained, 'ConnectCAConfig', () => ({ Provider: 'vault', Config }))
  const [plain, summary] = [await summarize(PRIMARY), await summarize(records)]
  assert.deepEqual(
    [summary.refusals, summary.skipped, summary.role, summary.clusterId, summary.activeRootId],
    [[], plain.skipped, 'unknown', plain.clusterId, plain.activeRootId],
  )
  const { rootPem = '', hasParents, rootPkiPath } = summary.vault ?? {}
  assert.deepEqual([rootPem.match(/BEGIN/g)?.length, hasParents, rootPkiPath], [1, true, 'mesh'])
  assert.doesNotMatch(JSON.stringify(summary), /a-secret/)
  await imported(records, (tx) => {
    const { Configuration, Roots } = tx.caRoots() ?? assert.fail()
    assert.deepEqual([Configuration.Provider, Configuration.Config?.['LeafCertTTL']], ['vault', '5h'])
    assert.doesNotMatch(JSON.stringify([Configuration, tx.caAuthority()]), /a-secret|mesh|PRIVATE KEY/)
    assert.deepEqual(
      Roots?.map(({ RootCert }) => RootCert.endsWith('-\n')),
      [true, true],
    )
  })
})

test('any other CA needs the built-in provider and a matching key, in any encoding', async () => {
  const refusals = async (records: readonly ConsulRecord[]) => (await summarize(records)).refusals.join()
  const aws = edited(PRIMARY, 'ConnectCAConfig', () => ({ Provider: 'aws-pca', Config: { Token: 'a-secret' } }))
  assert.match(await refusals(aws), /^the mesh CA: its provider is "aws-pca".*built-in provider[^:]*$/)
  const other = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ type: 'pkcs1', format: 'pem' })
  const stale = record('ConnectCAProviderState', { ID: 'stale', PrivateKey: other })
  assert.equal(await refusals([stale, ...PRIMARY]), '')
  const keyless = PRIMARY.filter(({ type }) => type !== 'ConnectCAProviderState')
  assert.match(await refusals([stale, ...keyless]), /none of its private keys/)
  const pkcs8 = edited(PRIMARY, 'ConnectCAProviderState', ({ PrivateKey }) => ({
    PrivateKey: createPrivateKey(String(PrivateKey)).export({ type: 'pkcs8', format: 'pem' }),
  }))
  const configured = edited(pkcs8, 'ConnectCAConfig', () => ({
    Config: { LeafCertTTL: '5h', PrivateKey: other, Later: 1 },
  }))
  assert.match((await summarize(configured)).skipped.join(), /settings of the CA: Later/)
  await imported(configured, (tx) => {
    const [retired, active] = tx.caRoots()?.Roots ?? []
    const { Config } = tx.caRoots()?.Configuration ?? {}
    assert.deepEqual([Config?.['LeafCertTTL'], Config?.['PrivateKey']], ['5h', undefined])
    const { Chain, PruneAtMs, NextSerial = 0 } = tx.caAuthority() ?? {}
    assert.deepEqual(Chain, active?.IntermediateCerts)
    assert.deepEqual(PruneAtMs, { [retired?.ID ?? '']: Date.parse(retired?.RotatedOutAt ?? '') + 10 * 3_600_000 })
    assert.equal(NextSerial, 18 + 1_000_000_000)
  })
})

test('a legacy intention for all namespaces does not outrank a deny', async () => {
  const legacy = (at: number, SourceName: string, DestinationNS: string, Action: string, Precedence: number) =>
    record('Intention', {
      ...{ ID: `${ID.slice(0, -1)}${at}`, SourceNS: 'default', SourceName, DestinationNS, DestinationName: '*' },
      ...{ Action, Precedence, SourceType: 'consul' },
    })
  const added = [
    legacy(1, 'web', '*', 'allow', 3),
    legacy(2, '*', 'default', 'deny', 5),
    legacy(3, 'api', 'default', 'allow', 6),
  ]
  await imported([...OLD, ...added], (tx) => {
    const sources = tx.federationEntries.get('service-intentions', '*')?.Sources
    assert.deepEqual(
      sources?.map((each) => `${each?.Name} ${each?.Action}`),
      ['api allow', '* deny'],
    )
  })
})

test('sessions expire again, bindings are recomputed, and built-in policies get the current rules', () =>
  imported(PRIMARY, (tx) => {
    const timed = tx.sessions.all().filter(({ TTL }) => TTL !== '')
    assert.deepEqual([timed.length, tx.sessions.renewals().map(({ ID }) => ID)], [1, timed.map(({ ID }) => ID)])
    assert.equal(tx.federationEntries.get('bound-api-gateway', 'edge')?.Listeners?.[0]?.Routes?.[0]?.Name, 'site')
    assert.deepEqual([tx.services.named('consul'), tx.federationStates.all().length], [[], 1])
    assert.deepEqual(tx.virtualAddresses.get('api')?.Manual, ['10.96.0.7'])
  }).then(() =>
    imported(OLD, (tx) => assert.match(tx.aclPolicies.byName('global-management')?.Rules ?? '', /mesh = "write"/)),
  ))

async function importInto(state: State, isSwitched: boolean): Promise<void> {
  await state.write((tx) => tx.dataSet() ?? tx.putDataSet(StoreIdentity.of({ ID })))
  const imported = { index: 1000, wallMs: 1, hasAgents: false, isSwitched }
  await state.restore(Readable.from([await received(recordedSnapshot('primary'))]), 1e9, undefined, { imported })
}

test('a compromise cutoff notices a restore of imported data', () =>
  withState(async (state) => {
    await importInto(state, true)
    const event = TokenCompromiseEvent.of({ ID, At: '2026-01-01T00:00:00Z' })
    await state.write((tx) => recordCompromiseCutoff(tx, event, { inPrimary: true }))
    assert.equal(state.read(readCompromiseCutoff).value?.isRestored, false)
    const saved: SnapshotRecord[] = []
    const { index } = await state.dump((records) => saved.push(...records))
    await state.restore(Readable.from([saved]), index)
    assert.equal(state.read(readCompromiseCutoff).value?.isRestored, true)
  }))

test('an import after the switch is a rollback, which secondaries notice by a higher ModifyIndex', () =>
  withState(async (state) => {
    const lowest = () =>
      Math.min(...state.read((tx) => tx.federationEntries.all()).value.map((each) => each.ModifyIndex))
    await importInto(state, false)
    await importInto(state, true)
    const before = state.index
    assert.ok(lowest() < 1000)
    await importInto(state, false)
    assert.ok(lowest() > before)
  }))

test('a secondary awaits another import only while the last one is held', () =>
  withState(async (state) => {
    await importInto(state, false)
    const awaits = (wallMs: number) => state.read((tx) => awaitsImport(tx, 'dc0', wallMs)).value
    assert.deepEqual([awaits(2), awaits(2 + IMPORT_HOLD_MS)], [true, false])
  }))

test('records in any order and of any size are stored in the order of their UTF-8 keys (property)', async () => {
  const random = seededRandom(3)
  const letters = ['a', 'é', '\uffee', '😀', '/']
  const values = new Map<string, Buffer>()
  for (let at = 0; at < 3000; at++) {
    const key = `z${Array.from({ length: 6 }, () => letters[random.int(letters.length)]).join('')}`
    values.set(key, Buffer.alloc(at % 200 === 0 ? 400_000 : 1 + random.int(500), key))
  }
  const added = [...values].map(([Key, Value]) => record('KVS', { Key, Value }))
  await imported([...added, ...PRIMARY], (tx) => {
    const wanted = [...values].sort(([a], [b]) => Buffer.compare(Buffer.from(a), Buffer.from(b)))
    assert.deepEqual(
      tx.kv.list('z').map(({ Key, Value }) => [Key, Value]),
      wanted,
    )
  })
})

test('a damaged archive is rejected, and damaged records never give an unloadable store (property)', async () => {
  const random = seededRandom(7)
  const whole = recordedSnapshot('primary')
  const [intact, tar, state] = [await received(whole), gunzipSync(whole), stateOf(PRIMARY)]
  const damage = (original: Buffer) => {
    const [bytes, at] = [Buffer.from(original), random.int(original.length)]
    if (random.int(4) === 0) return bytes.subarray(0, at)
    bytes[at] = (bytes[at] ?? 0) ^ (1 << random.int(8))
    return bytes
  }
  const codes = new Set<string>()
  for (let round = 0; round < rounds(45, 180); round++) {
    const hasValidSums = round % 3 === 2
    const archive = hasValidSums
      ? await consulArchive(damage(state))
      : round % 3
        ? gzipSync(damage(tar))
        : damage(whole)
    const outcome = await received(archive).catch((error: unknown) => {
      assert.ok(error instanceof HanseError && error.code.startsWith('SNAPSHOT_'), `round ${round}: ${error}`)
      if (!hasValidSums) assert.doesNotMatch(error.code, /IMPORT/, 'damage must be reported as damage')
      codes.add(error.code)
    })
    if (outcome && !hasValidSums) assert.deepEqual(outcome, intact, `round ${round}`)
    else if (outcome) await withState((target) => target.restore(Readable.from([outcome]), 1))
  }
  assert.ok(codes.has('SNAPSHOT_DAMAGED') && codes.has('SNAPSHOT_IMPORT_REFUSED'), [...codes].join())
})

test('a bound-api-gateway with maps as map keys is skipped', async () => {
  const entry = Buffer.concat([
    packed('bound-api-gateway'),
    Buffer.from([0x81]),
    packed('Entry'),
    Buffer.from([0x81]),
    packed({ Name: 'a' }, []),
  ])
  assert.deepEqual((await summarize([...PRIMARY, record('ConfigEntry', entry)])).refusals, [])
})

test("an import records the index of Consul's config entries, and counts skipped defaults", async (t) => {
  const factsOf = async (records: readonly ConsulRecord[]) => {
    const spool = await SpoolFile.open(tmpdir())
    t.after(() => spool.close())
    return (await receiveSnapshot(Readable.from([await consulArchive(records)]), spool, SITE)).imported?.config
  }
  for (const records of [PRIMARY, OLD]) {
    const facts = await factsOf(records)
    assert.ok(facts && facts.ConfigIndex > 1)
    const invalid = configEntry({ Kind: 'service-defaults', Name: 'invalid', BalanceInboundConnections: 'unknown' })
    assert.equal((await factsOf([...records, invalid]))?.DefaultsCount, facts.DefaultsCount + 1)
  }
})

test('an imported policy with a repeated key keeps its deny', () => {
  const Rules = '{"key_prefix":{"s":{"policy":"deny"}},"key_prefix":{"":{"policy":"read"}}}'
  return imported([...PRIMARY, record('ACLPolicy', { ID, Name: 'repeated', Rules })], (tx) => {
    const allows = new AuthorizerCache({ defaultPolicy: 'deny' }).of([tx.aclPolicies.byName('repeated')!])
    assert.deepEqual([allows.keyRead('s'), allows.keyRead('a')], [false, true])
  })
})
