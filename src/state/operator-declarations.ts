/**
 * Declares the datacenter-level tables: federation states, and single-record tables for the autopilot configuration,
 * the replicated primary, the replication term and the data set ID.
 */
import { AutopilotConfig, CopyingTerm, DataSet, FederationState, FollowedPrimary } from '#codec'
import { joinKey } from './keys.ts'
import type { TableDeclaration } from './table.ts'

export const federationStatesTable: TableDeclaration<FederationState> = {
  name: 'federation-states',
  shape: FederationState,
  fits: (state, key) => state.Datacenter === key,
  indexes: {},
}

const ONLY = 'only'
export const autopilotKey: string = joinKey('autopilot-config', ONLY)

export const autopilotTable: TableDeclaration<AutopilotConfig> = {
  name: 'autopilot-config',
  shape: AutopilotConfig,
  fits: (_, key) => key === ONLY,
  indexes: {},
}

export const followedPrimaryKey: string = joinKey('followed-primary', ONLY)

export const followedPrimaryTable: TableDeclaration<FollowedPrimary> = {
  name: 'followed-primary',
  shape: FollowedPrimary,
  fits: (_, key) => key === ONLY,
  indexes: {},
}

export const copyingTermKey: string = joinKey('copying-term', ONLY)

export const copyingTermTable: TableDeclaration<CopyingTerm> = {
  name: 'copying-term',
  shape: CopyingTerm,
  fits: (_, key) => key === ONLY,
  indexes: {},
}

export const dataSetKey: string = joinKey('data-set', ONLY)

export const dataSetTable: TableDeclaration<DataSet> = {
  name: 'data-set',
  shape: DataSet,
  fits: (_, key) => key === ONLY,
  indexes: {},
}
