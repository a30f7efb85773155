/**
 * Detects whether a pod's traffic is already redirected to its proxy, without the privileges needed to read the packet
 * filter.
 */
import { ADDRCONFIG } from 'node:dns'
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { type HostPort, sleep, systemClock } from '#base'
import { DEFAULT_PROXY_OUTBOUND_PORT } from '../connect/redirect-traffic.ts'

const CONNECT_TIMEOUT_MS = 5_000
/**
 * How long to wait for the listener to accept the probe connection. The wait is short, because a redirected connection
 * is already in the listen backlog when connect() completes.
 */
const ACCEPT_DELAY_MS = 100

/**
 * Listens on the proxy's outbound port, opens a probe connection to the address `called`, and checks whether the
 * connection arrives at that listener.
 *
 * @throws if the connection fails, which leaves the result unknown
 */
export async function isRedirectedToProxy(called: HostPort, signal: AbortSignal): Promise<boolean> {
  // Prefer an IPv4 address, because IPv4 is always redirected, whereas IPv6 is redirected only if the pod opts in.
  const addresses = await lookup(called.host, { all: true, order: 'ipv4first', hints: ADDRCONFIG })
  const { address: host = called.host, family } = addresses[0] ?? {}
  const outbound = { host: family === 6 ? '::1' : '127.0.0.1', port: DEFAULT_PROXY_OUTBOUND_PORT }
  const arrived: Socket[] = []
  const listener = createServer((socket) => arrived.push(socket.on('error', () => socket.destroy())))
  try {
    await once(listener.listen(outbound), 'listening')
  } catch {
    // The outbound port is in use, so the proxy is already running and forwards redirected connections.
    return false
  }
  const call = connect({ host, port: called.port }).on('error', () => call.destroy())
  try {
    await once(call, 'connect', { signal: AbortSignal.any([signal, AbortSignal.timeout(CONNECT_TIMEOUT_MS)]) })
    const { localPort } = call
    await sleep(systemClock, ACCEPT_DELAY_MS, signal)
    // Compare source ports. Mistaking another process's connection for the probe would start the pod without
    // redirection rules.
    return arrived.some(({ remotePort }) => remotePort === localPort)
  } finally {
    for (const socket of [call, ...arrived]) socket.destroy()
    await once(listener.close(), 'close')
  }
}
