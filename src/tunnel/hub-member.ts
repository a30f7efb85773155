/**
 * The tunnels of one outbound-only datacenter at one hub gateway, and the choice among them.
 */
import type { Socket } from 'node:net'
import { SECOND_MS, shuffled, sleep } from '#base'
import { countRefusal, type TunnelContext } from './context.ts'
import type { ControlConnection } from './control.ts'
import { HubTunnel } from './hub-tunnel.ts'
import type { MemberState } from './protocol.ts'
import { MAX_STREAMS } from './tunnel.ts'

/** One for each of the member's gateways. */
export const MAX_TUNNELS_PER_MEMBER = 16
/** How long a connection waits for a tunnel that is about to open. A sidecar's connect timeout is five seconds. */
const TUNNEL_WAIT_MS = 3 * SECOND_MS
const WAIT_POLL_MS = 50
/** The time to accept a stream: short while another tunnel is left to try. */
const ACCEPT_TIMEOUT_MS = { withOthers: SECOND_MS, last: 5 * SECOND_MS }
const MAX_ATTEMPTS = 3

export class HubMember {
  /** By the ID of the member's gateway. */
  readonly tunnels = new Map<string, HubTunnel>()
  /** Why the last tunnel closed. */
  failure: string | undefined
  readonly #context: TunnelContext
  #expectedUntilMs = 0
  #connections = 0

  constructor(context: TunnelContext) {
    this.#context = context
    this.expectTunnel()
  }

  /** Makes connections wait for a moment. Later ones fail at once, so that their callers can fail over. */
  expectTunnel(): void {
    this.#expectedUntilMs = this.#context.clock.nowMs() + TUNNEL_WAIT_MS
  }

  /** Opens a tunnel, or replaces its control connection. @returns undefined if the member has too many */
  add(id: string, control: ControlConnection, member: MemberState): HubTunnel | undefined {
    const { gateway } = member
    const before = this.tunnels.get(gateway)
    if (before?.id !== id) before?.close('the member has opened a new tunnel')
    let tunnel = this.tunnels.get(gateway)
    if (!tunnel) {
      if (this.tunnels.size >= MAX_TUNNELS_PER_MEMBER) return undefined
      tunnel = new HubTunnel(id, control, this.#context, (reason) => {
        this.tunnels.delete(gateway)
        this.failure = reason
        this.expectTunnel()
      })
      this.tunnels.set(gateway, tunnel)
      this.#context.log.info('tunnel opened', { datacenter: tunnel.datacenter })
    }
    tunnel.member = member
    tunnel.adopt(control)
    return tunnel
  }

  /** Sends a connection through a tunnel, or closes it at the limit. @returns false if no tunnel has taken it */
  async carry(local: Socket, clientHello: Buffer): Promise<boolean> {
    const streams = [...this.tunnels.values()].reduce((sum, each) => sum + each.streams.size, 0)
    if (streams + this.#connections >= MAX_STREAMS) {
      countRefusal(this.#context, 'stream_limit')
      this.#context.log.warn('a datacenter has too many connections through its tunnels', { limit: MAX_STREAMS })
      local.destroy()
      return true
    }
    this.#connections++
    try {
      return await this.#offer(local, clientHello)
    } finally {
      this.#connections--
    }
  }

  async #offer(local: Socket, clientHello: Buffer): Promise<boolean> {
    const { clock, random } = this.#context
    const rank = ({ isSuspect, member }: HubTunnel) => 2 * Number(isSuspect) + Number(!member.isServing)
    const tried = new Set<HubTunnel>()
    while (tried.size < MAX_ATTEMPTS && !local.destroyed) {
      const untried = [...this.tunnels.values()].filter((each) => !tried.has(each))
      const [tunnel, other] = [...shuffled(untried, random)].sort((a, b) => rank(a) - rank(b))
      if (tunnel) {
        tried.add(tunnel)
        const { withOthers, last } = ACCEPT_TIMEOUT_MS
        const timeoutMs = other ? Math.min(last, withOthers + 2 * tunnel.member.roundTripMs) : last
        if (await tunnel.open(local, clientHello, timeoutMs)) return true
      } else if (clock.nowMs() < this.#expectedUntilMs) await sleep(clock, WAIT_POLL_MS)
      else break
    }
    return false
  }
}
