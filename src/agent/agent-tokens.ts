/**
 * The agent's own tokens: what the configuration names, what was set while it ran, and, where that is wanted, what it
 * remembers of the latter over a restart.
 *
 * What was set wins, so that a replaced token does not come back: where it is remembered, until it is set again;
 * elsewhere, until the configuration names another one. The file is readable by its owner alone; no message names a token.
 */
import { readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { codeOf, type Logger, messageOf } from '#base'
import { agentError } from './agent-errors.ts'

export const TOKEN_KINDS = [
  'default',
  'agent',
  'agent_recovery',
  'config_file_service_registration',
  'replication',
  'dns',
] as const
/** What one of the agent's own tokens is for. */
export type TokenKind = (typeof TOKEN_KINDS)[number]

const FILE = 'acl-tokens.json'
/** Says that the file has only tokens that were set. */
const FORMAT_KEY = 'format'
const FORMAT = 2
const SECRET_FILE_MODE = 0o600
/** Longest token; Consul's are UUIDs. */
const MAX_TOKEN_CHARACTERS = 256

type Tokens = Partial<Record<TokenKind, string>>

/** Where the agent's own tokens come from, and whether they outlive a restart. */
export interface AgentTokensOptions {
  readonly dataDir: string
  /** `acl.enable_token_persistence`. */
  readonly persist: boolean
  /** `acl.tokens`. */
  readonly configured: Readonly<Record<string, string>>
}

/** The tokens that the agent itself uses: from the configuration, or set by HTTP. */
export class AgentTokens {
  readonly #options: AgentTokensOptions
  readonly #log: Logger
  #configured: Tokens
  /** Set by HTTP; an empty one was taken away. */
  readonly #set: Tokens
  readonly #listeners = new Set<(kind: TokenKind) => void>()

  constructor(options: AgentTokensOptions, log: Logger) {
    this.#options = options
    this.#log = log
    this.#configured = options.configured
    this.#set = options.persist ? remembered(join(options.dataDir, FILE), options.configured, log) : {}
    this.#warn()
  }

  /** Takes the tokens of a configuration that was read again. */
  configure(configured: Readonly<Record<string, string>>): void {
    const before = TOKEN_KINDS.map((kind) => this.get(kind))
    if (!this.#options.persist) {
      const changed = TOKEN_KINDS.filter((kind) => (configured[kind] ?? '') !== (this.#configured[kind] ?? ''))
      for (const kind of changed) delete this.#set[kind]
    }
    this.#configured = configured
    this.#warn()
    for (const [at, kind] of TOKEN_KINDS.entries()) if (this.get(kind) !== before[at]) this.#tell(kind)
  }

  /** Names the settings that are not in force. */
  #warn(): void {
    for (const kind of TOKEN_KINDS) {
      const configured = this.#configured[kind] ?? ''
      if (configured === '' || configured === this.get(kind)) continue
      const remedy = 'remove the setting, or set its token with "hanse acl set-agent-token"'
      this.#log.warn('a configured token is not used: another one was set over HTTP', {
        setting: `acl.tokens.${kind}`,
        remedy,
      })
    }
  }

  /** Empty where none is set. */
  get(kind: TokenKind): string {
    return this.#set[kind] ?? this.#configured[kind] ?? ''
  }

  /** Whether the token in force is the one that the configuration names. */
  isConfigured(kind: TokenKind): boolean {
    return this.get(kind) === this.#configured[kind]
  }

  /** Sets a token from now on; an empty one takes it away. @throws HanseError TOKENS_NOT_WRITTEN, TOKEN_TOO_LONG */
  set(kind: TokenKind, token: string): void {
    if (token.length > MAX_TOKEN_CHARACTERS) throw agentError('TOKEN_TOO_LONG', { limit: MAX_TOKEN_CHARACTERS })
    this.#set[kind] = token
    // It is in use also where it cannot be remembered.
    this.#tell(kind)
    if (this.#options.persist) this.#write()
  }

  onSet(listener: (kind: TokenKind) => void): void {
    this.#listeners.add(listener)
  }

  #tell(kind: TokenKind): void {
    for (const listener of this.#listeners) listener(kind)
  }

  /** Writes the file whole or not at all. */
  #write(): void {
    const path = join(this.#options.dataDir, FILE)
    try {
      const text = JSON.stringify({ [FORMAT_KEY]: FORMAT, ...this.#set })
      writeFileSync(`${path}.new`, text, { mode: SECRET_FILE_MODE, flush: true })
      renameSync(`${path}.new`, path)
    } catch (error) {
      throw agentError('TOKENS_NOT_WRITTEN', { path, reason: messageOf(error) }, error)
    }
  }
}

/**
 * Reads the tokens that were set. A file without a format also has tokens of the configuration as it was then: where one is
 * configured today, that one counts.
 */
function remembered(path: string, configured: Tokens, log: Logger): Tokens {
  try {
    const parsed: unknown = JSON.parse(readFileSync(path, 'utf8'))
    const entries = typeof parsed === 'object' && parsed !== null ? Object.entries(parsed) : []
    const isOfSet = entries.some(([key, value]) => key === FORMAT_KEY && value === FORMAT)
    const kept = entries.filter(
      ([kind, token]) => isTokenKind(kind) && typeof token === 'string' && (isOfSet || !configured[kind]),
    )
    return Object.fromEntries(kept)
  } catch (error) {
    if (codeOf(error) !== 'ENOENT') log.warn('stored tokens could not be read', { path })
    return {}
  }
}

export function isTokenKind(kind: string): kind is TokenKind {
  return TOKEN_KINDS.some((known) => known === kind)
}

const RESET_FILE = 'acl-bootstrap-reset'

/** The reset index that an operator wrote into the data directory; the file is removed. */
export async function takeBootstrapReset(dataDir: string): Promise<number | undefined> {
  const path = join(dataDir, RESET_FILE)
  try {
    const text = readFileSync(path, 'utf8').trim()
    rmSync(path)
    return /^\d{1,15}$/.test(text) ? Number(text) : undefined
  } catch {
    return undefined
  }
}
