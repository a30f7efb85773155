/**
 * Reports sidecars in this datacenter that no longer watch their proxy config, based on their agents' `Sidecar Rules`
 * checks.
 */
import { SIDECAR_RULES_CHECK_PREFIX } from '#mesh'
import type { State } from '#state'
import type { FederationProblem } from './status.ts'

/** Maximum number of sidecars named in the problem; the rest are only counted. */
const MAX_NAMED = 5

/** Returns at most one problem, covering all such sidecars except those that are stopping. */
export function findStaleSidecarProblems(state: State): readonly FederationProblem[] {
  const checks = state
    .read((tx) => tx.checks.inState('warning'))
    .value.filter(({ CheckID }) => CheckID.startsWith(SIDECAR_RULES_CHECK_PREFIX))
  const [first] = checks
  if (first === undefined) return []
  const named = checks.slice(0, MAX_NAMED).map(({ ServiceID, Node }) => `"${ServiceID}" on node "${Node}"`)
  const more = checks.length > MAX_NAMED ? ` and ${checks.length - MAX_NAMED} more` : ''
  return [
    {
      Code: 'SIDECAR_WITHOUT_RULES',
      Proxy: `${first.Node}/${first.ServiceID}`,
      Message: `These sidecars are not requesting configuration updates, so they may not enforce newer intentions: ${named.join(', ')}${more}`,
      Hint: "check each sidecar's log: the sidecar may not be running, its agent may be unreachable, or its token may have been deleted or restricted",
    },
  ]
}
