/**
 * Config entry kinds for cluster peering: exported-services and sameness-group.
 */
import type { ExportedServices, SamenessGroup } from '#codec'
import type { EntryKindDefinition } from './kind.ts'

function* exportedServicesProblems(entry: ExportedServices): Generator<string> {
  if (entry.Name !== 'default') yield 'exported-services Name must be "default"'
  for (const [index, service] of (entry.Services ?? []).entries()) {
    if (service.Name === '') yield `Services[${index}]: service name cannot be empty`
    if ((service.Consumers ?? []).length === 0) yield `Services[${index}]: must have at least one consumer`
  }
}

export const exportedServicesKind: EntryKindDefinition<ExportedServices> = {
  about: 'The services that cluster peers of this datacenter may call.',
  example: { Name: 'default', Services: [{ Name: 'web', Consumers: [{ Peer: 'partner' }] }] },
  read: 'mesh',
  write: 'mesh',
  resource: { kind: 'ExportedServices' },
  problems: exportedServicesProblems,
}

export const samenessGroupKind: EntryKindDefinition<SamenessGroup> = {
  about: 'A group of clusters that run the same services. Consul Enterprise only.',
  read: 'mesh',
  write: 'mesh',
  problems: () => ['sameness-groups are an enterprise-only feature'],
}
