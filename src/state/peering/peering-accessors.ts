/**
 * Reads and writes peerings, and the services that peers export to this datacenter.
 */
import type { ImportedService, Peering, PeeringSecrets, PeeringStream } from '#codec'
import type { WritePlan } from '../plan.ts'
import { readAll, readRecord, rowValues } from '../table.ts'
import type { ReadSource } from '../tables.ts'
import { importedServiceKey } from './peering-declarations.ts'

export interface PeeringReaders {
  readonly peerings: {
    get(name: string): Peering | undefined
    all(): readonly Peering[]
    secretsOf(id: string): PeeringSecrets | undefined
    streamOf(id: string): PeeringStream | undefined
  }
  /** A deleted or terminated peering has no imports, even before the leader has removed their records. */
  readonly importedServices: {
    get(peer: string, name: string): ImportedService | undefined
    ofPeer(peer: string): readonly ImportedService[]
    /** Also returns the records that await removal. */
    stored(): readonly ImportedService[]
  }
}

export interface PeeringWriters {
  putPeering(peering: Peering): boolean
  /** Also deletes the secrets and the stream's status. The imports can be too many for one transaction. */
  deletePeering(peering: Pick<Peering, 'ID' | 'Name'>): boolean
  putPeeringSecrets(secrets: PeeringSecrets): boolean
  putPeeringStream(stream: PeeringStream): boolean
  putImportedService(service: ImportedService): boolean
  deleteImportedService(peeringId: string, name: string): boolean
}

export function createPeeringReaders(source: ReadSource): PeeringReaders {
  const liveIdOf = (peer: string) => {
    const peering = readRecord(source, source.tables().peerings, peer)
    return peering?.IsTerminated === false ? peering.ID : undefined
  }
  return {
    peerings: {
      get: (name) => readRecord(source, source.tables().peerings, name),
      all: () => readAll(source, source.tables().peerings),
      secretsOf: (id) => readRecord(source, source.tables().peeringSecrets, id),
      streamOf: (id) => readRecord(source, source.tables().peeringStreams, id),
    },
    importedServices: {
      get(peer, name) {
        const id = liveIdOf(peer)
        return id === undefined
          ? undefined
          : readRecord(source, source.tables().importedServices, importedServiceKey(id, name))
      },
      ofPeer(peer) {
        const id = liveIdOf(peer)
        if (id === undefined) return []
        const { importedServices } = source.tables()
        source.see(importedServices.bucketTopic('peering', id))
        return rowValues(importedServices.bucket('peering', id))
      },
      stored: () => readAll(source, source.tables().importedServices),
    },
  }
}

export function createPeeringWriters(plan: WritePlan): PeeringWriters {
  return {
    putPeering: (peering) => plan.put(plan.tables().peerings, peering.Name, peering),
    deletePeering({ ID, Name }) {
      // A stream may be writing its first status, which would then outlive the peering.
      plan.see(plan.tables().peeringStreams.recordTopic(ID))
      plan.delete(plan.tables().peeringSecrets, ID)
      plan.delete(plan.tables().peeringStreams, ID)
      return plan.delete(plan.tables().peerings, Name)
    },
    putPeeringSecrets: (secrets) => plan.put(plan.tables().peeringSecrets, secrets.PeeringID, secrets),
    putPeeringStream(stream) {
      // The error may quote a peer, which must not add lines or escape sequences to a command's output.
      const LastError = stream.LastError.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]+/gu, ' ')
      return plan.put(plan.tables().peeringStreams, stream.PeeringID, { ...stream, LastError })
    },
    putImportedService: (service) =>
      plan.put(plan.tables().importedServices, importedServiceKey(service.PeeringID, service.Name), service),
    deleteImportedService: (peeringId, name) =>
      plan.delete(plan.tables().importedServices, importedServiceKey(peeringId, name)),
  }
}
