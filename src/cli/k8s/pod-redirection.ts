/**
 * Whether the connections of a pod are led to its proxy already, found out without any right over its packet filter.
 */
import { ADDRCONFIG } from 'node:dns'
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { type HostPort, sleep, systemClock } from '#base'
import { OUTBOUND_PORT } from '../connect/redirect-traffic.ts'

const CONNECT_MS = 5_000
/** A connection within the pod waits to be accepted by the time that its caller has it. */
const ACCEPT_MS = 100

/**
 * Stands in for the proxy, calls an address, and sees whether the call arrives there.
 *
 * @throws where nobody answers, which says neither
 */
export async function isLedToProxy(called: HostPort, signal: AbortSignal): Promise<boolean> {
  // IPv4 is always redirected, IPv6 only if the pod asks for it.
  const addresses = await lookup(called.host, { all: true, order: 'ipv4first', hints: ADDRCONFIG })
  const { address: host = called.host, family } = addresses[0] ?? {}
  const outbound = { host: family === 6 ? '::1' : '127.0.0.1', port: OUTBOUND_PORT }
  const arrived: Socket[] = []
  const standIn = createServer((socket) => arrived.push(socket.on('error', () => socket.destroy())))
  try {
    await once(standIn.listen(outbound), 'listening')
  } catch {
    // The proxy itself is there, and passes calls on.
    return false
  }
  const call = connect({ host, port: called.port }).on('error', () => call.destroy())
  try {
    await once(call, 'connect', { signal: AbortSignal.any([signal, AbortSignal.timeout(CONNECT_MS)]) })
    const { localPort } = call
    await sleep(systemClock, ACCEPT_MS, signal)
    // The call of another program must not pass for it: the pod would begin without rules.
    return arrived.some(({ remotePort }) => remotePort === localPort)
  } finally {
    for (const socket of [call, ...arrived]) socket.destroy()
    await once(standIn.close(), 'close')
  }
}
