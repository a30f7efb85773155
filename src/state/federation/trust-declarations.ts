/**
 * Declares the federation trust tables: the replicated trust record (which lists the member datacenters), their status
 * reports, and this datacenter's own secrets.
 */
import { FederationTrust, MemberTrustReport, TrustSecret } from '#codec'
import { joinKeyParts } from '../keys.ts'
import type { TableDeclaration } from '../table.ts'

const SINGLETON_KEY = 'only'
export const federationTrustRecordKey: string = joinKeyParts('federation-trust', SINGLETON_KEY)

export const federationTrustTable: TableDeclaration<FederationTrust> = {
  name: 'federation-trust',
  schema: FederationTrust,
  matchesKey: (_, key) => key === SINGLETON_KEY,
  indexes: {},
}

export const memberReportsTable: TableDeclaration<MemberTrustReport> = {
  name: 'member-reports',
  schema: MemberTrustReport,
  matchesKey: ({ Datacenter }, key) => Datacenter === key,
  indexes: {},
}

export const trustSecretsTable: TableDeclaration<TrustSecret> = {
  name: 'trust-secrets',
  schema: TrustSecret,
  matchesKey: ({ Name }, key) => Name === key,
  indexes: {},
}
