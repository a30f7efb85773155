/**
 * Reports members that cannot enforce stored restrictions: datacenter-scoped sources, namespace wildcards, Hanse's forms of
 * Destinations, and the fields of newer Consul versions.
 */
import { CONSUL_VERSION, isNamespaceWildcard } from '#base'
import { compareVersions, configEntryName, destinationExtensionsOf, findFieldsUnknownTo } from '#codec'
import type { ConsulMember } from '#endpoints'
import type { State } from '#state'
import type { ServerMember } from '../wan/servers.ts'
import type { FederationProblem } from './status.ts'

/** Maximum number of servers named in a message, and of entries reported. */
const MAX_NAMED = 8

type Servers = readonly Pick<ServerMember, 'node' | 'datacenter'>[]

function listed(servers: Servers): string {
  const names = servers.slice(0, MAX_NAMED).map(({ node, datacenter }) => `"${node}" in "${datacenter}"`)
  return `${names.join(', ')}${servers.length > names.length ? ` and ${servers.length - names.length} more` : ''}`
}

/** Reports a problem if intentions use namespace wildcards, which the `unaware` servers do not support. */
export function findNamespaceWildcardProblems(
  state: Pick<State, 'read'>,
  unaware: Servers,
): readonly FederationProblem[] {
  if (unaware.length === 0) return []
  const entries = state.read((tx) => tx.federationEntries.ofKind('service-intentions')).value
  const called = entries.find(
    ({ Name, Sources }) =>
      isNamespaceWildcard(Name) || Sources?.some((source) => isNamespaceWildcard(source?.Name ?? '')),
  )
  if (called === undefined) return []
  return [
    {
      Code: 'NAMESPACE_WILDCARDS_DENIED',
      Message: `Some intentions, such as those of "${called.Name}", have a namespace wildcard. These servers do not support such wildcards, so they ignore wildcard allow intentions and apply wildcard deny intentions to all namespaces: ${listed(unaware)}`,
      Hint: 'upgrade these servers, or replace the wildcard with one intention per service',
    },
  ]
}

/** Reports a problem if a Destination has a form that the `unaware` servers do not support. */
export function findDestinationProblems(state: Pick<State, 'read'>, unaware: Servers): readonly FederationProblem[] {
  if (unaware.length === 0) return []
  const entries = state.read((tx) => tx.federationEntries.ofKind('service-defaults')).value
  const entry = entries.find(({ Destination }) => destinationExtensionsOf(Destination).length > 0)
  if (entry === undefined) return []
  return [
    {
      Code: 'DESTINATIONS_IGNORED',
      Message: `Some Destinations, such as "${entry.Name}", have a wildcard, a CIDR or a TargetPort. These servers ignore those: ${listed(unaware)}`,
      Hint: 'upgrade or migrate these servers, or list host names and IP addresses',
    },
  ]
}

/** Reports a problem if intentions restrict a source to one datacenter, which the `unaware` servers do not support. */
export function findDatacenterIntentionProblems(
  state: Pick<State, 'read'>,
  unaware: Servers,
): readonly FederationProblem[] {
  if (unaware.length === 0) return []
  const entries = state.read((tx) => tx.federationEntries.ofKind('service-intentions')).value
  const called = entries.find(({ Sources }) => Sources?.some((source) => source !== null && source.Datacenter !== ''))
  if (called === undefined) return []
  return [
    {
      Code: 'CALLERS_DENIED',
      Message: `Some intentions, such as those of "${called.Name}", restrict a source to one datacenter. These servers do not support that restriction, so they deny the source from every datacenter: ${listed(unaware)}`,
      Hint: 'upgrade these servers, or remove the datacenter from the sources (Sources[].Datacenter)',
    },
  ]
}

/**
 * Reports the config entries with a restriction that a Consul member does not know.
 *
 * @param members - oldest version first
 */
export function findOlderConsulProblems(
  state: Pick<State, 'read'>,
  members: readonly ConsulMember[],
): readonly FederationProblem[] {
  const oldest = members[0]?.build
  if (oldest === undefined || compareVersions(oldest, CONSUL_VERSION) >= 0) return []
  const entries = state.read((tx) => tx.federationEntries.all()).value
  const found = entries.flatMap((entry) =>
    findFieldsUnknownTo(oldest, entry).flatMap((field) => (field.isRestriction ? { entry, ...field } : [])),
  )
  return found.slice(0, MAX_NAMED).map(({ entry, path, since }) => {
    const effect =
      entry.Kind === 'service-intentions' ? 'deny all calls from the affected sources' : 'do not enforce it'
    const caveat = path.startsWith('EnvoyExtensions (') ? ', and may reject the traffic if it is required' : ''
    const older = members.filter(({ build }) => compareVersions(build, since) < 0)
    return {
      Code: 'CONSUL_TOO_OLD',
      Message: `${entry.Kind} "${configEntryName(entry)}" sets ${path}, which requires Consul ${since}. These members are older, so they ${effect}${caveat}: ${listed(older)}`,
      Hint: 'upgrade or migrate these members, or remove the field',
    }
  })
}
