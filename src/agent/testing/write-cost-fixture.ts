/**
 * Test fixture: registrations, ACL objects and configuration files as subjects of growth.test.ts, and what they cost. Every
 * request passes a client agent, and registrations also a second datacenter. No check runs, so nothing is dialed.
 */
import assert from 'node:assert/strict'
import { generateKeyPairSync } from 'node:crypto'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { errorMessageOf, HanseError, seededRandom, systemClock } from '#base'
import * as codec from '#codec'
import { catalog, seedAcls } from '#endpoints'
import { StoredRoots } from '#state'
import { clientAgentOf, MemoryTransport } from '../../api/testing/client-agent-fixture.ts'
import { emptyAgent, httpRequest, serveApi, twoDatacenters } from '../../api/testing/fixture.ts'
import type { Computed, Subject } from '../../codec/testing/growth-fixture.ts'
import { countScans } from '../../codec/testing/scan-count-fixture.ts'
import { NODE, proxyWatcherFor, watchOptions } from '../../proxy-watch/testing/watcher-fixture.ts'
import { encodedSizeOf, renderForNewestEnvoy } from '../../xds/testing/rendered-size-fixture.ts'
import { CONFIG_KEYS } from '../config/keys.ts'
import { loadConfig } from '../config/load.ts'
import type { ConfigKeySpec, ConfigKeyTable } from '../config/spec.ts'
import { enforceCatalogLimits } from '../services/catalog-limits.ts'
import { initialCheckRecord } from '../services/definitions.ts'
import { DEFAULT_PORT_RANGES } from '../services/port-ranges.ts'
import { LocalServices } from '../services/services.ts'

export interface MeasuredSubject extends Subject {
  /** Submits an input and uses it. The cost has scanned items and bytes. Throws if an accepted input cannot be read. */
  costOf(input: unknown): Promise<{ problem: string | undefined; cost: Record<string, number> }>
}
export type Subjects = { readonly subjects: Readonly<Record<string, MeasuredSubject>> } & AsyncDisposable

/** Submits an input, and returns why it was rejected. With `bytes`, it also uses the input, and records the outputs' sizes. */
type Submit = (input: unknown, bytes?: Record<string, number>) => Promise<string | undefined>

const measured = (schema: codec.Kind<unknown>, examples: readonly object[], submit: Submit): MeasuredSubject => ({
  schema,
  examples,
  problemOf: (input) => submit(input),
  async costOf(input) {
    const cost: Record<string, number> = {}
    let problem: string | undefined
    cost['work'] = await countScans(async () => {
      problem = await submit(input, cost)
    })
    return { problem, cost }
  },
})

const ROOT = 'aaaaaaaa-0000-4000-8000-000000000001'
const from =
  (first: number): Computed =>
  ({ n }) =>
    first + n
const padded =
  (before: string, after: string): Computed =>
  ({ size = 0 }) =>
    before.padEnd(size - after.length, 'a') + after

function httpOf(port: number) {
  const send = async (method: string, path: string, input?: unknown, token = ROOT) => {
    const given = { headers: { 'X-Consul-Token': token }, ...(input !== undefined && { body: JSON.stringify(input) }) }
    const { status, body } = await httpRequest(
      port,
      method,
      `/v1/${path}${path.includes('?') ? '&' : '?'}dc=dc1`,
      given,
    )
    return { text: body.toString(), problem: status === 200 ? undefined : `${status} ${body.subarray(0, 300)}` }
  }
  const must = async (...request: Parameters<typeof send>) => {
    const { text, problem } = await send(...request)
    assert.equal(problem, undefined, `${request[0]} ${request[1].slice(0, 80)}: ${problem}`)
    return text
  }
  return { send, must }
}

const Ports = [{ Name: 'p{n}', Port: from(100) }]
const TaggedAddresses = { 't{n}': { Address: '127.0.0.1', Port: from(2000) } }
const upstream = { DestinationName: 'u{n}', LocalBindPort: from(30_000) }
const SIDECAR = { DestinationServiceName: 'web', LocalServicePort: 80, Upstreams: [upstream] }
const lua = { Name: 'builtin/lua', Arguments: { Listener: 'outbound', Script: '-- {n}' } }
const SERVICES = [
  { Kind: 'connect-proxy', Port: 21_000, Proxy: SIDECAR },
  ...[
    { LocalServicePorts: Ports },
    { Expose: { Paths: [{ Path: '/p{n}', ListenerPort: from(10_000), LocalPathPort: 80 }] } },
    { AccessLogs: { Enabled: true, TextFormat: '%PROTOCOL% ' } },
    { AccessLogs: { Enabled: true, JSONFormat: padded('{"a":"', '"}') } },
    { EnvoyExtensions: [() => lua] },
  ].map((more) => ({ Kind: 'connect-proxy', Port: 21_000, Proxy: { ...SIDECAR, ...more } })),
  { Ports },
  {
    Kind: 'mesh-gateway',
    Port: 8443,
    TaggedAddresses,
    Proxy: { Config: { envoy_gateway_bind_tagged_addresses: true } },
  },
  {
    Kind: 'mesh-gateway',
    Port: 8443,
    Proxy: { Config: { envoy_gateway_bind_addresses: { 'b{n}': { address: '127.0.0.1', port: from(3000) } } } },
  },
]

/** Registrations through the agent's API, the catalog's, and transactions. */
export async function openRegistrations(): Promise<Subjects> {
  const datacenters = await twoDatacenters()
  const { state } = datacenters.dc1
  const endpoints = clientAgentOf(new MemoryTransport(datacenters.dc2.endpoints))
  endpoints.serversChanged()
  const stub = emptyAgent()
  let unsynced: unknown
  const registerService: typeof stub.local.registerService = async (definition, { authorize }) => {
    const plans = new LocalServices(DEFAULT_PORT_RANGES.sidecar).plan(definition, 'http', { scripts: true })
    const held = { node: NODE, services: () => [], checks: () => [] }
    authorize({ services: plans.map(({ entry }) => entry.service), checks: [], held })
    for (const { entry, checks } of plans) enforceCatalogLimits(entry.service, checks)
    for (const { entry, checks } of plans) {
      const Checks = checks.slice(0, 60).map((spec) => initialCheckRecord(spec, NODE, entry.service))
      const request = { Datacenter: 'dc1', Node: NODE, Address: '127.0.0.1', Service: entry.service, Checks }
      await endpoints.call(catalog.register, codec.RegisterRequest.of(request)).catch((error) => (unsynced = error))
    }
  }
  const api = await serveApi(endpoints, {
    agent: { ...stub, remoteScriptChecks: true, local: { ...stub.local, registerService } },
  })
  const { send, must } = httpOf(api.port)
  await state.write((tx) => tx.putCaRoots(StoredRoots.of({ ClusterID: '00000000-0000-0000-0000-000000000000' })))
  await must('PUT', 'config', { Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } })

  async function renderedBytes(): Promise<number> {
    const { proxies } = proxyWatcherFor(datacenters.dc1)
    let bytes = 0
    try {
      for (const { ID, Kind } of state.read((tx) => tx.services.ofNode(NODE)).value) {
        if (Kind !== 'connect-proxy' && Kind !== 'mesh-gateway') continue
        const { proxyConfig } = await proxies.get({ id: ID }, watchOptions())
        bytes += encodedSizeOf(renderForNewestEnvoy(proxyConfig))
      }
    } finally {
      proxies.close()
    }
    return bytes
  }

  const submitTo =
    (path: string, bodyOf = (input: unknown) => input): Submit =>
    async (input, bytes) => {
      await state.write((tx) => {
        for (const { Node } of tx.nodes.all()) tx.deleteNode(Node)
      })
      await state.write((tx) => tx.putNode(codec.Node.of({ Node: NODE, Address: '127.0.0.1' })))
      unsynced = undefined
      const { problem } = await send('PUT', path, bodyOf(input))
      assert.equal(unsynced, undefined, 'the agent accepted what the catalog rejects')
      if (problem !== undefined || bytes === undefined) return problem
      bytes['catalog'] = (await must('GET', `catalog/node-services/${NODE}`)).length
      bytes['checks'] = (await must('GET', 'health/state/any')).length
      bytes['xDS'] = await renderedBytes()
      return undefined
    }

  const ttl = { TTL: '10s' }
  const check = { CheckID: 'c{n}', ServiceID: 'web' }
  const services = SERVICES.map((service) => ({ ID: 'web', Service: 'web', ...service }))
  const node = { Node: NODE, Address: '127.0.0.1' }
  const subjects = {
    agent: measured(
      codec.AgentServiceDefinition,
      [
        ...SERVICES,
        { Check: ttl, Checks: [ttl] },
        { Check: { Args: ['a'], Interval: '10s' }, Checks: [{ Args: ['a'], Interval: '10s' }] },
      ].map((service) => ({ Name: 'web', ...service })),
      submitTo('agent/service/register'),
    ),
    catalog: measured(
      codec.RegisterRequest,
      [
        ...services.map((Service) => ({ ...node, Service })),
        { ...node, Service: { ID: 'web', Service: 'web' }, Check: { CheckID: 'c' }, Checks: [check] },
      ],
      submitTo('catalog/register'),
    ),
    txn: measured(
      codec.struct('Body', { Ops: codec.list(codec.TxnBodyOp) }),
      [
        ...services.map((Service) => ({ Service: { Verb: 'set', Node: NODE, Service } })),
        { Node: { Verb: 'set', Node: node } },
        { Check: { Verb: 'set', Check: { Node: NODE, CheckID: 'c{n}' } } },
        { KV: { Verb: 'set', Key: 'k{n}' } },
      ].map((operation) => ({ Ops: [operation] })),
      submitTo('txn', (input) => Reflect.get(Object(input), 'Ops')),
    ),
    namespace: measured(
      codec.NamespacePolicy,
      [
        {
          Namespace: 'shop',
          Audit: true,
          Exceptions: [{ Service: 'web', Port: from(1) }],
          JoiningPods: [{ Name: 'p{n}', Addresses: [() => '127.0.0.1'] }],
        },
        { Namespace: 'kube-system', NameServers: [() => '127.0.0.1'] },
      ],
      async (input, bytes) => {
        const { problem } = await send('PUT', 'internal/namespace-policies', input)
        if (problem === undefined && bytes) bytes['list'] = (await must('GET', 'internal/namespace-policies')).length
        if (problem === undefined)
          await must('PUT', 'internal/namespace-policies', { Namespace: Reflect.get(Object(input), 'Namespace') })
        return problem
      },
    ),
  }
  return {
    subjects,
    async [Symbol.asyncDispose]() {
      await api.close()
      endpoints.close()
      await datacenters.close()
    },
  }
}

const scalarHcl = (value: unknown): string =>
  Array.isArray(value)
    ? `[${value.map(scalarHcl).join(', ')}]`
    : typeof value === 'object' && value !== null
      ? `{\n${toHcl(value)}}`
      : JSON.stringify(value)
const toHcl = (object: unknown): string =>
  Object.entries(Object(object))
    .map(([key, value]) => `${JSON.stringify(key)} = ${scalarHcl(value)}\n`)
    .join('')

/** Each kind of ACL object, and the rules of a policy in both syntaxes. */
export async function openAclObjects(): Promise<Subjects> {
  const datacenters = await twoDatacenters({ acl: { enabled: true, defaultPolicy: 'deny' } })
  const { dc1 } = datacenters
  await seedAcls(dc1.state, { clock: systemClock, random: seededRandom(1) }, { primary: true, initialManagement: ROOT })
  const endpoints = clientAgentOf(new MemoryTransport(dc1.endpoints))
  endpoints.serversChanged()
  const api = await serveApi(endpoints)
  const { send, must } = httpOf(api.port)
  const key = generateKeyPairSync('ed25519').publicKey.export({ type: 'spki', format: 'pem' })
  const Config = {
    JWTValidationPubKeys: [() => key],
    BoundAudiences: ['a{n}'],
    ClaimMappings: { 'c{n}': 'v{n}' },
    ListClaimMappings: { 'c{n}': 'v{n}' },
  }
  await must('PUT', 'acl/auth-method', { Name: 'jwt', Type: 'jwt', Config: { JWTValidationPubKeys: [key] } })
  await must('PUT', 'acl/role', { Name: 'shared' })

  const submitTo =
    (kind: string, list: string, bodyOf = (input: unknown) => input): Submit =>
    async (input, bytes) => {
      const { problem, text } = await send('PUT', `acl/${kind}`, bodyOf(input))
      if (problem !== undefined) return problem
      const { ID, AccessorID, Name, SecretID } = JSON.parse(text)
      if (bytes) {
        bytes['list'] = (await must('GET', `acl/${list}`)).length
        const isLinked = kind === 'policy' || kind === 'role'
        const link = { [kind === 'role' ? 'Roles' : 'Policies']: [{ ID }] }
        const token = isLinked ? JSON.parse(await must('PUT', 'acl/token', link)) : { AccessorID, SecretID }
        if (token.SecretID) {
          await must('GET', 'agent/members', undefined, token.SecretID)
          bytes['expanded'] = (await must('GET', `acl/token/${token.AccessorID}?expanded=true`)).length
        }
        if (isLinked) await must('DELETE', `acl/token/${token.AccessorID}`)
      }
      await must('DELETE', `acl/${kind}/${AccessorID ?? ID ?? Name}`)
      return undefined
    }
  const links = [
    { Policies: [{ Name: 'global-management' }] },
    { ServiceIdentities: [{ ServiceName: 's{n}' }] },
    { NodeIdentities: [{ NodeName: 'n{n}', Datacenter: 'dc1' }] },
    { TemplatedPolicies: [{ TemplateName: 'builtin/service', TemplateVariables: { name: 's{n}' } }] },
  ]
  const rule = codec.struct('Rule', { policy: codec.string })
  const rules = codec.struct('Rules', { key_prefix: codec.map(rule), service: codec.map(codec.list(rule)) })
  const read = { policy: 'read' }
  const rulesIn = (format: (input: unknown) => string) =>
    measured(
      rules,
      [{ key_prefix: { 'K{n}': read }, service: { 'S{n}': [read] } }],
      submitTo('policy', 'policies', (input) => ({ Name: 'p', Rules: format(input) })),
    )
  const subjects = {
    token: measured(codec.ACLToken, [...links, { Roles: [{ Name: 'shared' }] }], submitTo('token', 'tokens')),
    role: measured(
      codec.ACLRole,
      links.map((link) => ({ Name: 'r', ...link })),
      submitTo('role', 'roles'),
    ),
    policy: measured(codec.ACLPolicy, [{ Name: 'p', Rules: '# ' }], submitTo('policy', 'policies')),
    'HCL rules': rulesIn(toHcl),
    'JSON rules': rulesIn((input) => JSON.stringify(input)),
    'auth method': measured(
      codec.ACLAuthMethod,
      [{ Name: 'm', Type: 'jwt', Config }],
      submitTo('auth-method', 'auth-methods'),
    ),
    'binding rule': measured(
      codec.ACLBindingRule,
      [{ AuthMethod: 'jwt', BindType: 'service', BindName: 'b', Selector: padded('value.a == "', '"') }],
      submitTo('binding-rule', 'binding-rules'),
    ),
  }
  return {
    subjects,
    async [Symbol.asyncDispose]() {
      await api.close()
      endpoints.close()
      await datacenters.close()
    },
  }
}

const schemaOfKeys = (keys: ConfigKeyTable = {}): codec.Kind<unknown> =>
  codec.struct('Section', Object.fromEntries(Object.entries(keys).map(([name, spec]) => [name, schemaOfKey(spec)])))

function schemaOfKey({ kind, keys }: ConfigKeySpec): codec.Kind<unknown> {
  const { any, int, list, map, string } = codec
  if (kind === 'object') return schemaOfKeys(keys)
  if (kind === 'objects') return list(schemaOfKeys(keys))
  if (kind === 'objects by name') return map(schemaOfKeys(keys))
  if (kind === 'strings') return list(string)
  if (kind === 'lists by name') return map(list(string))
  if (kind === 'string map' || kind === 'durations by name') return map(string)
  if (kind === 'any') return map(any)
  return kind === 'string' || kind === 'duration' ? string : int
}

/** An agent's configuration in both syntaxes, as `hanse validate` loads it. */
export function openFiles(): Subjects {
  const folder = mkdtempSync(join(tmpdir(), 'hanse-growth-'))
  const service = { name: 's{n}', port: 80, connect: { sidecar_service: { port: from(1000) } } }
  const check = { name: 'c{n}', ttl: '10s' }
  const examples = [{}, { services: [service] }, { checks: [check] }, { service: [{ name: 'web', checks: [check] }] }]
  const fileIn = (name: string, format: (input: unknown) => string) =>
    measured(schemaOfKeys(CONFIG_KEYS), examples, async (input, bytes = {}) => {
      const path = join(folder, name)
      writeFileSync(path, format(input))
      try {
        const { warnings } = loadConfig({ paths: [path], args: ['-dev'] })
        bytes['messages'] = warnings.join('').length
        return undefined
      } catch (error) {
        if (!(error instanceof HanseError)) throw error
        bytes['messages'] = errorMessageOf(error).length
        return errorMessageOf(error)
      }
    })
  return {
    subjects: { HCL: fileIn('a.hcl', toHcl), JSON: fileIn('a.json', (input) => JSON.stringify(input)) },
    [Symbol.asyncDispose]: async () => rmSync(folder, { recursive: true }),
  }
}
