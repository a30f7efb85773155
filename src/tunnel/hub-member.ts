/**
 * The tunnels of one outbound-only datacenter at one hub gateway, and the choice among them.
 */
import { SECOND_MS, shuffled, sleep } from '#base'
import { PassthroughClients } from '#proxy'
import { countRefusal, type TunnelContext } from './context.ts'
import type { ControlConnection } from './control.ts'
import type { Caller } from './destination.ts'
import { HubTunnel } from './hub-tunnel.ts'
import type { MemberState } from './protocol.ts'
import { MAX_STREAMS, RESERVED_STREAMS } from './tunnel.ts'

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
  /** The clients within the stream limit, and those in the servers' reserve. */
  readonly budgets = [new PassthroughClients(), new PassthroughClients()] as const
  /** Why the last tunnel closed. */
  failure: string | undefined
  readonly #context: TunnelContext
  #expectedUntilMs = 0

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

  /** Reports that a connection was refused or closed at a limit. */
  noteLimit(limit: string): void {
    const reason = `a gateway of the hub has reached its limit of ${limit}`
    this.#context.log.warn('no room for a connection into a tunnel', { reason })
    for (const tunnel of this.tunnels.values()) tunnel.failures.limit.fail(reason)
  }

  /** Sends a connection through a tunnel, or closes it at the limit. @returns false if no tunnel has taken it */
  async carry(caller: Caller): Promise<boolean> {
    const { socket, client, isForServers } = caller
    const [shared, reserve] = this.budgets
    // Servers start in their reserve, where no call can evict them.
    const budget =
      (isForServers && reserve.size < RESERVED_STREAMS ? reserve : undefined) ??
      this.#withRoom(shared, this.#context.maxStreams ?? MAX_STREAMS) ??
      (isForServers ? this.#withRoom(reserve, RESERVED_STREAMS) : undefined)
    if (!budget) {
      countRefusal(this.#context, 'stream_limit')
      this.noteLimit(`${shared.size} connections into the member`)
      client.cut()
      return true
    }
    budget.add(client)
    socket.on('close', () => budget.delete(client))
    const isCarried = await this.#offer(caller)
    if (!isCarried) budget.delete(client)
    return isCarried
  }

  #withRoom(budget: PassthroughClients, limit: number): PassthroughClients | undefined {
    if (budget.size < limit) return budget
    if (!budget.evict()) {
      if (!budget.evictAnswered()) return undefined
      this.noteLimit(`${limit} connections into the member`)
    }
    countRefusal(this.#context, 'evicted')
    this.#context.log.warn('closing unproven connections into a tunnel to make room', { limit })
    return budget
  }

  async #offer(caller: Caller): Promise<boolean> {
    const { clock, random } = this.#context
    // A gateway that is shutting down still completes calls, which one that cannot dial does not.
    const rank = ({ isSuspect, member }: HubTunnel) =>
      4 * Number(isSuspect) + 2 * Number(member.error !== '') + Number(!member.isServing)
    const tried = new Set<HubTunnel>()
    while (tried.size < MAX_ATTEMPTS && !caller.socket.destroyed) {
      const untried = [...this.tunnels.values()].filter((each) => !tried.has(each))
      const [tunnel, other] = [...shuffled(untried, random)].sort((a, b) => rank(a) - rank(b))
      if (tunnel) {
        tried.add(tunnel)
        const { withOthers, last } = ACCEPT_TIMEOUT_MS
        const timeoutMs = other ? Math.min(last, withOthers + 2 * tunnel.member.roundTripMs) : last
        if (await tunnel.open(caller, timeoutMs)) return true
      } else if (clock.nowMs() < this.#expectedUntilMs) await sleep(clock, WAIT_POLL_MS)
      else break
    }
    return false
  }
}
