/**
 * The part of `hanse k8s status` that compares the namespaces' egress labels with the modes that the servers have stored.
 */
import { errorMessageOf } from '#base'
import { nonNullList } from '#client'
import { NamespacePolicy } from '#codec'
import { egressModeOf, findEgressLabelProblem, type KubeObject } from '#kubernetes'
import { EGRESS_LABEL } from '#mesh'
import type { ClusterConnection } from '../cluster/cluster-connection.ts'
import type { Finding } from '../cluster/finding.ts'
import { listObjects } from '../cluster/mesh-pods.ts'

const POLICIES = { path: '/v1/internal/namespace-policies', kind: nonNullList(NamespacePolicy) }

/** Returns the stored egress mode of each of the cluster's namespaces. */
async function readStoredModes(connection: ClusterConnection): Promise<ReadonlyMap<string, string>> {
  const { client } = connection
  const { cluster } = await connection.settings()
  const policies = await client.get(POLICIES, { query: { cluster: cluster || undefined } })
  return new Map(policies.flatMap(({ Namespace, Egress }) => (Egress ? [[Namespace, Egress]] : [])))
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
        hint: "run the command again in a few seconds; if this remains, check the controller's logs",
      }),
    )
  return [...applied, ...different]
}

async function checkStoredModes(
  labeled: ReadonlyMap<string, string>,
  connection: ClusterConnection,
): Promise<Finding[]> {
  const stored = await readStoredModes(connection).catch(errorMessageOf)
  if (typeof stored !== 'string') return compareModes(labeled, stored)
  if (labeled.size === 0) return []
  const text = `unknown whether the servers apply it to ${[...labeled.keys()].join(', ')}: ${stored}`
  return [{ level: 'warning', what: 'egress label', text }]
}

/** Lists the namespaces of each egress mode, and warns of the labels that do not do what they say. */
export async function checkEgressLabels(connection: ClusterConnection): Promise<readonly Finding[]> {
  const { injection } = await connection.settings()
  const namespaces = await listObjects<KubeObject>(connection.tools, 'namespaces', '--selector', EGRESS_LABEL)
  const labeled = namespaces.map((each) => [each.metadata.name, egressModeOf(each, injection)] as const)
  const modes = await checkStoredModes(new Map(labeled.filter(([, mode]) => mode !== '')), connection)
  const invalid = namespaces.flatMap((each): Finding[] => {
    const text = findEgressLabelProblem(each, injection)
    const what = `namespace ${each.metadata.name}`
    return text === undefined ? [] : [{ level: 'warning', what, text, hint: 'correct or remove the label' }]
  })
  return [...modes, ...invalid]
}
