/**
 * Fixture for ACL tests: a server with records of every kind that belong to one team, tokens with exactly the
 * permissions that a test specifies, and a dump of the records to detect changes.
 *
 * The team's service is `payroll` and its node is `ledger`. Every record of the team contains one of these words.
 */
import { generateKeyPairSync } from 'node:crypto'
import { Agent, request as httpRequest } from 'node:http'
import type { TestContext } from 'node:test'
import {
  ACLAuthMethod,
  ACLBindingRule,
  ACLPolicy,
  ACLRole,
  ACLToken,
  Coordinate,
  DirEntry,
  FederationState,
  HealthCheck,
  ImportedService,
  IntentionBlock,
  KubernetesRoute,
  Node,
  NodeService,
  Peering,
  PreparedQuery,
  ServiceParentRef,
  ServiceQuery,
  Session,
} from '#codec'
import { withoutVirtualIpTags } from '#endpoints'
import { decodeEntryValue, normalizeAndHashEntry } from '#mesh'
import type { ReadTx, State } from '#state'
import { eventually } from './eventually.ts'
import { type TestServer, type TestServers, testServers } from './servers.ts'

/** The server's node name. */
export const SERVER = 's1'
export const MANAGEMENT = '11111111-2222-4333-8444-555555555555'
/**
 * The ID shared by all of the team's records that have one: node, session, policy, role, token, binding rule and
 * intention.
 */
export const OWN_ID = 'aaaaaaaa-0000-4000-8000-00000000000a'
/** A token that does not exist. */
export const UNKNOWN = 'ffffffff-0000-4000-8000-00000000000f'
/** ACL rules for another team's tokens. */
export const FOREIGN_RULES = ['agent', 'event', 'key', 'node', 'query', 'service', 'session']
  .map((kind) => `${kind}_prefix "evil" { policy = "write" }`)
  .join('\n')

/** Matches any text that mentions the team. */
export const TEAM = /payroll|ledger/

/** The access level that a rule grants. */
export type Level = 'read' | 'list' | 'write'
/** Builds an ACL rule for one resource name. */
export const on =
  (kind: string, name: string) =>
  (level: Level): string =>
    `${kind} "${name}" { policy = "${level}" }`
export const agent = on('agent', SERVER)
export const event = on('event', 'payroll')
export const intentions = (level: Level) => `service "payroll" { policy = "read" intentions = "${level}" }`
export const ALL_INTENTIONS = 'service_prefix "" { policy = "read" intentions = "write" }'
export const key = on('key', 'payroll/salaries')
export const node = on('node', 'ledger')
export const query = on('query', 'payroll')
export const server = on('node', SERVER)
export const service = on('service', 'payroll')
export const session = on('session', 'ledger')
export const acl = (level: Level) => `acl = "${level}"`
export const keyring = (level: Level) => `keyring = "${level}"`
export const mesh = (level: Level) => `mesh = "${level}"`
export const peering = (level: Level) => `peering = "${level}"`
export const operator = (level: Level) => `operator = "${level}"`

/** Returns all rule sets that lack exactly one permission: a rule is missing, or grants read instead of write. */
export function tooNarrow(needs: readonly string[]): readonly string[] {
  return needs.flatMap((rule, index) => {
    const others = needs.filter((_, at) => at !== index)
    const reading = rule.replace('"write"', '"read"')
    return [others.join('\n'), ...(reading === rule ? [] : [[...others, reading].join('\n')])]
  })
}

/** Public key for an auth method. Nothing is ever signed with its private key. */
const { publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
export const LOGINS = { JWTValidationPubKeys: [publicKey.export({ type: 'spki', format: 'pem' }).toString()] }

/** Shared gateways in front of the team's service. They do not belong to the team. */
const GATEWAYS = [
  {
    Kind: 'ingress-gateway',
    Name: 'entrance',
    Listeners: [{ Port: 80, Protocol: 'tcp', Services: [{ Name: 'payroll' }] }],
  },
  { Kind: 'terminating-gateway', Name: 'exit', Services: [{ Name: 'payroll' }] },
]
export const entrance = on('service', 'entrance')
export const exit = on('service', 'exit')

/** Writes the team's records to the state store. */
export async function putTeam(state: State): Promise<void> {
  const link = { ID: OWN_ID, Name: 'payroll' }
  const Coord = Coordinate.of({ Vec: [0, 0, 0, 0, 0, 0, 0, 0], Error: 1.5, Height: 1e-5 })
  const gateway = NodeService.of({ ID: 'gw', Kind: 'mesh-gateway', Service: 'mesh-gateway', Port: 443 })
  const node = Node.of({ Node: 'ledger', ID: OWN_ID, Address: '10.0.0.2' })
  await state.write((tx) => {
    tx.putNode(node)
    tx.putCheck(HealthCheck.of({ Node: 'ledger', CheckID: 'disk', Name: 'disk of ledger', Status: 'passing' }))
    tx.putService('ledger', NodeService.of({ ID: 'payroll-1', Service: 'payroll', Port: 80 }))
    tx.putCheck(HealthCheck.of({ Node: 'ledger', CheckID: 'c1', Status: 'passing', ServiceID: 'payroll-1' }))
    tx.putService('ledger', NodeService.of({ ID: 'payroll-2', Service: 'payroll', Port: 81 }))
    tx.putCheck(HealthCheck.of({ Node: 'ledger', CheckID: 'c2', Status: 'critical', ServiceID: 'payroll-2' }))
    for (const entry of GATEWAYS) {
      tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue(entry)))
      tx.putService('ledger', NodeService.of({ ID: entry.Name, Kind: entry.Kind, Service: entry.Name, Port: 443 }))
    }
    tx.putKubernetesRoute(
      KubernetesRoute.of({ ID: 'HTTPRoute/hr/payroll', Services: [ServiceParentRef.of({ Service: 'payroll' })] }),
    )
    tx.putCoordinate({ Node: 'ledger', Segment: '', Partition: '', Coord })
    tx.putKv(DirEntry.of({ Key: 'payroll/salaries', Value: Buffer.from('much') }))
    tx.putSession(Session.of({ ID: OWN_ID, Name: 'payroll', Node: 'ledger' }))
    tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue({ Kind: 'service-defaults', Name: 'payroll' })))
    const Sources = [{ Name: 'hr', Action: 'allow', Precedence: 9, Type: 'consul', LegacyID: OWN_ID }]
    tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue({ Kind: 'service-intentions', Name: 'payroll', Sources })))
    tx.putPeering(Peering.of({ ID: OWN_ID, Name: 'payroll' }))
    tx.putImportedService(ImportedService.of({ PeeringID: OWN_ID, Name: 'payroll', SNI: 'payroll.test' }))
    const Services = [{ Name: 'payroll', Consumers: [{ Peer: 'payroll' }] }]
    tx.putConfigEntry(normalizeAndHashEntry(decodeEntryValue({ Kind: 'exported-services', Name: 'default', Services })))
    tx.putIntentionBlock(IntentionBlock.of({ SourceName: 'intruder', DestinationName: 'payroll' }))
    tx.putFederationState(
      FederationState.of({ Datacenter: 'dc9', MeshGateways: [{ Node: node, Service: gateway, Checks: [] }] }),
    )
    const Failover = { NearestN: 0, Datacenters: ['dc9'], Targets: null }
    tx.putPreparedQuery(PreparedQuery.of({ ...link, Service: ServiceQuery.of({ Service: 'payroll', Failover }) }))
    tx.putAclPolicy(ACLPolicy.of({ ...link, Rules: 'service "payroll" { policy = "write" }' }))
    tx.putAclRole(ACLRole.of({ ...link, Policies: [link] }))
    tx.putAclToken(ACLToken.of({ AccessorID: OWN_ID, SecretID: OWN_ID, Description: 'payroll', Policies: [link] }))
    tx.putAclAuthMethod(ACLAuthMethod.of({ Name: 'payroll', Type: 'jwt', Config: LOGINS }))
    tx.putAclBindingRule(ACLBindingRule.of({ ID: OWN_ID, AuthMethod: 'payroll', BindType: 'service', BindName: 'x' }))
  })
}

/** Excluded from comparison because they change on their own: indexes, and the server's own federation state. */
const UNSTEADY = /^(?:CreateIndex|ModifyIndex|LockIndex)$/
const isOwn = (record: object): boolean => 'Datacenter' in record && record.Datacenter === 'dc1' && !('Node' in record)

function recordsOf(tx: ReadTx): readonly object[] {
  const nodes = tx.nodes.all()
  return [
    ...nodes,
    // The server assigns virtual IPs to instances asynchronously, shortly after a change.
    ...nodes.flatMap(({ Node: name }) => tx.services.ofNode(name).map(withoutVirtualIpTags)),
    ...nodes.flatMap(({ Node: name }) => tx.checks.ofNode(name)),
    ...tx.peerings.all(),
    ...tx.coordinates.all(),
    ...tx.kv.list(''),
    ...tx.sessions.all(),
    ...tx.federationEntries.all(),
    ...tx.preparedQueries.all(),
    ...tx.federationStates.all().filter((record) => !isOwn(record)),
    ...tx.aclPolicies.all(),
    ...tx.aclRoles.all(),
    ...tx.aclTokens.all(),
    ...tx.aclAuthMethods.all(),
    ...tx.aclBindingRules.all(),
    tx.autopilotConfig() ?? {},
    tx.dataSet()?.TakeoverPlan ?? {},
    tx.caRoots()?.Configuration ?? {},
  ]
}

/** Memoized by identity: a record remains the same object until it changes. */
const texts = new WeakMap<object, string>()

function textOf(record: object): string {
  const known = texts.get(record)
  if (known !== undefined) return known
  const text = JSON.stringify(record, (key, value: unknown) => {
    if (UNSTEADY.test(key)) return undefined
    return typeof value === 'bigint' ? String(value) : value
  })
  texts.set(record, text)
  return text
}

/** Dumps all tables, one string per record, for comparison before and after a request. */
export function recordsIn(state: State): readonly string[] {
  return state.read((tx) => recordsOf(tx).map(textOf)).value
}

/** Creates tokens on demand, one per distinct rule set. */
export class Tokens {
  readonly #state: State
  readonly #made = new Map<string, string>()

  constructor(state: State) {
    this.#state = state
  }

  /** @returns the secret of a token with exactly these rules */
  async with(rules: string): Promise<string> {
    const known = this.#made.get(rules)
    if (known !== undefined) return known
    const ID = `eeeeeeee-0000-4000-8000-${String(this.#made.size + 1).padStart(12, '0')}`
    this.#made.set(rules, ID)
    await this.#state.write((tx) => {
      tx.putAclPolicy(ACLPolicy.of({ ID, Name: ID, Rules: rules }))
      tx.putAclToken(ACLToken.of({ AccessorID: ID, SecretID: ID, Policies: [{ ID, Name: ID }] }))
    })
    return ID
  }
}

function guardedServers(context: TestContext): Promise<TestServers> {
  const acl = { enabled: true, default_policy: 'deny', tokens: { initial_management: MANAGEMENT } }
  return testServers(context, { acl, bootstrap_expect: 1, disable_coordinates: true })
}

export async function guardedServer(context: TestContext): Promise<TestServer> {
  return (await guardedServers(context)).start(SERVER)
}

/** The server's node name, if a client agent has the name SERVER. */
export const SERVER_OF_CLIENT = 's0'

/**
 * Starts a server, and a client agent that takes the place of `guardedServer()`. The agent does not enable ACLs itself,
 * and its agent token may do everything.
 */
export async function guardedClientAgent(context: TestContext) {
  const servers = await guardedServers(context)
  const server = await servers.start(SERVER_OF_CLIENT)
  const settings = { acl: { tokens: { agent: MANAGEMENT } }, disable_coordinates: true, ui_config: { enabled: true } }
  const client = await servers.startClientAgent(SERVER, settings)
  await eventually(
    'the agent is in the catalog',
    () => server.agent.core.state.read((tx) => tx.checks.ofNode(SERVER).length > 0).value,
  )
  return { server, client }
}

export interface Said {
  readonly status: number
  readonly body: string
}

const connections = new Agent({ keepAlive: true })

/** Sends one request. For a streaming response, returns only the status. */
export function send(
  address: string,
  { method, path, token, body }: { method: string; path: string; token: string; body?: object | string | undefined },
): Promise<Said> {
  return new Promise((resolve, reject) => {
    const text = typeof body === 'object' ? JSON.stringify(body) : (body ?? '')
    const headers = { ...(token !== '' && { 'X-Consul-Token': token }), 'Content-Length': Buffer.byteLength(text) }
    const out = httpRequest(`http://${address}${path}`, { method, agent: connections, headers }, (response) => {
      const status = response.statusCode ?? 0
      const endless = /\/(?:monitor|metrics\/stream)/.test(path) && status === 200
      const chunks: Buffer[] = []
      response.on('data', (chunk: Buffer) => chunks.push(chunk))
      response.on('error', reject)
      response.on('end', () => resolve({ status, body: Buffer.concat(chunks).toString('latin1') }))
      if (!endless) return
      resolve({ status, body: '' })
      out.destroy()
    })
    out.on('error', reject)
    out.end(text)
  })
}
