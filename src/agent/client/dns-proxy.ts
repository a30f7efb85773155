/**
 * The DNS proxy of a Kubernetes cluster with external servers. It forwards queries to the servers' gRPC port with its
 * own token, so the servers need neither an open DNS port nor an anonymous token that can read the catalog.
 */
import { lookup } from 'node:dns/promises'
import { once } from 'node:events'
import { isIP } from 'node:net'
import type { Duplex } from 'node:stream'
import { checkServerIdentity, connect } from 'node:tls'
import { createDnsForwarder, type DnsExchange } from '#api'
import {
  type Clock,
  type HostPort,
  type Logger,
  type Metrics,
  type Random,
  RetryLoop,
  trustSystemCas,
  waitForAbort,
} from '#base'
import type { ClientTls } from '#client'
import { GrpcDnsRequest, GrpcDnsResponse } from '#codec'
import { dialTcp, frameGrpcMessage, GRPC_STATUS, GrpcError, MAX_CALLS_PER_CONNECTION, readGrpcResponses } from '#net'
import { ServerConnections } from './proxy-relay/server-connections.ts'

const QUERY_PATH = '/hashicorp.consul.dns.DNSService/Query'
const PROTOCOLS = { tcp: 1, udp: 2 }
const MAX_RESPONSE_BYTES = 128 * 1024
const REFRESH_MS = 5_000
/** Leaves a query time for another server. */
const DIAL_TIMEOUT_MS = 2_000
/** Queries for an unreachable datacenter can occupy every call of a connection, and must not delay the others. */
const MAX_CONNECTIONS = 10

export interface DnsProxyOptions {
  readonly listen: HostPort
  /** A name with the address of each server, and their gRPC port. */
  readonly servers: HostPort
  /** Read for each connection, because the CA can change. Returns undefined without TLS. */
  readonly tls: () => ClientTls | undefined
  /** Returns a token that the servers know. They answer a query with a deleted token with an ordinary SERVFAIL. */
  readonly token: () => Promise<string>
}

interface Dependencies {
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  readonly metrics: Metrics
}

/** Runs until the signal is aborted. The port opens once the servers and the token are known. */
export async function runDnsProxy(
  options: DnsProxyOptions,
  dependencies: Dependencies,
  signal: AbortSignal,
): Promise<void> {
  const findServers = async () => (await lookup(options.servers.host, { all: true })).map(({ address }) => address)
  const [addresses, token] = await Promise.all([
    keepCurrent('cannot look up the servers', findServers, dependencies, signal),
    keepCurrent('cannot get an ACL token', options.token, dependencies, signal),
  ])
  if (!addresses || !token) return
  const servers = { addresses, dial: (host: string, _: number, until: AbortSignal) => dial(host, options, until) }
  const pools = Array.from({ length: MAX_CONNECTIONS }, () => ({
    connections: new ServerConnections({ ...dependencies, servers, caller: 'the DNS proxy' }),
    calls: 0,
  }))
  const exchange: DnsExchange = async (Message, transport, until) => {
    const pool = pools.find(({ calls }) => calls < MAX_CALLS_PER_CONNECTION)
    if (!pool) throw new GrpcError(GRPC_STATUS.resourceExhausted, 'too many queries are pending')
    const request = GrpcDnsRequest.encode({ Message, Protocol: PROTOCOLS[transport] })
    const attempt = () => query(pool.connections, request, token(), until)
    pool.calls++
    // A server that fails moves to the end of the order, so the retry reaches another.
    return await attempt()
      .catch((error: unknown) => (until.aborted ? Promise.reject(error) : attempt()))
      .finally(() => pool.calls--)
  }
  const listeners = createDnsForwarder(exchange, dependencies)
  const { port } = await listeners.listen(options.listen)
  dependencies.log.info('forwarding DNS queries', { port, servers: options.servers.host })
  await waitForAbort(signal)
  await listeners.close()
  for (const { connections } of pools) connections.close()
}

/**
 * Refreshes a value in the background, and keeps the last one through failures.
 * @returns a getter, after the first success; undefined if the signal is aborted before
 */
function keepCurrent<T>(failure: string, read: () => Promise<T>, dependencies: Dependencies, signal: AbortSignal) {
  const { promise, resolve, reject } = Promise.withResolvers<(() => T) | undefined>()
  let value: T
  const refresh = async () => {
    value = await read()
    resolve(() => value)
    return REFRESH_MS
  }
  new RetryLoop({ name: 'dns_proxy', minMs: 250, maxMs: REFRESH_MS }, dependencies)
    .run(signal, refresh, ({ isRepeated, reason }) => isRepeated || dependencies.log.warn(failure, { error: reason }))
    .then(() => resolve(undefined), reject)
  return promise
}

async function dial(host: string, options: DnsProxyOptions, signal: AbortSignal): Promise<Duplex> {
  const tls = options.tls()
  const socket = await dialTcp({ host, port: options.servers.port, timeoutMs: DIAL_TIMEOUT_MS, signal })
  if (tls === undefined) return socket
  const { caPem: ca, certPem: cert, keyPem: key, serverName = options.servers.host } = tls
  if (!ca) trustSystemCas()
  try {
    const secure = connect({
      socket,
      ca,
      cert,
      key,
      ALPNProtocols: ['h2'],
      servername: isIP(serverName) ? undefined : serverName,
      checkServerIdentity: (_, certificate) => checkServerIdentity(serverName, certificate),
    }).on('error', () => {})
    await once(secure, 'secureConnect', { signal })
    return secure
  } catch (error) {
    socket.destroy()
    throw error
  }
}

async function query(servers: ServerConnections, request: Buffer, token: string, signal: AbortSignal): Promise<Buffer> {
  const call = await servers.call(QUERY_PATH, token === '' ? {} : { 'x-consul-token': token }, signal)
  call.stream.end(frameGrpcMessage(request))
  let answer: Buffer | null = null
  for await (const message of readGrpcResponses(call, MAX_RESPONSE_BYTES))
    answer = GrpcDnsResponse.decode(message).Message
  if (!answer) throw new GrpcError(GRPC_STATUS.internal, 'the server sent no response')
  return answer
}
