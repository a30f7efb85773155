/**
 * `Federation.TrustSummary`: which primary a datacenter follows, and which changes of trust it has.
 *
 * A datacenter from an old backup may share no CA and no gossip key with the others, so the RPC is also served without a
 * client certificate. Both sides prove that they know the trust record's `Lineage`. Former members know it too: a
 * datacenter therefore only requests summaries, at its members' addresses, and takes no trust from them.
 */

import { createHmac } from 'node:crypto'
import { credentialHash, SECOND_MS } from '#base'
import { activeFederationMembers, isFormerFederationMember } from '#ca'
import { decode, encode, type FederationTrust, TrustSummary, TrustSummaryReply, TrustSummaryRequest } from '#codec'
import type { CallOperation } from '#endpoints'
import { type DialOptions, dialPinnedTls, FEDERATION_JOIN_ALPN, RpcStreamClient } from '#net'
import { lastTrustChange } from '#state'
import { MAX_GATEWAYS_PER_DIAL } from '../../gateways/dialer.ts'
import type { WanLink } from '../../wan/wan-link.ts'
import { membersToWaitFor } from '../blocking-datacenters.ts'
import { callDatacenter } from '../promotion/calls.ts'
import { latestPromotionNotice } from '../promotion/notice.ts'
import { isOutboundOnlyMember } from '../promotion/outbound-only.ts'
import { isDatacenterName } from '../registration.ts'
import type { TrustCore } from '../trust-core.ts'

/** The RPC that any server answers without a client certificate. */
export const TRUST_SUMMARY_RPC_METHOD = 'Federation.TrustSummary'
/** The trust secret with this datacenter's last change of trust before it heard of its own removal. */
export const REMOVED_AFTER = 'removed-after'
const TIMEOUT_MS = 3 * SECOND_MS
const MAX_REPLY_BYTES = 256 * 1024

const macOf = ({ Lineage }: FederationTrust, purpose: string, content: Uint8Array | string = '') =>
  createHmac('sha256', Lineage).update(`${purpose}\0`).update(content).digest('base64url')
/** Compares hashes, so that the time reveals nothing about the expected value. */
const isSameMac = (one: string, other: string) => credentialHash(one) === credentialHash(other)

/** Serves this datacenter's summary, and requests those of others. */
export class TrustSummaries {
  readonly #core: TrustCore
  readonly #link: Pick<WanLink, 'locator' | 'dialer'>

  constructor(core: TrustCore, link: Pick<WanLink, 'locator' | 'dialer'>) {
    this.#core = core
    this.#link = link
  }

  readonly operation: CallOperation<TrustSummaryRequest, TrustSummaryReply> = {
    name: TRUST_SUMMARY_RPC_METHOD,
    access: 'call',
    args: TrustSummaryRequest,
    reply: TrustSummaryReply,
    scope: 'here',
    publicReason: 'the caller proves that it has the trust record, and the summary contains no secret',
    run: async (_, { Nonce, Proof }) => {
      const trust = this.#core.record()
      if (!trust?.Lineage || !isSameMac(Proof, macOf(trust, 'request', Nonce))) return TrustSummaryReply.of()
      // A read barrier: a server that merely lags behind its store must not look restored.
      await this.#core.dependencies.state.consistent()
      const Summary = encode(TrustSummary, await this.own())
      return { Summary, Proof: macOf(trust, `reply ${Nonce}`, Summary) }
    },
  }

  /** Returns this datacenter's summary. @throws TRUST_NOT_READY */
  async own(): Promise<TrustSummary> {
    const core = this.#core
    const { wan, state } = core.dependencies
    const keys = (await wan?.localKeys()) ?? []
    const trust = core.requireRecord()
    const isRemoved = state.read((tx) => tx.trustSecrets.get(REMOVED_AFTER)).value === lastTrustChange(trust.History)
    const names = new Set(trust.Members?.map(({ Datacenter }) => Datacenter))
    const root = state.read((tx) => tx.caRoots()?.Roots?.find(({ Active }) => Active)).value
    const authorities = [
      trust.Epoch,
      trust.ServerCAs?.find(({ Active }) => Active)?.ID,
      root?.ID,
      trust.TokenExposure?.ID,
      trust.PromotionKey?.PublicKey,
    ]
    const since = [
      ...(trust.Members ?? []).map(({ Datacenter, EndedAt }) => [Datacenter, EndedAt] as const),
      ...activeFederationMembers(trust).map(({ Datacenter, JoinedAt }) => [Datacenter, JoinedAt] as const),
    ]
    const { acl } = core.endpoints
    return {
      Datacenter: core.datacenter,
      Primary: core.primary,
      Epoch: trust.Epoch,
      Notice: latestPromotionNotice(trust),
      History: trust.History,
      Since: Object.fromEntries(since),
      Known: [...names],
      Removed: [...names].filter(
        (name) => isFormerFederationMember(trust, name) || (isRemoved && name === core.datacenter),
      ),
      // Without invitations, the gossip key is a matter of configuration.
      GossipKeys: trust.ServerCAs?.length ? keys.map((key) => macOf(trust, 'gossip key', key)) : [],
      HasPromotionKey: trust.PromotionKey !== null,
      Authorities: macOf(trust, 'authorities', JSON.stringify(authorities)),
      CannotTakeOver:
        isOutboundOnlyMember(core, core.datacenter) ||
        (acl.enabled && !acl.replicatesTokens) ||
        membersToWaitFor(trust).some(({ Unsupported }) => Unsupported !== ''),
    }
  }

  /** Requests a summary over mTLS. @returns undefined if the datacenter has another lineage @throws RPC errors */
  request(datacenter: string): Promise<TrustSummary | undefined> {
    return this.#verified(datacenter, (request) => callDatacenter(this.#core, datacenter, this.operation, request))
  }

  /** Requests a summary without certificates, at any next hop. @returns undefined if there is no valid response */
  async probe(datacenter: string, signal: AbortSignal): Promise<TrustSummary | undefined> {
    const { locator, dialer } = this.#link
    const servername = dialer.serverName({ datacenter, node: '*' })
    const hops = dialer.nextHops({ datacenter, node: '*' })
    // A rebuilt datacenter may have no gateway of its own yet.
    const gateways = dialer.isDirect ? hops : [...hops.slice(0, 1), ...locator.of(datacenter)]
    for (const hop of gateways.slice(0, MAX_GATEWAYS_PER_DIAL)) {
      const target = { ...hop, servername, proxy: dialer.proxyFor(hop) }
      const send = (request: TrustSummaryRequest) => this.#send(target, request, signal)
      const summary = await this.#verified(datacenter, send).catch(() => undefined)
      if (summary) return summary
    }
    return undefined
  }

  async #send(
    target: DialOptions & { readonly servername: string },
    request: TrustSummaryRequest,
    outer: AbortSignal,
  ): Promise<TrustSummaryReply> {
    const limit = new AbortController()
    const timer = this.#core.dependencies.clock.after(TIMEOUT_MS, () => limit.abort())
    const signal = AbortSignal.any([outer, limit.signal])
    try {
      const options = { alpn: FEDERATION_JOIN_ALPN, verify() {}, timeoutMs: TIMEOUT_MS, signal }
      const socket = await dialPinnedTls({ ...target, ...options })
      const caller = new RpcStreamClient(socket, { target: target.servername, maxBodyBytes: MAX_REPLY_BYTES })
      const reply = caller.call(1, TRUST_SUMMARY_RPC_METHOD, encode(TrustSummaryRequest, request), signal)
      return decode(TrustSummaryReply, await reply.finally(() => socket.destroy()))
    } finally {
      timer.cancel()
    }
  }

  async #verified(datacenter: string, send: (request: TrustSummaryRequest) => Promise<TrustSummaryReply>) {
    const trust = this.#core.requireRecord()
    const Nonce = this.#core.dependencies.random.bytes(16).toString('base64url')
    const { Summary, Proof } = await send({ Nonce, Proof: macOf(trust, 'request', Nonce) })
    if (!Summary || !isSameMac(Proof, macOf(trust, `reply ${Nonce}`, Summary))) return undefined
    const summary = decode(TrustSummary, Buffer.from(Summary))
    return summary.Datacenter === datacenter && isDatacenterName(summary.Primary) ? summary : undefined
  }
}
