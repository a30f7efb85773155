/**
 * Takes a release out of a cluster, and says what it leaves: data and keys go only where that is asked for.
 */

import { messageOf } from '#base'
import type { KubeObject } from '../api/kube-api.ts'
import { namesOfSecrets } from '../api/object-names.ts'
import { NOT_OF_HELM } from '../api/resources.ts'
import { FINALIZER } from '../controller/config-entries.ts'
import { isMadeWith, isNotedAsMadeBy, writerOf } from '../controller/made-secrets.ts'
import { MANAGED_BY } from '../controller/secrets.ts'
import type { ControllerSettings } from '../controller/settings.ts'
import { CUSTOM_RESOURCES, GROUP } from '../definitions/custom-resources.ts'
import { domainOf, forgetDomain } from './cluster-dns.ts'
import type { ClusterTools } from './cluster-tools.ts'
import { installedReleases, isInstalled, isOfRelease, type Release, releaseOf } from './releases.ts'

interface List {
  readonly items: readonly KubeObject[]
}

/** What is removed. */
export interface UninstallOptions {
  readonly release: string
  /** Whether volumes and Secrets are removed too: the datacenter cannot be brought back then. */
  readonly deleteData: boolean
  readonly print: (line: string) => void
}

/** How long pods may take to end, the controller's and then all others, and helm to remove what it has made. */
const END_SECONDS = 60

/** Removes a release, and with `deleteData` its data too. @throws TOOL_FAILED, TOOL_MISSING */
export async function uninstall({ release, deleteData, print }: UninstallOptions, tools: ClusterTools): Promise<void> {
  const byHelm = await isInstalled(release, tools)
  const own = { release, namespace: tools.namespace }
  const releases = await installedReleases(tools)
  const others = releases.filter((each) => !isOfRelease(each, own))
  // Read before they are gone with the release: they tell which objects are its own.
  const settings = releases.find((each) => isOfRelease(each, own))
  const dns = settings && (await domainOf(settings, tools).catch(() => undefined))
  const secrets = await secretsOf(release, settings, others, tools)
  const definitions = await definitionsOf(own, !byHelm && settings?.customResources === true, others, tools)
  await stopController(release, tools)
  if (definitions.length > 0) await letCustomResourcesGo(tools)
  if (!byHelm) print(`No release "${release}" is installed in namespace "${tools.namespace}"`)
  else {
    const args = ['uninstall', release, '--wait', '--timeout', `${END_SECONDS}s`]
    // Helm also lists what it keeps; all that is left is told below.
    const [said = ''] = (await tools.helm(args)).split('\n').filter((line) => line.includes('uninstalled'))
    // Helm does not wait for the pods; those of gateways still finish calls.
    await podsToEnd(`app=consul,release=${release}`, tools)
    print(said)
  }
  if (settings !== undefined && !others.some(({ domain }) => domain === settings.domain)) {
    const changed = await forgetDomain(settings.domain, tools, dns?.address).catch((error: unknown) => messageOf(error))
    if (changed === true) print(`The cluster's DNS no longer asks for names of "${settings.domain}"`)
    // Whoever may not look there has not written it either, as a rule.
    else if (changed !== false)
      print(`Could not see whether the cluster's DNS asks for "${settings.domain}": ${changed}`)
  }
  const volumes = await namesOf(['persistentvolumeclaims', '--selector', `app=consul,release=${release}`], tools)
  const left = [
    ...definitions.map((name) => `customresourcedefinition/${name}`),
    ...volumes.map((name) => `persistentvolumeclaim/${name}`),
    ...secrets.made.map((name) => `secret/${name}`),
  ]
  if (left.length === 0 && secrets.others.length === 0) return print('Nothing is left')
  if (left.length > 0 && deleteData) {
    await tools.kubectl(['delete', ...left])
    print(`Deleted:\n  ${left.join('\n  ')}`)
  } else if (left.length > 0) {
    print(`Left, with all data, keys and custom resources; an installation of the same name goes on with them:`)
    print(`  ${left.join('\n  ')}\nTo delete them as well: the same command with -delete-data`)
  }
  if (secrets.others.length === 0) return
  print('Left in any case, because this release is not known to have made them:')
  print(`  ${secrets.others.map((name) => `secret/${name}`).join('\n  ')}`)
}

/** Secrets with keys of datacenters in the namespace: those that the release has made, and those that may be somebody else's. */
async function secretsOf(
  release: string,
  settings: ControllerSettings | undefined,
  others: readonly ControllerSettings[],
  tools: ClusterTools,
): Promise<{ readonly made: readonly string[]; readonly others: readonly string[] }> {
  const found =
    (await tools.get<List>(['secrets', '--show-managed-fields', '--field-selector', NOT_OF_HELM]))?.items ?? []
  const ofNeighbours = new Set(others.filter(({ namespace }) => namespace === tools.namespace).flatMap(namesOfSecrets))
  const named = new Set(settings === undefined ? [] : namesOfSecrets(settings))
  const candidates = found.filter(
    ({ metadata: { name, labels } }) =>
      !ofNeighbours.has(name) && (named.has(name) || labels?.['managed-by'] === MANAGED_BY['managed-by']),
  )
  const unnoted = candidates.filter(
    (secret) => !isNotedAsMadeBy(release, secret) && settings !== undefined && isMadeWith(settings, secret),
  )
  if (unnoted.length > 0) {
    // The settings go with the release. By this note a later run with `-delete-data` still knows what it may delete.
    const names = unnoted.map(({ metadata }) => metadata.name)
    const note = [`hanse/release=${release}`, '--overwrite', `--field-manager=${writerOf(release)}`]
    await tools.kubectl(['label', 'secret', ...names, ...note])
  }
  const isMade = (secret: KubeObject) => unnoted.includes(secret) || isNotedAsMadeBy(release, secret)
  const nameOf = ({ metadata }: KubeObject) => metadata.name
  return {
    made: candidates.filter(isMade).map(nameOf),
    // Helm deletes those that the chart contains.
    others: candidates.filter((secret) => !isMade(secret) && releaseOf(secret) === undefined).map(nameOf),
  }
}

/**
 * The definitions of custom resources that go with this release: those of a cluster serve one release, and with them all objects
 * of all namespaces are deleted.
 *
 * @param isOfManifests - whether the release was applied as manifests, which do not note whose they are
 */
async function definitionsOf(
  own: Release,
  isOfManifests: boolean,
  others: readonly ControllerSettings[],
  tools: ClusterTools,
): Promise<readonly string[]> {
  if (others.some(({ customResources }) => customResources)) return []
  const names = CUSTOM_RESOURCES.map(({ plural }) => `${plural}.${GROUP}`)
  const all = (await tools.get<List>(['customresourcedefinitions', ...names]))?.items ?? []
  const isOwn = (owner: Release | undefined) => (owner === undefined ? isOfManifests : isOfRelease(owner, own))
  return all.filter((each) => isOwn(releaseOf(each))).map(({ metadata }) => metadata.name)
}

/** A running controller holds back each custom resource until its config entry is gone. */
async function stopController(release: string, tools: ClusterTools): Promise<void> {
  const selector = `app=consul,component=controller,release=${release}`
  const [deployment] = await namesOf(['deployments', '--selector', selector], tools)
  if (deployment === undefined) return
  await tools.kubectl(['scale', `deployment/${deployment}`, '--replicas=0'])
  await podsToEnd(selector, tools)
}

async function podsToEnd(selector: string, tools: ClusterTools): Promise<void> {
  await tools.kubectl(['wait', '--for=delete', 'pod', '--selector', selector, `--timeout=${END_SECONDS}s`])
}

/** Takes the controller's finalizer off all custom resources: without a controller Kubernetes would wait for it for ever. */
async function letCustomResourcesGo(tools: ClusterTools): Promise<void> {
  for (const { plural } of CUSTOM_RESOURCES) {
    const resource = `${plural}.${GROUP}`
    const objects = (await tools.get<List>([resource, '--all-namespaces']).catch(() => undefined))?.items ?? []
    for (const { metadata } of objects) {
      const { name, namespace = 'default', finalizers = [] } = metadata
      if (!finalizers.includes(FINALIZER)) continue
      const others = finalizers.filter((finalizer) => finalizer !== FINALIZER)
      const patch = JSON.stringify({ metadata: { finalizers: others } })
      await tools.kubectl(['patch', resource, name, '--namespace', namespace, '--type', 'merge', '--patch', patch])
    }
  }
}

async function namesOf(args: readonly string[], tools: ClusterTools): Promise<readonly string[]> {
  return ((await tools.get<List>(args))?.items ?? []).map(({ metadata }) => metadata.name)
}
