/**
 * A server's persisted registrations: one file for each service with its checks and sidecar. It stores no tokens,
 * because a server's anti-entropy needs none.
 */
import type { Logger } from '#base'
import { RegistrationFiles, readLastAliveMs, writeLastAlive } from './files.ts'
import {
  serviceFromJson,
  serviceToJson,
  storedCheckFromJson,
  storedCheckToJson,
  ttlStateFromJson,
  ttlStateToJson,
} from './records.ts'
import type { RegistrationStore } from './registration-store.ts'

/** @throws LOCAL_FILE_UNWRITABLE */
export function openServerRegistrationStore(dataDir: string, log: Logger): RegistrationStore {
  const files = new RegistrationFiles(dataDir, log)
  return {
    loadServices: (rules, restore) =>
      files.load('services', (json) => restore({ definition: serviceFromJson(json, rules) })),
    loadChecks: (rules, restore) => files.load('checks', (json) => restore(storedCheckFromJson(json, rules))),
    loadTtlStates(restore) {
      for (const state of files.load('check-state', ttlStateFromJson)) restore(state)
    },
    saveRegistration([plan, ...sidecars], isUnchanged = false) {
      if (!plan) return
      const { service, definition } = plan.entry
      if (!isUnchanged || !files.has('services', service.ID))
        files.save('services', service.ID, serviceToJson(definition))
      for (const { entry } of sidecars) files.remove('services', entry.service.ID)
      // A check's own file is loaded last, and would override the definition that has just replaced it.
      for (const { id } of [plan, ...sidecars].flatMap(({ checks }) => checks)) files.remove('checks', id)
    },
    saveCheck: (id, check) => files.save('checks', id, storedCheckToJson(check)),
    saveTtlState: (state) => files.save('check-state', state.id, ttlStateToJson(state)),
    removeService: (id) => files.remove('services', id),
    removeCheck: (id) => files.remove('checks', id),
    removeTtlState: (id) => files.remove('check-state', id),
    sidecarPorts: () => new Map(),
    saveSidecarPorts: () => {},
    noteAlive: (wallMs) => writeLastAlive(dataDir, wallMs),
    lastAliveMs: () => readLastAliveMs(dataDir),
  }
}
