/**
 * Reports servers that lack support for two intention features: datacenter-scoped sources and namespace wildcards. Such
 * servers deny more calls than the intentions specify.
 */
import { isNamespaceWildcard } from '#base'
import type { State } from '#state'
import type { ServerMember } from '../wan/servers.ts'
import type { FederationProblem } from './status.ts'

/** Maximum number of servers named in the message. */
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
  const entries = state.read((tx) => tx.configEntries.ofKind('service-intentions')).value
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

/** Reports a problem if intentions restrict a source to one datacenter, which the `unaware` servers do not support. */
export function findDatacenterIntentionProblems(
  state: Pick<State, 'read'>,
  unaware: Servers,
): readonly FederationProblem[] {
  if (unaware.length === 0) return []
  const entries = state.read((tx) => tx.configEntries.ofKind('service-intentions')).value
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
