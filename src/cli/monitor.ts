/**
 * `hanse monitor`: streams the log of a running agent until Ctrl-C.
 */
import { LOG_LEVELS, parseLogLevel } from '#base'
import { withAgentApi } from './agent-api.ts'
import { HTTP_CLIENT_FLAGS } from './api-flags.ts'
import type { Command } from './command.ts'
import { cliError } from './errors.ts'
import { writeChunk } from './output.ts'

export const command: Command = {
  name: 'monitor',
  help: 'Streams the agent’s log until you press Ctrl-C. You can request a more verbose log level than the agent is configured with.',
  flags: {
    ...HTTP_CLIENT_FLAGS,
    'log-level': { kind: 'string', value: 'level', help: `${LOG_LEVELS.join(', ')} (default: info)` },
    'log-json': { kind: 'bool', help: 'Print one JSON object per line' },
  },
  run(context) {
    const { flags, stdout, warn, signal } = context
    const text = flags.string('log-level') ?? 'info'
    const loglevel = parseLogLevel(text)
    if (!loglevel) throw cliError('FLAG_VALUE', { flag: 'log-level', value: text, wanted: LOG_LEVELS.join(', ') })
    return withAgentApi(context, async (agent) => {
      const query = { loglevel, logjson: flags.bool('log-json') }
      for await (const chunk of agent.stream('Error starting monitor', '/v1/agent/monitor', query)) {
        // Apply backpressure from a slow terminal, so that lines do not accumulate in memory.
        await writeChunk(stdout, chunk, signal)
      }
      if (signal.aborted) return 0
      warn('Remote side ended the monitor! This usually means that the\nremote side exited or crashed.')
      return 1
    })
  },
}
