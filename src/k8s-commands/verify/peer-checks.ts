/**
 * The check `call` between two peered clusters, for `hanse k8s peer`.
 *
 * A cluster has one ExportedServices, which may be the user's, so the test adds its own service and removes only that.
 */
import { errorMessageOf } from '#base'
import { effectiveEntriesResource } from '#client'
import { CONSUL_API_GROUP, type KubeObject, kubernetesError, SCOPE_ANNOTATION } from '#kubernetes'
import { withClusterConnection } from '../cluster/cluster-connection.ts'
import { ClusterTools } from '../cluster/cluster-tools.ts'
import { waitFor } from '../helm/install.ts'
import { runCallChecks } from './call-checks.ts'
import { remoteCallCheck } from './checks.ts'
import { applyObjects } from './test-namespace.ts'
import { resource, serviceTowards } from './test-objects.ts'
import { failed, passed, RUN_LABEL, type StartedCluster, type TestCluster, type TestRun } from './test-run.ts'

const EXPORTS = [`exportedservices.${CONSUL_API_GROUP}`, 'default']
const EDIT_TIMEOUT_SECONDS = 10

interface Export {
  readonly namespace?: string
}
interface ExportedServices extends KubeObject {
  readonly spec?: { readonly services?: readonly Export[] }
}

/** A new resource would hide the exports of another writer, and so end real calls. @throws VERIFY_UNSUPPORTED */
export async function assertCanExport({ tools, settings, site }: TestCluster): Promise<void> {
  if (await tools.get(EXPORTS)) return
  const entries = await withClusterConnection(tools, { release: settings }, ({ client }) =>
    client.get(effectiveEntriesResource('exported-services')),
  )
  if (entries.length === 0) return
  const reason = `the exports of ${site.name} do not come from an ExportedServices in its cluster, so the test cannot add one`
  throw kubernetesError('VERIFY_UNSUPPORTED', { reason })
}

/** Replaces the run's exports. The resource version protects other writers' changes. */
export async function setTestExports(tools: ClusterTools, run: TestRun, own: readonly Export[]): Promise<void> {
  const edit = async () => {
    const before = await tools.get<ExportedServices>(EXPORTS)
    const all = before?.spec?.services ?? []
    const services = [...all.filter(({ namespace }) => namespace !== run.namespace), ...own]
    if (own.length === 0 && services.length === all.length) return
    if (before === undefined) {
      const metadata = { name: 'default', annotations: { [RUN_LABEL]: run.id } }
      const input = JSON.stringify({ ...resource('ExportedServices', 'default', { services }), metadata })
      await tools.kubectl(['create', '--filename', '-'], { input })
    } else if (services.length === 0 && before.metadata.annotations?.[RUN_LABEL]) {
      await tools.kubectl(['delete', ...EXPORTS, '--ignore-not-found', `--timeout=${EDIT_TIMEOUT_SECONDS}s`])
    } else {
      const patch = { metadata: { resourceVersion: before.metadata.resourceVersion }, spec: { services } }
      await tools.kubectl(['patch', ...EXPORTS, '--type=merge', '--patch', JSON.stringify(patch)])
    }
  }
  await waitFor('the change of ExportedServices', edit, { ...run, signal: tools.signal }, EDIT_TIMEOUT_SECONDS)
}

/** Also works after an interruption. Reports a problem instead of throwing. */
export async function removeTestExport({ tools: { context, namespace }, site }: TestCluster, run: TestRun) {
  const tools = new ClusterTools({ context, namespace, signal: new AbortController().signal })
  await setTestExports(tools, run, []).catch((error: unknown) => {
    const hint = `remove the service of namespace ${run.namespace} from the ExportedServices "default"`
    run.report({ level: 'problem', what: 'cleanup', from: site.name, text: errorMessageOf(error), hint })
  })
}

/** Exports the cluster's server to the peer, admits the peer's client, and routes a Service to the peer's server. */
export async function configureForPeer(here: TestCluster, other: TestCluster, run: TestRun): Promise<void> {
  const { namespace } = run
  const { peer, server } = here.site
  const remote = serviceTowards('remote', other.site, run)
  const objects = [
    resource('ServiceIntentions', 'allow', {
      destination: { name: server },
      sources: [{ name: 'client', namespace, peer, action: 'allow' }],
    }),
    // A sidecar routes only the names that an intention lets it call.
    resource('ServiceIntentions', remote, {
      destination: { name: remote },
      sources: [{ name: 'client', action: 'allow' }],
    }),
    resource('ServiceResolver', remote, {
      redirect: { service: other.site.server, namespace, peer },
    }),
  ]
  const annotations = { [SCOPE_ANNOTATION]: 'cluster' }
  const local = objects.map((each) => ({ ...each, metadata: { ...each.metadata, annotations } }))
  await applyObjects(local, here, run).catch((error: unknown) => {
    // A controller of 0.6.0 may have no local entries, and then rejects the annotation.
    if (!errorMessageOf(error).includes(SCOPE_ANNOTATION)) throw error
    return applyObjects(objects, here, run)
  })
  const exported = { name: server, namespace, consumers: [{ peer }] }
  await setTestExports(here.tools, run, [exported])
}

export function checkPeerCall(here: StartedCluster, to: StartedCluster, run: TestRun): Promise<unknown> {
  const advice = {
    cause: `${here.site.name} cannot reach the mesh gateways of ${to.site.name}, or a resource of the test is not in effect`,
    hint: 'run "hanse k8s status" in both clusters, and check the firewalls before both gateways',
  }
  return runCallChecks(
    [
      {
        ...remoteCallCheck(here, run, to),
        judge: ({ IsExpected, Text }) => (IsExpected ? passed(Text) : failed(Text, advice)),
      },
    ],
    here,
    run,
  )
}
