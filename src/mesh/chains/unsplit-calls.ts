/**
 * Selects the instances for calls that skip a service's splitter, such as those of peers and those through a ServiceImport.
 */
import { foldCase } from '#base'
import type { ConfigEntrySource } from '../entries/entry-source.ts'

const anyOf = (filters: readonly string[]) => filters.map((each) => `(${each})`).join(' or ')

/**
 * Returns the filter for such a call that names no subset: it leaves out the instances that only subsets without weight
 * select. It is empty if the resolver has a default subset, or if the splitter gives none of the subsets any weight.
 */
export function filterForUnsplitCalls(source: ConfigEntrySource, service: string): string {
  const resolver = source.get('service-resolver', service)
  const subsets = Object.entries(resolver?.Subsets ?? {})
  if (resolver?.DefaultSubset !== '' || subsets.length === 0) return ''
  const names = (source.get('service-splitter', service)?.Splits ?? [])
    .filter(({ Service, Weight }) => Weight > 0 && foldCase(Service || service) === foldCase(service))
    .map(({ ServiceSubset }) => ServiceSubset)
  const filtersOf = (hasWeight: boolean) =>
    subsets.filter(([name]) => names.includes(name) === hasWeight).map(([, { Filter }]) => Filter.trim())
  const [weighted, weightless] = [filtersOf(true), filtersOf(false)]
  // An empty name or filter selects all instances.
  if (weighted.length === 0 || weightless.length === 0 || names.includes('') || weighted.includes('')) return ''
  return weightless.includes('') ? anyOf(weighted) : `${anyOf(weighted)} or not (${anyOf(weightless)})`
}
