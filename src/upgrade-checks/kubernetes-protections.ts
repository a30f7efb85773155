/**
 * Names the objects of a cluster whose protections begin to fail closed.
 */
import { SECOND_MS } from '#base'
import { readEffectiveEntries } from '#client'
import {
  listGatewayApiObjects,
  listObjects,
  type ReleaseUpgrade,
  type UpgradeWarning,
  withClusterConnection,
} from '#k8s-commands'
import {
  AUDIT_LABEL,
  GATEWAY_POLICIES,
  type KubeObject,
  type KubeResourceType,
  PORT_EXCEPTIONS,
  routeResource,
} from '#kubernetes'
import { ROUTE_KINDS } from '#mesh'
import { CHECKED_KINDS, findClosingEntries } from './closing-entries.ts'
import { notChecked, shortened } from './warning-lists.ts'

/** The upgrade may be meant to repair servers that do not respond. */
const READ_TIMEOUT_MS = 15 * SECOND_MS

interface Closing {
  readonly text: string
  readonly hint: string
}

/** What 0.6.0 writes into the status of an object that it lets fail open. */
const REPORTED: readonly (Closing & { readonly type: KubeResourceType; readonly status: string })[] = [
  ...ROUTE_KINDS.map((kind) => ({
    type: routeResource(kind),
    status: 'requests go to its main port',
    text: "requests to a port that its backend's Service lacks will fail",
    hint: 'correct the port',
  })),
  {
    type: GATEWAY_POLICIES,
    status: 'so no token is checked',
    text: 'it can check no token, so its target will be closed, unless it has an HTTP listener that is merely invalid',
    hint: 'delete the policy, or give it a target with HTTP',
  },
]

async function findReported({ tools }: ReleaseUpgrade): Promise<readonly Closing[]> {
  const lists = REPORTED.map(async ({ type, status, text, hint }) => {
    const objects = await listGatewayApiObjects<KubeObject & { status?: object }>(tools, type.plural, type.group)
    return (objects ?? [])
      .filter((each) => JSON.stringify(each.status ?? {}).includes(status))
      .map(({ metadata }) => ({ text: `${type.kind} ${metadata.namespace}/${metadata.name}: ${text}`, hint }))
  })
  return (await Promise.all(lists)).flat()
}

async function findPlaintextPorts({ tools }: ReleaseUpgrade): Promise<readonly Closing[]> {
  const [exceptions = [], audited] = await Promise.all([
    listGatewayApiObjects<KubeObject>(tools, PORT_EXCEPTIONS.plural, PORT_EXCEPTIONS.group),
    listObjects<KubeObject>(tools, 'namespaces', '--selector', `${AUDIT_LABEL}=true`),
  ])
  return [
    ...exceptions.map(({ metadata }) => `PortException ${metadata.namespace}/${metadata.name}`),
    ...audited.map(({ metadata }) => `namespace ${metadata.name}, in audit mode`),
  ].map((object) => ({
    text: `${object}: its HTTP ports will accept only HTTP and TLS from outside the mesh`,
    hint: 'give a port with another protocol appProtocol: tcp',
  }))
}

async function findEntries({ before, tools }: ReleaseUpgrade): Promise<readonly Closing[]> {
  const lists = await withClusterConnection(tools, { release: before }, ({ client }) =>
    Promise.all(CHECKED_KINDS.map((kind) => readEffectiveEntries(client, kind, { timeoutMs: READ_TIMEOUT_MS }))),
  )
  return findClosingEntries(lists.flat().map(({ Entry }) => Entry))
}

export async function protectionWarnings(upgrade: ReleaseUpgrade): Promise<readonly UpgradeWarning[]> {
  const list = (objects: string, closing: Promise<readonly Closing[]>): Promise<readonly UpgradeWarning[]> =>
    closing.then(
      (all) => all.map(({ text, hint }) => ({ level: 'warning', text: `[can deny calls] ${text}`, hint })),
      (error: unknown) => [notChecked(`which ${objects} will deny more calls`, error, upgrade.tools)],
    )
  const lists = [
    list('config entries', findEntries(upgrade)),
    list('routes and policies', findReported(upgrade)),
    list('plaintext ports', findPlaintextPorts(upgrade)),
  ]
  return shortened((await Promise.all(lists)).flat(), 'objects that will deny more calls')
}
