/**
 * Converts service and check definitions from configuration files to the request bodies of the agent API.
 *
 * Definitions from files and from `/v1/agent/service/register` then share one code path. Keys are renamed to Consul's
 * JSON names, except user-defined keys (`meta`, headers, proxy options).
 */

import { isCheckStatus } from '#checks'
import { type ConfigProblems, configError } from './errors.ts'
import { CHECK_CONFIG_KEYS, SERVICE_CONFIG_KEYS } from './keys-definitions.ts'
import type { ConfigKeySpec, ConfigKeyTable } from './spec.ts'
import { type ConfigTree, type ConfigTreeValue, describeConfigKeySource } from './tree.ts'

/** A JSON value in a service or check definition. */
export type DefinitionJsonValue =
  string | number | boolean | DefinitionJsonValue[] | { readonly [key: string]: DefinitionJsonValue }

/** JSON body of `/v1/agent/service/register`. `Name` is set and `Port` is between 0 and 65535. */
export interface ServiceDefinitionBody {
  readonly [key: string]: DefinitionJsonValue
}
/** JSON body of `/v1/agent/check/register`. */
export type CheckDefinitionBody = ServiceDefinitionBody

const places = new WeakMap<object, string>()

/** Returns the source position of a definition, such as `server.hcl:3`. */
export function definitionSourcePosition(definition: ServiceDefinitionBody | CheckDefinitionBody): string {
  return places.get(definition) ?? 'its default'
}

/** Words in configuration keys that have special capitalization in API field names, such as `tls` → `TLS`. */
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
/**
 * Configuration keys that have a different name in the agent API's request bodies, or no equivalent there (undefined).
 */
const RENAMED: Readonly<Record<string, string | undefined>> = {
  namespace: undefined,
  partition: undefined,
  script: undefined,
  destination_namespace: 'DestinationNamespace',
  destination_partition: 'DestinationPartition',
}

/**
 * Converts a configuration key to its agent API field name, such as `tls_server_name` to `TLSServerName`. Returns
 * undefined if the API has no such field.
 */
export function configKeyToApiField(key: string): string | undefined {
  if (Object.hasOwn(RENAMED, key)) return RENAMED[key]
  return key
    .split('_')
    .map((word) => WORDS[word] ?? word.charAt(0).toUpperCase() + word.slice(1))
    .join('')
}

/**
 * Keys that determine a check's type. A check that has the legacy `script` key and none of these keys gets a specific
 * error, instead of a misleading error about a missing `ttl`.
 */
const CHECK_KINDS: readonly string[] = [
  ...['http', 'tcp', 'udp', 'grpc', 'h2ping', 'args', 'script_args', 'os_service', 'ttl'],
  ...['alias_service', 'alias_node', 'docker_container_id'],
]

/**
 * Removes checks that use only Consul's legacy `script` key. Each removed check produces an error that recommends
 * `args` instead.
 */
function withoutScripts(checks: readonly ConfigTree[], problems: ConfigProblems): ConfigTree[] {
  return checks.filter((check) => {
    if (check['script'] === undefined || CHECK_KINDS.some((kind) => check[kind] !== undefined)) return true
    const problem = 'this key is no longer supported: use args, such as ["/usr/local/bin/check-web"]'
    const place = describeConfigKeySource(check, 'script')
    problems.add(configError('CONFIG_INVALID_VALUE', { key: 'check.script', place, problem }))
    return false
  })
}

/** Consul accepts any initial status in a file, and generated files have values such as "failing". */
function withKnownStatus(check: ConfigTree, warnings: string[]): ConfigTree {
  const { status } = check
  if (typeof status !== 'string' || status === '' || isCheckStatus(status)) return check
  const place = describeConfigKeySource(check, 'status')
  warnings.push(
    `Check status ${JSON.stringify(status)} at ${place} is not passing, warning or critical: the check starts as critical`,
  )
  return { ...check, status: 'critical' }
}

/** Removes legacy `script` checks from a service and its sidecar, and replaces unknown statuses. */
function withUsableChecks(service: ConfigTree, problems: ConfigProblems, warnings: string[]): ConfigTree {
  const { check, checks, connect } = service
  const out = { ...service }
  if (isTree(check) && withoutScripts([check], problems).length === 0) delete out['check']
  else if (isTree(check)) out['check'] = withKnownStatus(check, warnings)
  if (checks !== undefined)
    out['checks'] = withoutScripts(trees(checks), problems).map((each) => withKnownStatus(each, warnings))
  if (isTree(connect) && isTree(connect['sidecar_service'])) {
    out['connect'] = { ...connect, sidecar_service: withUsableChecks(connect['sidecar_service'], problems, warnings) }
  }
  return out
}

const isTree = (value: ConfigTreeValue | undefined): value is ConfigTree =>
  typeof value === 'object' && !Array.isArray(value)

/** Returns the request bodies for `service` and `services`. Errors are added to `problems`. */
export function buildServiceDefinitions(
  tree: ConfigTree,
  problems: ConfigProblems,
  warnings: string[],
): ServiceDefinitionBody[] {
  const seen = new Map<string, string>()
  return [...trees(tree['service']), ...trees(tree['services'])].map((service) => {
    const { name, id, port } = service
    const place = firstPlace(service)
    if (typeof name !== 'string' || name === '') {
      problems.add(configError('CONFIG_INVALID_VALUE', { key: 'service', place, problem: 'the service has no name' }))
    }
    if (typeof port === 'number' && (port < 0 || port > 65535)) {
      const problem = `port ${port} of service "${name}" is not between 0 and 65535`
      problems.add(
        configError('CONFIG_INVALID_VALUE', {
          key: 'service.port',
          place: describeConfigKeySource(service, 'port'),
          problem,
        }),
      )
    }
    const key = typeof id === 'string' && id !== '' ? id : String(name)
    const before = seen.get(key)
    if (before !== undefined) {
      const problem = `service "${key}" is already defined at ${before}; use a different id`
      problems.add(configError('CONFIG_INVALID_VALUE', { key: 'service', place, problem }))
    }
    seen.set(key, place)
    return placed(body(withUsableChecks(service, problems, warnings), SERVICE_CONFIG_KEYS), place)
  })
}

/** Returns the request bodies for `check` and `checks`. Errors are added to `problems`. */
export function buildCheckDefinitions(
  tree: ConfigTree,
  problems: ConfigProblems,
  warnings: string[],
): CheckDefinitionBody[] {
  return withoutScripts([...trees(tree['check']), ...trees(tree['checks'])], problems).map((check) => {
    const hasName = ['name', 'id', 'check_id'].some((key) => typeof check[key] === 'string' && check[key] !== '')
    if (!hasName) {
      problems.add(
        configError('CONFIG_INVALID_VALUE', {
          key: 'check',
          place: firstPlace(check),
          problem: 'the check has neither a name nor an id',
        }),
      )
    }
    const definition = body(withKnownStatus(check, warnings), CHECK_CONFIG_KEYS)
    return placed({ ...definition, Name: definition.Name || definition.CheckID || '' }, firstPlace(check))
  })
}

function placed<T extends object>(definition: T, place: string): T {
  places.set(definition, place)
  return definition
}

function trees(value: ConfigTreeValue | undefined): ConfigTree[] {
  if (!Array.isArray(value)) return []
  return value.filter(isTree)
}

function firstPlace(tree: ConfigTree): string {
  const [first] = Object.keys(tree)
  return first === undefined ? 'an empty block' : describeConfigKeySource(tree, first)
}

function body(tree: ConfigTree, table: ConfigKeyTable): ServiceDefinitionBody {
  const out: { [key: string]: DefinitionJsonValue } = {}
  for (const [key, value] of Object.entries(tree)) {
    const name = configKeyToApiField(key)
    const spec = table[key]
    // A check's `id` and `check_id` are synonyms. Map both to `CheckID`, the only spelling that all registration
    // endpoints accept.
    const bodyName = key === 'id' && Object.hasOwn(table, 'check_id') ? 'CheckID' : name
    if (bodyName !== undefined && spec) out[bodyName] = bodyValue(value, spec)
  }
  return out
}

function bodyValue(value: ConfigTreeValue, spec: ConfigKeySpec): DefinitionJsonValue {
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
