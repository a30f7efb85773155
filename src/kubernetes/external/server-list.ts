/**
 * Decides which addresses are usable external servers, by probing them.
 *
 * An advertised or remembered address may belong to someone else, for example where two networks use the same range. So
 * a probe sends no token, and such an address counts only if its server agrees with those at `hosts` about its peers.
 */
import { once } from 'node:events'
import { connect } from 'node:http2'
import { isIP } from 'node:net'
import { canonicalHost, errorMessageOf, formatHostPort, parseHostPort, tlsServerName, trustSystemCas } from '#base'
import { clientError, HttpClient, nonNullList, OUTDATED_HEADER } from '#client'
import { string } from '#codec'
import type { ControllerSettings } from '../controller/settings.ts'
import { kubernetesError } from '../errors.ts'
import {
  LEADER_RESOURCE,
  MAX_SERVER_ADDRESSES,
  PROBE_TIMEOUT_MS,
  type ResolvedHosts,
  serverClientOptions,
} from './server-hosts.ts'

const PEERS_RESOURCE = { path: '/v1/status/peers', kind: nonNullList(string) }

/** A server that has answered, with the `ip:port` of each server that it knows. */
interface ProbedServer {
  readonly address: string
  readonly peers: readonly string[]
}

const hostOf = (peer: string): string => canonicalHost(parseHostPort(peer)?.host ?? '')

/** The controller may share its address, and so the server's connection limit, with many starting pods. */
const isRateLimited = (error: unknown): boolean => clientError.is(error, 'API_STATUS') && error.facts.statusCode === 429

const usesGrpc = ({ injection, meshGateway, gateways, apiGateways, externalServers }: ControllerSettings): boolean =>
  injection.enabled || meshGateway.enabled || gateways.length > 0 || apiGateways.enabled || externalServers.dnsProxy

/** The addresses of a datacenter's servers. Once it has any, it never becomes empty. */
export class ExternalServerList {
  readonly #settings: ControllerSettings
  readonly #signal: AbortSignal
  #addresses: readonly string[]
  /** The addresses that failed the last round. They may fail one, which an election or a busy server can cause. */
  #failed: ReadonlySet<string> = new Set()

  /** @param previous - the addresses that the last leader published */
  constructor(settings: ControllerSettings, previous: readonly string[], signal: AbortSignal) {
    this.#settings = settings
    this.#addresses = previous
    this.#signal = signal
  }

  /**
   * Probes all candidates once, and returns the new list, sorted.
   * @throws EXTERNAL_SERVERS_UNREACHABLE, which leaves the list unchanged
   */
  async refresh(hosts: ResolvedHosts, caPem: string): Promise<readonly string[]> {
    const problems = [...hosts.problems]
    const failed = new Set<string>()
    const excused = new Set<string>()
    const probeAll = async (addresses: readonly string[]) => {
      const results = await Promise.allSettled(addresses.map((address) => this.#probe(address, caPem)))
      return results.flatMap((result, index) => {
        if (result.status === 'fulfilled') return result.value
        const address = addresses[index]!
        problems.push(errorMessageOf(result.reason))
        if (!isRateLimited(result.reason)) failed.add(address)
        if (!failed.has(address) || !this.#failed.has(address)) excused.add(address)
        return []
      })
    }
    const known = [...new Set([...hosts.addresses, ...this.#addresses])]
    const alive = await probeAll(known)
    if (alive.length === 0 && this.#addresses.every((address) => failed.has(address)))
      throw kubernetesError('EXTERNAL_SERVERS_UNREACHABLE', { problems })
    const configured = alive.filter(({ address }) => hosts.addresses.includes(address))
    const trusted = configured.length > 0 ? configured : withLargestAgreement(alive)
    const { skipServerWatch } = this.#settings.externalServers
    // A failed lookup does not mean that the entry's servers are gone.
    const others = skipServerWatch && hosts.problems.length === 0 ? [] : [...alive]
    if (!skipServerWatch) {
      const advertised = [...new Set(trusted.flatMap(({ peers }) => peers.map(hostOf)))]
      const added = advertised.filter((host) => isIP(host) !== 0 && !known.includes(host))
      others.push(...(await probeAll(added.slice(0, MAX_SERVER_ADDRESSES))))
    }
    const agreeing = others.filter((server) => trusted.some((other) => agrees(server, other)))
    const passed = [...trusted, ...agreeing].map(({ address }) => address)
    const kept = this.#addresses.filter((address) => excused.has(address))
    this.#addresses = [...new Set([...passed, ...kept])].slice(0, MAX_SERVER_ADDRESSES).sort()
    this.#failed = failed
    return this.#addresses
  }

  /** Uses a new connection each time, because that is what a pod needs. */
  async #probe(address: string, caPem: string): Promise<ProbedServer> {
    const client = new HttpClient({ ...serverClientOptions(this.#settings, address, caPem), signal: this.#signal })
    const options = { timeoutMs: PROBE_TIMEOUT_MS }
    try {
      const response = await client.expect('GET', LEADER_RESOURCE.path, options)
      const leader = client.decode(LEADER_RESOURCE, response)
      if (leader === '' || OUTDATED_HEADER.toLowerCase() in response.headers)
        throw new Error(`${client.address} has no leader`)
      const peers = await client.get(PEERS_RESOURCE, options)
      // Only for a new server, because a busy one delays its handshakes there.
      if (usesGrpc(this.#settings) && !this.#addresses.includes(address)) await this.#checkGrpcPort(address, caPem)
      return { address, peers: [leader, ...peers.slice(0, MAX_SERVER_ADDRESSES)] }
    } finally {
      client.close()
    }
  }

  /** Completes the handshakes, because the port may have TLS settings of its own, and logs an aborted one. */
  async #checkGrpcPort(host: string, caPem: string): Promise<void> {
    const port = this.#settings.externalServers.grpcPort
    const { tls } = serverClientOptions(this.#settings, host, caPem)
    if (tls && !tls.caPem) trustSystemCas()
    const session = connect(`${tls ? 'https' : 'http'}://${formatHostPort(host, port)}`, {
      ...(tls?.caPem && { ca: tls.caPem }),
      ...tlsServerName(tls?.serverName),
    })
    session.on('error', () => {})
    const timeout = AbortSignal.timeout(PROBE_TIMEOUT_MS)
    try {
      await once(session, 'remoteSettings', { signal: timeout })
    } catch (error) {
      throw new Error(`gRPC port ${port} of ${host}: ${timeout.aborted ? 'no HTTP/2 response' : errorMessageOf(error)}`)
    } finally {
      session.destroy()
    }
  }
}

/** Whether both know the same server. The first one's own address proves nothing: a stranger there has it too. */
const agrees = ({ address, peers }: ProbedServer, other: ProbedServer): boolean =>
  peers.some((peer) => hostOf(peer) !== address && other.peers.includes(peer))

/** Returns the largest group of servers that agree with one of them. */
function withLargestAgreement(servers: readonly ProbedServer[]): readonly ProbedServer[] {
  const groups = servers.map((one) =>
    servers.filter((other) => other === one || (agrees(one, other) && agrees(other, one))),
  )
  return groups.toSorted((a, b) => b.length - a.length)[0] ?? []
}
