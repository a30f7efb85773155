/**
 * Closes the connections of revoked lanes. Each render compares the lanes' records with the intentions, so neither a
 * new config nor a reconnect needs anything scheduled here.
 */
import type { ConnectionCloser } from '../connection-closer.ts'
import { laneCheckRoutes } from './lanes.ts'
import type { LaneLedger } from './ledger.ts'

/** Returns the closer of an Envoy with lanes. */
export const createLaneCloser = (ledger: LaneLedger): ConnectionCloser => ({
  configChanged: () => undefined,
  catchUp: () => false,
  activeRoutes() {
    const failing = ledger.lanes.filter(({ isFailing }) => isFailing)
    return failing.length === 0 ? undefined : laneCheckRoutes(failing)
  },
  step: (nowMs, isAcked) => ledger.step(nowMs, isAcked),
})
