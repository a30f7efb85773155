/**
 * What would keep a datacenter from working, found before anything is installed or changed.
 *
 * What follows from the values alone is the chart's to say (`templates/_validate.tpl`), so it is rendered once; what follows
 * from the cluster is asked here.
 */
import { isIP } from 'node:net'
import { connect } from 'node:tls'
import { isDeepStrictEqual } from 'node:util'
import { parseAllDocuments } from 'yaml'
import { type Clock, codeOf, HanseError, messageOf } from '#base'
import type { KubeObject } from '../api/kube-api.ts'
import type { Secret } from '../api/resources.ts'
import { expectedOf, primaryAnswer, readReceivedSecret, secretProblems } from '../controller/received-secret.ts'
import { type ControllerSettings, isSecondary, settingsIn } from '../controller/settings.ts'
import type { ClusterTools } from './cluster-tools.ts'
import type { Finding } from './finding.ts'
import { isInstalled, isOfRelease, type Release, releaseOf } from './releases.ts'
import { upgradeEffects, upgradeLosses } from './upgrade-effects.ts'

/** What is to be installed, and where. */
export interface PreflightOptions {
  readonly release: string
  /** Path of the chart. */
  readonly chart: string
  /** Paths of the values files, in their order. */
  readonly valuesFiles: readonly string[]
  /** Values that the files override. */
  readonly values?: object
  /** Single values, as helm's --set takes them. */
  readonly set?: readonly string[]
}

/** What an installation would make. */
export interface Rendered {
  /** What the controller would be told, which says what datacenter it becomes. */
  readonly settings: ControllerSettings
  readonly objects: readonly KubeObject[]
}

const MIN_MINOR = 25
const CONNECT_MS = 5_000

const ok = (what: string, text: string): Finding => ({ level: 'ok', what, text })
const problem = (what: string, text: string, hint?: string): Finding => ({
  level: 'problem',
  what,
  text,
  ...(hint === undefined ? {} : { hint }),
})
const warning = (what: string, text: string, hint: string): Finding => ({ level: 'warning', what, text, hint })

/**
 * Everything that can be said before an installation.
 *
 * @param offline - only what needs no cluster
 */
export async function preflight(
  options: PreflightOptions,
  { tools, clock }: { readonly tools: ClusterTools; readonly clock: Clock },
  offline: boolean,
): Promise<readonly Finding[]> {
  const rendered = await renderedChart(options, tools)
  if ('level' in rendered) return [rendered]
  const findings: Finding[] = [ok('values', 'the chart takes them')]
  if (offline) return findings
  const { settings } = rendered
  findings.push(...(await clusterFindings(options, rendered, tools)))
  if (isSecondary(settings)) findings.push(...(await secondaryOf(settings, tools, clock).catch(failed(tools))))
  return findings
}

/** What a cluster says to an installation, or to an upgrade. */
export async function clusterFindings(
  options: PreflightOptions,
  rendered: Rendered,
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const own = { release: options.release, namespace: tools.namespace }
  const checks = [
    versionOf(tools),
    storageOf(rendered.objects, tools),
    permissionsOf(rendered.objects, tools),
    ownersOf(rendered.objects, own, tools),
    upgradeOf(rendered, options, tools),
  ]
  return (await Promise.all(checks.map((check) => check.catch(failed(tools))))).flat()
}

const failed =
  (tools: ClusterTools) =>
  (error: unknown): readonly Finding[] => [
    problem(`cluster of ${tools.name}`, messageOf(error), error instanceof HanseError ? error.hint : undefined),
  ]

/** The chart's message about values that it refuses, without the text that helm puts around it. */
const SAID_BY_CHART = /execution error at .*\n\n([\s\S]*?)(?:\n\n|$)/

/** The chart as helm would install it; no cluster is asked. */
export async function renderedChart(options: PreflightOptions, tools: ClusterTools): Promise<Finding | Rendered> {
  const { release, chart } = options
  const { args, input } = valuesOf(options)
  try {
    const text = await tools.helm(['template', release, chart, `--kube-version=1.${MIN_MINOR}`, ...args], { input })
    return (
      renderedIn(text) ?? problem('values', `chart "${chart}" is not one of Hanse`, 'name the right one with -chart')
    )
  } catch (error) {
    const said = messageOf(error)
    return problem('values', SAID_BY_CHART.exec(said)?.[1] ?? said)
  }
}

/** The values as helm is given them: by its arguments, and its standard input. */
export function valuesOf({ valuesFiles, values, set = [] }: Pick<PreflightOptions, 'valuesFiles' | 'values' | 'set'>): {
  readonly args: readonly string[]
  readonly input: string
} {
  const files = [...(values === undefined ? [] : ['-']), ...valuesFiles].flatMap((file) => ['--values', file])
  // In JSON all text is quoted: helm would read a bare `no` or `on` as a switch.
  const input = values ? JSON.stringify(values) : ''
  return { args: [...files, ...set.flatMap((value) => ['--set', value])], input }
}

/** Reads manifests; undefined where they are not those of a release of this chart. */
function renderedIn(text: string): Rendered | undefined {
  const documents: readonly (KubeObject | null)[] = parseAllDocuments(text).map((document) => document.toJS())
  const objects = documents.filter((object) => object !== null)
  const [settings] = objects.flatMap((object) => settingsIn(object) ?? [])
  return settings && { settings, objects }
}

async function versionOf(tools: ClusterTools): Promise<readonly Finding[]> {
  const { major, minor }: { major: string; minor: string } = JSON.parse(
    await tools.kubectl(['get', '--raw', '/version']),
  )
  const version = `${major}.${minor}`
  if (Number(major) === 1 && Number.parseInt(minor, 10) < MIN_MINOR) {
    return [problem('Kubernetes', `version ${version} is too old`, `use 1.${MIN_MINOR} or newer`)]
  }
  return [ok('Kubernetes', `version ${version}`)]
}

/** An object that asks for a volume for each of its pods. */
interface StatefulSet extends KubeObject {
  readonly spec: {
    readonly replicas: number
    readonly template: object
    readonly volumeClaimTemplates: readonly { readonly spec: { readonly storageClassName?: string } }[]
  }
}

const isStatefulSet = (object: KubeObject): object is StatefulSet => object.kind === 'StatefulSet'

async function storageOf(objects: readonly KubeObject[], tools: ClusterTools): Promise<readonly Finding[]> {
  interface StorageClasses {
    readonly items: readonly {
      readonly metadata: { readonly name: string; readonly annotations?: Readonly<Record<string, string>> }
    }[]
  }
  const classes = (await tools.get<StorageClasses>(['storageclass']))?.items ?? []
  const names = classes.map(({ metadata }) => metadata.name)
  const chosen = objects.find(isStatefulSet)?.spec.volumeClaimTemplates[0]?.spec.storageClassName
  if (chosen !== undefined) {
    if (names.includes(chosen)) return [ok('storage', `class "${chosen}"`)]
    return [
      problem('storage', `there is no class "${chosen}"`, `server.storageClass can be ${names.join(', ') || 'none'}`),
    ]
  }
  const standard = classes.find(
    ({ metadata }) => metadata.annotations?.['storageclass.kubernetes.io/is-default-class'] === 'true',
  )
  if (standard !== undefined) return [ok('storage', `class "${standard.metadata.name}"`)]
  return [
    problem('storage', 'the cluster has no default storage class', 'set server.storageClass, or make one the default'),
  ]
}

/** Kinds whose objects belong to the whole cluster and to no namespace. */
const ALL_NAMESPACES = /^(?:ClusterRole|ClusterRoleBinding|CustomResourceDefinition|ValidatingWebhookConfiguration)$/

async function permissionsOf(objects: readonly KubeObject[], tools: ClusterTools): Promise<readonly Finding[]> {
  const kinds = new Set(objects.map(({ kind = '' }) => kind))
  const refused: string[] = []
  for (const kind of kinds) {
    const where = ALL_NAMESPACES.test(kind) ? ['--all-namespaces'] : []
    const answer = await tools
      .kubectl(['auth', 'can-i', 'create', kind.toLowerCase(), ...where])
      .catch((error) => messageOf(error))
    if (!answer.trim().startsWith('yes')) refused.push(kind)
  }
  if (refused.length === 0) return [ok('permissions', `all ${kinds.size} kinds of object may be made`)]
  return [
    problem('permissions', `you may not make ${refused.join(', ')}`, 'install as an administrator of the cluster'),
  ]
}

/** Objects that another release has already: helm would refuse to take them. */
async function ownersOf(
  objects: readonly KubeObject[],
  own: Release,
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const input = JSON.stringify({ apiVersion: 'v1', kind: 'List', items: objects })
  const text = await tools.kubectl(['get', '--filename', '-', '--ignore-not-found', '--output', 'json'], { input })
  const found: KubeObject & { readonly items?: readonly KubeObject[] } = JSON.parse(text.trim() || '{"items":[]}')
  const byOwner = new Map<string, Finding>()
  for (const object of found.items ?? [found]) {
    const owner = releaseOf(object)
    if (owner === undefined || isOfRelease(owner, own)) continue
    const isDefinition = object.kind === 'CustomResourceDefinition'
    const what = isDefinition ? 'custom resources' : `${object.kind} "${object.metadata.name}"`
    const of = `release "${owner.release}" in namespace "${owner.namespace}"`
    const hint = isDefinition
      ? `one release of a cluster has them: set controller.enabled to false here, or take the other one away: hanse k8s uninstall -release ${owner.release} -namespace ${owner.namespace} -delete-data`
      : 'give this release a global.name of its own'
    byOwner.set(`${of} ${hint}`, problem('objects', `${what}: of ${of}`, hint))
  }
  return byOwner.size > 0 ? [...byOwner.values()] : [ok('objects', 'none is of another release')]
}

/** What users notice of an upgrade, where helm has installed the release already; or why it cannot be made. */
async function upgradeOf(next: Rendered, options: PreflightOptions, tools: ClusterTools): Promise<readonly Finding[]> {
  const { release, chart } = options
  if (!(await isInstalled(release, tools))) return []
  const { args, input } = valuesOf(options)
  let notes = ''
  try {
    // The chart looks at the cluster, which it cannot do when it is only rendered.
    notes = await tools.helm(['upgrade', release, chart, '--dry-run=server', ...args], { input })
  } catch (error) {
    const refused = SAID_BY_CHART.exec(messageOf(error))?.[1]
    if (refused !== undefined) return [problem('upgrade', refused)]
  }
  // Helm changes what differs between what it made last and what it makes now.
  const before = renderedIn(await tools.helm(['get', 'manifest', release]))
  const [there, changed] = [before?.objects.find(isStatefulSet), next.objects.find(isStatefulSet)]
  if (before === undefined || there === undefined || changed === undefined) return []
  const restarts = !isDeepStrictEqual(there.spec.template, changed.spec.template)
  const text = upgradeEffects(
    { settings: before.settings, servers: there.spec.replicas },
    { settings: next.settings, servers: changed.spec.replicas },
    restarts,
  )
  const hint = 'an upgrade keeps only the values that it is given: "helm get values" shows those of the release'
  const losses = upgradeLosses(before.settings, next.settings).map((loss) => warning('upgrade', loss, hint))
  return [ok('upgrade', text), ...losses, ...withoutEffect(notes)]
}

/** The values that the notes of a release name as without effect. Helm shows notes only where it asks a cluster. */
function withoutEffect(notes: string): readonly Finding[] {
  const [, list = ''] = /^These values have no effect:\n((?: {2}- .*\n?)*)/m.exec(notes) ?? []
  return [...list.matchAll(/^ {2}- (.*)$/gm)].map(([, text = '']) =>
    warning('value without effect', text, 'correct it, or leave it out'),
  )
}

async function secondaryOf(
  settings: ControllerSettings,
  tools: ClusterTools,
  clock: Clock,
): Promise<readonly Finding[]> {
  const { federation, tls } = settings
  const what = 'federation secret'
  const name = tls.caCert.secretName
  const found = await tools.get<Secret>(['secret', name])
  if (found === undefined) {
    const hint = `export it in the primary and apply it here: kubectl apply --filename ${name}-secret.yaml`
    return [problem(what, `there is no Secret "${name}" in namespace "${tools.namespace}"`, hint)]
  }
  const findings: Finding[] = []
  const expected = expectedOf(settings)
  const secret = readReceivedSecret(found)
  const wrong = secretProblems(secret, expected, clock.wallMs())
  for (const { text, hint } of wrong) findings.push(problem(what, text, hint))
  if (wrong.length === 0) {
    findings.push(ok(what, `of primary "${secret.serverConfig.primaryDatacenter}", complete`))
    const answer = await primaryAnswer(secret, expected, { clock, signal: tools.signal })
    const gateways = secret.serverConfig.primaryGateways.join(', ')
    if (answer.is === 'wrong') findings.push(problem(what, answer.text, answer.hint))
    else if (answer.is === 'right') findings.push(ok('primary', `answers through its mesh gateways: ${gateways}`))
    else {
      const hint =
        'the pods of this cluster must reach it; if the gateways have moved, apply the federation secret of the primary again'
      findings.push(warning('primary', `no answer from here at ${gateways}`, hint))
    }
  }
  if (federation.k8sAuthMethodHost !== '') findings.push(await apiUrlOf(federation.k8sAuthMethodHost, tools))
  return findings
}

/** Whether a URL leads to the API of this very cluster: its certificate is of the cluster's own authority. */
async function apiUrlOf(host: string, tools: ClusterTools): Promise<Finding> {
  const what = 'global.federation.k8sAuthMethodHost'
  interface RootCa {
    readonly data: Readonly<Record<string, string>>
  }
  const ca = (await tools.get<RootCa>(['configmap', 'kube-root-ca.crt', '--namespace', 'kube-system']))?.data['ca.crt']
  if (ca === undefined) return problem(what, 'the authority of this cluster cannot be read')
  const url = new URL(host)
  const { promise, resolve, reject } = Promise.withResolvers<void>()
  const socket = connect(
    {
      host: url.hostname,
      port: Number(url.port || 443),
      ca,
      timeout: CONNECT_MS,
      // TLS takes no IP address as server name.
      ...(isIP(url.hostname) === 0 ? { servername: url.hostname } : {}),
    },
    () => resolve(),
  )
  socket.on('error', reject)
  socket.on('timeout', () => reject(new Error(`no answer in ${CONNECT_MS / 1_000} s`)))
  try {
    await promise
    return ok(what, `${host} is the API of this cluster, seen from here; pods of the primary must reach it as well`)
  } catch (error) {
    const hint = 'kubectl config view shows the URL; it must be one that the primary reaches'
    const isAnother = /CERT|SIGNATURE|ALTNAME/.test(codeOf(error) ?? '')
    const reason = isAnother ? 'its certificate is of another authority, or for another name' : messageOf(error)
    return problem(what, `${host} does not answer as the API of this cluster: ${reason}`, hint)
  } finally {
    socket.destroy()
  }
}
