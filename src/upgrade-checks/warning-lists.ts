/**
 * Keeps a list of warnings about a cluster's objects short, and says when it is incomplete.
 */
import { errorMessageOf } from '#base'
import type { ClusterTools, UpgradeWarning } from '#k8s-commands'

const MAX_LISTED = 50

export function notChecked(question: string, error: unknown, { signal }: ClusterTools): UpgradeWarning {
  signal.throwIfAborted()
  return { level: 'warning', text: `could not determine ${question} in this cluster: ${errorMessageOf(error)}` }
}

export function shortened(all: readonly UpgradeWarning[], what: string): readonly UpgradeWarning[] {
  if (all.length <= MAX_LISTED) return all
  return [...all.slice(0, MAX_LISTED), { level: 'warning', text: `further ${what}: ${all.length - MAX_LISTED}` }]
}
