/**
 * The traffic reports of the simulated Envoys. Each has ten busy upstreams.
 */
import { TRAFFIC_REPORT_INTERVAL_MS } from '#traffic'
import { STREAM_METRICS_METHOD_PATH } from '#xds'
import { type Fleet, type FleetPod, numbers, serviceName } from '../../test/support/fleet/fleet.ts'
import { GrpcStream } from '../../test/support/fleet/grpc-stream.ts'
import { field } from '../../test/support/fleet/protobuf.ts'
import { EnvoyReport } from '../traffic/envoy-report.ts'

const BUSY_UPSTREAMS = 10
/** Reports are spread over the interval in this many groups. */
const TICKS = 100
/** A larger burst would block this process for so long that its simulated Envoys time out. */
const MAX_LATE_TICKS = 3

export class Reports {
  sent = 0
  /** While this is set, the connections stay open but carry nothing, so that small costs can be measured. */
  isPaused = false
  readonly #streams = new Map<FleetPod, GrpcStream>()
  readonly #byService: readonly EnvoyReport[]
  readonly #timer: NodeJS.Timeout

  /**
   * @param count - the number of pods that report
   * @param common - services that all pods call too
   */
  constructor(fleet: Fleet, services: number, count: number, common: readonly string[] = []) {
    this.#byService = numbers(services).map((service) => {
      const next = numbers(BUSY_UPSTREAMS).map((at) => serviceName((service + at + 1) % services))
      return new EnvoyReport([...new Set([...next, ...common])])
    })
    const tickMs = TRAFFIC_REPORT_INTERVAL_MS / TICKS
    const currentTick = () => Math.floor(fleet.clock.nowMs() / tickMs)
    let [last, turn] = [currentTick(), 0]
    this.#timer = setInterval(() => {
      // A busy process fires its timers late. Real Envoys would not report less often for that.
      const ticks = Math.min(currentTick() - last, MAX_LATE_TICKS)
      last = currentTick()
      turn += ticks
      if (this.isPaused) return
      for (const [pod, stream] of this.#streams) if (!fleet.pods.has(pod)) stream.close()
      const due = [...fleet.pods].filter((_, at) => at < count && (at + turn) % TICKS < ticks)
      for (const pod of due) this.#report(pod)
    }, tickMs)
  }

  get streams(): number {
    return this.#streams.size
  }

  #report(pod: FleetPod): void {
    const [{ envoy }, reports, open] = [pod, this.#byService[pod.service], this.#streams.get(pod)]
    if (!envoy?.stream?.isOpen || reports === undefined) return
    if (open?.isBacklogged) return
    this.sent++
    const report = reports.next()
    if (open) return void open.send([report])
    const stream: GrpcStream = new GrpcStream(
      envoy.options.target,
      STREAM_METRICS_METHOD_PATH,
      {
        onConnect: () => stream.send([field(1, envoy.encodeNode()), report]),
        onMessage: () => undefined,
        onClose: () => this.#streams.delete(pod),
      },
      envoy.stream,
    )
    this.#streams.set(pod, stream)
  }

  stop(): void {
    clearInterval(this.#timer)
    for (const stream of this.#streams.values()) stream.close()
  }
}
