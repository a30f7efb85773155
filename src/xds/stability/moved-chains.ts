/**
 * Extends the retention of filter chains to those whose addresses have moved into address tables, out of them, or into
 * the tables' other chains. No chain of the same name succeeds them.
 */
import { DEFAULT_CHAIN } from '../resources/connection-matchers.ts'
import type { FilterChain } from '../resources/kinds.ts'
import { isAddressTable, isPassthroughTable } from '../resources/outbound/table-chains.ts'
import { isPodsChain } from '../resources/outbound/transparent.ts'
import { baseChainName } from './chain-history.ts'
import { isHarmlessChange } from './harmless-changes.ts'

const SCOPE = { isOutbound: true, keepsUnchecked: false, inheritsRoutes: false }

/** Leaves the filters that could restrict a connection, in the form that a history has. */
function withoutLookup({ filters = [], ...chain }: FilterChain): FilterChain {
  const others = filters.filter(
    ({ name }) => !isAddressTable(name) && name !== 'envoy.filters.network.set_filter_state',
  )
  return JSON.parse(JSON.stringify({ ...chain, filters: others }))
}

/** Returns the moved chains of an outbound listener whose connections may stay open. */
export function movedChains(earlier: readonly FilterChain[], current: readonly FilterChain[]): readonly FilterChain[] {
  const table = current.find(({ name }) => isAddressTable(name))
  const successor = table ?? current.find(({ name }) => name === DEFAULT_CHAIN || isPodsChain(name))
  if (!successor) return []
  const [names, now] = [new Set(current.map(({ name }) => name)), withoutLookup(successor)]
  return earlier.filter((chain) => {
    const name = baseChainName(chain.name)
    if (names.has(name) || (isPassthroughTable(name) && !names.has(DEFAULT_CHAIN))) return false
    return (isAddressTable(name) || (table && isPodsChain(name))) && isHarmlessChange(withoutLookup(chain), now, SCOPE)
  })
}
