/**
 * Explains calls that succeeded although the intentions deny them. The datacenter of the called instances decides a
 * call, and it may have local intentions, or the namespace in audit mode.
 */
import { foldCase, intentionNamespace, matchingIntentionPatterns } from '#base'
import type { ConfigEntry, ServiceIntentions } from '#codec'
import { ConfigEntrySet } from '../entries/entry-source.ts'
import { withAuditMode } from '../namespace-policy.ts'
import { mergeLocalIntentions } from './local.ts'
import {
  callKey,
  type IntentionSuggestionInputs,
  observedCall,
  type ServiceCall,
  suggestIntentions,
} from './suggest.ts'

/** What one datacenter enforces beyond the federation's intentions. */
export interface DatacenterOverrides {
  readonly Datacenter: string
  readonly AuditNamespaces: readonly string[]
  /** The stored overlays, as they were written. */
  readonly LocalIntentions: readonly ServiceIntentions[]
  /** The entries that replace the federation's, as the datacenter applies them. */
  readonly OwnIntentions?: readonly ServiceIntentions[]
}

/** The result of `explainDeniedCalls()`. A call that a local intention allows is in none of the lists. */
export interface ExplainedCalls {
  readonly denied: readonly ServiceCall[]
  /** Calls that succeed only because of audit mode. */
  readonly audited: readonly ServiceCall[]
  /** Calls that succeeded in a datacenter whose overrides are unknown, and that no intention denies by name. */
  readonly unknown: readonly ServiceCall[]
}

function withLocalIntentions(
  entries: readonly ConfigEntry[],
  overrides: DatacenterOverrides | undefined,
): ConfigEntry[] {
  const { LocalIntentions: local = [], OwnIntentions: own = [] } = overrides ?? {}
  const shared = new ConfigEntrySet(entries)
  const sharedFor = ({ Name }: ServiceIntentions) =>
    matchingIntentionPatterns(Name).map((name) => shared.get('service-intentions', name))
  const merged = local.map((entry) => mergeLocalIntentions(entry, sharedFor(entry), true).entry)
  return [
    ...new Map(
      [...shared.all('service-intentions'), ...merged, ...own].map((each) => [foldCase(each.Name), each]),
    ).values(),
  ]
}

/** Evaluates the denied calls again, each with the overrides of its destination's datacenter. */
export function explainDeniedCalls(
  inputs: IntentionSuggestionInputs,
  calls: readonly ServiceCall[],
  overrides: readonly DatacenterOverrides[],
): ExplainedCalls {
  const verdicts = [...Map.groupBy(calls, ({ datacenter }) => datacenter)].flatMap(([datacenter, own]) => {
    const edges = inputs.edges.filter(({ DestinationDatacenter }) => DestinationDatacenter === datacenter)
    const deniedBy = (entries: readonly ConfigEntry[]) =>
      new Set(suggestIntentions({ ...inputs, edges, entries, routes: [] }).denied.map(callKey))
    const observed = new Set(edges.map(observedCall).map(callKey))
    const known = overrides.find(({ Datacenter }) => Datacenter === datacenter)
    const enforced = withLocalIntentions(inputs.entries, known)
    const denied = deniedBy(enforced)
    const deniedInAudit = deniedBy(withAuditMode(new ConfigEntrySet(enforced)).all('service-intentions'))
    const verdictOf = (call: ServiceCall): keyof ExplainedCalls | 'allowed' => {
      // A call that only plaintext records show has no edge, and so cannot be evaluated again.
      if (!observed.has(callKey(call))) return 'denied'
      if (!denied.has(callKey(call))) return 'allowed'
      if (deniedInAudit.has(callKey(call))) return 'denied'
      if (known === undefined) return 'unknown'
      return known.AuditNamespaces.includes(intentionNamespace(foldCase(call.destination))) ? 'audited' : 'denied'
    }
    return own.map((call) => [call, verdictOf(call)] as const)
  })
  const verdictByCall = new Map(verdicts)
  const withVerdict = (verdict: keyof ExplainedCalls) => calls.filter((call) => verdictByCall.get(call) === verdict)
  return { denied: withVerdict('denied'), audited: withVerdict('audited'), unknown: withVerdict('unknown') }
}
