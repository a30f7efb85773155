/**
 * This agent's services, and the expansion of a definition into a service, its checks and its sidecar.
 *
 * A registration is planned first, and planning detects every error. Applying a plan cannot fail.
 */

import { isDeepStrictEqual } from 'node:util'
import { type DefinitionValidationOptions, validateServiceDefinition } from '#api'
import { lazy } from '#base'
import type { AgentServiceDefinition, NodeService } from '#codec'
import type { RegistrationOrigin } from './checks.ts'
import {
  buildServiceCheckSpecs,
  type CheckSpec,
  expandSidecarDefinition,
  sidecarId,
  toNodeService,
  withDefaultPort,
  withSidecarCopiedFrom,
  withSidecarPort,
} from './definitions.ts'
import type { PortRange } from './port-ranges.ts'

export interface LocalServiceEntry {
  readonly service: NodeService
  readonly origin: RegistrationOrigin
  /**
   * The service definition as persisted, including the sidecar's port. A sidecar is persisted as part of its parent
   * service's definition.
   */
  readonly definition: AgentServiceDefinition
  /** For a sidecar, the ID of the service that it belongs to. */
  readonly parent: string | undefined
  /** The ACL token with which the service was registered; "" if there was none. */
  readonly token: string
}

export interface PlanOptions {
  /** The token of the request. It applies instead of the definition's `Token`. */
  readonly token?: string | undefined
  /** Additional ports that must not be assigned to a sidecar. */
  readonly reserved?: ReadonlySet<number>
  /** The ports on which sidecars were listening before the agent started, by service ID. */
  readonly earlierPorts?: ReadonlyMap<string, number> | undefined
}

/** The desired state of one service. */
export interface ServiceRegistrationPlan {
  readonly entry: LocalServiceEntry
  readonly checks: readonly CheckSpec[]
}

export class LocalServices {
  readonly #entries = new Map<string, LocalServiceEntry>()
  readonly #sidecarPorts: PortRange

  constructor(sidecarPorts: PortRange) {
    this.#sidecarPorts = sidecarPorts
  }

  entries(): readonly LocalServiceEntry[] {
    return [...this.#entries.values()]
  }

  get(id: string): LocalServiceEntry | undefined {
    return this.#entries.get(id)
  }

  /** Returns the sidecar that was registered together with a service. */
  sidecarOf(id: string): LocalServiceEntry | undefined {
    const sidecar = this.#entries.get(`${id}-sidecar-proxy`)
    return sidecar?.parent === id ? sidecar : undefined
  }

  /**
   * Plans the registration of a definition: the service first, then its sidecar.
   *
   * @param rules - the validation options, which depend on whether the definition comes from the HTTP API or the
   *   configuration
   * @throws the errors of `validateServiceDefinition()`, `buildServiceCheckSpecs()` and `expandSidecarDefinition()`
   */
  plan(
    given: AgentServiceDefinition,
    origin: RegistrationOrigin,
    rules: DefinitionValidationOptions,
    options: PlanOptions = {},
  ): readonly ServiceRegistrationPlan[] {
    validateServiceDefinition(given, rules)
    const definition = withDefaultPort(given)
    const id = definition.ID || definition.Name
    const sidecar = this.#sidecarFor(definition, options)
    // If the new definition has no sidecar, an HTTP registration keeps the service's existing sidecar, whereas a
    // definition from a configuration file removes it.
    const before = origin === 'http' && !sidecar && this.sidecarOf(id) ? this.#entries.get(id) : undefined
    const whole = before
      ? withSidecarCopiedFrom(definition, before.definition)
      : withSidecarPort(definition, sidecar?.Port)
    const plan = (of: AgentServiceDefinition, parent: string | undefined, token: string): ServiceRegistrationPlan => ({
      entry: { service: toNodeService(of), origin, definition: parent === undefined ? whole : of, parent, token },
      checks: buildServiceCheckSpecs(of).map((spec) => ({ ...spec, token })),
    })
    const token = options.token ?? definition.Token
    if (!sidecar) return [plan(definition, undefined, token)]
    validateServiceDefinition(sidecar, rules)
    return [plan(definition, undefined, token), plan(sidecar, id, sidecar.Token || token)]
  }

  /**
   * Returns the sidecar's definition. An existing sidecar keeps its port, because the running proxy already listens on
   * that port.
   */
  #sidecarFor(
    definition: AgentServiceDefinition,
    { reserved, earlierPorts = new Map() }: PlanOptions,
  ): AgentServiceDefinition | undefined {
    if (!definition.Connect?.SidecarService) return undefined
    const id = sidecarId(definition)
    // A configuration can have thousands of sidecars with ports of their own, which need no such set.
    const taken = lazy(() => {
      const held = [...this.#entries].map(([each, { service }]) => [each, service.Port] as const)
      const ports = new Map([...held, ...earlierPorts])
      ports.delete(id)
      return new Set(ports.values())
    })
    const has = (port: number) => reserved?.has(port) === true || taken().has(port)
    const before = earlierPorts.get(id) ?? this.#entries.get(id)?.service.Port
    return expandSidecarDefinition(definition, { has }, before, this.#sidecarPorts)
  }

  /** Whether a definition has the same tags as the definition that it replaces. Also true for a new service. */
  hasSameTags({ service, definition }: LocalServiceEntry): boolean {
    const before = this.#entries.get(service.ID)
    return before === undefined || isDeepStrictEqual(before.definition.Tags, definition.Tags)
  }

  /**
   * Adds or replaces a service. If the content is unchanged, the existing object is retained.
   *
   * @param options.keepsTags - preserve overridden tags, if the service has `EnableTagOverride`
   * @returns whether the service changed
   */
  put(entry: LocalServiceEntry, { keepsTags = false }: { readonly keepsTags?: boolean } = {}): boolean {
    const { ID, EnableTagOverride } = entry.service
    const before = this.#entries.get(ID)
    const Tags = keepsTags && EnableTagOverride && before ? before.service.Tags : entry.service.Tags
    const service = { ...entry.service, Tags }
    const same = before !== undefined && isDeepStrictEqual(before.service, service)
    this.#entries.set(ID, { ...entry, service: same ? before.service : service })
    return !same
  }

  delete(id: string): void {
    this.#entries.delete(id)
  }

  /** Replaces a service with a copy that has fields from the catalog. Its definition stays as it is. */
  override(service: NodeService): void {
    const entry = this.#entries.get(service.ID)
    if (entry) this.#entries.set(service.ID, { ...entry, service })
  }
}
