/**
 * Finds a path to another datacenter: its own gateways where they are reachable, and otherwise a hub. A path counts as
 * working once it has responded to the ClientHello, because firewalls and HTTP proxies accept connections that lead nowhere.
 */
import type { Socket } from 'node:net'
import { BoundedMap, SECOND_MS, shuffled, type Timer } from '#base'
import type { ServiceAddress } from '#codec'
import { dialTcp } from '#net'
import { type TunnelContext, WAN_KEEPALIVE_MS, wanDial } from './context.ts'

/** The next attempt begins if the last has not connected, or has connected but not responded, within this time. */
const HEAD_START_MS = { connect: SECOND_MS, response: 2 * SECOND_MS }
const TIMEOUT_MS = 10 * SECOND_MS
const MAX_ATTEMPTS = 4
/** Leaves attempts for the hubs. */
const MAX_ADDRESSES_PER_DATACENTER = 2
/** How often a failed path is probed, while connections to its destination are being opened. */
export const PROBE_INTERVAL_MS = 10 * SECOND_MS
const MAX_FAILED_PATHS = 4_096

interface Path {
  readonly key: string
  readonly address: ServiceAddress
  readonly isDirect: boolean
}

export class Forwarder {
  /** The datacenters whose last connection went through a hub, although they have addresses. */
  readonly relayed = new Set<string>()
  readonly #context: TunnelContext
  /** When each failed path was last tried. */
  readonly #failed = new BoundedMap<string, number>({ maxEntries: MAX_FAILED_PATHS })

  constructor(context: TunnelContext) {
    this.#context = context
  }

  /** Returns a paused connection that has a response to read. @param hubs - those that may relay it, the preferred first */
  async connect(datacenter: string, hubs: readonly string[], clientHello: Buffer): Promise<Socket> {
    const { clock } = this.#context
    const all = [...new Set([datacenter, ...hubs])].flatMap((via) => this.#paths(datacenter, via))
    const paths = this.#failedLast(all)
    if (paths.length === 0) throw new Error(`no tunnel or gateway leads to datacenter "${datacenter}"`)
    const { socket, path, losers } = await this.#race(paths, clientHello)
    // If no path responds, the service may just have no instance.
    for (const { key } of losers) this.#failed.set(key, clock.nowMs())
    this.#failed.delete(path.key)
    if (!path.isDirect && all[0]?.isDirect) this.relayed.add(datacenter)
    else this.relayed.delete(datacenter)
    const due = all.find(({ key }) => clock.nowMs() - (this.#failed.get(key) ?? Infinity) >= PROBE_INTERVAL_MS)
    if (due) void this.#probe(due, clientHello)
    return socket.setKeepAlive(true, WAN_KEEPALIVE_MS)
  }

  #paths(datacenter: string, via: string): readonly Path[] {
    const { config, random } = this.#context
    const addresses = config.Datacenters.find(({ Name }) => Name === via)?.Addresses ?? []
    const byKey = new Map(addresses.map((each) => [`${datacenter} ${each.Address} ${each.Port}`, each]))
    const paths = [...byKey].map(([key, address]) => ({ key, address, isDirect: via === datacenter }))
    const failed = paths.filter(({ key }) => this.#failed.has(key))
    const working = paths.filter((each) => !failed.includes(each))
    return [working, failed].flatMap((each) => shuffled(each, random).slice(0, MAX_ADDRESSES_PER_DATACENTER))
  }

  #failedLast(paths: readonly Path[]): readonly Path[] {
    return paths.toSorted((a, b) => Number(this.#failed.has(a.key)) - Number(this.#failed.has(b.key)))
  }

  /** Repeats a ClientHello that has had a response. Without the client's keys, its handshake cannot complete. */
  async #probe(path: Path, clientHello: Buffer): Promise<void> {
    this.#failed.set(path.key, this.#context.clock.nowMs())
    const result = await this.#race([path], clientHello).catch(() => undefined)
    result?.socket.destroy()
    if (result) this.#failed.delete(path.key)
  }

  #race(paths: readonly Path[], clientHello: Buffer) {
    const { clock } = this.#context
    const { promise, resolve, reject } = Promise.withResolvers<{
      socket: Socket
      path: Path
      losers: readonly Path[]
    }>()
    const ended = new AbortController()
    const deadline = clock.after(TIMEOUT_MS, () => reject(new Error('no gateway responded in time')))
    let next: Timer | undefined
    let [started, running] = [0, 0]
    const startNext = (afterMs: number, mayRepeat: boolean) => {
      next?.cancel()
      // Behind a load balancer, the same address may lead to another gateway.
      const isPossible = started < MAX_ATTEMPTS && (mayRepeat || started < paths.length) && !ended.signal.aborted
      next = isPossible ? clock.after(afterMs, attempt) : undefined
    }
    const attempt = async () => {
      const [index, { signal }] = [started++, ended]
      const path = paths[index % paths.length]!
      let socket: Socket | undefined
      running++
      startNext(HEAD_START_MS.connect, true)
      try {
        socket = await dialTcp({ ...wanDial(this.#context, path.address), signal })
        startNext(HEAD_START_MS.response, false)
        await awaitResponse(socket, clientHello, signal)
        signal.throwIfAborted()
        resolve({ socket, path, losers: paths.slice(0, index) })
        ended.abort()
      } catch (error) {
        socket?.destroy()
        startNext(0, !socket)
        if (--running === 0 && !next) reject(error)
      }
    }
    void attempt()
    return promise.finally(() => {
      ended.abort()
      next?.cancel()
      deadline.cancel()
    })
  }
}

const TLS_HANDSHAKE_RECORD = 22

function awaitResponse(socket: Socket, clientHello: Buffer, signal: AbortSignal): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>()
  const onEnd = () => reject(new Error('the gateway did not continue the TLS handshake'))
  signal.throwIfAborted()
  signal.addEventListener('abort', onEnd, { once: true })
  socket.on('end', onEnd).on('close', onEnd).write(clientHello)
  socket.once('data', (chunk: Buffer) => {
    socket.off('end', onEnd).off('close', onEnd).pause().unshift(chunk)
    if (chunk[0] === TLS_HANDSHAKE_RECORD) resolve()
    else onEnd()
  })
  socket.resume()
  return promise
}
