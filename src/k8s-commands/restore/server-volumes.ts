/**
 * The step of `hanse k8s restore` that creates the servers' PersistentVolumeClaims, and writes the backup to them through
 * temporary pods. The StatefulSet adopts the claims by name, so no server ever starts without the data.
 */
import { MINUTE_MS } from '#base'
import type { KubeObject } from '#kubernetes'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { listObjects } from '../cluster/mesh-pods.ts'

/** On a claim: the checksum of the backup that it was created for, followed by `WRITTEN` once it holds that backup. */
const RESTORED_ANNOTATION = 'hanse/restored-from'
const WRITTEN = '/written'
const TIMEOUT_MS = 10 * MINUTE_MS
const WRITE_SCRIPT =
  'umask 077; cat > /tmp/backup && hanse snapshot rebuild -data-only -data-dir /consul/data /tmp/backup'

interface Volume {
  readonly name: string
  readonly persistentVolumeClaim?: { readonly claimName: string }
}

/** The fields of the servers' StatefulSet that a restore reads. */
export interface ServerSet extends KubeObject {
  readonly spec: {
    readonly replicas: number
    readonly selector: { readonly matchLabels: Readonly<Record<string, string>> }
    readonly volumeClaimTemplates: readonly [KubeObject]
    readonly template: {
      readonly spec: {
        readonly serviceAccountName: string
        readonly priorityClassName?: string
        readonly volumes: readonly Volume[]
        readonly containers: readonly [Readonly<Record<string, unknown>>]
      }
    }
  }
}

/** The state of the servers' volumes. */
export interface VolumePlan {
  /** The servers whose volume lacks the backup. */
  readonly unwritten: readonly { readonly ordinal: number; readonly hasClaim: boolean }[]
  readonly problems: readonly string[]
}

const claimNameOf = ({ metadata, spec }: ServerSet, ordinal: number) =>
  `${spec.volumeClaimTemplates[0].metadata.name}-${metadata.name}-${ordinal}`
const podNameOf = ({ metadata }: ServerSet, ordinal: number) => `${metadata.name}-restore-${ordinal}`
const ordinalsOf = ({ spec }: ServerSet) => Array.from({ length: spec.replicas }, (_, ordinal) => ordinal)

/** Finds out what an earlier run has done. @param checksum - identifies the backup */
export async function planVolumes(set: ServerSet, checksum: string, tools: ClusterTools): Promise<VolumePlan> {
  const claims = await listObjects<KubeObject>(tools, 'persistentvolumeclaims')
  const states = new Map(
    claims.map(({ metadata }) => [metadata.name, metadata.annotations?.[RESTORED_ANNOTATION] ?? '']),
  )
  const servers = ordinalsOf(set).map((ordinal) => ({ ordinal, state: states.get(claimNameOf(set, ordinal)) }))
  const mounted = set.spec.template.spec.volumes.flatMap((each) => each.persistentVolumeClaim?.claimName ?? [])
  return {
    unwritten: servers
      .filter(({ state }) => state !== checksum + WRITTEN)
      .map(({ ordinal, state }) => ({ ordinal, hasClaim: state !== undefined })),
    problems: [
      ...servers
        .filter(({ state }) => state !== undefined && !state.startsWith(checksum))
        .map(
          ({ ordinal }) =>
            `PersistentVolumeClaim/${claimNameOf(set, ordinal)} holds other data: to keep it, set another server.claimPrefix`,
        ),
      ...mounted
        .filter((name) => !states.has(name))
        .map((name) => `the servers mount PersistentVolumeClaim/${name}: create it first`),
    ],
  }
}

function claimOf(set: ServerSet, ordinal: number, checksum: string): KubeObject {
  const { selector, volumeClaimTemplates } = set.spec
  const annotations = { [RESTORED_ANNOTATION]: checksum }
  const metadata = { name: claimNameOf(set, ordinal), labels: selector.matchLabels, annotations }
  return { ...volumeClaimTemplates[0], apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata }
}

/** The pod has the labels, placement, host ports and resources of a server, because a volume may stay where it is first used. */
function podOf(set: ServerSet, ordinal: number): object {
  // The chart's ServiceAccount and PriorityClass do not exist yet.
  const { serviceAccountName: _account, priorityClassName: _class, containers, ...spec } = set.spec.template.spec
  const { name, image, imagePullPolicy, securityContext, resources, ports } = containers[0]
  const volumeMounts = [
    { name: 'data', mountPath: '/consul/data' },
    { name: 'tmp', mountPath: '/tmp' },
  ]
  const command = ['sleep', '3600']
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: {
      name: podNameOf(set, ordinal),
      labels: { ...set.spec.selector.matchLabels, 'app.kubernetes.io/name': 'hanse' },
    },
    spec: {
      ...spec,
      restartPolicy: 'Never',
      terminationGracePeriodSeconds: 1,
      containers: [{ name, image, imagePullPolicy, securityContext, resources, ports, command, volumeMounts }],
      volumes: [
        { name: 'data', persistentVolumeClaim: { claimName: claimNameOf(set, ordinal) } },
        { name: 'tmp', emptyDir: {} },
      ],
    },
  }
}

/** Writes a decrypted backup to the volumes that lack it. After a failure, the pods stay for diagnosis. */
export async function writeVolumes(
  set: ServerSet,
  { unwritten }: VolumePlan,
  { archive, checksum }: { readonly archive: Uint8Array; readonly checksum: string },
  tools: ClusterTools,
): Promise<void> {
  const deletePods = () =>
    tools.kubectl(['delete', 'pods', '--ignore-not-found', ...ordinalsOf(set).map((each) => podNameOf(set, each))])
  await deletePods()
  if (unwritten.length === 0) return
  const items = unwritten.flatMap(({ ordinal, hasClaim }) => [
    ...(hasClaim ? [] : [claimOf(set, ordinal, checksum)]),
    podOf(set, ordinal),
  ])
  await tools.kubectl(['create', '--filename', '-'], {
    input: JSON.stringify({ apiVersion: 'v1', kind: 'List', items }),
  })
  for (const { ordinal } of unwritten) {
    const pod = `pod/${podNameOf(set, ordinal)}`
    await tools.kubectl(['wait', '--for=condition=Ready', '--timeout=5m', pod], { timeoutMs: TIMEOUT_MS })
    await tools.kubectl(['exec', '--stdin', pod, '--', 'sh', '-c', WRITE_SCRIPT], {
      input: archive,
      timeoutMs: TIMEOUT_MS,
    })
    const claim = `persistentvolumeclaim/${claimNameOf(set, ordinal)}`
    await tools.kubectl(['annotate', '--overwrite', claim, `${RESTORED_ANNOTATION}=${checksum}${WRITTEN}`])
  }
  await deletePods()
}
