/**
 * An ACL token that is obtained on first use, and again after the servers have forgotten it.
 */

/** Shares one token between concurrent requests and between clients. A failure to obtain it is not cached. */
export class TokenSource {
  readonly #obtain: () => Promise<string>
  #pending: Promise<string> | undefined
  #current: string | undefined

  constructor(obtain: () => Promise<string>) {
    this.#obtain = obtain
  }

  get(): Promise<string> {
    if (this.#pending !== undefined) return this.#pending
    const pending = this.#obtain()
    this.#pending = pending
    pending.then(
      (token) => {
        if (this.#pending === pending) this.#current = token
      },
      () => {
        if (this.#pending === pending) this.#forget()
      },
    )
    return pending
  }

  /** Makes the next get() obtain a new token, unless `token` has already been replaced. */
  discard(token: string): void {
    if (this.#current === token) this.#forget()
  }

  /** Forgets the token, and returns it if there is one. */
  async take(): Promise<string | undefined> {
    const pending = this.#pending
    this.#forget()
    return await pending?.catch(() => undefined)
  }

  #forget(): void {
    this.#pending = undefined
    this.#current = undefined
  }
}
