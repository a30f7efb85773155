/**
 * Diagnoses the intention hop: whether the source service is allowed, which intention decides, and how to allow the
 * call.
 */
import { foldCase, isWildcardName } from '#base'
import type { EffectiveEntry, Intention, IntentionBlock } from '#codec'
import {
  authorizeRequest,
  buildIntentionRules,
  enforceableIntentions,
  evaluateIntentions,
  isL7Protocol,
  POD_MANAGED_BY_META_VALUE,
  podFactsOf,
  serviceSpiffeId,
} from '#mesh'
import { diagnoseFailedQuery, sidecarRegistrationOf } from './diagnose-service.ts'
import { diagnoseToken, findTokenRequirements } from './diagnose-token.ts'
import { type CallFacts, fetchedValueOr, type TargetFacts } from './facts.ts'
import { brokenHop, type HopDiagnosis, type Remedy, shellQuote, unknownHop, workingHop } from './hop.ts'
import { destinationProtocol, findServicePort } from './protocol.ts'
import { findUpstream } from './upstream.ts'

/** Returns the decision that the destination's sidecar makes for this call. */
export function diagnoseIntention(facts: CallFacts, end: TargetFacts): HopDiagnosis {
  const { target, service, ports, intentions, isAllowed, allowsSomeRequests, block, intentionsEntry } = end
  const { source, datacenter, request } = facts.question
  const name = target.Service
  if (block) return diagnoseBlock(block, target.Datacenter)
  const sidecars = fetchedValueOr(service.meshEndpoints, []).flatMap(sidecarRegistrationOf)
  const protocol = destinationProtocol(
    ports,
    name === facts.question.destination ? facts.question.port : 0,
    sidecars[0],
  )
  /** INTENTION_DENIES says that the service has its own config entry, which a new one would conflict with. */
  const denied = (text: string, remedy: Remedy, by?: Intention) => {
    const Code = by && foldCase(by.DestinationName) === foldCase(name) ? 'INTENTION_DENIES' : 'INTENTION_MISSING'
    return brokenHop('intention', text, {
      ...forOwnEntry(remedy, intentionsEntry, target.Datacenter),
      Code,
      Service: name,
    })
  }
  const pair = `${shellQuote(source)} ${shellQuote(name)}`
  if (!('value' in isAllowed)) {
    const check = `hanse intention check -datacenter ${target.Datacenter} -source-datacenter ${datacenter} ${pair}`
    return diagnoseFailedQuery('intention', `whether ${source} may call ${name}`, isAllowed, check)
  }
  if (!('value' in intentions)) {
    const Hint = `to see which intention applies, use a token with intentions:read on "${name}"`
    if (isAllowed.value) return workingHop('intention', `${source} may call ${name}`, { Hint })
    if (isL7Protocol(protocol))
      return unknownHop(
        'intention',
        `${source} is not allowed to call ${name} at L4; L7 permissions may allow some requests`,
        { Hint },
      )
    return denied(`${source} may not call ${name}`, {
      Hint,
      Command: `hanse intention create -replace -allow ${pair}`,
    })
  }
  if (!isAllowed.value && enforceableIntentions(intentions.value) !== intentions.value)
    return brokenHop('intention', `the intentions of ${name} are too large to enforce, so every caller is denied`, {
      Hint: 'shrink them: see docs/reference/limits.md',
    })
  const defaultAllow = facts.allowsWithoutIntention
  const { intention, allowed } = evaluateIntentions(intentions.value, { source, datacenter, defaultAllow })
  const shares = sidecars.some((each) => podFactsOf(each).sharesIntentions)
  const isHeadless = !shares && sidecars.some((each) => podFactsOf(each).isHeadless)
  if (allowed && !isAllowed.value && isHeadless) {
    const text = `the headless Service ${name} denies ${source}, because another Service on the same pod port restricts that caller`
    const Hint = `an intention whose destination is exactly "${name}" overrides the inherited restriction`
    return denied(text, { Hint, Command: `hanse intention create -allow ${pair}` })
  }
  const allowsSome = fetchedValueOr(allowsSomeRequests ?? isAllowed, false)
  const hasPermissions = (intention?.Permissions ?? []).length > 0
  const origin = shares
    ? `the identity or another Service of the pods of ${name}, or for an earlier name of ${source}`
    : `an earlier name of ${source}`
  const inherited = { Hint: 'see docs/reference/identities.md', Command: 'hanse intention list' }
  if (!isAllowed.value && allowsSome && !hasPermissions)
    return unknownHop('intention', `L7 permissions decide each request: those for ${origin}`, inherited)
  if (!isAllowed.value && !allowsSome && (shares ? allowed || hasPermissions : allowed && intention))
    return denied(`an intention denies the call: one for ${origin}`, inherited)
  if (isAllowed.value && !allowed && shares)
    return workingHop(
      'intention',
      `${name} is in audit mode, or inherits an allow from the identity or another Service of its pods`,
    )
  if (!intention) {
    if (isAllowed.value && needsIntentionToItself(facts, target.Datacenter)) {
      const text = `${source} has no route to itself: a service needs an intention to call itself, even if the default policy allows the call`
      return denied(text, { Command: `hanse intention create -allow ${pair}` })
    }
    if (isAllowed.value)
      return workingHop('intention', `no intention matches this call, and the default policy allows it`)
    const text = `no intention allows ${source} to call ${name}`
    return denied(text, { Command: `hanse intention create -allow ${pair}` })
  }
  const trustDomain = fetchedValueOr(facts.authority, undefined)?.TrustDomain ?? ''
  const rules = {
    TrustDomain: trustDomain,
    Public: {
      Rules: buildIntentionRules(trustDomain, intentions.value),
      DefaultAllow: facts.allowsWithoutIntention,
      Protocol: protocol,
    },
  }
  const caller = serviceSpiffeId(trustDomain, datacenter, source)
  const passes = authorizeRequest(rules, caller, request)
  const which = `the intention from ${callersOf(intention)} to "${intention.DestinationName}"`
  if (!decidesByRequest(intention)) {
    if (passes) return workingHop('intention', `${which} allows it`)
    return denied(`${which} denies it`, remedyOf(intention, source, name), intention)
  }
  if (!isL7Protocol(protocol)) {
    const text = `${which} has L7 permissions, but ${name} uses protocol ${protocol}`
    const fix = findServicePort(ports, facts.question.port)?.Fix
    const Hint = `${fix || `set Protocol = "http" in the config entry service-defaults/${name}`}, or use an L4 allow intention`
    return denied(text, { Hint, Command: readCommand(intention) }, intention)
  }
  const what = `${request.method} ${request.target}`
  if (passes) return workingHop('intention', `${which} has L7 permissions, which allow ${what}`)
  const tokens = findTokenRequirements(rules, caller, request)
  if (tokens.length > 0) return diagnoseToken(`${which} allows ${what}`, tokens, end, facts.nowMs)
  const Hint = 'a different request may be allowed: try -method and -path'
  return denied(`${which} does not allow ${what}`, { Hint, Command: readCommand(intention) }, intention)
}

/** Returns the hop of a call that a block denies. */
export function diagnoseBlock(block: IntentionBlock, datacenter: string): HopDiagnosis {
  const { SourceName, SourceDatacenter, DestinationName, Local } = block
  const words = [
    ...(Local ? ['-local', '-datacenter', datacenter] : []),
    ...(SourceDatacenter === '' ? [] : ['-source-datacenter', SourceDatacenter]),
    SourceName,
    DestinationName,
  ]
  const whose = Local ? `a local block of ${datacenter}` : 'a block'
  return brokenHop('intention', `${whose} denies the calls from ${callersOf(block)} to "${DestinationName}"`, {
    Code: 'CALLER_BLOCKED',
    Hint: 'a block outranks every intention. Lift it only if its reason is gone: see "hanse intention list"',
    Command: `hanse intention unblock ${words.map(shellQuote).join(' ')}`,
  })
}

/** Points a remedy at the datacenter's own entry, because a change of the federation's would not allow the call there. */
export function forOwnEntry(remedy: Remedy, applied: EffectiveEntry | undefined, datacenter: string): Remedy {
  if (!applied || applied.Origin === 'federation' || applied.IsOverlay) return remedy
  const isApi = applied.Origin === 'api'
  const own = `${datacenter} has its own intentions for this service, ${isApi ? 'written with -local' : 'from a ServiceIntentions resource'}`
  const Hint = [remedy.Hint ?? [], own, applied.Problems ?? []].flat().join('; ')
  const { Command } = remedy
  if (Command === undefined) return { Hint }
  if (!isApi && Command.startsWith('hanse intention create'))
    return { Hint, Command: 'kubectl get serviceintentions --all-namespaces' }
  const local = (words: string) => `${words} -local -datacenter ${shellQuote(datacenter)}`
  return { Hint, Command: Command.replace(/^hanse (?:intention create|config read)/, local) }
}

/**
 * Whether a service needs an explicit intention to call itself. That is the case outside Kubernetes, if the sidecar is
 * in transparent mode and has no explicit upstream for its own service.
 */
function needsIntentionToItself({ question, caller }: CallFacts, datacenter: string): boolean {
  if (foldCase(question.source) !== foldCase(question.destination) || datacenter !== question.datacenter) return false
  const sidecars = fetchedValueOr(caller.meshEndpoints, []).flatMap(sidecarRegistrationOf)
  if (sidecars.some(({ Meta }) => Meta?.['managed-by'] === POD_MANAGED_BY_META_VALUE)) return false
  return sidecars.some((sidecar) => sidecar.Proxy.Mode === 'transparent' && !findUpstream(sidecar, question))
}

const decidesByRequest = ({ Permissions, JWT }: Intention): boolean => (Permissions ?? []).length > 0 || JWT !== null

const callersOf = ({ SourceName, SourceDatacenter }: Intention | IntentionBlock): string =>
  SourceDatacenter === '' ? `"${SourceName}"` : `"${SourceName}" in "${SourceDatacenter}"`

const readCommand = ({ DestinationName }: Intention): string =>
  `hanse config read -kind service-intentions -name ${shellQuote(DestinationName)}`

/**
 * Returns the fix: an allow intention for exactly this source and destination. The new intention takes precedence over
 * wildcard intentions, and replaces an existing intention for the same pair.
 */
function remedyOf(intention: Intention, source: string, name: string) {
  const { SourceName, SourceDatacenter, DestinationName, Meta } = intention
  if (Meta?.['external-source'] === 'kubernetes') {
    const Hint = `this intention is managed by a custom resource: edit the ServiceIntentions for "${DestinationName}" in Kubernetes`
    return { Hint, Command: 'kubectl get serviceintentions --all-namespaces' }
  }
  const isExact = !isWildcardName(SourceName) && !isWildcardName(DestinationName)
  const where = SourceDatacenter === '' ? '' : ` -source-datacenter=${SourceDatacenter}`
  const flags = isExact ? `-replace -allow${where}` : '-allow'
  return { Command: `hanse intention create ${flags} ${shellQuote(source)} ${shellQuote(name)}` }
}
