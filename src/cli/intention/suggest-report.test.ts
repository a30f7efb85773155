/**
 * Tests what `hanse intention suggest` reports about the observed period and about calls that it did not observe.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { runCommand } from '../testing/run-command.ts'

const TRAFFIC = {
  ...{ StartMs: 600_000, EndMs: 900_000 },
  Datacenters: [
    { Datacenter: 'dc1', Status: 'ok', IsLocal: true, SinceMs: 1_000 },
    { Datacenter: 'dc2', Status: 'ok', SinceMs: 840_000 },
  ],
  Edges: [{ Source: 'web', SourceDatacenter: 'dc1', Destination: 'api', DestinationDatacenter: 'dc1' }],
}

function suggest(
  words: readonly string[],
  entries: Readonly<Record<string, object>> = {},
  remoteRoutes: object[] = [],
  otherAnswers: object = {},
) {
  const lists = ['intentions', 'router', 'splitter', 'resolver'].flatMap((kind) => [
    [`GET /v1/config/service-${kind}`, { body: entries[kind] ? [{ Kind: `service-${kind}`, ...entries[kind] }] : [] }],
    [`GET /v1/effective-config/service-${kind}?own`, { status: 404 }],
    [`GET /v1/effective-config/service-${kind}?dc=dc2&own`, { status: 404 }],
  ])
  const answers = {
    ...Object.fromEntries(lists),
    'GET /v1/internal/traffic?window=1h': { body: TRAFFIC },
    'GET /v1/internal/kubernetes-services?cluster=*': { body: [] },
    'GET /v1/internal/gateway-api?dc=dc1&cluster=*': { body: {} },
    'GET /v1/internal/gateway-api?dc=dc2&cluster=*': { body: { Routes: remoteRoutes } },
    ...otherAnswers,
  }
  return runCommand(['intention', 'suggest', ...words], { answers })
}

test('the observed period begins when the last datacenter began to collect', async () => {
  const { Periods, LateStarts } = JSON.parse((await suggest(['-format=json'])).stdout)
  assert.deepEqual(Periods, [{ StartMs: 840_000, EndMs: 900_000 }])
  assert.deepEqual(LateStarts, [{ Datacenter: 'dc2', SinceMs: 840_000 }])
  assert.match((await suggest([])).stderr, /^Observed 1970-01-01T00:14:00Z to .*\ndc2: calls before /)
})

test('saved traffic brings its own gaps, and uses the routes of a datacenter that is idle now', async (context) => {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-suggest-'))
  context.after(() => rmSync(folder, { recursive: true }))
  const night = {
    ...{ StartMs: 0, EndMs: 300_000 },
    Datacenters: [{ Datacenter: 'dc2', Status: 'ok', SinceMs: 60_000, SilentServices: ['old'] }],
    Edges: [{ Source: 'job', SourceDatacenter: 'dc2', Destination: 'v1', DestinationDatacenter: 'dc2' }],
  }
  const file = join(folder, 'traffic.jsonl')
  writeFileSync(file, `${JSON.stringify(night)}\n`.repeat(2))
  const route = {
    ID: 'r',
    Services: [{ Service: 'front' }],
    Rules: [{ Backends: [{ Target: { Service: 'v1' }, Weight: 1 }] }],
  }
  const report = JSON.parse((await suggest(['-format=json', `-include=${file}`], {}, [route])).stdout)
  assert.deepEqual(
    report.Entries.map(({ Name }: { Name: string }) => Name),
    ['api', 'front', 'v1'],
  )
  assert.deepEqual(
    report.LateStarts.map(({ SinceMs }: { SinceMs: number }) => SinceMs),
    [840_000, 60_000],
  )
  assert.match(report.Warnings.join('\n'), /^in the saved traffic, dc2: .* does not report its traffic: old$/)
})

test('an inferred source is named with its reason, also if it extends permissions', async () => {
  const entries = {
    resolver: { Name: 'api', Failover: { '*': { Service: 'spare' } } },
    intentions: {
      Name: 'spare',
      Sources: [{ Name: 'web', Permissions: [{ Action: 'deny', HTTP: { PathPrefix: '/admin' } }] }],
    },
  }
  const reason =
    'spare shares a split or failover with api; allows all requests that match no L7 permission, as the default policy does now'
  const source = { Source: 'web', SourceDatacenter: '' }
  assert.deepEqual(JSON.parse((await suggest(['-format=json'], entries)).stdout).Changes, [
    { ...source, Destination: 'api', IsInferred: false, Reason: 'observed' },
    { ...source, Destination: 'spare', IsInferred: true, Reason: reason },
  ])
  assert.match(
    (await suggest([], entries)).stderr,
    new RegExp(`^Inferred .* not observed.*\\n.*\\n +web +spare +${reason}$`, 'm'),
  )
})

test("another datacenter's local intentions count only within the size that a server stores", async () => {
  const Datacenters = TRAFFIC.Datacenters.map((each) => ({ ...each, DefaultIntentionPolicy: 'deny' }))
  const Edges = TRAFFIC.Edges.map((each) => ({ ...each, DestinationDatacenter: 'dc2' }))
  const unknownCalls = async (...Sources: object[]) => {
    const { stdout } = await suggest(['-format=json'], {}, [], {
      'GET /v1/internal/traffic?window=1h': { body: { ...TRAFFIC, Datacenters, Edges } },
      'GET /v1/internal/namespace-policies?dc=dc2&cluster=*': { body: [] },
      'GET /v1/internal/local-intentions?dc=dc2&cluster=*': {
        body: [{ Kind: 'service-intentions', Name: 'api', Sources }],
      },
    })
    const { Unknown, Denied, Changes } = JSON.parse(stdout)
    assert.deepEqual([Denied, Changes], [[], []])
    return Unknown.length
  }
  const web = { Name: 'web', Action: 'allow', Type: 'consul' }
  assert.equal(await unknownCalls(web), 0)
  const many = Array.from({ length: 33 }, (_, at) => ({ ...web, Name: `s${at}`, Datacenter: `dc${at}` }))
  assert.equal(await unknownCalls(web, ...many), 1)
})
