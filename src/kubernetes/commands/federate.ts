/**
 * Implements `hanse k8s federate`, which automates the manual federation steps in docs/kubernetes/federation.md.
 *
 * Every step is idempotent, so an interrupted run can be repeated. The federation secret is copied between the clusters
 * in memory only.
 */
import { Backoff, type Clock, HanseError, messageOf, type Random, sleep } from '#base'
import { parseFederationSecret, renderFederationSecret } from '#federation'
import { secretNames } from '../api/object-names.ts'
import type { ControllerSettings } from '../controller/settings.ts'
import { kubernetesError } from '../errors.ts'
import { INJECTED_PODS_SELECTOR } from '../injection/annotations.ts'
import { configureClusterDns } from './cluster-dns.ts'
import type { ClusterTools } from './cluster-tools.ts'
import {
  hasNamespaces,
  hasOwnCaOrGossipKey,
  primaryValues,
  secondaryValues,
  withNamespaces,
} from './federation-values.ts'
import { clusterFindings, helmValuesInput, renderedChart } from './preflight.ts'
import { installedReleases, type Values, valuesOfRelease } from './releases.ts'

const STEP_TIMEOUT_SECONDS = 300
const POLL_BACKOFF = { minMs: 250, maxMs: 2_000 }

/** One of the two clusters to federate. */
export interface FederationSide {
  readonly tools: ClusterTools
  readonly datacenter: string
  /** Additional values files. They override both the release's values and the generated ones. */
  readonly valuesFiles: readonly string[]
  /** Individual values in Helm's --set syntax. */
  readonly set: readonly string[]
}

/** The two clusters and the chart to install in both. */
export interface FederateOptions {
  readonly primary: FederationSide
  readonly secondary: FederationSide
  readonly release: string
  readonly chart: string
  /** Enables `global.enableConsulNamespaces` in both clusters. Without it, each release keeps its setting. */
  readonly enableNamespaces?: boolean
}

export interface FederateDependencies {
  readonly clock: Clock
  readonly random: Random
  readonly signal: AbortSignal
  /** Prints each step and its purpose. */
  readonly print: (line: string) => void
}

/**
 * Installs the primary and the secondary datacenter, and copies the federation secret from the primary's cluster to the
 * secondary's. An existing Helm release is upgraded, and retains its values.
 *
 * @throws CLUSTERS_UNFIT, TOOL_FAILED, TOOL_MISSING, CHART_UNKNOWN, STEP_TIMEOUT; SECRET_*
 */
export async function federate(options: FederateOptions, dependencies: FederateDependencies): Promise<void> {
  const { primary, secondary } = options
  const { print } = dependencies
  const until = (what: string, check: () => Promise<void>) => waitFor(what, check, dependencies)

  print('Running preflight checks on both clusters')
  const apiUrl = await preflightBothClusters(options, print)
  print(`1. Installing "${primary.datacenter}" in ${primary.tools.name}: the primary datacenter, which holds the CA`)
  const ofPrimary = primaryValues(await valuesOfRelease(options.release, primary.tools), primary.datacenter)
  const primarySettings = await install(
    primary,
    options,
    withNamespaces(ofPrimary, options.enableNamespaces === true),
    dependencies,
  )
  const secretName = secretNames(primarySettings).federation
  print('2. Waiting for the federation secret, which is created once the mesh gateways have an address')
  const read = () => primary.tools.kubectl(['get', 'secret', secretName, '--output', 'yaml'])
  await until('the federation secret', async () => void (await read()))
  print('3. Routing cross-datacenter traffic through the mesh gateways: ProxyDefaults "global"')
  await until('ProxyDefaults to be accepted', () => applyProxyDefaults(primary.tools))

  print(`4. Copying the federation secret to ${secondary.tools.name}`)
  const { namespace } = secondary.tools
  await makeNamespace(secondary.tools)
  const secret = parseFederationSecret(await read(), `Secret ${secretName}`)
  const manifest = renderFederationSecret(secret, secretName, namespace)
  await secondary.tools.kubectl(['apply', '--server-side', '--force-conflicts', '--filename', '-'], { input: manifest })
  // Read the Helm release's values again, since minutes may have passed. Read them before calling install(), which may
  // delete the only Helm release Secret that records the values.
  const present = await valuesOfRelease(options.release, secondary.tools)
  print(
    `5. Installing "${secondary.datacenter}" in ${secondary.tools.name}; the primary will validate this cluster's ServiceAccount tokens at ${apiUrl}`,
  )
  if (hasOwnCaOrGossipKey(present))
    print("   The secondary's CA and gossip key are replaced by the primary's, which all datacenters share")
  const values = withNamespaces(
    secondaryValues(present, { datacenter: secondary.datacenter, secret, secretName, apiUrl }),
    secondaryGetsNamespaces(options, primarySettings, present),
  )
  const secondarySettings = await install(secondary, options, values, dependencies)

  print("6. Verifying that each datacenter can list the other's services")
  await until(`"${primary.datacenter}" to read "${secondary.datacenter}"`, () =>
    assertListsServices(primary.tools, primarySettings, secondary.datacenter),
  )
  await until(`"${secondary.datacenter}" to read "${primary.datacenter}"`, () =>
    assertListsServices(secondary.tools, secondarySettings, primary.datacenter),
  )
  print('7. Configuring DNS in both clusters to resolve mesh names such as api.virtual.dc2.consul')
  for (const { tools } of [primary, secondary]) {
    // Not fatal: upstreams that do not use DNS still work.
    const { notes } = await configureClusterDns(options.release, tools).catch((error: unknown) => ({
      notes: [messageOf(error)],
    }))
    for (const note of notes) print(`   ${tools.name}: ${note}`)
  }
  print(`Federated: ${primary.datacenter} and ${secondary.datacenter}`)
}

/** A new secondary follows the primary, whose config entries it replicates. An existing one may have flat pods. */
function secondaryGetsNamespaces(
  options: FederateOptions,
  primary: ControllerSettings,
  present: Values | undefined,
): boolean {
  const { qualifiedNames, nameMigration } = primary.injection
  return options.enableNamespaces === true || (present === undefined && qualifiedNames && nameMigration === '')
}

/** Counts the injected pods in a cluster. */
async function injectedPodCount(tools: ClusterTools): Promise<number> {
  const selector = ['--selector', INJECTED_PODS_SELECTOR]
  const names = await tools.kubectl(['get', 'pods', '--all-namespaces', ...selector, '--output', 'name'])
  return names.split('\n').filter((line) => line !== '').length
}

/**
 * Finds problems that would make federation fail halfway: values that the chart rejects, duplicate datacenter names,
 * and objects owned by another release.
 *
 * @returns the URL of the secondary's Kubernetes API, which the primary uses to verify logins
 * @throws CLUSTERS_UNFIT, listing all problems
 */
async function preflightBothClusters(given: FederateOptions, print: (line: string) => void): Promise<string> {
  const { primary, secondary, release, chart, enableNamespaces = false } = given
  const problems: string[] = []
  const check = async (
    side: FederationSide,
    valuesOver: (present: Values | undefined) => Values,
  ): Promise<ControllerSettings | undefined> => {
    let present: Values | undefined
    let values: Values
    try {
      present = await valuesOfRelease(release, side.tools)
      values = valuesOver(present)
    } catch (error) {
      side.tools.signal.throwIfAborted()
      const hint = error instanceof HanseError && error.hint ? `\n  hint: ${error.hint}` : ''
      problems.push(`${side.tools.name}: values of release "${release}": ${messageOf(error)}${hint}`)
      return undefined
    }
    const options = { release, chart, valuesFiles: side.valuesFiles, values, set: side.set }
    const rendered = await renderedChart(options, side.tools)
    const found = 'level' in rendered ? [rendered] : await clusterFindings(options, rendered, side.tools)
    for (const { level, what, text, hint } of found) {
      if (level !== 'problem') continue
      problems.push(`${side.tools.name}: ${what}: ${text}${hint === undefined ? '' : `\n  hint: ${hint}`}`)
    }
    if ('level' in rendered) return undefined
    const { qualifiedNames, nameMigration } = rendered.settings.injection
    const skipsMigration = present !== undefined && !hasNamespaces(present) && qualifiedNames && nameMigration === ''
    const pods = skipsMigration ? await injectedPodCount(side.tools) : 0
    if (pods > 0) {
      const text = `${side.tools.name}: namespaces: ${pods} injected pods have flat service names, and their calls can fail from the moment namespaces are enabled until they are restarted`
      const hint = 'follow the migration in docs/kubernetes/namespaces.md'
      // An explicit Helm value is the way to accept the interruption.
      if (enableNamespaces) problems.push(`${text}\n  hint: omit -enable-namespaces, and ${hint}`)
      else print(`Warning: ${text}. To avoid that, ${hint}`)
    }
    return rendered.settings
  }
  const url = ['config', 'view', '--minify', '--output', 'jsonpath={.clusters[0].cluster.server}']
  const apiUrl = (await secondary.tools.kubectl(url)).trim()
  const settings = await check(primary, (present) =>
    withNamespaces(primaryValues(present, primary.datacenter), enableNamespaces),
  )
  if (settings !== undefined) {
    const { datacenter, acls } = settings
    const names = secretNames(settings)
    // Use a placeholder, because the federation secret does not exist yet. This check depends only on which keys the
    // secret has, not on their values.
    const secret = {
      caCert: '',
      caKey: '',
      serverConfig: { primaryDatacenter: datacenter, primaryGateways: [] },
      ...(acls.manage ? { replicationToken: '' } : {}),
      ...(names.gossipKey.secretName === '' ? {} : { gossipEncryptionKey: '' }),
    }
    const joining = { datacenter: secondary.datacenter, secret, secretName: names.federation, apiUrl }
    const other = await check(secondary, (present) =>
      withNamespaces(secondaryValues(present, joining), secondaryGetsNamespaces(given, settings, present)),
    )
    if (other && names.gossipKey.secretName === '' && secretNames(other).gossipKey.secretName !== '') {
      const hint =
        "configure a gossip key in the primary first, or remove global.gossipEncryption from the secondary's values"
      problems.push(
        `${secondary.tools.name}: gossip: encryption is enabled here but not in the primary\n  hint: ${hint}`,
      )
    }
  }
  if (problems.length > 0) throw kubernetesError('CLUSTERS_UNFIT', { problems })
  return apiUrl
}

/**
 * Matches Helm's errors for a release that another Helm process has locked. That process may be left over from an
 * earlier `hanse k8s federate` that was killed.
 */
const HELM_BUSY_PATTERN = /another operation .* is in progress|release: already exists/
/**
 * How long to wait for the other Helm process. Helm does not wait for pods here, so it normally finishes in seconds.
 */
const HELM_BUSY_TIMEOUT_SECONDS = 30

/**
 * Installs or upgrades a release.
 * @returns the installed release's settings, since the user's additional values may have overridden `global.name`
 */
async function install(
  { tools, valuesFiles, set }: FederationSide,
  { release, chart }: FederateOptions,
  values: Values,
  { clock, signal, print }: FederateDependencies,
): Promise<ControllerSettings> {
  const given = helmValuesInput({ valuesFiles, values, set })
  const args = ['upgrade', '--install', release, chart, '--create-namespace', ...given.args]
  const run = () => tools.helm(args, { input: given.input })
  try {
    await run()
  } catch (error) {
    if (signal.aborted || !HELM_BUSY_PATTERN.test(messageOf(error))) throw error
    print(
      `   Release "${release}" is locked by a running or killed helm process; waiting up to ${HELM_BUSY_TIMEOUT_SECONDS} s`,
    )
    // Selects the Secret in which Helm records a pending operation. A killed Helm process leaves that Secret behind,
    // and the Secret then blocks all later Helm operations on the release.
    const record = ['secret', '--selector', `owner=helm,name=${release},status in (${PENDING})`]
    const deadlineMs = clock.nowMs() + HELM_BUSY_TIMEOUT_SECONDS * 1_000
    while (clock.nowMs() < deadlineMs && (await tools.kubectl(['get', ...record, '--output', 'name'])) !== '') {
      await sleep(clock, POLL_BACKOFF.maxMs, signal)
    }
    await tools.kubectl(['delete', ...record])
    await run()
  }
  const settings = (await installedReleases(tools, 'here')).find((each) => each.release === release)
  if (settings === undefined) throw kubernetesError('CHART_UNKNOWN', { release, chart })
  return settings
}

const PENDING = 'pending-install,pending-upgrade,pending-rollback'

async function makeNamespace(tools: ClusterTools): Promise<void> {
  const manifest = { apiVersion: 'v1', kind: 'Namespace', metadata: { name: tools.namespace } }
  if ((await tools.get(['namespace', tools.namespace])) !== undefined) return
  await tools.kubectl(['create', '--filename', '-'], { input: JSON.stringify(manifest) })
}

async function applyProxyDefaults(tools: ClusterTools): Promise<void> {
  const there = await tools.get(['proxydefaults', 'global'])
  if (there !== undefined) return
  const manifest = {
    apiVersion: 'consul.hashicorp.com/v1alpha1',
    kind: 'ProxyDefaults',
    metadata: { name: 'global' },
    spec: { meshGateway: { mode: 'local' } },
  }
  await tools.kubectl(['create', '--filename', '-'], { input: JSON.stringify(manifest) })
}

async function assertListsServices(
  tools: ClusterTools,
  { name }: ControllerSettings,
  datacenter: string,
): Promise<void> {
  const exec = ['exec', `statefulset/${name}-server`, '--', 'consul', 'catalog', 'services', '-datacenter', datacenter]
  const services = await tools.kubectl(exec, { timeoutMs: 20_000 })
  if (!/^consul$/m.test(services)) throw new Error('no services are listed yet')
}

async function waitFor(what: string, check: () => Promise<void>, dependencies: FederateDependencies): Promise<void> {
  const { clock, signal } = dependencies
  const backoff = new Backoff(POLL_BACKOFF, dependencies)
  const deadlineMs = clock.nowMs() + STEP_TIMEOUT_SECONDS * 1_000
  for (;;) {
    try {
      return await check()
    } catch (error) {
      signal.throwIfAborted()
      if (clock.nowMs() > deadlineMs) {
        throw kubernetesError('STEP_TIMEOUT', { what, seconds: STEP_TIMEOUT_SECONDS, reason: messageOf(error) }, error)
      }
      await backoff.pause(signal)
    }
  }
}
