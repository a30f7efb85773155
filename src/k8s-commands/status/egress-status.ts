/**
 * The part of `hanse k8s status` that compares the namespaces' egress labels with the modes that the servers have stored.
 */
import { errorMessageOf } from '#base'
import { list, NamespacePolicy, struct } from '#codec'
import { type ControllerSettings, egressModeOf, findEgressLabelProblem, type KubeObject } from '#kubernetes'
import { EGRESS_LABEL } from '#mesh'
import type { ClusterTools } from '../cluster/cluster-tools.ts'
import type { Finding } from '../cluster/finding.ts'
import { listObjectsIfAllowed } from '../cluster/mesh-pods.ts'
import { execInServerPod, missingTargetReason, type ServerExecTarget } from '../cluster/server-exec.ts'

/** The only command that prints the namespaces' policies. */
const READ_POLICIES = 'hanse intention suggest -dump-inputs -window=5s'
const StoredPolicies = struct('StoredPolicies', { Egress: struct('EgressInputs', { Policies: list(NamespacePolicy) }) })

/** Returns the stored egress mode of each of the cluster's namespaces, or why the modes are unknown. */
async function readStoredModes(
  target: ServerExecTarget,
  tools: ClusterTools,
): Promise<ReadonlyMap<string, string> | string> {
  const answer = await execInServerPod(READ_POLICIES, target, tools)
  if (typeof answer !== 'string') return answer.text
  const { Policies } = StoredPolicies.fromJson(JSON.parse(answer), '', { unknownKeys: 'skip' }).Egress
  if (Policies === null) return 'the token cannot read the modes, or the server runs a release before 0.5.0'
  const own = Policies.filter(({ Cluster }) => Cluster === target.settings.cluster)
  return new Map(own.map(({ Namespace, Egress }) => [Namespace, Egress]))
}

function compareModes(labeled: ReadonlyMap<string, string>, stored: ReadonlyMap<string, string>): Finding[] {
  const applied = ['audit', 'enforce'].flatMap((mode): Finding[] => {
    const names = [...labeled.keys()].filter((name) => labeled.get(name) === mode && stored.get(name) === mode)
    return names.length === 0 ? [] : [{ level: 'ok', what: `egress label ${mode}`, text: names.join(', ') }]
  })
  const different = [...new Set([...labeled.keys(), ...stored.keys()])]
    .filter((name) => labeled.get(name) !== stored.get(name))
    .map(
      (name): Finding => ({
        level: 'problem',
        what: `namespace ${name}`,
        text: `the egress mode is ${labeled.get(name) ?? 'off'} by the label, but ${stored.get(name) ?? 'off'} on the servers`,
        hint: "run the command again in a few seconds; if this remains, check the controller's logs, and that all servers run 0.5.0 or later",
      }),
    )
  return [...applied, ...different]
}

async function checkStoredModes(
  labeled: ReadonlyMap<string, string>,
  settings: ControllerSettings,
  target: ServerExecTarget | undefined,
  tools: ClusterTools,
): Promise<Finding[]> {
  // The command queries all datacenters, which a cluster without egress control should not wait for.
  if (labeled.size === 0) return []
  const stored = target ? await readStoredModes(target, tools).catch(errorMessageOf) : missingTargetReason(settings)
  if (typeof stored !== 'string') return compareModes(labeled, stored)
  const text = `unknown whether the servers apply it to ${[...labeled.keys()].join(', ')}: ${stored}`
  return [{ level: 'warning', what: 'egress label', text }]
}

/** Lists the namespaces of each egress mode, and warns of the labels that do not do what they say. */
export async function checkEgressLabels(
  settings: ControllerSettings,
  target: ServerExecTarget | undefined,
  tools: ClusterTools,
): Promise<readonly Finding[]> {
  const { injection } = settings
  const namespaces = await listObjectsIfAllowed<KubeObject>(tools, 'namespaces', '--selector', EGRESS_LABEL)
  const labeled = namespaces.map((each) => [each.metadata.name, egressModeOf(each, injection)] as const)
  const modes = await checkStoredModes(new Map(labeled.filter(([, mode]) => mode !== '')), settings, target, tools)
  const invalid = namespaces.flatMap((each): Finding[] => {
    const text = findEgressLabelProblem(each, injection)
    const what = `namespace ${each.metadata.name}`
    return text === undefined ? [] : [{ level: 'warning', what, text, hint: 'correct or remove the label' }]
  })
  return [...modes, ...invalid]
}
