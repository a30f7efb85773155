/**
 * Holds the tracker of Kubernetes controllers while this server leads, and turns its observations into problems and gauges.
 */
import { type Clock, escapeControlCharacters, type Metrics, type Random, SECOND_MS, uuid } from '#base'
import type { ControllerStatus } from '#codec'
import { ControllerTracker } from '#endpoints'
import type { FederationProblem } from '#federation'
import { CONTROLLER_LEASE, COPY_HINT } from '#mesh'
import type { State } from '#state'

const GAUGE_INTERVAL_MS = 10 * SECOND_MS
const GAUGE_STATES = ['current', 'stale', 'unknown', 'stopped', 'expired', 'conflict']

interface Dependencies {
  readonly state: State
  readonly clock: Clock
  readonly random: Random
  readonly metrics: Metrics
}

export class ControllerMonitor {
  readonly #dependencies: Dependencies
  /** Undefined unless this server leads. */
  tracker: ControllerTracker | undefined

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies
  }

  /** The leader task. @returns a function that stops it */
  lead(): () => void {
    const { clock, random } = this.#dependencies
    this.tracker = new ControllerTracker(clock, uuid(random))
    const timer = clock.every(GAUGE_INTERVAL_MS, () => this.#measure())
    return () => {
      timer.cancel()
      this.tracker = undefined
      this.#measure()
    }
  }

  problems(): readonly FederationProblem[] {
    return this.#statuses()
      .flatMap(problemsOf)
      .map((problem) => ({ ...problem, Message: escapeControlCharacters(problem.Message) }))
  }

  #statuses(): readonly ControllerStatus[] {
    const { tracker } = this
    if (tracker === undefined) return []
    return this.#dependencies.state.read((tx) => tx.controllerLeases.all()).value.map((each) => tracker.statusOf(each))
  }

  #measure(): void {
    const { metrics } = this.#dependencies
    const states = this.#statuses().map(({ State, Rival }) => (Rival === '' ? State : 'conflict'))
    for (const state of GAUGE_STATES) {
      if (states.length === 0) metrics.dropGauge('hanse.kubernetes.controllers', { state })
      else metrics.gauge('hanse.kubernetes.controllers', states.filter((each) => each === state).length, { state })
    }
  }
}

function problemsOf({ Cluster, Pod, State, Rival, FailingWatches }: ControllerStatus): FederationProblem[] {
  const cluster = Cluster === '' ? "the servers' Kubernetes cluster" : `Kubernetes cluster "${Cluster}"`
  const problems: FederationProblem[] = []
  if (State === 'expired') {
    const removal = `; if the cluster is gone, run \`hanse operator kubernetes remove ${Cluster || '-own-cluster'}\``
    problems.push({
      Code: 'CONTROLLER_ABSENT',
      ...(Cluster === '' && { Reason: 'own-cluster' }),
      Message: `No controller of ${cluster} has renewed its lease for ${CONTROLLER_LEASE.expiryMs / SECOND_MS} seconds, so changes of its pods and resources have no effect`,
      Hint: `check that the controller runs, and its log${removal}`,
    })
  }
  if (State === 'stale')
    problems.push({
      Code: 'CONTROLLER_STALE',
      Message: `The controller of ${cluster} misses changes, because it cannot watch ${FailingWatches?.map(({ Kind }) => Kind).join(', ')}: ${FailingWatches?.[0]?.Error}`,
      Hint: "check the controller's RBAC permissions, the CRDs and the Kubernetes API server",
    })
  if (Rival !== '')
    problems.push({
      Code: 'CONTROLLER_CONFLICT',
      Message: `Two copies of ${cluster} exist: pod "${Pod}" holds the lease, and the other copy's pod "${Rival}" is refused`,
      Hint: COPY_HINT,
    })
  return problems
}
