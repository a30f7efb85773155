/**
 * An Envoy that reconnects with the xDS versions of an earlier release keeps its lanes and filter chains. If 0.6.0 ran
 * without a generation of defaults, some listeners drain once, but every lane stays, so that a deny still closes it.
 */
import assert from 'node:assert/strict'
import { dirname } from 'node:path'
import { test } from 'node:test'
import { playAll } from '../xds-diff/play.ts'
import type { Scenario, Write } from '../xds-diff/scenario.ts'
import { accessLogs, intentions } from './builders.ts'
import { EnvoyState } from './envoy-state.ts'
import { readReleasedVersions } from './released-versions.ts'

interface Reconnect {
  readonly name: string
  readonly fixture: string
  /** Changes each version that Envoy reports. */
  readonly damage?: (version: string) => string
  /** The writes while Envoy is disconnected, and those after it has reconnected. */
  readonly missed?: readonly Write[]
  readonly later?: readonly Write[]
  /** Matches each effect on open connections, of which there must be one. By default, there must be none. */
  readonly effects?: RegExp
}

const fixtures = readReleasedVersions()
const RELEASES = [...new Set([...fixtures.keys()].map(dirname))]
/** Only a change of its chains makes the server decode a listener's history. */
const HARMLESS = [accessLogs('%DURATION%')]
/** The caller's own lane, and the one that it shares with the callers from unknown datacenters. */
const LANES_OF_JOBS = / lane:\d+:(?:dc1\/shop_jobs|\*\/\*):/

/** What an upgrade from a server of 0.6.0 without the newest defaults drains. */
const DRAINS_ONCE = /^replaces Listener outbound_listener:|^drains chain (?:\(other\) of Listener http:|\*\.server\.)/
/** Its marker has another name than in 0.6.0. Each of its connections carries one refusal, and lasts at most a second. */
const DRAINS_UNSENT = 'drains chain (other) of Listener unsent_requests'
const isDrainedOnce = (fixture: string, effect: string) =>
  (fixture.startsWith('0.6.0') && effect === DRAINS_UNSENT) ||
  (fixture.startsWith('0.6.0-unset/') && DRAINS_ONCE.test(effect))

const RECONNECTS: readonly Reconnect[] = [
  ...[...fixtures].map(([fixture, { scenario }]) => ({
    name: 'no lane closes and no chain drains',
    fixture,
    later: scenario.envoys[0]?.metadata['hanse_stable_listeners'] ? HARMLESS : [],
  })),
  ...RELEASES.flatMap((release) => [
    {
      name: 'a deny that Envoy has missed closes only the lanes of that caller',
      fixture: `${release}/pod-tcp.yaml`,
      missed: [intentions('shop_db', { shop_web: 'allow', shop_jobs: 'deny' })],
      effects: LANES_OF_JOBS,
    },
    {
      name: 'a deny after the upgrade closes the lanes that the earlier server opened for that caller',
      fixture: `${release}/pod-tcp.yaml`,
      later: [intentions('shop_db', { shop_web: 'allow', shop_jobs: 'deny' })],
      effects: LANES_OF_JOBS,
    },
    {
      name: 'narrower permissions close only the lanes of that caller',
      fixture: `${release}/pod-http-l7-intentions.yaml`,
      missed: [
        intentions('shop_api', { shop_web: 'allow', shop_jobs: [{ Action: 'allow', HTTP: { PathExact: '/items' } }] }),
      ],
      effects: LANES_OF_JOBS,
    },
  ]),
  {
    name: 'a deny after the upgrade closes the connections of a sidecar without lanes',
    fixture: '0.6.0-unset/pod-oldest-envoy.yaml',
    later: [intentions('shop_db', { shop_web: 'allow', shop_jobs: 'deny' })],
    effects: /^closes all connections |^drains chain .* of Listener public_listener/,
  },
  {
    name: 'lane records in another format would close the lanes',
    fixture: '0.6.0/pod-tcp.yaml',
    damage: (version) => version.replace('"open"', '"opened"'),
    effects: / lane:\d+:/,
  },
  {
    name: 'chain histories in another format would drain the chains',
    fixture: '0.6.0/pod-http-retained-chains.yaml',
    damage: (version) => version.replace(/~\w+\.\w+\./, '$&_'),
    effects: /^drains chain /,
  },
  {
    name: 'without lanes, another hash of the intentions would close all connections',
    fixture: '0.6.0-unset/machine-earlier-bootstrap.yaml',
    damage: (version) => `0${version}`,
    effects: /^closes all connections /,
  },
]

function scenarioOf({ fixture, damage = (version) => version, missed = [], later = [] }: Reconnect): Scenario {
  const { scenario, resources } = fixtures.get(fixture)!
  const versions = Object.fromEntries(Object.entries(resources).map(([key, { version }]) => [key, damage(version)]))
  const resumes = { step: scenario.steps.length, versions }
  return {
    ...scenario,
    steps: [...scenario.steps, missed, later],
    envoys: scenario.envoys.map((each) => ({ ...each, resumes })),
  }
}

const scenarios = RECONNECTS.map(scenarioOf)
const recordings = await playAll(scenarios)

for (const [at, { name, fixture, later = [], effects: expected }] of RECONNECTS.entries()) {
  test(`resuming from ${fixture}: ${name}`, () => {
    const envoy = new EnvoyState(fixtures.get(fixture)?.resources)
    const effects = scenarios[at]!.steps.flatMap((_, step) => envoy.replay(recordings[at]!, step)).filter(
      (each) => !isDrainedOnce(fixture, each),
    )
    assert.deepEqual(
      effects.filter((each) => !expected?.test(each)),
      [],
    )
    if (expected) assert.match(effects[0] ?? '', /^(?:closes|drains) /)
    if (later === HARMLESS) assert.match([...envoy.resources.keys()].join(), /Listener /, 'the update reached Envoy')
  })
}
