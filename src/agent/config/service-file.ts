/**
 * Reads service definitions from configuration files, for `hanse services register FILE` and `deregister FILE`.
 */
import { decodeConfigTree } from './decode.ts'
import { buildServiceDefinitions, type ServiceDefinitionBody } from './definitions.ts'
import { ConfigProblems } from './errors.ts'
import { readConfigSources } from './files.ts'
import { CONFIG_KEYS } from './keys.ts'
import { mergeConfigTreeInto } from './merge.ts'
import type { ConfigKeyTable } from './spec.ts'
import { type ConfigTree, describeConfigKeySource } from './tree.ts'

/**
 * The key table for service definition files. Only `service` and `services` are validated, so that a client agent's
 * configuration file can be used unchanged.
 */
const FILE_KEYS: ConfigKeyTable = Object.fromEntries(
  Object.entries(CONFIG_KEYS).map(([key, spec]) => [
    key,
    key === 'service' || key === 'services' ? spec : { kind: 'any', status: 'used' },
  ]),
)

const DEFINITIONS: ReadonlySet<string> = new Set(['service', 'services', 'check', 'checks'])

/**
 * Whether the files contain only services and checks, and no agent settings.
 * @throws the errors of `readServiceFiles()`
 */
export function hasOnlyServicesAndChecks(paths: readonly string[], format?: 'json' | 'hcl'): boolean {
  const sources = readConfigSources(
    paths.map((path) => ({ type: 'file', path })),
    format,
  )
  const keys = sources.flatMap(({ value }) => Object.keys(value))
  return keys.length > 0 && keys.every((key) => DEFINITIONS.has(key.toLowerCase()))
}

/**
 * Reads the services in HCL or JSON files and directories: `service { … }` or `services = [ … ]`.
 *
 * @returns the request bodies for `/v1/agent/service/register`, in order, and warnings about ignored keys
 * @throws HanseError CONFIG_*, HCL_SYNTAX, JSON_SYNTAX, TEXT_TOO_LARGE
 */
export function readServiceFiles(paths: readonly string[]): {
  readonly services: readonly ServiceDefinitionBody[]
  readonly warnings: readonly string[]
  readonly repeatedKeys: readonly string[]
} {
  const warnings: string[] = []
  const problems = new ConfigProblems()
  const tree: ConfigTree = {}
  for (const { name, value } of readConfigSources(
    paths.map((path) => ({ type: 'file', path })),
    undefined,
  )) {
    mergeConfigTreeInto(tree, decodeConfigTree(value, FILE_KEYS, { file: name, problems, warnings }))
  }
  for (const key of ['check', 'checks']) {
    if (tree[key] !== undefined) {
      warnings.push(
        `Key "${key}" at ${describeConfigKeySource(tree, key)} is ignored: only services and their nested checks are read`,
      )
    }
  }
  const services = buildServiceDefinitions(tree, problems, warnings)
  problems.throwIfAny()
  const repeatedKeys = problems.repeatedKeys.map(({ key }) => key).filter((key) => /^services?\b/.test(key))
  return { services, warnings, repeatedKeys }
}
