/**
 * A stream that adopts the resources of a reconnecting Envoy sends the same as one that renders them.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Clock, Metrics, sleep } from '#base'
import { loadXdsHandlers } from '#xds'
import { rounds } from '../support/long.ts'
import { playAll } from '../xds-diff/play.ts'
import type { Recording, Scenario } from '../xds-diff/scenario.ts'
import { generatedScenario } from '../xds-diff/scenarios.ts'
import { encode, text } from '../xds-diff/wire.ts'
import { goldenScenarios } from './scenarios.ts'

const { BACKGROUND_DELAY_MS, serveDeltaXds } = await loadXdsHandlers()
const GOLDEN = goldenScenarios()
const golden = (name: string) => GOLDEN.find((each) => each.name === name)!

/** Changes a request on its way to the server. */
type Fault = (request: Buffer, clock: Clock) => Buffer | Promise<Buffer>
const isFirst = (request: Buffer, type: string) => text(request, 2).endsWith(type) && text(request, 6) === ''

/** Leaves out the responses that only update a record. */
function withoutRecords(recording: Recording): readonly string[] {
  const versions = new Map<string, string>()
  return [...recording].flatMap(([label, output]) => {
    if (typeof output === 'string' && !label.includes('response Cluster')) return `${label} ${output}`
    const subject = label.replace(/ #\d+$/, '')
    if (typeof output === 'string')
      return JSON.parse(output).removed.map((name: string) => `${subject} removes ${name}`)
    const [key, version] = [subject.replace(/^.*?, /, ''), output.version.replace(/~rendered\..*/, '')]
    if (versions.get(key) === version) return []
    versions.set(key, version)
    return `${subject} ${version} ${Buffer.from(output.bytes).toString('base64')}`
  })
}

const replaced = (request: Buffer, pattern: RegExp | string, replacement: string) =>
  Buffer.from(request.toString('latin1').replace(pattern, replacement), 'latin1')

const FAULTS: Readonly<Record<string, Fault>> = {
  'reports late that it lacks its routes': async (request, clock) => {
    if (!isFirst(request, 'RouteConfiguration')) return request
    await sleep(clock, 30)
    return encode([2, text(request, 2)])
  },
  'lacks its listeners': (request) => (isFirst(request, 'Listener') ? encode([2, text(request, 2)]) : request),
  'never requests listeners': (request) => (isFirst(request, 'Listener') ? encode() : request),
  'has another lane': (request) => replaced(request, 'lane:1:', 'lane:9:'),
  'reports a damaged record': (request) => replaced(request, /(~rendered\..*?)"roots"/, '$1 12345 '),
  'rejects its leaf': (request) => {
    if (isFirst(request, 'Secret')) return replaced(request, 'leaf:(self)', 'leaf:(gone)')
    return text(request, 2).endsWith('Secret') ? Buffer.concat([request, encode([7, encode([2, 'no'])])]) : request
  },
}

interface Case {
  readonly name: string
  readonly scenario: Scenario
  readonly fault?: Fault
  readonly upgrades?: boolean
  /** Whether the background render precedes the next change. */
  readonly idles?: boolean
  /** Whether the stream of the first reconnect renders the proxy's own resources. */
  readonly renders?: boolean
}

const TCP = golden('pod-tcp')
const CASES: readonly Case[] = [
  { name: 'a TCP pod that is current', scenario: TCP, renders: false },
  { name: 'an HTTP pod that is current', scenario: golden('pod-http'), renders: false },
  { name: 'a pod that another build has served', scenario: TCP, upgrades: true, renders: true },
  ...Object.entries(FAULTS).map(([name, fault]) => ({
    name: `a pod that ${name}`,
    scenario: TCP,
    fault,
    renders: true,
  })),
  ...GOLDEN.filter(({ steps }) => steps.length > 1).map((each) => ({
    name: `${each.name}, before each change`,
    // All steps but the last are then too short for a deny that waits as if its lanes were new.
    scenario: { ...each, steps: [...each.steps, []], overlaps: true },
  })),
  ...['pod-tcp-deny', 'pod-http-l7-intentions'].map(golden).map((scenario) => ({
    name: `${scenario.name}, with a background render`,
    scenario,
    idles: true,
    renders: true,
  })),
  ...Array.from({ length: rounds(0, 30) }, (_, at) => ({
    name: `seed ${at + 1}`,
    scenario: generatedScenario(at + 1),
  })),
]

async function play(hasRecords: boolean) {
  /** Whether each stream has rendered, by the clock of its scenario. */
  const renders = new Map<Clock, boolean[]>()
  const scenarios = CASES.map(({ scenario }) => ({ ...scenario, interrupts: true }))
  const recordings = await playAll(scenarios, (dependencies, call) => {
    const { clock } = dependencies
    const streams = renders.get(clock) ?? []
    const { fault, upgrades, idles } = CASES[renders.set(clock, streams).size - 1]!
    if (idles && streams.length === 0) {
      const after = clock.after.bind(clock)
      clock.after = (ms, task) => after(ms === BACKGROUND_DELAY_MS ? 5_000 : ms, task)
    }
    const [stream, metrics] = [streams.push(false) - 1, new Metrics()]
    metrics.count = (_, __, labels) => {
      streams[stream] ||= labels?.['stage'] === 'proxy_resources'
    }
    async function* messages() {
      for await (const request of call.messages) yield fault && stream > 0 ? await fault(request, clock) : request
    }
    const build = hasRecords && { buildId: String(upgrades ? stream : 0) }
    return serveDeltaXds({ ...dependencies, ...build, metrics }, { ...call, messages: messages() })
  })
  return { renders: [...renders.values()], outputs: recordings.map((each) => withoutRecords(each).toSorted()) }
}

const [rendered, adopted] = [await play(false), await play(true)]

for (const [at, { name, renders }] of CASES.entries()) {
  test(`the reconnect of ${name}`, () => {
    assert.deepEqual(adopted.outputs[at], rendered.outputs[at])
    if (renders !== undefined) assert.equal(adopted.renders[at]?.[1], renders)
  })
}
