/**
 * Shuts a server down, either on request or after a fatal condition. The shutdown runs only once, and the first cause
 * wins.
 */
import { type Clock, errorMessageOf, HanseError, type Logger, sleep, waitForAbort } from '#base'
import type { ComponentStack } from './component-stack.ts'
import type { ServerCore } from './core/server-core.ts'

/** The components to stop, and how long to wait for other servers to notice that this server has left. */
export interface ShutdownDependencies {
  readonly started: ComponentStack
  readonly leaveDrainMs: number
  readonly clock: Clock
  readonly log: Logger
}

/**
 * Stops a server. This object is created at the beginning of startup, because the other servers may remove this server
 * from etcd before startup has finished.
 */
export class ShutdownCoordinator {
  readonly #dependencies: ShutdownDependencies
  readonly #stopped = Promise.withResolvers<string | undefined>()
  #stopping: Promise<void> | undefined
  #leaving: Promise<void> | undefined
  #core: ServerCore | undefined
  #isRemoved = false

  constructor(dependencies: ShutdownDependencies) {
    this.#dependencies = dependencies
  }

  /**
   * Resolves when the server has stopped. The value is undefined if the stop was requested, and is otherwise the reason
   * for the stop.
   */
  get stopped(): Promise<string | undefined> {
    return this.#stopped.promise
  }

  /** Watches for fatal conditions: stops the server when `core.mustStop` is aborted or an essential component exits. */
  watch(core: ServerCore): void {
    const { log } = this.#dependencies
    this.#core = core
    void core.gossip.ended.then((reason) => {
      if (reason === undefined) return
      log.error('the gossip thread exited, shutting down', { error: reason })
      void this.stop(`the gossip thread exited: ${reason}`)
    })
    void waitForAbort(core.mustStop).then(() => {
      if (this.#stopping !== undefined) return
      log.error('this server cannot continue serving, shutting down', { reason: errorMessageOf(core.mustStop.reason) })
      void this.stop(messageWithHint(core.mustStop.reason))
    })
    if (this.#isRemoved) this.removed()
  }

  /**
   * Handles this server's removal from etcd. During startup, the shutdown is deferred until the `ServerCore` exists.
   */
  removed(): void {
    this.#isRemoved = true
    if (this.#core === undefined) return
    this.#core.store.etcd?.putAside()
    this.#dependencies.log.error('this server was removed from etcd by the other servers, shutting down')
    void this.stop(
      'this server was removed from etcd by the other servers; it will rejoin as a new member at the next start',
    )
  }

  /**
   * Stops without leaving the gossip pools, so other members see this server as failed.
   * @param failure - the reason for an unrequested stop
   */
  stop(failure?: string): Promise<void> {
    this.#stopping ??= (async () => {
      // Release leadership first, so that another server takes over while this server is still stopping.
      await this.#core?.leadership.stop()
      await this.#dependencies.started.stop()
      this.#stopped.resolve(failure)
    })()
    return this.#stopping
  }

  /** Leaves both gossip pools gracefully, then stops. A failed step is logged, and the server still stops. */
  leave(): Promise<void> {
    this.#leaving ??= this.#leaveOnce()
    return this.#leaving
  }

  async #leaveOnce(): Promise<void> {
    const { clock, leaveDrainMs, log } = this.#dependencies
    log.info('leaving')
    const core = this.#core
    const steps: readonly [what: string, step: () => Promise<unknown> | undefined][] = [
      ['release leadership', () => core?.leadership.stop()],
      ['leave the WAN pool', () => core?.gossip.wan?.leave()],
      ['leave the LAN pool', () => core?.gossip.lan.leave()],
      ['wait for the leave to propagate', () => sleep(clock, leaveDrainMs)],
      ['leave etcd', () => core?.store.etcd?.leave()],
    ]
    let failure: string | undefined
    for (const [what, step] of steps) {
      // Skip the remaining leave steps if a fatal condition is already stopping the server. That stop reports its own
      // reason.
      if (this.#stopping !== undefined) break
      try {
        await step()
      } catch (error) {
        if (this.#stopping !== undefined) break
        log.error('graceful leave failed, so other members will see this server as failed', {
          step: what,
          error: errorMessageOf(error),
        })
        failure ??= `${what}: ${errorMessageOf(error)}`
      }
    }
    await this.stop(failure)
  }
}

/** Formats an error's message together with its hint. */
function messageWithHint(error: unknown): string {
  const hint = error instanceof HanseError ? error.hint : undefined
  return hint === undefined ? errorMessageOf(error) : `${errorMessageOf(error)}\nhint: ${hint}`
}
