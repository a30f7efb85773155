/**
 * Keeps a restriction in effect when a Service has changed the identity of a running pod, as it can unless the identity
 * is fixed. A certificate has only the new name, so the restriction applies to that name in the pod's datacenter.
 */
import { foldCase, intentionPatternCovers, ObjectIdentityMemo } from '#base'
import { Intention } from '#codec'
import { deepFreeze } from '../entries/deep-freeze.ts'
import { intentionPrecedence } from '../entries/intentions.ts'
import { pickHighestPrecedenceRule } from '../intentions/view.ts'
import { mapInboundRules } from './inbound-policies.ts'
import { buildIntentionRules } from './intention-rules.ts'
import type { ProxyConfig } from './proxy-config.ts'
import type { IntentionRule, SidecarConfig } from './types.ts'

/** A name under which running pods call, and the names that they had before. All names are case-folded. */
export interface RenamedCaller {
  readonly datacenter: string
  readonly name: string
  readonly earlier: readonly string[]
}

/** The precedence of an intention without wildcards. */
const EXACT = intentionPrecedence('source', 'destination')

/**
 * Returns the intentions that restrict renamed callers as their earlier names are restricted. An intention for exactly
 * the new name and the destination is the operator's decision, and stays in effect.
 */
export function restrictionsOfEarlierNames(
  rules: readonly IntentionRule[],
  defaultAllow: boolean,
  callers: readonly RenamedCaller[],
): Intention[] {
  const restricted = new Set(rules.flatMap(({ Source, Action }) => (Action === 'allow' ? [] : foldCase(Source))))
  return callers.flatMap(({ datacenter, name, earlier }) => {
    const winner = (source: string) =>
      pickHighestPrecedenceRule(
        rules.filter(
          (each) => intentionPatternCovers(each.Source, source) && ['', datacenter].includes(each.SourceDatacenter),
        ),
      )
    const [first, ...further] = earlier.flatMap((source) => {
      const rule = restricted.has(source) ? winner(source) : undefined
      return rule && rule.Action !== 'allow' && foldCase(rule.Source) === source ? [rule] : []
    })
    if (first === undefined) return []
    const current = winner(name)
    if (current ? current.Precedence >= EXACT || current.Action === 'deny' : !defaultAllow) return []
    // One intention cannot express that a request must pass two lists of permissions.
    const isDenied = first.Action === 'deny' || further.length > 0 || current?.Action === ''
    const effect = isDenied ? { Action: 'deny' } : { Permissions: first.Permissions, JWT: first.JWT }
    return Intention.of({ ...effect, SourceName: name, SourceDatacenter: datacenter, Precedence: EXACT })
  })
}

const sidecarServices = new ObjectIdentityMemo<SidecarConfig['Services']>()

/** Adds the restrictions of renamed callers to a proxy's rules. */
export function withRenamedCallers(config: ProxyConfig, callers: readonly RenamedCaller[]): ProxyConfig {
  if (callers.length === 0 || (config.Kind !== 'connect-proxy' && config.Kind !== 'terminating-gateway')) return config
  const restricted = <T extends { readonly Rules: readonly IntentionRule[] }>(owner: T, defaultAllow: boolean): T => {
    const added = buildIntentionRules(
      config.TrustDomain,
      restrictionsOfEarlierNames(owner.Rules, defaultAllow, callers),
    )
    return added.length === 0 ? owner : deepFreeze({ ...owner, Rules: [...added, ...owner.Rules] })
  }
  if (config.Kind === 'terminating-gateway')
    return { ...config, Services: config.Services.map((each) => restricted(each, each.DefaultAllow)) }
  const [first, ...others] = config.Services
  const change = (service: typeof first) =>
    mapInboundRules(service, (each) => restricted(each, service.Public.DefaultAllow))
  return {
    ...config,
    Services: sidecarServices.get([config.Services, callers], () => [change(first), ...others.map(change)]),
  }
}
