/**
 * A connection through the mesh gateway, as its limits and its end see it.
 *
 * Sets and Maps hold this and not the sockets: the garbage collector may come late to what one of them once held, and with
 * sockets in them it costs a gateway a tenth of its CPU.
 */
import type { Socket } from 'node:net'
import type { Drainable, Relay } from '../relay.ts'

/** From its acceptance until both of its sides are closed. */
export class PassedConnection implements Drainable {
  /** Undefined at the end. */
  client: Socket | undefined
  /** While the gateway connects to it. */
  upstream: Socket | undefined
  /** Once bytes are passed on. */
  relay: Relay | undefined
  /** Whose place it takes, once the client has gone on with the handshake. */
  network = ''

  constructor(client: Socket) {
    this.client = client
    client.on('error', () => {
      // 'close' follows and is what counts.
    })
    client.on('close', () => this.upstream?.destroy())
  }

  /** Until bytes are passed on, a call counts as in progress. */
  get quiet(): boolean {
    return this.relay?.quiet ?? false
  }

  end(): void {
    this.relay?.end()
  }

  /** Closes both sides, whatever is under way. */
  cut(): void {
    this.client?.destroy()
    this.relay?.cut()
  }

  /** Lets go of the sockets, which are closed. */
  forget(): void {
    this.client = undefined
    this.relay = undefined
  }
}
