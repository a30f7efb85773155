/**
 * Loads HTTP exchanges recorded from Consul servers, stored in `test/vectors/`.
 */
import { readFileSync } from 'node:fs'

export interface Exchange {
  readonly n: number
  readonly area: string
  readonly note?: string
  readonly request: {
    /** The server or agent that received the request. */
    readonly to: string
    readonly method: string
    readonly path: string
    readonly headers?: Readonly<Record<string, string>>
    readonly body?: string
    readonly body_base64?: string
    readonly body_note?: string
  }
  readonly response: {
    readonly status: number
    readonly headers: Readonly<Record<string, string>>
    readonly body?: string
    readonly body_bytes?: number
    readonly body_first_bytes_hex?: string
    /** The decompressed body. */
    readonly body_decoded?: string
    /** Describes the part omitted from a long body. */
    readonly body_cut?: string
  }
}

/** @param file - name of a file in `test/vectors/` */
export function recordedExchanges(file: string): readonly Exchange[] {
  return JSON.parse(readFileSync(new URL(`../vectors/${file}`, import.meta.url), 'utf8')).exchanges
}
