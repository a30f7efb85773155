/**
 * The step of `hanse k8s restore` that creates the release's Secrets and ConfigMaps. It never changes an existing object.
 */
import { isDeepStrictEqual } from 'node:util'
import {
  type ControllerSettings,
  generatedSecretNames,
  MANAGED_BY_LABELS,
  portableObject,
  type ReleaseBackup,
  releaseFieldManager,
  type SavedObject,
  secretNames,
} from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { isForbidden } from '../cluster/mesh-pods.ts'

/** How a cluster differs from the objects of a backup. */
export interface ObjectPlan {
  readonly missing: readonly SavedObject[]
  /** Leftovers of another installation, which do not fit the backup's data. */
  readonly problems: readonly string[]
  readonly notes: readonly string[]
}

const isGenerated = (settings: ControllerSettings, { kind, metadata }: SavedObject) =>
  kind === 'Secret' && generatedSecretNames(settings).includes(metadata.name)

/** Compares the backup's objects with the cluster's. */
export async function planObjects(
  { secrets, configMaps }: ReleaseBackup,
  settings: ControllerSettings,
  tools: ClusterTools,
): Promise<ObjectPlan> {
  const marker = { metadata: { name: secretNames(settings).restoreMarker, labels: MANAGED_BY_LABELS } }
  const as = (kind: string) => (each: SavedObject) => ({ apiVersion: 'v1', kind, ...portableObject(each) })
  const wanted = [...[marker, ...secrets].map(as('Secret')), ...configMaps.map(as('ConfigMap'))]
  const idOf = ({ kind, metadata }: SavedObject) => `${kind}/${metadata.name}`
  const found = await tools.get<SavedObject & { readonly items?: readonly SavedObject[] }>(wanted.map(idOf))
  const present = new Map((found?.items ?? (found ? [found] : [])).map((each) => [idOf(each), each.data]))
  const { generated = [], provided = [] } = Object.groupBy(
    wanted.filter((each) => present.has(idOf(each)) && !isDeepStrictEqual(present.get(idOf(each)), each.data)),
    (each) => (isGenerated(settings, each) ? 'generated' : 'provided'),
  )
  return {
    missing: wanted.filter((each) => !present.has(idOf(each))),
    problems: generated.map((each) => `${idOf(each)} belongs to another installation`),
    notes: provided.map((each) => `${idOf(each)} differs from the backup, and stays as it is`),
  }
}

/** Creates objects. Those that the controller had generated belong to the release again, and are deleted with its data. */
export async function createObjects(
  objects: readonly SavedObject[],
  settings: ControllerSettings,
  tools: ClusterTools,
): Promise<void> {
  const managerOf = (each: SavedObject) =>
    isGenerated(settings, each) ? releaseFieldManager(settings.release) : 'restore-by-hanse'
  for (const [manager, items] of Map.groupBy(objects, managerOf)) {
    const input = JSON.stringify({ apiVersion: 'v1', kind: 'List', items })
    await tools.kubectl(['create', `--field-manager=${manager}`, '--filename', '-'], { input })
  }
}

/** Tells the operator how to end the protection of restored config entries. */
export const finishRestoreHint = (settings: ControllerSettings, tools: ClusterTools): string =>
  `apply your applications and custom resources, then run: kubectl ${tools.flags.join(' ')} delete secret ${secretNames(settings).restoreMarker}`

/** Reports a restore that the operator has not finished, for `hanse k8s status`. */
export async function checkRestore(settings: ControllerSettings, tools: ClusterTools): Promise<readonly Finding[]> {
  const marker = await tools.get(['secret', secretNames(settings).restoreMarker]).catch((error: unknown) => {
    if (!isForbidden(error)) throw error
    return null
  })
  if (marker === null)
    return [{ level: 'warning', what: 'restore', text: 'not checked: its marker is a Secret, which you may not read' }]
  const text = 'the controller keeps restored config entries that have no custom resource'
  return marker ? [{ level: 'warning', what: 'restore', text, hint: finishRestoreHint(settings, tools) }] : []
}
