/**
 * A server's WAN identity: the certificate that it presents to other datacenters, and the CAs with which it verifies
 * their servers.
 *
 * Both come from the store, or from the `tls` settings while the store has none. Gossip starts before the store is
 * open, and the server has no WAN identity until the store opens. Falling back to the `tls` settings during that time
 * could make a restarted server trust a removed CA.
 */
import { X509Certificate } from 'node:crypto'
import type { DetailedPeerCertificate, TLSSocket } from 'node:tls'
import type { Clock, Logger, Timer } from '#base'
import { type FederationTrust, type ServerTrustReport, summarizeCertificate } from '#codec'
import { isSameTlsIdentity, markConnectionDraining, type TlsIdentity } from '#net'
import type { State } from '#state'
import { watchState } from '../reconcile.ts'
import {
  datacenterFromDnsSan,
  type PeerCertificateInfo,
  parsePeerCertificate,
  peerRejectionReason,
} from './peer-check.ts'
import {
  computeCaId,
  findTrustAnchor,
  memberIdFromUriSans,
  parsePemBundle,
  trustAnchorsPem,
} from './server-certificates.ts'
import { type IssuedWanCertificate, readIssuedWanCertificate, WAN_GOSSIP_KEYS_SECRET_NAME } from './stored-identity.ts'

/**
 * How long to drain connections that use the old certificate before reporting the new one. The report allows the
 * primary to remove the old CA, which closes those connections.
 */
const DRAIN_MS = 2_000
/** How often open connections are checked for expired certificates. */
const EXPIRY_CHECK_MS = 60_000
const MAX_CHAIN_LENGTH = 8

export interface WanTlsIdentityProviderOptions {
  readonly datacenter: string
  readonly domain: string
  /** Whether `federation.invitation_file` is set. */
  readonly expectsInvitation: boolean
  /** Returns the certificate, key and CA from the agent's `tls` settings. */
  readonly local: () => TlsIdentity | undefined
  readonly clock: Clock
  readonly log: Logger
}

interface Stored {
  readonly trust: FederationTrust | undefined
  readonly issued: IssuedWanCertificate | undefined
  /** Whether this datacenter has ever replicated from another one. */
  readonly isFederated: boolean
  /** Whether the store has gossip keys from an invitation. */
  readonly hasGossipKeys: boolean
}

interface Anchor {
  readonly id: string
  readonly source: string
  readonly certificate: X509Certificate
}

interface Connection {
  readonly ownCertPem: string
  readonly chain: readonly X509Certificate[]
  readonly peer: PeerCertificateInfo
  /** The cached result of chain verification, and the trust anchors that it was computed for. */
  verified?: { readonly anchors: readonly Anchor[]; readonly source: string | undefined }
}

/** Supplies the WAN identity, and tracks the connections that were verified with it. */
export class WanTlsIdentityProvider {
  readonly #options: WanTlsIdentityProviderOptions
  readonly #connections = new Map<TLSSocket, Connection>()
  #stored: Stored | undefined
  /** The inputs from which `#identity` was built. */
  #built: { readonly local: TlsIdentity | undefined; readonly stored: Stored | undefined } | undefined
  #identity: TlsIdentity | undefined
  #anchors: readonly Anchor[] = []
  #draining: Timer | undefined
  #presented: Partial<ServerTrustReport> = {}
  #hasAdoptedKeys = false
  #onReportChanged = () => {}

  constructor(options: WanTlsIdentityProviderOptions) {
    this.#options = options
  }

  /** Watches the store and updates the WAN identity, until the returned function is called. */
  watchStore(state: State, onReportChanged: () => void): () => void {
    this.#onReportChanged = onReportChanged
    const { datacenter, clock } = this.#options
    const stopWatching = watchState(
      state,
      (tx): Stored => ({
        trust: tx.federationTrust(),
        issued: readIssuedWanCertificate(tx),
        hasGossipKeys: tx.trustSecrets.get(WAN_GOSSIP_KEYS_SECRET_NAME) !== undefined,
        isFederated: tx.federationStates.all().some(({ Datacenter }) => Datacenter !== datacenter),
      }),
      (stored) => {
        this.#stored = stored
        this.#recheck()
      },
    )
    const timer = clock.every(EXPIRY_CHECK_MS, () => this.#recheck())
    return () => {
      stopWatching()
      timer.cancel()
      this.#draining?.cancel()
    }
  }

  /**
   * Returns the current WAN identity, or undefined while this server must not use the WAN. The same object is returned
   * until the identity changes.
   */
  current(): TlsIdentity | undefined {
    const local = this.#options.local()
    const stored = this.#stored
    if (this.#built && this.#built.local === local && this.#built.stored === stored) return this.#identity
    this.#built = { local, stored }
    const before = this.#identity
    const next = local && stored && this.#build(local, stored)
    if (before && next && isSameTlsIdentity(before, next)) return before
    this.#identity = next
    this.#anchors = anchorsOf(stored?.trust, next)
    if (before?.certPem !== next?.certPem) this.#drain(before !== undefined)
    else if (this.#draining === undefined) this.#presented = this.#describe()
    this.#onReportChanged()
    return next
  }

  /** Called once the stored gossip keys are installed in this server's WAN keyring. */
  gossipKeysAdopted(): void {
    this.#hasAdoptedKeys = true
    this.#built = undefined
    this.current()
  }

  /** Whether a certificate from the local CA may have this DNS SAN. False for server names of other datacenters. */
  isLocalName(name: string): boolean {
    const { datacenter, domain } = this.#options
    return (datacenterFromDnsSan(name, domain) ?? datacenter) === datacenter
  }

  /**
   * Checks the peer of a new connection, and closes the connection later if the check stops passing.
   *
   * @param own - the identity that this server presented
   * @param dialed - the datacenter that an outbound connection is meant to reach
   * @returns the reason to refuse the peer, or undefined
   */
  admit(socket: TLSSocket, own: TlsIdentity, dialed?: string): string | undefined {
    const identity = this.current()
    const chain = getPeerCertificateChain(socket)
    if (!chain[0]) return 'it has no certificate'
    const connection = {
      ownCertPem: own.certPem,
      chain,
      peer: parsePeerCertificate(chain[0], this.#options.domain, dialed),
    }
    const reason = this.#refusal(connection)
    if (reason !== undefined) return reason
    this.#connections.set(socket, connection)
    socket.once('close', () => this.#connections.delete(socket))
    if (own.certPem !== identity?.certPem) markConnectionDraining(socket)
    return undefined
  }

  /** Returns the certificate and CA fields of this server's trust report to the primary. */
  report(): Partial<ServerTrustReport> {
    this.current()
    return { ...this.#presented, TrustedServerCAs: this.#anchors.map(({ id }) => id) }
  }

  #build(local: TlsIdentity, { trust, issued, isFederated, hasGossipKeys }: Stored): TlsIdentity | undefined {
    const cas = trust?.ServerCAs ?? []
    // Stay off the WAN until the invitation is redeemed: no other datacenter shares the CA in the `tls` settings.
    if (this.#options.expectsInvitation && !issued && !isFederated && !trust) return undefined
    // Wait for the federation's gossip keys. With the local key, every other datacenter would report a key mismatch.
    if (!this.#identity && hasGossipKeys && !this.#hasAdoptedKeys) return undefined
    if (cas.length === 0) return local
    const { certPem, keyPem } = issued ?? local
    return { ...local, certPem, keyPem, caPem: trustAnchorsPem(cas) }
  }

  #refusal(connection: Connection): string | undefined {
    const trust = this.#stored?.trust
    if (!trust?.ServerCAs?.length) return undefined
    const anchors = this.#anchors
    if (connection.verified?.anchors !== anchors) {
      connection.verified = { anchors, source: findTrustAnchor(connection.chain, anchors)?.source }
    }
    return peerRejectionReason(trust, connection.peer, connection.verified.source, this.#options.clock.wallMs())
  }

  #recheck(): void {
    this.current()
    for (const [socket, connection] of this.#connections) {
      const reason = this.#refusal(connection)
      if (reason === undefined) continue
      const datacenter = connection.peer.datacenters.join()
      this.#options.log.debug('closing a connection to another datacenter', { datacenter, reason })
      this.#connections.delete(socket)
      socket.destroy()
    }
  }

  /** Drains the connections that use a previous certificate, and then reports the current certificate. */
  #drain(hadCertificate: boolean): void {
    for (const [socket, { ownCertPem }] of this.#connections) {
      if (ownCertPem !== this.#identity?.certPem) markConnectionDraining(socket)
    }
    this.#draining?.cancel()
    const done = () => {
      this.#draining = undefined
      this.#presented = this.#describe()
      this.#onReportChanged()
    }
    if (hadCertificate) this.#draining = this.#options.clock.after(DRAIN_MS, done)
    else done()
  }

  #describe(): Partial<ServerTrustReport> {
    const chain = parsePemBundle(this.#identity?.certPem ?? '')
    if (!chain[0]) return {}
    const { uris, notAfterMs } = summarizeCertificate(chain[0])
    return {
      ServerCAID: findTrustAnchor(chain, this.#anchors)?.id ?? '',
      CertificateNotAfter: new Date(notAfterMs).toISOString(),
      CertificateMemberID: memberIdFromUriSans(uris) ?? '',
    }
  }
}

function anchorsOf(trust: FederationTrust | undefined, identity: TlsIdentity | undefined): readonly Anchor[] {
  if (!identity) return []
  const listed = (trust?.ServerCAs ?? []).map(({ ID, Source, CertPEM }) => ({
    id: ID,
    source: Source,
    certificate: new X509Certificate(CertPEM),
  }))
  if (listed.length > 0) return listed
  return parsePemBundle(identity.caPem).map((certificate) => ({
    id: computeCaId(certificate),
    source: 'tls',
    certificate,
  }))
}

/** Returns the peer's certificate, followed by its issuers. */
export function getPeerCertificateChain(socket: TLSSocket): readonly X509Certificate[] {
  const chain: X509Certificate[] = []
  let at: Partial<DetailedPeerCertificate> | undefined = socket.getPeerCertificate(true)
  while (at?.raw && chain.length < MAX_CHAIN_LENGTH) {
    chain.push(new X509Certificate(at.raw))
    at = at.issuerCertificate === at ? undefined : at.issuerCertificate
  }
  return chain
}
