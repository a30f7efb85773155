/**
 * `hanse operator kubernetes wait`: waits until the servers have everything that is in a Kubernetes cluster.
 */
import { errorMessageOf, escapeControlCharacters, MINUTE_MS, SECOND_MS, sleep, systemClock } from '#base'
import { type HttpClient, readControllers } from '#client'
import { type ControllerStatus, ControllerWaitResult } from '#codec'
import { API_FLAGS, createApiClient } from '../api-flags.ts'
import type { Command } from '../command.ts'

const POLL_MS = 100
const POLL_AFTER_FAILURE_MS = SECOND_MS
const REQUEST_TIMEOUT_MS = 5 * SECOND_MS
const NOT_CAUGHT_UP = 2

function obstacleOf({ Pod, State, Obstacle }: ControllerStatus): string {
  if (State === 'stopped') return `the controller "${Pod}" has stopped`
  if (State === 'expired' || State === 'unknown') return `the controller "${Pod}" does not renew its lease`
  return `the controller "${Pod}" ${Obstacle || 'has not caught up'}`
}

async function ask(
  client: HttpClient,
  cluster: string,
  sinceMs: number,
  signal: AbortSignal,
): Promise<ControllerWaitResult> {
  // The request's travel time makes this age stricter, so no two clocks are compared.
  const maxAgeMs = Math.floor(systemClock.nowMs() - sinceMs)
  const query = { cluster, 'catch-up': String(maxAgeMs) }
  const all = await readControllers(client, { query, signal, timeoutMs: REQUEST_TIMEOUT_MS })
  if (!all) return ControllerWaitResult.of({ IsUnsupported: true, Obstacle: 'the agent or the servers predate 0.5.0' })
  const own = all.find(({ Cluster }) => Cluster === cluster)
  if (!own) return ControllerWaitResult.of({ Obstacle: 'no controller of this cluster has a lease at the servers' })
  const isCaughtUp = own.CaughtUpAgeMs >= 0 && own.CaughtUpAgeMs <= maxAgeMs
  return ControllerWaitResult.of({ Term: own.Term, Obstacle: isCaughtUp ? '' : obstacleOf(own) })
}

export const command: Command = {
  name: 'operator kubernetes wait',
  help: `Waits until a cluster's controller has reconciled everything that was written to the cluster before. "hanse connect status -context
NAME -wait" runs this, and then also checks the custom resources' conditions and waits for the proxies.`,
  exits: { [NOT_CAUGHT_UP]: 'the controller has not caught up in time' },
  flags: {
    ...API_FLAGS,
    cluster: { kind: 'string', value: 'name', help: 'An attached cluster (default: the one that runs the servers)' },
    'older-than': { kind: 'string', value: 'duration', help: 'Wait only for changes of at least this age' },
    timeout: { kind: 'string', value: 'duration', help: 'How long to wait (default: 1m)' },
    format: { kind: 'string', value: 'pretty|json', help: 'Output format (default: pretty)' },
  },
  async run(context) {
    const { flags, signal } = context
    const isJson = flags.choice('format', ['pretty', 'json']) === 'json'
    const sinceMs = systemClock.nowMs() - (flags.durationMs('older-than') ?? 0)
    const deadlineMs = systemClock.nowMs() + (flags.durationMs('timeout') ?? MINUTE_MS)
    const client = createApiClient(context)
    const attempt = () =>
      ask(client, flags.string('cluster') ?? '', sinceMs, signal).catch((error: unknown) =>
        ControllerWaitResult.of({ Obstacle: `the controller's state is unknown: ${errorMessageOf(error)}` }),
      )
    try {
      let result = await attempt()
      while (result.Obstacle !== '' && !result.IsUnsupported && systemClock.nowMs() < deadlineMs) {
        await sleep(systemClock, result.Term === '' ? POLL_AFTER_FAILURE_MS : POLL_MS, signal)
        result = await attempt()
      }
      if (isJson) context.print(JSON.stringify(ControllerWaitResult.toJson(result), undefined, 2))
      else if (result.Obstacle === '') context.print('The controller has caught up.')
      else context.warn(escapeControlCharacters(`Not confirmed: ${result.Obstacle}`))
      return result.Obstacle === '' ? 0 : NOT_CAUGHT_UP
    } finally {
      client.close()
    }
  },
}
