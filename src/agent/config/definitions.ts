/**
 * Service and check definitions of files → bodies as the agent's API takes them.
 *
 * A definition from a file and one from `/v1/agent/service/register` so take the same path from here on. Key names
 * become Consul's JSON names; what belongs to the user (`meta`, headers, options of a proxy) keeps its keys.
 */

import { type ConfigProblems, configError } from './errors.ts'
import { CHECK_KEYS, SERVICE_KEYS } from './keys-definitions.ts'
import type { KeySpec, KeyTable } from './spec.ts'
import { placeOf, type Tree, type TreeValue } from './tree.ts'

/** A value in the definition of a service or check, as JSON has it. */
export type DefinitionValue =
  | string
  | number
  | boolean
  | DefinitionValue[]
  | { readonly [key: string]: DefinitionValue }

/** JSON body of `/v1/agent/service/register`: `Name` is there, `Port` is 0 to 65535. */
export interface ServiceDefinitionBody {
  readonly [key: string]: DefinitionValue
}
/** JSON body of `/v1/agent/check/register`. */
export type CheckDefinitionBody = ServiceDefinitionBody

const places = new WeakMap<object, string>()

/** Where a definition begins, `server.hcl:3`. */
export function placeOfDefinition(definition: ServiceDefinitionBody | CheckDefinitionBody): string {
  return places.get(definition) ?? 'its default'
}

/** Words of a key that are not simply capitalised. */
const WORDS: Readonly<Record<string, string>> = {
  id: 'ID',
  http: 'HTTP',
  tcp: 'TCP',
  udp: 'UDP',
  ttl: 'TTL',
  grpc: 'GRPC',
  tls: 'TLS',
  os: 'OS',
  h2ping: 'H2PING',
  json: 'JSON',
}
/** Keys that the bodies do not have, or have under another name. */
const RENAMED: Readonly<Record<string, string | undefined>> = {
  namespace: undefined,
  partition: undefined,
  script: undefined,
  destination_namespace: 'DestinationNamespace',
  destination_partition: 'DestinationPartition',
}

/** `tls_server_name` → `TLSServerName`; undefined for keys that a body cannot have. */
export function bodyKey(key: string): string | undefined {
  if (Object.hasOwn(RENAMED, key)) return RENAMED[key]
  return key
    .split('_')
    .map((word) => WORDS[word] ?? word.charAt(0).toUpperCase() + word.slice(1))
    .join('')
}

/** Keys that say what a check does. One without any of them would be refused for a missing `ttl`, which misleads. */
const CHECK_KINDS: readonly string[] = [
  ...['http', 'tcp', 'udp', 'grpc', 'h2ping', 'args', 'script_args', 'os_service', 'ttl'],
  ...['alias_service', 'alias_node', 'docker_container_id'],
]

/** Takes out checks that have only `script`, a key of older versions of Consul, and says what replaces it. */
function withoutScripts(checks: readonly Tree[], problems: ConfigProblems): Tree[] {
  return checks.filter((check) => {
    if (check['script'] === undefined || CHECK_KINDS.some((kind) => check[kind] !== undefined)) return true
    const problem = 'it is not supported any more: use args, such as ["/usr/local/bin/check-web"]'
    const place = placeOf(check, 'script')
    problems.add(configError('CONFIG_INVALID_VALUE', { key: 'check.script', place, problem }))
    return false
  })
}

/** A service, and the sidecar in it, without checks that have only `script`. */
function withUsableChecks(service: Tree, problems: ConfigProblems): Tree {
  const { check, checks, connect } = service
  const out = { ...service }
  if (isTree(check) && withoutScripts([check], problems).length === 0) delete out['check']
  if (checks !== undefined) out['checks'] = withoutScripts(trees(checks), problems)
  if (isTree(connect) && isTree(connect['sidecar_service'])) {
    out['connect'] = { ...connect, sidecar_service: withUsableChecks(connect['sidecar_service'], problems) }
  }
  return out
}

const isTree = (value: TreeValue | undefined): value is Tree => typeof value === 'object' && !Array.isArray(value)

/** Bodies of the services in `service` and `services`; faults go to `problems`. */
export function serviceBodies(tree: Tree, problems: ConfigProblems): ServiceDefinitionBody[] {
  const seen = new Map<string, string>()
  return [...trees(tree['service']), ...trees(tree['services'])].map((service) => {
    const { name, id, port } = service
    const place = firstPlace(service)
    if (typeof name !== 'string' || name === '') {
      problems.add(configError('CONFIG_INVALID_VALUE', { key: 'service', place, problem: 'it has no name' }))
    }
    if (typeof port === 'number' && (port < 0 || port > 65535)) {
      const problem = `port ${port} of service "${name}" is not 0 to 65535`
      problems.add(
        configError('CONFIG_INVALID_VALUE', { key: 'service.port', place: placeOf(service, 'port'), problem }),
      )
    }
    const key = typeof id === 'string' && id !== '' ? id : String(name)
    const before = seen.get(key)
    if (before !== undefined) {
      const problem = `service "${key}" was defined at ${before}; give it another id`
      problems.add(configError('CONFIG_INVALID_VALUE', { key: 'service', place, problem }))
    }
    seen.set(key, place)
    return placed(body(withUsableChecks(service, problems), SERVICE_KEYS), place)
  })
}

/** Bodies of the checks in `check` and `checks`; faults go to `problems`. */
export function checkBodies(tree: Tree, problems: ConfigProblems): CheckDefinitionBody[] {
  return withoutScripts([...trees(tree['check']), ...trees(tree['checks'])], problems).map((check) => {
    const hasName = ['name', 'id', 'check_id'].some((key) => typeof check[key] === 'string' && check[key] !== '')
    if (!hasName) {
      problems.add(
        configError('CONFIG_INVALID_VALUE', {
          key: 'check',
          place: firstPlace(check),
          problem: 'it has neither name nor id',
        }),
      )
    }
    const definition = body(check, CHECK_KEYS)
    return placed({ ...definition, Name: definition.Name || definition.CheckID || '' }, firstPlace(check))
  })
}

function placed<T extends object>(definition: T, place: string): T {
  places.set(definition, place)
  return definition
}

function trees(value: TreeValue | undefined): Tree[] {
  if (!Array.isArray(value)) return []
  return value.filter(isTree)
}

function firstPlace(tree: Tree): string {
  const [first] = Object.keys(tree)
  return first === undefined ? 'an empty block' : placeOf(tree, first)
}

function body(tree: Tree, table: KeyTable): ServiceDefinitionBody {
  const out: { [key: string]: DefinitionValue } = {}
  for (const [key, value] of Object.entries(tree)) {
    const name = bodyKey(key)
    const spec = table[key]
    // A check's `id` and `check_id` are one, and only the latter exists in every body.
    const bodyName = key === 'id' && Object.hasOwn(table, 'check_id') ? 'CheckID' : name
    if (bodyName !== undefined && spec) out[bodyName] = bodyValue(value, spec)
  }
  return out
}

function bodyValue(value: TreeValue, spec: KeySpec): DefinitionValue {
  if (!spec.keys || typeof value !== 'object') return value
  if (Array.isArray(value)) return trees(value).map((item) => body(item, spec.keys ?? {}))
  if (spec.kind !== 'objects by name') return body(value, spec.keys)
  return Object.fromEntries(
    Object.entries(value).map(([name, item]) => [
      name,
      typeof item === 'object' && !Array.isArray(item) ? body(item, spec.keys ?? {}) : item,
    ]),
  )
}
