/**
 * Test fixture: an xDS stream that serves the listeners and routes that a test supplies, bypassing the server's
 * validation.
 */
import type { GrpcCall } from '#net'
import type { Listener, RouteConfiguration } from '../../resources/kinds.ts'
import { DeltaStream } from '../delta-stream.ts'
import { ResourceEncoder } from '../encoder.ts'
import { FAIL_CLOSED_POLICY } from '../fallback-policy.ts'
import { decodeDeltaRequest, encodeDeltaResponse } from '../wire.ts'

export { httpConnectionManager } from '../../resources/http-manager.ts'
export type { FilterChain, Route, RouteConfiguration } from '../../resources/kinds.ts'
export { buildEnvoyAddress } from '../../resources/values.ts'

const OUTBOUND = { ...FAIL_CLOSED_POLICY, failsClosed: () => false }

/** Treats all listeners as outbound, so that they do not fail closed. */
export class FedStream {
  readonly stream = new DeltaStream()
  readonly #encoder: ResourceEncoder
  #changed = Promise.withResolvers<void>()

  private constructor(encoder: ResourceEncoder) {
    this.#encoder = encoder
  }

  static async load(): Promise<FedStream> {
    return new FedStream(await ResourceEncoder.load())
  }

  feed(listeners: readonly Listener[], routes: readonly RouteConfiguration[]): void {
    const all = { secrets: [], clusters: [], endpoints: [], listeners, routes }
    const encoded = this.#encoder.encode(all, undefined, () => undefined, OUTBOUND)
    this.stream.update(encoded, undefined, OUTBOUND, this.#encoder)
    this.#changed.resolve()
  }

  async *serve({ messages }: GrpcCall): AsyncGenerator<Buffer> {
    void this.#listen(messages).catch(() => undefined)
    for (;;) {
      this.#changed = Promise.withResolvers()
      yield* this.stream.next().map(encodeDeltaResponse)
      await this.#changed.promise
    }
  }

  async #listen(messages: GrpcCall['messages']): Promise<void> {
    for await (const message of messages) {
      const { kind, ...request } = decodeDeltaRequest(message)
      if (kind) this.stream.request({ kind, ...request })
      this.#changed.resolve()
    }
  }
}
