/**
 * The command line of the benchmark `failures`, which bench/README.md describes. It runs the events, the sequences
 * and the comparison of CPU time, each in a child process with a network namespace of its own.
 */
import { spawnSync } from 'node:child_process'
import { appendFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { HANSE } from '../../test/support/programs.ts'
import { baselineRelease } from '../support/baseline.ts'
import { asText } from '../support/report.ts'
import type { BenchResult } from '../support/result.ts'
import { compareCpu } from './cpu.ts'
import { EVENTS } from './events.ts'
import { KINDS } from './kinds.ts'
import { play } from './play.ts'
import { playSequences } from './play-sequences.ts'
import { resultsOf, tableOf } from './report.ts'
import { sequenceOf } from './sequence.ts'
import { reportOf, sequenceResults } from './sequence-report.ts'
import { World } from './world.ts'

const CPU = 'cpu'
const SEQUENCES = 'sequences'
const SEQUENCE_DEFAULTS = { seconds: 240, rate: 2 }
const EVENT_RATE = 6

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    kinds: { type: 'string', default: '' },
    rate: { type: 'string' },
    clients: { type: 'string', default: '6' },
    seconds: { type: 'string' },
    seeds: { type: 'string', default: '1-12' },
    short: { type: 'boolean', default: false },
    errors: { type: 'boolean', default: false },
    results: { type: 'string' },
    part: { type: 'string' },
  },
})

function positive(flag: 'rate' | 'clients' | 'seconds'): number {
  const value = Number(flags[flag])
  if (!Number.isInteger(value) || value < 1) throw new Error(`--${flag} must be a positive integer`)
  return value
}

/** Parses a list such as `3,10-12`. */
function parseSeeds(list: string): number[] {
  return list.split(',').flatMap((range) => {
    const [, first, last = first] = /^(\d{1,9})(?:-(\d{1,9}))?$/.exec(range) ?? []
    if (!(Number(first) <= Number(last))) throw new Error('--seeds must be a list such as 3,10-12')
    return Array.from({ length: Number(last) - Number(first) + 1 }, (_, at) => Number(first) + at)
  })
}

const known = [...Object.keys(EVENTS), SEQUENCES, CPU]
const names = positionals.length > 0 ? positionals : known
const unknown = names.find((name) => !known.includes(name))
if (unknown) throw new Error(`unknown event "${unknown}"; available: ${known.join(', ')}`)
const kinds = KINDS.filter(({ name }) => new RegExp(flags.kinds).test(name))
if (kinds.length === 0) throw new Error(`--kinds matches none of ${KINDS.map(({ name }) => name).join(', ')}`)
const rate = flags.rate === undefined ? undefined : positive('rate')
const load = { kinds, rate: rate ?? EVENT_RATE, clients: positive('clients') }
const seconds = flags.seconds === undefined ? undefined : positive('seconds')
const seeds = parseSeeds(flags.seeds)
const events = names.filter((name) => name in EVENTS).map((name) => ({ name, event: EVENTS[name]! }))
const build = { program: HANSE }

async function playEvents(): Promise<BenchResult[]> {
  const world = new World(build)
  const results: BenchResult[] = []
  try {
    await world.start([...new Set(events.flatMap(({ event }) => event.targets))])
    for (const { name, event } of events) {
      const counts = await play(world, name, event, { ...load, seconds: seconds ?? event.seconds[flags.short ? 1 : 0] })
      process.stdout.write(tableOf(event, counts))
      for (const { path, kind, errors } of flags.errors ? counts : [])
        if (path !== 'plain') for (const error of errors) process.stdout.write(`${path} ${kind.name} at ${error}\n`)
      results.push(...resultsOf(event, counts))
    }
    return results
  } finally {
    await world.stop()
  }
}

async function playSeeds(): Promise<BenchResult[]> {
  const options = { seconds: seconds ?? SEQUENCE_DEFAULTS.seconds, rate: rate ?? SEQUENCE_DEFAULTS.rate }
  const sequences = seeds.map((seed) => sequenceOf(seed, options.seconds))
  const world = new World(build)
  try {
    await world.start([])
    const histories = await playSequences(world, sequences, options)
    for (const history of histories) process.stdout.write(reportOf(history, flags.errors))
    return sequenceResults(histories)
  } finally {
    await world.stop()
  }
}

if (flags.part) {
  const playPart = flags.part === SEQUENCES ? playSeeds : playEvents
  const results = await (flags.part === CPU ? compareCpu(build, baselineRelease()) : playPart())
  if (flags.results) appendFileSync(flags.results, results.map((result) => `${JSON.stringify(result)}\n`).join(''))
  else process.stdout.write(`\n${asText(results)}`)
} else {
  // The namespace cannot reach the package registry.
  if (names.includes(CPU)) baselineRelease()
  for (const part of new Set(names.map((name) => (name in EVENTS ? 'events' : name)))) {
    const command = [process.execPath, ...process.execArgv, ...process.argv.slice(1), '--part', part]
    if (spawnSync('unshare', ['--net', ...command], { stdio: 'inherit' }).status !== 0) process.exitCode = 1
  }
}
