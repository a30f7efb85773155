/**
 * Adds the deny rules of blocks to the config of a sidecar or terminating gateway.
 */
import { ObjectIdentityMemo } from '#base'
import type { IntentionBlock } from '#codec'
import { deepFreeze } from '../entries/deep-freeze.ts'
import { blockAsIntention, blockDeniesOfPeer, blocksOfDestinations } from '../intentions/blocks.ts'
import { podFactsIn } from '../pod-facts.ts'
import { mapInboundRules } from './inbound-policies.ts'
import { buildIntentionRules } from './intention-rules.ts'
import type { ProxyConfig } from './proxy-config.ts'
import type { InboundPeer, IntentionRule, SidecarConfig } from './types.ts'

// The xDS server recognizes the unchanged parts of a config, and the rules that replicas share, by object identity.
const ruleLists = new ObjectIdentityMemo<Map<string, readonly IntentionRule[]>>()
const sidecarServices = new ObjectIdentityMemo<SidecarConfig['Services']>()

/** Returns the same object only if no block applies to it. A block wakes only the proxies for which it returns another. */
export function withBlocks(config: ProxyConfig, all: readonly IntentionBlock[]): ProxyConfig {
  if (all.length === 0) return config
  const blocked = <T extends { readonly Rules: readonly IntentionRule[] }>(
    owner: T,
    blocks: readonly IntentionBlock[],
  ): T => {
    if (blocks.length === 0) return owner
    const variants = ruleLists.get([owner.Rules, all], () => new Map())
    const key = `${config.TrustDomain} ${blocks.map((each) => all.indexOf(each))}`
    const Rules = variants.get(key) ?? [
      ...buildIntentionRules(config.TrustDomain, blocks.map(blockAsIntention)),
      ...owner.Rules,
    ]
    variants.set(key, Rules)
    return deepFreeze({ ...owner, Rules })
  }
  if (config.Kind === 'terminating-gateway') {
    const Services = config.Services.map((each) => blocked(each, blocksOfDestinations(all, [each.Name])))
    return { ...config, Services }
  }
  if (config.Kind !== 'connect-proxy') return config
  const names = config.Services.flatMap(({ Service, Config }) => [Service, ...podFactsIn(Config).earlierDestinations])
  const blocks = blocksOfDestinations(all, names)
  if (blocks.length === 0) return config
  const [first, ...others] = config.Services
  const blockedPeer = (peer: InboundPeer): InboundPeer => ({
    ...peer,
    Rules: [...buildIntentionRules(peer.TrustDomain, blockDeniesOfPeer(blocks, peer.Name)), ...peer.Rules],
  })
  const change = (service: typeof first) => ({
    ...mapInboundRules(service, (each) => blocked(each, blocks)),
    ...(service.Peers && { Peers: service.Peers.map(blockedPeer) }),
  })
  const Services = sidecarServices.get([config.Services, all], () => [change(first), ...others.map(change)])
  return { ...config, Services }
}
