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
  GATEWAY_CONTROLLER_NAME,
  GATEWAY_POLICIES,
  type KubeObject,
  type KubeResourceType,
  PORT_EXCEPTIONS,
  type Route,
  routeResource,
} from '#kubernetes'
import { ROUTE_KINDS } from '#mesh'
import { CHECKED_KINDS, type Change, findClosingEntries } from './closing-entries.ts'
import { notChecked, shortened } from './warning-lists.ts'

/** The upgrade may be meant to repair servers that do not respond. */
const READ_TIMEOUT_MS = 15 * SECOND_MS

interface Closing {
  readonly text: string
  readonly hint: string
}

/** 0.6.0 writes into an object's status that it lets it fail open. */
const reports = (object: KubeObject & { readonly status?: object }, text: string): boolean =>
  JSON.stringify(object.status ?? {}).includes(text)

function* routeChanges(route: Route): Generator<Change> {
  const rules = route.spec.rules ?? []
  if (reports(route, 'requests go to its main port'))
    yield ["requests to a port that its backend's Service lacks will fail", 'correct the port']
  const filters = rules.flatMap((rule) => rule.filters ?? [])
  if (filters.some(({ externalAuth: auth }) => auth?.protocol === 'HTTP' && !auth.http?.allowedResponseHeaders?.length))
    yield [
      "its ExternalAuth will copy no response header, so the backend will read the client's own value of each",
      'first list the headers that the backend trusts in allowedResponseHeaders, or clients can forge them',
    ]
  if (rules.some(({ retry }) => retry && ![502, 503, 504].every((code) => retry.codes?.includes(code))))
    yield [
      'its retry will not repeat a request after a reset or a timeout',
      'if that is safe, list the codes 502, 503 and 504',
    ]
}

function* policyChanges(policy: KubeObject): Generator<Change> {
  if (reports(policy, 'so no token is checked'))
    yield [
      'it can check no token, so its target will be closed, unless it has an HTTP listener that is merely invalid',
      'delete the policy, or give it a target with HTTP',
    ]
}

async function findRoutes({ tools }: ReleaseUpgrade): Promise<readonly Closing[]> {
  const find = async <T extends KubeObject>(type: KubeResourceType, changesOf: (object: T) => Iterable<Change>) =>
    ((await listGatewayApiObjects<T>(tools, type.plural, type.group)) ?? []).flatMap((object) => {
      const label = `${type.kind} ${object.metadata.namespace}/${object.metadata.name}`
      return [...changesOf(object)].map(([effect, hint]) => ({ text: `${label}: ${effect}`, hint }))
    })
  const ownChanges = (route: Route) => (reports(route, GATEWAY_CONTROLLER_NAME) ? routeChanges(route) : [])
  const routes = ROUTE_KINDS.map((kind) => find(routeResource(kind), ownChanges))
  return (await Promise.all([...routes, find(GATEWAY_POLICIES, policyChanges)])).flat()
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
    list('routes and policies', findRoutes(upgrade)),
    list('plaintext ports', findPlaintextPorts(upgrade)),
  ]
  return shortened((await Promise.all(lists)).flat(), 'objects that will deny more calls')
}
