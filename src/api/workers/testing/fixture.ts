/**
 * Test fixture: servers with worker threads, and connections that a worker thread accepted.
 */
import { existsSync, mkdtempSync, rmdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before } from 'node:test'
import { Metrics, silentLogger, systemClock, systemRandom } from '#base'
import { CACHE_ADMISSION_THRESHOLD } from '#cache'
import { DnsServer } from '../../dns/server.ts'
import type { HttpsOptions } from '../../http/port-tls.ts'
import { open } from '../../http/testing/raw-client-fixture.ts'
import { createHttpApi, type HttpApiOptions } from '../../http-api.ts'
import { emptyAgent, type TwoDatacenters, twoDatacenters } from '../../testing/fixture.ts'
import { WorkerPool } from '../worker-pool.ts'

interface SharedServersOptions extends Partial<HttpApiOptions> {
  readonly staleMs?: () => number
  readonly tls?: HttpsOptions
  readonly directory?: string
  readonly fileLimit?: number
  /** A second address to listen on with the same HTTP port. */
  readonly secondHost?: string
}

async function serveWithWorkers(
  { dc1: { endpoints } }: TwoDatacenters,
  count: number,
  { staleMs = () => 0, tls, secondHost, fileLimit = Number.POSITIVE_INFINITY, ...more }: SharedServersOptions = {},
) {
  const { directory = mkdtempSync(join(tmpdir(), 'hanse-test-')), ...api } = more
  const { handshakeTimeoutMs = 5_000 } = api
  const base = { clock: systemClock, random: systemRandom, log: silentLogger, metrics: new Metrics(), isShared: true }
  const http = createHttpApi({ ...base, endpoints, agent: emptyAgent(), ...api })
  const dns = new DnsServer({ ...base, endpoints })
  const { port } = await http.listen({ host: '127.0.0.1', port: 0, ...(tls && { tls }) })
  if (secondHost !== undefined) await http.listen({ host: secondHost, port })
  const { port: dnsPort } = await dns.listen({ host: '127.0.0.1', port: 0 })
  const contact = () => endpoints.contact()
  const workers = new WorkerPool({
    ...base,
    log: api.log ?? base.log,
    fileLimit,
    http,
    dns,
    directory,
    contact,
    staleMs,
    handshakeTimeoutMs,
  })
  await workers.start(count)
  const close = async () => {
    await workers.close()
    await Promise.all([http.close(), dns.close()])
    await workers.end()
    if (existsSync(directory)) rmdirSync(directory)
  }
  return { port, dnsPort, directory, endpoints, readers: workers, http, close }
}

/**
 * Call once per test file. @returns a function that starts a server with worker threads; all are closed after the
 * file's tests
 */
export function serversWithWorkers() {
  let federation: TwoDatacenters
  const ends: (() => Promise<unknown>)[] = []
  before(async () => {
    federation = await twoDatacenters()
  })
  after(async () => {
    for (const end of ends.toReversed()) await end()
    await federation.close()
  })
  return async (count: number, options?: SharedServersOptions) => {
    const server = await serveWithWorkers(federation, count, options)
    ends.push(server.close)
    return server
  }
}

/**
 * Opens connections until a worker thread accepts one. @returns that connection, after the worker has served its first
 * response
 */
export async function openAtWorker(port: number, workers: WorkerPool, request: string) {
  for (;;) {
    const connection = await open(port)
    for (let times = 0; times <= CACHE_ADMISSION_THRESHOLD; times++) await connection.ask(request)
    const before = workers.servedCount
    await connection.ask(request)
    if (workers.servedCount > before) return connection
    connection.socket.destroy()
  }
}
