/**
 * `hanse watch`: prints the result of a query once, or runs a handler each time the result changes.
 */
import { systemClock, systemRandom, waitForAbort } from '#base'
import type { SendQuery } from '#client'
import { encodeGoJson } from '#codec'
import { buildWatchQuery, runScriptWatchHandler, runWatch, runWatchQueryOnce, WATCH_TYPES, watchError } from '#watch'
import { withAgentApi } from './agent-api.ts'
import { API_FLAGS } from './api-flags.ts'
import type { Command } from './command.ts'

const ERROR_PREFIX = 'Error querying Consul agent'

export const command: Command = {
  name: 'watch',
  usage: '[CHILD...]',
  help: [
    `Types: ${WATCH_TYPES.join(', ')}.`,
    'Without CHILD, prints the current result once. Otherwise runs CHILD now and after each change, until CHILD fails or you press Ctrl-C.',
    'CHILD receives the result as JSON on standard input and the index in CONSUL_INDEX. For type event, it receives only new events.',
  ].join('\n'),
  args: [0, Number.MAX_SAFE_INTEGER],
  flags: {
    ...API_FLAGS,
    type: { kind: 'string', value: 'type', help: 'Watch type' },
    key: { kind: 'string', value: 'key', help: 'For type key: the key to watch' },
    prefix: { kind: 'string', value: 'prefix', help: 'For type keyprefix: the key prefix to watch' },
    name: { kind: 'string', value: 'name', help: 'For type event: only events with this name' },
    service: {
      kind: 'string',
      value: 'service',
      help: 'For types service, checks and connect_leaf: the service name; for agent_service: the service ID',
    },
    tag: { kind: 'string', value: 'tag', help: 'For type service: only instances with this tag' },
    passingonly: { kind: 'bool', help: 'For type service: only instances with passing checks' },
    state: { kind: 'string', value: 'state', help: 'For type checks: only checks in this state' },
    filter: {
      kind: 'string',
      value: 'expression',
      help: 'For types services, nodes, service and checks: a filter expression',
    },
    shell: { kind: 'bool', help: 'Run CHILD in a shell (default: true)' },
  },
  run(context) {
    const { args, flags, print, warn, signal } = context
    const text = (name: string) => flags.string(name)
    const question = buildWatchQuery({
      type: text('type'),
      key: text('key'),
      prefix: text('prefix'),
      name: text('name'),
      service: text('service'),
      tag: text('tag'),
      passingOnly: flags.bool('passingonly'),
      state: text('state'),
      filter: text('filter'),
    })
    return withAgentApi(context, async (agent) => {
      const ask: SendQuery = (path, query) => agent.getRaw(ERROR_PREFIX, path, query)
      if (args.length === 0) {
        print(encodeGoJson(await runWatchQueryOnce(ask, question), { indent: '    ' }))
        return 0
      }
      const handler = { words: args, shell: !flags.has('shell') || flags.bool('shell') }
      const failure = new AbortController()
      const end = AbortSignal.any([signal, failure.signal])
      // A failing handler stops the watch. Scripts rely on this to make `hanse watch` exit.
      const handle = async (answer: string, index: string) => {
        const reason = await runScriptWatchHandler(handler, { text: answer, index }, context)
        if (reason !== undefined) failure.abort(watchError('WATCH_HANDLER_FAILED', { reason }))
      }
      const onRecovery = () => warn('The agent is responding again')
      const watching = runWatch(question, {
        ...{ ask, clock: systemClock, random: systemRandom, signal: end },
        ...{ handle, warn, onRecovery },
      })
      // After a handler failure, do not wait for the pending blocking query, which may last minutes. Closing the client
      // cancels it.
      await Promise.race([watching, waitForAbort(failure.signal)])
      if (failure.signal.aborted) throw failure.signal.reason
      return 0
    })
  },
}
