/**
 * Compares a cluster with the list of objects in its release's record (templates/_inventory.tpl). The record is part of
 * the manifests, so the comparison needs neither Helm nor a controller.
 */
import { errorMessageOf } from '#base'
import { type ConfigMap, type ControllerSettings, type KubeObject, releaseRecordName } from '#kubernetes'
import { type ClusterTools, KIND_NOT_SERVED } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { listObjects } from '../cluster/mesh-pods.ts'
import { findDifferences } from './object-differences.ts'

interface ReleaseObject extends KubeObject {
  readonly apiVersion: string
  readonly kind: string
  readonly webhooks?: readonly unknown[]
}

/** The code of a missing or changed webhook configuration of the injector. */
export const INJECTOR_DIFFERS = 'INJECTOR_DIFFERS'
/** The code of any other missing or changed object. */
const OBJECT_DIFFERS = 'OBJECT_DIFFERS'
const INJECTOR_KIND = 'MutatingWebhookConfiguration'
/** On the record: the objects that the operator changes or omits on purpose, as `KIND/NAME,…`. */
const UNCHECKED_ANNOTATION = 'hanse/unchecked-objects'
const WHAT = 'objects of the release'
const MAX_OBJECTS = 2_000
const MAX_PATHS = 3
const RESTORE_HINT =
  'apply the release again: run "hanse k8s upgrade" with the installed version, or sync its manifests'

const keyOf = ({ kind, metadata }: KubeObject): string => `${kind}/${metadata.name}`
const NOT_READABLE = 'not checked: you may not read these objects'
const unknown = (why: string, hint: string): Finding => ({
  level: 'warning',
  what: WHAT,
  text: `unknown: ${why}`,
  hint,
})

/** The object's name for kubectl. It has the API group, because other groups have kinds of the same name. */
function referenceTo({ apiVersion, kind, metadata }: ReleaseObject): string {
  const [version, group = ''] = apiVersion.split('/').reverse()
  return `${kind}.${version}.${group}/${metadata.name}`
}

const hasValidNamespace = ({ metadata: { namespace } }: ReleaseObject): boolean =>
  namespace === undefined || (typeof namespace === 'string' && /^[a-z\d][a-z\d-]{0,62}$/.test(namespace))

/** @returns undefined if the record has no valid list */
function objectsIn(record: ConfigMap | undefined): readonly ReleaseObject[] | undefined {
  try {
    const lines = record?.data?.['objects']?.trim().split('\n') ?? []
    const objects = lines.map((line): ReleaseObject => JSON.parse(line))
    // kubectl must not take a reference for a flag.
    const isValid = objects.every(
      (each) => /^[A-Z][\w.-]+\/[\w.:-]+$/.test(referenceTo(each)) && hasValidNamespace(each),
    )
    if (!isValid || objects.length === 0 || objects.length > MAX_OBJECTS) return undefined
    const unchecked = record?.metadata.annotations?.[UNCHECKED_ANNOTATION]?.split(/[\s,]+/) ?? []
    return objects.filter((each) => !unchecked.includes(keyOf(each)))
  } catch {
    return undefined
  }
}

/** @returns undefined if the object is in effect */
function describeAbsence(found: ReleaseObject | undefined): string | undefined {
  if (found === undefined) return 'is missing'
  if (found.metadata.deletionTimestamp !== undefined) return 'is being deleted'
  return found.kind === INJECTOR_KIND && !found.webhooks?.length ? 'has no webhooks' : undefined
}

function compareObject(wanted: ReleaseObject, found: ReleaseObject | undefined): readonly Finding[] {
  const absence = describeAbsence(found)
  const isGone = absence !== undefined
  const paths = isGone ? [] : findDifferences(wanted, found)
  if (!isGone && paths.length === 0) return []
  const isInjector = wanted.kind === INJECTOR_KIND
  const { name, namespace } = wanted.metadata
  const subject = {
    level: 'problem',
    code: isInjector ? INJECTOR_DIFFERS : OBJECT_DIFFERS,
    what: `${wanted.kind} ${name}${namespace ? ` in namespace ${namespace}` : ''}`,
  } as const
  if (isGone) {
    const effect = isInjector ? ': new pods get no sidecar, so intentions do not apply to them' : ''
    const text = `belongs to the release, but ${absence}${effect}`
    return [{ ...subject, text, hint: RESTORE_HINT }]
  }
  const more = paths.length > MAX_PATHS ? ` and ${paths.length - MAX_PATHS} more` : ''
  const text = `differs from the release in ${paths.slice(0, MAX_PATHS).join(', ')}${more}`
  return [{ ...subject, text, hint: `remove any added fields, and ${RESTORE_HINT}` }]
}

async function compareObjects(objects: readonly ReleaseObject[], tools: ClusterTools): Promise<readonly Finding[]> {
  const [first] = objects
  if (first === undefined) return []
  const compareGroups = async (groups: ReadonlyMap<unknown, readonly ReleaseObject[]>) =>
    (await Promise.all([...groups.values()].map((each) => compareObjects(each, tools)))).flat()
  const namespaces = Map.groupBy(objects, ({ metadata }) => metadata.namespace)
  if (namespaces.size > 1) return compareGroups(namespaces)
  const { namespace } = first.metadata
  const args = [...objects.map(referenceTo), ...(namespace ? ['--namespace', namespace] : [])]
  try {
    const result = await tools.get<ReleaseObject & { readonly items?: readonly ReleaseObject[] }>(args)
    const found = new Map((result ? (result.items ?? [result]) : []).map((each) => [keyOf(each), each]))
    return objects.flatMap((each) => compareObject(each, found.get(keyOf(each))))
  } catch (error) {
    tools.signal.throwIfAborted()
    // One unreadable kind fails the whole command, and must not hide the others.
    const kinds = Map.groupBy(objects, ({ kind }) => kind)
    if (kinds.size > 1) return compareGroups(kinds)
    // Earlier lines may be warnings about other API groups.
    const message = errorMessageOf(error).split('\n').at(-1) ?? ''
    if (KIND_NOT_SERVED.test(message)) return objects.flatMap((each) => compareObject(each, undefined))
    const what = `${first.kind} objects`
    if (/\bforbidden\b/i.test(message)) return [{ level: 'warning', what, text: NOT_READABLE }]
    const finding = unknown(message, 'check the Kubernetes API server, and run the command again')
    return [{ ...finding, level: 'problem', what }]
  }
}

/** Without a list, the settings still imply the record, and the injector's webhook. */
async function checkWithoutList(
  settings: ControllerSettings,
  record: ConfigMap | undefined,
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const name = releaseRecordName(settings)
  const implied: ReleaseObject[] = []
  if (settings.injection.enabled) {
    const metadata = { name: `${settings.name}-connect-injector` }
    implied.push({ apiVersion: 'admissionregistration.k8s.io/v1', kind: INJECTOR_KIND, metadata })
  }
  return [
    ...(await compareObjects(implied, tools)),
    ...(record ? [] : compareObject({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name } }, undefined)),
    unknown(`no list of them is in the ConfigMap ${name}`, RESTORE_HINT),
  ]
}

/** Reports the release's missing and changed objects, and the kinds that could not be read. */
export async function checkReleaseObjects(
  settings: ControllerSettings,
  record: ConfigMap | undefined,
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const objects = objectsIn(record)
  if (objects === undefined) return checkWithoutList(settings, record, tools)
  const findings = await compareObjects(objects, tools)
  const read = objects.filter(({ kind }) => !findings.some(({ what }) => what === `${kind} objects`))
  if (findings.some(({ text }) => text !== NOT_READABLE) || (read.length === 0 && findings.length > 0)) return findings
  const text =
    findings.length === 0
      ? `all ${objects.length} exist, and the webhooks, permissions and CRDs are unchanged`
      : `the ${read.length} that you may read exist, and the webhooks, permissions and CRDs among them are unchanged`
  return [{ level: 'ok', what: WHAT, text }, ...findings]
}

/**
 * Checks a release that has lost the controller's settings, by which the commands find a release.
 * @throws TOOL_FAILED, TOOL_MISSING
 */
export async function checkReleaseWithoutSettings(
  release: string | undefined,
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const records = await listObjects<ConfigMap>(tools, 'configmaps', '--selector', 'app=consul,component=guard')
  const record = records.find(({ metadata }) => release === undefined || metadata.labels?.['release'] === release)
  return compareObjects(objectsIn(record) ?? [], tools)
}
