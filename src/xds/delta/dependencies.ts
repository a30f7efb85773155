/**
 * The dependencies of delta xDS streams, and the state that all streams of a server share.
 */
import { type Clock, type Logger, type Metrics, ObjectIdentityMemo } from '#base'
import { RateLimitedLog } from '#net'
import type { ProxyConfigWatcher } from '#proxy-watch'
import type { StreamAdmission } from '../capacity/admission.ts'
import type { ConnectedProxies } from '../connected-proxies.ts'
import type { TelemetryDefaults } from '../resources/telemetry.ts'
import type { LaneBudgetDependencies } from '../revocation/lanes/budget-monitor.ts'
import { BackgroundRenders } from '../sharing/background-renders.ts'
import type { ResourceEncoder } from './encoder.ts'
import { XdsMemoryBudgets } from './memory-budget.ts'
import { ReferenceTables } from './reference-tables.ts'
import { SendBudget } from './send-budget.ts'

/** The dependencies of the stream handler. */
export interface DeltaXdsDependencies extends Pick<LaneBudgetDependencies, 'reachedLimits'> {
  readonly proxyConfigs: ProxyConfigWatcher
  readonly proxies: ConnectedProxies
  /** Without it, every stream is admitted at once. */
  readonly admission?: StreamAdmission
  /** Loads the encoder lazily, on the first stream. */
  readonly encoder: () => Promise<ResourceEncoder>
  /** Identifies the program. Without it, every reconnect renders the proxy's own resources. */
  readonly buildId?: string
  /** Replaces the interval at which a gateway reads its certificate files again. */
  readonly rereadIntervalMs?: number
  readonly telemetry?: TelemetryDefaults
  readonly clock: Clock
  readonly metrics?: Metrics
  readonly log: Logger
}

/** State shared by all streams of a server, created with the first stream. */
interface SharedState {
  readonly budgets: XdsMemoryBudgets
  readonly sends: SendBudget
  readonly references: ReferenceTables
  readonly renders: BackgroundRenders
  readonly warnings: RateLimitedLog
}

const shared = new ObjectIdentityMemo<SharedState>()

/** Returns the state of the server with these dependencies. */
export const sharedOf = ({ proxies, log, clock, metrics }: DeltaXdsDependencies) =>
  shared.get([proxies], () => ({
    budgets: new XdsMemoryBudgets(),
    sends: new SendBudget(clock, metrics),
    references: new ReferenceTables(),
    renders: new BackgroundRenders(clock),
    warnings: new RateLimitedLog(log, clock),
  }))
