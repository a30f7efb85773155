/**
 * The limits and the validation of KubernetesGateway and KubernetesRoute records. The servers reject invalid records.
 * The controller runs the same checks first, so that one invalid object does not fail a whole batch of writes.
 */

import { isIP } from 'node:net'
import { encode, type GatewayTarget, KubernetesGateway, KubernetesRoute } from '#codec'
import { isNamespaceName } from '../namespaces.ts'
import { externalAuthOf, unsealListener } from './access.ts'
import { ROUTE_KINDS, routeTraitsOf } from './route-kinds.ts'

/** Limits of the Gateway API records of one datacenter. */
export const GATEWAY_API_LIMITS = {
  /** Maximum number of put and delete operations in one request. */
  operations: 64,
  /** Encoded bytes of the records in one request, which must fit into one store transaction. */
  requestBytes: 768 * 1024,
  /** Encoded bytes of one gateway, which can have hundreds of certificates. */
  gatewayBytes: 768 * 1024,
  routeBytes: 128 * 1024,
  /** Endpoints of one backend without sidecars. */
  plaintextEndpoints: 256,
  gateways: 1_000,
  routes: 20_000,
  /** Per-namespace quotas, so that one tenant cannot exhaust the datacenter's limits. */
  gatewaysPerNamespace: 250,
  routesPerNamespace: 5_000,
  /** Characters in an ID or a service name. */
  nameLength: 400,
} as const

const KIND_NAMES = `${ROUTE_KINDS.slice(0, -1).join(', ')} or ${ROUTE_KINDS.at(-1)}`
const PROTOCOLS: readonly string[] = ['HTTP', 'HTTPS', 'TCP']
const MAX_PORT = 65_535

const quoted = (text: string): string => JSON.stringify(text.slice(0, GATEWAY_API_LIMITS.nameLength))

function firstProblem<T>(items: readonly T[] | null, problemOf: (item: T) => string | undefined): string | undefined {
  for (const item of items ?? []) {
    const problem = problemOf(item)
    if (problem !== undefined) return problem
  }
  return undefined
}

/** Returns why a string cannot identify a gateway or a route, or undefined if it can. */
export function findGatewayApiRecordKeyProblem(field: string, name: string): string | undefined {
  const { nameLength } = GATEWAY_API_LIMITS
  if (name === '') return `${field} is required`
  if (name.length > nameLength) return `${field} has ${name.length} characters; the limit is ${nameLength}`
  return /[\p{Cc}\p{Cs}]/u.test(name) ? `${field} contains a control character` : undefined
}

/**
 * Checks a service name. `?` is rejected because upstream IDs use it as the separator before a port, host or
 * datacenter.
 */
const serviceProblem = (field: string, name: string): string | undefined =>
  findGatewayApiRecordKeyProblem(field, name) ??
  (/[?*]/.test(name) ? `${field} ${quoted(name)} contains "?" or "*"` : undefined)

const namespaceProblem = (name: string): string | undefined =>
  isNamespaceName(name) ? undefined : `Namespace ${quoted(name)} is not a DNS label`

const sizeProblem = (bytes: number, limit: number): string | undefined =>
  bytes > limit ? `the record has ${bytes} bytes; the limit is ${limit}` : undefined

const portProblem = (port: number, lowest: number): string | undefined =>
  port < lowest || port > MAX_PORT ? `port ${port} is not between ${lowest} and ${MAX_PORT}` : undefined

function duplicateProblem(field: string, items: readonly { readonly Name: string }[] | null): string | undefined {
  const seen = new Set<string>()
  const twice = items?.find(({ Name }) => seen.has(Name) || !seen.add(Name))
  return twice && `${field}: ${quoted(twice.Name)} is listed twice`
}

/** Returns the first reason why a gateway is invalid, or undefined if it is valid. */
export function findKubernetesGatewayProblem(gateway: KubernetesGateway): string | undefined {
  return (
    serviceProblem('Service', gateway.Service) ??
    namespaceProblem(gateway.Namespace) ??
    sizeProblem(encode(KubernetesGateway, gateway).length, GATEWAY_API_LIMITS.gatewayBytes) ??
    duplicateProblem('Listeners', gateway.Listeners) ??
    duplicateProblem('Certificates', gateway.Certificates) ??
    firstProblem(gateway.Listeners?.map(unsealListener) ?? null, ({ Port, Protocol }) =>
      PROTOCOLS.includes(Protocol) ? portProblem(Port, 1) : `protocol ${quoted(Protocol)} is not HTTP, HTTPS or TCP`,
    )
  )
}

const targetProblem = ({ Service, Port }: GatewayTarget): string | undefined =>
  Service === '' ? undefined : (serviceProblem('Target.Service', Service) ?? portProblem(Port, 0))

/** Returns the first reason why a route is invalid, or undefined if it is valid. */
export function findKubernetesRouteProblem(route: KubernetesRoute): string | undefined {
  const { ID, Kind, Namespace, Name } = route
  if (!routeTraitsOf(Kind)) return `Kind ${quoted(Kind)} is not ${KIND_NAMES}`
  return (
    findGatewayApiRecordKeyProblem('ID', ID) ??
    namespaceProblem(Namespace) ??
    (ID === `${Kind}/${Namespace}/${Name}` ? undefined : 'ID is not <Kind>/<Namespace>/<Name>') ??
    sizeProblem(encode(KubernetesRoute, route).length, GATEWAY_API_LIMITS.routeBytes) ??
    firstProblem(route.Plaintext, ({ Endpoints }) =>
      firstProblem(Endpoints, ({ Address, Port }) =>
        isIP(Address) && !Address.includes('%') ? portProblem(Port, 1) : `${quoted(Address)} is not an IP address`,
      ),
    ) ??
    firstProblem(route.Gateways, ({ Gateway }) => serviceProblem('Gateways.Gateway', Gateway)) ??
    firstProblem(
      route.Services,
      ({ Service, Port }) => serviceProblem('Services.Service', Service) ?? portProblem(Port, 0),
    ) ??
    firstProblem(route.Rules, (rule) => {
      const { Backends, Filters } = rule
      const filters = [Filters, ...(Backends ?? []).map((backend) => backend.Filters)]
      const targeting = [
        ...(Backends ?? []),
        ...filters.flatMap(({ Mirrors }) => Mirrors ?? []),
        ...externalAuthOf(rule),
      ]
      return firstProblem(targeting, ({ Target }) => targetProblem(Target))
    })
  )
}
