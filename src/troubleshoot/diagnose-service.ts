/**
 * Diagnoses a service: whether it is registered, and whether it has a proxy in the mesh.
 */
import type { CheckServiceNode, NodeService } from '#codec'
import { type FetchFailure, fetchedValueOr, type ServiceFacts } from './facts.ts'
import { brokenHop, type HopDiagnosis, pluralize, type Remedy, unknownHop, workingHop } from './hop.ts'

/** A service definition that registers a service with a sidecar. */
const definitionOf = (name: string) =>
  JSON.stringify({ service: { name, port: 8080, connect: { sidecar_service: {} } } })

function registerRemedy(name: string, datacenter: string): Remedy {
  const file = `${name.replaceAll(/[^\w.-]/g, '-')}.json`
  return {
    Code: 'NOT_IN_MESH',
    Hint: `in ${datacenter}, write this service definition to ${file}, with the actual port of the service: ${definitionOf(name)}`,
    Command: `hanse services register ${file}`,
  }
}

/** Checks that a service has instances and sidecars. If either is missing, further checks are pointless. */
export function diagnoseRegistration(service: Omit<ServiceFacts, 'proxies'>): readonly HopDiagnosis[] {
  const { name, datacenter, instances, meshEndpoints } = service
  if (!('value' in instances))
    return [diagnoseFailedQuery('registration', `whether ${name} is registered in ${datacenter}`, instances)]
  const endpoints = fetchedValueOr(meshEndpoints, [])
  const count = Math.max(instances.value.length, endpoints.length)
  if (count === 0) {
    if (instances.isPartial) return [filteredHop('registration', `instance of ${name} in ${datacenter}`, name)]
    return [brokenHop('registration', `${name} is not registered in ${datacenter}`, registerRemedy(name, datacenter))]
  }
  const registered = workingHop(
    'registration',
    `${name} is registered in ${datacenter}: ${pluralize(count, 'instance')}`,
  )
  if (!('value' in meshEndpoints))
    return [registered, diagnoseFailedQuery('sidecar', `whether ${name} has a sidecar`, meshEndpoints)]
  if (endpoints.length > 0) return [registered]
  if (meshEndpoints.isPartial)
    return [registered, filteredHop('sidecar', `sidecar of ${name}`, `${name}-sidecar-proxy`)]
  const text = `${name} has no sidecar in ${datacenter}: it is not in the mesh`
  return [registered, brokenHop('sidecar', text, registerRemedy(name, datacenter))]
}

/** Returns the diagnosis of a hop whose data could not be fetched. */
export function diagnoseFailedQuery(
  name: HopDiagnosis['Name'],
  what: string,
  { error, isUnknownDatacenter: isNowhere, hint }: FetchFailure,
  /** The command that answers the question in the datacenter that refused it. */
  Command = '',
): HopDiagnosis {
  if (isNowhere)
    return brokenHop(name, `cannot check ${what}: the datacenter is unknown to the servers`, {
      Code: 'FEDERATION_PROBLEM',
      Command: 'hanse catalog datacenters',
    })
  return unknownHop(name, `cannot check ${what}: ${error.message}`, hint ? { Hint: hint, Command } : {})
}

function filteredHop(name: HopDiagnosis['Name'], what: string, service: string): HopDiagnosis {
  const Hint = `the token needs service:read on "${service}" and node:read on its node`
  return unknownHop(name, `no ${what} is visible with this token, although some may exist`, { Hint })
}

/** Returns the source service's sidecars to check: those on healthy nodes, or all of them if no node is healthy. */
export function preferHealthyNodes(meshEndpoints: readonly CheckServiceNode[]): readonly CheckServiceNode[] {
  const living = meshEndpoints.filter(
    ({ Checks }) => !(Checks ?? []).some(({ ServiceID, Status }) => ServiceID === '' && Status === 'critical'),
  )
  return living.length > 0 ? living : meshEndpoints
}

/** Returns the registration if the instance is a sidecar. */
export function sidecarRegistrationOf({ Service }: CheckServiceNode): readonly NodeService[] {
  return Service?.Kind === 'connect-proxy' ? [Service] : []
}
