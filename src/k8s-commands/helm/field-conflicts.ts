/**
 * Conflicts between Helm 4's server-side apply and other managers of a release's fields. Helm's own dry run applies
 * nothing, so it finds none.
 */
import { parseAllDocuments } from 'yaml'
import { errorMessageOf } from '#base'
import type { KubeObject } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { isReleaseInstalled } from '../cluster/releases.ts'

export const FORCE_CONFLICTS = '--force-conflicts'
const CONFLICT_PATTERN = /Apply failed with \d+ conflicts?: ([\s\S]*?)(?:\nPlease review|$)/
const MAX_REASON_CHARACTERS = 300
/** Each rejected object takes a further run of kubectl. */
const MAX_EXPLAINED_OBJECTS = 20

/**
 * Whether Helm will use server-side apply, without which it rejects FORCE_CONFLICTS. A release keeps the method of its
 * last revision.
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function usesServerSideApply(release: string, tools: ClusterTools): Promise<boolean> {
  if (!(Number(/^v?(\d+)\./.exec(await tools.helm(['version', '--short']))?.[1]) >= 4)) return false
  if (!(await isReleaseInstalled(release, tools))) return true
  return JSON.parse(await tools.helm(['get', 'metadata', release, '--output', 'json'])).applyMethod === 'ssa'
}

/**
 * Returns a problem for each object at which `helm upgrade` would fail.
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function checkFieldConflicts(
  { release, chart }: { readonly release: string; readonly chart: string },
  { args, input }: { readonly args: readonly string[]; readonly input: string },
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  if (!(await usesServerSideApply(release, tools))) return []
  const output = await tools.helm(['upgrade', release, chart, '--dry-run=server', '--output=json', ...args], { input })
  const objects: KubeObject[] = parseAllDocuments(JSON.parse(output).manifest).flatMap((each) => each.toJS() ?? [])
  const findings: Finding[] = []
  for (const [namespace, all] of Map.groupBy(objects, ({ metadata }) => metadata.namespace ?? tools.namespace)) {
    const { conflict, rejected } = await applyAsHelm(all, namespace, tools)
    if (conflict === undefined) continue
    // kubectl's errors do not name their objects.
    for (const object of rejected.slice(0, MAX_EXPLAINED_OBJECTS)) {
      const { conflict: reason } = await applyAsHelm([object], namespace, tools)
      if (reason === undefined) continue
      const text = `would fail halfway, at ${object.kind} "${object.metadata.name}": ${reason}`
      const hint = `pass ${FORCE_CONFLICTS} to "helm upgrade", which overwrites the other change`
      findings.push({ level: 'problem', what: 'upgrade', text, hint })
    }
  }
  return findings
}

/** Applies objects as a dry run. Other errors than conflicts are left to the other checks. */
async function applyAsHelm(items: readonly KubeObject[], namespace: string, tools: ClusterTools) {
  const flags = ['--server-side', '--dry-run=server', '--field-manager=helm', '--validate=false', '--output=name']
  const input = JSON.stringify({ apiVersion: 'v1', kind: 'List', items })
  const output: Buffer[] = []
  const errors = await tools
    .kubectl(['apply', ...flags, '--namespace', namespace, '--filename=-'], {
      input,
      onOutput: (chunk) => output.push(chunk),
    })
    .catch(errorMessageOf)
  const accepted = String(Buffer.concat(output))
    .replace(/\..*\//g, '/')
    .split('\n')
  return {
    conflict: CONFLICT_PATTERN.exec(errors)?.[1]?.replace(/\s+/g, ' ').slice(0, MAX_REASON_CHARACTERS),
    rejected: items.filter(({ kind, metadata }) => !accepted.includes(`${kind?.toLowerCase()}/${metadata.name}`)),
  }
}
