/**
 * Preflight checks: finds problems that would break a datacenter before anything is installed or upgraded.
 *
 * The chart validates the values itself (`templates/_validate.tpl`), so it is rendered once. The checks here are those
 * that depend on the cluster.
 */
import { isDeepStrictEqual } from 'node:util'
import { parseAllDocuments } from 'yaml'
import { type Clock, errorMessageOf, HanseError, lazy } from '#base'
import {
  type ControllerSettings,
  expectedFederationSettings,
  findReceivedSecretProblems,
  type HelmReleaseRef,
  type HelmValues,
  hasCaKey,
  hasExternalServers,
  hasFederationManagedServerCA,
  isInstalledAsSecondary,
  isOutboundOnly,
  joinsByInvitation,
  type KubeObject,
  lowMemoryLimitsIn,
  parseConfigMapSettings,
  parseFederationKubeSecret,
  probePrimaryTls,
  recordsIdentity,
  releaseRecordName,
  type Secret,
} from '#kubernetes'
import { checkAdmission } from '../admission/admission-preflight.ts'
import { withClusterConnection } from '../cluster/cluster-connection.ts'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { injectedPodsSummary, RECREATE_PODS_HINT } from '../cluster/dependents.ts'
import { checkExternalServers } from '../cluster/external-servers.ts'
import { type Finding, ignoredValueFinding, lowMemoryFinding } from '../cluster/finding.ts'
import { listInjectedPods, noneIfForbidden } from '../cluster/mesh-pods.ts'
import {
  isReleaseInstalled,
  isSameRelease,
  listReleaseSettings,
  owningHelmRelease,
  readHelmValues,
  readReleaseSettings,
} from '../cluster/releases.ts'
import { listFederationMembers } from '../federate/federate-invitation.ts'
import { checkFieldConflicts, FORCE_CONFLICTS } from '../helm/field-conflicts.ts'
import { newReleaseSwitches, shorthandAssignment } from '../helm/switches.ts'
import { keptSwitches, readUserValues } from '../helm/user-values.ts'
import { merged } from '../helm/values.ts'
import { checkPlatform } from '../platforms/helm-advice.ts'
import {
  CHANGES_CHECK,
  checkInstalledVersion,
  type ReleaseUpgrade,
  type UpgradeCheck,
} from '../upgrade/installed-version.ts'
import { checkApiUrl } from './api-url-check.ts'
import { checkGatewayApi } from './gateway-api-check.ts'
import { checkGatewayEffects } from './gateway-effects.ts'
import { checkInvitation } from './invitation-check.ts'
import { findRenamedWorkloads } from './renamed-workloads.ts'
import { checkRepetitions } from './repetition-check.ts'
import { checkServerCert, type PendingCaReader } from './server-cert-check.ts'
import { checkSwitches } from './switch-check.ts'
import { describeUpgradeEffects, securityFeaturesLostByUpgrade } from './upgrade-effects.ts'

/** The release, chart and values to check. */
export interface PreflightOptions {
  readonly release: string
  /** Path of the chart. */
  readonly chart: string
  /** Paths of the values files, in order. */
  readonly valuesFiles: readonly string[]
  /** Base values, which the values files override. */
  readonly values?: object
  /** Individual values in Helm's --set syntax. */
  readonly set?: readonly string[]
  /** Whether the release is installed. The chart refuses some values only for a new one. */
  readonly isUpgrade?: boolean
  readonly upgradeCheck?: UpgradeCheck | undefined
}

/** The result of rendering the chart. */
export interface RenderedChart {
  /** The controller settings from the rendered manifests. These settings describe the datacenter. */
  readonly settings: ControllerSettings
  readonly objects: readonly KubeObject[]
}

const MIN_KUBERNETES_MINOR = 25
const KUBE_VERSION_FLAG = `--kube-version=1.${MIN_KUBERNETES_MINOR}`
const IS_UPGRADE_FLAG = '--is-upgrade'

const ok = (what: string, text: string): Finding => ({ level: 'ok', what, text })
const problem = (what: string, text: string, hint?: string): Finding => ({
  level: 'problem',
  what,
  text,
  ...(hint === undefined ? {} : { hint }),
})
const warning = (what: string, text: string, hint: string): Finding => ({ level: 'warning', what, text, hint })

/**
 * Runs all preflight checks.
 *
 * @param offline - skip the checks that need a cluster
 * @throws DEFAULTS_UNKNOWN, TOOL_FAILED, TOOL_MISSING
 */
export async function runPreflightChecks(
  { defaults, ...given }: PreflightOptions & { readonly defaults?: string | undefined },
  { tools, clock }: { readonly tools: ClusterTools; readonly clock: Clock },
  offline: boolean,
): Promise<readonly Finding[]> {
  const set = [...(given.set ?? []), ...shorthandAssignment(defaults)]
  // The check of the upgrade reports a failure of this query.
  const isInstalled = !offline && (await isReleaseInstalled(given.release, tools).catch(() => false))
  const implied = await impliedValues(given, tools, { isInstalled, offline })
  const options = { ...(implied && { values: implied }), ...given, set, isUpgrade: isInstalled }
  const rendered = await (isInstalled ? renderUpgrade : renderChart)(options, tools)
  if ('level' in rendered) return [rendered]
  const record = rendered.objects.find(
    ({ kind, metadata }) => kind === 'ConfigMap' && metadata.name === releaseRecordName(rendered.settings),
  )
  const findings: Finding[] = [
    ok('values', 'accepted by the chart'),
    ...lowMemoryLimitsIn(record).map(lowMemoryFinding),
  ]
  if (offline) return [...findings, ...(await checkRepetitions(options, rendered))]
  const { settings } = rendered
  findings.push(...(await runClusterPreflightChecks(options, rendered, tools, clock)))
  findings.push(...(await checkPlatform({ settings, values: await userValuesOf(options), isInstalled }, tools)))
  // Only for the user's own "helm upgrade": install() forces conflicts.
  const upgrade = findings.find(({ level, what }) => level === 'ok' && what === 'upgrade')
  if (upgrade) {
    const conflicts = await checkFieldConflicts(options, await toHelmArgsAndStdin(options), tools).catch(failed(tools))
    const forced: Finding = { ...upgrade, level: 'warning', text: `with ${FORCE_CONFLICTS}: ${upgrade.text}` }
    if (conflicts.length > 0) findings.splice(findings.indexOf(upgrade), 1, ...conflicts, forced)
  }
  if (hasExternalServers(settings)) {
    findings.push(...(await checkExternalServers(settings, tools)))
    findings.push(...(await checkAuthMethodHost(settings, tools).catch(failed(tools))))
  } else if (joinsByInvitation(settings))
    findings.push(...(await checkInvitation(settings, tools, clock).catch(failed(tools))))
  else if (isInstalledAsSecondary(settings) && hasCaKey(settings))
    findings.push(...(await checkSecondary(settings, tools, clock).catch(failed(tools))))
  return findings
}

/** Without values files, an installed release is checked with its own values, and a new one with the switches on. */
async function impliedValues(
  { release, valuesFiles, set = [] }: PreflightOptions,
  tools: ClusterTools,
  { isInstalled, offline }: { readonly isInstalled: boolean; readonly offline: boolean },
): Promise<HelmValues | undefined> {
  if (valuesFiles.length > 0) return undefined
  if (isInstalled) return readHelmValues(release, tools)
  // The values of a release that Helm does not manage are unknown. The check of the upgrade reports a failed query.
  const running = offline ? undefined : await readRunningSettings(release, tools).catch(() => undefined)
  return running || set.length > 0 ? undefined : newReleaseSwitches({})
}

const userValuesOf = async ({ values, valuesFiles, set }: PreflightOptions): Promise<HelmValues> =>
  merged({ ...values }, await readUserValues(valuesFiles, set))

/** Runs the checks that query the cluster, for an installation or an upgrade. */
export async function runClusterPreflightChecks(
  options: PreflightOptions,
  rendered: RenderedChart,
  tools: ClusterTools,
  clock: Clock,
  readPendingCa?: PendingCaReader,
): Promise<readonly Finding[]> {
  const own = { release: options.release, namespace: tools.namespace }
  const checks = [
    checkRepetitions(options, rendered),
    checkVersion(tools),
    ...(hasExternalServers(rendered.settings) ? [] : [checkStorage(rendered.objects, tools)]),
    checkPermissions(rendered.objects, tools),
    checkAdmission(rendered, tools),
    checkOwners(rendered.objects, own, tools),
    checkUpgrade(rendered, options, tools),
    checkGatewayApi(rendered.settings, tools),
    checkServerCert(rendered.settings, tools, clock.wallMs(), readPendingCa),
  ]
  return (await Promise.all(checks.map((check) => check.catch(failed(tools))))).flat()
}

const failed =
  (tools: ClusterTools) =>
  (error: unknown): readonly Finding[] => [
    problem(`cluster of ${tools.name}`, errorMessageOf(error), error instanceof HanseError ? error.hint : undefined),
  ]

/** Extracts the chart's validation message from Helm's error output. */
const CHART_ERROR_PATTERN = /execution error at .*\n\n([\s\S]*?)(?:\n\n|$)/

/** Renders the chart with `helm template`, without contacting a cluster. */
export async function renderChart(
  options: PreflightOptions,
  tools: ClusterTools,
  apiVersions: readonly string[] = [],
): Promise<Finding | RenderedChart> {
  const { release, chart, isUpgrade } = options
  const { args, input } = await toHelmArgsAndStdin(options)
  const flags = [
    KUBE_VERSION_FLAG,
    ...(isUpgrade ? [IS_UPGRADE_FLAG] : []),
    ...apiVersions.map((each) => `--api-versions=${each}`),
  ]
  try {
    const text = await tools.helm(['template', release, chart, ...flags, ...args], { input })
    return (
      renderedIn(text) ??
      problem('values', `chart "${chart}" is not a Hanse chart`, 'specify the Hanse chart with -chart')
    )
  } catch (error) {
    const message = errorMessageOf(error)
    return problem('values', CHART_ERROR_PATTERN.exec(message)?.[1] ?? message)
  }
}

/**
 * Like `renderChart()`, but with the image that the chart chooses for the installed release. The image decides whether
 * the servers restart, and whether a policy admits the pods.
 */
export async function renderUpgrade(given: PreflightOptions, tools: ClusterTools): Promise<Finding | RenderedChart> {
  const options = { ...given, isUpgrade: true }
  const rendered = await renderChart(options, tools)
  if ('level' in rendered) return rendered
  const { image } = rendered.settings.injection
  const installed = await readReleaseSettings(options.release, tools).catch(() => undefined)
  if (installed?.injection.image === image) return rendered
  const { args, input } = await toHelmArgsAndStdin(options)
  // Unlike a dry run of "helm upgrade", this also works while the release is pending. checkUpgrade() reports a failure.
  const lookUp = [
    'template',
    options.release,
    options.chart,
    '--dry-run=server',
    KUBE_VERSION_FLAG,
    IS_UPGRADE_FLAG,
    ...args,
  ]
  const chosen = renderedIn(await tools.helm(lookUp, { input }).catch(() => ''))?.settings.injection.image ?? image
  if (chosen === image) return rendered
  return renderChart({ ...options, set: [...(options.set ?? []), `global.image=${chosen}`] }, tools)
}

/** Converts values to Helm arguments and stdin. */
export async function toHelmArgsAndStdin({
  valuesFiles,
  values,
  set = [],
}: Pick<PreflightOptions, 'valuesFiles' | 'values' | 'set'>): Promise<{
  readonly args: readonly string[]
  readonly input: string
}> {
  const files = [...(values === undefined ? [] : ['-']), ...valuesFiles].flatMap((file) => ['--values', file])
  // Pass the values as JSON, which quotes every string. In YAML, Helm would read a bare `no` or `on` as a boolean.
  const input = values ? JSON.stringify(values) : ''
  const assignments = [...(await keptSwitches(values, valuesFiles)), ...set]
  return { args: [...files, ...assignments.flatMap((value) => ['--set', value])], input }
}

/** Parses rendered manifests; undefined if they were not rendered from the Hanse chart. */
function renderedIn(text: string): RenderedChart | undefined {
  const documents: readonly (KubeObject | null)[] = parseAllDocuments(text).map((document) => document.toJS())
  const objects = documents.filter((object) => object !== null)
  const [settings] = objects.flatMap((object) => parseConfigMapSettings(object) ?? [])
  return settings && { settings, objects }
}

async function checkVersion(tools: ClusterTools): Promise<readonly Finding[]> {
  const { major, minor }: { major: string; minor: string } = JSON.parse(
    await tools.kubectl(['get', '--raw', '/version']),
  )
  const version = `${major}.${minor}`
  if (Number(major) === 1 && Number.parseInt(minor, 10) < MIN_KUBERNETES_MINOR) {
    return [problem('Kubernetes', `version ${version} is too old`, `use 1.${MIN_KUBERNETES_MINOR} or newer`)]
  }
  return [ok('Kubernetes', `version ${version}`)]
}

/** The StatefulSet fields that the checks read. */
interface StatefulSet extends KubeObject {
  readonly spec: {
    readonly replicas: number
    readonly template: object
    readonly volumeClaimTemplates: readonly { readonly spec: { readonly storageClassName?: string } }[]
  }
}

const isStatefulSet = (object: KubeObject): object is StatefulSet => object.kind === 'StatefulSet'

async function checkStorage(objects: readonly KubeObject[], tools: ClusterTools): Promise<readonly Finding[]> {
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
      problem(
        'storage',
        `storage class "${chosen}" does not exist`,
        `available values for server.storageClass: ${names.join(', ') || 'none'}`,
      ),
    ]
  }
  const standard = classes.find(
    ({ metadata }) => metadata.annotations?.['storageclass.kubernetes.io/is-default-class'] === 'true',
  )
  if (standard !== undefined) return [ok('storage', `class "${standard.metadata.name}"`)]
  return [
    problem(
      'storage',
      'the cluster has no default storage class',
      'set server.storageClass, or mark a storage class as the default',
    ),
  ]
}

/** Cluster-scoped kinds. */
const CLUSTER_SCOPED_KINDS =
  /^(?:ClusterRole|ClusterRoleBinding|CustomResourceDefinition|GatewayClass|PriorityClass|(?:Mutating|Validating)WebhookConfiguration)$/

async function checkPermissions(objects: readonly KubeObject[], tools: ClusterTools): Promise<readonly Finding[]> {
  const kinds = new Set(objects.map(({ kind = '' }) => kind))
  const refused: string[] = []
  for (const kind of kinds) {
    const where = CLUSTER_SCOPED_KINDS.test(kind) ? ['--all-namespaces'] : []
    const answer = await tools
      .kubectl(['auth', 'can-i', 'create', kind.toLowerCase(), ...where])
      .catch((error) => errorMessageOf(error))
    if (!answer.trim().startsWith('yes')) refused.push(kind)
  }
  if (refused.length === 0) return [ok('permissions', `allowed to create all ${kinds.size} object kinds`)]
  return [problem('permissions', `not allowed to create ${refused.join(', ')}`, 'install as a cluster administrator')]
}

/** Returns the cluster's versions of those objects that exist. @throws TOOL_FAILED, TOOL_MISSING */
export async function findExistingObjects<T extends KubeObject>(
  objects: readonly KubeObject[],
  tools: ClusterTools,
): Promise<readonly T[]> {
  const existing: T[] = []
  // kubectl rejects an object outside the selected namespace, such as a redirector in kube-system.
  for (const [namespace, items] of Map.groupBy(objects, ({ metadata }) => metadata.namespace || tools.namespace)) {
    const input = JSON.stringify({ apiVersion: 'v1', kind: 'List', items })
    const args = ['get', '--filename', '-', '--ignore-not-found', '--output', 'json', '--namespace', namespace]
    const text = await tools.kubectl(args, { input })
    const found: T & { readonly items?: readonly T[] } = JSON.parse(text.trim() || '{"items":[]}')
    existing.push(...(found.items ?? [found]))
  }
  return existing
}

/**
 * Finds objects of the chart that already exist and belong to another Helm release. Helm refuses to adopt such objects.
 */
async function checkOwners(
  objects: readonly KubeObject[],
  own: HelmReleaseRef,
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const byOwner = new Map<string, Finding>()
  for (const object of await findExistingObjects(objects, tools)) {
    const owner = owningHelmRelease(object)
    if (owner === undefined || isSameRelease(owner, own)) continue
    const isDefinition = object.kind === 'CustomResourceDefinition'
    const what = isDefinition ? 'custom resources' : `${object.kind} "${object.metadata.name}"`
    const of = `release "${owner.release}" in namespace "${owner.namespace}"`
    const hint = isDefinition
      ? `only one release per cluster can own the CRDs: set controller.enabled to false here, and connectInject.enabled too if the other release injects the same namespaces; or uninstall the other release by running: hanse k8s uninstall -release ${owner.release} -namespace ${owner.namespace} -delete-data`
      : 'set a unique global.name for this release'
    byOwner.set(`${of} ${hint}`, problem('objects', `${what}: owned by ${of}`, hint))
  }
  return byOwner.size > 0 ? [...byOwner.values()] : [ok('objects', 'none is owned by another release')]
}

/** For an installed release, reports the user-visible effects of the upgrade, or why it would fail. */
async function checkUpgrade(
  next: RenderedChart,
  options: PreflightOptions,
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const { release } = options
  const isManagedByHelm = await isReleaseInstalled(release, tools)
  // Compare with the previous manifest, because Helm applies the difference between that manifest and the new one.
  const previous = isManagedByHelm ? renderedIn(await tools.helm(['get', 'manifest', release])) : undefined
  // What runs can differ from a failed revision, and a GitOps tool leaves no revision.
  const running = await readRunningSettings(release, tools)
  const before = running ?? previous?.settings
  const values = await userValuesOf(options)
  const listPods = lazy(async () => (before ? await listInjectedPods(before, tools) : []))
  const upgradeFrom = (settings: ControllerSettings): ReleaseUpgrade => ({
    before: settings,
    after: next.settings,
    values,
    tools,
    listPods,
  })
  const ofVersion = before ? await checkInstalledVersion(upgradeFrom(before), options.upgradeCheck) : []
  if (!isManagedByHelm || ofVersion.some(({ level }) => level === 'problem')) return ofVersion
  return [...ofVersion, ...(await checkHelmUpgrade(previous, next, options, tools, upgradeFrom, running))]
}

/** Returns undefined if the release does not run, or the user may not read its settings. */
async function readRunningSettings(release: string, tools: ClusterTools): Promise<ControllerSettings | undefined> {
  return (await listReleaseSettings(tools, 'here').catch(noneIfForbidden)).find((each) => each.release === release)
}

async function checkHelmUpgrade(
  before: RenderedChart | undefined,
  next: RenderedChart,
  options: PreflightOptions,
  tools: ClusterTools,
  upgradeFrom: (before: ControllerSettings) => ReleaseUpgrade,
  running: ControllerSettings | undefined,
): Promise<readonly Finding[]> {
  const { release, chart } = options
  const { args, input } = await toHelmArgsAndStdin(options)
  let notes = ''
  try {
    // Use a server-side dry run, because the chart's cluster lookups do not work in `helm template`.
    notes = await tools.helm(['upgrade', release, chart, '--dry-run=server', ...args], { input })
  } catch (error) {
    const refused = CHART_ERROR_PATTERN.exec(errorMessageOf(error))?.[1]
    if (refused !== undefined) return [problem('upgrade', refused)]
  }
  const [there, changed] = [before?.objects.find(isStatefulSet), next.objects.find(isStatefulSet)]
  if (before === undefined || (!hasExternalServers(next.settings) && !(there && changed))) return []
  const installed = { settings: before.settings, servers: there?.spec.replicas ?? 0 }
  const restarts = !isDeepStrictEqual(there?.spec.template, changed?.spec.template)
  const text = describeUpgradeEffects(
    installed,
    { settings: next.settings, servers: changed?.spec.replicas ?? 0 },
    restarts,
  )
  const hint = 'an upgrade drops every value that is not passed again; "helm get values" shows the current values'
  const losses = securityFeaturesLostByUpgrade(before.settings, next.settings).map((loss) =>
    warning('upgrade', loss, hint),
  )
  if (before.settings.tunnelRole !== '' && before.settings.tunnelRole !== next.settings.tunnelRole) {
    const value = isOutboundOnly(before.settings) ? 'global.federation.outboundOnly' : 'meshGateway.acceptTunnels'
    losses.push(warning('upgrade', `closes this datacenter's tunnels (${value})`, hint))
  }
  const upgrade = upgradeFrom(before.settings)
  if (before.settings.injection.enabled && !next.settings.injection.enabled) {
    const pods = await injectedPodsSummary(before.settings, tools, upgrade.listPods).catch(() => undefined)
    const loss = `disables sidecar injection (connectInject.enabled)${pods ? `, but ${pods.count}: ${pods.names.join(', ')}` : ''}`
    losses.push(
      warning('upgrade', loss, pods ? `keep the current Helm value, or after the upgrade ${RECREATE_PODS_HINT}` : hint),
    )
  }
  const [old, injection] = [before.settings.injection, next.settings.injection]
  const fixesIdentities = old.enabled && injection.enabled && recordsIdentity(injection) && !recordsIdentity(old)
  const renamed = fixesIdentities ? await findRenamedWorkloads(upgrade) : []
  const applied = renderedIn(notes.split(/^MANIFEST:$/m)[1]?.split(/^NOTES:$/m)[0] ?? '')
  return [
    ok('upgrade', text),
    ...(await checkGatewayEffects({ ...before, settings: running ?? before.settings }, applied, tools)),
    ...(await checkSwitches(upgrade, installed.servers)),
    ...renamed.map((each) => ({ ...each, what: CHANGES_CHECK })),
    ...losses,
    ...ignoredValues(notes),
  ]
}

/**
 * Extracts from the chart's notes (NOTES.txt) the list of Helm values that the chart ignores. Helm prints the notes
 * only when it contacts a cluster.
 */
function ignoredValues(notes: string): readonly Finding[] {
  const [, list = ''] = /^These values have no effect:\n((?: {2}- .*\n?)*)/m.exec(notes) ?? []
  return [...list.matchAll(/^ {2}- (.*)$/gm)].map(([, text = '']) => ignoredValueFinding(text))
}

async function checkSecondary(
  settings: ControllerSettings,
  tools: ClusterTools,
  clock: Clock,
): Promise<readonly Finding[]> {
  const { federation, tls } = settings
  const what = 'federation secret'
  const name = tls.caCert.secretName
  const found = await tools.get<Secret>(['secret', name])
  if (found === undefined) {
    const hint = `export the Secret in the primary and apply it here: kubectl apply --filename ${name}-secret.yaml`
    return [problem(what, `Secret "${name}" not found in namespace "${tools.namespace}"`, hint)]
  }
  const findings: Finding[] = []
  const expected = expectedFederationSettings(settings)
  const secret = parseFederationKubeSecret(found)
  const wrong = findReceivedSecretProblems(secret, expected, clock.wallMs())
  for (const { text, hint } of wrong) findings.push(problem(what, text, hint))
  if (wrong.length === 0) {
    findings.push(ok(what, `complete, from primary "${secret.serverConfig.primaryDatacenter}"`))
    const answer = await probePrimaryTls(secret, expected, { clock, signal: tools.signal })
    const gateways = secret.serverConfig.primaryGateways.join(', ')
    if (answer.is === 'untrusted') {
      const isCaLocal = hasFederationManagedServerCA(
        await withClusterConnection(
          tools,
          { release: settings, access: 'management-token' },
          listFederationMembers,
        ).catch(() => undefined),
      )
      const rotated = ok(
        what,
        'the CA in the secret has been rotated out of the federation, and is now used only inside this datacenter',
      )
      findings.push(isCaLocal ? rotated : problem(what, answer.text, answer.hint))
    } else if (answer.is === 'trusted') findings.push(ok('primary', `reachable through its mesh gateways: ${gateways}`))
    else {
      const hint =
        "this cluster's pods must be able to reach the primary; if the primary's gateway addresses have changed, copy the key serverConfigJSON from the primary's federation secret"
      findings.push(warning('primary', `not reachable from this machine at ${gateways}`, hint))
    }
  }
  if (federation.k8sAuthMethodHost !== '') findings.push(await checkApiUrl(federation.k8sAuthMethodHost, tools))
  return findings
}

/** Only the servers must reach the URL, which is often a private endpoint. A failure here is therefore a warning. */
async function checkAuthMethodHost(
  { acls, externalServers }: ControllerSettings,
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const host = externalServers.k8sAuthMethodHost
  if (!acls.manage || host === '') return []
  const finding = await checkApiUrl(host, tools, 'externalServers.k8sAuthMethodHost', 'the servers')
  return [finding.level === 'ok' ? finding : { ...finding, level: 'warning' }]
}
