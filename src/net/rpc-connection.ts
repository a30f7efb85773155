/**
 * One pooled connection to a server, including a connection that is still being dialed. Tracks the connection's active
 * calls and idle streams.
 */
import { netError } from './errors.ts'
import type { RpcStreamClient } from './rpc-caller.ts'
import type { YamuxSession } from './yamux-session.ts'

export class RpcConnection {
  readonly key: string
  readonly datacenter: string
  readonly label: string
  readonly ready: Promise<YamuxSession>
  readonly dialling = new AbortController()
  readonly idle: RpcStreamClient[] = []
  session: YamuxSession | undefined
  calls = 0
  lastUsedMs: number

  constructor(
    { key, datacenter, label }: Pick<RpcConnection, 'key' | 'datacenter' | 'label'>,
    nowMs: number,
    dial: (signal: AbortSignal) => Promise<YamuxSession>,
  ) {
    this.key = key
    this.datacenter = datacenter
    this.label = label
    this.lastUsedMs = nowMs
    this.ready = dial(this.dialling.signal).then((session) => {
      this.session = session
      return session
    })
    this.ready.catch(() => {})
  }

  get alive(): boolean {
    return this.session === undefined || this.session.usable
  }

  /** The time since anything arrived from the server, or Infinity. */
  get silentMs(): number {
    return this.session?.silentMs ?? Infinity
  }

  close(): void {
    this.dialling.abort(netError('RPC_POOL_CLOSED', { target: this.label }))
    this.ready.then(
      (session) => session.close(),
      () => {},
    )
  }
}
