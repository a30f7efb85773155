/**
 * The registry of local services, checks and maintenance markers, and their persistence on disk.
 *
 * Files are written before memory is changed, so a registration that cannot be persisted is rejected entirely.
 * Definitions from the configuration are not persisted, and take precedence over persisted registrations.
 */

import { type AuthorizeRegistration, apiError, type DefinitionValidationOptions } from '#api'
import { type Clock, errorMessageOf, type Logger, MINUTE_MS, type Random } from '#base'
import { type AgentCheckDefinition, type AgentServiceDefinition, HealthCheck, type NodeService } from '#codec'
import type { AliasCheckTarget, ExistingNodeRecords, RegistrationToAuthorize } from '#endpoints'
import type { AgentTokens } from '../agent-tokens.ts'
import type { ScriptCheckPolicy } from '../config/runtime.ts'
import { enforceCatalogLimits } from './catalog-limits.ts'
import { type LocalCheckEntry, LocalChecks, type LocalChecksOptions, type RegistrationOrigin } from './checks.ts'
import type { DatacenterView } from './datacenter-view.ts'
import { type CheckSpec, enforceMaxChecks, withoutSidecar, withSidecarMarker } from './definitions.ts'
import { localServiceError } from './errors.ts'
import { ExposedChecks } from './exposed-checks.ts'
import { buildMaintenanceCheck, maintenanceCheckId } from './maintenance.ts'
import {
  type InvalidDefinitionHandler,
  planCheckRegistration,
  planRegistrations,
  type RegistrationPlans,
  type ServiceAndCheckDefinitions,
} from './plans.ts'
import { type AssignedPortRanges, DEFAULT_PORT_RANGES } from './port-ranges.ts'
import type { StoredCheck, StoredTtlState } from './records.ts'
import type { RegistrationStore, StoredService, UnusableCheck } from './registration-store.ts'
import { type LocalServiceEntry, LocalServices, type ServiceRegistrationPlan } from './services.ts'

export interface LocalRegistryOptions extends LocalChecksOptions {
  /** Which script checks are allowed. Default: none. */
  readonly scriptChecks?: ScriptCheckPolicy
  readonly portRanges?: AssignedPortRanges
}

export interface LocalRegistryDependencies {
  readonly view: DatacenterView
  readonly store: RegistrationStore
  /** The agent's tokens. Absent on a server, whose anti-entropy needs none. */
  readonly tokens?: Pick<AgentTokens, 'get'>
  readonly clock: Clock
  readonly random: Random
  readonly log: Logger
  /**
   * Called when a service or its checks have changed ("" for node-level checks). If the last argument is true, the
   * catalog must be synced now.
   */
  readonly onChange: (serviceId: string, what: 'service' | 'checks', syncNow: boolean) => void
}

/** How a service is registered over HTTP. */
export interface RegistrationOptions {
  readonly replaceExistingChecks: boolean
  readonly authorize: AuthorizeRegistration
  /** The request's own token. */
  readonly token?: string
}

/** If the agent was down for longer than this, the check states in the catalog are too stale to restore at startup. */
export const MAX_RESTORED_CHECK_STATE_AGE_MS = 5 * MINUTE_MS

/**
 * Throws for an invalid definition. On a reload, a script check can pass configuration validation and still be rejected
 * here, because enabling script checks takes effect only after a restart. In that case the error message says that a
 * restart is needed.
 */
const rejectDefinition: InvalidDefinitionHandler = ({ Name = '' }, error) => {
  throw apiError.is(error, 'SCRIPTS_DISABLED')
    ? localServiceError('PROGRAMS_NEED_RESTART', { name: String(Name) })
    : error
}

/** This agent's registrations, in memory and on disk. */
export class LocalRegistry {
  readonly services: LocalServices
  readonly checks: LocalChecks
  readonly #nodeName: string
  readonly #dependencies: LocalRegistryDependencies
  readonly #store: RegistrationStore
  readonly #exposed: ExposedChecks
  readonly #scripts: ScriptCheckPolicy
  /** Standalone checks from the configuration, including those whose service is not registered yet. */
  #standaloneChecks: readonly CheckSpec[] = []
  /** The definitions of the configuration, until `resume()`. */
  #definitions: ServiceAndCheckDefinitions | undefined
  /** When the agent last ran before this start. Undefined if that was too long ago to restore check states. */
  #recentlyAliveMs: number | undefined
  /** The sidecar ports that were saved before this start. */
  #savedPorts: ReadonlyMap<string, number> = new Map()

  /** Call `load()` to restore the persisted registrations. */
  constructor(options: LocalRegistryOptions, dependencies: LocalRegistryDependencies) {
    this.#nodeName = options.nodeName
    this.#scripts = options.scriptChecks ?? 'none'
    this.#dependencies = dependencies
    this.#store = dependencies.store
    const { sidecar, expose } = options.portRanges ?? DEFAULT_PORT_RANGES
    this.services = new LocalServices(sidecar)
    this.#exposed = new ExposedChecks({
      ...dependencies,
      range: expose,
      service: (id) => this.service(id),
      services: () => this.services.entries().map(({ service }) => service),
      hasCheck: (id) => this.checks.get(id) !== undefined,
      onChange: (serviceId) => this.checks.exposureChanged(serviceId),
    })
    this.checks = new LocalChecks(options, {
      ...dependencies,
      tokenOf: (id) => this.checkToken(id),
      detourOf: (spec) => this.#exposed.exposedAddressOf(spec),
      service: (id) => this.service(id),
      onChange: (serviceId, syncNow) => dependencies.onChange(serviceId, 'checks', syncNow),
      // The catalog may not learn of the expiry before a restart, and would then pass its old status back.
      onTtlExpired: (id, result) => this.persistState({ id, result, expiresWallMs: dependencies.clock.wallMs() }),
    })
  }

  stop(): void {
    this.#exposed.stop()
    this.checks.stop()
  }

  service(id: string): NodeService | undefined {
    return this.services.get(id)?.service
  }

  /** Returns the token with which a service is synced. It is never the agent token. */
  serviceToken(id: string): string {
    return this.#effectiveToken(this.services.get(id))
  }

  /** Like `serviceToken()`. A check that the agent generated for a service has that service's token. */
  checkToken(id: string): string {
    const entry = this.checks.get(id)
    const isGenerated = entry !== undefined && !entry.spec && entry.token === '' && entry.record.ServiceID !== ''
    return isGenerated ? this.serviceToken(entry.record.ServiceID) : this.#effectiveToken(entry)
  }

  #effectiveToken(entry: LocalServiceEntry | LocalCheckEntry | undefined): string {
    const { tokens } = this.#dependencies
    if (!tokens) return ''
    const forFiles = entry && configured(entry) ? tokens.get('config_file_service_registration') : ''
    return entry?.token || forFiles || tokens.get('default')
  }

  /**
   * Restores the persisted registrations and applies the configuration on top. An invalid definition is logged and
   * skipped instead of failing startup, because this server may already be the leader.
   *
   * @throws LOCAL_FILE_UNWRITABLE
   */
  load(definitions: ServiceAndCheckDefinitions): void {
    const rules = this.#rules('http')
    const aliveMs = this.#store.lastAliveMs() ?? Number.NEGATIVE_INFINITY
    if (this.#dependencies.clock.wallMs() - aliveMs <= MAX_RESTORED_CHECK_STATE_AGE_MS) this.#recentlyAliveMs = aliveMs
    this.#store.loadServices(rules, (stored) => this.#restoreService(stored))
    this.#savedPorts = this.#store.sidecarPorts()
    this.#configureLeniently(definitions, this.#savedPorts)
    // Restore checks last, because they may belong to a service from the configuration.
    this.#store.loadChecks(rules, (stored) => this.#restoreCheck(stored))
    this.#store.loadTtlStates((state) => this.#restoreState(state))
    this.noteAlive()
  }

  /**
   * Takes over what only the catalog knows about the time before this start: check states, and the ports on which
   * sidecars listen. Called once, when the catalog's records are first known.
   */
  resume(): void {
    const { catalog } = this.#dependencies.view
    if (!catalog.isLive) this.#resumePorts()
    this.#definitions = undefined
    // A probe soon corrects an old state, whereas a TTL check would keep it for a whole TTL.
    const isRestorable = ({ Type }: HealthCheck) =>
      this.#recentlyAliveMs !== undefined || (!catalog.isLive && Type !== 'ttl')
    this.checks.resume(catalog.checks().filter(isRestorable))
  }

  /** Consul does not save the ports that it assigned to the sidecars from the configuration. */
  #resumePorts(): void {
    const ports = new Map(this.#configuredSidecarPorts())
    let hasMoved = false
    for (const [id, port] of ports) {
      const held = this.#dependencies.view.catalog.service(id)?.Port
      if (!held || held === port || this.#savedPorts.get(id) === held) continue
      ports.set(id, held)
      hasMoved = true
    }
    if (hasMoved && this.#definitions) this.#configureLeniently(this.#definitions, ports)
    this.#exposed.reassignPorts()
  }

  #configuredSidecarPorts(): ReadonlyMap<string, number> {
    const sidecars = this.services.entries().filter((entry) => configured(entry) && entry.parent !== undefined)
    return new Map(sidecars.map(({ service }) => [service.ID, service.Port]))
  }

  #configureLeniently(definitions: ServiceAndCheckDefinitions, earlierPorts: ReadonlyMap<string, number>): void {
    const onFault: InvalidDefinitionHandler = ({ Name = '', ID = '' }, error) => {
      const facts = { name: String(Name || ID), error: errorMessageOf(error) }
      this.#dependencies.log.error('skipping an invalid service or check in the configuration', facts)
    }
    const rules = this.#rules('configuration')
    this.#definitions = definitions
    this.#configure(planRegistrations(definitions, { held: this.services, rules, onFault, earlierPorts }))
  }

  /**
   * Records that the agent is running now. Called periodically, so that the next start knows how long the agent was
   * down.
   */
  noteAlive(): void {
    try {
      this.#store.noteAlive(this.#dependencies.clock.wallMs())
    } catch (error) {
      this.#dependencies.log.warn(
        'failed to record when this agent was last running; after a restart, checks may be critical until their first run',
        { error: errorMessageOf(error) },
      )
    }
  }

  /**
   * Registers and persists a service, with its checks and sidecar.
   * @throws LOCAL_FILE_UNWRITABLE or the errors of `LocalServices.plan()`, without changing anything
   */
  register(definition: AgentServiceDefinition, options: RegistrationOptions): void {
    const plans = this.services.plan(definition, 'http', this.#rules('http'), { token: options.token ?? '' })
    const services = plans.map(({ entry }) => entry.service)
    options.authorize({
      services,
      checks: plans.flatMap(({ checks }) => checks.map((spec) => this.#registered(spec, services))),
      held: this.#existingRecords(),
    })
    const [plan] = plans
    if (!plan) return
    const id = plan.entry.service.ID
    const left = this.#checksLeft(plans)
    const staying = options.replaceExistingChecks ? [] : left.filter(({ record }) => record.ServiceID === id)
    enforceMaxChecks(id, plan.checks.length + staying.length)
    for (const { entry, checks } of plans) enforceCatalogLimits(entry.service, checks)
    const before = this.services.get(id)
    this.#store.saveRegistration(plans)
    this.#detach(before)
    for (const { spec } of left) {
      if (spec && options.replaceExistingChecks) this.removeCheck(spec.id)
      else if (spec && !spec.alone) this.#store.saveCheck(spec.id, { kind: 'check', spec })
    }
    this.#applyPlans(plans, 'registered')
    // Sync even if nothing changed locally, because re-registering a service must reset any tags that were changed in
    // the catalog (`EnableTagOverride`).
    for (const { entry } of plans) this.#dependencies.onChange(entry.service.ID, 'service', true)
  }

  /** Removes a service, its checks and its sidecar. @throws UNKNOWN_SERVICE_ID, LOCAL_FILE_UNWRITABLE */
  deregister(id: string): void {
    const entry = this.services.get(id)
    if (!entry) throw localServiceError('UNKNOWN_SERVICE_ID', { id })
    this.#store.removeService(id)
    this.#detach(entry)
    const sidecar = this.services.sidecarOf(id)
    if (sidecar) this.#removeService(sidecar.service.ID)
    this.#removeService(id)
  }

  /**
   * Registers and persists a check, and returns its service's ID.
   * @throws SERVICE_OF_CHECK, TOO_MANY_CHECKS, NOT_STORABLE, LOCAL_FILE_UNWRITABLE; the errors of `validateCheckDefinition()`
   */
  registerCheck(definition: AgentCheckDefinition, authorize: AuthorizeRegistration, token: string): string {
    const spec = { ...planCheckRegistration(definition, this.#rules('http')), token }
    this.#requireService(spec.serviceId)
    authorize({ services: [], checks: [this.#registered(spec, [])], held: this.#existingRecords() })
    const siblings = this.checks.ofService(spec.serviceId).filter(({ record }) => record.CheckID !== spec.id)
    enforceMaxChecks(spec.serviceId, siblings.length + 1)
    const ofService = spec.serviceId === '' ? [] : siblings.flatMap((sibling) => sibling.spec ?? [])
    enforceCatalogLimits(this.services.get(spec.serviceId)?.service, [spec, ...ofService])
    this.#store.saveCheck(spec.id, { kind: 'check', spec })
    this.checks.put(spec, 'http')
    return spec.serviceId
  }

  /** Removes a check, which must exist. @throws UNKNOWN_CHECK_ID, LOCAL_FILE_UNWRITABLE */
  deregisterCheck(id: string): void {
    if (!this.checks.get(id)) throw localServiceError('UNKNOWN_CHECK_ID', { id })
    this.removeCheck(id)
  }

  /**
   * Enables or disables maintenance mode.
   * @param serviceId - "" for the node
   * @throws UNKNOWN_SERVICE_ID, LOCAL_FILE_UNWRITABLE
   */
  setMaintenance(serviceId: string, enable: boolean, reason: string, token: string): void {
    const service = this.service(serviceId)
    if (serviceId !== '' && !service) throw localServiceError('UNKNOWN_SERVICE_ID', { id: serviceId })
    const id = maintenanceCheckId(serviceId)
    if (!enable) {
      this.removeCheck(id)
      return
    }
    this.#store.saveCheck(id, { kind: 'maintenance', serviceId, reason, token })
    this.checks.putRecord(buildMaintenanceCheck(this.#nodeName, service, reason), token)
  }

  /** Saves a TTL check's state, so that it survives a restart. */
  persistState(state: StoredTtlState): void {
    try {
      this.#store.saveTtlState(state)
    } catch (error) {
      // Only log the failure, because a full disk must not make a healthy service critical. The state still applies in
      // memory, but is lost on restart.
      this.#dependencies.log.warn('failed to persist check state', { check: state.id, error: errorMessageOf(error) })
    }
  }

  /**
   * Validates the services and checks of a new configuration, which will replace the previously configured ones. API
   * registrations stay, unless the configuration defines the same ID.
   *
   * @returns a function that applies the change
   * @throws the errors of `planRegistrations()`
   */
  prepare(definitions: ServiceAndCheckDefinitions): () => void {
    const planned = planRegistrations(definitions, {
      held: this.services,
      rules: this.#rules('configuration'),
      onFault: rejectDefinition,
    })
    return () => {
      this.#definitions &&= definitions
      this.#configure(planned)
    }
  }

  #configure({ services: plans, checks: specs }: RegistrationPlans): void {
    this.#standaloneChecks = specs
    const wanted = new Set(plans.map(({ entry }) => entry.service.ID))
    const gone = this.services.entries().filter((each) => configured(each) && !wanted.has(each.service.ID))
    const wantedChecks = new Set([...plans.flatMap((plan) => plan.checks), ...specs].map((spec) => spec.id))

    for (const { service } of gone) this.#removeService(service.ID)
    for (const entry of this.checks.entries()) {
      if (configured(entry) && !wantedChecks.has(entry.record.CheckID)) this.removeCheck(entry.record.CheckID)
    }
    for (const id of wanted) {
      const replaced = this.services.get(id)
      if (replaced?.parent !== undefined && !wanted.has(replaced.parent)) this.#detach(replaced)
      this.#takeOver(id, wantedChecks)
    }
    for (const id of wantedChecks) this.#store.removeCheck(id)
    this.#applyPlans(plans, 'as defined')
    for (const spec of specs) {
      if (spec.serviceId === '' || this.service(spec.serviceId)) this.checks.put(spec, 'configuration')
      else
        this.#dependencies.log.warn('check will not run until its service is registered', {
          check: spec.id,
          service: spec.serviceId,
        })
    }
    this.#store.saveSidecarPorts(this.#configuredSidecarPorts())
  }

  #rules(origin: RegistrationOrigin): DefinitionValidationOptions {
    return { scripts: this.#scripts === 'all' || this.#scripts === origin }
  }

  /** Removes a check and its files. An unknown ID is ignored. @throws LOCAL_FILE_UNWRITABLE */
  removeCheck(id: string): void {
    this.#store.removeCheck(id)
    this.#store.removeTtlState(id)
    this.checks.remove(id)
  }

  /** Describes a check as it will appear in the catalog, including its alias target, for authorization. */
  #registered(spec: CheckSpec, beside: readonly NodeService[]): RegistrationToAuthorize['checks'][number] {
    return { CheckID: spec.id, ServiceID: spec.serviceId, ServiceName: '', follows: this.#aliasTarget(spec, beside) }
  }

  /** Resolves an alias check's target. @param beside - the services registered in the same request */
  #aliasTarget({ kind, type }: CheckSpec, beside: readonly NodeService[]): AliasCheckTarget | undefined {
    if (kind !== 'alias') return undefined
    const { AliasService: id, AliasNode: node = '' } = type
    if (node !== '' && node !== this.#nodeName) {
      const { aliases } = this.#dependencies.view
      if (id !== '' && !aliases.serviceName) return undefined
      return { node, service: aliases.serviceName?.(node, id) ?? id }
    }
    const service = beside.find(({ ID }) => ID === id) ?? this.service(id)
    return { node: this.#nodeName, service: service?.Service ?? id }
  }

  /**
   * Looks up services and checks by ID, on this agent and in the catalog, to find the records that a registration would
   * overwrite.
   */
  #existingRecords(): ExistingNodeRecords {
    const { catalog } = this.#dependencies.view
    return {
      node: this.#nodeName,
      services: (id) =>
        [this.service(id) ?? [], catalog.service(id) ?? []].flat().filter(({ Service }) => Service !== ''),
      checks: (id) => [this.checks.get(id)?.record ?? [], catalog.check(id) ?? []].flat(),
    }
  }

  /**
   * Cleans up before a definition from the configuration replaces a service that was registered over HTTP. Deletes the
   * service's persisted file, and the checks that were part of the HTTP registration.
   */
  #takeOver(id: string, wantedChecks: ReadonlySet<string>): void {
    this.#store.removeService(id)
    for (const { spec, origin } of this.checks.ofService(id)) {
      if (spec && !spec.alone && origin === 'http' && !wantedChecks.has(spec.id)) this.removeCheck(spec.id)
    }
  }

  /**
   * Applies planned registrations.
   * @param how - 'as defined' (startup and reload) preserves tags that were overridden in the catalog; 'registered' (an
   *   API request) replaces them
   */
  #applyPlans(plans: readonly ServiceRegistrationPlan[], how: 'registered' | 'as defined'): void {
    for (const { entry, checks } of plans) {
      const { ID } = entry.service
      const keepsTags = how === 'as defined' && this.services.hasSameTags(entry)
      if (this.services.put(entry, { keepsTags }))
        this.#dependencies.onChange(ID, keepsTags ? 'checks' : 'service', true)
      this.#dependencies.view.catalog.noteAdded(ID, undefined)
      this.#dependencies.view.defaults.track(entry.service, () => this.serviceToken(ID))
      this.#exposed.update(ID)
      this.checks.serviceChanged(ID)
      for (const spec of checks) this.checks.put(spec, entry.origin)
      for (const spec of this.#standaloneChecks) {
        if (spec.serviceId === ID && !this.checks.get(spec.id)) this.checks.put(spec, 'configuration')
      }
      const sidecar = this.services.sidecarOf(ID)
      if (sidecar && !entry.definition.Connect?.SidecarService) this.#removeService(sidecar.service.ID)
    }
  }

  /**
   * For the services in `plans`, returns the existing checks that the new definitions no longer list. Maintenance
   * checks and the configuration's standalone checks are excluded.
   */
  #checksLeft(plans: readonly ServiceRegistrationPlan[]): readonly LocalCheckEntry[] {
    return plans.flatMap(({ entry, checks }) => {
      const ids = new Set([...checks, ...this.#standaloneChecks].map((spec) => spec.id))
      return this.checks.ofService(entry.service.ID).filter(({ spec }) => spec && !ids.has(spec.id))
    })
  }

  #removeService(id: string): void {
    this.#store.removeService(id)
    for (const { record } of this.checks.ofService(id)) this.removeCheck(record.CheckID)
    this.#dependencies.view.catalog.noteRemoved(id, undefined, this.serviceToken(id))
    this.#dependencies.view.defaults.forget(id)
    this.services.delete(id)
    this.#dependencies.onChange(id, 'service', true)
    this.checks.serviceChanged(id)
    this.#exposed.update(id)
  }

  /**
   * Removes a sidecar from its parent service's definition. Called when the sidecar itself, not its parent, is
   * deregistered or replaced. Otherwise a restart would restore the sidecar from that definition.
   */
  #detach(entry: LocalServiceEntry | undefined): void {
    const parent = entry?.parent === undefined ? undefined : this.services.get(entry.parent)
    if (!parent) return
    const detached = { ...parent, definition: withoutSidecar(parent.definition) }
    if (parent.origin === 'http') this.#store.saveRegistration([{ entry: detached, checks: [] }])
    this.services.put(detached)
  }

  #requireService(serviceId: string): void {
    if (serviceId !== '' && !this.services.get(serviceId))
      throw localServiceError('SERVICE_OF_CHECK', { id: serviceId })
  }

  #restoreService({ definition, token, parent, removedChecks = [] }: StoredService): void {
    const plans = this.services.plan(definition, 'http', this.#rules('http'), { token: token ?? '' })
    this.#applyPlans(
      plans.map(({ entry, checks }) => ({
        entry: parent ? { ...entry, parent } : entry,
        checks: checks.filter(({ id }) => !removedChecks.includes(id)),
      })),
      'as defined',
    )
    const owner = parent === undefined ? undefined : this.services.get(parent)
    if (owner) this.services.put({ ...owner, definition: withSidecarMarker(owner.definition) })
  }

  #restoreCheck(stored: StoredCheck | UnusableCheck): void {
    const serviceId = stored.kind === 'check' ? stored.spec.serviceId : stored.serviceId
    this.#requireService(serviceId)
    const service = this.service(serviceId)
    if (stored.kind === 'maintenance') {
      this.checks.putRecord(buildMaintenanceCheck(this.#nodeName, service, stored.reason), stored.token)
      return
    }
    if (stored.kind === 'unusable') {
      if (!this.checks.get(stored.id)) this.#showUnusable(stored, service)
      return
    }
    const before = this.checks.get(stored.spec.id)
    if (before?.origin !== 'configuration') this.checks.put(stored.spec, 'http')
  }

  /** Keeps a check that cannot run as critical. Without the check, its service would count as healthy. */
  #showUnusable({ id, name, serviceId, reason, token }: UnusableCheck, service: NodeService | undefined): void {
    this.#dependencies.log.error('a persisted check cannot run, and stays critical', { check: id, reason })
    const record = HealthCheck.of({
      Node: this.#nodeName,
      CheckID: id,
      Name: name,
      Status: 'critical',
      Output: `The agent cannot run this check: ${reason}`,
      ServiceID: serviceId,
      ServiceName: service?.Service ?? '',
      ServiceTags: service?.Tags ?? null,
    })
    this.checks.putRecord(record, token)
  }

  /**
   * Restores a TTL check with its remaining time. After a short restart it gets its whole TTL, because the application
   * could not report meanwhile. A critical state then holds even if it has expired.
   */
  #restoreState({ id, result, expiresWallMs }: StoredTtlState): void {
    const aliveMs = this.#recentlyAliveMs
    const wasValid = aliveMs !== undefined && (expiresWallMs > aliveMs || result.status === 'critical')
    const remainingMs = wasValid ? Number.POSITIVE_INFINITY : expiresWallMs - this.#dependencies.clock.wallMs()
    if (remainingMs > 0 && this.checks.get(id)?.spec?.kind === 'ttl') this.checks.restore(id, result, remainingMs)
    else this.#store.removeTtlState(id)
  }
}

function configured({ origin }: { readonly origin: RegistrationOrigin }): boolean {
  return origin === 'configuration'
}
