/**
 * The releases of the chart in a cluster: there may be several, each in a namespace of its own or beside others.
 */

import { messageOf } from '#base'
import type { KubeObject } from '../api/kube-api.ts'
import { type ConfigMap, type ControllerSettings, settingsIn } from '../controller/settings.ts'
import { kubernetesError } from '../errors.ts'
import type { ClusterTools } from './cluster-tools.ts'

/** A release, as helm knows it. */
export interface Release {
  readonly release: string
  readonly namespace: string
}

export const isOfRelease = (one: Release, other: Release): boolean =>
  one.release === other.release && one.namespace === other.namespace

/** The settings of all releases, in all namespaces or in that of the tools. @throws TOOL_FAILED, TOOL_MISSING */
export async function installedReleases(
  tools: ClusterTools,
  where: 'everywhere' | 'here' = 'everywhere',
): Promise<readonly ControllerSettings[]> {
  const args = ['configmaps', '--selector', 'app=consul,component=controller']
  const all = where === 'everywhere' ? ['--all-namespaces'] : []
  const found = await tools.get<{ readonly items: readonly ConfigMap[] }>([...args, ...all])
  return (found?.items ?? []).flatMap((each) => settingsIn(each) ?? [])
}

/**
 * The settings of the one release that is meant in the namespace of the tools.
 *
 * @param release - undefined: the only one
 * @throws RELEASE_UNKNOWN, TOOL_FAILED, TOOL_MISSING
 */
export async function installedRelease(release: string | undefined, tools: ClusterTools): Promise<ControllerSettings> {
  const installed = await installedReleases(tools, 'here')
  const [settings, ...more] = installed.filter((each) => release === undefined || each.release === release)
  if (settings !== undefined && more.length === 0) return settings
  const names = installed.map((each) => each.release)
  throw kubernetesError('RELEASE_UNKNOWN', { namespace: tools.namespace, names })
}

/** Releases in every state but those that a later revision has replaced: `--all` is not there in every version of helm. */
const STATES = ['--deployed', '--failed', '--pending', '--uninstalled', '--uninstalling']

/** Whether helm knows a release in the namespace of the tools. @throws TOOL_FAILED, TOOL_MISSING */
export async function isInstalled(release: string, tools: ClusterTools): Promise<boolean> {
  return (await tools.helm(['list', ...STATES, '--filter', `^${release}$`, '--short'])).trim() !== ''
}

/** Values of the chart, or a section of them. */
export type Values = Readonly<Record<string, unknown>>

export const isValues = (value: unknown): value is Values =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

/**
 * The values that the last revision of a release was given, also where that failed or is pending. They may hold secrets.
 *
 * @returns undefined only where helm says that there is no such release
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function valuesOfRelease(release: string, tools: ClusterTools): Promise<Values | undefined> {
  let text: string
  try {
    text = await tools.helm(['get', 'values', release, '--output', 'json'])
  } catch (error) {
    if (/\brelease: not found$/m.test(messageOf(error))) return undefined
    throw error
  }
  try {
    // Helm prints null for a release that was given none.
    const values: unknown = JSON.parse(text) ?? {}
    if (isValues(values)) return values
  } catch {
    // What the parser says quotes the text.
  }
  const reason = `what it shows of release "${release}" are no values`
  throw kubernetesError('TOOL_FAILED', { program: 'helm', command: 'get', reason })
}

/** Whose an object is, as helm has noted in it; undefined where another program, or a person, has made it. */
export function releaseOf({ metadata }: KubeObject): Release | undefined {
  const { 'meta.helm.sh/release-name': release, 'meta.helm.sh/release-namespace': namespace } =
    metadata.annotations ?? {}
  return release === undefined || namespace === undefined ? undefined : { release, namespace }
}
