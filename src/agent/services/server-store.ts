/**
 * A server's persisted registrations: one file for each service with its checks and sidecar. It stores no tokens,
 * because a server's anti-entropy needs none.
 *
 * A removed check stays in its service's definition, because its siblings' IDs and a sidecar's default checks depend on
 * it. The file lists its ID instead.
 */
import type { Logger } from '#base'
import type { AgentServiceDefinition } from '#codec'
import { buildServiceCheckSpecs, expandSidecarDefinition } from './definitions.ts'
import { RegistrationFiles, readLastAliveMs, writeLastAlive } from './files.ts'
import {
  removedChecksFromJson,
  serviceFromJson,
  serviceToJson,
  storedCheckFromJson,
  storedCheckToJson,
  ttlStateFromJson,
  ttlStateToJson,
} from './records.ts'
import type { RegistrationStore } from './registration-store.ts'

interface ServiceFile {
  readonly definition: AgentServiceDefinition
  /** The checks that the definition gives the service and its sidecar. */
  readonly checkIds: readonly string[]
  readonly removedChecks: readonly string[]
}

function serviceFile(definition: AgentServiceDefinition, removed: readonly string[]): ServiceFile {
  const services = [definition, expandSidecarDefinition(definition, new Set()) ?? []].flat()
  const checkIds = services.flatMap(buildServiceCheckSpecs).map(({ id }) => id)
  return { definition, checkIds, removedChecks: removed.filter((id) => checkIds.includes(id)) }
}

/** @throws LOCAL_FILE_UNWRITABLE */
export function openServerRegistrationStore(dataDir: string, log: Logger): RegistrationStore {
  const files = new RegistrationFiles(dataDir, log)
  const saved = new Map<string, ServiceFile>()
  const saveService = (id: string, file: ServiceFile) => {
    files.save('services', id, serviceToJson(file.definition, file.removedChecks))
    saved.set(id, file)
  }
  const removeService = (id: string) => {
    files.remove('services', id)
    saved.delete(id)
  }
  const removeChecks = (ids: ReadonlySet<string>, exceptService?: string) => {
    for (const [serviceId, file] of saved) {
      const lost = file.checkIds.filter((id) => ids.has(id) && !file.removedChecks.includes(id))
      if (lost.length > 0 && serviceId !== exceptService)
        saveService(serviceId, { ...file, removedChecks: [...file.removedChecks, ...lost] })
    }
    for (const id of ids) files.remove('checks', id)
  }
  return {
    loadServices: (rules, restore) =>
      files.load('services', (json) => {
        const file = serviceFile(serviceFromJson(json, rules), removedChecksFromJson(json))
        restore(file)
        saved.set(file.definition.ID || file.definition.Name, file)
      }),
    loadChecks: (rules, restore) => files.load('checks', (json) => restore(storedCheckFromJson(json, rules))),
    loadTtlStates(restore) {
      for (const state of files.load('check-state', ttlStateFromJson)) restore(state)
    },
    saveRegistration([plan, ...sidecars], isUnchanged = false) {
      if (!plan) return
      const { service, definition } = plan.entry
      const registered = [plan, ...sidecars].flatMap(({ checks }) => checks.map(({ id }) => id))
      const before = saved.get(service.ID)?.removedChecks
      const removed = (before ?? []).filter((id) => !registered.includes(id))
      if (!isUnchanged || removed.length !== before?.length) saveService(service.ID, serviceFile(definition, removed))
      for (const { entry } of sidecars) removeService(entry.service.ID)
      // A check's own file, or that of its previous service, could be loaded later and override this definition.
      if (registered.length > 0) removeChecks(new Set(registered), service.ID)
    },
    saveCheck: (id, check) => files.save('checks', id, storedCheckToJson(check)),
    saveTtlState: (state) => files.save('check-state', state.id, ttlStateToJson(state)),
    removeService,
    removeCheck: (id) => removeChecks(new Set([id])),
    removeTtlState: (id) => files.remove('check-state', id),
    sidecarPorts: () => new Map(),
    saveSidecarPorts: () => {},
    noteAlive: (wallMs) => writeLastAlive(dataDir, wallMs),
    lastAliveMs: () => readLastAliveMs(dataDir),
  }
}
