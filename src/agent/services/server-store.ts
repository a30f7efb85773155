/**
 * A server's persisted registrations: one file for each service with its checks and sidecar. It stores no tokens,
 * because a server's anti-entropy needs none.
 *
 * A removed check stays in its service's definition, because its siblings' IDs and a sidecar's default checks depend on
 * it. The file lists its ID instead. Likewise, a sidecar that a later registration omits no longer follows from that
 * definition, so the file has the sidecar's own too.
 */
import { isDeepStrictEqual } from 'node:util'
import type { Logger } from '#base'
import type { AgentServiceDefinition } from '#codec'
import {
  buildServiceCheckSpecs,
  expandSidecarDefinition,
  withoutSidecar,
  withSidecarCopiedFrom,
} from './definitions.ts'
import { RegistrationFiles, readLastAliveMs, writeLastAlive } from './files.ts'
import {
  keptSidecarFromJson,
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
  /** The sidecar of an earlier registration. */
  readonly keptSidecar: AgentServiceDefinition | undefined
  /** The checks that the definition gives the service and its sidecar. */
  readonly checkIds: readonly string[]
  readonly removedChecks: readonly string[]
}

const sidecarOf = ({ definition, keptSidecar }: Pick<ServiceFile, 'definition' | 'keptSidecar'>) =>
  keptSidecar ?? expandSidecarDefinition(definition, new Set())

function serviceFile(
  definition: AgentServiceDefinition,
  removed: readonly string[],
  keptSidecar?: AgentServiceDefinition,
): ServiceFile {
  const services = [definition, sidecarOf({ definition, keptSidecar }) ?? []].flat()
  const checkIds = services.flatMap(buildServiceCheckSpecs).map(({ id }) => id)
  return { definition, keptSidecar, checkIds, removedChecks: removed.filter((id) => checkIds.includes(id)) }
}

/** @throws LOCAL_FILE_UNWRITABLE */
export function openServerRegistrationStore(dataDir: string, log: Logger): RegistrationStore {
  const files = new RegistrationFiles(dataDir, log)
  const saved = new Map<string, ServiceFile>()
  const saveService = (id: string, file: ServiceFile) => {
    if (isDeepStrictEqual(saved.get(id), file)) return
    files.save('services', id, serviceToJson(file.definition, file.removedChecks, file.keptSidecar))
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
        const file = serviceFile(
          serviceFromJson(json, rules),
          removedChecksFromJson(json),
          keptSidecarFromJson(json, rules),
        )
        const { definition, keptSidecar, removedChecks } = file
        const id = definition.ID || definition.Name
        restore({ definition: keptSidecar ? withoutSidecar(definition) : definition, removedChecks })
        if (keptSidecar) restore({ definition: keptSidecar, parent: id, removedChecks })
        saved.set(id, file)
      }),
    loadChecks: (rules, restore) => files.load('checks', (json) => restore(storedCheckFromJson(json, rules))),
    loadTtlStates(restore) {
      for (const state of files.load('check-state', ttlStateFromJson)) restore(state)
    },
    saveRegistration([plan, ...sidecars]) {
      if (!plan) return
      const { service, definition } = plan.entry
      const registered = [plan, ...sidecars].flatMap(({ checks }) => checks.map(({ id }) => id))
      const before = saved.get(service.ID)
      const removed = (before?.removedChecks ?? []).filter((id) => !registered.includes(id))
      const keepsSidecar = before && sidecars.length === 0 && definition.Connect?.SidecarService
      const file = keepsSidecar
        ? serviceFile(withSidecarCopiedFrom(definition, before.definition), removed, sidecarOf(before))
        : serviceFile(definition, removed)
      saveService(service.ID, file)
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
