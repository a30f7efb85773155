/**
 * `hanse maint`: shows or sets maintenance mode, which removes the node or a service from service discovery.
 */

import { encodePathSegment, nonNullMap } from '#client'
import { HealthCheck } from '#codec'
import { type AgentApi, withAgentApi } from './agent-api.ts'
import { HTTP_CLIENT_FLAGS } from './api-flags.ts'
import { formatColumns } from './columns.ts'
import type { Command, CommandContext, Flags } from './command.ts'
import { cliError } from './errors.ts'

const NODE_CHECK = '_node_maintenance'
const SERVICE_CHECK = '_service_maintenance:'
const CHECKS = { path: '/v1/agent/checks', kind: nonNullMap(HealthCheck) } as const

async function show(agent: AgentApi, context: CommandContext): Promise<number> {
  const checks = Object.values(await agent.get('Error getting checks', CHECKS))
  for (const { CheckID, Node, ServiceID, Notes } of checks.sort((a, b) => (a.CheckID < b.CheckID ? -1 : 1))) {
    const node = CheckID === NODE_CHECK
    if (!node && !CheckID.startsWith(SERVICE_CHECK)) continue
    const rows = [node ? ['  Name:', Node] : ['  ID:', ServiceID], ['  Reason:', Notes]]
    context.print(`${node ? 'Node' : 'Service'}:\n${formatColumns(rows, 1)}\n`)
  }
  return 0
}

/** @throws ARGUMENTS if flags conflict or a required flag is missing */
function checkFlags(flags: Flags): void {
  const refuse = (message: string) => cliError('ARGUMENTS', { message })
  const [enable, disable] = [flags.bool('enable'), flags.bool('disable')]
  if (enable && disable) throw refuse('Only one of -enable or -disable may be provided')
  if (!enable && flags.has('reason')) throw refuse('Reason may only be provided with -enable')
  if (!enable && !disable && flags.has('service')) throw refuse('-service requires either -enable or -disable')
}

async function change(agent: AgentApi, { flags, print }: CommandContext): Promise<number> {
  const enable = flags.bool('enable')
  const service = flags.string('service')
  const query = { enable: String(enable), reason: flags.string('reason') }
  const state = `maintenance is now ${enable ? 'enabled' : 'disabled'}`
  if (service === undefined) {
    await agent.send('Error changing node maintenance', 'PUT', '/v1/agent/maintenance', { query })
    print(`Node ${state}`)
  } else {
    const path = `/v1/agent/service/maintenance/${encodePathSegment(service)}`
    await agent.send('Error changing service maintenance', 'PUT', path, { query })
    print(`Service ${state} for "${service}"`)
  }
  return 0
}

export const command: Command = {
  name: 'maint',
  help: `Sets maintenance mode, which excludes a node or service from DNS and health query results. Without flags, shows whether the node or any of its services is in maintenance mode.`,
  flags: {
    ...HTTP_CLIENT_FLAGS,
    enable: { kind: 'bool', help: 'Enable maintenance mode' },
    disable: { kind: 'bool', help: 'Disable maintenance mode' },
    reason: { kind: 'string', value: 'text', help: 'With -enable: a human-readable reason' },
    service: { kind: 'string', value: 'id', help: 'Apply to this service of the agent instead of the whole node' },
  },
  withContext: 'needs-pod',
  run(context) {
    const { flags } = context
    checkFlags(flags)
    return withAgentApi(context, (agent) => {
      return flags.bool('enable') || flags.bool('disable') ? change(agent, context) : show(agent, context)
    })
  },
}
