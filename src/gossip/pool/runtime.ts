/**
 * The environment in which `PoolCore` runs each step: the current time, randomness, timers, and the outbox for effects.
 */
import { type DeadlineHandle, DeadlineQueue, type LogFields, type LogLevel, type Random } from '#base'
import type { PoolCoreEffect } from './effects.ts'

export class PoolCoreRuntime {
  nowMs: number
  readonly random: Random
  readonly deadlines = new DeadlineQueue()
  #outbox: PoolCoreEffect[] = []

  constructor(random: Random, nowMs: number) {
    this.random = random
    this.nowMs = nowMs
  }

  emit(effect: PoolCoreEffect): void {
    this.#outbox.push(effect)
  }

  /** Returns and clears the effects emitted since the last call. */
  drain(): readonly PoolCoreEffect[] {
    const effects = this.#outbox
    this.#outbox = []
    return effects
  }

  after(delayMs: number, task: () => void): DeadlineHandle {
    return this.deadlines.schedule(this.nowMs + delayMs, task)
  }

  /** Runs a task periodically, with initial jitter so that nodes that start together do not act in lockstep. */
  repeat(intervalMs: () => number, task: () => void): void {
    const next = () => {
      this.after(intervalMs(), next)
      task()
    }
    this.after(this.random.float() * intervalMs() + intervalMs(), next)
  }

  log(level: LogLevel, message: string, fields: LogFields = {}): void {
    this.emit({ kind: 'log', level, message, fields })
  }

  count(metric: string, by = 1): void {
    this.emit({ kind: 'count', metric, by })
  }
}
