/**
 * Finds the servers of other datacenters, and opens connections to them, in a federation without gateways.
 *
 * Source: docs/protocol/federation.md §16.
 */
import type { Duplex } from 'node:stream'
import type { HostPort } from '#base'
import type { GossipPool } from '#gossip'
import { type ServerConnectionForm, serverConnectionForm } from '#mesh'
import { dialTcp, dialTls, PROTOCOL_BYTE, type TlsIdentity } from '#net'
import { supports } from './peer-features.ts'
import { parseServerMember, type ServerMember } from './servers.ts'

/** The first byte that stands for each ALPN protocol in Consul's form of a connection. Gossip has none. */
const BYTE_OF_ALPN = new Map<string, number>([
  ['consul/rpc-multi', PROTOCOL_BYTE.multiplex],
  ['consul/rpc-snapshot', PROTOCOL_BYTE.snapshot],
])

/** This server's `tls.internal_rpc` settings, which a reload can change. */
export interface DirectTlsSettings {
  readonly verifyIncoming: boolean
  readonly verifyOutgoing: boolean
  readonly verifyServerHostname: boolean
}

/** Whether servers with these settings know which datacenter is at the other end of every connection. */
export const authenticatesDatacenters = (tls: DirectTlsSettings): boolean =>
  tls.verifyIncoming && tls.verifyOutgoing && tls.verifyServerHostname

export class DirectServers {
  readonly tls: () => DirectTlsSettings
  /** Whether the trust record demands TLS for WAN gossip, and so also rules out Consul's form of a connection. */
  requiresTls = false
  #wan: Pick<GossipPool, 'member' | 'members'> | undefined

  constructor(tls: () => DirectTlsSettings) {
    this.tls = tls
  }

  /** Supplies the WAN pool, which is started later because it needs the dialer. */
  connect(wan: Pick<GossipPool, 'member' | 'members'> | undefined): void {
    this.#wan = wan
  }

  /** Returns the server ports of one server, or of all servers of a datacenter for the node "*". */
  addresses(datacenter: string, node: string): readonly HostPort[] {
    return this.#servers(datacenter, node).map(({ address, rpcPort }) => ({ host: address, port: rpcPort }))
  }

  formFor(datacenter: string, node: string, alpn: string): ServerConnectionForm {
    const own = this.tls()
    const [peer] = this.#servers(datacenter, node)
    return serverConnectionForm({
      isAlpnRequired: this.requiresTls || !BYTE_OF_ALPN.has(alpn),
      bothAuthenticate:
        authenticatesDatacenters(own) && peer !== undefined && supports(peer, 'authenticatesDatacenters'),
      verifyOutgoing: own.verifyOutgoing,
    })
  }

  /** Dials with a protocol byte, as Consul does. @param tls - absent for a connection without TLS */
  async dialWithProtocolByte(
    target: HostPort & { readonly timeoutMs: number; readonly allowHalfOpen: boolean; readonly signal?: AbortSignal },
    alpn: string,
    tls?: { readonly identity: TlsIdentity; readonly servername: string },
  ): Promise<Duplex> {
    const verifyName = this.tls().verifyServerHostname ? tls?.servername : undefined
    const socket = tls ? await dialTls({ ...target, ...tls, verifyName, tlsByte: true }) : await dialTcp(target)
    socket.write(Buffer.from([BYTE_OF_ALPN.get(alpn) ?? PROTOCOL_BYTE.multiplex]))
    return socket
  }

  #servers(datacenter: string, node: string): readonly ServerMember[] {
    const named = node === '*' ? undefined : this.#wan?.member(`${node}.${datacenter}`)
    const all = () => this.#wan?.members().filter(({ tags, status }) => tags.dc === datacenter && status !== 'left')
    const members = node === '*' ? (all() ?? []) : named ? [named] : []
    return members
      .flatMap((member) => parseServerMember(member) ?? [])
      .filter(({ rpcPort }) => rpcPort > 0 && rpcPort <= 0xffff)
  }
}
