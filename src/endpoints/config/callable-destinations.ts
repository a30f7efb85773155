/**
 * Decides which services a transparent proxy gets as upstreams. A call may end in any datacenter, so a service is an
 * upstream if the intentions of at least one datacenter may admit the caller. The destination's sidecar still decides.
 *
 * A datacenter publishes a summary of its local intentions in its federation state, as "<destination> <source>".
 */
import { foldCase, intentionNamespace, matchingIntentionPatterns, namespaceWildcard, ObjectIdentityMemo } from '#base'
import { allowedDestinationPredicate, withAuditMode } from '#mesh'
import type { ReadTx } from '#state'
import { remoteServiceNames } from '../catalog/kubernetes-virtual-ips.ts'
import { auditedAnywherePredicate } from './audit-mode.ts'
import { configEntrySourceForReads, replicatedConfigEntrySource } from './entry-source.ts'
import { withInheritedAllows } from './inherited-allows.ts'

const MAX_SUMMARY_BYTES = 16 * 1024
const sizeOf = (pairs: readonly string[]): number => pairs.reduce((sum, each) => sum + Buffer.byteLength(each) + 3, 0)

/**
 * Returns the calls that this datacenter's local intentions allow. Those that the primary allows too are included, so
 * that callers lose no upstream when the primary's copy is deleted. If the list is too long, the namespaces with the
 * longest lists are summarized as open to all callers.
 */
export function summarizeLocalAllows(tx: ReadTx): readonly string[] {
  const byNamespace = Map.groupBy(tx.localIntentions.all(), ({ Name }) =>
    Name === '*' ? Name : namespaceWildcard(intentionNamespace(foldCase(Name))),
  )
  const groups = Array.from(byNamespace, ([wildcard, entries]) => {
    const pairs = entries.flatMap(({ Name, Sources }) =>
      (Sources ?? []).flatMap((each) => (each && each.Action !== 'deny' ? foldCase(`${Name} ${each.Name}`) : [])),
    )
    return { pairs, bytes: sizeOf(pairs), summary: [`${wildcard} *`] }
  })
  let total = groups.reduce((sum, { bytes }) => sum + bytes, 0)
  const all = groups
    .sort((a, b) => b.bytes - a.bytes)
    .flatMap(({ pairs, bytes, summary }) => {
      if (total <= MAX_SUMMARY_BYTES) return pairs
      total += sizeOf(summary) - bytes
      return summary
    })
  return total > MAX_SUMMARY_BYTES ? ['* *'] : [...new Set(all)].sort()
}

const summaries = new ObjectIdentityMemo<ReadonlySet<string>>()

/** Returns a predicate for whether some datacenter's instances of a destination may admit the source. */
export function callableDestinationPredicate(
  tx: ReadTx,
  query: Parameters<typeof allowedDestinationPredicate>[1],
): (destination: string) => boolean {
  const replicated = replicatedConfigEntrySource(tx)
  const tests = [allowedDestinationPredicate(replicated, query)]
  if (tx.localIntentions.all().length > 0) tests.push(allowedDestinationPredicate(configEntrySourceForReads(tx), query))
  // An external destination captures addresses in the caller's sidecar, which no other datacenter or label may cause.
  const isExternal = (name: string) => Boolean(replicated.get('service-defaults', name)?.Destination)
  const isAudited = auditedAnywherePredicate(tx, query.datacenter)
  if (isAudited) {
    const isAdmitted = allowedDestinationPredicate(withAuditMode(configEntrySourceForReads(tx)), query)
    tests.push((name) => isAudited(name) && isAdmitted(name) && !isExternal(name))
  }
  const others = tx.federationStates.all().filter((each) => each.LocalAllows && each.Datacenter !== query.datacenter)
  if (others.length > 0 && !query.defaultAllow) {
    const isNotDenied = allowedDestinationPredicate(replicated, { ...query, defaultAllow: true })
    const sources = matchingIntentionPatterns(query.source)
    for (const state of others) {
      const [offered, pairs] = [remoteServiceNames(state), summaries.get([state], () => new Set(state.LocalAllows))]
      const isListed = (name: string) =>
        matchingIntentionPatterns(name).some((to) => sources.some((from) => pairs.has(`${to} ${from}`)))
      tests.push((name) => offered.has(foldCase(name)) && isListed(name) && isNotDenied(name) && !isExternal(name))
    }
  }
  return withInheritedAllows(tx, (destination) => tests.some((test) => test(destination)))
}
