/**
 * Implements `hanse k8s federate`, which automates the steps in docs/guides/federate.md and federation-secret.md.
 *
 * Every step is idempotent, so an interrupted run can be repeated. The invitation or the federation secret is copied
 * between the clusters in memory only.
 */
import { errorMessageOf, HanseError } from '#base'
import { CATALOG_SERVICES_RESOURCE } from '#client'
import { parseFederationSecret, renderFederationSecret } from '#federation'
import { type ControllerSettings, kubernetesError, secretNames } from '#kubernetes'
import { type ClusterConnection, withClusterConnection } from '../cluster/cluster-connection.ts'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import { hasLostMemberData } from '../cluster/lost-data.ts'
import { readHelmValues } from '../cluster/releases.ts'
import { configureClusterDns } from '../dns/cluster-dns.ts'
import { type InstallDependencies, install, makeNamespace, waitFor } from '../helm/install.ts'
import {
  createInvitationInPrimary,
  hasServerVolumeClaims,
  readJoinMethod,
  setConfigWritePrefixes,
  storeInvitation,
} from './federate-invitation.ts'
import { type FederateDependencies, waitForLoadBalancer } from './federate-load-balancer.ts'
import { type InstalledRelease, mergeOwnData, readPendingMerge } from './federate-merge.ts'
import { explainOneWayLink } from './federate-one-way.ts'
import {
  buildInvitationJoinOptions,
  type ClusterToFederate,
  type FederateOptions,
  type FederatePlan,
  plannedPrimaryValues,
  plannedSecondaryValues,
} from './federate-options.ts'
import { planFederation } from './federate-plan.ts'
import { preflightBothClusters } from './federate-preflight.ts'
import { warnOfRejectedPodsDuring } from './federate-rejections.ts'
import { type VerifyingDependencies, verifyInstallation } from './federate-verify.ts'
import {
  hasOwnCaOrGossipKey,
  invitedSecondaryHelmValues,
  isFederated,
  isMember,
  secondaryHelmValues,
} from './federation-values.ts'

/**
 * How long to retry creating an invitation. The primary needs its mesh gateway addresses first, but publishes them
 * within seconds, so an error that lasts longer is treated as permanent.
 */
const INVITE_TIMEOUT_SECONDS = 30
/** Servers restart one at a time. */
const ROLLOUT_TIMEOUT_SECONDS = 600
const LIST_TIMEOUT_MS = 20_000
const NEEDS_INVITE =
  '-config-write requires -invite, because a secondary that joins with the federation secret can already write every config entry'
/**
 * Installs the primary and the secondary datacenter, and copies an invitation or the federation secret from the
 * primary's cluster to the secondary's. An existing Helm release is upgraded, and retains its values.
 *
 * @throws CLUSTERS_UNFIT, DEFAULTS_UNKNOWN, TOOL_FAILED, TOOL_MISSING, CHART_UNKNOWN, STEP_TIMEOUT; SECRET_*; VERIFY_*
 */
export const federateClusters = (options: FederateOptions, dependencies: VerifyingDependencies): Promise<void> =>
  federatePairs([options], dependencies)

/**
 * Federates several secondaries, one after the other, with the primary that all pairs share. Checks all of them first.
 * @throws like federateClusters()
 */
export async function federatePairs(
  pairs: readonly [FederateOptions, ...FederateOptions[]],
  dependencies: VerifyingDependencies,
): Promise<void> {
  const { print } = dependencies
  print(`Running preflight checks on ${nameClusters(pairs.length + 1)}`)
  const checked = []
  for (const options of pairs) checked.push(await checkPair(options, dependencies))
  const installed = new Map<ClusterTools, ControllerSettings>()
  for (const { plan, apiUrl } of checked) {
    const { primary, secondary, release } = plan
    print(`1. Installing "${primary.datacenter}" in ${primary.tools.name}: the primary datacenter, which holds the CA`)
    const ofPrimary = plannedPrimaryValues(plan, await readHelmValues(release, primary.tools))
    const settings = await install(primary, plan, ofPrimary, dependencies)
    installed.set(primary.tools, settings)
    const joining = withClusterConnection(
      primary.tools,
      { release: settings, access: 'management-token' },
      (inPrimary) => joinSecondary(plan, inPrimary, apiUrl, dependencies),
    )
    const clusters = [primary.tools, secondary.tools]
    installed.set(secondary.tools, await warnOfRejectedPodsDuring(joining, release, clusters, dependencies))
  }
  const [first] = pairs
  print(`7. Configuring DNS in ${nameClusters(installed.size)} to resolve mesh names such as api.virtual.dc2.consul`)
  for (const tools of installed.keys()) await configureDnsOrExplain(first.release, tools, print)
  const releases = [...installed].map(([tools, settings]) => ({ tools, settings }))
  await verifyInstallation(first, releases, 8, dependencies)
  const names = [first.primary, ...pairs.map(({ secondary }) => secondary)].map(({ datacenter }) => datacenter)
  print(`Federated: ${names.slice(0, -1).join(', ')} and ${names.at(-1)}`)
}

const nameClusters = (count: number): string => (count === 2 ? 'both clusters' : `all ${count} clusters`)

async function checkPair(options: FederateOptions, { print, clock }: FederateDependencies) {
  const draft = await planFederation(options)
  if (!draft.invite && draft.configWrite?.length) throw kubernetesError('CLUSTERS_UNFIT', { problems: [NEEDS_INVITE] })
  const { apiUrl, platformValues } = await preflightBothClusters(draft, print, clock)
  return { plan: { ...draft, platformValues }, apiUrl }
}

/** A failure to configure cluster DNS is not fatal, because upstreams that do not use DNS still work. */
export async function configureDnsOrExplain(
  release: string,
  tools: ClusterTools,
  print: (line: string) => void,
): Promise<void> {
  const { notes } = await configureClusterDns(release, tools).catch((error: unknown) => ({
    notes: [errorMessageOf(error), ...(error instanceof HanseError && error.hint ? [`hint: ${error.hint}`] : [])],
  }))
  for (const note of notes) print(`   ${tools.name}: ${note}`)
}

/** Waits until a workload of the release runs only ready pods of its newest template. @throws STEP_TIMEOUT */
export async function waitForPods(
  what: string,
  workload: string,
  tools: ClusterTools,
  dependencies: InstallDependencies,
): Promise<void> {
  await waitFor(
    what,
    () => tools.kubectl(['rollout', 'status', workload, '--timeout=20s']),
    dependencies,
    ROLLOUT_TIMEOUT_SECONDS,
  )
}

/** Steps 2 to 6. @returns the secondary's settings */
async function joinSecondary(
  plan: FederatePlan,
  inPrimary: ClusterConnection,
  apiUrl: string,
  dependencies: FederateDependencies,
): Promise<ControllerSettings> {
  const { primary, secondary } = plan
  const { print } = dependencies
  const until = (what: string, check: () => Promise<void>) => waitFor(what, check, dependencies)
  if (plan.present.primary !== undefined) await prepareInstalledPrimary(plan, inPrimary, dependencies)
  const secondarySettings = plan.invite
    ? await joinByInvitation(plan, inPrimary, dependencies)
    : await joinWithSecret(plan, inPrimary, apiUrl, dependencies)

  print("6. Verifying that each datacenter can list the other's services")
  await withClusterConnection(
    secondary.tools,
    { release: secondarySettings, access: 'management-token' },
    (inSecondary) =>
      until(`"${secondary.datacenter}" to read "${primary.datacenter}"`, () =>
        assertListsServices(inSecondary, primary.datacenter),
      ),
  )
  await until(`"${primary.datacenter}" to read "${secondary.datacenter}"`, () =>
    assertListsServices(inPrimary, secondary.datacenter),
  ).catch(explainOneWayLink(plan))
  return secondarySettings
}

/** An installed primary may have run on its own so far, or may have a member with the secondary's name. */
async function prepareInstalledPrimary(
  { primary, secondary, present, release, protectsMembers }: FederatePlan,
  inPrimary: ClusterConnection,
  dependencies: FederateDependencies,
): Promise<void> {
  const isNew = !isMember(present.secondary)
  // After an interruption, the values already enable federation.
  if (!isFederated(present.primary) || (protectsMembers && isNew)) {
    // A server that has not restarted would issue an invitation to a federation without gateways.
    dependencies.print('   Waiting until all servers run with the settings for federation')
    const { name } = await inPrimary.settings()
    await waitForPods("the primary's servers", `statefulset/${name}-server`, primary.tools, dependencies)
  }
  if (!protectsMembers || !isNew) return
  const { datacenter, tools } = secondary
  if (!(await waitFor('the list of members', () => readJoinMethod(datacenter, inPrimary), dependencies))) return
  // The member may have been uninstalled from this cluster, with its data kept.
  if (present.secondary === undefined && (await hasServerVolumeClaims(release, tools))) return
  const evict = `hanse federation evict -context ${primary.tools.name} ${datacenter}`
  const hint = `choose another name with -datacenter. If that member is gone for good, first run: ${evict}`
  const problems = [`${tools.name}: the federation already has a member named "${datacenter}"\n  hint: ${hint}`]
  throw kubernetesError('CLUSTERS_UNFIT', { problems })
}

/**
 * Step 3. The mode `local` is the default only on this release's servers: Consul's datacenters, and servers of 0.6.0 or
 * after a rollback, need the entry.
 *
 * @throws STEP_TIMEOUT
 */
export async function routeThroughGateways(
  { tools }: ClusterToFederate,
  dependencies: InstallDependencies,
): Promise<void> {
  dependencies.print('3. Routing cross-datacenter traffic through the mesh gateways: ProxyDefaults "global"')
  await waitFor('ProxyDefaults to be accepted', () => applyProxyDefaults(tools), dependencies)
}

/** Copies the federation secret and installs the secondary. @returns the secondary's settings */
async function joinWithSecret(
  options: FederatePlan,
  inPrimary: ClusterConnection,
  apiUrl: string,
  dependencies: FederateDependencies,
): Promise<ControllerSettings> {
  const { primary, secondary } = options
  const { print } = dependencies
  const primarySettings = await inPrimary.settings()
  const secretName = secretNames(primarySettings).federation
  print('2. Waiting for the federation secret, which is created once the mesh gateways have an address')
  await waitForLoadBalancer('primary', primarySettings, primary.tools, dependencies)
  const read = async ({ tools }: ClusterToFederate) =>
    parseFederationSecret(
      await tools.kubectl(['get', 'secret', secretName, '--output', 'yaml']),
      `Secret ${secretName}`,
    )
  await waitFor('the federation secret', async () => void (await read(primary)), dependencies)
  await routeThroughGateways(primary, dependencies)

  print(`4. Copying the federation secret to ${secondary.tools.name}`)
  await makeNamespace(secondary.tools)
  let secret = await read(primary)
  const held = await read(secondary).catch(() => undefined)
  if (held !== undefined && held.caKey !== secret.caKey) {
    // The primary's and the secondary's CAs differ after a server CA rotation. A secondary that has already joined
    // retains the old CA for TLS within its datacenter, because its running pods trust only the old CA.
    const lookUp = () => readJoinMethod(secondary.datacenter.toLowerCase(), inPrimary)
    if (
      (await waitFor('the list of members', lookUp, dependencies)) &&
      (await hasServerVolumeClaims(options.release, secondary.tools))
    ) {
      secret = { ...secret, caCert: held.caCert, caKey: held.caKey }
    }
  }
  const manifest = renderFederationSecret(secret, secretName, secondary.tools.namespace)
  await secondary.tools.kubectl(['apply', '--server-side', '--force-conflicts', '--filename', '-'], { input: manifest })
  // Read the Helm release's values again, since minutes may have passed. Read them before calling install(), which may
  // delete the only Helm release Secret that records the values.
  const present = await readHelmValues(options.release, secondary.tools)
  print(
    `5. Installing "${secondary.datacenter}" in ${secondary.tools.name}; the primary will validate this cluster's ServiceAccount tokens at ${apiUrl}`,
  )
  if (hasOwnCaOrGossipKey(present))
    print("   The secondary's CA and gossip key are replaced by the primary's, which all datacenters share")
  const joining = secondaryHelmValues(present, { datacenter: secondary.datacenter, secret, secretName, apiUrl })
  const values = plannedSecondaryValues(options, joining, primarySettings, present)
  const installed = await install(secondary, options, values, dependencies)
  await waitForLoadBalancer('secondary', installed, secondary.tools, dependencies)
  return installed
}

/** Invites the secondary unless it has joined, and installs it. @returns the secondary's settings */
async function joinByInvitation(
  options: FederatePlan,
  inPrimary: ClusterConnection,
  dependencies: FederateDependencies,
): Promise<ControllerSettings> {
  const { primary, secondary, release, configWrite = [] } = options
  const { print } = dependencies
  const datacenter = secondary.datacenter.toLowerCase()
  const settings = await inPrimary.settings()
  print("2. Waiting for the primary's mesh gateways to get an address, which the invitation contains")
  await waitForLoadBalancer('primary', settings, primary.tools, dependencies)
  const hasGateways = () => assertListsServices(inPrimary, settings.datacenter, settings.meshGateway.service)
  await waitFor('the mesh gateways', hasGateways, dependencies)
  if (options.outboundOnly) {
    // The old gateways of an installed primary have no tunnel agent.
    const rollout = ['rollout', 'status', `deployment/${settings.name}-mesh-gateway`, '--timeout=20s']
    await waitFor("the primary's mesh gateways to accept tunnels", () => primary.tools.kubectl(rollout), dependencies)
  }
  await routeThroughGateways(primary, dependencies)

  await makeNamespace(secondary.tools)
  const present = await readHelmValues(release, secondary.tools)
  const joining = buildInvitationJoinOptions(datacenter, settings, present)
  const hasJoined = async () => (await readJoinMethod(datacenter, inPrimary)) === 'invitation'
  const invite = async () => {
    const create = () => createInvitationInPrimary(datacenter, configWrite, inPrimary, options.outboundOnly)
    const invitation = await waitFor('an invitation', create, dependencies, INVITE_TIMEOUT_SECONDS)
    await storeInvitation(invitation, joining.invitation, secondary.tools)
  }
  const joinedBy = await waitFor('the list of members', () => readJoinMethod(datacenter, inPrimary), dependencies)
  const hasData = joinedBy !== undefined && (await hasServerVolumeClaims(release, secondary.tools))
  // An uninstalled release has no values that show how it joined.
  if (hasData && joinedBy === 'secret' && present === undefined && !options.converts) {
    const hint = 'pass -invite=false to install it again with the secret, or -invite to convert it'
    const problem = `${secondary.tools.name}: "${datacenter}" joined with the federation secret, and its volumes remain`
    throw kubernetesError('CLUSTERS_UNFIT', { problems: [`${problem}\n  hint: ${hint}`] })
  }
  const seemsJoined = hasData && joinedBy === 'invitation'
  if (seemsJoined) {
    print(`4. "${datacenter}" has already joined, and needs no invitation`)
    if (configWrite.length > 0) print(await setConfigWritePrefixes(datacenter, configWrite, inPrimary))
  } else {
    print(`4. Inviting "${datacenter}", and storing the invitation in ${secondary.tools.name}`)
    await invite()
  }
  print(`5. Installing "${datacenter}" in ${secondary.tools.name}; its servers redeem the invitation`)
  const values = plannedSecondaryValues(options, invitedSecondaryHelmValues(present, joining), settings, present)
  const installed = await install(secondary, options, values, dependencies)
  await waitForLoadBalancer('secondary', installed, secondary.tools, dependencies)
  const assertJoined = async () => {
    if (!(await hasJoined())) throw new Error('the datacenter has not redeemed the invitation yet')
  }
  await waitFor(`"${datacenter}" to join`, assertJoined, dependencies)
  const inSecondary = { settings: installed, tools: secondary.tools }
  if (seemsJoined && (await needsToRejoin(options, inPrimary, inSecondary, dependencies))) {
    print(
      `   The servers of "${datacenter}" have lost their data. Inviting them again; they read the invitation within two minutes`,
    )
    await invite()
  } else if (present === undefined) return installed
  // The secondary notices its own data only once it has reached the primary.
  const findOwnData = async () => {
    const found = await readPendingMerge(inSecondary)
    if (found) return found
    await assertListsServices(inPrimary, datacenter)
    return readPendingMerge(inSecondary)
  }
  const ownData = await waitFor(`"${datacenter}" to reach the primary`, findOwnData, dependencies).catch(
    explainOneWayLink(options),
  )
  const { keepData = '' } = options
  const wallMs = dependencies.clock.wallMs()
  if (ownData)
    await mergeOwnData(
      { ...ownData, Datacenter: datacenter },
      { primary: inPrimary, secondary: inSecondary, keepData, wallMs, print },
    )
  return installed
}

/**
 * Waits until a member shows whether it works or has lost its data. Redeeming a new invitation revokes the member's
 * certificate and credential, so neither silence nor an error counts as lost data.
 */
function needsToRejoin(
  plan: FederatePlan,
  inPrimary: ClusterConnection,
  secondary: InstalledRelease,
  dependencies: InstallDependencies,
): Promise<boolean> {
  const datacenter = plan.secondary.datacenter.toLowerCase()
  const observe = async (inSecondary: ClusterConnection) => {
    try {
      await assertListsServices(inPrimary, datacenter)
      return false
    } catch (error) {
      if (await hasLostMemberData(inSecondary, { isListedByPrimary: true }).catch(() => false)) return true
      if (await readPendingMerge(secondary)) return false
      throw error
    }
  }
  return withClusterConnection(
    secondary.tools,
    { release: secondary.settings, access: 'management-token' },
    (inSecondary) => waitFor(`"${datacenter}" to reach the primary`, () => observe(inSecondary), dependencies),
  ).catch(explainOneWayLink(plan))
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

/** Asks without a token, as DNS does. */
async function assertListsServices({ client }: ClusterConnection, dc: string, service = 'consul'): Promise<void> {
  const services = await client.get(CATALOG_SERVICES_RESOURCE, { query: { dc }, token: '', timeoutMs: LIST_TIMEOUT_MS })
  if (!Object.hasOwn(services, service)) throw new Error(`the service "${service}" is not listed yet`)
}
