/**
 * Declares the datacenter-level tables: federation states, and single-record tables for the autopilot configuration,
 * the primary that this datacenter replicates from, the replication term and the store's unique ID (`DataSet`).
 */
import { AutopilotConfig, DataSet, FederationState, FollowedPrimary, ReplicationTerm } from '#codec'
import { joinKey } from './keys.ts'
import type { TableDeclaration } from './table.ts'

export const federationStatesTable: TableDeclaration<FederationState> = {
  name: 'federation-states',
  schema: FederationState,
  matchesKey: (state, key) => state.Datacenter === key,
  indexes: {},
}

const SINGLETON_KEY = 'only'
export const autopilotKey: string = joinKey('autopilot-config', SINGLETON_KEY)

export const autopilotTable: TableDeclaration<AutopilotConfig> = {
  name: 'autopilot-config',
  schema: AutopilotConfig,
  matchesKey: (_, key) => key === SINGLETON_KEY,
  indexes: {},
}

export const followedPrimaryKey: string = joinKey('followed-primary', SINGLETON_KEY)

export const followedPrimaryTable: TableDeclaration<FollowedPrimary> = {
  name: 'followed-primary',
  schema: FollowedPrimary,
  matchesKey: (_, key) => key === SINGLETON_KEY,
  indexes: {},
}

export const replicationTermKey: string = joinKey('copying-term', SINGLETON_KEY)

export const replicationTermTable: TableDeclaration<ReplicationTerm> = {
  name: 'copying-term',
  schema: ReplicationTerm,
  matchesKey: (_, key) => key === SINGLETON_KEY,
  indexes: {},
}

export const storeIdKey: string = joinKey('data-set', SINGLETON_KEY)

export const storeIdTable: TableDeclaration<DataSet> = {
  name: 'data-set',
  schema: DataSet,
  matchesKey: (_, key) => key === SINGLETON_KEY,
  indexes: {},
}
