/**
 * Reads what the chart records about the installed revision (templates/release-record.yaml): the Helm values that have no effect,
 * and the rules against destructive changes. The record is read from the Kubernetes API on each use, because it changes
 * without a restart of the controller.
 */
import { nonNullList } from '#client'
import { bool, type Infer, string, struct } from '#codec'
import type { KubeApi, KubeObject, KubeResourceType } from '../api/kube-api.ts'
import { kubernetesError } from '../errors.ts'
import { CONFIG_MAPS } from '../gateway-api/certificates.ts'
import { type EventsDependencies, reportTaskEvent } from './events.ts'
import type { ConfigMap, ControllerSettings } from './settings.ts'

type Release = Pick<ControllerSettings, 'name' | 'namespace'>

interface StatefulSet extends KubeObject {
  readonly spec?: { readonly replicas?: number }
}

/** The prefix of the labels that hold an object's facts, and of the annotation that holds its rules. */
export const GUARD_PREFIX = 'guard.hanse/'
const MAX_IGNORED_VALUES = 200
const MAX_WARNING_CHARACTERS = 1_000
const STATEFUL_SETS: KubeResourceType = {
  ...{ group: 'apps', version: 'v1', plural: 'statefulsets', kind: 'StatefulSet', namespaced: true },
}

/** One rule. The chart defines all rules, and describes the fields, in templates/_guards.tpl. */
const GuardRule = struct('GuardRule', {
  fact: string,
  installed: string,
  rejects: string,
  message: string,
  allowsRollback: bool,
})
export type GuardRule = Infer<typeof GuardRule>

/** The name of the ConfigMap that holds the record. */
export const releaseRecordName = ({ name }: Release): string => `${name}-release`

/** The record's lines about values without effect. */
export function ignoredValuesIn(record: ConfigMap | undefined): readonly string[] {
  const lines = (record?.data?.['ignored-values'] ?? '').split('\n').filter((line) => line !== '')
  const excess = lines.length - MAX_IGNORED_VALUES
  return excess > 0 ? [...lines.slice(0, MAX_IGNORED_VALUES), `and ${excess} more`] : lines
}

/** The record's lines about memory limits that are too low. */
export const lowMemoryLimitsIn = (record: ConfigMap | undefined): readonly string[] =>
  record?.data?.['low-memory']?.slice(0, MAX_WARNING_CHARACTERS).match(/.+/g) ?? []

/**
 * Writes or clears the Warning Event about values without effect. The Event is about the record, not the servers'
 * Service, whose Events count as failures in `hanse k8s status`.
 * @throws KUBE_STATUS, KUBE_UNREACHABLE
 */
export async function reportIgnoredValues(release: Release, dependencies: EventsDependencies): Promise<void> {
  const record = await dependencies.api.get<ConfigMap>(CONFIG_MAPS, releaseRecordName(release), release.namespace)
  if (record === undefined) return
  const lines = ignoredValuesIn(record)
  const problem = lines.length === 0 ? undefined : kubernetesError('VALUES_IGNORED', { lines })
  await reportTaskEvent({ resource: CONFIG_MAPS, metadata: record.metadata }, 'Helm values', problem, dependencies)
}

/**
 * Returns the rules that the installed objects record. The rules about the servers end with their StatefulSet.
 * @throws KUBE_STATUS, KUBE_UNREACHABLE, JSON_TYPE
 */
export async function readGuardRules(release: Release, api: KubeApi): Promise<readonly GuardRule[]> {
  const [record, servers] = await Promise.all([
    api.get(CONFIG_MAPS, releaseRecordName(release), release.namespace),
    api.get<StatefulSet>(STATEFUL_SETS, `${release.name}-server`, release.namespace),
  ])
  const rules = [record, servers].flatMap((object) => {
    const json: unknown = JSON.parse(object?.metadata.annotations?.[`${GUARD_PREFIX}rules`] ?? '[]')
    return nonNullList(GuardRule).fromJson(json, '', { unknownKeys: 'skip' })
  })
  // After `kubectl scale`, the recorded number of servers is outdated, and Helm has checked against the real one.
  const running = servers?.spec?.replicas ?? 0
  return rules.filter(({ fact, installed }) => fact !== 'replicas' || running >= Number(installed))
}
