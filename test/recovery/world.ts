/**
 * The machines of one history, what their operator keeps outside them, and which datacenters should be members.
 */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { HOUR_MS, systemClock, uuid } from '#base'
import type { FederationStatus } from '#client'
import type { ExternalEtcd } from './external-etcd.ts'
import { Machine } from './machine.ts'
import { reconnect } from './network.ts'

/** Unlike any other interval of a server, so that a step can skip just this wait. */
export const BACKUP_INTERVAL_MS = 7 * HOUR_MS

export interface WorldOptions {
  readonly directory: string
  readonly etcd: ExternalEtcd | undefined
}

export interface Backup {
  readonly file: string
  /** The value of the KV key `marker` in the backup. */
  readonly marker: string
}

/** A datacenter that was evicted or has left. */
export interface Removal {
  readonly verb: string
  /** The datacenters whose disks have recorded the removal. If all lose that, no software can remember it. */
  readonly witnesses: Set<string>
}

/** The certificate of `web`, as an attacker would keep it. */
export interface Leaf {
  readonly CertPEM: string
  readonly PrivateKeyPEM: string
}

let hosts = 0

export class World {
  readonly options: WorldOptions
  /** Everything that the programs have printed. */
  readonly lines: string[] = []
  /** The steps and remedies, with their outcomes. */
  readonly story: string[] = []
  readonly machines = new Map<string, Machine>()
  readonly backups = new Map<string, Backup[]>()
  readonly members = new Set(['dc1'])
  readonly removals = new Map<string, Removal>()
  readonly leafs = new Map<string, Leaf>()
  /** The tokens of each datacenter's gateway and sidecar. */
  readonly workloadTokens = new Map<string, string>()
  /** The global management tokens, newest first. A datacenter from an old backup knows only an old one. */
  readonly managementTokens = [uuid()]
  /** The files of the promotion keys, newest first, for the same reason. */
  readonly promotionKeys: string[] = []
  /** The datacenter that the operator has last made the primary. */
  primary = 'dc1'
  backupRecipient = ''
  /** Whether a fault has happened since the last repair. Otherwise, every command must work and need no remedy. */
  isDisturbed = false
  readonly #startMs = systemClock.nowMs()
  #files = 0

  constructor(options: WorldOptions) {
    this.options = options
  }

  log(source: string, text: string): void {
    const seconds = ((systemClock.nowMs() - this.#startMs) / 1000).toFixed(1).padStart(6)
    this.lines.push(`${seconds} ${source} ${text.replace(/^\d{4}-\S+ /, '').trimEnd()}`)
  }

  note(text: string): void {
    this.story.push(text)
    this.log('=====', text)
  }

  /** The path of one of the operator's files. */
  path(name: string): string {
    return join(this.options.directory, name)
  }

  /** Returns an unused path, and writes `text` to it if that is given. */
  newFile(name: string, text?: string): string {
    const path = this.path(`${this.#files++}-${name}`)
    if (text !== undefined) writeFileSync(path, text, { mode: 0o600 })
    return path
  }

  machine(name: string): Machine {
    return this.machines.get(name) ?? assert.fail(`${name} was never set up`)
  }

  get running(): readonly Machine[] {
    return [...this.machines.values()].filter(({ isRunning }) => isRunning)
  }

  get runningMembers(): readonly Machine[] {
    return this.running.filter(({ name }) => this.members.has(name))
  }

  /** Provides an empty machine. The process ID in its address separates concurrent runs. */
  newMachine(
    name: string,
    host = `127.${100 + ((process.pid >> 8) % 100)}.${process.pid % 256}.${1 + (hosts++ % 250)}`,
  ) {
    if (host !== this.machines.get(name)?.host) reconnect(host)
    const machine = new Machine(name, host, this.path(name), (source, text) => this.log(source, text))
    this.machines.set(name, machine)
    return machine
  }

  configureServer(machine: Machine): void {
    const { etcd } = this.options
    const directory = this.path(`backups-${machine.name}`)
    machine.configureServer({
      backup: { recipients: [this.backupRecipient], interval: `${BACKUP_INTERVAL_MS}ms`, directory },
      ...(etcd && { store: { etcd: { endpoints: etcd.endpoints } } }),
    })
  }

  /** The newest global management token that a datacenter accepts. */
  globalToken(machine: Machine): Promise<string> {
    return firstAccepted(machine, this.managementTokens)
  }

  /** The token that administers a datacenter: its local management token, if it has a valid one. */
  adminToken(machine: Machine): Promise<string> {
    const { localToken } = machine
    return firstAccepted(machine, [...(localToken ? [localToken] : []), ...this.managementTokens])
  }

  /** A token that is worthless in other datacenters. */
  ownToken(machine: Machine): Promise<string> {
    const { localToken, recoveryToken } = machine
    return firstAccepted(machine, [...(localToken ? [localToken] : []), recoveryToken])
  }

  /** Keeps the global management token that a command may have written to a file. */
  keepToken(file: string): void {
    if (existsSync(file)) this.managementTokens.unshift(readFileSync(file, 'utf8').trim())
  }

  /** Runs a command, with each promotion key in turn while the datacenter does not know the key. */
  async run(machine: Machine, token: string, words: readonly string[], keys = this.promotionKeys): Promise<string> {
    const [key = '', ...earlier] = keys
    try {
      return await machine.hanse(token, ...words.map((word) => (word === 'PROMOTION_KEY_FILE' ? key : word)))
    } catch (error) {
      if (earlier.length === 0 || !String(error).includes('the key file holds neither')) throw error
      return this.run(machine, token, words, earlier)
    }
  }

  /** Runs `hanse federation status`. */
  async status(machine: Machine): Promise<FederationStatus & { readonly isHealthy: boolean }> {
    const words = ['federation', 'status', '-format=json']
    let result = await machine.attempt(await this.adminToken(machine), words)
    if (result.stdout === '') result = await machine.attempt(machine.recoveryToken, words)
    assert.ok(result.stdout, `${machine.name} prints no status: ${result.stderr}`)
    return { ...JSON.parse(result.stdout), isHealthy: result.status === 0 }
  }

  /** The datacenters that a machine's member list shows with one of these statuses. */
  async listed(machine: Machine, ...statuses: readonly string[]): Promise<readonly string[]> {
    type List = { Members: { Datacenter: string; Status: string }[] }
    const { Members } = await machine.api<List>(await this.adminToken(machine), 'GET', '/v1/federation/members')
    const names = Members.filter(({ Status }) => statuses.includes(Status)).map(({ Datacenter }) => Datacenter)
    return [...new Set(names)].sort()
  }
}

async function firstAccepted(machine: Machine, tokens: readonly string[]): Promise<string> {
  for (const token of tokens.slice(0, -1)) {
    if (await succeeds(machine.api(token, 'GET', '/v1/agent/members'))) return token
  }
  return tokens.at(-1) ?? ''
}

export const succeeds = (work: Promise<unknown>): Promise<boolean> =>
  work.then(
    () => true,
    () => false,
  )
