/**
 * Finds the chart's Helm releases in a cluster. There may be several, in the same or in different namespaces.
 */

import { errorMessageOf } from '#base'
import {
  type ConfigMap,
  type ControllerSettings,
  type HelmReleaseRef,
  type HelmValues,
  isHelmValues,
  type KubeObject,
  kubernetesError,
  parseConfigMapSettings,
} from '#kubernetes'
import { noRoleError } from './cluster-login.ts'
import type { ClusterTools } from './cluster-tools.ts'
import { ALL_NAMESPACES_ARGS, isForbidden, listObjects, listObjectsIfAllowed } from './mesh-pods.ts'

export const isSameRelease = (one: HelmReleaseRef, other: HelmReleaseRef): boolean =>
  one.release === other.release && one.namespace === other.namespace

/**
 * Returns the controller settings of all Helm releases of the chart, either cluster-wide or in the namespace of
 * `tools`.
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function listReleaseSettings(
  tools: ClusterTools,
  where: 'everywhere' | 'here' = 'everywhere',
): Promise<readonly ControllerSettings[]> {
  const scope = [
    '--selector',
    'app=consul,component=controller',
    ...(where === 'everywhere' ? ALL_NAMESPACES_ARGS : []),
  ]
  const found = await listObjects<ConfigMap>(tools, 'configmaps', ...scope).catch(async (error: unknown) => {
    // The chart's roles may read this ConfigMap only by name, because others can contain secrets.
    const controllers = isForbidden(error) && (await listObjectsIfAllowed<KubeObject>(tools, 'deployments', ...scope))
    const read = ({ metadata: { name, namespace = '' } }: KubeObject) =>
      tools.get<ConfigMap>(['configmap', `${name}-config`, '--namespace', namespace]).catch((denial: unknown) => {
        // A role is for one release of the namespace. A cluster-wide list must be complete, because uninstalling relies on it.
        if (where === 'everywhere' || !isForbidden(denial)) throw denial
        return undefined
      })
    const readable = await Promise.all((controllers || []).map(read))
    if (!readable.some(Boolean)) throw error
    return readable
  })
  return found.flatMap((each) => (each && parseConfigMapSettings(each)) ?? [])
}

/**
 * Returns the controller settings of one Helm release in the namespace of `tools`.
 *
 * @param release - Helm release name; may be undefined if the namespace has only one
 * @throws CLUSTER_ACCESS_DENIED, RELEASE_UNKNOWN, TOOL_FAILED, TOOL_MISSING
 */
export async function readReleaseSettings(
  release: string | undefined,
  tools: ClusterTools,
): Promise<ControllerSettings> {
  const installed = await listReleaseSettings(tools, 'here').catch((error: unknown) => {
    throw isForbidden(error) ? noRoleError(tools, error) : error
  })
  const [settings, ...more] = installed.filter((each) => release === undefined || each.release === release)
  if (settings !== undefined && more.length === 0) return settings
  const names = installed.map((each) => each.release)
  throw kubernetesError('RELEASE_UNKNOWN', { namespace: tools.namespace, names })
}

/** `helm list` flags that select every release state except superseded. Not all Helm versions support `--all`. */
const STATES = ['--deployed', '--failed', '--pending', '--uninstalled', '--uninstalling']

/**
 * Whether a Helm release exists in the namespace of `tools`.
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function isReleaseInstalled(release: string, tools: ClusterTools): Promise<boolean> {
  return (await tools.helm(['list', ...STATES, '--filter', `^${release}$`, '--short'])).trim() !== ''
}

/** A release's latest revision, as `helm list` prints it. */
export interface ListedRelease {
  /** The chart's name and version, such as `hanse-0.6.0`. */
  readonly chart: string
  readonly app_version: string
  readonly status: string
  readonly revision: string
}

/** Returns undefined if the namespace of `tools` has no such release. @throws TOOL_FAILED, TOOL_MISSING */
export async function findRelease(release: string, tools: ClusterTools): Promise<ListedRelease | undefined> {
  return JSON.parse(await tools.helm(['list', ...STATES, '--filter', `^${release}$`, '--output', 'json']))[0]
}

/** Consul's release has the same default name and namespace as Hanse's, and its objects have the same labels. */
export const isConsulChart = ({ chart }: ListedRelease): boolean => /^consul-v?\d/.test(chart)
export const isHanseChart = ({ chart }: ListedRelease): boolean => /^hanse-v?\d/.test(chart)

/**
 * Returns the user-supplied values of a release's latest revision, even a failed or pending one. They may contain
 * secrets.
 *
 * @returns undefined only if Helm reports that the release does not exist
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function readHelmValues(release: string, tools: ClusterTools): Promise<HelmValues | undefined> {
  let text: string
  try {
    text = await tools.helm(['get', 'values', release, '--output', 'json'])
  } catch (error) {
    if (/\brelease: not found$/m.test(errorMessageOf(error))) return undefined
    throw error
  }
  try {
    // Helm prints null for a release without user-supplied values.
    const values: unknown = JSON.parse(text) ?? {}
    if (isHelmValues(values)) return values
  } catch {
    // Discard the parser's error, which quotes the text and could leak secrets.
  }
  const reason = `the values of release "${release}" are not a JSON object`
  throw kubernetesError('TOOL_FAILED', { program: 'helm', command: 'get', reason })
}

/** The release that owns an object according to Helm's annotations; undefined if Helm did not create it. */
export function owningHelmRelease({ metadata }: KubeObject): HelmReleaseRef | undefined {
  const { 'meta.helm.sh/release-name': release, 'meta.helm.sh/release-namespace': namespace } =
    metadata.annotations ?? {}
  return release === undefined || namespace === undefined ? undefined : { release, namespace }
}
