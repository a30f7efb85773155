/**
 * Plays scenarios against the tree under test, and records everything that proxies would receive. Time and IDs are
 * deterministic and mesh certificates are fixed text, so no output has to be masked.
 *
 * This file and its imports run against both trees. They may use only what both trees export.
 */
import { Readable } from 'node:stream'
import { setImmediate } from 'node:timers/promises'
import * as base from '#base'
import { CARoot } from '#codec'
import { StoredRoots } from '#state'
import { openMemoryStore, type StoreEngine } from '#store'
import { buildBootstrap, ConnectedProxies, loadXdsHandlers } from '#xds'
import { assignVirtualIps, federation } from '../../src/endpoints/testing/datacenters-fixture.ts'
import { proxyWatcherFor, watchOptions } from '../../src/proxy-watch/testing/watcher-fixture.ts'
import { RecordingEnvoy, type XdsHandler } from './recording-envoy.ts'
import { DATACENTERS, type Recording, type Scenario } from './scenario.ts'
import { applyWrite } from './writes.ts'

const { errorMessageOf, ManualClock, silentLogger } = base
/** Only the tree of 0.6.0 has this function, and takes its result as a further dependency. */
const { resolveDefaults } = base as { resolveDefaults?: (name: string) => object }
const ofRelease = resolveDefaults ? { defaults: resolveDefaults('0.6') } : {}
const watcherFor: (
  ...inputs: [...Required<Parameters<typeof proxyWatcherFor>>, object?]
) => ReturnType<typeof proxyWatcherFor> = proxyWatcherFor

const ROOTS = StoredRoots.of({
  ClusterID: '11111111-2222-3333-4444-555555555555',
  Roots: [CARoot.of({ ID: 'root', RootCert: 'root certificate', Active: true })],
})
/** The clock's advances after a step: first through debouncing, then through all stages of connection revocation. */
const STEP_TICKS_MS = [20, 20, 300, 1_000, 1_000, 1_000, 3_000, 3_000, 10_000, 30_000]
/** These advances stop before revocation finishes, and before the server sends NACKed resources again. */
const SHORT_TICKS_MS = [20, 300, 300]

const { ResourceEncoder, serveDeltaXds } = await loadXdsHandlers()
const encoder = ResourceEncoder.load()

export async function playAll(scenarios: readonly Scenario[], handler = serveDeltaXds): Promise<Recording[]> {
  await encoder
  // The scenarios share the storage engines, because starting an engine's thread takes longer than most scenarios.
  const engines: Record<string, StoreEngine> = {}
  for (const name of DATACENTERS) engines[name] = await openMemoryStore()
  const recordings: Recording[] = []
  for (const scenario of scenarios) {
    recordings.push(await play(scenario, engines, handler))
    for (const engine of Object.values(engines)) await engine.replaceAll(Readable.from([]))
  }
  for (const engine of Object.values(engines)) await engine.close()
  return recordings
}

async function play(
  scenario: Scenario,
  engines: Readonly<Record<string, StoreEngine>>,
  handler: typeof serveDeltaXds,
): Promise<Recording> {
  const { defaultAllow, telemetry } = scenario
  const clock = new ManualClock()
  const acl = { intentionPolicy: defaultAllow ? 'allow' : 'deny' } as const
  const datacenters = await federation(DATACENTERS, { clock, acl, engines })
  const dc1 = datacenters.of('dc1')
  if (scenario.unreachable) datacenters.silent.add(scenario.unreachable)
  if (!scenario.lacksCa) await dc1.state.write((tx) => tx.putCaRoots(ROOTS))
  const { proxies: proxyConfigs } = watcherFor(dc1, clock, defaultAllow, ofRelease.defaults)
  const proxies = new ConnectedProxies({ clock, metrics: dc1.metrics })
  // Otherwise a gateway's secrets would depend on how long the scenario has run.
  const timing = { clock, rereadIntervalMs: Number.MAX_SAFE_INTEGER }
  const serve: XdsHandler = (call) =>
    handler(
      { proxyConfigs, proxies, encoder: () => encoder, ...ofRelease, telemetry, ...timing, log: silentLogger },
      call,
    )

  const recording: Recording = new Map()
  const record = async (label: string, output: () => unknown) => {
    try {
      recording.set(label, JSON.stringify(await output()))
    } catch (error) {
      recording.set(label, JSON.stringify({ error: errorMessageOf(error) }))
    }
  }
  const observe = async (stage: string, envoys: readonly RecordingEnvoy[], ticksMs: readonly number[]) => {
    for (const envoy of envoys) void envoy.connect(serve)
    for (const ms of [0, ...ticksMs]) {
      clock.advance(ms)
      await idle()
    }
    for (const envoy of envoys) {
      const { id, metadata } = envoy.settings
      const node = metadata['node_name']
      for (const [label, output] of envoy.take()) recording.set(`${stage}, ${id}: ${label}`, output)
      await record(
        `${stage}, ${id}: problems`,
        () =>
          proxies
            .list()
            .find((each) => each.id === id)
            ?.refusals.map((each) => JSON.stringify(each))
            .sort() ?? null,
      )
      await record(
        `${stage}, ${id}: proxy-config`,
        async () => (await proxyConfigs.get({ id, ...(node && { node }) }, watchOptions())).json,
      )
    }
  }

  const envoys = scenario.envoys.map((settings) => new RecordingEnvoy(settings))
  for (const [step, writes] of scenario.steps.entries()) {
    for (const envoy of envoys) if (envoy.settings.reconnects) envoy.disconnect()
    for (const [at, write] of writes.entries()) {
      await record(`step ${step}: write ${at}`, () => applyWrite(datacenters, write).then(() => 'accepted'))
      await idle()
    }
    while (await assignVirtualIps(dc1.state)) await idle()
    const isShort = scenario.overlaps && step > 0 && step < scenario.steps.length - 1
    const connected = envoys.filter(({ settings }) => step >= (settings.resumes?.step ?? 0))
    await observe(`step ${step}`, connected, isShort ? SHORT_TICKS_MS : STEP_TICKS_MS)
    if (!scenario.interrupts) continue
    for (const envoy of connected) envoy.disconnect()
    await observe(`reconnect ${step}`, connected, STEP_TICKS_MS)
  }
  await record(
    'unregistered mesh gateway: proxy-config',
    async () => (await proxyConfigs.get({ meshGateway: 'mesh' }, watchOptions())).json,
  )
  const rejecting = envoys.filter(({ settings }) => settings.rejects).map((envoy) => envoy.rejecting())
  for (const envoy of envoys) envoy.disconnect()
  await observe('after NACK', rejecting, SHORT_TICKS_MS)
  for (const envoy of rejecting) envoy.disconnect()
  for (const [at, options] of scenario.bootstraps.entries())
    await record(`start: bootstrap ${at}`, () => sortKeys(buildBootstrap(options)))
  proxyConfigs.close()
  await datacenters.close()
  return recording
}

/** Lets the server finish its work. Reads do no I/O, but the query cache defers each refresh by an event-loop tick. */
async function idle(): Promise<void> {
  for (let tick = 0; tick < 4; tick++) await setImmediate()
}

/** Envoy parses its bootstrap once, so the order of the keys has no effect. */
function sortKeys(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(sortKeys)
  if (typeof value !== 'object' || value === null) return value
  const entries = Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))
  return Object.fromEntries(entries.map(([key, each]) => [key, sortKeys(each)]))
}
