/**
 * Decides which services a transparent proxy gets as upstreams. A call may end in any datacenter, so a service is an
 * upstream if the intentions of at least one datacenter may admit the caller. The destination's sidecar still decides.
 *
 * A datacenter publishes a summary of its local intentions in its federation state, as "<destination> <source>".
 */

import { foldCase, intentionNamespace, matchingIntentionPatterns, namespaceWildcard, ObjectIdentityMemo } from '#base'
import type { ConfigEntry, ServiceIntentions } from '#codec'
import {
  type CallerRule,
  type CallerRuleQuery,
  intentionCallerRule,
  resolveEntries,
  withAuditMode,
  withoutForfeitedDenies,
} from '#mesh'
import type { ReadTx } from '#state'
import { readServiceEverywhere } from '../catalog/remote-services.ts'
import { isAuditedAnywhere } from './audit-mode.ts'
import { configEntrySourceForReads, entryLayersOf, replicatedConfigEntrySource } from './entry-source.ts'
import { readInheritedServices } from './inherited-allows.ts'

const MAX_SUMMARY_BYTES = 16 * 1024
const sizeOf = (pairs: readonly string[]): number => pairs.reduce((sum, each) => sum + Buffer.byteLength(each) + 3, 0)

/**
 * Returns the calls that this datacenter's local intentions allow. Those that the federation allows too are included, so
 * that callers lose no upstream when another cluster edits or deletes the federation's entry.
 */
export function summarizeLocalAllows(tx: ReadTx): readonly string[] {
  const replicas = new Set<ConfigEntry>(tx.federationEntries.ofKind('service-intentions'))
  const local = resolveEntries(entryLayersOf(tx), 'service-intentions').flatMap(({ entry, record }) =>
    record?.Entry.Kind === 'service-intentions'
      ? { written: record.Entry, isCopy: !record.IsOverlay && replicas.has(entry) }
      : [],
  )
  // The summary names no source datacenters, so a copy's limited sources would give every datacenter's callers an upstream.
  const all = local.map(({ written, isCopy }) =>
    isCopy ? { ...written, Sources: written.Sources?.filter((each) => !each?.Datacenter) ?? null } : written,
  )
  // A summary that is too long widens the upstreams of other datacenters, which an identical copy must not cause.
  const isShort = sizeOf(all.flatMap(pairsOf)) <= MAX_SUMMARY_BYTES
  return summarize(isShort ? all : local.flatMap(({ written, isCopy }) => (isCopy ? [] : written)))
}

const pairsOf = ({ Name, Sources }: ServiceIntentions): readonly string[] =>
  (Sources ?? []).flatMap((each) =>
    each?.Peer === '' && each.Action !== 'deny' ? foldCase(`${Name} ${each.Name}`) : [],
  )

/** If the list is too long, the namespaces with the longest lists are summarized as open to all callers. */
function summarize(intentions: readonly ServiceIntentions[]): readonly string[] {
  const byNamespace = Map.groupBy(intentions, ({ Name }) =>
    Name === '*' ? Name : namespaceWildcard(intentionNamespace(foldCase(Name))),
  )
  const groups = Array.from(byNamespace, ([wildcard, entries]) => {
    const pairs = entries.flatMap(pairsOf)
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

const summaries = new ObjectIdentityMemo<ReadonlyMap<string, ReadonlySet<string>>>()

/** Parses a summary into the sources of each destination. */
function parseSummary(pairs: readonly string[]): ReadonlyMap<string, ReadonlySet<string>> {
  const groups = Map.groupBy(pairs, (pair) => pair.split(' ', 1)[0] ?? '')
  return new Map([...groups].map(([to, own]) => [to, new Set(own.map((pair) => pair.slice(to.length + 1)))]))
}

/** Returns the rule that the local intentions of other datacenters make for a service that they offer. */
function readRemoteRule(tx: ReadTx, destination: string, query: CallerRuleQuery): CallerRule | undefined {
  const listed = readServiceEverywhere(tx, destination).flatMap(({ datacenter, names }) => {
    if (datacenter === query.datacenter || !names.has(foldCase(destination))) return []
    const pairs = tx.federationStates.get(datacenter)?.LocalAllows
    const summary = pairs && summaries.get([pairs], () => parseSummary(pairs))
    return matchingIntentionPatterns(destination).flatMap((to) => summary?.get(to) ?? [])
  })
  if (listed.length === 0) return undefined
  const binding = withoutForfeitedDenies(replicatedConfigEntrySource(tx))
  const notDenied = intentionCallerRule(binding, destination, { ...query, defaultAllow: true })
  return {
    sources: () => [...listed.flatMap((sources) => [...sources]), ...notDenied.sources()],
    admits: (patterns) =>
      listed.some((sources) => patterns.some((each) => sources.has(each))) && notDenied.admits(patterns),
  }
}

/** An external destination captures addresses in the caller's sidecar, which no other datacenter or label may cause. */
const isExternal = (tx: ReadTx, name: string) =>
  Boolean(configEntrySourceForReads(tx).get('service-defaults', name)?.Destination)

function readOwnRules(tx: ReadTx, destination: string, query: CallerRuleQuery): readonly CallerRule[] {
  const enforced = configEntrySourceForReads(tx)
  const rules = [replicatedConfigEntrySource(tx), enforced].map((each) => intentionCallerRule(each, destination, query))
  if (isExternal(tx, destination)) return rules
  if (isAuditedAnywhere(tx, query.datacenter, destination))
    rules.push(intentionCallerRule(withAuditMode(enforced), destination, query))
  const remote = query.defaultAllow ? undefined : readRemoteRule(tx, destination, query)
  return remote ? [...rules, remote] : rules
}

/** Returns whom some datacenter's instances of a destination may admit. It reads only what concerns the destination. */
export function readCallerRule(tx: ReadTx, destination: string, query: CallerRuleQuery): CallerRule {
  const inherited = isExternal(tx, destination) ? [] : readInheritedServices(tx, destination)
  const rules = [destination, ...inherited].flatMap((name) => readOwnRules(tx, name, query))
  return {
    sources: () => rules.flatMap((rule) => rule.sources()),
    admits: (patterns) => rules.some((rule) => rule.admits(patterns)),
  }
}

/** Returns a predicate for whether some datacenter's instances of a destination may admit the source. */
export function callableDestinationPredicate(
  tx: ReadTx,
  query: CallerRuleQuery & { readonly source: string },
): (destination: string) => boolean {
  const patterns = matchingIntentionPatterns(query.source)
  return (destination) => readCallerRule(tx, destination, query).admits(patterns)
}
