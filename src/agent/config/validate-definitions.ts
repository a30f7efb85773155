/**
 * Validates the service and check definitions in a configuration. Validation uses the same code that prepares their
 * registration at agent startup and reload.
 */
import { apiError } from '#api'
import { errorMessageOf } from '#base'
import { planRegistrations } from '../services/plans.ts'
import { LocalServices } from '../services/services.ts'
import { type CheckDefinitionBody, definitionSourcePosition, type ServiceDefinitionBody } from './definitions.ts'
import { type ConfigProblems, configError } from './errors.ts'
import type { RuntimeConfig } from './runtime.ts'

const SCRIPT_CHECKS_DISABLED_MESSAGE =
  'script checks require "enable_local_script_checks" (or "enable_script_checks", which lets anyone who can register a check run commands)'

/** Validates the definitions, adding errors to `problems` and warnings to `warnings`. */
export function validateServicesAndChecks(config: RuntimeConfig, problems: ConfigProblems, warnings: string[]): void {
  const serviceBodies = new Set(config.services)
  const fault = (body: ServiceDefinitionBody | CheckDefinitionBody, error: unknown) => {
    const key = serviceBodies.has(body) ? 'service' : 'check'
    const problem = apiError.is(error, 'SCRIPTS_DISABLED') ? SCRIPT_CHECKS_DISABLED_MESSAGE : errorMessageOf(error)
    const named = `"${String(body.Name ?? '')}": ${problem}`
    problems.add(configError('CONFIG_INVALID_VALUE', { key, place: definitionSourcePosition(body), problem: named }))
  }
  // Skip definitions without a name: definitions.ts has already reported them as errors.
  const isNamed = ({ Name }: ServiceDefinitionBody) => typeof Name === 'string' && Name !== ''
  const definitions = { services: config.services.filter(isNamed), checks: config.checks.filter(isNamed) }
  const rules = { scripts: config.scriptChecks !== 'none' }
  const { services, checks } = planRegistrations(definitions, {
    held: new LocalServices(config.portRanges.sidecar),
    rules,
    onFault: fault,
  })

  const ids = new Set<string>()
  for (const { id } of [...services.flatMap((plan) => plan.checks), ...checks]) {
    if (ids.has(id))
      warnings.push(`Several checks have the ID "${id}" and only the last one runs: give each check a unique ID`)
    ids.add(id)
  }
  const known = new Set(services.map(({ entry }) => entry.service.ID))
  for (const { id, serviceId } of checks) {
    if (serviceId === '' || known.has(serviceId)) continue
    warnings.push(
      `Check "${id}" will not run until its service "${serviceId}" is registered; this configuration does not define that service`,
    )
  }
  if (config.scriptChecks === 'all' && !config.acl.enabled && config.httpConfig.allowWriteHttpFrom.length === 0) {
    warnings.push(
      'enable_script_checks is set without ACLs or http_config.allow_write_http_from, so anyone who can reach the HTTP port can run commands on this host. Use enable_local_script_checks instead',
    )
  }
}
