/**
 * Finds free TCP ports on loopback.
 *
 * Ports are chosen below the ephemeral range (32768 and up), because any outgoing connection on the host could take an
 * ephemeral port before the server binds it.
 */
import { createServer, type ListenOptions, type Server } from 'node:net'
import { platform } from 'node:os'
import { systemRandom } from '#base'
import { localError } from './errors.ts'

const HOST = '127.0.0.1'
const LOWEST_PORT = 10_240
const PORTS = 32_768 - LOWEST_PORT
/** Number of random ports to try for each requested port before giving up. */
const MAX_DRAWS = 200

function listen(address: ListenOptions): Promise<Server> {
  const server = createServer((socket) => socket.destroy())
  return new Promise((resolve, reject) => {
    server.once('error', reject)
    server.listen(address, () => resolve(server))
  })
}

const close = (server: Server) => new Promise<void>((resolve) => server.close(() => resolve()))

/**
 * Ports that `findFreePorts()` has already returned in this process. The servers that use these ports may not have
 * bound them yet.
 */
const given = new Set<number>()

/**
 * Keeps other processes from choosing the port while its server is not listening: before it starts, and during a
 * restart. The lock is an abstract Unix socket, which Linux releases when this process exits.
 */
async function reserve(port: number): Promise<void> {
  if (platform() !== 'linux') return
  const lock = await listen({ path: `\0hanse-port-${port}` })
  lock.unref()
}

async function hold(): Promise<readonly [port: number, server: Server]> {
  let last: unknown
  for (let draw = 0; draw < MAX_DRAWS; draw++) {
    const port = LOWEST_PORT + systemRandom.int(PORTS)
    if (given.has(port)) continue
    try {
      await reserve(port)
      return [port, await listen({ port, host: HOST })]
    } catch (error) {
      last = error
    }
  }
  throw localError('UP_NO_FREE_PORT', { draws: MAX_DRAWS }, last)
}

/**
 * Returns ports that are currently free. Never returns a port that it has returned to a process that is still running.
 *
 * @throws UP_NO_FREE_PORT
 */
export async function findFreePorts(count: number): Promise<readonly number[]> {
  const ports: number[] = []
  while (ports.length < count) {
    const [port, server] = await hold()
    given.add(port)
    ports.push(port)
    await close(server)
  }
  return ports
}

/** Fails if a port is in use. @throws UP_PORT_TAKEN */
export async function requireFreePort(port: number, use: string): Promise<void> {
  try {
    await close(await listen({ port, host: HOST }))
  } catch (error) {
    throw localError('UP_PORT_TAKEN', { port, use }, error)
  }
}
