/**
 * The subset for calls that skip a service's splitter, such as those of peers and those through a ServiceImport.
 */
import { foldCase } from '#base'
import type { ServiceResolver } from '#codec'
import type { ConfigEntrySource } from '../entries/entry-source.ts'

/**
 * Returns a service's resolver as such calls use it. Without a default subset they would reach all instances, so if the
 * splitter gives a subset no weight, the subset with the most weight becomes the default.
 */
export function resolverForUnsplitCalls(source: ConfigEntrySource, service: string): ServiceResolver | undefined {
  const resolver = source.get('service-resolver', service)
  const subsets = Object.keys(resolver?.Subsets ?? {})
  if (resolver?.DefaultSubset !== '' || subsets.length === 0) return resolver
  const weights = new Map<string, number>()
  for (const { Service, ServiceSubset, Weight } of source.get('service-splitter', service)?.Splits ?? [])
    if (Weight > 0 && foldCase(Service || service) === foldCase(service))
      weights.set(ServiceSubset, (weights.get(ServiceSubset) ?? 0) + Weight)
  if (weights.has('') || subsets.every((name) => weights.has(name))) return resolver
  const [heaviest] = [...weights].filter(([name]) => subsets.includes(name)).sort(([, a], [, b]) => b - a)
  return heaviest ? { ...resolver, DefaultSubset: heaviest[0] } : resolver
}
