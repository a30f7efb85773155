/**
 * `hanse operator kubernetes wait`: waits until the servers have everything that is in a Kubernetes cluster.
 */
import { errorMessageOf, escapeLine, MINUTE_MS, systemClock } from '#base'
import { waitForCatchUp } from '#client'
import { ControllerWaitResult } from '#codec'
import { API_FLAGS, createApiClient } from '../api-flags.ts'
import type { Command } from '../command.ts'

const NOT_CAUGHT_UP = 2

export const command: Command = {
  name: 'operator kubernetes wait',
  help: `Waits until a cluster's controller has reconciled everything that was written to the cluster before. "hanse connect status -context
NAME -wait" does the same, and then also checks the custom resources' conditions and waits for the proxies.`,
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
    const onError = (error: unknown) =>
      ControllerWaitResult.of({ Obstacle: `the controller's state is unknown: ${errorMessageOf(error)}` })
    try {
      const cluster = flags.string('cluster') ?? ''
      const result = await waitForCatchUp(client, { cluster, sinceMs, deadlineMs, signal, onError })
      if (isJson) context.print(JSON.stringify(ControllerWaitResult.toJson(result), undefined, 2))
      else if (result.Obstacle === '') context.print('The controller has caught up.')
      else context.warn(escapeLine(`Not confirmed: ${result.Obstacle}`))
      return result.Obstacle === '' ? 0 : NOT_CAUGHT_UP
    } finally {
      client.close()
    }
  },
}
