/**
 * Tracks the effective primary of a running server, which a promotion or an invitation can change at any time.
 *
 * The store decides (federation/trust/effective-primary.ts), so all servers of a datacenter agree, including a new
 * server with an outdated configuration. While the store overrules `primary_datacenter`, a file in the data directory
 * records both names. The file tells an outdated setting from one that an operator has edited since.
 */
import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Logger, messageOf } from '#base'
import { choosePrimary, type NamedPrimary, storedPrimary } from '#federation'
import type { State } from '#state'
import type { RuntimeConfig } from '../config/runtime.ts'

type Configured = Pick<RuntimeConfig, 'primaryDatacenter' | 'namesPrimary' | 'primaryGateways'>

interface Cached {
  readonly Primary: string
  /** The value of `primary_datacenter` that `Primary` overruled; empty if it was not set. */
  readonly Configured: string
}

export class EffectivePrimary {
  readonly #path: string
  readonly #configuredName: string
  /** The value of `primary_datacenter`; empty if it is not set. */
  readonly #setting: string
  readonly #configured: () => Configured
  readonly #log: Logger
  readonly #listeners = new Set<() => void>()
  #cached: Cached | undefined
  #stored: NamedPrimary | undefined
  #cancelWatch = () => {}

  /** @param configured - returns the current configuration, in which a reload can change the gateways */
  constructor(dataDir: string, configured: () => Configured, log: Logger) {
    this.#path = join(dataDir, 'primary.json')
    this.#configured = configured
    const config = configured()
    this.#configuredName = config.primaryDatacenter
    this.#setting = config.namesPrimary ? this.#configuredName : ''
    this.#log = log
    this.#cached = readCached(this.#path)
    if (this.#cached && !this.#isEdited) this.#stored = { Datacenter: this.#cached.Primary, Gateways: [] }
  }

  get primaryDatacenter(): string {
    return this.#stored?.Datacenter ?? this.#configuredName
  }

  /** The known addresses of the primary's mesh gateways. `primary_gateways` applies only to the configured primary. */
  get gateways(): readonly string[] {
    const configured = this.primaryDatacenter === this.#configuredName ? this.#configured().primaryGateways : []
    return [...configured, ...(this.#stored?.Gateways ?? [])]
  }

  /** Removing the setting is no edit. Otherwise the default would make this datacenter a second primary. */
  get #isEdited(): boolean {
    return this.#setting !== '' && this.#cached !== undefined && this.#cached.Configured !== this.#setting
  }

  /** Calls the listener after the primary or its gateways have changed. */
  onChange(listener: (hasNewName: boolean) => void): void {
    let before = this.primaryDatacenter
    this.#listeners.add(() => {
      const hasNewName = before !== this.primaryDatacenter
      before = this.primaryDatacenter
      listener(hasNewName)
    })
  }

  /** Follows the store from now on. @throws the store's error */
  async follow(state: State): Promise<void> {
    if (this.#isEdited) await this.#applyEdit(state)
    const read = () => {
      const { value, watch } = state.read(storedPrimary)
      this.#cancelWatch = watch.onFire(read)
      this.#use(value)
    }
    read()
  }

  stop(): void {
    this.#cancelWatch()
  }

  /** Lets an operator promote by editing the configuration, even after `hanse federation promote` was used. */
  async #applyEdit(state: State): Promise<void> {
    const Datacenter = this.#configuredName
    const { value: overruled } = await state.write((tx) => {
      const stored = storedPrimary(tx)?.Datacenter
      if (stored === undefined || stored === Datacenter) return undefined
      choosePrimary(tx, { Datacenter, Gateways: [] })
      return stored
    })
    if (overruled === undefined) return
    this.#log.warn('primary_datacenter was edited, and overrules the stored primary', { stored: overruled, Datacenter })
  }

  #use(stored: NamedPrimary | undefined): void {
    const before = { name: this.primaryDatacenter, text: JSON.stringify(this.#stored) }
    this.#stored = stored
    if (stored !== undefined || this.#cached !== undefined) this.#cache()
    if (JSON.stringify(stored) === before.text) return
    if (before.name !== this.primaryDatacenter)
      this.#log.info('the primary datacenter changed', { from: before.name, to: this.primaryDatacenter })
    for (const listener of this.#listeners) listener()
  }

  #cache(): void {
    const cached: Cached = { Primary: this.primaryDatacenter, Configured: this.#setting }
    if (JSON.stringify(cached) === JSON.stringify(this.#cached)) return
    try {
      writeFileSync(`${this.#path}.new`, `${JSON.stringify(cached)}\n`, { mode: 0o600, flush: true })
      renameSync(`${this.#path}.new`, this.#path)
      this.#cached = cached
    } catch (error) {
      this.#log.warn('failed to record the primary datacenter', { path: this.#path, error: messageOf(error) })
    }
  }
}

/** A missing or damaged file is ignored, because the store names the primary too. */
function readCached(path: string): Cached | undefined {
  try {
    const { Primary, Configured } = JSON.parse(readFileSync(path, 'utf8')) as Partial<Cached>
    return typeof Primary === 'string' && typeof Configured === 'string' ? { Primary, Configured } : undefined
  } catch {
    return undefined
  }
}
