/**
 * Config entry kinds for cluster peering: exported-services and sameness-group.
 */
import { intentionNamespace, qualifiedName } from '#base'
import type { ExportedServices, SamenessGroup } from '#codec'
import type { EntryKindDefinition } from './kind.ts'

/** Whether each datacenter stores its own entries of a kind, which are neither forwarded to the primary nor replicated. */
export const isPerDatacenterKind = (kind: string): boolean => kind === 'exported-services'

/** Returns the service name or wildcard of an export, qualified with its `Namespace`. */
export function exportPatternOf({ Name, Namespace }: { readonly Name: string; readonly Namespace: string }): string {
  if (Namespace === '' || (Namespace === '*' && Name === '*')) return Name
  if (Name === '*') return `${Namespace}_*`
  return intentionNamespace(Name) === Namespace ? Name : qualifiedName(Namespace, Name)
}

function* exportedServicesProblems(entry: ExportedServices): Generator<string> {
  if (entry.Name !== 'default') yield 'exported-services Name must be "default"'
  for (const [index, service] of (entry.Services ?? []).entries()) {
    if (service.Name === '') yield `Services[${index}]: service name cannot be empty`
    if ((service.Consumers ?? []).length === 0) yield `Services[${index}]: must have at least one consumer`
  }
}

export const exportedServicesKind: EntryKindDefinition<ExportedServices> = {
  about: 'The services that cluster peers of this datacenter may see. Each datacenter has its own entry.',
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
