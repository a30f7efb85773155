/**
 * Validation of service and check definitions, with the error texts that Consul's clients expect.
 *
 * The same rules apply to definitions in request bodies and in configuration files. The codec parses the definitions,
 * and this file checks their semantics.
 */
import { findDuplicates, isUnspecifiedIp, withoutBrackets } from '#base'
import {
  type AgentCheckDefinition,
  type AgentCheckType,
  type AgentServiceDefinition,
  AgentCheckType as CheckType,
  type ServicePort,
} from '#codec'
import { isPortName, MAX_NAMED_PORTS_PER_SERVICE } from '#mesh'
import { formatErrorList } from './error-list.ts'
import { apiError } from './errors.ts'

const MAX_META_PAIRS = 64
const MAX_META_KEY_CHARACTERS = 128
const MAX_META_VALUE_CHARACTERS = 512
const META_KEY = /^[a-zA-Z0-9_-]+$/
const RESERVED_META_PREFIX = 'consul-'
/** Reserved service metadata keys that gateways set themselves. */
const GATEWAY_META = new Set(['consul-wan-federation'])
const GATEWAY_KINDS = new Set(['mesh-gateway', 'terminating-gateway', 'ingress-gateway', 'api-gateway'])

/** Agent settings that affect the validation of service and check definitions. */
export interface DefinitionValidationOptions {
  /** Whether script checks are allowed. */
  readonly scripts: boolean
}

/** Validates a service definition. @throws HanseError INVALID_DEFINITION, SCRIPTS_DISABLED */
export function validateServiceDefinition(service: AgentServiceDefinition, rules: DefinitionValidationOptions): void {
  if (service.Name === '') throw invalid('Missing service name')
  if (isUnspecifiedIp(withoutBrackets(service.Address))) throw invalid('Invalid service address')
  validateMeta(service)
  const { Weights } = service
  if (Weights !== null && Weights.Passing < 1) throw invalid('Invalid Weights: Passing must be greater than 0')
  if (Weights !== null && Weights.Warning < 0) throw invalid('Invalid Weights: Warning must be greater or equal than 0')
  const problems = [...portProblems(service), ...proxyProblems(service), ...nativeProblems(service)]
  if (problems.length > 0) throw invalid(`Validation failed: ${formatErrorList(problems)}`)
  for (const check of serviceCheckDefinitions(service)) validateType(check, rules)
}

/** The checks of a service: `Check`, then `Checks`. */
export function serviceCheckDefinitions(service: AgentServiceDefinition): AgentCheckType[] {
  return [service.Check, ...(service.Checks ?? [])].filter(
    (check) => check !== null && !CheckType.isEmpty(check),
  ) as AgentCheckType[]
}

/** Validates a check definition. @throws HanseError INVALID_DEFINITION, SCRIPTS_DISABLED */
export function validateCheckDefinition(check: AgentCheckDefinition, rules: DefinitionValidationOptions): void {
  if (check.Name === '') throw invalid('Missing check name')
  validateType(check, rules)
}

/** Valid systemd unit names. `systemctl` would interpret anything else as an option or a pattern. */
const UNIT_NAME = /^[A-Za-z0-9:_.\\@][A-Za-z0-9:_.\\@-]{0,255}$/
const STATUSES = new Set(['', 'passing', 'warning', 'critical'])

function validateType(check: AgentCheckType, rules: DefinitionValidationOptions): void {
  if (!STATUSES.has(check.Status)) throw invalid('Bad check status')
  const problem = typeProblem(check)
  if (problem !== undefined) throw invalid(`Invalid check: ${problem}`)
  if (isScript(check) && !rules.scripts) throw apiError('SCRIPTS_DISABLED', {})
}

function isScript(check: AgentCheckType): boolean {
  return (check.ScriptArgs?.length ?? 0) > 0 || (check.Args?.length ?? 0) > 0
}

function typeProblem(check: AgentCheckType): string | undefined {
  const targets = [check.HTTP, check.TCP, check.UDP, check.GRPC, check.H2PING, check.OSService, check.DockerContainerID]
  const isPeriodic = isScript(check) || targets.some((target) => target !== '')
  const isAlias = check.AliasNode !== '' || check.AliasService !== ''
  if (check.Interval > 0 && check.TTL > 0) return 'Interval and TTL cannot both be specified'
  if (isPeriodic && check.Interval <= 0) {
    return 'Interval must be > 0 for Script, HTTP, H2PING, TCP, UDP or OSService checks'
  }
  if (check.DockerContainerID !== '' && !isScript(check)) return 'Args must be given for Docker checks'
  if (check.OSService !== '' && !UNIT_NAME.test(check.OSService))
    return 'OSService must be the name of a service (a systemd unit)'
  return !isPeriodic && !isAlias && check.TTL <= 0 ? 'TTL must be > 0 for TTL checks' : undefined
}

function validateMeta({ Meta, Kind }: AgentServiceDefinition): void {
  const pairs = Object.entries(Meta ?? {})
  if (pairs.length > MAX_META_PAIRS) {
    throw invalid(`Invalid Service Meta: Node metadata cannot contain more than ${MAX_META_PAIRS} key/value pairs`)
  }
  for (const [key, value] of pairs) {
    const problem = metaProblem(key, value, GATEWAY_KINDS.has(Kind))
    if (problem === undefined) continue
    throw invalid(`Invalid Service Meta: Couldn't load metadata pair ('${key}', '${value}'): ${problem}`)
  }
}

function metaProblem(key: string, value: string, isGateway: boolean): string | undefined {
  if (key === '') return 'Key cannot be blank'
  if (!META_KEY.test(key)) return 'Key contains invalid characters'
  if (key.length > MAX_META_KEY_CHARACTERS) return `Key is too long (limit: ${MAX_META_KEY_CHARACTERS} characters)`
  if (key.startsWith(RESERVED_META_PREFIX) && !(isGateway && GATEWAY_META.has(key))) {
    return `Key prefix '${RESERVED_META_PREFIX}' is reserved for internal use`
  }
  if (value.length > MAX_META_VALUE_CHARACTERS) {
    return `Value is too long (limit: ${MAX_META_VALUE_CHARACTERS} characters)`
  }
  return undefined
}

function portProblems({ Port, Ports, Proxy: sidecar }: AgentServiceDefinition): string[] {
  const ports = Ports ?? []
  const usual = ports.find((each) => each.Default) ?? ports[0]
  return [
    ...namedPortProblems('Ports', ports),
    ...namedPortProblems('Proxy.LocalServicePorts', sidecar?.LocalServicePorts ?? []),
    ...(usual && Port !== 0 && Port !== usual.Port ? ['Port must equal the default port in Ports, or be omitted'] : []),
  ]
}

function namedPortProblems(where: string, ports: readonly ServicePort[]): string[] {
  const names = ports.map(({ Name }) => Name)
  const problems: string[] = []
  if (ports.length > MAX_NAMED_PORTS_PER_SERVICE)
    problems.push(`${where} may have at most ${MAX_NAMED_PORTS_PER_SERVICE} ports`)
  const wrong = names.find((name) => !isPortName(name))
  if (wrong !== undefined) {
    problems.push(
      `${where}: the name ${JSON.stringify(wrong)} must be at most 63 characters of a-z, 0-9 and hyphens, and must not start or end with a hyphen`,
    )
  }
  const twice = findDuplicates(names)[0]
  if (twice !== undefined) problems.push(`${where}: the name ${JSON.stringify(twice)} is used twice`)
  if (ports.some(({ Port }) => Port < 1 || Port > 65_535)) problems.push(`${where}: a port must be between 1 and 65535`)
  if (ports.filter((each) => each.Default).length > 1) problems.push(`${where}: only one port can be the default`)
  return problems
}

function proxyProblems(service: AgentServiceDefinition): string[] {
  const { Kind, SocketPath } = service
  const Port = portOf(service)
  if (Kind !== 'connect-proxy') return []
  const destination = service.Proxy?.DestinationServiceName ?? ''
  const problems: string[] = []
  if (Port === 0 && SocketPath === '') problems.push('Port or SocketPath must be set for a connect-proxy')
  if (destination === '') problems.push('Proxy.DestinationServiceName must be non-empty for Connect proxy services')
  if (destination === '*')
    problems.push('Proxy.DestinationServiceName must not be a wildcard for Connect proxy services')
  return problems
}

const portOf = ({ Port, Ports }: AgentServiceDefinition): number => Port || (Ports?.[0]?.Port ?? 0)

function nativeProblems(service: AgentServiceDefinition): string[] {
  const lacks = service.Connect?.Native === true && portOf(service) === 0 && service.SocketPath === ''
  return lacks ? ['Port or SocketPath must be set for a Connect native service.'] : []
}

function invalid(text: string): Error {
  return apiError('INVALID_DEFINITION', { text })
}
