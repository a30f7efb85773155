/**
 * Reports servers that do not support restricting an intention's source to one datacenter. Such servers deny that
 * source service from every datacenter.
 */
import type { State } from '#state'
import type { ServerMember } from '../wan/servers.ts'
import type { FederationProblem } from './status.ts'

/** Maximum number of servers named in the message. */
const MAX_NAMED = 8

/** @param unaware - the servers that do not support such intentions */
export function scopedIntentionProblems(
  state: Pick<State, 'read'>,
  unaware: readonly Pick<ServerMember, 'node' | 'datacenter'>[],
): readonly FederationProblem[] {
  if (unaware.length === 0) return []
  const entries = state.read((tx) => tx.configEntries.ofKind('service-intentions')).value
  const called = entries.find(({ Sources }) => Sources?.some((source) => source !== null && source.Datacenter !== ''))
  if (called === undefined) return []
  const names = unaware.slice(0, MAX_NAMED).map(({ node, datacenter }) => `"${node}" in "${datacenter}"`)
  const more = unaware.length > names.length ? ` and ${unaware.length - names.length} more` : ''
  return [
    {
      Code: 'CALLERS_DENIED',
      Message: `Some intentions, such as those of "${called.Name}", restrict a source to one datacenter. These servers do not support that restriction, so they deny the source from every datacenter: ${names.join(', ')}${more}`,
      Hint: 'upgrade these servers, or remove the datacenter from the sources (Sources[].Datacenter)',
    },
  ]
}
