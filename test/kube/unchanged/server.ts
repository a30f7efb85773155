/**
 * An HTTP server on each port in the arguments. It responds with `$NAMESPACE:PORT` and the responses of `$UPSTREAMS`.
 * Runs in a pod.
 */
import { createServer } from 'node:http'
import { setTimeout as pause } from 'node:timers/promises'
import { call } from './calls.ts'

const { NAMESPACE, BIND_ADDRESS, UPSTREAMS = '' } = process.env
/** The usual preStop delay, during which clients stop sending new requests. */
const DRAIN_MS = 3_000

const servers = process.argv.slice(2).map((port) =>
  createServer(async ({ url = '' }, response) => {
    if (url === '/moved') return response.writeHead(302, { location: '/health?full=1' }).end()
    if (url.startsWith('/health')) return response.writeHead(url.endsWith('?full=1') ? 200 : 400).end()
    if (url === '/drain') await pause(DRAIN_MS)
    const upstreams = await Promise.all(UPSTREAMS.split(' ').filter(Boolean).map(call))
    return response.end([`${NAMESPACE}:${port}`, ...upstreams].join(', '))
  }).listen(Number(port), BIND_ADDRESS),
)
process.on('SIGTERM', () => {
  for (const server of servers) server.close()
})
