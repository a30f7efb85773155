/**
 * One datacenter's machine: a server, a mesh gateway, and the service `web` with its sidecar. Each program is a real
 * command line that runs inside this process.
 */
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { join } from 'node:path'
import { Readable, Writable } from 'node:stream'
import { MINUTE_MS, systemClock } from '#base'
import { HttpClient, type RequestOptions } from '#client'
import { runCommandLine } from '../../src/cli/testing/program-fixture.ts'
import { currentGuest, within } from './fast-time.ts'
import { DATACENTERS } from './sequence.ts'

const SERVER_PORTS = { http: 18_500, server: 18_300, serf_lan: 18_301, serf_wan: 18_302, dns: -1, grpc_tls: -1 }
export const PORTS = { gateway: 18_443, app: 18_080, sidecar: 18_081, upstreams: 18_090 }
const CALL_TIMEOUT_MS = 5_000
/** After this time the operator interrupts a command, such as a rotation that waits for a lost datacenter. */
const COMMAND_TIMEOUT_MS = 2 * MINUTE_MS

export interface CommandResult {
  readonly status: number
  readonly stdout: string
  readonly stderr: string
}

const writingTo = (write: (text: string) => void) =>
  new Writable({
    write(chunk, _, done) {
      write(String(chunk))
      done()
    },
  })

/** Returns the first data that arrives on a socket, or '' if the connection fails. */
export function greetingOf(socket: Socket): Promise<string> {
  const timer = systemClock.after(CALL_TIMEOUT_MS, () => socket.destroy())
  return new Promise<string>((resolve) => {
    for (const event of ['error', 'close']) socket.on(event, () => resolve(''))
    socket.once('data', (data) => resolve(String(data)))
  }).finally(() => {
    timer.cancel()
    socket.destroy()
  })
}

export class Machine {
  readonly name: string
  readonly host: string
  readonly configDir: string
  readonly dataDir: string
  readonly #log: (source: string, text: string) => void
  /** The functions that stop the running programs, in the order of their start. */
  readonly #stops: (() => Promise<unknown>)[] = []
  #app: Server | undefined

  constructor(name: string, host: string, directory: string, log: (source: string, text: string) => void) {
    this.name = name
    this.host = host
    this.configDir = join(directory, 'etc')
    this.dataDir = join(directory, 'data')
    this.#log = log
    mkdirSync(this.configDir, { recursive: true })
  }

  get isRunning(): boolean {
    return this.#stops.length > 0
  }

  get recoveryToken(): string {
    return readFileSync(join(this.dataDir, 'recovery.token'), 'utf8').trim()
  }

  /** The management token that `federation join` has written, if any. */
  get localToken(): string | undefined {
    const file = join(this.configDir, 'management.token')
    return existsSync(file) ? readFileSync(file, 'utf8').trim() : undefined
  }

  configure(file: string, settings: object): void {
    writeFileSync(join(this.configDir, file), JSON.stringify(settings), { mode: 0o600 })
  }

  /** Writes `server.json`, which has the machine's own settings and `more`. */
  configureServer(more: object): void {
    this.configure('server.json', {
      node_name: `server-${this.name}`,
      data_dir: this.dataDir,
      bind_addr: this.host,
      client_addr: this.host,
      ports: SERVER_PORTS,
      performance: { reader_threads: 0 },
      ...more,
    })
  }

  /** Runs a command against this machine's server. */
  async attempt(token: string, words: readonly string[], timeoutMs = COMMAND_TIMEOUT_MS): Promise<CommandResult> {
    const interrupt = new AbortController()
    const timer = systemClock.after(timeoutMs, () => interrupt.abort())
    const output = { stdout: '', stderr: '' }
    const status = await this.#run(token, words, interrupt.signal, (stream, text) => (output[stream] += text))
    timer.cancel()
    const shown = words.includes('-format=json') ? '' : output.stdout
    this.#log(`${this.name} $`, `hanse ${words.join(' ')} (exit ${status})\n${shown}${output.stderr}`)
    return { status, ...output }
  }

  /** Runs a command that must succeed. @returns its standard output */
  async hanse(token: string, ...words: readonly string[]): Promise<string> {
    const { status, stdout, stderr } = await this.attempt(token, words)
    if (status === 0) return stdout
    throw new Error(`"${words.join(' ')}" in ${this.name} exited with ${status}: ${stderr || stdout}`.trim())
  }

  /** Returns a new client of this machine's server, which the caller must close. */
  client(token: string): HttpClient {
    return new HttpClient({ address: `${this.host}:${SERVER_PORTS.http}`, token })
  }

  async api<T>(token: string, method: 'GET' | 'PUT', path: string, options: RequestOptions = {}): Promise<T> {
    const client = this.client(token)
    const { status, body } = await client.request(method, path, options).finally(() => client.close())
    if (status !== 200) throw new Error(`${method} ${path} in ${this.name}: ${status} ${body}`)
    return JSON.parse(String(body) || 'null')
  }

  async startServer(): Promise<void> {
    const exited = this.#start('server', '', ['agent', '-config-dir', this.configDir])
    const serving = within(MINUTE_MS, async () => {
      if ((await this.api('', 'GET', '/v1/status/leader')) === '') throw new Error(`${this.name} has no leader`)
    })
    const failure = await Promise.race([serving, exited])
    if (failure !== undefined) throw new Error(`the server of ${this.name} did not start: ${failure}`)
  }

  /** Starts the mesh gateway, and `web`, which greets each caller with the name of its datacenter. */
  async startWorkloads(token: string): Promise<void> {
    const { host, name } = this
    const proxy = ['connect', 'proxy', '-drain-timeout=0s']
    const addresses = ['-address', `${host}:${PORTS.gateway}`, '-wan-address', `${host}:${PORTS.gateway}`]
    void this.#start('gateway', token, [...proxy, '-gateway=mesh', '-register', '-expose-servers', ...addresses])
    this.#app = createServer((socket) =>
      socket
        .on('error', () => {})
        .resume()
        .end(name),
    )
    await once(this.#app.listen(PORTS.app, host), 'listening')
    const Upstreams = DATACENTERS.map((Datacenter, index) => ({
      DestinationName: 'web',
      Datacenter,
      LocalBindAddress: host,
      LocalBindPort: PORTS.upstreams + index,
      MeshGateway: { Mode: 'local' },
    }))
    const SidecarService = {
      Port: PORTS.sidecar,
      Proxy: { LocalServiceAddress: host, Config: { bind_address: host }, Upstreams },
    }
    const body = { Name: 'web', Address: host, Port: PORTS.app, Connect: { SidecarService } }
    await within(MINUTE_MS, () => this.api(token, 'PUT', '/v1/agent/service/register', { body }))
    void this.#start('sidecar', token, [...proxy, '-sidecar-for', 'web'])
  }

  /** Whether `web` reaches `web` in a datacenter, through the sidecars and mesh gateways. */
  async calls(datacenter: string): Promise<boolean> {
    const port = PORTS.upstreams + (DATACENTERS as readonly string[]).indexOf(datacenter)
    return (await greetingOf(connect({ host: this.host, port }))) === datacenter
  }

  async stop(): Promise<void> {
    for (const stop of this.#stops.splice(0).reverse()) await stop()
    this.#app?.close()
  }

  /** Starts a program. @returns its last output, once it has exited */
  #start(program: string, token: string, words: readonly string[]): Promise<string> {
    const stop = new AbortController()
    let last = ''
    const exited = this.#run(token, words, stop.signal, (_, text) => {
      last = text.startsWith('hint:') ? last + text : text
      this.#log(`${this.name} ${program}`, text)
    })
    this.#stops.push(() => {
      stop.abort()
      return exited
    })
    return exited.then(() => last)
  }

  async #run(
    token: string,
    words: readonly string[],
    signal: AbortSignal,
    write: (stream: 'stdout' | 'stderr', text: string) => void,
  ): Promise<number> {
    const guest = { host: this.host, hasEnded: false }
    const status = await currentGuest.run(guest, runCommandLine, words, {
      env: { CONSUL_HTTP_ADDR: `${this.host}:${SERVER_PORTS.http}`, CONSUL_HTTP_TOKEN: token },
      stdin: Readable.from([]),
      stdout: writingTo((text) => write('stdout', text)),
      stderr: writingTo((text) => write('stderr', text)),
      signal,
    })
    guest.hasEnded = true
    return status
  }
}
