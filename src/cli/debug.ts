/**
 * `hanse debug`: captures an agent's diagnostics, metrics and logs over a period, in one archive for troubleshooting.
 *
 * The archive contains only API responses that other commands can fetch too, so the archive contains no secrets. Names,
 * addresses and log lines are not redacted.
 */
import { createReadStream, createWriteStream, mkdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { createGzip } from 'node:zlib'
import { errorCodeOf, errorMessageOf, formatDuration, NS_PER_MS, SECOND_MS, sleep, systemClock } from '#base'
import { AGENT_MEMBERS_RESOURCE, AGENT_SELF_RESOURCE, FEDERATION_STATUS_RESOURCE, type QueryParams } from '#client'
import { streamTarArchive } from '#snapshot'
import { type AgentApi, withAgentApi } from './agent-api.ts'
import { HTTP_CLIENT_FLAGS } from './api-flags.ts'
import type { Command, CommandContext, Flags } from './command.ts'
import { cliError } from './errors.ts'

const DURATION_MS = 300_000
const INTERVAL_MS = 30_000
/** Size limit of the captured debug log, which grows quickly on a busy agent. Lines beyond the limit are dropped. */
const MAX_LOG_BYTES = 256 * 1024 * 1024
/**
 * Maximum length of the directory name in the archive. Tar entry names are limited to 100 ASCII characters, and this
 * limit leaves room for the file names.
 */
const MAX_FOLDER_CHARACTERS = 64
const OWNER_ONLY = { file: 0o600, directory: 0o700 }

interface DebugFile {
  readonly file: string
  readonly path: string
  readonly query?: QueryParams
}

/** The API requests and output files of each -capture target that is fetched only once. */
const STATIC_TARGETS: Readonly<Record<string, readonly DebugFile[]>> = {
  agent: [{ file: 'agent.json', path: AGENT_SELF_RESOURCE.path }],
  host: [{ file: 'host.json', path: '/v1/agent/host' }],
  members: [
    { file: 'members.json', path: AGENT_MEMBERS_RESOURCE.path },
    { file: 'members-wan.json', path: AGENT_MEMBERS_RESOURCE.path, query: { wan: '1' } },
  ],
  federation: [{ file: 'federation.json', path: FEDERATION_STATUS_RESOURCE.path }],
}
const TARGETS = [...Object.keys(STATIC_TARGETS), 'metrics', 'logs']

interface Plan {
  readonly targets: readonly string[]
  readonly durationMs: number
  readonly intervalMs: number
  readonly directory: string
  readonly archive: string | undefined
}

/** Reads the capture targets, timing and output path from the flags. @throws FLAG_VALUE */
function planOf(flags: Flags, wallMs: number): Plan {
  const targets = flags.list('capture').flatMap((words) => words.split(','))
  const unknown = targets.find((target) => !TARGETS.includes(target))
  if (unknown !== undefined) {
    throw cliError('FLAG_VALUE', { flag: 'capture', value: unknown, wanted: `one of ${TARGETS.join(', ')}` })
  }
  const stamp = new Date(wallMs).toISOString().replace(/\..*/, 'Z').replaceAll(':', '-')
  const directory = flags.string('output') ?? `hanse-debug-${stamp}`
  return {
    targets: targets.length === 0 ? TARGETS : targets,
    durationMs: flags.durationMs('duration') ?? DURATION_MS,
    intervalMs: flags.durationMs('interval') ?? INTERVAL_MS,
    directory,
    archive: flags.has('archive') && !flags.bool('archive') ? undefined : `${directory}.tar.gz`,
  }
}

export const command: Command = {
  name: 'debug',
  help: `Captures the agent's configuration, host information, gossip members and federation status, then records its metrics and log.
After -duration, or on Ctrl-C, writes everything to an archive that only its owner can read.
The archive contains no tokens or keys, but names, addresses and log lines are not redacted. Review it before you share it.`,
  flags: {
    ...HTTP_CLIENT_FLAGS,
    duration: { kind: 'string', value: 'duration', help: 'How long to record metrics and logs (default: 5m)' },
    interval: { kind: 'string', value: 'duration', help: 'Interval between metrics samples (default: 30s)' },
    capture: { kind: 'list', value: 'targets', help: `Data to capture (default: all): ${TARGETS.join(', ')}` },
    output: { kind: 'string', value: 'path', help: 'Path of the archive, without the .tar.gz extension' },
    archive: { kind: 'bool', help: 'Create an archive; -archive=false writes a directory instead' },
  },
  async run(context) {
    const { flags, print, signal } = context
    const wallMs = systemClock.wallMs()
    const plan = planOf(flags, wallMs)
    const capture = new Capture(context, plan)
    await withAgentApi(context, async (agent) => {
      const { Config } = await agent.get('Error querying target agent', AGENT_SELF_RESOURCE)
      makeDirectory(plan.directory)
      print('==> Starting debugger and capturing static information...')
      for (const [name, value] of summaryFields(plan, Config.Version)) print(`${name.padStart(18)}: '${value}'`)
      await capture.once(agent)
      return 0
    })
    const time = new AbortController()
    const timer = systemClock.after(plan.durationMs, () => time.abort())
    const ending = { ...context, signal: AbortSignal.any([signal, time.signal]) }
    try {
      await withAgentApi(ending, async (agent) => {
        await Promise.all([capture.metrics(ending.signal), capture.log(agent)])
        return 0
      })
    } finally {
      timer.cancel()
    }
    capture.finish()
    if (plan.archive === undefined) print(`Saved debug directory: ${plan.directory}`)
    else {
      await archive(plan, plan.archive, capture.files, wallMs)
      print(`Saved debug archive: ${plan.archive}`)
    }
    return 0
  },
}

const durationText = (ms: number): string => formatDuration(ms * NS_PER_MS)

const summaryFields = (plan: Plan, version: string): readonly (readonly [name: string, value: string])[] => [
  ['Agent Version', version],
  ['Interval', durationText(plan.intervalMs)],
  ['Duration', durationText(plan.durationMs)],
  ['Output', plan.archive ?? plan.directory],
  ['Capture', plan.targets.join(', ')],
]

/** Creates the capture directory, which must not exist yet. @throws FILE_EXISTS, FILE_UNWRITABLE */
function makeDirectory(path: string): void {
  try {
    mkdirSync(path, { mode: OWNER_ONLY.directory })
  } catch (error) {
    if (errorCodeOf(error) === 'EEXIST') throw cliError('FILE_EXISTS', { path }, error)
    throw cliError('FILE_UNWRITABLE', { path, reason: errorMessageOf(error) }, error)
  }
}

/**
 * The files of one debug capture. If a -capture target fails, the failure is printed and recorded, and the other
 * targets continue.
 */
class Capture {
  readonly files: string[] = []
  readonly #context: CommandContext
  readonly #plan: Plan
  readonly #problems: Record<string, string> = {}

  constructor(context: CommandContext, plan: Plan) {
    this.#context = context
    this.#plan = plan
  }

  async once(agent: AgentApi): Promise<void> {
    for (const [target, questions] of Object.entries(STATIC_TARGETS)) {
      for (const { file, path, query = {} } of questions) {
        await this.#captureToFile(target, file, async (write) => {
          await write((await agent.send(`Error capturing ${target}`, 'GET', path, { query })).body)
        })
      }
    }
  }

  /** Writes one JSON line per metrics sample. The first sample is taken immediately. */
  metrics(signal: AbortSignal): Promise<void> {
    return this.#captureToFile('metrics', 'metrics.json', async (write) => {
      await withAgentApi(this.#context, async (agent) => {
        do {
          const { body } = await agent.send('Error capturing metrics', 'GET', '/v1/agent/metrics')
          await write(Buffer.from(`${body.toString().trim()}\n`))
          await sleep(systemClock, this.#plan.intervalMs, signal).catch(() => undefined)
        } while (!signal.aborted)
        return 0
      })
    })
  }

  log(agent: AgentApi): Promise<void> {
    return this.#captureToFile('logs', 'agent.log', async (write) => {
      let left = MAX_LOG_BYTES
      for await (const chunk of agent.stream('Error capturing logs', '/v1/agent/monitor', { loglevel: 'debug' })) {
        left -= chunk.length
        if (left < 0) break
        await write(chunk)
      }
    })
  }

  /** Writes index.json, which describes the capture. */
  finish(): void {
    const { targets, durationMs, intervalMs } = this.#plan
    const index = {
      Targets: targets,
      Interval: durationText(intervalMs),
      Duration: durationText(durationMs),
      Problems: this.#problems,
    }
    const name = 'index.json'
    writeFileSync(this.#path(name), `${JSON.stringify(index, null, 4)}\n`, { mode: OWNER_ONLY.file })
    this.files.push(name)
  }

  #path(name: string): string {
    return join(this.#plan.directory, name)
  }

  async #captureToFile(target: string, name: string, run: (write: (bytes: Buffer) => Promise<void>) => Promise<void>) {
    if (!this.#plan.targets.includes(target)) return
    const file = await open(this.#path(name), 'wx', OWNER_ONLY.file)
    this.files.push(name)
    try {
      await run((bytes) => file.writeFile(bytes))
    } catch (error) {
      if (this.#context.signal.aborted) return
      this.#context.warn(errorMessageOf(error))
      this.#problems[name] = errorMessageOf(error)
    } finally {
      await file.close()
    }
  }
}

/** Packs the files into a .tar.gz archive and removes their directory. */
async function archive({ directory }: Plan, path: string, names: readonly string[], wallMs: number): Promise<void> {
  const folder = basename(directory)
    .replace(/[^\w.-]/g, '_')
    .slice(0, MAX_FOLDER_CHARACTERS)
  const files = names.map((name) => {
    const from = join(directory, name)
    const chunks = (): AsyncIterable<Buffer> => createReadStream(from)
    return { name: `${folder}/${name}`, size: statSync(from).size, chunks }
  })
  try {
    const target = createWriteStream(path, { flags: 'wx', mode: OWNER_ONLY.file })
    await pipeline(Readable.from(streamTarArchive(files, Math.floor(wallMs / SECOND_MS))), createGzip(), target)
  } catch (error) {
    throw cliError('FILE_UNWRITABLE', { path, reason: errorMessageOf(error) }, error)
  }
  rmSync(directory, { recursive: true })
}
