/**
 * Declares the tables of cluster peering. Servers of earlier releases ignore them, and admit no peer.
 */
import { foldCase } from '#base'
import { ImportedService, Peering, PeeringSecrets, PeeringStream } from '#codec'
import { joinKeyParts } from '../keys.ts'
import type { TableDeclaration } from '../table.ts'

export const importedServiceKey = (peeringId: string, name: string): string =>
  joinKeyParts('imported-services', peeringId, foldCase(name))

export const peeringsTable: TableDeclaration<Peering> = {
  name: 'peerings',
  schema: Peering,
  matchesKey: ({ Name }, key) => Name === key,
  indexes: {},
}

export const peeringSecretsTable: TableDeclaration<PeeringSecrets> = {
  name: 'peering-secrets',
  schema: PeeringSecrets,
  matchesKey: ({ PeeringID }, key) => PeeringID === key,
  indexes: {},
}

export const peeringStreamsTable: TableDeclaration<PeeringStream> = {
  name: 'peering-streams',
  schema: PeeringStream,
  matchesKey: ({ PeeringID }, key) => PeeringID === key,
  indexes: {},
}

export const importedServicesTable: TableDeclaration<ImportedService> = {
  name: 'imported-services',
  schema: ImportedService,
  matchesKey: ({ PeeringID, Name }, key) => importedServiceKey(PeeringID, Name) === key,
  indexes: { peering: { of: ({ PeeringID }) => [PeeringID] } },
}
