/**
 * The settings that a client agent takes from its Hanse servers, above all whether ACLs are enforced.
 *
 * The agent's own configuration applies only until it first reaches a Hanse server. The settings are saved, so that an
 * agent without an `acl` block does not become open by restarting during an outage.
 */
import { readFileSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import { errorCodeOf, errorMessageOf, replaceFile } from '#base'
import { DCSpecificRequest, ServerSettings } from '#codec'
import type { AclSettingsAndTokens } from '../acl-settings.ts'
import { serverSettings } from '../operator/client-agents.ts'
import type { ForwardingEndpointsOptions } from './forwarding-options.ts'
import type { ServerLink } from './server-link.ts'

const SETTINGS_TTL_MS = 30_000
const SETTINGS_RETRY_MS = 1_000

type Options = Pick<ForwardingEndpointsOptions, 'acl' | 'clock' | 'log' | 'settingsFile' | 'primaryDatacenter'>

export class LearnedSettings {
  /** The ACL settings in effect. The object stays the same when they change. */
  readonly acl: AclSettingsAndTokens
  readonly #options: Options
  readonly #link: ServerLink
  #learned: ServerSettings | undefined
  #degraded: string | undefined
  #refreshAtMs = Number.NEGATIVE_INFINITY
  #pending: Promise<void> | undefined

  constructor(options: Options, link: ServerLink) {
    this.#options = options
    this.#link = link
    this.#learned = this.#load()
    const learned = () => this.#learned
    const own = options.acl
    this.acl = {
      ...own,
      get enabled() {
        return learned()?.ACLsEnabled ?? own.enabled
      },
      get defaultPolicy() {
        const settings = learned()
        if (settings === undefined) return own.defaultPolicy
        const isDeniedHere = settings.ACLsEnabled && own.enabled && own.defaultPolicy === 'deny'
        return settings.ACLsAllowByDefault && !isDeniedHere ? 'allow' : 'deny'
      },
      get intentionPolicy() {
        const settings = learned()
        if (settings === undefined) return own.intentionPolicy
        return settings.IntentionsAllowByDefault ? 'allow' : 'deny'
      },
      get rejectsUnknownFields() {
        return own.rejectsUnknownFields || learned()?.RejectsUnknownACLFields === true
      },
      get restrictsAddressClaims() {
        return learned()?.RestrictsAddressClaims ?? own.restrictsAddressClaims
      },
    }
  }

  /** Undefined until the agent has reached a Hanse server. */
  get learned(): ServerSettings | undefined {
    return this.#learned
  }

  /** The servers' `X-Hanse-Degraded` header. It is not saved, because it describes a passing state. */
  get degraded(): string | undefined {
    return this.#degraded
  }

  /** Makes the next `refresh()` ask a server. */
  expire(): void {
    this.#refreshAtMs = Number.NEGATIVE_INFINITY
  }

  /** Asks a server if the settings are old. @returns a promise that never rejects, while a call is in flight */
  refresh(): Promise<void> | undefined {
    if (this.#pending !== undefined || this.#options.clock.nowMs() < this.#refreshAtMs) return this.#pending
    this.#refreshAtMs = this.#options.clock.nowMs()
    this.#pending = this.#fetch().finally(() => {
      this.#pending = undefined
    })
    return this.#pending
  }

  async #fetch(): Promise<void> {
    const { clock, log } = this.#options
    let ttlMs = SETTINGS_TTL_MS
    try {
      if (!this.#link.isPlain) this.#adopt(await this.#link.lookup(serverSettings, DCSpecificRequest.of(), true))
    } catch (error) {
      log.debug('failed to read the settings of the servers', { error: errorMessageOf(error) })
      ttlMs = SETTINGS_RETRY_MS
    }
    // A server that joined during the call has expired the settings again.
    if (Number.isFinite(this.#refreshAtMs)) this.#refreshAtMs = clock.nowMs() + ttlMs
  }

  #adopt(reported: ServerSettings): void {
    const { settingsFile, log } = this.#options
    this.#degraded = reported.Degraded.replace(/[^ -~]/g, '?') || undefined
    const settings = { ...reported, Degraded: '' }
    if (isDeepStrictEqual(settings, this.#learned)) return
    this.#learned = settings
    if (settingsFile === undefined) return
    try {
      const json = JSON.stringify(ServerSettings.toJson(settings))
      replaceFile(settingsFile, json)
    } catch (error) {
      log.warn('failed to save the settings of the servers', { file: settingsFile, error: errorMessageOf(error) })
    }
  }

  #load(): ServerSettings | undefined {
    const { settingsFile, log, primaryDatacenter } = this.#options
    if (settingsFile === undefined) return undefined
    try {
      return ServerSettings.fromJson(JSON.parse(readFileSync(settingsFile, 'utf8')), '', { unknownKeys: 'skip' })
    } catch (error) {
      if (errorCodeOf(error) === 'ENOENT') return undefined
      log.warn('failed to read the saved settings of the servers: ACLs deny by default until a server responds', {
        file: settingsFile,
        error: errorMessageOf(error),
      })
      return ServerSettings.of({ PrimaryDatacenter: primaryDatacenter, ACLsEnabled: true })
    }
  }
}
