/**
 * Keeps a rejected AppRole credential from locking the role, which Vault does by default after five failed logins
 * without a pause of 15 minutes. Vault counts the logins of all servers, so they take turns and share the rejections
 * through the store.
 */
import { scrypt } from 'node:crypto'
import { type Clock, MINUTE_MS, SECOND_MS, sleep } from '#base'
import { type ReadTx, type State, TRUST_OBSERVATIONS } from '#state'

/** Long enough for Vault to reset its count. */
export const REJECTED_LOGIN_PAUSE_MINUTES = 20
/** A server that crashes during a login holds up the others for this long. */
const TURN_MS = 25 * SECOND_MS
const TURN_POLL_MS = 100
const MAX_REJECTIONS = 16

interface Logins {
  /** The digest of each rejected credential with Vault's reason, oldest first. */
  readonly rejections: readonly (readonly [digest: string, reason: string])[]
  readonly rejectedAtMs: number
  /** When the login in progress began; 0 if there is none. */
  readonly turnAtMs: number
}

/** A slow hash, because snapshots contain it, and a rejected secret ID may be guessable and still valid. */
const digestOf = (credential: string) =>
  new Promise<string>((resolve, reject) =>
    scrypt(credential, 'hanse-vault-login', 16, (error, key) => (error ? reject(error) : resolve(key.toString('hex')))),
  )

function readLogins(tx: ReadTx): Logins {
  const text = tx.trustSecrets.get(TRUST_OBSERVATIONS.vaultLogins)
  return text === undefined ? { rejections: [], rejectedAtMs: 0, turnAtMs: 0 } : JSON.parse(text)
}

export class VaultLoginGuard {
  readonly #state: State
  readonly #clock: Clock
  #last: { readonly credential: string; readonly digest: string } | undefined

  constructor({ state, clock }: { readonly state: State; readonly clock: Clock }) {
    this.#state = state
    this.#clock = clock
  }

  /**
   * Runs a login, unless Vault has rejected this credential and may still be counting.
   *
   * @param login - its result has a `rejection` if Vault counts it as a failure
   * @throws the errors of `login` and of the store
   */
  async run<T extends { readonly rejection?: string }>(
    credential: string,
    login: () => Promise<T>,
    signal: AbortSignal,
  ): Promise<T | { readonly rejection: string }> {
    const digest = this.#last?.credential === credential ? this.#last.digest : await digestOf(credential)
    this.#last = { credential, digest }
    const earlier = await this.#takeTurn(digest, signal)
    if (earlier !== undefined) return { rejection: earlier }
    let result: T | undefined
    try {
      result = await login()
      return result
    } finally {
      const [rejection, nowMs] = [result?.rejection, this.#clock.wallMs()]
      await this.#state.write((tx) => {
        const logins = readLogins(tx)
        const others = logins.rejections.filter(([each]) => each !== digest)
        const changes =
          rejection === undefined
            ? result && { rejections: others }
            : { rejections: [...others, [digest, rejection]].slice(-MAX_REJECTIONS), rejectedAtMs: nowMs }
        tx.putTrustSecret(TRUST_OBSERVATIONS.vaultLogins, JSON.stringify({ ...logins, ...changes, turnAtMs: 0 }))
      })
    }
  }

  /** @returns the reason of the credential's rejection, if that forbids the login */
  async #takeTurn(digest: string, signal: AbortSignal): Promise<string | undefined> {
    for (;;) {
      const nowMs = this.#clock.wallMs()
      // Another server's clock may be ahead.
      const isWithin = (atMs: number, spanMs: number) => Math.abs(nowMs - atMs) < spanMs
      const { value } = await this.#state.write((tx) => {
        const logins = readLogins(tx)
        const [, reason] = logins.rejections.find(([each]) => each === digest) ?? []
        if (reason !== undefined && isWithin(logins.rejectedAtMs, REJECTED_LOGIN_PAUSE_MINUTES * MINUTE_MS))
          return { reason }
        if (isWithin(logins.turnAtMs, TURN_MS)) return undefined
        tx.putTrustSecret(TRUST_OBSERVATIONS.vaultLogins, JSON.stringify({ ...logins, turnAtMs: nowMs }))
        return {}
      })
      if (value) return value.reason
      await sleep(this.#clock, TURN_POLL_MS, signal)
    }
  }
}
